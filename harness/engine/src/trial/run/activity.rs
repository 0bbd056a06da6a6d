//! Decides how much a run must do for a meaningful verdict, and whether its clients deserve time without faults.
//!
//! A correct system should not fail its test because Squall chose harsh faults, or because TCP's timers outlast a short
//! run. A written plan that keeps the system down for most of the run stays vacuous, which its author should know.

use std::ops::Range;

use squall_model::node::Micros;
use squall_workloads::workload::RunRules;

use super::clients::RunClients;
use super::faults::RunFaults;
use super::storm::Storms;
use crate::trial::plan::Minima;
use crate::trial::settings::RunSettings;
use crate::trial::spec::RunSpec;

/// The activity that a run needs, and the operations that count towards it.
pub(super) struct ActivityCounts {
    /// The activity without which the run is vacuous.
    required: Option<Minima>,
    /// The number of operations that had been issued when the warm-up ended.
    warm_up: usize,
    /// The number of operations that had been issued when the chaos phase ended.
    chaos: Option<usize>,
}

impl ActivityCounts {
    pub(super) fn new(plan: &RunSpec<()>, rules: RunRules) -> Self {
        let required = plan.minima.map(|minima| {
            if rules.has_no_clients {
                Minima { ok: 0, ..minima }
            } else if rules.is_one_operation_enough {
                Minima { ok: 1, ok_percent: 0, concurrent_percent: 0, ..minima }
            } else {
                minima
            }
        });
        Self { required, warm_up: 0, chaos: None }
    }

    pub(super) fn end_warm_up(&mut self, issued: usize) {
        assert!(self.chaos.is_none(), "the warm-up is part of the chaos phase");
        self.warm_up = issued;
    }

    pub(super) fn end_chaos(&mut self, issued: usize) {
        assert!(self.chaos.is_none(), "the chaos phase ends once");
        assert!(issued >= self.warm_up, "a history only grows");
        self.chaos = Some(issued);
    }

    pub(super) fn required(&self) -> Option<Minima> {
        self.required
    }

    /// Returns the operations that were issued under faults, by their position among all invocations. A run that
    /// stopped during its chaos phase has none.
    pub(super) fn under_faults(&self) -> Range<usize> {
        self.chaos.map_or(0..0, |chaos| self.warm_up..chaos)
    }

    /// Returns true if too few operations have succeeded so far.
    pub(super) fn is_starved(&self, clients: &RunClients) -> bool {
        let operations = clients.operations();
        self.required.is_some_and(|minima| !operations.has_enough_successes(minima, self.warm_up))
    }

    /// Returns true if the clients are starved, and the faults may be the reason.
    pub(super) fn deserves_more_time(
        &self,
        config: &RunSettings,
        clients: &RunClients,
        faults: &RunFaults,
        now: Micros,
    ) -> bool {
        let has_scripts = !(clients.rules.has_no_clients || clients.rules.is_one_operation_enough);
        let is_mostly_down = 2 * faults.total_duration(now).0 > Micros::from_millis(config.duration_ms).0;
        config.system().has_thorough_ending
            && has_scripts
            && faults.has_injected_any()
            && (config.has_generated_faults() || !is_mostly_down)
            && self.is_starved(clients)
    }

    /// Lowers the requirement after the chaos phase by what is not the system's or the user's doing: operations that
    /// the clients had no time for, and generated faults that missed.
    pub(super) fn lower_requirement(
        &mut self,
        plan: &RunSpec<()>,
        clients: &RunClients,
        faults: &RunFaults,
        storms: &Storms,
    ) {
        let Some(minima) = self.required else { return };
        let operations = clients.operations();
        let is_generated = plan.config.has_generated_faults();
        let effective_faults = if is_generated { 0 } else { minima.effective_faults };
        let one_success =
            Minima { ok: minima.ok.min(1), ok_percent: 0, concurrent_percent: 0, effective_faults };
        let has_success_after_fault = faults.operations_before_first().is_some_and(|before| {
            before < operations.issued()
                && operations.has_enough_successes(Minima { ok_percent: 1, ..one_success }, before)
        });
        let lowered = if storms.has_begun() || !is_generated && has_success_after_fault {
            one_success
        } else {
            let planned = operations.planned().max(1) as u64;
            let in_proportion = (minima.ok * planned.min(operations.issued() as u64)).div_ceil(planned);
            Minima { ok: in_proportion.max(one_success.ok), effective_faults, ..minima }
        };
        assert!(lowered.ok <= minima.ok, "a run never needs more successes than its plan says");
        self.required = Some(lowered);
    }
}
