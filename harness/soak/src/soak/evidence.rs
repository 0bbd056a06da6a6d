//! Reads what the files of a stored failure establish: whether its cause is confirmed, and which faults it needs.

use std::path::Path;

use squall_engine::nemesis::{FaultId, FaultName, PlannedFaultSpec, TopologySpec};
use squall_engine::trial::{Counterfactual, RunSpec};
use squall_files::results::{below, read_below};
use squall_pipeline::explanation::{Conclusion, PROOF_FILE};
use squall_pipeline::replay::read_files;
use squall_report::Need;

use super::workaround::TriedWorkaround;

/// The facts about one stored failure, taken from its shrunk run if it has one.
#[derive(Clone, Debug)]
pub(super) struct Evidence {
    /// True if counterfactual runs have confirmed the cause.
    pub(super) is_confirmed: bool,
    pub(super) is_shrunk: bool,
    /// The faults that began before the damage.
    pub(super) faults: Vec<PlannedFaultSpec>,
    pub(super) operations: u64,
    /// The cluster of the original run.
    pub(super) topology: TopologySpec,
    /// The names whose exclusion avoids a fault without which the plan has passed.
    pub(super) needed: Vec<FaultName>,
    /// True if the plan allows faults while the servers boot for the first time.
    pub(super) is_from_boot: bool,
    pub(super) conclusion: Conclusion,
    /// The workaround that has got past the failure's group in its soak.
    pub(super) workaround: Option<TriedWorkaround>,
}

impl Evidence {
    /// Reads a failure's directory. Returns `None` if its plan is unreadable.
    pub(super) fn read(directory: &Path, is_shrunk: bool, needs: &[Need]) -> Option<Self> {
        let topology = read_plan(directory, "plan.json")?.config.topology();
        let workaround = read_below(directory, TriedWorkaround::FILE).ok();
        let workaround = workaround.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let directory = if is_shrunk { below(directory, "shrunk").ok()? } else { directory.to_owned() };
        let plan = read_plan(&directory, "plan.json")?;
        // Earlier releases stored no conclusion.
        let conclusion: Conclusion = read_below(&directory, Conclusion::FILE)
            .ok()
            .and_then(|bytes| serde_json::from_slice(&bytes).ok())
            .unwrap_or_else(|| Conclusion {
                faults: plan.faults.iter().map(|planned| planned.id).collect(),
                ..Conclusion::default()
            });
        let avoided_by = |is_needed: &dyn Fn(FaultId) -> bool| -> Vec<FaultName> {
            let needed = plan.faults.iter().filter(|planned| is_needed(planned.id));
            needed.flat_map(|planned| planned.fault.avoided_by()).collect()
        };
        let proof = read_plan(&directory, PROOF_FILE).and_then(|proof| proof.config.counterfactual);
        let mut needed = match &proof {
            Some(Counterfactual::Fault { id } | Counterfactual::Moment { id, .. }) => {
                avoided_by(&|own| own == *id)
            }
            Some(Counterfactual::Loss { .. }) => vec![FaultName::Kind("lose-unsynced")],
            Some(Counterfactual::Stall { .. }) => vec![FaultName::Kind("slow")],
            _ => Vec::new(),
        };
        // Threads can also stall without a fault.
        let present = avoided_by(&|_| true);
        needed.retain(|name| present.contains(name));
        // The needed faults are listed before the needed operations.
        for passing in
            needs.iter().take(plan.faults.len()).filter_map(|need| read_plan(&directory, &need.plan))
        {
            needed.extend(avoided_by(&|id| passing.faults.iter().all(|kept| kept.id != id)));
        }
        Some(Self {
            is_confirmed: proof.is_some(),
            is_from_boot: plan.config.rules.boot.from_boot && plan.config.system().has_machines,
            is_shrunk,
            operations: plan.script.iter().map(|script| script.steps.len() as u64).sum(),
            faults: plan
                .faults
                .into_iter()
                .filter(|planned| conclusion.faults.contains(&planned.id))
                .collect(),
            conclusion,
            topology,
            needed,
            workaround,
        })
    }
}

fn read_plan(directory: &Path, name: &str) -> Option<RunSpec> {
    let (_, plan, _) = read_files(&below(directory, name).ok()?).ok()?;
    plan.check().is_ok().then_some(plan)
}
