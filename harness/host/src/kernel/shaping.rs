//! TCP data that arrives in pieces, or at a limited rate.
//!
//! Both act on the head of a send queue once it is due. A limit therefore leaves no backlog behind when it ends.

use crate::links::Message;

use super::connection::{Segment, SentSegment};
use super::{ConnectionId, Kernel, Side};

/// The payload size of a TCP segment on Ethernet.
const SEGMENT_BYTES: usize = 1_448;

impl Kernel {
    /// Sends written data. On a slow link, its receiver gets a long write segment by segment.
    pub(super) fn push_data(&mut self, id: ConnectionId, side: Side, data: Vec<u8>) {
        let (from, to) = self.hosts_of(id, side).expect("only open connections send");
        if self.links.bandwidth(from, to).is_none() {
            return self.push(id, side, Segment::Data(data));
        }
        for part in data.chunks(SEGMENT_BYTES) {
            self.push(id, side, Segment::Data(part.to_vec()));
        }
    }

    /// Returns true if the head of a send queue is due, but a slow link has not carried all of it yet.
    pub(super) fn is_throttled(&mut self, id: ConnectionId, side: Side) -> bool {
        let Some((from, to)) = self.hosts_of(id, side) else { return false };
        let end = &mut self.connections[id.index].as_mut().expect("it is open").ends[side];
        let Some(head) = end.send_queue.front_mut().filter(|head| head.is_data_in_flight()) else {
            return false;
        };
        let message = Message { from, to, kind: head.segment.kind(), bytes: head.segment.bytes() };
        if let Some(bytes_per_second) = self.links.bandwidth(from, to) {
            let time_us = (message.bytes.len() as u64 * 1_000_000).div_ceil(bytes_per_second);
            let carried_us = end.carried_us.max(head.due_ms * 1_000) + time_us;
            if carried_us > self.now_ms * 1_000 {
                head.throttle_ticket.get_or_insert_with(|| self.links.throttle(message, head.due_ms));
                return true;
            }
            end.carried_us = carried_us;
        }
        if let Some(ticket) = head.throttle_ticket.take() {
            self.links.release_message(ticket);
            head.due_ms = self.now_ms;
        }
        false
    }

    /// Returns the part of an arriving segment that is delivered now. Its other pieces follow, one per millisecond.
    pub(super) fn first_piece(&mut self, id: ConnectionId, side: Side, head: SentSegment) -> Segment {
        let (from, to) = self.hosts_of(id, side).expect("it is open");
        let message = Message { from, to, kind: head.segment.kind(), bytes: head.segment.bytes() };
        let lag_ms = self.now_ms.saturating_sub(head.due_ms);
        let Some(lengths) = (!head.is_piece).then(|| self.links.slice(message, lag_ms)).flatten() else {
            return head.segment;
        };
        let (mut rest, now_ms) = (message.bytes, self.now_ms);
        let queue = &mut self.connection(id).expect("it is open").ends[side].send_queue;
        for (nth, length) in lengths.into_iter().enumerate().skip(1).rev() {
            let piece;
            (rest, piece) = rest.split_at(rest.len() - length);
            let sent = SentSegment::new(Segment::Data(piece.to_vec()), head.sent_ms, now_ms + nth as u64);
            queue.push_front(SentSegment { is_piece: true, ..sent });
        }
        Segment::Data(rest.to_vec())
    }
}
