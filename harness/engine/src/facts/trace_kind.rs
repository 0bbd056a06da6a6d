//! The kinds of messages and events in a trace.
//!
//! Nodes name their kinds with strings, because users define their own. Squall's code compares only variants, so that a
//! misspelled kind does not compile. Only this file maps between the two.

use std::borrow::Cow;
use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

macro_rules! trace_kinds {
    ($($variant:ident $name:literal,)*) => {
        /// The kind of a message or an event. A stored trace has its name.
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(from = "Cow<'static, str>", into = "Cow<'static, str>")]
        pub enum TraceKind {
            $($variant,)*
            /// A name without a variant. Create it with `from`, so that equal names are equal kinds.
            Other(Cow<'static, str>),
        }

        impl TraceKind {
            pub fn name(&self) -> &str {
                match self {
                    $(Self::$variant => $name,)*
                    Self::Other(name) => name,
                }
            }
        }

        impl From<Cow<'static, str>> for TraceKind {
            fn from(name: Cow<'static, str>) -> Self {
                match &*name {
                    $($name => Self::$variant,)*
                    _ => Self::Other(name),
                }
            }
        }

        impl From<TraceKind> for Cow<'static, str> {
            fn from(kind: TraceKind) -> Self {
                match kind {
                    $(TraceKind::$variant => Self::Borrowed($name),)*
                    TraceKind::Other(name) => name,
                }
            }
        }
    };
}

trace_kinds! {
    // The events of the built-in cluster. Other nodes report some of them too.
    DiskRead "disk-read",
    Booted "booted",
    Candidate "candidate",
    LeaderElected "leader-elected",
    StepDown "step-down",
    PromiseSent "promise-sent",
    AcceptedSent "accepted-sent",
    ProposalSent "proposal-sent",
    Chosen "chosen",
    Committed "committed",
    Learned "learned",
    Applied "applied",
    Executed "executed",
    ReplySent "reply-sent",
    LogFull "log-full",
    SnapshotWritten "snapshot-written",
    SnapshotInstalling "snapshot-installing",
    SnapshotInstalled "snapshot-installed",
    SnapshotRestored "snapshot-restored",
    ViewChosen "view-chosen",
    ViewAcked "view-acked",
    ServerStarted "server-started",
    ViewEntered "view-entered",
    StateInstalled "state-installed",
    ViewAcknowledged "view-acknowledged",
    OperationPerformed "operation-performed",
    OperationCompleted "operation-completed",
    ConfigurationMade "configuration-made",
    Configured "configured",
    ShardServed "shard-served",
    ShardFrozen "shard-frozen",
    TransferSent "transfer-sent",
    ShardInstalled "shard-installed",
    ShardDropped "shard-dropped",
    ShardExecuted "shard-executed",
    TransactionBegun "transaction-begun",
    TransactionPrepared "transaction-prepared",
    TransactionDecided "transaction-decided",
    TransactionFinished "transaction-finished",
    TransactionForgotten "transaction-forgotten",
    // Its messages.
    Request "request",
    Reply "reply",
    NotLeader "not-leader",
    Prepare "prepare",
    Promise "promise",
    Nack "nack",
    Accept "accept",
    Accepted "accepted",
    Heartbeat "heartbeat",
    HeartbeatAck "heartbeat-ack",
    LearnRequest "learn-request",
    Learn "learn",
    InstallSnapshot "install-snapshot",
    SnapshotAck "snapshot-ack",
    Ping "ping",
    GetView "get-view",
    ViewReply "view-reply",
    Forward "forward",
    ForwardAck "forward-ack",
    Transfer "transfer",
    TransferAck "transfer-ack",
    Refused "refused",
    WrongGroup "wrong-group",
    Locked "locked",
    Configuration "configuration",
    ConfigurationRequest "configuration-request",
    ShardTransfer "shard-transfer",
    ShardTransferAck "shard-transfer-ack",
    TransactionPrepare "transaction-prepare",
    TransactionVote "transaction-vote",
    TransactionDecision "transaction-decision",
    // What Squall records of a user's Rust system.
    Log "log",
    Message "message",
    RoleChanged "role-changed",
    TcpData "tcp-data",
    Udp "udp",
    // The packets between programs, besides `accept`.
    Connect "connect",
    Bytes "bytes",
    End "end",
    Again "again",
    Room "room",
    Reset "reset",
    Alive "alive",
    Datagram "datagram",
}

impl From<&'static str> for TraceKind {
    fn from(name: &'static str) -> Self {
        Cow::Borrowed(name).into()
    }
}

impl Default for TraceKind {
    fn default() -> Self {
        "".into()
    }
}

impl Display for TraceKind {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

#[cfg(test)]
mod tests {
    use squall_model::protocols::{EVENT_KINDS, Mode, message_kinds};

    use super::*;

    /// This fails if a name is misspelled here, or if the cluster renames a kind.
    #[test]
    fn every_kind_of_the_built_in_cluster_has_a_variant() {
        for name in Mode::ALL.into_iter().flat_map(message_kinds).chain(EVENT_KINDS.iter().copied()) {
            assert!(!matches!(TraceKind::from(name), TraceKind::Other(_)), "{name}");
        }
    }

    #[test]
    fn a_kind_is_stored_as_its_name() {
        for (kind, json) in
            [(TraceKind::LeaderElected, r#""leader-elected""#), ("my vote".into(), r#""my vote""#)]
        {
            assert_eq!(serde_json::to_string(&kind).unwrap(), json);
            assert_eq!(serde_json::from_str::<TraceKind>(json).unwrap(), kind);
        }
    }
}
