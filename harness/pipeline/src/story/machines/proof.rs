//! Proves the cause of a failure of programs: runs its plan again with one suspect undone, until such a run passes.
//!
//! Any change moves the later events of a run, so a failure that needs luck may vanish for no reason. So the failure must survive an
//! unrelated change, unless the record itself connects it with a loss.

use squall_checker::Verdict;
use squall_engine::facts::Spared;
use squall_engine::trial::limits::DURATION_MS_MAX;
use squall_engine::trial::{RunResult, RunSpec, Undoing};

use super::losses::{self, LossSuspects};
use super::{Failure, faults, stalls};
use crate::story::record::RecordedRun;

/// The name of the file that has the passing plan.
pub const PROOF_FILE: &str = "proof.json";
/// The most single files and directories that are spared, each in a run of its own.
const CHANGES_MAX: usize = 4;

/// The number of further timings under which the loss must decide, if it came before the writes of the failure.
const TIMINGS: u64 = 2;

/// Returns a plan with one thing undone.
pub fn undone(plan: &RunSpec, undoing: &Undoing) -> RunSpec {
    let mut plan = RunSpec { minima: None, ..plan.clone() };
    plan.config.undone = Some(undoing.clone());
    // A shrunk plan ends right behind its last fault.
    if let Undoing::Moment { later_ms, .. } = undoing {
        plan.config.duration_ms = plan.config.duration_ms.saturating_add(*later_ms).min(DURATION_MS_MAX);
    }
    plan
}

/// Returns the undoing with which the plan of a recorded failure passes; `None` if none does. It calls `execute` up to sixteen times.
pub fn prove(
    plan: &RunSpec,
    outcome: &RunResult,
    execute: &dyn Fn(&RunSpec) -> RunResult,
) -> Option<Undoing> {
    let can_undo = plan.config.mode.nodes().has_programs && plan.config.undone.is_none();
    if !can_undo || !outcome.is_repeatable || outcome.verdict() != Verdict::Invalid {
        return None;
    }
    let run = RecordedRun::new(outcome, plan.config.clients.into());
    let failure = Failure::new(&run, outcome.first_violation()?);
    let verdict_of = |plan: &RunSpec| {
        let other = execute(plan);
        // A run in which far less succeeds has had less occasion to fail.
        let is_thin = other.operations.ok < outcome.operations.ok / 2;
        // A fault that comes too late for the run says nothing about its moment.
        let lacks_fault = matches!(plan.config.undone, Some(Undoing::Moment { id, .. })
            if !other.faults.iter().any(|fault| fault.id == id && fault.effective > 0));
        other.verdict().max(if is_thin || lacks_fault { Verdict::Vacuous } else { Verdict::Valid })
    };
    let verdict = |undoing: &Undoing| verdict_of(&undone(plan, undoing));
    // Sparing an early loss changes the whole run behind it, which may then pass by luck.
    let is_firm = |loss: &Undoing| match loss {
        Undoing::Loss { spared, from_ms } if losses::is_early(&failure, *from_ms) => {
            (1..=TIMINGS).all(|nth| {
                let other = RunSpec { key: plan.key.wrapping_add(nth), ..plan.clone() };
                let always = Undoing::Loss { spared: spared.clone(), from_ms: 0 };
                execute(&other).verdict() == Verdict::Invalid
                    && verdict_of(&undone(&other, &always)) == Verdict::Valid
            })
        }
        _ => true,
    };
    let of_loss =
        losses::suspects(&failure).and_then(|suspects| prove_loss(suspects, &verdict)).filter(is_firm);
    let of_stall = || {
        let (stall, _) = stalls::suspect(&failure)?;
        let Undoing::Stall { last_ms, .. } = stall else { return None };
        (verdict(&stall) == Verdict::Valid && needs_no_luck(last_ms, &verdict)).then_some(stall)
    };
    let of_fault = || {
        let mut suspects = faults::suspects(&failure).into_iter();
        let passing = suspects.find(|suspect| verdict(&suspect.undoing) == Verdict::Valid)?;
        needs_no_luck(passing.from_ms, &verdict).then_some(passing.undoing)
    };
    of_loss.or_else(of_stall).or_else(of_fault)
}

/// Returns true if the plan still fails with a change that only moves its events after a time: no thread stalls from then on.
fn needs_no_luck(after_ms: u64, verdict: &dyn Fn(&Undoing) -> Verdict) -> bool {
    verdict(&Undoing::Stall { server: 0, at_ms: after_ms + 1, last_ms: after_ms }) == Verdict::Invalid
}

/// Returns the smallest change whose loss is the cause.
fn prove_loss(suspects: LossSuspects, verdict: &dyn Fn(&Undoing) -> Verdict) -> Option<Undoing> {
    let LossSuspects { from_ms, changes, is_connected } = suspects;
    let passing =
        |spared| Some(Undoing::Loss { spared, from_ms }).filter(|loss| verdict(loss) == Verdict::Valid);
    let mut changes = changes.into_iter().take(CHANGES_MAX);
    let mut proof = passing(changes.next()?);
    if proof.is_none() {
        // If sparing everything does not help, no further change is worth a run.
        let everything = passing(Spared::Everything)?;
        proof = changes.find_map(passing).or(Some(everything));
    }
    proof.filter(|_| is_connected || needs_no_luck(from_ms, verdict))
}

/// Says what the passing run has undone, in one sentence.
pub(super) fn in_words(proof: &Undoing) -> String {
    let condition = match proof {
        Undoing::Loss { spared: Spared::File(file), .. } => format!("if {file} survives the power loss"),
        Undoing::Loss { spared: Spared::Directory(directory), .. } => {
            format!("if the names in {} survive the power loss", losses::directory_in_words(directory))
        }
        Undoing::Loss { spared: Spared::Everything, .. } => "if all files survive the power loss".into(),
        Undoing::Stall { .. } => "without that stall".into(),
        Undoing::Future { .. } => "without its later faults".into(),
        Undoing::Fault { .. } => "without that fault of the disk".into(),
        Undoing::Moment { later_ms, .. } => format!("if that crash comes {later_ms} ms later"),
    };
    format!("The same plan passes {condition}.")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what is proved if the plan passes with these changes spared, and with an unrelated change if it `needs_luck`.
    fn proved(passing: &[Spared], needs_luck: bool) -> Option<Spared> {
        let changes = ["a", "b"].map(|name| Spared::File(name.into())).into();
        let verdict = |undoing: &Undoing| {
            let passes = undoing.spared(0).map_or(needs_luck, |spared| passing.contains(spared));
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
