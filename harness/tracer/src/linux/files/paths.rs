//! Resolves a tracee's path arguments to files that the tracer can access.

use std::ffi::{CString, OsStr};
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use libc::{c_int, pid_t};

use crate::linux::calls::Call;
use crate::linux::calls::requests::{FileRequest, NamedFile, Open, OpenFlags, PathArgument, Request};
use crate::linux::tracing::copies::own;
use crate::linux::tracing::memory::Memory;
use crate::linux::tracing::roots;

/// The path and flags of an `open` syscall.
#[derive(Debug)]
pub(crate) struct Opened {
    /// The absolute path in the sandbox.
    pub(crate) path: PathBuf,
    pub(crate) flags: c_int,
}

/// Makes a path argument absolute, from the sandbox's root. Returns `None` if the path or its base directory is
/// unreadable, in which case the kernel fails the syscall.
pub(crate) fn absolute(thread: pid_t, PathArgument { directory, text }: PathArgument) -> Option<PathBuf> {
    let text = Memory::of(thread).read_text(text).ok()?;
    let path = Path::new(OsStr::from_bytes(&text));
    if path.is_absolute() {
        return Some(roots::in_sandbox(thread, path));
    }
    Some(path_behind(thread, directory)?.join(path))
}

/// Opens a handle to an absolute path in the tracee's file system. Symbolic links cannot escape the tracee's root.
pub(crate) fn find(thread: pid_t, path: &Path) -> Option<File> {
    find_with(thread, path, 0)
}

fn find_with(thread: pid_t, path: &Path, flags: c_int) -> Option<File> {
    let (root, path) = roots::split(thread, path);
    let root = File::open(root).ok()?;
    let path = CString::new(path.as_os_str().as_bytes()).ok()?;
    let how = [(libc::O_PATH | libc::O_CLOEXEC | flags) as u64, 0, libc::RESOLVE_IN_ROOT];
    loop {
        // SAFETY: the path is NUL-terminated, and the size matches the struct. The call returns a new descriptor.
        let found = unsafe {
            own(libc::syscall(
                libc::SYS_openat2,
                root.as_raw_fd(),
                path.as_ptr(),
                how.as_ptr(),
                size_of_val(&how),
            ))
        };
        // Resolving `..` fails with `EAGAIN` if any process renames a file concurrently.
        if found.is_some() || std::io::Error::last_os_error().raw_os_error() != Some(libc::EAGAIN) {
            return found;
        }
    }
}

/// Returns the canonical path of a file argument inside the sandbox, or `None` if the tracer cannot find the file.
pub(crate) fn real_path(thread: pid_t, NamedFile { path, follows_link }: NamedFile) -> Option<PathBuf> {
    if path.text.is_null() || Memory::of(thread).read(path.text, 1).ok()? == [0] {
        return path_behind(thread, path.directory);
    }
    let flags = if follows_link { 0 } else { libc::O_NOFOLLOW };
    let file = find_with(thread, &absolute(thread, path)?, flags)?;
    fs::read_link(path_of(&file)).ok()
}

/// Returns the path of a thread's file descriptor, or its working directory for `AT_FDCWD`.
fn path_behind(thread: pid_t, descriptor: c_int) -> Option<PathBuf> {
    let link = match descriptor {
        libc::AT_FDCWD => format!("/proc/{thread}/cwd"),
        _ => format!("/proc/{thread}/fd/{descriptor}"),
    };
    fs::read_link(link).ok()
}

/// Returns a `/proc` path through which the tracer can reopen one of its own descriptors.
pub(crate) fn path_of(file: &File) -> PathBuf {
    format!("/proc/thread-self/fd/{}", file.as_raw_fd()).into()
}

/// Returns the path and flags of an `open`-family syscall, or `None` for other syscalls.
pub(crate) fn opened_by(thread: pid_t, call: &Call) -> Option<Opened> {
    let Request::File(FileRequest::Open(open)) = call.request() else { return None };
    opened(thread, *open)
}

/// Reads the path and flags of an `open` from tracee memory. Returns `None` if they are unreadable.
pub(super) fn opened(thread: pid_t, Open { mut path, flags }: Open) -> Option<Opened> {
    let flags = match flags {
        OpenFlags::Given(flags) => flags,
        OpenFlags::Behind(how) => {
            let memory = Memory::of(thread);
            let [flags, _mode, resolve] = memory.read_words(how).ok()?;
            // With `RESOLVE_IN_ROOT`, the directory acts as the root.
            if resolve & libc::RESOLVE_IN_ROOT != 0 {
                let slashes =
                    memory.read_text(path.text).ok()?.iter().take_while(|byte| **byte == b'/').count();
                path.text = path.text.plus(slashes as u64);
            }
            flags as c_int
        }
    };
    Some(Opened { path: absolute(thread, path)?, flags })
}
