//! Derives which writes must be visible to each read, based on individual transactions and sessions.
//!
//! ```text
//! T0: write x 1, write y 2
//! T1: write x 3
//! T2: read y -> 2, read x -> 3      T2 observed T0, so T0's write to x is visible to it: T0 precedes T1
//! ```
//!
//! This takes `O(n^1.5)` time for a history of `n` steps (Møldrup and Pavlogiannis, "AWDIT: An Optimal Weak Database
//! Isolation Tester", PLDI 2025), because only the shorter of two transactions that share a key is scanned.

use super::super::history::StepEffect;
use super::super::key_filter::FILTERED_READS_MAX;
use super::constraints::Constraints;
use super::observations::{NONE, Observations, VersionRead};
use super::sessions::Sessions;

/// A key's latest write: the writing session (identified by its first transaction) and the writing transaction.
type Latest = (u32, u32);

/// Enforces atomic visibility: if a transaction observes a writer, all of that writer's writes must be visible to it.
/// If `in_order` is true, this applies only to reads after the observation.
pub(super) fn of_observed_transactions(
    observations: &Observations<'_>,
    in_order: bool,
    constraints: &mut Constraints<'_, '_>,
) {
    let history = observations.history;
    // For each key, the transaction that read it last and the index of that read among its reads.
    let mut next_reads: Vec<(u32, usize)> = vec![(NONE, 0); history.keys.len()];
    // For each transaction, the last reader that observed it.
    let mut observed_by = vec![NONE; history.len()];
    let mut is_first = Vec::new();
    for id in history.committed() {
        let reads = observations.reads(id);
        if reads.len() < 2
            || observations.stop.is_set_after(reads.len())
            || !may_constrain(observations, reads)
        {
            continue;
        }
        is_first.clear();
        is_first.extend(reads.iter().map(|read| {
            let is_other = read.writer != NONE && read.writer != id;
            is_other && std::mem::replace(&mut observed_by[read.writer as usize], id) != id
        }));
        if !in_order {
            for (index, read) in reads.iter().enumerate().filter(|(_, read)| read.writer != id) {
                next_reads[read.key as usize] = (id, index);
            }
        }
        for (index, read) in reads.iter().enumerate().rev() {
            let next = next_reads[read.key as usize];
            if in_order && next.0 == id {
                constraints.add_repeated(id, reads[next.1], *read);
            }
            if is_first[index] {
                let later = if in_order { &reads[index + 1..] } else { reads };
                of_transaction(observations, (id, reads), later, read.writer, &next_reads, constraints);
            }
            // A read of the transaction's own write hides no other read of the key.
            if read.writer != id {
                next_reads[read.key as usize] = (id, index);
            }
        }
    }
}

/// Returns false if the reads of a transaction are certainly of different keys, none of which is written by the writer
/// that another read observed.
fn may_constrain(observations: &Observations<'_>, reads: &[VersionRead]) -> bool {
    let overlaps = |seen: &VersionRead| {
        let written = observations.written.get(seen.writer as usize).copied().unwrap_or_default();
        let mut keys = written.keys;
        keys.add_if(seen.key, true);
        // The read itself is one.
        reads.iter().filter(|read| keys.may_have(read.key)).count() > 1
    };
    reads.len() > FILTERED_READS_MAX || reads.iter().any(overlaps)
}

/// Requires the writes of `seen` to be visible to the transaction's reads in `next_reads`, all of which are in `later`.
fn of_transaction(
    observations: &Observations<'_>,
    (id, reads): (u32, &[VersionRead]),
    later: &[VersionRead],
    seen: u32,
    next_reads: &[(u32, usize)],
    constraints: &mut Constraints<'_, '_>,
) {
    let history = observations.history;
    let steps = history.steps(seen);
    observations.stop.is_set_after(steps.len().min(later.len()));
    if steps.len() <= later.len() {
        for step in steps.iter().filter(|step| matches!(history.effect(**step), StepEffect::Write(_))) {
            let (reader, index) = next_reads[step.key as usize];
            if reader == id {
                constraints.add(id, reads[index], seen);
            }
        }
    } else {
        for read in later {
            let (reader, index) = next_reads[read.key as usize];
            if reader == id
                && reads[index].step == read.step
                && read.writer != seen
                && observations.written[seen as usize].keys.may_have(read.key)
                && history.write_steps(seen, read.key).next().is_some()
            {
                constraints.add(id, *read, seen);
            }
        }
    }
}

/// Enforces read-your-writes: a process's last write to a key must be visible to its later reads, and its writes to the
/// key stay in order.
pub(super) fn of_own_writes(
    observations: &Observations<'_>,
    sessions: &Sessions,
    constraints: &mut Constraints<'_, '_>,
) {
    let history = observations.history;
    // For each key, the last session to write it (identified by its first transaction) and the last committed writer.
    let mut latest: Vec<Latest> = vec![(NONE, NONE); history.keys.len()];
    for session in sessions.iter() {
        for id in session.iter().copied() {
            observations.stop.is_set_after(history.steps(id).len());
            for read in observations.reads(id) {
                let (of_session, writer) = latest[read.key as usize];
                if of_session == session[0] {
                    constraints.add(id, *read, writer);
                }
            }
            for step in history.steps(id) {
                if matches!(history.effect(*step), StepEffect::Write(_)) {
                    let latest = &mut latest[step.key as usize];
                    if latest.0 == session[0] {
                        constraints.keep_order(latest.1, id);
                    }
                    if history.is_committed(id) {
                        *latest = (session[0], id);
                    }
                }
            }
        }
    }
}

/// Enforces monotonic reads: a read must not observe an older version of a key than its process has already seen.
pub(super) fn of_earlier_reads(
    observations: &Observations<'_>,
    sessions: &Sessions,
    constraints: &mut Constraints<'_, '_>,
) {
    // For each key, the last session to read it (identified by its first transaction) and that read.
    let mut latest: Vec<Option<(u32, VersionRead)>> = vec![None; observations.history.keys.len()];
    for session in sessions.iter() {
        for id in session.iter().copied() {
            observations.stop.is_set_after(1 + observations.reads(id).len());
            for read in observations.reads(id) {
                let before = latest[read.key as usize].replace((session[0], *read));
                if let Some((_, before)) = before.filter(|(of_session, _)| *of_session == session[0]) {
                    constraints.add_repeated(id, *read, before);
                }
            }
        }
    }
}

/// Adds session order edges between each process's transactions, or only its writing ones if `of_writes` is true.
pub(super) fn keep_session_order(
    observations: &Observations<'_>,
    sessions: &Sessions,
    of_writes: bool,
    constraints: &mut Constraints<'_, '_>,
) {
    let history = observations.history;
    for session in sessions.iter() {
        let mut previous = None;
        for id in session.iter().copied().filter(|id| !of_writes || history.writes_any(*id)) {
            if let Some(previous) = previous {
                constraints.keep_order(previous, id);
            }
            previous = Some(id).filter(|id| history.is_committed(*id)).or(previous);
        }
    }
}

/// Enforces writes-follow-reads: a process's writes are ordered after everything that it previously observed. One
/// helper node per transaction represents what the process has observed so far.
pub(super) fn enforce_writes_follow_reads(
    observations: &Observations<'_>,
    sessions: &Sessions,
    constraints: &mut Constraints<'_, '_>,
) {
    for session in sessions.iter() {
        let mut observed = None;
        for id in session.iter().copied() {
            if let Some(observed) = observed
                && observations.history.writes_any(id)
            {
                constraints.leave_helper(observed, id);
            }
            let process = observations.history.stored(id).process;
            let is_later =
                |writer: u32| writer > id && observations.history.stored(writer).process == process;
            let reads = observations.reads(id).iter().filter(|read| read.writer != NONE && read.writer != id);
            // A transaction cannot be ordered after itself.
            reads
                .clone()
                .filter(|read| is_later(read.writer))
                .for_each(|read| constraints.miss(id, *read, read.writer));
            let mut writers = reads.map(|read| read.writer).filter(|writer| !is_later(*writer)).peekable();
            if writers.peek().is_some() {
                let helper = constraints.add_helper();
                if let Some(observed) = observed.replace(helper) {
                    constraints.leave_helper(observed, helper);
                }
                writers.for_each(|writer| constraints.enter_helper(writer, helper));
            }
        }
    }
}
