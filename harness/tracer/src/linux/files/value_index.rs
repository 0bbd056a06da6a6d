//! Tracks which files contain which [written values](squall_model::traceable), by searching the pages that change.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use squall_durability::PAGE_BYTES;
use squall_model::traceable::{self, ENCODED_BYTES_MAX, FileValues};

use super::disk_files::{DiskFiles, data_pages};
use super::places;

/// The limits on the pages searched (512 MiB) and on the changes reported, for one disk and a whole run.
const PAGES_MAX: usize = 1 << 17;
const CHANGES_MAX: usize = 1 << 20;

/// The values in the files of a disk.
#[derive(Clone, Debug, Default)]
pub(super) struct ValueIndex {
    files: BTreeMap<u64, IndexedFile>,
    /// The page ranges of each inode that may have changed since the last update.
    dirty: BTreeMap<u64, Vec<Range<u64>>>,
    /// The path of each inode, or `None` if a name has changed since the last update.
    paths: Option<BTreeMap<u64, PathBuf>>,
    pages_searched: usize,
    changes_reported: usize,
}

#[derive(Clone, Debug, Default)]
struct IndexedFile {
    /// The file's name, or `None` while it is unlinked.
    name: Option<String>,
    /// The values in each page that has ever had one. A power loss can bring old contents back.
    pages: BTreeMap<u64, Vec<u32>>,
    /// The number of pages that contain each value.
    counts: BTreeMap<u32, u32>,
}

/// For each file name and value: 1 if the value was added, -1 if it was removed, and 0 if both.
type Changes = BTreeMap<String, BTreeMap<u32, i32>>;

impl ValueIndex {
    pub(super) fn note_write(&mut self, file: u64, bytes: &Range<u64>) {
        // The write may complete a value that starts in the previous page.
        let first = bytes.start.saturating_sub(ENCODED_BYTES_MAX as u64) / PAGE_BYTES;
        self.dirty.entry(file).or_default().push(first..bytes.end.div_ceil(PAGE_BYTES));
    }

    pub(super) fn note_length(&mut self, file: u64, length: u64) {
        if self.files.contains_key(&file) {
            self.note_write(file, &(length..u64::MAX));
        }
    }

    pub(super) fn note_names(&mut self) {
        self.paths = None;
    }

    /// Records that any earlier change may have been undone or corrupted.
    pub(super) fn note_damage(&mut self) {
        self.note_names();
        for (file, indexed) in &self.files {
            self.dirty.entry(*file).or_default().extend(indexed.pages.keys().map(|page| *page..page + 1));
        }
    }

    /// Returns the changes since the last call. Fails if a file is unreadable or a limit is reached.
    pub(super) fn update(&mut self, disk: &DiskFiles) -> io::Result<Vec<FileValues>> {
        let mut changes = Changes::new();
        let name_of = |path: &PathBuf| places::name_of(&disk.shown(path));
        let have_names_changed = self.paths.is_none();
        let paths = self.paths.take().map_or_else(|| disk.all(), Ok)?;
        if have_names_changed {
            for (file, indexed) in &mut self.files {
                let name = paths.get(file).map(name_of);
                // A new file may have the inode number of a deleted one, but none of its values.
                if name != indexed.name {
                    self.dirty
                        .entry(*file)
                        .or_default()
                        .extend(indexed.pages.keys().map(|page| *page..page + 1));
                }
                indexed.rename(name, &mut changes);
            }
        }
        for (file, ranges) in std::mem::take(&mut self.dirty) {
            let is_file = |path: &&PathBuf| fs::symlink_metadata(path).is_ok_and(|file| file.is_file());
            let Some(path) = paths.get(&file).filter(is_file) else { continue };
            let indexed = self.files.entry(file).or_default();
            indexed.rename(Some(name_of(path)), &mut changes);
            self.pages_searched += indexed.search(path, &ranges, &mut changes)?;
            if indexed.pages.is_empty() {
                self.files.remove(&file);
            }
        }
        self.paths = Some(paths);
        self.changes_reported += changes.values().map(BTreeMap::len).sum::<usize>();
        if self.pages_searched > PAGES_MAX || self.changes_reported > CHANGES_MAX {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        let changes = changes.into_iter().map(|(file, values)| {
            let with = |sign| values.keys().copied().filter(|value| values[value] == sign).collect();
            FileValues { file, added: with(1), removed: with(-1) }
        });
        Ok(changes.filter(|change| !change.added.is_empty() || !change.removed.is_empty()).collect())
    }
}

impl IndexedFile {
    fn rename(&mut self, name: Option<String>, changes: &mut Changes) {
        if name != self.name {
            self.counts.keys().for_each(|value| self.report(*value, -1, changes));
            self.name = name;
            self.counts.keys().for_each(|value| self.report(*value, 1, changes));
        }
    }

    fn report(&self, value: u32, sign: i32, changes: &mut Changes) {
        if let Some(name) = &self.name {
            *changes.entry(name.clone()).or_default().entry(value).or_default() += sign;
        }
    }

    /// Searches the pages in `ranges` that have data now or have had a value, and returns their number.
    fn search(&mut self, path: &Path, ranges: &[Range<u64>], changes: &mut Changes) -> io::Result<usize> {
        let file = File::open(path)?;
        let mut pages = BTreeSet::new();
        for range in ranges {
            pages.extend(data_pages(&file, range));
            pages.extend(self.pages.range(range.clone()).map(|(page, _)| *page));
        }
        let mut bytes = [0; PAGE_BYTES as usize + ENCODED_BYTES_MAX];
        for page in &pages {
            let length = file.read_at(&mut bytes, page * PAGE_BYTES)?;
            let values = traceable::find(&bytes[..length]);
            if !values.is_empty() || self.pages.contains_key(page) {
                self.set_page(*page, &values, changes);
            }
        }
        Ok(pages.len())
    }

    fn set_page(&mut self, page: u64, values: &[u32], changes: &mut Changes) {
        let old = self.pages.insert(page, values.to_vec()).unwrap_or_default();
        for value in values.iter().filter(|value| old.binary_search(value).is_err()) {
            let count = self.counts.entry(*value).or_default();
            *count += 1;
            if *count == 1 {
                self.report(*value, 1, changes);
            }
        }
        for value in old.iter().filter(|value| values.binary_search(value).is_err()) {
            let count = self.counts.get_mut(value).expect("every value of a page is counted");
            *count -= 1;
            if *count == 0 {
                self.counts.remove(value);
                self.report(*value, -1, changes);
            }
        }
    }
}
