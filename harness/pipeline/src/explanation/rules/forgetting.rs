//! Sentences about what a built-in server has forgotten in a restart, and about what its disk had then.

use squall_engine::facts::{Content, DiskRecord, Recovered, ServerEventKind, Topic, TraceEvent, TraceKind};
use squall_engine::nemesis::DiskLoss;
use squall_model::breach::breach_name;
use squall_model::ids::{Ballot, Slot, TransactionId};

use crate::explanation::facts::protocol::{ballot, is_event, is_same_replica, slots};
use crate::explanation::facts::{RecordedRun, is_execution};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::{Step, abridged};
use crate::explanation::words::listed;

/// The maximum number of storage events between what a server knew and its loss.
const STORAGE_EVENTS_MAX: usize = 4;

/// Something that a server knew before its restart.
#[derive(Clone, Copy)]
enum Forgotten {
    Promise(Ballot),
    Vote(Slot, Ballot),
    Snapshot(Slot),
    Execution(TransactionId),
    View(u64),
}

impl Forgotten {
    fn is_in(self, record: DiskRecord) -> bool {
        match (self, record) {
            (Self::Promise(own), DiskRecord::Promise(ballot) | DiskRecord::Vote { ballot, .. }) => {
                ballot >= own
            }
            (Self::Vote(own, lowest), DiskRecord::Vote { slot, ballot, .. }) => {
                slot == own && ballot >= lowest
            }
            (Self::Snapshot(own), DiskRecord::Snapshot(last)) => last >= own,
            (Self::Execution(own), DiskRecord::Request(id) | DiskRecord::Vote { request: Some(id), .. }) => {
                id == own
            }
            (Self::View(own), DiskRecord::View(number)) => number == own,
            _ => false,
        }
    }

    /// Says what `node` did although it had not written this. `records` are those that it found afterwards.
    fn unwritten(self, node: &str, records: &[DiskRecord]) -> String {
        let is_own = |ballot: Ballot| ballot.node.to_string() == node;
        let is_covered = |last: Slot| move |record: &DiskRecord| matches!(record, DiskRecord::Vote { slot, .. } if *slot <= last);
        let action = match self {
            Self::Promise(ballot) if is_own(ballot) => {
                "campaigned with that ballot of its own without first writing it"
            }
            Self::Promise(_) => "sent that promise without first writing it",
            Self::Vote(_, ballot) if is_own(ballot) => {
                "counted its own vote as leader without first writing it"
            }
            Self::Vote(..) => "acknowledged that entry without first writing it",
            Self::Snapshot(last) if !records.iter().any(is_covered(last)) => {
                "dropped the log up to that slot without first writing the snapshot"
            }
            Self::Snapshot(_) => "used that snapshot without first writing it",
            Self::Execution(_) => "executed the earlier write without first writing it",
            Self::View(_) => "announced the earlier view without first writing it",
        };
        format!("{node} had {action} to its disk")
    }
}

/// Says what happened to a server's storage since it knew what it has now forgotten.
pub(super) fn of_breach(run: &RecordedRun<'_>, event: &TraceEvent, breach: &TraceEvent) -> Option<Statement> {
    let own: Vec<_> = run.before(event).iter().filter(|entry| is_same_replica(entry, event)).collect();
    let (known, forgotten) = match (breach_name(breach.kind.name())?, &event.content) {
        ("voted-without-disk", _) => return damaged_disk(run, own.last()?),
        ("forgotten-in-restart" | "log-out-of-order", Some(Content::Recovered(recovered))) => {
            lost_in_restart(&own, recovered)?
        }
        ("executed-in-another-order", _) => {
            let at = own.iter().rposition(|entry| is_execution(entry) && entry.version == event.version)?;
            (at, Forgotten::Execution(*own[at].requests.first()?))
        }
        ("views-out-of-order", _) => {
            let is_same =
                |entry: &&TraceEvent| entry.kind == TraceKind::ViewChosen && entry.topics == event.topics;
            let [Topic::View(number)] = event.topics[..] else { return None };
            (own.iter().rposition(is_same)?, Forgotten::View(number))
        }
        _ => return None,
    };
    let (node, known, since) = (&event.node, own[known], &own[known + 1..]);
    let change = |entry: &TraceEvent| match entry.kind {
        TraceKind::SnapshotWritten => Some("compacted its log"),
        TraceKind::SnapshotInstalled => Some("installed a snapshot"),
        TraceKind::Booted => Some("restarted"),
        _ => None,
    };
    let (mut changes, mut steps) = (Vec::new(), Vec::new());
    for (entry, change) in since.iter().filter_map(|entry| Some((*entry, change(entry)?))) {
        if !changes.contains(&change) {
            changes.push(change);
        }
        steps.push(Step::traced(run, entry));
    }
    // A snapshot rewrites the disk, and a replica need not store what it has only learned from others.
    let is_rewritten = changes.iter().any(|change| *change != "restarted");
    let may_be_learned = matches!(forgotten, Forgotten::Execution(_)) && run.outcome.nodes.len() > 1;
    let sentence = match since.iter().find(|entry| entry.kind == TraceKind::DiskRead) {
        Some(disk) if !is_rewritten && !may_be_learned => {
            on_disk(forgotten, disk, is_lossless(run, node, known.time, disk.time))?
                .citing([Step::traced(run, disk)])
        }
        _ if !changes.is_empty() => say!("in between, {node} {}", listed(&changes)),
        _ => Statement::default(),
    };
    let steps = abridged(steps, STORAGE_EVENTS_MAX, "storage events");
    Some(sentence.citing([Step::traced(run, known)]).citing(steps))
}

/// Says whether the disk that a server read at its restart had what it has forgotten.
fn on_disk(forgotten: Forgotten, disk: &TraceEvent, is_lossless: bool) -> Option<Statement> {
    let (node, Some(Content::Disk(records))) = (&disk.node, &disk.content) else { return None };
    let subject = match forgotten {
        Forgotten::Execution(_) => "the earlier write",
        Forgotten::View(_) => "the earlier view",
        _ => "that",
    };
    Some(match records.iter().position(|record| forgotten.is_in(*record)) {
        Some(at) => {
            let which = if at + 1 == records.len() { "the last record on its disk" } else { "on its disk" };
            say!("when {node} restarted, {subject} was {which}, and intact, but {node} did not load it")
        }
        None if is_lossless && !records.contains(&DiskRecord::Corrupt) => {
            let mistake = forgotten.unwritten(node, records);
            say!("{mistake}: the crash discarded nothing, and yet that record was missing")
        }
        None => say!("when {node} restarted, its disk had no record of {subject}"),
    })
}

/// Returns true if a server crashed in a period, and lost no unsynced writes in it.
fn is_lossless(run: &RecordedRun<'_>, node: &str, from_us: u64, to_us: u64) -> bool {
    let mut losses = run.events_of(node, from_us, to_us).filter_map(|event| match event.what {
        ServerEventKind::Crash { loss, .. } => Some(loss != DiskLoss::Nothing),
        ServerEventKind::StoppedByDisk { .. } => Some(true),
        _ => None,
    });
    losses.clone().next().is_some() && !losses.any(|is_lossy| is_lossy)
}

/// Says how the disk was damaged with which a server has just restarted.
fn damaged_disk(run: &RecordedRun<'_>, disk: &TraceEvent) -> Option<Statement> {
    let (node, Some(Content::Disk(records))) = (&disk.node, &disk.content) else { return None };
    let damage = match records.iter().position(|record| *record == DiskRecord::Corrupt) {
        Some(at) => format!("record {} of {} on its disk had a wrong checksum", at + 1, records.len()),
        None if records.is_empty() => "its disk was empty".into(),
        None => return None,
    };
    let sentence =
        say!("{damage}, so {node} may have lost what it had acknowledged, and yet it took part as before");
    Some(sentence.citing([Step::traced(run, disk)]))
}

/// Returns the promise, vote or snapshot that a replica has not recovered, after the index of the event at which it had it.
fn lost_in_restart(
    own: &[&TraceEvent],
    Recovered { promised, accepted, snapshot }: &Recovered,
) -> Option<(usize, Forgotten)> {
    let promise = |entry: &TraceEvent| {
        if is_event(entry, &[TraceKind::PromiseSent, TraceKind::AcceptedSent]) { ballot(entry) } else { None }
    };
    if let Some(highest) = own.iter().filter_map(|entry| promise(entry)).max()
        && highest > *promised
    {
        let at = own.iter().position(|entry| promise(entry) == Some(highest))?;
        return Some((at, Forgotten::Promise(highest)));
    }
    let last_snapshot = own
        .iter()
        .rposition(|entry| is_event(entry, &[TraceKind::SnapshotWritten, TraceKind::SnapshotInstalled]))
        .and_then(|at| Some((at, slots(own[at]).next()?)));
    let covered = last_snapshot.map_or(*snapshot, |(_, last)| last.max(*snapshot));
    let votes = own.iter().enumerate().filter(|(_, entry)| is_event(entry, &[TraceKind::AcceptedSent]));
    let lost =
        votes.flat_map(|(at, vote)| slots(vote).filter_map(move |slot| Some((slot, ballot(vote)?, at))));
    let lost = lost.filter(|(slot, ballot, _)| {
        *slot > covered && !accepted.iter().any(|(own, held)| own == slot && held >= ballot)
    });
    // The monitor reports the lowest slot, with the ballot of the latest vote for it.
    let vote = lost.min_by_key(|(slot, _, at)| (*slot, std::cmp::Reverse(*at)));
    vote.map(|(slot, ballot, at)| (at, Forgotten::Vote(slot, ballot)))
        .or(last_snapshot.map(|(at, last)| (at, Forgotten::Snapshot(last))))
}
