//! TCP and UDP sockets on the simulated network. Unix sockets are emulated by mapping each name to a loopback port.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::{c_int, c_long};
use std::io::{self, IoSlice};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use squall_host::kernel::{self, ConnectionId, Handle, Protocol, Side, SocketId, SocketOptions};

use super::addresses::Address;
use super::attributes;
use super::call::{Argument, Errno, SyscallResult};
use super::descriptors::{Description, Kind};
use super::files::on_disk;
use super::socket_options::{self, OptionName};
use super::threads::{Node, wait_for};
use super::world::World;

/// A socket's state, including the simulated port or connection that it holds.
#[derive(Clone, Copy)]
enum State {
    Fresh,
    Bound(SocketId),
    Listening(SocketId),
    Stream((ConnectionId, Side)),
}

/// A simulated socket owned by a node.
pub(super) struct Socket {
    family: c_int,
    is_stream: bool,
    state: Cell<State>,
    /// The options that the simulated kernel implements.
    options: RefCell<SocketOptions>,
    /// The values of all options that were set.
    values: RefCell<BTreeMap<OptionName, Vec<u8>>>,
}

/// The result of a receive operation on a socket.
pub(super) struct Received {
    pub(super) count: usize,
    /// The sender of a datagram, as a `sockaddr`.
    pub(super) sender: Vec<u8>,
    /// The full length of a datagram, which exceeds `count` if it was truncated.
    pub(super) length: usize,
}

fn polled<T>(poll: io::Result<Poll<io::Result<T>>>) -> Poll<Result<T, Errno>> {
    poll?.map_err(Errno::from)
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

impl Socket {
    /// Creates a socket with the given family and type, or returns `None` if they are not simulated.
    pub(super) fn new(family: c_int, kind: c_int) -> Option<Self> {
        let kind = kind & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC);
        let is_known = [libc::AF_INET, libc::AF_INET6, libc::AF_UNIX].contains(&family);
        (is_known && [libc::SOCK_STREAM, libc::SOCK_DGRAM].contains(&kind)).then(|| Self {
            family,
            is_stream: kind == libc::SOCK_STREAM,
            state: Cell::new(State::Fresh),
            values: RefCell::default(),
            options: RefCell::default(),
        })
    }

    fn another(&self, state: State) -> Self {
        Self { state: Cell::new(state), options: self.options.clone(), values: self.values.clone(), ..*self }
    }

    pub(super) fn is_fresh(&self) -> bool {
        matches!(self.state.get(), State::Fresh)
    }

    pub(super) fn is_unix(&self) -> bool {
        self.family == libc::AF_UNIX
    }

    /// Returns the address of a socket that the software has not bound.
    fn default_address(&self) -> SocketAddr {
        let ip: IpAddr = match self.family {
            libc::AF_UNIX => Ipv4Addr::LOCALHOST.into(),
            libc::AF_INET6 => Ipv6Addr::UNSPECIFIED.into(),
            _ => Ipv4Addr::UNSPECIFIED.into(),
        };
        (ip, 0).into()
    }

    /// Returns a new socket that is connected to this one.
    pub(super) fn pair(&self) -> Result<Self, Errno> {
        if self.is_stream {
            let id = kernel::with(|kernel| kernel.pair())?;
            self.state.set(State::Stream((id, 0)));
            return Ok(self.another(State::Stream((id, 1))));
        }
        let other = self.another(State::Fresh);
        let (other_id, id) = (other.take_port()?, self.take_port()?);
        kernel::with(|kernel| {
            kernel.connect_datagrams(id, Some(loopback(other_id.port)));
            kernel.connect_datagrams(other_id, Some(loopback(id.port)));
        })?;
        Ok(other)
    }

    /// Returns the kernel's ID for the socket, binding it to an ephemeral port first if necessary.
    fn take_port(&self) -> Result<SocketId, Errno> {
        match self.state.get() {
            State::Bound(id) | State::Listening(id) => Ok(id),
            _ => self.bind_port(self.default_address()),
        }
    }

    fn bind_port(&self, address: SocketAddr) -> Result<SocketId, Errno> {
        let State::Fresh = self.state.get() else { return Err(Errno(libc::EINVAL)) };
        let protocol = if self.is_stream { Protocol::Tcp } else { Protocol::Udp };
        let id = kernel::with(|kernel| kernel.bind(protocol, address, self.options.borrow().clone()))??;
        self.state.set(State::Bound(id));
        Ok(id)
    }

    pub(super) fn listen(&self) -> Result<(), Errno> {
        if !self.is_stream {
            return Err(Errno(libc::EOPNOTSUPP));
        }
        let id = self.take_port()?;
        kernel::with(|kernel| kernel.listen(id))??;
        self.state.set(State::Listening(id));
        Ok(())
    }

    pub(super) fn bind(&self, node: &Node, address: Address) -> Result<(), Errno> {
        match address {
            Address::Internet(address) => _ = self.bind_port(address)?,
            Address::Unix(name) => {
                if !name.starts_with('\0') {
                    let in_use =
                        |errno| if errno == Errno(libc::EEXIST) { Errno(libc::EADDRINUSE) } else { errno };
                    let inode = on_disk(node, |disk| disk.create_file(&name)).map_err(in_use)?;
                    attributes::change(node, inode, |attributes| attributes.is_socket = true)?;
                }
                node.unix_ports.borrow_mut().insert(name, self.take_port()?.port);
            }
        }
        Ok(())
    }

    /// Maps an IP or Unix socket address to an address on the simulated network.
    fn resolve(node: &Node, address: Address) -> Result<SocketAddr, Errno> {
        let name = match address {
            Address::Internet(address) => return Ok(address),
            Address::Unix(name) => name,
        };
        let inode = |name: &str| on_disk(node, |disk| disk.find(name));
        let wanted = if name.starts_with('\0') { None } else { Some(inode(&name)?) };
        let ports = node.unix_ports.borrow();
        let port = ports
            .iter()
            .find(|(bound, _)| **bound == name || wanted.is_some() && inode(bound).ok() == wanted);
        port.map(|(_, port)| loopback(*port)).ok_or(Errno(libc::ECONNREFUSED))
    }

    /// Encodes a simulated network address as a `sockaddr` for this socket's family.
    fn reported(&self, node: &Node, address: SocketAddr) -> Vec<u8> {
        if !self.is_unix() {
            return Address::Internet(address).to_bytes(self.family);
        }
        let ports = node.unix_ports.borrow();
        let name = ports.iter().find(|(_, port)| **port == address.port()).map(|(name, _)| name.clone());
        Address::Unix(name.unwrap_or_default()).to_bytes(self.family)
    }

    /// Returns the `sockaddr` of this socket, or of its peer.
    pub(super) fn name(&self, node: &Node, is_of_peer: bool) -> Result<Vec<u8>, Errno> {
        let (local, peer) = match self.state.get() {
            State::Stream((id, side)) => {
                let (local, peer) = kernel::with(|kernel| kernel.addresses(id, side))??;
                let is_connected =
                    side == 1 || self.is_unix() || kernel::with(|kernel| kernel.is_established(id))?;
                (local, is_connected.then_some(peer))
            }
            State::Bound(id) | State::Listening(id) => kernel::with(|kernel| kernel.socket_addresses(id))??,
            State::Fresh => (self.default_address(), None),
        };
        Ok(self.reported(node, if is_of_peer { peer.ok_or(Errno(libc::ENOTCONN))? } else { local }))
    }

    /// Returns how long a call may block, based on the non-blocking flags and a timeout option such as `SO_RCVTIMEO`.
    fn limit_ns(&self, description: &Description, flags: c_int, option: c_int) -> u64 {
        if description.has(libc::O_NONBLOCK) || flags & libc::MSG_DONTWAIT != 0 {
            return 0;
        }
        let options = self.values.borrow();
        let word = |index: usize| {
            let bytes = options
                .get(&(libc::SOL_SOCKET, option))
                .and_then(|time| time.get(8 * index..)?.first_chunk());
            bytes.map_or(0, |bytes| u64::from_ne_bytes(*bytes))
        };
        let limit_ns = word(0).saturating_mul(1_000_000_000).saturating_add(word(1) * 1_000);
        if limit_ns == 0 { u64::MAX } else { limit_ns }
    }

    pub(super) fn connect(&self, description: &Description, address: Address) -> SyscallResult {
        let target = Self::resolve(&description.node, address)?;
        let bound = match self.state.get() {
            _ if !self.is_stream => {
                let id = self.take_port()?;
                kernel::with(|kernel| kernel.connect_datagrams(id, Some(target)))?;
                return Ok(0);
            }
            State::Fresh => None,
            State::Bound(id) => Some(id),
            State::Stream((id, 0)) if !kernel::with(|kernel| kernel.is_established(id))? => {
                kernel::with(|kernel| kernel.take_stream_error(id, 0))??;
                return Err(Errno(libc::EALREADY));
            }
            _ => return Err(Errno(libc::EISCONN)),
        };
        let id = kernel::with(|kernel| kernel.connect(bound, target, self.options.borrow().clone()))??;
        self.state.set(State::Stream((id, 0)));
        description.notify();
        let limit_ns = self.limit_ns(description, 0, libc::SO_SNDTIMEO);
        match wait_for(limit_ns, |context| polled(kernel::with(|kernel| kernel.poll_connect(id, context)))) {
            Err(Errno(libc::EAGAIN)) if self.is_unix() => Ok(0),
            Err(Errno(libc::EAGAIN)) => Err(Errno(libc::EINPROGRESS)),
            result => result.map(|()| 0),
        }
    }

    /// Simulates `connect` with `AF_UNSPEC`, which removes the peer of a datagram socket.
    pub(super) fn disconnect(&self) -> SyscallResult {
        let id = self.take_port()?;
        kernel::with(|kernel| kernel.connect_datagrams(id, None))?;
        Ok(0)
    }

    /// Makes all data that was sent to a Unix socket readable. Such data otherwise arrives in the next millisecond,
    /// which a call that does not wait could tell from Linux.
    pub(super) fn deliver_local(&self) {
        if self.is_unix() {
            let _ = kernel::with(|kernel| match self.state.get() {
                State::Stream((id, side)) => kernel.deliver_local_segments(id, side),
                State::Bound(id) => kernel.deliver_local_datagrams(id),
                State::Fresh | State::Listening(_) => {}
            });
        }
    }

    /// Simulates the `FIONREAD` request.
    pub(super) fn unread_bytes(&self) -> Result<usize, Errno> {
        self.deliver_local();
        kernel::with(|kernel| match self.state.get() {
            State::Fresh => Ok(0),
            State::Bound(id) => Ok(kernel.next_datagram_bytes(id)),
            State::Listening(_) => Err(Errno(libc::EINVAL)),
            State::Stream((id, side)) => Ok(kernel.arrived_bytes(id, side)),
        })?
    }

    pub(super) fn accept(
        &self,
        world: &World,
        description: &Description,
        flags: Argument,
        report_peer: impl FnOnce(&[u8]),
    ) -> SyscallResult {
        let State::Listening(port) = self.state.get() else { return Err(Errno(libc::EINVAL)) };
        let limit_ns = self.limit_ns(description, 0, libc::SO_RCVTIMEO);
        let (id, peer) =
            wait_for(limit_ns, |context| polled(kernel::with(|kernel| kernel.poll_accept(port, context))))?;
        report_peer(&self.reported(&description.node, peer));
        self.another(State::Stream((id, 1))).open(world, &description.node, flags)
    }

    /// Allocates a file descriptor for the socket.
    pub(super) fn open(self, world: &World, node: &Rc<Node>, flags: Argument) -> SyscallResult {
        world.open(node, Kind::Socket(self), libc::O_RDWR | flags.int() & libc::O_NONBLOCK)
    }

    pub(super) fn send(
        &self,
        description: &Description,
        bytes: &[u8],
        flags: c_int,
        to: Option<Address>,
    ) -> SyscallResult {
        if !self.is_stream {
            let named = to.map(|to| Self::resolve(&description.node, to)).transpose()?;
            let id = self.take_port()?;
            let (_, peer) = kernel::with(|kernel| kernel.socket_addresses(id))??;
            let target = named.or(peer).ok_or(Errno(libc::EDESTADDRREQ))?;
            kernel::with(|kernel| kernel.send_datagram(id, target, bytes))??;
            return Ok(bytes.len() as c_long);
        }
        let State::Stream(side) = self.state.get() else { return Err(Errno(libc::ENOTCONN)) };
        let mut sent = 0;
        let result = wait_for(self.limit_ns(description, flags, libc::SO_SNDTIMEO), |context| {
            while sent < bytes.len() {
                let rest = [IoSlice::new(&bytes[sent..])];
                sent += ready!(polled(kernel::with(|kernel| kernel.poll_write(side, &rest, Some(context)))))?;
            }
            Poll::Ready(Ok(()))
        });
        if sent < bytes.len() {
            // Epoll instances must now wait for buffer space.
            description.notify();
        }
        if sent == 0 { result.map(|()| 0) } else { Ok(sent as c_long) }
    }

    pub(super) fn receive(
        &self,
        description: &Description,
        buffer: &mut [u8],
        flags: c_int,
    ) -> Result<Received, Errno> {
        let (limit_ns, peeks) =
            (self.limit_ns(description, flags, libc::SO_RCVTIMEO), flags & libc::MSG_PEEK != 0);
        if flags & libc::MSG_ERRQUEUE != 0 {
            return Err(Errno(libc::EAGAIN));
        }
        if limit_ns < u64::MAX {
            self.deliver_local();
        }
        if !self.is_stream {
            let id = self.take_port()?;
            let (sender, bytes) = wait_for(limit_ns, |context| {
                polled(kernel::with(|kernel| kernel.poll_datagram(id, peeks, Some(context))))
            })?;
            let count = bytes.len().min(buffer.len());
            buffer[..count].copy_from_slice(&bytes[..count]);
            let sender = self.reported(&description.node, sender);
            return Ok(Received { count, sender, length: bytes.len() });
        }
        let State::Stream(side) = self.state.get() else { return Err(Errno(libc::ENOTCONN)) };
        let mut count = 0;
        wait_for(limit_ns, |context| {
            loop {
                if description.node.is_dying.get() {
                    return Poll::Ready(Err(Errno(libc::ECONNRESET)));
                }
                let (rest, context) = (&mut buffer[count..], (limit_ns > 0).then_some(&*context));
                let more =
                    ready!(polled(kernel::with(|kernel| kernel.poll_read(side, rest, peeks, context))))?;
                count += more;
                if more == 0 || count == buffer.len() || flags & libc::MSG_WAITALL == 0 || peeks {
                    return Poll::Ready(Ok(()));
                }
            }
        })
        .or_else(|errno| if count > 0 { Ok(()) } else { Err(errno) })?;
        Ok(Received { count, sender: Vec::new(), length: count })
    }

    pub(super) fn shut_down(&self, how: c_int) -> SyscallResult {
        if let State::Listening(id) = self.state.get() {
            if how != libc::SHUT_WR {
                kernel::with(|kernel| kernel.stop_listening(id))?;
            }
            return Ok(0);
        }
        let State::Stream((id, side)) = self.state.get() else { return Err(Errno(libc::ENOTCONN)) };
        if how != libc::SHUT_RD {
            kernel::with(|kernel| kernel.shut_down(id, side))?;
        }
        if how != libc::SHUT_WR {
            kernel::with(|kernel| kernel.stop_reading(id, side))?;
        }
        Ok(0)
    }

    pub(super) fn set_option(&self, world: &World, name: OptionName, value: &[u8]) -> SyscallResult {
        socket_options::apply(world, &mut self.options.borrow_mut(), name, value)?;
        self.values.borrow_mut().insert(name, value.into());
        let handle = match self.state.get() {
            State::Fresh => return Ok(0),
            State::Bound(id) | State::Listening(id) => Handle::Bound(id),
            State::Stream((id, side)) => Handle::Stream(id, side),
        };
        kernel::with(|kernel| kernel.set_options(handle, self.options.borrow().clone()))?;
        Ok(0)
    }

    fn take_error(&self) -> io::Result<()> {
        kernel::with(|kernel| match self.state.get() {
            State::Fresh | State::Listening(_) => Ok(()),
            State::Bound(id) => kernel.take_socket_error(id),
            State::Stream((id, side)) => kernel.take_stream_error(id, side),
        })?
    }

    pub(super) fn option(&self, world: &World, name: OptionName) -> Result<Vec<u8>, Errno> {
        let number: c_int = match name {
            (libc::SOL_SOCKET, libc::SO_ERROR) => {
                self.take_error().err().map_or(0, |error| Errno::from(error).0)
            }
            (libc::SOL_SOCKET, libc::SO_TYPE) if self.is_stream => libc::SOCK_STREAM,
            (libc::SOL_SOCKET, libc::SO_TYPE) => libc::SOCK_DGRAM,
            (libc::SOL_SOCKET, libc::SO_PROTOCOL) if self.is_unix() => 0,
            (libc::SOL_SOCKET, libc::SO_PROTOCOL) if self.is_stream => libc::IPPROTO_TCP,
            (libc::SOL_SOCKET, libc::SO_PROTOCOL) => libc::IPPROTO_UDP,
            (libc::SOL_SOCKET, libc::SO_DOMAIN) => self.family,
            (libc::SOL_SOCKET, libc::SO_ACCEPTCONN) => matches!(self.state.get(), State::Listening(_)).into(),
            _ => return socket_options::reported(world, name, self.values.borrow().get(&name)),
        };
        Ok(number.to_ne_bytes().into())
    }

    /// Returns the socket's ready epoll events, and wakes `context` when they change.
    pub(super) fn events(&self, context: &Context<'_>) -> c_int {
        let readiness = kernel::with(|kernel| match self.state.get() {
            State::Fresh => None,
            State::Bound(id) | State::Listening(id) => Some(kernel.watch_socket(id, context)),
            State::Stream(side) => Some(kernel.watch_stream(side, context)),
        });
        let Ok(Some(readiness)) = readiness else { return libc::EPOLLOUT };
        let events = [
            (readiness.can_read, libc::EPOLLIN),
            (readiness.can_write, libc::EPOLLOUT),
            (readiness.has_ended, libc::EPOLLRDHUP),
            (readiness.is_closed, libc::EPOLLHUP),
            (readiness.has_error, libc::EPOLLERR),
        ];
        events.into_iter().filter(|(holds, _)| *holds).map(|(_, event)| event).sum()
    }

    pub(super) fn close(&self) {
        // If the simulation has ended, the socket is already gone.
        let _ = kernel::with(|kernel| match self.state.get() {
            State::Fresh => {}
            State::Bound(id) | State::Listening(id) => kernel.unbind(id),
            State::Stream((id, side)) => kernel.close_stream(id, side),
        });
    }
}
