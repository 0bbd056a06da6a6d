//! The errors of object stores.

use super::error::StoreError;

/// An object store cannot be opened, read or written.
#[derive(Debug, thiserror::Error)]
pub enum RemoteError {
    /// This build of Squall has no client for object stores.
    #[error(
        "cannot open {address}: this build of squall has no object stores; build it with --features object-store, or \
         give a directory"
    )]
    NotBuiltIn {
        /// The address that the user gave.
        address: String,
    },
    /// The address names no object store.
    #[error("cannot open {address}: {message}; give an address such as s3://bucket/prefix or file:///folder")]
    Address {
        /// The address that the user gave.
        address: String,
        /// The reason why the address is wrong.
        message: String,
    },
    /// The object store refused a request.
    #[error(
        "cannot {action} {place}: {message}; check the address and the AWS_… variables of the environment"
    )]
    Refused {
        /// The attempted action as a verb, such as `write`.
        action: &'static str,
        /// The address of the object.
        place: String,
        /// The message of the object store.
        message: String,
    },
    /// The address holds no soak that could be merged.
    #[error("{address} holds no soak; give an address that `squall soak --upload` wrote to")]
    Empty {
        /// The address that the user gave.
        address: String,
    },
    /// A local file or directory cannot be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
}
