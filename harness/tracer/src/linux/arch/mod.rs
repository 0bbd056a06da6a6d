//! Everything that depends on the CPU architecture. No code outside this directory names a register or an instruction.
//!
//! Each architecture has the same modules, with the same items:
//!
//! | module | responsibility |
//! |---|---|
//! | [`registers`] | a stopped thread's registers, and the calling convention of syscalls |
//! | [`numbers`] | syscall numbers |
//! | [`interruption`] | how the kernel shows and restarts an interrupted syscall |
//! | [`page_code`] | the machine code in the time page, and the vDSO patches that lead to it |
//! | [`emulation`] | instructions that read the cycle counter or hardware random numbers |
//! | [`debugging`] | breakpoints and single steps |
//! | [`blocks`] | basic blocks, for code coverage |

#[cfg(target_arch = "aarch64")]
mod aarch64;
#[cfg(target_arch = "x86_64")]
mod x86_64;

#[cfg(target_arch = "aarch64")]
pub(crate) use aarch64::*;
#[cfg(target_arch = "x86_64")]
pub(crate) use x86_64::*;

pub(crate) use registers::Registers;

/// The kernel's internal return values for an interrupted syscall. They determine whether it restarts after a signal
/// handler.
pub(crate) const ERESTARTSYS: i64 = -512;
pub(crate) const ERESTARTNOINTR: i64 = -513;
pub(crate) const ERESTARTNOHAND: i64 = -514;
pub(crate) const ERESTART_RESTARTBLOCK: i64 = -516;

/// The number of hardware breakpoints that the tracer uses.
pub(crate) const BREAKPOINTS_MAX: usize = 4;

/// A function that the vDSO exports. Offsets are relative to the start of the vDSO.
#[derive(Debug)]
pub(crate) struct VdsoFunction {
    pub(crate) name: String,
    #[cfg_attr(target_arch = "aarch64", expect(dead_code, reason = "the symbol is patched instead"))]
    pub(crate) code_offset: u64,
    /// The offset of the field of the symbol table that holds `code_offset`.
    #[cfg_attr(target_arch = "x86_64", expect(dead_code, reason = "the code is patched instead"))]
    pub(crate) symbol_offset: u64,
}
