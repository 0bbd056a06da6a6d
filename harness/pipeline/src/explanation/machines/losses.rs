//! Rules that attribute a failure to a power loss. They rank the lost changes for counterfactual runs and describe the
//! confirmed one.

use squall_engine::facts::{
    CrashPoint, DiskError, FileOperation, Loss, ServerEvent, ServerEventKind, Spared,
};
use squall_engine::nemesis::{DiskFaultSpec, DiskLoss, FaultSpec};
use squall_engine::trial::{Counterfactual, FaultEpisode};

use super::events::{events, holds, name, spans};
use super::{Failure, SHOWN_MAX, Suspect};
use crate::explanation::MissedWrite;
use crate::explanation::cause::Cause;
use crate::explanation::cause_names::{
    AFTER_FAILED_SYNC, BEFORE_SYNC, IN_MEMORY, UNSYNCED_DIRECTORY, WITHOUT_SYNC,
};
use crate::explanation::record::RecordedOperation;
use crate::explanation::step::Step;
use crate::explanation::words::duration;

/// The maximum number of individual files and directories to suspect.
const CHANGES_MAX: usize = 4;

/// A file system change that a power loss discarded before the failure.
#[derive(Clone, Copy)]
struct Lost<'a> {
    event: &'a ServerEvent,
    loss: &'a Loss,
    file: &'a str,
    /// The violation's acknowledged write that the lost bytes contained, unless the server kept another copy.
    write: Option<&'a RecordedOperation>,
}

/// Returns the disk changes lost before a failure, with the most likely cause first.
fn ranked<'a>(failure: &Failure<'a>) -> Vec<Lost<'a>> {
    let Failure { run, violation, writes, .. } = failure;
    let lost = |event: &'a ServerEvent| {
        let ServerEventKind::Lost(loss) = &event.what else { return None };
        let is_held =
            |write: &&RecordedOperation| acknowledged_us(write) <= event.time_us && holds(loss.text(), write);
        let (server, file) = (name(run, event), loss.name()?);
        let traced =
            failure.trace.as_ref().and_then(|trace| Some((trace, trace.survives(server, event.time_us)?)));
        let write = match traced {
            Some((_, true)) => None,
            Some((trace, false)) if trace.was_lost_from(server, file, event.time_us) => {
                Some(trace.write()).filter(|write| acknowledged_us(write) <= event.time_us)
            }
            _ => writes.iter().copied().find(is_held),
        };
        Some(Lost { event, loss, file, write })
    };
    let mut all: Vec<_> = events(run, (first_missed_us(failure), failure.at_us())).filter_map(lost).collect();
    if all.is_empty() {
        // A server may mishandle new writes because of data that it lost earlier.
        all = events(run, (0, failure.at_us())).filter_map(lost).collect();
    }
    let is_witness = |one: &Lost<'_>| Some(name(run, one.event)) == failure.server();
    all.retain(|one| !failure.is_exit() || is_witness(one));
    let written_us = failure.missed.map_or(0, acknowledged_us);
    all.sort_by_cached_key(|one| {
        let is_too_early = one.event.time_us < written_us;
        let is_named = names_file(&violation.message, one.file);
        // Most power losses discard harmless changes, but a server has asked to keep those whose fsync failed.
        let has_failed_sync = failed_sync(failure, one, None).is_some();
        (one.write.is_none(), !is_named, is_too_early, !has_failed_sync, !is_witness(one))
    });
    all
}

/// Returns the time of the earliest write that a read missed, or 0. The same bug may have lost an earlier write than
/// the one being explained.
fn first_missed_us(Failure { run, trace, observation, .. }: &Failure<'_>) -> u64 {
    // For a failed assertion, the observation has already picked the power loss.
    if let Some(observation) = observation.as_ref().filter(|one| trace.is_none() && !one.is_inconclusive) {
        return observation.cause.at_us;
    }
    let missed = run.outcome.findings.violations().filter_map(MissedWrite::from_violation);
    missed.filter_map(|missed| Some(run.operations.get(missed.write)?.invoked_us)).min().unwrap_or(0)
}

fn acknowledged_us(write: &RecordedOperation) -> u64 {
    write.answer.as_ref().map_or(u64::MAX, |answer| answer.at_us)
}

/// Returns true if a server's last log lines mention a file. For example, `node ID` matches `data/node-id`.
pub(in crate::explanation) fn names_file(words: &str, path: &str) -> bool {
    let plain = |text: &str| text.to_lowercase().replace(['-', '_'], " ");
    path.len() > 4 && plain(words).contains(&plain(path.rsplit('/').next().unwrap_or(path)))
}

impl Lost<'_> {
    /// Returns the ways to preserve this change in a counterfactual run, smallest first. `others` may include a lost
    /// ancestor directory.
    fn sparings(&self, others: &[Self]) -> Vec<Spared> {
        let parent =
            |path: &str| Spared::Directory(path.rsplit_once('/').map_or("", |(parent, _)| parent).into());
        let is_above = |other: &&Self| {
            matches!(other.loss, Loss::Directory { .. })
                && std::path::Path::new(self.file).starts_with(other.file)
        };
        let outermost = others.iter().filter(is_above).map(|other| other.file).min();
        let (directory, file) = (parent(outermost.unwrap_or(self.file)), Spared::File(self.file.into()));
        match self.loss {
            Loss::Bytes { .. } => vec![file],
            Loss::File { .. } | Loss::Replacement { .. } => vec![directory, file],
            Loss::Directory { .. } => vec![directory],
            Loss::InMemory { .. } | Loss::MoreFiles { .. } => Vec::new(),
        }
    }

    /// Returns the last syscall that created or renamed to this file name. Returns `None` if there were many, because
    /// only the first few are recorded.
    fn naming(&self, failure: &Failure<'_>) -> Option<Step> {
        let own =
            events(failure.run, (0, self.event.time_us)).filter(|event| event.server == self.event.server);
        let namings = own.filter_map(|event| {
            let ServerEventKind::CrashPoint(call) = &event.what else { return None };
            let named = match &call.act {
                FileOperation::Create => &call.file,
                FileOperation::Rename { to } => to,
                FileOperation::Resize | FileOperation::Sync | FileOperation::Remove => return None,
            };
            (named == self.file).then_some((event, call))
        });
        let namings: Vec<_> = namings.collect();
        let begun = namings.iter().filter(|(_, call)| !call.has_returned).count();
        let (event, _) = namings.last().filter(|_| begun < CrashPoint::REPEATS_MAX as usize)?;
        Some(Step::event(failure.run, event))
    }

    fn step(&self, failure: &Failure<'_>) -> Step {
        let step = Step::event(failure.run, self.event);
        let (holder, content) = match (self.loss, self.write) {
            (Loss::Replacement { .. }, Some(write)) => ("; the lost one", write.call.clone()),
            (Loss::Replacement { .. }, None) => match self.loss.readable_text() {
                Some(text) => ("; the lost one", text.into()),
                None => return step,
            },
            (_, Some(write)) => (", which", write.call.clone()),
            (_, None) => return step,
        };
        step.worded(format!("{} loses {}{holder} held {content}", name(failure.run, self.event), self.loss))
    }
}

/// Returns the lost disk changes that may have caused a failure: the most likely ones, and then all together. A
/// directory precedes its file, because preserving it is the smaller change.
pub(super) fn suspects(failure: &Failure<'_>) -> Vec<Suspect> {
    // A lying disk loses data that was fsynced, so blaming a missing fsync would be wrong.
    let lies = |episode: &FaultEpisode| {
        matches!(episode.fault, Some(FaultSpec::Disk(DiskFaultSpec::LyingSync { .. })))
    };
    let (mut all, mut changes) = (ranked(failure), Vec::new());
    all.retain(|one| !matches!(one.loss, Loss::InMemory { .. }));
    for spared in all.iter().flat_map(|one| one.sparings(&all)) {
        if !changes.contains(&spared) {
            changes.push(spared);
        }
    }
    let from_ms = all.iter().map(|one| one.event.time_us / 1_000).min();
    let Some(from_ms) = from_ms.filter(|_| !failure.run.outcome.faults.iter().any(lies)) else {
        return Vec::new();
    };
    let suspect = |spared| {
        let cause = cause(failure, &all, &spared)?;
        // The power fails at the end of a step, and its fault begins in the next one.
        Some(Suspect {
            at_ms: cause.at_us / 1_000 + 1,
            cause,
            counterfactual: Counterfactual::Loss { spared, from_ms },
        })
    };
    changes.into_iter().take(CHANGES_MAX).chain([Spared::Everything]).filter_map(suspect).collect()
}

/// Describes the cause of a failure whose plan passes when the `spared` changes survive the power loss.
fn cause(failure: &Failure<'_>, all: &[Lost<'_>], spared: &Spared) -> Option<Cause> {
    let is_spared =
        |one: &&Lost<'_>| one.sparings(all).iter().any(|own| own == spared || *spared == Spared::Everything);
    let proved: Vec<_> = all.iter().filter(is_spared).collect();
    let first = *proved.first()?;
    let (server, lost_us) = (name(failure.run, first.event), first.event.time_us);
    let cause = match spared {
        Spared::Directory(directory) => {
            let text = format!(
                "{} was not synced when {server} lost power, so the change to the directory entry {} was lost",
                directory_in_words(directory),
                first.file
            );
            let cause = Cause { name: UNSYNCED_DIRECTORY.into(), ..Cause::new(server.into(), text, lost_us) };
            Cause { steps: first.naming(failure).into_iter().collect(), ..cause }
        }
        Spared::Everything if first.write.is_none() => {
            Cause::new(server.into(), "a power loss discarded unsynced changes".into(), lost_us)
        }
        Spared::File(_) | Spared::Everything => unsynced_file(failure, first),
    };
    let is_shown =
        |one: &&&Lost<'_>| one.write.is_some() || first.write.is_none() && one.event.time_us == lost_us;
    let losses = proved.iter().filter(is_shown).take(SHOWN_MAX).map(|one| one.step(failure)).collect();
    Some(Cause { losses, ..cause })
}

pub(super) fn directory_in_words(directory: &str) -> String {
    if directory.is_empty() { "the data directory".into() } else { format!("the directory {directory}") }
}

/// Describes data loss that followed a failed fsync. Returns `None` if no fsync of the file failed since the previous
/// power loss.
fn failed_sync(failure: &Failure<'_>, lost: &Lost<'_>, write: Option<&RecordedOperation>) -> Option<Cause> {
    let (file, lost_us, server) = (lost.file, lost.event.time_us, name(failure.run, lost.event));
    let own = events(failure.run, (0, lost_us)).filter(|event| event.server == lost.event.server);
    let recent = own.rev().take_while(|event| event.time_us == lost_us || !is_power_loss(event));
    // Walking backwards in time, follow renames to the file's earlier names.
    let (mut names, mut failures) = (vec![file], Vec::new());
    for event in recent {
        match &event.what {
            ServerEventKind::CrashPoint(CrashPoint {
                act: FileOperation::Rename { to }, file: from, ..
            }) if names.contains(&to.as_str()) => names.push(from),
            ServerEventKind::DiskError(DiskError::FailedSync { file }) if names.contains(&file.as_str()) => {
                failures.push((event.time_us, file, event));
            }
            _ => {}
        }
    }
    let during_write = write.and_then(|write| {
        let span = write.invoked_us..=acknowledged_us(write);
        Some((write, *failures.iter().find(|(at_us, own, _)| *own == file && span.contains(at_us))?))
    });
    let (kind, (.., error), text) = if let Some((write, failed)) = during_write {
        let effect = if matches!(lost.loss, Loss::Bytes { .. }) {
            "Linux never writes those pages, even if a later fsync succeeds, and a power loss discarded them"
        } else {
            "That file was not durable yet, and a power loss discarded it"
        };
        let (call, later) = (&write.call, later(write, lost_us));
        let text = format!(
            "{call} was acknowledged after an fsync of {file} had failed on {server}. {effect} {later} later"
        );
        (AFTER_FAILED_SYNC, failed, text)
    } else {
        let failed @ (_, former, _) = *failures.last()?;
        let lost = if former == file { "that file" } else { file };
        (
            "",
            failed,
            format!(
                "an fsync of {former} had failed on {server}, and a power loss then discarded changes to {lost}"
            ),
        )
    };
    Some(Cause {
        name: kind.into(),
        steps: vec![Step::event(failure.run, error)],
        ..Cause::new(server.into(), text, lost_us)
    })
}

fn is_power_loss(event: &ServerEvent) -> bool {
    matches!(event.what, ServerEventKind::Crash { loss, .. } if loss != DiskLoss::Nothing)
}

/// Explains why a file's lost changes were not durable: the fsync had failed, was in flight or had not started.
fn unsynced_file(failure: &Failure<'_>, lost: &Lost<'_>) -> Cause {
    let (run, file, lost_us) = (failure.run, lost.file, lost.event.time_us);
    let server = name(run, lost.event);
    // If files show their values, then it is known that this loss did not take the write.
    let is_unknown = failure.trace.as_ref().is_none_or(|trace| trace.survives(server, lost_us).is_none());
    let write = lost
        .write
        .or(failure.missed.filter(|_| is_unknown))
        .filter(|write| acknowledged_us(write) <= lost_us);
    if let Some(cause) = failed_sync(failure, lost, write) {
        return cause;
    }
    let last = spans(run, server, (0, lost_us)).into_iter().rfind(|span| span.syncs_file(file));
    let is_in_flight = last.is_some_and(|sync| sync.end_us() >= lost_us);
    let (kind, text) = if let Some(write) = write {
        let (call, later) = (&write.call, later(write, lost_us));
        if is_in_flight {
            let text = format!(
                "{call} was acknowledged before {server} had finished the fsync of {file}, and the power failed {later} later"
            );
            (BEFORE_SYNC, text)
        } else {
            let what = if lost.write.is_some() { "it" } else { file };
            (
                WITHOUT_SYNC,
                format!(
                    "{call} was acknowledged, but {server} had not synced {what} when it lost power {later} later"
                ),
            )
        }
    } else if is_in_flight {
        ("", format!("{server} lost power during an fsync of {file}"))
    } else {
        ("", format!("{server} lost power before an fsync had made its changes to {file} durable"))
    };
    let cause = Cause { name: kind.into(), ..Cause::new(server.into(), text, lost_us) };
    last.into_iter().fold(cause, |cause, sync| sync.shown_in(run, cause))
}

/// Formats the time between a write's acknowledgement and a power loss.
fn later(write: &RecordedOperation, lost_us: u64) -> String {
    duration((lost_us - acknowledged_us(write)).max(1_000))
}

/// Detects a missing write that was stored in a directory that is cleared on every boot.
pub(super) fn kept_in_memory(failure: &Failure<'_>) -> Option<Cause> {
    let lost = ranked(failure).into_iter().find(|one| matches!(one.loss, Loss::InMemory { .. }))?;
    let (write, server, lost_us) = (lost.write?, name(failure.run, lost.event), lost.event.time_us);
    let text = format!(
        "{} was acknowledged, but {server} kept it in {}, which a power loss emptied {} later",
        write.call,
        lost.file,
        later(write, lost_us)
    );
    Some(Cause {
        name: IN_MEMORY.into(),
        losses: vec![lost.step(failure)],
        ..Cause::new(server.into(), text, lost_us)
    })
}
