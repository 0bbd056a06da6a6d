//! Saves and restores TCP connections. In `TCP_REPAIR` mode, sequence numbers can be read and set, and `connect` sends
//! no packets.
//!
//! Repair mode restores only established connections. For a half-closed connection, the peer's last packet is replayed.

use std::fs::File;
use std::io::{self, Write};
use std::net::{SocketAddr, SocketAddrV4};

use libc::{IPPROTO_TCP, SOL_SOCKET, c_int};
use smoltcp::phy::ChecksumCapabilities;
use smoltcp::wire::{IpProtocol, Ipv4Packet, Ipv4Repr, TcpControl, TcpPacket, TcpRepr, TcpSeqNumber};

use super::{bind, connect, options, shut_down, unread};
use crate::linux::network::{addresses, isolation};
use crate::linux::snapshot::kernel::{bytes_of, count, shows};
use crate::linux::snapshot::refuse;
use crate::linux::tracing::copies::{open_socket, option_bytes};

/// The kernel's TCP state numbers.
const ESTABLISHED: u8 = 1;
const SYN_SENT: u8 = 2;
const FIN_WAIT1: u8 = 4;
const FIN_WAIT2: u8 = 5;
const CLOSE: u8 = 7;
const CLOSE_WAIT: u8 = 8;
/// The `TCP_REPAIR` value that enables repair mode.
const TCP_REPAIR_ON: c_int = 1;
const TCP_REPAIR_OFF_NO_WP: c_int = -1;
const TCP_NO_QUEUE: c_int = 0;
const TCP_RECV_QUEUE: c_int = 1;
const TCP_SEND_QUEUE: c_int = 2;
/// The TCP option kind for the maximum segment size.
const TCPOPT_MSS: u32 = 2;
/// The TCP option kind for window scaling.
const TCPOPT_WINDOW: u32 = 3;
/// The `TCP_INFO` flag for window scaling.
const TCPI_OPT_WSCALE: u8 = 4;
/// The reset flag in a TCP header.
const RST: u32 = 4;
/// Linux's default time to live for IP packets.
const HOP_LIMIT: u8 = 64;

pub(super) struct Connection {
    state: u8,
    /// The next sequence number in each direction.
    sent: u32,
    received: u32,
    unread: Vec<u8>,
    segment_bytes: u32,
    /// The peer's and the local window scale.
    scales: Option<(u8, u8)>,
    /// The fields of `tcp_repair_window`.
    window: [u32; 5],
}

impl Connection {
    /// Saves a non-listening TCP socket. Returns `None` if it has never been connected.
    pub(super) fn read(socket: &File) -> io::Result<Option<Self>> {
        let [state, _, _, _, _, features, scales] = option_bytes(socket, IPPROTO_TCP, libc::TCP_INFO, 7)?[..]
        else {
            return Err(io::ErrorKind::InvalidData.into());
        };
        // All sent data has arrived. Within a machine, only a delayed ACK can be outstanding.
        let state = if state == FIN_WAIT1 { FIN_WAIT2 } else { state };
        match state {
            CLOSE if !shows(socket, libc::POLLRDHUP) => return Ok(None),
            SYN_SENT | CLOSE_WAIT => {}
            ESTABLISHED | FIN_WAIT2 if !shows(socket, libc::POLLRDHUP) => {}
            _ => return refuse("a connection that is closing"),
        }
        if count(socket, libc::SIOCOUTQNSD)? > 0 {
            return refuse("unsent data queued on a connection");
        }
        let reuses = option_bytes(socket, SOL_SOCKET, libc::SO_REUSEADDR, size_of::<c_int>())?;
        set(socket, libc::TCP_REPAIR, TCP_REPAIR_ON)?;
        let connection = Self::read_in_repair(socket, state);
        set(socket, libc::TCP_REPAIR_QUEUE, TCP_NO_QUEUE)?;
        set(socket, libc::TCP_REPAIR, TCP_REPAIR_OFF_NO_WP)?;
        // Repair mode clears this option.
        options::set(socket, SOL_SOCKET, libc::SO_REUSEADDR, &reuses)?;
        let scales = (features & TCPI_OPT_WSCALE != 0).then_some((scales & 15, scales >> 4));
        Ok(Some(Self { scales, ..connection? }))
    }

    fn read_in_repair(socket: &File, state: u8) -> io::Result<Self> {
        let number = |name| options::number(socket, IPPROTO_TCP, name).map(c_int::cast_unsigned);
        let end_of =
            |queue| set(socket, libc::TCP_REPAIR_QUEUE, queue).and_then(|()| number(libc::TCP_QUEUE_SEQ));
        let window = option_bytes(socket, IPPROTO_TCP, libc::TCP_REPAIR_WINDOW, size_of::<[u32; 5]>())?;
        Ok(Self {
            state,
            // SYN and FIN each consume one sequence number.
            sent: end_of(TCP_SEND_QUEUE)?.wrapping_sub(matches!(state, SYN_SENT | FIN_WAIT2).into()),
            received: end_of(TCP_RECV_QUEUE)?.wrapping_sub((state == CLOSE_WAIT).into()),
            unread: unread(socket)?,
            segment_bytes: number(libc::TCP_MAXSEG)?,
            scales: None,
            window: std::array::from_fn(|index| u32::from_ne_bytes(window.as_chunks().0[index])),
        })
    }

    /// Restores this connection into a new socket, which stays in repair mode until it is [released](Self::release).
    pub(super) fn restore(&self, mut socket: &File, local: &[u8], peer: &[u8]) -> io::Result<()> {
        set(socket, libc::TCP_REPAIR, TCP_REPAIR_ON)?;
        for (queue, first) in [
            (TCP_SEND_QUEUE, self.sent),
            (TCP_RECV_QUEUE, self.received.wrapping_sub(self.unread.len() as u32)),
        ] {
            set(socket, libc::TCP_REPAIR_QUEUE, queue)?;
            set(socket, libc::TCP_QUEUE_SEQ, first as c_int)?;
        }
        bind(socket, local)?;
        if self.state == SYN_SENT {
            return Ok(());
        }
        connect(socket, peer)?;
        let mut agreed = vec![TCPOPT_MSS, self.segment_bytes];
        if let Some((of_peer, own)) = self.scales {
            agreed.extend([TCPOPT_WINDOW, u32::from(of_peer) | u32::from(own) << 16]);
        }
        set_numbers(socket, libc::TCP_REPAIR_OPTIONS, &agreed)?;
        socket.write_all(&self.unread)?;
        let [updated_at, of_peer, largest, own, announced_at] = self.window;
        let before_end = |at: u32| if at == self.received.wrapping_add(1) { self.received } else { at };
        let window = [before_end(updated_at), of_peer, largest, own, before_end(announced_at)];
        set_numbers(socket, libc::TCP_REPAIR_WINDOW, &window)?;
        // The kernel recomputes the MSS only when the header options change.
        options::set(socket, libc::IPPROTO_IP, libc::IP_OPTIONS, &[])?;
        if self.state == FIN_WAIT2 {
            set(socket, libc::TCP_REPAIR_QUEUE, TCP_SEND_QUEUE)?;
            shut_down(socket, libc::SHUT_WR)?;
        }
        Ok(())
    }

    /// Leaves repair mode. Must be called in the socket's network namespace.
    pub(super) fn release(&self, socket: &File, local: &[u8], peer: &[u8]) -> io::Result<()> {
        set(socket, libc::TCP_REPAIR_QUEUE, TCP_NO_QUEUE)?;
        set(socket, libc::TCP_REPAIR, TCP_REPAIR_OFF_NO_WP)?;
        isolation::note_packet();
        let (control, acknowledged) = match self.state {
            SYN_SENT => return connect(socket, peer),
            CLOSE_WAIT => (TcpControl::Fin, self.sent),
            FIN_WAIT2 => (TcpControl::None, self.sent.wrapping_add(1)),
            _ => return Ok(()),
        };
        let [Some(SocketAddr::V4(from)), Some(SocketAddr::V4(to))] = [peer, local].map(addresses::internet)
        else {
            return refuse("a half-closed IPv6 connection");
        };
        // A peer on the same machine may be gone, and the kernel would then respond to the ACK with a RST.
        ignore_resets(socket)?;
        let raw = open_socket(libc::AF_INET, libc::SOCK_RAW, libc::IPPROTO_RAW)?;
        addresses::send_to(
            &raw,
            &self.packet(from, to, control, acknowledged),
            &addresses::bytes_of(to.into()),
        )?;
        isolation::settle();
        set(socket, libc::TCP_QUICKACK, 1)?;
        // Wait once for the ACK and once for the RST.
        isolation::settle();
        isolation::settle();
        options::set(socket, SOL_SOCKET, libc::SO_DETACH_FILTER, &[0; 4])
    }

    /// Builds an IP packet with an empty TCP segment from the peer.
    fn packet(
        &self,
        from: SocketAddrV4,
        to: SocketAddrV4,
        control: TcpControl,
        acknowledged: u32,
    ) -> Vec<u8> {
        let tcp = TcpRepr {
            src_port: from.port(),
            dst_port: to.port(),
            control,
            seq_number: TcpSeqNumber(self.received.cast_signed()),
            ack_number: Some(TcpSeqNumber(acknowledged.cast_signed())),
            window_len: (self.window[1] >> self.scales.map_or(0, |(of_peer, _)| of_peer)) as u16,
            window_scale: None,
            max_seg_size: None,
            sack_permitted: false,
            sack_ranges: [None; 3],
            timestamp: None,
            payload: &[],
        };
        let ip = Ipv4Repr {
            src_addr: *from.ip(),
            dst_addr: *to.ip(),
            next_header: IpProtocol::Tcp,
            payload_len: tcp.buffer_len(),
            hop_limit: HOP_LIMIT,
        };
        let checksums = ChecksumCapabilities::default();
        let mut packet = Ipv4Packet::new_unchecked(vec![0; ip.buffer_len() + tcp.buffer_len()]);
        ip.emit(&mut packet, &checksums);
        let mut segment = TcpPacket::new_unchecked(packet.payload_mut());
        tcp.emit(&mut segment, &ip.src_addr.into(), &ip.dst_addr.into(), &checksums);
        packet.into_inner()
    }
}

fn ignore_resets(socket: &File) -> io::Result<()> {
    const FLAGS_OFFSET: u32 = 13;
    let instruction = |code: u32, jt, k| libc::sock_filter { code: code as u16, jt, jf: 0, k };
    let filter = [
        instruction(libc::BPF_LD | libc::BPF_B | libc::BPF_ABS, 0, FLAGS_OFFSET),
        instruction(libc::BPF_JMP | libc::BPF_JSET, 1, RST),
        instruction(libc::BPF_RET, 0, u32::MAX),
        instruction(libc::BPF_RET, 0, 0),
    ];
    options::set(
        socket,
        SOL_SOCKET,
        libc::SO_ATTACH_FILTER,
        &bytes_of(&[filter.len() as u64, filter.as_ptr() as u64]),
    )
}

fn set(socket: &File, name: c_int, value: c_int) -> io::Result<()> {
    set_numbers(socket, name, &[value as u32])
}

fn set_numbers(socket: &File, name: c_int, numbers: &[u32]) -> io::Result<()> {
    let bytes: Vec<u8> = numbers.iter().flat_map(|number| number.to_ne_bytes()).collect();
    options::set(socket, IPPROTO_TCP, name, &bytes)
}
