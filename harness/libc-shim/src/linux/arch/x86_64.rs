//! The registers, machine code and syscall numbers of x86-64.

use std::arch::{asm, naked_asm};
use std::ffi::{c_int, c_long};

use squall_model::digest::mix;

/// The architecture's `AUDIT_ARCH` value, which seccomp reports with each syscall.
pub(crate) const AUDIT_ARCH: u32 = 0xc000_003e;
/// Syscall numbers that the `libc` crate does not define on every architecture.
pub(crate) const SYS_FADVISE: c_long = 221;
pub(crate) const SYS_RENAMEAT: c_long = 264;
pub(crate) const SYS_SENDFILE: c_long = 40;
/// An upper bound on the size of [`enter_kernel`].
pub(crate) const ENTER_KERNEL_BYTES: usize = 36;

/// Makes a naked function jump to another one, with all its arguments.
macro_rules! jump_to {
    ($function:ident) => {
        std::arch::naked_asm!("jmp {}", sym $function)
    };
}
pub(crate) use jump_to;

#[unsafe(naked)]
pub(crate) unsafe extern "C" fn enter_kernel(number: c_long, arguments: &[c_long; 6]) -> c_long {
    naked_asm!(
        ".cfi_startproc",
        "mov rax, rdi",
        "mov rdi, [rsi]",
        "mov rdx, [rsi + 16]",
        "mov r10, [rsi + 24]",
        "mov r8, [rsi + 32]",
        "mov r9, [rsi + 40]",
        "mov rsi, [rsi + 8]",
        "syscall",
        "ret",
        ".cfi_endproc",
    );
}

/// Returns a trapped system call's instruction pointer, number and arguments, and a pointer to its result register.
pub(crate) fn trapped_call(context: &mut libc::mcontext_t) -> (usize, c_long, [c_long; 6], *mut c_long) {
    use libc::{REG_R8, REG_R9, REG_R10, REG_RAX, REG_RDI, REG_RDX, REG_RIP, REG_RSI};
    let read = |register: c_int| context.gregs[register as usize];
    let arguments = [REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8, REG_R9].map(read);
    (read(REG_RIP) as usize, read(REG_RAX), arguments, &raw mut context.gregs[REG_RAX as usize])
}

/// Returns the instruction pointer, the stack pointer, and a hash of the general registers.
pub(crate) fn cpu_state(context: &libc::mcontext_t) -> (usize, usize, u64) {
    let general = &context.gregs[..=libc::REG_RIP as usize];
    let hash = general.iter().fold(0, |hash, word| mix(hash ^ word.cast_unsigned()));
    (general[libc::REG_RIP as usize] as usize, general[libc::REG_RSP as usize] as usize, hash)
}

/// Returns position-independent machine code that jumps to `address`: `jmp [rip]`, followed by the address.
pub(crate) fn jump_code(address: usize) -> Vec<u8> {
    [&[0xff, 0x25, 0, 0, 0, 0][..], &address.to_le_bytes()].concat()
}

/// Returns the address of the current thread's thread-local storage.
pub(crate) fn thread_pointer() -> usize {
    let pointer: usize;
    // SAFETY: the instruction only reads the address of the thread-local storage.
    unsafe {
        asm!("mov {}, fs:0", out(reg) pointer, options(nostack, readonly));
    }
    pointer
}

/// Wraps instructions in code that saves and restores the callee-saved registers. The old stack pointer is stored
/// through the first argument, and the instructions must load a new one.
macro_rules! with_saved_registers {
    ($($line:literal),*) => {
        naked_asm!(
            "push rbp", "push rbx", "push r12", "push r13", "push r14", "push r15", "mov [rdi], rsp",
            $($line,)*
            "pop r15", "pop r14", "pop r13", "pop r12", "pop rbx", "pop rbp", "ret",
        )
    };
}

/// Switches to another thread's context.
pub(crate) unsafe fn switch(saved: *mut usize, stack: usize, thread: usize) {
    // SAFETY: `getauxval` has no preconditions. The bit indicates that user space may use `wrfsbase`.
    let is_direct = unsafe { libc::getauxval(libc::AT_HWCAP2) } & 2 != 0;
    // SAFETY: the caller passes saved registers.
    unsafe { switch_registers(saved, stack, thread, is_direct.into()) }
}

/// Sets the thread pointer with `wrfsbase` if `is_direct` is nonzero, and otherwise with `arch_prctl(ARCH_SET_FS)`.
#[unsafe(naked)]
unsafe extern "C" fn switch_registers(saved: *mut usize, stack: usize, thread: usize, is_direct: usize) {
    with_saved_registers!(
        "mov rsp, rsi",
        "test rcx, rcx",
        "jz 2f",
        "wrfsbase rdx",
        "jmp 3f",
        "2:",
        "mov eax, 158",
        "mov edi, 0x1002",
        "mov rsi, rdx",
        "syscall",
        "3:"
    );
}

/// Calls `sleep` on another stack, and continues at the stack pointer that it returns.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn leave<T>(
    saved: *mut usize,
    stack: usize,
    sleep: extern "C" fn(&T) -> usize,
    argument: &T,
) {
    with_saved_registers!("mov rsp, rsi", "mov rdi, rcx", "call rdx", "mov rsp, rax");
}
