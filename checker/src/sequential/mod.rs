//! Sequential consistency: the operations have a legal order that respects each process's program order, regardless of
//! real time (Lamport, "How to Make a Multiprocessor Computer That Correctly Executes Multiprocess Programs", 1979).
//!
//! ```text
//! process 1   write x 1   |---|
//! process 2   read x -> nil       |---|    not linearizable, but sequentially consistent: the read may come first
//! ```
//!
//! An indeterminate operation takes effect after its process's earlier completed operations, or not at all. Ordering
//! across keys matters, so the history is checked as a whole. The problem is NP-complete (Gibbons and Korach, "Testing
//! Shared Memories", 1997). A linearization is a valid order and monitors find one quickly; if there is none, the check
//! falls back to a bounded search.

mod search;
mod verify;

use std::fmt::Debug;
use std::sync::Arc;

use crate::certificate::{Certificate, Proof};
use crate::format::{FormatError, RecordedSpec, Recording};
use crate::history::{History, OpId, Partitions};
use crate::judged_history::{JudgedHistory, TypedHistory};
use crate::linearizable::find_linearization;
use crate::numbered::{NumberedOperations, StateTable};
use crate::phrases::{brief, by_process};
use crate::sort::SharedSort;
use crate::spec::Spec;
use crate::verdict::{
    Bounds, CheckKind, CheckOutcome, LegalStep, PartitionOutcome, StopSignal, Verdict, Violation,
    ViolationKind,
};

use search::{SequentialOrder, SequentialSearch};
use verify::UntypedHistory;

/// The name of this check in a [`CheckOutcome`].
const NAME: &str = CheckKind::Sequential.name();

/// The maximum number of operations listed in an explanation.
const LISTED_MAX: usize = 20;

/// Reads a history to be checked for sequential consistency. `spec_for` builds the specification from the whole
/// history.
///
/// # Errors
/// Returns an error for the first operation that the specification cannot read.
pub(crate) fn read<S: RecordedSpec + Debug + Send + 'static>(
    recording: &Recording<'_>,
    spec_for: impl FnOnce(&History<S::Op, S::Ret>) -> S,
) -> Result<Arc<dyn JudgedHistory>, FormatError> {
    let history = Arc::new(recording.typed::<S>()?);
    Ok(judged(spec_for(&history), history))
}

/// Wraps a history so that it is checked for sequential consistency.
pub(crate) fn judged<S: Spec + Debug + Send + 'static>(
    spec: S,
    history: Arc<History<S::Op, S::Ret>>,
) -> Arc<dyn JudgedHistory> {
    Arc::new(TypedHistory { spec, history, checker: check, verifier: verify::verify })
}

/// Decides whether a history is sequentially consistent.
pub(crate) fn check<S: Spec>(
    spec: &S,
    history: &History<S::Op, S::Ret>,
    bounds: &Bounds<'_>,
) -> CheckOutcome {
    let is_vacuous = history.operations().iter().all(|operation| operation.ret().is_none());
    let known = if is_vacuous { Some(Vec::new()) } else { find_linearization(spec, history, bounds) };
    let stop = StopSignal::new(bounds);
    // A multi-key linearization may misorder operations whose intervals share an endpoint.
    let known =
        known.filter(|order| verify::replay(UntypedHistory::new(spec, history), order, &stop).is_ok());
    let partitions = || history.partitions(|op| spec.partition(op));
    let operations: Vec<_> = history.operations().iter().collect();
    conclude(&mut StateTable::new(spec).number(&operations), &partitions, known, is_vacuous, bounds)
}

/// Returns the outcome of the check, searching for a legal order unless `known` already provides one.
fn conclude<'h>(
    operations: &mut dyn NumberedOperations,
    partitions: &dyn Fn() -> Partitions<'h>,
    known: Option<Vec<OpId>>,
    is_vacuous: bool,
    bounds: &Bounds<'_>,
) -> CheckOutcome {
    let found = match known {
        Some(order) => SequentialOrder::Found(order),
        None => SequentialSearch::new(operations, &partitions()).run(bounds, &StopSignal::new(bounds)),
    };
    let (verdict, reason, violations, proof) = match found {
        SequentialOrder::Found(order) if is_vacuous => {
            let reason = "no operation completed: nothing to check".to_owned();
            (Verdict::Vacuous, Some(reason), Vec::new(), Some(Proof::Order(order)))
        }
        SequentialOrder::Found(order) => (Verdict::Valid, None, Vec::new(), Some(Proof::Order(order))),
        SequentialOrder::Impossible { longest, next } => {
            bounds.progress.inspect(|progress| progress.violate());
            let violation = explain(operations, &partitions(), &longest, &next);
            (Verdict::Invalid, None, vec![violation], Some(Proof::Reductions(Vec::new())))
        }
        SequentialOrder::Undecided(limit) => {
            (Verdict::Unknown, Some(format!("the history is undecided: {limit}")), Vec::new(), None)
        }
    };
    let certificate =
        proof.filter(|_| bounds.certificates).map(|proof| Certificate { partition: String::new(), proof });
    let whole = PartitionOutcome {
        key: String::new(),
        operations: operations.count() as usize,
        verdict,
        certificate,
    };
    CheckOutcome { check: NAME.to_owned(), verdict, violations, reason, partitions: vec![whole] }
}

/// Explains a violation by showing the longest legal order found and the `next` operations that cannot extend it.
fn explain(
    operations: &mut dyn NumberedOperations,
    partitions: &Partitions<'_>,
    longest: &[OpId],
    next: &[OpId],
) -> Violation {
    let (mut partition_of, mut states) = (vec![0; operations.count() as usize], Vec::new());
    for ids in partitions.values() {
        ids.iter().for_each(|id| partition_of[id.index()] = states.len());
        states.push(operations.initial_state(ids[0].0));
    }
    let mut longest_order = Vec::with_capacity(longest.len());
    for id in longest {
        let state = &mut states[partition_of[id.index()]];
        *state = operations.step(*state, id.0).expect("the search found the order legal");
        longest_order.push(LegalStep { operation: *id, state: brief(&operations.describe_state(*state)) });
    }
    let by = |id: OpId| by_process(&operations.describe(id.0), operations.outline(id.0).process);
    let mut steps: Vec<String> = Vec::new();
    let hidden = longest.len().saturating_sub(LISTED_MAX);
    if hidden > 0 {
        steps.push(format!("the longest order begins with {hidden} operations that are not listed here"));
    }
    for step in &longest_order[hidden..] {
        steps.push(format!("{}: the state is {}", by(step.operation), step.state));
    }
    for id in next.iter().take(LISTED_MAX) {
        let state = brief(&operations.describe_state(states[partition_of[id.index()]]));
        steps.push(format!("{} is not legal: the state is {state}", by(*id)));
    }
    let count = (0..operations.count()).filter(|index| operations.outline(*index).ret().is_some()).count();
    let message = format!(
        "no order of the {count} completed operations that respects process order is possible; the \
         longest one has {} operations",
        longest.len()
    );
    let mut operations: Vec<OpId> = longest[hidden..].iter().chain(next).copied().collect();
    operations.sort_shared();
    // If several processes are stuck, some of them may only be waiting for the others.
    let wrong = if let [only] = next { Some(*only) } else { None };
    Violation {
        operations,
        steps,
        longest_order,
        ..Violation::new(NAME, ViolationKind::NotSequential.name(), message)
    }
    .with_wrong_operation(wrong)
}
