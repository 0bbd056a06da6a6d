//! Saves and restores which memory protection keys a process has allocated. V8 uses one for WebAssembly. Each thread's
//! rights to the keys are among its registers.

use std::io;

use squall_durability::PAGE_BYTES;

use crate::linux::arch::numbers;
use crate::linux::snapshot::remote::Remote;

/// The number of keys on x86-64. Key 0 is the default, and always allocated.
const KEYS: u64 = 16;

pub(super) struct ProtectionKeys {
    allocated: Vec<u64>,
    /// The highest key that is allocated, or that a mapping still has after it was freed.
    highest: u64,
}

impl ProtectionKeys {
    /// Reads the keys of a process whose mappings have the keys `mapped`.
    pub(super) fn read(remote: &mut Remote, mapped: impl Iterator<Item = u64>) -> Self {
        // No call lists the keys. This one checks its key first, and then fails because the first page is not mapped.
        let is_allocated = |key: &u64| {
            let result = remote.call(numbers::SYS_pkey_mprotect, &[0, PAGE_BYTES, 0, *key]);
            result.is_err_and(|error| error.kind() == io::ErrorKind::OutOfMemory)
        };
        let allocated: Vec<u64> = (1..KEYS).filter(is_allocated).collect();
        Self { highest: mapped.chain(allocated.last().copied()).max().unwrap_or(0), allocated }
    }

    /// Allocates every key that the mappings may need. The kernel hands them out in ascending order.
    pub(super) fn allocate(&self, remote: &mut Remote) -> io::Result<()> {
        (0..self.highest).try_for_each(|_| remote.queue(numbers::SYS_pkey_alloc, &[0, 0]))
    }

    /// Frees the keys that the process had not allocated. Call this after restoring the mappings.
    pub(super) fn free_others(&self, remote: &mut Remote) -> io::Result<()> {
        let mut others = (1..=self.highest).filter(|key| !self.allocated.contains(key));
        others.try_for_each(|key| remote.queue(numbers::SYS_pkey_free, &[key]))
    }
}
