//! Summarizes the keys that a transaction writes in one word, so that most questions about them need no scan of its
//! steps. A filter can only rule a key out.

use super::history::TransactionHistory;

/// The maximum number of reads in a transaction for which every pair is compared with filters. More would fill them.
pub(super) const FILTERED_READS_MAX: usize = 16;

/// A Bloom filter of interned keys, with one bit per key.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KeyFilter(u64);

impl KeyFilter {
    /// Adds a key if `is_added` is true. Taking the condition avoids a branch that the CPU cannot predict.
    #[inline]
    pub(super) fn add_if(&mut self, key: u32, is_added: bool) {
        self.0 |= u64::from(is_added) << (key % u64::BITS);
    }

    /// Returns false if the key was certainly not added.
    #[inline]
    pub(super) fn may_have(self, key: u32) -> bool {
        self.0 >> (key % u64::BITS) & 1 != 0
    }
}

/// The keys that one transaction writes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WrittenKeys {
    pub(super) keys: KeyFilter,
    /// False if the transaction certainly writes no key twice.
    pub(super) may_repeat: bool,
}

impl WrittenKeys {
    /// Summarizes the writes of the transaction `id`.
    #[inline]
    pub(super) fn new(history: &TransactionHistory, id: u32) -> Self {
        let mut written = Self::default();
        for step in history.steps(id) {
            let is_write = step.is_write();
            written.may_repeat |= is_write & written.keys.may_have(step.key);
            written.keys.add_if(step.key, is_write);
        }
        written
    }
}
