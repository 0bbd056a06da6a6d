//! The clock of one simulated node: an offset and a rate relative to simulated time.
//!
//! A node sees only its own clock, and a fast clock fires timers early. A user's nodes have synchronized clocks until a
//! fault skews them, while the built-in cluster's clocks always differ. Accumulated drift remains when a fault ends, so
//! a clock jumps only under a jump fault. If drift faults overlap, only the latest applies, so that small drifts cannot
//! add up to exceed the lease bound.

use std::time::Duration;

use squall_model::node::{Micros, NodeId};
use squall_workloads::Decide;

use crate::nemesis::{ClockChangeSpec, FaultId};

const MILLION: i128 = 1_000_000;

/// The approximate clock value at the start of a run. It is large so that a clock can jump backwards.
pub const CLOCK_START: Duration = Duration::from_secs(1_000_000);
const EPOCH_US: i128 = CLOCK_START.as_micros().cast_signed();

/// The maximum difference between the clocks of two servers at the start, in microseconds (exclusive).
const START_US_MAX: u64 = 10_000_000;

/// The clock of one node: converts simulated time to the time that the node sees.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clock {
    /// The clock's initial value, relative to [`EPOCH_US`].
    start_us: i128,
    /// The skews from active faults, in start order.
    errors: Vec<(FaultId, ClockChangeSpec)>,
    /// The drift accumulated up to the last rate change.
    drift_us: i128,
    rate_changed_at: Micros,
}

impl Clock {
    /// Creates the clock of a server, with a start time that is random but the same in every run of a plan.
    pub(crate) fn new(id: NodeId, decide: &Decide) -> Self {
        Self::with_start(Micros(decide.at("clock", &[u64::from(id.0)]).below(START_US_MAX)))
    }

    fn with_start(start: Micros) -> Self {
        Self { start_us: i128::from(start.0), ..Self::default() }
    }

    /// Returns the node's own time at simulated time `now`.
    pub(crate) fn node_time(&self, now: Micros) -> Micros {
        let jumps = i128::from(self.jumps_us());
        let own = EPOCH_US + self.start_us + i128::from(now.0) + self.drift_at(now) + jumps;
        Micros(u64::try_from(own.max(0)).expect("simulated time fits 64 bits"))
    }

    /// Returns the sum of all active clock jumps, in microseconds.
    pub(crate) fn jumps_us(&self) -> i64 {
        let jump = |(_, change): &(FaultId, ClockChangeSpec)| match change {
            ClockChangeSpec::Offset { by_ms } => by_ms * 1_000,
            ClockChangeSpec::Drift { .. } => 0,
        };
        self.errors.iter().map(jump).sum()
    }

    /// Returns the time that has passed on the node's clock since the start of the run, without jumps.
    pub(crate) fn elapsed(&self, now: Micros) -> Micros {
        let elapsed = i128::from(now.0) + self.drift_at(now);
        Micros(u64::try_from(elapsed.max(0)).expect("simulated time fits 64 bits"))
    }

    /// Returns the clock's offset from the true time, in microseconds.
    pub(crate) fn error_us(&self, now: Micros) -> i64 {
        Self::error_of(self.node_time(now), now)
    }

    /// Returns the offset of `node_time` from the true time, in microseconds.
    pub(crate) fn error_of(node_time: Micros, now: Micros) -> i64 {
        let error = i128::from(node_time.0) - EPOCH_US - i128::from(now.0);
        i64::try_from(error).expect("errors of clocks are small")
    }

    /// Applies a fault's skew from `now` on, replacing any earlier skew from the same fault.
    pub(crate) fn change(&mut self, fault: FaultId, now: Micros, change: ClockChangeSpec) {
        self.lift(fault, now);
        self.errors.push((fault, change));
    }

    /// Ends the effect of a fault on the clock from `now` on.
    pub(crate) fn lift(&mut self, fault: FaultId, now: Micros) {
        self.drift_us = self.drift_at(now);
        self.rate_changed_at = now;
        self.errors.retain(|(by, _)| *by != fault);
    }

    /// Returns the id of the oldest fault that still skews the clock.
    pub(crate) fn fault(&self) -> Option<FaultId> {
        self.errors.first().map(|(fault, _)| *fault)
    }

    /// Converts a duration measured on the node's clock to simulated time.
    pub(crate) fn simulated_span(&self, own: Micros) -> Micros {
        // A clock never runs slower than a tenth of the true speed.
        let rate = (MILLION + self.drift_ppm()).max(MILLION / 10);
        Micros(u64::try_from(i128::from(own.0) * MILLION / rate).expect("spans fit 64 bits"))
    }

    /// Returns the current drift rate, which the most recent drift fault determines.
    fn drift_ppm(&self) -> i128 {
        let drift = |(_, change): &(FaultId, ClockChangeSpec)| match change {
            ClockChangeSpec::Offset { .. } => None,
            ClockChangeSpec::Drift { ppm } => Some(i128::from(*ppm)),
        };
        self.errors.iter().rev().find_map(drift).unwrap_or(0)
    }

    fn drift_at(&self, now: Micros) -> i128 {
        assert!(now >= self.rate_changed_at, "simulated time never goes backwards");
        self.drift_us + i128::from(now.0 - self.rate_changed_at.0) * self.drift_ppm() / MILLION
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_clock_shows_a_later_time_and_fires_timers_early() {
        let mut clock = Clock::with_start(Micros(7));
        let start = clock.node_time(Micros(0));
        clock.change(1, Micros(1_000), ClockChangeSpec::Drift { ppm: 100_000 });
        assert_eq!(clock.node_time(Micros(11_000)).0 - start.0, 1_000 + 11_000);
        assert_eq!(clock.simulated_span(Micros(11_000)), Micros(10_000));
    }

    /// Otherwise ending a small drift would cause a large jump.
    #[test]
    fn the_error_of_a_wrong_rate_remains_when_the_fault_ends() {
        let mut clock = Clock::default();
        let start = clock.node_time(Micros(0));
        clock.change(1, Micros(0), ClockChangeSpec::Drift { ppm: -100_000 });
        clock.lift(1, Micros(10_000));
        assert_eq!(clock.node_time(Micros(12_000)).0 - start.0, 9_000 + 2_000);
        assert_eq!(clock.simulated_span(Micros(7)), Micros(7));
    }

    #[test]
    fn the_errors_of_two_rates_do_not_add_up() {
        let mut clock = Clock::default();
        clock.change(1, Micros(0), ClockChangeSpec::Drift { ppm: 50_000 });
        clock.change(2, Micros(0), ClockChangeSpec::Drift { ppm: 50_000 });
        assert_eq!(clock.simulated_span(Micros(105)), Micros(100));
    }

    #[test]
    fn a_jump_changes_the_time_and_not_the_rate() {
        let mut clock = Clock::default();
        let before = clock.node_time(Micros(5));
        clock.change(1, Micros(5), ClockChangeSpec::Offset { by_ms: -3 });
        assert_eq!(before.0 - clock.node_time(Micros(5)).0, 3_000);
        assert_eq!(clock.simulated_span(Micros(7)), Micros(7));
        clock.lift(1, Micros(5));
        assert_eq!(clock.node_time(Micros(5)), before);
    }
}
