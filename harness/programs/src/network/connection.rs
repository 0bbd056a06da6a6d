//! Bridges a program's socket to the simulated network, which carries the byte stream in chunks.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use socket2::{Domain, SockRef, Socket, Type};
use squall_tracer::{retry_on_signal, widen};

use crate::network::test_traffic::ConnectionWatch;
use crate::network::wire::WireStream;

/// The maximum number of bytes to read at once, in chunks of `CHUNK_BYTES`.
const READ_BYTES_MAX: usize = 1 << 20;
const CHUNK_BYTES: usize = 1 << 14;
/// The real-time timeout after which a connection counts as refused. A successful loopback `connect` is immediate.
const CONNECT_MAX: Duration = Duration::from_secs(1);
/// The `listen` backlog.
const BACKLOG: i32 = 4_096;

/// Opens the listener that intercepts a node's connections to any address in the run's private network.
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

/// The bytes that a program has sent since the last read, and whether it closed the connection.
#[derive(Debug, Default)]
pub(crate) struct Sent {
    pub(crate) bytes: Vec<u8>,
    /// True if the program has closed its sending side.
    pub(crate) has_ended: bool,
    /// True if the program has reset the connection.
    pub(crate) is_broken: bool,
}

/// A non-blocking byte stream to a program.
#[derive(Debug)]
enum Stream {
    /// A socket on the shared loopback network.
    Socket(TcpStream),
    Wire(WireStream),
}

/// Squall's end of a TCP connection with a program.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: Stream,
    /// Bytes waiting for space in the program's receive buffer.
    pending: VecDeque<u8>,
    /// True if the remote peer has finished sending.
    is_ending: bool,
    /// True if the program has finished sending.
    has_ended: bool,
    /// The observer of the connection, if a test has opened it.
    watch: Option<ConnectionWatch>,
}

impl From<WireStream> for Connection {
    fn from(stream: WireStream) -> Self {
        Self::on(Stream::Wire(stream))
    }
}

impl Connection {
    fn on(stream: Stream) -> Self {
        Self { stream, pending: VecDeque::new(), is_ending: false, has_ended: false, watch: None }
    }

    pub(crate) fn watched_by(self, watch: Option<ConnectionWatch>) -> Self {
        Self { watch, ..self }
    }

    /// Tells the observer, if there is one, to which node the connection leads.
    pub(crate) fn note_destination(&mut self, node: u32) {
        self.watch.iter_mut().for_each(|watch| watch.server = node);
    }

    /// Connects to a program's listening address from source port `from`, which the program can observe.
    pub(crate) fn open(to: SocketAddr, from: u16) -> io::Result<Self> {
        let loopback: IpAddr =
            if to.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
        let socket = Socket::new(Domain::for_address(to), Type::STREAM, None)?;
        widen(&socket);
        socket.bind(&SocketAddr::new(loopback, from).into())?;
        // Without a timeout, `connect` would block for minutes if the program's accept queue is full.
        socket.set_write_timeout(Some(CONNECT_MAX))?;
        // `Socket::connect_timeout` would read the simulated clock once per signal, and each read advances it.
        retry_on_signal(|| socket.connect(&to.into()))?;
        // A program may bind the source port later.
        socket.set_reuse_address(true)?;
        Self::new(socket.into())
    }

    /// Wraps a socket that is connected to a program.
    pub(crate) fn new(socket: TcpStream) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        socket.set_nodelay(true)?;
        // Skip `TIME_WAIT` on close, so that the port can be reused immediately.
        SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
        Ok(Self::on(Stream::Socket(socket)))
    }

    /// Completes the handshake for a connection that the program initiated. A no-op on a shared network.
    pub(crate) fn accept(&mut self) {
        self.watch.iter_mut().for_each(ConnectionWatch::note_accepted);
        if let Stream::Wire(stream) = &self.stream {
            stream.accept();
        }
    }

    /// Returns the stream whose socket has simulated timers. A shared network has none.
    pub(crate) fn wire(&self) -> Option<&WireStream> {
        if let Stream::Wire(stream) = &self.stream { Some(stream) } else { None }
    }

    /// Writes bytes to the program, buffering any that do not fit. Returns false if the program reset the connection.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> bool {
        self.watch.iter_mut().for_each(|watch| watch.note_response(bytes));
        self.pending.extend(bytes);
        self.flush()
    }

    /// Sends EOF to the program after all buffered bytes. Returns false if the program reset the connection.
    pub(crate) fn end(&mut self) -> bool {
        self.watch.iter_mut().for_each(ConnectionWatch::note_server_end);
        self.is_ending = true;
        self.flush()
    }

    /// Writes buffered bytes to the program.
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

    /// Reads the data that the program has sent. Returns `None` if nothing is available.
    pub(crate) fn read(&mut self) -> Option<Sent> {
        self.read_up_to(READ_BYTES_MAX)
    }

    /// Like `read`, but reads at most `bytes_max` bytes.
    pub(crate) fn read_up_to(&mut self, bytes_max: usize) -> Option<Sent> {
        if self.has_ended {
            return None;
        }
        let (mut sent, mut buffer) = (Sent::default(), [0; CHUNK_BYTES]);
        while sent.bytes.len() < bytes_max {
            let buffer = &mut buffer[..CHUNK_BYTES.min(bytes_max - sent.bytes.len())];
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
        if let Some(watch) = &mut self.watch {
            watch.note_request(&sent.bytes);
            if sent.has_ended || sent.is_broken {
                watch.note_program_end();
            }
        }
        (!sent.bytes.is_empty() || sent.has_ended || sent.is_broken).then_some(sent)
    }

    /// Polls the connections and returns whether each one is readable.
    pub(crate) fn are_readable<'a>(connections: impl Iterator<Item = &'a Self> + Clone) -> Vec<bool> {
        let socket = |connection: &'a Self| match &connection.stream {
            Stream::Socket(socket) => Some(PollFd::new(socket, PollFlags::IN)),
            Stream::Wire(_) => None,
        };
        let mut polled: Vec<_> = connections.clone().filter_map(socket).collect();
        // If `poll` fails, treat every socket as readable.
        let is_asked = polled.is_empty() || poll(&mut polled, Some(&Timespec::default())).is_ok();
        let mut sockets = polled.iter().map(|socket| !is_asked || !socket.revents().is_empty());
        let is_readable = |connection: &Self| match &connection.stream {
            Stream::Socket(_) => sockets.next() == Some(true),
            Stream::Wire(stream) => stream.is_readable(),
        };
        connections.map(is_readable).collect()
    }

    /// Returns the number of bytes waiting for space in the program's receive buffer.
    pub(crate) fn pending_bytes(&self) -> u64 {
        self.pending.len() as u64
    }

    /// Returns true if the program has finished sending.
    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Returns true if the remote peer has finished sending.
    pub(crate) fn is_ending(&self) -> bool {
        self.is_ending
    }

    /// Returns true if the program has closed its socket, and its kernel has answered later data with a reset.
    pub(crate) fn has_refused_data(&self) -> bool {
        self.has_ended
            && !self.is_ending
            && match &self.stream {
                Stream::Socket(socket) => socket.peer_addr().is_err(),
                Stream::Wire(stream) => stream.is_closed(),
            }
    }

    /// Returns true if both sides have finished sending and all data has been delivered.
    pub(crate) fn is_over(&self) -> bool {
        let is_flushed = || if let Stream::Wire(stream) = &self.stream { stream.is_flushed() } else { true };
        self.has_ended && self.is_ending && self.pending.is_empty() && is_flushed()
    }
}
