//! File handles on a simulated host.

use std::io::{self, SeekFrom};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};

use crate::disk::Inode;
use crate::kernel;

use super::{Metadata, text};

/// An open file or directory, like `tokio::fs::File`. The handle stays valid if the file is renamed or removed.
///
/// As in tokio, a write may return before the data reaches the file. The next operation on the handle, such as `flush`,
/// waits for the write to complete.
#[derive(Debug)]
pub struct File {
    host: usize,
    inode: Inode,
    /// The file offset for the next read or write, shared between clones.
    position: Arc<AtomicU64>,
    options: OpenOptions,
}

/// Options for opening a file, like `tokio::fs::OpenOptions`.
#[derive(Clone, Copy, Debug, Default)]
pub struct OpenOptions {
    read: bool,
    write: bool,
    append: bool,
    truncate: bool,
    create: bool,
    create_new: bool,
    mode: Option<u32>,
}

macro_rules! options {
    ($($(#[$doc:meta])* $option:ident),*) => {
        $($(#[$doc])*
        pub fn $option(&mut self, $option: bool) -> &mut Self {
            self.$option = $option;
            self
        })*
    };
}

impl OpenOptions {
    /// Creates a set of options with every flag disabled.
    pub fn new() -> Self {
        Self::default()
    }

    options! {
        /// Allows reading.
        read,
        /// Allows writing.
        write,
        /// Opens the file in append mode.
        append,
        /// Truncates the file to zero length.
        truncate,
        /// Creates the file if it does not exist.
        create,
        /// Creates the file, which must not exist.
        create_new
    }

    /// Sets the permissions of a new file, subject to a umask of `0o022`. They are stored, but not enforced.
    pub fn mode(&mut self, mode: u32) -> &mut Self {
        self.mode = Some(mode);
        self
    }

    fn writes(&self) -> bool {
        self.write || self.append
    }

    /// Opens a file on the current host.
    ///
    /// # Errors
    ///
    /// If there is no such file and `create` is not set, or the disk is full.
    pub async fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        let path = text(path.as_ref())?;
        let changes = self.truncate || self.create || self.create_new;
        let is_contradiction = self.append && self.truncate && !self.create_new;
        if !self.writes() && (changes || !self.read) || is_contradiction {
            let message = "creating or truncating a file needs write access, and opening it some access";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        let (host, inode) = kernel::with(|kernel| {
            let (host, disk) = (kernel.current_host(), kernel.disk());
            let inode = match disk.find(path) {
                Ok(inode) if self.writes() && disk.metadata(inode).is_directory => {
                    return Err(io::ErrorKind::IsADirectory.into());
                }
                Ok(inode) if !self.create_new => inode,
                Err(error) if !self.create && !self.create_new => return Err(error),
                _ => {
                    let inode = disk.create_file(path)?;
                    disk.change_attributes(inode).mode = self.mode.unwrap_or(0o666) & 0o7755;
                    inode
                }
            };
            disk.open(inode);
            Ok((host, inode))
        })??;
        let file = File { host, inode, position: Arc::default(), options: *self };
        if self.truncate {
            file.on_disk(|disk| disk.set_len(inode, 0))?;
        }
        Ok(file)
    }
}

impl File {
    /// Opens a file to read it, or a directory to sync it.
    ///
    /// # Errors
    ///
    /// If `path` does not exist.
    pub async fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        OpenOptions::new().read(true).open(path).await
    }

    /// Creates a file, or truncates it if it exists.
    ///
    /// # Errors
    ///
    /// If the directory does not exist or the disk is full.
    pub async fn create(path: impl AsRef<Path>) -> io::Result<Self> {
        OpenOptions::new().write(true).create(true).truncate(true).open(path).await
    }

    /// Returns options for opening a file.
    pub fn options() -> OpenOptions {
        OpenOptions::new()
    }

    /// Makes the file durable, like `fsync`. This takes a few milliseconds of simulated time.
    ///
    /// # Errors
    ///
    /// Fails on a disk error. The unsynced data then never becomes durable, even if a later call succeeds.
    pub async fn sync_all(&self) -> io::Result<()> {
        self.sync(false).await
    }

    async fn sync(&self, is_data_only: bool) -> io::Result<()> {
        self.on_disk(|_| Ok(()))?;
        let (ticket, duration_ms) =
            kernel::with(|kernel| kernel.begin_sync(self.host, self.inode, is_data_only))??;
        tokio::time::sleep(Duration::from_millis(duration_ms)).await;
        self.on_disk(|disk| disk.finish_sync(ticket))
    }

    /// Makes the file's contents durable, like `fdatasync`.
    ///
    /// # Errors
    ///
    /// See [`sync_all`](Self::sync_all).
    pub async fn sync_data(&self) -> io::Result<()> {
        self.sync(true).await
    }

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    ///
    /// If the disk is full.
    pub async fn set_len(&self, length: u64) -> io::Result<()> {
        if !self.options.writes() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "the file is not open for writing"));
        }
        self.on_disk(|disk| disk.set_len(self.inode, length))
    }

    /// Returns the file's size and type.
    ///
    /// # Errors
    ///
    /// Fails if called outside a simulation.
    pub async fn metadata(&self) -> io::Result<Metadata> {
        self.on_disk(|disk| Ok(Metadata(disk.metadata(self.inode))))
    }

    /// Returns a new handle to the same file.
    ///
    /// # Errors
    ///
    /// Fails if called outside a simulation.
    pub async fn try_clone(&self) -> io::Result<Self> {
        self.on_disk(|disk| {
            disk.open(self.inode);
            Ok(())
        })?;
        Ok(Self { position: Arc::clone(&self.position), ..*self })
    }

    fn on_disk<R>(&self, act: impl FnOnce(&mut crate::disk::Disk) -> io::Result<R>) -> io::Result<R> {
        kernel::with(|kernel| {
            let disk = kernel.disk_of(self.host);
            disk.apply_deferred_writes(Some(self.inode));
            act(disk)
        })?
    }

    pub(super) fn read_all(&self) -> io::Result<Vec<u8>> {
        self.on_disk(|disk| {
            let length = usize::try_from(disk.metadata(self.inode).length).expect("files fit in memory");
            let mut content = vec![0; length];
            disk.read(self.inode, 0, &mut content)?;
            Ok(content)
        })
    }

    pub(super) fn append_all(&self, bytes: &[u8]) -> io::Result<()> {
        self.on_disk(|disk| disk.write(self.inode, None, bytes)).map(drop)
    }
}

impl Drop for File {
    fn drop(&mut self) {
        // If the simulation has ended, the disk is already gone.
        let _ = kernel::with(|kernel| kernel.disk_of(self.host).close(self.inode));
    }
}

impl AsyncRead for File {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.options.read {
            return Poll::Ready(Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                "the file is not open for reading",
            )));
        }
        let unfilled = buffer.initialize_unfilled();
        let count = self.on_disk(|disk| disk.read(self.inode, self.position.load(Relaxed), unfilled))?;
        buffer.advance(count);
        self.position.fetch_add(count as u64, Relaxed);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for File {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if !self.options.writes() {
            return Poll::Ready(Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                "the file is not open for writing",
            )));
        }
        let length = self.on_disk(|disk| Ok(disk.metadata(self.inode).length))?;
        let at = (!self.options.append).then(|| self.position.load(Relaxed));
        kernel::with(|kernel| kernel.write_soon(self.host, self.inode, at, bytes))??;
        self.position.store(at.unwrap_or(length) + bytes.len() as u64, Relaxed);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.on_disk(|_| Ok(())))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(context)
    }
}

impl AsyncSeek for File {
    fn start_seek(self: Pin<&mut Self>, position: SeekFrom) -> io::Result<()> {
        let (base, offset) = match position {
            SeekFrom::Start(at) => (at, 0),
            SeekFrom::Current(offset) => (self.position.load(Relaxed), offset),
            SeekFrom::End(offset) => (self.on_disk(|disk| Ok(disk.metadata(self.inode).length))?, offset),
        };
        let before = || io::Error::new(io::ErrorKind::InvalidInput, "a place before the file");
        self.position.store(base.checked_add_signed(offset).ok_or_else(before)?, Relaxed);
        Ok(())
    }

    fn poll_complete(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<u64>> {
        Poll::Ready(Ok(self.position.load(Relaxed)))
    }
}
