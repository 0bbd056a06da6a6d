//! Bridges a program's socket to the simulated network, which carries the byte stream in chunks.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use socket2::{Domain, SockRef, Socket, Type};
use squall_engine::sim::elapsed;
use squall_tracer::{retry_on_signal, widen};

use crate::network::shaping::Shaper;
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

impl Stream {
    /// Returns the number of bytes that a read would find.
    fn waiting_bytes(&self) -> usize {
        match self {
            Self::Socket(socket) => {
                rustix::io::ioctl_fionread(socket).map_or(0, |count| usize::try_from(count).unwrap_or(0))
            }
            Self::Wire(stream) => stream.waiting_bytes(),
        }
    }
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
    /// `None` if no fault may slice the connection's data or limit its bandwidth.
    shaper: Option<Box<Shaper>>,
}

impl From<WireStream> for Connection {
    fn from(stream: WireStream) -> Self {
        Self::on(Stream::Wire(stream))
    }
}

impl Connection {
    fn on(stream: Stream) -> Self {
        Self {
            stream,
            pending: VecDeque::new(),
            is_ending: false,
            has_ended: false,
            watch: None,
            shaper: None,
        }
    }

    pub(crate) fn watched_by(self, watch: Option<ConnectionWatch>) -> Self {
        Self { watch, ..self }
    }

    pub(crate) fn shaped_by(self, shaper: Shaper) -> Self {
        Self { shaper: Some(shaper.into()), ..self }
    }

    /// Writes all bytes that faults hold back, and exempts the connection from those faults.
    pub(crate) fn stop_shaping(&mut self) {
        if let Some(held) =
            self.shaper.take().map(|shaper| shaper.into_held()).filter(|held| !held.is_empty())
        {
            self.pass_on(&held);
            self.flush();
        }
    }

    /// Returns true if a fault holds back bytes for the program.
    pub(crate) fn is_receiving_slowly(&self) -> bool {
        self.shaper.as_ref().is_some_and(|shaper| shaper.held_bytes() > 0)
    }

    /// Returns true if a fault holds back bytes of the program, so that a read may find them although it has not run.
    pub(crate) fn is_sending_slowly(&self) -> bool {
        self.shaper.as_deref().is_some_and(Shaper::is_sending)
    }

    /// Returns when a fault lets more bytes pass, by a clock that shows `now`.
    pub(crate) fn continues_at(&self, now: Duration) -> Option<Duration> {
        let due = Duration::from_millis(self.shaper.as_ref()?.due_ms()?);
        Some(now + due.saturating_sub(elapsed()))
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
        if !self.shaper.as_mut().is_some_and(|shaper| shaper.hold(bytes)) {
            self.pass_on(bytes);
        }
        self.flush()
    }

    /// Queues bytes that no fault holds back any longer.
    fn pass_on(&mut self, bytes: &[u8]) {
        self.watch.iter_mut().for_each(|watch| watch.note_response(bytes));
        self.pending.extend(bytes);
        self.show_end_to_watch();
    }

    fn show_end_to_watch(&mut self) {
        if self.is_ending && !self.is_receiving_slowly() {
            self.watch.iter_mut().for_each(ConnectionWatch::note_server_end);
        }
    }

    /// Sends EOF to the program after all buffered bytes. Returns false if the program reset the connection.
    pub(crate) fn end(&mut self) -> bool {
        self.is_ending = true;
        self.show_end_to_watch();
        self.flush()
    }

    /// Writes buffered bytes to the program.
    pub(crate) fn flush(&mut self) -> bool {
        if let Some(shaper) = self.shaper.as_mut().filter(|shaper| shaper.held_bytes() > 0)
            && let released = shaper.release()
            && !released.is_empty()
        {
            self.pass_on(&released);
        }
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
            _ if !self.is_ending || self.is_receiving_slowly() => {}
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
        let waiting = || self.stream.waiting_bytes().min(bytes_max);
        let allowed = self.shaper.as_mut().and_then(|shaper| shaper.may_leave(waiting));
        let bytes_max = allowed.map_or(bytes_max, |allowed| allowed.min(bytes_max));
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

    /// Returns the number of bytes that a fault holds back, or that wait for space in the program's receive buffer.
    pub(crate) fn pending_bytes(&self) -> u64 {
        (self.pending.len() + self.shaper.as_deref().map_or(0, Shaper::held_bytes)) as u64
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
        self.has_ended && self.is_ending && self.pending_bytes() == 0 && is_flushed()
    }
}
