//! The aarch64 architecture.

pub(crate) mod blocks;
pub(crate) mod debugging;
pub(crate) mod emulation;
mod instructions;
pub(crate) mod interruption;
pub(crate) mod numbers;
pub(crate) mod page_code;
pub(crate) mod registers;

pub(crate) use framehop::aarch64::{CacheAarch64 as UnwindCache, UnwinderAarch64 as Unwinder};

use squall_durability::PAGE_BYTES;

use crate::LaunchError;

const PR_PAC_SET_ENABLED_KEYS: u64 = 60;
/// The four keys with which instructions sign addresses.
const ADDRESS_KEYS: u64 = 0xf;

/// The arguments of the `prctl` calls that each process makes after `execve`. The first makes reads of the counter raise
/// a signal. The second disables pointer authentication, whose random keys would show in registers and on the stack.
pub(crate) const PROCESS_SETTINGS: &[[u64; 2]] =
    &[[libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64], [PR_PAC_SET_ENABLED_KEYS, ADDRESS_KEYS]];

const HWCAP_PACG: u64 = 1 << 31;
const HWCAP2_RNG: u64 = 1 << 16;
const HWCAP2_MTE: u64 = 1 << 18;
const HWCAP2_SME: u64 = 1 << 23;
const HWCAP2_SME2: u64 = 1 << 37;

/// The CPU features to hide from programs, as (auxiliary vector entry, bits). Snapshots do not save the matrix registers
/// of SME, and the other features produce random values.
pub(crate) const HIDDEN_FEATURES: &[(u64, u64)] =
    &[(libc::AT_HWCAP, HWCAP_PACG), (libc::AT_HWCAP2, HWCAP2_RNG | HWCAP2_MTE | HWCAP2_SME | HWCAP2_SME2)];

/// Checks the requirements that this architecture adds for the host.
pub(crate) fn check_host() -> Result<(), LaunchError> {
    // SAFETY: the call has no preconditions.
    let page_bytes = unsafe { libc::getauxval(libc::AT_PAGESZ) };
    if page_bytes != PAGE_BYTES {
        return Err(LaunchError::Untraceable(format!(
            "its kernel uses {} KiB pages; boot a kernel with 4 KiB pages, or run one in a virtual machine",
            page_bytes >> 10
        )));
    }
    let mut mode: libc::c_int = 0;
    // SAFETY: the kernel writes one `c_int`.
    if unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode) } != 0 {
        return Err(LaunchError::Untraceable(
            "its kernel cannot trap reads of the CPU's counter; upgrade to Linux 6.12 or later".into(),
        ));
    }
    Ok(())
}
