//! Explains a failed assertion or test command, by following the ids of the operations that it concerns.
//!
//! Squall does not know what the assertion means. It shows where the ids went, and points out what is suspicious
//! in any application: an action that was repeated, an id that a power loss has erased, calls that overlapped, and
//! the mistakes of queues and locks in [`jobs`].

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::{CheckKind, SharedSort, Violation};
use squall_engine::nemesis::{FaultSpec, ProcessFaultSpec};

use super::ids::{Action, Appearance, Id};
use super::{Observation, Suspects, after, jobs};
use crate::claims::{Claim, FileChange};
use crate::explanation::cause::Cause;
use crate::explanation::record::{Ending, RecordedOperation, RecordedRun, events_of};
use crate::explanation::step::{CONTEXT_MAX, Step, abridged, in_order};
use crate::explanation::traffic::quote_around;

/// The maximum number of ids to follow, and the size up to which all operations of a run are shown.
const IDS_MAX: usize = 2;
const OPERATIONS_MAX: usize = 8;
/// How often the same kind of action on an id is shown. Polling and retries would fill the page.
const REPEATS_MAX: usize = 3;
/// The maximum number of steps for one id.
const STEPS_MAX: usize = 24;
/// The maximum number of lost changes to show, and how long after them a removal may be part of the recovery.
const LOSSES_MAX: usize = 3;
const RECOVERY_US: u64 = 5_000_000;

/// The operations and ids that a failed assertion concerns.
pub(in crate::explanation) struct FailedAssertion<'a> {
    run: &'a RecordedRun<'a>,
    /// True if a test command has failed, rather than an assertion.
    is_command: bool,
    /// The call in which the assertion failed.
    check: &'a RecordedOperation,
    /// The history indexes of the operations to show.
    pub(in crate::explanation) operations: Vec<usize>,
    ids: Vec<Id>,
}

impl<'a> FailedAssertion<'a> {
    /// Follows the ids in the assertion's message. If it has none, a short run is shown in full.
    pub(in crate::explanation) fn new(run: &'a RecordedRun<'a>, violation: &Violation) -> Option<Self> {
        let is_command = violation.is_from(CheckKind::Commands);
        let index = violation
            .operations
            .last()
            .filter(|_| is_command || violation.is_from(CheckKind::Application))?
            .index();
        let check = run.operations.get(index)?;
        let function = |one: &RecordedOperation| &run.outcome.lines[one.invocation].f;
        let is_retry = |one| run.is_after_faults(one) && function(one) == function(check);
        let earlier = run.operations.iter().enumerate().filter(|(other, one)| {
            *other != index && Some(one.invoked_us) <= check.ended_us && !is_retry(one)
        });
        let mut shown: Vec<_> = earlier.map(|(other, one)| (other, Id::of(run, one))).collect();
        let planned = |(other, _): &&(usize, _)| !run.is_after_faults(&run.operations[*other]);
        let is_short = shown.iter().filter(planned).count() <= OPERATIONS_MAX;

        let mut ids: Vec<_> = shown.iter().flat_map(|(_, ids)| ids.clone()).collect();
        ids.retain(|id| id.is_in(&violation.message));
        ids.extend(Id::of(run, check));
        let has_own_ids = !ids.is_empty();
        if !has_own_ids && is_short {
            ids.extend(shown.iter().filter(planned).flat_map(|(_, ids)| ids.clone()));
        }
        let mut seen = BTreeSet::new();
        ids.retain(|id| seen.insert(id.clone()));
        ids.truncate(IDS_MAX);
        shown.retain(|one| {
            let has_succeeded = run.operations[one.0].success.is_some();
            one.1.iter().any(|id| ids.contains(id))
                || is_short && (planned(&one) || !has_own_ids && has_succeeded)
        });
        Some(Self {
            run,
            is_command,
            check,
            operations: shown.into_iter().map(|(other, _)| other).collect(),
            ids,
        })
    }

    /// Returns the history indexes of the operations that have one of the traced ids.
    pub(in crate::explanation) fn operations_with_ids(&self) -> Vec<usize> {
        let has_id = |index: &usize| {
            Id::of(self.run, &self.run.operations[*index]).iter().any(|id| self.ids.contains(id))
        };
        self.operations.iter().copied().filter(has_id).collect()
    }

    pub(in crate::explanation) fn observe(&self) -> Observation {
        let (run, failed_us) = (self.run, self.failed_us());
        let paths: Vec<_> = self.ids.iter().map(|id| (id, id.appearances(run, failed_us))).collect();
        // Lost data is a suspect only if a file has lost an id, or if files do not show it.
        let is_kept = |path: &[Appearance<'_>]| {
            path.iter().any(Appearance::is_write) && !path.iter().any(Appearance::is_removal)
        };
        let suspects = match paths[..] {
            _ if self.is_command => Suspects::All,
            [_, ..] if paths.iter().all(|(_, path)| is_kept(path)) => Suspects::None,
            _ => Suspects::LostData,
        };
        let observed = paths.iter().find_map(|(id, path)| {
            let of_job = |cause| Observation { cause, suspects, is_inconclusive: false };
            let overwrite = || jobs::overwrite(run, id, failed_us).map(of_job);
            let holder = || {
                jobs::last_holder(run, id, path, failed_us)
                    .or_else(|| jobs::silent_worker(run, path, failed_us))
            };
            self.loss(id, path)
                .or_else(overwrite)
                .or_else(|| self.repetition(id, path))
                .or_else(|| holder().map(of_job))
        });
        let mut observation = observed.unwrap_or_else(|| {
            let text = match self.ids[..] {
                [] if !self.is_command => "the assertion mentions no id that could be traced".into(),
                _ => self.overlap().unwrap_or_default(),
            };
            Observation { is_inconclusive: true, ..Observation::new("", ("", failed_us), text, suspects) }
        });
        observation.cause.steps = self.steps(&paths, &observation.cause);
        observation
    }

    fn failed_us(&self) -> u64 {
        self.check.ended_us.unwrap_or(self.check.invoked_us)
    }

    fn shown(&self) -> impl Iterator<Item = &'a RecordedOperation> {
        self.operations.iter().map(|index| &self.run.operations[*index])
    }

    /// Describes the first log line or request that occurred twice, although only one operation had its id.
    fn repetition(&self, id: &Id, path: &[Appearance<'_>]) -> Option<Observation> {
        if self.shown().chain([self.check]).filter(|one| Id::of(self.run, one).contains(id)).count() > 1 {
            return None;
        }
        // A check may ask about the id as often as it runs.
        let is_during_check = |at_us| {
            self.run.operations.iter().any(|call| {
                call.call == self.check.call && call.invoked_us <= at_us && Some(at_us) <= call.ended_us
            })
        };
        let has_crashed = |first: &Appearance<'_>, second: &Appearance<'_>| {
            events_of(self.run.outcome, first.node, first.step.at_us, second.step.at_us)
                .any(|event| event.what.is_crash())
        };
        let mut earlier = BTreeMap::new();
        let own = path.iter().filter(|one| {
            one.is_whole && matches!(one.action, Action::Logs | Action::Sends { is_reply: false, .. })
        });
        let repeats =
            own.filter_map(|second| Some((earlier.insert((second.action, &second.text), second)?, second)));
        let (first, second) = repeats
            .filter(|(first, second)| {
                !(is_during_check(first.step.at_us) && is_during_check(second.step.at_us))
            })
            .min_by_key(|(first, second)| (!has_crashed(first, second), first.action != Action::Logs))?;
        self.run.claim(second.step.at_us, Claim::Repeats { id: id.text.clone(), first_us: first.step.at_us });
        let quote = quote_around(&first.text, Some(&id.text));
        let action = match first.action {
            Action::Sends { to, .. } => format!("sent \"{quote}\" to {to}"),
            _ => format!("logged \"{quote}\""),
        };
        let (node, first_ms, second_ms) = (first.node, first.step.at_us / 1_000, second.step.at_us / 1_000);
        let crash = if has_crashed(first, second) { ", crashed" } else { "" };
        let other = if second.node == node { String::new() } else { format!(" {}", second.node) };
        let text =
            format!("{node} {action} at {first_ms} ms{crash}, and{other} did so again at {second_ms} ms");
        Some(Observation::new("", (second.node, second.step.at_us), text, Suspects::None))
    }

    /// Describes a power loss after which an id left a node's files for good, at once or during the recovery.
    fn loss(&self, id: &Id, path: &[Appearance<'_>]) -> Option<Observation> {
        path.iter().filter(|gone| gone.is_removal() && !self.run.outcome.fails_without_loss).find_map(
            |gone| {
                let Action::File { change, file } = gone.action else { return None };
                let stored = path.iter().rfind(|other| other.node == gone.node && !other.is_removal())?;
                let from_us = stored.step.at_us.max(gone.step.at_us.saturating_sub(RECOVERY_US));
                let losses = events_of(self.run.outcome, gone.node, from_us, gone.step.at_us)
                    .filter(|event| event.what.is_loss());
                let losses: Vec<_> = losses.take(LOSSES_MAX).collect();
                let (node, id, lost_us) = (gone.node, &id.text, losses.first()?.time_us);
                let text = match change {
                    FileChange::Lost => format!("{node} lost {id} from {file} in a power loss"),
                    _ => format!(
                        "{node} removed {id} from {file} {} a power loss",
                        after(lost_us, gone.step.at_us)
                    ),
                };
                let mut observation = Observation::new("", (node, lost_us), text, Suspects::LostData);
                if change == FileChange::Removed {
                    observation.cause.steps =
                        losses.into_iter().map(|event| Step::event(self.run, event)).collect();
                }
                Some(observation)
            },
        )
    }

    /// Describes the first two successful calls with the traced ids that ran at the same time.
    fn overlap(&self) -> Option<String> {
        let mut calls: Vec<_> =
            self.operations_with_ids().into_iter().map(|index| &self.run.operations[index]).collect();
        calls.extend(Some(self.check).filter(|check| !Id::of(self.run, check).is_empty()));
        calls.retain(|call| call.success.is_some());
        calls.sort_shared_by_key(|call| call.invoked_us);
        let pair = calls.windows(2).find(|pair| Some(pair[1].invoked_us) < pair[0].ended_us)?;
        let name = |call: &RecordedOperation| {
            format!("{} of client {}", self.run.outcome.lines[call.invocation].f, call.client)
        };
        Some(format!("the calls {} and {} overlapped", name(pair[0]), name(pair[1])))
    }

    fn steps(&self, paths: &[(&Id, Vec<Appearance<'_>>)], cause: &Cause) -> Vec<Step> {
        let mut steps = abridged(self.shown().map(invocation).collect(), CONTEXT_MAX, "calls");
        steps.extend(abridged(
            self.shown().filter_map(|one| self.completion(one)).collect(),
            CONTEXT_MAX,
            "results",
        ));
        steps.extend(
            (self.is_command || !Id::of(self.run, self.check).is_empty()).then(|| invocation(self.check)),
        );
        steps.extend(cause.steps.iter().cloned());
        for (id, path) in paths {
            let mut counts = BTreeMap::new();
            let shown = path.iter().filter(|Appearance { node, action, text, .. }| {
                let count = counts.entry((node, action, text.split([' ', '·']).next())).or_insert(0);
                *count += 1;
                *count <= REPEATS_MAX
            });
            steps.extend(abridged(
                shown.map(|one| one.step.clone()).collect(),
                STEPS_MAX,
                &format!("steps with {}", id.text),
            ));
        }
        // A service that keeps its state in memory loses it in its first crash, which is therefore always shown.
        let (mut crashed, mut others) = (BTreeSet::new(), Vec::new());
        for fault in self.run.faults(0, self.failed_us()) {
            let is_crash = matches!(fault.fault, Some(FaultSpec::Process(ProcessFaultSpec::Crash { .. })));
            let list = if is_crash && crashed.insert(&fault.targets) { &mut steps } else { &mut others };
            list.push(Step::fault(self.run, fault));
        }
        steps.extend(abridged(others, CONTEXT_MAX, "faults"));
        steps.retain(|step| step.at_us <= self.failed_us());
        let text = if self.is_command {
            format!("{} fails", self.check)
        } else if self.check.ending != Ending::Answered {
            format!(
                "{} gets no result in time, but its client program reports the failed assertion",
                self.check
            )
        } else {
            format!("the assertion fails in {}", self.check)
        };
        steps.extend(Step::ends(self.check, text));
        in_order(steps)
    }

    fn completion(&self, operation: &RecordedOperation) -> Option<Step> {
        let has_result = operation.success.is_some_and(|at| !self.run.outcome.lines[at].value.is_null());
        let outcome = match (operation.ending, operation.result.as_ref().filter(|_| has_result)) {
            (Ending::Answered, Some(result)) => format!("returns {result}"),
            (Ending::Answered, None) => "succeeds".into(),
            (Ending::Failed, _) => "fails".into(),
            (Ending::Unknown, _) => "ends with an unknown outcome".into(),
        };
        let function = &self.run.outcome.lines[operation.invocation].f;
        Step::ends(operation, format!("{function} of client {} {outcome}", operation.client))
    }
}

fn invocation(operation: &RecordedOperation) -> Step {
    Step::begins(operation).worded(format!("client {} calls {}", operation.client, operation.call))
}
