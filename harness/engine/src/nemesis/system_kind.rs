//! The kinds of system under test, and the table of their properties that matter to the nemesis.

use serde::{Deserialize, Serialize};

/// The kind of system under test, which determines the faults that can be injected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SystemKind {
    /// The built-in cluster.
    #[default]
    BuiltIn,
    /// A user's sans-IO nodes. All faults apply, but synced records are lost only if the system guarantees to survive
    /// that. See [`ToleratedCorruption`](super::ToleratedCorruption).
    Driven,
    /// A user's system on Squall's hosts. All protocol-independent faults apply. See
    /// [`Fault::suits_any_software`](super::Fault::suits_any_software).
    Hosted,
    /// Unmodified programs. Network faults and pauses apply. Crashes apply only if selected by name, because most such
    /// programs persist nothing.
    Program,
    /// Unmodified servers that store their data in files. All faults for programs apply, plus crashes and disk faults.
    Server,
    /// A user's system under turmoil. Only basic faults apply. See [`Fault::is_basic`](super::Fault::is_basic).
    Own,
}

/// The properties of a system kind that determine which faults are injected.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct KindTraits {
    /// The name to use in messages, or `None` to use the mode's name.
    pub name: Option<&'static str>,
    /// The faults that this kind of system supports.
    pub(super) reach: SupportedFaults,
    /// The events that can trigger generated faults.
    pub(super) events: EventSource,
    /// True if Squall knows the protocol's messages and which kinds of corruption it survives.
    pub is_protocol_known: bool,
    /// True if plans may use any event name or message kind, because the user's nodes define them.
    pub names_own_events: bool,
    /// True if the nodes are unmodified programs, whose threads can stall.
    pub has_programs: bool,
    /// True if each node runs on a machine whose disk, log output and operator commands are available to faults.
    pub has_machines: bool,
    /// True if nodes are expected to survive a restart.
    pub survives_restarts: bool,
    /// True if faults can target the leader.
    pub has_leader: bool,
    /// True if the software may write no files and use only TCP, so that disk faults and duplication have no effect.
    pub may_hide_faults: bool,
}

/// The set of faults that a kind of system supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SupportedFaults {
    All,
    /// All faults except those that refer to message kinds.
    AnyMessages,
    /// Protocol-independent faults, which do not refer to message kinds, records or groups.
    AnySoftware,
    /// Protocol-independent faults, excluding disk faults.
    AnySoftwareWithoutDisk,
    /// Protocol-independent faults, plus all disk faults.
    AnySoftwareWithDisk,
    /// Partitions, crashes, and delays of all messages.
    Basic,
}

/// The events that can trigger generated faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EventSource {
    None,
    /// The events of the mode's built-in protocol.
    Protocol,
    /// The events that every sans-IO node emits.
    SansIoNodes,
}

impl SystemKind {
    /// Returns the properties of this kind of system.
    #[doc(hidden)]
    pub fn traits(self) -> KindTraits {
        let usual = KindTraits {
            name: Some("own"),
            reach: SupportedFaults::AnySoftware,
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
                reach: SupportedFaults::All,
                events: EventSource::Protocol,
                is_protocol_known: true,
                ..usual
            },
            Self::Driven => KindTraits {
                name: Some("driven"),
                reach: SupportedFaults::AnyMessages,
                events: EventSource::SansIoNodes,
                names_own_events: true,
                ..usual
            },
            Self::Hosted => KindTraits { may_hide_faults: true, ..usual },
            Self::Program => KindTraits {
                name: Some("maelstrom"),
                reach: SupportedFaults::AnySoftwareWithoutDisk,
                has_programs: true,
                survives_restarts: false,
                has_leader: false,
                ..usual
            },
            Self::Server => KindTraits {
                name: Some("servers"),
                reach: SupportedFaults::AnySoftwareWithDisk,
                has_programs: true,
                has_machines: true,
                ..usual
            },
            Self::Own => KindTraits { reach: SupportedFaults::Basic, events: EventSource::Protocol, ..usual },
        }
    }
}
