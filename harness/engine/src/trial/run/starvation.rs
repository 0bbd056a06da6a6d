//! Gives the clients of a run time without faults, if the faults have left them too little for a meaningful verdict.
//!
//! A correct system should not fail its test because Squall chose harsh faults, or because TCP's timers outlast a short
//! run. A written plan that keeps the system down for most of the run stays vacuous, which its author should know.

use squall_model::node::Micros;

use super::{Run, Stop};
use crate::nemesis::FaultSelection;
use crate::trial::plan::Minima;

/// The number of milliseconds between two counts of the successful operations.
const COUNT_INTERVAL_MS: u64 = 50;

impl Run {
    /// Returns the activity that the run needs in order not to be vacuous.
    pub(super) fn minima(&self) -> Option<Minima> {
        self.plan.minima.map(|minima| match self.clients.rules.is_one_operation_enough {
            _ if self.clients.rules.has_no_clients => Minima { ok: 0, ..minima },
            true => Minima { ok: 1, ok_percent: 0, concurrent_percent: 0, ..minima },
            false => minima,
        })
    }

    /// Ends all faults, and extends the chaos phase until enough operations have succeeded, by at most the recovery timeout.
    pub(super) fn relieve_starved_clients(&mut self) -> Result<(), Stop> {
        let (config, rules) = (&self.plan.config, self.clients.rules);
        let is_eligible = config.ends_with_every_node()
            && self.faults.iter().any(|fault| fault.withheld.is_none())
            && !(rules.has_no_clients || rules.is_one_operation_enough);
        if !is_eligible || !self.is_starved() {
            return Ok(());
        }
        let is_generated = config.nemesis.parse::<FaultSelection>().is_ok();
        if !is_generated && 2 * self.time_under_faults().0 > Micros::from_millis(config.duration_ms).0 {
            return Ok(());
        }
        self.end_all_faults()?;
        self.clients.operations.borrow_mut().extend_scripts(is_generated);
        self.clients.shared.phase.begin_round();
        let end = self.now().max(self.backoff_until).0 + Micros::from_millis(self.plan.config.recovery_ms).0;
        while self.now().0 < end && self.is_starved() {
            for _ in 0..COUNT_INTERVAL_MS {
                self.step()?;
                self.check_recovery()?;
            }
        }
        Ok(())
    }

    fn is_starved(&self) -> bool {
        let operations = self.clients.operations.borrow();
        self.minima().is_some_and(|minima| !operations.has_enough_successes(minima, self.warm_up_operations))
    }

    /// Returns the sum of the faults' durations so far.
    fn time_under_faults(&self) -> Micros {
        Micros(self.faults.iter().map(|fault| fault.end_us.unwrap_or(self.now().0) - fault.start_us).sum())
    }
}
