//! The system calls on a simulated descriptor.

use std::borrow::Cow;
use std::ffi::{c_int, c_long};
use std::rc::Rc;

use crate::simulated;

use super::addresses::{Address, write_sized};
use super::answers::limit_ns;
use super::call::{Answer, Argument, Call, Errno, zeroed};
use super::descriptors::{Description, Kind};
use super::files::{self, OpenFile};
use super::sockets::Socket;
use super::world::World;

/// Answers a call whose first argument is this description.
pub(super) fn answer(world: &World, description: Rc<Description>, call: Call) -> Answer {
    let [a, b, c, d, e, _] = call.arguments;
    let read = |at, buffer: &mut [u8]| read(&description, at, buffer);
    match (call.number, &description.kind) {
        (libc::SYS_read, _) => return read(None, b.buffer(c.size())).map(|count| count as c_long),
        (libc::SYS_pread64, _) => {
            return read(Some(d.offset()?), b.buffer(c.size())).map(|count| count as c_long);
        }
        (libc::SYS_readv, _) => return scatter(b, c.size(), |buffer| read(None, buffer)),
        (libc::SYS_preadv, _) => return scatter(b, c.size(), |buffer| read(Some(d.offset()?), buffer)),
        (libc::SYS_write, _) => return write(&description, None, b.bytes(c.size())),
        (libc::SYS_pwrite64, _) => return write(&description, Some(d.offset()?), b.bytes(c.size())),
        (libc::SYS_writev, _) => return write(&description, None, &gather(b, c.size())),
        (libc::SYS_pwritev, _) => return write(&description, Some(d.offset()?), &gather(b, c.size())),
        (libc::SYS_close, _) => world.close(a.int()),
        (libc::SYS_dup, _) => return world.duplicate(description),
        (libc::SYS_fcntl, _) => return world.control(description, b.int(), c),
        (libc::SYS_ioctl, _) => match b.int().cast_unsigned().into() {
            libc::FIONBIO => {
                let flag = if c.read::<c_int>() == Some(0) { 0 } else { libc::O_NONBLOCK };
                description.flags.set(description.flags.get() & !libc::O_NONBLOCK | flag);
            }
            libc::FIOCLEX | libc::FIONCLEX => {}
            _ => return Err(Errno(libc::ENOTTY)),
        },
        (libc::SYS_fstat, _) => b.write(status(&description)?),
        (libc::SYS_newfstatat, _) => c.write(status(&description)?),
        (libc::SYS_statx, _) => e.write(files::extended(status(&description)?)),
        // Callers then read and write by themselves.
        (libc::SYS_copy_file_range, _) => return Err(Errno(libc::EXDEV)),
        (SYS_SENDFILE | libc::SYS_splice, _) => return Err(Errno(libc::EINVAL)),
        (libc::SYS_preadv2 | libc::SYS_pwritev2, _) => return Err(Errno(libc::ENOSYS)),
        (libc::SYS_epoll_ctl, Kind::Poller(poller)) => poller.control(world, b.int(), c.int(), d),
        (libc::SYS_epoll_pwait, Kind::Poller(poller)) => {
            return poller.wait(b, c.int() as usize, limit_ns(d));
        }
        (_, Kind::File(file)) => return of_file(world, &description, file, call),
        (_, Kind::Socket(socket)) => return of_socket(world, &description, socket, call),
        _ => return Err(unsupported(world, call)),
    }
    Ok(0)
}

/// The numbers of two calls that the crate `libc` does not have for every processor.
const SYS_SENDFILE: c_long = if cfg!(target_arch = "x86_64") { 40 } else { 71 };
const SYS_FADVISE: c_long = if cfg!(target_arch = "x86_64") { 221 } else { 223 };

fn unsupported(world: &World, call: Call) -> Errno {
    world.unsupported(&format!("makes the system call {} with a file or socket", call.number))
}

fn status(description: &Description) -> Result<libc::stat, Errno> {
    let mut status: libc::stat = zeroed();
    status.st_mode = match &description.kind {
        Kind::File(file) => return files::status(&description.node, file.inode),
        Kind::Socket(_) => libc::S_IFSOCK | 0o777,
        _ => libc::S_IFCHR | 0o666,
    };
    Ok(status)
}

/// Joins the buffers of an array of `iovec`.
fn gather<'a>(array: Argument, count: usize) -> Cow<'a, [u8]> {
    match array.buffers(count)[..] {
        [(start, length)] => start.bytes(length).into(),
        ref buffers => {
            buffers.iter().map(|(start, length)| start.bytes(*length)).collect::<Vec<_>>().concat().into()
        }
    }
}

/// Lets `read` fill the buffers of an array of `iovec`, as if they were one.
fn scatter(array: Argument, count: usize, read: impl FnOnce(&mut [u8]) -> Result<usize, Errno>) -> Answer {
    let buffers = array.buffers(count);
    if let [(start, length)] = buffers[..] {
        return read(start.buffer(length)).map(|count| count as c_long);
    }
    let mut whole = vec![0; buffers.iter().map(|(_, length)| length).sum()];
    let count = read(&mut whole)?;
    let mut rest = &whole[..count];
    for (start, length) in buffers {
        std::io::Read::read(&mut rest, start.buffer(length))?;
    }
    Ok(count as c_long)
}

fn read(description: &Description, at: Option<u64>, buffer: &mut [u8]) -> Result<usize, Errno> {
    match &description.kind {
        Kind::File(file) => file.read(description, at, buffer),
        Kind::Socket(socket) if at.is_none() => Ok(socket.receive(description, buffer, 0)?.count),
        Kind::Counter(counter) if buffer.len() >= 8 => {
            let limit_ns = if description.has(libc::O_NONBLOCK) { 0 } else { u64::MAX };
            buffer[..8].copy_from_slice(&counter.take(limit_ns)?.to_ne_bytes());
            Ok(8)
        }
        Kind::Random => {
            buffer.chunks_mut(8).for_each(|chunk| {
                chunk.copy_from_slice(&simulated::next_word().to_le_bytes()[..chunk.len()])
            });
            Ok(buffer.len())
        }
        _ => Err(Errno(libc::EINVAL)),
    }
}

fn write(description: &Description, at: Option<u64>, bytes: &[u8]) -> Answer {
    match (&description.kind, bytes.first_chunk()) {
        (Kind::File(file), _) => file.write(description, at, bytes),
        (Kind::Socket(socket), _) if at.is_none() => socket.send(description, bytes, 0, None),
        (Kind::Counter(counter), Some(more)) => {
            counter.add(u64::from_ne_bytes(*more));
            Ok(8)
        }
        _ => Err(Errno(libc::EINVAL)),
    }
}

fn of_file(world: &World, description: &Description, file: &OpenFile, call: Call) -> Answer {
    let ([_, b, c, d, ..], node) = (call.arguments, &description.node);
    match call.number {
        libc::SYS_lseek => file.seek(node, b.long(), c.int()),
        libc::SYS_getdents64 => file.read_entries(node, b.buffer(c.int() as usize)),
        libc::SYS_fsync => files::sync(node, file.inode, false),
        libc::SYS_fdatasync => files::sync(node, file.inode, true),
        libc::SYS_ftruncate => {
            description.refuse(libc::O_RDONLY, libc::EINVAL)?;
            files::set_len(node, file.inode, b.offset()?)
        }
        libc::SYS_fallocate => match b.int() {
            0 => files::set_len(node, file.inode, file.length(node)?.max(c.offset()? + d.offset()?)),
            libc::FALLOC_FL_KEEP_SIZE => Ok(0),
            _ => Err(Errno(libc::EOPNOTSUPP)),
        },
        libc::SYS_fstatfs => {
            b.write(files::file_system());
            Ok(0)
        }
        // Locks, owners, times and hints change nothing, and `sync_file_range` promises nothing.
        libc::SYS_flock | libc::SYS_fchmod | libc::SYS_fchown | libc::SYS_utimensat => Ok(0),
        SYS_FADVISE | libc::SYS_readahead | libc::SYS_sync_file_range => Ok(0),
        _ => Err(unsupported(world, call)),
    }
}

fn of_socket(world: &World, description: &Description, socket: &Socket, call: Call) -> Answer {
    let ([_, b, c, d, e, f], node) = (call.arguments, &description.node);
    let address = |place: Argument, length: Argument| Address::read(place, length.int() as usize);
    match call.number {
        libc::SYS_bind => socket.bind(node, address(b, c)?)?,
        libc::SYS_listen => _ = socket.take_port()?,
        libc::SYS_accept => return socket.accept(world, description, [b, c, Argument::ZERO]),
        libc::SYS_accept4 => return socket.accept(world, description, [b, c, d]),
        libc::SYS_connect => return socket.connect(description, address(b, c)?),
        libc::SYS_shutdown => return socket.shut_down(b.int()),
        libc::SYS_getsockname => write_sized(&socket.name(node, false)?, b, c),
        libc::SYS_getpeername => write_sized(&socket.name(node, true)?, b, c),
        libc::SYS_setsockopt => return socket.set_option(b.int(), c.int(), d.bytes(e.int() as usize)),
        libc::SYS_getsockopt => write_sized(&socket.option(b.int(), c.int())?, d, e),
        libc::SYS_sendto => {
            let to = (e.size() != 0).then(|| address(e, f)).transpose()?;
            return socket.send(description, b.bytes(c.size()), d.int(), to);
        }
        libc::SYS_recvfrom => {
            let received = socket.receive(description, b.buffer(c.size()), d.int())?;
            write_sized(&received.sender, e, f);
            return Ok(received.count as c_long);
        }
        libc::SYS_sendmsg => return send_message(description, socket, b, c.int()),
        libc::SYS_recvmsg => return receive_message(description, socket, b, c.int()),
        libc::SYS_sendmmsg => {
            return each_message(b, c, |place, _| send_message(description, socket, place, d.int()));
        }
        libc::SYS_recvmmsg => {
            let flags = |index| if index == 0 { d.int() } else { d.int() | libc::MSG_DONTWAIT };
            return each_message(b, c, |place, index| {
                receive_message(description, socket, place, flags(index))
            });
        }
        _ => return Err(unsupported(world, call)),
    }
    Ok(0)
}

/// Sends the data of a `msghdr`. Its control messages are left out.
fn send_message(description: &Description, socket: &Socket, place: Argument, flags: c_int) -> Answer {
    let message = place.read::<libc::msghdr>().ok_or(Errno(libc::EFAULT))?;
    let name = (!message.msg_name.is_null()).then(|| Argument::new(message.msg_name as usize));
    let to = name.map(|name| Address::read(name, message.msg_namelen as usize)).transpose()?;
    socket.send(description, &gather(Argument::new(message.msg_iov as usize), message.msg_iovlen), flags, to)
}

fn receive_message(description: &Description, socket: &Socket, place: Argument, flags: c_int) -> Answer {
    let mut message = place.read::<libc::msghdr>().ok_or(Errno(libc::EFAULT))?;
    scatter(Argument::new(message.msg_iov as usize), message.msg_iovlen, |buffer| {
        let received = socket.receive(description, buffer, flags)?;
        let length = Argument::new(&raw mut message.msg_namelen as usize);
        write_sized(&received.sender, Argument::new(message.msg_name as usize), length);
        (message.msg_controllen, message.msg_flags) =
            (0, if received.is_truncated { libc::MSG_TRUNC } else { 0 });
        place.write(message);
        Ok(received.count)
    })
}

/// Calls `act` with each message of an array of `mmsghdr` and its index, until one fails. Returns the number of the others.
fn each_message(array: Argument, count: Argument, act: impl Fn(Argument, usize) -> Answer) -> Answer {
    for index in 0..count.int() as usize {
        let place = array.element::<libc::mmsghdr>(index);
        match act(place, index) {
            Ok(length) => place.element::<libc::msghdr>(1).write(length as u32),
            Err(errno) if index == 0 => return Err(errno),
            Err(_) => return Ok(index as c_long),
        }
    }
    Ok(count.int().into())
}
