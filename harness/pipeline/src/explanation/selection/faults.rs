//! Selects the faults among the steps, whatever their family.
//!
//! Shrinking has tried to remove each fault of a shrunk plan, so all of them are steps. In any other run, the faults
//! that touched a server or message of the [`Scope`] come first.

use std::collections::BTreeSet;

use squall_checker::{CheckKind, SharedSort};
use squall_engine::nemesis::FaultSpec;
use squall_engine::trial::FaultEpisode;

use super::{CONTEXT_MAX, Rank, Scope, Selection, resets};
use crate::claims::Claim;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::outage::Outage;
use crate::explanation::facts::{RecordedRun, STEP_US};
use crate::explanation::step::Step;

/// The number of faults that the short form keeps in any case. Shrinking that leaves more has run out of time.
const SHRUNK_FAULTS_MAX: usize = 16;
/// The same for a plan that was not shrunk, in which a fault may have touched the value without any harm.
const REQUIRED_FAULTS_MAX: usize = 4;

pub(super) fn add(selection: &mut Selection, failure: &Failure<'_>, scope: &Scope) {
    let (run, is_shrunk) = (failure.run, failure.run.outcome.is_shrunk);
    let mut faults: Vec<_> = run.faults(0, if is_shrunk { u64::MAX } else { decided_us(failure) }).collect();
    if is_shrunk && faults.len() <= SHRUNK_FAULTS_MAX {
        return selection.add(Rank::Required, faults.into_iter().map(|fault| Step::fault(run, fault)));
    }
    // If the cause is confirmed, a fault with no known effect would only mislead.
    faults.retain(|fault| is_shrunk || fault.effective > 0 || run.outcome.proof.is_none());
    faults.retain(|fault| is_shrunk || !resets::is_unrelated(selection, run, fault));
    let shown = shown_faults(selection, run);
    let (touching, others): (Vec<_>, Vec<_>) =
        faults.into_iter().partition(|fault| shown.contains(&fault.id) || touches(fault, scope));

    let count = touching.len() + others.len();
    let shown_max = if is_shrunk || count <= CONTEXT_MAX {
        count
    } else if touching.is_empty() {
        CONTEXT_MAX
    } else {
        touching.len().min(CONTEXT_MAX)
    };
    let rank_of_others = if count <= REQUIRED_FAULTS_MAX { Rank::Clue } else { Rank::Background };
    let touching = by_relevance(touching, scope).into_iter().enumerate();
    let mut ranked = touching
        .map(|(nth, fault)| (if nth < REQUIRED_FAULTS_MAX { Rank::Required } else { Rank::Context }, fault))
        .chain(by_relevance(others, scope).into_iter().map(|fault| (rank_of_others, fault)));
    for (rank, fault) in ranked.by_ref().take(shown_max) {
        selection.add(rank, [Step::fault(run, fault)]);
    }
    let mut omitted: Vec<_> = ranked.map(|(_, fault)| Step::fault(run, fault)).collect();
    omitted.retain(|step| !selection.steps().any(|known| step.repeats(known)));
    omitted.sort_shared_by_key(|step| step.sequence);
    selection.add(Rank::Context, Step::count_of(&omitted, "faults"));
}

/// Returns the time after which a fault cannot have contributed to the failure.
fn decided_us(failure: &Failure<'_>) -> u64 {
    let run = failure.run;
    if let Some((_, breach)) = run.breach().filter(|_| failure.violation.is_from(CheckKind::Monitor)) {
        breach.time
    } else if failure.is_hang() && Outage::find(run).is_some_and(|outage| outage.precedes_faults(run)) {
        0
    } else {
        failure.decided_us().saturating_add(STEP_US)
    }
}

/// Returns the ids of the faults that are steps already, or that have affected a message among the steps.
fn shown_faults(selection: &Selection, run: &RecordedRun<'_>) -> BTreeSet<u32> {
    let mut ids = BTreeSet::new();
    for step in selection.steps() {
        match &step.claim {
            Claim::Fault(fault) => _ = ids.insert(fault.id),
            Claim::Traced { event, .. } => ids.extend(&run.traffic.sending(event).unwrap_or(event).faults),
            _ => {}
        }
    }
    ids
}

/// Returns true if a fault had an effect, and was active on a server of the scope or on the whole network during it.
fn touches(fault: &FaultEpisode, scope: &Scope) -> bool {
    fault.effective > 0
        && fault.start_us <= scope.to_us.saturating_add(STEP_US)
        && fault.end_us.is_none_or(|end_us| end_us >= scope.from_us)
        && (fault.targets.is_empty() || fault.targets.iter().any(|target| scope.includes(target)))
}

/// Sorts faults by their distance from the damage, except that one of each kind and target precedes all repetitions.
/// Ten pauses of one server would otherwise displace the only crash of another.
fn by_relevance<'a>(mut faults: Vec<&'a FaultEpisode>, scope: &Scope) -> Vec<&'a FaultEpisode> {
    faults.sort_shared_by_key(|fault| fault.start_us.abs_diff(scope.focus_us));
    let mut seen = BTreeSet::new();
    let (firsts, repetitions): (Vec<_>, Vec<_>) = faults
        .into_iter()
        .partition(|fault| seen.insert((fault.fault.as_ref().map(FaultSpec::name), fault.targets.clone())));
    [firsts, repetitions].concat()
}
