//! A drop-in replacement for `tokio::net` on simulated hosts.
//!
//! A node's name is also its host name: `TcpStream::connect("n1:7379")`.

mod address;
mod options;
pub mod tcp;
mod tcp_listener;
mod tcp_socket;
mod tcp_stream;
mod udp_socket;

pub use address::resolve_real_names;
pub use address::{ToSocketAddrs, lookup_host};
#[cfg(unix)]
pub use options::open_placeholder;
pub use tcp_listener::TcpListener;
pub use tcp_socket::TcpSocket;
pub use tcp_stream::TcpStream;
pub use udp_socket::UdpSocket;
