//! Decides whether an I/O syscall is passed to the kernel, attempted, or parked until its descriptors are ready.
//!
//! Polling a duplicated descriptor is inaccurate only when signals are involved, because it reflects the tracer's
//! signals. Such syscalls are attempted instead.

use std::fs::File;

use libc::{c_int, c_short};

use crate::linux::calls::requests::{Data, POLL_ENTRY_BYTES, Poll, Polled, SignalMask, Splice, Transfer};
use crate::linux::threads::blocking::{Attempts, Blocked, Cause};
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::time::clock::Clock;
use crate::linux::tracing::copies::{Watched, may_wait, option};
use crate::linux::tracing::memory::{BadAddress, Memory};

/// The number of bytes that a writable descriptor accepts without blocking. A pipe accepts twice as many.
const WRITABLE_BYTES: u64 = 2_048;

/// Tracks whether polling duplicates of a program's descriptors gives accurate results.
#[derive(Clone, Debug, Default)]
pub(crate) struct Readiness {
    /// True if the program has created a signalfd.
    has_signal_descriptor: bool,
}

impl Readiness {
    pub(crate) fn note_signal_descriptor(&mut self) {
        self.has_signal_descriptor = true;
    }

    /// Handles `accept`, or a read from anything other than a regular file.
    pub(crate) fn read(
        &self,
        thread: &Thread,
        transfer: Transfer,
        descriptor: File,
        attempts: &mut Attempts<'_>,
    ) -> Handled {
        let flags = transfer.message_flags;
        if !may_wait(&descriptor, flags) {
            return Handled::Continues;
        }
        let is_whole = if let Data::Messages { has_timeout, .. } = transfer.data {
            flags & libc::MSG_WAITFORONE == 0 && !has_timeout
        } else {
            flags & (libc::MSG_WAITALL | libc::MSG_PEEK) == libc::MSG_WAITALL
                && option(&descriptor, libc::SO_TYPE)[0] == libc::SOCK_STREAM as u64
        };
        let watched = Watched { descriptor, events: libc::POLLIN };
        if !is_whole && watched.is_ready() {
            return Handled::Continues;
        }
        let blocked = Blocked::on_descriptor(watched, libc::SO_RCVTIMEO, attempts.clock());
        if is_whole {
            attempts.first(thread, blocked.until_whole())
        } else if self.has_signal_descriptor {
            attempts.first(thread, blocked)
        } else {
            blocked.park()
        }
    }

    /// Handles a syscall that waits until one of several descriptors is ready or a timeout expires.
    pub(crate) fn poll(&self, thread: &Thread, poll: Poll, attempts: &mut Attempts<'_>) -> Handling {
        let blocked = Blocked::new(thread, Cause::Signal, attempts.clock())?;
        if blocked.is_late() {
            return Ok(Handled::Continues);
        }
        // Let the kernel return the correct error for an unreadable descriptor list.
        let Ok(wanted) = polled(poll.descriptors, thread.memory()) else { return Ok(Handled::Continues) };
        let watched = watch(thread, &wanted);
        let changes_mask = match poll.mask {
            SignalMask::Unchanged => false,
            SignalMask::Changed => true,
            SignalMask::Behind(address) => thread.memory().read_words(address)? != [0],
        };
        // The kernel must report closed descriptors, and only the thread itself can see its pending signals.
        let needs_attempt = watched.len() < wanted.len() || self.has_signal_descriptor || changes_mask;
        let is_ready = !needs_attempt && Watched::is_any_ready(&watched);
        if is_ready && !thread.call.reports_rest() {
            return Ok(Handled::Continues);
        }
        let blocked = blocked.with_cause(Cause::Descriptors(watched));
        Ok(if needs_attempt || is_ready { attempts.first(thread, blocked) } else { blocked.park() })
    }
}

/// Handles a write to anything other than a regular file.
pub(crate) fn write(
    thread: &Thread,
    transfer: Transfer,
    descriptor: File,
    attempts: &mut Attempts<'_>,
) -> Handled {
    if !may_wait(&descriptor, transfer.message_flags) {
        return Handled::Continues;
    }
    let watched = Watched { descriptor, events: libc::POLLOUT };
    let is_short = matches!(transfer.data, Data::Buffer(buffer) if buffer.length <= WRITABLE_BYTES);
    if is_short && watched.is_ready() {
        return Handled::Continues;
    }
    // Polling the duplicate does not reveal whether a datagram's receiver has buffer space.
    let blocked = Blocked::on_descriptor(watched, libc::SO_SNDTIMEO, attempts.clock())
        .with_cause(attempts.any_progress());
    attempts.first(thread, blocked.until_whole())
}

/// Handles a `connect` that is passed to the kernel.
pub(crate) fn connect(thread: &Thread, socket: File, attempts: &mut Attempts<'_>) -> Handled {
    if !may_wait(&socket, 0) {
        return Handled::Continues;
    }
    let watched = Watched { descriptor: socket, events: libc::POLLOUT };
    // Polling the duplicate does not reveal whether a Unix listener's backlog is full.
    let blocked = Blocked::on_descriptor(watched, libc::SO_SNDTIMEO, attempts.clock())
        .with_cause(attempts.any_progress());
    attempts.first(thread, blocked)
}

/// Parks a `splice`-like syscall unless both descriptors are ready. Returns the last open descriptor, which is the
/// destination.
pub(crate) fn await_both_ends(thread: &Thread, splice: Splice, clock: &Clock) -> Handling<Option<File>> {
    let mut ends = match splice.to {
        Some(to) => watch(thread, &[(splice.from, libc::POLLIN), (to, libc::POLLOUT)]),
        None => watch(thread, &[(splice.from, libc::POLLIN | libc::POLLOUT)]),
    };
    if splice.may_wait
        && let Some(index) = ends.iter().position(|end| may_wait(&end.descriptor, 0) && !end.is_ready())
    {
        return Err(Blocked::new(thread, Cause::Descriptors(vec![ends.remove(index)]), clock)?.park());
    }
    Ok(ends.pop().map(|end| end.descriptor))
}

/// Duplicates the given descriptors into the tracer, skipping any that are not open.
fn watch(thread: &Thread, wanted: &[(c_int, c_short)]) -> Vec<Watched> {
    let copy = |&(number, events): &(c_int, c_short)| {
        Some(Watched { descriptor: thread.copy_descriptor(number)?, events })
    };
    wanted.iter().filter_map(copy).collect()
}

/// Returns the descriptors that a syscall polls, each with its requested events.
fn polled(descriptors: Polled, memory: Memory) -> Result<Vec<(c_int, c_short)>, BadAddress> {
    let mut wanted = Vec::new();
    match descriptors {
        Polled::Entries { first, count } => {
            for entry in
                memory.read(first, POLL_ENTRY_BYTES as u64 * count)?.as_chunks::<POLL_ENTRY_BYTES>().0
            {
                let descriptor = c_int::from_ne_bytes([entry[0], entry[1], entry[2], entry[3]]);
                // A negative descriptor marks an unused entry.
                if descriptor >= 0 {
                    wanted.push((descriptor, c_short::from_ne_bytes([entry[4], entry[5]])));
                }
            }
        }
        Polled::Sets { count, readable, writable, exceptional } => {
            for (address, events) in
                [(readable, libc::POLLIN), (writable, libc::POLLOUT), (exceptional, libc::POLLPRI)]
            {
                if address.is_null() || count == 0 {
                    continue;
                }
                // A set may be shorter than `count`, because Linux stops at the size of the file descriptor table.
                let set = memory.read_available(address, count.div_ceil(8));
                if set.is_empty() {
                    return Err(BadAddress);
                }
                let numbers = 0..(count as usize).min(8 * set.len());
                let members = numbers.filter(|number| set[number / 8] >> (number % 8) & 1 == 1);
                wanted.extend(members.map(|number| (number as c_int, events)));
            }
        }
        Polled::Epoll(descriptor) => wanted.push((descriptor, libc::POLLIN)),
    }
    Ok(wanted)
}
