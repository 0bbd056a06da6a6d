//! The disk of one host: files and directories in memory, and its faults.
//!
//! Software sees every change at once. The journal of `squall-durability` decides when a change is durable, and what a power loss
//! leaves. Programs under test have the same rules.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;

use squall_durability::{Journal, PAGE_BYTES, Rules, Tearing, WHOLE};

mod content;
mod log;
mod names;
mod tree;

use log::ChangeLog;
pub use log::Locate;
use tree::{File, Tree};

/// The number of an inode.
pub type Inode = u64;

/// The number of bytes that fit on a disk. Holes in files take none.
const CAPACITY_BYTES: u64 = 1 << 30;

/// The effect of a power loss on changes that were not synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Some of the last changes are lost.
    Unsynced,
    /// As `Unsynced`, and the first lost write to a file is torn: only its beginning is there, or zeros follow it.
    Torn,
}

/// The faults of a disk that are active.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFaults {
    /// The extra time of each sync, in milliseconds.
    pub sync_delay_ms: u64,
    /// Every sync fails.
    pub syncs_fail: bool,
    /// Every sync reports success and keeps nothing.
    pub syncs_lie: bool,
    /// Every write fails, as on a full disk.
    pub is_full: bool,
}

/// The settings of the disks of a run.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct DiskConfig {
    /// True for the rules of POSIX, false for those of ext4.
    pub is_strict: bool,
    /// The directory in which relative paths begin; empty for the root.
    pub working_directory: String,
    /// The way to find the places of changes, if power losses are to name them.
    pub locate: Option<Locate>,
}

/// The size and the kind of what a path names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metadata {
    /// The number of bytes in a file.
    pub length: u64,
    /// True for a directory.
    pub is_directory: bool,
}

/// The disk of one host.
#[derive(Debug)]
pub struct Disk {
    tree: Tree,
    journal: Journal<Tree>,
    log: ChangeLog,
    /// The number of handles of each open file.
    open: BTreeMap<Inode, usize>,
    /// The writes that software has handed to a background task: the file, the place if it is not the end, and the bytes.
    deferred: Vec<(Inode, Option<u64>, Vec<u8>)>,
    /// True if a file may have lost its last name.
    has_garbage: bool,
    /// The number of bytes that certainly still fit.
    room_bytes: u64,
    pub(crate) faults: DiskFaults,
    /// The number of operations that a fault has changed, since the last call of `take_strikes`.
    strikes: u64,
    /// True if the software has got an error from a fault since its start.
    pub(crate) has_failed: bool,
    /// The changes that the last power loss has undone, in words.
    pub(crate) lost: Vec<String>,
}

/// A sync that has begun and takes some time.
#[derive(Clone, Copy, Debug)]
pub struct SyncTicket {
    inode: Inode,
    /// The first byte that the sync covers, and the one behind its last page.
    bytes: (u64, u64),
    /// The last change that the sync covers.
    pub(crate) covers: u64,
    ticket: squall_durability::SyncTicket,
}

impl Disk {
    pub(crate) fn new(config: &DiskConfig) -> Self {
        let rules = if config.is_strict { Rules::Strict } else { Rules::Ext4 };
        let mut disk = Self::with_tree(Tree::new(&config.working_directory), rules);
        disk.log.locate = config.locate;
        disk
    }

    fn with_tree(tree: Tree, rules: Rules) -> Self {
        Self {
            tree,
            journal: Journal::new(rules),
            log: ChangeLog::default(),
            open: BTreeMap::new(),
            deferred: Vec::new(),
            has_garbage: false,
            room_bytes: 0,
            faults: DiskFaults::default(),
            strikes: 0,
            has_failed: false,
            lost: Vec::new(),
        }
    }

    /// Returns a copy for the destructors of software that has crashed. Its syncs fail, so that nothing is acknowledged.
    pub(crate) fn scratch(&self) -> Self {
        let faults = DiskFaults { syncs_fail: true, ..DiskFaults::default() };
        Self { faults, log: self.log.scratch(), ..Self::with_tree(self.tree.clone(), self.journal.rules()) }
    }

    /// Takes the writes to such a copy as the loss of the crash, if the disk itself has lost no write: they were in a buffer.
    pub(crate) fn note_unwritten(&mut self, mut scratch: Self) {
        if !self.lost.iter().any(|lost| lost.starts_with("the write")) {
            self.lost.extend(scratch.log.take_unwritten());
        }
    }

    /// Stops to record the places of changes, because the run is over.
    pub(crate) fn forget_places(&mut self) {
        self.log.locate = None;
    }

    /// Calls `act` with the real file system below this disk.
    pub fn over_real_files<R>(&mut self, act: impl FnOnce(&mut Self) -> R) -> R {
        self.tree.sees_real_files = true;
        let result = act(self);
        self.tree.sees_real_files = false;
        result
    }

    /// Returns the path of a real file whose bytes are not on this disk.
    pub fn real_path(&self, inode: Inode) -> Option<&Path> {
        self.tree.files.get(&inode)?.real.as_deref()
    }

    /// Copies the bytes of a real file to this disk, on which they are durable.
    pub fn copy_real_file(&mut self, inode: Inode, path: &str) -> io::Result<()> {
        self.log.note_path(inode, path);
        let file = self.file(inode)?;
        if let Some(real) = &file.real {
            file.current.write(0, &std::fs::read(real)?);
            (file.durable, file.real) = (file.current.clone(), None);
        }
        Ok(())
    }

    /// Adds a handle of a file, which keeps its bytes even without a name.
    pub fn open(&mut self, inode: Inode) {
        if !self.open.contains_key(&inode) {
            self.log.note_open(inode);
        }
        *self.open.entry(inode).or_default() += 1;
    }

    /// Removes a handle of a file.
    pub fn close(&mut self, inode: Inode) {
        if let Some(handles) = self.open.get_mut(&inode) {
            *handles -= 1;
            if *handles == 0 {
                self.open.remove(&inode);
                self.log.note_close(inode);
            }
        }
    }

    fn file(&mut self, inode: Inode) -> io::Result<&mut File> {
        self.tree.files.get_mut(&inode).ok_or_else(|| io::ErrorKind::IsADirectory.into())
    }

    /// Returns the size and the kind of an inode.
    pub fn metadata(&self, inode: Inode) -> Metadata {
        let file = self.tree.files.get(&inode);
        Metadata { length: file.map_or(0, |file| file.current.length), is_directory: file.is_none() }
    }

    /// Returns the places of the pages of a file that are no holes.
    pub fn written_pages(&self, inode: Inode) -> Vec<u64> {
        self.tree.files.get(&inode).map(|file| file.current.written_pages()).unwrap_or_default()
    }

    /// Reads from a place of a file. Returns the number of bytes, which is 0 at the end.
    pub fn read(&mut self, inode: Inode, at: u64, buffer: &mut [u8]) -> io::Result<usize> {
        Ok(self.file(inode)?.current.read(at, buffer))
    }

    /// Writes to a place of a file, or to its end. Returns the place behind the written bytes.
    pub fn write(&mut self, inode: Inode, at: Option<u64>, bytes: &[u8]) -> io::Result<u64> {
        self.check_room(bytes.len() as u64)?;
        self.store(inode, at, bytes)
    }

    /// Writes like [`write`](Self::write), but also to a full disk: the bytes have their room already.
    pub fn store(&mut self, inode: Inode, at: Option<u64>, bytes: &[u8]) -> io::Result<u64> {
        let content = &mut self.file(inode)?.current;
        let at = at.unwrap_or(content.length);
        let written = at..at + bytes.len() as u64;
        content.write(at, bytes);
        self.journal.note_write(inode, &written);
        self.log.note_write(inode, written.clone());
        Ok(written.end)
    }

    /// Takes a write that reaches the file only with [`land_writes`](Self::land_writes).
    pub(crate) fn defer_write(&mut self, inode: Inode, at: Option<u64>, bytes: &[u8]) -> io::Result<()> {
        self.check_room(bytes.len() as u64)?;
        self.deferred.push((inode, at, bytes.into()));
        self.log.note_write(inode, {
            let at = at.unwrap_or(self.metadata(inode).length);
            at..at + bytes.len() as u64
        });
        Ok(())
    }

    /// Carries out the deferred writes to one file, or to all.
    pub(crate) fn land_writes(&mut self, only: Option<Inode>) {
        // The log has them with their places.
        let locate = self.log.locate.take();
        for (inode, at, bytes) in std::mem::take(&mut self.deferred) {
            if only.is_none_or(|only| only == inode) {
                let _ = self.store(inode, at, &bytes);
            } else {
                self.deferred.push((inode, at, bytes));
            }
        }
        self.log.locate = locate;
    }

    /// Cuts a file off, or extends it with a hole.
    pub fn set_len(&mut self, inode: Inode, length: u64) -> io::Result<()> {
        let before = self.file(inode)?.current.length;
        if length > before {
            self.check_room(0)?;
        }
        if length != before {
            self.file(inode)?.current.set_len(length);
            self.journal.note_length(&mut self.tree, inode, length);
        }
        Ok(())
    }

    fn check_room(&mut self, more: u64) -> io::Result<()> {
        // A write may begin and end in a new page.
        let more = more + 2 * PAGE_BYTES;
        if self.room_bytes < more {
            self.remove_unreachable();
            let used: u64 = self.tree.files.values().map(|file| file.current.used_bytes()).sum();
            self.room_bytes = CAPACITY_BYTES.saturating_sub(used);
        }
        if self.faults.is_full {
            self.strikes += 1;
            self.has_failed = true;
        }
        if self.faults.is_full || self.room_bytes < more {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "no space left on the simulated disk"));
        }
        self.room_bytes -= more;
        Ok(())
    }

    /// Begins to sync bytes of a file, or a directory.
    pub(crate) fn begin_sync(
        &mut self,
        inode: Inode,
        bytes: &Range<u64>,
        is_data_only: bool,
    ) -> io::Result<SyncTicket> {
        self.strikes += u64::from(self.faults.sync_delay_ms > 0);
        let ticket = self.journal.begin_sync(&mut self.tree, inode, bytes, is_data_only)?;
        let bytes = (bytes.start, bytes.end.saturating_add(PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES);
        Ok(SyncTicket { inode, bytes, covers: self.log.last, ticket })
    }

    /// Ends a sync: what it covers is durable now.
    pub fn finish_sync(&mut self, SyncTicket { inode, bytes, covers, ticket }: SyncTicket) -> io::Result<()> {
        self.strikes += u64::from(self.faults.syncs_fail || self.faults.syncs_lie);
        if self.faults.syncs_fail {
            self.journal.fail_sync(ticket);
        } else if self.faults.syncs_lie {
            return Ok(());
        }
        let is_failure = self.faults.syncs_fail || !self.journal.finish_sync(&mut self.tree, ticket);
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

    /// Loses the power: some of the changes that were not synced are gone. `pick` returns a random number below its argument.
    /// Returns true if software has written to the disk.
    pub(crate) fn lose_power(&mut self, loss: Loss, mut pick: impl FnMut(u64) -> u64) -> bool {
        let mut before = self.log.locate.map(|_| self.tree.clone());
        let tearing = if loss == Loss::Torn { Tearing::Bytes } else { Tearing::None };
        self.journal.lose_power(&mut self.tree, tearing, &mut pick).expect("memory can be read");
        self.tree.restore();
        self.lost = before.iter_mut().flat_map(|before| self.log.take_lost(before, &mut self.tree)).collect();
        self.remove_unreachable();
        self.log.last > 0
    }

    /// Closes all files, because the process has ended.
    pub(crate) fn close_all(&mut self) {
        self.open.clear();
        self.deferred.clear();
        self.has_failed = false;
    }

    fn remove_unreachable(&mut self) {
        let Self { tree, journal, open, .. } = self;
        let named = tree.named();
        tree.files.retain(|inode, _| {
            let is_kept = named.contains(inode) || open.contains_key(inode) || journal.has_change_of(*inode);
            if !is_kept {
                journal.forget(*inode);
            }
            is_kept
        });
    }

    /// Flips one bit of a file. Returns false if there is none.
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

    /// Removes everything from the disk. Returns false if software has never written to it.
    pub(crate) fn wipe(&mut self) -> bool {
        let mut empty = Self::with_tree(Tree::new(&self.tree.working_directory), self.journal.rules());
        (empty.faults, empty.strikes, empty.log.locate) = (self.faults, self.strikes, self.log.locate);
        std::mem::replace(self, empty).log.last > 0
    }

    /// Returns the number of operations that faults have changed since the last call.
    pub(crate) fn take_strikes(&mut self) -> u64 {
        std::mem::take(&mut self.strikes)
    }
}
