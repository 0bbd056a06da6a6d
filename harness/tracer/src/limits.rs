//! Resource limits that protect the host, and other reasons why the tracer may kill a program without a verdict.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// The default limit on the total size of a machine's files.
pub const DISK_BYTES: u64 = 2 << 30;

/// The maximum number of threads across all of a program's processes.
pub const THREADS_MAX: usize = 4_096;

/// Why the tracer killed a program that had not itself failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cutoff {
    /// The machine reached its disk usage limit.
    Disk,
    /// The program reached its limit on stdout and stderr output.
    Output,
    /// The program has more than [`THREADS_MAX`] threads.
    Threads,
    /// All programs were [interrupted](interrupt_programs).
    Interrupt,
    /// A thread was found spinning in this loop. Restarting the run with the loop registered in advance makes it
    /// deterministic.
    Loop(SpinLoop),
}

/// A spin loop, in which a thread waits for another thread or for the clock without making a system call.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SpinLoop {
    /// The executable of the process.
    pub executable: std::path::PathBuf,
    /// How the tracer recognizes the loop.
    pub place: LoopPlace,
    /// The simulated time at which a thread first spun in the loop.
    pub from_ns: u64,
}

/// Identifies a spin loop within its executable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum LoopPlace {
    /// The address of an instruction inside the loop.
    Instruction(u64),
    /// The ID of the streak of clock reads that a calibration loop makes.
    ClockReads(u64),
}

/// A preemption of a CPU-bound thread at a nondeterministic point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preemption {
    /// The thread ID as seen by the program.
    pub thread: u32,
    /// The thread's stack trace, innermost frame first.
    pub stack: Vec<String>,
}

/// True if an interrupt was requested. The flag is global because signals apply to the whole process.
static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Kills every current and future program traced by this process at its next time slice.
pub fn interrupt_programs() {
    IS_INTERRUPTED.store(true, Ordering::Relaxed);
}

/// Returns true if [`interrupt_programs`] has been called.
pub fn are_programs_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}

/// The CPU time of all traced threads that have exited, in nanoseconds.
pub(crate) static TRACED_CPU_NS: AtomicU64 = AtomicU64::new(0);

/// Returns the CPU time of all programs that this process has traced to their end. The kernel does not count them as
/// children of this process, because the init process of their namespace reaps them.
pub fn traced_cpu_time() -> Duration {
    Duration::from_nanos(TRACED_CPU_NS.load(Ordering::Relaxed))
}
