//! Model programs need the sockets of Unix. On other platforms, none can be started.

use std::io;
use std::time::Duration;

/// A model program, of which there is none on this platform.
#[derive(Debug)]
pub(super) enum ModelProcess {}

impl ModelProcess {
    pub(super) fn start(_: &[String], _: Option<Duration>) -> io::Result<Self> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "model programs need Linux, macOS or another Unix"))
    }

    pub(super) fn ask(&mut self, _: &str) -> Result<String, String> {
        match *self {}
    }
}
