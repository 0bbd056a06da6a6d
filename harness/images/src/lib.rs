//! Finds the image of a container, and unpacks it once into a cache. It needs no daemon, no root and no network.
//!
//! An image comes from an OCI layout, from an archive of `docker save`, or from the user's engine. All of them are foreign input:
//! no entry can leave the cache, and sizes have bounds.
//!
//! This is an internal crate of Squall, and offers nothing to users.
#![doc(hidden)]

mod accounts;
mod bundle;
mod cache;
mod engine;
mod frames;
mod image;
mod layer;
mod manifests;
mod search;
mod tree;

pub use accounts::Login;
#[doc(hidden)]
pub use cache::cache_directory;
pub use image::{HealthCheck, Image, Settings};
pub use search::Images;
