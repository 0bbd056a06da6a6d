//! Collects the suspicions of a run, and turns those that the cluster file names into violations.

use std::sync::Mutex;

use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_engine::facts::{Finding, Findings, Suspicion, SuspicionKind};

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
    pub(crate) fn complete(&self, fail_on: &[SuspicionKind], findings: &mut Findings) {
        findings.0.extend(lock(&self.0).drain(..).map(Finding::Suspicion));
        if findings.suspicions().any(|suspicion| suspicion.kind == SuspicionKind::Storm) {
            findings.0.iter_mut().for_each(excuse_slowness);
        }
        let failing = findings.suspicions().filter(|suspicion| fail_on.contains(&suspicion.kind));
        let violations: Vec<Violation> = failing
            .map(|one| Violation::new(CheckKind::Suspicion.name(), one.kind.name(), &one.message))
            .collect();
        violations.into_iter().for_each(|violation| findings.add(violation));
    }
}

/// Makes a missed time limit inconclusive, because the latency that Squall added to a storm may have caused it.
fn excuse_slowness(finding: &mut Finding) {
    let kinds = [ViolationKind::Hang, ViolationKind::Unhealthy, ViolationKind::Unavailable];
    if let Some(violation) = finding.violation().filter(|one| kinds.iter().any(|kind| one.is(*kind))) {
        let words = format!(
            "{}, but Squall had slowed down a message storm. If that traffic is normal, pass --duration, which lifts the limit",
            violation.message
        );
        *finding = Finding::Undecided { words };
    }
}
