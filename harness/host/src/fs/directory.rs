//! Directory listings, whose order depends on the seed.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::task::{Context, Poll};

use crate::kernel;

use super::{FileType, Metadata, on_disk, text};

/// The entries of a directory, returned by [`read_dir`].
#[derive(Debug)]
pub struct ReadDir(std::vec::IntoIter<DirEntry>);

/// A directory entry.
#[derive(Clone, Debug)]
pub struct DirEntry {
    path: PathBuf,
    metadata: Metadata,
}

/// Lists a directory. The order is unspecified, and depends on the seed and the host.
///
/// # Errors
///
/// If there is no such directory.
pub async fn read_dir(path: impl AsRef<Path>) -> io::Result<ReadDir> {
    let path = path.as_ref();
    let name = text(path)?;
    let directory = on_disk(|disk| disk.find(name))?;
    let entries =
        kernel::with(|kernel| kernel.list_directory(kernel.current_host(), directory, false))??.into_iter();
    let entry =
        |(name, _, metadata)| DirEntry { path: path.join::<String>(name), metadata: Metadata(metadata) };
    Ok(ReadDir(entries.map(entry).collect::<Vec<_>>().into_iter()))
}

impl ReadDir {
    /// Returns the next entry.
    ///
    /// # Errors
    ///
    /// Never fails. The return type matches tokio's.
    pub async fn next_entry(&mut self) -> io::Result<Option<DirEntry>> {
        Ok(self.0.next())
    }

    /// Polls for the next directory entry. Never returns `Pending`.
    pub fn poll_next_entry(&mut self, _: &mut Context<'_>) -> Poll<io::Result<Option<DirEntry>>> {
        Poll::Ready(Ok(self.0.next()))
    }
}

impl DirEntry {
    /// Returns the entry's full path: the directory path joined with the file name.
    pub fn path(&self) -> PathBuf {
        self.path.clone()
    }

    /// Returns the entry's file name, without the directory path.
    pub fn file_name(&self) -> OsString {
        self.path.file_name().unwrap_or_default().to_owned()
    }

    /// Returns the entry's size and file type.
    ///
    /// # Errors
    ///
    /// Never fails. The return type matches tokio's.
    pub async fn metadata(&self) -> io::Result<Metadata> {
        Ok(self.metadata)
    }

    /// Returns the entry's file type.
    ///
    /// # Errors
    ///
    /// Never fails. The return type matches tokio's.
    pub async fn file_type(&self) -> io::Result<FileType> {
        Ok(self.metadata.file_type())
    }
}
