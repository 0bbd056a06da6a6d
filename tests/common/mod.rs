//! Helpers that several test modules share.

#[cfg(feature = "object-store")]
pub(crate) mod bucket;
pub(crate) mod command;
pub(crate) mod experiments;
pub(crate) mod needs;
pub(crate) mod page;
pub(crate) mod readable;
pub(crate) mod replicas;
pub(crate) mod signals;
pub(crate) mod written;
