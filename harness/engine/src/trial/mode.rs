//! The mode of a run: the kind of its system, and the way in which that runs.
//!
//! Code that must treat systems differently asks the mode for a property. It never compares modes.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};
use squall_model::protocols::Mode;

use super::config::limits;
use crate::nemesis::{KindTraits, SystemKind};

/// The system of a run. Plans write it by its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum SystemMode {
    /// The built-in cluster with this protocol.
    Cluster(Mode),
    /// A Rust system under turmoil.
    Turmoil,
    /// A Rust system on Squall's own hosts. It gives other runs than under turmoil.
    Hosted,
    /// A user's sans-IO nodes.
    Driven,
    /// Programs that speak Maelstrom's protocol.
    Maelstrom,
    /// Servers that a cluster file describes.
    Servers,
    /// A name that Squall does not know: a mistake, or that of a user's own `SystemUnderTest`.
    Other(String),
}

/// The properties in which the runs of the modes differ.
#[derive(Clone, Copy, Debug)]
pub struct ModeTraits {
    /// The most servers of a run.
    pub nodes_max: u32,
    /// The fewest clients of a run.
    pub clients_min: u32,
    /// The most clients of a run.
    pub clients_max: u32,
    /// True if a user's code runs in the process of Squall. Its nodes are then confined, and only its test can replay a run.
    pub is_of_a_test: bool,
    /// True if that code starts its own servers, so that an error at the start is a mistake in the test.
    pub starts_itself: bool,
    /// True if the files and sockets of that code are simulated.
    pub has_simulated_descriptors: bool,
    /// True if the user may promise that the system survives damage to its disks.
    pub may_survive_damage: bool,
    /// True if the final reads may take any time while they succeed. A real server may be slow.
    pub has_patient_final_reads: bool,
    /// True if the messages between the nodes are counted and graded, and their lines of logs printed, as in Maelstrom.
    pub is_graded: bool,
    /// True if schema 3 has changed the meaning of the plans.
    pub has_schema_3: bool,
}

impl SystemMode {
    /// Returns the mode with this name.
    pub fn from_name(name: &str) -> Self {
        let others = [Self::Turmoil, Self::Hosted, Self::Driven, Self::Maelstrom, Self::Servers];
        let mut known = Mode::ALL.into_iter().map(Self::Cluster).chain(others);
        known.find(|mode| mode.name() == name).unwrap_or_else(|| Self::Other(name.into()))
    }

    /// Returns the name of the mode in plans and results.
    pub fn name(&self) -> &str {
        match self {
            Self::Cluster(mode) => mode.name(),
            Self::Turmoil => "own",
            Self::Hosted => "own-hosts",
            Self::Driven => "driven",
            Self::Maelstrom => "maelstrom",
            Self::Servers => "servers",
            Self::Other(name) => name,
        }
    }

    /// Returns the protocol of the built-in cluster; `None` for all other systems.
    pub fn protocol(&self) -> Option<Mode> {
        if let Self::Cluster(mode) = self { Some(*mode) } else { None }
    }

    /// Returns the kind of the system, as the nemesis knows it.
    pub fn kind(&self) -> SystemKind {
        match self {
            Self::Cluster(_) | Self::Other(_) => SystemKind::BuiltIn,
            Self::Turmoil => SystemKind::Own,
            Self::Hosted => SystemKind::Hosted,
            Self::Driven => SystemKind::Driven,
            Self::Maelstrom => SystemKind::Program,
            Self::Servers => SystemKind::Server,
        }
    }

    /// Returns the properties that decide which faults the system gets.
    pub fn nodes(&self) -> KindTraits {
        self.kind().traits()
    }

    /// Returns the properties of the runs.
    pub fn traits(&self) -> ModeTraits {
        // A single client shows no concurrency, but a test may ask for one, and it is Maelstrom's default for a single node.
        let usual = ModeTraits {
            nodes_max: limits::NODES_MAX,
            clients_min: 2,
            clients_max: limits::CLIENTS_MAX,
            is_of_a_test: false,
            starts_itself: false,
            has_simulated_descriptors: false,
            may_survive_damage: false,
            has_patient_final_reads: false,
            is_graded: false,
            has_schema_3: false,
        };
        let of_test = ModeTraits { clients_min: 1, is_of_a_test: true, ..usual };
        match self {
            Self::Cluster(_) | Self::Other(_) => usual,
            Self::Turmoil => ModeTraits { starts_itself: true, ..of_test },
            Self::Hosted => ModeTraits {
                starts_itself: true,
                has_simulated_descriptors: true,
                may_survive_damage: true,
                ..of_test
            },
            Self::Driven => ModeTraits { has_schema_3: true, may_survive_damage: true, ..of_test },
            Self::Maelstrom => ModeTraits {
                nodes_max: limits::PROGRAMS_MAX,
                clients_min: 1,
                clients_max: limits::PROGRAM_CLIENTS_MAX,
                is_graded: true,
                has_schema_3: true,
                ..usual
            },
            Self::Servers => ModeTraits {
                nodes_max: limits::MACHINES_MAX,
                may_survive_damage: true,
                has_patient_final_reads: true,
                has_schema_3: true,
                ..usual
            },
        }
    }
}

impl Display for SystemMode {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl From<String> for SystemMode {
    fn from(name: String) -> Self {
        Self::from_name(&name)
    }
}

impl From<SystemMode> for String {
    fn from(mode: SystemMode) -> Self {
        mode.name().into()
    }
}
