//! TCP's retransmission timer in simulated time.
//!
//! Acknowledgements are not messages, which would double the cost of a run. The two ends of a connection share counters
//! instead, so data counts as acknowledged when it arrives. They also share the [`Orphan`] that a killed process leaves.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, Weak};
use std::time::Duration;

use squall_host::kernel::Backoff;

/// The position up to which each direction of a connection has arrived. The end of a stream counts as one byte.
#[derive(Debug, Default)]
pub(crate) struct Acknowledged([AtomicU64; 2], Mutex<Option<Orphan>>);

impl Acknowledged {
    pub(super) fn get(&self, is_from_opener: bool) -> u64 {
        self.0[usize::from(is_from_opener)].load(Ordering::Relaxed)
    }

    pub(super) fn set(&self, is_from_opener: bool, position: u64) {
        self.0[usize::from(is_from_opener)].store(position, Ordering::Relaxed);
    }

    pub(super) fn leave_orphan(&self, orphan: Orphan) {
        *self.1.lock().expect("the lock is not poisoned") = Some(orphan);
    }

    pub(super) fn take_orphan(&self) -> Option<Orphan> {
        self.1.lock().expect("the lock is not poisoned").take()
    }
}

/// The socket of a killed process, whose kernel keeps retransmitting. The simulator has dropped that node, so the
/// receiver runs the timer, and asks for the data each time that it fires. Times are those of the simulation.
#[derive(Debug)]
pub(super) struct Orphan {
    /// The last bytes of the stream, which ends at position `sent`.
    pub(super) bytes: Vec<u8>,
    pub(super) sent: u64,
    /// When the backoff began, and when the timer fires next.
    began: Duration,
    pub(super) due: Duration,
    /// Expires when the machine loses power.
    kernel: Weak<()>,
}

impl Orphan {
    /// Creates an orphan whose oldest unacknowledged data was sent `waited` before `now`.
    pub(super) fn new(bytes: Vec<u8>, sent: u64, kernel: Weak<()>, waited: Duration, now: Duration) -> Self {
        let mut orphan = Self { bytes, sent, began: now.saturating_sub(waited), due: now, kernel };
        orphan.fire(now);
        orphan
    }

    /// Schedules the retransmission after the one at `now`.
    pub(super) fn fire(&mut self, now: Duration) {
        let waited_ms = u64::try_from((now - self.began).as_millis()).expect("a time of a run");
        self.due = self.began + Duration::from_millis(Backoff::ORPHANED.next_ms(waited_ms));
    }

    /// Returns false if the kernel has given up, or has lost the socket in a power loss.
    pub(super) fn exists(&self) -> bool {
        let timeout = Duration::from_millis(Backoff::ORPHANED.timeout_ms);
        self.kernel.strong_count() > 0 && self.due < self.began + timeout
    }
}

/// The timer of one end of a connection.
#[derive(Debug)]
pub(super) struct RetransmissionTimer {
    backoff: Backoff,
    /// The end position and the time of each unacknowledged write.
    writes: VecDeque<(u64, Duration)>,
    /// The start of the current backoff, if that is later than the oldest write.
    restarted: Duration,
    /// When the timer last fired for the oldest write, in milliseconds since the start of the backoff.
    fired_ms: u64,
    timeout_ms: u64,
}

impl RetransmissionTimer {
    pub(super) fn established() -> Self {
        let backoff = Backoff::ESTABLISHED;
        Self {
            backoff,
            writes: VecDeque::new(),
            restarted: Duration::ZERO,
            fired_ms: 0,
            timeout_ms: backoff.timeout_ms,
        }
    }

    /// Returns a timer that runs until it is replaced.
    pub(super) fn connecting(now: Duration) -> Self {
        Self { backoff: Backoff::CONNECTING, writes: [(u64::MAX, now)].into(), ..Self::established() }
    }

    pub(super) fn note_write(&mut self, end: u64, now: Duration) {
        self.writes.push_back((end, now));
    }

    pub(super) fn acknowledge(&mut self, position: u64, now: Duration) {
        let count = self.writes.partition_point(|(end, _)| *end <= position);
        self.writes.drain(..count);
        if count > 0 && self.fired_ms > 0 {
            self.restart(now);
        }
    }

    pub(super) fn restart(&mut self, now: Duration) {
        (self.restarted, self.fired_ms) = (now, 0);
    }

    /// Returns when the current backoff began, or `None` if everything is acknowledged.
    pub(super) fn start(&self) -> Option<Duration> {
        self.writes.front().map(|(_, written)| self.restarted.max(*written))
    }

    fn next_ms(&self) -> u64 {
        self.backoff.next_ms(self.fired_ms).min(self.timeout_ms)
    }

    /// Returns when the timer fires next, or `None` if everything is acknowledged.
    pub(super) fn due(&self) -> Option<Duration> {
        Some(self.start()? + Duration::from_millis(self.next_ms()))
    }

    /// Fires the timer, and returns true if the connection times out. `user_timeout_ms` is 0 if the socket has none.
    pub(super) fn fire(&mut self, user_timeout_ms: u64) -> bool {
        self.fired_ms = self.next_ms();
        self.timeout_ms = if user_timeout_ms == 0 { self.backoff.timeout_ms } else { user_timeout_ms };
        self.fired_ms >= self.timeout_ms
    }
}
