//! The storage backend for the durability journal: the live files, addressed by inode, and their durable image.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirEntryExt, FileExt};
use std::path::{Path, PathBuf};

use squall_durability::{PAGE_BYTES, Store};

use super::image::{Image, Name};
use super::places::{self, Places};

/// A disk's live files and their durable image.
#[derive(Debug, Default)]
pub(super) struct DiskFiles {
    /// The tracer's path to the root directory.
    pub(super) path: PathBuf,
    pub(super) places: Places,
    pub(super) image: Image,
    pub(super) untracked: BTreeMap<u64, Untracked>,
    /// The inodes that have lost a durable link.
    pub(super) unlinked: Vec<u64>,
    /// A cached handle to the most recently used file.
    opened: Option<(u64, File)>,
    /// A cached path for each inode, valid until a program runs again.
    paths: Option<BTreeMap<u64, PathBuf>>,
}

/// Reasons why a file's dirty pages must be found by comparing it with the durable image.
#[derive(Clone, Debug, Default)]
pub(super) struct Untracked {
    /// True if any page may have changed since the last fsync.
    pub(super) is_changed_anywhere: bool,
    /// True if the file is memory-mapped, so that pages can change without a syscall.
    pub(super) is_mapped: bool,
}

/// Clones omit the cached file handle, because each tracer thread has its own descriptors.
impl Clone for DiskFiles {
    fn clone(&self) -> Self {
        let files = Self::new(self.path.clone(), self.places.clone(), self.image.clone());
        Self { untracked: self.untracked.clone(), unlinked: self.unlinked.clone(), ..files }
    }
}

impl DiskFiles {
    pub(super) fn new(path: PathBuf, places: Places, image: Image) -> Self {
        Self { path, places, image, ..Self::default() }
    }

    /// Invalidates the path cache, since programs may have renamed files. Passing the next file needed as `opened`
    /// usually avoids rebuilding it.
    pub(super) fn begin(&mut self, opened: Option<(u64, File)>) {
        (self.opened, self.paths) = (opened, None);
    }

    /// Returns one path for each file, directory and symbolic link, keyed by inode.
    pub(super) fn all(&self) -> io::Result<BTreeMap<u64, PathBuf>> {
        let (mut files, mut directories) = (BTreeMap::new(), vec![self.path.clone()]);
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(directory)? {
                let entry = entry?;
                directories.extend(entry.file_type()?.is_dir().then(|| entry.path()));
                files.insert(entry.ino(), entry.path());
            }
        }
        Ok(files)
    }

    /// Translates the tracer's path to a file into the path that programs see.
    pub(super) fn shown(&self, path: &Path) -> PathBuf {
        self.places.shown(path.strip_prefix(&self.path).expect("the path is on the simulated disk"))
    }

    /// Returns a file's name for display in messages.
    pub(super) fn name_of(&self, file: u64) -> String {
        let path = self.all().ok().and_then(|mut all| all.remove(&file));
        match path.map(|path| places::name_of(&self.shown(&path))) {
            None => "a file without a name".into(),
            Some(name) if name.is_empty() => "the data directory".into(),
            Some(name) => name,
        }
    }

    /// Opens a file by inode. Returns `None` if it is unlinked or not a regular file.
    fn open(&mut self, file: u64) -> io::Result<Option<&File>> {
        if self.opened.as_ref().is_none_or(|(opened, _)| *opened != file) {
            let paths = match self.paths.take() {
                Some(paths) => paths,
                None => self.all()?,
            };
            let path = self.paths.insert(paths).get(&file);
            let path = path.filter(|path| fs::symlink_metadata(path).is_ok_and(|file| file.is_file()));
            self.opened = path.map(File::open).transpose()?.map(|opened| (file, opened));
        }
        Ok(self.opened.as_ref().map(|(_, opened)| opened))
    }
}

impl Store for DiskFiles {
    type Names = Vec<Name>;
    type Page = Vec<u8>;

    fn length(&mut self, file: u64) -> io::Result<Option<u64>> {
        let metadata = self.open(file)?.map(File::metadata).transpose()?;
        Ok(metadata.filter(fs::Metadata::is_file).map(|file| file.len()))
    }

    fn read_page(&mut self, file: u64, page: u64) -> io::Result<Vec<u8>> {
        read_page(self.open(file)?.ok_or(io::ErrorKind::NotFound)?, page)
    }

    fn unnoted_pages(&mut self, file: u64, range: Range<u64>, is_settled: bool) -> io::Result<Vec<u64>> {
        let Some(untracked) =
            self.untracked.get_mut(&file).filter(|own| own.is_changed_anywhere || own.is_mapped)
        else {
            return Ok(Vec::new());
        };
        untracked.is_changed_anywhere &= range.start > 0 || range.end < u64::MAX / PAGE_BYTES;
        let Some(opened) = self.open(file)? else { return Ok(Vec::new()) };
        let (mut pages, opened) = (data_pages(opened, &range), opened.try_clone()?);
        let durable = &self.image.inode(file).pages;
        pages.extend(durable.range(range).map(|(page, _)| *page));
        pages.sort_unstable();
        pages.dedup();
        pages.retain(|page| {
            !is_settled || read_page(&opened, *page).ok().as_deref() != durable.get(page).map(AsRef::as_ref)
        });
        Ok(pages)
    }

    fn pad_page(&self, copy: &mut Vec<u8>) {
        copy.resize(PAGE_BYTES as usize, 0);
    }

    fn durable_length(&self, file: u64) -> u64 {
        self.image.find(file).map_or(0, |inode| inode.length)
    }

    fn is_allocated(&self, file: u64, page: u64) -> bool {
        self.image.find(file).is_some_and(|inode| inode.pages.contains_key(&page))
    }

    fn keep_names(&mut self, names: Vec<Name>) {
        self.unlinked.extend(self.image.rename(names));
    }

    fn keep_page(&mut self, file: u64, page: u64, mut copy: Vec<u8>, bytes: u64) {
        let durable = self.image.inode(file).pages.entry(page).or_default();
        copy.truncate(bytes as usize);
        copy.extend(durable.get(copy.len()..).unwrap_or_default());
        *durable = copy.into();
    }

    fn keep_length(&mut self, file: u64, length: u64) {
        self.image.inode(file).resize(length);
    }
}

/// Reads one page of `file`. The file's last page may be short.
pub(super) fn read_page(file: &File, page: u64) -> io::Result<Vec<u8>> {
    let mut content = vec![0; PAGE_BYTES as usize];
    // tmpfs returns a short read only at the end of the file.
    let count = file.read_at(&mut content, page * PAGE_BYTES)?;
    content.truncate(count);
    Ok(content)
}

/// Returns the numbers of the file's pages in `range` that are not holes.
pub(crate) fn data_pages(file: &File, range: &Range<u64>) -> Vec<u64> {
    // SAFETY: the call takes no pointers. The tracer opened the file itself, so no program shares its offset.
    let seek =
        |from: u64, what| u64::try_from(unsafe { libc::lseek(file.as_raw_fd(), from as i64, what) }).ok();
    let (mut pages, mut next) = (Vec::new(), range.start * PAGE_BYTES);
    while let Some(start) = seek(next, libc::SEEK_DATA).filter(|start| start / PAGE_BYTES < range.end) {
        next = seek(start, libc::SEEK_HOLE).unwrap_or(u64::MAX);
        pages.extend(start / PAGE_BYTES..next.div_ceil(PAGE_BYTES).min(range.end));
    }
    pages
}
