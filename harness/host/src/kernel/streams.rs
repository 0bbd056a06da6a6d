//! Simulated TCP. A connection has an ordered send queue in each direction, with a limit on in-flight data. Each write
//! is one message.
//!
//! Only the head of a queue is delivered. If it is lost, or blocked by a partition or a powered-off host, it is
//! retransmitted with Linux's [`Backoff`], and later messages wait. As TCP guarantees, data is never
//! reordered, duplicated or corrupted. A read may return several writes or part of one.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, Waker};

use crate::links::Message;

use super::connection::{Connection, End, Segment, SentSegment, WINDOW_BYTES};
use super::ports::{destination, source_ip};
use super::{Backoff, Event, Kernel, Power, Protocol, Readiness, SocketId, SocketOptions};

/// One in this many reads is a short read, which returns only part of the available data.
const SPLIT_ONE_IN: u64 = 16;
/// The maximum length of a listener's accept queue. Further connection attempts are retried.
const BACKLOG_MAX: usize = 1_024;

/// A connection endpoint: 0 is the connecting side and 1 is the accepting side.
pub type Side = usize;

/// Identifies a TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionId {
    pub(super) index: usize,
    generation: u64,
}

/// Returns the retransmission timeout of a reset after `losses` losses, in milliseconds.
fn retry_ms(losses: u32) -> u64 {
    200 << losses.min(2)
}

fn backoff_of(segment: &Segment) -> Backoff {
    match segment {
        Segment::Connect => Backoff::CONNECTING,
        Segment::Accept => Backoff::ACCEPTING,
        _ => Backoff::ESTABLISHED,
    }
}

pub(super) fn wait(waiting: &mut Vec<Waker>, context: &Context<'_>) {
    if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
        waiting.push(context.waker().clone());
    }
}

impl Kernel {
    pub(super) fn connection(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.connections[id.index].as_mut().filter(|connection| connection.generation == id.generation)
    }

    /// Returns an endpoint's readiness, and registers the task to be woken when it changes.
    pub fn watch_stream(&mut self, (id, side): (ConnectionId, Side), context: &Context<'_>) -> Readiness {
        let Some(connection) = self.connection(id) else { return Readiness::CLOSED };
        let end = &mut connection.ends[side];
        if end.error.is_some() {
            return Readiness::CLOSED;
        }
        let can_write =
            (side == 1 || connection.is_established) && (!end.is_window_full() || end.is_shut_down);
        wait(&mut end.readers, context);
        if !can_write {
            wait(&mut end.writers, context);
        }
        let can_read = end.has_ended || !end.inbox.is_empty();
        Readiness { can_read, can_write, has_ended: end.has_ended, ..Readiness::default() }
    }

    /// Polls a listener for its next connection and the peer's address.
    pub fn poll_accept(
        &mut self,
        socket: SocketId,
        context: &Context<'_>,
    ) -> Poll<io::Result<(ConnectionId, SocketAddr)>> {
        let Some(listener) = self.sockets.get_mut(&socket) else {
            return Poll::Ready(Err(io::ErrorKind::NotConnected.into()));
        };
        if !listener.is_listening {
            return Poll::Ready(Err(io::ErrorKind::InvalidInput.into()));
        }
        let Some(id) = listener.connections.pop_front() else {
            wait(&mut listener.readers, context);
            return Poll::Pending;
        };
        let connection = self.connection(id).expect("connections that wait are open");
        Poll::Ready(Ok((id, connection.ends[0].address)))
    }

    /// Starts connecting from the current host. If `bound` is set, the connection replaces that socket and takes its
    /// address.
    pub fn connect(
        &mut self,
        bound: Option<SocketId>,
        to: SocketAddr,
        options: SocketOptions,
    ) -> io::Result<ConnectionId> {
        let (from, target, to) = (self.current, self.host_at(to.ip())?, destination(to));
        let local = match bound {
            Some(bound) => self.socket_addresses(bound)?.0,
            // Two connections may share a local port if their destinations differ.
            None => (std::net::Ipv4Addr::UNSPECIFIED, self.choose_port(0, |_, _| false)?).into(),
        };
        if local.ip().is_loopback() && target != from {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        if let Some(bound) = bound {
            self.unbind(bound);
        }
        let own = SocketAddr::new(source_ip(from, local.ip(), to.ip()), local.port());
        let mut ends = [End::new(from, own, true), End::new(target, to, false)];
        ends[0].options = options;
        let id = self.add_connection(ends, false);
        self.push(id, 0, Segment::Connect);
        Ok(id)
    }

    /// Creates a connected socket pair on the current host.
    pub fn pair(&mut self) -> ConnectionId {
        let end = || End::new(self.current, (std::net::Ipv4Addr::LOCALHOST, 0).into(), true);
        self.add_connection([end(), end()], true)
    }

    fn add_connection(&mut self, ends: [End; 2], is_established: bool) -> ConnectionId {
        self.last_generation += 1;
        let generation = self.last_generation;
        let connection = Some(Connection { generation, is_established, ends });
        let index = self.unused.pop().unwrap_or(self.connections.len());
        if index == self.connections.len() {
            self.connections.push(connection);
        } else {
            self.connections[index] = connection;
        }
        ConnectionId { index, generation }
    }

    /// Returns `Ready` if a connection is established, or has failed.
    pub fn poll_connect(&mut self, id: ConnectionId, context: &Context<'_>) -> Poll<io::Result<()>> {
        let Some(connection) = self.connection(id) else {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        };
        let end = &mut connection.ends[0];
        if let Some(error) = end.error {
            return Poll::Ready(Err(error.into()));
        }
        if connection.is_established {
            return Poll::Ready(Ok(()));
        }
        wait(&mut end.writers, context);
        Poll::Pending
    }

    /// Returns an endpoint's local address and peer address.
    pub fn addresses(&mut self, id: ConnectionId, side: Side) -> io::Result<(SocketAddr, SocketAddr)> {
        let connection = self.connection(id).ok_or(io::ErrorKind::NotConnected)?;
        Ok((connection.ends[side].address, connection.ends[1 - side].address))
    }

    /// Returns true if the handshake of a connection has completed.
    pub fn is_established(&mut self, id: ConnectionId) -> bool {
        self.connection(id).is_some_and(|connection| connection.is_established)
    }

    /// Clears an endpoint's pending error, and fails with it.
    pub fn take_stream_error(&mut self, id: ConnectionId, side: Side) -> io::Result<()> {
        let connection = self.connection(id).ok_or(io::ErrorKind::ConnectionReset)?;
        connection.ends[side].take_error().map_or(Ok(()), |error| Err(error.into()))
    }

    /// Returns the number of bytes that an endpoint can read without blocking.
    pub fn arrived_bytes(&mut self, id: ConnectionId, side: Side) -> usize {
        self.connection(id).map_or(0, |connection| connection.ends[side].arrived_bytes())
    }

    /// Delivers the segments that a peer on the same host has sent to `side`, without waiting for the next millisecond.
    pub fn deliver_local_segments(&mut self, id: ConnectionId, side: Side) {
        let Some(Connection { ends, .. }) = self.connection(id) else { return };
        if ends[0].host == ends[1].host {
            for _ in 0..ends[1 - side].send_queue.len() {
                self.advance_send_queue(id, 1 - side);
            }
        }
    }

    /// Appends a segment to an endpoint's send queue.
    pub(super) fn push(&mut self, id: ConnectionId, side: Side, segment: Segment) {
        let connection = self.connection(id).expect("only open connections send");
        let (from, to) = (connection.ends[side].host, connection.ends[1 - side].host);
        let arrival = self.transmit(Message { from, to, kind: segment.kind(), bytes: segment.bytes() });
        let sent_ms = self.now_ms;
        let due_ms = arrival.unwrap_or_else(|| self.retransmission_ms(&segment, sent_ms));
        let end = &mut self.connection(id).expect("it is open").ends[side];
        end.timers.written_ms = sent_ms;
        end.send_queue.push_back(SentSegment {
            is_lost: arrival.is_none(),
            ..SentSegment::new(segment, sent_ms, due_ms)
        });
        if end.send_queue.len() == 1 {
            self.schedule(due_ms, Event::Head { connection: id, side });
            self.arm_timer(id, side);
        }
    }

    /// Returns when to retransmit a segment that has been lost since `since_ms`.
    fn retransmission_ms(&self, segment: &Segment, since_ms: u64) -> u64 {
        since_ms + backoff_of(segment).next_ms(self.now_ms - since_ms)
    }

    /// Returns the time by which every connection with undelivered data will have tried again.
    pub(crate) fn last_retransmission_ms(&self) -> u64 {
        let ends = self.connections.iter().flatten().flat_map(|connection| &connection.ends);
        let lost = ends.filter_map(|end| end.send_queue.front()).filter(|head| head.is_lost);
        lost.map(|head| head.due_ms).max().unwrap_or(0)
    }

    /// Delivers or retransmits the first segment in an endpoint's send queue.
    pub(super) fn advance_send_queue(&mut self, id: ConnectionId, side: Side) {
        let now_ms = self.now_ms;
        let Some(connection) = self.connection(id) else { return };
        let (from, to) = (connection.ends[side].host, connection.ends[1 - side].host);
        let end = &mut connection.ends[side];
        // The send queue is cleared when the connection fails.
        let Some(mut head) = end.send_queue.pop_front() else { return };
        let has_own_timeout = end.is_open && end.options.user_timeout_ms.is_some();
        // Each acknowledgement restarts the timer.
        let since_ms = head.sent_ms.max(end.timers.acknowledged_ms);
        let is_orphan = !end.is_open && !matches!(head.segment, Segment::Connect);
        let backoff = if is_orphan { Backoff::ORPHANED } else { backoff_of(&head.segment) };
        let is_overdue = head.is_lost && now_ms - since_ms >= backoff.timeout_ms;
        if is_overdue && !has_own_timeout {
            return self.abort_connection(id, side, io::ErrorKind::TimedOut);
        }
        let message = Message { from, to, kind: head.segment.kind(), bytes: head.segment.bytes() };
        if head.is_lost {
            let arrival = self.transmit(message);
            head.is_lost = arrival.is_none();
            if !head.is_lost {
                self.retransmit_rest(id, side, (from, to));
            }
            head.due_ms = arrival.unwrap_or_else(|| self.retransmission_ms(&head.segment, since_ms));
        } else if head.is_data_in_flight() && self.links.resets_connection(message) {
            return (0..2).for_each(|side| self.abort_connection(id, side, io::ErrorKind::ConnectionReset));
        } else if (head.is_piece || self.links.arrive(message)) && self.machines[to].power == Power::On {
            let segment = self.first_piece(id, side, head);
            let end = &mut self.connection(id).expect("it is open").ends[side];
            end.timers.acknowledged_ms = now_ms;
            let next_ms = end.send_queue.front().map(|next| next.due_ms.max(now_ms));
            if let Some(due_ms) = next_ms {
                self.schedule(due_ms, Event::Head { connection: id, side });
            }
            self.note_heard(id, side);
            self.note_heard(id, 1 - side);
            return self.receive(id, 1 - side, segment);
        } else {
            (head.is_lost, head.is_piece) = (true, false);
            head.due_ms = self.retransmission_ms(&head.segment, since_ms);
        }
        let due_ms = head.due_ms;
        let end = &mut self.connection(id).expect("it is open").ends[side];
        end.send_queue.push_front(head);
        self.schedule(due_ms, Event::Head { connection: id, side });
    }

    /// Retransmits the other lost segments together. One after another, a long queue would take minutes.
    fn retransmit_rest(&mut self, id: ConnectionId, side: Side, (from, to): (usize, usize)) {
        let mut queue = std::mem::take(&mut self.connection(id).expect("it is open").ends[side].send_queue);
        for sent in queue.iter_mut().filter(|sent| sent.is_lost) {
            let message = Message { from, to, kind: sent.segment.kind(), bytes: sent.segment.bytes() };
            let Some(due_ms) = self.transmit(message) else { break };
            (sent.due_ms, sent.is_lost) = (due_ms, false);
        }
        self.connection(id).expect("it is open").ends[side].send_queue = queue;
    }

    /// Returns the host of one side of a connection and the host of its peer.
    pub(super) fn hosts_of(&mut self, id: ConnectionId, side: Side) -> Option<(usize, usize)> {
        self.connection(id).map(|connection| (connection.ends[side].host, connection.ends[1 - side].host))
    }

    /// Processes a segment that has arrived at an endpoint.
    fn receive(&mut self, id: ConnectionId, side: Side, segment: Segment) {
        let connection = self.connection(id).expect("it is open");
        let end = &mut connection.ends[side];
        let is_gone = !end.is_open || end.error.is_some();
        match segment {
            Segment::Connect => return self.receive_connect(id),
            Segment::Reset => return self.abort_connection(id, side, io::ErrorKind::ConnectionReset),
            Segment::End if !end.is_open => return self.forget_if_closed(id),
            _ if is_gone => return self.refuse(id, side, io::ErrorKind::ConnectionReset),
            Segment::Accept => connection.is_established = true,
            Segment::Data(bytes) => end.inbox.push_back(bytes),
            Segment::End => end.has_ended = true,
        }
        let (mut readers, mut writers) = (std::mem::take(&mut end.readers), Vec::new());
        if connection.is_established && side == 0 {
            writers = std::mem::take(&mut connection.ends[0].writers);
        }
        self.woken.append(&mut readers);
        self.woken.append(&mut writers);
        self.forget_if_closed(id);
    }

    fn receive_connect(&mut self, id: ConnectionId) {
        let [client, end] = &self.connection(id).expect("it is open").ends;
        let (host, from, to) = (end.host, client.address, end.address);
        let listener =
            self.receiver(host, Protocol::Tcp, from, to).and_then(|socket| self.sockets.get_mut(&socket));
        let Some(listener) = listener.filter(|listener| listener.connections.len() < BACKLOG_MAX) else {
            return self.refuse(id, 1, io::ErrorKind::ConnectionRefused);
        };
        listener.connections.push_back(id);
        self.woken.append(&mut listener.readers);
        let options = listener.options.clone();
        let end = &mut self.connection(id).expect("it is open").ends[1];
        (end.is_open, end.options) = (true, options);
        self.push(id, 1, Segment::Accept);
    }

    /// Sends a reset to the peer, because `side` has no socket for the connection.
    pub(super) fn refuse(&mut self, id: ConnectionId, side: Side, error: io::ErrorKind) {
        let reset = self.reset_message(id, side);
        // A lost reset is only delayed, because the peer's retransmission triggers another.
        let due_ms = self.transmit(reset).unwrap_or(self.now_ms + retry_ms(0));
        self.schedule(due_ms, Event::Reset { connection: id, side: 1 - side, error });
        self.forget_if_closed(id);
    }

    fn reset_message(&mut self, id: ConnectionId, side: Side) -> Message<'static> {
        let ends = &self.connection(id).expect("it is open").ends;
        Message { from: ends[side].host, to: ends[1 - side].host, kind: "tcp-reset", bytes: &[] }
    }

    /// Handles a TCP reset that arrives at `side`.
    pub(super) fn receive_reset(&mut self, id: ConnectionId, side: Side, error: io::ErrorKind) {
        if self.connection(id).is_none() {
            return;
        }
        let reset = self.reset_message(id, 1 - side);
        if self.links.arrive(reset) {
            self.abort_connection(id, side, error);
        } else {
            self.schedule(self.now_ms + retry_ms(2), Event::Reset { connection: id, side, error });
        }
    }

    /// Aborts one side of a connection with an error.
    pub(super) fn abort_connection(&mut self, id: ConnectionId, side: Side, error: io::ErrorKind) {
        let Some(connection) = self.connection(id) else { return };
        let end = &mut connection.ends[side];
        // A reset after the peer's orderly close affects only writes.
        let is_after_close = end.has_ended && error == io::ErrorKind::ConnectionReset;
        end.error.get_or_insert(if is_after_close { io::ErrorKind::BrokenPipe } else { error });
        end.send_queue.clear();
        let mut woken = std::mem::take(&mut end.readers);
        woken.append(&mut end.writers);
        self.woken.append(&mut woken);
        self.forget_if_closed(id);
    }

    /// Reads available data into `buffer` and returns the byte count. If `peeks` is true, the data is not consumed.
    pub fn poll_read(
        &mut self,
        (id, side): (ConnectionId, Side),
        buffer: &mut [u8],
        peeks: bool,
        context: Option<&Context<'_>>,
    ) -> Poll<io::Result<usize>> {
        let Some(connection) = self.connection(id) else { return Poll::Ready(Ok(0)) };
        let arrived = connection.ends[side].arrived_bytes();
        let mut count = arrived.min(buffer.len());
        if count > 1 && !peeks {
            let drawn = self.decide("host.read");
            if drawn % SPLIT_ONE_IN == 1 {
                count =
                    1 + usize::try_from(drawn / SPLIT_ONE_IN % (count as u64 - 1)).expect("below a length");
            }
        }
        let [one, other] = &mut self.connection(id).expect("it is open").ends;
        let (end, peer) = if side == 0 { (one, other) } else { (other, one) };
        if arrived > 0 {
            let (mut rest, mut skipped) = (&mut buffer[..count], end.read);
            for chunk in &end.inbox {
                let _ = io::Write::write(&mut rest, &chunk[std::mem::take(&mut skipped)..]);
            }
            if peeks {
                return Poll::Ready(Ok(count));
            }
            end.read += count;
            while let Some(length) = end.inbox.front().map(Vec::len).filter(|length| *length <= end.read) {
                end.inbox.pop_front();
                end.read -= length;
            }
            peer.unread -= count;
            let mut writers = std::mem::take(&mut peer.writers);
            if count < arrived {
                // After a short read, a reader may assume that the socket is drained, so wake it again.
                writers.append(&mut end.readers);
            }
            self.woken.append(&mut writers);
            self.arm_timer(id, 1 - side);
            return Poll::Ready(Ok(count));
        }
        if end.error != Some(io::ErrorKind::BrokenPipe) {
            // Readiness checks peek, and must leave the error for the next read.
            if let Some(error) = if peeks { end.error } else { end.take_error() } {
                return Poll::Ready(Err(error.into()));
            }
        }
        if end.has_ended || end.error.is_some() {
            return Poll::Ready(Ok(0));
        }
        if let Some(context) = context {
            wait(&mut end.readers, context);
        }
        Poll::Pending
    }

    /// Sends as much of `buffers` as fits in the window, as one message. Returns the number of bytes sent.
    pub fn poll_write(
        &mut self,
        (id, side): (ConnectionId, Side),
        buffers: &[io::IoSlice<'_>],
        context: Option<&Context<'_>>,
    ) -> Poll<io::Result<usize>> {
        let Some(connection) = self.connection(id) else {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        };
        let end = &mut connection.ends[side];
        if let Some(error) = end.take_error() {
            return Poll::Ready(Err(error.into()));
        }
        if end.error.is_some() || end.is_shut_down || !end.is_open {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let length: usize = buffers.iter().map(|buffer| buffer.len()).sum();
        let count = length.min(WINDOW_BYTES - end.unread);
        if length > 0 && count == 0 {
            if let Some(context) = context {
                wait(&mut end.writers, context);
            }
            return Poll::Pending;
        }
        if count > 0 {
            end.unread += count;
            let mut data = Vec::with_capacity(count);
            for buffer in buffers {
                data.extend_from_slice(&buffer[..buffer.len().min(count - data.len())]);
            }
            self.push_data(id, side, data);
        }
        Poll::Ready(Ok(count))
    }

    /// Returns `Ready` if a write would succeed or fail without blocking.
    pub fn poll_writable(&mut self, (id, side): (ConnectionId, Side), context: &Context<'_>) -> Poll<()> {
        let Some(connection) = self.connection(id) else { return Poll::Ready(()) };
        let end = &mut connection.ends[side];
        if end.error.is_some() || end.is_shut_down || !end.is_window_full() {
            return Poll::Ready(());
        }
        wait(&mut end.writers, context);
        Poll::Pending
    }

    /// Shuts down an endpoint's write half. The endpoint can still read.
    pub fn shut_down(&mut self, id: ConnectionId, side: Side) {
        let Some(connection) = self.connection(id) else { return };
        let end = &mut connection.ends[side];
        // The sockets of a crashed host are closed before they are dropped.
        if end.is_open && !end.is_shut_down && end.error.is_none() {
            end.is_shut_down = true;
            if end.is_window_full() {
                let mut writers = std::mem::take(&mut end.writers);
                self.woken.append(&mut writers);
            }
            self.push(id, side, Segment::End);
        }
    }

    /// Shuts down an endpoint's read half. Reads return EOF once the buffered data is consumed.
    pub fn stop_reading(&mut self, id: ConnectionId, side: Side) {
        let Some(connection) = self.connection(id) else { return };
        connection.ends[side].has_ended = true;
        let mut readers = std::mem::take(&mut connection.ends[side].readers);
        self.woken.append(&mut readers);
    }

    /// Closes an endpoint. If unread data remains or the linger time is zero, the peer gets an error.
    pub fn close_stream(&mut self, id: ConnectionId, side: Side) {
        let is_orderly = |end: &End| end.inbox.is_empty() && !end.options.resets_on_close;
        if self.connection(id).is_some_and(|connection| is_orderly(&connection.ends[side])) {
            self.shut_down(id, side);
        }
        let Some(connection) = self.connection(id) else { return };
        let end = &mut connection.ends[side];
        if std::mem::replace(&mut end.is_open, false) && !is_orderly(end) {
            if end.send_queue.is_empty() || end.send_queue.iter().any(|sent| sent.is_lost) {
                end.send_queue.clear();
                self.refuse(id, side, io::ErrorKind::ConnectionReset);
            } else {
                // The data that is already in flight arrives before the reset.
                self.push(id, side, Segment::Reset);
            }
        }
        self.forget_if_closed(id);
    }

    /// Closes all of a host's connections. After a process crash, unlike a power loss, the kernel still delivers what
    /// the process has sent, and notifies the peers.
    pub(super) fn close_streams(&mut self, host: usize, power: Power) {
        for index in 0..self.connections.len() {
            let Some(connection) = &mut self.connections[index] else { continue };
            let id = ConnectionId { index, generation: connection.generation };
            for side in 0..2 {
                let Some(connection) = self.connection(id) else { break };
                let end = &mut connection.ends[side];
                let loses_orphan = power == Power::Off && !end.send_queue.is_empty();
                if end.host != host || !end.is_open && !loses_orphan {
                    continue;
                }
                let has_data = end.send_queue.iter().any(|sent| matches!(sent.segment, Segment::Data(_)));
                if power == Power::On && has_data {
                    self.close_stream(id, side);
                    continue;
                }
                (end.is_open, end.is_shut_down) = (false, false);
                end.send_queue.clear();
                let peer = &connection.ends[1 - side];
                let is_waiting = peer.is_open
                    && peer.error.is_none()
                    && peer.is_window_full()
                    && peer.send_queue.is_empty();
                if power == Power::On {
                    self.refuse(id, side, io::ErrorKind::ConnectionReset);
                } else if is_waiting && peer.host != host {
                    // A sender probes a full window, and so notices that the connection is gone.
                    self.push(id, 1 - side, Segment::Data(Vec::new()));
                }
                self.forget_if_closed(id);
            }
        }
    }

    /// Resets both sides of the connections between a connecting and an accepting host, and returns their number.
    pub(crate) fn reset_connections(&mut self, hosts: [usize; 2]) -> u64 {
        let mut count = 0;
        for index in 0..self.connections.len() {
            let Some(Connection { generation, ends, .. }) = &self.connections[index] else { continue };
            if [ends[0].host, ends[1].host] == hosts {
                let id = ConnectionId { index, generation: *generation };
                (0..2).for_each(|side| self.abort_connection(id, side, io::ErrorKind::ConnectionReset));
                count += 1;
            }
        }
        count
    }

    /// Frees a connection once both endpoints are closed and no segments are in flight.
    fn forget_if_closed(&mut self, id: ConnectionId) {
        let is_over = |end: &End| !end.is_open && end.send_queue.is_empty();
        if self.connection(id).is_some_and(|connection| connection.ends.iter().all(is_over)) {
            self.connections[id.index] = None;
            self.unused.push(id.index);
        }
    }
}
