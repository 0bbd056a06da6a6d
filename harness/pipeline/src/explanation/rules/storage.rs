//! Rules about servers that lost their copy of a write in a crash, or wrote an older value over it.

use std::collections::BTreeMap;

use squall_engine::facts::{Loss, ServerEvent, ServerEventKind};
use squall_report::Stage;

use super::crashes::is_maintenance;
use super::{clauses, lost};
use crate::claims::Claim;
use crate::explanation::facts::disputed::{traceable_values, writers};
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::path::{Fact, Fsync, Id, Path, next_fsync};
use crate::explanation::facts::traffic::REACTION_US_MAX;
use crate::explanation::facts::write_trace::WriteTrace;
use crate::explanation::hypothesis::{Culprit, Hypothesis, Kind, Suspects};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;
use crate::explanation::suspects::losses::has_lying_disk;
use crate::explanation::words::{after, duration};

/// Detects crashes that left the write on fewer than a majority of the replicas, unless a server had removed it before.
pub(super) fn loss_in_crash(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    let acknowledged_us = write.outcome.response.time;
    let has_stored = |node: &str, at_us| write.path.first(node, Stage::Written, at_us).is_some();
    let holders = write.other_holders(acknowledged_us).into_iter().chain([write.outcome.node]);
    let keepers =
        holders.filter(|node| has_stored(node, write.read.response.time) && loss_on(write, node).is_none());
    if write.is_majority(keepers.count()) {
        return None;
    }
    // A reply may also be a refusal, so a server that never stored the write counts only if it prompted the response.
    let mut others = write.confirmers();
    others.retain(|node| write.prompter() == Some(node) || has_stored(node, acknowledged_us));
    let loss = [write.outcome.node].into_iter().chain(others).find_map(|node| loss_on(write, node))?;
    let is_first =
        lost::removal(write).is_none_or(|removal| !(acknowledged_us..loss.at_us).contains(&removal.at_us));
    is_first.then_some(loss)
}

/// Names the last write to a file of the older value that a read returned, if its server had stored that value before, and
/// stored it again after the newer write had begun.
pub(super) fn revival(failure: &Failure<'_>) -> Option<Statement> {
    let (run, traced) = (failure.run, failure.write.as_ref());
    let (newer, reader) = traced.map(|own| (own.disputed.write, own.disputed.reader)).or(failure.missed)?;
    let node = traced.map(|own| own.read.node).or(failure.server())?;
    let [(_, result)] = run.reads(reader)[..] else { return None };
    let [value] = traceable_values(result)[..] else { return None };
    let older =
        *writers(run).get(&value).filter(|one| !result.is_array() && one.invoked_us < newer.invoked_us)?;
    let path = Path::new(run, Id::new(value.to_string()), (older.invoked_us, reader.ended_us?), &[]);
    let first = path.first(node, Stage::Written, newer.invoked_us)?;
    // A rename and a power loss also make a value appear in a file.
    let is_moved = |at_us| {
        path.on(node, at_us).any(|one| one.at_us == at_us && one.is_removal())
            || run
                .events_of(node, at_us, at_us)
                .any(|event| matches!(event.what, ServerEventKind::Lost(Loss::Replacement { .. })))
    };
    let last = path.on(node, u64::MAX).rfind(|one| one.stage == Stage::Written && !is_moved(one.at_us))?;
    if last.at_us < newer.invoked_us || std::ptr::eq(first, last) {
        return None;
    }
    let (file, later, call) = (last.file()?, after(newer.invoked_us, last.at_us), &newer.call);
    let sentence = say!("{node} wrote the older value {value} again, to {file}, {later} {call} began");
    let task = run.faults(0, last.at_us).rfind(|fault| {
        is_maintenance(fault) && fault.start_us >= first.at_us && fault.targets.iter().any(|own| own == node)
    });
    let writes = [first, last].map(|fact| Step::fact(run, &path, fact, older));
    Some(sentence.citing(writes).citing(task.map(|task| Step::fault(run, task))))
}

/// Describes the first crash after which no file of a server had the write, unless the server had removed it itself.
fn loss_on(write: &WriteTrace<'_>, node: &str) -> Option<Hypothesis> {
    let (run, path, call) = (write.run, &write.path, &write.disputed.write.call);
    let arrival = path.first_copy(node, write.outcome.response.time)?;
    let mut crashes =
        run.events_of(node, arrival.at_us, write.read.response.time).filter(|event| event.what.is_crash());
    let crash = crashes.find(|crash| write.survives(node, crash.time_us) == Some(false))?;
    let (at_us, later) = (crash.time_us, duration((crash.time_us - arrival.at_us).max(1_000)));
    let start = if node == write.outcome.node {
        say!("{node} {}", clauses::acknowledged(write))
    } else {
        let (leader, value, operation) =
            (write.outcome.node, write.disputed.value, write.disputed.write.invocation);
        say!("{node} received {call} and then sent a message to {leader}")
            .claiming(at_us, Claim::Accepted { node: node.into(), value, operation })
            .citing(write.confirmation(node).map(|reply| Step::message(run, reply, None)))
    };
    let start = start.citing([Step::of_write(write, arrival), Step::crash(run, crash)]);
    let never_written = |sentence| {
        Hypothesis::new(Kind::AcknowledgedWithoutWrite, (node, at_us), sentence).suspecting(Suspects::None)
    };
    if path.first(node, Stage::Written, at_us).is_none() {
        let problem = "had not written it to any file when it crashed";
        return Some(never_written(say!("{}, but {problem}, {later} after receiving it", start)));
    }
    let written =
        path.on(node, at_us).find(|one| one.stage == Stage::Written && is_kept_until(write, one, at_us))?;
    let (file, start) = (written.file()?, start.citing([Step::of_write(write, written)]));
    if let Some(usual) = skipped_file(write, node, file) {
        let problem = format!("wrote it only to {file}, and not to {usual} like most other writes");
        return Some(never_written(say!("{}, but {problem}", start)));
    }
    // The file may only be a log of requests.
    if run.outcome.fails_without_loss {
        return None;
    }
    let (kind, culprit, problem) = durability_problem(write, written, file, crash);
    let gone =
        path.on(node, at_us).rfind(|one| one.stage == Stage::Lost).map(|fact| Step::of_write(write, fact));
    let sentence = say!("{}, but {}, {later} after receiving it", start, problem).citing(gone);
    Some(Hypothesis {
        culprit,
        ..Hypothesis::new(kind, (node, at_us), sentence).suspecting(Suspects::LostWrite)
    })
}

/// Returns true if the file of a write still contained it just before its server's crash at `at_us`.
fn is_kept_until(write: &WriteTrace<'_>, written: &Fact<'_>, at_us: u64) -> bool {
    let mut facts = write.path.on(written.node, at_us).filter(|one| one.file() == written.file());
    let last =
        facts.rfind(|one| one.stage != Stage::Fsynced && (one.stage, one.at_us) != (Stage::Lost, at_us));
    last.is_some_and(|last| last.stage == Stage::Written)
}

/// Returns a file that this write never reached, although most values get there just before they get to `file`.
/// `file` is then probably a log of requests, whose durability does not matter.
fn skipped_file<'a>(write: &WriteTrace<'a>, node: &str, file: &str) -> Option<&'a str> {
    let outcome = write.run.outcome;
    let changes = outcome.stored_values.iter().flat_map(|stored| &stored.changes);
    let mut first_us: BTreeMap<&str, BTreeMap<u32, u64>> = BTreeMap::new();
    for change in changes.filter(|change| outcome.nodes.get(change.server).is_some_and(|own| own == node)) {
        for value in &change.values.added {
            first_us.entry(&change.values.file).or_default().entry(*value).or_insert(change.time_us);
        }
    }
    let own = first_us.get(file)?;
    first_us.iter().find_map(|(other, times)| {
        let preceded = own.iter().filter(|(value, at_us)| {
            times.get(value).is_some_and(|other_us| (*other_us..other_us + REACTION_US_MAX).contains(at_us))
        });
        (!times.contains_key(&write.disputed.value) && 2 * preceded.count() > own.len()).then_some(*other)
    })
}

/// Says why a value that was written to a file did not survive a crash.
fn durability_problem(
    write: &WriteTrace<'_>,
    written: &Fact<'_>,
    file: &str,
    crash: &ServerEvent,
) -> (Kind, Option<Culprit>, Statement) {
    let (run, node, at_us) = (write.run, written.node, crash.time_us);
    let (Some(loss), false) = (write.loss_of(node, file, at_us), has_lying_disk(run)) else {
        return (Kind::LostWrite, None, say!("a fault removed it from {file}"));
    };
    let culprit = Some(Culprit::Unsynced(file.into()));
    let unsynced = |clause: Statement| {
        clause.claiming(
            at_us,
            Claim::Unsynced { node: node.into(), file: file.into(), since_us: written.at_us },
        )
    };
    // The fsync may have used the name that the file had before a rename.
    let was_synced = write.path.first(node, Stage::Fsynced, at_us).is_some();
    match (next_fsync(run, node, file, written.at_us), loss) {
        (Fsync::Failed, _) => {
            let mut events = run.events_of(node, written.at_us, at_us);
            let error = events.find(|event| matches!(event.what, ServerEventKind::DiskError(_)));
            let clause = say!("the fsync of {file} failed, and it lost power");
            let is_acknowledged = write.disputed.write.success.is_some();
            let kind =
                if is_acknowledged { Kind::AcknowledgedAfterFailedSync } else { Kind::ReadAfterFailedSync };
            (
                kind,
                Some(Culprit::FailedSync(file.into())),
                clause.citing(error.map(|event| Step::event(run, event))),
            )
        }
        (_, Loss::File { .. } | Loss::Replacement { .. }) if was_synced => {
            (Kind::DirectoryNotSynced, culprit, say!("lost the directory entry of {file} in a power loss"))
        }
        (Fsync::NotStarted, _) => (
            Kind::AcknowledgedWithoutSync,
            culprit,
            unsynced(say!("had not synced it in {file} when it lost power")),
        ),
        (Fsync::InFlight, _) => {
            let clause = say!("had not finished the fsync of {file} when it lost power");
            (Kind::AcknowledgedBeforeSync, culprit, unsynced(clause))
        }
        (Fsync::Completed { .. }, _) => (Kind::LostWrite, None, say!("lost it from {file} in a power loss")),
    }
}
