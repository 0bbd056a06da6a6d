//! Verifies a snapshot order: the order in which transactions begin and commit under snapshot isolation.
//!
//! ```text
//! T0: read a -> nil, write b 1
//! T1: read b -> nil, write a 1      the order T0 T1 T0: T0 begins, T1 begins and commits, T0 commits
//! ```
//!
//! A transaction that appears only once commits immediately after it begins.

use super::super::history::{Datatype, StepEffect, TransactionHistory};
use super::{InvalidProof, check_times, invalid, placed};
use crate::history::OpId;
use crate::isolation::CycleScope;

/// Replays a snapshot order. Each transaction must read the state as of its start, and no other transaction may write
/// to its write set until it commits.
pub(in super::super) fn snapshot_order(
    history: &TransactionHistory,
    scope: CycleScope,
    order: &[OpId],
) -> Result<(), InvalidProof> {
    // The number of remaining events for each transaction.
    let mut left = vec![0u8; history.len()];
    let mut begins = Vec::with_capacity(order.len());
    for OpId(id) in order {
        match left.get_mut(*id as usize) {
            Some(count @ 0..2) => *count += 1,
            _ => return invalid(format!("T{id} does not exist, or appears in the order more than twice")),
        }
        begins.extend((left[*id as usize] == 1).then_some(OpId(*id)));
    }
    placed(history, &begins)?;
    check_times(history, scope, order)?;
    let states = (0u32..).take(history.keys.len()).map(|key| history.initial_state(key).to_vec()).collect();
    let mut store = SnapshotStore { history, states, pending: vec![None; history.keys.len()] };
    let mut begins = begins.into_iter().peekable();
    for OpId(id) in order {
        if begins.next_if_eq(&OpId(*id)).is_some() {
            store.begin(*id)?;
        }
        left[*id as usize] -= 1;
        if left[*id as usize] == 0 {
            store.commit(*id);
        }
    }
    Ok(())
}

/// The key-value state used to replay a snapshot order.
struct SnapshotStore<'h> {
    history: &'h TransactionHistory,
    /// Each key's committed register value or list elements.
    states: Vec<Vec<u32>>,
    /// For each key, the open transaction that has written it, and the values that it wrote.
    pending: Vec<Option<(u32, Vec<u32>)>>,
}

impl SnapshotStore<'_> {
    /// Executes a transaction's steps, buffering its writes until it commits.
    fn begin(&mut self, id: u32) -> Result<(), InvalidProof> {
        let history = self.history;
        for step in history.steps(id) {
            let (state, pending) = (&self.states[step.key as usize], &mut self.pending[step.key as usize]);
            match history.effect(*step) {
                StepEffect::Write(value) => match pending.get_or_insert_with(|| (id, Vec::new())) {
                    (writer, own) if *writer == id => own.push(value),
                    (writer, _) => {
                        let key = history.key(step.key);
                        return invalid(format!("T{id} and T{writer} overlap there, and both write {key}"));
                    }
                },
                StepEffect::Read(observed) if history.is_committed(id) => {
                    let own =
                        pending.as_ref().filter(|(writer, _)| *writer == id).map_or(&[][..], |(_, own)| own);
                    let is_right = match (history.datatype(), own.last()) {
                        (Datatype::Register, Some(last)) => observed == [*last],
                        _ => observed.strip_suffix(own) == Some(state),
                    };
                    if !is_right {
                        let (key, observed) =
                            (history.key(step.key), history.observed_value(step.key, observed));
                        return invalid(format!("T{id} would not read {key} as {observed} there"));
                    }
                }
                StepEffect::Read(_) | StepEffect::UnknownRead => {}
            }
        }
        Ok(())
    }

    fn commit(&mut self, id: u32) {
        for step in self.history.steps(id) {
            let StepEffect::Write(value) = self.history.effect(*step) else { continue };
            let state = &mut self.states[step.key as usize];
            if self.history.datatype() == Datatype::Register {
                state.clear();
            }
            state.push(value);
            self.pending[step.key as usize] = None;
        }
    }
}
