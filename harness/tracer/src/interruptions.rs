//! Retries Squall's own system calls when a signal interrupts them, so that signals never change a run.
//!
//! Any thread may be interrupted, even if the process has no signal handler. For example, the kernel passes `SIGCHLD`
//! to another thread while the parent blocks signals to start its next child. `SA_RESTART` is no help for a socket with
//! a timeout. Signals for the programs under test are out of scope.

use std::io;

/// Repeats `call` until it returns anything other than `EINTR`. A timeout in `call` restarts with each attempt.
///
/// # Errors
///
/// Any other error of `call`.
pub fn retry_on_signal<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}
