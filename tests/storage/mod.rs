//! Soaks and stored results, including corrupt files and I/O errors.

mod ci_output;
mod extreme_numbers;
mod incomplete;
#[cfg(feature = "io-faults")]
mod io_faults;
mod next_bug;
#[cfg(unix)]
mod one_system;
#[cfg(feature = "object-store")]
mod remote_store;
mod soak;
#[cfg(unix)]
mod stored_runs;
mod summary;
#[cfg(unix)]
mod temporary_files;
mod time;
#[cfg(unix)]
mod untrusted;
