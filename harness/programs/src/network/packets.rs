//! Parses and classifies the IPv4 packets that machines send.

use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;

use smoltcp::phy::ChecksumCapabilities;
use smoltcp::wire::{IpProtocol, Ipv4Packet, Ipv4Repr, TcpPacket, UDP_HEADER_LEN, UdpPacket};

/// The maximum size of an IPv4 packet, in bytes.
pub(crate) const PACKET_BYTES_MAX: usize = 65_535;
const HOPS: u8 = 64;

/// A datagram between two machines.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Datagram {
    pub(crate) from: SocketAddr,
    pub(crate) to: SocketAddr,
    pub(crate) bytes: Arc<[u8]>,
    /// True for an ICMP message, such as "port unreachable", which has no ports. False for UDP.
    pub(crate) is_icmp: bool,
}

/// The classification of an outbound packet.
#[derive(Debug, PartialEq)]
pub(crate) enum Packet {
    /// A TCP SYN: source, destination and sequence number.
    Request(SocketAddrV4, SocketAddrV4, i32),
    /// A TCP FIN: source and destination.
    End(SocketAddrV4, SocketAddrV4),
    /// Any other TCP segment.
    Segment,
    Datagram(Datagram),
    /// A packet that is meant for routers, or that any receiver would drop.
    Ignored,
    /// A kind of packet that is not simulated.
    Unknown(String),
}

impl Packet {
    pub(crate) fn parse(bytes: &[u8]) -> Self {
        let Ok(packet) = Ipv4Packet::new_checked(bytes) else { return Self::Ignored };
        let addresses =
            |from, to| (SocketAddrV4::new(packet.src_addr(), from), SocketAddrV4::new(packet.dst_addr(), to));
        let datagram = |(from, to): (SocketAddrV4, SocketAddrV4), bytes: &[u8], is_icmp| {
            Self::Datagram(Datagram { from: from.into(), to: to.into(), bytes: bytes.into(), is_icmp })
        };
        match packet.next_header() {
            _ if packet.more_frags() || packet.frag_offset() > 0 => {
                Self::Unknown("fragments of IP packets".into())
            }
            IpProtocol::Tcp => match TcpPacket::new_checked(packet.payload()) {
                Ok(tcp) if tcp.syn() && !tcp.ack() => {
                    let (from, to) = addresses(tcp.src_port(), tcp.dst_port());
                    Self::Request(from, to, tcp.seq_number().0)
                }
                Ok(tcp) if tcp.fin() => {
                    let (from, to) = addresses(tcp.src_port(), tcp.dst_port());
                    Self::End(from, to)
                }
                _ => Self::Segment,
            },
            IpProtocol::Udp => UdpPacket::new_checked(packet.payload()).map_or(Self::Ignored, |udp| {
                datagram(addresses(udp.src_port(), udp.dst_port()), udp.payload(), false)
            }),
            IpProtocol::Icmp => datagram(addresses(0, 0), packet.payload(), true),
            IpProtocol::Igmp => Self::Ignored,
            other => Self::Unknown(format!(
                "packets of IP protocol {}; only TCP, UDP and ICMP are simulated",
                u8::from(other)
            )),
        }
    }
}

impl Datagram {
    /// Encodes the datagram as an IPv4 packet.
    pub(crate) fn packet(&self) -> Vec<u8> {
        let (SocketAddr::V4(from), SocketAddr::V4(to)) = (self.from, self.to) else {
            unreachable!("machines reach each other by IPv4")
        };
        let length = u16::try_from(UDP_HEADER_LEN + self.bytes.len()).expect("it was a packet");
        // A zero UDP checksum means "no checksum".
        let udp = [from.port(), to.port(), length, 0].map(u16::to_be_bytes);
        let (next_header, head) =
            if self.is_icmp { (IpProtocol::Icmp, &[][..]) } else { (IpProtocol::Udp, udp.as_flattened()) };
        let payload_len = head.len() + self.bytes.len();
        let header =
            Ipv4Repr { src_addr: *from.ip(), dst_addr: *to.ip(), next_header, payload_len, hop_limit: HOPS };
        let mut packet = [&vec![0; header.buffer_len()], head, &self.bytes].concat();
        header.emit(&mut Ipv4Packet::new_unchecked(&mut packet), &ChecksumCapabilities::default());
        packet
    }
}
