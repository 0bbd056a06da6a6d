//! Writes, replaces and removes single files.

use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::kind::{FileKind, RECEIPT, receipt_for, receipt_of};
use crate::staged::Staged;

/// The names of a process's own descriptors. The shell has opened their files, and has truncated them if it was told to.
const DESCRIPTORS: [&str; 4] = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc/self/fd"];

/// What a path of the user's choice leads to.
enum Destination {
    /// A pipe, a terminal or an open descriptor, which has no contents to lose.
    Stream,
    /// The path after following links, and its metadata if it exists.
    File(PathBuf, Option<Metadata>),
}

impl Destination {
    fn of(path: &Path) -> io::Result<Self> {
        if DESCRIPTORS.iter().any(|name| path.starts_with(name)) {
            return Ok(Self::Stream);
        }
        match fs::metadata(path) {
            Ok(metadata) if is_stream(&metadata) => Ok(Self::Stream),
            Ok(metadata) if path.is_symlink() => Ok(Self::File(fs::canonicalize(path)?, Some(metadata))),
            Ok(metadata) => Ok(Self::File(path.to_owned(), Some(metadata))),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Err(_) if path.is_symlink() => Self::of(&crate::parent(path).join(fs::read_link(path)?)),
            Err(_) => Ok(Self::File(path.to_owned(), None)),
        }
    }
}

#[cfg(unix)]
fn is_stream(metadata: &Metadata) -> bool {
    use std::os::unix::fs::FileTypeExt;
    metadata.file_type().is_fifo() || metadata.file_type().is_char_device()
}

#[cfg(not(unix))]
fn is_stream(metadata: &Metadata) -> bool {
    !metadata.is_file() && !metadata.is_dir()
}

/// Checks that [`write`] would lose nothing but an earlier file of the same kind.
///
/// # Errors
///
/// Returns an error if `path` holds anything else, or cannot be read.
pub fn check(path: &Path, kind: FileKind) -> io::Result<()> {
    let Destination::File(path, Some(metadata)) = Destination::of(path)? else { return Ok(()) };
    if metadata.is_file() && (metadata.len() == 0 || kind.is_kind_of(&path)?) {
        return Ok(());
    }
    Err(io::Error::other(format!("it exists, and is not {} that Squall wrote", kind.label())))
}

/// Writes and fsyncs a file at a path of the user's choice. A link stays, and its target is written.
///
/// # Errors
///
/// Returns an error, and leaves an existing file as it is, if [`check`] fails or the file cannot be written completely.
pub fn write(path: &Path, kind: FileKind, bytes: &[u8]) -> io::Result<()> {
    let Destination::File(path, existing) = Destination::of(path)? else {
        return File::options().append(true).open(path)?.write_all(bytes);
    };
    let has_length = |file: &Metadata| file.is_file() && file.len() == bytes.len() as u64;
    let is_same = existing.as_ref().is_some_and(has_length) && fs::read(&path)? == bytes;
    if let Err(refusal) = check(&path, kind) {
        // The file is as the caller wants it, but does not become Squall's.
        return if is_same { Ok(()) } else { Err(refusal) };
    }
    let staged = Staged::file(&path, bytes)?;
    if let Some(existing) = existing {
        // Do not replace a file that is not writable.
        File::options().write(true).open(&path)?;
        fs::set_permissions(staged.path(), existing.permissions())?;
    }
    staged.replace(&path)?;
    let receipt = receipt_of(&path);
    let is_free =
        || !receipt.exists() || fs::read(&receipt).is_ok_and(|text| text.starts_with(RECEIPT.as_bytes()));
    if kind == FileKind::History && is_free() {
        rewrite(&receipt, receipt_for(bytes).as_bytes())?;
    }
    Ok(())
}

/// Writes and fsyncs a file that must not exist.
///
/// # Errors
///
/// Returns an error if the file exists or cannot be written completely.
pub fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    Staged::file(path, bytes)?.publish(path)
}

/// Writes and fsyncs one of the files of a run or soak, whose directory the caller has created or has read as such.
///
/// # Errors
///
/// Returns an error, and leaves an existing file as it is, if the file cannot be written completely.
pub fn rewrite(path: &Path, bytes: &[u8]) -> io::Result<()> {
    Staged::file(path, bytes)?.replace(path)
}

/// Removes a file if `is_own` accepts its contents.
///
/// # Errors
///
/// Returns an error if the file cannot be read or removed.
pub fn remove(path: &Path, is_own: impl FnOnce(&Path) -> io::Result<bool>) -> io::Result<()> {
    if fs::symlink_metadata(path)?.is_file() && is_own(path)? { fs::remove_file(path) } else { Ok(()) }
}

/// Returns true if both paths exist and lead to the same file or directory, including through links.
pub fn is_same_file(one: &Path, other: &Path) -> bool {
    let identity = |path| {
        let metadata = fs::metadata(path).ok().filter(|metadata| !is_stream(metadata))?;
        cfg_select! {
            unix => {
                use std::os::unix::fs::MetadataExt;
                Some((metadata.dev(), metadata.ino()))
            }
            _ => Some((metadata.len(), fs::canonicalize(path).ok()?)),
        }
    };
    identity(one).is_some_and(|one| Some(one) == identity(other))
}
