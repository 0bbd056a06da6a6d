//! The network of programs: one for each run, which reaches nothing else, and connections that end at the conductor.
//!
//! All programs of a run share the loopback interface of a namespace, so they can have the same ports in every run. When a program
//! connects to another one, the conductor exchanges the port in the address: the connection then ends at a listener of the test,
//! which decides what arrives, and when.

use std::cell::Cell;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::{AsFd, AsRawFd};
use std::time::Duration;

use libc::c_int;

use crate::LaunchError;

use super::descriptors::may_wait;
use super::thread::{Handled, Thread};
use super::{Program, ptrace};

/// The bytes that a connection holds for the test, so that programs seldom wait for it.
const RECEIVED_BYTES_MAX: c_int = 8 << 20;
/// The longest address of a socket: one of IPv6.
const ADDRESS_BYTES_MAX: u64 = 28;
/// The longest time that a packet may take on this machine.
const ARRIVAL_MAX: Duration = Duration::from_secs(1);

/// The ports for which connections are led to another port, and that port.
#[derive(Debug, Default)]
pub(super) struct Redirection {
    ports: Vec<u16>,
    to: u16,
    /// The ports to which the program has connected since they were taken last.
    connected: Vec<u16>,
}

impl Program {
    /// Leads the connections that the program makes to one of `ports` to the port `to`, where the caller listens.
    pub fn redirect_connections(&mut self, ports: Vec<u16>, to: u16) {
        self.redirection = Redirection { ports, to, connected: Vec::new() };
    }

    /// Waits until everything that was sent to the program, and by it, has arrived.
    pub(super) fn settle_network(&self) {
        if !self.redirection.ports.is_empty() {
            settle();
        }
    }

    /// Returns the ports that the program wanted to reach by its redirected connections since the last call, in the order in which
    /// the listener gets the connections.
    pub fn take_connections(&mut self) -> Vec<u16> {
        std::mem::take(&mut self.redirection.connected)
    }

    /// Handles a call of `connect` or `listen`.
    pub(super) fn handle_socket(&mut self, thread: &Thread) -> Handled {
        let [descriptor, address, length, ..] = thread.arguments();
        let Some(socket) = self.copy_descriptor(thread.process, descriptor) else { return Handled::Continues };
        // The connections that are accepted have the options of their listener.
        send_at_once(&socket);
        if thread.call() == libc::SYS_listen {
            return Handled::Continues;
        }
        let mut address = ptrace::read_bytes(thread.id, address, length.min(ADDRESS_BYTES_MAX));
        let [family, _, high, low, ..] = address[..] else { return Handled::Continues };
        let port = u16::from_be_bytes([high, low]);
        let is_internet = [libc::AF_INET, libc::AF_INET6].contains(&family.into());
        if !is_internet || !self.redirection.ports.contains(&port) {
            return if may_wait(&socket, 0) { self.wait_in_call(thread) } else { Handled::Continues };
        }
        address[2..4].copy_from_slice(&self.redirection.to.to_be_bytes());
        // SAFETY: the address has this length.
        let result = unsafe { libc::connect(socket.as_raw_fd(), address.as_ptr().cast(), address.len() as u32) };
        let error = if result == 0 { 0 } else { io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO) };
        if [0, libc::EINPROGRESS].contains(&error) {
            self.redirection.connected.push(port);
        }
        thread.fail(error)
    }
}

/// Lets a socket send everything at once. Otherwise the kernel may hold back what follows a short piece until the other end has
/// confirmed it, which it does at a time of its own.
fn send_at_once(socket: &impl AsRawFd) {
    let (enabled, length): (c_int, _) = (1, size_of::<c_int>() as libc::socklen_t);
    let value = (&raw const enabled).cast();
    // SAFETY: the value is a number of this length. Other sockets than those of TCP refuse the option.
    unsafe { libc::setsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_NODELAY, value, length) };
}

/// Gives the current thread, and the programs that it starts, a network that reaches nothing but itself. Later calls of the thread
/// change nothing.
///
/// The thread also gets a table of descriptors of its own, with only the standard streams. Otherwise a process that another thread
/// starts would hold copies of its sockets for a moment, and connections would end late. So call this on a new thread, which has
/// opened nothing and shares no files with other threads.
///
/// # Errors
///
/// If this needs rights that the process does not have: see [`gain_network_rights`].
pub fn isolate_network() -> Result<(), LaunchError> {
    thread_local!(static IS_ISOLATED: Cell<bool> = const { Cell::new(false) });
    if IS_ISOLATED.get() {
        return Ok(());
    }
    // SAFETY: the call has no pointers.
    if unsafe { libc::unshare(libc::CLONE_NEWNET) } != 0 || !raise_loopback() {
        let error = io::Error::last_os_error();
        return Err(LaunchError::Untraceable(format!("it allows no network namespaces: {error}")));
    }
    // The user of a sealed machine has no privileges. An error only keeps servers from the ports below 1024.
    let _ = std::fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
    // SAFETY: the call has no pointers. It closes only this thread's copies, which the thread does not use.
    unsafe { libc::syscall(libc::SYS_close_range, 3, libc::c_uint::MAX, libc::CLOSE_RANGE_UNSHARE) };
    IS_ISOLATED.set(true);
    Ok(())
}

/// Switches on the loopback interface of a new network. Returns false if that fails. Allocates no memory.
pub(super) fn raise_loopback() -> bool {
    // SAFETY: the calls get values and a structure that is valid with zeros; the descriptor is new.
    unsafe {
        let socket = libc::socket(libc::AF_INET, libc::SOCK_DGRAM | libc::SOCK_CLOEXEC, 0);
        let mut interface: libc::ifreq = std::mem::zeroed();
        interface.ifr_name[..2].copy_from_slice(&b"lo".map(u8::cast_signed));
        interface.ifr_ifru.ifru_flags = (libc::IFF_UP | libc::IFF_RUNNING) as libc::c_short;
        socket >= 0 && libc::ioctl(socket, libc::SIOCSIFFLAGS, &raw const interface) == 0 && libc::close(socket) == 0
    }
}

/// Gives this process the right to [isolate networks](isolate_network), if its user does not have it. Only a process with one thread
/// can gain it, so this comes first in a program. It changes nothing if it fails.
pub fn gain_network_rights() {
    let isolated = std::thread::spawn(isolate_network).join();
    if matches!(isolated, Ok(Ok(()))) {
        return;
    }
    // SAFETY: the calls have no pointers.
    let (user, group) = unsafe { (libc::getuid(), libc::getgid()) };
    // SAFETY: the call has no pointers. It fails if there are other threads.
    if unsafe { libc::unshare(libc::CLONE_NEWUSER) } == 0 {
        // These keep the owners of files as they are. An error changes nothing else.
        let _ = std::fs::write("/proc/self/setgroups", "deny");
        let _ = std::fs::write("/proc/self/uid_map", format!("{user} {user} 1"));
        let _ = std::fs::write("/proc/self/gid_map", format!("{group} {group} 1"));
    }
}

/// Lets a socket hold many bytes that were not read yet. Connections inherit this from their listener.
pub fn widen(socket: &impl AsFd) {
    let size = RECEIVED_BYTES_MAX;
    let (level, length) = (libc::SOL_SOCKET, size_of::<c_int>() as libc::socklen_t);
    // SAFETY: the value is a number of this length. If it is refused, programs only wait sooner.
    unsafe {
        let socket = socket.as_fd().as_raw_fd();
        libc::setsockopt(socket, level, libc::SO_RCVBUFFORCE, (&raw const size).cast(), length);
    }
}

/// Waits until everything that was sent on this machine by the current processor has arrived.
///
/// The kernel may leave packets to a thread of its own if there are many. It delivers those of a processor in order, so the others
/// have arrived when one that is sent now has.
fn settle() {
    thread_local!(static PROBE: io::Result<UdpSocket> = probe());
    PROBE.with(|probe| {
        if let Ok(probe) = probe
            && probe.send(&[0]).is_ok()
        {
            while probe.recv(&mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::Interrupted) {}
        }
    });
}

/// Returns a socket that sends to itself.
fn probe() -> io::Result<UdpSocket> {
    let probe = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
    probe.connect(probe.local_addr()?)?;
    probe.set_read_timeout(Some(ARRIVAL_MAX))?;
    Ok(probe)
}
