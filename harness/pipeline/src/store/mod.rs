//! Writes the results of runs and soaks. No other part of the crate writes files, and only `squall_files`
//! replaces or deletes them.
//!
//! Each directory is written under a hidden name, fsynced and then renamed, so an incomplete one is never mistaken for
//! a result. All sizes and counts are bounded. The caller supplies timestamps as strings.

pub mod build;
pub mod host_file;
pub mod input_checksums;
#[cfg(feature = "programs")]
pub(crate) mod measurements;
mod plan_file;
pub mod result_file;
pub mod run_directory;
mod sources;

pub use build::{build_id, files_id, have_other_files};
pub use plan_file::spec_text;
pub use run_directory::{RunFiles, RunPlace, SYSTEM_NAME_FILE, remove_run, stored_system_name};
pub use sources::{SourceFiles, read_sources, write_sources};
