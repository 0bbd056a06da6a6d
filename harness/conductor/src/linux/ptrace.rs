//! The operating system's view of a stopped thread: its registers, its memory, and how it goes on.
//!
//! Threads are named by their numbers, as the conductor sees them. A thread that has been killed from outside fails every
//! request; [`wait`] then reports its end.

use std::cell::Cell;
use std::io;
use std::time::Duration;

use libc::{c_int, c_ulong, c_void, iovec, pid_t, user_regs_struct};

/// The options of every traced thread. Its end follows from that of the conductor.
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
pub(super) enum Stop {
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
    /// The conductor has interrupted it.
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
    /// The processor time of the traced threads that have ended, in nanoseconds.
    static USED_NS: Cell<u64> = const { Cell::new(0) };
    /// The number of requests that this thread has made. Without a new one, no traced thread has done anything.
    pub(super) static REQUESTS: Cell<u64> = const { Cell::new(0) };
}

/// Returns the processor time of all programs of this thread that have ended since the last call.
pub fn take_processor_time() -> Duration {
    Duration::from_nanos(USED_NS.take())
}

/// Returns the processor time that a thread has used. Other programs on this machine do not count.
pub(super) fn processor_time_ns(thread: pid_t) -> u64 {
    let statistics = std::fs::read_to_string(format!("/proc/{thread}/schedstat")).unwrap_or_default();
    statistics.split(' ').next().and_then(|time| time.parse().ok()).unwrap_or_default()
}

fn request(operation: libc::c_uint, thread: pid_t, address: usize, data: usize) -> io::Result<()> {
    REQUESTS.set(REQUESTS.get() + 1);
    // SAFETY: the callers pass the arguments that the operation expects, and buffers that outlive the call.
    let result = unsafe { libc::ptrace(operation, thread, address as *mut c_void, data as *mut c_void) };
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Begins to trace a process, with all that it will create.
pub(super) fn seize(process: pid_t) -> io::Result<()> {
    request(libc::PTRACE_SEIZE, process, 0, OPTIONS as usize)
}

/// Lets a thread go on, with a signal if it is not 0.
pub(super) fn resume(thread: pid_t, signal: c_int) {
    // A thread that was killed meanwhile cannot go on, and `wait` reports that.
    let _ = request(libc::PTRACE_CONT, thread, 0, signal as usize);
}

/// Lets a thread go on to the beginning or the end of a system call, with a signal if it is not 0.
pub(super) fn resume_to_boundary(thread: pid_t, signal: c_int) {
    let _ = request(libc::PTRACE_SYSCALL, thread, 0, signal as usize);
}

/// Stops a thread. If it is stopped already, its next system call cannot sleep.
pub(super) fn interrupt(thread: pid_t) {
    let _ = request(libc::PTRACE_INTERRUPT, thread, 0, 0);
}

/// Stops to trace a stopped thread.
pub(super) fn detach(thread: pid_t) {
    let _ = request(libc::PTRACE_DETACH, thread, 0, 0);
}

/// Lets a thread execute one instruction.
pub(super) fn step(thread: pid_t) {
    while request(libc::PTRACE_SINGLESTEP, thread, 0, 0).is_ok() && wait(thread) == Stop::Call {}
}

/// Returns true if a thread that was stopped is on its way to its end, or has stopped there.
pub(super) fn is_dying(thread: pid_t) -> bool {
    let mut information: [c_int; 32] = [0; 32];
    let is_stopped = request(libc::PTRACE_GETSIGINFO, thread, 0, information.as_mut_ptr() as usize).is_ok();
    !is_stopped || information[2] == libc::SIGTRAP | libc::PTRACE_EVENT_EXIT << 8
}

/// Returns true if a thread has stopped at the beginning of a system call, not at its end.
pub(super) fn is_before_call(thread: pid_t) -> bool {
    let mut kind = 0_u8;
    let _ = request(libc::PTRACE_GET_SYSCALL_INFO, thread, 1, &raw mut kind as usize);
    kind == libc::PTRACE_SYSCALL_INFO_ENTRY
}

/// Returns the number that belongs to the event at which a thread has stopped.
pub(super) fn event_message(thread: pid_t) -> c_int {
    let mut message: c_ulong = 0;
    let _ = request(libc::PTRACE_GETEVENTMSG, thread, 0, &raw mut message as usize);
    c_int::try_from(message).unwrap_or_default()
}

/// Returns the registers of a stopped thread; zeros if it no longer exists.
pub(super) fn registers(thread: pid_t) -> user_regs_struct {
    // SAFETY: the registers are numbers, for which zeros are valid.
    let mut registers: user_regs_struct = unsafe { std::mem::zeroed() };
    let _ = request(libc::PTRACE_GETREGS, thread, 0, &raw mut registers as usize);
    registers
}

/// Sets the registers of a stopped thread.
pub(super) fn set_registers(thread: pid_t, registers: &user_regs_struct) {
    let _ = request(libc::PTRACE_SETREGS, thread, 0, std::ptr::from_ref(registers) as usize);
}

/// Lets a thread that is stopped before a system call return from it with `result`, without executing it.
pub(super) fn skip_call(thread: pid_t, registers: &user_regs_struct, result: i64) {
    set_registers(
        thread,
        &user_regs_struct { orig_rax: u64::MAX, rax: result.cast_unsigned(), ..*registers },
    );
}

/// Waits until a thread stops or ends.
pub(super) fn wait(thread: pid_t) -> Stop {
    loop {
        if let Some(stop) = wait_until_tick(thread) {
            return stop;
        }
    }
}

/// Waits until a thread stops or ends. Returns nothing if a signal to the conductor comes first.
pub(super) fn wait_until_tick(thread: pid_t) -> Option<Stop> {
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

/// Fills `buffer` from the memory of a process. Returns false if the program may not read all of it.
pub(super) fn read(process: pid_t, address: u64, buffer: &mut [u8]) -> bool {
    let local = iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: buffer.len() };
    let remote = iovec { iov_base: address as *mut c_void, iov_len: buffer.len() };
    // SAFETY: `local` is the buffer; the kernel checks the other address.
    let count = unsafe { libc::process_vm_readv(process, &raw const local, 1, &raw const remote, 1, 0) };
    usize::try_from(count) == Ok(buffer.len())
}

/// Writes to the memory of a process, where the program may write, too.
pub(super) fn write(process: pid_t, address: u64, bytes: &[u8]) {
    if address == 0 || bytes.is_empty() {
        return;
    }
    let local = iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
    let remote = iovec { iov_base: address as *mut c_void, iov_len: bytes.len() };
    // SAFETY: `local` is only read; the kernel checks the other address.
    unsafe { libc::process_vm_writev(process, &raw const local, 1, &raw const remote, 1, 0) };
}

/// Writes to the memory of a process, even where the program may only read: to its code.
pub(super) fn write_code(process: pid_t, address: u64, bytes: &[u8]) -> io::Result<()> {
    use std::os::unix::fs::FileExt;
    let memory = std::fs::File::options().write(true).open(format!("/proc/{process}/mem"))?;
    memory.write_all_at(bytes, address)
}

/// Reads an array of numbers from the memory of a process; zeros if the program may not read them.
pub(super) fn read_words<const N: usize>(process: pid_t, address: u64) -> [u64; N] {
    let mut bytes = vec![0; 8 * N];
    read(process, address, &mut bytes);
    let mut words =
        bytes.chunks_exact(8).map(|word| u64::from_ne_bytes(word.try_into().expect("eight bytes")));
    std::array::from_fn(|_| words.next().expect("as many words as were read"))
}

/// Reads a number of 32 bits from the memory of a process.
pub(super) fn read_u32(process: pid_t, address: u64) -> u32 {
    let mut bytes = [0; 4];
    read(process, address, &mut bytes);
    u32::from_ne_bytes(bytes)
}

/// Reads bytes from the memory of a process; zeros where the program may not read them.
pub(super) fn read_bytes(process: pid_t, address: u64, length: u64) -> Vec<u8> {
    let mut bytes = vec![0; length as usize];
    if length > 0 {
        read(process, address, &mut bytes);
    }
    bytes
}

/// Reads a text that ends with a zero, such as a path, from the memory of a process.
pub(super) fn read_text(process: pid_t, address: u64) -> Vec<u8> {
    let mut bytes = read_bytes(process, address, libc::PATH_MAX as u64);
    bytes.truncate(bytes.iter().position(|byte| *byte == 0).unwrap_or(0));
    bytes
}

/// Writes an array of numbers to the memory of a process.
pub(super) fn write_words(process: pid_t, address: u64, words: &[u64]) {
    write(process, address, &words.iter().flat_map(|word| word.to_ne_bytes()).collect::<Vec<_>>());
}

/// Reads seconds and a fraction, in units of `unit_ns`, from the memory of a process, in nanoseconds. A negative time counts as 0.
pub(super) fn read_time(process: pid_t, address: u64, unit_ns: u64) -> u64 {
    let [seconds, fraction] = read_words(process, address);
    if seconds.cast_signed() < 0 {
        return 0;
    }
    seconds.saturating_mul(1_000_000_000).saturating_add(fraction.saturating_mul(unit_ns))
}

/// Writes a time to the memory of a process, as seconds and a fraction in units of `unit_ns`.
pub(super) fn write_time(process: pid_t, address: u64, time_ns: u64, unit_ns: u64) {
    write_words(process, address, &[time_ns / 1_000_000_000, time_ns % 1_000_000_000 / unit_ns]);
}
