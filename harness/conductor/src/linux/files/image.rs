//! The durable content of a disk: the files and names that a power loss cannot take away.
//!
//! Files are named by the inode numbers of the file system in memory on which programs work.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use squall_durability::PAGE_BYTES;

use crate::linux::machine::steps::text;

use super::disk_files::{data_pages, read_page};

/// A name in a directory, and the file that it now leads to.
#[derive(Debug)]
pub(super) struct Name {
    pub(super) directory: u64,
    pub(super) name: OsString,
    pub(super) file: Option<u64>,
}

/// The durable state of a file of any kind.
#[derive(Debug, Default)]
pub(super) struct Inode {
    mode: u32,
    /// The number of durable names.
    links: u32,
    pub(super) length: u64,
    /// Where there is no page, or it is short, the file has zeros.
    pub(super) pages: BTreeMap<u64, Vec<u8>>,
    entries: BTreeMap<OsString, u64>,
    /// The target of a symbolic link.
    target: PathBuf,
}

/// The durable state of all files.
#[derive(Debug, Default)]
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

    /// Notes the kind and the permissions of the file at a path. They need no sync.
    pub(super) fn describe(&mut self, path: &Path, file: &Metadata) {
        let inode = self.inode(file.ino());
        inode.mode = file.mode();
        if file.is_symlink() {
            inode.target = fs::read_link(path).unwrap_or_default();
        }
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
                image.describe(&path, &file);
                image.rename(vec![Name { directory, name, file: Some(file.ino()) }]);
                if file.is_dir() {
                    directories.push((file.ino(), path));
                } else if file.is_file() {
                    let (opened, inode) = (File::open(path)?, image.inode(file.ino()));
                    inode.length = file.len();
                    for page in data_pages(&opened, &(0..u64::MAX)) {
                        inode.pages.insert(page, read_page(&opened, page)?);
                    }
                }
            }
        }
        Ok(image)
    }

    /// Writes the files below the inode `root` into an empty directory. Returns the image of the new files, and the new number of
    /// each old one.
    pub(super) fn write_out(mut self, root: u64, directory: &Path) -> io::Result<(Self, BTreeMap<u64, u64>)> {
        let mut image = Self(BTreeMap::from([(root, self.0.remove(&root).unwrap_or_default())]));
        let (mut written, mut directories) =
            (BTreeMap::<u64, (u64, PathBuf)>::new(), vec![(root, directory.to_owned())]);
        while let Some((number, directory)) = directories.pop() {
            for (name, old) in std::mem::take(&mut image.inode(number).entries) {
                let path = directory.join(&name);
                if let Some((_, first)) = written.get(&old) {
                    fs::hard_link(first, &path)?;
                } else {
                    let inode = self.0.remove(&old).unwrap_or_default();
                    inode.create(&path)?;
                    let new = fs::symlink_metadata(&path)?.ino();
                    image.0.insert(new, inode);
                    written.insert(old, (new, path.clone()));
                    directories.push((new, path));
                }
                image.inode(number).entries.insert(name, written[&old].0);
            }
        }
        Ok((image, written.into_iter().map(|(old, (new, _))| (old, new)).collect()))
    }
}

impl Inode {
    pub(super) fn resize(&mut self, length: u64) {
        self.length = length;
        self.pages.split_off(&length.div_ceil(PAGE_BYTES));
        if let Some(last) = self.pages.get_mut(&(length / PAGE_BYTES)) {
            last.truncate((length % PAGE_BYTES) as usize);
        }
    }

    fn create(&self, path: &Path) -> io::Result<()> {
        match self.mode & libc::S_IFMT {
            libc::S_IFLNK => return symlink(&self.target, path),
            libc::S_IFDIR => fs::create_dir(path)?,
            libc::S_IFREG => {
                let file = File::create(path)?;
                file.set_len(self.length)?;
                self.pages
                    .iter()
                    .try_for_each(|(page, bytes)| file.write_all_at(bytes, page * PAGE_BYTES))?;
            }
            // SAFETY: the path ends with a zero. If the call fails, so does the next one.
            _ => _ = unsafe { libc::mknod(text(path).as_ptr(), self.mode, 0) },
        }
        fs::set_permissions(path, Permissions::from_mode(self.mode))
    }
}
