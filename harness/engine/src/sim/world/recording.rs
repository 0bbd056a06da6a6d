//! Records what happens in a simulated world: the digest, node events, invariant violations and the full trace.

use std::hash::Hasher;

use squall_checker::{CheckKind, Violation};
use squall_model::node::NodeId;
use squall_model::server_view::ServerView;

use super::hosted_node::HostedNode;
use super::server::{EventMonitors, ReportedEvent, Server};
use crate::facts::{DiskRecord, SERVER_EVENTS_MAX, ServerEvent, ServerEventKind, TraceEvent, TraceStep};
use crate::nemesis::TriggerPhase;
use crate::sim::coverage::{ServerSnapshot, octave};

use super::World;

/// The size of one event in the digest.
const DIGEST_EVENT_BYTES: usize = 17;
/// The number of events that are hashed together.
const DIGEST_BUFFER_EVENTS: usize = 64;

/// The event kinds in a run digest. Changing a discriminant changes all golden digests.
#[derive(Clone, Copy, Debug)]
pub(super) enum DigestEvent {
    Timer = 1,
    Sync = 2,
    CorruptDatagram = 4,
    Datagram = 5,
    Start = 6,
    Crash = 7,
    Pause = 8,
    ClockFault = 9,
    DiskEffect = 10,
    ClientCrash = 11,
    TriggerFired = 12,
}

impl<N: Server> World<N> {
    /// Records the abstract state of the cluster in the coverage.
    pub(super) fn record_state(&mut self) {
        let running = || self.servers.iter().filter_map(|server| server.node.as_ref());
        let ballot = running().map(ServerView::ballot).max();
        let commit = running().map(|node| node.commit().0).max().unwrap_or(0);
        let snapshot = |server: &HostedNode<N>| {
            let node = server.node.as_ref();
            let own_commit = node.map_or(0, |node| node.commit().0);
            ServerSnapshot {
                is_up: node.is_some(),
                is_paused: !server.paused_by.is_empty(),
                role: node.map_or("down", ServerView::role),
                is_ahead: node.map(ServerView::ballot) == ballot,
                missing: octave(commit - own_commit),
                unapplied: octave(own_commit.saturating_sub(node.map_or(0, |node| node.applied().0))),
            }
        };
        let snapshots = self.servers.iter().map(snapshot).collect();
        self.coverage.state(snapshots);
    }

    /// Records a server event and passes it to the monitors and triggers.
    pub(super) fn handle_event(&mut self, index: usize, event: &N::Event) {
        let id = self.servers[index].id;
        self.add_to_trace(TraceStep::Event, id, event.kind(), || event.traced());
        let observed = self.monitors.observe(id, event);
        if let Err(breach) = observed
            && self.breach.is_none()
        {
            self.add_to_trace(TraceStep::Breach, id, breach.invariant, || TraceEvent {
                detail: breach.message.clone(),
                ..event.traced()
            });
            let seconds = format!("{}.{:03}", self.now.0 / 1_000_000, self.now.0 / 1_000 % 1_000);
            let message = format!("at {seconds} s: {}", breach.message);
            self.breach =
                Some(event.findings(Violation::new(CheckKind::Monitor.name(), breach.invariant, message)));
        }
        if !self.triggers.is_empty() {
            self.triggers.on_event(index, TriggerPhase::After, event);
        }
        self.coverage.event(event.kind());
        if let Some(what) = event.event_kind() {
            self.add_node_event(index, what);
        }
    }

    /// Adds the records on the disk of a server that is about to restart to the trace.
    pub(super) fn trace_disk(&mut self, index: usize) {
        let server = &self.servers[index];
        if let Some(describe) = N::TRACED_RECORD
            && self.config.trace
            && server.incarnation > 0
        {
            let records = server.stored_records().into_iter().map(|stored| match &stored.record {
                Some(record) if stored.intact => describe(record),
                _ => DiskRecord::Corrupt,
            });
            let entry = TraceEvent::of_disk(records.collect());
            self.add_to_trace(TraceStep::Event, server.id, "disk-read", || entry);
        }
    }

    pub(super) fn add_node_event(&mut self, server: usize, what: ServerEventKind) {
        if self.node_events.len() < SERVER_EVENTS_MAX {
            self.node_events.push(ServerEvent {
                time_us: self.now.0,
                server,
                trace_position: self.trace.position(),
                what,
            });
        }
    }

    /// Adds an entry to the trace, if the run records one. `rest` supplies the remaining fields.
    pub(super) fn add_to_trace(
        &mut self,
        what: TraceStep,
        node: NodeId,
        kind: &'static str,
        rest: impl FnOnce() -> TraceEvent,
    ) {
        if self.config.trace {
            let time = self.now.0;
            self.trace.push(time, || TraceEvent {
                time,
                what,
                node: node.to_string(),
                kind: kind.into(),
                ..rest()
            });
        }
    }

    pub(super) fn add_to_digest(&mut self, event: DigestEvent, detail: u64) {
        let mut bytes = [event as u8; DIGEST_EVENT_BYTES];
        bytes[1..9].copy_from_slice(&self.now.0.to_le_bytes());
        bytes[9..].copy_from_slice(&detail.to_le_bytes());
        self.digest_buffer.extend_from_slice(&bytes);
        if self.digest_buffer.len() >= DIGEST_BUFFER_EVENTS * DIGEST_EVENT_BYTES {
            self.digest.write(&self.digest_buffer);
            self.digest_buffer.clear();
        }
    }
}
