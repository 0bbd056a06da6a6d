//! The replicas that disagree in the final comparison, and the written value about which they do.
//!
//! The value is found in their answers or, if those are only digests, in their files. A difference in the order of the
//! same values has none.

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::{Violation, ViolationKind};
use squall_engine::facts::{AgreeingReplicas, Finding, TraceStep};

use super::disputed::writers;
use super::path::{Id, Path};
use super::traffic::{REACTION_US_MAX, values};
use super::{RecordedOperation, RecordedRun};

/// How many writes in a row must be missing from a replica's files, if it may have received them. A replica with a bug
/// in its storage can miss the last one or two by chance.
const UNSTORED_MIN: usize = 3;

/// The end of a replica's progress.
pub(crate) struct Stall {
    /// When it last received or stored a written value, or 0.
    pub(crate) since_us: u64,
    /// The number of later writes that reached another server.
    pub(crate) missed: usize,
    /// True if its files lack them. Otherwise it has not even received them.
    pub(crate) is_in_files: bool,
}

impl Stall {
    /// Returns `None` unless a replica has got none of the writes from some time on, although others have.
    pub(crate) fn of(run: &RecordedRun<'_>, node: &str) -> Option<Self> {
        let writers = writers(run);
        let since = |gains: Vec<(&str, u64, u32)>, is_in_files| {
            let written = gains.into_iter().filter(|(.., value)| writers.contains_key(value));
            let (own, others): (Vec<_>, Vec<_>) = written.partition(|(server, ..)| *server == node);
            let since_us = own.iter().map(|(_, at_us, _)| *at_us).max().unwrap_or(0);
            let later =
                others.iter().map(|(.., value)| value).filter(|value| writers[value].invoked_us > since_us);
            Self { since_us, missed: later.collect::<BTreeSet<_>>().len(), is_in_files }
        };
        let mut received = Vec::new();
        for entry in run.traffic.between_servers(0, u64::MAX) {
            if entry.what == TraceStep::Receive && entry.peer.as_deref() != Some(node) {
                received.extend(values(entry).iter().map(|value| (entry.node.as_str(), entry.time, *value)));
            }
        }
        let mut stored = Vec::new();
        let files = run.outcome.stored_values.iter().filter(|stored| stored.incomplete_from_us.is_none());
        for change in files.flat_map(|stored| &stored.changes) {
            let server = run.outcome.nodes.get(change.server)?.as_str();
            stored.extend(change.values.added.iter().map(|value| (server, change.time_us, *value)));
        }
        let (unreceived, unstored) = (since(received, false), since(stored, true));
        if unreceived.missed > 0 && unstored.since_us <= unreceived.since_us.saturating_add(REACTION_US_MAX) {
            return Some(unreceived);
        }
        (unstored.since_us > 0 && unstored.missed >= UNSTORED_MIN).then_some(unstored)
    }
}

pub(crate) struct ReplicaDifference<'a> {
    /// The replicas, grouped by their answers.
    pub(crate) groups: &'a [AgreeingReplicas],
    pub(crate) value: Option<DisputedValue<'a>>,
}

/// A written value that some replicas have and the others lack.
pub(crate) struct DisputedValue<'a> {
    pub(crate) value: u32,
    pub(crate) write: &'a RecordedOperation,
    pub(crate) path: Path<'a>,
    pub(crate) holders: Vec<&'a str>,
    pub(crate) others: Vec<&'a str>,
    /// True if only the files show the difference, so that it need not be the one in the answers.
    pub(crate) is_in_files: bool,
}

impl<'a> ReplicaDifference<'a> {
    pub(crate) fn new(run: &'a RecordedRun<'a>, violation: &Violation) -> Option<Self> {
        let groups = run.outcome.findings.0.iter().find_map(|finding| match finding {
            Finding::Disagreement { groups } if violation.is(ViolationKind::ReplicasDiffer) => Some(groups),
            _ => None,
        })?;
        let writers = writers(run);
        let in_answers: Vec<BTreeSet<u32>> = (groups.iter())
            .map(|group| group.values.iter().copied().filter(|value| writers.contains_key(value)).collect())
            .collect();
        let is_in_files = in_answers.iter().all(BTreeSet::is_empty);
        let sides =
            if is_in_files { in_files(run, groups, &writers) } else { sides(&in_answers, &in_answers) };
        // The majority is more likely to be right. Of two different values, the later write is the one that is missing.
        let count = |has: &[bool]| -> usize {
            groups.iter().zip(has).filter(|(_, has)| **has).map(|(group, _)| group.servers.len()).sum()
        };
        let best = sides.iter().max_by_key(|(value, has)| (count(has), writers[value].invoked_us));
        // If the same replicas lack several values, the first shows where they diverged.
        let first = best.and_then(|(_, best)| {
            sides.iter().filter(|(_, has)| has == best).min_by_key(|(value, _)| writers[value].invoked_us)
        });
        let value = first.map(|(value, has)| {
            let side = |wanted: bool| {
                let own = groups.iter().zip(has).filter(|(_, has)| **has == wanted);
                own.flat_map(|(group, _)| &group.servers).map(String::as_str).collect()
            };
            let (value, write) = (*value, writers[value]);
            let path = Path::new(run, Id::new(value.to_string()), (write.invoked_us, u64::MAX), &[]);
            DisputedValue { value, write, path, holders: side(true), others: side(false), is_in_files }
        });
        Some(Self { groups, value })
    }
}

/// Returns the values that some groups have and the others lack, each with whether each group has it. The arguments list,
/// for each group, the values that `all` of its servers have and that `any` has.
fn sides(all: &[BTreeSet<u32>], any: &[BTreeSet<u32>]) -> Vec<(u32, Vec<bool>)> {
    let candidates: BTreeSet<u32> = all.iter().flatten().copied().collect();
    let side = |value: u32| {
        let has =
            |groups: &[BTreeSet<u32>]| groups.iter().map(|own| own.contains(&value)).collect::<Vec<_>>();
        (has(all) == has(any) && has(all).contains(&false)).then(|| (value, has(all)))
    };
    candidates.into_iter().filter_map(side).collect()
}

/// Like [`sides`], for the files at the end of the run. Only an acknowledged write that is still current counts, because
/// correct replicas compact their files at different times.
fn in_files(
    run: &RecordedRun<'_>,
    groups: &[AgreeingReplicas],
    writers: &BTreeMap<u32, &RecordedOperation>,
) -> Vec<(u32, Vec<bool>)> {
    let Some(stored) =
        run.outcome.stored_values.as_ref().filter(|stored| stored.incomplete_from_us.is_none())
    else {
        return Vec::new();
    };
    let mut files: BTreeSet<(&str, &str, u32)> = BTreeSet::new();
    for change in &stored.changes {
        let Some(server) = run.outcome.nodes.get(change.server) else { continue };
        for value in &change.values.removed {
            files.remove(&(server, &change.values.file, *value));
        }
        files.extend(change.values.added.iter().map(|value| (&**server, &*change.values.file, *value)));
    }
    let of_server = |server: &String| -> BTreeSet<u32> {
        files.iter().filter(|(own, ..)| own == server).map(|(.., value)| *value).collect()
    };
    let of_groups: Vec<Vec<_>> =
        groups.iter().map(|group| group.servers.iter().map(of_server).collect()).collect();
    // The files of a server that show no value at all may be compressed.
    if of_groups.iter().flatten().any(BTreeSet::is_empty) {
        return Vec::new();
    }
    let merged = |merge: fn(BTreeSet<u32>, BTreeSet<u32>) -> BTreeSet<u32>| -> Vec<_> {
        of_groups.iter().map(|own| own.iter().cloned().reduce(merge).unwrap_or_default()).collect()
    };
    let mut found = sides(&merged(|one, other| &one & &other), &merged(|one, other| &one | &other));
    found.retain(|(value, _)| writers.get(value).is_some_and(|write| is_current(run, write)));
    found
}

/// Returns true for an acknowledged write whose value no other operation can have replaced.
fn is_current(run: &RecordedRun<'_>, write: &RecordedOperation) -> bool {
    let line = |one: &RecordedOperation| &run.outcome.lines[one.invocation];
    let may_replace = |other: &RecordedOperation| {
        other.is_write
            && other.invocation != write.invocation
            && other.ending != super::Ending::Failed
            && line(other).key == line(write).key
            && !["append", "add"].contains(&line(other).f.as_str())
            && (other.success.is_none() || other.ended_us >= Some(write.invoked_us))
    };
    write.success.is_some() && !run.operations.iter().any(may_replace)
}
