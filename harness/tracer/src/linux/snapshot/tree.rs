//! Saves and restores all files in a tmpfs, whether or not they were fsynced.
//!
//! Programs can observe inode numbers and directory order, and both depend on creation order. Files are therefore
//! created in inode order in the root directory, which is hidden from programs, and then moved to their paths, oldest
//! entry first.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};

use super::kernel::{about, checked};
use super::refuse;
use super::sockets::Binding;
use super::sources::Files;
use super::store::{Content, Store};
use crate::linux::files::Attributes;
use crate::linux::machine::steps::text;

pub(super) struct Tree {
    pub(super) device: u64,
    /// Every path under the root and its inode. Parents precede children, and siblings are ordered oldest first.
    names: Vec<(PathBuf, u64)>,
    inodes: BTreeMap<u64, Inode>,
    /// The highest inode number allocated so far. That file may have been deleted.
    last: u64,
}

struct Inode {
    path: PathBuf,
    metadata: Metadata,
    attributes: Attributes,
    content: Content,
    /// The target of a symbolic link.
    target: Option<PathBuf>,
}

impl Tree {
    /// Saves all files under `root`. `newest` returns the highest inode number that programs have created on a device.
    pub(super) fn save(root: &Path, newest: impl Fn(u64) -> u64, store: &mut Store) -> io::Result<Self> {
        let device = fs::metadata(root)?.dev();
        let mut tree = Self { device, names: Vec::new(), inodes: BTreeMap::new(), last: newest(device) };
        for (path, metadata) in list(root)? {
            let (whole, number) = (root.join(&path), metadata.ino());
            tree.names.push((path.clone(), number));
            tree.last = tree.last.max(number);
            if tree.inodes.contains_key(&number) {
                continue;
            }
            let content = match metadata.is_file() && metadata.len() > 0 {
                true => store.keep_file(&File::open(&whole)?, metadata.len())?,
                false => Content::default(),
            };
            let target = metadata.is_symlink().then(|| fs::read_link(&whole)).transpose()?;
            tree.inodes.insert(
                number,
                Inode { path, metadata, attributes: Attributes::read(&whole), content, target },
            );
        }
        Ok(tree)
    }

    pub(super) fn has_socket(&self) -> bool {
        self.inodes.values().any(|inode| inode.metadata.mode() & libc::S_IFMT == libc::S_IFSOCK)
    }

    pub(super) fn regular_files(&self) -> impl Iterator<Item = &Path> {
        self.inodes.values().filter(|inode| inode.metadata.is_file()).map(|inode| &*inode.path)
    }

    /// Recreates the files in a file system that contains only the initial layout. `machine` is the sandbox's root
    /// directory.
    pub(super) fn restore(
        &self,
        (root, machine): (&Path, &Path),
        bindings: &[Binding<'_>],
        files: &mut Files<'_>,
        store: &Store,
    ) -> io::Result<()> {
        let last_old = self.adapt_layout(root, files, store)?;
        let born = |number: u64| root.join(number.to_string());
        for number in last_old + 1..=self.last {
            let Some(inode) = self.inodes.get(&number) else {
                let removed =
                    File::options().read(true).write(true).custom_flags(libc::O_TMPFILE).open(root)?;
                files.offer((self.device, number), removed);
                continue;
            };
            if let Some(binding) = bindings.iter().find(|binding| binding.is_at(number, &inode.path)) {
                // A socket remembers the path it was bound to, so temporarily move its parent directories into place.
                let above =
                    |(path, other): &&(PathBuf, u64)| *other > last_old && inode.path.starts_with(path);
                let mut way: Vec<_> = self.names.iter().filter(above).collect();
                for (path, directory) in &way[..way.len() - 1] {
                    fs::rename(born(*directory), root.join(path))?;
                }
                binding.bind(machine)?;
                while let Some((path, file)) = way.pop() {
                    fs::rename(root.join(path), born(*file))?;
                }
            } else {
                inode.create(&born(number), files, store).map_err(about(inode.path.display()))?;
            }
            if fs::symlink_metadata(born(number))?.ino() != number {
                return Err(io::Error::other("the kernel assigns inode numbers in an unexpected order"));
            }
        }
        for (path, number) in &self.names {
            let first = &self.inodes[number].path;
            if first != path {
                fs::hard_link(root.join(first), root.join(path))?;
            } else if *number > last_old {
                fs::rename(born(*number), root.join(path))?;
            }
        }
        self.inodes.values().try_for_each(|inode| inode.describe(&root.join(&inode.path)))
    }

    /// Reapplies changes to the files that every boot starts with. Returns the highest inode number among them.
    fn adapt_layout(&self, root: &Path, files: &mut Files<'_>, store: &Store) -> io::Result<u64> {
        let layout = list(root)?;
        for (path, fresh) in layout.iter().rev() {
            let whole = root.join(path);
            match self.inodes.get(&fresh.ino()) {
                None if fresh.is_dir() => fs::remove_dir(whole)?,
                None => fs::remove_file(whole)?,
                Some(inode) if inode.path != *path => {
                    return refuse("moved one of the sandbox's initial files");
                }
                Some(inode) if fresh.is_file() => inode.create(&whole, files, store)?,
                Some(_) => {}
            }
        }
        Ok(layout.iter().map(|(_, fresh)| fresh.ino()).max().unwrap_or(0))
    }
}

impl Inode {
    fn create(&self, path: &Path, files: &mut Files<'_>, store: &Store) -> io::Result<()> {
        if let Some(target) = &self.target {
            symlink(target, path)
        } else if self.metadata.is_dir() {
            fs::create_dir(path)
        } else if self.metadata.is_file() {
            let file = File::create(path)?;
            file.set_len(self.metadata.len())?;
            store.fill_file(&self.content, &file)?;
            file.set_modified(self.metadata.modified()?)?;
            files.offer(super::sources::id_of(&self.metadata), file);
            Ok(())
        } else {
            // SAFETY: the path is NUL-terminated.
            checked("mknod", unsafe { libc::mknod(text(path).as_ptr(), self.metadata.mode(), 0) }).map(drop)
        }
    }

    fn describe(&self, path: &Path) -> io::Result<()> {
        if self.target.is_some() {
            return Ok(());
        }
        self.attributes.write(path)?;
        fs::set_permissions(path, self.metadata.permissions())
    }
}

/// Lists all paths under `root`. Parents precede children, and siblings are ordered oldest first.
fn list(root: &Path) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let device = fs::metadata(root)?.dev();
    let (mut names, mut directories) = (Vec::new(), vec![PathBuf::new()]);
    let mut is_newest_first = None;
    while let Some(directory) = directories.pop() {
        let mut entries = Vec::new();
        for entry in fs::read_dir(root.join(&directory))? {
            let entry = entry?;
            entries.push((directory.join(entry.file_name()), entry.metadata()?));
        }
        entries.retain(|(_, file)| file.dev() == device);
        // Directory order varies between kernels. Detect it from the root, whose entries never change.
        if *is_newest_first.get_or_insert_with(|| !entries.is_sorted_by_key(|(_, file)| file.ino())) {
            entries.reverse();
        }
        directories.extend(entries.iter().filter(|(_, file)| file.is_dir()).map(|(path, _)| path.clone()));
        names.extend(entries);
    }
    Ok(names)
}
