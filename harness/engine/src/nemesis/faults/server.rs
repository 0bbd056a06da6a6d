//! The faults that only users' servers have: the actions of their operator, as in `at 1s: stop n2 for 500ms`.
//!
//! The nemesis begins and ends such a fault on one server, and the machine of that server carries it out. To add one, add a
//! variant. The code compiles again when the functions here cover it.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoEnumIterator, IntoStaticStr};

use super::FaultDefinition;
use crate::nemesis::budget::{Outage, ServiceImpact, cost_of_one_ms};
use crate::nemesis::catalogue::FaultKind;
use crate::nemesis::model::Topology;
use crate::nemesis::steps::{Endpoints, FaultStep, SurfaceCall};
use crate::nemesis::target::Target;
use crate::nemesis::validate::{FaultCheck, PlanError};
use crate::nemesis::words::FaultField;

/// A fault of one of a user's servers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum ServerFault {
    /// The operator stops a server in order. It starts again when the fault ends.
    Stop {
        /// The server.
        target: Target,
    },
    /// The operator lets a server hand the leadership to another one.
    Transfer {
        /// The server.
        target: Target,
    },
    /// The operator removes a server from the cluster, and adds it again when the fault ends.
    Rejoin {
        /// The server.
        target: Target,
    },
    /// The operator stops a server. Another program starts in its place when the fault ends.
    Upgrade {
        /// The server.
        target: Target,
    },
    /// The operator runs a command of the table `[maintenance]` on a server.
    Maintain {
        /// The server.
        target: Target,
        /// The key of the command.
        task: String,
    },
}

/// An action for which the file of a cluster has a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// The server is asked to end, and starts again when the fault ends.
    Stop,
    /// The server hands the leadership to another one.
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
        self.aimed_at(Target::Leader).name()
    }

    /// Returns the fault that takes this action on a server.
    pub fn aimed_at(self, target: Target) -> ServerFault {
        match self {
            Self::Stop => ServerFault::Stop { target },
            Self::Transfer => ServerFault::Transfer { target },
            Self::Rejoin => ServerFault::Rejoin { target },
            Self::Upgrade => ServerFault::Upgrade { target },
        }
    }
}

impl ServerFault {
    /// Returns one fault of each name, with default values.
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
            Self::Stop { .. } => "the operator stops a server in order, and starts it again",
            Self::Transfer { .. } => "the operator hands the leadership to another server",
            Self::Rejoin { .. } => "the operator removes a server from the cluster, and adds it again",
            Self::Upgrade { .. } => "the operator replaces the program of one server after the other",
            Self::Maintain { .. } => "the operator runs a command of maintenance, such as a compaction",
        }
    }

    /// Describes the fault in an explanation. `time` says how long it lasts, as in `for 200 ms`.
    pub fn in_words(&self, server: &str, time: &str) -> String {
        match self {
            Self::Stop { .. } => format!("the operator stops {server} {time}"),
            Self::Transfer { .. } => format!("the operator takes the leadership from {server}"),
            Self::Rejoin { .. } => format!("the operator removes {server} from the cluster {time}"),
            Self::Upgrade { .. } => format!("the operator stops {server} {time}, and upgrades it"),
            Self::Maintain { task, .. } => format!("the operator runs {task} on {server}"),
        }
    }

    /// Returns the server that the fault strikes.
    pub fn target(&self) -> Target {
        match self {
            Self::Stop { target }
            | Self::Transfer { target }
            | Self::Rejoin { target }
            | Self::Upgrade { target }
            | Self::Maintain { target, .. } => *target,
        }
    }

    /// Returns the action of the operator that carries the fault out, if it is one.
    pub fn action(&self) -> Option<Action> {
        Action::ALL.into_iter().find(|action| action.aimed_at(self.target()) == *self)
    }
}

impl FaultDefinition for ServerFault {
    /// Only the file of a cluster says which of these faults can happen, so the plans of servers draw them.
    fn kinds(&self) -> Vec<FaultKind> {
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
        if check.topology.system.traits().has_machines {
            return Ok(());
        }
        Err(check.problem(format!(
            "{} exists only for your own servers, which a cluster file describes",
            self.name()
        )))
    }

    fn impact(&self, for_ms: u64, topology: &Topology) -> ServiceImpact {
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
