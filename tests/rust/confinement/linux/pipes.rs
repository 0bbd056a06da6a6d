//! Cases for communication within a node: pipes, Unix sockets, eventfd and epoll.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::Path;
use std::thread;

use rustix::event::{EventfdFlags, PollFd, PollFlags, epoll, eventfd, poll};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{block_on, error_of, ms};

/// A payload size that exceeds the capacity of a pipe.
const BYTES: usize = 200_000;

pub(super) fn a_pipe_connects_threads(_: &Path) -> io::Result<()> {
    let (mut reader, mut writer) = io::pipe()?;
    thread::spawn(move || writer.write_all(&vec![7; BYTES]));
    assert_eq!(reader.read_to_end(&mut Vec::new())?, BYTES);
    let (reader, mut writer) = io::pipe()?;
    writer.write_all(b"abc")?;
    assert_eq!(rustix::io::ioctl_fionread(&reader)?, 3);
    drop(reader);
    Ok(assert_eq!(error_of(writer.write_all(&vec![7; 10 * BYTES])), Some(ErrorKind::BrokenPipe)))
}

pub(super) fn a_pipe_works_with_tokio(_: &Path) -> io::Result<()> {
    block_on(async {
        let (mut writer, mut reader) = tokio::net::unix::pipe::pipe()?;
        tokio::spawn(async move { writer.write_all(&vec![7; BYTES]).await });
        Ok(assert_eq!(reader.read_to_end(&mut Vec::new()).await?, BYTES))
    })
}

pub(super) fn unix_sockets_deliver_immediately(_: &Path) -> io::Result<()> {
    let (mut one, mut other) = UnixStream::pair()?;
    other.set_nonblocking(true)?;
    one.write_all(b"abc")?;
    assert_eq!(rustix::io::ioctl_fionread(&other)?, 3);
    other.read_exact(&mut [0; 3])?;
    assert_eq!(error_of(other.read(&mut [0])), Some(ErrorKind::WouldBlock));
    let (one, other) = UnixDatagram::pair()?;
    other.set_nonblocking(true)?;
    one.send(b"abc")?;
    Ok(assert_eq!(other.recv(&mut [0; 9])?, 3))
}

pub(super) fn an_eventfd_can_be_a_semaphore(_: &Path) -> io::Result<()> {
    let mut counter = File::from(eventfd(2, EventfdFlags::SEMAPHORE | EventfdFlags::NONBLOCK)?);
    let mut value = [0; 8];
    for _ in 0..2 {
        counter.read_exact(&mut value)?;
        assert_eq!(u64::from_ne_bytes(value), 1);
    }
    Ok(assert_eq!(error_of(counter.read(&mut value)), Some(ErrorKind::WouldBlock)))
}

pub(super) fn epoll_instances_nest(_: &Path) -> io::Result<()> {
    let inner = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    let counter = File::from(eventfd(0, EventfdFlags::CLOEXEC)?);
    let add = || epoll::add(&inner, &counter, epoll::EventData::new_u64(0), epoll::EventFlags::IN);
    assert_eq!(error_of(epoll::delete(&inner, &counter)), Some(ErrorKind::NotFound));
    assert_eq!([error_of(add()), error_of(add())], [None, Some(ErrorKind::AlreadyExists)]);
    let mut writer = counter.try_clone()?;
    thread::spawn(move || {
        thread::sleep(ms(10));
        writer.write_all(&1_u64.to_ne_bytes())
    });
    Ok(assert_eq!(poll(&mut [PollFd::new(&inner, PollFlags::IN)], None)?, 1))
}
