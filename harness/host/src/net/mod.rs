//! The types of `tokio::net`, under the same names, for software on a simulated host.
//!
//! Names of nodes are also their host names: `TcpStream::connect("n1:7379")`.

mod address;
mod options;
pub mod tcp;
mod tcp_listener;
mod tcp_socket;
mod tcp_stream;
mod udp_socket;

#[doc(hidden)]
pub use address::resolve_real_names;
pub use address::{ToSocketAddrs, lookup_host};
#[cfg(unix)]
#[doc(hidden)]
pub use options::open_placeholder;
pub use tcp_listener::TcpListener;
pub use tcp_socket::TcpSocket;
pub use tcp_stream::TcpStream;
pub use udp_socket::UdpSocket;
