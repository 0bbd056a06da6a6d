//! Confirms the cause of a failure in external programs with counterfactual runs: reruns the plan with one suspect
//! removed at a time until a run passes.
//!
//! Any change shifts a run's later events, so a timing-dependent failure may vanish by accident. The failure must
//! therefore persist in a control run with an unrelated change, unless the trace directly links it to lost data.

use squall_checker::Verdict;
use squall_engine::facts::Spared;
use squall_engine::trial::limits::DURATION_MS_MAX;
use squall_engine::trial::{Counterfactual, RunResult, RunSpec};

use super::losses::{self, LossSuspects};
use super::{Failure, faults, stalls};
use crate::explanation::record::RecordedRun;

/// The name of the file that stores the passing counterfactual plan.
pub const PROOF_FILE: &str = "proof.json";
/// The maximum number of individual files and directories to try preserving, one per run.
const CHANGES_MAX: usize = 4;

/// The number of additional random timings under which a loss must be confirmed if it preceded the missed writes.
const TIMINGS: u64 = 2;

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

/// Returns the counterfactual under which a failing plan passes, or `None` if there is none. Calls `execute` up to
/// sixteen times.
pub fn prove(
    plan: &RunSpec,
    outcome: &RunResult,
    execute: &dyn Fn(&RunSpec) -> RunResult,
) -> Option<Counterfactual> {
    let can_undo = plan.config.mode.nodes().has_programs && plan.config.counterfactual.is_none();
    if !can_undo || !outcome.is_repeatable || outcome.verdict() != Verdict::Invalid {
        return None;
    }
    let run = RecordedRun::new(outcome, plan.config.clients.into());
    let failure = Failure::new(&run, outcome.first_violation()?);
    let verdict_of = |plan: &RunSpec| {
        let other = execute(plan);
        // A run with far fewer successful operations had fewer chances to fail.
        let is_thin = other.operations.ok < outcome.operations.ok / 2;
        // If the delayed fault never took effect, the run says nothing about its timing.
        let lacks_fault = matches!(plan.config.counterfactual, Some(Counterfactual::Moment { id, .. })
            if !other.faults.iter().any(|fault| fault.id == id && fault.effective > 0));
        other.verdict().max(if is_thin || lacks_fault { Verdict::Vacuous } else { Verdict::Valid })
    };
    let verdict = |counterfactual: &Counterfactual| verdict_of(&counterfactual_plan(plan, counterfactual));
    // Preventing an early loss changes the entire rest of the run, which may then pass by chance.
    let is_firm = |loss: &Counterfactual| match loss {
        Counterfactual::Loss { spared, from_ms } if losses::is_early(&failure, *from_ms) => (1..=TIMINGS)
            .all(|nth| {
                let other = RunSpec { key: plan.key.wrapping_add(nth), ..plan.clone() };
                let always = Counterfactual::Loss { spared: spared.clone(), from_ms: 0 };
                execute(&other).verdict() == Verdict::Invalid
                    && verdict_of(&counterfactual_plan(&other, &always)) == Verdict::Valid
            }),
        _ => true,
    };
    let of_loss =
        losses::suspects(&failure).and_then(|suspects| prove_loss(suspects, &verdict)).filter(is_firm);
    let of_stall = || {
        let (stall, _) = stalls::suspect(&failure)?;
        let Counterfactual::Stall { last_ms, .. } = stall else { return None };
        (verdict(&stall) == Verdict::Valid && needs_no_luck(last_ms, &verdict)).then_some(stall)
    };
    let of_fault = || {
        let mut suspects = faults::suspects(&failure).into_iter();
        let passing = suspects.find(|suspect| verdict(&suspect.counterfactual) == Verdict::Valid)?;
        needs_no_luck(passing.from_ms, &verdict).then_some(passing.counterfactual)
    };
    of_loss.or_else(of_stall).or_else(of_fault)
}

/// Performs the control run, which only perturbs timing by disabling thread stalls after `after_ms`. Returns true if
/// the plan still fails.
fn needs_no_luck(after_ms: u64, verdict: &dyn Fn(&Counterfactual) -> Verdict) -> bool {
    verdict(&Counterfactual::Stall { server: 0, at_ms: after_ms + 1, last_ms: after_ms }) == Verdict::Invalid
}

/// Finds the smallest lost change whose preservation makes the plan pass.
fn prove_loss(
    suspects: LossSuspects,
    verdict: &dyn Fn(&Counterfactual) -> Verdict,
) -> Option<Counterfactual> {
    let LossSuspects { from_ms, changes, is_connected } = suspects;
    let passing = |spared| {
        Some(Counterfactual::Loss { spared, from_ms }).filter(|loss| verdict(loss) == Verdict::Valid)
    };
    let mut changes = changes.into_iter().take(CHANGES_MAX);
    let mut proof = passing(changes.next()?);
    if proof.is_none() {
        // If preserving everything does not help, there is no point in trying the other changes.
        let everything = passing(Spared::Everything)?;
        proof = changes.find_map(passing).or(Some(everything));
    }
    proof.filter(|_| is_connected || needs_no_luck(from_ms, verdict))
}

/// Describes the passing counterfactual run in one sentence.
pub(super) fn in_words(proof: &Counterfactual) -> String {
    let condition = match proof {
        Counterfactual::Loss { spared: Spared::File(file), .. } => {
            format!("if {file} survives the power loss")
        }
        Counterfactual::Loss { spared: Spared::Directory(directory), .. } => {
            format!("if the entries in {} survive the power loss", losses::directory_in_words(directory))
        }
        Counterfactual::Loss { spared: Spared::Everything, .. } => {
            "if all files survive the power loss".into()
        }
        Counterfactual::Stall { .. } => "without that stall".into(),
        Counterfactual::Future { .. } => "without its later faults".into(),
        Counterfactual::Fault { .. } => "without that disk fault".into(),
        Counterfactual::Moment { later_ms, .. } => format!("if that crash comes {later_ms} ms later"),
    };
    format!("The same plan passes {condition}.")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the confirmed loss, given that the plan passes when any change in `passing` is preserved. If
    /// `needs_luck` is set, the control run passes too.
    fn proved(passing: &[Spared], needs_luck: bool) -> Option<Spared> {
        let changes = ["a", "b"].map(|name| Spared::File(name.into())).into();
        let verdict = |counterfactual: &Counterfactual| {
            let passes = counterfactual.spared(0).map_or(needs_luck, |spared| passing.contains(spared));
            if passes { Verdict::Valid } else { Verdict::Invalid }
        };
        prove_loss(LossSuspects { from_ms: 0, changes, is_connected: false }, &verdict)?.spared(0).cloned()
    }

    #[test]
    fn the_smallest_passing_change_is_the_proof_unless_any_change_passes() {
        let passing = [Spared::File("b".into()), Spared::Everything];
        assert_eq!(proved(&passing, false), Some(Spared::File("b".into())));
        assert_eq!(proved(&passing[1..], false), Some(Spared::Everything));
        assert_eq!(proved(&[], false), None);
        assert_eq!(proved(&passing, true), None);
    }
}
