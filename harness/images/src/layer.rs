//! Applies image layers to an in-memory file tree.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Component, Path, PathBuf};

use crate::bundle::{BYTES_MAX, too_large};
use crate::stored_layer::{EntryKind, LayerEntry, StoredLayer, in_entry, too_many_entries};
use crate::tree::{Entry, FILES_MAX, Kind, Tree};

/// The file name prefix of a whiteout, which deletes one file from lower layers.
const WHITEOUT: &str = ".wh.";
/// The file name of an opaque whiteout, which clears a whole directory.
const OPAQUE: &str = ".wh..wh..opq";

/// An image whose layers are being applied.
pub(crate) struct Layers {
    tree: Tree,
    /// The stored contents of the regular files, by the number that the tree gives them.
    contents: Vec<PathBuf>,
    /// The number of entries processed so far.
    entries: usize,
    /// The remaining size budget for file contents.
    pub(crate) bytes_left: u64,
    /// The paths added by the current layer, and their ancestors. The layer's own whiteouts do not apply to them.
    added: BTreeSet<PathBuf>,
}

impl Layers {
    pub(crate) fn new() -> Self {
        Self {
            tree: Tree::new(),
            contents: Vec::new(),
            entries: 0,
            bytes_left: BYTES_MAX,
            added: BTreeSet::new(),
        }
    }

    pub(crate) fn apply(&mut self, layer: &StoredLayer) -> io::Result<()> {
        self.added = ["/".into()].into();
        self.entries += layer.entries.len();
        if self.entries > FILES_MAX {
            return Err(too_many_entries());
        }
        for (index, entry) in layer.entries.iter().enumerate() {
            self.bytes_left = self.bytes_left.checked_sub(entry.bytes).ok_or_else(too_large)?;
            self.add(entry, layer.contents_of(index)).map_err(|error| in_entry(&entry.name, &error))?;
        }
        Ok(())
    }

    fn add(&mut self, entry: &LayerEntry, contents: PathBuf) -> io::Result<()> {
        let path = self.place(&entry.name)?;
        if let Some(removed) = removed_by(&path)? {
            // An opaque whiteout keeps the directory itself.
            self.tree.remove(&removed, |other| !self.added.contains(other) && !path.starts_with(other));
            return Ok(());
        }
        let described =
            |kind| Entry { kind, owner: entry.owner, mode: entry.mode, modified_s: entry.modified_s };
        let new = match &entry.kind {
            EntryKind::Directory => described(Kind::Directory),
            EntryKind::Pipe => described(Kind::Pipe),
            EntryKind::Symlink(target) => described(Kind::Link(target.clone())),
            EntryKind::HardLink(target) => {
                let other = self.tree.get(&self.place(target)?).filter(|other| other.kind != Kind::Directory);
                other
                    .cloned()
                    .ok_or_else(|| io::Error::other("it is a hard link whose target is not in the image"))?
            }
            EntryKind::File => described(self.file(contents)),
            // The sandbox provides its own devices.
            EntryKind::Other => return Ok(()),
        };
        self.tree.insert(&path, new)?;
        let unknown: Vec<_> = path.ancestors().take_while(|above| !self.added.contains(*above)).collect();
        self.added.extend(unknown.into_iter().map(Path::to_owned));
        Ok(())
    }

    /// Resolves the name of a layer entry to its path in the tree.
    fn place(&self, name: &Path) -> io::Result<PathBuf> {
        if name.components().any(|part| part == Component::ParentDir) {
            return Err(io::Error::other("a path with `..` could escape the image"));
        }
        match name.parent().zip(name.file_name()) {
            Some((parent, name)) => Ok(self.tree.resolve(parent)?.join(name)),
            None => Ok("/".into()),
        }
    }

    fn file(&mut self, contents: PathBuf) -> Kind {
        self.contents.push(contents);
        Kind::File(self.contents.len() - 1)
    }

    /// Adds the mount points that every sandbox needs, replacing any image contents there. Then writes the tree to the new
    /// directory `root`, and returns it. `scratch` is a directory on the same file system.
    pub(crate) fn finish(mut self, root: &Path, scratch: &Path) -> io::Result<Tree> {
        for directory in ["/dev", "/proc", "/sys", "/squall"].map(Path::new) {
            self.tree.remove(directory, |_| true);
            self.tree.insert(directory, Entry::implied(Kind::Directory))?;
        }
        for name in ["hosts", "hostname", "resolv.conf"] {
            File::create_new(scratch.join(name))?;
            let empty = Entry::implied(self.file(scratch.join(name)));
            self.tree.insert(&Path::new("/etc").join(name), empty)?;
        }
        self.tree.write(root, &self.contents)?;
        Ok(self.tree)
    }
}

/// If `path` is a whiteout entry, returns the path that it deletes.
fn removed_by(path: &Path) -> io::Result<Option<PathBuf>> {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    match name.strip_prefix(WHITEOUT) {
        _ if name == OPAQUE => Ok(path.parent().map(Path::to_owned)),
        Some("" | "." | "..") => Err(io::Error::other("it is a whiteout without a name")),
        removed => Ok(removed.map(|name| path.with_file_name(name))),
    }
}
