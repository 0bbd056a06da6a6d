//! Operator actions, such as `at 1s: stop n2 for 500ms`. These faults apply only to users' servers.
//!
//! The nemesis starts and ends the fault, and the target server's machine performs it. To add one, add a variant and
//! fix the compile errors in this module.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoEnumIterator, IntoStaticStr};

use super::FaultDefinition;
use crate::nemesis::FaultKindSpec;
use crate::nemesis::budget::{Outage, ServiceImpact, cost_of_one_ms};
use crate::nemesis::model::TopologySpec;
use crate::nemesis::steps::{Endpoints, FaultStep, SurfaceCall};
use crate::nemesis::target::Target;
use crate::nemesis::validate::{FaultCheck, PlanError};
use crate::nemesis::words::FaultField;
use crate::systems::Capability;

/// An operator action on one of the user's servers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum ServerFault {
    /// The operator stops a server gracefully. It restarts when the fault ends.
    Stop {
        /// The server to stop.
        target: Target,
    },
    /// The operator transfers leadership away from a server.
    Transfer {
        /// The server that gives up leadership.
        target: Target,
    },
    /// The operator removes a server from the cluster, and adds it again when the fault ends.
    Rejoin {
        /// The server to remove and re-add.
        target: Target,
    },
    /// The operator stops a server. Another program starts in its place when the fault ends.
    Upgrade {
        /// The server to upgrade.
        target: Target,
    },
    /// The operator runs a command from the cluster file's `[maintenance]` table on a server.
    Maintain {
        /// The server to run the command on.
        target: Target,
        /// The command's key in the `[maintenance]` table.
        task: String,
    },
}

/// An operator action whose command is defined in the cluster file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// The server shuts down gracefully, and restarts when the fault ends.
    Stop,
    /// The server transfers leadership to another server.
    Transfer,
    /// The server is removed from the cluster and stopped. When the fault ends, it is added again.
    Rejoin,
    /// The server is stopped, and another program starts in its place when the fault ends.
    Upgrade,
}

impl Action {
    /// All actions.
    pub const ALL: [Self; 4] = [Self::Stop, Self::Transfer, Self::Rejoin, Self::Upgrade];

    /// Returns the name of the action in plans.
    pub fn name(self) -> &'static str {
        self.targeting(Target::Leader).name()
    }

    /// Returns a fault that performs this action on `target`.
    pub fn targeting(self, target: Target) -> ServerFault {
        match self {
            Self::Stop => ServerFault::Stop { target },
            Self::Transfer => ServerFault::Transfer { target },
            Self::Rejoin => ServerFault::Rejoin { target },
            Self::Upgrade => ServerFault::Upgrade { target },
        }
    }
}

impl ServerFault {
    /// Returns one instance of every operator fault, with default parameters.
    pub fn one_of_each() -> impl Iterator<Item = Self> {
        Self::iter()
    }

    /// Returns the name of the fault in plans and in `--nemesis`.
    pub fn name(&self) -> &'static str {
        self.into()
    }

    /// Describes the fault in one line, for `squall list faults`.
    pub fn summary(&self) -> &'static str {
        match self {
            Self::Stop { .. } => "the operator stops a server gracefully and restarts it",
            Self::Transfer { .. } => "the operator transfers leadership to another server",
            Self::Rejoin { .. } => "the operator removes a server from the cluster, and adds it again",
            Self::Upgrade { .. } => "the operator upgrades the servers one at a time",
            Self::Maintain { .. } => "the operator runs a maintenance command, such as a compaction",
        }
    }

    /// Describes the fault in an explanation. `time` says how long it lasts, as in `for 200 ms`.
    pub fn in_words(&self, server: &str, time: &str) -> String {
        match self {
            Self::Stop { .. } => format!("the operator stops {server} {time}"),
            Self::Transfer { .. } => format!("the operator transfers leadership away from {server}"),
            Self::Rejoin { .. } => format!("the operator removes {server} from the cluster {time}"),
            Self::Upgrade { .. } => format!("the operator stops {server} {time}, and upgrades it"),
            Self::Maintain { task, .. } => format!("the operator runs {task} on {server}"),
        }
    }

    /// Returns the fault's target server.
    pub fn target(&self) -> Target {
        match self {
            Self::Stop { target }
            | Self::Transfer { target }
            | Self::Rejoin { target }
            | Self::Upgrade { target }
            | Self::Maintain { target, .. } => *target,
        }
    }

    /// Returns the corresponding operator action, or `None` for a maintenance task.
    pub fn action(&self) -> Option<Action> {
        Action::ALL.into_iter().find(|action| action.targeting(self.target()) == *self)
    }
}

impl FaultDefinition for ServerFault {
    /// Returns no kinds. The available operator faults depend on the cluster file, so the server plan generator adds
    /// them.
    fn kinds(&self) -> Vec<FaultKindSpec> {
        Vec::new()
    }

    fn fields(&mut self) -> Vec<FaultField<'_>> {
        match self {
            Self::Stop { target }
            | Self::Transfer { target }
            | Self::Rejoin { target }
            | Self::Upgrade { target } => vec![FaultField::Target(target)],
            Self::Maintain { target, task } => {
                vec![FaultField::Target(target), FaultField::Word("with"), FaultField::Name(task)]
            }
        }
    }

    fn check(&self, check: &FaultCheck<'_>) -> Result<(), PlanError> {
        if check.topology.system.can(self.capability()) {
            return Ok(());
        }
        Err(check.problem(format!(
            "{} exists only for your own servers, which a cluster file describes",
            self.name()
        )))
    }

    fn capability(&self) -> Capability {
        Capability::Operator
    }

    fn impact(&self, for_ms: u64, topology: &TopologySpec) -> ServiceImpact {
        let stopped = match self {
            Self::Transfer { .. } | Self::Maintain { .. } => 0,
            Self::Stop { .. } | Self::Rejoin { .. } | Self::Upgrade { .. } => 1,
        };
        ServiceImpact {
            outage: Outage::Servers(stopped),
            cost_ms: cost_of_one_ms(Some(self.target()), for_ms, topology),
        }
    }

    fn steps(&self, _for_ms: u64, _endpoints: &Endpoints) -> Vec<FaultStep> {
        vec![(0, SurfaceCall::Machine { server: self.target().server(), fault: self.clone() })]
    }
}
