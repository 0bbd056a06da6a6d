//! When TCP retransmits and when it gives up, with the defaults of Linux's `ip-sysctl` documentation.

/// The longest interval between retransmissions, `TCP_RTO_MAX`.
const INTERVAL_MS_MAX: u64 = 120_000;

/// An exponential backoff. Times are in milliseconds since the first transmission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    first_ms: u64,
    /// The number of retransmissions after which the interval does not double.
    linear_timeouts: u32,
    /// The time at which the connection fails with `ETIMEDOUT`, unless it has a `TCP_USER_TIMEOUT`.
    pub timeout_ms: u64,
}

impl Backoff {
    /// A SYN, with `tcp_syn_retries = 6` and `tcp_syn_linear_timeouts = 4`, as since Linux 6.5.
    pub const CONNECTING: Self = Self { first_ms: 1_000, linear_timeouts: 4, timeout_ms: 131_000 };
    /// The answer to a SYN.
    pub(super) const ACCEPTING: Self = Self { first_ms: 1_000, linear_timeouts: 0, timeout_ms: 127_000 };
    /// An established connection on a fast network, with `tcp_retries2 = 15`.
    pub const ESTABLISHED: Self = Self { first_ms: 200, linear_timeouts: 0, timeout_ms: 924_600 };
    /// A connection that its process has closed, with the 8 retries that `tcp_orphan_retries = 0` selects.
    pub const ORPHANED: Self = Self { timeout_ms: 102_200, ..Self::ESTABLISHED };

    /// Returns the time of the first retransmission after `elapsed_ms`.
    pub fn next_ms(self, elapsed_ms: u64) -> u64 {
        let (mut at_ms, mut interval_ms, mut count) = (0, self.first_ms, 0);
        while at_ms <= elapsed_ms {
            (at_ms, count) = (at_ms + interval_ms, count + 1);
            if count > self.linear_timeouts {
                interval_ms = INTERVAL_MS_MAX.min(2 * interval_ms);
            }
        }
        at_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timeouts_follow_the_documented_numbers_of_retries() {
        let handshakes = [(Backoff::CONNECTING, 4 + 6), (Backoff::ACCEPTING, 6)];
        for (backoff, retries) in [handshakes, [(Backoff::ESTABLISHED, 15), (Backoff::ORPHANED, 8)]].concat()
        {
            assert_eq!((0..=retries).fold(0, |at_ms, _| backoff.next_ms(at_ms)), backoff.timeout_ms);
        }
    }
}
