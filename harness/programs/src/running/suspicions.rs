//! Collects the suspicions of a run, and turns those that the cluster file names into violations.

use std::sync::Mutex;

use squall_checker::{CheckKind, Violation};
use squall_engine::facts::{Check, CheckState, Finding, Suspicion, SuspicionKind};
use squall_engine::trial::RunResult;

use crate::running::progress::lock;

/// The maximum number of different suspicions of one kind in a run.
const PER_KIND_MAX: usize = 4;

/// The first occurrence of each suspicion.
#[derive(Debug, Default)]
pub(crate) struct Suspicions(Mutex<Vec<Suspicion>>);

impl Suspicions {
    pub(crate) fn add(&self, suspicion: Suspicion) {
        let mut all = lock(&self.0);
        let mut of_kind = all.iter().filter(|known| known.kind == suspicion.kind);
        if of_kind.clone().count() < PER_KIND_MAX && of_kind.all(|known| known.subject != suspicion.subject) {
            all.push(suspicion);
        }
    }

    /// Adds the suspicions to the findings of a run, after everything else has been added.
    pub(crate) fn complete(&self, fail_on: &[SuspicionKind], outcome: &mut RunResult) {
        let RunResult { findings, check_results, .. } = outcome;
        findings.0.extend(lock(&self.0).drain(..).map(Finding::Suspicion));
        for kind in fail_on {
            let raised: Vec<Suspicion> =
                findings.suspicions().filter(|one| one.kind == *kind).cloned().collect();
            let check = Check::Suspicion(*kind);
            if !raised.is_empty() {
                check_results.set(check, CheckState::Failed);
            } else if check_results.get(&check).is_none() {
                check_results.set(check, CheckState::Held);
            }
            for one in raised {
                findings.add(Violation::new(CheckKind::Suspicion.name(), one.kind.name(), one.message));
            }
        }
    }
}
