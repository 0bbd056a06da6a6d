//! The period without progress at the end of a run that hangs.
//!
//! An outage is dated by the last successful write, because a deadlocked cluster often keeps serving reads.

use squall_engine::trial::RunPhase;

use super::{Ending, RecordedOperation, RecordedRun};

/// An outage has certainly begun once this many attempts have failed, and this much more time has passed. A single
/// failure may only be a follower's refusal.
pub(crate) const ATTEMPTS_MIN: usize = 3;
const ONSET_US: u64 = 500_000;

/// The period at the end of a run in which writes, or all operations, have stopped succeeding.
pub(crate) struct Outage<'a> {
    /// The kind of request that has stopped succeeding: `write` or `operation`.
    pub(crate) noun: &'static str,
    pub(crate) last_success: Option<&'a RecordedOperation>,
    pub(crate) from_us: u64,
    /// The time by which the outage had certainly begun.
    pub(crate) certain_us: u64,
}

impl<'a> Outage<'a> {
    pub(crate) fn find(run: &'a RecordedRun<'_>) -> Option<Self> {
        // A run that reaches its final reads has recovered its writes.
        let has_recovered = run.start_of(RunPhase::Quiet).is_some()
            && run.faults(0, u64::MAX).all(|fault| fault.end_us.is_some());
        let writes: Vec<_> = run.operations.iter().filter(|one| one.is_write && !has_recovered).collect();
        Self::among("write", &writes)
            .or_else(|| Self::among("operation", &run.operations.iter().collect::<Vec<_>>()))
    }

    /// Returns `None` unless one of the operations has failed after the last success.
    fn among(noun: &'static str, operations: &[&'a RecordedOperation]) -> Option<Self> {
        let successes = operations.iter().copied().filter(|one| one.success.is_some());
        let last_success = successes.max_by_key(|one| one.success);
        let from_us = last_success.and_then(|last| last.ended_us).unwrap_or(0);
        let failed = operations.iter().filter(|one| {
            one.ending != Ending::Answered && one.ended_us.is_none_or(|at_us| at_us >= from_us)
        });
        let certain_us = failed.take(ATTEMPTS_MIN).last()?.invoked_us.max(from_us) + ONSET_US;
        Some(Self { noun, last_success, from_us, certain_us })
    }

    /// Returns true if the run has faults, and the outage had certainly begun before the first one.
    pub(crate) fn precedes_faults(&self, run: &RecordedRun<'_>) -> bool {
        run.faults(0, u64::MAX).next().is_some() && run.faults(0, self.certain_us).next().is_none()
    }
}
