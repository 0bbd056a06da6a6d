//! When TCP retransmits and when it gives up, with the defaults of Linux's `ip-sysctl` documentation.

/// The longest interval between retransmissions, `TCP_RTO_MAX`.
const INTERVAL_MS_MAX: u64 = 120_000;

/// An exponential backoff. Times are in milliseconds since the first transmission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    first_ms: u64,
    /// The time at which the connection fails with `ETIMEDOUT`, unless it has a `TCP_USER_TIMEOUT`.
    pub timeout_ms: u64,
}

impl Backoff {
    /// The handshake, with `tcp_syn_retries = 6`.
    pub const CONNECTING: Self = Self { first_ms: 1_000, timeout_ms: 127_000 };
    /// An established connection on a fast network, with `tcp_retries2 = 15`.
    pub const ESTABLISHED: Self = Self { first_ms: 200, timeout_ms: 924_600 };

    /// Returns the time of the first retransmission after `elapsed_ms`.
    pub fn next_ms(self, elapsed_ms: u64) -> u64 {
        let (mut at_ms, mut interval_ms) = (0, self.first_ms);
        while at_ms <= elapsed_ms {
            at_ms += interval_ms;
            interval_ms = INTERVAL_MS_MAX.min(2 * interval_ms);
        }
        at_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timeouts_follow_the_documented_numbers_of_retries() {
        for (backoff, retries) in [(Backoff::CONNECTING, 6), (Backoff::ESTABLISHED, 15)] {
            assert_eq!((0..=retries).fold(0, |at_ms, _| backoff.next_ms(at_ms)), backoff.timeout_ms);
        }
    }
}
