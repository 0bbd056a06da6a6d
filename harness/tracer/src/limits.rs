//! The limits that protect the host from a program, and the other reasons for which the tracer ends one without a verdict.

use std::sync::atomic::{AtomicBool, Ordering};

/// The bytes that the files of a machine may take, unless it has another limit.
pub const DISK_BYTES: u64 = 2 << 30;

/// The most threads of a program, in all its processes.
pub const THREADS_MAX: usize = 4_096;

/// The reason why the tracer has ended a program that has done nothing wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cutoff {
    /// The files of its machine have reached their limit.
    Disk,
    /// Its standard streams have reached their limit.
    Output,
    /// It has more than [`THREADS_MAX`] threads.
    Threads,
    /// All programs were [interrupted](interrupt_programs).
    Interrupt,
    /// A thread has waited in this loop. The run repeats if it begins again, and its programs expect the loop.
    Loop(WaitingLoop),
}

/// A loop in which a thread waits for another one, without a system call.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WaitingLoop {
    /// The executable of the process.
    pub executable: std::path::PathBuf,
    /// The address of an instruction of the loop.
    pub address: u64,
    /// The time of the run at which a thread has first waited there.
    pub from_ns: u64,
}

/// A computation that the tracer has interrupted at a place which differs from run to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preemption {
    /// The number of the thread, as its program sees it.
    pub thread: u32,
    /// The functions that the thread was in, the innermost first.
    pub stack: Vec<String>,
}

/// A signal concerns the whole process, and so does this flag.
static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Ends every program of this process at its next turn, from now on.
pub fn interrupt_programs() {
    IS_INTERRUPTED.store(true, Ordering::Relaxed);
}

/// Returns true after [`interrupt_programs`].
pub fn are_programs_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}
