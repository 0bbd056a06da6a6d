//! The simulated kernel for all hosts in a run, which tracks addresses, ports and in-flight messages.
//!
//! All threads in a run share one kernel. Sockets refer to it by numeric IDs, so they can move between tasks like real
//! sockets. The kernel is independent of the runtimes, so a paused or busy host still receives messages.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::task::Waker;

use crate::disk::{Disk, DiskConfig, Inode, Loss, Metadata, SyncTicket};
use crate::links::{Links, Message};

mod backoff;
mod connection;
mod datagrams;
mod holds;
mod keepalive;
mod options;
mod ports;
mod readiness;
mod shaping;
mod streams;

pub use backoff::Backoff;
use connection::Connection;
use datagrams::Datagram;
pub use options::{Handle, SocketOptions};
use ports::BoundSocket;
pub use ports::{Protocol, SocketId};
pub use readiness::Readiness;
pub use streams::{ConnectionId, Side};

/// The first port in the ephemeral range.
const FIRST_EPHEMERAL_PORT: u16 = 49_152;
/// An fsync with nothing to write takes about 0.1 ms. Time passes in milliseconds, so one in this many takes 1 ms.
const CLEAN_SYNCS_PER_MS: u64 = 10;

thread_local! {
    static KERNEL: RefCell<Option<Rc<RefCell<Kernel>>>> = const { RefCell::new(None) };
}

/// A host's power state, as seen by the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Power {
    /// The machine is on and its network stack responds, even if its software does not.
    On,
    /// The machine is powered off, and messages to it are lost.
    Off,
}

/// Returns a deterministic random number for a decision, keyed by a name and three integers.
pub type Draw = Box<dyn Fn(&'static str, [u64; 3]) -> u64>;

/// Per-host kernel state, including the host name, port allocator and disk.
#[derive(Debug)]
struct Machine {
    name: String,
    power: Power,
    next_port: u16,
    disk: Disk,
    /// The number of times that the machine has lost power.
    power_losses: u64,
    /// True while the software's destructors are running after a crash.
    is_dying: bool,
}

/// A scheduled kernel event: a message delivery or a protocol timer.
#[derive(Debug)]
enum Event {
    /// The first segment in a connection's send queue is delivered or retransmitted.
    Head { connection: ConnectionId, side: Side },
    /// A TCP reset reaches `side`, because its peer has no socket for the connection.
    Reset { connection: ConnectionId, side: Side, error: io::ErrorKind },
    /// A host's deferred writes are applied to their files.
    Writes { host: usize },
    /// A datagram arrives.
    Datagram(Datagram),
    /// A connected UDP socket learns that its peer's port is closed.
    PortUnreachable { from: usize, socket: SocketId },
    /// The keepalive timer or the user timeout of `side` may have expired.
    Timer { connection: ConnectionId, side: Side, due_ms: u64 },
    /// A keepalive probe, or the answer to one, reaches `side`.
    Probe { connection: ConnectionId, side: Side, is_answer: bool },
}

/// The simulated kernel, shared by all hosts in a run.
pub struct Kernel {
    now_ms: u64,
    /// The index of the currently running host.
    current: usize,
    machines: Vec<Machine>,
    links: Box<dyn Links>,
    draw: Draw,
    /// The minimum and maximum fsync latency on a healthy disk, in milliseconds.
    sync_ms: (u64, u64),
    /// Pending events, ordered by due time and then by insertion order.
    events: BTreeMap<(u64, u64), Event>,
    last_event: u64,
    /// The events that wait on held links, by sending and receiving host.
    held: BTreeMap<(usize, usize), Vec<Event>>,
    /// The events of single held messages, each with its ticket from the network.
    held_messages: Vec<(usize, Event)>,
    connections: Vec<Option<Connection>>,
    unused: Vec<usize>,
    last_generation: u64,
    sockets: BTreeMap<SocketId, BoundSocket>,
    /// The socket of the `net` module whose descriptor was requested last. They all share one placeholder descriptor, so
    /// an option that is set on the placeholder is meant for this socket.
    pub placeholder_owner: Option<Handle>,
    /// Tasks to wake once the borrow of the kernel is released.
    woken: Vec<Waker>,
    /// The number of random decisions made in the current millisecond.
    decisions: u64,
    /// The host and port of a loopback-bound socket that another host tried to reach.
    pub(crate) unreachable_port: Option<(usize, u16)>,
}

impl std::fmt::Debug for Kernel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Kernel").field("now_ms", &self.now_ms).finish_non_exhaustive()
    }
}

/// Returns the error for using a socket or file outside a simulation.
fn outside() -> io::Error {
    io::Error::other(
        "this socket or file is simulated, and works only on the thread of a Squall trial with \
         Simulator::Tokio; with .as_processes(), use tokio's own types",
    )
}

/// Calls `act` with the current thread's kernel, then wakes any tasks that became ready.
pub fn with<R>(act: impl FnOnce(&mut Kernel) -> R) -> io::Result<R> {
    let (result, woken) = KERNEL
        .try_with(|kernel| {
            let shared = kernel.borrow();
            let kernel = &mut *shared.as_ref().ok_or_else(outside)?.borrow_mut();
            let result = act(kernel);
            Ok::<_, io::Error>((result, std::mem::take(&mut kernel.woken)))
        })
        .map_err(|_| outside())??;
    woken.into_iter().for_each(Waker::wake);
    Ok(result)
}

/// Returns a closure that another thread can call to share the current thread's kernel.
pub fn share() -> impl FnOnce() {
    let kernel = KERNEL.with_borrow(Clone::clone);
    move || KERNEL.set(kernel)
}

/// Creates the current thread's kernel, with one host per name.
pub(crate) fn start(
    names: Vec<String>,
    links: Box<dyn Links>,
    draw: Draw,
    sync_ms: (u64, u64),
    disks: &DiskConfig,
) {
    let machine = |name| Machine {
        name,
        power: Power::On,
        next_port: FIRST_EPHEMERAL_PORT,
        disk: Disk::new(disks),
        is_dying: false,
        power_losses: 0,
    };
    let kernel = Kernel {
        now_ms: 0,
        current: 0,
        machines: names.into_iter().map(machine).collect(),
        links,
        draw,
        sync_ms,
        events: BTreeMap::new(),
        last_event: 0,
        held: BTreeMap::new(),
        held_messages: Vec::new(),
        connections: Vec::new(),
        unused: Vec::new(),
        last_generation: 0,
        sockets: BTreeMap::new(),
        placeholder_owner: None,
        woken: Vec::new(),
        decisions: 0,
        unreachable_port: None,
    };
    let before = KERNEL.replace(Some(Rc::new(kernel.into())));
    assert!(before.is_none(), "a thread has one simulation at a time");
}

/// Shuts down the current thread's kernel.
pub(crate) fn stop() {
    // A thread that never exits keeps its reference to the kernel, so free the contents explicitly.
    if let Some(shared) = KERNEL.take() {
        let kernel = &mut *shared.borrow_mut();
        kernel.machines.clear();
        kernel.connections.clear();
        kernel.events.clear();
        kernel.held.clear();
        kernel.held_messages.clear();
    }
}

/// Returns the address of a host.
pub fn address(host: usize) -> IpAddr {
    let (high, low) = (host / 250, host % 250 + 1);
    let octet = |number: usize| u8::try_from(number).expect("few hosts");
    IpAddr::V4(Ipv4Addr::new(10, 0, octet(high), octet(low)))
}

impl Kernel {
    /// Advances the clock to `now_ms` and delivers all events that are due.
    pub(crate) fn advance(&mut self, now_ms: u64) {
        assert!(now_ms >= self.now_ms, "simulated time never goes backwards");
        (self.now_ms, self.decisions) = (now_ms, 0);
        self.release_held();
        while let Some(next) = self.events.first_entry().filter(|next| next.key().0 <= now_ms) {
            let event = next.remove();
            if matches!(event, Event::Head { connection, side } if self.is_throttled(connection, side)) {
                self.schedule(now_ms + 1, event);
                continue;
            }
            let Some(event) = self.unless_held(event) else { continue };
            match event {
                Event::Head { connection, side } => self.advance_send_queue(connection, side),
                Event::Reset { connection, side, error } => self.receive_reset(connection, side, error),
                Event::Writes { host } => self.disk_of(host).apply_deferred_writes(None),
                Event::Datagram(datagram) => self.receive_datagram(datagram),
                Event::PortUnreachable { from, socket } => self.receive_port_unreachable(from, socket),
                Event::Timer { connection, side, due_ms } => self.fire_timer(connection, side, due_ms),
                Event::Probe { connection, side, is_answer } => {
                    self.receive_probe(connection, side, is_answer)
                }
            }
        }
    }

    fn schedule(&mut self, due_ms: u64, event: Event) {
        self.last_event += 1;
        self.events.insert((due_ms, self.last_event), event);
    }

    /// Sets the currently running host.
    pub(crate) fn select(&mut self, host: usize) {
        assert!(host < self.machines.len(), "host {host} does not exist");
        self.current = host;
    }

    /// Returns the index of the currently running host.
    pub fn current_host(&self) -> usize {
        self.current
    }

    /// Returns the name of the currently running host.
    pub fn host_name(&self) -> &str {
        &self.machines[self.current].name
    }

    /// Returns the disk of the current host.
    pub fn disk(&mut self) -> &mut Disk {
        self.disk_of(self.current)
    }

    /// Returns the disk of a host.
    pub fn disk_of(&mut self, host: usize) -> &mut Disk {
        &mut self.machines[host].disk
    }

    /// Starts an fsync of a file. The result includes its latency in milliseconds.
    pub fn begin_sync(
        &mut self,
        host: usize,
        inode: Inode,
        is_data_only: bool,
    ) -> io::Result<(SyncTicket, u64)> {
        self.begin_sync_of_part(host, inode, &squall_durability::WHOLE, is_data_only)
    }

    /// Like `begin_sync`, but covers only the pages that overlap the given byte range.
    pub fn begin_sync_of_part(
        &mut self,
        host: usize,
        inode: Inode,
        bytes: &std::ops::Range<u64>,
        is_data_only: bool,
    ) -> io::Result<(SyncTicket, u64)> {
        let (min_ms, max_ms) = self.sync_ms;
        let disk = &mut self.machines[host].disk;
        let ticket = disk.begin_sync(inode, bytes, is_data_only)?;
        let delay_ms = disk.faults.sync_delay_ns / 1_000_000;
        if ticket.is_clean() {
            let takes_time = self.decide("host.clean-sync").is_multiple_of(CLEAN_SYNCS_PER_MS);
            return Ok((ticket, u64::from(takes_time) + delay_ms));
        }
        let drawn = (self.draw)("host.sync", [host as u64, self.now_ms, ticket.covers]);
        Ok((ticket, min_ms + drawn % (max_ms - min_ms + 1) + delay_ms))
    }

    /// Returns a deterministic random number for the decision `site` on the current host.
    pub fn decide(&mut self, site: &'static str) -> u64 {
        self.decisions += 1;
        (self.draw)(site, [self.current as u64, self.now_ms, self.decisions])
    }

    /// Returns a random number for a choice that Linux leaves unspecified. The number depends
    /// only on the arguments, and does not affect other decisions.
    pub fn vary(&self, site: &'static str, key: [u64; 3]) -> u64 {
        (self.draw)(site, key)
    }

    /// Returns a directory's entries. As on ext4, they are ordered by a hash of their names that differs between disks.
    pub fn list_directory(
        &mut self,
        host: usize,
        directory: Inode,
        sees_real_files: bool,
    ) -> io::Result<Vec<(String, Inode, Metadata)>> {
        let disk = self.disk_of(host);
        let entries = if sees_real_files {
            disk.over_real_files(|disk| disk.list(directory))
        } else {
            disk.list(directory)
        }?;
        let mut ordered = BTreeMap::new();
        for (index, entry) in entries.into_iter().enumerate() {
            let hash =
                entry.0.bytes().fold(0, |hash: u64, byte| hash.wrapping_mul(257).wrapping_add(byte.into()));
            ordered.insert((self.vary("host.listing", [host as u64, hash, 0]), index), entry);
        }
        Ok(ordered.into_values().collect())
    }

    /// Emulates tokio's background file writes: the write is applied either immediately or in the next millisecond.
    pub(crate) fn write_soon(
        &mut self,
        host: usize,
        inode: Inode,
        at: Option<u64>,
        bytes: &[u8],
    ) -> io::Result<()> {
        if !self.decide("host.write").is_multiple_of(4) {
            return self.disk_of(host).write(inode, at, bytes).map(drop);
        }
        self.schedule(self.now_ms + 1, Event::Writes { host });
        self.disk_of(host).defer_write(inode, at, bytes)
    }

    /// Starts or stops isolating a crashed host's software from the network. Swaps in `disk` and returns the previous
    /// disk.
    pub(crate) fn set_dying(&mut self, host: usize, is_dying: bool, disk: Disk) -> Disk {
        self.machines[host].is_dying = is_dying;
        std::mem::replace(&mut self.machines[host].disk, disk)
    }

    /// Returns an error while the current host is running destructors after a crash.
    fn check_alive(&self) -> io::Result<()> {
        if self.machines[self.current].is_dying { Err(io::ErrorKind::NetworkDown.into()) } else { Ok(()) }
    }

    /// Removes all of a host's sockets after a process crash, or after a power loss if `loss` is set. Returns true if
    /// the power loss hit a disk that contains data.
    pub(crate) fn crash(&mut self, host: usize, loss: Option<Loss>) -> bool {
        let power = if loss.is_some() { Power::Off } else { Power::On };
        let machine = &mut self.machines[host];
        machine.power = power;
        machine.disk.close_all(loss.is_none());
        let has_hit_data = loss.is_some_and(|loss| {
            machine.power_losses += 1;
            let (nth, mut place) = (machine.power_losses, 0);
            machine.disk.lose_power(loss, |choices| {
                place += 1;
                (self.draw)("host.power", [host as u64, nth, place]) % choices
            })
        });
        self.sockets.retain(|id, _| id.host != host);
        self.close_streams(host, power);
        has_hit_data
    }

    /// Powers a host back on.
    pub(crate) fn boot(&mut self, host: usize) {
        self.machines[host].power = Power::On;
    }

    /// Returns the host that `ip` refers to. Loopback and unspecified addresses refer to the current host.
    fn host_at(&self, ip: IpAddr) -> io::Result<usize> {
        self.check_alive()?;
        let ip = ip.to_canonical();
        if ip.is_loopback() || ip.is_unspecified() {
            return Ok(self.current);
        }
        (0..self.machines.len()).find(|host| address(*host) == ip).ok_or_else(|| {
            let known = format!("{} to {}", address(0), address(self.machines.len() - 1));
            io::Error::new(
                io::ErrorKind::HostUnreachable,
                format!("no host has the address {ip}: the simulation has {known}"),
            )
        })
    }

    /// Resolves a host name to its IP address.
    pub fn lookup(&self, name: &str) -> io::Result<IpAddr> {
        if let Ok(ip) = name.trim_matches(['[', ']']).parse() {
            return Ok(ip);
        }
        if name == "localhost" {
            return Ok(IpAddr::V4(Ipv4Addr::LOCALHOST));
        }
        let host = self.machines.iter().position(|machine| machine.name == name);
        host.map(address).ok_or_else(|| {
            let names: Vec<&str> = self.machines.iter().map(|machine| &*machine.name).collect();
            let message = format!("no host is named {name:?}: the simulation has {}", names.join(", "));
            io::Error::new(io::ErrorKind::NotFound, message)
        })
    }

    /// Chooses the port for a new socket on the current host: `wanted`, or an ephemeral port if `wanted` is 0.
    fn choose_port(&mut self, wanted: u16, is_taken: impl Fn(&Self, u16) -> bool) -> io::Result<u16> {
        self.check_alive()?;
        if wanted != 0 {
            return if is_taken(self, wanted) { Err(io::ErrorKind::AddrInUse.into()) } else { Ok(wanted) };
        }
        for _ in FIRST_EPHEMERAL_PORT..=u16::MAX {
            let port = self.machines[self.current].next_port;
            self.machines[self.current].next_port = port.checked_add(1).unwrap_or(FIRST_EPHEMERAL_PORT);
            if !is_taken(self, port) {
                return Ok(port);
            }
        }
        Err(io::ErrorKind::AddrNotAvailable.into())
    }

    /// Sends a message and returns its arrival time, or `None` if it is lost.
    fn transmit(&mut self, message: Message<'_>) -> Option<u64> {
        let first = self.links.send(message).first().copied();
        first.map(|arrival| self.now_ms + arrival.after_ms)
    }
}
