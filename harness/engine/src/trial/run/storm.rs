//! Decides what a message storm means. A storm could take hours to simulate, so its first sign ends the faults.
//!
//! A storm that then subsides stays a suspicion. One that goes on without any fault is a violation, unless the cluster has
//! such traffic anyway. The contents of its messages do not matter.

use squall_checker::{CheckKind, Violation};
use squall_model::node::Micros;

use super::faults::RunFaults;
use super::hosts::RunHosts;
use super::stop::Stop;
use crate::facts::{Finding, SuspicionKind, is_listed};
use crate::sim::StormSign;
use crate::trial::settings::RunSettings;

/// A storm has subsided if it shows no sign for this long. Calibration notices every storm with closer signs.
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
    /// The first of the signs that have followed each other closely without a fault, and their number.
    streak: (Micros, u32),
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
            next_check: 1,
            ..Self::default()
        }
    }

    /// Returns true if a fault has provoked a storm, so that the chaos phase must end.
    pub(super) fn has_begun(&self) -> bool {
        self.latest.is_some()
    }

    /// Counts a sign. Returns true if the storm has now gone on without a fault.
    fn add(&mut self, now: Micros, is_excused: bool) -> bool {
        let follows = self.latest.replace(now).is_some_and(|latest| now.0 <= latest.0 + SUBSIDED.0);
        if is_excused || !follows {
            self.streak = (now, 0);
            return false;
        }
        self.streak.1 += 1;
        let (since, signs) = self.streak;
        signs >= SIGNS_MAX
            || self.overruns > OVERRUNS_MAX
            || signs >= SIGNS_MIN && now.0 >= since.0 + LASTING.0
    }

    /// Collects the signs of the last step. Returns an error if they end the run.
    pub(super) fn watch(&mut self, hosts: &RunHosts, faults: &RunFaults, is_aging: bool) -> Result<(), Stop> {
        let signs = hosts.world.borrow_mut().take_storm_signs();
        for StormSign { message, is_overrun } in signs {
            self.signs += 1;
            self.overruns += u32::from(is_overrun);
            self.is_ordinary |= is_aging || !faults.has_injected_any();
            let is_excused = faults.is_disturbing(hosts.now()) || self.is_known;
            if !self.is_ordinary && !self.is_tolerated && self.add(hosts.now(), is_excused) {
                let message = format!("{message}. It went on after all faults had ended");
                let kind = SuspicionKind::Storm.name();
                return Err(Finding::from(Violation::new(CheckKind::Suspicion.name(), kind, message)).into());
            }
            if self.overruns > OVERRUNS_MAX {
                let words = format!(
                    "{message}, and it did not subside. If this traffic is normal, pass --duration, which lifts the limit"
                );
                return Err(Stop::MessageLimit(words));
            }
        }
        Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many signs at this interval it takes, after one during a fault, until the storm has gone on.
    fn signs_needed(interval_ms: u64) -> Option<u64> {
        let mut storms = Storms::default();
        storms.add(Micros(0), true);
        (1..100).find(|nth| storms.add(Micros::from_millis(nth * interval_ms), false))
    }

    #[test]
    fn a_storm_goes_on_if_its_signs_are_close_and_outlast_an_election() {
        assert_eq!([10, 200, 1_500, 2_500].map(signs_needed), [Some(20), Some(5), Some(3), None]);
    }
}
