//! A disk that follows the writes of programs, and loses at a power loss what ext4 may lose.
//!
//! Programs work on real files in memory. Changes of names and lengths enter a journal, and so do written pages when a sync begins.
//! The end of a sync commits the journal up to there. A power loss cuts the journal somewhere, and may keep a part of what was
//! never synced: overwritten pages singly, and of an append a beginning.
//!
//! ```text
//! write(new) fsync(new) rename(new, data) | power loss    data may be the old file
//! write(new) fsync(new) rename(new, data) fsync(any)      data is the new file
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use super::image::{Change, Data, Image, Name, PAGE_BYTES};
use super::random::Random;

/// The number of changes from which the journal commits the oldest by itself.
const JOURNAL_MAX: usize = 10_000;
/// All bytes of a file.
pub(super) const WHOLE: Range<u64> = 0..u64::MAX;

/// The decision about the unsynced writes to a file, from its name and the number of bytes that they append: how many of those
/// survive a power loss. With `None`, no overwritten page does either.
pub(super) type Surviving<'a> = dyn Fn(&Path, u64) -> Option<u64> + 'a;

/// The disk of a machine.
#[derive(Debug)]
pub(super) struct Disk {
    /// The path by which the conductor reaches the root directory, its device and its inode.
    path: PathBuf,
    pub(super) device: u64,
    root: u64,
    image: Image,
    /// The changes that are not durable yet, by their numbers.
    journal: VecDeque<(u64, Change)>,
    changes: u64,
    unsynced: BTreeMap<u64, Unsynced>,
    /// The first file on another file system that a program has synced.
    pub(super) synced_elsewhere: Option<PathBuf>,
}

/// The changes to a file that have not entered the journal.
#[derive(Debug, Default)]
pub(super) struct Unsynced {
    pages: BTreeSet<u64>,
    /// True if any page may have changed.
    pub(super) is_changed_anywhere: bool,
    /// True if a program can change pages without a call.
    pub(super) is_mapped: bool,
    /// True if the file was truncated to nothing. ext4 writes its new content with the next commit.
    is_replaced: bool,
}

/// A sync that has begun.
#[derive(Clone, Copy, Debug)]
pub(super) struct SyncTicket {
    /// The number of the last change that it covers.
    last: u64,
    /// True if it covers only that change.
    is_alone: bool,
}

impl Disk {
    /// Follows the files in an empty directory.
    pub(super) fn new(path: PathBuf) -> io::Result<Self> {
        let root = fs::metadata(&path)?;
        let (image, journal, unsynced) = Default::default();
        Ok(Self {
            path,
            device: root.dev(),
            root: root.ino(),
            image,
            journal,
            changes: 0,
            unsynced,
            synced_elsewhere: None,
        })
    }

    pub(super) fn unsynced(&mut self, file: u64) -> &mut Unsynced {
        self.unsynced.entry(file).or_default()
    }

    pub(super) fn note_write(&mut self, file: u64, bytes: &Range<u64>) {
        self.unsynced(file).pages.extend(pages_of(bytes));
    }

    /// Notes the new length of a file.
    pub(super) fn note_length(&mut self, file: &Metadata) {
        if file.len() == 0 {
            self.unsynced(file.ino()).is_replaced = true;
        }
        self.record(Change::Length(file.ino(), file.len()));
    }

    /// Notes that names have changed in one step, each in a directory and at a path. `is_replacement` says that the first one led
    /// to another file before: ext4 then writes the content before the name.
    pub(super) fn note_names(&mut self, names: &[(u64, &Path)], is_replacement: bool) -> io::Result<()> {
        let mut changed = Vec::new();
        for (directory, path) in names {
            let file = fs::symlink_metadata(path).ok();
            if let Some(file) = &file {
                self.image.describe(path, file);
                if is_replacement && file.is_file() {
                    self.write_back(&File::open(path)?, &WHOLE)?;
                }
            }
            let name = path.file_name().unwrap_or_default().to_owned();
            changed.push(Name { directory: *directory, name, file: file.map(|file| file.ino()) });
        }
        self.record(Change::Names(changed));
        Ok(())
    }

    fn record(&mut self, change: Change) {
        self.changes += 1;
        self.journal.push_back((self.changes, change));
        if self.journal.len() > JOURNAL_MAX {
            self.finish_sync(SyncTicket { last: self.changes - JOURNAL_MAX as u64 / 2, is_alone: false });
        }
    }

    fn is_in_journal(&self, file: u64) -> bool {
        self.journal.iter().any(|(_, change)| change.concerns(file))
    }

    /// Begins to sync bytes of a file, or a directory. `is_data_only` is true for `fdatasync` and its kind.
    pub(super) fn begin_sync(
        &mut self,
        file: &File,
        bytes: &Range<u64>,
        is_data_only: bool,
    ) -> io::Result<SyncTicket> {
        if file.metadata()?.is_file() {
            let data = self.take_data(file, bytes)?;
            let is_known = !self.is_in_journal(data.file);
            let durable = self.image.inode(data.file);
            let is_overwrite = data.length <= durable.length
                && data.pages.keys().all(|page| durable.pages.contains_key(page));
            self.record(Change::Data(data));
            if is_data_only && is_known && is_overwrite {
                return Ok(SyncTicket { last: self.changes, is_alone: true });
            }
        }
        self.begin_commit(|unsynced| unsynced.is_replaced)
    }

    /// Begins a sync of the journal, and of the files that are selected.
    pub(super) fn begin_commit(&mut self, is_selected: impl Fn(&Unsynced) -> bool) -> io::Result<SyncTicket> {
        let selected: Vec<u64> =
            self.unsynced.iter().filter(|(_, own)| is_selected(own)).map(|(file, _)| *file).collect();
        let files = if selected.is_empty() { BTreeMap::new() } else { self.files()? };
        for file in selected {
            match files.get(&file) {
                Some(path) => self.write_back(&File::open(path)?, &WHOLE)?,
                None => self.unsynced(file).is_replaced = false,
            }
        }
        Ok(SyncTicket { last: self.changes, is_alone: false })
    }

    pub(super) fn finish_sync(&mut self, ticket: SyncTicket) {
        let end = self.journal.partition_point(|(number, _)| *number <= ticket.last);
        let start = if ticket.is_alone {
            self.journal.partition_point(|(number, _)| *number < ticket.last)
        } else {
            0
        };
        let unlinked: Vec<u64> =
            self.journal.drain(start..end).flat_map(|(_, change)| self.image.apply(change)).collect();
        for file in unlinked {
            if !self.is_in_journal(file) {
                self.image.free(file);
            }
        }
    }

    fn write_back(&mut self, file: &File, bytes: &Range<u64>) -> io::Result<()> {
        self.take_data(file, bytes).map(|data| self.record(Change::Data(data)))
    }

    /// Returns the unsynced pages among some bytes of a file, which then count as written.
    fn take_data(&mut self, file: &File, bytes: &Range<u64>) -> io::Result<Data> {
        let metadata = file.metadata()?;
        let (number, length, range) = (metadata.ino(), metadata.len(), pages_of(bytes));
        let mut unsynced = self.unsynced.remove(&number).unwrap_or_default();
        let mut written: BTreeSet<u64> = unsynced.pages.range(range.clone()).copied().collect();
        unsynced.pages.retain(|page| !range.contains(page));
        let is_compared = unsynced.is_changed_anywhere || unsynced.is_mapped;
        let is_settled = is_compared && !self.is_in_journal(number);
        let durable = &self.image.inode(number).pages;
        if is_compared {
            written.extend(
                allocated_pages(file, &range).into_iter().chain(durable.range(range).map(|(page, _)| *page)),
            );
        }
        let mut pages = BTreeMap::new();
        for page in written.into_iter().take_while(|page| page * PAGE_BYTES < length) {
            let mut content = vec![0; (length - page * PAGE_BYTES).min(PAGE_BYTES) as usize];
            file.read_exact_at(&mut content, page * PAGE_BYTES)?;
            if !is_settled || durable.get(&page) != Some(&content) {
                pages.insert(page, content);
            }
        }
        unsynced.is_changed_anywhere &= *bytes != WHOLE;
        unsynced.is_replaced &= length == 0;
        self.unsynced.insert(number, unsynced);
        Ok(Data { file: number, length: length.min(bytes.end), pages })
    }

    /// Returns a path of each file, directory and link, by its inode.
    pub(super) fn files(&self) -> io::Result<BTreeMap<u64, PathBuf>> {
        let (mut files, mut directories) = (BTreeMap::new(), vec![self.path.clone()]);
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(directory)? {
                let (path, file) = entry.and_then(|entry| Ok((entry.path(), entry.metadata()?)))?;
                directories.extend(file.is_dir().then(|| path.clone()));
                files.insert(file.ino(), path);
            }
        }
        Ok(files)
    }

    /// Gives the files the state that a power loss leaves. Returns the new inode of each file that is left, by its old one.
    pub(super) fn lose_power(
        &mut self,
        random: &mut Random,
        surviving: &Surviving<'_>,
    ) -> io::Result<BTreeMap<u64, u64>> {
        // Half of the time, the journal ends with the data that were on their way to the disk. Without any, nothing of it is left.
        let in_flight =
            self.journal.iter().position(|(_, change)| matches!(change, Change::Data(_))).unwrap_or(0);
        let kept = if random.next().is_multiple_of(2) {
            in_flight as u64
        } else {
            random.next() % (self.journal.len() as u64 + 1)
        };
        self.journal.drain(..kept as usize).for_each(|(_, change)| drop(self.image.apply(change)));
        for (number, path) in self.files()? {
            self.image.describe(&path, &fs::symlink_metadata(&path)?);
            // Pages that were written after a lost change belong to a file that never existed.
            if self.unsynced.contains_key(&number) && !self.is_in_journal(number) {
                let data = self.take_data(&File::open(&path)?, &WHOLE)?;
                let appended = data.length.saturating_sub(self.image.inode(number).length);
                if let Some(kept) = surviving(path.strip_prefix(&self.path).unwrap_or(&path), appended) {
                    self.keep_part(data, kept, random);
                }
            }
        }
        if let Some((_, Change::Data(data))) = self.journal.pop_front() {
            let appended = data.length.saturating_sub(self.image.inode(data.file).length);
            self.keep_part(data, random.next() % (appended + 1), random);
        }
        (self.journal, self.unsynced) = Default::default();
        for entry in fs::read_dir(&self.path)?.collect::<io::Result<Vec<_>>>()? {
            if entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())
            } else {
                fs::remove_file(entry.path())
            }?;
        }
        let numbers;
        (self.image, numbers) = std::mem::take(&mut self.image).write_out(self.root, &self.path)?;
        Ok(numbers)
    }

    /// Makes a part of some data durable: so many of the bytes that it appends, and any of the pages that it overwrites.
    fn keep_part(&mut self, mut data: Data, appended: u64, random: &mut Random) {
        let before = self.image.inode(data.file).length;
        data.length = data.length.min(before + appended);
        let is_appended = |page: u64| data.length > before && (page + 1) * PAGE_BYTES > before;
        data.pages.retain(|page, _| is_appended(*page) || random.next().is_multiple_of(2));
        self.image.apply(Change::Data(data));
    }
}

fn pages_of(bytes: &Range<u64>) -> Range<u64> {
    bytes.start / PAGE_BYTES..bytes.end.div_ceil(PAGE_BYTES)
}

/// Returns the pages of a file, within a range, that are no holes.
fn allocated_pages(file: &File, range: &Range<u64>) -> Vec<u64> {
    // SAFETY: the call has no pointers. The conductor has opened the file itself, so its position is no program's.
    let seek =
        |from: u64, what| u64::try_from(unsafe { libc::lseek(file.as_raw_fd(), from as i64, what) }).ok();
    let (mut pages, mut next) = (Vec::new(), range.start * PAGE_BYTES);
    while let Some(start) = seek(next, libc::SEEK_DATA).filter(|start| start / PAGE_BYTES < range.end) {
        next = seek(start, libc::SEEK_HOLE).unwrap_or(u64::MAX);
        pages.extend(start / PAGE_BYTES..next.div_ceil(PAGE_BYTES).min(range.end));
    }
    pages
}
