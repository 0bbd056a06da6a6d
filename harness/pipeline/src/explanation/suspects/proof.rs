//! Tests the suspected causes of a failure in external programs, with one procedure for every kind of suspect.
//!
//! Any change shifts a run's later events, so a failure can vanish by chance. A suspect whose removal makes the plan
//! pass is therefore tested again in two groups of runs with new timing: with the suspect, and without it.

use std::cell::{Cell, LazyCell};

use squall_checker::Verdict;
use squall_engine::facts::Spared;
use squall_engine::nemesis::{Family, SYNC_AFTER_STALL};
use squall_engine::trial::limits::DURATION_MS_MAX;
use squall_engine::trial::{Comparison, Counterfactual, Retiming, RunPhase, RunResult, RunSpec};
use squall_workloads::Decide;

use super::losses::{self, Losses};
use super::{LossScope, Suspect, all_suspects};
use crate::explanation::facts::RecordedRun;
use crate::explanation::facts::failure::Failure;

/// The name of the file that stores the passing counterfactual plan.
pub const PROOF_FILE: &str = "proof.json";
/// A suspect is confirmed if this many control runs fail, of at most `RUNS_MAX`, and every run without it passes. An
/// innocent suspect achieves that with a probability below 0.3%, whatever share of all runs fails.
const FAILING_MIN: u8 = 5;
const RUNS_MAX: u8 = 7;
/// The fewest runs that confirm a suspect: one without it, and both groups.
pub const CONFIRMATION_RUNS: u32 = 1 + 2 * FAILING_MIN as u32;
/// The maximum number of suspects that are compared with a control group.
const COMPARISONS_MAX: usize = 2;
/// New timing also delays the rest of the faults, and each client, by up to this long. Otherwise a suspect could matter
/// only because it shifts a restart against the next request.
const DELAY_MS_MAX: u64 = 200;
/// How long the runs go on after the failure is decided. Later faults could only cause other failures.
const MARGIN_MS: u64 = 300;

/// Returns the counterfactual version of a plan, with one suspect removed.
pub fn counterfactual_plan(plan: &RunSpec, counterfactual: &Counterfactual) -> RunSpec {
    let mut plan = RunSpec { minima: None, ..plan.clone() };
    plan.config.counterfactual = Some(counterfactual.clone());
    // Make room for the delayed fault, because a shrunk plan ends right after its last fault.
    if let Counterfactual::Moment { later_ms, .. } = counterfactual {
        plan.config.duration_ms = plan.config.duration_ms.saturating_add(*later_ms).min(DURATION_MS_MAX);
    }
    plan
}

/// Like [`counterfactual_plan`], but a fault that a removed stall had triggered still occurs, at the same time.
/// Otherwise the run would pass merely because that fault is missing.
fn without_suspect(plan: &RunSpec, outcome: &RunResult, counterfactual: &Counterfactual) -> RunSpec {
    let mut plan = counterfactual_plan(plan, counterfactual);
    let Counterfactual::Stall { at_ms, last_ms, .. } = *counterfactual else { return plan };
    let triggered = outcome.faults.iter().filter(|episode| {
        episode.withheld.is_none()
            && (at_ms..=last_ms + 1).contains(&(episode.start_us / 1_000))
            && episode.trigger.as_ref().is_some_and(|trigger| trigger.name() == Some(SYNC_AFTER_STALL))
    });
    for episode in triggered {
        let planned = plan.faults.iter_mut().find(|planned| planned.id == episode.id);
        let Some((planned, resolved)) = planned.zip(episode.fault.clone()) else { continue };
        planned.at_ms = (episode.start_us / 1_000).saturating_sub(chaos_ms(outcome));
        (planned.on, planned.fault) = (None, resolved);
    }
    plan
}

/// Returns the passing plan that goes with a failure's confirmed cause.
pub fn passing_plan(plan: &RunSpec, outcome: &RunResult) -> Option<RunSpec> {
    let proof = outcome.proof.as_ref()?;
    with_failure(plan, outcome, |failure| {
        Some(without_suspect(&until_failure(plan, failure), outcome, proof))
    })
}

/// Returns the cause names that a failure's suspects would give it, or `None` if it has no suspect to test.
pub fn suspected_names(plan: &RunSpec, outcome: &RunResult) -> Option<std::collections::BTreeSet<String>> {
    with_failure(plan, outcome, |failure| {
        let suspects = Some(all_suspects(failure, LossScope::All)).filter(|all| !all.is_empty())?;
        Some(suspects.into_iter().map(|suspect| suspect.hypothesis.kind.name().into()).collect())
    })
}

/// Returns true if a failure has a suspect to test.
pub fn has_suspects(plan: &RunSpec, outcome: &RunResult, scope: LossScope) -> bool {
    with_failure(plan, outcome, |failure| all_suspects(failure, scope).pop()).is_some()
}

/// Returns the paths whose lost changes are a failure's confirmed cause, or else those that are suspected.
pub fn suspected_files(plan: &RunSpec, outcome: &RunResult) -> Vec<String> {
    let suspected = || {
        with_failure(plan, outcome, |failure| {
            let suspects = Losses::new(failure, &crate::explanation::rules::observe(failure)).suspects();
            Some(suspects.into_iter().map(|suspect| suspect.counterfactual).collect())
        })
    };
    let all: Vec<_> = match &outcome.proof {
        _ if outcome.fails_without_loss => Vec::new(),
        Some(proof) if proof.spared(u64::MAX) != Some(&Spared::Everything) => vec![proof.clone()],
        _ => suspected().unwrap_or_default(),
    };
    let path = |counterfactual: &Counterfactual| match counterfactual.spared(u64::MAX)? {
        Spared::File(path) | Spared::Directory(path) => Some(path.clone()),
        Spared::Everything => None,
    };
    all.iter().filter_map(path).collect()
}

/// Tests the suspects of a traced failure, and records in `outcome` the first one that is confirmed. `execute` returns
/// `None` once no further run is allowed.
pub fn test_causes(
    plan: &RunSpec,
    outcome: &mut RunResult,
    scope: LossScope,
    execute: &dyn Fn(&RunSpec) -> Option<RunResult>,
) {
    // This saves build time in tests that cannot run programs.
    if !cfg!(feature = "programs") {
        return;
    }
    let fails_without_loss = Cell::new(false);
    let confirmed = with_failure(plan, outcome, |failure| {
        let runs = Runs { plan: until_failure(plan, failure), failure, execute };
        let suspects = all_suspects(failure, scope);
        // If preserving all files does not help, there is no point in trying more than one of them.
        let everything = suspects
            .iter()
            .find(|suspect| suspect.counterfactual.spared(u64::MAX) == Some(&Spared::Everything));
        let does_everything_help = LazyCell::new(|| {
            let Some((all, result)) = everything.and_then(|all| Some((all, runs.without(all, &runs.plan)?)))
            else {
                return false;
            };
            fails_without_loss.set(runs.has_failed(&result));
            runs.has_passed(all, &result)
        });
        let promising = suspects.iter().filter(|suspect| match suspect.counterfactual.spared(u64::MAX) {
            Some(Spared::Everything) => *does_everything_help,
            Some(_) if !std::ptr::eq(*suspect, &suspects[0]) && !*does_everything_help => false,
            _ => runs.passes_without(suspect, &runs.plan),
        });
        promising.take(COMPARISONS_MAX).find_map(|suspect| {
            let comparison = compare(
                |nth| runs.fails_with(suspect, &runs.retimed(suspect, "control", nth)),
                |nth| runs.passes_without(suspect, &runs.retimed(suspect, "counterfactual", nth)),
            )?;
            Some((suspect.counterfactual.clone(), comparison))
        })
    });
    outcome.fails_without_loss = confirmed.is_none() && fails_without_loss.get();
    (outcome.proof, outcome.comparison) = confirmed.unzip();
}

/// Calls `act` if the run is a failure on which counterfactual runs are possible.
fn with_failure<T>(
    plan: &RunSpec,
    outcome: &RunResult,
    act: impl FnOnce(&Failure<'_>) -> Option<T>,
) -> Option<T> {
    let can_undo = plan.config.system().has_programs && plan.config.counterfactual.is_none();
    if !can_undo || !outcome.is_repeatable || outcome.verdict() != Verdict::Invalid {
        return None;
    }
    let run = RecordedRun::new(outcome, &plan.config);
    act(&Failure::new(&run, outcome.first_violation()?))
}

/// Runs both groups, and stops as soon as the result is certain. Most innocent suspects fail through their control
/// group, so the other group advances only when a control run fails.
fn compare(fails_with: impl Fn(u8) -> bool, passes_without: impl Fn(u8) -> bool) -> Option<Comparison> {
    let (mut runs, mut failing) = (0, 0);
    while failing < FAILING_MIN {
        runs += 1;
        if fails_with(runs) {
            failing += 1;
            passes_without(failing).then_some(())?;
        } else if runs - failing > RUNS_MAX - FAILING_MIN {
            return None;
        }
    }
    (failing + 1..=runs).all(passes_without).then_some(Comparison { runs, failing })
}

/// Returns the start of the chaos phase, to which the times of a plan are relative.
fn chaos_ms(outcome: &RunResult) -> u64 {
    outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos).map_or(0, |(_, at_us)| at_us / 1_000)
}

/// Returns a plan whose chaos phase ends soon after the failure.
fn until_failure(plan: &RunSpec, failure: &Failure<'_>) -> RunSpec {
    let mut plan = RunSpec { minima: None, ..plan.clone() };
    let failed_ms = (failure.decided_us() / 1_000).saturating_sub(chaos_ms(failure.run.outcome));
    plan.config.duration_ms = plan.config.duration_ms.min(failed_ms + MARGIN_MS);
    plan
}

/// The runs that test the suspects of one failure.
struct Runs<'a> {
    plan: RunSpec,
    failure: &'a Failure<'a>,
    execute: &'a dyn Fn(&RunSpec) -> Option<RunResult>,
}

impl Runs<'_> {
    /// Returns a plan that is the same until the suspect has occurred, and has new timing from then on.
    fn retimed(&self, suspect: &Suspect, group: &'static str, nth: u8) -> RunSpec {
        let (mut plan, outcome) = (self.plan.clone(), self.failure.run.outcome);
        let mut draw = Decide::new(plan.key).at(group, &[suspect.at_ms, nth.into()]);
        let (start_ms, delay_ms) = (chaos_ms(outcome), draw.range(2..=DELAY_MS_MAX));
        // A suspect outside the chaos phase gets its new timing at the nearer end of that phase.
        let from_ms = (suspect.at_ms + 1).clamp(start_ms, start_ms + plan.config.duration_ms + 1);
        plan.config.retiming = Some(Retiming { from_ms, key: draw.u64() });
        plan.config.duration_ms = (plan.config.duration_ms + delay_ms).min(DURATION_MS_MAX);
        for planned in &mut plan.faults {
            let episode = outcome.faults.iter().find(|episode| episode.id == planned.id);
            let has_ended =
                episode.and_then(|episode| episode.end_us).is_some_and(|end_us| end_us <= from_ms * 1_000);
            if start_ms + planned.at_ms > from_ms {
                planned.at_ms += delay_ms;
            } else if !has_ended && planned.fault.family() != Family::Disk {
                // A disk fault keeps its length, which determines when it cuts the power.
                planned.for_ms += delay_ms;
            }
        }
        for (client, script) in (0..).zip(&mut plan.script) {
            let operations = self.failure.run.operations.iter();
            let issued = operations.filter(|one| {
                one.client == client && (start_ms..=from_ms).contains(&(one.invoked_us / 1_000))
            });
            // The pause before the very next step may already have begun.
            if let Some(step) = script.steps.get_mut(issued.count() + 1) {
                step.pause_ms += u32::try_from(draw.below(DELAY_MS_MAX)).expect("a short delay");
            }
        }
        plan
    }

    /// Performs a control run. Returns true if it fails like the original.
    fn fails_with(&self, suspect: &Suspect, plan: &RunSpec) -> bool {
        let mut plan = plan.clone();
        // Both groups omit the later stalls, so that they differ only in the suspect.
        if let Counterfactual::Stall { server, last_ms, .. } = suspect.counterfactual {
            plan.config.counterfactual = Some(Counterfactual::Stall { server, at_ms: last_ms + 1, last_ms });
        }
        (self.execute)(&plan).is_some_and(|result| self.has_failed(&result))
    }

    /// Returns true if a run fails any check that has found the original's anomaly. Several can, and timing decides which
    /// do: a lost append always breaks linearizability, but is not always reported as a violation of `exactly-once`.
    fn has_failed(&self, result: &RunResult) -> bool {
        let original = self.failure.run.outcome.findings.violations();
        let mut alike = original.filter(|one| one.kind == self.failure.violation.kind);
        result.verdict() == Verdict::Invalid
            && alike.any(|own| result.findings.violations().any(|one| one.check == own.check))
    }

    fn passes_without(&self, suspect: &Suspect, plan: &RunSpec) -> bool {
        self.without(suspect, plan).is_some_and(|result| self.has_passed(suspect, &result))
    }

    fn without(&self, suspect: &Suspect, plan: &RunSpec) -> Option<RunResult> {
        (self.execute)(&without_suspect(plan, self.failure.run.outcome, &suspect.counterfactual))
    }

    fn has_passed(&self, suspect: &Suspect, result: &RunResult) -> bool {
        // A run with far fewer successful operations had fewer chances to fail.
        let successes = self.failure.run.operations.iter().filter(|one| one.success.is_some());
        let needed = successes.filter(|one| one.invoked_us <= self.failure.decided_us()).count() as u64 / 2;
        // If the delayed fault never took effect, the run says nothing about its timing.
        let lacks_fault = matches!(suspect.counterfactual, Counterfactual::Moment { id, .. }
            if !result.faults.iter().any(|fault| fault.id == id && fault.effective > 0));
        result.verdict() == Verdict::Valid && result.operations.ok >= needed && !lacks_fault
    }
}

/// Describes the passing counterfactual run, with the counts of both groups.
pub(super) fn in_words(
    run: &RecordedRun<'_>,
    proof: &Counterfactual,
    comparison: Option<Comparison>,
) -> String {
    let condition = match proof {
        Counterfactual::Loss { spared, from_ms } => {
            let subject = match spared {
                Spared::File(file) => format!("{file} survives"),
                Spared::Directory(directory) => {
                    format!("the entries in {} survive", losses::directory_in_words(directory))
                }
                Spared::Everything => "all files survive".into(),
            };
            format!("if {subject} {}", losses::power_losses_in_words(run, *from_ms))
        }
        Counterfactual::Stall { .. } => "without that stall".into(),
        Counterfactual::Future { .. } => "without its later faults".into(),
        Counterfactual::Fault { .. } => "without that disk fault".into(),
        Counterfactual::Moment { later_ms, .. } => format!("if that crash comes {later_ms} ms later"),
    };
    let counts = comparison.map(|Comparison { runs, failing }| {
        format!(
            " With new timing, 0 of {runs} runs fail with that change, and {failing} of {runs} without it."
        )
    });
    format!("The same plan passes {condition}.{}", counts.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspect_needs_a_failing_control_group_and_no_failure_without_it() {
        assert_eq!(compare(|_| true, |_| true), Some(Comparison { runs: 5, failing: 5 }));
        assert_eq!(compare(|nth| nth > 2, |_| true), Some(Comparison { runs: 7, failing: 5 }));
        assert_eq!(compare(|nth| nth > 3, |_| true), None);
        assert_eq!(compare(|_| true, |nth| nth != 5), None);
    }

    /// Sums over every outcome of the runs. The first run without the suspect must pass as well.
    #[test]
    fn an_innocent_suspect_is_rarely_confirmed_at_any_failure_rate() {
        let runs = 2 * u32::from(RUNS_MAX);
        let fails = |outcomes: u32, nth: u8| outcomes >> (nth - 1) & 1 == 1;
        let confirming = (0..1 << runs)
            .filter(|all| compare(|nth| fails(*all, nth), |nth| !fails(*all, RUNS_MAX + nth)).is_some());
        let failures: Vec<f64> = confirming.map(|all: u32| all.count_ones().into()).collect();
        for rate in (1..100).map(|percent| f64::from(percent) / 100.0) {
            let chance =
                |failing: &f64| rate.powf(*failing) * (1.0 - rate).powf(f64::from(runs + 1) - failing);
            assert!(failures.iter().map(chance).sum::<f64>() < 0.003, "{rate}");
        }
    }
}
