//! Keeps the link to a machine lossless.
//!
//! A kernel that is short of socket memory drops a segment even though it fits the advertised window. It acknowledges
//! all other data at once, so data that is unacknowledged on a quiet link has been dropped. The userspace TCP stack
//! would retransmit it late, and never on a half-closed connection.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;

use smoltcp::wire::{IpProtocol, Ipv4Packet, TcpPacket, TcpSeqNumber};

/// A connection's (local, remote) socket addresses, from the machine's point of view.
pub(super) type Pair = (SocketAddrV4, SocketAddrV4);

/// The data segments that a machine has not acknowledged: about one send buffer per connection at most.
#[derive(Debug, Default)]
pub(super) struct Unacknowledged(BTreeMap<Pair, Segments>);

#[derive(Debug, Default)]
struct Segments {
    /// Each packet, with the sequence number that follows its data.
    packets: Vec<(TcpSeqNumber, Vec<u8>)>,
    /// The sequence number that the machine expects, while its window is closed.
    closed_at: Option<TcpSeqNumber>,
}

impl Unacknowledged {
    /// Moves an empty segment back into a window that was closed by a drop. The machine would otherwise ignore it, and
    /// never learn that it may send again.
    pub(super) fn fit_window(&self, packet: &mut [u8]) {
        if let Some(((from, to), segment)) = parse(packet)
            && segment.segment_len() == 0
            && let Some(expected) = self.0.get(&(to, from)).and_then(|segments| segments.closed_at)
        {
            let mut ip = Ipv4Packet::new_unchecked(packet);
            let mut segment = TcpPacket::new_unchecked(ip.payload_mut());
            segment.set_seq_number(expected);
            segment.fill_checksum(&(*from.ip()).into(), &(*to.ip()).into());
        }
    }

    /// Keeps a packet that was sent to the machine, if it has data.
    pub(super) fn note_sent(&mut self, packet: Vec<u8>) {
        if let Some(((from, to), segment)) = parse(&packet)
            && !segment.payload().is_empty()
        {
            let end = segment.seq_number() + segment.payload().len();
            let packets = &mut self.0.entry((to, from)).or_default().packets;
            if packets.last().is_none_or(|(last, _)| *last < end) {
                packets.push((end, packet));
            }
        }
    }

    /// Discards the segments that a packet from the machine acknowledges.
    pub(super) fn note_received(&mut self, packet: &[u8]) {
        let Some((pair, segment)) = parse(packet) else { return };
        let Some(segments) = self.0.get_mut(&pair) else { return };
        segments.packets.retain(|(end, _)| *end > segment.ack_number());
        segments.closed_at = (segment.window_len() == 0).then(|| segment.ack_number());
        if segments.packets.is_empty() || segment.rst() || segment.syn() {
            self.forget(pair);
        }
    }

    pub(super) fn forget(&mut self, pair: Pair) {
        self.0.remove(&pair);
    }

    /// Returns the dropped packets of the connections that have room again. The link must be quiet.
    pub(super) fn to_resend(&self) -> impl Iterator<Item = Vec<u8>> {
        let open = self.0.values().filter(|segments| segments.closed_at.is_none());
        open.flat_map(|segments| &segments.packets).map(|(_, packet)| packet.clone())
    }
}

/// Returns the source, destination and segment of a TCP packet.
fn parse(packet: &[u8]) -> Option<(Pair, TcpPacket<&[u8]>)> {
    let ip = Ipv4Packet::new_checked(packet).ok().filter(|ip| ip.next_header() == IpProtocol::Tcp)?;
    let segment = TcpPacket::new_checked(ip.payload()).ok()?;
    let from = SocketAddrV4::new(ip.src_addr(), segment.src_port());
    Some(((from, SocketAddrV4::new(ip.dst_addr(), segment.dst_port())), segment))
}
