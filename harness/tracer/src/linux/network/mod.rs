//! Networking for traced programs. All traffic between nodes goes through the simulator, which delays, drops or
//! delivers it.
//!
//! Programs use real sockets in an isolated network namespace (see [`isolation`]). Nodes can be connected in two ways:
//!
//! - Each machine has its own namespace and IP address. The simulator reads and writes packets on its [`nic`], which
//!   [`netlink`] creates.
//! - All nodes share one loopback interface, and the [`routes`] track which node has bound which port. A program's
//!   [`membership`] redirects its connections to a relay in the simulator and hands over its [`datagrams`].
//!
//! In both cases, the tracer binds sockets on the program's behalf, because the kernel would pick ephemeral ports at
//! random. See [`addresses`].
//!
//! Four more modules hide the kernel's randomness and real time: [`shared_ports`], [`keepalive`], [`tcp_info`] and
//! [`route_replies`]. The first two keep their per-socket state in [`marks`].

pub(crate) mod addresses;
mod datagrams;
pub(crate) mod interfaces;
pub(crate) mod isolation;
pub(crate) mod keepalive;
pub(crate) mod marks;
pub(crate) mod membership;
mod netlink;
pub(crate) mod nic;
pub(crate) mod route_replies;
pub(crate) mod routes;
mod shared_ports;
pub(crate) mod tcp_info;
