//! Errors from reading or writing results. Each message includes the cause, the path and a fix.

use std::io;
use std::path::{Path, PathBuf};

/// The error returned when a results file or directory cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// An I/O operation on a file or directory failed.
    #[error("cannot {action} {}: {source}; {}", path.display(), remedy(source))]
    Refused {
        /// The attempted action as a verb, such as `write`.
        action: &'static str,
        /// The path of the file or directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The results path is a file, not a directory.
    #[error("cannot write results to {}, because it is a file; choose another directory with --results", path.display())]
    NotAFolder {
        /// The results path, which points to a file.
        path: PathBuf,
    },
    /// The results directory has a `latest` that Squall did not write.
    #[error("cannot link {} to the results, because it exists and is not a link that Squall wrote; move it, or choose another directory with --results", path.display())]
    LatestIsTaken {
        /// The path of the file, directory or link.
        path: PathBuf,
    },
    /// A results directory contains a symlink, pipe or device.
    #[error("{} is a link, a pipe or a device, not a results file or directory; remove it", path.display())]
    Foreign {
        /// The path of the link, pipe or device.
        path: PathBuf,
    },
    /// A stored file name is not a single, normal path component.
    #[error("{name:?} cannot be the name of a file in {}; stored results contain this text as a name, so correct or remove them", folder.display())]
    NotAName {
        /// The directory in which the name was resolved.
        folder: PathBuf,
        /// The invalid name.
        name: String,
    },
    /// A command's output would overwrite its input.
    #[error("cannot write to {}, because the command reads this file; choose another one", path.display())]
    ReplacesInput {
        /// The path of the output.
        path: PathBuf,
    },
    /// A stored file is malformed.
    #[error("{}:{line}: {message}; `squall soak` did not write this: remove the directory, or choose another one", path.display())]
    Malformed {
        /// The path of the malformed file.
        path: PathBuf,
        /// The 1-based line of the error.
        line: usize,
        /// The parser's error message.
        message: String,
    },
    /// A directory does not hold the results of a soak.
    #[error("{} contains no soak; pass a directory that `squall soak` or `squall merge` wrote", path.display())]
    NotASoak {
        /// The directory that was expected to contain a soak.
        path: PathBuf,
    },
    /// Another process is already running the soak in this directory.
    #[error("another process is running the same `squall soak`, in {}; wait until it finishes, or begin a new \
     soak with --anew", path.display())]
    InUse {
        /// The path of the directory that is in use.
        path: PathBuf,
    },
    /// The name chosen for a new file or directory is already taken, as are all its numbered variants.
    #[error("{} and {tried} numbered names like it exist already, so the results have no free name; remove some of them", path.display())]
    NamesTaken {
        /// The base path, without a numeric suffix.
        path: PathBuf,
        /// The number of names that were tried.
        tried: u32,
    },
}

impl StoreError {
    /// Returns a closure that wraps an I/O error in [`StoreError::Refused`].
    pub fn refused<'a>(action: &'static str, path: &'a Path) -> impl FnOnce(io::Error) -> Self + 'a {
        move |source| Self::Refused { action, path: path.to_owned(), source }
    }

    /// Returns a closure that wraps a JSON parse error in [`StoreError::Malformed`].
    pub fn malformed(path: &Path) -> impl FnOnce(serde_json::Error) -> Self {
        move |error| Self::Malformed { path: path.to_owned(), line: error.line(), message: error.to_string() }
    }
}

/// Returns a suggested fix for an I/O error.
fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            "free some space, or choose another directory with --results"
        }
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
            "make the directory writable, or choose another one with --results"
        }
        io::ErrorKind::NotADirectory | io::ErrorKind::AlreadyExists => {
            "a part of this path is a file; choose another directory with --results"
        }
        io::ErrorKind::NotFound => "create the parent directory first",
        _ => "choose another path",
    }
}
