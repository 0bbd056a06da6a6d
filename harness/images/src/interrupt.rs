//! Stops the unpacking of images. The work then fails with an error, which removes its unfinished files.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

/// True if an interrupt was requested. The flag is global because signals apply to the whole process.
static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Makes all current and future unpacking in this process fail.
pub fn interrupt_unpacking() {
    IS_INTERRUPTED.store(true, Ordering::Relaxed);
}

/// Fails after an interrupt. The error's kind is not `Interrupted`, because readers retry on that.
pub(crate) fn check() -> io::Result<()> {
    if IS_INTERRUPTED.load(Ordering::Relaxed) { Err(io::Error::other("interrupted")) } else { Ok(()) }
}
