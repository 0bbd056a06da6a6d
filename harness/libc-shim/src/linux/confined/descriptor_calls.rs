//! Handlers for system calls on simulated file descriptors.

use std::ffi::{c_int, c_long};
use std::rc::Rc;

use crate::simulated;

use super::super::arch::{SYS_FADVISE, SYS_SENDFILE};
use super::addresses::{Address, write_sized, write_within};
use super::attributes;
use super::call::{Argument, Errno, Pointer, Syscall, SyscallResult, zeroed};
use super::descriptors::{Description, Kind};
use super::dispatch::limit_ns;
use super::files::{self, OpenFile, Status};
use super::sockets::Socket;
use super::world::World;

/// Handles a system call whose first argument refers to this open file description.
pub(super) fn answer(world: &World, description: Rc<Description>, call: &Syscall) -> SyscallResult {
    if let Kind::File(file) = &description.kind
        && description.has(libc::O_DIRECT)
    {
        check_direct_transfer(&description, file, call)?;
    }
    execute(world, description, call)
}

/// Checks the alignment of a call that reads or writes a file with `O_DIRECT`. Any other call passes.
fn check_direct_transfer(description: &Description, file: &OpenFile, call: &Syscall) -> Result<(), Errno> {
    let [_, data, count, ..] = call.arguments();
    let lengths = match call.number() {
        libc::SYS_read | libc::SYS_pread64 | libc::SYS_write | libc::SYS_pwrite64 => vec![count.size()],
        libc::SYS_readv | libc::SYS_preadv | libc::SYS_writev | libc::SYS_pwritev => {
            // SAFETY: these calls take an `iovec` array and its length.
            unsafe { buffers(data, count.size()) }.into_iter().map(|(_, length)| length).collect()
        }
        _ => return Ok(()),
    };
    let is_write =
        matches!(call.number(), libc::SYS_write | libc::SYS_pwrite64 | libc::SYS_writev | libc::SYS_pwritev);
    file.check_alignment(description, offset_of(call)?, &lengths, is_write)
}

fn execute(world: &World, description: Rc<Description>, call: &Syscall) -> SyscallResult {
    let [a, mut b, c, d, e, _] = call.arguments();
    match (call.number(), &description.kind) {
        (libc::SYS_read | libc::SYS_pread64, _) => {
            // SAFETY: these calls take a buffer and its length.
            let buffer = unsafe { b.buffer(c.size()) };
            return read(&description, offset_of(call)?, buffer).map(|count| count as c_long);
        }
        (libc::SYS_readv | libc::SYS_preadv, _) => {
            let at = offset_of(call)?;
            // SAFETY: these calls take an `iovec` array and its length.
            return unsafe { scatter(b, c.size(), |buffer| read(&description, at, buffer)) };
        }
        (libc::SYS_write | libc::SYS_pwrite64, _) => {
            // SAFETY: these calls take a buffer and its length.
            return write(&description, offset_of(call)?, unsafe { b.bytes(c.size()) });
        }
        (libc::SYS_writev | libc::SYS_pwritev, _) => {
            let at = offset_of(call)?;
            // SAFETY: these calls take an `iovec` array and its length.
            return unsafe { gather(b, c.size(), |bytes| write(&description, at, bytes)) };
        }
        (libc::SYS_close, _) => world.close(a.int()),
        (libc::SYS_dup, _) => return world.duplicate(description),
        (libc::SYS_fcntl, _) => return world.control(description, call),
        (libc::SYS_ioctl, _) => match b.int().cast_unsigned().into() {
            libc::FIONBIO => {
                // SAFETY: this request takes a pointer to an `int`.
                let flag =
                    if unsafe { c.pointer::<c_int>() }.read() == Some(0) { 0 } else { libc::O_NONBLOCK };
                description.flags.set(description.flags.get() & !libc::O_NONBLOCK | flag);
            }
            // SAFETY: this request takes a pointer to an `int`.
            libc::FIONREAD => unsafe { c.pointer() }.write(unread_bytes(&description)? as c_int),
            libc::FIOCLEX | libc::FIONCLEX => {}
            libc::TIOCOUTQ | libc::SIOCGIFNAME..=libc::SIOCGIFINDEX => {
                world.ignored("queries a send queue or a network interface with ioctl");
                return Err(Errno(libc::ENOTTY));
            }
            _ => return Err(Errno(libc::ENOTTY)),
        },
        // SAFETY: the second argument of this call is a `stat`.
        (libc::SYS_fstat, _) => unsafe { b.pointer() }.write(status(&description)?.basic),
        // SAFETY: the third argument of this call is a `stat`.
        (libc::SYS_newfstatat, _) => unsafe { c.pointer() }.write(status(&description)?.basic),
        // SAFETY: the fifth argument of this call is a `statx`.
        (libc::SYS_statx, _) => unsafe { e.pointer() }.write(files::extended(status(&description)?)),
        // Callers fall back to `read` and `write` on these errors.
        (libc::SYS_copy_file_range, _) => return Err(Errno(libc::EXDEV)),
        (SYS_SENDFILE | libc::SYS_splice, _) => return Err(Errno(libc::EINVAL)),
        (libc::SYS_preadv2 | libc::SYS_pwritev2, _) => return Err(Errno(libc::ENOSYS)),
        (libc::SYS_epoll_ctl, Kind::Poller(poller)) => {
            // SAFETY: the other operations take an `epoll_event`.
            let event = if b.int() == libc::EPOLL_CTL_DEL { None } else { unsafe { d.pointer() }.read() };
            poller.control(world, b.int(), c.int(), event)?;
        }
        (libc::SYS_epoll_pwait, Kind::Poller(poller)) => {
            // SAFETY: this call takes an `epoll_event` array and its length.
            return poller.wait(unsafe { b.array(c.int() as usize) }, limit_ns(d));
        }
        (libc::SYS_lseek, Kind::Pipe(_) | Kind::Socket(_)) => return Err(Errno(libc::ESPIPE)),
        (libc::SYS_fsync | libc::SYS_fdatasync, Kind::Pipe(_) | Kind::Socket(_)) => {
            return Err(Errno(libc::EINVAL));
        }
        (_, Kind::File(file)) => return of_file(world, &description, file, call),
        (_, Kind::Socket(socket)) => {
            let was_fresh = socket.is_fresh();
            let result = of_socket(world, &description, socket, call);
            if was_fresh && !socket.is_fresh() {
                // Epoll instances can watch a socket in the kernel only once it has a port.
                description.notify();
            }
            return result;
        }
        _ => return Err(unsupported(world, call)),
    }
    Ok(0)
}

fn unsupported(world: &World, call: &Syscall) -> Errno {
    let name = match call.number() {
        #[cfg(target_arch = "x86_64")]
        libc::SYS_dup2 => "dup2",
        libc::SYS_dup3 => "dup3",
        libc::SYS_epoll_pwait2 => "epoll_pwait2",
        libc::SYS_fchdir => "fchdir",
        libc::SYS_syncfs => "syncfs",
        libc::SYS_tee => "tee",
        libc::SYS_vmsplice => "vmsplice",
        number => return world.unsupported(&format!("makes the system call {number} with a file or socket")),
    };
    world.unsupported(&format!("calls {name}"))
}

/// Returns the explicit offset of a positional read or write, or `None` if the call uses the current file offset.
fn offset_of(call: &Syscall) -> Result<Option<u64>, Errno> {
    match call.number() {
        libc::SYS_pread64 | libc::SYS_preadv | libc::SYS_pwrite64 | libc::SYS_pwritev => {
            call.arguments()[3].offset().map(Some)
        }
        _ => Ok(None),
    }
}

fn unread_bytes(description: &Description) -> Result<usize, Errno> {
    match &description.kind {
        Kind::Pipe(pipe) => Ok(pipe.unread_bytes()),
        Kind::Socket(socket) => socket.unread_bytes(),
        _ => Err(Errno(libc::ENOTTY)),
    }
}

fn status(description: &Description) -> Result<Status, Errno> {
    let mut status: libc::stat = zeroed();
    status.st_mode = match &description.kind {
        Kind::File(file) => return files::status(&description.node, file.inode),
        Kind::Socket(_) => libc::S_IFSOCK | 0o777,
        Kind::Pipe(_) => libc::S_IFIFO | 0o600,
        _ => libc::S_IFCHR | 0o666,
    };
    Ok(Status { basic: status, created_ns: 0 })
}

/// Returns the address and length of each buffer in an `iovec` array.
///
/// # Safety
///
/// `array` must point to `count` `iovec` structures.
unsafe fn buffers(array: Argument, count: usize) -> Vec<(Argument, usize)> {
    // SAFETY: the caller guarantees that the array is valid.
    let vectors = unsafe { array.array::<libc::iovec>(count) }.filter_map(Pointer::read);
    vectors.map(|vector| (Argument::new(vector.iov_base as usize), vector.iov_len)).collect()
}

/// Calls `write` with the concatenated buffers of an `iovec` array.
///
/// # Safety
///
/// `array` must point to `count` `iovec` structures whose buffers are readable.
unsafe fn gather(array: Argument, count: usize, write: impl FnOnce(&[u8]) -> SyscallResult) -> SyscallResult {
    // SAFETY: the caller guarantees that the array is valid.
    let buffers = unsafe { buffers(array, count) };
    // SAFETY: the caller guarantees that the buffers are readable.
    let pieces: Vec<&[u8]> = buffers.iter().map(|(start, length)| unsafe { start.bytes(*length) }).collect();
    match pieces[..] {
        [bytes] => write(bytes),
        _ => write(&pieces.concat()),
    }
}

/// Calls `read` once and scatters the data across the buffers of an `iovec` array.
///
/// # Safety
///
/// `array` must point to `count` `iovec` structures whose buffers are writable and not otherwise in use.
unsafe fn scatter(
    array: Argument,
    count: usize,
    read: impl FnOnce(&mut [u8]) -> Result<usize, Errno>,
) -> SyscallResult {
    // SAFETY: the caller guarantees that the array is valid.
    let buffers = unsafe { buffers(array, count) };
    if let [(mut start, length)] = buffers[..] {
        // SAFETY: the caller guarantees that the buffer is writable.
        return read(unsafe { start.buffer(length) }).map(|count| count as c_long);
    }
    let mut whole = vec![0; buffers.iter().map(|(_, length)| length).sum()];
    let count = read(&mut whole)?;
    let mut rest = &whole[..count];
    for (mut start, length) in buffers {
        // SAFETY: the caller guarantees valid buffers. They may overlap, but only one is borrowed at a time.
        std::io::Read::read(&mut rest, unsafe { start.buffer(length) })?;
    }
    Ok(count as c_long)
}

fn read(description: &Description, at: Option<u64>, buffer: &mut [u8]) -> Result<usize, Errno> {
    match &description.kind {
        Kind::File(file) => file.read(description, at, buffer),
        Kind::Socket(socket) if at.is_none() => Ok(socket.receive(description, buffer, 0)?.count),
        Kind::Counter(counter) if buffer.len() >= 8 => {
            buffer[..8].copy_from_slice(&counter.take(description.limit_ns())?.to_ne_bytes());
            Ok(8)
        }
        Kind::Pipe(pipe) if at.is_none() => pipe.read(buffer, description.limit_ns()),
        Kind::Random => {
            buffer.chunks_mut(8).for_each(|chunk| {
                chunk.copy_from_slice(&simulated::next_word().to_le_bytes()[..chunk.len()])
            });
            Ok(buffer.len())
        }
        _ => Err(Errno(libc::EINVAL)),
    }
}

fn write(description: &Description, at: Option<u64>, bytes: &[u8]) -> SyscallResult {
    match (&description.kind, bytes.first_chunk()) {
        (Kind::File(file), _) => file.write(description, at, bytes),
        (Kind::Socket(socket), _) if at.is_none() => socket.send(description, bytes, 0, None),
        (Kind::Pipe(pipe), _) if at.is_none() => pipe.write(bytes, description.limit_ns()),
        (Kind::Counter(counter), Some(more)) => {
            counter.add(u64::from_ne_bytes(*more));
            Ok(8)
        }
        _ => Err(Errno(libc::EINVAL)),
    }
}

fn of_file(world: &World, description: &Description, file: &OpenFile, call: &Syscall) -> SyscallResult {
    let [_, mut b, c, d, ..] = call.arguments();
    let node = &description.node;
    match call.number() {
        libc::SYS_lseek => file.seek(node, b.long(), c.int()),
        // SAFETY: this call takes a buffer and its length.
        libc::SYS_getdents64 => file.read_entries(node, unsafe { b.buffer(c.int() as usize) }),
        libc::SYS_fsync => files::sync(node, file.inode, false),
        libc::SYS_fdatasync => files::sync(node, file.inode, true),
        libc::SYS_ftruncate => {
            description.refuse(libc::O_RDONLY, libc::EINVAL)?;
            files::set_len(node, file.inode, b.offset()?)
        }
        libc::SYS_fallocate => match b.int() {
            0 => files::set_len(node, file.inode, file.length(node)?.max(c.offset()? + d.offset()?)),
            libc::FALLOC_FL_KEEP_SIZE => Ok(0),
            _ => {
                world.optional("calls fallocate to remove or zero a range");
                Err(Errno(libc::EOPNOTSUPP))
            }
        },
        libc::SYS_fstatfs => {
            // SAFETY: the second argument of this call is a `statfs`.
            unsafe { b.pointer() }.write(files::file_system());
            Ok(0)
        }
        libc::SYS_flock => node.locks.flock(file, b),
        libc::SYS_fchmod => attributes::set_mode(node, file.inode, b),
        libc::SYS_fchown => attributes::set_owner(node, file.inode, b, c),
        // SAFETY: the third argument of this call is null or an array of two times.
        libc::SYS_utimensat => attributes::set_times(node, file.inode, unsafe { c.pointer() }.read()),
        libc::SYS_fgetxattr | libc::SYS_fsetxattr | libc::SYS_flistxattr | libc::SYS_fremovexattr => {
            attributes::refuse_extended(world)
        }
        // Hints are no-ops, and `sync_file_range` does not guarantee durability.
        SYS_FADVISE | libc::SYS_readahead | libc::SYS_sync_file_range => Ok(0),
        _ => Err(unsupported(world, call)),
    }
}

fn of_socket(world: &World, description: &Description, socket: &Socket, call: &Syscall) -> SyscallResult {
    let [_, mut b, c, d, e, f] = call.arguments();
    let node = &description.node;
    match call.number() {
        // SAFETY: this call takes a `sockaddr` and its length.
        libc::SYS_bind => socket.bind(node, Address::parse(unsafe { b.bytes(c.int() as usize) })?)?,
        libc::SYS_listen => socket.listen()?,
        libc::SYS_accept | libc::SYS_accept4 => {
            let flags = if call.number() == libc::SYS_accept4 { d } else { Argument::ZERO };
            // SAFETY: these calls take output pointers for an address and its length.
            return socket.accept(world, description, flags, |peer| unsafe { write_sized(peer, b, c) });
        }
        libc::SYS_connect => {
            // SAFETY: this call takes a `sockaddr` and its length.
            let address = unsafe { b.bytes(c.int() as usize) };
            if address.starts_with(&(libc::AF_UNSPEC as u16).to_ne_bytes()) {
                return socket.disconnect();
            }
            return socket.connect(description, Address::parse(address)?);
        }
        libc::SYS_shutdown => return socket.shut_down(b.int()),
        libc::SYS_getsockname | libc::SYS_getpeername => {
            let name = socket.name(node, call.number() == libc::SYS_getpeername)?;
            // SAFETY: these calls take output pointers for an address and its length.
            unsafe { write_sized(&name, b, c) };
        }
        libc::SYS_setsockopt => {
            // SAFETY: this call takes a value and its length.
            return socket.set_option(world, (b.int(), c.int()), unsafe { d.bytes(e.int() as usize) });
        }
        libc::SYS_getsockopt => {
            let value = socket.option(world, (b.int(), c.int()))?;
            // SAFETY: this call takes output pointers for a value and its length.
            unsafe { write_sized(&value, d, e) };
        }
        libc::SYS_sendto | libc::SYS_recvfrom if d.has(libc::MSG_OOB) => {
            return Err(world.unsupported("uses out-of-band data (MSG_OOB)"));
        }
        libc::SYS_sendto => {
            // SAFETY: `e` is null or points to a socket address of `f` bytes.
            let to =
                (e.size() != 0).then(|| Address::parse(unsafe { e.bytes(f.int() as usize) })).transpose()?;
            // SAFETY: this call takes a buffer and its length.
            return socket.send(description, unsafe { b.bytes(c.size()) }, d.int(), to);
        }
        libc::SYS_recvfrom => {
            // SAFETY: this call takes a buffer and its length.
            let received = socket.receive(description, unsafe { b.buffer(c.size()) }, d.int())?;
            // SAFETY: the call also takes output pointers for an address and its length.
            unsafe { write_sized(&received.sender, e, f) };
            return Ok(if d.has(libc::MSG_TRUNC) { received.length } else { received.count } as c_long);
        }
        // SAFETY: the second argument of this call is a message to send.
        libc::SYS_sendmsg => return unsafe { send_message(world, description, socket, b, c.int()) },
        // SAFETY: the second argument of this call is a message to fill.
        libc::SYS_recvmsg => return unsafe { receive_message(description, socket, b, c.int()) },
        libc::SYS_sendmmsg => {
            // SAFETY: this call takes an array of messages to send, and its length.
            return unsafe {
                each_message(b, c.int(), |place, _| send_message(world, description, socket, place, d.int()))
            };
        }
        libc::SYS_recvmmsg => {
            let later = if d.has(libc::MSG_WAITFORONE) { libc::MSG_DONTWAIT } else { 0 };
            let flags = |index| d.int() & !libc::MSG_WAITFORONE | if index == 0 { 0 } else { later };
            // SAFETY: this call takes an array of messages to fill, and its length.
            return unsafe {
                each_message(b, c.int(), |place, index| {
                    receive_message(description, socket, place, flags(index))
                })
            };
        }
        _ => return Err(unsupported(world, call)),
    }
    Ok(0)
}

/// Sends the data in a `msghdr`, ignoring control messages.
///
/// # Safety
///
/// `place` must point to a `msghdr` that is valid for `sendmsg`.
unsafe fn send_message(
    world: &World,
    description: &Description,
    socket: &Socket,
    place: Argument,
    flags: c_int,
) -> SyscallResult {
    // SAFETY: the caller guarantees a valid message.
    let message = unsafe { place.pointer::<libc::msghdr>() }.read().ok_or(Errno(libc::EFAULT))?;
    if message.msg_controllen > 0 && socket.is_unix() {
        world.ignored("passes descriptors or credentials with sendmsg");
    }
    let name = Argument::new(message.msg_name as usize);
    // SAFETY: in a valid message, `msg_name` is null or points to `msg_namelen` bytes.
    let to = (name.size() != 0)
        .then(|| Address::parse(unsafe { name.bytes(message.msg_namelen as usize) }))
        .transpose()?;
    let send = |bytes: &[u8]| socket.send(description, bytes, flags, to);
    // SAFETY: a valid message has a valid `iovec` array.
    unsafe { gather(Argument::new(message.msg_iov as usize), message.msg_iovlen, send) }
}

/// Receives data into a `msghdr`. No control messages are returned.
///
/// # Safety
///
/// `place` must point to a `msghdr` that is valid for `recvmsg`.
unsafe fn receive_message(
    description: &Description,
    socket: &Socket,
    place: Argument,
    flags: c_int,
) -> SyscallResult {
    // SAFETY: the caller guarantees a valid message.
    let place = unsafe { place.pointer::<libc::msghdr>() };
    let mut message = place.read().ok_or(Errno(libc::EFAULT))?;
    let (vector, count) = (Argument::new(message.msg_iov as usize), message.msg_iovlen);
    let receive = |buffer: &mut [u8]| {
        let received = socket.receive(description, buffer, flags)?;
        let name = Argument::new(message.msg_name as usize);
        // SAFETY: in a valid message, `msg_name` is null or points to `msg_namelen` bytes.
        message.msg_namelen = unsafe { write_within(&received.sender, name, message.msg_namelen) };
        message.msg_controllen = 0;
        message.msg_flags = if received.count < received.length { libc::MSG_TRUNC } else { 0 };
        place.write(message);
        Ok(received.count)
    };
    // SAFETY: a valid message has a valid `iovec` array.
    unsafe { scatter(vector, count, receive) }
}

/// Calls `act` with each message in an `mmsghdr` array and its index, stopping at the first error. Returns the number
/// of successful messages, or the error if there were none.
///
/// # Safety
///
/// `array` must point to `count` writable elements.
unsafe fn each_message(
    array: Argument,
    count: c_int,
    act: impl Fn(Argument, usize) -> SyscallResult,
) -> SyscallResult {
    for index in 0..count as usize {
        let message = array.size() + index * size_of::<libc::mmsghdr>();
        let length_place = Argument::new(message + std::mem::offset_of!(libc::mmsghdr, msg_len));
        match act(Argument::new(message), index) {
            // SAFETY: this field is inside an element that the caller guarantees is valid.
            Ok(length) => unsafe { length_place.pointer() }.write(length as u32),
            Err(errno) if index == 0 => return Err(errno),
            Err(_) => return Ok(index as c_long),
        }
    }
    Ok(count.into())
}
