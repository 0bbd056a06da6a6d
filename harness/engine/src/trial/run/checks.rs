//! Records which of its own checks the run has performed.

use squall_checker::CheckKind;

use super::{Run, Stop};
use crate::facts::{Check, CheckResults, CheckState, Finding, Remedy};
use crate::nemesis::EndingEvent;
use crate::trial::system_rules::FinalOutage;

impl Run {
    /// Lists the checks that apply to the plan, none of which has been reached.
    pub(super) fn list_checks(&mut self) {
        let config = &self.plan.config;
        let has_clients = !self.clients.rules.has_no_clients && !config.rules.scripted;
        let has_outage = config.has_common_ending()
            && self.plan.faults.iter().any(|planned| {
                matches!(
                    EndingEvent::of(planned),
                    Some(EndingEvent::FaultsEnded | EndingEvent::FinalReadsDone)
                )
            });
        let without_outage = |remedy, reason| Some(CheckState::not_performed(remedy, reason));
        let availability = match config.rules.checks.final_outage {
            _ if has_outage || config.gap_max_ms > 0 => Some(CheckState::unreached()),
            None => None,
            Some(FinalOutage::Possible) => {
                without_outage(Remedy::MoreSeeds, "the plan does not end with one")
            }
            Some(FinalOutage::NotCalibrated) => without_outage(
                Remedy::Configuration,
                "calibration did not show that a server may be down; set `may_be_down` if one may",
            ),
            Some(FinalOutage::NotWithTransactions) => {
                without_outage(Remedy::Configuration, "only a cluster with quorums gets one in this workload")
            }
        };
        let every_server = match config.rules.checks.final_outage {
            _ if config.rules.checks.every_server_answers => Some(CheckState::unreached()),
            Some(_) if self.trial.replicas.is_none() => Some(CheckState::not_performed(
                Remedy::Configuration,
                "some servers answered no read in calibration; [replicas] can ask them directly",
            )),
            _ => None,
        };
        let all = [
            (Check::Monitor, Some(CheckState::Held)),
            (Check::Recovery, has_clients.then(CheckState::unreached)),
            (Check::Availability, availability),
            (Check::EveryServer, every_server),
            (Check::Health, self.trial.final_health.as_ref().map(|_| CheckState::unreached())),
        ];
        for (check, state) in all {
            if let Some(state) = state {
                self.checks.set(check, state);
            }
        }
    }

    /// Records that a check has held, if it was due.
    pub(super) fn note_held(&mut self, check: Check) {
        if self.checks.get(&check) == Some(&CheckState::unreached()) {
            self.checks.set(check, CheckState::Held);
        }
    }

    /// Calls `act`, and records that `check` has failed if that ends in a liveness violation.
    pub(super) fn blaming(
        &mut self,
        check: Check,
        act: impl FnOnce(&mut Self) -> Result<(), Stop>,
    ) -> Result<(), Stop> {
        let result = act(self);
        if let Err(Stop::Findings(findings)) = &result
            && findings.iter().filter_map(Finding::violation).any(|one| one.is_from(CheckKind::Recovery))
        {
            self.checks.set(check, CheckState::Failed);
        }
        result
    }

    /// Returns the results of the run's own checks, once it has ended.
    pub(super) fn take_check_results(&mut self) -> CheckResults {
        let mut results = std::mem::take(&mut self.checks);
        for violation in
            self.findings.iter().chain(self.breach.iter().flatten()).filter_map(Finding::violation)
        {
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
        if self.plan.minima.is_some_and(|minima| minima.effective_faults > 0) {
            let state = if self.faults.iter().any(|fault| fault.effective > 0) {
                CheckState::Held
            } else if self.findings.is_empty() && self.breach.is_none() {
                CheckState::not_performed(Remedy::MoreSeeds, "no fault had an effect")
            } else {
                CheckState::unreached()
            };
            results.set(Check::Faults, state);
        }
        results
    }
}
