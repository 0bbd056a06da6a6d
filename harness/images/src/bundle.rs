//! Reads files from a bundle: a directory or tar archive that contains container images.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Component, Path, PathBuf};

use sha2::{Digest, Sha256};

use crate::frames::Frames;
use crate::interrupt;

/// The maximum size of a decompressed archive, and of all files in an image combined.
pub(crate) const BYTES_MAX: u64 = 32 << 30;
/// The maximum size of a manifest, an image configuration, or the headers of a tar entry.
pub(crate) const DESCRIPTION_BYTES_MAX: u64 = 4 << 20;
/// The maximum number of entries in an image archive.
const ENTRIES_MAX: usize = 100_000;
/// The maximum length of an entry name.
const NAME_BYTES_MAX: usize = 1_024;

const GZIP: &[u8] = &[0x1f, 0x8b];
const ZSTANDARD: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];

#[derive(Debug)]
pub(crate) enum Bundle {
    Directory(PathBuf),
    /// A tar archive, with the byte range of each file in it.
    Archive(File, BTreeMap<PathBuf, Range<u64>>),
}

impl Bundle {
    /// Opens a bundle. A compressed archive is decompressed into an unnamed temporary file in `scratch`.
    pub(crate) fn open(path: &Path, scratch: &Path) -> io::Result<Self> {
        if path.is_dir() {
            return Ok(Self::Directory(path.to_owned()));
        }
        let mut file = open_regular(path)?;
        let mut reader = BufReader::new(file.try_clone()?);
        let head = reader.fill_buf()?;
        if head.starts_with(GZIP) || head.starts_with(ZSTANDARD) {
            file = tempfile::tempfile_in(scratch)?;
            io::copy(&mut Bounded { inner: unpacked(reader)?, left: &Cell::new(BYTES_MAX) }, &mut file)?;
        }
        file.rewind()?;
        let entries = list(&file)?;
        Ok(Self::Archive(file, entries))
    }

    /// Opens the file `name` in the bundle. Only one file may be read at a time.
    pub(crate) fn file(&self, name: &str) -> io::Result<impl BufRead + use<>> {
        let missing = || io::Error::new(io::ErrorKind::NotFound, format!("the file {name:?} is missing"));
        let path = normal(Path::new(name)).ok_or_else(missing)?;
        let file = match self {
            Self::Directory(directory) if !directory.join(&path).exists() => return Err(missing()),
            Self::Directory(directory) => open_regular(&directory.join(path))?.take(BYTES_MAX),
            Self::Archive(file, entries) => {
                let (bytes, mut file) = (entries.get(&path).ok_or_else(missing)?, file.try_clone()?);
                file.seek(SeekFrom::Start(bytes.start))?;
                file.take(bytes.end - bytes.start)
            }
        };
        Ok(BufReader::with_capacity(1 << 16, file))
    }

    /// Reads a manifest or image configuration and verifies it against the digest in its file name.
    pub(crate) fn description(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        Bounded { inner: self.file(name)?, left: &Cell::new(DESCRIPTION_BYTES_MAX) }
            .read_to_end(&mut bytes)?;
        let (found, named) = (digest(&bytes), Path::new(name).file_stem().unwrap_or_default());
        if named.len() == found.len() && *named != *found {
            return Err(io::Error::other(format!("the file {name:?} does not match the digest in its name")));
        }
        Ok(bytes)
    }
}

/// Returns the SHA-256 of some bytes, in hexadecimal.
pub(crate) fn digest(bytes: &[u8]) -> String {
    hexadecimal(&Sha256::digest(bytes))
}

/// Formats a digest as images write it.
pub(crate) fn hexadecimal(digest: &[u8]) -> String {
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Opens a regular file. Rejects pipes and devices, which may never reach EOF.
fn open_regular(path: &Path) -> io::Result<File> {
    if path.metadata()?.is_file() {
        File::open(path)
    } else {
        Err(io::Error::other("it is not a regular file"))
    }
}

fn list(file: &File) -> io::Result<BTreeMap<PathBuf, Range<u64>>> {
    let (left, length) = (Cell::new(DESCRIPTION_BYTES_MAX), file.metadata()?.len());
    let mut archive = tar::Archive::new(Bounded { inner: file, left: &left });
    let (mut files, mut links) = (BTreeMap::new(), Vec::new());
    for (count, entry) in archive.entries_with_seek()?.enumerate() {
        let entry = entry.map_err(|_| io::Error::other("it is not a tar archive, or is corrupt"))?;
        left.set(DESCRIPTION_BYTES_MAX);
        let bytes = entry.raw_file_position()..entry.raw_file_position().saturating_add(entry.size());
        if bytes.end > length {
            return Err(io::Error::other("the archive is truncated"));
        }
        if count == ENTRIES_MAX {
            return Err(io::Error::other(format!("it has more than {ENTRIES_MAX} entries")));
        }
        let Some(name) = normal(&entry.path()?) else { continue };
        // `docker save` writes a link for a layer that it has written before.
        match entry.link_name()? {
            Some(target) if entry.header().entry_type().is_symlink() => {
                links.push((normal(&name.with_file_name(&*target)), name))
            }
            Some(target) => links.push((normal(&target), name)),
            None => _ = files.insert(name, bytes),
        }
    }
    for (target, name) in links {
        let bytes = target.and_then(|target| files.get(&target).cloned());
        files.extend(bytes.map(|bytes| (name, bytes)));
    }
    Ok(files)
}

/// Normalizes `.` and `..` in a relative path. Returns `None` if the path escapes its directory or is too long.
fn normal(path: &Path) -> Option<PathBuf> {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::Normal(name) => normal.push(name),
            Component::CurDir => {}
            Component::ParentDir if normal.pop() => {}
            _ => return None,
        }
    }
    (normal.as_os_str().len() <= NAME_BYTES_MAX).then_some(normal)
}

/// Decompresses the stream if it starts with a gzip or Zstandard magic number, and otherwise passes it through.
pub(crate) fn unpacked(mut reader: impl BufRead + 'static) -> io::Result<Box<dyn Read>> {
    Ok(match reader.fill_buf()? {
        head if head.starts_with(GZIP) => Box::new(flate2::bufread::MultiGzDecoder::new(reader)),
        head if head.starts_with(ZSTANDARD) => Box::new(Frames::new(reader)),
        _ => Box::new(reader),
    })
}

/// A reader that fails once its byte budget is exhausted, or after an interrupt. The owner can reset the budget.
pub(crate) struct Bounded<'a, R> {
    pub(crate) inner: R,
    pub(crate) left: &'a Cell<u64>,
}

impl<R: Read> Read for Bounded<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        interrupt::check()?;
        let count = self.inner.read(buffer)?;
        self.left.set(self.left.get().checked_sub(count as u64).ok_or_else(too_large)?);
        Ok(count)
    }
}

impl<R: Seek> Seek for Bounded<'_, R> {
    fn seek(&mut self, place: SeekFrom) -> io::Result<u64> {
        self.inner.seek(place)
    }
}

pub(crate) fn too_large() -> io::Error {
    let (all, one) = (BYTES_MAX >> 30, DESCRIPTION_BYTES_MAX >> 20);
    io::Error::other(format!(
        "it is too large: the limit is {all} GiB for an image and {one} MiB for a header or manifest"
    ))
}
