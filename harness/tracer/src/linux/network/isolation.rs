//! Network isolation: each run gets its own network namespace, with no outside connectivity.
//!
//! Nodes either share its loopback interface or each have their own [network interface](crate::NetworkInterface).

use std::cell::Cell;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsFd;
use std::time::Duration;

use libc::c_int;

use crate::linux::tracing::cpu;
use crate::linux::tracing::ptrace::REQUESTS;
use crate::{LaunchError, retry_on_signal};

use super::{addresses, netlink};

/// The receive buffer size of the simulator's sockets, large enough that programs rarely block.
const RECEIVED_BYTES_MAX: c_int = 8 << 20;
/// The port of the probe socket that detects packet delivery. It is in Linux's ephemeral range, on which no
/// server can rely, but below the ports that the tracer assigns.
const PROBE_PORT: u16 = 32_768;
/// How long to wait for a joined thread to disappear from the kernel, in milliseconds.
const THREAD_END_MS_MAX: u64 = 500;
/// The timeout for local packet delivery, in real time.
const ARRIVAL_MAX: Duration = Duration::from_secs(1);

/// Moves the current thread, and any programs it starts, into a loopback-only network namespace. Repeated calls on the
/// same thread have no effect.
///
/// The thread also gets a private file descriptor table that contains only the standard streams. Otherwise, a process
/// forked by another thread would briefly inherit its sockets and delay the closing of connections. Call this on a
/// fresh thread that has no open files and shares none with other threads.
///
/// # Errors
///
/// If the process does not have the required privileges. See [`gain_network_rights`].
pub fn isolate_network() -> Result<(), LaunchError> {
    thread_local!(static IS_ISOLATED: Cell<bool> = const { Cell::new(false) });
    if IS_ISOLATED.get() {
        return Ok(());
    }
    // SAFETY: the call takes no pointers.
    if unsafe { libc::unshare(libc::CLONE_NEWNET) } != 0 || !raise_loopback() {
        let error = io::Error::last_os_error();
        return Err(LaunchError::Untraceable(format!("it does not allow network namespaces: {error}")));
    }
    // If this fails, TCP still works, but the timing of a burst depends on real time.
    let _ = netlink::acknowledge_at_once();
    // The sandbox user is unprivileged. If this fails, servers just cannot bind ports below 1024.
    let _ = std::fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
    cpu::without_lock(|| {
        // SAFETY: the call takes no pointers. It closes only this thread's copies, which are unused.
        unsafe { libc::syscall(libc::SYS_close_range, 3, libc::c_uint::MAX, libc::CLOSE_RANGE_UNSHARE) };
    });
    IS_ISOLATED.set(true);
    Ok(())
}

/// Brings up the loopback interface in a new network namespace. Returns false on failure. Does not allocate.
pub(crate) fn raise_loopback() -> bool {
    // SAFETY: the arguments are integers and a struct for which all zeros is valid. The descriptor is newly opened.
    unsafe {
        let socket = libc::socket(libc::AF_INET, libc::SOCK_DGRAM | libc::SOCK_CLOEXEC, 0);
        let mut interface: libc::ifreq = std::mem::zeroed();
        interface.ifr_name[..2].copy_from_slice(&b"lo".map(|byte| byte as libc::c_char));
        interface.ifr_ifru.ifru_flags = (libc::IFF_UP | libc::IFF_RUNNING) as libc::c_short;
        socket >= 0
            && libc::ioctl(socket, libc::SIOCSIFFLAGS, &raw const interface) == 0
            && libc::close(socket) == 0
    }
}

/// Acquires the privileges to [isolate networks](isolate_network), if necessary, by entering a user namespace. This
/// works only in a single-threaded process, so call it at the start of `main`. Does nothing on failure.
pub fn gain_network_rights() {
    let isolated = std::thread::spawn(isolate_network).join();
    if matches!(isolated, Ok(Ok(()))) {
        return;
    }
    // SAFETY: these calls take no pointers.
    let (user, group) = unsafe { (libc::getuid(), libc::getgid()) };
    // The kernel briefly keeps counting a thread after it has been joined.
    let has_thread = |result: &io::Result<()>| {
        result.as_ref().is_err_and(|error| error.raw_os_error() == Some(libc::EINVAL))
    };
    let mut attempts = (0..THREAD_END_MS_MAX).map(|nth| {
        std::thread::sleep(Duration::from_millis(nth.min(1)));
        // SAFETY: the call takes no pointers. It fails if other threads exist.
        if unsafe { libc::unshare(libc::CLONE_NEWUSER) } == 0 {
            Ok(())
        } else {
            Err(io::Error::last_os_error())
        }
    });
    if attempts.find(|result| !has_thread(result)).is_some_and(|result| result.is_ok()) {
        // Identity mappings preserve file ownership. A failure has no other effect.
        let _ = std::fs::write("/proc/self/setgroups", "deny");
        let _ = std::fs::write("/proc/self/uid_map", format!("{user} {user} 1"));
        let _ = std::fs::write("/proc/self/gid_map", format!("{group} {group} 1"));
    }
}

/// Enlarges a socket's receive buffer. Accepted connections inherit the size from their listener.
pub fn widen(socket: &impl AsFd) {
    // If this fails, programs just block sooner.
    addresses::set_option(&socket.as_fd(), libc::SOL_SOCKET, libc::SO_RCVBUFFORCE, RECEIVED_BYTES_MAX);
}

thread_local! {
    /// The ptrace request count when the network was last flushed, or `None` if a packet has been sent since.
    static SETTLED: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Records that the current thread sent a packet.
pub(crate) fn note_packet() {
    SETTLED.set(None);
}

/// Like [`settle`], but does nothing if neither this thread nor its programs can have sent a packet since the last
/// call.
pub(crate) fn settle_once() {
    if SETTLED.get() != Some(REQUESTS.get()) {
        settle();
    }
}

/// Waits until the kernel has delivered all local packets sent from the current CPU.
///
/// Under load, the kernel may defer delivery to a kernel thread. Each CPU's packets are delivered in order, so once a
/// probe packet arrives, all earlier ones have arrived too.
pub fn settle() {
    thread_local!(static PROBE: io::Result<UdpSocket> = probe());
    SETTLED.set(Some(REQUESTS.get()));
    PROBE.with(|probe| {
        if let Ok(probe) = probe
            && probe.send(&[0]).is_ok()
        {
            let _ = retry_on_signal(|| probe.recv(&mut [0]));
        }
    });
}

/// Creates a UDP socket connected to itself.
fn probe() -> io::Result<UdpSocket> {
    let probe = UdpSocket::bind([PROBE_PORT, 0].map(|port| (Ipv4Addr::LOCALHOST, port).into()).as_slice())?;
    probe.connect(probe.local_addr()?)?;
    probe.set_read_timeout(Some(ARRIVAL_MAX))?;
    Ok(probe)
}
