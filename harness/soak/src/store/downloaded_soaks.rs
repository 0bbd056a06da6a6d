//! Soaks that are downloaded from an object store for a merge, and deleted afterwards.

use std::path::PathBuf;

use squall_files::results::{Store, stage};

use super::remote_error::RemoteError;
use super::remote_store::RemoteStore;

/// A hidden directory of downloaded soaks, which is deleted when this value is dropped.
#[derive(Debug)]
pub struct DownloadedSoaks {
    _directory: squall_files::Staged,
}

impl DownloadedSoaks {
    /// Downloads all soaks at an object store URL and returns their local directories.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no soak, or one cannot be downloaded.
    pub fn download(store: &Store, address: &str) -> Result<(Self, Vec<PathBuf>), RemoteError> {
        let remote = RemoteStore::open(address)?;
        let names = remote.soaks()?;
        if names.is_empty() {
            return Err(RemoteError::Empty { address: address.to_owned() });
        }
        let directory = stage(&store.root().join("downloaded"))?;
        let directories = names.iter().map(|name| remote.download(name, &directory.path()));
        let directories = directories.collect::<Result<Vec<_>, _>>()?;
        Ok((Self { _directory: directory }, directories))
    }
}
