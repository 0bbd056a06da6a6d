//! Creates, resumes and names soak directories within the results directory.

use std::path::PathBuf;

use squall_files::results::{NAMES_MAX, Store, StoreError, numbered};

use super::remote_error::RemoteError;
use super::remote_store::RemoteStore;
use super::soak_directory::SoakDirectory;

/// The soaks in a results directory.
pub trait SoakStore {
    /// Locks the results directory while the caller decides whether to resume or start a soak. Dropping the file
    /// releases the lock.
    ///
    /// Without the lock, two processes starting together would both find nothing to resume and would run the same soak
    /// twice.
    ///
    /// # Errors
    ///
    /// Returns an error if the results directory cannot be locked.
    #[cfg(unix)]
    fn lock_choice(&self) -> Result<std::fs::File, StoreError>;

    /// Does nothing: directories cannot be locked on this platform.
    #[cfg(not(unix))]
    fn lock_choice(&self) -> Result<(), StoreError>;

    /// Creates the directory of a new soak and writes its configuration. `config` is the text of `soak.json`.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory cannot be created.
    fn begin_soak(&self, stamp: &str, config: &str) -> Result<SoakDirectory, StoreError>;

    /// Opens the newest unfinished soak whose `soak.json` matches `config`.
    ///
    /// # Errors
    ///
    /// Returns an error if the results cannot be read, or another process runs the soak.
    fn resume_soak(&self, config: &str) -> Result<Option<SoakDirectory>, StoreError>;

    /// Downloads an unfinished soak with this configuration so that it can be resumed. Does nothing if there is none or
    /// it already exists locally.
    ///
    /// # Errors
    ///
    /// Returns an error if a request fails or the directory cannot be written.
    fn download_soak(&self, remote: &RemoteStore, config: &str) -> Result<(), RemoteError>;

    /// Returns an unused path in the results directory for a merged soak.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory name and all its numbered variants are already taken.
    fn merged_directory(&self, stamp: &str) -> Result<PathBuf, StoreError>;
}

impl SoakStore for Store {
    #[cfg(unix)]
    fn lock_choice(&self) -> Result<std::fs::File, StoreError> {
        let locked =
            std::fs::File::open(self.root()).and_then(|directory| directory.lock().map(|()| directory));
        locked.map_err(StoreError::refused("lock", self.root()))
    }

    #[cfg(not(unix))]
    fn lock_choice(&self) -> Result<(), StoreError> {
        Ok(())
    }

    fn begin_soak(&self, stamp: &str, config: &str) -> Result<SoakDirectory, StoreError> {
        let directory = SoakDirectory::begin(self.root(), &format!("soak-{stamp}"), config)?;
        self.point_latest_at(directory.path())?;
        Ok(directory)
    }

    fn resume_soak(&self, config: &str) -> Result<Option<SoakDirectory>, StoreError> {
        let directory = SoakDirectory::resume(self.root(), config)?;
        if let Some(directory) = &directory {
            self.point_latest_at(directory.path())?;
        }
        Ok(directory)
    }

    fn download_soak(&self, remote: &RemoteStore, config: &str) -> Result<(), RemoteError> {
        if let Some(name) = remote.unfinished(config)?.filter(|name| !self.root().join(name).exists()) {
            remote.download(&name, self.root())?;
        }
        Ok(())
    }

    fn merged_directory(&self, stamp: &str) -> Result<PathBuf, StoreError> {
        let name = format!("merged-{stamp}");
        let free = (1..=NAMES_MAX).map(|attempt| self.root().join(numbered(&name, attempt)));
        let free = free.into_iter().find(|path| !path.exists());
        free.ok_or_else(|| StoreError::NamesTaken { path: self.root().join(&name), tried: NAMES_MAX })
    }
}
