//! Decodes a syscall number and its six arguments into a typed request. See each syscall's man page for the argument
//! order.
//!
//! Like the kernel, these functions read only the low half of the register for a 32-bit argument. They accept any
//! value.

use libc::{c_int, c_long};

use crate::linux::arch::numbers;
use crate::linux::tracing::memory::{Address, Buffer, TimeUnit};

use super::classes::{Class, Handler, classify};
use super::requests::*;

pub(super) const FUTEX_LOCK_PI2: c_int = 13;
/// The maximum number of file descriptors that the tracer reads from a `poll` or `select` call.
const DESCRIPTORS_MAX: u64 = 1 << 16;
/// The maximum size of a socket address.
const SOCKET_ADDRESS_BYTES_MAX: u64 = size_of::<libc::sockaddr_storage>() as u64;

type Arguments = [u64; 6];

/// Decodes a syscall into a request.
pub(super) fn request(number: c_long, arguments: Arguments) -> Request {
    let handler = match classify(number.cast_unsigned()) {
        Some((_, Class::Simulated(handler))) => handler,
        Some((_, Class::Unsupported)) => return Request::Unsupported,
        _ => {
            let of_user = || super::user_calls::request(number, arguments).map(Request::User);
            return tcp_timer(number, arguments)
                .or_else(|| tcp_info(number, arguments))
                .or_else(|| file_limit(number, arguments))
                .or_else(of_user)
                .unwrap_or(Request::Passing);
        }
    };
    let [a, b, c, ..] = arguments;
    match handler {
        Handler::Clock => Request::ReadClock(clock_reading(number, arguments)),
        Handler::Sleep => Request::Sleep(sleep(number, arguments)),
        Handler::Timer => Request::Timer(timer(number, arguments)),
        Handler::Random => Request::Random(buffer(a, b)),
        Handler::Yield => Request::Yield,
        Handler::Futex => Request::Futex(futex(arguments)),
        Handler::Exit if number == numbers::SYS_exit_group => {
            Request::ExitProcess { code: a as c_int & 0xff }
        }
        Handler::Exit => Request::ExitThread,
        Handler::Signal => Request::Signal(signal(number, arguments)),
        Handler::SignalDescriptor => Request::SignalDescriptor,
        Handler::Read => Request::Read(transfer(number, arguments)),
        Handler::Write => Request::Write(transfer(number, arguments)),
        Handler::Splice => Request::Splice(splice(number, arguments)),
        Handler::Poll => Request::Poll(poll(number, arguments)),
        Handler::Wait => Request::Wait(awaited(number, arguments)),
        Handler::Socket => Request::Socket(socket(number, arguments)),
        Handler::Close => Request::CloseRange(CloseRange {
            first: a as u32,
            last: b as u32,
            only_marks: c as u32 & libc::CLOSE_RANGE_CLOEXEC != 0,
        }),
        Handler::Open => Request::File(FileRequest::Open(open(number, arguments))),
        Handler::Name => Request::File(FileRequest::ChangeName(name_change(number, arguments))),
        Handler::Length => Request::File(FileRequest::Resize(resize(number, arguments))),
        Handler::FileTimes => Request::File(file_times(number, arguments)),
        Handler::Map => map(number, arguments),
        Handler::Landlock => Request::Landlock,
        Handler::Absent => Request::Absent,
        Handler::Submit => Request::File(FileRequest::Submit { requests: Address(c), count: b }),
        Handler::Sync => Request::File(FileRequest::Sync(sync(number, arguments))),
        Handler::Resources => Request::Resources(resource(number, arguments)),
    }
}

fn not_decoded(number: c_long) -> ! {
    unreachable!("the handler for system call {number} does not decode it")
}

fn buffer(address: u64, length: u64) -> Buffer {
    Buffer { address: Address(address), length }
}

fn socket_address(address: u64, length: u64) -> Buffer {
    buffer(address, count(length, SOCKET_ADDRESS_BYTES_MAX))
}

/// Decodes a 32-bit count and clamps it to `bound`.
fn count(argument: u64, bound: u64) -> u64 {
    u64::from(argument as u32).min(bound)
}

fn path_at(directory: u64, text: u64) -> PathArgument {
    PathArgument { directory: directory as c_int, text: Address(text) }
}

fn path(text: u64) -> PathArgument {
    PathArgument { directory: libc::AT_FDCWD, text: Address(text) }
}

fn clock_reading(number: c_long, [a, b, ..]: Arguments) -> ClockReading {
    match number {
        numbers::SYS_clock_gettime => ClockReading::Nanoseconds { clock: a as c_int, place: Address(b) },
        numbers::SYS_gettimeofday => ClockReading::Microseconds { place: Address(a) },
        numbers::SYS_time => ClockReading::Seconds { place: Address(a) },
        _ => not_decoded(number),
    }
}

fn sleep(number: c_long, [a, b, c, d, ..]: Arguments) -> Sleep {
    match number {
        numbers::SYS_nanosleep => Sleep { time: Address(a), until: None, rest: Address(b) },
        numbers::SYS_clock_nanosleep if b as c_int & libc::TIMER_ABSTIME != 0 => {
            Sleep { time: Address(c), until: Some(a as c_int), rest: Address::NULL }
        }
        numbers::SYS_clock_nanosleep => Sleep { time: Address(c), until: None, rest: Address(d) },
        _ => not_decoded(number),
    }
}

fn timer(number: c_long, [a, b, c, d, ..]: Arguments) -> TimerRequest {
    let id = a as c_int;
    let interval_timer = if id == libc::ITIMER_REAL { TimerName::Alarm } else { TimerName::CpuTime };
    let get = |timer| TimerRequest::Get { timer, place: Address(b) };
    let set = |timer| TimerRequest::Set {
        timer,
        setting: Address(c),
        old_place: Address(d),
        is_absolute: b as c_int & libc::TIMER_ABSTIME != 0,
    };
    match number {
        numbers::SYS_alarm => TimerRequest::Alarm { seconds: a as u32 },
        numbers::SYS_getitimer => get(interval_timer),
        numbers::SYS_setitimer => TimerRequest::Set {
            timer: interval_timer,
            setting: Address(b),
            old_place: Address(c),
            is_absolute: false,
        },
        numbers::SYS_timer_create => {
            TimerRequest::Create { clock: a as c_int, event: Address(b), id_place: Address(c) }
        }
        numbers::SYS_timer_gettime => get(TimerName::Posix(id)),
        numbers::SYS_timer_settime => set(TimerName::Posix(id)),
        numbers::SYS_timer_getoverrun => TimerRequest::GetOverrun { id },
        numbers::SYS_timer_delete => TimerRequest::Delete { id },
        numbers::SYS_timerfd_gettime => get(TimerName::Descriptor(id)),
        numbers::SYS_timerfd_settime => set(TimerName::Descriptor(id)),
        _ => not_decoded(number),
    }
}

/// Decodes `futex`, using the argument names from futex(2). Some operations pass a second count instead of the timeout.
fn futex([word, flags, value, time, second, value3]: Arguments) -> Futex {
    let flags = flags as c_int;
    let value = value as u32;
    let value2 = time as u32;
    let value3 = value3 as u32;
    let time = Address(time);
    let clock =
        if flags & libc::FUTEX_CLOCK_REALTIME == 0 { libc::CLOCK_MONOTONIC } else { libc::CLOCK_REALTIME };
    let wait = |bits, timeout| FutexOperation::Wait {
        expected: value,
        bits,
        timeout: if time.is_null() { Timeout::Never } else { timeout },
    };
    let requeue = |expected| FutexOperation::Requeue {
        woken_max: value,
        moved_max: value2,
        target: Address(second),
        expected,
    };
    let operation = match flags & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME) {
        libc::FUTEX_WAIT => wait(u32::MAX, Timeout::After { time, unit: TimeUnit::Nanoseconds }),
        libc::FUTEX_WAIT_BITSET => wait(value3, Timeout::At { time, clock }),
        libc::FUTEX_WAKE => FutexOperation::Wake { count: value, bits: None },
        libc::FUTEX_WAKE_BITSET => FutexOperation::Wake { count: value, bits: Some(value3) },
        libc::FUTEX_REQUEUE => requeue(None),
        libc::FUTEX_CMP_REQUEUE => requeue(Some(value3)),
        libc::FUTEX_WAKE_OP => FutexOperation::WakeOp {
            count: value,
            second: Address(second),
            second_count: value2,
            encoded: value3,
        },
        libc::FUTEX_LOCK_PI | FUTEX_LOCK_PI2 => FutexOperation::LockPi,
        libc::FUTEX_WAIT_REQUEUE_PI => FutexOperation::WaitRequeuePi,
        _ => FutexOperation::Other,
    };
    Futex { word: Address(word), is_private: flags & libc::FUTEX_PRIVATE_FLAG != 0, operation }
}

fn signal(number: c_long, [a, b, c, ..]: Arguments) -> Signal {
    let (receiver, signal) = match number {
        numbers::SYS_kill | numbers::SYS_rt_sigqueueinfo => (Receiver::Process(a as c_int), b),
        numbers::SYS_tkill => (Receiver::Thread(a as c_int), b),
        numbers::SYS_tgkill | numbers::SYS_rt_tgsigqueueinfo => (Receiver::Thread(b as c_int), c),
        numbers::SYS_pidfd_send_signal => (Receiver::Unknown, b),
        _ => not_decoded(number),
    };
    Signal { receiver, number: signal as c_int }
}

fn transfer(number: c_long, [a, b, c, d, e, f]: Arguments) -> Transfer {
    let plain = Transfer {
        descriptor: a as c_int,
        data: Data::Buffer(buffer(b, c)),
        offset: None,
        message_flags: 0,
        file_flags: 0,
        receiver: None,
    };
    let vector = Transfer { data: Data::Vector { pieces: Address(b), count: count(c, UIO_MAXIOV) }, ..plain };
    let offset = (d != u64::MAX).then_some(d);
    match number {
        numbers::SYS_read | numbers::SYS_write => plain,
        numbers::SYS_pread64 | numbers::SYS_pwrite64 => Transfer { offset, ..plain },
        numbers::SYS_readv | numbers::SYS_writev => vector,
        numbers::SYS_preadv | numbers::SYS_pwritev => Transfer { offset, ..vector },
        numbers::SYS_preadv2 | numbers::SYS_pwritev2 => Transfer { offset, file_flags: f as c_int, ..vector },
        numbers::SYS_recvfrom => Transfer { message_flags: d as c_int, ..plain },
        numbers::SYS_sendto => {
            Transfer { message_flags: d as c_int, receiver: (e != 0).then(|| socket_address(e, f)), ..plain }
        }
        numbers::SYS_recvmsg | numbers::SYS_sendmsg => {
            Transfer { data: Data::Message(Address(b)), message_flags: c as c_int, ..plain }
        }
        numbers::SYS_recvmmsg | numbers::SYS_sendmmsg => {
            let has_timeout = number == numbers::SYS_recvmmsg && e != 0;
            let data = Data::Messages { first: Address(b), count: count(c, UIO_MAXIOV), has_timeout };
            Transfer { data, message_flags: d as c_int, ..plain }
        }
        numbers::SYS_accept | numbers::SYS_accept4 => Transfer { data: Data::Connection, ..plain },
        _ => not_decoded(number),
    }
}

fn splice(number: c_long, [a, b, c, d, _, f]: Arguments) -> Splice {
    let (from, to, flags) = match number {
        numbers::SYS_sendfile => (b, Some(a), 0),
        numbers::SYS_tee => (a, Some(b), d),
        numbers::SYS_vmsplice => (a, None, d),
        numbers::SYS_splice | numbers::SYS_copy_file_range => (a, Some(c), f),
        _ => not_decoded(number),
    };
    Splice {
        from: from as c_int,
        to: to.map(|to| to as c_int),
        may_wait: flags as u32 & libc::SPLICE_F_NONBLOCK == 0,
    }
}

fn poll(number: c_long, [a, b, c, d, e, f]: Arguments) -> Poll {
    let descriptors = match number {
        numbers::SYS_poll | numbers::SYS_ppoll => {
            Polled::Entries { first: Address(a), count: count(b, DESCRIPTORS_MAX) }
        }
        numbers::SYS_select | numbers::SYS_pselect6 => Polled::Sets {
            count: count(a, DESCRIPTORS_MAX),
            readable: Address(b),
            writable: Address(c),
            exceptional: Address(d),
        },
        numbers::SYS_epoll_wait | numbers::SYS_epoll_pwait | numbers::SYS_epoll_pwait2 => {
            Polled::Epoll(a as c_int)
        }
        _ => not_decoded(number),
    };
    let mask = match number {
        numbers::SYS_ppoll if d != 0 => SignalMask::Changed,
        numbers::SYS_epoll_pwait | numbers::SYS_epoll_pwait2 if e != 0 => SignalMask::Changed,
        numbers::SYS_pselect6 if f != 0 => SignalMask::Behind(Address(f)),
        _ => SignalMask::Unchanged,
    };
    Poll { descriptors, mask }
}

fn awaited(number: c_long, [_, _, _, d, ..]: Arguments) -> Awaited {
    match number {
        numbers::SYS_pause | numbers::SYS_rt_sigsuspend | numbers::SYS_rt_sigtimedwait => Awaited::Signal,
        numbers::SYS_wait4 => Awaited::Child { usage_place: Address(d) },
        numbers::SYS_waitid => Awaited::Child { usage_place: Address::NULL },
        _ => Awaited::Other,
    }
}

fn socket(number: c_long, [a, b, c, ..]: Arguments) -> SocketRequest {
    let operation = match number {
        numbers::SYS_bind => SocketOperation::Bind(socket_address(b, c)),
        numbers::SYS_listen => SocketOperation::Listen,
        numbers::SYS_connect => SocketOperation::Connect(socket_address(b, c)),
        _ => not_decoded(number),
    };
    SocketRequest { descriptor: a as c_int, operation }
}

fn file_limit(number: c_long, [a, b, c, d, ..]: Arguments) -> Option<Request> {
    let (resource, place) = match number {
        numbers::SYS_getrlimit => (a, b),
        numbers::SYS_prlimit64 if a as c_int == 0 && c == 0 => (b, d),
        _ => return None,
    };
    matches!(resource as _, libc::RLIMIT_NOFILE).then_some(Request::ReadFileLimit(Address(place)))
}

fn tcp_timer(number: c_long, [a, b, c, d, e, _]: Arguments) -> Option<Request> {
    let timer = match (b as c_int, c as c_int) {
        super::filter::KEEPALIVE => TcpTimer::Keepalive,
        super::filter::USER_TIMEOUT => TcpTimer::UserTimeout,
        _ => return None,
    };
    let access = match number {
        numbers::SYS_setsockopt => OptionAccess::Set { length: e as u32 },
        numbers::SYS_getsockopt => OptionAccess::Get { length: Address(e) },
        _ => return None,
    };
    Some(Request::TcpTimer(timer, SocketOption { descriptor: a as c_int, value: Address(d), access }))
}

fn tcp_info(number: c_long, [a, b, c, d, e, _]: Arguments) -> Option<Request> {
    let request = ReadTcpInfo { descriptor: a as c_int, value: Address(d), length: Address(e) };
    (number == numbers::SYS_getsockopt && (b as c_int, c as c_int) == super::filter::TCP_INFO)
        .then_some(Request::ReadTcpInfo(request))
}

fn open(number: c_long, [a, b, c, ..]: Arguments) -> Open {
    match number {
        numbers::SYS_open => Open { path: path(a), flags: OpenFlags::Given(b as c_int) },
        numbers::SYS_creat => {
            Open { path: path(a), flags: OpenFlags::Given(libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC) }
        }
        numbers::SYS_openat => Open { path: path_at(a, b), flags: OpenFlags::Given(c as c_int) },
        numbers::SYS_openat2 => Open { path: path_at(a, b), flags: OpenFlags::Behind(Address(c)) },
        _ => not_decoded(number),
    }
}

fn name_change(number: c_long, [a, b, c, d, ..]: Arguments) -> NameChange {
    match number {
        numbers::SYS_mkdir | numbers::SYS_mknod => NameChange::Create(path(a)),
        numbers::SYS_mkdirat | numbers::SYS_mknodat => NameChange::Create(path_at(a, b)),
        numbers::SYS_symlink => NameChange::Create(path(b)),
        numbers::SYS_symlinkat => NameChange::Create(path_at(b, c)),
        numbers::SYS_link => NameChange::Link(path(b)),
        numbers::SYS_linkat => NameChange::Link(path_at(c, d)),
        numbers::SYS_unlink | numbers::SYS_rmdir => NameChange::Remove(path(a)),
        numbers::SYS_unlinkat => NameChange::Remove(path_at(a, b)),
        numbers::SYS_rename => NameChange::Rename { from: path(a), to: path(b) },
        numbers::SYS_renameat | numbers::SYS_renameat2 => {
            NameChange::Rename { from: path_at(a, b), to: path_at(c, d) }
        }
        _ => not_decoded(number),
    }
}

fn resize(number: c_long, [a, b, c, d, ..]: Arguments) -> Resize {
    match number {
        numbers::SYS_truncate => Resize::Path(path(a)),
        numbers::SYS_ftruncate => Resize::Descriptor(a as c_int),
        numbers::SYS_fallocate => {
            Resize::Allocate { descriptor: a as c_int, mode: b as c_int, start: c, end: c.saturating_add(d) }
        }
        _ => not_decoded(number),
    }
}

fn map(number: c_long, [a, b, c, d, e, f]: Arguments) -> Request {
    let descriptor = e as c_int;
    match number {
        numbers::SYS_mmap if d as c_int & libc::MAP_ANONYMOUS != 0 => Request::Passing,
        numbers::SYS_mmap if d as c_int & libc::MAP_SHARED == 0 => {
            Request::MapCode(MapCode { descriptor, offset: f, length: b })
        }
        numbers::SYS_mmap => {
            Request::File(FileRequest::Map { descriptor, is_writable: c as c_int & libc::PROT_WRITE != 0 })
        }
        numbers::SYS_mprotect | numbers::SYS_pkey_mprotect => {
            Request::File(FileRequest::MakeWritable(buffer(a, b)))
        }
        _ => not_decoded(number),
    }
}

fn file_times(number: c_long, [a, b, c, d, e, _]: Arguments) -> FileRequest {
    let describe = |file, place| Description { file, place: Address(place) };
    let set = |path, times, may_have_marks| {
        FileRequest::SetTimes(SetTimes { path, times: Address(times), may_have_marks })
    };
    match number {
        numbers::SYS_stat => FileRequest::Describe(describe(NamedFile::by_path(a, true), b)),
        numbers::SYS_lstat => FileRequest::Describe(describe(NamedFile::by_path(a, false), b)),
        numbers::SYS_fstat => FileRequest::Describe(describe(NamedFile::by_descriptor(a), b)),
        numbers::SYS_newfstatat => FileRequest::Describe(describe(NamedFile::at(a, b, d), c)),
        numbers::SYS_statx => FileRequest::DescribeExtended(describe(NamedFile::at(a, b, c), e)),
        numbers::SYS_utime | numbers::SYS_utimes => set(path(a), b, false),
        numbers::SYS_futimesat => set(path_at(a, b), c, false),
        numbers::SYS_utimensat => set(path_at(a, b), c, true),
        _ => not_decoded(number),
    }
}

fn sync(number: c_long, [a, b, c, ..]: Arguments) -> SyncRequest {
    match number {
        numbers::SYS_sync | numbers::SYS_syncfs => SyncRequest::All,
        numbers::SYS_fsync => SyncRequest::File { descriptor: a as c_int, is_data_only: false },
        numbers::SYS_fdatasync => SyncRequest::File { descriptor: a as c_int, is_data_only: true },
        numbers::SYS_sync_file_range => SyncRequest::Range,
        numbers::SYS_msync => {
            SyncRequest::Memory { range: buffer(a, b), waits: c as c_int & libc::MS_SYNC != 0 }
        }
        _ => not_decoded(number),
    }
}

fn resource(number: c_long, [a, b, c, ..]: Arguments) -> Resource {
    match number {
        numbers::SYS_getrusage => Resource::Usage(Address(b)),
        numbers::SYS_times => Resource::Times(Address(a)),
        numbers::SYS_sysinfo => Resource::System(Address(a)),
        numbers::SYS_sched_getaffinity => Resource::Affinity(buffer(c, b)),
        numbers::SYS_getcpu => Resource::Cpu { cpu_place: Address(a), node_place: Address(b) },
        numbers::SYS_statfs | numbers::SYS_fstatfs => Resource::FileSystem(Address(b)),
        _ => not_decoded(number),
    }
}

#[cfg(test)]
mod tests {
    use super::super::table::TABLE;
    use super::{Class, Request, request};

    #[test]
    fn every_simulated_call_is_decoded_whatever_its_arguments_are() {
        for (number, name, class) in TABLE.iter() {
            // The filter does not trap anonymous mappings.
            let all_bits = if *name == "mmap" { !(libc::MAP_ANONYMOUS as u64) } else { u64::MAX };
            for argument in [0, 1, 1 << 31, 1 << 63, all_bits] {
                let is_decoded = !matches!(
                    request((*number).into(), [argument; 6]),
                    Request::Passing | Request::Unsupported | Request::User(_)
                );
                assert_eq!(is_decoded, matches!(class, Class::Simulated(_)), "{name}");
            }
        }
    }
}
