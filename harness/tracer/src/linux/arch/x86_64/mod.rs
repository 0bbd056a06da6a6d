//! The x86-64 architecture.

pub(crate) mod blocks;
pub(crate) mod debugging;
pub(crate) mod emulation;
pub(crate) mod interruption;
pub(crate) mod numbers;
pub(crate) mod page_code;
pub(crate) mod registers;

pub(crate) use framehop::x86_64::{CacheX86_64 as UnwindCache, UnwinderX86_64 as Unwinder};

use crate::LaunchError;

/// The arguments of the `prctl` calls that each process makes after `execve`. This one makes `rdtsc` raise a signal.
pub(crate) const PROCESS_SETTINGS: &[[u64; 2]] = &[[libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64]];

/// The CPU features to hide from programs, as (auxiliary vector entry, bits).
pub(crate) const HIDDEN_FEATURES: &[(u64, u64)] = &[];

/// Checks the requirements that this architecture adds for the host. There are none.
pub(crate) fn check_host() -> Result<(), LaunchError> {
    Ok(())
}
