//! Path lookup and directory operations, which return the same errors as Linux.

use std::io::{self, ErrorKind};

use super::tree::{File, NameChange};
use super::{Disk, Inode, Metadata};

impl Disk {
    /// Resolves a path to its inode.
    pub fn find(&mut self, path: &str) -> io::Result<Inode> {
        self.tree.find(path)
    }

    /// Returns the absolute form of an existing path, with `.` and `..` resolved.
    pub fn canonicalize(&mut self, path: &str) -> io::Result<String> {
        Ok(format!("/{}", self.tree.walk(path)?.1.join("/")))
    }

    /// Returns the name, inode and metadata of each directory entry, sorted by name.
    pub fn list(&mut self, directory: Inode) -> io::Result<Vec<(String, Inode, Metadata)>> {
        let entries = self.tree.list(directory)?.into_iter();
        Ok(entries.map(|(name, inode)| (name, inode, self.metadata(inode))).collect())
    }

    /// Returns the number of hard links to a file.
    pub fn links(&self, inode: Inode) -> usize {
        self.tree.links(inode)
    }

    fn change_names(&mut self, change: NameChange, path: &str, act: &'static str) {
        self.tree.change(&change);
        let places = change.removed.iter().chain(change.added.iter().map(|(place, _)| place));
        let directories: Vec<Inode> = places.map(|(directory, _)| *directory).collect();
        let named = change.added.as_ref().map(|(_, inode)| *inode);
        self.journal.note_names(&mut self.tree, change, &directories, named.as_slice());
        self.log.note_names(act, path, named);
        for directory in directories {
            self.note_modification(directory);
        }
        if let Some(inode) = named {
            self.change_attributes(inode);
        }
    }

    /// Adds a directory entry at `path` for the inode that `create` returns.
    fn add_name(&mut self, path: &str, create: impl FnOnce(&mut Self) -> Inode) -> io::Result<Inode> {
        if self.tree.find(path).is_ok() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        let place = self.tree.place(path)?;
        self.check_free_space(0)?;
        let inode = create(self);
        self.change_names(NameChange { removed: None, added: Some((place, inode)) }, path, "the creation of");
        Ok(inode)
    }

    /// Creates an empty file.
    pub fn create_file(&mut self, path: &str) -> io::Result<Inode> {
        self.add_name(path, |disk| disk.tree.add_file(File::default())).map(|inode| self.note_creation(inode))
    }

    /// Creates a directory.
    pub fn make_directory(&mut self, path: &str) -> io::Result<Inode> {
        self.add_name(path, |disk| disk.tree.add_directory()).map(|inode| self.note_creation(inode))
    }

    /// Creates a hard link to a file.
    pub fn link(&mut self, from: &str, to: &str) -> io::Result<()> {
        let inode = self.tree.find(from)?;
        if self.metadata(inode).is_directory {
            return Err(ErrorKind::PermissionDenied.into());
        }
        self.add_name(to, |_| inode).map(drop)
    }

    /// Checks that an inode can be removed with `rmdir` if `is_directory` is true, or with `unlink` otherwise.
    fn check_removal(&mut self, inode: Inode, is_directory: bool) -> io::Result<()> {
        match (self.metadata(inode).is_directory, is_directory) {
            (true, false) => Err(ErrorKind::IsADirectory.into()),
            (false, true) => Err(ErrorKind::NotADirectory.into()),
            (true, true) if !self.tree.list(inode)?.is_empty() => Err(ErrorKind::DirectoryNotEmpty.into()),
            _ => Ok(()),
        }
    }

    /// Removes a file, or an empty directory.
    pub fn remove(&mut self, path: &str, is_directory: bool) -> io::Result<()> {
        let inode = self.tree.find(path)?;
        self.check_removal(inode, is_directory)?;
        let removed = Some(self.tree.place(path)?);
        self.change_names(NameChange { removed, added: None }, path, "the removal of");
        self.has_garbage = true;
        Ok(())
    }

    /// Renames a file or directory, replacing the destination if it exists.
    pub fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let (inode, source, target) = (self.tree.find(from)?, self.tree.place(from)?, self.tree.place(to)?);
        let is_directory = self.metadata(inode).is_directory;
        let parent = std::path::Path::new(to).parent().and_then(|parent| parent.to_str()).unwrap_or("/");
        if is_directory && self.tree.walk(parent)?.0.contains(&inode) {
            return Err(ErrorKind::InvalidInput.into());
        }
        match self.tree.child(target.0, &target.1) {
            Some(replaced) if replaced == inode => return Ok(()),
            Some(replaced) => {
                self.check_removal(replaced, is_directory)?;
                self.journal.note_replacement(&mut self.tree, inode)?;
                self.has_garbage = true;
            }
            None => {}
        }
        let change = NameChange { removed: Some(source), added: Some((target, inode)) };
        self.change_names(change, to, "the rename to");
        Ok(())
    }
}
