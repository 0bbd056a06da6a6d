//! Tracks how a service exits on its own, to distinguish a stable service from a crash loop and from a finished job.
//! All times are simulated, and count from the start of the run.

use std::time::Duration;

/// How long a program must stay up to count as started when there is no other readiness signal.
pub(crate) const SETTLING: Duration = Duration::from_secs(5);
/// How long a service must stay up to count as stable. Many programs give up on a dependency after 30 s.
pub(crate) const STABLE_MIN: Duration = Duration::from_secs(35);
/// The upper limit of that time for a service that has failed after a longer uptime.
const STABLE_MAX: Duration = Duration::from_mins(5);
/// A service that exits with code 0 after a similar uptime, this many times in a row, counts as finished despite `restart`.
const SHORT_RUNS_MIN: u32 = 3;
/// The number of consecutive early failures that make a crash loop.
const LOOP_FAILURES_MIN: u32 = 5;
/// The number of failed starts that are retried without backoff.
const QUICK_RESTARTS: u32 = 3;

/// The exits of one service.
#[derive(Debug, Default)]
pub(crate) struct Exits {
    /// The time of the latest start.
    started: Duration,
    /// The uptime before the latest failure.
    failed_after: Duration,
    /// The number of consecutive failures that came before the service was stable.
    early_failures: u32,
    /// The number of consecutive exits with code 0 after a similar uptime, and the latest such uptime.
    short_runs: u32,
    succeeded_after: Duration,
    /// The time of the first such exit, or of the exit after which the service was not restarted.
    finished: Duration,
    /// True if the program completed successfully and will not restart.
    pub(crate) has_ended: bool,
}

impl Exits {
    pub(crate) fn note_start(&mut self, now: Duration) {
        self.started = now;
    }

    /// Records an exit with code 0 after which the service does not restart.
    pub(crate) fn note_end(&mut self, now: Duration) {
        (self.has_ended, self.finished) = (true, now);
    }

    /// Records an exit after which the service restarts.
    pub(crate) fn note_restart(&mut self, has_succeeded: bool, now: Duration) {
        let uptime = now.saturating_sub(self.started);
        let is_short = has_succeeded && uptime < STABLE_MAX;
        self.short_runs = match is_short {
            true if uptime < self.next_success_within() => self.short_runs + 1,
            true => 1,
            false => 0,
        };
        self.succeeded_after = if is_short { uptime } else { Duration::ZERO };
        if self.short_runs == 1 {
            self.finished = now;
        }
        self.early_failures = if !has_succeeded && uptime < STABLE_MIN { self.early_failures + 1 } else { 0 };
        if !has_succeeded {
            self.failed_after = uptime;
        }
    }

    /// Requires new evidence of a loop, because a worker under load may exit after each batch of jobs.
    pub(crate) fn note_end_of_load(&mut self) {
        self.short_runs = self.short_runs.min(1);
    }

    /// Returns the uptime within which a service that is in a loop exits with code 0 again.
    fn next_success_within(&self) -> Duration {
        self.succeeded_after + SETTLING
    }

    /// Returns true if the service has exited with code 0, and it is too early to say whether that repeats.
    pub(crate) fn may_be_looping(&self, now: Duration) -> bool {
        (1..SHORT_RUNS_MIN).contains(&self.short_runs) && self.is_success_due(now)
    }

    fn is_success_due(&self, now: Duration) -> bool {
        now < self.started + self.next_success_within() + SETTLING
    }

    /// Returns true if the service settled before its latest exit with code 0.
    pub(crate) fn is_periodic(&self) -> bool {
        self.succeeded_after >= SETTLING
    }

    /// Returns the factor for the restart delay of a service that has never been ready: 1, 1, 1, 2, 4 and so on.
    pub(crate) fn backoff(&self) -> u32 {
        2_u32.saturating_pow(self.early_failures.saturating_sub(QUICK_RESTARTS))
    }

    /// Returns true if the service has failed after each of its recent starts, and has not outlasted its last failure.
    pub(crate) fn is_in_crash_loop(&self, now: Duration) -> bool {
        self.early_failures >= LOOP_FAILURES_MIN && now < self.started + self.failed_after + SETTLING
    }

    /// Returns the uptime after which the service counts as stable. It must outlast its latest failure.
    pub(crate) fn stable_after(&self) -> Duration {
        (self.failed_after + SETTLING).clamp(STABLE_MIN, STABLE_MAX)
    }

    /// Returns when the service finished, if it has ended or exits with code 0 after each start.
    pub(crate) fn finished_at(&self, now: Duration) -> Option<Duration> {
        let is_looping = self.short_runs >= SHORT_RUNS_MIN && self.is_success_due(now);
        (self.has_ended || is_looping).then_some(self.finished)
    }
}
