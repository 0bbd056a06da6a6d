//! Counts in how many seeds of a soak each check has held, has failed, or was not performed.

use std::collections::BTreeMap;

use serde::Serialize;
use squall_engine::facts::{Check, CheckResults, CheckState, Omission};

use super::gaps::Gap;

/// The maximum number of different checks that a soak tracks.
const CHECKS_MAX: usize = 1_200;

/// The results of one check in all seeds to which it applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct CheckTotal {
    #[serde(flatten)]
    pub check: Check,
    pub held: u64,
    pub failed: u64,
    pub not_performed: u64,
    /// The most useful of the reasons why seeds have not performed it.
    #[serde(flatten)]
    pub omission: Option<Omission>,
}

impl CheckTotal {
    /// Returns why no seed has performed the check, or `None` if one has.
    pub fn never_performed(&self) -> Option<&Omission> {
        if self.held + self.failed == 0 { self.omission.as_ref() } else { None }
    }

    /// Says in how many seeds the check was performed, and why it was not in the others.
    pub fn sentence(&self) -> String {
        let performed = self.held + self.failed;
        let reason = self.omission.as_ref().map(|omission| format!("; in others, {}", omission.reason));
        format!(
            "{}: {performed} of {} seeds{}",
            self.check,
            performed + self.not_performed,
            reason.unwrap_or_default()
        )
    }

    pub(super) fn gap(&self) -> Option<Gap> {
        // A project's tests are many, so the summary groups them by their reasons.
        if matches!(self.check, Check::Test(_)) {
            return None;
        }
        let Omission { remedy, reason } = self.never_performed()?;
        Some(Gap::new(format!("{} ({reason})", self.check), *remedy))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct CheckTally(BTreeMap<Check, CheckTotal>);

impl CheckTally {
    pub(super) fn add(&mut self, seed: &CheckResults) {
        for result in &seed.0 {
            if self.0.len() >= CHECKS_MAX && !self.0.contains_key(&result.check) {
                continue;
            }
            let new = || CheckTotal {
                check: result.check.clone(),
                held: 0,
                failed: 0,
                not_performed: 0,
                omission: None,
            };
            let total = self.0.entry(result.check.clone()).or_insert_with(new);
            match &result.state {
                CheckState::Held => total.held += 1,
                CheckState::Failed => total.failed += 1,
                CheckState::NotPerformed(omission) => {
                    total.not_performed += 1;
                    // The choice must not depend on the order of the seeds.
                    total.omission = total.omission.take().max(Some(omission.clone()));
                }
            }
        }
    }

    pub(super) fn totals(&self) -> Vec<CheckTotal> {
        self.0.values().cloned().collect()
    }
}
