//! The kinds of systems under test, and the one table of the properties in which they differ for the nemesis.

use serde::{Deserialize, Serialize};

/// The kind of the system under test, which decides the faults that can happen to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SystemKind {
    /// The built-in cluster.
    #[default]
    BuiltIn,
    /// Nodes of a user in the simulated world. They suffer every fault, but lose records that they have synced only if they
    /// promise to survive that: see [`SurvivedDamage`](super::SurvivedDamage).
    Driven,
    /// A user's own system on Squall's own hosts. It suffers every fault that names no part of a protocol: see
    /// [`Fault::suits_any_software`](super::Fault::suits_any_software).
    Hosted,
    /// Unmodified programs. They suffer faults of the network and pauses, and crashes only if these are selected by name: most such
    /// programs keep nothing on their disks.
    Program,
    /// Unmodified servers, which keep their data in files. They suffer what happens to programs, crashes and faults of disks.
    Server,
    /// A user's own system under turmoil. It suffers only basic faults: see [`Fault::is_basic`](super::Fault::is_basic).
    Own,
}

/// The properties of a kind of system that decide which faults it gets.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct KindTraits {
    /// The name of the kind in messages; `None` if its mode names it.
    pub name: Option<&'static str>,
    /// The faults that can happen to it.
    pub(super) reach: Reach,
    /// The events at which generated faults begin.
    pub(super) events: EventSource,
    /// True if Squall knows the messages of the protocol, and all damage that it survives.
    pub is_protocol_known: bool,
    /// True if plans may name any event or kind of message, because the user's nodes choose these names.
    pub names_own_events: bool,
    /// True if the nodes are unmodified programs, whose threads can stall.
    pub has_programs: bool,
    /// True if each node has a machine with a disk, an output and an operator that faults can watch and use.
    pub has_machines: bool,
    /// True if nodes are expected to survive a restart.
    pub survives_restarts: bool,
    /// True if faults can be aimed at the leader.
    pub has_leader: bool,
    /// True if the software may write no files and use only TCP, so that faults of disks and duplicates have no effect.
    pub may_hide_faults: bool,
}

/// The faults that can happen to a kind of system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    All,
    /// All but those that name kinds of messages.
    AnyMessages,
    /// Those that name no kinds of messages, no records and no groups.
    AnySoftware,
    /// The same, without those of disks.
    AnySoftwareWithoutDisk,
    /// The same, with all faults of disks.
    AnySoftwareWithDisk,
    /// Partitions, crashes, and delays of all messages.
    Basic,
}

/// The events at which generated faults begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EventSource {
    None,
    /// Those of the protocol of the mode.
    Protocol,
    /// Those that every sans-IO node has.
    DrivenNodes,
}

impl SystemKind {
    /// Returns the properties of this kind.
    #[doc(hidden)]
    pub fn traits(self) -> KindTraits {
        let usual = KindTraits {
            name: Some("own"),
            reach: Reach::AnySoftware,
            events: EventSource::None,
            is_protocol_known: false,
            names_own_events: false,
            has_programs: false,
            has_machines: false,
            survives_restarts: true,
            has_leader: true,
            may_hide_faults: false,
        };
        match self {
            Self::BuiltIn => KindTraits {
                name: None,
                reach: Reach::All,
                events: EventSource::Protocol,
                is_protocol_known: true,
                ..usual
            },
            Self::Driven => KindTraits {
                name: Some("driven"),
                reach: Reach::AnyMessages,
                events: EventSource::DrivenNodes,
                names_own_events: true,
                ..usual
            },
            Self::Hosted => KindTraits { may_hide_faults: true, ..usual },
            Self::Program => KindTraits {
                name: Some("maelstrom"),
                reach: Reach::AnySoftwareWithoutDisk,
                has_programs: true,
                survives_restarts: false,
                has_leader: false,
                ..usual
            },
            Self::Server => KindTraits {
                name: Some("servers"),
                reach: Reach::AnySoftwareWithDisk,
                has_programs: true,
                has_machines: true,
                ..usual
            },
            Self::Own => KindTraits { reach: Reach::Basic, events: EventSource::Protocol, ..usual },
        }
    }
}
