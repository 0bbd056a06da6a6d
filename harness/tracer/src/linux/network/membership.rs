//! The calls by which programs reach each other. Nothing passes between two nodes without the simulated network.
//!
//! Where nodes share a network, a connection to another node ends at a relay of the test instead, and a datagram is handed to the
//! test. A Unix socket of another node is unsupported. A node with a network of its own needs only ports that repeat.

use std::ffi::OsStr;
use std::fs::File;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use libc::c_int;

use crate::Traffic;
use crate::linux::calls::requests::{Data, MESSAGE_BYTES, SocketOperation, Transfer};
use crate::linux::files::paths;
use crate::linux::machine::sealed::SealedMachine;
use crate::linux::threads::progress::Progress;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::tracing::copies::option;
use crate::linux::tracing::memory::{Address, Memory};

use super::card::NetworkCard;
use super::datagrams::{DATAGRAM_BYTES_MAX, Datagram};
use super::routes::{Protocol, Routes};
use super::{addresses, isolation};

/// The way from a node to the others.
#[derive(Debug)]
pub(crate) enum Uplink {
    /// The nodes share a network, and connections to the others end at this port.
    Relay(u16),
    /// The node has a network of its own.
    Card(NetworkCard),
}

/// The place of a program in a network of nodes.
#[derive(Debug)]
pub(crate) struct Membership {
    routes: Routes,
    node: u32,
    uplink: Uplink,
    /// The traffic to other nodes since it was taken last.
    traffic: Vec<Traffic>,
    /// The progress of the program at which all packets had last arrived.
    settled: Option<u64>,
}

/// Lets a socket send everything at once. Otherwise the kernel may hold back a short piece until the other end has confirmed the
/// one before, which that does at a time of its own. The connections that are accepted have the options of their listener.
pub(crate) fn forbid_delays(socket: &File) {
    addresses::set_option(socket, libc::IPPROTO_TCP, libc::TCP_NODELAY, 1);
}

impl Membership {
    /// Returns a membership that has the traffic which an earlier one has left.
    pub(crate) fn new(routes: &Routes, node: u32, uplink: Uplink, traffic: Vec<Traffic>) -> Self {
        Self { routes: routes.clone(), node, uplink, traffic, settled: None }
    }

    pub(crate) fn take_traffic(&mut self) -> Vec<Traffic> {
        std::mem::take(&mut self.traffic)
    }

    /// Notes that the test may have written to the sockets of the program. A card notes that by itself.
    pub(crate) fn expect_packets(&self) {
        if matches!(self.uplink, Uplink::Relay(_)) {
            isolation::note_packet();
        }
    }

    /// Waits until everything that was sent to the program, and by it, has arrived, unless nothing has happened since the last call.
    pub(crate) fn settle(&mut self, progress: &Progress) {
        if self.settled.replace(progress.events()) != Some(progress.events()) {
            isolation::settle_once();
        }
    }

    /// Handles a call of `bind`, `listen` or `connect`. `None` if the kernel may execute the call.
    pub(crate) fn handle(
        &mut self,
        thread: &Thread,
        socket: &File,
        operation: SocketOperation,
        machine: Option<&SealedMachine>,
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
                Some(thread.fail(addresses::listen(socket)))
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
            (SocketOperation::Connect(_), Some(protocol)) => {
                self.connect(socket, protocol, &address).map(|error| thread.fail(error))
            }
            (SocketOperation::Connect(_), None) => self
                .redirect_name(thread, &address)?
                .map(|address| thread.fail(addresses::apply(libc::connect, socket, &address))),
        })
    }

    /// Leads a connection to the relay if it is meant for another node, and returns the error; 0 for none. `None` if the kernel may
    /// execute the call.
    fn connect(&mut self, socket: &File, protocol: Protocol, address: &[u8]) -> Option<c_int> {
        let to = addresses::internet(address)?;
        self.make_room();
        self.give_port(socket, protocol);
        let node = self.other_owner(protocol, to).filter(|_| protocol == Protocol::Tcp)?;
        let relay = if let Uplink::Relay(port) = self.uplink { port } else { 0 };
        // Some programs call `connect` again to learn the result.
        let is_new = addresses::query(libc::getpeername, socket).is_empty();
        let error = addresses::apply(libc::connect, socket, &addresses::with_port(address, relay));
        if is_new && [0, libc::EINPROGRESS].contains(&error) {
            self.traffic.push(Traffic::Connection { node, to });
        }
        Some(error)
    }

    /// Returns the address by which the tracer reaches a Unix socket on another machine of this node: a client connects to its
    /// server so. `None` if the kernel finds the socket by itself, or there is none. The socket of another node ends the program.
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

    /// Handles a call that writes to a socket, if it sends datagrams. `None` if the kernel may execute the call.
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

    /// Sends the datagrams of `sendmmsg`, whose entries begin at `first`. Returns the number that was sent, or the error of the first.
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

    /// Gives a datagram to the kernel. Returns its length, or the error.
    fn send_here(&self, memory: Memory, socket: &File, datagram: &Datagram) -> Result<usize, c_int> {
        self.make_room();
        let bytes = datagram.bytes(memory).map_err(|_| libc::EFAULT)?;
        addresses::send_to(socket, &bytes, &datagram.address)
            .map_err(|error| error.raw_os_error().unwrap_or(libc::EIO))?;
        Ok(bytes.len())
    }

    /// Hands a datagram to the test. Returns its length, or the error. `None` if it is not meant for another node.
    fn hand_over(
        &mut self,
        memory: Memory,
        socket: &File,
        datagram: &Datagram,
    ) -> Option<Result<usize, c_int>> {
        let peer = || addresses::internet(&addresses::query(libc::getpeername, socket));
        let to = addresses::internet(&datagram.address).or_else(peer)?;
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

    /// Returns the node at which traffic to an address arrives, unless it is this one.
    fn other_owner(&self, protocol: Protocol, address: SocketAddr) -> Option<u32> {
        self.routes.owner(protocol, address).filter(|node| *node != self.node)
    }

    /// Makes room for the packets of the next call.
    fn make_room(&self) {
        if let Uplink::Card(card) = &self.uplink {
            card.collect();
        }
    }

    /// Returns true if a socket may not bind an address, because an old connection there is in `TIME_WAIT`.
    fn meets_time_wait(&self, socket: &File, address: &[u8], now_ns: u64) -> bool {
        let may_reuse =
            [libc::SO_REUSEADDR, libc::SO_REUSEPORT].into_iter().any(|name| option(socket, name)[0] != 0);
        let address = addresses::internet(address).filter(|address| !address.ip().is_loopback());
        !may_reuse && address.is_some_and(|address| self.routes.is_in_time_wait(address.port(), now_ns))
    }

    /// Binds a socket. Returns the error; 0 for none.
    fn bind(&self, socket: &File, protocol: Protocol, address: &[u8]) -> c_int {
        let error = self.routes.bind(socket, address);
        if error == 0 && protocol == Protocol::Udp {
            let is_service = addresses::internet(address).is_some_and(|address| address.port() != 0);
            self.routes.note_bound(self.node, protocol, socket, is_service);
        }
        error
    }

    /// Binds a socket that has no port yet.
    fn give_port(&self, socket: &File, protocol: Protocol) {
        let address = addresses::query(libc::getsockname, socket);
        if addresses::internet(&address).is_some_and(|address| address.port() == 0) {
            self.bind(socket, protocol, &address);
        }
    }

    /// Returns the node, its routes and its card; `None` if it shares its network.
    pub(crate) fn own_network(&self) -> Option<(u32, &Routes, &NetworkCard)> {
        let Uplink::Card(card) = &self.uplink else { return None };
        Some((self.node, &self.routes, card))
    }
}

/// Returns the protocol of a socket of IPv4 or IPv6.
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
