//! The names on a disk: directories, and which inode each name stands for.
//!
//! All changes of names are in one journal, like that of a usual file system: a sync of any directory writes it whole, and a
//! loss of power cuts it off somewhere.

use std::collections::BTreeMap;
use std::io;

use super::Inode;

const ROOT: Inode = 0;

/// The directories that exist on a new disk.
const FIRST_DIRECTORIES: [&str; 5] = ["/tmp", "/var", "/var/lib", "/var/log", "/data"];

/// The size and the kind of what a path names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Metadata {
    pub(crate) length: u64,
    pub(crate) is_directory: bool,
}

/// The names in each directory.
type Tree = BTreeMap<Inode, BTreeMap<String, Inode>>;

/// A change of names, which happens as a whole.
#[derive(Clone, Debug)]
enum NameChange {
    Link { directory: Inode, name: String, inode: Inode },
    CreateDirectory { parent: Inode, name: String, inode: Inode },
    Remove { directory: Inode, name: String },
    Rename { from: (Inode, String), to: (Inode, String) },
}

/// The directories of a disk.
#[derive(Debug)]
pub(crate) struct Names {
    current: Tree,
    durable: Tree,
    /// The changes that are not durable, each with its number.
    journal: Vec<(u64, NameChange)>,
}

impl Default for Names {
    fn default() -> Self {
        let mut tree = Tree::from([(ROOT, BTreeMap::new())]);
        // Inodes of software count up from 1.
        for (path, inode) in FIRST_DIRECTORIES.into_iter().zip((0..=Inode::MAX).rev()) {
            let (parent, name) = path.rsplit_once('/').expect("the paths are absolute");
            let parent = if parent.is_empty() { ROOT } else { tree[&ROOT][&parent[1..]] };
            apply(&mut tree, &NameChange::CreateDirectory { parent, name: name.into(), inode });
        }
        Self { current: tree.clone(), durable: tree, journal: Vec::new() }
    }
}

fn apply(tree: &mut Tree, change: &NameChange) {
    let mut insert = |directory: &Inode, name: &String, inode: Inode| {
        // The directory may be gone in the state after a loss of power.
        if let Some(names) = tree.get_mut(directory) {
            names.insert(name.clone(), inode);
        }
    };
    match change {
        NameChange::Link { directory, name, inode } => insert(directory, name, *inode),
        NameChange::CreateDirectory { parent, name, inode } => {
            insert(parent, name, *inode);
            tree.insert(*inode, BTreeMap::new());
        }
        NameChange::Remove { directory, name } => {
            if let Some(inode) = tree.get_mut(directory).and_then(|names| names.remove(name)) {
                tree.remove(&inode);
            }
        }
        NameChange::Rename { from: (directory, name), to: (target, new_name) } => {
            let inode = tree.get_mut(directory).and_then(|names| names.remove(name));
            if let (Some(inode), Some(names)) = (inode, tree.get_mut(target)) {
                names.insert(new_name.clone(), inode);
            }
        }
    }
}

/// Splits a path into names. Relative paths begin at the root.
fn parts(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|part| !part.is_empty() && *part != ".")
}

impl Names {
    fn change(&mut self, number: u64, change: NameChange) {
        apply(&mut self.current, &change);
        self.journal.push((number, change));
    }

    /// Returns what a path names.
    pub(super) fn find(&self, path: &str) -> io::Result<Inode> {
        let mut inode = ROOT;
        for name in parts(path) {
            let names = self.current.get(&inode).ok_or(io::ErrorKind::NotADirectory)?;
            inode = *names.get(name).ok_or_else(|| {
                io::Error::new(
                    io::ErrorKind::NotFound,
                    format!("{path} does not exist on the simulated disk"),
                )
            })?;
        }
        Ok(inode)
    }

    pub(super) fn is_directory(&self, inode: Inode) -> bool {
        self.current.contains_key(&inode)
    }

    /// Returns the directory in which a path lies, and the last name of the path.
    fn place(&self, path: &str) -> io::Result<(Inode, String)> {
        let name = parts(path).last().ok_or(io::ErrorKind::InvalidInput)?;
        let parent = path.trim_end_matches('/').rsplit_once('/').map_or("", |(parent, _)| parent);
        let directory = self.find(parent)?;
        if self.is_directory(directory) {
            Ok((directory, name.into()))
        } else {
            Err(io::ErrorKind::NotADirectory.into())
        }
    }

    /// Gives a new file its name.
    pub(super) fn link(&mut self, path: &str, inode: Inode, number: u64) -> io::Result<()> {
        let (directory, name) = self.place(path)?;
        self.change(number, NameChange::Link { directory, name, inode });
        Ok(())
    }

    pub(crate) fn make_directory(&mut self, path: &str, inode: Inode, number: u64) -> io::Result<()> {
        let (parent, name) = self.place(path)?;
        if self.current[&parent].contains_key(&name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        self.change(number, NameChange::CreateDirectory { parent, name, inode });
        Ok(())
    }

    /// Removes a file, or an empty directory.
    pub(crate) fn remove(&mut self, path: &str, is_directory: bool, number: u64) -> io::Result<()> {
        let inode = self.find(path)?;
        match self.current.get(&inode) {
            Some(_) if !is_directory => return Err(io::ErrorKind::IsADirectory.into()),
            Some(names) if !names.is_empty() => return Err(io::ErrorKind::DirectoryNotEmpty.into()),
            None if is_directory => return Err(io::ErrorKind::NotADirectory.into()),
            _ => {}
        }
        let (directory, name) = self.place(path)?;
        self.change(number, NameChange::Remove { directory, name });
        Ok(())
    }

    /// Renames a file or a directory, and replaces a file that has the new name.
    pub(crate) fn rename(&mut self, from: &str, to: &str, number: u64) -> io::Result<()> {
        self.find(from)?;
        if self.find(to).is_ok_and(|inode| self.current.get(&inode).is_some_and(|names| !names.is_empty())) {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        let change = NameChange::Rename { from: self.place(from)?, to: self.place(to)? };
        self.change(number, change);
        Ok(())
    }

    pub(super) fn list(&self, path: &str) -> io::Result<Vec<(String, Inode)>> {
        let names = self.current.get(&self.find(path)?).ok_or(io::ErrorKind::NotADirectory)?;
        Ok(names.iter().map(|(name, inode)| (name.clone(), *inode)).collect())
    }

    /// Makes the changes up to this number durable.
    pub(super) fn keep(&mut self, covers: u64) {
        let kept = self.journal.partition_point(|(number, _)| *number <= covers);
        for (_, change) in self.journal.drain(..kept) {
            apply(&mut self.durable, &change);
        }
    }

    /// Loses some of the last changes.
    pub(super) fn lose_power(&mut self, pick: &mut impl FnMut(u64) -> u64) {
        let kept = usize::try_from(pick(self.journal.len() as u64 + 1)).expect("an index");
        self.journal.truncate(kept);
        self.keep(u64::MAX);
        self.current.clone_from(&self.durable);
    }

    /// Returns everything that has a name now, or would have one after a loss of power.
    pub(super) fn inodes(&self) -> impl Iterator<Item = Inode> + '_ {
        let names = self.current.values().chain(self.durable.values()).flat_map(BTreeMap::values);
        // A file in the journal may survive without having a name now.
        let journal = self.journal.iter().filter_map(|(_, change)| match change {
            NameChange::Link { inode, .. } => Some(*inode),
            _ => None,
        });
        names.copied().chain(journal)
    }
}
