//! The time page: shared memory from which a program reads its clocks, and the code that replaces the vDSO's clock
//! functions.
//!
//! A clock read takes a few nanoseconds and needs no ptrace stop. Each read advances program time by [`CLOCK_READ_NS`], so
//! that loops that poll the clock terminate. Past a limit set by the tracer, a read also yields to other threads.
//!
//! The page also counts *streaks*: consecutive reads of one clock at one stack depth, without a syscall in between. A long
//! streak stops the thread, so that the tracer can check for a [calibration loop](super::calibration).

use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::sync::atomic::{AtomicU64, Ordering};

use libc::{c_int, pid_t};

use crate::EPOCH_S;
use crate::linux::arch::page_code::{self, ADDRESS};
use crate::linux::arch::registers::SYSCALL;
use crate::linux::arch::{PROCESS_SETTINGS, Registers};
use crate::linux::calls::Call;
use crate::linux::tracing::memory::{Address, Memory};
use crate::linux::tracing::ptrace;

/// The address and size of the machine code, which is in the page after the clocks.
pub(crate) const CODE: u64 = ADDRESS + 4_096;
pub(crate) const CODE_BYTES: usize = 576;
/// The address of the stub that executes injected syscalls. It follows the clock functions.
pub(crate) const STUB: u64 = CODE + 512;
const LENGTH: usize = 8_192;
/// The unused parts of the data and code pages, which are available as scratch space.
pub(crate) const SPARE_DATA: Range<u64> = ADDRESS + 64..CODE;
pub(crate) const SPARE_CODE: Range<u64> = CODE + CODE_BYTES as u64..ADDRESS + LENGTH as u64;
/// The file descriptor of the time page in every tracee.
pub(crate) const DESCRIPTOR: c_int = 900;

const NS_PER_S: u64 = 1_000_000_000;
/// The initial value of the monotonic clock, as on a machine that has been up for a while.
pub(crate) const MONOTONIC_START_NS: i64 = 1_000 * NS_PER_S as i64;
/// How far program time may run ahead of tracer time before clock reads start yielding to other threads.
pub(super) const LIMIT_NS: u64 = 1_100_000;
/// The simulated cost of one clock read. Must match the constant in [`page_code`].
pub(crate) const CLOCK_READ_NS: u64 = 200;

/// The read of a streak at which the thread first stops. Shorter streaks are too common to examine.
pub(crate) const STREAK_READS_MIN: u64 = 8;
/// The indexes of the words that hold a streak's identity, its length, and the length at which it next stops.
const STREAK_KEY: usize = 4;
const STREAK_READS: usize = 5;
const STREAK_STOP: usize = 6;

unsafe extern "C" {
    /// The machine code from [`page_code`].
    safe static squall_tracer_page_code: [u8; CODE_BYTES];
}

/// The tracer's mapping of the shared time page.
#[derive(Debug)]
pub(crate) struct TimePage {
    descriptor: OwnedFd,
    /// The time since the start of the run, the initial wall clock, the initial monotonic clock, the yield limit, and the streak.
    words: &'static [AtomicU64; 7],
    pub(super) wall_offset_ns: i64,
    /// The monotonic clock's value at the start of the run. Negative if the machine booted much later.
    pub(super) monotonic_start_ns: i64,
}

impl TimePage {
    pub(crate) fn new(monotonic_start_ns: i64) -> io::Result<Self> {
        // SAFETY: the name is NUL-terminated.
        let descriptor = unsafe { libc::memfd_create(c"time".as_ptr(), libc::MFD_CLOEXEC) };
        if descriptor < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the descriptor is new, so nothing else owns it.
        let descriptor = unsafe { OwnedFd::from_raw_fd(descriptor) };
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let (flags, length) = (libc::MAP_SHARED, libc::off_t::try_from(LENGTH).expect("a small length"));
        // SAFETY: the mapping is new memory at an address that the kernel chooses.
        let memory = unsafe {
            if libc::ftruncate(descriptor.as_raw_fd(), length) != 0 {
                return Err(io::Error::last_os_error());
            }
            libc::mmap(std::ptr::null_mut(), LENGTH, protection, flags, descriptor.as_raw_fd(), 0)
        };
        if memory == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the memory is aligned and zeroed, and stays mapped until this value is dropped. Both sides use
        // atomics.
        let words = unsafe { &*memory.cast::<[AtomicU64; 7]>() };
        Ok(Self { descriptor, words, wall_offset_ns: 0, monotonic_start_ns })
    }

    pub(crate) fn descriptor(&self) -> c_int {
        self.descriptor.as_raw_fd()
    }

    /// Returns the time on the program's clock, in nanoseconds since the start of the run.
    pub(crate) fn now_ns(&self) -> u64 {
        self.words[0].load(Ordering::Relaxed)
    }

    /// Advances the program's time by the cost of one clock read and returns the new time.
    pub(crate) fn read_ns(&self) -> u64 {
        self.words[0].fetch_add(CLOCK_READ_NS, Ordering::Relaxed).wrapping_add(CLOCK_READ_NS)
    }

    /// Sets the program's clock, in nanoseconds since the start of the run.
    pub(crate) fn set_ns(&self, now_ns: u64) {
        // The assembly code adds these modulo 2^64.
        let monotonic_start_ns = self.monotonic_start_ns.cast_unsigned();
        let clocks = [now_ns, self.wall_start_ns(), monotonic_start_ns, now_ns.saturating_add(LIMIT_NS)];
        for (word, clock) in self.words.iter().zip(clocks) {
            word.store(clock, Ordering::Relaxed);
        }
    }

    /// Lowers the yield limit so that the Nth clock read from now traps, counting from 1. Returns false if the default
    /// limit comes first. Setting the time restores the default.
    pub(crate) fn stop_at_clock_read(&self, clock_reads: u64) -> bool {
        assert!(clock_reads > 0, "clock reads are counted from 1");
        let limit_ns = self.now_ns().saturating_add(clock_reads * CLOCK_READ_NS);
        self.words[3].fetch_min(limit_ns, Ordering::Relaxed) > limit_ns
    }

    /// Counts a clock read that the tracer emulates. It starts a new streak unless the previous read had the same `key`.
    pub(super) fn extend_streak(&self, key: u64) {
        if self.words[STREAK_KEY].swap(key, Ordering::Relaxed) != key {
            self.words[STREAK_READS].store(0, Ordering::Relaxed);
            self.stop_streak_at(STREAK_READS_MIN);
        }
        self.words[STREAK_READS].fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn end_streak(&self) {
        self.words[STREAK_KEY].store(0, Ordering::Relaxed);
        self.words[STREAK_READS].store(0, Ordering::Relaxed);
    }

    pub(super) fn streak_reads(&self) -> u64 {
        self.words[STREAK_READS].load(Ordering::Relaxed)
    }

    pub(super) fn stop_streak_at(&self, reads: u64) {
        self.words[STREAK_STOP].store(reads, Ordering::Relaxed);
    }

    /// Returns true if the current streak has just reached the length at which it must be examined.
    pub(crate) fn is_streak_due(&self) -> bool {
        self.streak_reads() == self.words[STREAK_STOP].load(Ordering::Relaxed).max(STREAK_READS_MIN)
    }

    /// Returns true if the thread stopped in a clock read that passed the yield limit.
    pub(crate) fn is_clock_read_stop(call: &Call) -> bool {
        (CODE..ADDRESS + LENGTH as u64).contains(&call.registers().instruction())
    }

    /// Returns the caller's registers if the thread is stopped in a clock read, and `None` otherwise.
    pub(crate) fn caller(call: &Call, memory: Memory) -> Option<Registers> {
        Self::is_clock_read_stop(call).then(|| page_code::clock_caller(call.registers(), memory))?
    }

    pub(crate) fn set_wall_offset_ns(&mut self, offset_ns: i64) {
        self.wall_offset_ns = offset_ns;
    }

    fn wall_start_ns(&self) -> u64 {
        (EPOCH_S * NS_PER_S).saturating_add_signed(self.wall_offset_ns)
    }

    /// Converts a time since the start of the run into the value of `clock`.
    pub(crate) fn show_ns(&self, clock: c_int, now_ns: u64) -> u64 {
        now_ns.saturating_add_signed(self.start_ns(clock))
    }

    /// Returns the value of `clock` at the start of the run.
    fn start_ns(&self, clock: c_int) -> i64 {
        match clock {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => {
                self.wall_start_ns().try_into().unwrap_or(i64::MAX)
            }
            libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => 0,
            _ if clock < 0 => 0,
            _ => self.monotonic_start_ns,
        }
    }

    /// Converts a value of `clock` into a time since the start of the run, saturating at 0.
    pub(crate) fn since_start_ns(&self, clock: c_int, time_ns: u64) -> u64 {
        time_ns.saturating_add_signed(-self.start_ns(clock))
    }

    /// Maps the time page and the replacement clock functions into a process that has just called `execve`.
    ///
    /// # Errors
    ///
    /// Returns the step that the operating system rejected.
    pub(crate) fn install(&self, process: pid_t) -> io::Result<()> {
        // The tracee is about to return from `execve`. Inject the setup syscalls before it runs.
        ptrace::resume_to_boundary(process, 0);
        ptrace::wait(process);
        let before = Registers::read(process);
        let memory = Memory::of(process);
        let text = memory.read(Address(before.instruction()), SYSCALL.len() as u64)?;
        memory.write_code(Address(before.instruction()), &SYSCALL)?;
        let protection = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
        let flags = (libc::MAP_SHARED | libc::MAP_FIXED) as u64;
        let page = [ADDRESS, LENGTH as u64, protection, flags, DESCRIPTOR as u64, 0];
        if call(process, &before, libc::SYS_mmap, page) != ADDRESS {
            return Err(io::Error::other("it cannot map the simulated clock page"));
        }
        for &[option, value] in PROCESS_SETTINGS {
            call(process, &before, libc::SYS_prctl, [option, value, 0, 0, 0, 0]);
        }
        memory.write_code(Address(before.instruction()), &text)?;
        before.without_call().write(process);
        memory.write_code(Address(CODE), &squall_tracer_page_code)
    }
}

impl Drop for TimePage {
    fn drop(&mut self) {
        // SAFETY: this is the mapping created in `new`, and no references to it remain.
        unsafe { libc::munmap(std::ptr::from_ref(self.words).cast_mut().cast(), LENGTH) };
    }
}

/// Injects a system call into a stopped thread and returns the result. The thread must be at a syscall instruction.
fn call(thread: pid_t, before: &Registers, number: libc::c_long, arguments: [u64; 6]) -> u64 {
    before.before_call(number, arguments).write(thread);
    ptrace::step(thread);
    Registers::read(thread).result().cast_unsigned()
}
