//! The patched tokio's `net` and `fs` modules on platforms without the libc shim. This file is compiled into tokio, not
//! Squall.

/// Simulated TCP and UDP. Unix sockets and pipes stay real.
pub mod net {
    pub use super::super::squall_host::net::{
        TcpListener, TcpSocket, TcpStream, ToSocketAddrs, UdpSocket, lookup_host, tcp,
    };
    pub use super::super::squall_net::*;
}

// Calls to unsimulated functions fail to compile, so nothing is written to the real disk by accident.
pub use super::squall_host::fs;
