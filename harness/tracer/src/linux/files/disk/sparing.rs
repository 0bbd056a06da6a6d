//! Exempts selected unsynced changes from a power loss. If a failing plan then passes, losing those changes caused the
//! failure.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::{DirEntryExt, MetadataExt};
use std::path::{Path, PathBuf};

use crate::Spared;
use crate::linux::files::image::{Image, Name};
use crate::linux::files::places;

use super::Disk;

impl Disk {
    /// Adds the exempt changes to the state that survived a power loss, without affecting other changes.
    pub(super) fn keep_spared(&mut self) -> io::Result<()> {
        let Some(spared) = self.spared.clone() else { return Ok(()) };
        let paths = self.files.all()?;
        for (&file, path) in &paths {
            let is_spared = match &spared {
                Spared::Directory(own) | Spared::File(own) => {
                    *own == places::name_of(&self.files.shown(path))
                }
                Spared::Everything => true,
            };
            if !is_spared {
                continue;
            }
            let metadata = fs::symlink_metadata(path)?;
            self.keep_path(path)?;
            remove_former_names(&mut self.files.image, file, &paths);
            if metadata.is_dir() {
                keep_entries(&mut self.files.image, file, path)?;
            } else {
                self.files.image.inode(file).pages.clear();
                self.files.image.adopt(path, &metadata)?;
            }
        }
        Ok(())
    }

    /// Makes every directory entry along `path` durable.
    fn keep_path(&mut self, path: &Path) -> io::Result<()> {
        let (mut directory, mut walked) = (self.root, self.files.path.clone());
        for name in path.strip_prefix(&self.files.path).expect("the path is on the simulated disk") {
            walked.push(name);
            let file = fs::symlink_metadata(&walked)?.ino();
            self.files.image.rename(vec![Name { directory, name: name.into(), file: Some(file) }]);
            directory = file;
        }
        Ok(())
    }
}

/// Removes the durable names that a file has lost. A rename is atomic, so its old name must not survive with the new one.
fn remove_former_names(image: &mut Image, file: u64, paths: &BTreeMap<u64, PathBuf>) {
    let mut former = Vec::new();
    for (&directory, path) in paths {
        let entries = image.find(directory).into_iter().flat_map(|inode| &inode.entries);
        for (name, _) in entries.filter(|(_, own)| **own == file) {
            if !fs::symlink_metadata(path.join(name)).is_ok_and(|current| current.ino() == file) {
                former.push(Name { directory, name: name.clone(), file: None });
            }
        }
    }
    image.rename(former);
}

/// Makes a directory's current entries durable.
fn keep_entries(image: &mut Image, directory: u64, path: &Path) -> io::Result<()> {
    let old = image.inode(directory).entries.keys();
    let mut names: Vec<Name> = old.map(|name| Name { directory, name: name.clone(), file: None }).collect();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        names.push(Name { directory, name: entry.file_name(), file: Some(entry.ino()) });
    }
    image.rename(names);
    Ok(())
}
