//! Tracks simulation gaps: behaviour that the programs needed but Squall did not simulate. A verdict never covers a gap.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use squall_engine::facts::GapCause;
use squall_engine::trial::RunResult;

/// The simulation gaps (unsimulated behaviour) that nodes encountered during a run.
#[derive(Debug, Default)]
pub(crate) struct Gaps {
    /// Descriptions of unsimulated behaviour that prevents a verdict.
    fatal: Mutex<BTreeSet<String>>,
    /// Descriptions of unsimulated behaviour that only limits the verdict's scope.
    notes: Mutex<BTreeSet<String>>,
}

fn lock(sentences: &Mutex<BTreeSet<String>>) -> MutexGuard<'_, BTreeSet<String>> {
    sentences.lock().expect("no panic while they are in use")
}

impl Gaps {
    /// Records a simulation gap that prevents a verdict.
    pub(crate) fn add_fatal(&self, sentence: String) {
        lock(&self.fatal).insert(sentence);
    }

    /// Returns a simulation gap that prevents a verdict, if there is one.
    pub(crate) fn first(&self) -> Option<String> {
        lock(&self.fatal).first().cloned()
    }

    /// Records a non-fatal simulation gap, which only makes faults milder than intended.
    pub(crate) fn add_note(&self, sentence: String) {
        lock(&self.notes).insert(sentence);
    }

    /// Adds the simulation gaps to a run's findings. Any violations may be side effects of Squall stopping the program.
    pub(crate) fn complete(&self, outcome: &mut RunResult) {
        outcome.findings.add_notes(lock(&self.notes).iter().cloned());
        outcome.findings.add_gaps(GapCause::NotSimulated, lock(&self.fatal).iter().cloned());
    }
}
