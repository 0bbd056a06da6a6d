//! The directories of soaks, on this machine and in an object store.

mod downloaded_soaks;
mod first_failure;
mod lines;
mod merged_directory;
#[cfg(feature = "object-store")]
mod object_store_client;
mod objects;
mod remote_error;
mod remote_store;
mod soak_directory;
pub(crate) mod soak_host;
mod soaks;

pub use downloaded_soaks::DownloadedSoaks;
pub use first_failure::{first_failure, is_soak};
pub use merged_directory::{MergedDirectory, SoakSource};
pub use remote_error::RemoteError;
pub use remote_store::{RemoteStore, SoakUpload};
pub use soak_directory::{SoakDirectory, SoakPages, failure_path, read_failures};
pub(crate) use soak_directory::{USAGE, read_json, write_json};
pub use soaks::SoakStore;

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests prepare their own files")]
mod tests;
