//! Saves and restores epoll interest lists. The kernel reveals which entries are ready, and in what order, only by
//! delivering their events. A snapshot therefore consumes the events and then re-adds their entries.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

use libc::c_int;

use super::details_of;
use crate::linux::snapshot::kernel::{bytes_of, checked, fields, number};
use crate::linux::snapshot::refuse;
use crate::linux::snapshot::remote::Remote;

/// The size of an `epoll_event` struct.
const EVENT_BYTES: usize = size_of::<libc::epoll_event>();
/// The offset of its user data. Only some architectures pack the struct.
const DATA_OFFSET: usize = std::mem::offset_of!(libc::epoll_event, u64);
/// The maximum number of events fetched per `epoll_wait`. They must fit the buffer of an injected syscall.
const EVENTS_MAX: usize = 3_072 / EVENT_BYTES;

#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) descriptor: c_int,
    pub(super) inode: u64,
    events: c_int,
    data: u64,
    /// The entry's position in the ready list, if it is ready.
    ready_index: Option<usize>,
}

/// Parses the epoll entries in a descriptor's `fdinfo`. Returns an empty list for other kinds of descriptor.
pub(super) fn entries(details: &str) -> io::Result<Vec<Entry>> {
    let entry = |line: &str| {
        let after = |name| line.split_once(name).and_then(|(_, rest)| rest.split_whitespace().next());
        Ok(Entry {
            descriptor: number(line.split(' ').next(), 10)? as c_int,
            inode: number(after("ino:"), 16)?,
            events: number(after("events:"), 16)? as c_int,
            data: number(after("data:"), 16)?,
            ready_index: None,
        })
    };
    let mut entries = fields(details, "tfd:").map(entry).collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(|entry| entry.descriptor);
    Ok(entries)
}

/// Returns true if the order of future events may depend on past ones. The kernel keeps a level-triggered entry on the
/// ready list until `epoll_wait` finds it idle, and a snapshot cannot capture that.
pub(super) fn may_remember_order(entries: &[Entry]) -> bool {
    entries.iter().filter(|entry| !entry.reports_once()).count() > 1
}

/// Returns true if an entry is ready. The query runs in the tracee, because signalfd readiness depends on the calling
/// process.
pub(super) fn has_events(remote: &mut Remote, number: c_int) -> io::Result<bool> {
    let asked = remote.place_words(&[number as u64 | (libc::POLLIN as u64) << 32]);
    let timeout = remote.place_words(&[0, 0]);
    Ok(remote.call(libc::SYS_ppoll, &[asked, 1, timeout])? > 0)
}

/// Records which entries are ready.
pub(super) fn find_ready(remote: &mut Remote, number: c_int, entries: &mut [Entry]) -> io::Result<()> {
    if !has_events(remote, number)? {
        return Ok(());
    }
    let marks: BTreeSet<u64> = entries.iter().map(|entry| entry.data).collect();
    if marks.len() < entries.len() || entries.len() > EVENTS_MAX {
        return refuse("pending epoll events whose entries are indistinguishable");
    }
    let words: [u64; EVENTS_MAX * EVENT_BYTES / 8] =
        remote.ask(libc::SYS_epoll_pwait, |place| [number as u64, place, EVENTS_MAX as u64, 0])?;
    let bytes = bytes_of(&words);
    let events = bytes.chunks(EVENT_BYTES).map(|event| event.split_at(DATA_OFFSET));
    for (ready_index, (_, data)) in events.take_while(|(kinds, _)| *kinds != [0; DATA_OFFSET]).enumerate() {
        let entry = entries
            .iter_mut()
            .find(|entry| entry.data.to_ne_bytes() == data)
            .ok_or(io::ErrorKind::NotFound)?;
        entry.ready_index = Some(ready_index);
        entry.apply(remote, number, libc::EPOLL_CTL_DEL)?;
        entry.apply(remote, number, libc::EPOLL_CTL_ADD)?;
    }
    remote.flush().map(drop)
}

/// Adds the saved entries to the tracee's epoll instance at descriptor `number`.
pub(super) fn restore(
    remote: &mut Remote,
    (number, epoll): (c_int, &File),
    saved: &[Entry],
) -> io::Result<()> {
    let (mut ready, idle): (Vec<Entry>, Vec<Entry>) =
        saved.iter().partition(|entry| entry.ready_index.is_some());
    // A disarmed one-shot entry cannot be created directly, so make it fire once more.
    for entry in &idle {
        let any = if entry.is_spent() { libc::EPOLLIN | libc::EPOLLOUT } else { 0 };
        Entry { events: entry.events | any, ..*entry }.apply(remote, number, libc::EPOLL_CTL_ADD)?;
    }
    remote.flush()?;
    // Discard the edge-triggered events that the program has already seen.
    take_events(epoll, saved.len())?;
    if idle.iter().any(Entry::is_spent) {
        for (entry, now) in idle.iter().zip(entries(&details_of(epoll)?)?) {
            if entry.is_spent() && !now.is_spent() {
                entry.apply(remote, number, libc::EPOLL_CTL_MOD)?;
            }
        }
    }
    ready.sort_by_key(|entry| entry.ready_index);
    ready.iter().try_for_each(|entry| entry.apply(remote, number, libc::EPOLL_CTL_ADD))
}

impl Entry {
    pub(super) fn reports_once(&self) -> bool {
        self.events & (libc::EPOLLET | libc::EPOLLONESHOT) != 0
    }

    /// Returns true for a one-shot entry that has fired. Every armed entry has `EPOLLERR` set.
    fn is_spent(&self) -> bool {
        self.events & libc::EPOLLERR == 0
    }

    fn apply(&self, remote: &mut Remote, epoll: c_int, operation: c_int) -> io::Result<()> {
        let padding = [0; DATA_OFFSET - size_of::<c_int>()];
        let event =
            remote.place(&[&self.events.to_ne_bytes()[..], &padding, &self.data.to_ne_bytes()].concat());
        remote.queue(libc::SYS_epoll_ctl, &[epoll as u64, operation as u64, self.descriptor as u64, event])
    }
}

/// Consumes up to `entries` pending events from an epoll instance, without blocking.
fn take_events(epoll: &File, entries: usize) -> io::Result<i64> {
    let mut events = vec![libc::epoll_event { events: 0, u64: 0 }; entries];
    // SAFETY: the buffer holds `entries` events, and the call does not block.
    checked("epoll_wait", unsafe {
        libc::epoll_wait(epoll.as_raw_fd(), events.as_mut_ptr(), entries as c_int, 0)
    })
}
