//! Makes the kernel's descriptions of interfaces and addresses deterministic.
//!
//! Programs list them through rtnetlink, as in `getifaddrs`. The replies include real timestamps, packet counters and
//! random timeouts, which the tracer sets to zero.

use std::fs::File;

use crate::linux::calls::requests::Transfer;
use crate::linux::threads::runner::Runner;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::tracing::copies::option;

use super::netlink::{attributes, messages};

/// The sizes of `ifinfomsg` and `ifaddrmsg`.
const LINK_BYTES: usize = 16;
const ADDRESS_BYTES: usize = 8;
/// The offset of the timestamps in `ifa_cacheinfo`.
const TIMESTAMPS_AT: usize = 8;
/// Netlink attributes that the `libc` crate does not define.
const IFLA_INET6_STATS: u16 = 3;
const IFLA_INET6_CACHEINFO: u16 = 5;
const IFLA_INET6_ICMP6STATS: u16 = 6;

/// Returns true if `socket` is an rtnetlink socket with an unread reply. Replies are queued when the request is sent.
pub(crate) fn is_pending(socket: &File) -> bool {
    option(socket, libc::SO_DOMAIN)[0] == libc::AF_NETLINK as u64
        && option(socket, libc::SO_PROTOCOL)[0] == libc::NETLINK_ROUTE as u64
        // The first field is the size of the receive queue.
        && option(socket, libc::SO_MEMINFO)[0] as u32 > 0
}

/// Handles a read from a socket with a [pending](is_pending) reply.
pub(crate) fn read(thread: &mut Thread, transfer: Transfer, runner: &mut Runner<'_>) -> Handling {
    let memory = thread.memory();
    let Some(&buffer) = transfer.data.buffers(memory)?.first() else { return Ok(Handled::Continues) };
    runner.execute_and_amend(thread, |count| {
        let mut reply = memory.read_available(buffer.address, buffer.length.min(count.max(0) as u64));
        clear(&mut reply);
        // The kernel has just written to this buffer.
        let _ = memory.write(buffer.address, &reply);
    })?;
    Ok(Handled::Continues)
}

fn clear(reply: &mut [u8]) {
    for (kind, body) in messages(reply) {
        match kind {
            libc::RTM_NEWLINK => clear_link(body),
            libc::RTM_NEWADDR => {
                for (_, times) in
                    attributes(body, ADDRESS_BYTES).filter(|(kind, _)| *kind == libc::IFA_CACHEINFO)
                {
                    times.get_mut(TIMESTAMPS_AT..).unwrap_or_default().fill(0);
                }
            }
            _ => {}
        }
    }
}

fn clear_link(link: &mut [u8]) {
    for (kind, value) in attributes(link, LINK_BYTES) {
        match kind {
            // The index of the veth peer depends on how many machines the tracer thread has created.
            libc::IFLA_STATS | libc::IFLA_STATS64 | libc::IFLA_LINK => value.fill(0),
            libc::IFLA_AF_SPEC => {
                let of_ipv6 = attributes(value, 0).filter(|(family, _)| *family == libc::AF_INET6 as u16);
                for (kind, value) in of_ipv6.flat_map(|(_, nested)| attributes(nested, 0)) {
                    if matches!(kind, IFLA_INET6_STATS | IFLA_INET6_CACHEINFO | IFLA_INET6_ICMP6STATS) {
                        value.fill(0);
                    }
                }
            }
            _ => {}
        }
    }
}
