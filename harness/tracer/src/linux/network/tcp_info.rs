//! Answers `getsockopt` for `TCP_INFO`. The kernel measures most of its fields in real time, so programs get only those
//! that follow from their own calls, and fixed values or zeros for the others.

use std::ops::Range;

use libc::{IPPROTO_TCP, TCP_INFO};

use crate::linux::calls::requests::ReadTcpInfo;
use crate::linux::threads::thread::{Handling, Thread};
use crate::linux::tracing::copies::option_bytes;

/// More than the size of `struct tcp_info`, which grows with the kernel's version.
const BYTES_MAX: usize = 1024;

/// The places of the fields that keep the kernel's value.
const KEPT: [Range<usize>; 8] = [
    0..1,     // state
    5..7,     // options and window scales
    16..20,   // snd_mss
    24..32,   // unacked and sacked, which for a listener are the length and the limit of its queue
    60..64,   // pmtu
    84..88,   // advmss
    120..136, // bytes_acked and bytes_received
    144..148, // notsent_bytes
];

/// The offsets and values of the fields that are never zero on a connection. Times are in microseconds.
const FIXED: [(usize, u32); 5] = [
    (8, 200_000), // rto
    (68, 1_000),  // rtt
    (72, 500),    // rttvar
    (80, 10),     // snd_cwnd
    (148, 1_000), // min_rtt
];

pub(crate) fn handle(thread: &Thread, request: ReadTcpInfo) -> Handling {
    let Some(socket) = thread.copy_descriptor(request.descriptor) else {
        return Ok(thread.fail(libc::EBADF));
    };
    let memory = thread.memory();
    let Ok(room) = usize::try_from(memory.read_u32(request.length)?.cast_signed()) else {
        return Ok(thread.fail(libc::EINVAL));
    };
    let measured = match option_bytes(&socket, IPPROTO_TCP, TCP_INFO, room.min(BYTES_MAX)) {
        Ok(measured) => measured,
        Err(error) => return Ok(thread.fail(error.raw_os_error().unwrap_or(libc::EINVAL))),
    };
    memory.write(request.value, &without_real_time(&measured))?;
    memory.write(request.length, &(measured.len() as u32).to_ne_bytes())?;
    Ok(thread.skip(0))
}

/// Returns what a program sees of the structure, which may be cut short at any byte.
fn without_real_time(measured: &[u8]) -> Vec<u8> {
    let mut shown = vec![0; BYTES_MAX];
    for (offset, value) in FIXED {
        shown[offset..offset + size_of::<u32>()].copy_from_slice(&value.to_ne_bytes());
    }
    shown.truncate(measured.len());
    for offset in KEPT.into_iter().flatten().filter(|offset| *offset < measured.len()) {
        shown[offset] = measured[offset];
    }
    shown
}
