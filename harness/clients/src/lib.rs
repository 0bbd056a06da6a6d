//! The built-in client protocols, HTTP and Redis. They turn calls into request bytes and responses into replies, and do
//! no I/O.
//!
//! This crate is internal to Squall. Depend on `squall`, which re-exports its public API.

#[doc(hidden)]
pub mod calls;
#[doc(hidden)]
pub mod http_client;
#[doc(hidden)]
pub mod http_conditions;
#[doc(hidden)]
pub mod http_headers;
#[doc(hidden)]
pub mod large_values;
#[doc(hidden)]
pub mod redis_client;
#[doc(hidden)]
pub mod workloads;
