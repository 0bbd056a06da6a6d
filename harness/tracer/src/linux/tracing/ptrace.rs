//! Wrappers around ptrace(2) for inspecting and resuming stopped threads.
//!
//! Thread IDs are those in the tracer's PID namespace. Every request fails for a thread that was killed externally, and
//! [`wait`] then reports its death.

use std::cell::Cell;
use std::io;
use std::time::Duration;

use libc::{c_int, c_ulong, c_void, pid_t, user_regs_struct};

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
unsafe fn request(operation: libc::c_uint, thread: pid_t, address: usize, data: usize) -> io::Result<()> {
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

/// The number of hardware breakpoints on x86-64.
pub(crate) const BREAKPOINTS_MAX: usize = 4;

/// Replaces a stopped thread's hardware breakpoints. Each raises `SIGTRAP` before its instruction executes.
pub(crate) fn set_breakpoints(thread: pid_t, addresses: &[u64]) -> io::Result<()> {
    /// The debug control register, DR7, which has two enable bits for each of DR0 to DR3.
    const DR7: usize = 7;
    assert!(addresses.len() <= BREAKPOINTS_MAX, "too many hardware breakpoints");
    let set = |register: usize, value: u64| {
        let place = std::mem::offset_of!(libc::user, u_debugreg) + 8 * register;
        // SAFETY: both arguments are plain integers.
        unsafe { request(libc::PTRACE_POKEUSER, thread, place, value as usize) }
    };
    addresses.iter().enumerate().try_for_each(|(register, address)| set(register, *address))?;
    set(DR7, (0..addresses.len()).map(|register| 1 << (2 * register)).sum())
}

/// Returns a stopped thread's XMM registers, or zeros if the thread is gone.
pub(crate) fn vector_registers(thread: pid_t) -> [u32; 64] {
    // SAFETY: the struct contains only integers, so all zeros is valid.
    let mut registers: libc::user_fpregs_struct = unsafe { std::mem::zeroed() };
    // SAFETY: the kernel writes one `user_fpregs_struct`.
    let _ = unsafe { request(libc::PTRACE_GETFPREGS, thread, 0, &raw mut registers as usize) };
    registers.xmm_space
}

/// The number of general-purpose registers.
pub(crate) const REGISTERS: u8 = 16;

/// Returns the general-purpose register with the given x86-64 encoding.
pub(crate) fn register(registers: &mut user_regs_struct, number: u8) -> &mut u64 {
    let user_regs_struct {
        rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15, ..
    } = registers;
    let all = [rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15];
    all.into_iter().nth(number.into()).expect("a valid register number")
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
fn signal_code(thread: pid_t) -> io::Result<c_int> {
    let mut information: [c_int; 32] = [0; 32];
    // SAFETY: the array is 128 bytes long, the size of a `siginfo_t`.
    unsafe { request(libc::PTRACE_GETSIGINFO, thread, 0, information.as_mut_ptr() as usize) }?;
    Ok(information[2])
}

/// Returns the address of the breakpoint instruction that has raised a thread's `SIGTRAP`, or `None` if the signal has
/// another cause.
pub(crate) fn executed_breakpoint(thread: pid_t) -> Option<u64> {
    (signal_code(thread).ok()? == libc::SI_KERNEL).then(|| registers(thread).rip.wrapping_sub(1))
}

/// Moves a thread back to the breakpoint instruction that it has just executed.
pub(crate) fn rewind_breakpoint(thread: pid_t) {
    /// Keeps a hardware breakpoint at the same address from firing a second time.
    const RESUME_FLAG: u64 = 1 << 16;
    let old = registers(thread);
    set_registers(
        thread,
        &user_regs_struct { rip: old.rip.wrapping_sub(1), eflags: old.eflags | RESUME_FLAG, ..old },
    );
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

/// Returns a stopped thread's extended register state (the XSAVE area).
pub(crate) fn extended_state(thread: pid_t) -> io::Result<Vec<u8>> {
    const BYTES_MAX: usize = 32 << 10;
    exchange_extended_state(libc::PTRACE_GETREGSET, thread, vec![0; BYTES_MAX])
}

pub(crate) fn set_extended_state(thread: pid_t, state: &[u8]) -> io::Result<()> {
    exchange_extended_state(libc::PTRACE_SETREGSET, thread, state.to_vec()).map(drop)
}

fn exchange_extended_state(
    operation: libc::c_uint,
    thread: pid_t,
    mut state: Vec<u8>,
) -> io::Result<Vec<u8>> {
    const NT_X86_XSTATE: usize = 0x202;
    let mut room = libc::iovec { iov_base: state.as_mut_ptr().cast(), iov_len: state.len() };
    // SAFETY: the kernel accesses at most the buffer's length, and stores the actual length in the `iovec`.
    unsafe { request(operation, thread, NT_X86_XSTATE, &raw mut room as usize) }?;
    Ok(state[..room.iov_len].to_vec())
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

/// Returns a stopped thread's registers, or zeros if the thread is gone.
pub(crate) fn registers(thread: pid_t) -> user_regs_struct {
    // SAFETY: the struct contains only integers, so all zeros is valid.
    let mut registers: user_regs_struct = unsafe { std::mem::zeroed() };
    // SAFETY: the kernel writes one `user_regs_struct`.
    let _ = unsafe { request(libc::PTRACE_GETREGS, thread, 0, &raw mut registers as usize) };
    registers
}

/// Sets the registers of a stopped thread.
pub(crate) fn set_registers(thread: pid_t, registers: &user_regs_struct) {
    // SAFETY: the kernel reads one `user_regs_struct`.
    let _ = unsafe { request(libc::PTRACE_SETREGS, thread, 0, std::ptr::from_ref(registers) as usize) };
}

/// Skips a thread's system call and makes it return `result`. The thread must be stopped at syscall entry.
pub(crate) fn skip_call(thread: pid_t, registers: &user_regs_struct, result: i64) {
    set_registers(
        thread,
        &user_regs_struct { orig_rax: u64::MAX, rax: result.cast_unsigned(), ..*registers },
    );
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
        0 if libc::WSTOPSIG(status) == libc::SIGTRAP | 0x80 => Stop::Boundary,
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
