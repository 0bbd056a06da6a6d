//! The virtual link of a machine with its own IP address. Translates between raw packets and connections or datagrams.
//!
//! Squall terminates every TCP connection here on behalf of the remote machine. It acknowledges data immediately and
//! never drops a packet, so the kernel's real-time TCP timers have no effect. Only the SYN is held back: `connect`
//! returns once the remote machine has accepted.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::rc::Rc;
use std::time::Duration;

use smoltcp::iface::{Config, Interface, SocketHandle, SocketSet};
use smoltcp::phy::{Checksum, Device, DeviceCapabilities, Medium, RxToken, TxToken};
use smoltcp::socket::tcp::{RecvError, Socket, SocketBuffer, State};
use smoltcp::time::Instant;
use smoltcp::wire::{HardwareAddress, IpCidr};
use squall_tracer::LaunchError;

use crate::network::packets::{Datagram, PACKET_BYTES_MAX, Packet};
use crate::network::unacknowledged::{Pair, Unacknowledged};
use crate::snapshots::logged::LoggedInterface;
use crate::snapshots::replay_log::Slot;

/// The TCP window size in each direction, in bytes.
const WINDOW_BYTES: usize = 65_535;
/// The address of the link's userspace TCP stack. It is not visible to any machine.
const ROUTER: Ipv4Addr = Ipv4Addr::new(10, 0, 255, 254);

/// An outbound network event from a machine.
#[derive(Debug)]
pub(crate) enum OutboundEvent {
    /// A connection attempt with its source and destination. Dropping it before accepting it refuses the connection.
    Connection(SocketAddrV4, SocketAddrV4, WireStream),
    Datagram(Datagram),
    /// The machine closed a connection first, so this local address entered `TIME_WAIT` at this time.
    TimeWait(SocketAddrV4, Duration),
    /// Traffic that the link cannot carry. The description is phrased to follow a node name.
    Lost(String),
}

/// A machine's virtual network link, backed by a userspace TCP stack.
#[derive(Debug)]
pub(crate) struct Wire(Rc<RefCell<Stack>>);

struct Stack {
    nic: LoggedInterface,
    interface: Interface,
    sockets: SocketSet<'static>,
    queues: Queues,
    unacknowledged: Unacknowledged,
    now: Instant,
    /// The connections, each with a serial number that distinguishes it from earlier ones with the same addresses.
    ends: BTreeMap<Pair, (u64, End)>,
    opened: u64,
    /// The sequence number of the latest SYN for each address pair.
    requests: BTreeMap<Pair, i32>,
    new_connections: Vec<(Pair, u64)>,
    outbound_events: Vec<OutboundEvent>,
    has_delivered: bool,
}

impl fmt::Debug for Stack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stack").field("ends", &self.ends).finish_non_exhaustive()
    }
}

/// Squall's end of a connection.
#[derive(Debug)]
enum End {
    /// The machine sent this SYN packet and is waiting for a response.
    Requested(Vec<u8>),
    Open(SocketHandle),
}

impl Wire {
    /// Creates the virtual link for a machine with the IP address `address`.
    pub(crate) fn new(address: Ipv4Addr) -> Result<Self, LaunchError> {
        let mut queues = Queues::default();
        let mut interface = Interface::new(Config::new(HardwareAddress::Ip), &mut queues, Instant::ZERO);
        interface
            .update_ip_addrs(|own| own.push(IpCidr::new(ROUTER.into(), 0)).expect("room for an address"));
        interface.routes_mut().add_default_ipv4_route(ROUTER).expect("room for a route");
        interface.set_any_ip(true);
        Ok(Self(Rc::new(RefCell::new(Stack {
            nic: Slot::of_interface(address)?,
            interface,
            sockets: SocketSet::new(Vec::new()),
            queues,
            unacknowledged: Unacknowledged::default(),
            now: Instant::ZERO,
            ends: BTreeMap::new(),
            opened: 0,
            requests: BTreeMap::new(),
            new_connections: Vec::new(),
            outbound_events: Vec::new(),
            has_delivered: false,
        }))))
    }

    fn stream(&self, pair: Pair, number: u64) -> WireStream {
        WireStream { stack: Rc::clone(&self.0), pair, number, may_wait_for_room: false }
    }

    pub(crate) fn nic(&self) -> LoggedInterface {
        self.0.borrow().nic.clone()
    }

    /// Advances the link's clock to `now`, then receives and acknowledges the machine's packets.
    pub(crate) fn listen(&self, now: Duration) {
        let mut stack = self.0.borrow_mut();
        stack.now = Instant::ZERO + now.into();
        stack.exchange();
    }

    /// Returns the sources of the connection attempts among the outbound events.
    pub(crate) fn new_sources(&self) -> Vec<SocketAddrV4> {
        self.0.borrow().new_connections.iter().map(|((from, _), _)| *from).collect()
    }

    /// Returns the number of datagrams among the outbound events that satisfy `is_counted`.
    pub(crate) fn count_new_datagrams(&self, is_counted: impl Fn(&Datagram) -> bool) -> usize {
        let is_wanted = |event: &&OutboundEvent| matches!(event, OutboundEvent::Datagram(datagram) if is_counted(datagram));
        self.0.borrow().outbound_events.iter().filter(is_wanted).count()
    }

    /// Drains and returns the machine's outbound network events.
    pub(crate) fn take_outbound_events(&self) -> Vec<OutboundEvent> {
        let mut stack = self.0.borrow_mut();
        let connection = |(pair, number): (Pair, u64)| {
            OutboundEvent::Connection(pair.0, pair.1, self.stream(pair, number))
        };
        let connections: Vec<_> = stack.new_connections.drain(..).map(connection).collect();
        connections.into_iter().chain(stack.outbound_events.drain(..)).collect()
    }

    /// Returns true if a packet was delivered to the machine since this method was last called, and clears the flag.
    pub(crate) fn take_has_delivered(&self) -> bool {
        std::mem::take(&mut self.0.borrow_mut().has_delivered)
    }

    pub(crate) fn deliver(&self, datagram: &Datagram) {
        let mut stack = self.0.borrow_mut();
        stack.queues.to_machine.push(datagram.packet());
        stack.exchange();
    }

    /// Opens a connection from the remote address `from` to the address `to` on this machine.
    pub(crate) fn connect(&self, from: SocketAddrV4, to: SocketAddrV4) -> io::Result<WireStream> {
        let (mut guard, pair) = (self.0.borrow_mut(), (to, from));
        let stack = &mut *guard;
        // Discard any stale connection with these addresses, which the remote machine has forgotten.
        stack.remove(pair);
        let mut socket = new_socket();
        socket.connect(stack.interface.context(), to, from).map_err(|_| io::ErrorKind::InvalidInput)?;
        let handle = stack.sockets.add(socket);
        let number = stack.insert(pair, End::Open(handle));
        stack.exchange();
        let is_accepted = stack.sockets.get::<Socket<'_>>(handle).may_send();
        drop(guard);
        let stream = self.stream(pair, number);
        if is_accepted { Ok(stream) } else { Err(io::ErrorKind::ConnectionRefused.into()) }
    }

    /// Resets both ends of the connections whose remote address is selected, and returns their number.
    pub(crate) fn reset_from(&self, is_selected: impl Fn(SocketAddrV4) -> bool) -> usize {
        let mut stack = self.0.borrow_mut();
        let pairs: Vec<Pair> =
            stack.ends.keys().copied().filter(|(_, remote)| is_selected(*remote)).collect();
        pairs.iter().for_each(|pair| stack.remove(*pair));
        pairs.len()
    }

    /// Returns true if a connection exists between `from` and `to`.
    pub(crate) fn has_connection(&self, from: SocketAddrV4, to: SocketAddrV4) -> bool {
        self.0.borrow().ends.contains_key(&(to, from))
    }
}

fn new_socket() -> Socket<'static> {
    let buffer = || SocketBuffer::new(vec![0; WINDOW_BYTES]);
    let mut socket = Socket::new(buffer(), buffer());
    socket.set_ack_delay(None);
    socket.set_nagle_enabled(false);
    socket
}

impl Stack {
    fn insert(&mut self, pair: Pair, end: End) -> u64 {
        self.opened += 1;
        self.ends.insert(pair, (self.opened, end));
        self.opened
    }

    /// Removes a connection. If it is not already closed, the machine sees it refused or reset.
    fn remove(&mut self, pair: Pair) {
        match self.ends.remove(&pair) {
            // No socket is listening for this SYN, so the stack responds with a reset.
            Some((_, End::Requested(packet))) => self.answer(packet),
            Some((_, End::Open(handle))) => {
                let socket = self.sockets.get_mut::<Socket<'_>>(handle);
                if socket.is_active() {
                    socket.abort();
                    self.send();
                }
                self.sockets.remove(handle);
            }
            None => {}
        }
        self.unacknowledged.forget(pair);
    }

    fn answer(&mut self, packet: Vec<u8>) {
        self.queues.from_machine.push_back(packet);
        self.send();
    }

    /// Processes the machine's packets and sends it one packet per socket with pending output. Returns false if none
    /// was sent.
    fn send(&mut self) -> bool {
        self.interface.poll(self.now, &mut self.queues, &mut self.sockets);
        let has_sent = !self.queues.to_machine.is_empty();
        for mut packet in self.queues.to_machine.drain(..) {
            self.unacknowledged.fit_window(&mut packet);
            if let Err(error) = self.nic.send(&packet) {
                self.outbound_events.push(OutboundEvent::Lost(format!("did not get a packet: {error}")));
            }
            self.unacknowledged.note_sent(packet);
        }
        self.has_delivered |= has_sent;
        has_sent
    }

    /// Exchanges packets with the machine, and sends it those again that its kernel has dropped.
    fn exchange(&mut self) {
        self.exchange_until_quiet();
        self.queues.to_machine.extend(self.unacknowledged.to_resend());
        if !self.queues.to_machine.is_empty() {
            self.exchange_until_quiet();
        }
    }

    fn exchange_until_quiet(&mut self) {
        self.send();
        loop {
            let packets = self.nic.receive().unwrap_or_else(|error| {
                self.outbound_events.push(OutboundEvent::Lost(format!("has lost packets: {error}")));
                Vec::new()
            });
            let is_silent = packets.is_empty();
            packets.into_iter().for_each(|packet| self.sort(packet));
            if !self.send() && is_silent {
                return;
            }
        }
    }

    /// Dispatches a packet from the machine according to its type.
    fn sort(&mut self, packet: Vec<u8>) {
        self.unacknowledged.note_received(&packet);
        match Packet::parse(&packet) {
            Packet::Request(from, to, sequence) => {
                let pair = (from, to);
                // The kernel retransmits SYNs in real time, so a duplicate may arrive after the response.
                if self.requests.insert(pair, sequence) != Some(sequence) {
                    // The machine has forgotten the earlier connection with these addresses, so drop it without a
                    // reset.
                    if let Some((_, End::Open(handle))) = self.ends.remove(&pair) {
                        self.sockets.remove(handle);
                    }
                    let number = self.insert(pair, End::Requested(packet));
                    self.new_connections.push((pair, number));
                }
            }
            Packet::End(from, to) => {
                if let Some((_, End::Open(handle))) = self.ends.get(&(from, to))
                    && self.sockets.get::<Socket<'_>>(*handle).state() == State::Established
                {
                    self.outbound_events
                        .push(OutboundEvent::TimeWait(from, (self.now - Instant::ZERO).into()));
                }
                self.queues.from_machine.push_back(packet);
            }
            Packet::Segment => self.queues.from_machine.push_back(packet),
            Packet::Datagram(datagram) => self.outbound_events.push(OutboundEvent::Datagram(datagram)),
            Packet::Ignored => {}
            Packet::Unknown(what) => self.outbound_events.push(OutboundEvent::Lost(format!("sends {what}"))),
        }
    }
}

/// A non-blocking stream for one of the machine's TCP connections.
#[derive(Debug)]
pub(crate) struct WireStream {
    stack: Rc<RefCell<Stack>>,
    pair: Pair,
    number: u64,
    /// True if the machine filled much of its send window and some of that data is still unread.
    may_wait_for_room: bool,
}

impl WireStream {
    /// Completes the handshake for a connection that the machine initiated.
    pub(crate) fn accept(&self) {
        let mut stack = self.stack.borrow_mut();
        let Some((number, End::Requested(packet))) = stack.ends.get(&self.pair) else { return };
        let (packet, mut socket) = (packet.clone(), new_socket());
        if *number != self.number || socket.listen(self.pair.1).is_err() {
            return;
        }
        let handle = stack.sockets.add(socket);
        stack.ends.insert(self.pair, (self.number, End::Open(handle)));
        stack.answer(packet);
        stack.exchange();
        let socket = stack.sockets.get_mut::<Socket<'_>>(handle);
        // The program has abandoned the connection in the meantime.
        if socket.is_listening() {
            socket.abort();
        }
    }

    /// Sends a FIN to the machine after all queued bytes.
    pub(crate) fn end(&self) {
        if self.with(|socket| socket.may_send().then(|| socket.close())).is_ok_and(|closed| closed.is_some())
        {
            self.stack.borrow_mut().exchange();
        }
    }

    /// Applies TCP keepalive to a connection that has been silent for this long. Returns the length of silence at which
    /// it times out, if there is one. If that is reached, the machine's socket fails and the connection is removed.
    pub(crate) fn apply_keepalive(&self, silence: Duration) -> Option<Duration> {
        self.with(|_| ()).ok()?;
        let (local, remote) = (self.pair.0.into(), self.pair.1.into());
        let timeout_s = self.stack.borrow().nic.ask(self.pair, |nic| nic.keepalive_s(local, remote))?;
        let timeout = Duration::from_secs(timeout_s);
        if silence >= timeout {
            self.time_out();
        }
        Some(timeout)
    }

    /// Returns the socket's `TCP_USER_TIMEOUT`, which is 0 by default, or `None` if its program has closed it.
    pub(crate) fn user_timeout_ms(&self) -> Option<u64> {
        self.stack
            .borrow()
            .nic
            .ask(self.pair, |nic| nic.user_timeout_ms(self.pair.0.into(), self.pair.1.into()))
    }

    /// Makes the machine's socket fail with `ETIMEDOUT`, and removes the connection.
    pub(crate) fn time_out(&self) {
        let mut stack = self.stack.borrow_mut();
        stack.nic.ask(self.pair, |nic| nic.time_out(self.pair.0.into(), self.pair.1.into()));
        stack.remove(self.pair);
        stack.exchange();
    }

    /// Returns true if a read would not block.
    pub(crate) fn is_readable(&self) -> bool {
        self.with(|socket| socket.can_recv() || !socket.may_recv())
            .unwrap_or_else(|error| error.kind() != io::ErrorKind::WouldBlock)
    }

    /// Returns the number of bytes that a read would find.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.with(|socket| socket.recv_queue()).unwrap_or(0)
    }

    /// Returns true if the machine has received all bytes or the connection is closed.
    pub(crate) fn is_flushed(&self) -> bool {
        self.with(|socket| socket.send_queue() == 0 || socket.state() == State::Closed).unwrap_or(true)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.with(|socket| socket.state() == State::Closed).unwrap_or(false)
    }

    /// Calls `act` with the connection's socket. Fails unless the connection has been accepted and still exists.
    fn with<R>(&self, act: impl FnOnce(&mut Socket<'static>) -> R) -> io::Result<R> {
        let stack = &mut *self.stack.borrow_mut();
        match stack.ends.get(&self.pair).filter(|(number, _)| *number == self.number) {
            Some((_, End::Open(handle))) => Ok(act(stack.sockets.get_mut(*handle))),
            Some((_, End::Requested(..))) => Err(io::ErrorKind::WouldBlock.into()),
            None => Err(io::ErrorKind::ConnectionReset.into()),
        }
    }

    /// Finishes a read or write by exchanging packets with the machine. Returns `WouldBlock` if `count` is 0.
    fn complete(&self, count: usize) -> io::Result<usize> {
        if count == 0 {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.stack.borrow_mut().exchange();
        Ok(count)
    }
}

impl Read for WireStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (queued, read) = self.with(|socket| (socket.recv_queue(), socket.recv_slice(buffer)))?;
        // Send window updates only if the machine may be blocked on the window, and continue until all data is read.
        let may_wait = self.may_wait_for_room || queued > WINDOW_BYTES / 4;
        self.may_wait_for_room = may_wait && queued > buffer.len();
        match read {
            Ok(count @ 1..) if !may_wait => Ok(count),
            Ok(count) => self.complete(count),
            Err(RecvError::Finished) => Ok(0),
            Err(RecvError::InvalidState) => Err(io::ErrorKind::ConnectionReset.into()),
        }
    }
}

impl Write for WireStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.with(|socket| socket.send_slice(bytes))?;
        self.complete(count.map_err(|_| io::ErrorKind::ConnectionReset)?)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for WireStream {
    fn drop(&mut self) {
        let mut stack = self.stack.borrow_mut();
        if stack.ends.get(&self.pair).is_some_and(|(number, _)| *number == self.number) {
            stack.remove(self.pair);
        }
    }
}

/// Packet queues between the userspace TCP stack and the machine.
#[derive(Debug, Default)]
struct Queues {
    from_machine: VecDeque<Vec<u8>>,
    to_machine: Vec<Vec<u8>>,
}

struct Received(Vec<u8>);
struct Room<'a>(&'a mut Vec<Vec<u8>>);

impl Device for Queues {
    type RxToken<'a> = Received;
    type TxToken<'a> = Room<'a>;

    fn receive(&mut self, _now: Instant) -> Option<(Received, Room<'_>)> {
        Some((Received(self.from_machine.pop_front()?), Room(&mut self.to_machine)))
    }

    fn transmit(&mut self, _now: Instant) -> Option<Room<'_>> {
        Some(Room(&mut self.to_machine))
    }

    fn capabilities(&self) -> DeviceCapabilities {
        let mut capabilities = DeviceCapabilities::default();
        (capabilities.medium, capabilities.max_transmission_unit) = (Medium::Ip, PACKET_BYTES_MAX);
        // The machine offloads checksums to the device, so do not verify them.
        capabilities.checksum.tcp = Checksum::Tx;
        capabilities
    }
}

impl RxToken for Received {
    fn consume<R, F: FnOnce(&[u8]) -> R>(self, read: F) -> R {
        read(&self.0)
    }
}

impl TxToken for Room<'_> {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, length: usize, write: F) -> R {
        let mut packet = vec![0; length];
        let result = write(&mut packet);
        self.0.push(packet);
        result
    }
}
