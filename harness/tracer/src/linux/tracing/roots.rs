//! The root directories of tracees that have called `chroot`.
//!
//! The tracer always names a file by its path from the sandbox's root, as the links in `/proc` do.

use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};

use libc::pid_t;

thread_local! {
    /// True if a tracee of this thread has changed its root. Until then, no path needs an extra syscall.
    static HAS_CHANGED: Cell<bool> = const { Cell::new(false) };
}

/// Records that a thread has called `chroot`.
pub(crate) fn note_chroot(thread: pid_t) {
    HAS_CHANGED.set(HAS_CHANGED.get() || read(thread).is_some());
}

fn read(thread: pid_t) -> Option<PathBuf> {
    fs::read_link(format!("/proc/{thread}/root")).ok().filter(|root| root != Path::new("/"))
}

fn changed(thread: pid_t) -> Option<PathBuf> {
    HAS_CHANGED.get().then(|| read(thread))?
}

/// Converts a thread's absolute path to a path from the sandbox's root.
pub(crate) fn in_sandbox(thread: pid_t, path: &Path) -> PathBuf {
    changed(thread).map_or_else(|| path.into(), |root| root.join(path.strip_prefix("/").unwrap_or(path)))
}

/// Splits a sandbox path into the tracer's path to a root directory, and a path to resolve there. That root is the thread's
/// own, unless the file is outside of it.
pub(crate) fn split(thread: pid_t, path: &Path) -> (String, &Path) {
    let own = format!("/proc/{thread}/root");
    let Some(root) = changed(thread) else { return (own, path) };
    match path.strip_prefix(&root) {
        Ok(rest) if rest.as_os_str().is_empty() => (own, Path::new("/")),
        Ok(rest) => (own, rest),
        Err(_) => (own + &"/..".repeat(root.components().count() - 1), path),
    }
}
