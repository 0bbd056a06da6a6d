//! The mode of a run: what kind of system it tests, and how that system is executed.
//!
//! Code that treats systems differently should query a property of the mode instead of comparing modes.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};
use squall_model::protocols::Mode;

use super::config::limits;
use crate::nemesis::{KindTraits, SystemKind};

/// The kind of system that a run tests. Serialized by name in plans.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum SystemMode {
    /// The built-in cluster with this protocol.
    Cluster(Mode),
    /// A Rust system under turmoil.
    Turmoil,
    /// A Rust system on Squall's hosts. Its runs differ from those under turmoil.
    Hosted,
    /// A user's sans-IO nodes.
    SansIo,
    /// Programs that speak Maelstrom's protocol.
    Maelstrom,
    /// Servers that a cluster file describes.
    Servers,
    /// An unrecognized name: either a typo or the mode of a custom `SystemUnderTest`.
    Other(String),
}

/// The run properties that depend on the mode.
#[derive(Clone, Copy, Debug)]
pub struct ModeTraits {
    /// The maximum number of servers.
    pub nodes_max: u32,
    /// The minimum number of clients.
    pub clients_min: u32,
    /// The maximum number of clients.
    pub clients_max: u32,
    /// True if user code runs in Squall's process. Its nodes are then confined to the simulation, and only the user's
    /// test can replay a run.
    pub is_of_a_test: bool,
    /// True if user code starts its own servers, so that a startup error indicates a test setup problem.
    pub starts_itself: bool,
    /// True if the user code's files and sockets are simulated.
    pub has_simulated_descriptors: bool,
    /// True if the user may declare that the system survives disk corruption.
    pub may_survive_corruption: bool,
    /// True if each successful final read resets the final-read timeout, because real servers can be slow.
    pub has_patient_final_reads: bool,
    /// True if inter-node messages are counted and graded, and node logs are printed, as in Maelstrom.
    pub is_graded: bool,
    /// True if schema 3 changed the semantics of this mode's plans.
    pub has_schema_3: bool,
}

impl SystemMode {
    /// Returns the mode with this name.
    pub fn from_name(name: &str) -> Self {
        let others = [Self::Turmoil, Self::Hosted, Self::SansIo, Self::Maelstrom, Self::Servers];
        let mut known = Mode::ALL.into_iter().map(Self::Cluster).chain(others);
        known.find(|mode| mode.name() == name).unwrap_or_else(|| Self::Other(name.into()))
    }

    /// Returns the name of the mode in plans and results.
    pub fn name(&self) -> &str {
        match self {
            Self::Cluster(mode) => mode.name(),
            Self::Turmoil => "own",
            Self::Hosted => "own-hosts",
            Self::SansIo => "driven",
            Self::Maelstrom => "maelstrom",
            Self::Servers => "servers",
            Self::Other(name) => name,
        }
    }

    /// Returns the protocol of the built-in cluster; `None` for all other systems.
    pub fn protocol(&self) -> Option<Mode> {
        if let Self::Cluster(mode) = self { Some(*mode) } else { None }
    }

    /// Returns the system kind that the nemesis uses.
    pub fn kind(&self) -> SystemKind {
        match self {
            Self::Cluster(_) | Self::Other(_) => SystemKind::BuiltIn,
            Self::Turmoil => SystemKind::Own,
            Self::Hosted => SystemKind::Hosted,
            Self::SansIo => SystemKind::Driven,
            Self::Maelstrom => SystemKind::Program,
            Self::Servers => SystemKind::Server,
        }
    }

    /// Returns the properties that determine which faults are injected.
    pub fn nodes(&self) -> KindTraits {
        self.kind().traits()
    }

    /// Returns this mode's run properties.
    pub fn traits(&self) -> ModeTraits {
        // A single client exercises no concurrency, but a test may request it, and it is Maelstrom's default for a
        // single node.
        let usual = ModeTraits {
            nodes_max: limits::NODES_MAX,
            clients_min: 2,
            clients_max: limits::CLIENTS_MAX,
            is_of_a_test: false,
            starts_itself: false,
            has_simulated_descriptors: false,
            may_survive_corruption: false,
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
                has_schema_3: true,
                may_survive_corruption: true,
                ..of_test
            },
            Self::SansIo => ModeTraits { has_schema_3: true, may_survive_corruption: true, ..of_test },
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
                may_survive_corruption: true,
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
