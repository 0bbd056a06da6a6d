//! A private network for one machine, with its own IP address. All packets in both directions go through the simulator.
//!
//! The network is a namespace with a veth device. The device's peer has no address and lives in the tracer thread's
//! [isolated network](crate::isolate_network), where a packet socket reads and writes it.

use std::cell::{Cell, RefCell};
use std::fs::{self, File};
use std::io::{self, Read};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::rc::{Rc, Weak};

use crate::LaunchError;
use crate::linux::tracing::copies::{DescriptorTable, open_socket, option, option_at};
use crate::linux::tracing::cpu;

use super::interfaces::hardware_address;
use super::isolation::{isolate_network, note_packet, raise_loopback, settle_once};
use super::netlink::{self, PACKET_BYTES_MAX};
use super::{addresses, keepalive};

/// The TCP state of a socket that is connecting.
const SYN_SENT: u8 = 2;

/// Sysctls under `/proc/sys/net/ipv4` that make syscall results independent of real time: buffer sizes are fixed,
/// connections never time out, and no state outlives its socket.
const SETTINGS: [(&str, &str); 17] = [
    ("ip_unprivileged_port_start", "0"),
    ("icmp_ratemask", "0"),
    ("tcp_syn_retries", "127"),
    ("tcp_retries2", "255"),
    ("tcp_orphan_retries", "255"),
    ("tcp_max_tw_buckets", "0"),
    ("tcp_timestamps", "0"),
    ("tcp_sack", "0"),
    ("tcp_ecn", "0"),
    ("tcp_early_retrans", "0"),
    ("tcp_autocorking", "0"),
    ("tcp_slow_start_after_idle", "0"),
    ("tcp_moderate_rcvbuf", "0"),
    ("tcp_no_metrics_save", "1"),
    ("tcp_congestion_control", "reno"),
    ("tcp_wmem", "262144 262144 262144"),
    ("tcp_rmem", "262144 262144 262144"),
];
/// The interface index of the first veth device on the simulator's side.
const FIRST_INDEX: u32 = 100;
/// Packet socket options that the `libc` crate does not define.
const PACKET_STATISTICS: libc::c_int = 6;
const PACKET_QDISC_BYPASS: libc::c_int = 20;
/// The requested receive buffer size of the packet socket. The kernel may cap it.
const WAITING_BYTES_MAX: libc::c_int = 4 << 20;
/// The number of queued packets at which the kernel may have started dropping them.
const MANY_PACKETS: usize = 2;

/// The simulator's end of a machine's network interface. Clones refer to the same interface.
#[derive(Clone, Debug)]
pub struct NetworkInterface(Rc<Nic>);

#[derive(Debug)]
struct Nic {
    address: Ipv4Addr,
    network: File,
    /// The tracer thread's own network namespace.
    home: File,
    packet_socket: File,
    /// The link-layer address for the packet socket, which includes the machine's MAC address.
    link: libc::sockaddr_ll,
    buffer: RefCell<Box<[u8]>>,
    /// Packets read from the packet socket but not yet returned to the caller.
    collected: RefCell<Vec<Vec<u8>>>,
    /// True if no send or connect has been announced since the packet socket was drained.
    has_room: Cell<bool>,
    /// The descriptors of the processes in this network.
    processes: RefCell<Vec<Weak<DescriptorTable>>>,
}

impl NetworkInterface {
    /// Creates a network namespace with a single interface at `address`. The current thread is
    /// [isolated](isolate_network) first.
    ///
    /// # Errors
    ///
    /// Returns the setup step that the operating system rejected.
    pub fn new(address: Ipv4Addr) -> Result<Self, LaunchError> {
        thread_local!(static NEXT_INDEX: Cell<u32> = const { Cell::new(FIRST_INDEX) });
        isolate_network()?;
        cpu::bind_thread();
        let refused =
            |what: &'static str| move |error| LaunchError::Untraceable(format!("it cannot {what}: {error}"));
        let (index, [a, b, c, d]) = (NEXT_INDEX.replace(NEXT_INDEX.get() + 1), address.octets());
        let home = current_network().map_err(refused("open its network namespace"))?;
        let network = create_network();
        join(&home);
        let network = network.map_err(refused("create a network namespace and write its /proc/sys/net"))?;
        let hardware = hardware_address(address);
        netlink::create_pair(index, &network, hardware).map_err(refused("create a network device (veth)"))?;
        let link = libc::sockaddr_ll {
            sll_family: libc::AF_PACKET as u16,
            sll_protocol: (libc::ETH_P_IP as u16).to_be(),
            sll_ifindex: index as i32,
            sll_hatype: 0,
            sll_pkttype: 0,
            sll_halen: hardware.len() as u8,
            sll_addr: [2, 0, a, b, c, d, 0, 0],
        };
        let packet_socket =
            open_packet_socket(&link).map_err(refused("open a packet socket (capability NET_RAW)"))?;
        let buffer = RefCell::new(vec![0; PACKET_BYTES_MAX as usize].into());
        let nic = Self(Rc::new(Nic {
            address,
            network,
            home,
            packet_socket,
            link,
            buffer,
            collected: RefCell::default(),
            has_room: Cell::new(true),
            processes: RefCell::default(),
        }));
        nic.enter(|| netlink::raise(address)).map_err(refused("assign an address to a network device"))?;
        Ok(nic)
    }

    /// Runs `act` inside the machine's network namespace. Programs that it starts remain in that namespace.
    pub fn enter<R>(&self, act: impl FnOnce() -> R) -> R {
        join(&self.0.network);
        let result = act();
        join(&self.0.home);
        result
    }

    /// Delivers an IPv4 packet to the machine.
    ///
    /// # Errors
    ///
    /// If the kernel rejects the packet.
    pub fn send(&self, packet: &[u8]) -> io::Result<()> {
        self.make_room();
        note_packet();
        addresses::send_to(&self.0.packet_socket, packet, bytes_of(&self.0.link))
    }

    /// Drains the IPv4 packets that the machine has sent, including its replies to all packets delivered so far.
    /// Checksums may be missing.
    ///
    /// # Errors
    ///
    /// If packets were dropped because the machine sent too many at once.
    pub fn receive(&self) -> io::Result<Vec<Vec<u8>>> {
        settle_once();
        self.collect();
        let packets = self.0.collected.take();
        if packets.len() >= MANY_PACKETS && self.has_dropped() {
            return Err(io::Error::other(
                "it sent more at once than net.core.rmem_max allows; raise that setting",
            ));
        }
        Ok(packets)
    }

    /// Returns the seconds of silence after which TCP keepalive ends a connection, or `None` if it does not.
    pub fn keepalive_s(&self, local: SocketAddr, remote: SocketAddr) -> Option<u64> {
        keepalive::timeout_s(&self.find_connection(local, remote)?)
    }

    /// Returns the `TCP_USER_TIMEOUT` of a connection, which is 0 by default, or `None` if no program has it open.
    pub fn user_timeout_ms(&self, local: SocketAddr, remote: SocketAddr) -> Option<u64> {
        Some(keepalive::user_timeout_ms(&self.find_connection(local, remote)?).unwrap_or(0))
    }

    /// Makes a connection fail with `ETIMEDOUT`. This may take a second of real time.
    pub fn time_out(&self, local: SocketAddr, remote: SocketAddr) {
        note_packet();
        self.find_connection(local, remote).iter().for_each(keepalive::time_out);
    }

    fn find_connection(&self, local: SocketAddr, remote: SocketAddr) -> Option<File> {
        let is_wanted = |socket: &File| {
            let address = |query| addresses::internet(&addresses::query(query, socket));
            // The first byte of `TCP_INFO` is the state.
            let is_connecting = || option_at(socket, libc::IPPROTO_TCP, libc::TCP_INFO)[0] as u8 == SYN_SENT;
            address(libc::getsockname) == Some(local)
                && address(libc::getpeername).map_or_else(is_connecting, |peer| peer == remote)
                && option(socket, libc::SO_TYPE)[0] == libc::SOCK_STREAM as u64
        };
        self.0
            .processes
            .borrow()
            .iter()
            .filter_map(Weak::upgrade)
            .find_map(|process| process.copies().find(is_wanted))
    }

    /// Records that a process may have sockets in this network, and forgets the processes that have exited.
    pub(crate) fn add_process(&self, descriptors: &Rc<DescriptorTable>) {
        let (mut processes, added) = (self.0.processes.borrow_mut(), Rc::downgrade(descriptors));
        processes.retain(|process| process.strong_count() > 0 && !process.ptr_eq(&added));
        processes.push(added);
    }

    /// Announces a send or connect, and makes room for its packets, so that the kernel does not drop them.
    pub(crate) fn make_room(&self) {
        if !self.0.has_room.get() {
            self.collect();
        }
        self.0.has_room.set(false);
    }

    /// Drains the packet socket into memory.
    fn collect(&self) {
        self.0.has_room.set(true);
        let mut buffer = self.0.buffer.borrow_mut();
        while let Ok(length) = (&self.0.packet_socket).read(&mut buffer) {
            self.0.collected.borrow_mut().push(buffer[..length].to_vec());
        }
    }

    fn has_dropped(&self) -> bool {
        let (mut counts, mut length) = ([0_u32; 2], 8);
        let (packet_socket, place) = (self.0.packet_socket.as_raw_fd(), counts.as_mut_ptr().cast());
        // SAFETY: `length` is the size of `counts`.
        unsafe {
            libc::getsockopt(packet_socket, libc::SOL_PACKET, PACKET_STATISTICS, place, &raw mut length)
        };
        counts[1] > 0
    }

    pub(crate) fn address(&self) -> Ipv4Addr {
        self.0.address
    }

    pub(crate) fn is(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }

    /// Returns true if the simulator has received every packet that the machine sent.
    pub(crate) fn is_idle(&self) -> bool {
        settle_once();
        self.collect();
        self.0.collected.borrow().is_empty()
    }
}

/// Opens a packet socket bound to a network device.
fn open_packet_socket(link: &libc::sockaddr_ll) -> io::Result<File> {
    let packet_socket = open_socket(libc::AF_PACKET, libc::SOCK_DGRAM | libc::SOCK_NONBLOCK, 0)?;
    addresses::set_option(&packet_socket, libc::SOL_SOCKET, libc::SO_RCVBUF, WAITING_BYTES_MAX);
    // A new device's qdisc drops packets for a while, so bypass it.
    addresses::set_option(&packet_socket, libc::SOL_PACKET, PACKET_QDISC_BYPASS, 1);
    match addresses::apply(libc::bind, &packet_socket, bytes_of(link)) {
        0 => Ok(packet_socket),
        error => Err(io::Error::from_raw_os_error(error)),
    }
}

/// Moves the current thread into a new network namespace and returns a handle to it.
fn create_network() -> io::Result<File> {
    // SAFETY: the call takes no pointers.
    if unsafe { libc::unshare(libc::CLONE_NEWNET) } != 0 || !raise_loopback() {
        return Err(io::Error::last_os_error());
    }
    // The kernel assigns IPv6 addresses asynchronously. Ignore errors, since it may not support IPv6.
    let _ = fs::write("/proc/sys/net/ipv6/conf/default/disable_ipv6", "1");
    // Without this setting of Linux 6.5, making a handshake time out takes more real time.
    let _ = fs::write("/proc/sys/net/ipv4/tcp_syn_linear_timeouts", "127");
    SETTINGS.iter().try_for_each(|(name, value)| fs::write(format!("/proc/sys/net/ipv4/{name}"), value))?;
    current_network()
}

fn current_network() -> io::Result<File> {
    File::open("/proc/thread-self/ns/net")
}

fn join(network: &File) {
    // SAFETY: the call takes no pointers.
    let result = unsafe { libc::setns(network.as_raw_fd(), libc::CLONE_NEWNET) };
    assert_eq!(result, 0, "a thread may enter the networks that it has created");
}

fn bytes_of(link: &libc::sockaddr_ll) -> &[u8] {
    // SAFETY: the struct contains only integers and has no padding.
    unsafe { std::slice::from_raw_parts(std::ptr::from_ref(link).cast(), size_of_val(link)) }
}
