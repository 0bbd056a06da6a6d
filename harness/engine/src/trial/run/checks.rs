//! Records which of its own checks the run has performed, and the first violation of the system's invariants.
//!
//! Every check but the monitor starts as "not reached", so a run that stops early cannot claim that it held.

use squall_checker::CheckKind;
use squall_workloads::workload::RunRules;

use super::outages::Unchecked;
use super::stop::Stop;
use crate::facts::{Check, CheckResults, CheckState, Finding, Remedy};
use crate::nemesis::EndingEvent;
use crate::trial::hosted_system::HostedSystem;
use crate::trial::result::FaultEpisode;
use crate::trial::rules::TrialRules;
use crate::trial::spec::RunSpec;
use crate::trial::system_rules::FinalOutage;

/// The state of the checks that a run performs while it steps. The history is checked afterwards.
pub(super) struct RunChecks {
    results: CheckResults,
    /// The findings from the first violation of an internal invariant.
    breach: Option<Vec<Finding>>,
    /// True if some fault should have an effect.
    expects_effects: bool,
}

impl RunChecks {
    /// Lists the checks that apply to the plan.
    pub(super) fn new(plan: &RunSpec<()>, trial: &TrialRules, rules: RunRules) -> Self {
        let has_clients = !rules.has_no_clients && !plan.config.rules.scripted;
        let all = [
            (Check::Monitor, Some(CheckState::Held)),
            (Check::Recovery, has_clients.then(CheckState::unreached)),
            (Check::Availability, availability_at_start(plan)),
            (Check::EveryServer, every_server_at_start(plan, trial)),
            (Check::Health, trial.final_health.is_some().then(CheckState::unreached)),
        ];
        let mut results = CheckResults::default();
        for (check, state) in all {
            if let Some(state) = state {
                results.set(check, state);
            }
        }
        let expects_effects = plan.minima.is_some_and(|minima| minima.effective_faults > 0);
        Self { results, breach: None, expects_effects }
    }

    /// Checks the system's invariants until one is broken. Later violations would only follow from the first.
    pub(super) fn probe_invariants(&mut self, system: &dyn HostedSystem) {
        if self.breach.is_none() {
            self.breach = system.probe().err();
        }
    }

    pub(super) fn has_breach(&self) -> bool {
        self.breach.is_some()
    }

    /// Records that a check has held, if it was due.
    pub(super) fn note_held(&mut self, check: Check) {
        if self.results.get(&check) == Some(&CheckState::unreached()) {
            self.results.set(check, CheckState::Held);
        }
    }

    /// Records that a write has succeeded while a server was away, which a plan may leave to chance.
    pub(super) fn note_write_during_outage(&mut self) {
        self.results.set(Check::Availability, CheckState::Held);
    }

    /// Records why an outage has shown nothing, unless the check has held or is still due.
    pub(super) fn note_unchecked_outage(&mut self, why: Unchecked) {
        if self.results.get(&Check::Availability) != Some(&CheckState::unreached()) {
            self.note_prevented(Check::Availability, why.reason());
        }
    }

    /// Records that the faults of this seed have prevented a check.
    pub(super) fn note_prevented(&mut self, check: Check, reason: &str) {
        assert!(self.results.get(&check).is_some(), "the plan does not ask for {check}");
        if self.results.get(&check) != Some(&CheckState::Held) {
            self.results.set(check, CheckState::not_performed(Remedy::MoreSeeds, reason));
        }
    }

    /// Records that `check` has failed, if the run stops with a liveness violation.
    pub(super) fn blame(&mut self, check: Check, stop: &Stop) {
        if let Stop::Findings(findings) = stop
            && findings.iter().filter_map(Finding::violation).any(|one| one.is_from(CheckKind::Recovery))
        {
            self.results.set(check, CheckState::Failed);
        }
    }

    /// Returns how each check has ended, and the findings of a broken invariant. `findings` are those that stopped the
    /// run.
    pub(super) fn finish(
        self,
        findings: &[Finding],
        faults: &[FaultEpisode],
    ) -> (CheckResults, Vec<Finding>) {
        let Self { mut results, breach, expects_effects } = self;
        let has_ended_well = findings.is_empty() && breach.is_none();
        let breach = breach.unwrap_or_default();
        for violation in findings.iter().chain(&breach).filter_map(Finding::violation) {
            let check = match CheckKind::named(&violation.check) {
                Some(CheckKind::Monitor | CheckKind::Panic) => Check::Monitor,
                Some(CheckKind::Recovery | CheckKind::Start) => Check::Recovery,
                Some(CheckKind::Availability) => Check::Availability,
                Some(CheckKind::Health) => Check::Health,
                Some(CheckKind::Settled) => Check::Replicas,
                _ => continue,
            };
            results.set(check, CheckState::Failed);
        }
        if expects_effects {
            let state = if faults.iter().any(|fault| fault.effective > 0) {
                CheckState::Held
            } else if has_ended_well {
                CheckState::not_performed(Remedy::MoreSeeds, "no fault had an effect")
            } else {
                CheckState::unreached()
            };
            results.set(Check::Faults, state);
        }
        (results, breach)
    }
}

/// Returns the initial state of the check that operations succeed during an outage, if it applies.
fn availability_at_start(plan: &RunSpec<()>) -> Option<CheckState> {
    let config = &plan.config;
    let is_outage = |planned| {
        matches!(EndingEvent::of(planned), Some(EndingEvent::FaultsEnded | EndingEvent::FinalReadsDone))
    };
    if config.gap_max_ms > 0 || config.has_common_ending() && plan.faults.iter().any(is_outage) {
        return Some(CheckState::unreached());
    }
    if config.rules.checks.tolerated_outages.is_some() {
        return Some(CheckState::not_performed(Remedy::MoreSeeds, Unchecked::NoOutage.reason()));
    }
    let (remedy, reason) = match config.rules.checks.final_outage? {
        FinalOutage::Possible => (Remedy::MoreSeeds, "the plan does not end with one"),
        FinalOutage::NotCalibrated => {
            (Remedy::Configuration, "calibration did not show that a server may be down")
        }
        FinalOutage::NotWithTransactions => {
            (Remedy::Configuration, "only a cluster with quorums gets one in this workload")
        }
    };
    Some(CheckState::not_performed(remedy, reason))
}

/// Returns the initial state of the check that each server answers its own final reads, if it applies.
fn every_server_at_start(plan: &RunSpec<()>, trial: &TrialRules) -> Option<CheckState> {
    let checks = &plan.config.rules.checks;
    if checks.every_server_answers {
        Some(CheckState::unreached())
    } else if checks.final_outage.is_some() && trial.replicas.is_none() {
        let reason = "some servers answered no read in calibration; [replicas] can ask them directly";
        Some(CheckState::not_performed(Remedy::Configuration, reason))
    } else {
        None
    }
}
