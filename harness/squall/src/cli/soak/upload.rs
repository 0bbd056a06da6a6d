//! Keeps a copy of a soak in an object store up to date while the soak runs.
//!
//! A store that does not answer for a while does not delay the soak: the next update catches up. Only the final update
//! must succeed.

use std::time::Duration;

use crate::cli::console::Console;
use crate::store::{RemoteError, RemoteStore, SoakFolder, SoakUpload};

/// The time between two updates of the copy in the object store.
const INTERVAL: Duration = Duration::from_secs(20);

/// The copy of a soak in an object store, if the user asked for one.
pub(super) struct PeriodicUpload<'a> {
    console: &'a Console,
    upload: Option<SoakUpload>,
    last_update: Option<Duration>,
}

impl<'a> PeriodicUpload<'a> {
    /// Begins or continues the copy at an address. Without an address, all methods do nothing.
    pub(super) fn begin(
        console: &'a Console,
        address: Option<&str>,
        folder: &SoakFolder,
    ) -> Result<Self, RemoteError> {
        let upload = address.map(|address| RemoteStore::open(address)?.upload(folder.path())).transpose()?;
        Ok(Self { console, upload, last_update: None })
    }

    /// Updates the copy if the interval has passed. `now` is the time since the start of the soak.
    pub(super) fn update(&mut self, now: Duration) {
        let is_due = self.last_update.is_none_or(|last| now - last >= INTERVAL);
        let Some(upload) = self.upload.as_mut().filter(|_| is_due) else { return };
        self.last_update = Some(now);
        if let Err(error) = upload.update() {
            self.console.say(format!("  upload postponed: {error}"));
        }
    }

    /// Uploads everything that is missing after the end of the soak.
    pub(super) fn finish(self) -> Result<(), RemoteError> {
        if let Some(upload) = self.upload {
            self.console.say(format!("uploaded to {}", upload.finish()?));
        }
        Ok(())
    }
}
