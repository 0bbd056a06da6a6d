//! The per-seed record that a soak stores as one line of `seeds.jsonl`.
//!
//! This record is all that is kept for a valid seed. It contains everything the summary needs, so a resumed or merged
//! soak computes its summary from the records alone. Its size is bounded.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use squall_checker::{Verdict, ViolationKind};
use squall_engine::facts::{CheckResults, CheckState};
use squall_engine::trial::{Recovery, RunResult};
use squall_pipeline::record::{FaultCounts, RunLine};
use squall_pipeline::shrink::Cause;

use super::assertions::SeedAssertions;
use super::crash_point_reach::CrashPointReach;
use super::failure_details::{Condition, FailureDetails};
use super::observations::SeedObservations;
use super::reached_events::ReachedEvents;

/// The number of violations after which a seed record keeps only the first of each kind, and the maximum number of all.
const VIOLATIONS_USUAL: usize = 3;
const VIOLATIONS_MAX: usize = 6;
/// The maximum number of operations per violation in a seed record.
const OPERATIONS_MAX: usize = 32;
/// The maximum number of notes in a seed record.
const NOTES_MAX: usize = 4;
/// The maximum number of checks in a seed record.
const CHECKS_MAX: usize = 1_200;
/// The maximum length of a message in a seed record, in characters.
const SENTENCE_MAX: usize = 500;
/// The maximum length of the difference between two runs, in characters.
const DIFFERENCE_MAX: usize = 8_000;

/// A seed record: the run summary, plus the statistics needed for the soak summary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeedRecord {
    /// The summary of the run, as `squall run --json` prints it.
    pub run: RunLine,
    /// The CPU time of the run, in microseconds.
    pub cpu_us: u64,
    /// The number of faults in the run by family.
    pub families: BTreeMap<String, FaultCounts>,
    /// Two recovery times, in microseconds since all faults ended: until the first operation succeeded, and until all
    /// required operations had succeeded.
    pub recovery_us: Option<(u64, u64)>,
    /// The recovery after each group of overlapping faults, including those during the chaos phase.
    pub healings: Vec<Recovery>,
    /// The protocol events that occurred, grouped by the fault family that was active at the time.
    pub reached: ReachedEvents,
    /// True if an injected fault was outside the mode's fault model.
    pub outside_model: bool,
    /// The reasons for an unknown or vacuous verdict, and the limits that were reached.
    pub notes: Vec<String>,
    /// The cause identified by the failure explanation, or `None` if there is no explanation.
    pub cause_name: Option<String>,
    /// The name that the failure had before counterfactual runs, if they have changed it.
    pub observed_name: Option<String>,
    /// The difference between two runs of the plan; absent if they were equal or the plan ran once.
    pub differs: Option<String>,
    /// The assertions that the run has met, and those that it has not.
    pub(crate) assertions: SeedAssertions,
    /// How each check has ended.
    pub(crate) checks: CheckResults,
    /// The details of the failure, if the run failed.
    pub details: Option<FailureDetails>,
    pub(crate) crash_points: CrashPointReach,
    pub(crate) observations: SeedObservations,
    /// The additional fields of a guided soak.
    pub guided: Option<GuidedFields>,
}

/// The fields that a guided soak adds to the record of a seed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuidedFields {
    /// The position of the seed in its shard.
    pub number: u64,
    /// True if the plan has extra faults.
    pub is_changed: bool,
    /// The hashes of the abstract states that the run has reached.
    pub states: Vec<u64>,
}

impl SeedRecord {
    /// Creates the seed record for a run, truncating long lists and strings.
    pub fn new(mut run: RunLine, outcome: &RunResult, cpu_us: u64) -> Self {
        let (mut kinds, mut count) = (BTreeSet::new(), 0);
        run.violations.retain(|violation| {
            count += 1;
            kinds.insert(violation.kind.clone()) || count <= VIOLATIONS_USUAL
        });
        run.violations.truncate(VIOLATIONS_MAX);
        for violation in &mut run.violations {
            violation.cycle = None;
            violation.operations.truncate(OPERATIONS_MAX);
            violation.message = sentence(&violation.message);
        }
        let suspicions: Vec<String> = outcome.findings.suspicions().map(ToString::to_string).collect();
        let notes = outcome.findings.notes().into_iter().filter(|note| !suspicions.contains(note));
        let notes = notes.take(NOTES_MAX).map(|note| sentence(&note));
        let mut checks = outcome.counted_checks();
        checks.0.truncate(CHECKS_MAX);
        for result in &mut checks.0 {
            if let CheckState::NotPerformed(omission) = &mut result.state {
                omission.reason = sentence(&omission.reason);
            }
        }
        Self {
            run,
            checks,
            cpu_us,
            families: families(outcome),
            recovery_us: outcome.recovery_us,
            healings: outcome.recoveries(),
            reached: ReachedEvents::from_result(outcome),
            outside_model: outcome.outside_model,
            notes: notes.collect(),
            cause_name: None,
            observed_name: None,
            differs: None,
            details: None,
            guided: None,
            crash_points: CrashPointReach::default(),
            observations: SeedObservations::new(&outcome.findings),
            assertions: SeedAssertions::new(outcome.findings.assertions()),
        }
    }

    /// Returns the name of the cause, or `None` if the run did not fail.
    pub fn cause(&self) -> Option<String> {
        let violation = Cause::from_line(&self.run).filter(|_| self.run.verdict == Verdict::Invalid)?;
        Some(self.cause_name.clone().unwrap_or_else(|| violation.name()))
    }

    /// Returns true if the failure's own run has settled its culprit: a file, or the message of an exit. Counterfactual
    /// runs may still blame a file for any other.
    pub fn has_final_culprit(&self) -> bool {
        match self.details.as_ref().and_then(|details| details.culprit.as_ref()) {
            Some(Condition::File(_)) => true,
            Some(Condition::Message(_)) => {
                self.cause().is_some_and(|name| name == ViolationKind::Exit.name())
            }
            Some(Condition::Needs(_)) | None => false,
        }
    }

    /// Returns true if the run gave up or failed before any operation succeeded and before any fault.
    pub fn has_never_started(&self) -> bool {
        self.run.verdict >= Verdict::Unknown && self.run.operations.ok == 0 && self.families.is_empty()
    }

    /// Records that two runs of the plan differed. `difference` describes how.
    pub fn note_difference(&mut self, difference: &str) {
        self.differs = Some(truncated(difference, DIFFERENCE_MAX));
    }

    /// Returns true if both records have the same seed, verdict and digest.
    pub fn is_same_run(&self, other: &Self) -> bool {
        let run = |line: &Self| (line.run.seed, line.run.verdict, line.run.digest.clone());
        run(self) == run(other)
    }
}

/// Truncates a string to [`SENTENCE_MAX`] characters.
fn sentence(text: &str) -> String {
    truncated(text, SENTENCE_MAX)
}

fn truncated(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

fn families(outcome: &RunResult) -> BTreeMap<String, FaultCounts> {
    let mut families: BTreeMap<String, FaultCounts> = BTreeMap::new();
    for fault in outcome.faults.iter().filter(|fault| fault.withheld.is_none()) {
        let counts = families.entry(fault.family.name().into()).or_default();
        counts.injected += 1;
        counts.effective += u64::from(fault.effective > 0);
    }
    families
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_experiments::experiment;

    #[test]
    fn a_line_is_bounded_and_is_read_back_as_it_was_written() {
        let experiment = experiment("--nodes 3 --clients 3 --duration 300ms --bug hash-order-apply");
        for seed in 0..6 {
            let mut outcome = experiment.execute(&experiment.spec(seed));
            outcome.findings.add_notes(vec!["é".repeat(10_000); 20]);
            let run = RunLine::from_result(experiment.settings(), seed, &outcome, 1, "squall run".into());
            let mut record = SeedRecord::new(run, &outcome, 7);
            record.note_difference(&"x".repeat(10_000));
            let text = serde_json::to_string(&record).expect("plain data");
            assert!(text.len() < 16_000, "{} bytes", text.len());
            assert!(text.starts_with(r#"{"schema":1,"verdict":"#), "{text}");
            let read: SeedRecord = serde_json::from_str(&text).expect("its own text");
            assert!(read == record && read.is_same_run(&record));
        }
    }
}
