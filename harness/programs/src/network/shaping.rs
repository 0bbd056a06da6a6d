//! Applies the faults `slice` and `bandwidth` to a connection, at the socket of its program.
//!
//! A message is cut only after it has arrived, so the trace, its masks and the count of messages see it whole. A
//! server's bytes wait for a slow link in its own socket, so the trace has their true times, and the end of the fault
//! leaves no backlog. Those of a client wait at the server, because a built-in client has no socket.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use squall_engine::nemesis::{Endpoint, FaultId, StreamEffect};
use squall_engine::sim::StreamFaults;
use squall_workloads::Decide;

use crate::network::peers::SEGMENT_BYTES;
use crate::running::program_run::now_ms;
use crate::running::progress::lock;
use crate::running::resets::{CLIENTS, party};

/// A fast link passes its bytes in this many batches per second. Each batch costs the receiver a wakeup.
const BATCHES_PER_SECOND: u64 = 100;

/// The sender and the receiver of a stream.
type Link = (Endpoint, Endpoint);

/// The faults on the streams of a run.
#[derive(Debug, Default)]
pub(crate) struct ShapedLinks {
    faults: StreamFaults,
    /// The key of the plan's decisions. It is not known during a shared boot.
    key: u64,
    /// The faults that have cut or delayed data since the last call to `take_effects`.
    effects: Vec<FaultId>,
}

impl ShapedLinks {
    pub(crate) fn add(&mut self, fault: FaultId, (from, to): Link, effect: StreamEffect, decide: Decide) {
        self.faults.add(fault, (party(from), party(to)), effect);
        self.key = decide.key;
    }

    pub(crate) fn lift(&mut self, fault: FaultId) {
        self.faults.lift(fault);
    }

    pub(crate) fn take_effects(&mut self) -> Vec<FaultId> {
        std::mem::take(&mut self.effects)
    }
}

/// The limit on the rate of one direction of a connection.
#[derive(Debug, Default)]
struct Throttle {
    /// The number of bytes that the link is carrying, and the time at which it has finished, in microseconds.
    batch: Option<(usize, u64)>,
}

impl Throttle {
    /// Returns how many of the waiting bytes may pass now, and begins to carry the next ones.
    fn admit(&mut self, waiting: usize, link: Link, links: &mut ShapedLinks, now_ms: u64) -> usize {
        let Some((bytes_per_second, fault)) = links.faults.bandwidth(link) else {
            self.batch = None;
            return waiting;
        };
        let now_us = now_ms * 1_000;
        let (carried, done_us) = self.batch.unwrap_or((0, now_us));
        if done_us > now_us {
            return 0;
        }
        let batch_bytes = usize::try_from(bytes_per_second / BATCHES_PER_SECOND).expect("a bounded rate");
        let next = waiting.saturating_sub(carried).min(batch_bytes.max(SEGMENT_BYTES));
        // The next batch gets the rest of this millisecond, but not the time for which the node was paused.
        let start_us = done_us.max(now_us.saturating_sub(999));
        let time_us = (next as u64 * 1_000_000).div_ceil(bytes_per_second);
        self.batch = (next > 0).then_some((next, start_us + time_us));
        links.effects.extend(self.batch.map(|_| fault));
        carried.min(waiting)
    }

    fn due_ms(&self) -> Option<u64> {
        self.batch.map(|(_, done_us)| done_us.div_ceil(1_000))
    }
}

/// The data of one connection that the faults hold back.
#[derive(Debug)]
pub(crate) struct Shaper {
    links: Arc<Mutex<ShapedLinks>>,
    /// The link on which the connection's program receives.
    incoming: Link,
    /// The bytes that have arrived, and that the program does not get yet.
    held: VecDeque<u8>,
    /// The length and the due time of each piece at the end of `held`, in milliseconds.
    pieces: VecDeque<(usize, u64)>,
    arriving: Throttle,
    leaving: Throttle,
}

impl Shaper {
    pub(crate) fn new(links: &Arc<Mutex<ShapedLinks>>, incoming: Link) -> Self {
        let (held, pieces, arriving, leaving) = Default::default();
        Self { links: Arc::clone(links), incoming, held, pieces, arriving, leaving }
    }

    /// Takes a message for the program. Returns false if no fault affects it, so that it is delivered as usual.
    pub(crate) fn hold(&mut self, bytes: &[u8]) -> bool {
        let (now_ms, mut links) = (now_ms(), lock(&self.links));
        let first_ms = self.pieces.back().map_or(now_ms, |(_, due_ms)| now_ms.max(*due_ms));
        let sliced = links.faults.slice(&Decide::new(links.key), self.incoming, bytes, first_ms - now_ms);
        let is_slow = self.incoming.0 == CLIENTS && links.faults.bandwidth(self.incoming).is_some();
        if sliced.is_none() && !is_slow && self.held.is_empty() {
            return false;
        }
        links.effects.extend(sliced.as_ref().map(|(_, fault)| fault));
        let lengths = sliced.map_or_else(|| vec![bytes.len()], |(lengths, _)| lengths);
        self.pieces.extend(lengths.into_iter().zip(first_ms..));
        self.held.extend(bytes);
        true
    }

    /// Removes and returns the bytes that the program gets now.
    pub(crate) fn release(&mut self) -> Vec<u8> {
        let now_ms = now_ms();
        while self.pieces.pop_front_if(|(_, due_ms)| *due_ms <= now_ms).is_some() {}
        let mut count = self.held.len() - self.pieces.iter().map(|(length, _)| length).sum::<usize>();
        if self.incoming.0 == CLIENTS {
            count = self.arriving.admit(count, self.incoming, &mut lock(&self.links), now_ms);
        }
        self.held.drain(..count).collect()
    }

    /// Returns all bytes that are held.
    pub(crate) fn into_held(self) -> Vec<u8> {
        self.held.into()
    }

    pub(crate) fn held_bytes(&self) -> usize {
        self.held.len()
    }

    /// Returns how many bytes may leave the program now, or `None` if no fault limits them or none is waiting.
    pub(crate) fn may_leave(&mut self, waiting: impl FnOnce() -> usize) -> Option<usize> {
        let (outgoing, mut links) = ((self.incoming.1, self.incoming.0), lock(&self.links));
        if outgoing.0 == CLIENTS || links.faults.bandwidth(outgoing).is_none() {
            self.leaving = Throttle::default();
            return None;
        }
        let waiting = waiting();
        let count = self.leaving.admit(waiting, outgoing, &mut links, now_ms());
        // A read for one more byte also finds the end of the stream, which nothing else would announce.
        (waiting > 0).then_some(count + usize::from(count == waiting))
    }

    /// Returns true if bytes of the program wait for a slow link.
    pub(crate) fn is_sending(&self) -> bool {
        self.leaving.batch.is_some()
    }

    /// Returns the time of the simulation at which more bytes pass, in milliseconds.
    pub(crate) fn due_ms(&self) -> Option<u64> {
        let piece_ms = self.pieces.front().map(|(_, due_ms)| *due_ms);
        [piece_ms, self.arriving.due_ms(), self.leaving.due_ms()].into_iter().flatten().min()
    }
}
