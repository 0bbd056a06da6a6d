//! Syscalls that succeed in a Docker container, but that the kernel would deny to a sandbox.

use std::ptr::{null, null_mut};

use libc::c_int;

use crate::linux::calls::user_calls::SetLimit;
use crate::linux::machine::file_limit::NR_OPEN;
use crate::linux::network::nic::NetworkInterface;
use crate::linux::snapshot::injection::give_descriptor;
use crate::linux::threads::runner::Runner;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::tracing::copies::open_socket;
use crate::linux::tracing::roots;

/// Handles `chroot` for root.
pub(super) fn change_root(thread: &mut Thread, runner: &mut Runner<'_>) -> Handling {
    runner.execute(thread)?;
    roots::note_chroot(thread.id);
    Ok(Handled::Continues)
}

/// Opens a raw ICMP socket for `ping`. It is in the machine's own network, so its packets reach only the simulator.
pub(super) fn open_icmp(thread: &Thread, kind: c_int, nic: &NetworkInterface) -> Handled {
    let socket = nic.enter(|| open_socket(libc::AF_INET, kind, libc::IPPROTO_ICMP));
    match socket.and_then(|socket| give_descriptor(thread, &socket, kind & libc::SOCK_CLOEXEC != 0)) {
        Ok(number) => thread.skip(number.into()),
        Err(error) => thread.fail(error.raw_os_error().unwrap_or(libc::EMFILE)),
    }
}

/// Handles a change to a resource limit. If Docker would allow more than the host does, the process gets the host's limit.
pub(super) fn set_limit(thread: &Thread, SetLimit { resource, new, old }: SetLimit) -> Handling {
    let allowed = match resource as _ {
        libc::RLIMIT_NOFILE => NR_OPEN,
        libc::RLIMIT_NPROC | libc::RLIMIT_CORE => libc::RLIM_INFINITY,
        _ => return Ok(Handled::Continues),
    };
    let [soft, hard] = thread.memory().read_words(new)?;
    let mut current = [0_u64; 2];
    // SAFETY: the array has the layout of an `rlimit`.
    let result = unsafe {
        libc::syscall(libc::SYS_prlimit64, thread.process, resource, null::<u64>(), current.as_mut_ptr())
    };
    let [_, limit] = current;
    // `ulimit -S` passes the hard limit that it has just read, so the soft limit may be the larger one.
    let wanted = soft.max(hard);
    if result != 0 || wanted <= limit || wanted > allowed {
        return Ok(Handled::Continues);
    }
    let granted = [soft.min(limit), hard.min(limit)];
    // SAFETY: as above.
    if unsafe {
        libc::syscall(libc::SYS_prlimit64, thread.process, resource, granted.as_ptr(), null_mut::<u64>())
    } != 0
    {
        return Ok(Handled::Continues);
    }
    if !old.is_null() {
        thread.memory().write_words(old, &current)?;
    }
    Ok(thread.skip(0))
}
