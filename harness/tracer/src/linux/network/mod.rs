//! The network of programs. Nothing passes between two nodes without the test, which delays, drops and delivers it.
//!
//! Programs use real sockets, in a namespace that reaches nothing else: see [`isolation`]. There are two ways to connect nodes.
//!
//! - Each machine has a network and an address of its own. The test reads and writes the packets at its [`card`], which [`netlink`]
//!   creates.
//! - All nodes share one loopback interface. The [`routes`] know which node has bound which port. A program's [`membership`] then
//!   leads its connections to a relay of the test, and hands its [`datagrams`] over.
//!
//! In both, the tracer binds sockets in the program's place, because the kernel would choose ports at random. [`addresses`] has
//! those calls.

pub(crate) mod addresses;
pub(crate) mod card;
mod datagrams;
pub(crate) mod interfaces;
pub(crate) mod isolation;
pub(crate) mod membership;
mod netlink;
pub(crate) mod routes;
