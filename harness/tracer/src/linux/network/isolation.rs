//! The network of programs: one for each run, which reaches nothing else.
//!
//! Nodes either share its loopback interface, or have a [network card](crate::NetworkCard) each.

use std::cell::Cell;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsFd;
use std::time::Duration;

use libc::c_int;

use crate::LaunchError;
use crate::linux::tracing::ptrace::REQUESTS;

use super::addresses;

/// The bytes that a connection holds for the test, so that programs seldom wait for it.
const RECEIVED_BYTES_MAX: c_int = 8 << 20;
/// The port of the socket that waits for packets. One that the kernel chooses might be one that a program gets.
const PROBE_PORT: u16 = 23_000;
/// The time in which a thread that has ended is gone, in milliseconds.
const THREAD_END_MS_MAX: u64 = 500;
/// The longest time that a packet may take on this machine.
const ARRIVAL_MAX: Duration = Duration::from_secs(1);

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
    // The user of a sandbox has no privileges. An error only keeps servers from the ports below 1024.
    let _ = std::fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
    // SAFETY: the call has no pointers. It closes only this thread's copies, which the thread does not use.
    unsafe { libc::syscall(libc::SYS_close_range, 3, libc::c_uint::MAX, libc::CLOSE_RANGE_UNSHARE) };
    IS_ISOLATED.set(true);
    Ok(())
}

/// Switches on the loopback interface of a new network. Returns false if that fails. Allocates no memory.
pub(crate) fn raise_loopback() -> bool {
    // SAFETY: the calls get values and a structure that is valid with zeros; the descriptor is new.
    unsafe {
        let socket = libc::socket(libc::AF_INET, libc::SOCK_DGRAM | libc::SOCK_CLOEXEC, 0);
        let mut interface: libc::ifreq = std::mem::zeroed();
        interface.ifr_name[..2].copy_from_slice(&b"lo".map(u8::cast_signed));
        interface.ifr_ifru.ifru_flags = (libc::IFF_UP | libc::IFF_RUNNING) as libc::c_short;
        socket >= 0
            && libc::ioctl(socket, libc::SIOCSIFFLAGS, &raw const interface) == 0
            && libc::close(socket) == 0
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
    // The kernel counts a thread for a moment after it was joined.
    let has_thread = |result: &io::Result<()>| {
        result.as_ref().is_err_and(|error| error.raw_os_error() == Some(libc::EINVAL))
    };
    let mut attempts = (0..THREAD_END_MS_MAX).map(|nth| {
        std::thread::sleep(Duration::from_millis(nth.min(1)));
        // SAFETY: the call has no pointers. It fails if there are other threads.
        if unsafe { libc::unshare(libc::CLONE_NEWUSER) } == 0 {
            Ok(())
        } else {
            Err(io::Error::last_os_error())
        }
    });
    if attempts.find(|result| !has_thread(result)).is_some_and(|result| result.is_ok()) {
        // These keep the owners of files as they are. An error changes nothing else.
        let _ = std::fs::write("/proc/self/setgroups", "deny");
        let _ = std::fs::write("/proc/self/uid_map", format!("{user} {user} 1"));
        let _ = std::fs::write("/proc/self/gid_map", format!("{group} {group} 1"));
    }
}

/// Lets a socket hold many bytes that were not read yet. Connections inherit this from their listener.
pub fn widen(socket: &impl AsFd) {
    // If it is refused, programs only wait sooner.
    addresses::set_option(&socket.as_fd(), libc::SOL_SOCKET, libc::SO_RCVBUFFORCE, RECEIVED_BYTES_MAX);
}

thread_local! {
    /// The number of requests to traced threads when everything had last arrived; `None` if a packet was sent since.
    static SETTLED: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Notes that the current thread has sent a packet.
pub(crate) fn note_packet() {
    SETTLED.set(None);
}

/// Does the same as [`settle`], unless neither this thread nor its programs can have sent anything since.
pub(crate) fn settle_once() {
    if SETTLED.get() != Some(REQUESTS.get()) {
        settle();
    }
}

/// Waits until everything that was sent on this machine by the current CPU has arrived.
///
/// The kernel may leave packets to a thread of its own if there are many. It delivers those of a CPU in order, so the others
/// have arrived when one that is sent now has.
pub fn settle() {
    thread_local!(static PROBE: io::Result<UdpSocket> = probe());
    SETTLED.set(Some(REQUESTS.get()));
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
    let probe = UdpSocket::bind([PROBE_PORT, 0].map(|port| (Ipv4Addr::LOCALHOST, port).into()).as_slice())?;
    probe.connect(probe.local_addr()?)?;
    probe.set_read_timeout(Some(ARRIVAL_MAX))?;
    Ok(probe)
}
