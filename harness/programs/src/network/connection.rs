//! A connection between a program and the simulated network: a socket on one side, pieces of bytes on the other.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use socket2::{Domain, SockRef, Socket, Type};
use squall_tracer::widen;

use crate::network::wire::WireStream;

/// The most bytes that are read at once, and the size of the pieces.
const READ_BYTES_MAX: usize = 1 << 20;
const PIECE_BYTES: usize = 1 << 14;
/// The real time after which a connection counts as refused. On a loopback, one that can begin does so within the call.
const CONNECT_MAX: Duration = Duration::from_secs(1);
/// The most connections that wait at a listener.
const BACKLOG: i32 = 4_096;

/// Opens the listener at which a node's connections to all addresses of the run's own network end.
pub(crate) fn relay(port: u16) -> io::Result<TcpListener> {
    let listen = |address: SocketAddr| {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        if address.is_ipv6() {
            socket.set_only_v6(false)?;
        }
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        io::Result::Ok(socket.into())
    };
    listen((Ipv6Addr::UNSPECIFIED, port).into()).or_else(|_| listen((Ipv4Addr::UNSPECIFIED, port).into()))
}

/// The bytes that a program has sent since the last read, and whether the connection is over.
#[derive(Debug, Default)]
pub(crate) struct Sent {
    pub(crate) bytes: Vec<u8>,
    /// The program sends nothing more.
    pub(crate) has_ended: bool,
    /// The program has broken the connection off.
    pub(crate) is_broken: bool,
}

/// The way to a program. It never blocks.
#[derive(Debug)]
enum Stream {
    /// A socket in the network that nodes share.
    Socket(TcpStream),
    Wire(WireStream),
}

/// One end of a connection, which leads to a program.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: Stream,
    /// The bytes for which the program has no room yet.
    pending: VecDeque<u8>,
    /// True if the other end sends nothing more.
    is_ending: bool,
    /// True if the program sends nothing more.
    has_ended: bool,
}

impl From<WireStream> for Connection {
    fn from(stream: WireStream) -> Self {
        Self::on(Stream::Wire(stream))
    }
}

impl Connection {
    fn on(stream: Stream) -> Self {
        Self { stream, pending: VecDeque::new(), is_ending: false, has_ended: false }
    }

    /// Connects to an address at which a program listens, from a port that the program may see.
    pub(crate) fn open(to: SocketAddr, from: u16) -> io::Result<Self> {
        let loopback: IpAddr =
            if to.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
        let socket = Socket::new(Domain::for_address(to), Type::STREAM, None)?;
        widen(&socket);
        socket.bind(&SocketAddr::new(loopback, from).into())?;
        // If the program accepts nothing and its queue is full, the kernel would wait for minutes.
        socket.set_write_timeout(Some(CONNECT_MAX))?;
        socket.connect(&to.into())?;
        Self::new(socket.into())
    }

    /// Takes a socket that leads to a program.
    pub(crate) fn new(socket: TcpStream) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        socket.set_nodelay(true)?;
        // A closed connection leaves nothing behind that would block its port.
        SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
        Ok(Self::on(Stream::Socket(socket)))
    }

    /// Completes a connection that the program has asked for. In a shared network, it is complete already.
    pub(crate) fn accept(&self) {
        if let Stream::Wire(stream) = &self.stream {
            stream.accept();
        }
    }

    /// Passes bytes to the program, as far as it has room. Returns false if it has broken the connection off.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> bool {
        self.pending.extend(bytes);
        self.flush()
    }

    /// Lets the program see the end of the connection behind all bytes. Returns false if it has broken the connection off.
    pub(crate) fn end(&mut self) -> bool {
        self.is_ending = true;
        self.flush()
    }

    /// Passes on the bytes that wait.
    pub(crate) fn flush(&mut self) -> bool {
        while !self.pending.is_empty() {
            let written = match &mut self.stream {
                Stream::Socket(socket) => socket.write(self.pending.as_slices().0),
                Stream::Wire(stream) => stream.write(self.pending.as_slices().0),
            };
            match written {
                Ok(written) => drop(self.pending.drain(..written)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return true,
                Err(_) => return false,
            }
        }
        match &self.stream {
            _ if !self.is_ending => {}
            Stream::Socket(socket) => drop(socket.shutdown(Shutdown::Write)),
            Stream::Wire(stream) => stream.end(),
        }
        true
    }

    /// Returns what the program has sent. `None` if that is nothing.
    pub(crate) fn read(&mut self) -> Option<Sent> {
        self.read_up_to(READ_BYTES_MAX)
    }

    /// Does the same for at most so many bytes.
    pub(crate) fn read_up_to(&mut self, bytes_max: usize) -> Option<Sent> {
        if self.has_ended {
            return None;
        }
        let (mut sent, mut buffer) = (Sent::default(), [0; PIECE_BYTES]);
        while sent.bytes.len() < bytes_max {
            let buffer = &mut buffer[..PIECE_BYTES.min(bytes_max - sent.bytes.len())];
            let read = match &mut self.stream {
                Stream::Socket(socket) => socket.read(buffer),
                Stream::Wire(stream) => stream.read(buffer),
            };
            match read {
                Ok(0) => (sent.has_ended, self.has_ended) = (true, true),
                Ok(count) => {
                    sent.bytes.extend_from_slice(&buffer[..count]);
                    continue;
                }
                Err(error) => sent.is_broken = error.kind() != io::ErrorKind::WouldBlock,
            }
            break;
        }
        (!sent.bytes.is_empty() || sent.has_ended || sent.is_broken).then_some(sent)
    }

    /// Returns for each connection whether there is something to read.
    pub(crate) fn are_readable<'a>(connections: impl Iterator<Item = &'a Self> + Clone) -> Vec<bool> {
        let socket = |connection: &'a Self| match &connection.stream {
            Stream::Socket(socket) => Some(PollFd::new(socket, PollFlags::IN)),
            Stream::Wire(_) => None,
        };
        let mut polled: Vec<_> = connections.clone().filter_map(socket).collect();
        // After an error, each connection is read.
        let is_asked = polled.is_empty() || poll(&mut polled, Some(&Timespec::default())).is_ok();
        let mut sockets = polled.iter().map(|socket| !is_asked || !socket.revents().is_empty());
        let is_readable = |connection: &Self| match &connection.stream {
            Stream::Socket(_) => sockets.next() == Some(true),
            Stream::Wire(stream) => stream.is_readable(),
        };
        connections.map(is_readable).collect()
    }

    /// Returns the number of bytes for which the program has no room yet.
    pub(crate) fn pending_bytes(&self) -> u64 {
        self.pending.len() as u64
    }

    /// Returns true if the program sends nothing more.
    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Returns true if the other end sends nothing more.
    pub(crate) fn is_ending(&self) -> bool {
        self.is_ending
    }

    /// Returns true if neither side sends anything more.
    pub(crate) fn is_over(&self) -> bool {
        let is_flushed = || if let Stream::Wire(stream) = &self.stream { stream.is_flushed() } else { true };
        self.has_ended && self.is_ending && self.pending.is_empty() && is_flushed()
    }
}
