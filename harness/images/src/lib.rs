//! Finds container images and unpacks each one once into a cache. Requires no daemon, root privileges or network.
//!
//! An image comes from an OCI layout, a `docker save` archive, or the user's container engine. All are treated as
//! untrusted input: no entry can escape the cache, and sizes are limited.
//!
//! This crate is internal to Squall and has no public API.
#![doc(hidden)]

mod accounts;
mod bundle;
mod cache;
mod engine;
mod eviction;
mod frames;
mod image;
mod interrupt;
mod layer;
mod manifests;
mod origin;
mod search;
mod stored_layer;
mod tree;

pub use accounts::Login;
pub use cache::cache_directory;
pub use image::{HealthCheck, Image, Settings};
pub use interrupt::interrupt_unpacking;
pub use manifests::is_same_repository;
pub use origin::Origin;
pub use search::Images;
