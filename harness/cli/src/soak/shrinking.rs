//! Divides the shrinking budget of a soak, and the time that its limit leaves, among the stored failures.

use std::path::PathBuf;
use std::time::Duration;

use squall_pipeline::clocks::Stopwatch;
use squall_pipeline::pipeline::{ShrinkBudget, ShrunkRun};
use squall_pipeline::shrink::{Effort, ShrinkLimit};
use squall_pipeline::soak::StoredFailure;
use squall_pipeline::workers::unless_interrupted;

use super::SoakJob;
use crate::console::Console;
use crate::shrunk_run::{print_not_stored, print_shrunk_run, with_shrink_budget};

impl SoakJob<'_> {
    /// Shrinks failures in rounds of one per group. The groups of a round share the remaining budget and time equally.
    /// Returns the seeds whose shrinking the time limit has prevented or shortened.
    pub(super) fn shrink_failures(
        &self,
        rounds: Vec<Vec<&StoredFailure>>,
        must_stop: &dyn Fn() -> bool,
    ) -> Vec<u64> {
        let (stopwatch, before, mut cut_short) = (Stopwatch::start(), self.system.usage(), Vec::new());
        let limit = self.shrink.unwrap_or_else(|| ShrinkLimit::usual(self.system));
        for round in rounds {
            let groups = u32::try_from(round.len()).expect("few failures are stored");
            let share = match limit.after(Effort::since(self.system, before, stopwatch)) {
                ShrinkLimit::Wall(time) => ShrinkLimit::Wall(time / groups),
                ShrinkLimit::Cpu(time) => ShrinkLimit::Cpu(time / groups),
                ShrinkLimit::Runs(runs) => ShrinkLimit::Runs(runs.div_ceil(groups.into())),
            };
            if share.percent(Effort::default()) == 100 {
                break;
            }
            for (failure, waiting) in round.into_iter().zip((1..=groups).rev()) {
                // A quarter of the time is for the runs that are in progress at the limit, and for storing the result.
                let wall_max = self.deadline.left().map(|left| left / 4 * 3 / waiting);
                if self.shrink_failure(failure, share, wall_max, must_stop) {
                    cut_short.push(failure.seed);
                }
            }
        }
        cut_short.sort_unstable();
        cut_short
    }

    /// Shrinks one failure and prints the result. Returns true if the time limit cut that short.
    fn shrink_failure(
        &self,
        failure: &StoredFailure,
        limit: ShrinkLimit,
        wall_max: Option<Duration>,
        must_stop: &dyn Fn() -> bool,
    ) -> bool {
        let (system, deadline, jobs) = (self.system.clone(), self.deadline.clone(), self.jobs);
        let console = Console::new(self.console.is_quiet(), self.console.is_verbose());
        let (directory, stopwatch) = (PathBuf::from(&failure.folder), Stopwatch::start());
        let shrunk = unless_interrupted(must_stop, move || {
            let stored = squall_pipeline::replay::read_for(&system, &directory).ok()?;
            let record = stored.record.as_ref()?;
            let shrunk = with_shrink_budget(&console, jobs, Some(limit), |budget| {
                let budget = ShrinkBudget { wall_max, is_interrupted: &|| deadline.must_stop(), ..budget };
                ShrunkRun::new(&system, &stored.plan, &record.run, &directory, budget)
            });
            shrunk.inspect_err(print_not_stored).ok()?
        });
        let Some(shrunk) = shrunk.flatten() else { return self.deadline.has_timed_out() };
        self.console.say(format!("{}, seed {:#x}: shrunk to {}", failure.cause, failure.seed, shrunk.size()));
        print_shrunk_run(self.console, &shrunk);
        // Shrinking leaves up to half of its time to the explanation.
        let was_short_of_time = wall_max.is_some_and(|time| stopwatch.wall() >= time / 2);
        was_short_of_time && !(shrunk.shrunk.is_minimal && shrunk.is_cause_tested)
    }
}
