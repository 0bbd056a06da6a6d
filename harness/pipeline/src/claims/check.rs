//! Decides whether a recording supports a claim, by plain searches of its history, trace and events.

use std::collections::BTreeSet;

use squall_engine::facts::{
    ChangedBy, Content, Excerpt, ServerEvent, ServerEventKind, StoredChange, TraceEvent, TraceKind,
    TraceStep, Wait, WaitReason, traceable,
};
use squall_engine::nemesis::Family;
use squall_engine::trial::{Actor, HistoryLine, RunResult};

use super::{Claim, FileChange};
use crate::observed::log_line::readable;
use crate::observed::roles::{RoleChange, RoleSource};

pub(crate) struct ClaimChecker<'a> {
    pub(crate) run: &'a RunResult,
    pub(crate) clients: u64,
}

impl ClaimChecker<'_> {
    /// Returns true if the recording supports `claim` at the time `at_us`.
    pub(crate) fn holds(&self, at_us: u64, claim: &Claim) -> bool {
        let run = self.run;
        let injected = run.faults.iter().filter(|fault| fault.withheld.is_none());
        let is_now = |line: &HistoryLine| line.time / 1_000 == at_us;
        match claim {
            Claim::Fault(fault) => {
                run.acting_times(fault).0 == at_us && injected.into_iter().any(|one| *one == **fault)
            }
            Claim::Server(event) => event.time_us == at_us && run.node_events.contains(event),
            Claim::Traced { event, id } => {
                event.time == at_us
                    && self.steps(&event.node, event.what).any(|one| *one == **event)
                    && id.as_ref().is_none_or(|id| carries(event, id))
            }
            Claim::Role(change) => change.at_us == at_us && self.has_source(change),
            Claim::Begins { operation } => run.lines.get(*operation).is_some_and(is_now),
            Claim::Ends { operation } => self.completion(*operation).is_some_and(is_now),
            Claim::Request { node } => self.steps(node, TraceStep::Receive).any(|one| one.time == at_us),
            Claim::Answers { node, operation } => self.answers(node, *operation, at_us),
            Claim::Executes { node, request } => self
                .steps(node, TraceStep::Event)
                .any(|one| one.time == at_us && one.requests.contains(request)),
            Claim::Panics { node } => {
                run.findings.panicking_server().and_then(|at| run.nodes.get(at)) == Some(node)
            }
            Claim::File { node, value, file, change } => {
                self.has_changed((node, file), *value, *change, at_us)
            }
            Claim::Holds { node, value, files } => {
                self.files_with(node, *value, at_us) == files.iter().collect()
            }
            Claim::Restarts { node, value, files } => {
                self.files_at_boot(node, *value, at_us) == Some(files.iter().collect())
            }
            Claim::NeverExecutes { node, requests } => !self.steps(node, TraceStep::Event).any(|one| {
                one.is_one_of(&[TraceKind::Executed, TraceKind::ShardExecuted])
                    && one.requests.iter().any(|own| requests.contains(own))
            }),
            Claim::Reports { node, kind, count } => {
                self.steps(node, TraceStep::Event)
                    .filter(|one| one.time >= at_us && one.kind == *kind)
                    .count()
                    == *count
            }
            Claim::HasReceived { node, value, has } => self.is_receipt_true(node, *value, *has, at_us),
            Claim::Accepted { node, value, operation } => {
                self.has_stored(node, *value, at_us)
                    || self.completion(*operation).is_some_and(|line| line.kind == "ok")
            }
            Claim::Unsynced { node, file, since_us } => !self.has_synced(node, file, *since_us, at_us),
            Claim::StaleLeader { election, successor } => self.is_stale(election, successor, at_us),
            Claim::Partitioned { node, peer } => {
                self.is_blocked(node, peer, at_us) || self.is_blocked(peer, node, at_us)
            }
            Claim::Repeats { id, first_us } => {
                let (first, second) = (self.texts(id, *first_us), self.texts(id, at_us));
                let copies_min = if *first_us == at_us { 2 } else { 1 };
                first.iter().any(|text| second.iter().filter(|other| *other == text).count() >= copies_min)
            }
            Claim::Silent { node, id, to_us } => !self.steps(node, TraceStep::Send).any(|one| {
                (at_us + 1..=*to_us).contains(&one.time)
                    && id.as_ref().is_none_or(|id| carries(one, id))
                    && self.is_internal(one)
            }),
            Claim::FaultCount(count) => injected.filter(|fault| fault.start_us <= at_us).count() == *count,
            Claim::Summary => true,
        }
    }

    fn has_changed(&self, (node, file): (&str, &str), value: u32, change: FileChange, at_us: u64) -> bool {
        self.changes(node, at_us).any(|one| {
            let is_removed = one.values.removed.contains(&value);
            let matches = match change {
                FileChange::Written => one.values.added.contains(&value),
                FileChange::Removed => is_removed && one.by == ChangedBy::Program,
                FileChange::Lost => is_removed && one.by != ChangedBy::Program,
            };
            matches && one.values.file == file && one.time_us == at_us
        })
    }

    fn events<'a>(&'a self, node: &'a str) -> impl DoubleEndedIterator<Item = &'a ServerEvent> {
        self.run.node_events.iter().filter(move |event| self.run.nodes[event.server] == node)
    }

    /// Returns a node's trace entries of one kind. A server that is down receives nothing.
    fn steps<'a>(&'a self, node: &'a str, what: TraceStep) -> impl Iterator<Item = &'a TraceEvent> {
        let is_switch = |event: &&ServerEvent| {
            event.what.is_crash() || matches!(event.what, ServerEventKind::Boot { .. })
        };
        let switches: Vec<_> = self.events(node).filter(is_switch).collect();
        self.run.trace.iter().enumerate().filter_map(move |(position, entry)| {
            let is_down = || {
                let last = switches.iter().rfind(|event| event.trace_position <= position);
                last.is_some_and(|event| event.what.is_crash())
            };
            (entry.what == what && entry.node == node && !(what == TraceStep::Receive && is_down()))
                .then_some(entry)
        })
    }

    fn changes<'a>(&'a self, node: &'a str, to_us: u64) -> impl Iterator<Item = &'a StoredChange> {
        let all = self.run.stored_values.iter().flat_map(|stored| &stored.changes);
        all.filter(move |one| {
            one.time_us <= to_us && self.run.nodes.get(one.server).is_some_and(|own| own == node)
        })
    }

    fn has_stored(&self, node: &str, value: u32, at_us: u64) -> bool {
        self.changes(node, at_us).any(|change| change.values.added.contains(&value))
    }

    fn files_with<'a>(&'a self, node: &'a str, value: u32, at_us: u64) -> BTreeSet<&'a String> {
        let mut files = BTreeSet::new();
        for StoredChange { values, .. } in self.changes(node, at_us) {
            if values.removed.contains(&value) {
                files.remove(&values.file);
            }
            if values.added.contains(&value) {
                files.insert(&values.file);
            }
        }
        files
    }

    /// Returns `None` unless the server boots at `at_us`.
    fn files_at_boot<'a>(&'a self, node: &'a str, value: u32, at_us: u64) -> Option<BTreeSet<&'a String>> {
        let now = || self.events(node).filter(|event| event.time_us == at_us);
        now().find(|event| matches!(event.what, ServerEventKind::Boot { .. }))?;
        // Writes in this millisecond follow the boot, unless the server has also crashed in it.
        let down_us = if now().any(|event| event.what.is_crash()) { at_us } else { at_us.saturating_sub(1) };
        Some(self.files_with(node, value, down_us))
    }

    fn is_receipt_true(&self, node: &str, value: u32, has: bool, at_us: u64) -> bool {
        let mut arrivals = self.steps(node, TraceStep::Receive).filter(|one| one.time <= at_us);
        let has_value = |one: &TraceEvent| carries(one, &value.to_string()) && (has || self.is_internal(one));
        has == arrivals.any(has_value) || has && self.has_stored(node, value, at_us)
    }

    fn has_synced(&self, node: &str, file: &str, since_us: u64, at_us: u64) -> bool {
        self.events(node).filter(|event| event.time_us > since_us).any(|event| {
            let ServerEventKind::Wait(Wait {
                reason: WaitReason::Sync { file: Some(synced), .. },
                length_ns,
                ..
            }) = &event.what
            else {
                return false;
            };
            let times = event.time_us..event.time_us + length_ns / 1_000;
            let is_interrupted =
                |other: &ServerEvent| other.what.is_crash() && times.contains(&other.time_us);
            synced == file && times.end < at_us && !self.events(node).any(is_interrupted)
        })
    }

    fn completion(&self, operation: usize) -> Option<&HistoryLine> {
        let (invocation, later) = self.run.lines.get(operation..)?.split_first()?;
        later.iter().find(|line| line.process == invocation.process)
    }

    fn is_of_client_program(&self, message: &TraceEvent) -> bool {
        let Some(Content::Bytes { connection, .. }) = message.content else { return false };
        self.run.cuts.client_connections.contains(&connection)
            || self.run.trace.iter().any(|one| one.content == Some(Content::ClientConnection { connection }))
    }

    /// Returns true for data that one server sends to another.
    fn is_internal(&self, message: &TraceEvent) -> bool {
        message.peer.as_ref().is_some_and(|peer| *peer != message.node && self.run.nodes.contains(peer))
            && (self.run.activity.is_none() || excerpt(message).is_some())
            && !self.is_of_client_program(message)
    }

    fn answers(&self, node: &str, operation: usize, at_us: u64) -> bool {
        let Some(&HistoryLine { process: Actor::Process(process), time, .. }) = self.run.lines.get(operation)
        else {
            return false;
        };
        let client = Some(format!("c{}", process % self.clients.max(1)));
        let result = self.completion(operation).map(|line| line.value.to_string()).unwrap_or_default();
        let returned = traceable::find(result.as_bytes());
        self.steps(node, TraceStep::Send).filter(|one| one.time == at_us && time / 1_000 <= at_us).any(
            |one| {
                let has_result =
                    !returned.is_empty() && returned.iter().all(|value| carries(one, &value.to_string()));
                one.peer == client || has_result || self.is_of_client_program(one)
            },
        )
    }

    /// Returns true if the server said something at the time of a role change. A guess from traffic is worded as one.
    fn has_source(&self, RoleChange { at_us, node, source, .. }: &RoleChange) -> bool {
        *source == RoleSource::Traffic
            || self.events(node).any(|event| event.time_us == *at_us)
            || self.steps(node, TraceStep::Event).any(|event| event.time == *at_us)
    }

    /// A leader that has heard from its successor may have stepped down silently, unless it reports that later.
    fn is_stale(&self, election: &RoleChange, successor: &RoleChange, at_us: u64) -> bool {
        let node = &election.node;
        let has_heard = self.steps(node, TraceStep::Receive).any(|one| {
            (election.at_us.max(successor.at_us) + 1..at_us).contains(&one.time)
                && one.peer.as_ref() == Some(&successor.node)
                && self.is_internal(one)
        });
        let has_crashed = self
            .events(node)
            .any(|event| event.what.is_crash() && (election.at_us..at_us).contains(&event.time_us));
        let reports_later = self.events(node).any(|event| {
            event.time_us >= at_us
                && (event.what.is_log() || matches!(event.what, ServerEventKind::Reported { .. }))
        });
        self.has_source(election)
            && self.has_source(successor)
            && !has_crashed
            && (!has_heard || reports_later)
    }

    /// Returns true if an active partition drops messages on a link, and has let none through since it began.
    fn is_blocked(&self, from: &str, to: &str, at_us: u64) -> bool {
        self.run.faults.iter().filter(|fault| fault.family == Family::Partition).any(|fault| {
            let sent = self.steps(from, TraceStep::Send).filter(|one| one.peer.as_deref() == Some(to));
            let arriving = |what| self.steps(to, what).filter(|one| one.peer.as_deref() == Some(from));
            (fault.start_us..fault.end_us.unwrap_or(u64::MAX)).contains(&at_us)
                && sent.chain(arriving(TraceStep::Drop)).any(|one| one.faults.contains(&fault.id))
                && !arriving(TraceStep::Receive).any(|one| (fault.start_us + 1..=at_us).contains(&one.time))
        })
    }

    /// Returns the complete messages and log lines with an id that nodes emit at one time.
    fn texts(&self, id: &str, at_us: u64) -> Vec<String> {
        let sent = self
            .run
            .trace
            .iter()
            .filter(|one| one.time == at_us && one.what == TraceStep::Send && carries(one, id));
        let messages = sent.filter_map(excerpt).filter(|one| !one.is_cut).map(|one| one.text.clone());
        let lines = self.run.node_events.iter().filter_map(|event| match &event.what {
            ServerEventKind::Output { line, .. } if event.time_us == at_us && line.contains(id) => {
                Some(readable(line))
            }
            _ => None,
        });
        messages.chain(lines).collect()
    }
}

fn excerpt(message: &TraceEvent) -> Option<&Excerpt> {
    match message.content.as_ref()? {
        Content::Bytes { excerpt, .. } | Content::Datagram { excerpt } => Some(excerpt),
        _ => None,
    }
}

/// Returns true if a message contains an id: a written value in any encoding, or any other id as text.
fn carries(message: &TraceEvent, id: &str) -> bool {
    let text = excerpt(message).map_or(&message.detail, |excerpt| &excerpt.text);
    let Some(value) = id.parse().ok().filter(|value| traceable::VALUES.contains(value)) else {
        return text.contains(id);
    };
    match (excerpt(message), &message.content) {
        (Some(Excerpt { values, .. }), _) | (_, Some(Content::Payload { values })) => values.contains(&value),
        _ => traceable::find(text.as_bytes()).contains(&value),
    }
}
