//! Exempts selected unsynced changes from a power loss. If a failing plan then passes, losing those changes caused the
//! failure.

use std::fs;
use std::io;
use std::os::unix::fs::{DirEntryExt, MetadataExt};
use std::path::Path;

use squall_model::machine::path_matches;

use crate::Spared;
use crate::linux::files::image::{Image, Name};
use crate::linux::files::places;

use super::Disk;

impl Disk {
    /// Adds the exempt changes to the state that survived a power loss, without affecting other changes.
    pub(super) fn keep_spared(&mut self) -> io::Result<()> {
        if self.spared.is_none() && self.assumed_synced.is_empty() {
            return Ok(());
        }
        for (file, path) in self.files.all()? {
            let name = places::name_of(&self.files.shown(&path));
            let is_spared = match &self.spared {
                Some(Spared::Directory(own) | Spared::File(own)) => *own == name,
                Some(Spared::Everything) => true,
                None => false,
            };
            if !is_spared && !self.assumed_synced.iter().any(|pattern| path_matches(pattern, &name)) {
                continue;
            }
            let metadata = fs::symlink_metadata(&path)?;
            self.keep_path(&path)?;
            if metadata.is_dir() {
                keep_entries(&mut self.files.image, file, &path)?;
            } else {
                self.files.image.inode(file).pages.clear();
                self.files.image.adopt(&path, &metadata)?;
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
