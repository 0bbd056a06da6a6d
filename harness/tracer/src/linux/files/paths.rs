//! The files that the paths in a program's calls name, as the tracer reaches them.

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

/// The file that a call opens.
#[derive(Debug)]
pub(crate) struct Opened {
    /// The absolute path, as the program sees it.
    pub(crate) path: PathBuf,
    pub(crate) flags: c_int,
}

/// Returns the absolute form of a path, as the program sees it. `None` if the path or its directory cannot be read; the kernel then
/// fails the call.
pub(crate) fn absolute(thread: pid_t, PathArgument { directory, text }: PathArgument) -> Option<PathBuf> {
    let text = Memory::of(thread).read_text(text).ok()?;
    let path = Path::new(OsStr::from_bytes(&text));
    if path.is_absolute() {
        return Some(path.to_owned());
    }
    Some(path_behind(thread, directory)?.join(path))
}

/// Returns a handle of the file at an absolute path of a program. Symbolic links stay within the program's root.
pub(crate) fn find(thread: pid_t, path: &Path) -> Option<File> {
    find_with(thread, path, 0)
}

fn find_with(thread: pid_t, path: &Path, flags: c_int) -> Option<File> {
    let root = File::open(format!("/proc/{thread}/root")).ok()?;
    let path = CString::new(path.as_os_str().as_bytes()).ok()?;
    let how = [(libc::O_PATH | libc::O_CLOEXEC | flags) as u64, 0, libc::RESOLVE_IN_ROOT];
    loop {
        // SAFETY: the path ends with a zero, and the structure has this size. The call returns a new descriptor.
        let found = unsafe {
            own(libc::syscall(
                libc::SYS_openat2,
                root.as_raw_fd(),
                path.as_ptr(),
                how.as_ptr(),
                size_of_val(&how),
            ))
        };
        // The kernel gives up on `..` if any process renames a file meanwhile.
        if found.is_some() || std::io::Error::last_os_error().raw_os_error() != Some(libc::EAGAIN) {
            return found;
        }
    }
}

/// Returns the path without symbolic links that a file of a call has on its machine. `None` if the tracer cannot find the file.
pub(crate) fn real_path(thread: pid_t, NamedFile { path, follows_link }: NamedFile) -> Option<PathBuf> {
    if path.text.is_null() || Memory::of(thread).read(path.text, 1).ok()? == [0] {
        return path_behind(thread, path.directory);
    }
    let flags = if follows_link { 0 } else { libc::O_NOFOLLOW };
    let file = find_with(thread, &absolute(thread, path)?, flags)?;
    fs::read_link(path_of(&file)).ok()
}

/// Returns the path of a descriptor of a thread, or of its working directory.
fn path_behind(thread: pid_t, descriptor: c_int) -> Option<PathBuf> {
    let link = match descriptor {
        libc::AT_FDCWD => format!("/proc/{thread}/cwd"),
        _ => format!("/proc/{thread}/fd/{descriptor}"),
    };
    fs::read_link(link).ok()
}

/// Returns a path by which the tracer can open the file of one of its descriptors again.
pub(crate) fn path_of(file: &File) -> PathBuf {
    format!("/proc/thread-self/fd/{}", file.as_raw_fd()).into()
}

/// Returns the file that a call of a thread opens; `None` for other calls.
pub(crate) fn opened_by(thread: pid_t, call: &Call) -> Option<Opened> {
    let Request::File(FileRequest::Open(open)) = call.request() else { return None };
    opened(thread, *open)
}

/// Returns the file that a thread opens. `None` if its arguments cannot be read.
pub(super) fn opened(thread: pid_t, Open { mut path, flags }: Open) -> Option<Opened> {
    let flags = match flags {
        OpenFlags::Given(flags) => flags,
        OpenFlags::Behind(how) => {
            let memory = Memory::of(thread);
            let [flags, _mode, resolve] = memory.read_words(how).ok()?;
            // The directory may stand for the root.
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
