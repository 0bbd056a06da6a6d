//! Detects selected faults that cannot be injected. Every run reports them, so that a verdict does not appear to cover
//! them.

use squall_engine::facts::{Check, CheckState, Remedy};
use squall_engine::nemesis::{Family, FaultName, FaultSelection, FaultSpec};
use squall_engine::trial::{RunResult, RunSettings, RunSpec};

/// Returns true if the fault can be injected into programs that run in real time.
pub(super) fn happens_in_real_time(fault: &FaultSpec) -> bool {
    !matches!(fault.family(), Family::Disk | Family::Clock)
}

/// The entries of a `--nemesis` selection that never produce a fault.
#[derive(Debug)]
pub struct LeftOut {
    names: Vec<&'static str>,
    /// The system that they do not apply to, such as `1 server in single mode`.
    system: String,
    /// True if none of the selected faults applies.
    pub is_everything: bool,
}

impl LeftOut {
    /// Finds the selected faults that do not apply to a run. Returns `None` if they all apply.
    pub fn find(config: &RunSettings, is_in_real_time: bool) -> Option<Self> {
        let selected: FaultSelection = config.nemesis.parse().ok()?;
        let names = selected.listed();
        let topology = config.topology();
        let is_drawn = |name: &&FaultName| {
            let selection = FaultSelection::of(vec![**name]);
            let is_of_servers = config.system().has_machines && !selection.named_server_faults().is_empty();
            let mut kinds = selection.kinds(&topology).into_iter();
            is_of_servers || kinds.any(|kind| !is_in_real_time || happens_in_real_time(&kind.fault))
        };
        let left_out: Vec<&str> = names.iter().filter(|name| !is_drawn(name)).map(FaultName::name).collect();
        left_out.first()?;
        let (mode, servers) = (config.mode.label(), topology.servers);
        let system = match (config.system().speaks_maelstrom, servers) {
            (true, 1) => "1 Maelstrom node".into(),
            (true, nodes) => format!("{nodes} Maelstrom nodes"),
            (_, 1) => format!("1 server in {mode} mode"),
            (_, servers) => format!("{servers} servers in {mode} mode"),
        };
        let system = if is_in_real_time { system + " in real time" } else { system };
        Some(Self { is_everything: left_out.len() == names.len(), names: left_out, system })
    }

    /// Returns a warning that lists the faults and the reason.
    pub fn note(&self) -> String {
        let (faults, are) = if self.names.len() == 1 { ("fault", "is") } else { ("faults", "are") };
        format!("the {faults} {} {are} selected, but cannot happen to {}", self.names.join(", "), self.system)
    }

    /// Adds the faults that were left out of a generated plan to its result.
    pub fn record<Step>(plan: &RunSpec<Step>, is_in_real_time: bool, outcome: &mut RunResult) {
        // A plan without minimum counts was shrunk or hand-written, so its faults are independent of the selection.
        let Some(left_out) = plan.minima.and_then(|_| Self::find(&plan.config, is_in_real_time)) else {
            return;
        };
        // Other seeds of a soak may inject the fault in another mode. A user's system has only one.
        if plan.config.system().is_in_squall {
            return outcome.findings.add_notes([left_out.note()]);
        }
        let reason = format!("it cannot happen to {}", left_out.system);
        for name in left_out.names {
            let state = CheckState::not_performed(Remedy::OtherFaults, &reason);
            outcome.check_results.set(Check::Fault(name.into()), state);
        }
    }
}
