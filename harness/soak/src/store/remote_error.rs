//! Object store errors.

use squall_files::results::StoreError;

/// An object store cannot be opened, read or written.
#[derive(Debug, thiserror::Error)]
pub enum RemoteError {
    /// This build of Squall was compiled without object store support.
    #[error(
        "cannot open {address}: this build of squall has no object stores; build it with --features object-store, or \
         give a directory"
    )]
    NotBuiltIn {
        /// The user-supplied URL.
        address: String,
    },
    /// The URL is not a valid object store location.
    #[error(
        "cannot open {address}: {message}; pass an address such as s3://bucket/prefix or file:///directory"
    )]
    Address {
        /// The user-supplied URL.
        address: String,
        /// Why the URL is invalid.
        message: String,
    },
    /// An object store request failed.
    #[error("cannot {action} {place}: {message}; check the address and the AWS_… environment variables")]
    Refused {
        /// The attempted action as a verb, such as `write`.
        action: &'static str,
        /// The URL of the object.
        place: String,
        /// The object store's error message.
        message: String,
    },
    /// There is no soak to merge at the URL.
    #[error("{address} contains no soak; pass an address that `squall soak --upload` wrote to")]
    Empty {
        /// The user-supplied URL.
        address: String,
    },
    /// A local file or directory cannot be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
}
