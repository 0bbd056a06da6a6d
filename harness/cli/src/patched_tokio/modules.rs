//! The modules `net` and `fs` of the patched tokio, on platforms whose C library Squall does not replace. This file is compiled
//! as a part of tokio, not of Squall.

/// Simulated TCP and UDP. Unix sockets and pipes stay real.
pub mod net {
    pub use super::super::squall_host::net::{
        TcpListener, TcpSocket, TcpStream, ToSocketAddrs, UdpSocket, lookup_host, tcp,
    };
    pub use super::super::squall_net::*;
}

// A function that is not simulated does not compile, so that no file reaches the real disk by accident.
pub use super::squall_host::fs;
