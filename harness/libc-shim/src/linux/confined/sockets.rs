//! TCP and UDP sockets on the simulated network. Unix sockets are emulated by mapping each name to a loopback port.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::{c_int, c_long};
use std::io::{self, IoSlice};
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::task::{Context, Poll, Waker, ready};

use squall_host::kernel::{self, ConnectionId, Side};

use super::addresses::Address;
use super::attributes;
use super::call::{Argument, Errno, SyscallResult};
use super::descriptors::{Description, Kind};
use super::files::on_disk;
use super::threads::{Node, wait_for};
use super::world::World;

/// A socket's state, including the simulated port or connection that it holds.
#[derive(Clone, Copy)]
enum State {
    Fresh,
    Listening((usize, u16)),
    Stream((ConnectionId, Side)),
    Datagrams((usize, u16)),
}

/// A simulated socket owned by a node.
pub(super) struct Socket {
    family: c_int,
    is_stream: bool,
    state: Cell<State>,
    /// The bound address. For a Unix socket, this is the loopback address that its name maps to.
    local: Cell<SocketAddr>,
    /// The peer address of a connected datagram socket.
    peer: Cell<Option<SocketAddr>>,
    /// The options that were set, by level and name. Only timeouts have an effect.
    options: RefCell<BTreeMap<(c_int, c_int), Vec<u8>>>,
}

/// The result of a receive operation on a socket.
pub(super) struct Received {
    pub(super) count: usize,
    /// The sender of a datagram, as a `sockaddr`.
    pub(super) sender: Vec<u8>,
    pub(super) is_truncated: bool,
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
        let ip = if family == libc::AF_UNIX { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED };
        (is_known && [libc::SOCK_STREAM, libc::SOCK_DGRAM].contains(&kind)).then(|| Self {
            family,
            is_stream: kind == libc::SOCK_STREAM,
            state: Cell::new(State::Fresh),
            local: Cell::new((ip, 0).into()),
            peer: Cell::new(None),
            options: RefCell::default(),
        })
    }

    fn another(&self, state: State) -> Self {
        let (local, peer) = (self.local.clone(), Cell::new(None));
        Self { state: Cell::new(state), local, peer, options: RefCell::default(), ..*self }
    }

    /// Returns a new socket that is connected to this one.
    pub(super) fn pair(&self) -> Result<Self, Errno> {
        if self.is_stream {
            let id = kernel::with(|kernel| kernel.pair())?;
            self.state.set(State::Stream((id, 0)));
            return Ok(self.another(State::Stream((id, 1))));
        }
        let other = self.another(State::Fresh);
        self.peer.set(Some(loopback(other.take_port()?.1)));
        other.peer.set(Some(loopback(self.take_port()?.1)));
        Ok(other)
    }

    /// Returns the port on which the socket listens or receives datagrams, binding it first if necessary.
    pub(super) fn take_port(&self) -> Result<(usize, u16), Errno> {
        let wanted = self.local.get();
        let port = match self.state.get() {
            State::Listening(port) | State::Datagrams(port) => return Ok(port),
            State::Stream(_) => return Err(Errno(libc::EINVAL)),
            State::Fresh if self.is_stream => kernel::with(|kernel| kernel.listen(wanted))??,
            State::Fresh => kernel::with(|kernel| kernel.bind_datagrams(wanted))??,
        };
        self.state.set(if self.is_stream { State::Listening(port) } else { State::Datagrams(port) });
        self.local.set((wanted.ip(), port.1).into());
        Ok(port)
    }

    pub(super) fn bind(&self, node: &Node, address: Address) -> Result<(), Errno> {
        match address {
            Address::Internet(address) => {
                self.local.set(address);
                // A stream socket reserves its port only when it listens or connects.
                if !self.is_stream {
                    self.take_port()?;
                }
            }
            Address::Unix(name) => {
                if !name.starts_with('\0') {
                    let in_use =
                        |errno| if errno == Errno(libc::EEXIST) { Errno(libc::EADDRINUSE) } else { errno };
                    let inode = on_disk(node, |disk| disk.create_file(&name)).map_err(in_use)?;
                    attributes::change(node, inode, |attributes| attributes.is_socket = true)?;
                }
                node.unix_ports.borrow_mut().insert(name, self.take_port()?.1);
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
        if self.family != libc::AF_UNIX {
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
                (local, Some(peer))
            }
            _ => (self.local.get(), self.peer.get()),
        };
        Ok(self.reported(node, if is_of_peer { peer.ok_or(Errno(libc::ENOTCONN))? } else { local }))
    }

    /// Returns how long a call may block, based on the non-blocking flags and a timeout option such as `SO_RCVTIMEO`.
    fn limit_ns(&self, description: &Description, flags: c_int, option: c_int) -> u64 {
        if description.has(libc::O_NONBLOCK) || flags & libc::MSG_DONTWAIT != 0 {
            return 0;
        }
        let options = self.options.borrow();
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
        let id = match self.state.get() {
            _ if !self.is_stream => {
                self.peer.set(Some(target));
                return self.take_port().map(|_| 0);
            }
            State::Fresh => kernel::with(|kernel| kernel.connect(self.local.get().port(), target))??,
            _ => return Err(Errno(libc::EISCONN)),
        };
        self.state.set(State::Stream((id, 0)));
        description.notify();
        let limit_ns = self.limit_ns(description, 0, libc::SO_SNDTIMEO);
        match wait_for(limit_ns, |context| polled(kernel::with(|kernel| kernel.poll_connect(id, context)))) {
            Err(Errno(libc::EAGAIN)) if self.family == libc::AF_UNIX => Ok(0),
            Err(Errno(libc::EAGAIN)) => Err(Errno(libc::EINPROGRESS)),
            result => result.map(|()| 0),
        }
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
            let (target, port) =
                (named.or(self.peer.get()).ok_or(Errno(libc::EDESTADDRREQ))?, self.take_port()?);
            kernel::with(|kernel| kernel.send_datagram(port, target, bytes))??;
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
        if !self.is_stream {
            let (port, peer) = (self.take_port()?, self.peer.get());
            let (sender, bytes) = wait_for(limit_ns, |context| {
                polled(kernel::with(|kernel| kernel.poll_datagram(port, peer, peeks, Some(context))))
            })?;
            let count = bytes.len().min(buffer.len());
            buffer[..count].copy_from_slice(&bytes[..count]);
            let sender = self.reported(&description.node, sender);
            return Ok(Received { count, sender, is_truncated: count < bytes.len() });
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
        Ok(Received { count, sender: Vec::new(), is_truncated: false })
    }

    pub(super) fn shut_down(&self, how: c_int) -> SyscallResult {
        let State::Stream((id, side)) = self.state.get() else { return Err(Errno(libc::ENOTCONN)) };
        if how != libc::SHUT_RD {
            kernel::with(|kernel| kernel.shut_down(id, side))?;
        }
        if how != libc::SHUT_WR {
            kernel::with(|kernel| kernel.stop_reading(id, side))?;
        }
        Ok(0)
    }

    pub(super) fn set_option(&self, level: c_int, name: c_int, value: &[u8]) -> SyscallResult {
        // Segmentation offload is unsupported: each call sends or receives one datagram.
        if level == libc::SOL_UDP {
            return Err(Errno(libc::ENOPROTOOPT));
        }
        self.options.borrow_mut().insert((level, name), value.into());
        Ok(0)
    }

    pub(super) fn option(&self, level: c_int, name: c_int) -> Result<Vec<u8>, Errno> {
        let number = match (level, name, self.state.get()) {
            (libc::SOL_UDP, ..) => return Err(Errno(libc::ENOPROTOOPT)),
            (libc::SOL_SOCKET, libc::SO_ERROR, State::Stream((id, 0))) => {
                let context = Context::from_waker(Waker::noop());
                let connected = polled(kernel::with(|kernel| kernel.poll_connect(id, &context)));
                if let Poll::Ready(Err(errno)) = connected { errno.0 } else { 0 }
            }
            _ if self.options.borrow().contains_key(&(level, name)) => {
                return Ok(self.options.borrow()[&(level, name)].clone());
            }
            (libc::SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO, _) => return Ok(vec![0; 16]),
            (libc::SOL_SOCKET, libc::SO_PEERCRED, _) => {
                return Ok([1, 0, 0].map(c_int::to_ne_bytes).concat());
            }
            (libc::SOL_SOCKET, libc::SO_LINGER, _) => return Ok(vec![0; 8]),
            (libc::SOL_SOCKET, libc::SO_TYPE, _) if self.is_stream => libc::SOCK_STREAM,
            (libc::SOL_SOCKET, libc::SO_TYPE, _) => libc::SOCK_DGRAM,
            (libc::SOL_SOCKET, libc::SO_DOMAIN, _) => self.family,
            (libc::SOL_SOCKET, libc::SO_RCVBUF | libc::SO_SNDBUF, _) => 256 << 10,
            (libc::IPPROTO_IP, libc::IP_TTL, _) => 64,
            _ => 0,
        };
        Ok(number.to_ne_bytes().into())
    }

    /// Returns the socket's ready epoll events, and wakes `context` when they change.
    pub(super) fn events(&self, context: &Context<'_>) -> c_int {
        let readiness = kernel::with(|kernel| match self.state.get() {
            State::Fresh => None,
            State::Listening(port) => Some(kernel.watch_listener(port, context)),
            State::Stream(side) => Some(kernel.watch_stream(side, context)),
            State::Datagrams(port) => Some(kernel.watch_datagrams(port, context)),
        });
        let Ok(Some(readiness)) = readiness else { return libc::EPOLLOUT };
        let events = [
            (readiness.can_read, libc::EPOLLIN),
            (readiness.can_write, libc::EPOLLOUT),
            (readiness.has_ended, libc::EPOLLRDHUP),
            (readiness.is_closed, libc::EPOLLERR | libc::EPOLLHUP),
        ];
        events.into_iter().filter(|(holds, _)| *holds).map(|(_, event)| event).sum()
    }

    pub(super) fn close(&self) {
        // If the simulation has ended, the socket is already gone.
        let _ = kernel::with(|kernel| match self.state.get() {
            State::Fresh => {}
            State::Listening(port) => kernel.close_listener(port),
            State::Stream((id, side)) => kernel.close_stream(id, side),
            State::Datagrams(port) => kernel.close_datagrams(port),
        });
    }
}
