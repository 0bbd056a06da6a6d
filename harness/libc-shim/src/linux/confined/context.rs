//! Threads that take turns on the one kernel thread of a run.
//!
//! A real thread starts, and lends its stack and its thread-local storage: it saves its registers, and sleeps on a small second
//! stack. The thread of the run then continues from these registers whenever the simulation says so. The kernel never chooses
//! between such threads, and a change of turn costs no system call. At its end, the real thread gets its registers back.

use std::arch::{asm, naked_asm};
use std::cell::UnsafeCell;
use std::ffi::c_long;
use std::mem::MaybeUninit;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicI32, AtomicU32, AtomicU64, AtomicUsize};

use super::super::system_call::raw;

const STARTING: u32 = 0;
const LENT: u32 = 1;
const RETURNED: u32 = 2;
const ABANDONED: u32 = 3;

/// The registers of a thread that does not run. The others are on its stack.
#[derive(Debug, Default)]
pub(super) struct Registers {
    stack_pointer: AtomicUsize,
    thread_pointer: AtomicUsize,
}

impl Registers {
    /// Makes these the registers of the current thread.
    pub(super) fn claim(&self) {
        let pointer: usize;
        // SAFETY: the instruction only reads the address of the thread-local storage.
        unsafe {
            #[cfg(target_arch = "x86_64")]
            asm!("mov {}, fs:0", out(reg) pointer, options(nostack, readonly));
            #[cfg(target_arch = "aarch64")]
            asm!("mrs {}, tpidr_el0", out(reg) pointer, options(nostack, nomem));
        }
        self.thread_pointer.store(pointer, Relaxed);
    }

    /// Returns the address by which the thread finds its thread-local storage.
    pub(super) fn thread_pointer(&self) -> usize {
        self.thread_pointer.load(Relaxed)
    }

    /// Saves the current thread here, and continues another. Returns when a later call continues this one.
    ///
    /// # Safety
    ///
    /// These must be the registers of the current thread, and `next` those of a thread that has saved them and does not run.
    /// `next` need not be valid any more when this returns.
    pub(super) unsafe fn switch_to(&self, next: *const Self) {
        // SAFETY: the caller passes saved registers.
        unsafe { self.switch_with_storage(next, (*next).thread_pointer()) }
    }

    /// Like [`switch_to`](Self::switch_to), but the code on the other stack uses the thread-local storage of the current thread.
    ///
    /// # Safety
    ///
    /// As for that function. The other code must not use an address in its own storage that it has computed before.
    pub(super) unsafe fn borrow_stack(&self, next: &Self) {
        // SAFETY: the caller passes saved registers.
        unsafe { self.switch_with_storage(next, self.thread_pointer()) }
    }

    /// # Safety
    ///
    /// As for [`switch_to`](Self::switch_to). No running thread but the current one may use the storage.
    unsafe fn switch_with_storage(&self, next: *const Self, thread_pointer: usize) {
        // SAFETY: `getauxval` has no requirements. The bit says that programs may use `wrfsbase`.
        let is_direct = unsafe { libc::getauxval(libc::AT_HWCAP2) } & 2 != 0;
        // SAFETY: the caller passes saved registers.
        unsafe {
            switch(
                self.stack_pointer.as_ptr(),
                (*next).stack_pointer.load(Relaxed),
                thread_pointer,
                is_direct.into(),
            )
        }
    }
}

/// The registers of a real thread while it has lent them.
#[derive(Debug)]
pub(super) struct Loan {
    pub(super) registers: Registers,
    /// The number of the real thread in the kernel.
    pub(super) thread_id: AtomicI32,
    state: AtomicU32,
    /// The signals that the real thread had blocked.
    mask: AtomicU64,
    second_stack: UnsafeCell<MaybeUninit<[u128; 512]>>,
}

// SAFETY: only the real thread uses the second stack, and everything else is atomic.
unsafe impl Sync for Loan {}

impl Loan {
    pub(super) fn new() -> Self {
        Self {
            registers: Registers::default(),
            thread_id: AtomicI32::new(0),
            state: AtomicU32::new(STARTING),
            mask: AtomicU64::new(0),
            second_stack: UnsafeCell::new(MaybeUninit::uninit()),
        }
    }

    /// Lends the registers of the current thread. Returns on the thread of the run.
    pub(super) fn lend(&self) {
        self.registers.claim();
        // A signal handler would use the thread-local storage.
        Self::swap_mask(&AtomicU64::new(u64::MAX), Some(&self.mask));
        // SAFETY: the call has no arguments.
        self.thread_id.store(unsafe { raw(libc::SYS_gettid, [0; 6]) } as i32, Relaxed);
        let top = self.second_stack.get().wrapping_add(1) as usize;
        // SAFETY: the second stack is unused, aligned, and large enough for `sleep`.
        unsafe { leave(self.registers.stack_pointer.as_ptr(), top, sleep, self) }
    }

    fn swap_mask(new: &AtomicU64, old: Option<&AtomicU64>) {
        let old = old.map_or(std::ptr::null_mut(), AtomicU64::as_ptr);
        let arguments = [libc::SIG_SETMASK.into(), new.as_ptr() as c_long, old as c_long, 8, 0, 0];
        // SAFETY: both sets have eight bytes, or the second is null.
        unsafe { raw(libc::SYS_rt_sigprocmask, arguments) };
    }

    fn futex(&self, operation: i32, value: u32) {
        let operation = operation | libc::FUTEX_PRIVATE_FLAG;
        // SAFETY: the word lives as long as the loan.
        unsafe {
            raw(libc::SYS_futex, [self.state.as_ptr() as c_long, operation.into(), value.into(), 0, 0, 0])
        };
    }

    fn announce(&self, state: u32) {
        self.state.store(state, Release);
        self.futex(libc::FUTEX_WAKE, 1);
    }

    fn wait_while(&self, state: u32) {
        while self.state.load(Acquire) == state {
            self.futex(libc::FUTEX_WAIT, state);
        }
    }

    /// Waits until the real thread has lent its registers.
    pub(super) fn wait_until_lent(&self) {
        self.wait_while(STARTING);
    }

    /// Lets the real thread continue from the registers that were saved last.
    pub(super) fn give_back(&self) {
        self.announce(RETURNED);
    }

    /// Ends the real thread at once. Its stack stays, because other threads may point into it.
    pub(super) fn abandon(&self) {
        self.wait_until_lent();
        self.announce(ABANDONED);
    }
}

/// Sleeps on the second stack, without thread-local storage. Returns the stack pointer at which the real thread continues.
extern "C" fn sleep(loan: &Loan) -> usize {
    loan.announce(LENT);
    loan.wait_while(LENT);
    if loan.state.load(Acquire) == ABANDONED {
        // SAFETY: the call ends only this thread, and nothing is freed.
        unsafe { raw(libc::SYS_exit, [0; 6]) };
    }
    Loan::swap_mask(&loan.mask, None);
    loan.registers.stack_pointer.load(Relaxed)
}

/// Surrounds instructions with saving and restoring the registers that a function must keep. The stack pointer goes to the
/// address in the first argument, and the instructions set another.
#[cfg(target_arch = "x86_64")]
macro_rules! with_saved_registers {
    ($($line:literal),*) => {
        naked_asm!(
            "push rbp", "push rbx", "push r12", "push r13", "push r14", "push r15", "mov [rdi], rsp",
            $($line,)*
            "pop r15", "pop r14", "pop r13", "pop r12", "pop rbx", "pop rbp", "ret",
        )
    };
}

#[cfg(target_arch = "aarch64")]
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

/// Continues another thread. Without `wrfsbase`, x86-64 needs the system call `arch_prctl(ARCH_SET_FS)`.
#[unsafe(naked)]
unsafe extern "C" fn switch(saved: *mut usize, stack: usize, thread: usize, is_direct: usize) {
    #[cfg(target_arch = "x86_64")]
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
    #[cfg(target_arch = "aarch64")]
    with_saved_registers!("mov sp, x1", "msr tpidr_el0, x2");
}

/// Calls `sleep` on another stack, and continues at the stack pointer that it returns.
#[unsafe(naked)]
unsafe extern "C" fn leave(
    saved: *mut usize,
    stack: usize,
    sleep: extern "C" fn(&Loan) -> usize,
    loan: &Loan,
) {
    #[cfg(target_arch = "x86_64")]
    with_saved_registers!("mov rsp, rsi", "mov rdi, rcx", "call rdx", "mov rsp, rax");
    #[cfg(target_arch = "aarch64")]
    with_saved_registers!("mov sp, x1", "mov x0, x3", "blr x2", "mov sp, x0");
}
