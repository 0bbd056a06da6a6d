//! Collects the messages and file changes that contain a write's value.

use std::collections::BTreeSet;

use serde::Serialize;
use squall_checker::SharedSort;
use squall_engine::facts::{ChangedBy, DiskError, ServerEventKind, TraceEvent, TraceStep, Wait, WaitReason};
use squall_engine::trial::RunResult;

use super::disputed::{Anomaly, Disputed};
use super::exchange::Exchange;
use crate::explanation::record::{RecordedRun, events_of};
use crate::explanation::traffic::{self, Traffic};

/// Something that a server does with a write. Events in the same instant happen in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Stage {
    Received,
    Written,
    Fsynced,
    Sent,
    Acknowledged,
    /// The server overwrote, truncated, renamed or deleted the file.
    Removed,
    /// A fault removed the value from the file.
    Lost,
}

/// Where a value was seen.
#[derive(Clone, Copy, Debug)]
pub(super) enum Place<'a> {
    Client,
    Message(&'a TraceEvent),
    File(&'a str),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Sighting<'a> {
    pub(super) at_us: u64,
    pub(super) node: &'a str,
    pub(super) stage: Stage,
    pub(super) place: Place<'a>,
}

impl<'a> Sighting<'a> {
    pub(super) fn file(&self) -> Option<&'a str> {
        if let Place::File(file) = self.place { Some(file) } else { None }
    }

    pub(super) fn message(&self) -> Option<&'a TraceEvent> {
        if let Place::Message(message) = self.place { Some(message) } else { None }
    }
}

/// The way of one write through a cluster.
pub(super) struct Path<'a> {
    /// Every occurrence of the value, in order of time.
    pub(super) sightings: Vec<Sighting<'a>>,
    /// The servers that exchange written values, which excludes monitors and arbiters.
    pub(super) replicas: BTreeSet<&'a str>,
    /// True if most acknowledged values of the run appear in messages, and in files. If not, absence means nothing.
    pub(super) shows_messages: bool,
    pub(super) shows_files: bool,
}

impl<'a> Path<'a> {
    /// `outcome` is the witness's response, and `failed_us` is the time of the one that contradicts it.
    pub(super) fn new(
        run: &RecordedRun<'a>,
        disputed: &Disputed<'_>,
        traffic: &Traffic<'a>,
        outcome: &Exchange<'a>,
        failed_us: u64,
    ) -> Self {
        let mut path = Self {
            sightings: Vec::new(),
            replicas: [outcome.node].into(),
            shows_messages: false,
            shows_files: false,
        };
        path.add_request(disputed, traffic, outcome);
        path.add_messages(disputed, traffic);
        path.add_files(disputed, run.outcome, failed_us);
        path.sightings.retain(|one| one.at_us >= disputed.write.invoked_us);
        path.sightings.sort_shared_by_key(|one| (one.at_us, one.stage));
        path
    }

    fn add_request(&mut self, disputed: &Disputed<'_>, traffic: &Traffic<'a>, outcome: &Exchange<'a>) {
        let mut add =
            |at_us, node, stage| self.sightings.push(Sighting { at_us, node, stage, place: Place::Client });
        if disputed.is_own_witness() {
            add(outcome.arrived_us, outcome.node, Stage::Received);
            if disputed.anomaly != Anomaly::Rejected {
                add(outcome.answered_us, outcome.node, Stage::Acknowledged);
            }
            return;
        }
        // After a redirect, the last server that got the request is the one that executed it.
        let during = traffic.within(
            disputed.write.invoked_us,
            outcome.arrived_us.min(disputed.write.ended_us.unwrap_or(u64::MAX)),
        );
        let client = Some(format!("c{}", disputed.write.client));
        let request = during.iter().rfind(|entry| {
            let is_redirected = traffic.client_connection(entry).is_some()
                && entry.peer.as_ref() == disputed.write.asked.last();
            traffic.is_received(entry)
                && (entry.peer == client || is_redirected)
                && traffic::values(entry).contains(&disputed.value)
        });
        if let Some(request) = request {
            add(request.time, &request.node, Stage::Received);
        }
    }

    fn add_messages(&mut self, disputed: &Disputed<'_>, traffic: &Traffic<'a>) {
        let mut found = BTreeSet::new();
        for entry in traffic.between_servers(0, u64::MAX).filter(|entry| entry.what != TraceStep::Drop) {
            let values = traffic::values(entry);
            if values.iter().any(|value| disputed.acknowledged.binary_search(value).is_ok()) {
                self.replicas
                    .extend([Some(entry.node.as_str()), entry.peer.as_deref()].into_iter().flatten());
            }
            if values.binary_search(&disputed.value).is_ok() {
                let stage = if entry.what == TraceStep::Send { Stage::Sent } else { Stage::Received };
                self.sightings.push(Sighting {
                    at_us: entry.time,
                    node: &entry.node,
                    stage,
                    place: Place::Message(entry),
                });
            }
            found.extend(values.iter());
        }
        self.shows_messages = has_most(&found, &disputed.acknowledged);
    }

    fn add_files(&mut self, disputed: &Disputed<'_>, outcome: &'a RunResult, failed_us: u64) {
        let Some(stored) = outcome.stored_values.as_ref() else { return };
        if stored.incomplete_from_us.is_some_and(|at_us| at_us <= failed_us) {
            return;
        }
        let found = stored.changes.iter().flat_map(|change| &change.values.added).copied().collect();
        self.shows_files = has_most(&found, &disputed.acknowledged);
        for change in &stored.changes {
            let Some(node) = outcome.nodes.get(change.server) else { continue };
            let file = change.values.file.as_str();
            let mut add =
                |at_us, stage| self.sightings.push(Sighting { at_us, node, stage, place: Place::File(file) });
            if change.values.removed.contains(&disputed.value) {
                add(
                    change.time_us,
                    if change.by == ChangedBy::Program { Stage::Removed } else { Stage::Lost },
                );
            }
            if change.values.added.contains(&disputed.value) {
                add(change.time_us, Stage::Written);
                if let Fsync::Completed { at_us } = next_fsync(outcome, node, file, change.time_us) {
                    add(at_us, Stage::Fsynced);
                }
            }
        }
    }

    /// Returns a server's sightings up to `to_us`.
    pub(super) fn on(&self, node: &str, to_us: u64) -> impl DoubleEndedIterator<Item = &Sighting<'a>> {
        self.sightings.iter().filter(move |one| one.node == node && one.at_us <= to_us)
    }

    pub(super) fn first(&self, node: &str, stage: Stage, to_us: u64) -> Option<Sighting<'a>> {
        self.on(node, to_us).find(|one| one.stage == stage).copied()
    }

    /// Returns the servers on which the value had been seen by `at_us`, each with the time of the first sighting.
    pub(super) fn holders(&self, at_us: u64) -> Vec<(&'a str, u64)> {
        let nodes: BTreeSet<_> = self.sightings.iter().map(|one| one.node).collect();
        nodes.into_iter().filter_map(|node| Some((node, self.on(node, at_us).next()?.at_us))).collect()
    }

    /// Returns a server's files that contained the value at `at_us`.
    pub(super) fn files(&self, node: &str, at_us: u64) -> Vec<&'a str> {
        let mut files = Vec::new();
        for one in self.on(node, at_us) {
            match (one.stage, one.file()) {
                (Stage::Written, Some(file)) => files.push(file),
                (Stage::Removed | Stage::Lost, Some(file)) => {
                    if let Some(index) = files.iter().position(|own| *own == file) {
                        files.remove(index);
                    }
                }
                _ => {}
            }
        }
        files
    }
}

fn has_most(found: &BTreeSet<u32>, values: &[u32]) -> bool {
    2 * values.iter().filter(|value| found.contains(value)).count() > values.len()
}

/// The outcome of the first fsync after a write to a file, up to the next power loss that discarded anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fsync {
    NotStarted,
    InFlight,
    Failed,
    Completed { at_us: u64 },
}

pub(super) fn next_fsync(outcome: &RunResult, node: &str, file: &str, written_us: u64) -> Fsync {
    let mut state = Fsync::NotStarted;
    let mut end_us = None;
    for event in events_of(outcome, node, written_us, u64::MAX) {
        match &event.what {
            // A failure is reported at the end of the simulation step in which the fsync returns, and a halt at a crash point
            // can delay that by one more.
            _ if end_us.is_some_and(|end_us: u64| event.time_us > end_us.next_multiple_of(1_000) + 1_000) => {
                break;
            }
            ServerEventKind::Wait(Wait { reason: WaitReason::Sync { file: Some(synced), .. }, .. })
                if synced == file && end_us.is_some_and(|end_us| event.time_us >= end_us) =>
            {
                break;
            }
            ServerEventKind::Wait(Wait {
                reason: WaitReason::Sync { file: synced, is_data_directory: false },
                length_ns,
                ..
            }) if end_us.is_none() && synced.as_ref().is_none_or(|synced| synced == file) => {
                (state, end_us) = (Fsync::InFlight, Some(event.time_us + length_ns / 1_000));
            }
            ServerEventKind::DiskError(DiskError::FailedSync { file: failed }) if failed == file => {
                return Fsync::Failed;
            }
            ServerEventKind::Crash { .. } if end_us.is_none_or(|end_us| event.time_us < end_us) => {
                end_us = None
            }
            ServerEventKind::Lost(_) if end_us.is_none_or(|end_us| event.time_us < end_us) => return state,
            _ => {}
        }
    }
    end_us.map_or(state, |at_us| Fsync::Completed { at_us })
}
