//! User-space context switching, which multiplexes a run's threads onto a single kernel thread.
//!
//! Each new OS thread lends its stack and thread-local storage to the simulation: it saves its registers and sleeps on
//! a small second stack. The simulation thread resumes that context whenever it is scheduled. The kernel never chooses
//! between these threads, and a context switch needs no system call. When the thread finishes, the context returns to
//! the OS thread.

use std::cell::UnsafeCell;
use std::ffi::c_long;
use std::mem::MaybeUninit;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicI32, AtomicU32, AtomicU64, AtomicUsize};

use super::super::arch;
use super::super::system_call::raw;

const STARTING: u32 = 0;
const LENT: u32 = 1;
const RETURNED: u32 = 2;
const ABANDONED: u32 = 3;

/// The stack pointer and thread pointer of a suspended thread. Its other registers are saved on its stack.
#[derive(Debug, Default)]
pub(super) struct Registers {
    stack_pointer: AtomicUsize,
    thread_pointer: AtomicUsize,
}

impl Registers {
    /// Associates this context with the current thread by recording its thread pointer.
    pub(super) fn claim(&self) {
        self.thread_pointer.store(arch::thread_pointer(), Relaxed);
    }

    /// Returns the base address of the thread's thread-local storage.
    pub(super) fn thread_pointer(&self) -> usize {
        self.thread_pointer.load(Relaxed)
    }

    /// Saves the current context in `self` and switches to `next`. Returns when another thread switches back.
    ///
    /// # Safety
    ///
    /// `self` must belong to the current thread, and `next` must be the saved context of a suspended thread. `next`
    /// need not remain valid until this function returns.
    pub(super) unsafe fn switch_to(&self, next: *const Self) {
        // SAFETY: the caller passes saved registers.
        unsafe { self.switch_with_storage(next, (*next).thread_pointer()) }
    }

    /// Like [`switch_to`](Self::switch_to), but the code on the other stack uses the thread-local storage of the current thread.
    ///
    /// # Safety
    ///
    /// As for `switch_to`. The resumed code must not use a cached address in its own thread-local storage.
    pub(super) unsafe fn borrow_stack(&self, next: &Self) {
        // SAFETY: the caller passes saved registers.
        unsafe { self.switch_with_storage(next, self.thread_pointer()) }
    }

    /// # Safety
    ///
    /// The requirements of [`switch_to`](Self::switch_to) apply. No other running thread may use the thread-local
    /// storage at `thread_pointer`.
    unsafe fn switch_with_storage(&self, next: *const Self, thread_pointer: usize) {
        // SAFETY: the caller passes saved registers.
        unsafe {
            arch::switch(self.stack_pointer.as_ptr(), (*next).stack_pointer.load(Relaxed), thread_pointer)
        }
    }
}

/// An execution context that an OS thread has handed over for the simulation thread to run.
#[derive(Debug)]
pub(super) struct ThreadContext {
    pub(super) registers: Registers,
    /// The OS thread's kernel thread ID.
    pub(super) thread_id: AtomicI32,
    state: AtomicU32,
    /// The OS thread's original signal mask.
    mask: AtomicU64,
    second_stack: UnsafeCell<MaybeUninit<[u128; 512]>>,
}

// SAFETY: only the real thread uses the second stack, and everything else is atomic.
unsafe impl Sync for ThreadContext {}

impl ThreadContext {
    pub(super) fn new() -> Self {
        Self {
            registers: Registers::default(),
            thread_id: AtomicI32::new(0),
            state: AtomicU32::new(STARTING),
            mask: AtomicU64::new(0),
            second_stack: UnsafeCell::new(MaybeUninit::uninit()),
        }
    }

    /// Hands the current thread's context over to the simulation. This function returns on the simulation thread.
    pub(super) fn lend(&self) {
        self.registers.claim();
        // Block signals, because a handler would use the thread-local storage.
        Self::swap_mask(&AtomicU64::new(u64::MAX), Some(&self.mask));
        // SAFETY: the call has no arguments.
        self.thread_id.store(unsafe { raw(libc::SYS_gettid, [0; 6]) } as i32, Relaxed);
        let top = self.second_stack.get().wrapping_add(1) as usize;
        // SAFETY: the second stack is unused, aligned, and large enough for `sleep`.
        unsafe { arch::leave(self.registers.stack_pointer.as_ptr(), top, sleep, self) }
    }

    fn swap_mask(new: &AtomicU64, old: Option<&AtomicU64>) {
        let old = old.map_or(std::ptr::null_mut(), AtomicU64::as_ptr);
        let arguments = [libc::SIG_SETMASK.into(), new.as_ptr() as c_long, old as c_long, 8, 0, 0];
        // SAFETY: both signal sets are eight bytes long, and the old set may be null.
        unsafe { raw(libc::SYS_rt_sigprocmask, arguments) };
    }

    fn futex(&self, operation: i32, value: u32) {
        let operation = operation | libc::FUTEX_PRIVATE_FLAG;
        // SAFETY: the futex word lives as long as `self`.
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

    /// Waits until the OS thread has handed over its context.
    pub(super) fn wait_until_lent(&self) {
        self.wait_while(STARTING);
    }

    /// Resumes the OS thread from the most recently saved context.
    pub(super) fn give_back(&self) {
        self.announce(RETURNED);
    }

    /// Terminates the OS thread immediately. Its stack is leaked, because other threads may hold pointers into it.
    pub(super) fn abandon(&self) {
        self.wait_until_lent();
        self.announce(ABANDONED);
    }
}

/// Parks the OS thread on its second stack without touching thread-local storage. Returns the stack pointer to resume
/// from.
extern "C" fn sleep(thread_context: &ThreadContext) -> usize {
    thread_context.announce(LENT);
    thread_context.wait_while(LENT);
    if thread_context.state.load(Acquire) == ABANDONED {
        // SAFETY: the system call terminates only this thread, and nothing is freed.
        unsafe { raw(libc::SYS_exit, [0; 6]) };
    }
    ThreadContext::swap_mask(&thread_context.mask, None);
    thread_context.registers.stack_pointer.load(Relaxed)
}
