//! Explains a long counterexample by its end: the last legal steps, and the operation that cannot follow them.
//!
//! If every write builds on the one before it, as with versions, no reduction removes a write. The counterexample then has all
//! writes since the start, and only the last ones tell what went wrong. Certificates keep all of them.

use crate::check::Check;
use crate::hash::HashSet;
use crate::history::{History, OpId, Operation};
use crate::linearizable::Linearizable;
use crate::phrases::{asked_by, brief, by};
use crate::sort::sorted;
use crate::spec::Spec;
use crate::verdict::{Bounds, CheckOutcome, Violation};

/// The number of legal steps that an explanation shows.
const STEPS_SHOWN: usize = 4;

/// Returns the reason why an operation is not legal in a state, if the specification has one.
type Reason<'f, S> = &'f dyn Fn(&<S as Spec>::State, &<S as Spec>::Op) -> Option<String>;

/// Checks that a history is linearizable, and explains violations by their last steps.
pub(crate) fn check<S: Spec>(
    spec: &S,
    history: &History<S::Op, S::Ret>,
    bounds: &Bounds<'_>,
    objection: Reason<'_, S>,
) -> CheckOutcome {
    let mut outcome = Linearizable.check(spec, history, bounds);
    for violation in outcome.violations.iter_mut().filter(|violation| violation.kind == "not-linearizable") {
        // Without an order, several operations are those of a partition that is not explained.
        let is_explained = violation.steps.len() > 1 || violation.operations.len() == 1;
        let Some(stuck) = stuck(history, violation).filter(|_| is_explained) else { continue };
        if violation.longest_order.len() > STEPS_SHOWN {
            shorten(spec, history, violation, stuck);
        }
        let Operation { op, .. } = history.get(stuck);
        let mut state = spec.init_for(op);
        let is_replayed = violation.longest_order.iter().all(|step| {
            let operation = history.get(step.operation);
            spec.advance(&mut state, &operation.op, operation.ret())
        });
        if let Some(reason) = is_replayed.then(|| objection(&state, op)).flatten() {
            violation.message += &format!(": {}", brief(&reason));
        }
        violation.longest_order.drain(..violation.longest_order.len().saturating_sub(STEPS_SHOWN));
    }
    outcome
}

/// Returns the operation of a violation that returns first among those that its longest order lacks.
fn stuck<O, R>(history: &History<O, R>, violation: &Violation) -> Option<OpId> {
    let placed: HashSet<OpId> = violation.longest_order.iter().map(|step| step.operation).collect();
    let left = violation.operations.iter().filter(|id| !placed.contains(id));
    left.filter_map(|id| Some((history.get(*id).returned?, *id))).min().map(|(_, id)| id)
}

/// Replaces the argument of a violation by the end of its longest order.
fn shorten<S: Spec>(spec: &S, history: &History<S::Op, S::Ret>, violation: &mut Violation, stuck: OpId) {
    let (hidden, shown) = violation.longest_order.split_at(violation.longest_order.len() - STEPS_SHOWN);
    let words = |id: OpId| by(spec, history.get(id));
    let (begin, end) = (brief(&hidden[hidden.len() - 1].state), brief(&shown[STEPS_SHOWN - 1].state));
    violation.message = format!(
        "no order is possible: {} does not fit when the state is {end}, where the longest legal order ends",
        words(stuck)
    );
    violation.steps =
        vec![format!("after step {} of the longest legal order, the state is {begin}", hidden.len())];
    // The counterexample ends when the last operation returns, so it does not know the results of those in flight.
    let step = |id: OpId, state: &str| match history.get(id) {
        operation if operation.returned > history.get(stuck).returned => {
            format!("{}, still in flight: the state is {}", asked_by(spec, operation), brief(state))
        }
        _ => format!("{}: the state is {}", words(id), brief(state)),
    };
    violation.steps.extend(shown.iter().map(|shown| step(shown.operation, &shown.state)));
    violation.steps.push(format!("{} does not fit: the state is {end}", words(stuck)));
    violation.operations = sorted(shown.iter().map(|step| step.operation).chain([stuck]));
}
