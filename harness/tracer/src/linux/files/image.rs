//! The durable content of a disk: the files and names that a power loss cannot take away.
//!
//! Files are named by the inode numbers of the file system in memory on which programs work.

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

/// A name in a directory, and the file that it now leads to.
#[derive(Clone, Debug)]
pub(super) struct Name {
    pub(super) directory: u64,
    pub(super) name: OsString,
    pub(super) file: Option<u64>,
}

/// The durable state of a file of any kind.
#[derive(Clone, Debug, Default)]
pub(super) struct Inode {
    mode: u32,
    /// The number of durable names.
    links: u32,
    pub(super) length: u64,
    /// Where there is no page, or it is short, the file has zeros. Snapshots share the pages.
    pub(super) pages: BTreeMap<u64, Arc<[u8]>>,
    pub(super) entries: BTreeMap<OsString, u64>,
    /// The target of a symbolic link.
    target: PathBuf,
    attributes: Attributes,
    /// The bytes for which `fallocate` has reserved room.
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

    /// Returns the file to which a name in a directory leads.
    pub(super) fn entry(&self, directory: u64, name: &std::ffi::OsStr) -> Option<u64> {
        self.0.get(&directory)?.entries.get(name).copied()
    }

    /// Notes the kind, the permissions and the extended attributes of the file at a path. They need no sync.
    pub(super) fn describe(&mut self, path: &Path, file: &Metadata) {
        let inode = self.inode(file.ino());
        inode.mode = file.mode();
        inode.attributes = Attributes::read(path);
        if file.is_symlink() {
            inode.target = fs::read_link(path).unwrap_or_default();
        }
    }

    /// Makes the file at a path durable as it is now, without its name. Its holes count as reserved.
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

    /// Makes a step of names durable. Returns the files that have lost a name.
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

    /// Frees a file if it has no name. Returns true if so.
    pub(super) fn free(&mut self, file: u64) -> bool {
        self.inode(file).links == 0 && self.0.remove(&file).is_some()
    }

    /// Returns the image of the files below a directory, as they are now.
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

    /// Writes the files below the inode `root` into the same directory of a new file system, with the inodes that they had. That
    /// file system has the files with which the old one began, and the last of them is the empty directory `nursery`.
    pub(super) fn write_out(&mut self, root: u64, directory: &Path, nursery: &Path) -> io::Result<()> {
        let names = self.names(root, directory);
        let files: BTreeSet<u64> = names.iter().map(|(_, file)| *file).collect();
        self.0.retain(|file, _| *file == root || files.contains(file));

        // A file system in memory numbers its files in the order of their creation.
        let last_old = fs::metadata(nursery)?.ino();
        let (mut last, born) = (last_old, |file: u64| nursery.join(file.to_string()));
        for &file in files.range(last_old + 1..) {
            for _ in last + 1..file {
                File::options().write(true).custom_flags(libc::O_TMPFILE).open(nursery)?;
            }
            self.inode(file).create(&born(file))?;
            last = fs::symlink_metadata(born(file))?.ino();
            if last != file {
                return Err(io::Error::other("the kernel numbers files in an unknown way"));
            }
        }

        // The layout has its files as they were at first.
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
        // A directory may not allow writing, so its entries come before its permissions.
        let mut innermost_first = names.iter().rev();
        innermost_first.try_for_each(|(path, file)| self.inode(*file).apply_description(path))
    }

    /// Returns the path and the inode of every name below a directory, each after that of its parent.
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
            // SAFETY: the path ends with a zero.
            _ => match unsafe { libc::mknod(text(path).as_ptr(), self.mode, 0) } {
                0 => Ok(()),
                _ => Err(io::Error::last_os_error()),
            },
        }
    }

    /// Gives the file at a path its attributes and its permissions. A program may have moved a file of the machine's layout, which
    /// is then at its old path again.
    fn apply_description(&self, path: &Path) -> io::Result<()> {
        if self.kind() == libc::S_IFLNK || !path.exists() {
            return Ok(());
        }
        self.attributes.write(path)?;
        fs::set_permissions(path, Permissions::from_mode(self.mode))
    }
}
