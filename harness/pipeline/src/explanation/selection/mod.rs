//! Selects the steps of an explanation, by one rule for every kind of system, fault and failure.
//!
//! 1. Every fault of a shrunk plan, or else those that touched the disputed value or call ([`faults`]).
//! 2. The counterexample, with every arrival of a repeated request ([`counterexample`]).
//! 3. The message behind each decisive answer or log line, and the path of the disputed value ([`paths`]).
//!    Also the messages that resets have destroyed ([`resets`]).
//! 4. The changes of leader, the effects of disk faults, and the new log lines in that period ([`context`]).
//! 5. The crash behind each restart or loss, and the error behind each disk fault ([`crashes`]).

mod context;
mod counterexample;
mod crashes;
pub(crate) mod faults;
mod paths;
mod resets;

use std::collections::BTreeSet;

use squall_checker::{CheckKind, SharedSort};
use squall_engine::facts::TraceKind;
use squall_engine::trial::RunResult;

use super::facts::failure::Failure;
use super::facts::outage::Outage;
use super::facts::write_trace::WriteTrace;
use super::facts::{RecordedRun, STEP_US, is_boot};
use super::hypothesis::Hypothesis;
use super::step::Step;
use crate::claims::Claim;

#[cfg(feature = "programs")]
pub(crate) use context::shown_ms;

/// The maximum number of faults, role changes, restarts or calls to list.
const CONTEXT_MAX: usize = 8;

/// The importance of a step, the most important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// A part of the counterexample, or a fault that it needs. The short form never drops it.
    Required,
    /// An event that the hypothesis mentions.
    Evidence,
    /// An event that may have prompted the mistake.
    Clue,
    /// The response to another operation, which a sentence already summarizes.
    Witness,
    /// An event on the way to the failure.
    Path,
    Context,
    Background,
}

impl Rank {
    /// Returns true if a sentence may rest on a step of this rank.
    pub(super) fn supports_sentences(self) -> bool {
        self <= Self::Witness
    }
}

/// The steps that have been selected so far. Each event occurs once, with its highest rank.
#[derive(Default)]
struct Selection(Vec<(Rank, Step)>);

impl Selection {
    fn add(&mut self, rank: Rank, steps: impl IntoIterator<Item = Step>) {
        for step in steps {
            match self.0.iter_mut().find(|(_, known)| step.repeats(known)) {
                Some((own, _)) => *own = rank.min(*own),
                None => self.0.push((rank, step)),
            }
        }
    }

    /// Removes a server's report of an answer if the answer itself is a step.
    fn remove_announced_answers(&mut self) {
        let answer = |step: &Step| match &step.claim {
            Claim::Answers { node, .. } => Some((node.clone(), step.at_us)),
            _ => None,
        };
        let answers: BTreeSet<_> = self.steps().filter_map(answer).collect();
        self.0.retain(|(_, step)| match &step.claim {
            Claim::Traced { event, .. } => {
                event.kind != TraceKind::ReplySent || !answers.contains(&(event.node.clone(), event.time))
            }
            _ => true,
        });
    }

    /// Removes a restart if the replica's own report of it is a step.
    fn remove_reported_restarts(&mut self, run: &RecordedRun<'_>) {
        let restart = |step: &Step| match &step.claim {
            Claim::Traced { event, .. } if event.kind == TraceKind::Booted => {
                Some((event.node.clone(), event.time))
            }
            _ => None,
        };
        let reported: BTreeSet<_> = self.steps().filter_map(restart).collect();
        self.0.retain(|(_, step)| match &step.claim {
            Claim::Server(event) => {
                !is_boot(event) || !reported.contains(&(run.server_of(event).into(), event.time_us))
            }
            _ => true,
        });
    }

    fn steps(&self) -> impl Iterator<Item = &Step> {
        self.0.iter().map(|(_, step)| step)
    }
}

/// When and where the disputed value or call was at stake.
struct Scope {
    from_us: u64,
    to_us: u64,
    /// The time of the damage or, if that is unknown, the last time at which all was well.
    focus_us: u64,
    /// The servers that held the value or call. It is empty if any server may have.
    servers: BTreeSet<String>,
}

impl Scope {
    /// Derives the scope from the `selection` of the counterexample, the evidence and the path.
    fn new(failure: &Failure<'_>, hypothesis: &Hypothesis, selection: &Selection) -> Self {
        let (run, at_us) = (failure.run, hypothesis.at_us);
        let anywhere = Self { from_us: 0, to_us: at_us, focus_us: at_us, servers: BTreeSet::new() };
        if let Some(write) = &failure.write {
            return Self::of_write(write, hypothesis);
        }
        if failure.has_exited() {
            return anywhere;
        }
        if failure.is_hang() && run.has_programs {
            let from_us = Outage::find(run).map_or(0, |outage| outage.from_us);
            return Self { from_us, to_us: u64::MAX, focus_us: from_us, ..anywhere };
        }
        let from_us = selection.steps().map(|step| step.at_us).min().unwrap_or(0);
        if let Some(assertion) = &failure.assertion {
            let (check, to_us) = (assertion.check, assertion.failed_us());
            // A call can depend on any service that was busy during it.
            let busy = run.traffic.between_servers(check.invoked_us, to_us).map(|entry| entry.node.as_str());
            let held = selection.steps().flat_map(|step| step.servers(run));
            let servers = held.chain(busy).chain(check.asked.iter().map(String::as_str)).map(Into::into);
            return Self { from_us, to_us, servers: servers.collect(), ..anywhere };
        }
        // Any server may have misled the one that shows the failure, such as a voter.
        let is_traced = failure.difference.as_ref().is_some_and(|difference| difference.value.is_some());
        Self { from_us, focus_us: if is_traced { from_us } else { at_us }, ..anywhere }
    }

    fn of_write(write: &WriteTrace<'_>, Hypothesis { party, at_us, .. }: &Hypothesis) -> Self {
        let (acknowledged_us, read_us) = (write.outcome.response.time, write.read.response.time);
        let damaged_us = acknowledged_us.max(*at_us);
        // The period begins with the write, or with the election that replaced one of the two servers.
        let replacements =
            [&write.outcome, &write.read].map(|exchange| write.replacement(exchange, acknowledged_us));
        let replaced = replacements.iter().flatten().map(|[_, next]| next.at_us);
        // The next election or the loss of the last copy makes the damage permanent.
        let end_us = write.run.elections(damaged_us, read_us).next().map_or(read_us, |next| next.at_us);
        let to_us =
            write.erased_us().map_or(end_us, |erased_us| end_us.min(erased_us.max(damaged_us) + STEP_US));
        let others = [write.outcome.node, write.read.node, party];
        Self {
            from_us: replaced.fold(write.disputed.write.invoked_us, u64::min),
            to_us,
            focus_us: *at_us,
            servers: write.path.holders(to_us).into_iter().chain(others).map(Into::into).collect(),
        }
    }

    fn includes(&self, server: &str) -> bool {
        self.servers.is_empty() || self.servers.contains(server)
    }
}

/// Returns the steps in sequence. `witnesses` is the evidence of the sentences about other operations. The log lines of
/// a similar `passing` run are not new.
pub(super) fn select(
    failure: &Failure<'_>,
    hypothesis: &Hypothesis,
    witnesses: Vec<Step>,
    passing: Option<&RunResult>,
) -> Vec<(Rank, Step)> {
    let mut selection = Selection::default();
    selection.add(Rank::Required, counterexample::results(failure));
    selection.add(Rank::Evidence, hypothesis.sentences.iter().flat_map(|one| one.evidence.clone()));
    selection.add(Rank::Witness, witnesses);
    selection.add(Rank::Path, hypothesis.details.clone());
    paths::add(&mut selection, failure, hypothesis);
    counterexample::add_arrivals(&mut selection, failure);

    let scope = Scope::new(failure, hypothesis, &selection);
    counterexample::add_last_messages(&mut selection, failure, hypothesis);
    resets::add(&mut selection, failure, &scope);
    faults::add(&mut selection, failure, &scope);
    context::add_new_lines(&mut selection, failure, hypothesis, &scope, passing);
    context::add_last_lines(&mut selection, failure, hypothesis);
    // The rule for a scenario lists the last losses and role changes itself, and that for a stuck cluster the latter.
    if !failure.violation.is_from(CheckKind::Scenario) {
        if !(failure.run.has_programs && failure.is_hang()) {
            context::add_leaders(&mut selection, failure, hypothesis, &scope);
        }
        // The other losses are only guesses, and are left out if a line names one.
        context::add_logged_losses(&mut selection, failure);
        context::add_losses(&mut selection, failure, hypothesis, &scope);
    }
    context::add_damage_to_file(&mut selection, failure, hypothesis);
    context::add_disk_errors(&mut selection, failure, &scope);
    context::add_waits(&mut selection, failure, hypothesis, &scope);
    selection.add(Rank::Context, context::point_of_no_return(&failure.run.outcome.futures));
    crashes::add(&mut selection, failure.run);
    selection.remove_announced_answers();
    selection.remove_reported_restarts(failure.run);
    selection.0.sort_shared_by_key(|(_, step)| step.sequence);
    selection.0
}
