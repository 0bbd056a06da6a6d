//! Saves and restores a process's file descriptor table and file locks. Open files reach the restored process over a
//! Unix socket.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;

use libc::{c_int, pid_t};

use super::{FileIndex, Opened, epoll};
use crate::linux::snapshot::kernel::{checked, field, fields, number, read_text};
use crate::linux::snapshot::refuse;
use crate::linux::snapshot::remote::Remote;
use crate::linux::time::page::DESCRIPTOR;
use crate::linux::tracing::copies::{DescriptorTable, open_numbers};

pub(in crate::linux::snapshot) struct Table {
    pub(in crate::linux::snapshot) process: pid_t,
    descriptors: BTreeMap<c_int, Descriptor>,
}

struct Descriptor {
    file: FileIndex,
    inode: u64,
    /// `O_CLOEXEC` or 0.
    flags: u64,
    locks: Vec<Lock>,
    /// True for an epoll instance with entries, even if another process restores them.
    is_watching: bool,
    /// For an epoll instance, the entries that this process re-adds on restore.
    entries: Vec<epoll::Entry>,
}

enum Lock {
    /// A whole-file lock, stored as the `flock` operation.
    Whole(c_int),
    /// A byte-range lock, stored as the `fcntl` command and its `flock` struct.
    Bytes(c_int, [u64; 4]),
}

impl Table {
    pub(super) fn read(
        process: pid_t,
        mut add: impl FnMut(File) -> io::Result<FileIndex>,
    ) -> io::Result<Self> {
        let (table, mut descriptors) = (DescriptorTable::of(process), BTreeMap::new());
        let numbers = open_numbers(process);
        if numbers.is_empty() {
            return refuse("descriptors that cannot be listed");
        }
        for number in numbers.into_iter().filter(|number| *number != DESCRIPTOR) {
            let file = table.copy(number).ok_or_else(io::Error::last_os_error)?;
            let details = read_text(format!("/proc/{process}/fdinfo/{number}"))?;
            let entries = epoll::entries(&details)?;
            let descriptor = Descriptor {
                inode: file.metadata()?.ino(),
                file: add(file)?,
                flags: field(&details, "flags:", 8)? & libc::O_CLOEXEC as u64,
                locks: fields(&details, "lock:").map(Lock::parse).collect::<io::Result<_>>()?,
                is_watching: !entries.is_empty(),
                entries,
            };
            descriptors.insert(number, descriptor);
        }
        Ok(Self { process, descriptors })
    }

    /// Returns the epoll instances whose future event order may depend on past events.
    pub(super) fn ordered_epolls(&self) -> impl Iterator<Item = FileIndex> {
        self.descriptors.values().filter(|one| epoll::may_remember_order(&one.entries)).map(|one| one.file)
    }

    /// Fills in epoll readiness, which can be queried only from inside the process.
    pub(in crate::linux::snapshot) fn complete(&mut self, remote: &mut Remote) -> io::Result<()> {
        // Saving or restoring the events of an inner epoll instance would be a new edge for the outer one.
        for entry in
            self.descriptors.values().flat_map(|one| &one.entries).filter(|entry| entry.reports_once())
        {
            if self.descriptors[&entry.descriptor].is_watching && epoll::has_events(remote, entry.descriptor)?
            {
                return refuse("pending events in an epoll that an edge-triggered epoll watches");
            }
        }
        let mut epolls = self.descriptors.iter_mut().filter(|(_, one)| !one.entries.is_empty());
        epolls.try_for_each(|(number, one)| epoll::find_ready(remote, *number, &mut one.entries))
    }

    /// Closes a new process's standard streams and creates a descriptor-passing socket at a number that this table does
    /// not use.
    pub(in crate::linux::snapshot) fn open_fd_channel(&self, remote: &mut Remote) -> io::Result<FdChannel> {
        let is_free = |number: &c_int| *number != DESCRIPTOR && !self.descriptors.contains_key(number);
        let number = (2..c_int::MAX).find(is_free).expect("a free number") as u64;
        remote.queue(libc::SYS_close_range, &[0, 2])?;
        let ends = remote.place_words(&[0]);
        remote.call(libc::SYS_socketpair, &[libc::AF_UNIX as u64, libc::SOCK_DGRAM as u64, 0, ends])?;
        let socket = DescriptorTable::of(remote.id).copy(0).ok_or_else(io::Error::last_os_error)?;
        remote.queue(libc::SYS_dup3, &[1, number])?;
        remote.queue(libc::SYS_close, &[1])?;
        Ok(FdChannel { socket, number })
    }

    pub(in crate::linux::snapshot) fn restore(
        &self,
        remote: &mut Remote,
        fd_channel: FdChannel,
        opened: &Opened,
    ) -> io::Result<()> {
        // Restore descriptor 0 last, because passed files arrive there.
        for (number, Descriptor { file, flags, .. }) in self.descriptors.iter().rev() {
            fd_channel.pass(remote, &opened[file])?;
            match *number as u64 {
                FdChannel::ARRIVAL => {
                    remote.queue(
                        libc::SYS_fcntl,
                        &[FdChannel::ARRIVAL, libc::F_SETFD as u64, (*flags != 0).into()],
                    )?;
                }
                number => remote.queue(libc::SYS_dup3, &[FdChannel::ARRIVAL, number, *flags])?,
            }
        }
        for number in [fd_channel.number, FdChannel::ARRIVAL] {
            if !self.descriptors.contains_key(&(number as c_int)) {
                remote.queue(libc::SYS_close, &[number])?;
            }
        }
        // Take locks last, because closing any descriptor for a file would release them.
        for (number, Descriptor { file, locks, entries, .. }) in &self.descriptors {
            locks.iter().try_for_each(|lock| lock.take(remote, *number as u64))?;
            if !entries.is_empty() {
                epoll::restore(remote, (*number, &opened[file]), entries)?;
            }
        }
        remote.flush().map(drop)
    }
}

/// Assigns each epoll instance's entries to one process: the first that still has the watched files at their registered
/// descriptors.
pub(super) fn assign_epolls(tables: &mut [Table]) -> io::Result<()> {
    let (mut all, mut assigned) = (BTreeSet::new(), BTreeSet::new());
    for Table { descriptors, .. } in tables {
        let own: BTreeSet<_> = descriptors.iter().map(|(number, one)| (*number, one.inode)).collect();
        for Descriptor { file, entries, .. } in descriptors.values_mut().filter(|one| !one.entries.is_empty())
        {
            all.insert(*file);
            let has_files = entries.iter().all(|entry| own.contains(&(entry.descriptor, entry.inode)));
            if !(has_files && assigned.insert(*file)) {
                entries.clear();
            }
        }
    }
    if all == assigned { Ok(()) } else { refuse("an epoll that watches a closed descriptor") }
}

impl Lock {
    /// Parses a lock line such as `1: POSIX ADVISORY WRITE 12 00:2a:45 0 EOF`.
    fn parse(line: &str) -> io::Result<Self> {
        let words: Vec<_> = line.split_whitespace().collect();
        let [_, kind @ ("FLOCK" | "POSIX" | "OFDLCK"), _, access, _, _, first, last] = words[..] else {
            return refuse("a lease on a file");
        };
        let is_exclusive = access == "WRITE";
        if kind == "FLOCK" {
            return Ok(Self::Whole(if is_exclusive { libc::LOCK_EX } else { libc::LOCK_SH }));
        }
        let first = number(Some(first), 10)?;
        let length = if last == "EOF" { 0 } else { number(Some(last), 10)? + 1 - first };
        let access = if is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK };
        let command = if kind == "POSIX" { libc::F_SETLK } else { libc::F_OFD_SETLK };
        Ok(Self::Bytes(command, [access as u64, first, length, 0]))
    }

    fn take(&self, remote: &mut Remote, descriptor: u64) -> io::Result<()> {
        match self {
            Self::Whole(operation) => {
                remote.queue(libc::SYS_flock, &[descriptor, (operation | libc::LOCK_NB) as u64])
            }
            Self::Bytes(command, bytes) => {
                let place = remote.place_words(bytes);
                remote.queue(libc::SYS_fcntl, &[descriptor, *command as u64, place])
            }
        }
    }
}

/// A socket pair for passing descriptors to a tracee: the tracer's end, and the tracee's descriptor for the other end.
pub(in crate::linux::snapshot) struct FdChannel {
    socket: File,
    number: u64,
}

impl FdChannel {
    /// The tracee descriptor at which each passed file arrives, replacing the previous one.
    pub(in crate::linux::snapshot) const ARRIVAL: u64 = 0;

    pub(in crate::linux::snapshot) fn pass(&self, remote: &mut Remote, file: &File) -> io::Result<()> {
        remote.queue(libc::SYS_close, &[Self::ARRIVAL])?;
        let message = send_descriptor(&self.socket, file, remote)?;
        remote.queue(libc::SYS_recvmsg, &[self.number, message, libc::MSG_DONTWAIT as u64])
    }
}

/// Sends `file` over a Unix socket. Returns the address of a `msghdr` with which the tracee's next syscall can receive it.
pub(in crate::linux::snapshot) fn send_descriptor(
    socket: &File,
    file: &File,
    remote: &mut Remote,
) -> io::Result<u64> {
    // A `cmsghdr` with one descriptor, inside an otherwise empty `msghdr`.
    let length = (size_of::<libc::cmsghdr>() + size_of::<c_int>()) as u64;
    let rights = [length, libc::SOL_SOCKET as u64 | (libc::SCM_RIGHTS as u64) << 32, file.as_raw_fd() as u64];
    let message = |rights_at: u64| [0, 0, 0, 0, rights_at, size_of_val(&rights) as u64, 0];
    let sent = message(rights.as_ptr() as u64);
    // SAFETY: both arrays match the layout of the C structs and outlive the call.
    let result = unsafe { libc::sendmsg(socket.as_raw_fd(), sent.as_ptr().cast(), libc::MSG_DONTWAIT) };
    checked("sendmsg", result as i64)?;

    let room = remote.place_words(&[0; 3]);
    Ok(remote.place_words(&message(room)))
}
