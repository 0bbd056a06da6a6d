//! Decides what a message storm means. A storm could take hours to simulate, so its first sign ends the faults.
//!
//! A storm that then subsides stays a suspicion. One that goes on without any fault is a violation, and so is one that goes
//! on during a tolerated outage while no write succeeds, unless the cluster has such traffic anyway.
//! The contents of its messages do not matter.

use squall_checker::{CheckKind, Violation};
use squall_model::node::Micros;

use super::Run;
use super::outages::Disturbance;
use super::stop::Stop;
use crate::facts::{Finding, SuspicionKind, is_listed};
use crate::sim::StormSign;
use crate::trial::settings::RunSettings;

/// A storm has subsided if it shows no sign for this long.
const SUBSIDED: Micros = Micros::from_millis(2_000);
/// A storm goes on if it shows this many signs without a fault, and for this long, which allows for an election.
const SIGNS_MIN: u32 = 3;
const LASTING: Micros = Micros::from_millis(1_000);
/// A storm with this many signs goes on in any case, because waiting would cost too much.
const SIGNS_MAX: u32 = 20;
/// How often a link may exceed its limit on all messages before the run is abandoned.
const OVERRUNS_MAX: u32 = 4;

/// The signs of storms in one run.
#[derive(Debug, Default)]
pub(super) struct Storms {
    /// True if the plan accepts storms, so that they do not even end the faults.
    is_tolerated: bool,
    /// True if the user has listed storms as known. They end the faults, but are no violation.
    is_known: bool,
    /// True if a storm began before the first fault, and so is the cluster's ordinary traffic.
    is_ordinary: bool,
    /// The time of the latest sign of a storm that a fault has provoked.
    latest: Option<Micros>,
    /// The first of the signs that have followed each other closely without an excuse, and their number.
    streak: (Micros, u32),
    /// What the faults excused at the latest sign.
    disturbance: Disturbance,
    /// The time that a failover may take, during which a storm has not gone on.
    patience: Micros,
    overruns: u32,
    /// The number of all signs, and the number at which the history is next checked.
    signs: u64,
    next_check: u64,
}

impl Storms {
    pub(super) fn new(config: &RunSettings) -> Self {
        Self {
            is_tolerated: config.rules.checks.tolerates_storms,
            is_known: is_listed(&config.known, SuspicionKind::Storm.name()),
            patience: Micros::from_millis(
                config.rules.checks.tolerated_outages.map_or(0, |all| all.patience_ms),
            ),
            next_check: 1,
            ..Self::default()
        }
    }

    /// Returns true if a fault has provoked a storm, so that the chaos phase must end.
    pub(super) fn has_begun(&self) -> bool {
        self.latest.is_some()
    }

    /// Counts a sign. Returns true if the storm has now gone on without an excuse. `written` is the time of the latest
    /// successful write.
    fn add(&mut self, now: Micros, disturbance: Disturbance, written: Micros) -> bool {
        let earlier = std::mem::replace(&mut self.disturbance, disturbance);
        let (is_excused, lasting) = match disturbance {
            // The server's return may end the storm, which takes as long as after any other fault.
            Disturbance::None => (earlier == Disturbance::ToleratedOutage, LASTING),
            Disturbance::ToleratedOutage => (written > self.streak.0, LASTING.max(self.patience)),
            Disturbance::Fault => (true, LASTING),
        };
        let follows = self.latest.replace(now).is_some_and(|latest| now.0 <= latest.0 + SUBSIDED.0);
        if is_excused || self.is_known || !follows {
            self.streak = (now, 0);
            return false;
        }
        self.streak.1 += 1;
        let (since, signs) = self.streak;
        signs >= SIGNS_MAX
            || self.overruns > OVERRUNS_MAX
            || signs >= SIGNS_MIN && now.0 >= since.0 + lasting.0
    }

    /// Returns true if the history should be checked now, because a violation in it would make the rest of the storm
    /// needless. Checks become rarer, so that they cost less than the storm.
    pub(super) fn take_due_check(&mut self) -> bool {
        let is_due = self.signs >= self.next_check;
        if is_due {
            self.next_check = 2 * self.signs;
        }
        is_due
    }

    /// Returns true if a storm has not subsided yet, and may still become a violation. The wait for that, which
    /// `began` after the faults, lasts as long as the slowest storm needs for its signs.
    pub(super) fn is_undecided(&self, began: Micros, now: Micros) -> bool {
        let end = began.0 + u64::from(SIGNS_MIN) * SUBSIDED.0;
        !self.is_known && self.latest.is_some_and(|latest| now.0 <= end.min(latest.0 + SUBSIDED.0))
    }
}

impl Run<'_> {
    /// Collects the signs of the last step. Returns an error if they end the run.
    pub(super) fn watch_storms(&mut self) -> Result<(), Stop> {
        let signs = self.hosts.world.borrow_mut().take_storm_signs();
        for StormSign { message, is_overrun } in signs {
            let (now, disturbance) = (self.now(), self.disturbance());
            let written = self.clients.progress().outcomes.of(None).write_ended;
            let storms = &mut self.storms;
            storms.signs += 1;
            storms.overruns += u32::from(is_overrun);
            storms.is_ordinary |= self.branches.is_aging() || !self.faults.has_injected_any();
            if !storms.is_ordinary && !storms.is_tolerated && storms.add(now, disturbance, written) {
                let message = match disturbance {
                    Disturbance::None => format!("{message}. It went on after all faults had ended"),
                    _ => format!("{message}. It went on, and {}", self.no_write_during_outage()),
                };
                let kind = SuspicionKind::Storm.name();
                return Err(Finding::from(Violation::new(CheckKind::Suspicion.name(), kind, message)).into());
            }
            if storms.overruns > OVERRUNS_MAX {
                let words = format!(
                    "{message}, and it did not subside. If this traffic is normal, pass --duration, which lifts the limit"
                );
                return Err(Stop::MessageLimit(words));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many signs at this interval it takes, after one during a fault, until the storm has gone on.
    fn signs_needed(interval_ms: u64) -> Option<u64> {
        let mut storms = Storms::default();
        storms.add(Micros(0), Disturbance::Fault, Micros(0));
        (1..100).find(|nth| storms.add(Micros::from_millis(nth * interval_ms), Disturbance::None, Micros(0)))
    }

    #[test]
    fn only_successful_writes_excuse_a_storm_during_a_tolerated_outage() {
        let goes_on = |disturbance, has_writes: bool| {
            let mut storms = Storms::default();
            let mut times = (1..100).map(|nth| Micros::from_millis(100 * nth));
            times.any(|now| storms.add(now, disturbance, if has_writes { now } else { Micros(0) }))
        };
        assert!(goes_on(Disturbance::ToleratedOutage, false) && goes_on(Disturbance::None, true));
        assert!(!goes_on(Disturbance::ToleratedOutage, true) && !goes_on(Disturbance::Fault, false));
    }

    #[test]
    fn a_storm_goes_on_if_its_signs_are_close_and_outlast_an_election() {
        assert_eq!([10, 200, 1_500, 2_500].map(signs_needed), [Some(20), Some(5), Some(3), None]);
    }
}
