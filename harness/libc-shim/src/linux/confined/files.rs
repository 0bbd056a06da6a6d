//! Open files and directories on the simulated disk.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ffi::{c_int, c_long};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use squall_host::disk::{Disk, Inode, Metadata};
use squall_host::kernel;
use squall_model::machine::is_aligned_for_direct_io;

use super::super::to_timespec;

use super::call::{Errno, SyscallResult, zeroed};
use super::descriptors::Description;
use super::threads::{NS_PER_MS, Node, with_thread};

/// The block size reported by `stat`.
const BLOCK_BYTES: u32 = 4_096;

/// An open file or directory.
pub(super) struct OpenFile {
    pub(super) inode: Inode,
    /// The path used to open the file.
    pub(super) path: String,
    position: Cell<u64>,
    /// The unread directory entries, encoded as `getdents64` records.
    entries: RefCell<Option<VecDeque<Vec<u8>>>>,
}

/// Calls `act` with a node's disk, overlaid on the real file system.
pub(super) fn on_disk<R>(node: &Node, act: impl FnOnce(&mut Disk) -> io::Result<R>) -> Result<R, Errno> {
    Ok(kernel::with(|kernel| kernel.disk_of(node.host).over_real_files(act))??)
}

/// Fsyncs a file or directory, blocking the current thread for the simulated latency.
pub(super) fn sync(node: &Node, inode: Inode, is_data_only: bool) -> SyscallResult {
    sync_part(node, inode, &(0..u64::MAX), is_data_only)
}

/// Like `sync`, but covers only the pages that overlap `bytes`.
pub(super) fn sync_part(node: &Node, inode: Inode, bytes: &Range<u64>, is_data_only: bool) -> SyscallResult {
    on_disk(node, |disk| node.mappings.write_back(disk, inode))?;
    let (ticket, duration_ms) =
        kernel::with(|kernel| kernel.begin_sync_of_part(node.host, inode, bytes, is_data_only))??;
    with_thread(|thread| thread.sleep(duration_ms * NS_PER_MS));
    on_disk(node, |disk| disk.finish_sync(ticket)).map(|()| 0)
}

pub(super) fn set_len(node: &Node, inode: Inode, length: u64) -> SyscallResult {
    on_disk(node, |disk| disk.set_len(inode, length))?;
    node.mappings.repeat(inode, |shadow| shadow.set_len(length))?;
    Ok(0)
}

/// The result of `stat`, and the creation time that only `statx` reports.
pub(super) struct Status {
    pub(super) basic: libc::stat,
    pub(super) created_ns: i64,
}

/// Splits a time into seconds and nanoseconds.
fn split(time_ns: i64) -> (i64, i64) {
    let time = to_timespec(time_ns);
    (time.tv_sec, time.tv_nsec)
}

fn file_type(metadata: &Metadata) -> libc::mode_t {
    match (metadata.is_directory, metadata.attributes.is_socket) {
        (true, _) => libc::S_IFDIR,
        (false, true) => libc::S_IFSOCK,
        (false, false) => libc::S_IFREG,
    }
}

/// Returns the status of an inode.
pub(super) fn status(node: &Node, inode: Inode) -> Result<Status, Errno> {
    let (metadata, links) = on_disk(node, |disk| Ok((disk.metadata(inode), disk.links(inode))))?;
    let (mut status, attributes): (libc::stat, _) = (zeroed(), metadata.attributes);
    (status.st_dev, status.st_ino, status.st_nlink) = (node.device, inode, links as _);
    status.st_mode = file_type(&metadata) | attributes.mode;
    // SAFETY: these calls have no arguments.
    let (user, group) = unsafe { (libc::geteuid(), libc::getegid()) };
    (status.st_uid, status.st_gid) = (attributes.user.unwrap_or(user), attributes.group.unwrap_or(group));
    (status.st_size, status.st_blksize) = (metadata.length.cast_signed(), BLOCK_BYTES as _);
    status.st_blocks = metadata.length.div_ceil(512).cast_signed();
    (status.st_atime, status.st_atime_nsec) = split(attributes.accessed_ns);
    (status.st_mtime, status.st_mtime_nsec) = split(attributes.modified_ns);
    (status.st_ctime, status.st_ctime_nsec) = split(attributes.changed_ns);
    Ok(Status { basic: status, created_ns: attributes.created_ns })
}

/// Converts a status to a `statx` structure.
pub(super) fn extended(Status { basic: status, created_ns }: Status) -> libc::statx {
    let mut extended: libc::statx = zeroed();
    extended.stx_mask = libc::STATX_BASIC_STATS | libc::STATX_BTIME;
    (extended.stx_dev_major, extended.stx_dev_minor) =
        (libc::major(status.st_dev), libc::minor(status.st_dev));
    (extended.stx_ino, extended.stx_nlink) = (status.st_ino, status.st_nlink as _);
    (extended.stx_mode, extended.stx_blksize) = (status.st_mode as u16, BLOCK_BYTES);
    (extended.stx_uid, extended.stx_gid) = (status.st_uid, status.st_gid);
    (extended.stx_size, extended.stx_blocks) =
        (status.st_size.cast_unsigned(), status.st_blocks.cast_unsigned());
    for (field, (seconds, nanoseconds)) in [
        (&mut extended.stx_atime, (status.st_atime, status.st_atime_nsec)),
        (&mut extended.stx_mtime, (status.st_mtime, status.st_mtime_nsec)),
        (&mut extended.stx_ctime, (status.st_ctime, status.st_ctime_nsec)),
        (&mut extended.stx_btime, split(created_ns)),
    ] {
        (field.tv_sec, field.tv_nsec) = (seconds, nanoseconds as u32);
    }
    extended
}

/// Builds the `statfs` result: an ext4 file system with 1 GiB free.
pub(super) fn file_system() -> libc::statfs {
    let mut system: libc::statfs = zeroed();
    (system.f_type, system.f_namelen) = (libc::EXT4_SUPER_MAGIC, 255);
    [system.f_bsize, system.f_frsize] = [BLOCK_BYTES.into(); 2];
    [system.f_blocks, system.f_bfree, system.f_bavail, system.f_files, system.f_ffree] = [1 << 18; 5];
    system
}

impl Description {
    /// Fails with `errno` if the file's access mode is `access`.
    pub(super) fn refuse(&self, access: c_int, errno: c_int) -> Result<(), Errno> {
        if self.flags.get() & libc::O_ACCMODE == access { Err(Errno(errno)) } else { Ok(()) }
    }
}

impl OpenFile {
    pub(super) fn new(disk: &mut Disk, inode: Inode, path: &str) -> Self {
        disk.open(inode);
        Self { inode, path: path.into(), position: Cell::new(0), entries: RefCell::new(None) }
    }

    pub(super) fn close(&self, node: &Node) {
        let _ = kernel::with(|kernel| kernel.disk_of(node.host).close(self.inode));
    }

    /// Fails with `EINVAL` if a transfer with `O_DIRECT` is not aligned. `lengths` are those of its buffers.
    ///
    /// The addresses of the buffers are not checked, because they differ between processes.
    pub(super) fn check_alignment(
        &self,
        description: &Description,
        at: Option<u64>,
        lengths: &[usize],
        is_write: bool,
    ) -> Result<(), Errno> {
        description.refuse(if is_write { libc::O_RDONLY } else { libc::O_WRONLY }, libc::EBADF)?;
        let end = self.length(&description.node)?;
        let is_appended = is_write && description.has(libc::O_APPEND);
        let start = if is_appended { end } else { at.unwrap_or(self.position.get()) };
        // Linux returns 0 for these before it checks the alignment.
        let transfers_nothing = lengths.iter().all(|length| *length == 0) || (!is_write && start >= end);
        let is_aligned = is_aligned_for_direct_io(start, lengths.iter().map(|length| *length as u64));
        if is_aligned || transfers_nothing { Ok(()) } else { Err(Errno(libc::EINVAL)) }
    }

    /// Reads at offset `at`, or at the current file offset if it is `None`.
    pub(super) fn read(
        &self,
        description: &Description,
        at: Option<u64>,
        buffer: &mut [u8],
    ) -> Result<usize, Errno> {
        description.refuse(libc::O_WRONLY, libc::EBADF)?;
        let count = on_disk(&description.node, |disk| {
            description.node.mappings.write_back(disk, self.inode)?;
            disk.read(self.inode, at.unwrap_or(self.position.get()), buffer)
        })?;
        if at.is_none() {
            self.position.set(self.position.get() + count as u64);
        }
        Ok(count)
    }

    /// Writes at offset `at`, or at the current file offset if it is `None`.
    pub(super) fn write(&self, description: &Description, at: Option<u64>, bytes: &[u8]) -> SyscallResult {
        description.refuse(libc::O_RDONLY, libc::EBADF)?;
        if bytes.is_empty() {
            return Ok(0);
        }
        let place = (!description.has(libc::O_APPEND)).then(|| at.unwrap_or(self.position.get()));
        let end = on_disk(&description.node, |disk| disk.write(self.inode, place, bytes))?;
        description
            .node
            .mappings
            .repeat(self.inode, |shadow| shadow.write_all_at(bytes, end - bytes.len() as u64))?;
        if at.is_none() {
            self.position.set(end);
        }
        if description.has(libc::O_DSYNC) {
            sync(&description.node, self.inode, description.flags.get() & libc::O_SYNC != libc::O_SYNC)?;
        }
        Ok(bytes.len() as c_long)
    }

    pub(super) fn length(&self, node: &Node) -> Result<u64, Errno> {
        on_disk(node, |disk| Ok(disk.metadata(self.inode).length))
    }

    /// Resolves an offset that is relative to `whence`.
    pub(super) fn offset(&self, node: &Node, offset: i64, whence: c_int) -> SyscallResult {
        let base = match whence {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => self.position.get(),
            libc::SEEK_END => self.length(node)?,
            // A file system may report holes as data.
            libc::SEEK_DATA | libc::SEEK_HOLE if offset.cast_unsigned() >= self.length(node)? => {
                return Err(Errno(libc::ENXIO));
            }
            libc::SEEK_DATA => 0,
            libc::SEEK_HOLE => return Ok(self.length(node)?.cast_signed()),
            _ => return Err(Errno(libc::EINVAL)),
        };
        let position = base.cast_signed().checked_add(offset).filter(|position| *position >= 0);
        position.ok_or(Errno(libc::EINVAL))
    }

    pub(super) fn seek(&self, node: &Node, offset: i64, whence: c_int) -> SyscallResult {
        self.position.set(self.offset(node, offset, whence)?.cast_unsigned());
        self.entries.take();
        Ok(self.position.get().cast_signed())
    }

    /// Simulates `getdents64`.
    pub(super) fn read_entries(&self, node: &Node, buffer: &mut [u8]) -> SyscallResult {
        let mut entries = self.entries.borrow_mut();
        if entries.is_none() {
            let listed = kernel::with(|kernel| kernel.list_directory(node.host, self.inode, true))??;
            let record = |(name, inode, metadata): (String, Inode, Metadata)| {
                let length = (20 + name.len()).next_multiple_of(8);
                // The `DT_*` constants are the high bits of the `S_IF*` constants.
                let kind = (file_type(&metadata) >> 12) as u8;
                let start =
                    [&inode.to_ne_bytes()[..], &[0; 8], &(length as u16).to_ne_bytes(), &[kind]].concat();
                start.into_iter().chain(name.bytes()).chain(std::iter::repeat(0)).take(length).collect()
            };
            let dots = on_disk(node, |disk| {
                let parent = disk.find(&format!("{}/..", self.path)).unwrap_or(self.inode);
                Ok([(".", self.inode), ("..", parent)]
                    .map(|(name, inode)| (name.into(), inode, disk.metadata(inode))))
            })?;
            *entries = Some(dots.into_iter().chain(listed).map(record).collect());
        }
        let (entries, mut filled) = (entries.get_or_insert_default(), 0);
        while let Some(record) = entries.front().filter(|record| filled + record.len() <= buffer.len()) {
            buffer[filled..][..record.len()].copy_from_slice(record);
            filled += record.len();
            entries.pop_front();
        }
        Ok(filled as c_long)
    }
}
