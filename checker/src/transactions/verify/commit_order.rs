//! Verifies a commit order by checking that each read observed a version permitted by the order and the level.
//!
//! The order defines each key's sequence of versions. A register read identifies its version by value, and a list read
//! by its last element. Verification then compares positions: the observed version must not precede any write that has
//! to be visible to the read.

mod causes;
mod constraints;
mod versions;

use super::super::history::{StepEffect, TransactionHistory};
use super::super::key_filter::KeyFilter;
use super::{InvalidProof, STOPPED, invalid, placed};
use crate::history::OpId;
use crate::isolation::IsolationLevel;
use crate::verdict::{Bounds, StopSignal};
use versions::Versions;

/// A committed read, and where the version that it saw appears in the commit order.
#[derive(Clone, Copy, Debug)]
struct PlacedRead {
    key: u32,
    /// The 1-based commit order position of the version's writer; 0 for the initial state.
    place: u32,
    /// Like `place`, but including the reader's own writes.
    last_place: u32,
}

/// The reads of all transactions.
struct PlacedReads {
    /// All reads, stored contiguously per transaction.
    all: Vec<PlacedRead>,
    /// Each transaction's start offset in `all`, followed by the end offset.
    firsts: Vec<usize>,
}

impl PlacedReads {
    fn of(&self, id: u32) -> &[PlacedRead] {
        &self.all[self.firsts[id as usize]..self.firsts[id as usize + 1]]
    }
}

/// Verifies that `order` is a valid commit order for `level`. It must contain every committed transaction once, no
/// aborted one, and each indeterminate one at most once. All bounds except [`Bounds::should_stop`] are ignored.
///
/// # Errors
/// [`InvalidProof`] for the first read whose result is impossible in this order.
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
        if history.is_committed(id) {
            let mut written = KeyFilter::default();
            for at in history.step_range(id) {
                let step = history.steps[at];
                written.add_if(step.key, step.is_write());
                let StepEffect::Read(observed) = history.effect(step) else { continue };
                match versions.observed(id, at, written) {
                    Some(read) => reads.all.push(read),
                    None => {
                        let (key, observed) =
                            (history.key(step.key), history.observed_value(step.key, observed));
                        return invalid(format!("T{id} could not read {key} as {observed} there"));
                    }
                }
            }
        }
        reads.firsts.push(reads.all.len());
    }
    if level == IsolationLevel::ReadUncommitted {
        return Ok(());
    }
    match constraints::first_missed(history, level, (order, &versions.into_places()), &reads, &stop) {
        _ if stop.is_set() => invalid(STOPPED.to_owned()),
        Some(id) => invalid(format!("T{id} misses a write there that {level} requires it to see")),
        None => Ok(()),
    }
}
