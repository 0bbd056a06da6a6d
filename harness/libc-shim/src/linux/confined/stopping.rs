//! Bounds the cost of threads that keep looping after their node has stopped.
//!
//! A real crash kills every thread, so correct code may retry a failed `accept` or a closed channel forever. Here the
//! threads keep running so that they can free their memory, and such a loop would spin.
//!
//! - A loop that repeats a futile call is slowed down until the scheduler abandons its thread.
//! - A loop that makes no call is sampled by a timer signal. If its registers and stack recur, it is abandoned the next
//!   time that it is receiving from a channel. Elsewhere it might hold a process-wide lock, such as that of `println!`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::{CStr, c_int, c_long};
use std::fs::File;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Once, OnceLock};

use object::{Endianness, Object, ObjectSection, ObjectSymbol, ReadCache, SymbolKind};
use squall_model::digest::mix;

use super::super::arch::cpu_state;
use super::super::system_call::raw;

use super::call::{Syscall, SyscallResult, zeroed};
use super::filter::{base, is_own_code};
use super::threads::{NS_PER_MS, Thread};
use super::world::{World, is_inside, with_world};

/// How often a thread may repeat a futile call on one descriptor at full speed. This covers bounded retry loops.
const FUTILE_CALLS_MAX: u32 = 64;
/// How often a thread may read the monotonic clock at full speed.
const CLOCK_READS_MAX: u32 = 10_000;
/// The delay after each further call. It is long enough for the timers of other threads to expire in between.
const DELAY_NS: u64 = 100 * NS_PER_MS;
/// The signal of the sampling timer. By default, programs and debuggers ignore it.
const SIGNAL: c_int = libc::SIGURG;
/// The wall-clock schedule of the samples. Most nodes have stopped before the first one.
const SCHEDULE: libc::itimerspec = libc::itimerspec {
    it_value: libc::timespec { tv_sec: 0, tv_nsec: 10_000_000 },
    it_interval: libc::timespec { tv_sec: 0, tv_nsec: 1_000_000 },
};
/// The delay before the next sample once a loop is known to be endless. Few samples hit the code of its channel.
const RETRY_AFTER: libc::timespec = libc::timespec { tv_sec: 0, tv_nsec: 50_000 };
/// The number of recent samples that a new sample is compared with.
const SAMPLES_MAX: usize = 64;
/// The depth of the deepest stack that is sampled, in bytes.
const STACK_BYTES_MAX: usize = 64 << 10;

/// The modules and crates that implement channels.
const CHANNELS: [&str; 5] = ["mpmc", "mpsc", "_channel", "flume", "kanal"];

/// The start and end addresses of the functions that receive from a channel.
static RECEIVERS: OnceLock<Vec<(usize, usize)>> = OnceLock::new();
static NEEDS_RECEIVERS: AtomicBool = AtomicBool::new(false);

/// The calls and states that a thread has repeated since its node stopped.
#[derive(Default)]
pub(super) struct Repetitions {
    /// The number of futile calls, by system call number and descriptor.
    calls: RefCell<BTreeMap<(c_long, c_int), u32>>,
    clock_reads: Cell<u32>,
    /// An address in the thread's outermost stack frame.
    pub(super) stack_top: Cell<usize>,
    /// The most recent distinct samples, newest first.
    samples: Cell<Option<[u64; SAMPLES_MAX]>>,
    /// The time slice in which a sample has recurred.
    endless_slice: Cell<Option<u64>>,
}

impl Repetitions {
    /// Records a sample. Returns true if the thread has returned to an earlier state within this time slice.
    fn add_sample(&self, slice: u64, state: u64) -> bool {
        let (mut samples, sample) = (self.samples.get().unwrap_or([0; SAMPLES_MAX]), state ^ mix(slice));
        // On a busy machine, the thread may not have run at all since the last sample.
        if samples[0] != sample {
            if samples.contains(&sample) {
                self.endless_slice.set(Some(slice));
            }
            samples.rotate_right(1);
            samples[0] = sample;
            self.samples.set(Some(samples));
        }
        self.endless_slice.get() == Some(slice)
    }
}

/// Delays a stopped node's thread if it keeps making a call that fails, reaches the end of its input, or only polls.
pub(super) fn after_call(thread: &Thread, call: &Syscall, result: SyscallResult) {
    thread.repetitions.samples.set(None);
    let descriptor = match (call.number(), result) {
        (libc::SYS_sched_yield, _) => 0,
        (_, Err(_))
        | (libc::SYS_read | libc::SYS_readv | libc::SYS_recvfrom, Ok(0))
        | (libc::SYS_epoll_pwait, _) => call.arguments()[0].int(),
        _ => return,
    };
    let key = (call.number(), descriptor);
    let count =
        *thread.repetitions.calls.borrow_mut().entry(key).and_modify(|count| *count += 1).or_insert(1);
    if count > FUTILE_CALLS_MAX {
        thread.sleep(DELAY_NS);
    }
}

/// Calls `act` if the current thread is running the code of a stopped node.
fn with_stopped_thread(act: impl FnOnce(&World, &Thread)) {
    with_world(|world| {
        if let Some(world) = world
            && let Some(thread) = world.current_thread()
            && thread.is_dying()
            && !is_inside()
        {
            act(world, thread);
        }
    });
}

/// Delays a stopped node's thread if it keeps reading the clock, as a loop over `recv_timeout` does.
pub(crate) fn before_clock_read() {
    with_stopped_thread(|_, thread| {
        let reads = &thread.repetitions.clock_reads;
        reads.set(reads.get() + 1);
        thread.repetitions.samples.set(None);
        if reads.get() > CLOCK_READS_MAX {
            thread.sleep(DELAY_NS);
        }
    });
}

/// A timer that samples the threads of the current run until it is dropped.
pub(super) struct Sampler(c_int);

impl Sampler {
    /// Starts sampling. Returns `None` if the kernel has no timer left, or the program handles the signal itself.
    pub(super) fn start() -> Option<Self> {
        static INSTALLED: Once = Once::new();
        let (mut action, mut event, mut timer): (libc::sigaction, libc::sigevent, c_int) =
            (zeroed(), zeroed(), 0);
        let handler = on_signal as *const () as usize;
        // SAFETY: all pointers refer to local variables of the right types, and the handler matches its flags.
        unsafe {
            libc::sigaction(SIGNAL, std::ptr::null(), &raw mut action);
            if ![libc::SIG_DFL, handler].contains(&action.sa_sigaction) {
                return None;
            }
            (action.sa_sigaction, action.sa_flags) = (handler, libc::SA_SIGINFO | libc::SA_RESTART);
            INSTALLED.call_once(|| _ = libc::sigaction(SIGNAL, &raw const action, std::ptr::null_mut()));
            (event.sigev_notify, event.sigev_signo) = (libc::SIGEV_THREAD_ID, SIGNAL);
            event.sigev_notify_thread_id = libc::gettid();
            let (clock, schedule) = (libc::CLOCK_MONOTONIC.into(), SCHEDULE);
            if raw(
                libc::SYS_timer_create,
                [clock, &raw const event as c_long, &raw mut timer as c_long, 0, 0, 0],
            ) != 0
            {
                return None;
            }
            raw(libc::SYS_timer_settime, [timer.into(), 0, &raw const schedule as c_long, 0, 0, 0]);
        }
        Some(Self(timer))
    }
}

impl Drop for Sampler {
    fn drop(&mut self) {
        // SAFETY: the call takes only a number.
        unsafe { raw(libc::SYS_timer_delete, [self.0.into(), 0, 0, 0, 0, 0]) };
    }
}

/// Returns an interrupted thread's instruction pointer and a hash of its registers and stack, or `None` if the thread
/// must not be abandoned now.
fn sample(thread: &Thread, context: &libc::mcontext_t) -> Option<(usize, u64)> {
    let ((instruction, bottom, mut hash), top) = (cpu_state(context), thread.repetitions.stack_top.get());
    // The C library and the panic hook hold process-wide locks.
    if !is_own_code(instruction) || std::thread::panicking() || top.checked_sub(bottom)? > STACK_BYTES_MAX {
        return None;
    }
    for address in (bottom.next_multiple_of(8)..top).step_by(8) {
        // SAFETY: the aligned word lies between two addresses of the thread's stack.
        hash = mix(hash ^ unsafe { (address as *const u64).read_volatile() });
    }
    Some((instruction, hash))
}

/// Abandons the interrupted thread if it is in an endless loop over a channel. Must not allocate.
unsafe extern "C" fn on_signal(_: c_int, signal: *mut libc::siginfo_t, context: *mut libc::ucontext_t) {
    with_stopped_thread(|world, thread| {
        // SAFETY: the kernel passes a valid context.
        let Some((instruction, state)) = sample(thread, unsafe { &(*context).uc_mcontext }) else { return };
        if !thread.repetitions.add_sample(world.slot().switches.load(Relaxed), state) {
            return;
        }
        NEEDS_RECEIVERS.store(true, Relaxed);
        if RECEIVERS.get().into_iter().flatten().any(|(start, end)| (*start..*end).contains(&instruction)) {
            let mask = 1_u64 << (SIGNAL - 1);
            // SAFETY: the call only reads the mask. It is needed because this handler never returns.
            unsafe {
                raw(
                    libc::SYS_rt_sigprocmask,
                    [libc::SIG_UNBLOCK.into(), &raw const mask as c_long, 0, 8, 0, 0],
                )
            };
            thread.suspend_forever();
        }
        let schedule = libc::itimerspec { it_value: RETRY_AFTER, ..SCHEDULE };
        // SAFETY: the kernel passes valid signal information, in which a timer's ID takes the place of the sender's PID.
        unsafe {
            if (*signal).si_code == libc::SI_TIMER {
                raw(
                    libc::SYS_timer_settime,
                    [(*signal).si_pid().into(), 0, &raw const schedule as c_long, 0, 0, 0],
                );
            }
        }
    });
}

/// Reads the symbol table if the signal handler needs it. The handler cannot allocate, so the watchdog calls this.
pub(super) fn find_receivers_if_needed() {
    if NEEDS_RECEIVERS.load(Relaxed) {
        RECEIVERS.get_or_init(|| find_receivers().unwrap_or_default());
    }
}

fn find_receivers() -> Option<Vec<(usize, usize)>> {
    let cache = ReadCache::new(File::open("/proc/self/exe").ok()?);
    let program = object::read::elf::ElfFile64::<Endianness, _>::parse(&cache).ok()?;
    // Reading all names at once saves two system calls per symbol.
    let names = program.section_by_name(".strtab")?.data().ok()?;
    let mut ranges = Vec::new();
    for symbol in program.symbols().filter(|symbol| symbol.kind() == SymbolKind::Text) {
        let offset = symbol.elf_symbol().st_name.get(program.endian()) as usize;
        let name = CStr::from_bytes_until_nul(names.get(offset..)?).ok()?.to_string_lossy();
        if name.contains("recv") && CHANNELS.iter().any(|channel| name.contains(channel)) {
            let start = base() + symbol.address() as usize;
            ranges.push((start, start + symbol.size() as usize));
        }
    }
    Some(ranges)
}
