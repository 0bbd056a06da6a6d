//! Reads outgoing datagrams from tracee memory.

use libc::c_int;

use crate::linux::calls::requests::{Data, MESSAGE_BYTES, Transfer, read_vector};
use crate::linux::tracing::memory::{Address, BadAddress, Buffer, Memory};

/// The maximum UDP payload size over IPv4.
pub(super) const DATAGRAM_BYTES_MAX: u64 = 65_507;
/// The maximum amount of ancillary data scanned for `UDP_SEGMENT`.
const CONTROL_BYTES_MAX: u64 = 512;

/// An outgoing datagram, as described by a syscall's arguments.
#[derive(Debug)]
pub(super) struct Datagram {
    /// The raw destination address, or empty for the socket's connected peer.
    pub(super) address: Vec<u8>,
    buffers: Vec<Buffer>,
    /// The `UDP_SEGMENT` size at which the kernel would split the datagram, or 0 for no segmentation.
    pub(super) segment_bytes: usize,
}

impl Datagram {
    /// Reads the datagrams that a syscall sends. Like the kernel, it stops at an unreadable message, and fails only if
    /// that is the first one.
    pub(super) fn read_all(transfer: Transfer, memory: Memory) -> Result<Vec<Self>, BadAddress> {
        match transfer.data {
            Data::Messages { first, count, .. } => {
                let read = |index| Self::read_message(first.plus(MESSAGE_BYTES * index), memory).ok();
                let datagrams: Vec<Self> = (0..count).map_while(read).collect();
                if datagrams.is_empty() && count > 0 { Err(BadAddress) } else { Ok(datagrams) }
            }
            Data::Message(header) => Ok(vec![Self::read_message(header, memory)?]),
            data => {
                let address = match transfer.receiver {
                    Some(receiver) => memory.read(receiver.address, receiver.length)?,
                    None => Vec::new(),
                };
                Ok(vec![Self { address, buffers: data.buffers(memory)?, segment_bytes: 0 }])
            }
        }
    }

    /// Reads a `msghdr`.
    fn read_message(header: Address, memory: Memory) -> Result<Self, BadAddress> {
        let [name, name_bytes, pieces, count, control, control_bytes] = memory.read_words(header)?;
        let name_bytes =
            if name == 0 { 0 } else { (name_bytes as u32 as usize).min(size_of::<libc::sockaddr_storage>()) };
        let control = memory.read(Address(control), control_bytes.min(CONTROL_BYTES_MAX))?;
        // A control message consists of a length, a level, a type and a value.
        let kind = [libc::SOL_UDP, libc::UDP_SEGMENT].map(c_int::to_ne_bytes).concat();
        let segment = control.windows(10).step_by(8).find(|message| message.starts_with(&kind));
        Ok(Self {
            address: memory.read(Address(name), name_bytes as u64)?,
            buffers: read_vector(memory, Address(pieces), count)?,
            segment_bytes: segment.map_or(0, |message| u16::from_ne_bytes([message[8], message[9]]).into()),
        })
    }

    /// Reads the payload. An oversized datagram is truncated to one byte past the limit.
    pub(super) fn bytes(&self, memory: Memory) -> Result<Vec<u8>, BadAddress> {
        let mut bytes = Vec::new();
        for buffer in &self.buffers {
            let room = DATAGRAM_BYTES_MAX + 1 - bytes.len() as u64;
            bytes.extend(memory.read(buffer.address, buffer.length.min(room))?);
        }
        Ok(bytes)
    }
}
