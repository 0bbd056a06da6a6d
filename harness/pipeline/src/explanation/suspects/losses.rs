//! Suspects what a power loss has discarded. It ranks the lost changes for counterfactual runs, and describes each.

use std::cmp::Reverse;

use squall_checker::SharedSort;
use squall_engine::facts::{
    CrashPoint, DiskError, FileOperation, Loss, ServerEvent, ServerEventKind, Spared,
};
use squall_engine::nemesis::{DiskFaultSpec, DiskLoss, FaultSpec};
use squall_engine::trial::Counterfactual;
use squall_report::Stage;

use super::Suspect;
use crate::explanation::facts::failure::{Failure, MissedWrite};
use crate::explanation::facts::path::Id;
use crate::explanation::facts::{RecordedOperation, RecordedRun};
use crate::explanation::hypothesis::{Culprit, Hypothesis, Kind, Suspects};
use crate::explanation::rules::crashes::has_served;
use crate::explanation::statement::say;
use crate::explanation::step::Step;
use crate::explanation::words::duration;

/// The maximum number of individual files and directories to suspect, and of lost changes to show.
const CHANGES_MAX: usize = 4;
const SHOWN_MAX: usize = 3;
/// The maximum distance between a key and its value in a file, in bytes.
const DISTANCE_MAX: usize = 60;

/// A file system change that a power loss discarded before the failure.
#[derive(Clone, Copy)]
struct Lost<'a> {
    event: &'a ServerEvent,
    loss: &'a Loss,
    file: &'a str,
    /// The violation's acknowledged write that the lost bytes contained, unless the server kept another copy.
    write: Option<&'a RecordedOperation>,
    /// True if a later log line, which a healthy run does not have, names the file.
    is_logged: bool,
}

/// Returns all disk changes lost before a failure, with the most likely cause first. Those before `recent_us` come last.
fn ranked<'a>(failure: &Failure<'a>, recent_us: u64) -> Vec<Lost<'a>> {
    let (run, writes) = (failure.run, failure.writes());
    // The files themselves show where a traced write was lost.
    let first_fault_us = run.faults(0, u64::MAX).map(|fault| fault.start_us).min();
    let lines = match first_fault_us {
        Some(from_us) if failure.write.is_none() => run.new_lines((from_us, failure.at_us()), from_us, None),
        _ => Vec::new(),
    };
    let lost = |event: &'a ServerEvent| {
        let ServerEventKind::Lost(loss) = &event.what else { return None };
        let (server, file, at_us) = (run.server_of(event), loss.name()?, event.time_us);
        let write = match &failure.write {
            Some(trace) if trace.survives(server, at_us) == Some(true) => None,
            Some(trace)
                if trace.shows_files
                    && trace.path.on(server, at_us).any(|one| {
                        (one.stage, one.at_us, one.file()) == (Stage::Lost, at_us, Some(file))
                    }) =>
            {
                Some(trace.disputed.write)
            }
            _ => writes
                .iter()
                .copied()
                .find(|write| acknowledged_us(write) <= at_us && holds(loss.text(), write)),
        };
        let is_logged =
            lines.iter().any(|line| line.last_us > at_us && line_names_loss(&line.first.text, loss));
        let write = write.filter(|write| acknowledged_us(write) <= at_us);
        Some(Lost { event, loss, file, write, is_logged })
    };
    let mut all: Vec<_> = run.events(0, failure.at_us()).filter_map(lost).collect();
    let is_witness = |one: &Lost<'_>| Some(run.server_of(one.event)) == failure.server();
    all.retain(|one| failure.exit().is_none() || is_witness(one));
    let written_us = failure.missed.map_or(0, |(write, _)| acknowledged_us(write));
    // A server that exits has most likely stumbled over its latest loss.
    if failure.exit().is_some() {
        all.sort_shared_by_key(|one| Reverse(one.event.time_us));
    }
    all.sort_by_cached_key(|one| {
        let is_too_early = one.event.time_us < written_us;
        let is_named = names_file(&failure.violation.message, one.file);
        // Most power losses discard harmless changes, but a server has asked to keep those whose fsync failed.
        let has_failed_sync = failed_sync(run, one, None).is_some();
        let is_earlier = one.event.time_us < recent_us;
        let names = (!is_named, !one.is_logged);
        (is_earlier, one.write.is_none(), names, is_too_early, !has_failed_sync, !is_witness(one))
    });
    all
}

/// Returns true if `text` contains the write's key, closely followed by its value.
fn holds(text: &str, write: &RecordedOperation) -> bool {
    let Some((key, value)) = &write.written else { return false };
    let value = Id::new(value.clone());
    text.match_indices(key).any(|(at, _)| {
        let rest = &text[at + key.len()..];
        let near: String = rest.chars().take(DISTANCE_MAX + value.text.len()).collect();
        !rest.starts_with(|next: char| next.is_ascii_digit()) && value.is_in(&near)
    })
}

/// Returns the time of the earliest write that a read missed, or 0. The same bug may have lost an earlier write than
/// the one being explained.
fn first_missed_us(run: &RecordedRun<'_>) -> u64 {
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

/// Returns true if a log line has the name of a lost file as a whole word. Any line may have a number or a short word, so
/// a file such as `base/5/1259` also needs its directory.
pub(in crate::explanation) fn line_names_loss(line: &str, loss: &Loss) -> bool {
    let Some(path) = loss.name() else { return false };
    let mut parts = path.rsplit('/');
    let name = parts.next().unwrap_or(path);
    let is_distinct =
        name.len() > 3 && name.contains(char::is_alphabetic) && !matches!(loss, Loss::Directory { .. });
    let sought = match parts.next() {
        _ if is_distinct => name.to_owned(),
        Some(directory) => format!("{directory}/{name}"),
        None => format!("/{name}"),
    };
    let is_in_name = |letter: char| letter.is_alphanumeric() || "-_.".contains(letter);
    line.match_indices(&sought).any(|(at, _)| {
        // A full stop may end the sentence.
        let rest = line[at + sought.len()..].trim_start_matches('.');
        (sought.starts_with('/') || !line[..at].ends_with(is_in_name)) && !rest.starts_with(is_in_name)
    })
}

impl Lost<'_> {
    fn at_ms(&self) -> u64 {
        self.event.time_us / 1_000
    }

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
            Loss::Bytes { .. } | Loss::Length { .. } => vec![file],
            Loss::File { .. } | Loss::Replacement { .. } => vec![directory, file],
            Loss::Directory { .. } => vec![directory],
            Loss::InMemory { .. } | Loss::MoreFiles { .. } => Vec::new(),
        }
    }

    /// Returns the last syscall that created or renamed to this file name. Returns `None` if there were many, because
    /// only the first few are recorded.
    fn naming(&self, run: &RecordedRun<'_>) -> Option<Step> {
        let namings = run.events_of(run.server_of(self.event), 0, self.event.time_us).filter_map(|event| {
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
        let (event, _) = namings.last()?;
        (begun < CrashPoint::REPEATS_MAX as usize).then(|| Step::event(run, event))
    }

    fn step(&self, run: &RecordedRun<'_>) -> Step {
        let step = Step::event(run, self.event);
        let (holder, content) = match (self.loss, self.write) {
            (Loss::Replacement { .. }, Some(write)) => ("; the lost one", write.call.clone()),
            (Loss::Replacement { .. }, None) => match self.loss.readable_text() {
                Some(text) => ("; the lost one", text.into()),
                None => return step,
            },
            (_, Some(write)) => (", which", write.call.clone()),
            (_, None) => return step,
        };
        step.worded(format!("{} loses {}{holder} held {content}", run.server_of(self.event), self.loss))
    }
}

/// Returns true if a disk of the run loses data that was fsynced, so that blaming a missing fsync would be wrong.
pub(in crate::explanation) fn has_lying_disk(run: &RecordedRun<'_>) -> bool {
    run.outcome
        .faults
        .iter()
        .any(|episode| matches!(episode.fault, Some(FaultSpec::Disk(DiskFaultSpec::LyingSync { .. }))))
}

/// The losses of a run that counterfactual runs can undo.
pub(super) struct Losses<'a> {
    failure: &'a Failure<'a>,
    /// The most likely cause comes first.
    all: Vec<Lost<'a>>,
    /// The time from which a loss can have taken the disputed data itself. An earlier one can only have left a file in a
    /// state that the server mishandles.
    recent_us: u64,
    /// True if the hypothesis about a failed assertion has already picked a power loss.
    is_picked: bool,
}

impl<'a> Losses<'a> {
    pub(super) fn new(failure: &'a Failure<'a>, observed: &Hypothesis) -> Self {
        let is_picked = failure.assertion.is_some() && observed.is_conclusive;
        let recent_us = if is_picked { observed.at_us } else { first_missed_us(failure.run) };
        let mut all = ranked(failure, recent_us);
        all.retain(|one| !matches!(one.loss, Loss::InMemory { .. }) && !has_lying_disk(failure.run));
        Self { failure, all, recent_us, is_picked }
    }

    /// Returns true if the trace links a loss to the failure. Nearly every power loss discards something, so the mere
    /// presence of one is no reason for counterfactual runs.
    pub(super) fn are_implicated(&self) -> bool {
        let (failure, run) = (self.failure, self.failure.run);
        // If files do not show their values, any loss after the acknowledgement may have taken the write.
        let is_opaque = failure.write.as_ref().is_none_or(|trace| !trace.shows_files);
        let acknowledged = failure.writes().into_iter().map(acknowledged_us).min();
        self.all.iter().any(|one| {
            let (server, lost_us) = (run.server_of(one.event), one.event.time_us);
            one.write.is_some()
                || self.is_picked && lost_us >= self.recent_us
                || is_opaque && acknowledged.is_some_and(|at_us| at_us <= lost_us)
                || names_file(&failure.violation.message, one.file)
                || one.is_logged
                || failure.exit().is_some() && !has_served(run, server, lost_us)
        })
    }

    /// Returns the suspects, the smallest change first: each likely file or directory from its most likely loss on, the
    /// same from its earlier losses on, and then everything that the run has lost. A directory precedes its file.
    pub(super) fn suspects(&self) -> Vec<Suspect> {
        let mut changes = Vec::new();
        for spared in self.all.iter().flat_map(|one| one.sparings(&self.all)) {
            if !changes.contains(&spared) && changes.len() < CHANGES_MAX {
                changes.push(spared);
            }
        }
        let mut starts = Vec::new();
        for since_us in [u64::MAX, self.recent_us, 0] {
            for spared in &changes {
                let own = self.all.iter().filter(|one| one.sparings(&self.all).contains(spared));
                let likeliest = own.clone().take(1);
                let from_ms =
                    likeliest.chain(own.filter(|one| one.event.time_us >= since_us)).map(Lost::at_ms).min();
                starts
                    .extend(from_ms.map(|from_ms| (spared, from_ms)).filter(|start| !starts.contains(start)));
            }
        }
        starts.truncate(2 * CHANGES_MAX);
        let first = self.failure.run.events(0, u64::MAX).find(|event| event.what.is_loss());
        starts.extend(first.map(|event| (&Spared::Everything, event.time_us / 1_000)));
        starts.into_iter().filter_map(|(spared, from_ms)| self.suspect(spared, from_ms)).collect()
    }

    /// Suspects the changes that survive if power losses spare them from `from_ms` on.
    pub(super) fn suspect(&self, spared: &Spared, from_ms: u64) -> Option<Suspect> {
        let mut later: Vec<_> = self.all.iter().filter(|one| one.at_ms() >= from_ms).copied().collect();
        // An earlier start is tested only if the later one has not helped, so the first loss is the one that matters.
        // The exception is a bug that loses one write after another.
        let is_about_write = self.failure.missed.is_some() || later.first()?.write.is_some();
        if *spared != Spared::Everything && !(is_about_write && from_ms >= self.recent_us / 1_000) {
            later.sort_shared_by_key(|one| one.at_ms() != from_ms);
        }
        Some(Suspect {
            hypothesis: hypothesis(self.failure, &later, spared)?,
            counterfactual: Counterfactual::Loss { spared: spared.clone(), from_ms },
            // Both groups of runs need new timing from where they first differ. The power fails at the end of a step,
            // and its fault begins in the next one.
            at_ms: from_ms + 1,
        })
    }
}

/// Names the power losses that a counterfactual run changes, which are those from `from_ms` on.
pub(super) fn power_losses_in_words(run: &RecordedRun<'_>, from_ms: u64) -> String {
    let times =
        run.events(0, u64::MAX).filter(|event| is_power_loss(event)).map(|event| event.time_us / 1_000);
    let (earlier, later): (Vec<_>, Vec<_>) =
        times.filter(|at_ms| *at_ms != from_ms).partition(|at_ms| *at_ms < from_ms);
    match (earlier.is_empty(), later.is_empty()) {
        (true, true) => "the power loss".into(),
        (false, true) => format!("the power loss at {from_ms} ms"),
        (_, false) => format!("the power loss at {from_ms} ms and all later ones"),
    }
}

/// Describes the cause of a failure whose plan passes when the `spared` changes survive the power loss.
fn hypothesis(failure: &Failure<'_>, all: &[Lost<'_>], spared: &Spared) -> Option<Hypothesis> {
    let is_spared =
        |one: &&Lost<'_>| one.sparings(all).iter().any(|own| own == spared || *spared == Spared::Everything);
    let (run, first) = (failure.run, all.iter().find(is_spared)?);
    let place @ (server, lost_us) = (run.server_of(first.event), first.event.time_us);
    let mut hypothesis = match spared {
        Spared::Directory(directory) => {
            let (name, entry) = (directory_in_words(directory), first.file);
            let sentence = say!(
                "{name} was not synced when {server} lost power, so the change to the directory entry {entry} was lost"
            );
            let hypothesis =
                Hypothesis::new(Kind::DirectoryNotSynced, place, sentence.citing(first.naming(run)));
            Hypothesis { culprit: Some(Culprit::Unsynced(directory.clone())), ..hypothesis }
        }
        Spared::Everything if first.write.is_none() => {
            Hypothesis::new(Kind::Unnamed, place, say!("a power loss discarded unsynced changes"))
        }
        Spared::File(_) | Spared::Everything => unsynced_file(failure, first),
    };
    let is_shown =
        |one: &&Lost<'_>| one.write.is_some() || first.write.is_none() && one.event.time_us == lost_us;
    let losses = all.iter().filter(is_spared).filter(is_shown).take(SHOWN_MAX).map(|one| one.step(run));
    let crash = run.crash(server, lost_us, lost_us).map(|crash| Step::crash(run, crash));
    hypothesis.sentences[0].evidence.extend(crash.into_iter().chain(losses));
    Some(hypothesis)
}

pub(super) fn directory_in_words(directory: &str) -> String {
    if directory.is_empty() { "the data directory".into() } else { format!("the directory {directory}") }
}

/// Describes data loss that followed a failed fsync. Returns `None` if no fsync of the file failed since the previous
/// power loss.
fn failed_sync(
    run: &RecordedRun<'_>,
    lost: &Lost<'_>,
    write: Option<&RecordedOperation>,
) -> Option<Hypothesis> {
    let (file, lost_us, server) = (lost.file, lost.event.time_us, run.server_of(lost.event));
    let own = run.events_of(server, 0, lost_us);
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
        Some((write, failures.iter().find(|(at_us, own, _)| *own == file && span.contains(at_us))?.2))
    });
    let (kind, error, sentence) = if let Some((write, error)) = during_write {
        let effect = if matches!(lost.loss, Loss::Bytes { .. }) {
            "Linux never writes those pages, even if a later fsync succeeds, and a power loss discarded them"
        } else {
            "That file was not durable yet, and a power loss discarded it"
        };
        let (call, later) = (&write.call, later(write, lost_us));
        let sentence = say!(
            "{call} was acknowledged after an fsync of {file} had failed on {server}. {effect} {later} later"
        );
        (Kind::AcknowledgedAfterFailedSync, error, sentence)
    } else {
        let (_, former, error) = *failures.last()?;
        let lost = if former == file { "that file" } else { file };
        (
            Kind::Unnamed,
            error,
            say!(
                "an fsync of {former} had failed on {server}, and a power loss then discarded changes to {lost}"
            ),
        )
    };
    let hypothesis = Hypothesis::new(kind, (server, lost_us), sentence.citing([Step::event(run, error)]));
    Some(Hypothesis { culprit: Some(Culprit::FailedSync(file.into())), ..hypothesis })
}

fn is_power_loss(event: &ServerEvent) -> bool {
    matches!(event.what, ServerEventKind::Crash { loss, .. } if loss != DiskLoss::Nothing)
}

/// Explains why a file's lost changes were not durable: the fsync had failed, was in flight or had not started.
fn unsynced_file(failure: &Failure<'_>, lost: &Lost<'_>) -> Hypothesis {
    let (run, file, lost_us, server) =
        (failure.run, lost.file, lost.event.time_us, failure.run.server_of(lost.event));
    // If files show their values, then it is known that this loss did not take the write.
    let write = match (lost.write, failure.missed) {
        (None, Some((missed, _))) if failure.write.as_ref().is_none_or(|trace| !trace.shows_files) => {
            Some(missed)
        }
        (write, _) => write,
    };
    let write = write.filter(|write| acknowledged_us(write) <= lost_us);
    if let Some(hypothesis) = failed_sync(run, lost, write) {
        return hypothesis;
    }
    let last = run.spans(0, lost_us).rfind(|span| span.server == server && span.syncs_file(file));
    let is_in_flight = last.is_some_and(|sync| sync.end_us() >= lost_us);
    let (kind, sentence) = match write.map(|write| (&write.call, later(write, lost_us))) {
        Some((call, later)) if is_in_flight => (
            Kind::AcknowledgedBeforeSync,
            say!(
                "{call} was acknowledged before {server} had finished the fsync of {file}, and the power failed {later} later"
            ),
        ),
        Some((call, later)) => {
            let what = if lost.write.is_some() { "it" } else { file };
            let sentence = say!(
                "{call} was acknowledged, but {server} had not synced {what} when it lost power {later} later"
            );
            (Kind::AcknowledgedWithoutSync, sentence)
        }
        None if is_in_flight => (Kind::Unnamed, say!("{server} lost power during an fsync of {file}")),
        None => (
            Kind::Unnamed,
            say!("{server} lost power before an fsync had made its changes to {file} durable"),
        ),
    };
    let crash = run.crash(server, lost_us, lost_us).map(|crash| &crash.what);
    let is_torn = matches!(crash, Some(ServerEventKind::Crash { loss: DiskLoss::Torn, .. }));
    let is_interrupted =
        write.is_none() && matches!(lost.loss, Loss::Bytes { .. }) && (is_in_flight || is_torn);
    let culprit =
        if is_interrupted { Culprit::InterruptedWrite(file.into()) } else { Culprit::Unsynced(file.into()) };
    let sentence = sentence.citing(last.map(|sync| Step::event(run, sync.event)));
    Hypothesis { culprit: Some(culprit), ..Hypothesis::new(kind, (server, lost_us), sentence) }
}

/// Formats the time between a write's acknowledgement and a power loss.
fn later(write: &RecordedOperation, lost_us: u64) -> String {
    duration((lost_us - acknowledged_us(write)).max(1_000))
}

/// Detects a missing write that was stored in a directory that is cleared on every boot.
pub(in crate::explanation) fn kept_in_memory(failure: &Failure<'_>) -> Option<Hypothesis> {
    let run = failure.run;
    let lost = ranked(failure, first_missed_us(run))
        .into_iter()
        .find(|one| matches!(one.loss, Loss::InMemory { .. }))?;
    let (write, server, lost_us, file) =
        (lost.write?, run.server_of(lost.event), lost.event.time_us, lost.file);
    let (call, later) = (&write.call, later(write, lost_us));
    let sentence = say!(
        "{call} was acknowledged, but {server} kept it in {file}, which a power loss emptied {later} later"
    );
    let hypothesis =
        Hypothesis::new(Kind::KeptInMemory, (server, lost_us), sentence.citing([lost.step(run)]));
    Some(hypothesis.suspecting(Suspects::LostData))
}
