//! The errors of stored results: the cause, the path, and the remedy.

use std::io;
use std::path::{Path, PathBuf};

/// A file or directory of results cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The operating system refused to read or write a file or directory.
    #[error("cannot {action} {}: {source}; {}", path.display(), remedy(source))]
    Refused {
        /// The attempted action as a verb, such as `write`.
        action: &'static str,
        /// The path of the file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A file is where the directory of the results should be.
    #[error("cannot write results to {}, because it is a file; give another directory with --results", path.display())]
    NotAFolder {
        /// The path of this file.
        path: PathBuf,
    },
    /// A link, a pipe or a device lies in a directory of results.
    #[error("{} is a link, a pipe or a device, not a file or directory of results; remove it", path.display())]
    Foreign {
        /// The path of the link, pipe or device.
        path: PathBuf,
    },
    /// A text that should name a file or directory leads elsewhere or nowhere.
    #[error("{name:?} cannot be the name of a file in {}; stored results contain this text as a name, so correct or remove them", folder.display())]
    NotAName {
        /// The directory in which the file would be.
        folder: PathBuf,
        /// The text.
        name: String,
    },
    /// The output of a command would replace its input.
    #[error("cannot write to {}, because the command reads this file; give another one", path.display())]
    ReplacesInput {
        /// The path of the output.
        path: PathBuf,
    },
    /// The text of a stored file is not what Squall writes.
    #[error("{}:{line}: {message}; `squall soak` did not write this: remove the directory, or give another one", path.display())]
    Malformed {
        /// The path of the file with the unexpected text.
        path: PathBuf,
        /// The line of the error, from 1.
        line: usize,
        /// The message of the parser.
        message: String,
    },
    /// A directory does not hold the results of a soak.
    #[error("{} holds no soak; give a directory that `squall soak` or `squall merge` wrote", path.display())]
    NotASoak {
        /// The path of this directory.
        path: PathBuf,
    },
    /// Another process runs the soak in a directory.
    #[error("another process runs the same `squall soak`, in {}; wait until it ends, or begin a new soak with --anew", path.display())]
    InUse {
        /// The path of the directory that is in use.
        path: PathBuf,
    },
    /// A name for a new directory or file exists already, and so do all its numbered variants.
    #[error("{} and {tried} numbered names like it exist already, so the results have no free name; remove some of them", path.display())]
    NamesTaken {
        /// The path with the name itself, without a number.
        path: PathBuf,
        /// The number of names that were tried.
        tried: u32,
    },
}

impl StoreError {
    /// Returns a function that turns an error of the operating system into a [`StoreError::Refused`].
    pub(crate) fn refused<'a>(action: &'static str, path: &'a Path) -> impl FnOnce(io::Error) -> Self + 'a {
        move |source| Self::Refused { action, path: path.to_owned(), source }
    }

    /// Returns a function that turns an error of the JSON parser into a [`StoreError::Malformed`].
    #[cfg(feature = "soaks")]
    pub(crate) fn malformed(path: &Path) -> impl FnOnce(serde_json::Error) -> Self {
        move |error| Self::Malformed { path: path.to_owned(), line: error.line(), message: error.to_string() }
    }
}

/// Returns what the user can do about an error of the operating system.
fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            "free some space, or give another directory with --results"
        }
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
            "make the directory writable, or give another one with --results"
        }
        io::ErrorKind::NotADirectory | io::ErrorKind::AlreadyExists => {
            "a part of this path is a file; give another directory with --results"
        }
        io::ErrorKind::NotFound => "create the parent directory first",
        _ => "give another path",
    }
}
