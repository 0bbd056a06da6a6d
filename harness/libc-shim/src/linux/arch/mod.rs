//! Everything that depends on the CPU's registers. Each architecture has the same items.

#![cfg_attr(
    not(all(target_env = "gnu", not(target_feature = "crt-static"))),
    expect(dead_code, reason = "most items serve the simulated hosts, which need glibc")
)]

#[cfg(target_arch = "aarch64")]
mod aarch64;
#[cfg(target_arch = "x86_64")]
mod x86_64;

#[cfg(target_arch = "aarch64")]
pub(super) use aarch64::*;
#[cfg(target_arch = "x86_64")]
pub(super) use x86_64::*;

/// Makes the executable that contains this code call a C function without parameters before `main`.
#[cfg(all(target_env = "gnu", not(target_feature = "crt-static")))]
macro_rules! add_constructor {
    ($function:ident) => {
        // SAFETY: the directives add an entry to the list of constructors, and emit no instruction.
        unsafe {
            std::arch::asm!(
                ".pushsection .init_array,\"aw\"",
                ".balign 8",
                ".quad {}",
                ".popsection",
                sym $function,
                options(nomem, nostack, preserves_flags),
            )
        }
    };
}
#[cfg(all(target_env = "gnu", not(target_feature = "crt-static")))]
pub(crate) use add_constructor;
