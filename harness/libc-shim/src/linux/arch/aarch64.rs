//! The registers, machine code and syscall numbers of aarch64.

use std::arch::{asm, naked_asm};
use std::ffi::c_long;

use squall_model::digest::mix;

/// The architecture's `AUDIT_ARCH` value, which seccomp reports with each syscall.
pub(crate) const AUDIT_ARCH: u32 = 0xc000_00b7;
/// Syscall numbers that the `libc` crate does not define on every architecture.
pub(crate) const SYS_FADVISE: c_long = 223;
pub(crate) const SYS_RENAMEAT: c_long = 38;
pub(crate) const SYS_SENDFILE: c_long = 71;
/// An upper bound on the size of [`enter_kernel`].
pub(crate) const ENTER_KERNEL_BYTES: usize = 24;

/// Makes a naked function jump to another one, with all its arguments.
macro_rules! jump_to {
    ($function:ident) => {
        std::arch::naked_asm!("b {}", sym $function)
    };
}
pub(crate) use jump_to;

#[unsafe(naked)]
pub(crate) unsafe extern "C" fn enter_kernel(number: c_long, arguments: &[c_long; 6]) -> c_long {
    naked_asm!(
        ".cfi_startproc",
        "mov x8, x0",
        "ldp x2, x3, [x1, #16]",
        "ldp x4, x5, [x1, #32]",
        "ldp x0, x1, [x1]",
        "svc 0",
        "ret",
        ".cfi_endproc",
    );
}

/// Returns a trapped system call's instruction pointer, number and arguments, and a pointer to its result register.
pub(crate) fn trapped_call(context: &mut libc::mcontext_t) -> (usize, c_long, [c_long; 6], *mut c_long) {
    let arguments = std::array::from_fn(|index| context.regs[index] as c_long);
    (context.pc as usize, context.regs[8] as c_long, arguments, context.regs.as_mut_ptr().cast())
}

/// Returns the instruction pointer, the stack pointer, and a hash of the general registers.
pub(crate) fn cpu_state(context: &libc::mcontext_t) -> (usize, usize, u64) {
    let hash = context.regs.iter().fold(context.pc, |hash, word| mix(hash ^ word));
    (context.pc as usize, context.sp as usize, hash)
}

/// Returns position-independent machine code that jumps to `address`: `ldr x16, #8` and `br x16`, followed by the address.
pub(crate) fn jump_code(address: usize) -> Vec<u8> {
    [&0x5800_0050_u32.to_le_bytes()[..], &0xd61f_0200_u32.to_le_bytes(), &address.to_le_bytes()].concat()
}

/// Returns the address of the current thread's thread-local storage.
pub(crate) fn thread_pointer() -> usize {
    let pointer: usize;
    // SAFETY: the instruction only reads the address of the thread-local storage.
    unsafe {
        asm!("mrs {}, tpidr_el0", out(reg) pointer, options(nostack, nomem));
    }
    pointer
}

/// Wraps instructions in code that saves and restores the callee-saved registers. The old stack pointer is stored
/// through the first argument, and the instructions must load a new one.
macro_rules! with_saved_registers {
    ($($line:literal),*) => {
        naked_asm!(
            "stp x29, x30, [sp, #-160]!", "stp x19, x20, [sp, #16]", "stp x21, x22, [sp, #32]", "stp x23, x24, [sp, #48]",
            "stp x25, x26, [sp, #64]", "stp x27, x28, [sp, #80]", "stp d8, d9, [sp, #96]", "stp d10, d11, [sp, #112]",
            "stp d12, d13, [sp, #128]", "stp d14, d15, [sp, #144]", "mov x9, sp", "str x9, [x0]",
            $($line,)*
            "ldp x19, x20, [sp, #16]", "ldp x21, x22, [sp, #32]", "ldp x23, x24, [sp, #48]", "ldp x25, x26, [sp, #64]",
            "ldp x27, x28, [sp, #80]", "ldp d8, d9, [sp, #96]", "ldp d10, d11, [sp, #112]", "ldp d12, d13, [sp, #128]",
            "ldp d14, d15, [sp, #144]", "ldp x29, x30, [sp], #160", "ret",
        )
    };
}

/// Switches to another thread's context.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn switch(saved: *mut usize, stack: usize, thread: usize) {
    with_saved_registers!("mov sp, x1", "msr tpidr_el0, x2");
}

/// Calls `sleep` on another stack, and continues at the stack pointer that it returns.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn leave<T>(
    saved: *mut usize,
    stack: usize,
    sleep: extern "C" fn(&T) -> usize,
    argument: &T,
) {
    with_saved_registers!("mov sp, x1", "mov x0, x3", "blr x2", "mov sp, x0");
}
