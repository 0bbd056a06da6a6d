//! Decoded system calls with named arguments. A request holds tracee addresses, never the data they point to.

use libc::{c_int, pid_t};

use crate::linux::tracing::memory::{Address, BadAddress, Buffer, Memory, TimeUnit};

use super::user_calls::UserRequest;

/// The maximum number of `iovec` entries or messages per syscall (Linux's `UIO_MAXIOV`).
pub(crate) const UIO_MAXIOV: u64 = 1_024;
/// The size of the `mmsghdr` struct used by `sendmmsg` and `recvmmsg`.
pub(crate) const MESSAGE_BYTES: u64 = 64;
/// The size of a `pollfd` struct.
pub(crate) const POLL_ENTRY_BYTES: usize = 8;

/// A decoded system call.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Request {
    /// The syscall is not simulated and can be passed through to the kernel.
    Passing,
    /// An unsupported syscall. The program is killed without a verdict.
    Unsupported,
    ReadClock(ClockReading),
    Sleep(Sleep),
    Timer(TimerRequest),
    Random(Buffer),
    Yield,
    Futex(Futex),
    ExitThread,
    ExitProcess {
        code: c_int,
    },
    Signal(Signal),
    /// Creates a signalfd.
    SignalDescriptor,
    Read(Transfer),
    Write(Transfer),
    Splice(Splice),
    Poll(Poll),
    Wait(Awaited),
    Socket(SocketRequest),
    /// Sets or gets a socket option whose timer is simulated.
    TcpTimer(TcpTimer, SocketOption),
    ReadTcpInfo(ReadTcpInfo),
    /// Reads the limit on open files of the calling process into this place.
    ReadFileLimit(Address),
    CloseRange(CloseRange),
    File(FileRequest),
    MapCode(MapCode),
    Resources(Resource),
    /// A syscall involving user or group IDs. These are trapped only in containers.
    User(UserRequest),
    /// A syscall that fails with `ENOSYS`, but that some programs cannot run without.
    Absent,
    /// Restricts the thread with Landlock rules, which no call can read back.
    Landlock,
}

/// An executable file mapping.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MapCode {
    pub(crate) descriptor: c_int,
    pub(crate) offset: u64,
    pub(crate) length: u64,
}

/// A syscall that reads a clock, and the address to write the time to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ClockReading {
    Nanoseconds {
        clock: c_int,
        place: Address,
    },
    /// `gettimeofday`. The output pointer may be null.
    Microseconds {
        place: Address,
    },
    /// `time`. The output pointer may be null.
    Seconds {
        place: Address,
    },
}

/// The timeout of a blocking syscall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timeout {
    Never,
    Milliseconds(u32),
    /// A relative timeout.
    After {
        time: Address,
        unit: TimeUnit,
    },
    /// An absolute deadline on the given clock.
    At {
        time: Address,
        clock: c_int,
    },
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Sleep {
    pub(crate) time: Address,
    /// The clock for an absolute deadline, or `None` for a relative sleep.
    pub(crate) until: Option<c_int>,
    /// Where to write the remaining time if a signal interrupts the sleep. May be null.
    pub(crate) rest: Address,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum TimerRequest {
    /// `timer_create`. `event` points to a `sigevent`, or is null for `SIGALRM`.
    Create {
        clock: c_int,
        event: Address,
        id_place: Address,
    },
    Alarm {
        seconds: u32,
    },
    Get {
        timer: TimerName,
        place: Address,
    },
    /// Arms or disarms a timer. `old_place` receives the previous setting and may be null.
    Set {
        timer: TimerName,
        setting: Address,
        old_place: Address,
        is_absolute: bool,
    },
    GetOverrun {
        id: c_int,
    },
    Delete {
        id: c_int,
    },
}

/// Identifies the timer that a syscall operates on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimerName {
    /// The per-process timer that sends `SIGALRM` (`ITIMER_REAL`).
    Alarm,
    /// A per-process interval timer that counts CPU time.
    CpuTime,
    Posix(c_int),
    Descriptor(c_int),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Futex {
    pub(crate) word: Address,
    /// True if the futex is process-private (`FUTEX_PRIVATE_FLAG`).
    pub(crate) is_private: bool,
    pub(crate) operation: FutexOperation,
}

/// The operations of futex(2).
#[derive(Clone, Copy, Debug)]
pub(crate) enum FutexOperation {
    Wait {
        expected: u32,
        bits: u32,
        timeout: Timeout,
    },
    /// Wakes up to `count` waiters. If `bits` is `None`, any waiter matches.
    Wake {
        count: u32,
        bits: Option<u32>,
    },
    Requeue {
        woken_max: u32,
        moved_max: u32,
        target: Address,
        expected: Option<u32>,
    },
    /// `FUTEX_WAKE_OP`.
    WakeOp {
        count: u32,
        second: Address,
        second_count: u32,
        encoded: u32,
    },
    /// Acquires a priority-inheritance futex.
    LockPi,
    WaitRequeuePi,
    /// Any other operation. None of them block.
    Other,
}

/// A request to send a signal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Signal {
    pub(crate) receiver: Receiver,
    pub(crate) number: c_int,
}

/// The target of a signal, identified by its ID in the program's PID namespace.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Receiver {
    Thread(pid_t),
    /// A process, or a process group if the ID is zero or negative.
    Process(pid_t),
    /// A process identified by a pidfd.
    Unknown,
}

/// A syscall that reads from or writes to a file descriptor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
    pub(crate) descriptor: c_int,
    pub(crate) data: Data,
    /// The file offset, or `None` to use the descriptor's current position.
    pub(crate) offset: Option<u64>,
    /// Socket flags, such as `MSG_DONTWAIT`.
    pub(crate) message_flags: c_int,
    /// Per-call file I/O flags, such as `RWF_SYNC`.
    pub(crate) file_flags: c_int,
    /// The destination address passed to `sendto`.
    pub(crate) receiver: Option<Buffer>,
}

/// The tracee buffers that a read or write uses.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Data {
    Buffer(Buffer),
    /// An array of `iovec`.
    Vector {
        pieces: Address,
        count: u64,
    },
    /// A `msghdr`.
    Message(Address),
    /// An array of `mmsghdr`.
    Messages {
        first: Address,
        count: u64,
        has_timeout: bool,
    },
    /// The syscall accepts a connection and transfers no data.
    Connection,
}

impl Data {
    /// Returns the data buffers in order. The list is empty for `Messages` and `Connection`.
    pub(crate) fn buffers(self, memory: Memory) -> Result<Vec<Buffer>, BadAddress> {
        match self {
            Self::Buffer(buffer) => Ok(vec![buffer]),
            Self::Vector { pieces, count } => read_vector(memory, pieces, count),
            Self::Message(header) => {
                let [_name, _name_bytes, pieces, count] = memory.read_words(header)?;
                read_vector(memory, Address(pieces), count)
            }
            Self::Messages { .. } | Self::Connection => Ok(Vec::new()),
        }
    }
}

/// Reads an array of `iovec`.
pub(crate) fn read_vector(memory: Memory, pieces: Address, count: u64) -> Result<Vec<Buffer>, BadAddress> {
    let bytes = memory.read(pieces, 16 * count.min(UIO_MAXIOV))?;
    let (words, _) = bytes.as_chunks();
    let buffer = |piece: &[[u8; 8]; 2]| Buffer {
        address: Address(u64::from_ne_bytes(piece[0])),
        length: u64::from_ne_bytes(piece[1]),
    };
    Ok(words.as_chunks().0.iter().map(buffer).collect())
}

/// A syscall, such as `splice`, that moves data between file descriptors inside the kernel.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Splice {
    pub(crate) from: c_int,
    /// The destination descriptor. `None` for `vmsplice`, which reads or writes a single descriptor.
    pub(crate) to: Option<c_int>,
    pub(crate) may_wait: bool,
}

/// A syscall that waits until one of several file descriptors is ready.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Poll {
    pub(crate) descriptors: Polled,
    pub(crate) mask: SignalMask,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Polled {
    /// An array of `pollfd`.
    Entries {
        first: Address,
        count: u64,
    },
    /// The `fd_set` arguments of `select`, each `count` bits long. Any of them may be null.
    Sets {
        count: u64,
        readable: Address,
        writable: Address,
        exceptional: Address,
    },
    Epoll(c_int),
}

/// Whether a syscall replaces the signal mask while it waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignalMask {
    Unchanged,
    Changed,
    /// The address of a pointer to the mask. If that pointer is null, the mask is unchanged.
    Behind(Address),
}

/// What a blocking syscall waits for, other than file descriptor readiness.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Awaited {
    Signal,
    /// A child's state change. `usage_place` is the `rusage` pointer of `wait4` and may be null.
    Child {
        usage_place: Address,
    },
    /// A lock, a semaphore, a message queue or asynchronous I/O.
    Other,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct SocketRequest {
    pub(crate) descriptor: c_int,
    pub(crate) operation: SocketOperation,
}

/// A `setsockopt` or `getsockopt` syscall.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SocketOption {
    pub(crate) descriptor: c_int,
    pub(crate) value: Address,
    pub(crate) access: OptionAccess,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum OptionAccess {
    Set { length: u32 },
    Get { length: Address },
}

/// A `getsockopt` syscall for `TCP_INFO`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadTcpInfo {
    pub(crate) descriptor: c_int,
    pub(crate) value: Address,
    pub(crate) length: Address,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum TcpTimer {
    Keepalive,
    UserTimeout,
}

/// A socket operation and its address argument, if any.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SocketOperation {
    Bind(Buffer),
    Listen,
    Connect(Buffer),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct CloseRange {
    pub(crate) first: u32,
    pub(crate) last: u32,
    /// True if the descriptors are only marked close-on-exec (`CLOSE_RANGE_CLOEXEC`).
    pub(crate) only_marks: bool,
}

/// A syscall that modifies files or reads their metadata.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FileRequest {
    Open(Open),
    ChangeName(NameChange),
    Resize(Resize),
    /// Reads file metadata into a `stat` struct.
    Describe(Description),
    /// Reads file metadata into a `statx` struct.
    DescribeExtended(Description),
    SetTimes(SetTimes),
    /// Creates a shared file mapping.
    Map {
        descriptor: c_int,
        is_writable: bool,
    },
    /// Makes a memory range writable.
    MakeWritable(Buffer),
    /// `io_submit`, with an array of pointers to `iocb`.
    Submit {
        requests: Address,
        count: u64,
    },
    Sync(SyncRequest),
}

/// The arguments of a `stat`-family syscall: the file and the output buffer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Description {
    pub(crate) file: NamedFile,
    pub(crate) place: Address,
}

/// A syscall's file argument. If the path is null or empty, it refers to the descriptor itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NamedFile {
    pub(crate) path: PathArgument,
    pub(crate) follows_link: bool,
}

impl NamedFile {
    pub(super) fn by_path(text: u64, follows_link: bool) -> Self {
        Self { path: PathArgument { directory: libc::AT_FDCWD, text: Address(text) }, follows_link }
    }

    pub(super) fn by_descriptor(descriptor: u64) -> Self {
        Self::at(descriptor, 0, 0)
    }

    pub(super) fn at(directory: u64, text: u64, flags: u64) -> Self {
        let path = PathArgument { directory: directory as c_int, text: Address(text) };
        Self { path, follows_link: flags as c_int & libc::AT_SYMLINK_NOFOLLOW == 0 }
    }
}

/// A path argument. Relative paths are resolved against the `directory` descriptor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PathArgument {
    pub(crate) directory: c_int,
    pub(crate) text: Address,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Open {
    pub(crate) path: PathArgument,
    pub(crate) flags: OpenFlags,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum OpenFlags {
    Given(c_int),
    /// A pointer to the `open_how` struct of `openat2`.
    Behind(Address),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum NameChange {
    /// Creates a directory, symbolic link or special file at this path.
    Create(PathArgument),
    /// Creates a hard link at this path.
    Link(PathArgument),
    Remove(PathArgument),
    Rename {
        from: PathArgument,
        to: PathArgument,
    },
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Resize {
    Path(PathArgument),
    Descriptor(c_int),
    /// `fallocate` for the byte range `start..end`.
    Allocate {
        descriptor: c_int,
        mode: c_int,
        start: u64,
        end: u64,
    },
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct SetTimes {
    /// The file to update. A null path refers to the descriptor itself.
    pub(crate) path: PathArgument,
    /// A pointer to the new timestamps, or null for the current time.
    pub(crate) times: Address,
    /// True if a timestamp may be one of the special values `UTIME_NOW` and `UTIME_OMIT`.
    pub(crate) may_have_marks: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum SyncRequest {
    All,
    File {
        descriptor: c_int,
        is_data_only: bool,
    },
    /// `sync_file_range`, which makes nothing durable.
    Range,
    /// `msync`, which makes data durable only with `MS_SYNC`.
    Memory {
        range: Buffer,
        waits: bool,
    },
}

/// A syscall that queries system resources, and its output buffer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Resource {
    /// `getrusage`.
    Usage(Address),
    /// `times`. The output pointer may be null.
    Times(Address),
    /// `sysinfo`.
    System(Address),
    /// `sched_getaffinity`: the CPUs that a thread may run on.
    Affinity(Buffer),
    /// `getcpu`. Either output pointer may be null.
    Cpu { cpu_place: Address, node_place: Address },
    /// `statfs`.
    FileSystem(Address),
}
