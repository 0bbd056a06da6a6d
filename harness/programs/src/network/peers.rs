//! Carries TCP connections and datagrams between machines as simulated network messages.
//!
//! A connection is terminated locally, on the node that opens it. Its data travels as messages to the destination node,
//! which opens a matching connection and forwards the bytes. The messages of one connection keep their order, and
//! single lost ones are only delayed. A partition drops them. When its retransmission timer fires, the sender reports
//! how much it has sent, and the receiver asks for the missing bytes.
//!
//! Connections use window-based flow control. Data is sent in chunks of whole segments, and the sender blocks when the
//! receiving machine falls behind.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use squall_engine::nemesis::Endpoint;
use squall_engine::sim::elapsed;

use crate::network::Outgoing;
use crate::network::connection::{Connection, Sent};
use crate::network::keepalive::Silence;
use crate::network::peer_message::{ConnectionId, PeerMessage, Report, is_of_client};
use crate::network::retransmission::{Acknowledged, Orphan, RetransmissionTimer};
use crate::network::shaping::Shaper;
use crate::network::wire::WireStream;
use crate::running::resets::CLIENTS;
use crate::servers::machine::Machine;
use squall_cluster_file::ports::Target;

/// The interval between keepalive reports for open connections, and between connection attempts.
pub(crate) const ALIVE: Duration = Duration::from_millis(500);
/// After a read of at least this many bytes, the program may have more to send.
const FULL_BYTES: usize = 1 << 16;
/// The bounds on a connection's in-flight bytes. As with Linux buffer autotuning, the window grows as data is consumed.
const WINDOW_BYTES: RangeInclusive<u64> = 128 << 10..=1 << 20;

/// The receiver sends a window update after consuming this many bytes.
const ROOM_BYTES: u64 = 32 << 10;

/// The payload size of a TCP segment on Ethernet.
pub(super) const SEGMENT_BYTES: usize = 1_448;
/// The maximum number of TCP segments that a network interface coalesces.
const JOINED_SEGMENTS_MAX: usize = 45;

/// A connection to another machine.
#[derive(Debug)]
struct PeerConnection {
    /// The remote node's number.
    peer: u64,
    connection: Connection,
    /// The connection's destination while it is being established; `None` once accepted.
    wanted: Option<Target>,
    is_of_client: bool,
    sent: u64,
    received: u64,
    /// The number of sent bytes that the peer has acknowledged. `reported` is the last acknowledgement sent to the
    /// peer.
    confirmed: u64,
    reported: u64,
    /// The retransmission buffer of unacknowledged bytes, or `None` if this connection does not retransmit.
    unconfirmed: Option<VecDeque<u8>>,
    /// `None` if a message has arrived since this node's last report.
    silence: Option<Silence>,
    acknowledged: Arc<Acknowledged>,
    /// `None` once both sides have closed the connection, and the peer has reset it.
    timer: Option<RetransmissionTimer>,
    /// The other end, if its process was killed before all its data had arrived.
    orphan: Option<Orphan>,
}

impl PeerConnection {
    fn new(id: ConnectionId, peer: u64, target: Target, connection: Connection, machine: &Machine) -> Self {
        let unconfirmed = machine.repeats_lost_bytes(id.0).then(VecDeque::new);
        let mut open = Self {
            peer,
            connection,
            wanted: None,
            is_of_client: is_of_client(target),
            sent: 0,
            received: 0,
            confirmed: 0,
            reported: 0,
            unconfirmed,
            silence: None,
            acknowledged: Arc::default(),
            timer: Some(RetransmissionTimer::established()),
            orphan: None,
        };
        let shaper = Shaper::new(&machine.hardware().shaped_links, open.incoming_link(id, machine));
        open.connection = open.connection.shaped_by(shaper);
        open
    }

    /// Returns the message that asks for the connection, if it is not established yet.
    fn request(&self, id: ConnectionId) -> Option<PeerMessage> {
        self.wanted.map(|target| PeerMessage::Open(id, target, Arc::clone(&self.acknowledged)))
    }

    fn report(&self, id: ConnectionId, offers_retransmission: bool) -> Report {
        Report {
            id,
            sent: self.sent,
            has_ended: self.connection.has_ended(),
            confirmed: self.taken(),
            offers_retransmission,
        }
    }

    /// Returns the link on which this end receives.
    fn incoming_link(
        &self,
        ConnectionId(_, is_opener): ConnectionId,
        machine: &Machine,
    ) -> (Endpoint, Endpoint) {
        let party = |node: u64, has_opened: bool| {
            let server = Endpoint::Server(usize::try_from(node - 1).expect("few nodes"));
            if self.is_of_client && has_opened { CLIENTS } else { server }
        };
        (party(self.peer, !is_opener), party(machine.number.into(), is_opener))
    }

    fn retransmission_due(&self) -> Option<Duration> {
        self.timer.as_ref()?.due()
    }

    /// Returns the number of received bytes that have been delivered to the local machine.
    fn taken(&self) -> u64 {
        self.received - self.connection.pending_bytes()
    }

    /// Returns the free space in the send window, in bytes.
    fn room(&self) -> usize {
        let window = self.confirmed.clamp(*WINDOW_BYTES.start(), *WINDOW_BYTES.end());
        usize::try_from((self.confirmed + window).saturating_sub(self.sent)).expect("a window is small")
    }

    /// Splits `bytes`, the most recently sent part of the stream, into messages.
    fn parts(&self, id: ConnectionId, mut bytes: &[u8], machine: &Machine) -> Vec<(u64, PeerMessage)> {
        let (ConnectionId([node, restarts, number], is_opener), mut parts) = (id, Vec::new());
        while !bytes.is_empty() {
            let before = self.sent - bytes.len() as u64;
            let most = bytes.len().div_ceil(SEGMENT_BYTES).min(JOINED_SEGMENTS_MAX) as u64;
            let more = machine.draw_for_stream(&[node, restarts, number, is_opener.into(), before], most);
            let segments = 1 + usize::try_from(more).expect("few segments");
            let (part, rest) = bytes.split_at(bytes.len().min(segments * SEGMENT_BYTES));
            parts.push((self.peer, PeerMessage::Bytes(id, before, part.into())));
            bytes = rest;
        }
        parts
    }

    /// Hands the unacknowledged data of a killed process to the other end. A socket that was reset has none.
    fn leave_orphan(&mut self, machine: &Machine) {
        if self.connection.has_ended()
            && let Some(began) = self.timer.as_ref().and_then(RetransmissionTimer::start)
            && let Some(bytes) = self.unconfirmed.take()
        {
            let waited = machine.now.steady.saturating_sub(began);
            let orphan = Orphan::new(bytes.into(), self.sent, machine.kernel(), waited, elapsed());
            self.acknowledged.leave_orphan(orphan);
        }
    }

    /// Returns the message that makes the kernel of a killed peer retransmit, if its timer is due.
    fn poll_orphan(&mut self, id: ConnectionId) -> Option<PeerMessage> {
        let orphan = self.orphan.take().or_else(|| self.acknowledged.take_orphan());
        self.orphan = orphan.filter(|orphan| orphan.exists() && !self.connection.is_ending());
        let orphan = self.orphan.as_mut().filter(|orphan| orphan.due <= elapsed())?;
        orphan.fire(elapsed());
        let missing = usize::try_from(orphan.sent - self.received).expect("bytes in memory");
        let chunk_bytes = JOINED_SEGMENTS_MAX * SEGMENT_BYTES;
        let chunks = orphan.bytes[orphan.bytes.len() - missing..].chunks(chunk_bytes);
        let positions = (self.received..).step_by(chunk_bytes);
        let data =
            chunks.zip(positions).map(|(bytes, at)| PeerMessage::Bytes(id.other_end(), at, bytes.into()));
        Some(PeerMessage::Orphaned(id, data.chain([PeerMessage::End(id.other_end(), orphan.sent)]).collect()))
    }

    /// Marks the bytes before `position` as acknowledged and drops them from the retransmission buffer.
    fn confirm(&mut self, position: u64) {
        self.confirmed = self.confirmed.max(position);
        if let Some(bytes) = &mut self.unconfirmed {
            let kept = usize::try_from(self.sent - position).expect("bytes in memory");
            bytes.drain(..bytes.len().saturating_sub(kept));
        }
    }
}

/// A node's connections to other machines. They last until the node crashes.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    connections: BTreeMap<ConnectionId, PeerConnection>,
    /// The number of connections opened by this node's programs.
    opened: u64,
    reported: Duration,
    /// How often this node has run, which shows other nodes that it is not paused.
    ticks: Option<Arc<AtomicU64>>,
    /// Outgoing messages, each with its destination node, which may be this node.
    pub(crate) outbox: VecDeque<(u64, PeerMessage)>,
}

impl Peers {
    /// Forwards outbound traffic from this node's programs. Returns true if they may have more to send.
    pub(crate) fn send(&mut self, machine: &mut Machine) -> bool {
        for outgoing in machine.take_outgoing() {
            match outgoing {
                Outgoing::Datagram(peer, datagram) => {
                    self.outbox.push_back((peer.into(), PeerMessage::Datagram(datagram)))
                }
                Outgoing::Connection(peer, target, connection) => {
                    self.opened += 1;
                    let id = ConnectionId([machine.number.into(), machine.restarts, self.opened], true);
                    let mut open = PeerConnection::new(id, peer.into(), target, connection, machine);
                    if matches!(target, Target::Between(..)) {
                        open.wanted = Some(target);
                        open.timer = Some(RetransmissionTimer::connecting(machine.now.steady));
                    }
                    self.outbox.push_back((
                        peer.into(),
                        PeerMessage::Open(id, target, Arc::clone(&open.acknowledged)),
                    ));
                    self.connections.insert(id, open);
                }
            }
        }
        let may_have_sent = std::mem::take(&mut machine.may_have_sent);
        self.send_bytes(may_have_sent, machine)
    }

    /// Flushes the data left in a killed server's sockets, then closes all connections.
    pub(crate) fn close_all(&mut self, machine: &mut Machine) {
        self.send(machine);
        self.connections.values_mut().for_each(|open| open.connection.stop_shaping());
        loop {
            // The kernel would eventually send all of this data, so ignore the window.
            self.connections.values_mut().for_each(|open| open.confirmed = open.sent);
            if !self.send_bytes(true, machine) {
                break;
            }
        }
        for (id, mut open) in std::mem::take(&mut self.connections) {
            open.leave_orphan(machine);
            self.outbox.extend((!open.connection.has_ended()).then_some((open.peer, PeerMessage::Reset(id))));
        }
    }

    fn send_bytes(&mut self, may_have_sent: bool, machine: &Machine) -> bool {
        let all = self.connections.values().map(|open| &open.connection);
        let readable =
            if may_have_sent { Connection::are_readable(all) } else { vec![false; self.connections.len()] };
        let (mut has_more, mut readable) = (false, readable.into_iter());
        self.connections.retain(|id, open| {
            let is_broken = !open.connection.flush() || open.connection.has_refused_data();
            if open.taken() >= open.reported + ROOM_BYTES {
                open.reported = open.taken();
                self.outbox.push_back((open.peer, PeerMessage::Room(*id, open.reported)));
            }
            let may_read = readable.next() == Some(true) || open.connection.is_sending_slowly();
            let read = if may_read { open.connection.read_up_to(open.room()) } else { None };
            let Sent { bytes, has_ended, is_broken: is_reset } = read.unwrap_or_default();
            has_more |= bytes.len() >= FULL_BYTES;
            open.sent += bytes.len() as u64;
            if let Some(timer) = open.timer.as_mut()
                && (has_ended || !bytes.is_empty())
            {
                timer.note_write(open.sent + u64::from(has_ended), machine.now.steady);
            }
            open.unconfirmed.iter_mut().for_each(|unconfirmed| unconfirmed.extend(&bytes));
            self.outbox.extend(open.parts(*id, &bytes, machine));
            if is_broken || is_reset {
                self.outbox.push_back((open.peer, PeerMessage::Reset(*id)));
            } else if has_ended {
                self.outbox.push_back((open.peer, PeerMessage::End(*id, open.sent)));
            }
            !(is_broken || is_reset || open.connection.is_over() && open.retransmission_due().is_none())
        });
        has_more
    }

    /// Delivers the bytes that faults have held back until now. Call this before the programs run.
    pub(crate) fn release_held_bytes(&mut self) {
        for open in self.connections.values_mut().filter(|open| open.connection.is_receiving_slowly()) {
            // `send` notices a broken connection.
            open.connection.flush();
        }
    }

    /// Returns the next time at which a fault lets bytes pass, by a clock that shows `now`.
    pub(crate) fn continues_at(&self, now: Duration) -> Option<Duration> {
        self.connections.values().filter_map(|open| open.connection.continues_at(now)).min()
    }

    /// Resets the accepted connections that faults have selected. Call this before the programs run.
    pub(crate) fn apply_resets(&mut self, machine: &mut Machine) {
        let requests = machine.resets().take_requests(machine.number as usize - 1);
        for (opener, fault) in requests {
            let before = self.connections.len();
            self.connections.retain(|id, open| {
                let is_reset = !id.1 && open.incoming_link(*id, machine).0 == opener;
                self.outbox.extend(is_reset.then_some((open.peer, PeerMessage::Reset(*id))));
                !is_reset
            });
            let built_in = if opener == CLIENTS { machine.network().reset_built_in_clients() } else { 0 };
            machine.resets().note(fault, before - self.connections.len() + built_in);
        }
    }

    /// Ends the connections whose TCP keepalive has expired. Call this before the programs run, and `report` afterwards.
    pub(crate) fn apply_keepalive(&mut self, machine: &Machine) {
        let counts = machine.tick_counts();
        self.ticks
            .get_or_insert_with(|| counts.register(machine.number.into()))
            .fetch_add(1, Ordering::Relaxed);
        // After a longer gap, this node has been paused, and the messages that arrived meanwhile are still queued.
        let passed = machine.now.steady.saturating_sub(self.reported).min(2 * ALIVE);
        if passed < ALIVE {
            return;
        }
        self.connections.retain(|id, open| {
            let Some(silence) = &mut open.silence else {
                open.silence = Some(Silence::begin(counts.of(open.peer)));
                return true;
            };
            let apply = |length| open.connection.wire()?.apply_keepalive(length);
            let has_timed_out = silence.extend(passed, open.sent, counts.of(open.peer), apply);
            self.outbox.extend(has_timed_out.then_some((open.peer, PeerMessage::Reset(*id))));
            !has_timed_out
        });
    }

    /// Retransmits on the connections whose timers are due, and ends those that time out. Call this before the programs run.
    pub(crate) fn retransmit(&mut self, machine: &Machine) {
        let now = machine.now.steady;
        self.connections.retain(|id, open| {
            self.outbox.extend(open.poll_orphan(*id).map(|message| (open.peer, message)));
            let Some(timer) = &mut open.timer else { return true };
            timer.acknowledge(open.acknowledged.get(id.1), now);
            let Some(due) = timer.due().filter(|due| *due <= now) else { return true };
            // The kernel of a paused peer would acknowledge, and that of this node would have retransmitted on time.
            if machine.is_paused(open.peer) || now > due + ALIVE {
                timer.restart(now);
                return true;
            }
            let user_timeout_ms = open.connection.wire().and_then(WireStream::user_timeout_ms);
            let is_abandoned = open.wanted.is_some() && user_timeout_ms.is_none();
            if is_abandoned || timer.fire(user_timeout_ms.unwrap_or(0)) {
                open.connection.wire().filter(|_| !is_abandoned).into_iter().for_each(WireStream::time_out);
                return false;
            }
            let message =
                open.request(*id).unwrap_or_else(|| PeerMessage::Alive([open.report(*id, true)].into()));
            self.outbox.push_back((open.peer, message));
            true
        });
    }

    /// Returns the times at which the running retransmission timers fire next, by a clock that shows `now`.
    pub(crate) fn retransmissions(&self, now: Duration) -> impl Iterator<Item = Duration> {
        let orphans = self.connections.values().filter_map(|open| open.orphan.as_ref());
        let of_orphans = orphans.map(move |orphan| now + orphan.due.saturating_sub(elapsed()));
        self.connections.values().filter_map(PeerConnection::retransmission_due).chain(of_orphans)
    }

    /// Periodically reports on the open connections, so that a peer notices silence or a connection that it has lost.
    pub(crate) fn report(&mut self, machine: &Machine) {
        if machine.now.steady < self.reported + ALIVE {
            return;
        }
        self.reported = machine.now.steady;
        // The machine of an orphan would answer a report with a reset.
        let is_reported = |open: &PeerConnection| open.wanted.is_none() && open.orphan.is_none();
        for (id, open) in self.connections.iter().filter(|(_, open)| is_reported(open)) {
            self.outbox.push_back((open.peer, PeerMessage::Alive([open.report(*id, false)].into())));
        }
    }

    /// Returns the link of a message that has the next bytes of an open connection.
    fn link_of(&self, message: &PeerMessage, machine: &Machine) -> Option<(Endpoint, Endpoint)> {
        let PeerMessage::Bytes(id, before, _) = message else { return None };
        let open = self.connections.get(&id.other_end()).filter(|open| open.received == *before)?;
        Some(open.incoming_link(id.other_end(), machine))
    }

    /// Returns true for data that belongs to no connection, is not the next in its stream, or will be lost in a reset.
    pub(crate) fn discards(&self, message: &PeerMessage, machine: &Machine) -> bool {
        matches!(message, PeerMessage::Bytes(..))
            && self.link_of(message, machine).is_none_or(|link| machine.resets().is_next(link))
    }

    /// Returns true if the message carries server-to-server data.
    pub(crate) fn is_between_servers(&self, message: &PeerMessage) -> bool {
        match message {
            PeerMessage::Bytes(id, ..) => {
                self.connections.get(&id.other_end()).is_some_and(|open| !open.is_of_client)
            }
            _ => matches!(message, PeerMessage::Datagram(_)),
        }
    }

    /// Delivers a message to this node's machines. Returns false if it had no effect visible to any program.
    pub(crate) fn receive(&mut self, from: u64, message: PeerMessage, machine: &mut Machine) -> bool {
        let is_reset =
            self.link_of(&message, machine).is_some_and(|link| machine.resets().count_message(link));
        match message {
            PeerMessage::Wakeup => {}
            PeerMessage::Bytes(id, ..) if is_reset => self.update(from, id, |_| false),
            PeerMessage::Datagram(datagram) => machine.deliver(&datagram),
            PeerMessage::Open(id, target, acknowledged) => {
                self.open(from, id.other_end(), target, acknowledged, machine)
            }
            PeerMessage::Accept(id) => self.update(from, id, |_| true),
            PeerMessage::Bytes(id, before, bytes) => self.update(from, id, |open| {
                if open.received != before {
                    return open.unconfirmed.is_some();
                }
                open.received += bytes.len() as u64;
                open.connection.write(&bytes)
            }),
            // If the connection is unknown, both sides have already closed it.
            PeerMessage::End(id, _) if !self.connections.contains_key(&id.other_end()) => {}
            PeerMessage::End(id, before) => self.update(from, id, |open| {
                if open.received == before { open.connection.end() } else { open.unconfirmed.is_some() }
            }),
            PeerMessage::Again(id, position) => self.repeat(id.other_end(), position, machine),
            PeerMessage::Orphaned(_, messages) => {
                self.outbox.extend(messages.iter().map(|message| (from, message.clone())));
                return false;
            }
            PeerMessage::Room(id, position) => {
                let Some(open) = self.connections.get_mut(&id.other_end()) else { return false };
                let was_full = open.room() == 0;
                open.confirm(position);
                machine.may_have_sent |= was_full;
                return was_full;
            }
            PeerMessage::Reset(id) => {
                // A connection that both sides have closed must still deliver its buffered bytes.
                match self.connections.get_mut(&id.other_end()) {
                    Some(open) if open.connection.has_ended() && open.connection.is_ending() => {
                        open.timer = None
                    }
                    // The reset follows the bytes that were sent before it.
                    _ => self
                        .connections
                        .remove(&id.other_end())
                        .into_iter()
                        .for_each(|mut open| open.connection.stop_shaping()),
                }
            }
            PeerMessage::Alive(reports) => {
                reports.iter().for_each(|report| self.compare(from, *report));
                // Bytes that did not fit in the window are read in the next time slice.
                machine.may_have_sent = true;
                return machine.take_has_delivered();
            }
        }
        true
    }

    fn open(
        &mut self,
        from: u64,
        id: ConnectionId,
        target: Target,
        acknowledged: Arc<Acknowledged>,
        machine: &mut Machine,
    ) {
        if !self.connections.contains_key(&id) {
            let Ok(connection) = machine.connect_to(target) else {
                return self.outbox.push_back((from, PeerMessage::Reset(id)));
            };
            self.connections.insert(
                id,
                PeerConnection { acknowledged, ..PeerConnection::new(id, from, target, connection, machine) },
            );
        }
        self.outbox.extend(matches!(target, Target::Between(..)).then_some((from, PeerMessage::Accept(id))));
    }

    /// Applies `change` to the local end of a connection. Resets the connection if it is unknown or `change` returns
    /// false.
    fn update(
        &mut self,
        from: u64,
        other_end: ConnectionId,
        change: impl FnOnce(&mut PeerConnection) -> bool,
    ) {
        let id = other_end.other_end();
        let is_open = self.connections.get_mut(&id).is_some_and(|open| {
            // The `Accept` message may have been lost.
            if open.wanted.take().is_some() {
                open.connection.accept();
                open.timer.iter_mut().for_each(|timer| *timer = RetransmissionTimer::established());
            }
            open.silence = None;
            let is_open = change(open);
            open.acknowledged.set(other_end.1, open.received + u64::from(open.connection.is_ending()));
            is_open
        });
        if !is_open {
            self.connections.remove(&id);
            self.outbox.push_back((from, PeerMessage::Reset(id)));
        }
    }

    /// Compares a connection with the peer's keepalive report, and requests retransmission of any missing data.
    fn compare(&mut self, from: u64, report: Report) {
        let mut again = None;
        self.update(from, report.id, |open| {
            open.confirm(report.confirmed);
            // Later data can overtake a report.
            let is_complete =
                open.received >= report.sent && (open.connection.is_ending() || !report.has_ended);
            let is_repairable = !is_complete && open.unconfirmed.is_some();
            again = (is_repairable && report.offers_retransmission).then_some(open.received);
            is_complete || is_repairable
        });
        self.outbox.extend(again.map(|position| (from, PeerMessage::Again(report.id.other_end(), position))));
    }

    /// Retransmits all data from byte offset `position` onward.
    fn repeat(&mut self, id: ConnectionId, position: u64, machine: &Machine) {
        let Some(open) = self.connections.get_mut(&id) else { return };
        open.confirm(position);
        let bytes: Vec<u8> = open.unconfirmed.iter().flatten().copied().collect();
        self.outbox.extend(open.parts(id, &bytes, machine));
        self.outbox
            .extend(open.connection.has_ended().then_some((open.peer, PeerMessage::End(id, open.sent))));
    }
}
