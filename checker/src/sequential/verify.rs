//! Verifies the proofs of sequential consistency: replays an order, or tries all orders of a few operations. It shares no code
//! with the search.

use crate::certificate::Proof;
use crate::hash::{HashMap, HashSet};
use crate::history::{Completion, History, OpId, ProcessId};
use crate::spec::Spec;
use crate::verdict::{Bounds, CheckOutcome, StopSignal, Verdict};
use crate::verify::{NotProven, POSITIONS_MAX, follows_from_parts};

/// The largest product of the number of positions and the number of operations. It bounds time and memory.
const PLACES_MAX: usize = 100_000_000;

/// The states of all partitions that were used.
#[derive(Debug)]
struct PartitionStates<'s, S: Spec> {
    spec: &'s S,
    states: HashMap<String, S::State>,
}

impl<'s, S: Spec> PartitionStates<'s, S> {
    fn new(spec: &'s S) -> Self {
        Self { spec, states: HashMap::default() }
    }

    /// Returns the state of the partition to which an operation belongs.
    fn of(&mut self, op: &S::Op) -> &mut S::State {
        let partition = self.spec.partition(op).unwrap_or_default().into_owned();
        self.states.entry(partition).or_insert_with(|| self.spec.init_for(op))
    }
}

/// For each operation, the one that its process had completed before it.
fn previous_completed<O, R>(history: &History<O, R>) -> Vec<Option<OpId>> {
    let mut latest: HashMap<ProcessId, OpId> = HashMap::default();
    let previous = history.iter().map(|(id, operation)| {
        let before = latest.get(&operation.process).copied();
        if operation.ret().is_some() {
            latest.insert(operation.process, id);
        }
        before
    });
    previous.collect()
}

/// Verifies that the verdict on a history is proven by its certificate.
pub(super) fn verify<S: Spec>(
    spec: &S,
    history: &History<S::Op, S::Ret>,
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
        (_, None) => Err(NotProven::NoCertificates("a bound was reached before the proof was found")),
        (Verdict::Valid | Verdict::Vacuous, Some(Proof::Order(order))) => replay(spec, history, order, &stop),
        (Verdict::Invalid, Some(Proof::Reductions(reductions))) if reductions.is_empty() => {
            try_all_orders(spec, history, &stop)
        }
        (verdict, Some(_)) => unsupported(Some(verdict)),
    }
}

/// Checks that an order is legal, keeps the order of each process, and has every completed operation once.
pub(super) fn replay<S: Spec>(
    spec: &S,
    history: &History<S::Op, S::Ret>,
    order: &[OpId],
    stop: &StopSignal<'_>,
) -> Result<(), NotProven> {
    let previous = previous_completed(history);
    let mut placed = vec![false; history.len()];
    let mut states = PartitionStates::new(spec);
    for id in order {
        if stop.is_set_after(1) {
            return Err(NotProven::Stopped);
        }
        let operation = history.operations().get(id.index()).ok_or(NotProven::Misplaced(*id))?;
        if operation.completion == Completion::Fail || std::mem::replace(&mut placed[id.index()], true) {
            return Err(NotProven::Misplaced(*id));
        }
        if let Some(before) = previous[id.index()].filter(|before| !placed[before.index()]) {
            return Err(NotProven::RealTime(before));
        }
        let state = states.of(&operation.op);
        if !spec.advance(state, &operation.op, operation.ret()) {
            return Err(NotProven::Illegal { operation: *id, state: spec.describe_state(state) });
        }
    }
    let missing = history.iter().find(|(id, operation)| operation.ret().is_some() && !placed[id.index()]);
    missing.map_or(Ok(()), |(id, _)| Err(NotProven::Missing(id)))
}

/// Checks that no order of the operations is legal and keeps the order of each process.
fn try_all_orders<S: Spec>(
    spec: &S,
    history: &History<S::Op, S::Ret>,
    stop: &StopSignal<'_>,
) -> Result<(), NotProven> {
    let previous = previous_completed(history);
    let names = history.partitions(|op| spec.partition(op));
    let mut partitions = vec![0; history.len()];
    for (number, ids) in names.values().enumerate() {
        ids.iter().for_each(|id| partitions[id.index()] = number);
    }
    let initial: Vec<S::State> = names.values().map(|ids| spec.init_for(&history.get(ids[0]).op)).collect();
    let mut visited: HashSet<(Vec<bool>, Vec<S::State>)> = HashSet::default();
    let mut open = vec![(vec![false; history.len()], initial)];
    while let Some((placed, states)) = open.pop() {
        if stop.is_set_after(history.len()) {
            return Err(NotProven::Stopped);
        }
        let is_left = |id: OpId| !placed[id.index()];
        if !history.iter().any(|(id, operation)| operation.ret().is_some() && is_left(id)) {
            return Err(NotProven::Possible);
        }
        for (id, operation) in history.iter().filter(|(id, _)| is_left(*id)) {
            if operation.completion == Completion::Fail || previous[id.index()].is_some_and(is_left) {
                continue;
            }
            let partition = partitions[id.index()];
            if let Some(next) = spec.step(&states[partition], &operation.op, operation.ret()) {
                let (mut placed, mut states) = (placed.clone(), states.clone());
                placed[id.index()] = true;
                states[partition] = next;
                if visited.insert((placed.clone(), states.clone())) {
                    open.push((placed, states));
                }
            }
        }
        if visited.len() > POSITIONS_MAX || visited.len() * history.len() > PLACES_MAX {
            return Err(NotProven::TooLarge { operations: history.len(), positions_max: POSITIONS_MAX });
        }
    }
    Ok(())
}
