//! The time page: shared memory from which a program reads its clocks, and the code that replaces the vDSO's clock
//! functions.
//!
//! A clock read takes a few nanoseconds and needs no ptrace stop. Each read advances program time by [`CLOCK_READ_NS`], so
//! that loops that poll the clock terminate. Past a limit set by the tracer, a read also yields to other threads.
//!
//! The page also counts *streaks*: consecutive reads of one clock at one stack depth, without a syscall in between. A long
//! streak stops the thread, so that the tracer can check for a [calibration loop](super::calibration).

use std::arch::global_asm;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::sync::atomic::{AtomicU64, Ordering};

use libc::{c_int, pid_t, user_regs_struct};

use crate::EPOCH_S;
use crate::linux::calls::{Call, Frame};
use crate::linux::tracing::memory::{Address, Memory};
use crate::linux::tracing::ptrace;

/// The fixed address of the time page in every tracee. The clock code occupies the next page.
const ADDRESS: u64 = 0x2000_0000_0000;
const CODE: u64 = ADDRESS + 4_096;
const LENGTH: usize = 8_192;
/// The unused parts of the data and code pages, which are available as scratch space.
pub(crate) const SPARE_DATA: Range<u64> = ADDRESS + 64..CODE;
pub(crate) const SPARE_CODE: Range<u64> = CODE + 512..ADDRESS + LENGTH as u64;
/// The file descriptor of the time page in every tracee.
pub(crate) const DESCRIPTOR: c_int = 900;

const NS_PER_S: u64 = 1_000_000_000;
/// The initial value of the monotonic clock, as on a machine that has been up for a while.
pub(crate) const MONOTONIC_START_NS: i64 = 1_000 * NS_PER_S as i64;
/// How far program time may run ahead of tracer time before clock reads start yielding to other threads.
pub(super) const LIMIT_NS: u64 = 1_100_000;
/// The simulated cost of one clock read. Must match the constant in the assembly below.
pub(crate) const CLOCK_READ_NS: u64 = 200;

/// The read of a streak at which the thread first stops. Shorter streaks are too common to examine.
pub(super) const STREAK_READS_MIN: u64 = 8;
/// The indexes of the words that hold a streak's identity, its length, and the length at which it next stops.
const STREAK_KEY: usize = 4;
const STREAK_READS: usize = 5;
const STREAK_STOP: usize = 6;

// The page holds seven words: the time since the start of the run, the initial wall clock, the initial monotonic clock,
// the yield limit, and the streak. The three functions are at offsets 0, 0x100 and 0x180, and clobber no callee-saved
// registers.
global_asm!(
    ".globl squall_tracer_clocks",
    ".globl squall_tracer_clocks_end",
    "squall_tracer_clocks:", // clock_gettime(edi: clock, rsi: time)
    "mov ecx, edi",
    "call 5f",
    "movabs rax, 0x200000000000",
    "mov ecx, 200",
    "lock xadd [rax], rcx",
    "add rcx, 200",
    "cmp rcx, [rax+24]",
    "jb 9f",
    "push rdi",
    "push rsi",
    "push rcx",
    "push rax",
    "mov eax, 24", // sched_yield
    "syscall",
    "pop rax",
    "pop rcx",
    "pop rsi",
    "pop rdi",
    "9:",
    "cmp edi, 0", // realtime
    "je 2f",
    "cmp edi, 5", // realtime, coarse
    "je 2f",
    "cmp edi, 11", // tai
    "je 2f",
    "cmp edi, 2", // CPU time of the process
    "je 4f",
    "cmp edi, 3", // CPU time of the thread
    "je 4f",
    "test edi, edi", // CPU time of another process
    "js 4f",
    "add rcx, [rax+16]",
    "jmp 4f",
    "2: add rcx, [rax+8]",
    "4: mov rax, rcx",
    "xor edx, edx",
    "mov ecx, 1000000000",
    "div rcx",
    "mov [rsi], rax",
    "mov [rsi+8], rdx",
    "xor eax, eax",
    "ret",
    "5: movabs rax, 0x200000000000", // the equivalent of `extend_streak` (ecx: clock)
    "xor rcx, rsp",
    "cmp rcx, [rax+32]",
    "je 6f",
    "mov [rax+32], rcx",
    "mov qword ptr [rax+40], 0",
    "mov qword ptr [rax+48], {streak_reads_min}",
    "6: inc qword ptr [rax+40]",
    "mov rcx, [rax+40]",
    "cmp rcx, [rax+48]",
    "jne 8f",
    "mov eax, 24", // sched_yield
    "syscall",
    "8: ret",
    ".skip 0x100 - (. - squall_tracer_clocks)", // time(rdi: output pointer)
    "movabs rax, 0x200000000000",
    "mov ecx, 200",
    "lock xadd [rax], rcx",
    "add rcx, 200",
    "add rcx, [rax+8]",
    "mov rax, rcx",
    "xor edx, edx",
    "mov ecx, 1000000000",
    "div rcx",
    "test rdi, rdi",
    "je 7f",
    "mov [rdi], rax",
    "7: ret",
    ".skip 0x180 - (. - squall_tracer_clocks)", // gettimeofday(rdi: time, rsi: time zone)
    "xor ecx, ecx",
    "call 5b",
    "movabs rax, 0x200000000000",
    "mov ecx, 200",
    "lock xadd [rax], rcx",
    "add rcx, 200",
    "add rcx, [rax+8]",
    "mov rax, rcx",
    "xor edx, edx",
    "mov ecx, 1000000000",
    "div rcx",
    "test rdi, rdi",
    "je 7f",
    "mov [rdi], rax",
    "mov rax, rdx",
    "xor edx, edx",
    "mov ecx, 1000",
    "div rcx",
    "mov [rdi+8], rax",
    "7: xor eax, eax",
    "ret",
    "squall_tracer_clocks_end:",
    streak_reads_min = const STREAK_READS_MIN,
);

unsafe extern "C" {
    safe static squall_tracer_clocks: u8;
    safe static squall_tracer_clocks_end: u8;
}

/// The tracer's mapping of the shared time page.
#[derive(Debug)]
pub(crate) struct TimePage {
    descriptor: OwnedFd,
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
        (CODE..ADDRESS + LENGTH as u64).contains(&call.frame().instruction)
    }

    /// Returns the caller's frame if the thread is stopped in a clock read, and `None` otherwise.
    pub(crate) fn caller(call: &Call, memory: Memory) -> Option<Frame> {
        if !Self::is_clock_read_stop(call) {
            return None;
        }
        // The code has pushed four registers.
        let place = Address(call.frame().stack_pointer).plus(32);
        let [instruction] = memory.read_words(place).ok()?;
        Some(Frame { instruction, stack_pointer: place.plus(8).0, ..call.frame() })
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
        let before = ptrace::registers(process);
        let memory = Memory::of(process);
        let text = memory.read(Address(before.rip), 2)?;
        memory.write_code(Address(before.rip), &[0x0f, 0x05])?; // syscall
        let protection = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
        let flags = (libc::MAP_SHARED | libc::MAP_FIXED) as u64;
        let page = [ADDRESS, LENGTH as u64, protection, flags, DESCRIPTOR as u64, 0];
        if call(process, &before, libc::SYS_mmap, page) != ADDRESS {
            return Err(io::Error::other("it cannot map the simulated clock page"));
        }
        // The TSC is also a clock, so make `rdtsc` raise a signal.
        let counter = [libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64, 0, 0, 0, 0];
        call(process, &before, libc::SYS_prctl, counter);
        memory.write_code(Address(before.rip), &text)?;
        ptrace::set_registers(process, &user_regs_struct { orig_rax: u64::MAX, ..before });
        memory.write_code(Address(CODE), clock_functions())
    }
}

impl Drop for TimePage {
    fn drop(&mut self) {
        // SAFETY: this is the mapping created in `new`, and no references to it remain.
        unsafe { libc::munmap(std::ptr::from_ref(self.words).cast_mut().cast(), LENGTH) };
    }
}

/// Injects a system call into a stopped thread and returns the result. The thread must be at a `syscall` instruction.
fn call(thread: pid_t, before: &user_regs_struct, number: libc::c_long, arguments: [u64; 6]) -> u64 {
    let [rdi, rsi, rdx, r10, r8, r9] = arguments;
    let rax = number.cast_unsigned();
    let registers = user_regs_struct { rax, rdi, rsi, rdx, r10, r8, r9, orig_rax: u64::MAX, ..*before };
    ptrace::set_registers(thread, &registers);
    ptrace::step(thread);
    ptrace::registers(thread).rax
}

fn clock_functions() -> &'static [u8] {
    let (first, end) = (&raw const squall_tracer_clocks, &raw const squall_tracer_clocks_end);
    // SAFETY: the two symbols enclose the code above.
    let code = unsafe { std::slice::from_raw_parts(first, end.offset_from_unsigned(first)) };
    assert!(CODE + code.len() as u64 <= SPARE_CODE.start, "the code fits its page");
    code
}

/// Returns the replacement code for a vDSO function, or `None` if it needs no patch.
pub(crate) fn replacement(function: &str) -> Option<Vec<u8>> {
    let jump = |offset: u64| {
        let address = (CODE + offset).to_ne_bytes();
        [&[0x48, 0xb8], address.as_slice(), &[0xff, 0xe0]].concat() // mov rax, address; jmp rax
    };
    match function.trim_start_matches("__vdso_") {
        "clock_gettime" => Some(jump(0)),
        "time" => Some(jump(0x100)),
        "gettimeofday" => Some(jump(0x180)),
        // Report CPU 0 and NUMA node 0: for rdi and rsi, "test; jz over; and dword [ptr], 0". Then "xor eax, eax; ret".
        "getcpu" => Some(b"\x48\x85\xff\x74\x03\x83\x27\0\x48\x85\xf6\x74\x03\x83\x26\0\x31\xc0\xc3".into()),
        // Return `ENOSYS`, so that programs fall back to the system call.
        "getrandom" => Some(vec![0x48, 0xc7, 0xc0, 0xda, 0xff, 0xff, 0xff, 0xc3]), // mov rax, -38; ret
        _ => None,
    }
}
