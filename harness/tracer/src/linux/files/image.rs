//! The durable image of a disk: the file contents and directory entries that are guaranteed to survive a power loss.
//!
//! Files are identified by their inode numbers on the tmpfs that programs use.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use squall_durability::PAGE_BYTES;

use crate::linux::machine::steps::text;

use super::attributes::Attributes;
use super::disk_files::{data_pages, read_page};

/// A directory entry update: a name and the inode it now refers to, or `None` if it was removed.
#[derive(Clone, Debug)]
pub(super) struct Name {
    pub(super) directory: u64,
    pub(super) name: OsString,
    pub(super) file: Option<u64>,
}

/// The durable state of a file, directory, symbolic link or special file.
#[derive(Clone, Debug, Default)]
pub(super) struct Inode {
    mode: u32,
    /// The durable link count.
    links: u32,
    pub(super) length: u64,
    /// The file's contents by page number. Missing or short pages read as zeros. Pages are shared with snapshots.
    pub(super) pages: BTreeMap<u64, Arc<[u8]>>,
    pub(super) entries: BTreeMap<OsString, u64>,
    /// The target of a symbolic link.
    target: PathBuf,
    attributes: Attributes,
    /// The byte ranges preallocated by `fallocate`.
    pub(super) reserved: Vec<Range<u64>>,
}

/// The durable state of all files.
#[derive(Clone, Debug, Default)]
pub(super) struct Image(BTreeMap<u64, Inode>);

impl Image {
    pub(super) fn inode(&mut self, file: u64) -> &mut Inode {
        self.0.entry(file).or_default()
    }

    pub(super) fn find(&self, file: u64) -> Option<&Inode> {
        self.0.get(&file)
    }

    /// Looks up `name` in a directory and returns its inode.
    pub(super) fn entry(&self, directory: u64, name: &std::ffi::OsStr) -> Option<u64> {
        self.0.get(&directory)?.entries.get(name).copied()
    }

    /// Records a file's type, permissions and extended attributes. These are durable without an fsync.
    pub(super) fn describe(&mut self, path: &Path, file: &Metadata) {
        let inode = self.inode(file.ino());
        inode.mode = file.mode();
        inode.attributes = Attributes::read(path);
        if file.is_symlink() {
            inode.target = fs::read_link(path).unwrap_or_default();
        }
    }

    /// Makes a file's current contents durable, but not its directory entry. Holes count as preallocated.
    pub(super) fn adopt(&mut self, path: &Path, file: &Metadata) -> io::Result<()> {
        self.describe(path, file);
        if file.is_file() {
            let (opened, inode) = (File::open(path)?, self.inode(file.ino()));
            inode.length = file.len();
            inode.reserved.push(0..file.len());
            for page in data_pages(&opened, &(0..u64::MAX)) {
                inode.pages.insert(page, read_page(&opened, page)?.into());
            }
        }
        Ok(())
    }

    /// Makes an atomic set of directory entry updates durable. Returns the inodes that lost a link.
    pub(super) fn rename(&mut self, names: Vec<Name>) -> Vec<u64> {
        let mut unlinked = Vec::new();
        for Name { directory, name, file } in names {
            file.iter().for_each(|file| self.inode(*file).links += 1);
            let entries = &mut self.inode(directory).entries;
            unlinked.extend(if let Some(file) = file {
                entries.insert(name, file)
            } else {
                entries.remove(&name)
            });
        }
        unlinked.iter().for_each(|file| self.inode(*file).links -= 1);
        unlinked
    }

    /// Frees an inode if it has no links. Returns true if it was freed.
    pub(super) fn free(&mut self, file: u64) -> bool {
        self.inode(file).links == 0 && self.0.remove(&file).is_some()
    }

    /// Builds an image from the current contents of a directory tree.
    pub(super) fn read(root: &Path) -> io::Result<Self> {
        let (mut image, mut directories) =
            (Self::default(), vec![(fs::metadata(root)?.ino(), root.to_owned())]);
        while let Some((directory, path)) = directories.pop() {
            for entry in fs::read_dir(path)? {
                let (name, path, file) =
                    entry.and_then(|entry| Ok((entry.file_name(), entry.path(), entry.metadata()?)))?;
                image.adopt(&path, &file)?;
                image.rename(vec![Name { directory, name, file: Some(file.ino()) }]);
                if file.is_dir() {
                    directories.push((file.ino(), path));
                }
            }
        }
        Ok(image)
    }

    /// Recreates the tree under inode `root` in a fresh file system, preserving inode numbers. The new file system must
    /// have the same initial files as the old one, with the empty directory `scratch` created last.
    pub(super) fn write_out(&mut self, root: u64, directory: &Path, scratch: &Path) -> io::Result<()> {
        let names = self.names(root, directory);
        let files: BTreeSet<u64> = names.iter().map(|(_, file)| *file).collect();
        self.0.retain(|file, _| *file == root || files.contains(file));

        // tmpfs assigns inode numbers in creation order.
        let last_old = fs::metadata(scratch)?.ino();
        let (mut last, born) = (last_old, |file: u64| scratch.join(file.to_string()));
        for &file in files.range(last_old + 1..) {
            for _ in last + 1..file {
                File::options().write(true).custom_flags(libc::O_TMPFILE).open(scratch)?;
            }
            self.inode(file).create(&born(file))?;
            last = fs::symlink_metadata(born(file))?.ino();
            if last != file {
                return Err(io::Error::other("the kernel assigns inode numbers in an unexpected order"));
            }
        }

        // Files from the initial layout still have their initial contents.
        for (path, file) in names.iter().filter(|(_, file)| *file <= last_old) {
            if self.inode(*file).kind() == libc::S_IFREG
                && fs::symlink_metadata(path).is_ok_and(|old| old.is_file())
            {
                self.inode(*file).create(path)?;
            }
        }
        let mut placed = BTreeMap::new();
        for (path, file) in names.iter().filter(|(_, file)| *file > last_old) {
            match placed.insert(*file, path) {
                Some(other) => fs::hard_link(other, path)?,
                None => fs::rename(born(*file), path)?,
            }
        }
        // A directory may be read-only, so handle its entries before setting its permissions.
        let mut innermost_first = names.iter().rev();
        innermost_first.try_for_each(|(path, file)| self.inode(*file).apply_description(path))
    }

    /// Returns the path and inode of every entry in a directory tree, parents before children.
    fn names(&self, root: u64, directory: &Path) -> Vec<(PathBuf, u64)> {
        let (mut names, mut seen) = (Vec::new(), BTreeSet::new());
        let mut directories = vec![(directory.to_owned(), root)];
        while let Some((path, directory)) = directories.pop() {
            for (name, file) in self.find(directory).iter().flat_map(|directory| &directory.entries) {
                let is_directory = self.find(*file).is_some_and(|file| file.kind() == libc::S_IFDIR);
                if is_directory && !seen.insert(*file) {
                    continue;
                }
                names.push((path.join(name), *file));
                directories.extend(is_directory.then(|| (path.join(name), *file)));
            }
        }
        names
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.values().map(|inode| inode.pages.len() as u64 * PAGE_BYTES).sum()
    }
}

impl Inode {
    pub(super) fn resize(&mut self, length: u64) {
        if length < self.length {
            self.reserved.iter_mut().for_each(|bytes| bytes.end = bytes.end.min(length));
        }
        self.length = length;
        self.pages.split_off(&length.div_ceil(PAGE_BYTES));
        if let Some(last) = self.pages.get_mut(&(length / PAGE_BYTES)) {
            *last = last[..last.len().min((length % PAGE_BYTES) as usize)].into();
        }
    }

    fn kind(&self) -> u32 {
        self.mode & libc::S_IFMT
    }

    fn create(&self, path: &Path) -> io::Result<()> {
        match self.kind() {
            libc::S_IFLNK => symlink(&self.target, path),
            libc::S_IFDIR => fs::create_dir(path),
            libc::S_IFREG => {
                let file = File::create(path)?;
                file.set_len(self.length)?;
                self.pages.iter().try_for_each(|(page, bytes)| file.write_all_at(bytes, page * PAGE_BYTES))
            }
            // SAFETY: the path is NUL-terminated.
            _ => match unsafe { libc::mknod(text(path).as_ptr(), self.mode, 0) } {
                0 => Ok(()),
                _ => Err(io::Error::last_os_error()),
            },
        }
    }

    /// Applies this inode's extended attributes and permissions to `path`. The path may not exist, because a renamed
    /// file from the initial layout reappears at its original path.
    fn apply_description(&self, path: &Path) -> io::Result<()> {
        if self.kind() == libc::S_IFLNK || !path.exists() {
            return Ok(());
        }
        self.attributes.write(path)?;
        fs::set_permissions(path, Permissions::from_mode(self.mode))
    }
}
