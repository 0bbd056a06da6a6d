//! Abbreviates a long counterexample to its last legal steps and the operation that cannot follow them.
//!
//! When every write depends on the previous one, as with version numbers, no reduction can remove a write. The
//! counterexample then contains every write since the start, although only the last few show what went wrong.
//! Certificates still contain all of them.

use crate::check::Check;
use crate::hash::HashSet;
use crate::history::{History, OpId, Outline};
use crate::linearizable::Linearizable;
use crate::phrases::{asked_by, brief, by};
use crate::sort::sorted;
use crate::spec::Spec;
use crate::verdict::{Bounds, CheckOutcome, LegalStep, Violation, ViolationKind};

/// The number of legal steps that an explanation shows.
const STEPS_SHOWN: usize = 4;

/// A callback that explains why an operation is illegal in a state, or returns `None` if it cannot.
type Reason<'f, S> = &'f dyn Fn(&<S as Spec>::State, &<S as Spec>::Op) -> Option<String>;

/// Checks a history for linearizability, abbreviating each counterexample to its last steps.
pub(crate) fn check<S: Spec>(
    spec: &S,
    history: &History<S::Op, S::Ret>,
    bounds: &Bounds<'_>,
    rejection_reason: Reason<'_, S>,
) -> CheckOutcome {
    let mut outcome = Linearizable.check(spec, history, bounds);
    let rejection_reason = |order: &[LegalStep], stuck: OpId| {
        let op = &history.get(stuck).op;
        let mut state = spec.init_for(op);
        for step in order {
            let operation = history.get(step.operation);
            if !spec.advance(&mut state, &operation.op, operation.ret()) {
                return None;
            }
        }
        rejection_reason(&state, op)
    };
    let operations = DescribedHistory {
        outline: &|id| history.get(id).outline(),
        by: &|id| by(spec, history.get(id)),
        asked_by: &|id| asked_by(spec, history.get(id)),
        rejection_reason: &rejection_reason,
    };
    explain_by_last_steps(&operations, &mut outcome);
    outcome
}

/// A type-erased view of a history's operations.
struct DescribedHistory<'h> {
    outline: &'h dyn Fn(OpId) -> Outline,
    /// See [`by`].
    by: &'h dyn Fn(OpId) -> String,
    /// See [`asked_by`].
    asked_by: &'h dyn Fn(OpId) -> String,
    rejection_reason: RejectionReason<'h>,
}

/// Returns why an operation is illegal after the given steps, if the specification provides a reason.
type RejectionReason<'h> = &'h dyn Fn(&[LegalStep], OpId) -> Option<String>;

fn explain_by_last_steps(operations: &DescribedHistory<'_>, outcome: &mut CheckOutcome) {
    for violation in
        outcome.violations.iter_mut().filter(|violation| violation.is(ViolationKind::NotLinearizable))
    {
        // Several operations but no order means that the partition was reported without an explanation.
        let is_explained = violation.steps.len() > 1 || violation.operations.len() == 1;
        if !is_explained {
            continue;
        }
        let Some(stuck) = stuck(operations, violation) else { continue };
        if violation.longest_order.len() > STEPS_SHOWN {
            shorten(operations, violation, stuck);
        }
        if let Some(reason) = (operations.rejection_reason)(&violation.longest_order, stuck) {
            violation.message += &format!(": {}", brief(&reason));
        }
        violation.longest_order.drain(..violation.longest_order.len().saturating_sub(STEPS_SHOWN));
    }
}

/// Returns the earliest-returning operation in the violation that is missing from its longest legal order.
fn stuck(operations: &DescribedHistory<'_>, violation: &Violation) -> Option<OpId> {
    let placed: HashSet<OpId> = violation.longest_order.iter().map(|step| step.operation).collect();
    let left = violation.operations.iter().filter(|id| !placed.contains(id));
    left.filter_map(|id| Some(((operations.outline)(*id).returned?, *id))).min().map(|(_, id)| id)
}

/// Replaces a violation's explanation with the last steps of its longest legal order.
fn shorten(operations: &DescribedHistory<'_>, violation: &mut Violation, stuck: OpId) {
    let (hidden, shown) = violation.longest_order.split_at(violation.longest_order.len() - STEPS_SHOWN);
    let words = operations.by;
    let (begin, end) = (brief(&hidden[hidden.len() - 1].state), brief(&shown[STEPS_SHOWN - 1].state));
    violation.message = format!(
        "no order is possible: {} is not legal when the state is {end}, where the longest legal order ends",
        words(stuck)
    );
    violation.steps =
        vec![format!("after step {} of the longest legal order, the state is {begin}", hidden.len())];
    // The counterexample ends when the last operation returns, so it does not know the results of those in flight.
    let step = |id: OpId, state: &str| {
        if (operations.outline)(id).returned > (operations.outline)(stuck).returned {
            format!("{}, still in flight: the state is {}", (operations.asked_by)(id), brief(state))
        } else {
            format!("{}: the state is {}", words(id), brief(state))
        }
    };
    violation.steps.extend(shown.iter().map(|shown| step(shown.operation, &shown.state)));
    violation.steps.push(format!("{} is not legal: the state is {end}", words(stuck)));
    violation.operations = sorted(shown.iter().map(|step| step.operation).chain([stuck]));
    violation.set_wrong_operation(Some(stuck));
}
