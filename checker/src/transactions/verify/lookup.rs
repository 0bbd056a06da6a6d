//! Accessors for an individual transaction's reads and writes, used only by the verifier.

use super::super::history::{Datatype, StepEffect, TransactionHistory};

impl TransactionHistory {
    /// Returns the effects of a transaction's steps on one key, in order.
    pub(super) fn effects(&self, id: u32, key: u32) -> impl Iterator<Item = StepEffect<'_>> {
        self.steps_on(id, key, 0..usize::MAX).map(|at| self.effect(self.steps[at]))
    }

    /// Returns the values that a transaction wrote to a key, in order.
    pub(super) fn writes(&self, id: u32, key: u32) -> Vec<u32> {
        let written = self.effects(id, key).filter_map(|effect| match effect {
            StepEffect::Write(value) => Some(value),
            StepEffect::Read(_) | StepEffect::UnknownRead => None,
        });
        written.collect()
    }

    /// Iterates over a transaction's read results for `key`. Yields nothing unless the transaction committed.
    pub(super) fn reads(&self, id: u32, key: u32) -> impl Iterator<Item = &[u32]> {
        let committed = self.is_committed(id);
        self.effects(id, key).filter(move |_| committed).filter_map(|effect| match effect {
            StepEffect::Read(observed) => Some(observed),
            StepEffect::Write(_) | StepEffect::UnknownRead => None,
        })
    }

    /// Returns a key's state before a committed transaction's own writes, as revealed by its first read. Returns `None`
    /// if no read reveals it, or if that read contradicts the transaction's own writes.
    pub(super) fn external_state(&self, id: u32, key: u32) -> Option<Vec<u32>> {
        let mut own = Vec::new();
        if self.is_committed(id) {
            for effect in self.effects(id, key) {
                match effect {
                    StepEffect::Write(value) => own.push(value),
                    StepEffect::Read(observed) => {
                        return match self.datatype() {
                            Datatype::ListAppend => {
                                observed.strip_suffix(own.as_slice()).map(<[u32]>::to_vec)
                            }
                            Datatype::Register => own.is_empty().then(|| observed.to_vec()),
                        };
                    }
                    StepEffect::UnknownRead => {}
                }
            }
        }
        None
    }
}
