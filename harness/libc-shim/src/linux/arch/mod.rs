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
