//! The things that system calls ask for, with their arguments by name. A request has addresses, and nothing of what they point to.

use libc::{c_int, pid_t};

use crate::linux::tracing::memory::{Address, BadAddress, Buffer, Memory, TimeUnit};

use super::user_calls::UserRequest;

/// The most pieces of a vector, and the most messages of a call: `UIO_MAXIOV` of Linux.
pub(crate) const PIECES_MAX: u64 = 1_024;
/// The size of an entry of `sendmmsg` and `recvmmsg`.
pub(crate) const MESSAGE_BYTES: u64 = 64;
/// The size of an entry of `poll`.
pub(crate) const POLL_ENTRY_BYTES: usize = 8;

/// The request of a system call.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Request {
    /// The tracer does not simulate the call, and the kernel may execute it.
    Passing,
    /// The call ends the program without a verdict.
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
    /// The call creates a descriptor from which signals are read.
    SignalDescriptor,
    Read(Transfer),
    Write(Transfer),
    Splice(Splice),
    Poll(Poll),
    Wait(Awaited),
    Socket(SocketRequest),
    CloseRange(CloseRange),
    File(FileRequest),
    MapCode(MapCode),
    Resources(Resource),
    /// Only the programs of containers stop at such a call.
    User(UserRequest),
    /// The call fails as on a kernel without it, and some programs cannot do without.
    Absent,
}

/// A call that maps bytes of a file, which the program may then execute.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MapCode {
    pub(crate) descriptor: c_int,
    pub(crate) offset: u64,
    pub(crate) length: u64,
}

/// A reading of a clock, with the place for the time.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ClockReading {
    Nanoseconds {
        clock: c_int,
        place: Address,
    },
    /// `gettimeofday`. The place may be null.
    Microseconds {
        place: Address,
    },
    /// `time`. The place may be null.
    Seconds {
        place: Address,
    },
}

/// The time after which a call gives up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timeout {
    Never,
    Milliseconds(u32),
    /// A length of time.
    After {
        time: Address,
        unit: TimeUnit,
    },
    /// The time that a clock shows.
    At {
        time: Address,
        clock: c_int,
    },
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Sleep {
    pub(crate) time: Address,
    /// The clock that is to show the time; `None` if the time is a length.
    pub(crate) until: Option<c_int>,
    /// The place for the time that is left when a signal ends the sleep. It may be null.
    pub(crate) rest: Address,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum TimerRequest {
    /// `event` is a `sigevent`, or null for `SIGALRM`.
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
    /// `old_place` may be null.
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

/// The way in which a call names a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimerName {
    /// The timer of the process that sends `SIGALRM`.
    Alarm,
    /// One of the timers of the process that count CPU time.
    CpuTime,
    Posix(c_int),
    Descriptor(c_int),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Futex {
    pub(crate) word: Address,
    /// True if the program promises that no other process uses the futex.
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
    /// Without bits, any waiter is meant.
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
    ChangeAndWake {
        count: u32,
        second: Address,
        second_count: u32,
        encoded: u32,
    },
    /// The call takes a lock that inherits priorities.
    LockWithPriority,
    WaitRequeueWithPriority,
    /// An operation that never waits.
    Other,
}

/// The sending of a signal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Signal {
    pub(crate) receiver: Receiver,
    pub(crate) number: c_int,
}

/// The receiver of a signal, by the number that the program sees.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Receiver {
    Thread(pid_t),
    /// A process, or a group of them if the number is not positive.
    Process(pid_t),
    /// A process that a descriptor names.
    Unknown,
}

/// A call that reads from a descriptor or writes to it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
    pub(crate) descriptor: c_int,
    pub(crate) data: Data,
    /// The place in the file; `None` for the position of the descriptor.
    pub(crate) offset: Option<u64>,
    /// The flags of a call for sockets, such as `MSG_DONTWAIT`.
    pub(crate) message_flags: c_int,
    /// The flags of a call for files, such as `RWF_SYNC`.
    pub(crate) file_flags: c_int,
    /// The socket address that `sendto` names.
    pub(crate) receiver: Option<Buffer>,
}

/// The memory of a transfer.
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
    /// The call accepts a connection, and transfers no bytes.
    Connection,
}

impl Data {
    /// Returns the buffers, in their order. Several messages and a connection have none.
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
    let bytes = memory.read(pieces, 16 * count.min(PIECES_MAX))?;
    let (words, _) = bytes.as_chunks();
    let buffer = |piece: &[[u8; 8]]| Buffer {
        address: Address(u64::from_ne_bytes(piece[0])),
        length: u64::from_ne_bytes(piece[1]),
    };
    Ok(words.chunks_exact(2).map(buffer).collect())
}

/// A call that moves bytes between descriptors within the kernel.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Splice {
    pub(crate) from: c_int,
    /// `None` for `vmsplice`, whose one descriptor is read or written.
    pub(crate) to: Option<c_int>,
    pub(crate) may_wait: bool,
}

/// A call that waits until one of several descriptors is ready.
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
    /// The sets of `select`, with `count` bits each. Each may be null.
    Sets {
        count: u64,
        readable: Address,
        writable: Address,
        exceptional: Address,
    },
    Epoll(c_int),
}

/// The signals that a call blocks while it waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignalMask {
    Unchanged,
    Changed,
    /// The address of the mask stands at this address, and is null for no change.
    Behind(Address),
}

/// The event for which a call waits, if it is not that of a descriptor.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Awaited {
    Signal,
    /// A change of a child. `usage_place` is where `wait4` reports its resources, and may be null.
    Child {
        usage_place: Address,
    },
    /// A lock, a semaphore, a queue of messages or asynchronous I/O.
    Other,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct SocketRequest {
    pub(crate) descriptor: c_int,
    pub(crate) operation: SocketOperation,
}

/// An operation on a socket, with the socket address that it names.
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
    /// True if the descriptors are only marked, and close when the process executes a program.
    pub(crate) only_marks: bool,
}

/// A call that changes or describes files.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FileRequest {
    Open(Open),
    ChangeName(NameChange),
    Resize(Resize),
    /// The call fills a `stat`.
    Describe(Description),
    /// The call fills a `statx`.
    DescribeExtended(Description),
    SetTimes(SetTimes),
    /// The call maps a file, and shares the memory with it.
    Map {
        descriptor: c_int,
        is_writable: bool,
    },
    /// The call lets the program write to this memory.
    MakeWritable(Buffer),
    /// `io_submit`, with an array of pointers to `iocb`.
    Submit {
        requests: Address,
        count: u64,
    },
    Sync(SyncRequest),
}

/// A file, and the place for its description.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Description {
    pub(crate) file: NamedFile,
    pub(crate) place: Address,
}

/// A file that a call names. If the text of the path is null or empty, it is the file of the descriptor.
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

/// A path, which is relative to the directory with this descriptor unless it is absolute.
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
    /// The address of the `open_how` of `openat2`.
    Behind(Address),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum NameChange {
    /// A new directory, symbolic link or special file gets this name.
    Create(PathArgument),
    /// A file that exists gets this further name.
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
    /// `fallocate`, for the bytes from `start` to before `end`.
    Allocate {
        descriptor: c_int,
        mode: c_int,
        start: u64,
        end: u64,
    },
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct SetTimes {
    /// With a null text, the file is that of the descriptor.
    pub(crate) path: PathArgument,
    /// The new times; null for the present.
    pub(crate) times: Address,
    /// True if a time may be `UTIME_NOW` or `UTIME_OMIT`.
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
    Range {
        descriptor: c_int,
    },
    /// `msync`. It makes nothing durable unless it waits.
    Memory {
        range: Buffer,
        waits: bool,
    },
}

/// A question about resources, with the place for the answer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Resource {
    /// `getrusage`.
    Usage(Address),
    /// `times`. The place may be null.
    Times(Address),
    /// `sysinfo`.
    System(Address),
    /// The CPUs that a thread may use.
    Affinity(Buffer),
    /// `getcpu`. Each place may be null.
    Processor { cpu_place: Address, node_place: Address },
    /// `statfs`.
    FileSystem(Address),
}
