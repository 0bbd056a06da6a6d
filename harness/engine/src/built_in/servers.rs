//! Implements the simulated world's traits for the built-in cluster's servers, clients, messages and events.

use squall_cluster::client::{ClientAnswer, ClientNode, ClientTimer};
use squall_cluster::configuration::{Administration, Change};
use squall_cluster::encoding::encode_onto;
use squall_cluster::event::{Event, ShardEvent, ViewEvent};
use squall_cluster::invariants::{Breach, Monitors};
use squall_cluster::key_value::{Operation, Reply};
use squall_cluster::message::Message;
use squall_cluster::node::{Node, NodeId};
use squall_cluster::primary_backup::PrimaryBackupHost;
use squall_cluster::replica::Replica;
use squall_cluster::sharded::host::Host;
use squall_cluster::single::Single;

use crate::facts::{DiskRecord, TraceEvent};
use crate::sim::{
    ClientOfServers, EventMonitors, HostableNode, Payload, ReportedEvent, SerializedRecords, Server,
};

use super::traced_events::traced_event;
use super::traced_messages::traced_message;
use super::traced_records;

impl Payload for Message {
    fn kind(&self) -> &'static str {
        self.kind()
    }

    fn traced(&self) -> TraceEvent {
        traced_message(self)
    }

    fn encode_onto(&self, bytes: &mut Vec<u8>) {
        let start = bytes.len();
        encode_onto(self, bytes);
        debug_assert_eq!(
            postcard::from_bytes(&bytes[start..]).as_ref(),
            Ok(self),
            "decoding reverses encoding"
        );
    }

    fn is_same(&self, other: &Self) -> bool {
        self == other
    }
}

macro_rules! hostable {
    ($($node:ty),*) => {
        $(impl HostableNode for $node {
            type Codec = SerializedRecords;
        })*
    };
}

hostable!(ClientNode, Single, Replica, PrimaryBackupHost, Host);

macro_rules! servers {
    ($($server:ty: $traced_record:expr),*) => {
        $(impl Server for $server {
            type Client = ClientNode;
            type Monitors = Monitors;
            const TRACED_RECORD: Option<fn(&Self::Record) -> DiskRecord> = $traced_record;
        })*
    };
}

servers!(
    Single: Some(traced_records::of_single),
    Replica: Some(traced_records::of_replica),
    PrimaryBackupHost: Some(traced_records::of_view_service),
    Host: None
);

impl ClientOfServers for ClientNode {
    fn administer(change: Change) -> <Self as Node>::Invocation {
        Operation::Administer(Administration::Change(change))
    }

    fn gives_up(timer: ClientTimer) -> bool {
        timer == ClientTimer::GiveUp
    }

    fn has_changed(answer: &ClientAnswer) -> bool {
        match answer {
            ClientAnswer::Reply(reply) => *reply == Reply::Done,
            ClientAnswer::Indeterminate | ClientAnswer::Failed => {
                unreachable!("an administrator never gives up")
            }
        }
    }
}

impl EventMonitors<Event> for Monitors {
    fn observe(&mut self, server: NodeId, event: &Event) -> Result<(), Breach> {
        self.observe(server, event)
    }

    fn expect_learner(&mut self, server: NodeId) {
        self.expect_learner(server);
    }
}

impl ReportedEvent for Event {
    fn kind(&self) -> &'static str {
        self.kind()
    }

    fn traced(&self) -> TraceEvent {
        traced_event(self)
    }

    fn describe_notable(&self) -> Option<String> {
        describe_notable(self)
    }
}

/// Describes a notable event for the history: an election, view change, snapshot, reconfiguration or shard migration.
/// Returns `None` for other events, which appear only in the trace.
fn describe_notable(event: &Event) -> Option<String> {
    match event {
        Event::Candidate { ballot } | Event::Leader { ballot, .. } => Some(format!("ballot {ballot}")),
        Event::StepDown { ballot, reason } => Some(format!("ballot {ballot}: {reason}")),
        Event::LogFull { slot } => Some(format!("the log is full at slot {}", slot.0)),
        Event::Booted { learner: true, .. } => Some("lost its records: learns, never votes".into()),
        Event::View(ViewEvent::Chosen { view }) => Some(view.to_string()),
        Event::View(ViewEvent::Entered { num, role }) => Some(format!("{role} in view {num}")),
        Event::View(ViewEvent::Installed { num, opnum, .. }) => {
            Some(format!("took over the state after operation {opnum} in view {num}"))
        }
        Event::View(ViewEvent::Acknowledged { num, .. }) => Some(format!("serves in view {num}")),
        Event::InGroup { group, event } => describe_notable(event).map(|text| format!("{group}: {text}")),
        Event::Shard(event) => describe_notable_shard_event(event),
        _ => None,
    }
}

fn describe_notable_shard_event(event: &ShardEvent) -> Option<String> {
    match event {
        ShardEvent::ConfigurationMade { num, shards, .. } => {
            let shards: Vec<String> = shards.iter().map(ToString::to_string).collect();
            Some(format!("configuration {num}: {}", shards.join(" ")))
        }
        ShardEvent::Configured { num, .. } => Some(format!("configuration {num}")),
        ShardEvent::Frozen { num, shard, to, .. } => {
            Some(format!("{shard} leaves for {to} in configuration {num}"))
        }
        ShardEvent::Installed { num, shard, .. } => Some(format!("{shard} arrived in configuration {num}")),
        ShardEvent::Dropped { num, shard } => {
            Some(format!("dropped its copy of {shard} of configuration {num}"))
        }
        _ => None,
    }
}
