//! Omits the test's real files from listings of the working directory, in a node that has its own process.
//!
//! The files can still be opened, as on a simulated disk. Only the executable's own calls of `readdir` are affected.

use std::ffi::CStr;
use std::os::unix::fs::MetadataExt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::allocations::redirect;

struct HiddenEntries {
    /// The device and inode numbers of the directory.
    directory: (u64, u64),
    names: Vec<String>,
}

static HIDDEN: OnceLock<HiddenEntries> = OnceLock::new();
/// The address of the original `readdir`, which equals `readdir64` on 64-bit platforms.
static READDIR: AtomicUsize = AtomicUsize::new(0);

/// Returns true if this process can create files in its working directory.
pub fn can_write_working_directory() -> bool {
    // SAFETY: the path is NUL-terminated.
    unsafe { libc::access(c".".as_ptr(), libc::W_OK) == 0 }
}

/// Hides these names in later listings of the current directory. Call it before the process starts other threads.
pub fn hide_entries(names: &[String]) {
    let Ok(directory) = std::fs::metadata(".") else { return };
    if HIDDEN
        .set(HiddenEntries { directory: (directory.dev(), directory.ino()), names: names.to_vec() })
        .is_ok()
    {
        for function in [c"readdir", c"readdir64"] {
            // SAFETY: the replacement has the same contract as the original, which it calls through the stored address.
            unsafe { redirect(function, &READDIR, read_visible_entry as *const () as usize) };
        }
    }
}

unsafe extern "C" fn read_visible_entry(stream: *mut libc::DIR) -> *mut libc::dirent64 {
    type Readdir = unsafe extern "C" fn(*mut libc::DIR) -> *mut libc::dirent64;
    // SAFETY: `redirect` has stored the address of `readdir`.
    let original = unsafe { std::mem::transmute::<usize, Readdir>(READDIR.load(Relaxed)) };
    loop {
        // SAFETY: the caller passes an open stream.
        let entry = unsafe { original(stream) };
        if entry.is_null() {
            return entry;
        }
        // SAFETY: the stream is open, and an entry has a NUL-terminated name.
        let (directory, name) =
            unsafe { (libc::dirfd(stream), CStr::from_ptr((&raw const (*entry).d_name).cast())) };
        if !is_hidden(directory, name) {
            return entry;
        }
    }
}

fn is_hidden(directory: libc::c_int, name: &CStr) -> bool {
    let Some(hidden) = HIDDEN.get() else { return false };
    if !hidden.names.iter().any(|hidden| hidden.as_bytes() == name.to_bytes()) {
        return false;
    }
    // SAFETY: all zeros is a valid `stat`, and `fstat` writes only to it.
    let status = unsafe {
        let mut status: libc::stat = std::mem::zeroed();
        libc::fstat(directory, &raw mut status);
        status
    };
    (status.st_dev, status.st_ino) == hidden.directory
}
