//! Detects selected faults that cannot be injected. Every run reports them, so that a verdict does not appear to cover
//! them.

use squall_engine::nemesis::FaultName;

use squall_engine::nemesis::FaultSpec;
use squall_engine::nemesis::{Family, FaultSelection};
use squall_engine::trial::RunSettings;

/// Returns true if the fault can be injected into programs that run in real time.
pub(super) fn happens_in_real_time(fault: &FaultSpec) -> bool {
    !matches!(fault.family(), Family::Disk | Family::Clock)
}

/// The entries of a `--nemesis` selection that never produce a fault.
#[derive(Debug)]
pub(super) struct LeftOut {
    /// A warning that lists the inapplicable faults and the reason.
    pub(super) note: String,
    /// True if none of the selected faults applies.
    pub(super) is_everything: bool,
}

impl LeftOut {
    /// Finds the selected faults that do not apply to a run. Returns `None` if they all apply.
    pub(super) fn find(config: &RunSettings, is_in_real_time: bool) -> Option<Self> {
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
        let system = match (config.system().speaks_maelstrom, topology.servers) {
            (true, 1) => "1 Maelstrom node".into(),
            (true, nodes) => format!("{nodes} Maelstrom nodes"),
            (_, 1) => format!("1 server in {} mode", config.mode),
            (_, servers) => format!("{servers} servers in {} mode", config.mode),
        };
        let time = if is_in_real_time { " in real time" } else { "" };
        let note =
            format!("the faults {} are selected, but cannot happen to {system}{time}", left_out.join(", "));
        Some(Self { note, is_everything: left_out.len() == names.len() })
    }
}
