//! Verifies sequential consistency proofs by replaying an order, or by trying all orders of a few operations. Shares no
//! code with the search.

use crate::certificate::Proof;
use crate::hash::{HashMap, HashSet};
use crate::history::{Completion, History, OpId, Outline, Partitions, ProcessId, op_id};
use crate::spec::Spec;
use crate::verdict::{Bounds, CheckOutcome, StopSignal, Verdict};
use crate::verify::{NotProven, POSITIONS_MAX, Transitions, follows_from_parts, transitions};

/// The limit on visited positions times operations, which bounds time and memory.
const PLACES_MAX: usize = 100_000_000;

/// A type-erased history.
pub(super) struct UntypedHistory<'h> {
    transitions: Box<dyn Transitions + 'h>,
    operations: Vec<Outline>,
    /// The partition index of each operation.
    partitions: Vec<usize>,
    /// The first operation of each partition.
    firsts: Vec<usize>,
    /// For each operation, the previous completed operation of the same process.
    previous: Vec<Option<OpId>>,
}

impl<'h> UntypedHistory<'h> {
    pub(super) fn new<S: Spec>(spec: &'h S, history: &'h History<S::Op, S::Ret>) -> Self {
        let transitions = transitions(spec, history.operations().iter().collect());
        Self::from_transitions(Box::new(transitions), &history.partitions(|op| spec.partition(op)))
    }

    fn from_transitions(transitions: Box<dyn Transitions + 'h>, names: &Partitions<'_>) -> Self {
        let operations = transitions.outlines();
        let (mut partitions, mut firsts) = (vec![0; operations.len()], Vec::new());
        for ids in names.values() {
            ids.iter().for_each(|id| partitions[id.index()] = firsts.len());
            firsts.push(ids[0].index());
        }
        let mut latest: HashMap<ProcessId, OpId> = HashMap::default();
        let mut previous = Vec::with_capacity(operations.len());
        for (index, operation) in operations.iter().enumerate() {
            previous.push(latest.get(&operation.process).copied());
            if operation.ret().is_some() {
                latest.insert(operation.process, op_id(index));
            }
        }
        Self { transitions, operations, partitions, firsts, previous }
    }
}

/// Verifies that the verdict on a history is proven by its certificate.
pub(super) fn verify<S: Spec>(
    spec: &S,
    history: &History<S::Op, S::Ret>,
    outcome: &CheckOutcome,
    bounds: &Bounds<'_>,
) -> Result<(), NotProven> {
    verify_outcome(UntypedHistory::new(spec, history), outcome, bounds)
}

fn verify_outcome(
    history: UntypedHistory<'_>,
    outcome: &CheckOutcome,
    bounds: &Bounds<'_>,
) -> Result<(), NotProven> {
    follows_from_parts(outcome)?;
    let unsupported =
        |verdict: Option<Verdict>| Err(NotProven::Unsupported { partition: String::new(), verdict });
    let [whole] = outcome.partitions.as_slice() else { return unsupported(None) };
    let stop = StopSignal::new(bounds);
    match (whole.verdict, whole.certificate.as_ref().map(|certificate| &certificate.proof)) {
        (Verdict::Unknown, _) => Ok(()),
        (_, None) => Err(NotProven::NoCertificates("a limit was reached before the proof was found")),
        (Verdict::Valid | Verdict::Vacuous, Some(Proof::Order(order))) => replay(history, order, &stop),
        (Verdict::Invalid, Some(Proof::Reductions(reductions))) if reductions.is_empty() => {
            try_all_orders(history, &stop)
        }
        (verdict, Some(_)) => unsupported(Some(verdict)),
    }
}

/// Checks that an order is legal, respects program order, and contains every completed operation exactly once.
pub(super) fn replay(
    history: UntypedHistory<'_>,
    order: &[OpId],
    stop: &StopSignal<'_>,
) -> Result<(), NotProven> {
    let UntypedHistory { mut transitions, operations, partitions, firsts, previous } = history;
    let mut placed = vec![false; operations.len()];
    for first in firsts {
        transitions.begin_partition(first);
    }
    for id in order {
        if stop.is_set_after(1) {
            return Err(NotProven::Stopped);
        }
        let operation = operations.get(id.index()).ok_or(NotProven::Misplaced(*id))?;
        if operation.completion == Completion::Fail || std::mem::replace(&mut placed[id.index()], true) {
            return Err(NotProven::Misplaced(*id));
        }
        if let Some(before) = previous[id.index()].filter(|before| !placed[before.index()]) {
            return Err(NotProven::RealTime(before));
        }
        transitions
            .advance(partitions[id.index()], id.index())
            .map_err(|state| NotProven::Illegal { operation: *id, state })?;
    }
    let missing = (0..operations.len()).find(|at| operations[*at].ret().is_some() && !placed[*at]);
    missing.map_or(Ok(()), |at| Err(NotProven::Missing(op_id(at))))
}

/// Checks exhaustively that no legal order respects program order.
fn try_all_orders(history: UntypedHistory<'_>, stop: &StopSignal<'_>) -> Result<(), NotProven> {
    let UntypedHistory { mut transitions, operations, partitions, firsts, previous } = history;
    let initial: Vec<usize> = firsts.iter().map(|first| transitions.initial_state(*first)).collect();
    let mut visited: HashSet<(Vec<bool>, Vec<usize>)> = HashSet::default();
    let mut open = vec![(vec![false; operations.len()], initial)];
    while let Some((placed, states)) = open.pop() {
        if stop.is_set_after(operations.len()) {
            return Err(NotProven::Stopped);
        }
        let left = || operations.iter().enumerate().filter(|(at, _)| !placed[*at]);
        if !left().any(|(_, operation)| operation.ret().is_some()) {
            return Err(NotProven::Possible);
        }
        for (at, operation) in left() {
            if operation.completion == Completion::Fail
                || previous[at].is_some_and(|before| !placed[before.index()])
            {
                continue;
            }
            let partition = partitions[at];
            if let Some(next) = transitions.step(states[partition], at) {
                let (mut placed, mut states) = (placed.clone(), states.clone());
                placed[at] = true;
                states[partition] = next;
                if visited.insert((placed.clone(), states.clone())) {
                    open.push((placed, states));
                }
            }
        }
        if visited.len() > POSITIONS_MAX || visited.len() * operations.len() > PLACES_MAX {
            return Err(NotProven::TooLarge { operations: operations.len(), positions_max: POSITIONS_MAX });
        }
    }
    Ok(())
}
