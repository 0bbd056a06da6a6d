//! The durations and time limits of a trial. Simulated times are rounded up to whole milliseconds.

use std::time::Duration;

use squall_engine::trial::{SystemUnderTest, limits, whole_millis};
use squall_workloads::Workload;

use super::Trial;

impl<S: SystemUnderTest<W>, W: Workload + Clone + Send> Trial<S, W> {
    /// Sets how long clients issue operations and faults are injected, or the time limit of a
    /// [scenario](Self::scenario), in simulated time; 10 s by default.
    #[must_use]
    pub fn duration(mut self, time: Duration) -> Self {
        assert!(!time.is_zero(), "duration must be greater than 0");
        self.settings.config.duration_ms = whole_millis(time);
        self
    }

    /// Sets the simulated time after which a client gives up on an operation; 1 s by default.
    #[must_use]
    pub fn timeout(mut self, time: Duration) -> Self {
        assert!(!time.is_zero(), "timeout must be greater than 0");
        self.settings.config.timeout_ms = whole_millis(time);
        self
    }

    /// Sets how soon operations must succeed again after the faults end, in simulated time; 2 s by default. Allow for
    /// several elections: the final fault under `all` makes the leader unavailable for about half of this time.
    #[must_use]
    pub fn recovery_timeout(mut self, time: Duration) -> Self {
        self.settings.config.recovery_ms = whole_millis(time);
        self
    }

    /// Sets the limit for the system's setup and for its first response, in simulated time; 10 s by default.
    #[must_use]
    pub fn start_timeout(mut self, time: Duration) -> Self {
        self.settings.config.rules.checks.start_ms = Some(whole_millis(time).min(limits::DURATION_MS_MAX));
        self
    }

    /// Sets the limit for a run's final reads, in simulated time; 20 s by default.
    #[must_use]
    pub fn final_reads_timeout(mut self, time: Duration) -> Self {
        self.settings.config.rules.checks.final_reads_ms =
            Some(whole_millis(time).min(limits::DURATION_MS_MAX));
        self
    }

    /// Sets the checker's CPU time limit per run; 20 s by default. If it is exceeded, the verdict is unknown.
    #[must_use]
    pub fn check_limit(mut self, time: Duration) -> Self {
        self.rules.check_max = Some(time);
        self
    }

    /// Sets how long your code may run without letting simulated time advance, in wall-clock time; 20 s by default. If
    /// the limit is exceeded, the verdict is unknown and the node and code location are reported. Linux only.
    #[must_use]
    pub fn stall_limit(mut self, time: Duration) -> Self {
        assert!(!time.is_zero(), "stall_limit must be greater than 0");
        self.rules.stall_max = time;
        self
    }

    /// Sets the CPU time budget for shrinking a failure; 20 s by default. Zero disables shrinking.
    #[must_use]
    pub fn shrink_limit(mut self, time: Duration) -> Self {
        self.shrink_limit = time;
        self
    }
}
