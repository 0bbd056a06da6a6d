//! Verifies a commit order: that each read observed a version which the order and the level allow it to observe.
//!
//! The order gives each key its versions. A read of a register names its version by the value, a read of a list by its last
//! element. What is left is to compare places in the order: a read must not stand before a write that it must not miss.

mod causes;
mod demands;
mod versions;

use super::super::history::{StepEffect, TransactionHistory};
use super::{InvalidProof, STOPPED, invalid, placed};
use crate::history::OpId;
use crate::isolation::IsolationLevel;
use crate::verdict::{Bounds, StopSignal};
use versions::Versions;

/// A read of a committed transaction, with the version that it observed.
#[derive(Clone, Copy, Debug)]
struct PlacedRead {
    key: u32,
    /// The place in the order of the transaction that left the version, from 1; 0 for the initial state.
    place: u32,
    /// The same with the reader's own writes on top.
    last_place: u32,
}

/// The reads of all transactions.
struct PlacedReads {
    /// The reads of one transaction after those of the other.
    all: Vec<PlacedRead>,
    /// For each transaction and one more, the index of its first read.
    firsts: Vec<usize>,
}

impl PlacedReads {
    fn of(&self, id: u32) -> &[PlacedRead] {
        &self.all[self.firsts[id as usize]..self.firsts[id as usize + 1]]
    }
}

/// Verifies that an order of transactions is a commit order of a level. It must contain every committed transaction once, no
/// aborted one, and each indeterminate one at most once. Of the bounds, only [`Bounds::should_stop`] counts.
///
/// # Errors
/// [`InvalidProof`] at the first read that could not have observed what it did.
pub fn commit_order(
    history: &TransactionHistory,
    level: IsolationLevel,
    order: &[OpId],
    bounds: &Bounds<'_>,
) -> Result<(), InvalidProof> {
    let stop = StopSignal::new(bounds);
    placed(history, order)?;
    let versions = Versions::new(history, level, order);
    let mut reads = PlacedReads { all: Vec::with_capacity(history.steps.len() / 2), firsts: vec![0] };
    for id in 0..history.count() {
        if stop.is_set_after(1 + history.steps(id).len()) {
            return invalid(STOPPED.to_owned());
        }
        for at in history.step_range(id).filter(|_| history.is_committed(id)) {
            let step = history.steps[at];
            let StepEffect::Read(observed) = history.effect(step) else { continue };
            match versions.observed(id, at) {
                Some(read) => reads.all.push(read),
                None => {
                    let (key, observed) = (history.key(step.key), history.observed_value(step.key, observed));
                    return invalid(format!("T{id} could not read {key} as {observed} there"));
                }
            }
        }
        reads.firsts.push(reads.all.len());
    }
    if level == IsolationLevel::ReadUncommitted {
        return Ok(());
    }
    match demands::first_missed(history, level, (order, &versions.into_places()), &reads, &stop) {
        _ if stop.is_set() => invalid(STOPPED.to_owned()),
        Some(id) => invalid(format!("T{id} misses a write there that {level} lets it not miss")),
        None => Ok(()),
    }
}
