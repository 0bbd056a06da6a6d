//! Begins, resumes and names the directories of soaks in the results.

use std::path::PathBuf;

use super::error::StoreError;
use super::remote_error::RemoteError;
use super::remote_store::RemoteStore;
use super::soak_folder::SoakFolder;
use super::{NAMES_MAX, Store, numbered};

impl Store {
    /// Locks the choice between resuming a soak and beginning one, until the result is dropped.
    ///
    /// Without it, two processes that start at the same time would both find no soak to resume, and run the same one.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory of the results cannot be locked.
    #[cfg(unix)]
    pub fn lock_choice(&self) -> Result<std::fs::File, StoreError> {
        let locked = std::fs::File::open(&self.root).and_then(|folder| folder.lock().map(|()| folder));
        locked.map_err(StoreError::refused("lock", &self.root))
    }

    /// Does nothing: directories cannot be locked on this platform.
    #[cfg(not(unix))]
    #[expect(clippy::unnecessary_wraps, reason = "fails on other platforms")]
    pub fn lock_choice(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Creates the directory of a new soak and writes its configuration. `config` is the text of `soak.json`.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory cannot be created.
    pub fn begin_soak(&self, stamp: &str, config: &str) -> Result<SoakFolder, StoreError> {
        let folder = SoakFolder::begin(&self.root, &format!("soak-{stamp}"), config)?;
        self.point_latest_at(folder.path())?;
        Ok(folder)
    }

    /// Opens the newest soak with the same text of `soak.json` that has not ended.
    ///
    /// # Errors
    ///
    /// Returns an error if the results cannot be read, or another process runs the soak.
    pub fn resume_soak(&self, config: &str) -> Result<Option<SoakFolder>, StoreError> {
        let folder = SoakFolder::resume(&self.root, config)?;
        if let Some(folder) = &folder {
            self.point_latest_at(folder.path())?;
        }
        Ok(folder)
    }

    /// Downloads a soak with this configuration that has not ended, so that it can be resumed. Does nothing if there is
    /// none, or its directory exists already.
    ///
    /// # Errors
    ///
    /// Returns an error if the remote store refuses or the directory cannot be written.
    pub fn download_soak(&self, remote: &RemoteStore, config: &str) -> Result<(), RemoteError> {
        if let Some(name) = remote.unfinished(config)?.filter(|name| !self.root.join(name).exists()) {
            remote.download(&name, &self.root)?;
        }
        Ok(())
    }

    /// Returns a path below the results that a merged soak can use, because it does not exist yet.
    ///
    /// # Errors
    ///
    /// Returns an error if every numbered name exists already.
    pub fn merged_folder(&self, stamp: &str) -> Result<PathBuf, StoreError> {
        let name = format!("merged-{stamp}");
        let free = (1..=NAMES_MAX).map(|attempt| self.root.join(numbered(&name, attempt)));
        let free = free.into_iter().find(|path| !path.exists());
        free.ok_or_else(|| StoreError::NamesTaken { path: self.root.join(&name), tried: NAMES_MAX })
    }
}
