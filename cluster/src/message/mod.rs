//! The messages exchanged by clients and servers, in all cluster modes.
//!
//! One enum covers every protocol, so hosts, filters and traces deal with a single type. Messages do not contain the
//! sender's address; the host supplies it on delivery.

mod group_command;
mod paxos;
mod primary_backup;
mod sharded;

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::bugs::Mode;
use crate::configuration::Configuration;
use crate::ids::{ClientId, GroupId};
use crate::session::{Outcome, Request};

pub use self::paxos::{Command, Entry, PaxosMessage, PromisePage};
pub use self::primary_backup::PrimaryBackupMessage;
pub(crate) use group_command::assignments_of;
pub use group_command::{Assignment, Commit, GroupCommand, Transaction};
pub use sharded::{ControllerMessage, GroupMessage, PeerMessage};

/// A message between two nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// A client sends a request to a server.
    Request(Request),
    /// A server's response to a client request.
    Response {
        /// The client that sent the request.
        client: ClientId,
        /// The sequence number of the request.
        seq: u64,
        /// The reply, or the reason for a rejection.
        outcome: Outcome,
    },
    /// A message between replicas in `paxos` mode, which has a single group.
    Paxos(PaxosMessage<Request>),
    /// A message in primary-backup mode, exchanged among the servers, the view service and clients.
    PrimaryBackup(PrimaryBackupMessage),
    /// A message to this host's replica of a shard group.
    Group {
        /// The receiving group.
        group: GroupId,
        /// The message payload.
        message: GroupMessage,
    },
    /// A message to this host's replica of the controller.
    Controller(ControllerMessage),
    /// The controller sends a configuration to a client.
    Configuration(Arc<Configuration>),
}

impl Message {
    /// Returns the name of the message's kind, as used in message filters and statistics.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Request(_) => "request",
            Self::Response { outcome: Outcome::Reply(_), .. } => "reply",
            Self::Response { outcome: Outcome::NotLeader { .. }, .. } => "not-leader",
            Self::Response { outcome: Outcome::WrongGroup, .. } => "wrong-group",
            Self::Response { outcome: Outcome::Locked, .. } => "locked",
            Self::Paxos(message) => message.kind(),
            Self::PrimaryBackup(message) => message.kind(),
            Self::Group { message, .. } => message.kind(),
            Self::Controller(message) => message.kind(),
            Self::Configuration(_) => "configuration",
        }
    }

    /// Returns the names of all message kinds that `mode` uses.
    pub fn kinds(mode: Mode) -> Vec<&'static str> {
        let parts: &[&[&str]] = match mode {
            Mode::Single => &[&["request", "reply"]],
            Mode::Paxos => &[&["request", "reply", "not-leader"], PaxosMessage::<Request>::KINDS],
            Mode::PrimaryBackup => &[&["request", "reply", "not-leader"], PrimaryBackupMessage::KINDS],
            Mode::Sharded => &[
                &["request", "reply", "not-leader"],
                PaxosMessage::<Request>::KINDS,
                &["wrong-group", "locked"],
                &["configuration", "configuration-request"],
                PeerMessage::KINDS,
            ],
        };
        parts.concat()
    }
}
