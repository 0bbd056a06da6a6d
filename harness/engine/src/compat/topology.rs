//! The stable description of a cluster, and its conversions.

use serde::{Deserialize, Serialize};

use crate::nemesis::{Mode, ToleratedCorruption, TopologySpec};
use crate::systems::{self, SystemDescription};

/// The kind of system under test, which determines the faults that can be injected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SystemKind {
    /// The built-in cluster.
    #[default]
    BuiltIn,
    /// A user's sans-IO nodes. All faults apply, but synced records are lost only if the system guarantees to survive
    /// that. See [`ToleratedCorruption`].
    Driven,
    /// A user's system on Squall's hosts. All protocol-independent faults apply. See
    /// [`Fault::suits_any_software`](crate::nemesis::Fault::suits_any_software).
    Hosted,
    /// Unmodified programs. Network faults and pauses apply. Crashes apply only if selected by name, because most such
    /// programs persist nothing.
    Program,
    /// Unmodified servers that store their data in files. All faults for programs apply, plus crashes and disk faults.
    Server,
    /// A user's system under turmoil. Only basic faults apply. See [`Fault::is_basic`](crate::nemesis::Fault::is_basic).
    Own,
}

/// The kinds of users' systems. All other systems count as the built-in cluster.
const KINDS: [(SystemKind, &SystemDescription); 5] = [
    (SystemKind::Driven, &systems::SANS_IO),
    (SystemKind::Hosted, &systems::HOSTED),
    (SystemKind::Program, &systems::MAELSTROM),
    (SystemKind::Server, &systems::SERVERS),
    (SystemKind::Own, &systems::TURMOIL),
];

/// The cluster and run parameters that a fault plan depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Topology {
    /// The protocol that the servers run.
    pub mode: Mode,
    /// The number of servers; at least 1.
    pub servers: u32,
    /// The number of clients; at least 1.
    pub clients: u32,
    /// The length of the chaos phase, in milliseconds.
    pub horizon_ms: u64,
    /// How soon the cluster must be available again after a fault, in milliseconds. Long enough for an election.
    pub recovery_ms: u64,
    /// The maximum clock drift that the cluster tolerates, in parts per million. If set, clocks must not jump either.
    /// `None` if the cluster does not rely on clocks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_error_ppm_max: Option<u32>,
    /// The kinds of disk corruption that the user's system guarantees to survive.
    #[serde(default, skip_serializing_if = "ToleratedCorruption::is_none")]
    pub survives: ToleratedCorruption,
    /// The kind of the system under test.
    #[serde(default)]
    pub system: SystemKind,
}

impl Topology {
    /// Returns the events that can trigger faults. The flag is true for events that occur only a few times per run.
    pub fn events(&self) -> &'static [(&'static str, bool)] {
        TopologySpec::from(self).events()
    }

    /// Returns the size of a majority quorum.
    pub fn majority(&self) -> u32 {
        TopologySpec::from(self).majority()
    }

    /// Returns how many servers the cluster can lose permanently and keep a majority. In mode `sharded` this is one,
    /// because each group has three replicas.
    pub fn minority(&self) -> u32 {
        TopologySpec::from(self).minority()
    }
}

impl From<&Topology> for TopologySpec {
    fn from(topology: &Topology) -> Self {
        let Topology {
            mode,
            servers,
            clients,
            horizon_ms,
            recovery_ms,
            clock_error_ppm_max,
            survives,
            system,
        } = *topology;
        let of_user = KINDS.into_iter().find(|(kind, _)| *kind == system);
        let system = of_user.map_or(SystemDescription::of_protocol(mode), |(_, description)| description);
        Self { mode, servers, clients, horizon_ms, recovery_ms, clock_error_ppm_max, survives, system }
    }
}

impl From<TopologySpec> for Topology {
    fn from(topology: TopologySpec) -> Self {
        let TopologySpec {
            mode,
            servers,
            clients,
            horizon_ms,
            recovery_ms,
            clock_error_ppm_max,
            survives,
            ..
        } = topology;
        let of_user = KINDS.into_iter().find(|(_, description)| *description == topology.system);
        let system = of_user.map_or(SystemKind::BuiltIn, |(kind, _)| kind);
        Self { mode, servers, clients, horizon_ms, recovery_ms, clock_error_ppm_max, survives, system }
    }
}
