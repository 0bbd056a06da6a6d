//! TCP keepalive in simulated time.
//!
//! No probes are sent, because nodes already report their open connections to each other at least once a second. A
//! connection times out if nothing has arrived for as long as its socket's options allow. A paused node sends no reports,
//! but its kernel would answer probes, so its silence does not count.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

/// The shortest timeout that a socket can have: one second of idle time and one probe.
const TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// Counts how often each node has run. A counter lasts until its node crashes, and stands still while it is paused.
#[derive(Debug, Default)]
pub(crate) struct TickCounts(Mutex<BTreeMap<u64, Weak<AtomicU64>>>);

impl TickCounts {
    /// Creates the counter of a node that has just booted.
    pub(crate) fn register(&self, node: u64) -> Arc<AtomicU64> {
        let counter = Arc::default();
        self.0.lock().expect("the lock is not poisoned").insert(node, Arc::downgrade(&counter));
        counter
    }

    /// Returns a node's count, or `None` if the node is down.
    pub(crate) fn of(&self, node: u64) -> Option<u64> {
        let counter = self.0.lock().expect("the lock is not poisoned").get(&node)?.upgrade()?;
        Some(counter.load(Ordering::Relaxed))
    }
}

/// A period in which nothing has arrived on a connection.
#[derive(Debug)]
pub(crate) struct Silence {
    length: Duration,
    /// The length at which the socket's options are next read. Finding the socket is slow.
    next_check: Duration,
    /// The number of bytes that were sent early enough to count as acknowledged.
    acknowledged: u64,
    peer_ticks: Option<u64>,
}

impl Silence {
    pub(crate) fn begin(peer_ticks: Option<u64>) -> Self {
        Self { length: Duration::ZERO, next_check: TIMEOUT_MIN, acknowledged: 0, peer_ticks }
    }

    /// Extends the silence by `passed`, and returns true if the connection has timed out. `sent` is the number of bytes
    /// that it has sent in total. `apply` receives the length of the silence and returns the socket's timeout.
    pub(crate) fn extend(
        &mut self,
        passed: Duration,
        sent: u64,
        peer_ticks: Option<u64>,
        apply: impl FnOnce(Duration) -> Option<Duration>,
    ) -> bool {
        // The peer may have been reachable until its next report was due.
        if self.length.is_zero() {
            self.acknowledged = sent;
        }
        let is_paused =
            std::mem::replace(&mut self.peer_ticks, peer_ticks) == peer_ticks && peer_ticks.is_some();
        if !is_paused {
            self.length += passed;
        }
        // Linux sends no probes while it retransmits data.
        if self.length < self.next_check || sent > self.acknowledged {
            return false;
        }
        let timeout = apply(self.length).unwrap_or(Duration::MAX);
        self.next_check = timeout.min(2 * self.length);
        self.length >= timeout
    }
}
