//! The table of what each node did with one written value or id: in messages, files and log lines.

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::SharedSort;
use squall_engine::facts::{
    ChangedBy, DiskError, ServerEvent, ServerEventKind, TraceEvent, TraceStep, Wait, WaitReason, traceable,
};
use squall_report::Stage;

use super::sequence::Sequence;
use super::traffic::{payload_text, segment, values};
use super::{RecordedRun, logs};

/// A written value, a unique argument of an operation, or an id that an application has returned.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Id {
    pub(crate) text: String,
    /// The id as a number, if its binary encodings can be found too.
    pub(crate) number: Option<u32>,
}

impl Id {
    pub(crate) fn new(text: String) -> Self {
        Self { number: text.parse().ok().filter(|number| traceable::VALUES.contains(number)), text }
    }

    /// Returns true if the id occurs in `text`, other than as a part of a longer number.
    pub(crate) fn is_in(&self, text: &str) -> bool {
        let is_digit = |letter: char| letter.is_ascii_digit();
        text.match_indices(&self.text)
            .any(|(at, id)| !text[..at].ends_with(is_digit) && !text[at + id.len()..].starts_with(is_digit))
    }

    pub(crate) fn is_in_message(&self, entry: &TraceEvent) -> bool {
        self.number.map_or_else(|| self.is_in(payload_text(entry)), |number| values(entry).contains(&number))
    }
}

/// Where an id was seen.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Place<'a> {
    /// In a client's request, or in the response to it.
    Client(&'a TraceEvent),
    /// In a message between servers.
    Message(&'a TraceEvent),
    File(&'a str),
    Log(&'a ServerEvent),
}

/// A row of the table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fact<'a> {
    pub(crate) sequence: Sequence,
    pub(crate) at_us: u64,
    pub(crate) node: &'a str,
    pub(crate) stage: Stage,
    pub(crate) place: Place<'a>,
}

impl<'a> Fact<'a> {
    pub(crate) fn file(&self) -> Option<&'a str> {
        if let Place::File(file) = self.place { Some(file) } else { None }
    }

    pub(crate) fn message(&self) -> Option<&'a TraceEvent> {
        if let Place::Message(message) = self.place { Some(message) } else { None }
    }

    /// Returns true if the id leaves a file.
    pub(crate) fn is_removal(&self) -> bool {
        matches!(self.stage, Stage::Removed | Stage::Lost)
    }
}

/// The facts about one id, in sequence.
pub(crate) struct Path<'a> {
    pub(crate) id: Id,
    pub(crate) facts: Vec<Fact<'a>>,
}

impl<'a> Path<'a> {
    /// Collects the facts within a time range. `of_client` lists the request and the response of the id's operation.
    pub(crate) fn new(
        run: &RecordedRun<'a>,
        id: Id,
        (from_us, to_us): (u64, u64),
        of_client: &[(Stage, &'a TraceEvent)],
    ) -> Self {
        let of_entry = |stage, entry: &'a TraceEvent, place| Fact {
            sequence: run.sequence_of_entry(entry),
            at_us: entry.time,
            node: &entry.node,
            stage,
            place,
        };
        let mut facts: Vec<Fact<'a>> =
            of_client.iter().map(|&(stage, entry)| of_entry(stage, entry, Place::Client(entry))).collect();
        for entry in run.traffic.between_servers(from_us, to_us).filter(|entry| id.is_in_message(entry)) {
            match entry.what {
                TraceStep::Send => facts.push(of_entry(Stage::Sent, entry, Place::Message(entry))),
                TraceStep::Receive => facts.push(of_entry(Stage::Received, entry, Place::Message(entry))),
                _ => {}
            }
        }
        for event in run.events(from_us, to_us) {
            if logs::raw_line(event).is_some_and(|line| id.is_in(line)) {
                let (sequence, node) = (run.sequence_of_event(event), run.server_of(event));
                facts.push(Fact {
                    sequence,
                    at_us: event.time_us,
                    node,
                    stage: Stage::Logged,
                    place: Place::Log(event),
                });
            }
        }
        facts.extend(file_facts(run, &id));
        facts.retain(|fact| (from_us..=to_us).contains(&fact.at_us));
        facts.sort_shared_by_key(|fact| (fact.sequence, fact.stage));
        Self { id, facts }
    }

    /// Returns a server's facts up to `to_us`, except for its log lines, which are no copy of a write.
    pub(crate) fn on(&self, node: &str, to_us: u64) -> impl DoubleEndedIterator<Item = &Fact<'a>> {
        self.facts
            .iter()
            .filter(move |one| one.node == node && one.at_us <= to_us && one.stage != Stage::Logged)
    }

    pub(crate) fn first(&self, node: &str, stage: Stage, to_us: u64) -> Option<&Fact<'a>> {
        self.on(node, to_us).find(|one| one.stage == stage)
    }

    /// Returns the first fact by which a server had received or stored the id, if that was by `to_us`.
    pub(crate) fn first_copy(&self, node: &str, to_us: u64) -> Option<&Fact<'a>> {
        self.on(node, to_us).find(|one| one.stage != Stage::Sent)
    }

    /// Returns the servers on which the id had been seen by `at_us`.
    pub(crate) fn holders(&self, at_us: u64) -> Vec<&'a str> {
        let nodes: BTreeSet<_> = self.facts.iter().map(|one| one.node).collect();
        nodes.into_iter().filter(|node| self.on(node, at_us).next().is_some()).collect()
    }

    /// Returns a server's files that contained the id at `at_us`.
    pub(crate) fn files(&self, node: &str, at_us: u64) -> Vec<&'a str> {
        let mut copies: BTreeMap<&str, i32> = BTreeMap::new();
        for (fact, file) in self.on(node, at_us).filter_map(|fact| Some((fact, fact.file()?))) {
            *copies.entry(file).or_default() +=
                i32::from(fact.stage == Stage::Written) - i32::from(fact.is_removal());
        }
        copies.into_iter().filter(|(_, count)| *count > 0).map(|(file, _)| file).collect()
    }

    /// Returns what the programs themselves did with the id. TCP's retransmissions are not among it, except that the
    /// first copy to arrive stands for the dropped ones.
    pub(crate) fn actions(&self) -> Vec<&Fact<'a>> {
        let mut actions: Vec<&Fact<'a>> = Vec::new();
        let mut segments: BTreeMap<usize, usize> = BTreeMap::new();
        let is_dropped = |fact: &Fact<'_>| fact.message().is_some_and(|message| message.arrivals.is_empty());
        for fact in self.facts.iter().filter(|fact| !matches!(fact.stage, Stage::Received | Stage::Fsynced)) {
            let index = match fact.message().and_then(segment) {
                Some(segment) => *segments.entry(segment.id).or_insert(actions.len()),
                None => actions.len(),
            };
            if index == actions.len() {
                actions.push(fact);
            } else if is_dropped(actions[index]) && !is_dropped(fact) {
                actions[index] = fact;
            }
        }
        actions.sort_shared_by_key(|fact| fact.sequence);
        actions
    }
}

fn file_facts<'a>(run: &RecordedRun<'a>, id: &Id) -> Vec<Fact<'a>> {
    let mut facts = Vec::new();
    for change in run.outcome.stored_values.iter().flat_map(|stored| &stored.changes) {
        let Some((number, node)) = id.number.zip(run.outcome.nodes.get(change.server)) else { continue };
        let (file, at_us) = (change.values.file.as_str(), change.time_us);
        let mut add = |sequence, at_us, stage| {
            facts.push(Fact { sequence, at_us, node, stage, place: Place::File(file) })
        };
        if change.values.removed.contains(&number) && change.by == ChangedBy::Program {
            add(run.sequence_of_action(node, at_us, |_| true), at_us, Stage::Removed);
        } else if change.values.removed.contains(&number) {
            add(run.sequence_of_loss(node, at_us), at_us, Stage::Lost);
        }
        if change.values.added.contains(&number) {
            let sequence = match change.by {
                ChangedBy::Program => run.sequence_of_action(node, at_us, |input| id.is_in_message(input)),
                _ => run.sequence_of_loss(node, at_us),
            };
            add(sequence, at_us, Stage::Written);
            if let Fsync::Completed { at_us } = next_fsync(run, node, file, at_us) {
                add(Sequence::start_of(at_us), at_us, Stage::Fsynced);
            }
        }
    }
    facts
}

/// The outcome of the first fsync after a write to a file, up to the next power loss that discarded anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fsync {
    NotStarted,
    InFlight,
    Failed,
    Completed { at_us: u64 },
}

pub(crate) fn next_fsync(run: &RecordedRun<'_>, node: &str, file: &str, written_us: u64) -> Fsync {
    let mut state = Fsync::NotStarted;
    let mut end_us = None;
    for event in run.events_of(node, written_us, u64::MAX) {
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
