//! The crash consistency model of simulated disks: which changes survive a power loss, and which faults are active.
//!
//! A [`Journal`] tracks the location and order of changes. A [`Store`] holds file contents and directory entries in two
//! versions: the one that applications see and the durable one. The store reports each change to the journal, which
//! decides when it becomes durable.
//!
//! Directory and file size changes enter the journal immediately, and dirty pages enter it when an fsync starts. They
//! are committed when the fsync completes. A power loss truncates the journal at a random point, and some unsynced data
//! may survive. An overwritten page needs no commit, so it may survive although earlier changes are lost.
//!
//! ```text
//! write(new) fsync(new) rename(new, data) | power loss    data may be the old file
//! write(new) fsync(new) rename(new, data) fsync(any)      ext4: data is the new file; strict: only after fsync(directory)
//! ```
//!
//! The crate depends only on `std` and never names `crate`, because `squall test` compiles it as a tokio module. It is
//! internal to Squall; depend on `squall` instead.

mod conditions;
mod power_loss;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Debug;
use std::io;
use std::ops::Range;

pub use conditions::{DiskConditions, FailingReads, FailingSyncs, Fullness};
use power_loss::{PowerLoss, sample_cuts};

/// The page size, which is the unit of writeback.
pub const PAGE_BYTES: u64 = 4_096;
/// The sector size. A sector is written atomically, even during a power loss.
const SECTOR_BYTES: u64 = 512;
/// A byte range that covers an entire file.
pub const WHOLE: Range<u64> = 0..u64::MAX;
/// The journal's capacity, beyond which it commits its oldest changes. Also limits each file's append boundaries.
const CHANGES_MAX: usize = 10_000;
/// The interval of background writeback and of ext4's commits: `dirty_writeback_centisecs` and `commit=5`.
pub const WRITEBACK_MS: u64 = 5_000;
/// The number of those intervals for which a file may stay dirty: `dirty_expire_centisecs`.
const DIRTY_ROUNDS_MAX: u32 = 6;

/// The crash consistency guarantees of a file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rules {
    /// The guarantees of ext4 with default options. Directory and file size changes are totally ordered, and nearly
    /// every fsync commits them. That commit also flushes files that were renamed over another file, or truncated to
    /// zero and closed. What survives of an append is a prefix.
    #[default]
    Ext4,
    /// Only what POSIX guarantees. An fsync covers one file's contents or one directory's entries. A partially
    /// surviving append may have holes.
    Strict,
}

/// How a power loss can tear in-flight writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Tearing {
    /// No torn writes: appended data is cut at a write boundary, and each page is entirely old or entirely new.
    None,
    /// Appended data may also be cut at a page boundary or, under strict rules, at any byte. A page may be torn so that
    /// only its leading 512-byte sectors are new.
    Sectors,
    /// Appended data may be cut at any byte and followed by zeros. A torn page may have only some leading bytes new.
    Bytes,
}

/// Storage for a disk's file contents and directory entries. Files and directories are identified by number.
pub trait Store {
    /// An atomic change to directory entries, such as a rename.
    type Names: Clone + Debug;
    /// A copy of a page.
    type Page: Clone + Debug;

    /// Returns the file size that applications see, or `None` for a directory or a deleted file.
    ///
    /// # Errors
    ///
    /// If the file cannot be read.
    fn length(&mut self, file: u64) -> io::Result<Option<u64>>;

    /// Copies a page of a file as applications see it. The last page may be short.
    ///
    /// # Errors
    ///
    /// If the file cannot be read.
    fn read_page(&mut self, file: u64, page: u64) -> io::Result<Self::Page>;

    /// Returns the pages in a range that may have changed without [`Journal::note_write`], for example through `mmap`.
    /// `is_settled` is true if the journal has no pending changes to the file, in which case pages that match their
    /// durable version can be omitted.
    ///
    /// # Errors
    ///
    /// If the file cannot be read.
    fn unnoted_pages(&mut self, _file: u64, _pages: Range<u64>, _is_settled: bool) -> io::Result<Vec<u64>> {
        Ok(Vec::new())
    }

    /// Extends the copy of a file's last page with zeros, to a whole page.
    fn pad_page(&self, _copy: &mut Self::Page) {}

    /// Returns the durable length of `file`, or 0 if the file is new.
    fn durable_length(&self, file: u64) -> u64;

    /// Returns true if disk space is durably allocated for the page, that is, it is not a hole.
    fn is_allocated(&self, file: u64, page: u64) -> bool {
        page * PAGE_BYTES < self.durable_length(file)
    }

    /// Makes a change to directory entries durable.
    fn keep_names(&mut self, names: Self::Names);

    /// Makes up to `bytes` leading bytes of a copied page durable. [`keep_length`](Self::keep_length) follows.
    fn keep_page(&mut self, file: u64, page: u64, copy: Self::Page, bytes: u64);

    /// Makes a file size durable by truncating or zero-extending the durable contents.
    fn keep_length(&mut self, file: u64, length: u64);
}

/// An fsync in progress. If it never finishes, as on a disk that ignores flushes, its changes wait for a later one.
#[derive(Clone, Copy, Debug)]
pub struct SyncTicket {
    /// The file or directory being synced, or `None` for the whole disk.
    file: Option<u64>,
    /// The sequence number of the last change that the fsync covers.
    last: u64,
    /// True if the fsync covers only the change `last`, and no earlier ones.
    is_alone: bool,
    /// True if the fsync has nothing to write.
    pub is_clean: bool,
}

/// A journal entry: one change to the disk.
#[derive(Clone, Debug)]
enum Change<S: Store> {
    Names { step: S::Names, directories: Vec<u64>, files: Vec<u64> },
    Length { file: u64, length: u64 },
    Data(Data<S>),
}

/// A file's pages under writeback, and the file's minimum size once they are written.
#[derive(Clone, Debug)]
struct Data<S: Store> {
    file: u64,
    length: u64,
    pages: BTreeMap<u64, S::Page>,
    ends: Vec<WriteEnd>,
}

/// The end offset of a write, and the sequence number of the last journal entry before that write.
#[derive(Clone, Copy, Debug)]
struct WriteEnd {
    at: u64,
    after: u64,
}

/// Per-file write state that is kept outside the journal entries.
#[derive(Clone, Debug, Default)]
struct Written {
    pages: BTreeSet<u64>,
    /// The end offsets of the writes that extended past all earlier writes.
    ends: Vec<WriteEnd>,
    /// The journal's sequence number at the time of the most recent failed fsync.
    failed_at: Option<u64>,
    /// True if pages can become dirty without a write.
    is_untracked: bool,
    /// The number of rounds of background writeback that have found the file dirty.
    dirty_rounds: u32,
    /// The journal's sequence number at the latest write, until a commit covers that write's modification time.
    modified_after: Option<u64>,
    /// The sizes that the latest commit may have made durable without their data.
    sizes_ahead: Vec<u64>,
}

/// An ordered log of the disk changes that are not yet durable. Its methods fail only if the store does.
#[derive(Clone, Debug)]
pub struct Journal<S: Store> {
    rules: Rules,
    /// The pending changes and their sequence numbers, oldest first.
    changes: VecDeque<(u64, Change<S>)>,
    last: u64,
    written: BTreeMap<u64, Written>,
    /// Files that were truncated to zero. ext4 flushes their new contents with the next commit.
    replaced: BTreeSet<u64>,
}

impl<S: Store> Default for Journal<S> {
    fn default() -> Self {
        Self::new(Rules::default())
    }
}

impl<S: Store> Change<S> {
    fn concerns(&self, file: u64) -> bool {
        match self {
            Self::Names { files, .. } => files.contains(&file),
            Self::Length { file: own, .. } | Self::Data(Data { file: own, .. }) => *own == file,
        }
    }

    /// Returns the change's ordering domains. It becomes durable only after all earlier changes in those domains.
    fn domains(&self, rules: Rules) -> &[u64] {
        match (rules, self) {
            (Rules::Ext4, _) => &[0],
            (_, Self::Names { directories, .. }) => directories,
            (_, Self::Length { file, .. } | Self::Data(Data { file, .. })) => std::slice::from_ref(file),
        }
    }

    fn keep(self, store: &mut S) {
        match self {
            Self::Names { step, .. } => store.keep_names(step),
            Self::Length { file, length } => store.keep_length(file, length),
            Self::Data(Data { file, length, pages, .. }) => {
                let length = length.max(store.durable_length(file));
                pages.into_iter().for_each(|(page, copy)| store.keep_page(file, page, copy, PAGE_BYTES));
                store.keep_length(file, length);
            }
        }
    }
}

#[expect(clippy::missing_errors_doc, reason = "every error comes from the store")]
impl<S: Store> Journal<S> {
    /// Creates an empty journal, for a disk on which everything is durable.
    pub fn new(rules: Rules) -> Self {
        let (changes, written, replaced) = Default::default();
        Self { rules, changes, last: 0, written, replaced }
    }

    /// Returns the rules that the journal follows.
    pub fn rules(&self) -> Rules {
        self.rules
    }

    /// Records a write to a byte range of a file. An empty range signals that the file may have [untracked dirty
    /// pages](Store::unnoted_pages).
    pub fn note_write(&mut self, file: u64, bytes: &Range<u64>) {
        let written = self.written.entry(file).or_default();
        if bytes.is_empty() {
            written.is_untracked = true;
            return;
        }
        written.pages.extend(pages_of(bytes));
        written.modified_after = Some(self.last);
        if written.ends.len() == CHANGES_MAX {
            written.ends.drain(..CHANGES_MAX / 2);
        }
        if written.ends.last().is_none_or(|last| last.at < bytes.end) {
            written.ends.push(WriteEnd { at: bytes.end, after: self.last });
        }
    }

    /// Records that a file was truncated or extended to `length`. If it is now empty, the next commit flushes it.
    pub fn note_length(&mut self, store: &mut S, file: u64, length: u64) {
        self.replaced.extend((length == 0 && self.rules == Rules::Ext4).then_some(file));
        self.note_resize(store, file, length);
    }

    /// Like [`note_length`](Self::note_length), for a caller that reports the closing of an emptied file itself.
    pub fn note_resize(&mut self, store: &mut S, file: u64, length: u64) {
        let (written, last_page) = (self.written.entry(file).or_default(), length / PAGE_BYTES);
        written.ends.retain(|end| end.at <= length);
        // The kernel zeroes the rest of the new last page, which makes that page dirty.
        if length < store.durable_length(file) && store.is_allocated(file, last_page) {
            written.pages.extend(last_page..length.div_ceil(PAGE_BYTES));
        }
        self.record(store, Change::Length { file, length });
    }

    /// Records that a file is closed after a truncation to zero, or is renamed over another. In that case, call this
    /// before [`note_names`](Self::note_names), because ext4 flushes the contents first.
    pub fn note_replacement(&mut self, store: &mut S, file: u64) -> io::Result<()> {
        if self.rules == Rules::Ext4 { self.write_back(store, file) } else { Ok(()) }
    }

    /// Records an atomic change to the entries of `directories`. `files` lists the files that gained a link.
    pub fn note_names(&mut self, store: &mut S, step: S::Names, directories: &[u64], files: &[u64]) {
        assert!(!directories.is_empty(), "a name is in a directory");
        self.record(store, Change::Names { step, directories: directories.into(), files: files.into() });
    }

    /// Returns true if a pending change refers to the file. The store must keep such a file even if it is unlinked.
    pub fn has_change_of(&self, file: u64) -> bool {
        self.changes.iter().any(|(_, change)| change.concerns(file))
    }

    /// Stops tracking a file that the store has freed.
    pub fn forget(&mut self, file: u64) {
        self.written.remove(&file);
        self.replaced.remove(&file);
    }

    fn record(&mut self, store: &mut S, change: Change<S>) {
        self.last += 1;
        self.changes.push_back((self.last, change));
        if self.changes.len() > CHANGES_MAX {
            self.changes.drain(..CHANGES_MAX / 2).for_each(|(_, change)| change.keep(store));
        }
    }

    /// Starts an fsync of a directory, or of a byte range of a file. `is_data_only` selects `fdatasync` semantics. The
    /// fsync covers what was written before this call.
    pub fn begin_sync(
        &mut self,
        store: &mut S,
        file: u64,
        bytes: &Range<u64>,
        is_data_only: bool,
    ) -> io::Result<SyncTicket> {
        // Even a directory's fsync has a number, to tell the writes before it from those after it.
        self.last += 1;
        let mut is_alone = false;
        if let Some(data) = self.take_data(store, file, bytes)? {
            let is_overwrite = data.length <= store.durable_length(file)
                && data.pages.keys().all(|page| store.is_allocated(file, *page));
            let written = &self.written[&file];
            let has_new_time = written.is_untracked || written.modified_after.is_some();
            is_alone = (is_data_only || !has_new_time) && is_overwrite && !self.has_change_of(file);
            self.record(store, Change::Data(data));
        }
        if !is_alone {
            self.replaced.clone().into_iter().try_for_each(|file| self.write_back(store, file))?;
        }
        let mut covered = self.changes.iter().rev().take(if is_alone { 1 } else { usize::MAX });
        let is_clean = covered.all(|(_, change)| match change {
            _ if self.rules == Rules::Strict && !change.domains(self.rules).contains(&file) => true,
            Change::Data(data) => data.pages.is_empty() && data.length <= store.durable_length(data.file),
            _ => false,
        });
        Ok(SyncTicket { file: Some(file), last: self.last, is_alone, is_clean })
    }

    /// Starts syncing the whole disk.
    pub fn begin_sync_of_all(&mut self, store: &mut S) -> io::Result<SyncTicket> {
        let files: Vec<u64> = self.written.keys().copied().collect();
        files.into_iter().try_for_each(|file| self.write_back(store, file))?;
        Ok(SyncTicket { file: None, last: self.last, is_alone: false, is_clean: false })
    }

    /// Runs a round of background writeback, which is due every [`WRITEBACK_MS`]. It commits the journal, and flushes the
    /// files that have been dirty for 30 s. Nothing happens under strict rules, or while the disk completes no flush.
    pub fn write_back_expired(&mut self, store: &mut S, disk: DiskConditions) -> io::Result<()> {
        let mut expired = self.replaced.clone();
        for (file, written) in &mut self.written {
            written.dirty_rounds += u32::from(written.is_untracked || !written.pages.is_empty());
            expired.extend((written.dirty_rounds > DIRTY_ROUNDS_MAX).then_some(*file));
        }
        let is_stuck =
            disk.syncs_lie || disk.failing_syncs.is_some() || disk.sync_delay_ns / 1_000_000 >= WRITEBACK_MS;
        if self.rules == Rules::Ext4 && !is_stuck {
            expired.into_iter().try_for_each(|file| self.write_back(store, file))?;
            self.changes.drain(..).for_each(|(_, change)| change.keep(store));
            self.note_commit(store, u64::MAX);
        }
        Ok(())
    }

    /// Records that ext4 has committed the metadata of the writes before the change `last`. An append to a page that
    /// has its block changes the size at once, and the commit does not wait for that page.
    ///
    /// ```text
    /// append(log) fsync(other) | power loss    the log may end in zeros
    /// ```
    fn note_commit(&mut self, store: &S, last: u64) {
        for (&file, written) in &mut self.written {
            written.modified_after.take_if(|after| *after < last);
            written.sizes_ahead.clear();
            if written.pages.is_empty() {
                continue;
            }
            let size = store.durable_length(file);
            let (page, page_end) = (size / PAGE_BYTES, size.next_multiple_of(PAGE_BYTES));
            if written.pages.contains(&page) && store.is_allocated(file, page) {
                let ends = &written.ends[..written.ends.partition_point(|end| end.after < last)];
                let last_inside = ends.partition_point(|end| end.at <= page_end).saturating_sub(1);
                let sizes = ends[last_inside..].iter().take(2).map(|end| end.at.min(page_end));
                written.sizes_ahead.extend(sizes.filter(|ahead| *ahead > size));
            }
        }
    }

    /// Completes an fsync and makes the changes it covers durable. Returns false if the fsync must report an error
    /// instead, because a concurrent fsync of the same file failed.
    #[must_use]
    pub fn finish_sync(&mut self, store: &mut S, ticket: SyncTicket) -> bool {
        let failed_at = ticket.file.and_then(|file| self.written.get(&file)?.failed_at);
        if failed_at.is_some_and(|failed_at| ticket.last <= failed_at) {
            self.fail_sync(ticket);
            return false;
        }
        let own_domain = ticket.file.filter(|_| self.rules == Rules::Strict);
        let (mut domains, mut covered) = (BTreeSet::from_iter(own_domain), BTreeSet::new());
        for (number, change) in self.changes.iter().rev().filter(|(number, _)| *number <= ticket.last) {
            let own = change.domains(self.rules);
            let is_needed = own_domain.is_none() || own.iter().any(|domain| domains.contains(domain));
            if is_needed && (!ticket.is_alone || *number == ticket.last) {
                domains.extend(own);
                covered.insert(*number);
            }
        }
        for (number, change) in std::mem::take(&mut self.changes) {
            if covered.contains(&number) {
                change.keep(store);
            } else {
                self.changes.push_back((number, change));
            }
        }
        if self.rules == Rules::Ext4 && !ticket.is_alone {
            self.note_commit(store, ticket.last);
        }
        true
    }

    /// Fails an fsync. As on Linux, its pages remain readable but are never written to disk, even if a later fsync
    /// succeeds (Rebello et al., "Can Applications Recover from fsync Failures?", 2020).
    pub fn fail_sync(&mut self, ticket: SyncTicket) {
        let (written, last) = (&mut self.written, self.last);
        self.changes.retain(|(number, change)| match change {
            Change::Data(data)
                if *number <= ticket.last && ticket.file.is_none_or(|file| file == data.file) =>
            {
                written.entry(data.file).or_default().failed_at = Some(last);
                false
            }
            _ => true,
        });
    }

    fn write_back(&mut self, store: &mut S, file: u64) -> io::Result<()> {
        match self.take_data(store, file, &WHOLE)? {
            Some(data) => self.record(store, Change::Data(data)),
            None => _ = self.replaced.remove(&file),
        }
        Ok(())
    }

    /// Marks a byte range's dirty pages as clean and returns them. Returns `None` for a directory or a deleted file.
    fn take_data(&mut self, store: &mut S, file: u64, bytes: &Range<u64>) -> io::Result<Option<Data<S>>> {
        let Some(length) = store.length(file)? else { return Ok(None) };
        let range = pages_of(bytes);
        let untracked = store.unnoted_pages(file, range.clone(), !self.has_change_of(file))?;
        let written = self.written.entry(file).or_default();
        let mut numbers = written.pages.split_off(&range.start);
        written.pages.append(&mut numbers.split_off(&range.end));
        numbers.extend(untracked);
        let mut pages = BTreeMap::new();
        for page in numbers.into_iter().take_while(|page| page * PAGE_BYTES < length) {
            pages.insert(page, store.read_page(file, page)?);
        }
        let length = length.min(range.end.saturating_mul(PAGE_BYTES));
        let ends = written.ends.drain(..written.ends.partition_point(|end| end.at <= length)).collect();
        if written.pages.is_empty() && (!written.is_untracked || *bytes == WHOLE) {
            written.dirty_rounds = 0;
        }
        if length > 0 && written.pages.is_empty() {
            self.replaced.remove(&file);
        }
        Ok(Some(Data { file, length, pages, ends }))
    }

    /// Simulates a power loss: makes the surviving changes durable and discards the rest. The store should then revert
    /// to its durable state. `pick(n)` returns a random number in `0..n`; if that is always 0, no change survives.
    pub fn lose_power(
        &mut self,
        store: &mut S,
        tearing: Tearing,
        pick: &mut dyn FnMut(u64) -> u64,
    ) -> io::Result<()> {
        let mut unsynced = Vec::new();
        for file in self.written.keys().copied().collect::<Vec<_>>() {
            unsynced.extend(self.take_data(store, file, &WHOLE)?);
        }
        let Self { rules, changes, written, .. } = std::mem::replace(self, Self::new(self.rules));
        let mut cuts = sample_cuts(&changes, rules, pick);
        let mut loss = PowerLoss { store, rules, tearing, pick };
        if tearing != Tearing::None {
            written.iter().for_each(|(file, written)| loss.keep_size_ahead(*file, &written.sizes_ahead));
        }
        // The size of each file before its first lost change, and the changes that the journal loses entirely.
        let (mut old_sizes, mut lost) = (BTreeMap::new(), Vec::new());
        for (number, change) in changes {
            let own_cuts = change.domains(rules).iter().map(|domain| cuts[domain]);
            let cut = own_cuts.min().expect("every change has an ordering domain");
            if number < cut {
                change.keep(loss.store);
                continue;
            }
            cuts.extend(change.domains(rules).iter().map(|domain| (*domain, cut)));
            if let Change::Length { file, .. } | Change::Data(Data { file, .. }) = &change {
                old_sizes.entry(*file).or_insert_with(|| loss.store.durable_length(*file));
            }
            match change {
                Change::Data(data) if number == cut => loss.keep_part(data, u64::MAX),
                change => lost.push(change),
            }
        }
        let first_lost = cuts.get(&0).filter(|_| rules == Rules::Ext4).map_or(u64::MAX, |cut| *cut);
        let (of_cut_files, others): (Vec<_>, Vec<_>) =
            unsynced.into_iter().partition(|data| old_sizes.contains_key(&data.file));
        for data in others {
            if loss.was_under_writeback() {
                loss.keep_part(data, first_lost);
            }
        }
        for data in of_cut_files {
            lost.extend(loss.was_under_writeback().then_some(Change::Data(data)));
        }
        loss.keep_overwrites(lost, &old_sizes);
        Ok(())
    }
}

fn pages_of(bytes: &Range<u64>) -> Range<u64> {
    bytes.start / PAGE_BYTES..bytes.end.div_ceil(PAGE_BYTES)
}
