//! The built-in client protocols, HTTP and Redis. They turn calls into request bytes and responses into replies, and do
//! no I/O.
//!
//! This crate is internal to Squall. Depend on `squall`, which re-exports its public API.

#![expect(missing_docs, reason = "most public items serve only the other crates of Squall")]

pub mod calls;
pub mod http_client;
pub mod http_conditions;
pub mod http_headers;
pub mod http_response;
pub mod large_values;
pub mod redis_client;
pub mod workloads;
