//! Applies image layers to an in-memory file tree. File contents are stored as numbered files in a directory.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

use sha2::{Digest, Sha256};
use tar::EntryType;

use crate::bundle::{BYTES_MAX, Bounded, DESCRIPTION_BYTES_MAX, too_large};
use crate::tree::{Entry, FILES_MAX, Kind, Tree};

/// The file name prefix of a whiteout, which deletes one file from lower layers.
const WHITEOUT: &str = ".wh.";
/// The file name of an opaque whiteout, which clears a whole directory.
const OPAQUE: &str = ".wh..wh..opq";
/// The maximum number of characters of an entry name shown in an error message.
const SHOWN_CHARS_MAX: usize = 200;

/// An image whose layers are being applied.
pub(crate) struct Layers<'a> {
    tree: Tree,
    contents: &'a Path,
    /// The number of tar entries processed so far.
    entries: usize,
    /// The remaining size budget for file contents.
    bytes_left: u64,
    /// The paths added by the current layer, and their ancestors. The layer's own whiteouts do not apply to them.
    added: BTreeSet<PathBuf>,
}

impl<'a> Layers<'a> {
    pub(crate) fn new(contents: &'a Path) -> Self {
        Self { tree: Tree::new(), contents, entries: 0, bytes_left: BYTES_MAX, added: BTreeSet::new() }
    }

    /// Applies a layer's tar archive and verifies it against `digest`.
    pub(crate) fn apply(&mut self, layer: Box<dyn Read>, digest: &str) -> io::Result<()> {
        self.added = ["/".into()].into();
        let left = Cell::new(DESCRIPTION_BYTES_MAX);
        let mut reader = Bounded { inner: Hashed(layer, Sha256::new()), left: &left };
        // umoci omits the zero padding after the last file. The digest check catches any other truncation.
        let mut archive = tar::Archive::new((&mut reader).chain(&[0; 1_024][..]));
        for entry in archive.entries()? {
            let mut entry = entry?;
            self.bytes_left = self.bytes_left.checked_sub(entry.size()).ok_or_else(too_large)?;
            left.set(entry.size());
            let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            self.add(Path::new(&name), &mut entry).map_err(|error| {
                let name: String = name.chars().take(SHOWN_CHARS_MAX).collect();
                io::Error::new(error.kind(), format!("the entry {name:?}: {error}"))
            })?;
            left.set(DESCRIPTION_BYTES_MAX);
        }
        io::copy(&mut reader, &mut io::sink())?;
        if format!("sha256:{:x}", reader.inner.1.finalize()) != digest {
            return Err(io::Error::other("it does not match the digest in the image configuration"));
        }
        Ok(())
    }

    fn add(&mut self, name: &Path, entry: &mut tar::Entry<'_, impl Read>) -> io::Result<()> {
        self.entries += 1;
        if self.entries > FILES_MAX {
            return Err(io::Error::other(format!("the layers have more than {FILES_MAX} entries")));
        }
        let path = self.place(name)?;
        if let Some(removed) = removed_by(&path)? {
            // An opaque whiteout keeps the directory itself.
            self.tree.remove(&removed, |other| !self.added.contains(other) && !path.starts_with(other));
            return Ok(());
        }
        let target =
            PathBuf::from(String::from_utf8_lossy(&entry.link_name_bytes().unwrap_or_default()).into_owned());
        let header = entry.header().clone();
        let small =
            |number: io::Result<u64>| number.ok().and_then(|number| number.try_into().ok()).unwrap_or(0);
        let (owner, mode) = ((small(header.uid()), small(header.gid())), header.mode().unwrap_or(0));
        let described = |kind| Entry { kind, owner, mode, modified_s: small(header.mtime()) };
        let new = match header.entry_type() {
            EntryType::Directory => described(Kind::Directory),
            EntryType::Fifo => described(Kind::Pipe),
            EntryType::Symlink => described(Kind::Link(target)),
            EntryType::Link => {
                let other =
                    self.tree.get(&self.place(&target)?).filter(|other| other.kind != Kind::Directory);
                other
                    .cloned()
                    .ok_or_else(|| io::Error::other("it is a hard link whose target is not in the image"))?
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                described(self.store(entry)?)
            }
            // The sandbox provides its own devices.
            _ => return Ok(()),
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

    fn store(&self, content: &mut impl Read) -> io::Result<Kind> {
        io::copy(content, &mut File::create_new(self.contents.join(self.entries.to_string()))?)?;
        Ok(Kind::File(self.entries))
    }

    /// Adds the mount points that every sandbox needs, replacing any image contents there, and returns the tree.
    pub(crate) fn finish(mut self) -> io::Result<Tree> {
        for directory in ["/dev", "/proc", "/sys", "/squall"].map(Path::new) {
            self.tree.remove(directory, |_| true);
            self.tree.insert(directory, Entry::implied(Kind::Directory))?;
        }
        for file in ["/etc/hosts", "/etc/hostname", "/etc/resolv.conf"].map(Path::new) {
            self.entries += 1;
            self.tree.insert(file, Entry::implied(self.store(&mut io::empty())?))?;
        }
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

/// A reader that hashes the bytes read through it.
struct Hashed(Box<dyn Read>, Sha256);

impl Read for Hashed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|count| self.1.update(&buffer[..*count]))
    }
}
