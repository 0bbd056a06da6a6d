//! Decides how much a run must do for a meaningful verdict, and gives its clients time without faults if they lacked it.
//!
//! A correct system should not fail its test because Squall chose harsh faults, or because TCP's timers outlast a short
//! run. A written plan that keeps the system down for most of the run stays vacuous, which its author should know.

use squall_model::node::Micros;

use super::{Run, Stop};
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

    /// Returns the activity that the run needs, without what is not the system's or the user's doing: operations that
    /// the clients had no time for, and generated faults that missed.
    pub(super) fn activity_after_chaos(&self) -> Option<Minima> {
        let (minima, operations) = (self.minima()?, self.clients.operations.borrow());
        if !self.plan.config.rules.semantics.counts_issued_operations {
            return Some(minima);
        }
        let is_generated = self.plan.config.has_generated_faults();
        let effective_faults = if is_generated { 0 } else { minima.effective_faults };
        let one_success =
            Minima { ok: minima.ok.min(1), ok_percent: 0, concurrent_percent: 0, effective_faults };
        let has_success_after_fault = self.undisturbed_operations.is_some_and(|before| {
            before < operations.issued()
                && operations.has_enough_successes(Minima { ok_percent: 1, ..one_success }, before)
        });
        if self.storms.has_begun() || !is_generated && has_success_after_fault {
            return Some(one_success);
        }
        let planned = operations.planned().max(1) as u64;
        let ok = (minima.ok * planned.min(operations.issued() as u64)).div_ceil(planned).max(one_success.ok);
        Some(Minima { ok, effective_faults, ..minima })
    }

    /// Ends all faults, and extends the chaos phase until enough operations have succeeded, by at most the recovery timeout.
    pub(super) fn relieve_starved_clients(&mut self) -> Result<(), Stop> {
        let (config, rules) = (&self.plan.config, self.clients.rules);
        let is_eligible = config.ends_with_every_node()
            && self.faults.iter().any(|fault| fault.withheld.is_none())
            && !(rules.has_no_clients || rules.is_one_operation_enough);
        if !is_eligible || self.storms.has_begun() || !self.is_starved() {
            return Ok(());
        }
        let is_generated = config.has_generated_faults();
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
