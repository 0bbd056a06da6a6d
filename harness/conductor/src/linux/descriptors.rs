//! Calls that wait for descriptors. The conductor copies the descriptors of a program and asks the kernel whether they are ready.
//!
//! That is cheaper than an attempt. It is wrong only where signals matter, because a copy shows those of the conductor.

use std::fs::{self, File};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt};

use libc::{c_int, c_short, pid_t, pollfd, user_regs_struct};

use super::blocking::{Blocked, Cause};
use super::thread::{Handled, State, Thread};
use super::time_page::DESCRIPTOR;
use super::transfers::{self, DESCRIPTORS_MAX};
use super::{Program, ptrace};

/// The bytes for which a descriptor has room when it is ready for writing.
const ROOM_BYTES: u64 = 2_048;

/// A descriptor for which a thread waits.
#[derive(Debug)]
pub(super) struct Watched {
    /// The conductor's copy.
    pub(super) descriptor: File,
    /// The events of `poll`.
    pub(super) events: c_short,
}

impl Watched {
    /// Returns true if one of the descriptors is ready.
    pub(super) fn is_any_ready(all: &[Self]) -> bool {
        let entry = |one: &Self| pollfd { fd: one.descriptor.as_raw_fd(), events: one.events, revents: 0 };
        let mut entries: Vec<_> = all.iter().map(entry).collect();
        while !entries.is_empty() {
            // SAFETY: there are so many entries. With a timeout of 0, the call does not wait.
            let count = unsafe { libc::poll(entries.as_mut_ptr(), entries.len() as libc::nfds_t, 0) };
            if count >= 0 || std::io::Error::last_os_error().kind() != std::io::ErrorKind::Interrupted {
                return count != 0;
            }
        }
        false
    }

    pub(super) fn is_ready(&self) -> bool {
        Self::is_any_ready(std::slice::from_ref(self))
    }
}

impl Program {
    /// Copies a descriptor of a process. `None` if it has no such descriptor.
    pub(super) fn copy_descriptor(&mut self, process: pid_t, descriptor: u64) -> Option<File> {
        let known = self.processes.get_mut(&process)?;
        if known.handle.is_none() {
            // SAFETY: the call has no pointers.
            known.handle = own(unsafe { libc::syscall(libc::SYS_pidfd_open, process, 0) });
        }
        let handle = known.handle.as_ref()?.as_raw_fd();
        // SAFETY: the call has no pointers.
        own(unsafe { libc::syscall(libc::SYS_pidfd_getfd, handle, descriptor as c_int, 0) })
    }

    /// Handles a call that reads from a descriptor, or accepts a connection.
    pub(super) fn read_descriptor(&mut self, thread: &mut Thread) -> Handled {
        // Without a descriptor, the call fails.
        let Some(descriptor) = self.copy_descriptor(thread.process, thread.registers.rdi) else {
            return Handled::Continues;
        };
        let Ok(file) = descriptor.metadata() else { return Handled::Continues };
        let device = (libc::major(file.rdev()), libc::minor(file.rdev()));
        if file.file_type().is_char_device() && matches!(device, (1, 8 | 9)) {
            return self.fill_randomly(thread, &transfers::buffers(thread.id, &thread.registers));
        }
        if file.is_file() {
            // The files of `/proc` seem to be empty.
            let answered = (file.len() == 0).then(|| self.read_resources(thread, &descriptor));
            return answered.flatten().unwrap_or(Handled::Continues);
        }
        let flags = transfers::message_flags(&thread.registers);
        if !may_wait(&descriptor, flags) {
            return Handled::Continues;
        }
        let is_whole = if thread.call() == libc::SYS_recvmmsg {
            flags & libc::MSG_WAITFORONE == 0 && thread.registers.r8 == 0
        } else {
            flags & (libc::MSG_WAITALL | libc::MSG_PEEK) == libc::MSG_WAITALL
                && option(&descriptor, libc::SO_TYPE)[0] == libc::SOCK_STREAM as u64
        };
        let watched = Watched { descriptor, events: libc::POLLIN };
        if !is_whole && watched.is_ready() {
            return Handled::Continues;
        }
        let mut blocked = self.blocked_on(thread, watched, libc::SO_RCVTIMEO);
        blocked.is_whole = is_whole;
        if is_whole || self.has_signal_descriptor {
            return self.first_attempt(thread, blocked);
        }
        Handled::Stops(State::Blocked(blocked))
    }

    /// Handles a call that writes to a descriptor.
    pub(super) fn write_descriptor(&mut self, thread: &mut Thread) -> Handled {
        let Some(descriptor) = self.copy_descriptor(thread.process, thread.registers.rdi) else {
            return Handled::Continues;
        };
        let Ok(file) = descriptor.metadata() else { return Handled::Continues };
        self.has_written |= file.file_type().is_fifo();
        if file.is_file() {
            return self.write_file(thread, &descriptor, &file);
        }
        if file.file_type().is_socket()
            && let Some(handled) = self.send_datagrams(thread, &descriptor)
        {
            return handled;
        }
        if !may_wait(&descriptor, transfers::message_flags(&thread.registers)) {
            return Handled::Continues;
        }
        let watched = Watched { descriptor, events: libc::POLLOUT };
        let is_short =
            matches!(thread.call(), libc::SYS_write | libc::SYS_sendto) && thread.registers.rdx <= ROOM_BYTES;
        if is_short && watched.is_ready() {
            return Handled::Continues;
        }
        let mut blocked = self.blocked_on(thread, watched, libc::SO_SNDTIMEO);
        // A copy does not show the room at the receiver of a datagram.
        (blocked.is_whole, blocked.cause) = (true, Cause::Progress(self.progress));
        self.first_attempt(thread, blocked)
    }

    /// Handles a call that moves bytes between two descriptors: it runs when both are ready.
    pub(super) fn splice(&mut self, thread: &mut Thread) -> Handled {
        self.has_written = true;
        let [first, second, third, fourth, _, sixth] = thread.arguments();
        let (ends, flags) = match thread.call() {
            libc::SYS_sendfile => (vec![(second, libc::POLLIN), (first, libc::POLLOUT)], 0),
            libc::SYS_tee => (vec![(first, libc::POLLIN), (second, libc::POLLOUT)], fourth),
            libc::SYS_vmsplice => (vec![(first, libc::POLLIN | libc::POLLOUT)], fourth),
            _ => (vec![(first, libc::POLLIN), (third, libc::POLLOUT)], sixth),
        };
        let mut ends = self.watch(thread.process, ends);
        let awaited = ends.iter().position(|end| may_wait(&end.descriptor, 0) && !end.is_ready());
        if let Some(index) = awaited.filter(|_| flags as u32 & libc::SPLICE_F_NONBLOCK == 0) {
            return Handled::Stops(State::Blocked(
                self.blocked(thread, Cause::Descriptors(vec![ends.remove(index)])),
            ));
        }
        match ends.pop().and_then(|end| Some((end.descriptor.metadata().ok()?, end.descriptor))) {
            Some((file, descriptor)) if file.is_file() => self.copy_to_file(thread, &descriptor, &file),
            _ => Handled::Continues,
        }
    }

    /// Returns a call that waits for one descriptor. If that is a socket, this option of it has the timeout.
    pub(super) fn blocked_on(&self, thread: &Thread, watched: Watched, timeout: c_int) -> Box<Blocked> {
        let [seconds, microseconds] = option(&watched.descriptor, timeout);
        let length_ns = seconds.saturating_mul(1_000_000_000).saturating_add(microseconds * 1_000);
        let mut blocked = self.blocked(thread, Cause::Descriptors(vec![watched]));
        if length_ns > 0 {
            blocked.deadline_ns = self.time.now_ns().saturating_add(length_ns);
        }
        blocked
    }

    /// Handles a call that waits until one of several descriptors is ready, or a time has passed.
    pub(super) fn poll_descriptors(&mut self, thread: &mut Thread) -> Handled {
        let mut blocked = self.blocked(thread, Cause::Signal);
        if blocked.deadline_ns == 0 {
            return Handled::Continues;
        }
        let wanted = polled(thread);
        let count = wanted.len();
        let watched = self.watch(thread.process, wanted);
        // The kernel reports a descriptor that is not open. Only the thread itself sees its signals.
        let needs_attempt = watched.len() < count || self.has_signal_descriptor || has_mask(thread);
        let is_ready = !needs_attempt && Watched::is_any_ready(&watched);
        if is_ready && !transfers::reports_rest(&thread.registers) {
            return Handled::Continues;
        }
        blocked.cause = Cause::Descriptors(watched);
        if needs_attempt || is_ready {
            return self.first_attempt(thread, blocked);
        }
        Handled::Stops(State::Blocked(blocked))
    }

    /// Handles a call that closes a range of descriptors, and spares that of the time page. Without this call, the C library would
    /// close what `/proc/self/fd` shows until nothing is left, which never happens.
    pub(super) fn close_range(&mut self, thread: &mut Thread) -> Handled {
        let (call, spared) = (thread.registers, DESCRIPTOR as u32);
        let (first, last) = (call.rdi as u32, call.rsi as u32);
        if !(first..=last).contains(&spared) {
            return Handled::Continues;
        }
        // Programs then mark each descriptor by itself, as on Linux 5.10.
        if call.rdx as u32 & libc::CLOSE_RANGE_CLOEXEC != 0 {
            return thread.fail(libc::EINVAL);
        }
        let open = fs::read_dir(format!("/proc/{}/fd", thread.id)).into_iter().flatten().flatten();
        let open: Vec<u32> = open.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
        let parts = [first..=spared - 1, spared + 1..=last];
        let mut parts = parts.iter().filter(|part| open.iter().any(|number| part.contains(number)));
        let Some(part) = parts.next() else { return thread.skip(0) };
        let (rdi, rsi) = ((*part.start()).into(), (*part.end()).into());
        ptrace::set_registers(thread.id, &user_regs_struct { rdi, rsi, ..call });
        let after = match self.execute(thread) {
            // The thread makes its call again, and then only the other part has descriptors.
            Ok(0) if parts.next().is_some() => {
                user_regs_struct { rip: call.rip - 2, rax: call.orig_rax, ..call }
            }
            Ok(result) => user_regs_struct { rax: result.cast_unsigned(), ..call },
            Err(handled) => return handled,
        };
        ptrace::set_registers(thread.id, &after);
        Handled::Continues
    }

    /// Copies those of the descriptors that are open.
    fn watch(&mut self, process: pid_t, wanted: Vec<(u64, c_short)>) -> Vec<Watched> {
        let copy =
            |(number, events)| Some(Watched { descriptor: self.copy_descriptor(process, number)?, events });
        wanted.into_iter().filter_map(copy).collect()
    }
}

/// Returns the descriptors for which a thread waits, with their events.
fn polled(thread: &Thread) -> Vec<(u64, c_short)> {
    let [first, second, third, fourth, ..] = thread.arguments();
    match thread.call() {
        libc::SYS_poll | libc::SYS_ppoll => {
            let entries = ptrace::read_bytes(thread.id, first, 8 * second.min(DESCRIPTORS_MAX));
            let entry = |entry: &[u8]| {
                let descriptor = c_int::from_ne_bytes([entry[0], entry[1], entry[2], entry[3]]);
                Some((u64::try_from(descriptor).ok()?, c_short::from_ne_bytes([entry[4], entry[5]])))
            };
            entries.chunks_exact(8).filter_map(entry).collect()
        }
        libc::SYS_select | libc::SYS_pselect6 => {
            let sets = [(second, libc::POLLIN), (third, libc::POLLOUT), (fourth, libc::POLLPRI)];
            let count = u64::from(first as u32).min(DESCRIPTORS_MAX);
            let in_set = |(address, events): (u64, c_short)| {
                let set = ptrace::read_bytes(thread.id, address, count.div_ceil(8));
                let is_in = move |number: &u64| set[*number as usize / 8] >> (number % 8) & 1 == 1;
                (0..count).filter(is_in).map(move |number| (number, events))
            };
            sets.into_iter().filter(|(address, _)| *address != 0).flat_map(in_set).collect()
        }
        _ => vec![(first, libc::POLLIN)],
    }
}

/// Returns true if a call changes the blocked signals while it waits.
fn has_mask(thread: &Thread) -> bool {
    let [.., fourth, fifth, sixth] = thread.arguments();
    match thread.call() {
        libc::SYS_ppoll => fourth != 0,
        libc::SYS_pselect6 => sixth != 0 && ptrace::read_words(thread.id, sixth) != [0],
        libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2 => fifth != 0,
        _ => false,
    }
}

/// Returns the flags with which a descriptor was opened.
pub(super) fn open_flags(descriptor: &File) -> c_int {
    // SAFETY: the descriptor is open.
    unsafe { libc::fcntl(descriptor.as_raw_fd(), libc::F_GETFL) }
}

/// Returns true if a call with these flags of a message may wait for a descriptor.
pub(super) fn may_wait(descriptor: &File, flags: c_int) -> bool {
    flags & (libc::MSG_DONTWAIT | libc::MSG_ERRQUEUE) == 0 && open_flags(descriptor) & libc::O_NONBLOCK == 0
}

/// Returns an option of a socket; zeros for other descriptors.
pub(super) fn option(socket: &File, name: c_int) -> [u64; 2] {
    let (mut value, mut length) = ([0_u64; 2], 16);
    let place = value.as_mut_ptr().cast();
    // SAFETY: the value has this length.
    unsafe { libc::getsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, name, place, &raw mut length) };
    value
}

/// Takes a descriptor that a system call has returned, if it has not failed.
pub(super) fn own(descriptor: libc::c_long) -> Option<File> {
    // SAFETY: the descriptor is new, so nothing else owns it.
    (descriptor >= 0).then(|| unsafe { File::from_raw_fd(descriptor as c_int) })
}
