//! Wrappers around ptrace(2) for inspecting and resuming stopped threads.
//!
//! Thread IDs are those in the tracer's PID namespace. Every request fails for a thread that was killed externally, and
//! [`wait`] then reports its death.

use std::cell::Cell;
use std::io;
use std::time::Duration;

use libc::{c_int, c_ulong, c_void, pid_t};

/// The ptrace options for every tracee. Tracees are killed when the tracer exits.
const OPTIONS: c_int = libc::PTRACE_O_TRACESECCOMP
    | libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_TRACEVFORKDONE
    | libc::PTRACE_O_TRACEEXEC
    | libc::PTRACE_O_TRACEEXIT
    | libc::PTRACE_O_TRACESYSGOOD
    | libc::PTRACE_O_EXITKILL;

/// The signal number and `si_code` of a syscall-entry or syscall-exit stop.
pub(crate) const BOUNDARY_SIGNAL: c_int = libc::SIGTRAP | 0x80;

/// Why a traced thread stopped or exited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The thread is about to execute a system call that the seccomp filter traps.
    Call,
    /// The thread created another thread in its process.
    NewThread(pid_t),
    /// The thread forked a new process.
    NewProcess(pid_t),
    /// The thread called `vfork`, and blocks until the child calls `execve` or exits.
    Vfork(pid_t),
    /// The thread completed an `execve`.
    Executed,
    /// A signal is about to be delivered.
    Signal(c_int),
    /// The thread and its whole process are about to die from this signal.
    Dying(c_int),
    /// A syscall-entry or syscall-exit stop.
    Boundary,
    /// The tracer stopped the thread with `PTRACE_INTERRUPT`.
    Interrupted,
    /// A group-stop: a signal suspended the process until it receives `SIGCONT`.
    Suspended,
    /// Any other stop, from which the thread is simply resumed.
    Passing,
    /// The thread exited with this code.
    Exited(c_int),
    /// The thread was killed by this signal.
    Killed(c_int),
    /// No thread with this ID exists anymore.
    Vanished,
}

thread_local! {
    /// The total CPU time of exited tracees, in nanoseconds.
    static USED_NS: Cell<u64> = const { Cell::new(0) };
    /// The number of ptrace requests that this thread has made. If it is unchanged, no tracee has run.
    pub(crate) static REQUESTS: Cell<u64> = const { Cell::new(0) };
}

/// Returns and resets the total CPU time of this thread's terminated programs.
pub fn take_cpu_time() -> Duration {
    Duration::from_nanos(USED_NS.take())
}

/// Returns the CPU time that a thread has used, which is unaffected by other load on the host.
pub(crate) fn cpu_time_ns(thread: pid_t) -> u64 {
    let statistics = std::fs::read_to_string(format!("/proc/{thread}/schedstat")).unwrap_or_default();
    statistics.split(' ').next().and_then(|time| time.parse().ok()).unwrap_or_default()
}

/// Issues a raw `ptrace` request.
///
/// # Safety
///
/// If the operation accesses `address` or `data` in this process, it must point to valid memory of the expected size.
pub(crate) unsafe fn request(
    operation: libc::c_uint,
    thread: pid_t,
    address: usize,
    data: usize,
) -> io::Result<()> {
    REQUESTS.set(REQUESTS.get() + 1);
    // SAFETY: the caller passes the memory that the operation expects.
    let result = unsafe { libc::ptrace(operation, thread, address as *mut c_void, data as *mut c_void) };
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// The ptrace requests whose data argument is an integer rather than a pointer.
#[derive(Clone, Copy, Debug)]
enum Control {
    Seize,
    Resume { signal: c_int },
    ResumeToBoundary { signal: c_int },
    Step,
    Interrupt,
    Detach,
}

fn control(thread: pid_t, control: Control) -> io::Result<()> {
    let (operation, data) = match control {
        Control::Seize => (libc::PTRACE_SEIZE, OPTIONS),
        Control::Resume { signal } => (libc::PTRACE_CONT, signal),
        Control::ResumeToBoundary { signal } => (libc::PTRACE_SYSCALL, signal),
        Control::Step => (libc::PTRACE_SINGLESTEP, 0),
        Control::Interrupt => (libc::PTRACE_INTERRUPT, 0),
        Control::Detach => (libc::PTRACE_DETACH, 0),
    };
    // SAFETY: none of these operations uses memory of this process.
    unsafe { request(operation, thread, 0, data as usize) }
}

/// Starts tracing a process and all its future threads and children.
pub(crate) fn seize(process: pid_t) -> io::Result<()> {
    control(process, Control::Seize)
}

/// Resumes a thread, delivering `signal` if it is nonzero.
pub(crate) fn resume(thread: pid_t, signal: c_int) {
    // This fails if the thread has been killed, which `wait` will report.
    let _ = control(thread, Control::Resume { signal });
}

/// Resumes a thread until the next syscall entry or exit, delivering `signal` if it is nonzero.
pub(crate) fn resume_to_boundary(thread: pid_t, signal: c_int) {
    let _ = control(thread, Control::ResumeToBoundary { signal });
}

/// Interrupts a thread. If it is already stopped, the interrupt stays pending and keeps its next system call from
/// blocking.
pub(crate) fn interrupt(thread: pid_t) {
    let _ = control(thread, Control::Interrupt);
}

/// Resumes a thread with an interrupt pending, using `resume`. Returns its next stop that is not a seccomp stop.
pub(crate) fn run_with_interrupt(thread: pid_t, resume: fn(pid_t, c_int)) -> Stop {
    // Every stop, including a seccomp stop, clears the pending interrupt.
    loop {
        interrupt(thread);
        resume(thread, 0);
        match wait(thread) {
            Stop::Call => {}
            stop => return stop,
        }
    }
}

/// Detaches from a stopped thread.
pub(crate) fn detach(thread: pid_t) {
    let _ = control(thread, Control::Detach);
}

/// Single-steps a thread.
pub(crate) fn step(thread: pid_t) {
    while control(thread, Control::Step).is_ok() && wait(thread) == Stop::Call {}
}

/// Single-steps an instruction that is not a system call. Returns `Err` if a different stop occurs instead.
pub(crate) fn try_step(thread: pid_t) -> Result<(), Stop> {
    let _ = control(thread, Control::Step);
    match wait(thread) {
        Stop::Signal(libc::SIGTRAP) => Ok(()),
        stop => Err(stop),
    }
}

/// Returns a stopped thread's signal mask.
pub(crate) fn blocked_signals(thread: pid_t) -> u64 {
    let mut signals = 0_u64;
    // SAFETY: the `address` argument is the buffer size, which bounds the kernel's write.
    let _ = unsafe { request(libc::PTRACE_GETSIGMASK, thread, size_of::<u64>(), &raw mut signals as usize) };
    signals
}

pub(crate) fn block_signals(thread: pid_t, signals: u64) {
    // SAFETY: the `address` argument is the buffer size, which bounds the kernel's read.
    let _ =
        unsafe { request(libc::PTRACE_SETSIGMASK, thread, size_of::<u64>(), &raw const signals as usize) };
}

/// Sends a signal to a process. The process must not have been reaped, because its PID could have been reused.
pub(crate) fn send_signal(process: pid_t, signal: c_int) {
    assert!(process > 0, "PID {process} would signal a whole process group");
    // SAFETY: the call takes no pointers.
    unsafe { libc::kill(process, signal) };
}

/// Returns true if a previously stopped thread is exiting or has reached its exit stop.
pub(crate) fn is_dying(thread: pid_t) -> bool {
    is_at_event(thread, libc::PTRACE_EVENT_EXIT).unwrap_or(true)
}

/// Returns true if the thread is in a seccomp stop.
pub(crate) fn is_at_filter(thread: pid_t) -> bool {
    is_at_event(thread, libc::PTRACE_EVENT_SECCOMP).unwrap_or(false)
}

fn is_at_event(thread: pid_t, event: c_int) -> io::Result<bool> {
    Ok(signal_code(thread)? == libc::SIGTRAP | event << 8)
}

/// Returns the `si_code` of a thread's current stop.
pub(crate) fn signal_code(thread: pid_t) -> io::Result<c_int> {
    let mut information: [c_int; 32] = [0; 32];
    // SAFETY: the array is 128 bytes long, the size of a `siginfo_t`.
    unsafe { request(libc::PTRACE_GETSIGINFO, thread, 0, information.as_mut_ptr() as usize) }?;
    Ok(information[2])
}

/// A raw `siginfo_t`. The first byte is the signal number.
pub(crate) type SigInfo = [u8; 128];

/// Returns a stopped thread's pending signals, or the process-wide ones if `of_process` is true.
pub(crate) fn pending_signals(thread: pid_t, of_process: bool) -> Vec<SigInfo> {
    let peek = |off| {
        let (wanted, mut details) =
            (libc::ptrace_peeksiginfo_args { off, flags: of_process.into(), nr: 1 }, [0; 128]);
        // SAFETY: the kernel reads the arguments, and writes at most one `siginfo_t`.
        let _ = unsafe {
            request(libc::PTRACE_PEEKSIGINFO, thread, &raw const wanted as usize, &raw mut details as usize)
        };
        details
    };
    (0..u64::MAX).map(peek).take_while(|details| details[0] != 0).collect()
}

/// Returns a stopped thread's register set of the given ELF note type.
pub(crate) fn register_set(thread: pid_t, kind: usize) -> io::Result<Vec<u8>> {
    const BYTES_MAX: usize = 32 << 10;
    let mut bytes = vec![0; BYTES_MAX];
    let length = read_register_set(thread, kind, &mut bytes)?;
    Ok(bytes[..length].to_vec())
}

/// Reads the start of a register set into `bytes`, and returns the number of bytes read.
pub(crate) fn read_register_set(thread: pid_t, kind: usize, bytes: &mut [u8]) -> io::Result<usize> {
    let mut room = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
    // SAFETY: the kernel writes at most the buffer's length, and stores the actual length in the `iovec`.
    unsafe { request(libc::PTRACE_GETREGSET, thread, kind, &raw mut room as usize) }?;
    Ok(room.iov_len)
}

pub(crate) fn write_register_set(thread: pid_t, kind: usize, bytes: &[u8]) -> io::Result<()> {
    let mut source = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
    // SAFETY: the kernel only reads the buffer, and stores the actual length in the `iovec`.
    unsafe { request(libc::PTRACE_SETREGSET, thread, kind, &raw mut source as usize) }
}

/// Returns true if the thread is stopped at syscall entry rather than syscall exit.
pub(crate) fn is_before_call(thread: pid_t) -> bool {
    let mut kind = 0_u8;
    // SAFETY: the `address` argument limits the kernel's write to one byte.
    let _ = unsafe { request(libc::PTRACE_GET_SYSCALL_INFO, thread, 1, &raw mut kind as usize) };
    kind == libc::PTRACE_SYSCALL_INFO_ENTRY
}

/// Returns the `PTRACE_GETEVENTMSG` value for the thread's current stop.
pub(crate) fn event_message(thread: pid_t) -> c_int {
    let mut message: c_ulong = 0;
    // SAFETY: the kernel writes one `c_ulong`.
    let _ = unsafe { request(libc::PTRACE_GETEVENTMSG, thread, 0, &raw mut message as usize) };
    c_int::try_from(message).unwrap_or_default()
}

/// Waits until a thread stops or exits.
pub(crate) fn wait(thread: pid_t) -> Stop {
    loop {
        if let Some(stop) = wait_until_tick(thread) {
            return stop;
        }
    }
}

/// Waits until a thread stops or exits. Returns `None` if a signal interrupts the tracer first.
pub(crate) fn wait_until_tick(thread: pid_t) -> Option<Stop> {
    super::counter::renew_trap();
    let mut status = 0;
    // SAFETY: `status` is valid for writes.
    if unsafe { libc::waitpid(thread, &raw mut status, libc::__WALL) } == thread {
        return Some(decode(thread, status));
    }
    (io::Error::last_os_error().kind() != io::ErrorKind::Interrupted).then_some(Stop::Vanished)
}

fn decode(thread: pid_t, status: c_int) -> Stop {
    if libc::WIFEXITED(status) {
        return Stop::Exited(libc::WEXITSTATUS(status));
    }
    if libc::WIFSIGNALED(status) {
        return Stop::Killed(libc::WTERMSIG(status));
    }
    let message = || event_message(thread);
    match status >> 16 {
        0 if libc::WSTOPSIG(status) == BOUNDARY_SIGNAL => Stop::Boundary,
        libc::PTRACE_EVENT_STOP if libc::WSTOPSIG(status) == libc::SIGTRAP => Stop::Interrupted,
        libc::PTRACE_EVENT_STOP => Stop::Suspended,
        0 => Stop::Signal(libc::WSTOPSIG(status)),
        libc::PTRACE_EVENT_SECCOMP => Stop::Call,
        libc::PTRACE_EVENT_CLONE => Stop::NewThread(message()),
        libc::PTRACE_EVENT_FORK => Stop::NewProcess(message()),
        libc::PTRACE_EVENT_VFORK => Stop::Vfork(message()),
        libc::PTRACE_EVENT_EXEC => Stop::Executed,
        libc::PTRACE_EVENT_EXIT => {
            let used_ns = cpu_time_ns(thread);
            USED_NS.set(USED_NS.get() + used_ns);
            crate::limits::TRACED_CPU_NS.fetch_add(used_ns, std::sync::atomic::Ordering::Relaxed);
            match libc::WTERMSIG(message()) {
                0 => Stop::Passing,
                signal => Stop::Dying(signal),
            }
        }
        _ => Stop::Passing,
    }
}
