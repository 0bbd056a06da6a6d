//! The files that the paths in a program's calls name, as the conductor reaches them.

use std::ffi::{CString, OsStr};
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use libc::{c_int, pid_t};

use super::descriptors::own;
use super::thread::{State, Thread};
use super::{Program, ptrace};

/// The argument of a call that stands for the current directory.
pub(super) const CURRENT: u64 = libc::AT_FDCWD as u64;

/// Returns the absolute path, as the program sees it, for a descriptor of a directory and the address of a path.
pub(super) fn absolute(thread: pid_t, directory: u64, address: u64) -> Option<PathBuf> {
    let text = ptrace::read_text(thread, address);
    let path = Path::new(OsStr::from_bytes(&text));
    if path.is_absolute() {
        return Some(path.to_owned());
    }
    let link = match directory as c_int {
        libc::AT_FDCWD => format!("/proc/{thread}/cwd"),
        descriptor => format!("/proc/{thread}/fd/{descriptor}"),
    };
    Some(fs::read_link(link).ok()?.join(path))
}

/// Returns a handle of the file at an absolute path of a program. Symbolic links stay within the program's root.
pub(super) fn find(thread: pid_t, path: &Path) -> Option<File> {
    let root = File::open(format!("/proc/{thread}/root")).ok()?;
    let path = CString::new(path.as_os_str().as_bytes()).ok()?;
    let how = [(libc::O_PATH | libc::O_CLOEXEC) as u64, 0, libc::RESOLVE_IN_ROOT];
    loop {
        // SAFETY: the path ends with a zero, and the structure has this size.
        let found = own(unsafe {
            libc::syscall(libc::SYS_openat2, root.as_raw_fd(), path.as_ptr(), how.as_ptr(), size_of_val(&how))
        });
        // The kernel gives up on `..` if any process renames a file meanwhile.
        if found.is_some() || std::io::Error::last_os_error().raw_os_error() != Some(libc::EAGAIN) {
            return found;
        }
    }
}

/// Returns a path by which the conductor can open the file of one of its descriptors again.
pub(super) fn path_of(file: &File) -> PathBuf {
    format!("/proc/thread-self/fd/{}", file.as_raw_fd()).into()
}

/// Returns the path and the flags of a call that opens a file; `None` for other calls.
pub(super) fn opened(thread: &Thread) -> Option<(PathBuf, c_int)> {
    let [first, second, third, ..] = thread.arguments();
    let (directory, path, flags) = match thread.call() {
        libc::SYS_open => (CURRENT, first, second as c_int),
        libc::SYS_creat => (CURRENT, first, libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC),
        libc::SYS_openat => (first, second, third as c_int),
        libc::SYS_openat2 => {
            let [flags, _, resolve] = ptrace::read_words(thread.id, third);
            // The directory may stand for the root.
            let text = ptrace::read_text(thread.id, second);
            let is_ignored = |byte: &&u8| **byte == b'/' && resolve & libc::RESOLVE_IN_ROOT != 0;
            (first, second + text.iter().take_while(is_ignored).count() as u64, flags as c_int)
        }
        _ => return None,
    };
    Some((absolute(thread.id, directory, path)?, flags))
}

impl Program {
    /// Lets the threads continue that wait to open the other end of the FIFO that this thread opens. Each attempt withdraws when
    /// it fails, so two of them never meet. The result stands in for both ends until this thread has made its attempt.
    pub(super) fn pair_fifo(&mut self, thread: &Thread) -> Option<File> {
        let end_of = |thread: &Thread| {
            let (path, flags) = opened(thread)?;
            let handle = find(thread.id, &path)?;
            let fifo = handle.metadata().ok().filter(|file| file.file_type().is_fifo())?;
            Some((handle, (fifo.dev(), fifo.ino()), flags & libc::O_ACCMODE))
        };
        let (handle, fifo, mode) = end_of(thread)?;
        let is_other_end = |index: &usize| {
            let other = &self.threads[*index];
            matches!(other.state, State::Blocked(_))
                && end_of(other).is_some_and(|(_, other, other_mode)| other == fifo && other_mode != mode)
        };
        let others: Vec<usize> = (0..self.threads.len()).filter(is_other_end).collect();
        others.first()?;
        let both_ends = File::options().read(true).write(true).open(path_of(&handle)).ok()?;
        for index in others {
            self.attempt_for_signal(index);
        }
        Some(both_ends)
    }
}
