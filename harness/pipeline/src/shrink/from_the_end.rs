//! The first shrinking passes for server failures, where the budget allows only a few dozen runs.
//!
//! Any change shifts all later server events, which makes a timing-dependent failure disappear. The end of the run is
//! therefore trimmed first: the remaining prefix is unchanged and can resume from a snapshot. Events before the failure
//! are removed only after that.

use squall_checker::SharedSort;
use squall_engine::nemesis::PlannedFaultSpec;
use squall_engine::trial::RunSpec;

use super::edits::{self, edited};
use super::timetable::Timetable;
use super::{ALL_SIZES, Shrinker, along_the_path};

/// How long a truncated run continues after its last operation or fault, in milliseconds.
const AFTERMATH_MS: u64 = 100;
/// Candidates that keep only the last faults, as (faults to keep, milliseconds to move them earlier). An earlier fault
/// may have done nothing but shift a server's timers.
const LAST_FAULTS: [(usize, u64); 9] =
    [(0, 0), (1, 0), (2, 0), (1, 33), (2, 33), (1, 67), (2, 67), (2, 150), (4, 0)];

impl Shrinker<'_> {
    pub(super) fn shrink_from_the_end(&mut self) {
        if self.take_first(along_the_path::candidates(&self.plan, &self.timetable)).is_some() {
            return;
        }
        // The culprit is usually one of the first faults after the first witness operation, and short runs are cheap.
        let ends = ends_ms(&self.plan, &self.timetable);
        let picked = (1..=ends.len()).filter(|nth| nth.is_power_of_two() || *nth == ends.len());
        self.take_first(picked.map(|nth| cut_at(&self.plan, &self.timetable, ends[nth - 1])).collect());

        // Remove faults before operations, because more operations give a race more chances to occur.
        let fewer = LAST_FAULTS.into_iter().filter(|(count, _)| *count < self.plan.faults.len());
        self.take_first(fewer.map(|last| with_last_faults(&self.plan, &self.timetable, last)).collect());
        self.take_first(edits::around_the_witness(&self.plan, &self.timetable));
        self.remove_chunks(|plan| edits::steps(plan).len(), edits::without_steps, 2);
        self.remove_chunks(
            |plan| plan.faults.len(),
            |plan, _, range| vec![edits::without_faults(plan, range)],
            ALL_SIZES,
        );
    }
}

/// Lists the times at which to try truncating the run: the fault start times, then the time of the failure itself.
fn ends_ms(plan: &RunSpec, timetable: &Timetable) -> Vec<u64> {
    let last_ms = timetable.failed_ms.min(plan.config.duration_ms);
    let invocations =
        timetable.proof.iter().map(|(client, at)| timetable.operations[*client][*at].invoked_ms);
    let during = invocations.min().unwrap_or(last_ms)..last_ms;
    let mut ends: Vec<u64> =
        timetable.fired_ms.values().copied().filter(|at_ms| during.contains(at_ms)).collect();
    ends.push(last_ms);
    ends.sort_unstable();
    ends.dedup();
    ends
}

/// Removes the faults and operations that start after `last_ms`, except for the witness operations.
fn cut_at(plan: &RunSpec, timetable: &Timetable, last_ms: u64) -> RunSpec {
    let invoked_ms = |(client, at): &(usize, usize)| timetable.operations[*client][*at].invoked_ms;
    let used = edits::without_idle_steps(plan, timetable);
    let is_late = |step: &(usize, usize)| invoked_ms(step) > last_ms && !timetable.proof.contains(step);
    let mut cut = edits::without_steps_at_same_times(
        &used,
        timetable,
        &edits::steps(&used).into_iter().filter(is_late).collect(),
    );
    cut.faults.retain(|fault| timetable.fired_ms.get(&fault.id).is_some_and(|at_ms| *at_ms <= last_ms));
    let end_ms = timetable.proof.iter().map(invoked_ms).fold(last_ms, u64::max) + AFTERMATH_MS;
    edits::ended_at(&cut, end_ms.min(plan.config.duration_ms))
}

/// Keeps only the last `count` faults to fire, and moves them `sooner_ms` earlier.
fn with_last_faults(plan: &RunSpec, timetable: &Timetable, (count, sooner_ms): (usize, u64)) -> RunSpec {
    let mut by_time: Vec<&PlannedFaultSpec> = plan.faults.iter().collect();
    by_time.sort_shared_by_key(|fault| timetable.fired_ms.get(&fault.id));
    edited(plan, |plan| {
        plan.faults.retain(|fault| by_time[by_time.len() - count..].contains(&fault));
        plan.faults.iter_mut().for_each(|fault| fault.at_ms = fault.at_ms.saturating_sub(sooner_ms));
    })
}
