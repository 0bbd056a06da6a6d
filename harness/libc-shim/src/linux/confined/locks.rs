//! Advisory file locks: `flock`, and the record locks of `fcntl`. A node is one process, and a crash releases its locks.

use std::cell::RefCell;
use std::ffi::c_int;
use std::ops::Range;
use std::task::Poll;

use squall_host::disk::Inode;

use super::call::{Argument, Errno, Pointer, SyscallResult};
use super::files::OpenFile;
use super::threads::{Node, Waiters, wait_for};

/// The maximum number of locks per node.
const LOCKS_MAX: usize = 4_096;

#[derive(Clone)]
struct Lock {
    inode: Inode,
    /// True for `flock`, whose locks are independent of record locks.
    is_flock: bool,
    /// The open file description that holds the lock, or `None` if the process does. The pointer is only compared.
    owner: Option<*const OpenFile>,
    bytes: Range<i64>,
    /// `F_RDLCK` or `F_WRLCK`, or `F_UNLCK` in a request.
    kind: c_int,
}

impl Lock {
    fn overlaps(&self, other: &Self) -> bool {
        (self.inode, self.is_flock) == (other.inode, other.is_flock)
            && self.bytes.start < other.bytes.end
            && other.bytes.start < self.bytes.end
    }
}

/// The file locks of a node.
#[derive(Default)]
pub(super) struct Locks {
    held: RefCell<Vec<Lock>>,
    waiters: Waiters,
}

impl Locks {
    fn conflict(&self, wanted: &Lock) -> Option<Lock> {
        let conflicts = |held: &&Lock| {
            held.owner != wanted.owner
                && held.overlaps(wanted)
                && [held.kind, wanted.kind].contains(&libc::F_WRLCK)
        };
        self.held.borrow().iter().find(conflicts).filter(|_| wanted.kind != libc::F_UNLCK).cloned()
    }

    /// Replaces the owner's locks within the requested range.
    fn replace(&self, wanted: Lock) {
        let mut locks = Vec::new();
        for held in self.held.take() {
            if held.owner == wanted.owner && held.overlaps(&wanted) {
                locks.push(Lock { bytes: held.bytes.start..wanted.bytes.start, ..held });
                locks.push(Lock { bytes: wanted.bytes.end..held.bytes.end, ..held });
            } else {
                locks.push(held);
            }
        }
        locks.push(wanted);
        locks.retain(|lock| lock.kind != libc::F_UNLCK && !lock.bytes.is_empty());
        self.held.replace(locks);
        self.waiters.wake();
    }

    fn acquire(&self, wanted: Lock, waits: bool) -> SyscallResult {
        wait_for(if waits { u64::MAX } else { 0 }, |context| {
            if self.conflict(&wanted).is_none() {
                return Poll::Ready(Ok(()));
            }
            self.waiters.add(context);
            Poll::Pending
        })?;
        if wanted.kind != libc::F_UNLCK && self.held.borrow().len() >= LOCKS_MAX {
            return Err(Errno(libc::ENOLCK));
        }
        self.replace(wanted);
        Ok(0)
    }

    /// Releases the locks of a file that is being closed, including the process's record locks on its inode.
    pub(super) fn release(&self, file: &OpenFile) {
        let is_released = |lock: &Lock| {
            lock.inode == file.inode && lock.owner.is_none_or(|owner| std::ptr::eq(owner, file))
        };
        self.held.borrow_mut().retain(|lock| !is_released(lock));
        self.waiters.wake();
    }

    /// Simulates `flock`.
    pub(super) fn flock(&self, file: &OpenFile, operation: Argument) -> SyscallResult {
        let kind = match operation.int() & !libc::LOCK_NB {
            libc::LOCK_SH => libc::F_RDLCK,
            libc::LOCK_EX => libc::F_WRLCK,
            libc::LOCK_UN => libc::F_UNLCK,
            _ => return Err(Errno(libc::EINVAL)),
        };
        let lock =
            |kind| Lock { inode: file.inode, is_flock: true, owner: Some(file), bytes: 0..i64::MAX, kind };
        // Linux converts a lock by releasing it first.
        self.replace(lock(libc::F_UNLCK));
        self.acquire(lock(kind), !operation.has(libc::LOCK_NB))
    }
}

/// Simulates the commands of `fcntl` that query or change a record lock.
pub(super) fn control(
    node: &Node,
    file: &OpenFile,
    command: c_int,
    place: Pointer<'_, libc::flock>,
) -> SyscallResult {
    let mut record = place.read().ok_or(Errno(libc::EFAULT))?;
    let start = file.offset(node, record.l_start, record.l_whence.into())?;
    let end = if record.l_len == 0 { i64::MAX } else { start.saturating_add(record.l_len) };
    let is_of_process = [libc::F_GETLK, libc::F_SETLK, libc::F_SETLKW].contains(&command);
    let wanted = Lock {
        inode: file.inode,
        is_flock: false,
        owner: (!is_of_process).then_some(std::ptr::from_ref(file)),
        bytes: start.min(end).max(0)..start.max(end),
        kind: record.l_type.into(),
    };
    if ![libc::F_GETLK, libc::F_OFD_GETLK].contains(&command) {
        return node.locks.acquire(wanted, [libc::F_SETLKW, libc::F_OFD_SETLKW].contains(&command));
    }
    record.l_type = libc::F_UNLCK as i16;
    if let Some(Lock { kind, bytes, .. }) = node.locks.conflict(&wanted) {
        (record.l_type, record.l_whence, record.l_pid) = (kind as i16, libc::SEEK_SET as i16, -1);
        record.l_start = bytes.start;
        record.l_len = if bytes.end == i64::MAX { 0 } else { bytes.end - bytes.start };
    }
    place.write(record);
    Ok(0)
}
