//! Syscall numbers: those of the `libc` crate, and the ones that it lacks.

#![expect(non_upper_case_globals, reason = "the names are those of the C library")]

pub(crate) use libc::*;

/// The architecture's `AUDIT_ARCH` value, which seccomp reports with each syscall.
pub(crate) const AUDIT_ARCH: u32 = 0xc000_003e;
/// The syscall behind the C library's `access`.
pub(crate) const ACCESS: c_long = SYS_access;
/// The numbers that are in use.
#[cfg(test)]
pub(crate) const RANGES: &[std::ops::RangeInclusive<u32>] = &[0..=336, 424..=469];

pub(crate) const SYS_create_module: c_long = 174;
pub(crate) const SYS_get_kernel_syms: c_long = 177;
pub(crate) const SYS_query_module: c_long = 178;
pub(crate) const SYS_io_pgetevents: c_long = 333;
pub(crate) const SYS_uretprobe: c_long = 335;
pub(crate) const SYS_uprobe: c_long = 336;
