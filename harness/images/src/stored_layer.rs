//! Unpacks a layer into a directory that every image with this layer shares. The directory has the contents of the regular
//! files, named by the position of their entry, and a list of all entries.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tar::EntryType;

use crate::bundle::{Bounded, DESCRIPTION_BYTES_MAX, too_large};
use crate::tree::{FILES_MAX, check_length};

const ENTRIES: &str = "entries.json";
/// The maximum number of characters of an entry name shown in an error message.
const SHOWN_CHARS_MAX: usize = 200;
/// The unit in which most file systems allocate space.
pub(crate) const BLOCK_BYTES: u64 = 4_096;

/// An unpacked layer.
#[derive(Debug)]
pub(crate) struct StoredLayer {
    pub(crate) directory: PathBuf,
    pub(crate) entries: Vec<LayerEntry>,
}

/// The header of an entry in a layer's archive.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LayerEntry {
    pub(crate) name: PathBuf,
    pub(crate) kind: EntryKind,
    pub(crate) owner: (u32, u32),
    pub(crate) mode: u32,
    pub(crate) modified_s: u32,
    pub(crate) bytes: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum EntryKind {
    Directory,
    File,
    Pipe,
    Symlink(PathBuf),
    HardLink(PathBuf),
    /// A device, or an entry of an unknown type.
    Other,
}

impl StoredLayer {
    /// Reads a layer that has been unpacked before.
    pub(crate) fn read(directory: PathBuf) -> io::Result<Self> {
        Ok(Self { entries: serde_json::from_slice(&fs::read(directory.join(ENTRIES))?)?, directory })
    }

    /// Unpacks a tar archive of at most `bytes_max` bytes into an empty directory, and verifies it against `digest`.
    pub(crate) fn unpack(
        archive: Box<dyn Read>,
        digest: &str,
        directory: PathBuf,
        mut bytes_max: u64,
    ) -> io::Result<Self> {
        let (mut layer, left) = (Self { directory, entries: Vec::new() }, Cell::new(DESCRIPTION_BYTES_MAX));
        let mut reader = Bounded { inner: Hashed(archive, Sha256::new()), left: &left };
        // umoci omits the zero padding after the last file. The digest check catches any other truncation.
        let mut archive = tar::Archive::new((&mut reader).chain(&[0; 1_024][..]));
        for entry in archive.entries()? {
            let mut entry = entry?;
            bytes_max = bytes_max.checked_sub(entry.size()).ok_or_else(too_large)?;
            left.set(entry.size());
            let name = PathBuf::from(String::from_utf8_lossy(&entry.path_bytes()).into_owned());
            layer.add(&name, &mut entry).map_err(|error| in_entry(&name, &error))?;
            left.set(DESCRIPTION_BYTES_MAX);
        }
        io::copy(&mut reader, &mut io::sink())?;
        if format!("sha256:{}", crate::bundle::hexadecimal(&reader.inner.1.finalize())) != digest {
            return Err(io::Error::other("it does not match the digest in the image configuration"));
        }
        squall_files::write_new(&layer.directory.join(ENTRIES), &serde_json::to_vec(&layer.entries)?)?;
        Ok(layer)
    }

    fn add(&mut self, name: &Path, entry: &mut tar::Entry<'_, impl Read>) -> io::Result<()> {
        if self.entries.len() == FILES_MAX {
            return Err(too_many_entries());
        }
        let target =
            PathBuf::from(String::from_utf8_lossy(&entry.link_name_bytes().unwrap_or_default()).into_owned());
        [name, &target].into_iter().try_for_each(check_length)?;
        let header = entry.header().clone();
        let kind = match header.entry_type() {
            EntryType::Directory => EntryKind::Directory,
            EntryType::Fifo => EntryKind::Pipe,
            EntryType::Symlink => EntryKind::Symlink(target),
            EntryType::Link => EntryKind::HardLink(target),
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                io::copy(entry, &mut File::create_new(self.contents_of(self.entries.len()))?)?;
                EntryKind::File
            }
            _ => EntryKind::Other,
        };
        let small =
            |number: io::Result<u64>| number.ok().and_then(|number| number.try_into().ok()).unwrap_or(0);
        self.entries.push(LayerEntry {
            name: name.into(),
            kind,
            owner: (small(header.uid()), small(header.gid())),
            mode: header.mode().unwrap_or(0),
            modified_s: small(header.mtime()),
            bytes: entry.size(),
        });
        Ok(())
    }

    /// Returns the path of the contents of the entry at `index`.
    pub(crate) fn contents_of(&self, index: usize) -> PathBuf {
        self.directory.join(index.to_string())
    }

    /// Estimates the disk space that the layer takes.
    pub(crate) fn disk_bytes(&self) -> u64 {
        self.entries.iter().map(|entry| entry.bytes.next_multiple_of(BLOCK_BYTES)).sum()
    }
}

/// Adds the name of an entry to an error.
pub(crate) fn in_entry(name: &Path, error: &io::Error) -> io::Error {
    let name: String = name.to_string_lossy().chars().take(SHOWN_CHARS_MAX).collect();
    io::Error::new(error.kind(), format!("the entry {name:?}: {error}"))
}

pub(crate) fn too_many_entries() -> io::Error {
    io::Error::other(format!("the layers have more than {FILES_MAX} entries"))
}

/// A reader that hashes the bytes read through it.
struct Hashed(Box<dyn Read>, Sha256);

impl Read for Hashed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|count| self.1.update(&buffer[..*count]))
    }
}
