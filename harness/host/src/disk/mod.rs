//! A host's simulated disk: an in-memory file system with fault injection.
//!
//! Changes are visible to the software immediately. The `squall-durability` journal determines when a change becomes
//! durable and what survives a power loss. The same rules apply to unmodified programs under the tracer.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::Path;

use squall_durability::{
    DiskConditions, FailingReads, FailingSyncs, Journal, PAGE_BYTES, Rules, Tearing, WHOLE,
};

mod attributes;
mod content;
mod log;
mod names;
mod tree;

pub use attributes::{Attributes, FileClock};
pub use log::Locate;
use log::{ChangeLog, ReadError};
use tree::{File, Tree};

/// An inode number.
pub type Inode = u64;

/// The disk capacity in bytes. Holes in sparse files do not count towards it.
const CAPACITY_BYTES: u64 = 1 << 30;

/// The effect of a power loss on changes that were not synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Some of the most recent unsynced changes are lost.
    Unsynced,
    /// Like `Unsynced`, but the first lost write to a file is torn: only a prefix survives, possibly followed by zeros.
    Torn,
}

/// The configuration shared by all disks in a run.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct DiskConfig {
    /// True to provide only POSIX durability guarantees, false to provide those of ext4.
    pub is_strict: bool,
    /// The base directory for relative paths. Empty means the root.
    pub working_directory: String,
    /// Captures the source location of each change. If set, a power loss reports the changes that it discards.
    pub locate: Option<Locate>,
    /// The source of file times.
    pub clock: FileClock,
}

/// The size, type and attributes of a file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metadata {
    /// The file size in bytes.
    pub length: u64,
    /// True for a directory.
    pub is_directory: bool,
    /// The times, permissions and owner.
    pub attributes: Attributes,
}

/// A host's simulated disk.
#[derive(Debug)]
pub struct Disk {
    tree: Tree,
    journal: Journal<Tree>,
    log: ChangeLog,
    attributes: BTreeMap<Inode, Attributes>,
    clock: FileClock,
    /// The number of open handles to each file.
    open: BTreeMap<Inode, usize>,
    /// Pending background writes, as the inode, the offset (`None` to append) and the data.
    deferred: Vec<(Inode, Option<u64>, Vec<u8>)>,
    /// The files that were truncated to zero and not closed since. ext4 flushes them when they are closed.
    truncated: BTreeSet<Inode>,
    /// The truncated files that are closed as soon as their deferred writes are applied.
    closing: BTreeSet<Inode>,
    /// True if a file's last link may have been removed, so that garbage collection is needed.
    has_garbage: bool,
    /// A lower bound on the free space, in bytes.
    free_bytes: u64,
    pub(crate) faults: DiskConditions,
    /// The reads that the latest read fault still lets succeed.
    reads_left: Option<FailingReads>,
    /// The number of operations affected by a fault since the last call to `take_fault_hits`.
    fault_hits: u64,
    /// True if the software has received an injected disk error since it started.
    pub(crate) has_failed: bool,
    /// Human-readable descriptions of the changes that the last power loss discarded.
    pub(crate) lost: Vec<String>,
}

/// An fsync in progress.
#[derive(Clone, Copy, Debug)]
pub struct SyncTicket {
    inode: Inode,
    /// The byte range that the fsync covers. The end is exclusive and rounded up to a page boundary.
    bytes: (u64, u64),
    /// The sequence number of the last change that the fsync covers.
    pub(crate) covers: u64,
    ticket: squall_durability::SyncTicket,
}

impl SyncTicket {
    /// Returns true if the fsync has nothing to write.
    pub(crate) fn is_clean(&self) -> bool {
        self.ticket.is_clean
    }
}

impl Disk {
    pub(crate) fn new(config: &DiskConfig) -> Self {
        let rules = if config.is_strict { Rules::Strict } else { Rules::Ext4 };
        let mut disk = Self::with_tree(Tree::new(&config.working_directory), rules);
        disk.log.locate = config.locate;
        disk.clock = config.clock;
        disk
    }

    fn with_tree(tree: Tree, rules: Rules) -> Self {
        Self {
            tree,
            journal: Journal::new(rules),
            log: ChangeLog::default(),
            attributes: BTreeMap::new(),
            clock: FileClock::default(),
            open: BTreeMap::new(),
            deferred: Vec::new(),
            truncated: BTreeSet::new(),
            closing: BTreeSet::new(),
            has_garbage: false,
            free_bytes: 0,
            faults: DiskConditions::default(),
            reads_left: None,
            fault_hits: 0,
            has_failed: false,
            lost: Vec::new(),
        }
    }

    /// Returns a scratch copy of the disk for destructors that run after a crash. Its fsyncs fail, so that nothing is
    /// acknowledged.
    pub(crate) fn scratch(&self) -> Self {
        let faults = DiskConditions { failing_syncs: Some(FailingSyncs::All), ..DiskConditions::default() };
        Self {
            faults,
            log: self.log.scratch(),
            attributes: self.attributes.clone(),
            clock: self.clock,
            ..Self::with_tree(self.tree.clone(), self.journal.rules())
        }
    }

    /// Reports the writes to a scratch disk as buffered data lost in the crash, unless this disk has already lost a
    /// write.
    pub(crate) fn note_unwritten(&mut self, mut scratch: Self) {
        if !self.lost.iter().any(|lost| lost.starts_with("the write")) {
            self.lost.extend(scratch.log.take_unwritten());
        }
    }

    /// Stops recording the source locations of changes. Called when the run is over.
    pub(crate) fn stop_recording_locations(&mut self) {
        self.log.locate = None;
    }

    /// Calls `act` with this disk overlaid on the real file system.
    pub fn over_real_files<R>(&mut self, act: impl FnOnce(&mut Self) -> R) -> R {
        self.tree.sees_real_files = true;
        let result = act(self);
        self.tree.sees_real_files = false;
        result
    }

    /// Returns the real path behind an inode, if its contents have not yet been copied to this disk.
    pub fn real_path(&self, inode: Inode) -> Option<&Path> {
        self.tree.files.get(&inode)?.real.as_deref()
    }

    /// Copies a real file's contents to this disk and marks them durable.
    pub fn copy_real_file(&mut self, inode: Inode, path: &str) -> io::Result<()> {
        self.log.note_path(inode, path);
        let file = self.file(inode)?;
        if let Some(real) = &file.real {
            file.current.write(0, &std::fs::read(real)?);
            (file.durable, file.real) = (file.current.clone(), None);
        }
        Ok(())
    }

    /// Registers an open handle, which keeps the file's contents alive even if the file is unlinked.
    pub fn open(&mut self, inode: Inode) {
        if !self.open.contains_key(&inode) {
            self.log.note_open(inode);
        }
        *self.open.entry(inode).or_default() += 1;
    }

    /// Releases an open file handle.
    pub fn close(&mut self, inode: Inode) {
        if let Some(handles) = self.open.get_mut(&inode) {
            *handles -= 1;
            if *handles == 0 {
                self.open.remove(&inode);
                self.log.note_close(inode);
            }
        }
        self.closing.extend(self.truncated.take(&inode));
        self.flush_closed_files();
    }

    fn flush_closed_files(&mut self) {
        let Self { closing, deferred, journal, tree, .. } = self;
        closing.retain(|inode| {
            let must_wait = deferred.iter().any(|(written, ..)| written == inode);
            if !must_wait {
                journal.note_replacement(tree, *inode).expect("memory can be read");
            }
            must_wait
        });
    }

    fn file(&mut self, inode: Inode) -> io::Result<&mut File> {
        self.tree.files.get_mut(&inode).ok_or_else(|| io::ErrorKind::IsADirectory.into())
    }

    /// Returns the size and file type of an inode.
    pub fn metadata(&self, inode: Inode) -> Metadata {
        let file = self.tree.files.get(&inode);
        Metadata {
            length: file.map_or(0, |file| file.current.length),
            is_directory: file.is_none(),
            attributes: self.attributes(inode),
        }
    }

    /// Returns the byte offsets of a file's allocated pages, skipping holes.
    pub fn written_pages(&self, inode: Inode) -> Vec<u64> {
        self.tree.files.get(&inode).map(|file| file.current.written_pages()).unwrap_or_default()
    }

    /// Reads from offset `at`. Returns the number of bytes read, which is 0 at the end of the file.
    pub fn read(&mut self, inode: Inode, at: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let needs_disk = at < self.metadata(inode).length && !buffer.is_empty();
        if needs_disk && self.faults.failing_reads.is_some_and(|failing| failing.fails(&mut self.reads_left))
        {
            self.fault_hits += 1;
            self.has_failed = true;
            self.log.note_failed_read(inode, at);
            return Err(io::Error::other("input/output error of the simulated disk"));
        }
        self.load(inode, at, buffer)
    }

    /// Drains the failed reads, and the truncations of their files.
    pub(crate) fn take_read_errors(&mut self) -> Vec<ReadError> {
        std::mem::take(&mut self.log.read_errors)
    }

    /// Like [`read`](Self::read), but never fails because of a fault. Mapped memory has no way to return an error.
    pub fn load(&mut self, inode: Inode, at: u64, buffer: &mut [u8]) -> io::Result<usize> {
        Ok(self.file(inode)?.current.read(at, buffer))
    }

    /// Writes at offset `at`, or appends if it is `None`. Returns the offset just past the written bytes.
    pub fn write(&mut self, inode: Inode, at: Option<u64>, bytes: &[u8]) -> io::Result<u64> {
        self.check_free_space(bytes.len() as u64)?;
        self.store(inode, at, bytes)
    }

    /// Like [`write`](Self::write), but succeeds on a full disk because the space is already reserved.
    pub fn store(&mut self, inode: Inode, at: Option<u64>, bytes: &[u8]) -> io::Result<u64> {
        self.note_modification(inode);
        self.apply_write(inode, at, bytes)
    }

    fn apply_write(&mut self, inode: Inode, at: Option<u64>, bytes: &[u8]) -> io::Result<u64> {
        let content = &mut self.file(inode)?.current;
        let at = at.unwrap_or(content.length);
        let written = at..at + bytes.len() as u64;
        content.write(at, bytes);
        self.journal.note_write(inode, &written);
        self.log.note_write(inode, written.clone());
        Ok(written.end)
    }

    /// Queues a write, which [`apply_deferred_writes`](Self::apply_deferred_writes) later applies to the file.
    pub(crate) fn defer_write(&mut self, inode: Inode, at: Option<u64>, bytes: &[u8]) -> io::Result<()> {
        self.check_free_space(bytes.len() as u64)?;
        self.note_modification(inode);
        self.deferred.push((inode, at, bytes.into()));
        self.log.note_write(inode, {
            let at = at.unwrap_or(self.metadata(inode).length);
            at..at + bytes.len() as u64
        });
        Ok(())
    }

    /// Applies the deferred writes for the file `only`, or for all files if it is `None`.
    pub(crate) fn apply_deferred_writes(&mut self, only: Option<Inode>) {
        // These writes are already logged with their source locations.
        let locate = self.log.locate.take();
        for (inode, at, bytes) in std::mem::take(&mut self.deferred) {
            if only.is_none_or(|only| only == inode) {
                let _ = self.apply_write(inode, at, &bytes);
            } else {
                self.deferred.push((inode, at, bytes));
            }
        }
        self.log.locate = locate;
        self.flush_closed_files();
    }

    /// Truncates a file, or extends it with a hole.
    pub fn set_len(&mut self, inode: Inode, length: u64) -> io::Result<()> {
        let before = self.file(inode)?.current.length;
        if length > before {
            self.check_free_space(0)?;
        }
        self.note_modification(inode);
        if length < before {
            self.log.note_truncation(inode, before, length);
        }
        if length != before {
            self.file(inode)?.current.set_len(length);
            self.journal.note_resize(&mut self.tree, inode, length);
            self.truncated.extend((length == 0).then_some(inode));
        }
        Ok(())
    }

    fn check_free_space(&mut self, more: u64) -> io::Result<()> {
        // A write may begin and end in a new page.
        let more = more + 2 * PAGE_BYTES;
        if self.free_bytes < more {
            self.remove_unreachable();
            let used: u64 = self.tree.files.values().map(|file| file.current.used_bytes()).sum();
            self.free_bytes = CAPACITY_BYTES.saturating_sub(used);
        }
        if self.faults.fullness.is_some() {
            self.fault_hits += 1;
            self.has_failed = true;
        }
        if self.faults.fullness.is_some() || self.free_bytes < more {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "no space left on the simulated disk"));
        }
        self.free_bytes -= more;
        Ok(())
    }

    /// Starts an fsync of a directory, or of a byte range in a file.
    pub(crate) fn begin_sync(
        &mut self,
        inode: Inode,
        bytes: &Range<u64>,
        is_data_only: bool,
    ) -> io::Result<SyncTicket> {
        self.fault_hits += u64::from(self.faults.sync_delay_ns > 0);
        let ticket = self.journal.begin_sync(&mut self.tree, inode, bytes, is_data_only)?;
        let bytes = (bytes.start, bytes.end.saturating_add(PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES);
        Ok(SyncTicket { inode, bytes, covers: self.log.last, ticket })
    }

    /// Completes an fsync. On success, the changes that it covers become durable.
    pub fn finish_sync(&mut self, SyncTicket { inode, bytes, covers, ticket }: SyncTicket) -> io::Result<()> {
        let syncs_fail = self.faults.failing_syncs.is_some();
        self.fault_hits += u64::from(syncs_fail || self.faults.syncs_lie);
        if syncs_fail {
            self.journal.fail_sync(ticket);
        } else if self.faults.syncs_lie {
            return Ok(());
        }
        let is_failure = syncs_fail || !self.journal.finish_sync(&mut self.tree, ticket);
        self.log.note_sync(inode, &(bytes.0..bytes.1), covers, is_failure);
        if is_failure {
            self.has_failed = true;
            return Err(io::Error::other("input/output error of the simulated disk"));
        }
        if std::mem::take(&mut self.has_garbage) {
            self.remove_unreachable();
        }
        Ok(())
    }

    /// Runs a round of background writeback.
    pub(crate) fn write_back_expired(&mut self) {
        self.journal.write_back_expired(&mut self.tree, self.faults).expect("memory can be read");
    }

    /// Simulates a power loss, discarding some unsynced changes. `pick` returns a random number below its argument.
    /// Returns true if the software has written to the disk.
    pub(crate) fn lose_power(&mut self, loss: Loss, mut pick: impl FnMut(u64) -> u64) -> bool {
        let mut before = self.log.locate.map(|_| self.tree.clone());
        let tearing = if loss == Loss::Torn { Tearing::Bytes } else { Tearing::None };
        self.journal.lose_power(&mut self.tree, tearing, &mut pick).expect("memory can be read");
        self.tree.restore();
        self.lost = before.iter_mut().flat_map(|before| self.log.take_lost(before, &mut self.tree)).collect();
        self.remove_unreachable();
        self.log.last > 0
    }

    /// Closes all files when the process terminates. `has_power` is false if the machine stops with it.
    pub(crate) fn close_all(&mut self, has_power: bool) {
        self.open.clear();
        self.deferred.clear();
        self.closing.append(&mut self.truncated);
        if !has_power {
            self.closing.clear();
        }
        self.flush_closed_files();
        self.log.unreadable.clear();
        self.has_failed = false;
    }

    fn remove_unreachable(&mut self) {
        let Self { tree, journal, open, attributes, .. } = self;
        let named = tree.named();
        tree.files.retain(|inode, _| {
            let is_kept = named.contains(inode) || open.contains_key(inode) || journal.has_change_of(*inode);
            if !is_kept {
                journal.forget(*inode);
                attributes.remove(inode);
            }
            is_kept
        });
    }

    /// Flips one bit in a random file. Returns false if no file contains data.
    pub(crate) fn flip_bit(&mut self, mut pick: impl FnMut(u64) -> u64) -> bool {
        self.remove_unreachable();
        let files = self.tree.files.iter().filter(|(_, file)| file.current.has_bytes());
        let inodes: Vec<Inode> = files.map(|(inode, _)| *inode).collect();
        if inodes.is_empty() {
            return false;
        }
        let chosen = inodes[content::index(pick(inodes.len() as u64))];
        let ticket = self.journal.begin_sync(&mut self.tree, chosen, &WHOLE, false);
        let _ = ticket.map(|ticket| self.journal.finish_sync(&mut self.tree, ticket));
        let file = self.file(chosen).expect("it is a file");
        file.current.flip_bit(pick);
        file.durable.clone_from(&file.current);
        true
    }

    /// Erases the disk. Returns false if it was never written to.
    pub(crate) fn wipe(&mut self) -> bool {
        let mut empty = Self::with_tree(Tree::new(&self.tree.working_directory), self.journal.rules());
        (empty.faults, empty.fault_hits, empty.log.locate) = (self.faults, self.fault_hits, self.log.locate);
        empty.clock = self.clock;
        std::mem::replace(self, empty).log.last > 0
    }

    /// Returns the number of operations affected by faults since the last call, and resets the count.
    pub(crate) fn take_fault_hits(&mut self) -> u64 {
        std::mem::take(&mut self.fault_hits)
    }
}
