//! The operating system's view of a stopped thread: its registers, and how it goes on.
//!
//! Threads are named by their numbers, as the tracer sees them. A thread that has been killed from outside fails every
//! request; [`wait`] then reports its end.

use std::cell::Cell;
use std::io;
use std::time::Duration;

use libc::{c_int, c_ulong, c_void, pid_t, user_regs_struct};

/// The options of every traced thread. Its end follows from that of the tracer.
const OPTIONS: c_int = libc::PTRACE_O_TRACESECCOMP
    | libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_TRACEVFORKDONE
    | libc::PTRACE_O_TRACEEXEC
    | libc::PTRACE_O_TRACEEXIT
    | libc::PTRACE_O_TRACESYSGOOD
    | libc::PTRACE_O_EXITKILL;

/// The reason why a thread has stopped, or its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// It is about to execute a system call that the filter selects.
    Call,
    /// It has created a thread of its process.
    NewThread(pid_t),
    /// It has created a process.
    NewProcess(pid_t),
    /// It has created a process, and waits in the kernel until that executes a program or ends.
    NewProcessAwaited(pid_t),
    /// It has executed a program.
    Executed,
    /// A signal is about to be delivered.
    Signal(c_int),
    /// It ends, with its whole process, because of a signal.
    Dying(c_int),
    /// It is at the beginning or the end of a system call.
    Boundary,
    /// The tracer has interrupted it.
    Interrupted,
    /// A signal has stopped its process, until another one continues it.
    Suspended,
    /// Another stop, after which the thread simply goes on.
    Passing,
    /// It has exited with a code.
    Exited(c_int),
    /// It was killed by a signal.
    Killed(c_int),
    /// It no longer exists under its number.
    Vanished,
}

thread_local! {
    /// The CPU time of the traced threads that have ended, in nanoseconds.
    static USED_NS: Cell<u64> = const { Cell::new(0) };
    /// The number of requests that this thread has made. Without a new one, no traced thread has done anything.
    pub(crate) static REQUESTS: Cell<u64> = const { Cell::new(0) };
}

/// Returns the CPU time of all programs of this thread that have ended since the last call.
pub fn take_processor_time() -> Duration {
    Duration::from_nanos(USED_NS.take())
}

/// Returns the CPU time that a thread has used. Other programs on this machine do not count.
pub(crate) fn processor_time_ns(thread: pid_t) -> u64 {
    let statistics = std::fs::read_to_string(format!("/proc/{thread}/schedstat")).unwrap_or_default();
    statistics.split(' ').next().and_then(|time| time.parse().ok()).unwrap_or_default()
}

/// Makes a request of `ptrace`.
///
/// # Safety
///
/// If the operation reads or writes at `address` or `data` in this process, that must be valid memory of the size that it expects.
unsafe fn request(operation: libc::c_uint, thread: pid_t, address: usize, data: usize) -> io::Result<()> {
    REQUESTS.set(REQUESTS.get() + 1);
    // SAFETY: the caller passes the memory that the operation expects.
    let result = unsafe { libc::ptrace(operation, thread, address as *mut c_void, data as *mut c_void) };
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// The requests whose data is a number, not an address.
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

/// Begins to trace a process, with all that it will create.
pub(crate) fn seize(process: pid_t) -> io::Result<()> {
    control(process, Control::Seize)
}

/// Lets a thread go on, with a signal if it is not 0.
pub(crate) fn resume(thread: pid_t, signal: c_int) {
    // A thread that was killed meanwhile cannot go on, and `wait` reports that.
    let _ = control(thread, Control::Resume { signal });
}

/// Lets a thread go on to the beginning or the end of a system call, with a signal if it is not 0.
pub(crate) fn resume_to_boundary(thread: pid_t, signal: c_int) {
    let _ = control(thread, Control::ResumeToBoundary { signal });
}

/// Stops a thread. If it is stopped already, its next system call cannot sleep.
pub(crate) fn interrupt(thread: pid_t) {
    let _ = control(thread, Control::Interrupt);
}

/// Stops to trace a stopped thread.
pub(crate) fn detach(thread: pid_t) {
    let _ = control(thread, Control::Detach);
}

/// Lets a thread execute one instruction.
pub(crate) fn step(thread: pid_t) {
    while control(thread, Control::Step).is_ok() && wait(thread) == Stop::Call {}
}

/// Lets a thread execute one instruction, which is no system call. The error is the stop that has come in its place.
pub(crate) fn try_step(thread: pid_t) -> Result<(), Stop> {
    let _ = control(thread, Control::Step);
    match wait(thread) {
        Stop::Signal(libc::SIGTRAP) => Ok(()),
        stop => Err(stop),
    }
}

/// Returns the signals that a stopped thread blocks.
pub(crate) fn blocked_signals(thread: pid_t) -> u64 {
    let mut signals = 0_u64;
    // SAFETY: the kernel writes as many bytes as the address says.
    let _ = unsafe { request(libc::PTRACE_GETSIGMASK, thread, size_of::<u64>(), &raw mut signals as usize) };
    signals
}

pub(crate) fn block_signals(thread: pid_t, signals: u64) {
    // SAFETY: the kernel reads as many bytes as the address says.
    let _ =
        unsafe { request(libc::PTRACE_SETSIGMASK, thread, size_of::<u64>(), &raw const signals as usize) };
}

/// The number of breakpoints that the CPU has.
pub(crate) const BREAKPOINTS_MAX: usize = 4;

/// Lets a stopped thread get `SIGTRAP` before the instructions at these addresses, and nowhere else.
pub(crate) fn set_breakpoints(thread: pid_t, addresses: &[u64]) -> io::Result<()> {
    /// The register that switches each of the first four on, by one of two bits.
    const SWITCHES: usize = 7;
    assert!(addresses.len() <= BREAKPOINTS_MAX, "the CPU has no more registers");
    let set = |register: usize, value: u64| {
        let place = std::mem::offset_of!(libc::user, u_debugreg) + 8 * register;
        // SAFETY: the address and the data are numbers.
        unsafe { request(libc::PTRACE_POKEUSER, thread, place, value as usize) }
    };
    addresses.iter().enumerate().try_for_each(|(register, address)| set(register, *address))?;
    set(SWITCHES, (0..addresses.len()).map(|register| 1 << (2 * register)).sum())
}

/// Returns the vector registers of a stopped thread; zeros if it no longer exists.
pub(crate) fn vector_registers(thread: pid_t) -> [u32; 64] {
    // SAFETY: the registers are numbers, for which zeros are valid.
    let mut registers: libc::user_fpregs_struct = unsafe { std::mem::zeroed() };
    // SAFETY: the kernel writes one `user_fpregs_struct`.
    let _ = unsafe { request(libc::PTRACE_GETFPREGS, thread, 0, &raw mut registers as usize) };
    registers.xmm_space
}

/// The number of general registers.
pub(crate) const REGISTERS: u8 = 16;

/// Returns the general register that instructions name by this number.
pub(crate) fn register(registers: &mut user_regs_struct, number: u8) -> &mut u64 {
    let user_regs_struct {
        rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15, ..
    } = registers;
    let all = [rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15];
    all.into_iter().nth(number.into()).expect("the number of a register")
}

/// Sends a signal to a process. The caller must not have waited for its end, because its number may then be another's.
pub(crate) fn send_signal(process: pid_t, signal: c_int) {
    assert!(process > 0, "the number {process} would reach a whole group of processes");
    // SAFETY: the call has no pointers.
    unsafe { libc::kill(process, signal) };
}

/// Returns true if a thread that was stopped is on its way to its end, or has stopped there.
pub(crate) fn is_dying(thread: pid_t) -> bool {
    is_at_event(thread, libc::PTRACE_EVENT_EXIT).unwrap_or(true)
}

/// Returns true if the filter has stopped a thread.
pub(crate) fn is_at_filter(thread: pid_t) -> bool {
    is_at_event(thread, libc::PTRACE_EVENT_SECCOMP).unwrap_or(false)
}

fn is_at_event(thread: pid_t, event: c_int) -> io::Result<bool> {
    let mut information: [c_int; 32] = [0; 32];
    // SAFETY: the array has the 128 bytes of a `siginfo_t`.
    unsafe { request(libc::PTRACE_GETSIGINFO, thread, 0, information.as_mut_ptr() as usize) }?;
    Ok(information[2] == libc::SIGTRAP | event << 8)
}

/// A `siginfo_t`. Its first byte is the number of the signal.
pub(crate) type SignalDetails = [u8; 128];

/// Returns the signals that wait for a stopped thread, or else those for its whole process.
pub(crate) fn pending_signals(thread: pid_t, of_process: bool) -> Vec<SignalDetails> {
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

/// Returns all registers of a stopped thread beyond the general ones.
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
    // SAFETY: the kernel reads or writes at most the bytes of the vector, and notes their number.
    unsafe { request(operation, thread, NT_X86_XSTATE, &raw mut room as usize) }?;
    Ok(state[..room.iov_len].to_vec())
}

/// Returns true if a thread has stopped at the beginning of a system call, not at its end.
pub(crate) fn is_before_call(thread: pid_t) -> bool {
    let mut kind = 0_u8;
    // SAFETY: the kernel writes as many bytes as the address says, which is one.
    let _ = unsafe { request(libc::PTRACE_GET_SYSCALL_INFO, thread, 1, &raw mut kind as usize) };
    kind == libc::PTRACE_SYSCALL_INFO_ENTRY
}

/// Returns the number that belongs to the event at which a thread has stopped.
pub(crate) fn event_message(thread: pid_t) -> c_int {
    let mut message: c_ulong = 0;
    // SAFETY: the kernel writes one `c_ulong`.
    let _ = unsafe { request(libc::PTRACE_GETEVENTMSG, thread, 0, &raw mut message as usize) };
    c_int::try_from(message).unwrap_or_default()
}

/// Returns the registers of a stopped thread; zeros if it no longer exists.
pub(crate) fn registers(thread: pid_t) -> user_regs_struct {
    // SAFETY: the registers are numbers, for which zeros are valid.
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

/// Lets a thread that is stopped before a system call return from it with `result`, without executing it.
pub(crate) fn skip_call(thread: pid_t, registers: &user_regs_struct, result: i64) {
    set_registers(
        thread,
        &user_regs_struct { orig_rax: u64::MAX, rax: result.cast_unsigned(), ..*registers },
    );
}

/// Waits until a thread stops or ends.
pub(crate) fn wait(thread: pid_t) -> Stop {
    loop {
        if let Some(stop) = wait_until_tick(thread) {
            return stop;
        }
    }
}

/// Waits until a thread stops or ends. Returns nothing if a signal to the tracer comes first.
pub(crate) fn wait_until_tick(thread: pid_t) -> Option<Stop> {
    let mut status = 0;
    // SAFETY: `status` is a place for the status.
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
        libc::PTRACE_EVENT_VFORK => Stop::NewProcessAwaited(message()),
        libc::PTRACE_EVENT_EXEC => Stop::Executed,
        libc::PTRACE_EVENT_EXIT => {
            USED_NS.set(USED_NS.get() + processor_time_ns(thread));
            match libc::WTERMSIG(message()) {
                0 => Stop::Passing,
                signal => Stop::Dying(signal),
            }
        }
        _ => Stop::Passing,
    }
}
