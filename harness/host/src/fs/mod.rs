//! A drop-in replacement for `tokio::fs` on simulated hosts.
//!
//! Each host has its own disk, which persists across restarts. It initially contains `/data`, `/tmp`, `/var/lib` and
//! `/var/log`. A power loss may discard unsynced changes: file contents are at risk until [`File::sync_all`], and a new
//! directory entry until the next fsync.

mod directory;
mod file;

use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::disk::{self, Disk};
use crate::kernel;

pub use directory::{DirEntry, ReadDir, read_dir};
pub use file::{File, OpenOptions};

/// The size, type and times of a file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Metadata(disk::Metadata);

/// A file type: regular file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileType {
    is_directory: bool,
}

impl FileType {
    /// Returns true for a directory.
    pub fn is_dir(&self) -> bool {
        self.is_directory
    }

    /// Returns true for a file.
    pub fn is_file(&self) -> bool {
        !self.is_directory
    }
}

fn system_time(time_ns: i64) -> SystemTime {
    let distance = Duration::from_nanos(time_ns.unsigned_abs());
    if time_ns < 0 { UNIX_EPOCH - distance } else { UNIX_EPOCH + distance }
}

impl Metadata {
    /// Returns true for a directory.
    pub fn is_dir(&self) -> bool {
        self.0.is_directory
    }

    /// Returns true for a file.
    pub fn is_file(&self) -> bool {
        !self.0.is_directory
    }

    /// Returns the time of the last modification, on the host's clock. This never fails.
    pub fn modified(&self) -> io::Result<SystemTime> {
        Ok(system_time(self.0.attributes.modified_ns))
    }

    /// Returns the creation time, on the host's clock. This never fails.
    pub fn created(&self) -> io::Result<SystemTime> {
        Ok(system_time(self.0.attributes.created_ns))
    }

    /// Returns the number of bytes in the file.
    #[expect(clippy::len_without_is_empty, reason = "mirrors the API of std::fs::Metadata")]
    pub fn len(&self) -> u64 {
        self.0.length
    }

    /// Returns the file type.
    pub fn file_type(&self) -> FileType {
        FileType { is_directory: self.0.is_directory }
    }
}

/// Calls `act` with the current host's disk.
fn on_disk<R>(act: impl FnOnce(&mut Disk) -> io::Result<R>) -> io::Result<R> {
    kernel::with(|kernel| act(kernel.disk()))?
}

/// Converts a path to a string, failing if it is not UTF-8.
fn text(path: &Path) -> io::Result<&str> {
    path.to_str().ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "simulated paths are UTF-8"))
}

/// Reads a whole file.
///
/// # Errors
///
/// If there is no such file.
pub async fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let file = File::open(path).await?;
    file.read_all()
}

/// Reads a whole file as text.
///
/// # Errors
///
/// If there is no such file, or it is not UTF-8.
pub async fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    let bytes = read(path).await?;
    String::from_utf8(bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Replaces a file's contents, creating the file if necessary. Does not fsync.
///
/// # Errors
///
/// If the directory does not exist or the disk is full.
pub async fn write(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    let file = File::create(path).await?;
    file.append_all(content.as_ref())
}

/// Copies the content of a file, and returns its length.
///
/// # Errors
///
/// See [`read`] and [`write()`].
pub async fn copy(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<u64> {
    let content = read(from).await?;
    write(to, &content).await?;
    Ok(content.len() as u64)
}

/// Creates a directory.
///
/// # Errors
///
/// If `path` already exists, or its parent directory does not.
pub async fn create_dir(path: impl AsRef<Path>) -> io::Result<()> {
    on_disk(|disk| disk.make_directory(text(path.as_ref())?)).map(drop)
}

/// Creates a directory and any missing parents.
///
/// # Errors
///
/// If a path component is a file.
pub async fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let mut parents: Vec<&Path> =
        path.as_ref().ancestors().filter(|path| path.file_name().is_some()).collect();
    parents.reverse();
    for parent in parents {
        match create_dir(parent).await {
            Err(error)
                if error.kind() == io::ErrorKind::AlreadyExists && metadata(parent).await?.is_dir() => {}
            result => result?,
        }
    }
    Ok(())
}

/// Removes a file. Open handles can still read it.
///
/// # Errors
///
/// If there is no such file.
pub async fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    on_disk(|disk| disk.remove(text(path.as_ref())?, false))
}

/// Removes an empty directory.
///
/// # Errors
///
/// If there is no such directory, or it is not empty.
pub async fn remove_dir(path: impl AsRef<Path>) -> io::Result<()> {
    on_disk(|disk| disk.remove(text(path.as_ref())?, true))
}

/// Removes a directory and all its contents.
///
/// # Errors
///
/// If there is no such directory.
pub async fn remove_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let mut directories = vec![path.as_ref().to_owned()];
    let mut next = 0;
    while let Some(directory) = directories.get(next).cloned() {
        next += 1;
        let mut entries = read_dir(&directory).await?;
        while let Some(entry) = entries.next_entry().await? {
            if entry.file_type().await?.is_dir() {
                directories.push(entry.path());
            } else {
                remove_file(entry.path()).await?;
            }
        }
    }
    for directory in directories.iter().rev() {
        remove_dir(directory).await?;
    }
    Ok(())
}

/// Renames a file or directory, replacing the destination file if it exists.
///
/// # Errors
///
/// If there is no such file.
pub async fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    on_disk(|disk| disk.rename(text(from.as_ref())?, text(to.as_ref())?))
}

/// Returns the absolute path without `.` and `..`.
///
/// # Errors
///
/// If the path does not exist.
pub async fn canonicalize(path: impl AsRef<Path>) -> io::Result<std::path::PathBuf> {
    on_disk(|disk| disk.canonicalize(text(path.as_ref())?)).map(Into::into)
}

/// Returns the size and type of the file or directory at `path`.
///
/// # Errors
///
/// If `path` does not exist.
pub async fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    let path = text(path.as_ref())?;
    on_disk(|disk| disk.find(path).map(|inode| Metadata(disk.metadata(inode))))
}

/// Returns true if the path exists.
///
/// # Errors
///
/// Fails if called outside a simulation.
pub async fn try_exists(path: impl AsRef<Path>) -> io::Result<bool> {
    match metadata(path).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}
