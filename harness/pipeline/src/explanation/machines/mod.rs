//! Explains a failure in external programs. It starts from what the trace shows, and adds an underlying cause, such as
//! a missing fsync or a stall, only if counterfactual runs ([`proof`]) have confirmed it.

mod contradictions;
mod crashes;
mod events;
mod faults;
mod liveness;
mod losses;
mod proof;
mod stalls;
mod witnesses;

use squall_checker::{CheckKind, SharedSort, Violation, ViolationKind};
use squall_engine::trial::Counterfactual;

use super::cause::{Cause, find_cause};
use super::cause_names::{BEFORE_SYNC, WITHOUT_SYNC};
use super::record::{RecordedOperation, RecordedRun};
use super::step::in_order;
use super::steps::find_steps;
use super::words::sentence_about;
use super::writes::{FailedAssertion, Observation, Suspects, WriteTrace};
use super::{MissedWrite, context, named_operations};

pub(super) use losses::names_file;
pub use proof::{PROOF_FILE, counterfactual_plan};
pub(crate) use proof::{passing_plan, suspected_names, test_causes};
#[cfg(feature = "soaks")]
pub(crate) use proof::{spared_path, suspected_files};

/// The sentence added to an explanation that has neither a confirmed cause nor an observed mistake.
pub const OPEN_CAUSE: &str = "The cause is unconfirmed: no counterfactual run identified one.";
/// The sentence added to an observed mistake that no counterfactual run has confirmed.
pub(super) const ONLY_OBSERVED: &str = "The cause is unconfirmed: this is only what the trace shows.";
/// The maximum number of data losses and fsyncs to show.
const SHOWN_MAX: usize = 3;

/// Returns true if the violation is a server exit. A test command's exit differs in that it references an operation.
pub(super) fn has_server_ended(violation: &Violation) -> bool {
    violation.is(ViolationKind::Exit) && violation.operations.is_empty()
}

/// A violation in a run of external programs, with the operations involved.
pub(super) struct Failure<'a> {
    run: &'a RecordedRun<'a>,
    violation: &'a Violation,
    named: Vec<&'a RecordedOperation>,
    /// The acknowledged writes among the violation's operations. `missed` is the write that a later operation failed to
    /// observe, if any.
    writes: Vec<&'a RecordedOperation>,
    missed: Option<&'a RecordedOperation>,
    /// The operation with the incorrect result.
    reader: Option<&'a RecordedOperation>,
    /// The path of the write that the violation is about, and what it shows.
    trace: Option<WriteTrace<'a>>,
    observation: Option<Observation>,
}

/// Something that may have caused a failure.
struct Suspect {
    /// The change that removes the suspect, and the cause to report if it is confirmed.
    counterfactual: Counterfactual,
    cause: Cause,
    /// The time at which the suspect occurred, in milliseconds.
    at_ms: u64,
}

impl<'a> Failure<'a> {
    pub(super) fn new(run: &'a RecordedRun<'a>, violation: &'a Violation) -> Self {
        let named: Vec<_> =
            named_operations(run, violation).into_iter().map(|id| &run.operations[id]).collect();
        let both = |MissedWrite { write, reader }| run.operations.get(write).zip(run.operations.get(reader));
        let (missed, reader) = MissedWrite::observed(run, violation).and_then(both).unzip();
        let writes = match missed {
            Some(write) => vec![write],
            None => named.iter().copied().filter(|one| events::is_acknowledged(one)).collect(),
        };
        let trace = WriteTrace::new(run, violation);
        let observation = trace
            .as_ref()
            .map(WriteTrace::observe)
            .or_else(|| Some(FailedAssertion::new(run, violation)?.observe()));
        Self {
            run,
            violation,
            writes,
            missed,
            reader: trace.as_ref().map(WriteTrace::reader).or(reader).or(named.last().copied()),
            named,
            trace,
            observation,
        }
    }

    fn is_exit(&self) -> bool {
        has_server_ended(self.violation)
    }

    /// Returns true if the violation was seen in the servers' logs or data, rather than by a client.
    fn is_internal(&self) -> bool {
        [CheckKind::LogRule, CheckKind::Settled, CheckKind::Suspicion]
            .into_iter()
            .any(|check| self.violation.is_from(check))
    }

    fn is_duplicate(&self) -> bool {
        self.violation.is_duplicate()
    }

    /// Returns the server that exited or sent the incorrect response.
    fn server(&self) -> Option<&'a str> {
        if self.is_exit() {
            return Some(&self.run.breach()?.1.node);
        }
        Some(&self.reader?.answer.as_ref()?.server)
    }

    /// Returns the time at which the failure became visible.
    fn at_us(&self) -> u64 {
        let exit_us = self.run.breach().filter(|_| self.is_exit()).map(|(_, exit)| exit.time);
        let logged_us = contradictions::quoted_lines(self).map(|[_, later]| later.time_us);
        exit_us.or(logged_us).or(self.reader.and_then(|reader| reader.ended_us)).unwrap_or(u64::MAX)
    }

    /// Returns a time after which the failure needs no further faults.
    fn decided_us(&self) -> u64 {
        self.trace.as_ref().and_then(WriteTrace::erased_us).unwrap_or_else(|| self.at_us())
    }

    /// Returns the suspects that are compatible with what the trace shows, in the order in which to test them.
    fn suspects(&self) -> Vec<Suspect> {
        let compatible = self.observation.as_ref().map_or(Suspects::All, |observation| observation.suspects);
        let mut all = if compatible == Suspects::None { Vec::new() } else { losses::suspects(self) };
        if compatible == Suspects::All {
            all.extend(stalls::suspect(self));
            all.extend(faults::suspects(self));
        }
        // A loss that is not linked to the write is the weakest suspect, because nearly every power loss has one.
        if self.trace.is_some() {
            all.sort_shared_by_key(|one| {
                matches!(one.counterfactual, Counterfactual::Loss { .. }) && one.cause.name.is_empty()
            });
        }
        all
    }

    /// Returns what the trace shows without following a write through the cluster.
    fn fact(&self) -> Option<Cause> {
        if self.violation.is(ViolationKind::Hang) {
            liveness::observation(self)
        } else if self.is_internal() {
            Some(contradictions::observation(self))
        } else if self.is_exit() {
            crashes::exit_after_fault(self)
        } else {
            losses::kept_in_memory(self)
        }
    }

    /// Returns the cause, with all its steps.
    pub(super) fn explain(&self) -> Cause {
        let outcome = self.run.outcome;
        let proved = outcome
            .proof
            .as_ref()
            .and_then(|proof| self.suspects().into_iter().find(|one| one.counterfactual == *proof));
        let confirmation =
            proved.as_ref().map(|one| proof::in_words(&one.counterfactual, outcome.comparison));
        let (proved, fact) = (proved.map(|one| one.cause), self.fact());
        let traced = self.observation.as_ref().filter(|_| fact.is_none());
        let with_steps =
            fact.clone().filter(|_| self.violation.is(ViolationKind::Hang) || self.is_internal());
        let mut cause = match traced.map(|one| one.cause.clone()).or(with_steps) {
            Some(observed) => self.explain_observation(observed, proved),
            None => self.explain_cause(proved.or(fact)),
        };
        let unconfirmed =
            if traced.is_none_or(|one| one.is_inconclusive) { OPEN_CAUSE } else { ONLY_OBSERVED };
        cause.certainty = confirmation.unwrap_or_else(|| unconfirmed.into());
        if outcome.fails_without_loss {
            cause.certainty += " The plan also fails if power losses discard nothing.";
        }
        witnesses::add_history_evidence(&mut cause, self);
        // Faults that hit a cluster that was already stuck say nothing about its hang.
        if !self.violation.is(ViolationKind::Hang) {
            for step in context::faults(self.run, &cause.steps, self.at_us()).into_iter().rev() {
                step.insert_into(&mut cause.steps);
            }
        }
        cause
    }

    /// Explains an observation that brings its own steps, and adds the confirmed cause behind it.
    fn explain_observation(&self, mut cause: Cause, proved: Option<Cause>) -> Cause {
        let nodes = &self.run.outcome.nodes;
        // How a crash came about does not matter if a write was simply not durable yet.
        let needs_context = |proved: &&Cause| ![BEFORE_SYNC, WITHOUT_SYNC].contains(&&*proved.name);
        let proved_us = proved.as_ref().filter(needs_context).map(|proved| proved.at_us);
        if let Some(proved) = proved {
            // A confirmed loss of the write says the same as its observation, in more detail.
            let is_same = !proved.name.is_empty()
                && self.observation.as_ref().is_some_and(|one| one.suspects == Suspects::LostWrite);
            cause.text = if is_same || cause.text.is_empty() {
                proved.text
            } else {
                [&cause.text, &proved.text].map(|text| sentence_about(nodes, text)).join(" ")
            };
            cause.party = proved.party;
            if !proved.name.is_empty() {
                cause.name = proved.name;
            }
            cause.steps.extend(proved.steps.into_iter().chain(proved.losses));
        }
        cause.steps = in_order(cause.steps);
        if let Some(at_us) = proved_us {
            crashes::add_facts(&mut cause, self, at_us);
        }
        cause
    }

    fn explain_cause(&self, cause: Option<Cause>) -> Cause {
        let missed = MissedWrite::observed(self.run, self.violation);
        let cause = cause.or_else(|| find_cause(self.run, self.violation, missed));
        let cause_us = cause.as_ref().map_or(u64::MAX, |cause| cause.at_us);
        let steps = find_steps(self.run, self.violation, missed, cause.as_ref());
        let mut cause = Cause { steps, ..cause.unwrap_or_default() };
        crashes::add_facts(&mut cause, self, cause_us);
        cause
    }
}
