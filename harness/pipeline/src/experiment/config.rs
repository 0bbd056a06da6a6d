//! Experiment configuration, as specified by command-line flags or a soak's settings.

use serde::{Deserialize, Serialize};
use squall_engine::nemesis::{self, PlannedFaultSpec};
use squall_engine::trial::{RunSettings, limits};

use super::error::ExperimentError;

/// The configuration of an experiment. Fields set to `None` use their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ExperimentConfig {
    /// The name of the cluster's mode, such as `paxos`.
    pub mode: Option<String>,
    /// The name of the workload, such as `append`.
    pub workload: Option<String>,
    /// The selection of random faults: `all`, `none`, or names of faults and families separated by commas.
    pub nemesis: Option<String>,
    /// The number of servers in the cluster.
    pub nodes: Option<u32>,
    /// The number of concurrent clients.
    pub clients: Option<u32>,
    /// The number of keys that clients use at a time.
    pub keys: Option<u32>,
    /// The total number of operations across all clients.
    pub operations: Option<u64>,
    /// How long clients issue operations and faults are injected, in simulated milliseconds.
    pub duration_ms: Option<u64>,
    /// The name of the read protocol, such as `read-index`.
    pub reads: Option<String>,
    /// How soon operations must succeed again after the faults end, in simulated milliseconds.
    pub recovery_ms: Option<u64>,
    /// The names of the planted bugs to enable.
    pub bugs: Vec<String>,
    /// The name of a scenario, which replaces the selection of random faults.
    pub scenario: Option<String>,
    /// A text plan whose faults replace the random faults.
    pub plan: Option<PlanText>,
    /// The name of the simulator, such as `event-loop`.
    pub simulator: Option<String>,
    /// Whether a run stops as soon as a cluster invariant is violated.
    pub until_breach: bool,
}

/// A plan file: either a text list of faults or the complete JSON plan of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanText {
    /// The path of the file, as given by the user.
    pub path: String,
    /// The file contents.
    pub text: String,
}

impl PlanText {
    /// Returns true for a complete JSON plan, and false for a text list of faults.
    pub fn is_whole(&self) -> bool {
        self.text.trim_start().starts_with('{') || self.path.ends_with(".json")
    }

    pub fn file_name(&self) -> &str {
        self.path.rsplit(['/', '\\']).next().unwrap_or(&self.path)
    }

    /// Parses the faults and checks them against the configuration of the run.
    pub fn faults(&self, config: &RunSettings) -> Result<Vec<PlannedFaultSpec>, ExperimentError> {
        let path = self.path.clone();
        if self.is_whole() {
            return Err(ExperimentError::WholePlan { path });
        }
        let read = nemesis::read_named_plan(&self.text, &config.names, config.nodes);
        let checked = read.and_then(|written| written.check(&config.topology()).map(|()| written.faults));
        checked.map_err(|source| ExperimentError::Plan { path, source })
    }
}

impl ExperimentConfig {
    /// Returns the command-line flags equivalent to this configuration, or an empty string for the default.
    pub fn flags(&self) -> String {
        let text = |flag: &str, value: &Option<String>| Some(format!(" --{flag} {}", value.as_ref()?));
        let number = |flag: &str, value: Option<u64>| Some(format!(" --{flag} {}", value?));
        let flags = [
            text("mode", &self.mode),
            text("workload", &self.workload),
            text("nemesis", &self.nemesis),
            text("scenario", &self.scenario),
            text("plan", &self.plan.as_ref().map(|plan| plan.path.clone())),
            number("nodes", self.nodes.map(u64::from)),
            number("clients", self.clients.map(u64::from)),
            number("keys", self.keys.map(u64::from)),
            number("ops", self.operations),
            self.duration_ms.map(|duration| format!(" --duration {duration}ms")),
            text("reads", &self.reads),
            self.recovery_ms.map(|recovery| format!(" --recovery {recovery}ms")),
            text("simulator", &self.simulator),
            self.until_breach.then(|| " --until-breach".to_owned()),
        ];
        let bugs = self.bugs.iter().map(|bug| format!(" --bug {bug}"));
        flags.into_iter().flatten().chain(bugs).collect()
    }
}

/// Returns the number of operations that each client performs, rounded up.
pub(super) fn steps_per_client(operations: u64, clients: u32) -> Result<u32, ExperimentError> {
    if operations == 0 || operations > limits::OPERATIONS_MAX {
        return Err(ExperimentError::Operations { operations });
    }
    Ok(u32::try_from(operations.div_ceil(u64::from(clients.max(1)))).expect("bounded"))
}
