//! Socket addresses and simulated host name resolution.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use crate::kernel;

static HAS_REAL_NAMES: AtomicBool = AtomicBool::new(false);

/// Delegates name resolution to the operating system. Used when each node runs in its own process.
pub fn resolve_real_names() {
    HAS_REAL_NAMES.store(true, Relaxed);
}

/// A value that resolves to socket addresses: a [`SocketAddr`], a string such as `n1:7379`, or a host and port pair.
pub trait ToSocketAddrs {
    /// Resolves this value to socket addresses.
    ///
    /// # Errors
    ///
    /// If the string has no port, or no simulated host has that name.
    fn resolve(&self) -> io::Result<Vec<SocketAddr>>;
}

/// Resolves a simulated host name and port to socket addresses.
///
/// # Errors
///
/// If the string has no port, or no simulated host has that name.
pub async fn lookup_host(host: impl ToSocketAddrs) -> io::Result<impl Iterator<Item = SocketAddr>> {
    host.resolve().map(Vec::into_iter)
}

impl<T: ToSocketAddrs + ?Sized> ToSocketAddrs for &T {
    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        (**self).resolve()
    }
}

impl ToSocketAddrs for str {
    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        let (host, port) = self.rsplit_once(':').ok_or_else(|| {
            let message = format!("{self:?} has no port: write host:port");
            io::Error::new(io::ErrorKind::InvalidInput, message)
        })?;
        let port: u16 = port.parse().map_err(|_| {
            io::Error::new(io::ErrorKind::InvalidInput, format!("{port:?} in {self:?} is no port"))
        })?;
        (host, port).resolve()
    }
}

impl ToSocketAddrs for String {
    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        self.as_str().resolve()
    }
}

impl ToSocketAddrs for (&str, u16) {
    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        if HAS_REAL_NAMES.load(Relaxed) {
            return Ok(std::net::ToSocketAddrs::to_socket_addrs(self)?.collect());
        }
        let ip = kernel::with(|kernel| kernel.lookup(self.0))??;
        Ok(vec![SocketAddr::new(ip, self.1)])
    }
}

impl ToSocketAddrs for (String, u16) {
    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        (self.0.as_str(), self.1).resolve()
    }
}

impl ToSocketAddrs for [SocketAddr] {
    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        Ok(self.to_vec())
    }
}

macro_rules! addresses {
    ($($address:ty),*) => {
        $(impl ToSocketAddrs for $address {
            fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
                Ok(vec![SocketAddr::from(*self)])
            }
        })*
    };
}

addresses!(SocketAddr, SocketAddrV4, SocketAddrV6, (IpAddr, u16), (Ipv4Addr, u16), (Ipv6Addr, u16));

/// Calls `act` with each address until one succeeds.
pub(super) fn first_that_works<T>(
    addresses: &impl ToSocketAddrs,
    mut act: impl FnMut(SocketAddr) -> io::Result<T>,
) -> io::Result<T> {
    let mut last = io::Error::new(io::ErrorKind::InvalidInput, "no address to use");
    for address in addresses.resolve()? {
        match act(address) {
            Ok(done) => return Ok(done),
            Err(error) => last = error,
        }
    }
    Err(last)
}
