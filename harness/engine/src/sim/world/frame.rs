//! Datagrams between nodes. Each contains the sender, receiver, sender incarnation, message and a checksum.
//!
//! Both simulators pass datagrams by value. The encoding is used only for their size and their checksum, which goes
//! into the run digest. The receiver drops a datagram corrupted by a bit flip, as real transports do.

use std::rc::Rc;

use squall_model::node::NodeId;

use super::server::Payload;

const HEADER_BYTES: usize = 20;

/// An in-flight datagram. It is reference-counted so that duplicates share their content and queues move only a
/// pointer.
pub(crate) type Datagram<M> = Rc<Packet<M>>;

/// The content of a datagram.
#[derive(Clone, Debug)]
pub(crate) enum Packet<M> {
    /// A frame as it was sent, with the checksum of its encoding.
    Intact { frame: Frame<M>, checksum: u32 },
    /// A frame that had one bit flipped in flight, with the checksum from its header.
    Corrupt { checksum: u32 },
}

/// A message between two nodes, with its sender and its receiver.
#[derive(Clone, Debug)]
pub(crate) struct Frame<M> {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// The sender's boot count when it sent this frame.
    pub(crate) incarnation: u64,
    pub(crate) message: M,
}

impl<M: Payload> Frame<M> {
    /// Encodes the frame into `bytes`, overwriting the buffer's contents.
    pub(crate) fn encode_into(&self, bytes: &mut Vec<u8>) {
        bytes.clear();
        bytes.extend_from_slice(&[0; HEADER_BYTES]);
        bytes[4..8].copy_from_slice(&self.from.0.to_le_bytes());
        bytes[12..].copy_from_slice(&self.incarnation.to_le_bytes());
        self.message.encode_onto(bytes);
        self.write_receiver(bytes);
    }

    /// Returns true if the two frames are identical apart from their receivers.
    pub(crate) fn has_same_content(&self, other: &Self) -> bool {
        (self.from, self.incarnation) == (other.from, other.incarnation)
            && self.message.is_same(&other.message)
    }

    /// Patches this frame's receiver into the encoding of an otherwise identical frame, and updates the checksum.
    pub(crate) fn write_receiver(&self, bytes: &mut [u8]) {
        bytes[8..12].copy_from_slice(&self.to.0.to_le_bytes());
        let sum = crc32fast::hash(&bytes[4..]);
        bytes[..4].copy_from_slice(&sum.to_le_bytes());
    }
}

/// Returns the checksum in the header of an encoded frame.
pub(crate) fn checksum(bytes: &[u8]) -> u32 {
    bytes.first_chunk().map_or(0, |sum| u32::from_le_bytes(*sum))
}

/// Returns the header checksum of an encoded frame after flipping one bit. `bit` is taken modulo the frame size.
pub(crate) fn corrupted_checksum(bytes: &[u8], bit: u64) -> u32 {
    let bit = bit % (bytes.len() as u64 * 8);
    checksum(bytes) ^ if bit < u64::from(u32::BITS) { 1 << bit } else { 0 }
}

#[cfg(test)]
mod tests {
    use squall_cluster::key_value::Operation;
    use squall_cluster::message::Message;
    use squall_cluster::session::Request;
    use squall_model::ids::ClientId;

    use super::*;

    #[test]
    fn the_encoding_of_another_receiver_is_that_of_a_new_frame() {
        let (mut buffer, mut anew) = (Vec::new(), Vec::new());
        for size in [0, 3_000, 1, 100_000] {
            let operation = Operation::Get { key: "k".repeat(size).into() };
            let message = Message::Request(Request { client: ClientId(7), seq: 1, operation });
            let frame = Frame { from: NodeId(1_000), to: NodeId(2), incarnation: 3, message };
            frame.encode_into(&mut buffer);
            let other = Frame { to: NodeId(3), ..frame.clone() };
            assert!(frame.has_same_content(&other));
            other.write_receiver(&mut buffer);
            other.encode_into(&mut anew);
            assert_eq!(buffer, anew);
        }
    }

    #[test]
    fn a_flipped_bit_changes_the_checksum_in_the_header_only_if_it_is_part_of_it() {
        let bytes = [0, 0, 0, 0, 9];
        assert_eq!(
            [9, 31, 32, 39, 49].map(|bit| corrupted_checksum(&bytes, bit)),
            [1 << 9, 1 << 31, 0, 0, 1 << 9]
        );
    }
}
