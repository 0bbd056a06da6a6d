//! Counts a service's restarts as Docker does for `on-failure:N`.
//!
//! Docker's delay doubles with each restart, whereas Squall retries every second. A restart therefore counts only if Docker
//! would have made it by then, so that a service outlasts at least the outages that it outlasts in Docker.

use std::time::Duration;

use squall_cluster_file::role::RestartPolicy;

/// The bounds of Docker's delay, and the uptime after which the delay starts over. The count does not.
const DELAY_MIN: Duration = Duration::from_millis(100);
const DELAY_MAX: Duration = Duration::from_mins(1);
const UPTIME_MIN: Duration = Duration::from_secs(10);

/// The restarts since a service was last started from outside, which resets Docker's count too.
#[derive(Debug, Default)]
pub(super) struct RestartCount {
    count: u32,
    delay: Duration,
    /// The time at which Docker makes the latest restart.
    due: Duration,
}

impl RestartCount {
    /// Returns true if Docker would leave the service down after a failure at `now`.
    pub(super) fn is_exhausted(&self, policy: RestartPolicy, now: Duration) -> bool {
        matches!(policy, RestartPolicy::OnFailure(Some(max)) if self.count >= max.get()) && self.due <= now
    }

    /// Records an exit after which the service restarts.
    pub(super) fn add(&mut self, now: Duration) {
        let Some(uptime) = now.checked_sub(self.due) else { return };
        self.delay =
            if uptime < UPTIME_MIN { (2 * self.delay).clamp(DELAY_MIN, DELAY_MAX) } else { DELAY_MIN };
        (self.count, self.due) = (self.count + 1, now + self.delay);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_given_up_no_sooner_than_in_docker() {
        // Docker's first ten delays add up to 102.3 s.
        for (max, every_s, expected_s) in [(3, 1, 3), (3, 60, 180), (10, 1, 108)] {
            let (policy, mut restarts) =
                (RestartPolicy::OnFailure(max.try_into().ok()), RestartCount::default());
            let end = (0..1_000).map(|round| Duration::from_secs(round * every_s)).find(|now| {
                let is_exhausted = restarts.is_exhausted(policy, *now);
                restarts.add(*now);
                is_exhausted
            });
            assert_eq!(end, Some(Duration::from_secs(expected_s)), "{max} {every_s}");
        }
    }
}
