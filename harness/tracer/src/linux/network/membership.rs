//! Intercepts socket syscalls so that all traffic between nodes goes through the simulated network.
//!
//! When nodes share a network namespace, connections to another node are redirected to a relay in the simulator, and
//! datagrams are handed to the simulator. Connecting to another node's Unix socket is unsupported. A node with its own
//! namespace needs only deterministic port assignment.

use std::ffi::OsStr;
use std::fs::File;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use libc::c_int;

use crate::Traffic;
use crate::linux::calls::requests::{Data, MESSAGE_BYTES, SocketOperation, Transfer};
use crate::linux::files::paths;
use crate::linux::machine::sandbox::Sandbox;
use crate::linux::threads::progress::Progress;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::tracing::copies::option;
use crate::linux::tracing::memory::{Address, Memory};

use super::datagrams::{DATAGRAM_BYTES_MAX, Datagram};
use super::nic::NetworkInterface;
use super::routes::{Protocol, Routes};
use super::{addresses, isolation};

/// How a node's traffic reaches other nodes.
#[derive(Debug)]
pub(crate) enum Uplink {
    /// Nodes share a network namespace, and connections to other nodes are redirected to this port.
    Relay(u16),
    /// The node has its own network namespace and interface.
    Nic(NetworkInterface),
}

/// A program's attachment to the simulated network: its node, routes and uplink.
#[derive(Debug)]
pub(crate) struct Membership {
    routes: Routes,
    node: u32,
    uplink: Uplink,
    /// Outgoing traffic to other nodes that the caller has not collected yet.
    traffic: Vec<Traffic>,
    /// The program's progress counter when the network was last flushed.
    settled: Option<u64>,
}

/// Sets `TCP_NODELAY`. Otherwise Nagle's algorithm could hold back a small segment until an ACK arrives, whose timing
/// is nondeterministic. Accepted connections inherit the option from their listener.
pub(crate) fn set_nodelay(socket: &File) {
    addresses::set_option(socket, libc::IPPROTO_TCP, libc::TCP_NODELAY, 1);
}

impl Membership {
    /// Creates a network attachment. `traffic` is any uncollected traffic from a previous attachment.
    pub(crate) fn new(routes: &Routes, node: u32, uplink: Uplink, traffic: Vec<Traffic>) -> Self {
        Self { routes: routes.clone(), node, uplink, traffic, settled: None }
    }

    pub(crate) fn take_traffic(&mut self) -> Vec<Traffic> {
        std::mem::take(&mut self.traffic)
    }

    /// Records that the simulator may have written to the program's sockets. A private interface tracks this itself.
    pub(crate) fn expect_packets(&self) {
        if matches!(self.uplink, Uplink::Relay(_)) {
            isolation::note_packet();
        }
    }

    /// Waits until all packets to and from the program are delivered, unless nothing has happened since the last call.
    pub(crate) fn settle(&mut self, progress: &Progress) {
        if self.settled.replace(progress.events()) != Some(progress.events()) {
            isolation::settle_once();
        }
    }

    /// Handles `bind`, `listen` or `connect`. Returns `None` to pass the syscall to the kernel.
    pub(crate) fn handle(
        &mut self,
        thread: &Thread,
        socket: &File,
        operation: SocketOperation,
        machine: Option<&Sandbox>,
        now_ns: u64,
    ) -> Handling<Option<Handled>> {
        let address = match operation {
            SocketOperation::Bind(name) | SocketOperation::Connect(name) => {
                thread.memory().read(name.address, name.length)?
            }
            SocketOperation::Listen => Vec::new(),
        };
        Ok(match (operation, protocol_of(socket)) {
            (SocketOperation::Listen, Some(protocol)) => {
                self.give_port(socket, protocol);
                self.routes.note_bound(self.node, protocol, socket, true);
                let is_new = option(socket, libc::SO_ACCEPTCONN)[0] == 0;
                let error = addresses::listen(socket);
                if is_new && error == 0 {
                    self.routes.note_receiver(protocol, socket, self.nic());
                }
                Some(thread.fail(error))
            }
            (SocketOperation::Listen, None) => None,
            (SocketOperation::Bind(_), Some(Protocol::Tcp))
                if self.meets_time_wait(socket, &address, now_ns) =>
            {
                Some(thread.fail(libc::EADDRINUSE))
            }
            (SocketOperation::Bind(_), Some(protocol)) => {
                Some(thread.fail(self.bind(socket, protocol, &address)))
            }
            (SocketOperation::Bind(_), None) => {
                if let (Some(name), Some(machine)) = (addresses::unix(&address), machine) {
                    self.routes.note_name(name, self.node, machine.path(Path::new(OsStr::from_bytes(name))));
                }
                None
            }
            (SocketOperation::Connect(name), Some(protocol)) => {
                let to = if protocol == Protocol::Tcp { addresses::internet(&address) } else { None };
                // The call may block, so the program has to make it itself.
                if let Some(gateway) = to.and_then(|to| self.routes.forwarded(self.node, to)) {
                    thread.memory().write(name.address, &addresses::bytes_of(gateway))?;
                }
                self.connect(socket, protocol, &address).map(|error| thread.fail(error))
            }
            (SocketOperation::Connect(_), None) => self
                .redirect_name(thread, &address)?
                .map(|address| thread.fail(addresses::apply(libc::connect, socket, &address))),
        })
    }

    /// Redirects a connection to the relay if its destination is another node. Returns 0 or an errno, or `None` to pass
    /// the syscall to the kernel.
    fn connect(&mut self, socket: &File, protocol: Protocol, address: &[u8]) -> Option<c_int> {
        let to = addresses::internet(address)?;
        self.make_room();
        self.give_port(socket, protocol);
        self.routes.balance(to.port(), self.nic());
        if protocol != Protocol::Tcp {
            return None;
        }
        let node = self.other_owner(protocol, to)?;
        let relay = if let Uplink::Relay(port) = self.uplink { port } else { 0 };
        // Some programs call `connect` again to learn the result.
        let is_new = addresses::query(libc::getpeername, socket).is_empty();
        let error = addresses::apply(libc::connect, socket, &addresses::with_port(address, relay));
        if is_new && [0, libc::EINPROGRESS].contains(&error) {
            self.traffic.push(Traffic::Connection { node, to });
        }
        Some(error)
    }

    /// Returns the tracer's address for a Unix socket in another sandbox of the same node, which is how a client
    /// reaches its server. Returns `None` if no redirection is needed or the socket does not exist. Using another
    /// node's socket kills the program.
    fn redirect_name(&self, thread: &Thread, address: &[u8]) -> Handling<Option<Vec<u8>>> {
        let Some(name) = addresses::unix(address) else { return Ok(None) };
        let owners = self.routes.name_owners(name);
        let is_abstract = name.starts_with(&[0]);
        let path = Path::new(OsStr::from_bytes(name));
        if owners.is_empty() || !is_abstract && (path.is_relative() || paths::find(thread.id, path).is_some())
        {
            return Ok(None);
        }
        let Some(own) = owners.get(&self.node) else {
            return Err(Handled::Unsupported(format!("the Unix socket {path:?} of another node")));
        };
        Ok((!is_abstract).then(|| [&address[..2], own.as_os_str().as_bytes()].concat()))
    }

    /// Handles a socket write that sends datagrams. Returns `None` to pass the syscall to the kernel.
    pub(crate) fn send(
        &mut self,
        thread: &Thread,
        socket: &File,
        transfer: Transfer,
    ) -> Handling<Option<Handled>> {
        self.make_room();
        if option(socket, libc::SO_TYPE)[0] != libc::SOCK_DGRAM as u64 {
            // Programs then use `connect`, as on a machine without TCP Fast Open.
            let is_fast_open = transfer.message_flags & libc::MSG_FASTOPEN != 0;
            return Ok(is_fast_open.then(|| thread.fail(libc::EOPNOTSUPP)));
        }
        let datagrams = Datagram::read_all(transfer, thread.memory())?;
        if protocol_of(socket).is_none() {
            for datagram in &datagrams {
                self.redirect_name(thread, &datagram.address)?;
            }
            return Ok(None);
        }
        self.give_port(socket, Protocol::Udp);
        let result = match (transfer.data, &datagrams[..]) {
            (Data::Messages { first, .. }, _) => {
                Some(self.send_each(thread.memory(), socket, first, &datagrams))
            }
            (_, [datagram]) => self.hand_over(thread.memory(), socket, datagram),
            _ => unreachable!("only `sendmmsg` sends more or less than one datagram"),
        };
        Ok(result.map(|result| match result {
            Ok(count) => thread.skip(count as i64),
            Err(error) => thread.fail(error),
        }))
    }

    /// Sends the `sendmmsg` datagrams whose headers start at `first`. Returns the number sent, or the error if the
    /// first one fails.
    fn send_each(
        &mut self,
        memory: Memory,
        socket: &File,
        first: Address,
        datagrams: &[Datagram],
    ) -> Result<usize, c_int> {
        for (index, datagram) in datagrams.iter().enumerate() {
            let sent = self
                .hand_over(memory, socket, datagram)
                .unwrap_or_else(|| self.send_here(memory, socket, datagram));
            let length_place = first.plus(MESSAGE_BYTES * index as u64 + size_of::<libc::msghdr>() as u64);
            let reported = sent.and_then(|length| {
                memory.write(length_place, &(length as u32).to_ne_bytes()).map_err(|_| libc::EFAULT)
            });
            if let Err(error) = reported {
                return if index == 0 { Err(error) } else { Ok(index) };
            }
        }
        Ok(datagrams.len())
    }

    /// Sends a datagram through the kernel. Returns its length or an errno.
    fn send_here(&self, memory: Memory, socket: &File, datagram: &Datagram) -> Result<usize, c_int> {
        self.make_room();
        let bytes = datagram.bytes(memory).map_err(|_| libc::EFAULT)?;
        addresses::send_to(socket, &bytes, &datagram.address)
            .map_err(|error| error.raw_os_error().unwrap_or(libc::EIO))?;
        Ok(bytes.len())
    }

    /// Queues a datagram for the simulator. Returns its length or an errno, or `None` if it is not addressed to another
    /// node.
    fn hand_over(
        &mut self,
        memory: Memory,
        socket: &File,
        datagram: &Datagram,
    ) -> Option<Result<usize, c_int>> {
        let peer = || addresses::internet(&addresses::query(libc::getpeername, socket));
        let to = addresses::internet(&datagram.address).or_else(peer)?;
        self.routes.balance(to.port(), self.nic());
        let node = self.other_owner(Protocol::Udp, to)?;
        let from = addresses::internet(&addresses::query(libc::getsockname, socket))?;
        let Ok(bytes) = datagram.bytes(memory) else { return Some(Err(libc::EFAULT)) };
        if bytes.len() as u64 > DATAGRAM_BYTES_MAX {
            return Some(Err(libc::EMSGSIZE));
        }
        let segments = match datagram.segment_bytes {
            0 => vec![&bytes[..]],
            length => bytes.chunks(length).collect(),
        };
        for segment in segments {
            self.traffic.push(Traffic::Datagram { node, from, to, bytes: segment.to_owned() });
        }
        Some(Ok(bytes.len()))
    }

    /// Returns the node that owns `address`, unless it is this program's own node.
    fn other_owner(&self, protocol: Protocol, address: SocketAddr) -> Option<u32> {
        self.routes.owner(protocol, address).filter(|node| *node != self.node)
    }

    /// Drains the interface's packet queue to make room for the next syscall's packets.
    fn make_room(&self) {
        if let Uplink::Nic(nic) = &self.uplink {
            nic.make_room();
        }
    }

    /// Returns true if `bind` must fail because an old connection on that address is in `TIME_WAIT`.
    fn meets_time_wait(&self, socket: &File, address: &[u8], now_ns: u64) -> bool {
        let may_reuse =
            [libc::SO_REUSEADDR, libc::SO_REUSEPORT].into_iter().any(|name| option(socket, name)[0] != 0);
        let address = addresses::internet(address).filter(|address| !address.ip().is_loopback());
        !may_reuse && address.is_some_and(|address| self.routes.is_in_time_wait(address.port(), now_ns))
    }

    /// Binds a socket. Returns 0 on success, or the errno.
    fn bind(&self, socket: &File, protocol: Protocol, address: &[u8]) -> c_int {
        let mut error = self.routes.bind(socket, address);
        // The simulator's own connections in a shared network allow reuse, so that they keep no port from a program.
        if error == libc::EADDRINUSE
            && protocol == Protocol::Tcp
            && self.nic().is_none()
            && option(socket, libc::SO_REUSEADDR)[0] == 0
        {
            addresses::set_option(socket, libc::SOL_SOCKET, libc::SO_REUSEADDR, 1);
            error = self.routes.bind(socket, address);
            addresses::set_option(socket, libc::SOL_SOCKET, libc::SO_REUSEADDR, (error == 0).into());
        }
        if error == 0 && protocol == Protocol::Udp {
            let is_service = addresses::internet(address).is_some_and(|address| address.port() != 0);
            self.routes.note_bound(self.node, protocol, socket, is_service);
            self.routes.note_receiver(protocol, socket, self.nic());
        }
        error
    }

    /// Assigns a deterministic ephemeral port to a socket that is not bound yet.
    fn give_port(&self, socket: &File, protocol: Protocol) {
        let address = addresses::query(libc::getsockname, socket);
        if addresses::internet(&address).is_some_and(|address| address.port() == 0) {
            self.bind(socket, protocol, &address);
        }
    }

    /// Returns the node's network interface, or `None` if the node uses a shared network.
    pub(crate) fn nic(&self) -> Option<&NetworkInterface> {
        if let Uplink::Nic(nic) = &self.uplink { Some(nic) } else { None }
    }

    /// Returns the node ID, routes and network interface, or `None` if the node uses a shared network.
    pub(crate) fn own_network(&self) -> Option<(u32, &Routes, &NetworkInterface)> {
        Some((self.node, &self.routes, self.nic()?))
    }
}

/// Returns the transport protocol of an IPv4 or IPv6 socket.
fn protocol_of(socket: &File) -> Option<Protocol> {
    if ![libc::AF_INET, libc::AF_INET6].contains(&(option(socket, libc::SO_DOMAIN)[0] as c_int)) {
        return None;
    }
    match option(socket, libc::SO_TYPE)[0] as c_int {
        libc::SOCK_STREAM => Some(Protocol::Tcp),
        libc::SOCK_DGRAM => Some(Protocol::Udp),
        _ => None,
    }
}
