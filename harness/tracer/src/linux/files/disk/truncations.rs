//! Flushes a file that was truncated to zero when it is closed, as ext4's `auto_da_alloc` does.
//!
//! Trapping `close` would stop a program for every socket. The disk therefore asks the kernel whether such a file is
//! still open for writing, whenever the answer matters: before a commit, and before a file is opened for writing.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use super::Disk;

/// The files that were truncated to zero and have not been flushed by a `close` since, keyed by inode.
pub(super) type Truncations = BTreeMap<u64, Truncation>;

#[derive(Clone, Debug, Default)]
pub(super) struct Truncation {
    /// Where the file was last found, relative to the disk's root. This saves a walk through all directories.
    path: PathBuf,
    /// True if the file may have new contents. `truncate` takes a path, so the file is opened only afterwards.
    pub(super) is_written: bool,
}

impl Disk {
    /// Starts the writeback of the truncated files that have been written and closed.
    pub(in crate::linux::files) fn flush_closed_files(&mut self) -> io::Result<()> {
        let written = self.truncations.iter().filter(|(_, truncation)| truncation.is_written);
        for file in written.map(|(file, _)| *file).collect::<Vec<_>>() {
            let opened = self.open_truncated(file)?;
            if opened.as_ref().is_some_and(has_writers) {
                continue;
            }
            self.truncations.remove(&file);
            if let Some(opened) = opened {
                self.files.begin(Some((file, opened)));
                self.journal.note_replacement(&mut self.files, file)?;
            }
        }
        Ok(())
    }

    /// Opens a truncated file for reading. Returns `None` if it has been deleted.
    fn open_truncated(&mut self, file: u64) -> io::Result<Option<File>> {
        let (root, path) = (&self.files.path, &mut self.truncations.entry(file).or_default().path);
        if !fs::symlink_metadata(root.join(&path)).is_ok_and(|found| found.ino() == file) {
            let Some(found) = self.files.all()?.remove(&file) else { return Ok(None) };
            *path = found.strip_prefix(root).expect("the path is on the simulated disk").into();
        }
        File::open(root.join(path)).map(Some)
    }
}

/// Returns true if any process has the file open for writing, in which case the kernel refuses a read lease. Where
/// leases are disabled, the file counts as closed, so that no data is lost that ext4 would keep.
fn has_writers(file: &File) -> bool {
    // SAFETY: the call takes no pointers.
    let set_lease = |kind: libc::c_int| unsafe { libc::fcntl(file.as_raw_fd(), libc::F_SETLEASE, kind) };
    if set_lease(libc::F_RDLCK) != 0 {
        return io::Error::last_os_error().raw_os_error() == Some(libc::EAGAIN);
    }
    set_lease(libc::F_UNLCK);
    false
}
