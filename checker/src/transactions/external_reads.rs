//! External reads: the state of each key that a transaction observed before its own writes.
//!
//! ```text
//! T7: append x 4, read x -> [1, 2, 4], read x -> [1, 2, 4]      external read of x: [1, 2]
//! T8: append x 5, read x -> [1, 2]                              contradicts itself: its own 5 is missing
//! ```
//!
//! A transaction running on a snapshot sees one external state per key, overlaid with its own earlier writes. Its first
//! read of a key therefore determines the external state and all later reads of that key. Cerone, Bernardi and Gotsman
//! (CONCUR 2015) call this the INT axiom. The analysis is linear in the number of steps.

use super::history::{Datatype, StepEffect, TransactionHistory};

/// The reads and writes of one transaction on one key.
#[derive(Debug, Default)]
pub(super) struct TransactionAccess<'h> {
    pub(super) key: u32,
    /// The key's state before the transaction's own writes, if it was read: list elements, or a register value (empty
    /// for nil).
    pub(super) external: Option<&'h [u32]>,
    /// The longest list that the transaction read, including its own appends. For a register, the same as `external`.
    pub(super) observed: Option<&'h [u32]>,
    /// The global step indices of the transaction's writes to the key, in order.
    pub(super) writes: Vec<usize>,
    /// The values that the transaction wrote to the key, in order.
    written: Vec<u32>,
    /// The first step whose read contradicts the transaction's earlier reads and writes.
    pub(super) contradiction: Option<usize>,
}

/// Computes external reads one transaction at a time, reusing its buffers.
#[derive(Debug)]
pub(super) struct ExternalReads<'h> {
    history: &'h TransactionHistory,
    accesses: Vec<TransactionAccess<'h>>,
    used: usize,
    /// For each key, the last transaction that accessed it, and the index of that access.
    latest: Vec<(u32, u32)>,
}

impl<'h> ExternalReads<'h> {
    pub(super) fn new(history: &'h TransactionHistory) -> Self {
        Self { history, accesses: Vec::new(), used: 0, latest: vec![(u32::MAX, 0); history.keys.len()] }
    }

    /// Returns a transaction's accesses, one per key, in order of first access.
    pub(super) fn find(&mut self, transaction: u32) -> &[TransactionAccess<'h>] {
        self.used = 0;
        let history = self.history;
        for at in history.step_range(transaction) {
            let step = history.steps[at];
            let access = self.access(transaction, step.key);
            match history.effect(step) {
                StepEffect::Write(value) => {
                    access.writes.push(at);
                    access.written.push(value);
                }
                StepEffect::UnknownRead => {}
                StepEffect::Read(observed) if access.contradiction.is_none() => {
                    let external = match history.datatype() {
                        Datatype::ListAppend => external_list(access, observed),
                        Datatype::Register => external_register(access, observed),
                    };
                    match external {
                        // A read of the transaction's own write says nothing about the state before it.
                        Ok(Some(external)) if history.datatype() == Datatype::Register => {
                            (access.external, access.observed) = (Some(external), Some(external));
                        }
                        Ok(external) => (access.external, access.observed) = (external, Some(observed)),
                        Err(()) => access.contradiction = Some(at),
                    }
                }
                StepEffect::Read(_) => {}
            }
        }
        self.latest()
    }

    /// Returns the result of the most recent call to [`Self::find`].
    pub(super) fn latest(&self) -> &[TransactionAccess<'h>] {
        &self.accesses[..self.used]
    }

    /// Returns the index of `key` in [`Self::latest`]. `transaction` must be the one most recently analyzed.
    pub(super) fn index(&self, transaction: u32, key: u32) -> Option<usize> {
        let (latest, index) = self.latest[key as usize];
        (latest == transaction).then_some(index as usize)
    }

    fn access(&mut self, transaction: u32, key: u32) -> &mut TransactionAccess<'h> {
        let latest = &mut self.latest[key as usize];
        if latest.0 != transaction {
            *latest = (
                transaction,
                u32::try_from(self.used).expect("bounded by the step count, which fits in 32 bits"),
            );
            if self.used == self.accesses.len() {
                self.accesses.push(TransactionAccess::default());
            }
            let access = &mut self.accesses[self.used];
            access.writes.clear();
            access.written.clear();
            (access.key, access.external, access.observed, access.contradiction) = (key, None, None, None);
            self.used += 1;
        }
        &mut self.accesses[latest.1 as usize]
    }
}

/// Removes the transaction's own elements from the end of an observed list. Fails if the read contradicts earlier steps.
fn external_list<'h>(access: &TransactionAccess<'h>, observed: &'h [u32]) -> Result<Option<&'h [u32]>, ()> {
    let external = observed.strip_suffix(access.written.as_slice()).ok_or(())?;
    match access.external {
        Some(known) if known != external => Err(()),
        _ => Ok(Some(external)),
    }
}

/// Returns the external state revealed by a register read, or `None` if it read the transaction's own write. Fails if
/// the read contradicts earlier steps.
fn external_register<'h>(
    access: &TransactionAccess<'h>,
    observed: &'h [u32],
) -> Result<Option<&'h [u32]>, ()> {
    match (access.written.last(), access.external) {
        (Some(own), external) if observed == [*own] => Ok(external),
        (None, None) => Ok(Some(observed)),
        (None, Some(known)) if known == observed => Ok(Some(known)),
        _ => Err(()),
    }
}
