//! The points at which a run branches off from other runs: the end of a shared boot, and the start of a counterfactual
//! continuation.
//!
//! Up to such a point, the runs make the same random decisions, so one snapshot of their servers serves them all.

use super::faults::RunFaults;
use super::hosts::RunHosts;
use super::stop::Stop;
use super::time::SimulatedTime;
use crate::sim::{Pause, Timing};
use crate::trial::counterfactual::{Counterfactual, Retiming};
use crate::trial::phase::RunPhase;
use crate::trial::spec::RunSpec;

/// The number of final steps of the aging in which a snapshot may be taken. Every run repeats those after the snapshot.
const AGED_STEPS: u64 = 10;

/// The switches of a run's random decisions.
pub(super) struct Branches {
    /// The plan's own randomness key and latencies, which replace those of a shared boot.
    own_timing: Timing,
    /// While a shared boot continues in the chaos phase, the millisecond of that phase at which it ends.
    aging_until_ms: Option<u64>,
    /// A switch after which the faults go on as planned.
    retiming: Option<Retiming>,
    /// A switch after which no more faults begin.
    continuation: Option<Retiming>,
}

impl Branches {
    pub(super) fn new(plan: &RunSpec<()>) -> Self {
        let continuation = match plan.config.counterfactual {
            Some(Counterfactual::Future { from_ms, key }) => Some(Retiming { from_ms, key }),
            _ => None,
        };
        Self { own_timing: plan.timing(), aging_until_ms: None, retiming: plan.config.retiming, continuation }
    }

    /// Returns true while a shared boot continues in the chaos phase.
    pub(super) fn is_aging(&self) -> bool {
        self.aging_until_ms.is_some()
    }

    /// Lets the shared boot continue until `until_ms` into the chaos phase, if the plan ages its servers.
    pub(super) fn begin_aging(&mut self, until_ms: Option<u64>) {
        assert!(!self.is_aging(), "a run boots once");
        self.aging_until_ms = until_ms;
    }

    /// Lets the servers take a snapshot of the shared boot, or resume from one, unless that boot goes on.
    pub(super) fn offer_boot_snapshot(&self, hosts: &RunHosts) -> Result<(), Stop> {
        hosts.pause(if self.is_aging() { Pause::Booting } else { Pause::Booted })
    }

    pub(super) fn leave_boot_unless_aging(&mut self, hosts: &RunHosts) {
        if !self.is_aging() {
            self.switch_to(self.own_timing.key, hosts);
        }
    }

    /// Ends a shared boot that extends into the chaos phase, once `chaos_ms` of that phase have passed.
    pub(super) fn advance_aging(&mut self, chaos_ms: u64, hosts: &RunHosts) -> Result<(), Stop> {
        let Some(until_ms) = self.aging_until_ms else { return Ok(()) };
        assert!(chaos_ms <= until_ms, "every step of the chaos phase advances the aging");
        if chaos_ms == until_ms {
            self.switch_to(self.own_timing.key, hosts);
        } else if chaos_ms + AGED_STEPS >= until_ms {
            hosts.pause(Pause::Booted)?;
        }
        Ok(())
    }

    /// Switches to a new randomness key if the plan branches off at this step.
    pub(super) fn branch_if_due(&mut self, hosts: &RunHosts, faults: &mut RunFaults) {
        let now_ms = hosts.now().as_millis();
        if let Some(Retiming { from_ms, key }) = self.retiming
            && from_ms == now_ms
        {
            self.switch_to(key, hosts);
        }
        if let Some(Retiming { from_ms, key }) = self.continuation
            && from_ms == now_ms
        {
            self.switch_to(key, hosts);
            faults.cancel_pending(hosts);
        }
    }

    /// Lets the servers take a snapshot, or resume from one, after a step.
    pub(super) fn offer_snapshot(&self, phase: RunPhase, hosts: &RunHosts) -> Result<(), Stop> {
        if !hosts.has_programs {
            return Ok(());
        }
        hosts.pause(match phase {
            RunPhase::Start => Pause::Booting,
            RunPhase::Chaos if self.is_aging() => Pause::Booting,
            RunPhase::Chaos => Pause::Running,
            RunPhase::Liveness | RunPhase::Quiet | RunPhase::Done => Pause::Recovering,
        })
    }

    fn switch_to(&mut self, key: u64, hosts: &RunHosts) {
        // From here on, no other run shares this one's steps.
        self.aging_until_ms = None;
        hosts.world.borrow_mut().set_timing(Timing { key, ..self.own_timing });
    }
}
