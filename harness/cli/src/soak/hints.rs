//! Prepares the commands that a soak suggests: tries their workarounds, and collects the flags that they must keep.

use std::cell::Cell;
use std::path::Path;

use squall_engine::trial::shell_quote;
use squall_files::results::StoreError;
use squall_pipeline::clocks::CommandClock;
use squall_pipeline::diagnosis::{Effort, ShrinkLimit};
use squall_pipeline::workers::unless_interrupted;
use squall_soak::soak::{Campaign, WorkaroundTrial};

use super::budget::Budget;
use super::{SoakCommand, SoakJob};
use crate::status_line::Reporter;

impl SoakJob<'_> {
    /// Runs the trials within `limit`, which is what the diagnoses have left of `--shrink`.
    pub(super) fn try_workarounds(
        &self,
        trials: Vec<WorkaroundTrial>,
        campaign: Campaign,
        limit: Option<ShrinkLimit>,
        must_stop: &dyn Fn() -> bool,
    ) -> Result<(), StoreError> {
        let limit = limit.unwrap_or(ShrinkLimit::FOR_WORKAROUNDS);
        if trials.is_empty() || limit.is_zero() || must_stop() {
            return Ok(());
        }
        let (status, stage) = (
            self.console.status_line(Reporter::Diagnosis),
            "rerunning failing seeds, to find a way past their failure",
        );
        match &status {
            Some(status) => status.show(stage),
            None if self.system.has_programs() => self.console.say(stage),
            None => {}
        }
        let (system, config, deadline) = (self.system.clone(), self.config(), self.deadline.clone());
        let work = move || {
            let (clock, runs) = (CommandClock::start(), Cell::new(0));
            let may_run = || {
                let effort =
                    Effort { wall: clock.wall(), cpu: clock.cpu(), runs: runs.replace(runs.get() + 1) };
                limit.percent(effort) < 100
                    && !deadline.must_stop()
                    && deadline.budget.as_ref().is_none_or(|budget| !budget.is_spent())
            };
            trials.iter().try_for_each(|trial| trial.run((&system, &config, &campaign), &may_run))
        };
        unless_interrupted(must_stop, work).unwrap_or(Ok(()))
    }
}

impl SoakCommand {
    /// Returns the given flags that `soak.json` does not record, each with a leading space. It omits those that only
    /// concern this command's output, and values that come from the environment.
    pub(super) fn kept_flags(&self) -> String {
        let is_inherited =
            |variable: &str, value: &str| std::env::var(variable).is_ok_and(|own| own == value);
        let budget = self.budget.map(|budget| match budget {
            Budget::Wall(time) => ShrinkLimit::Wall(time),
            Budget::Cpu(time) => ShrinkLimit::Cpu(time),
        });
        let jobs = self
            .seeds
            .jobs
            .jobs
            .map(|jobs| jobs.to_string())
            .filter(|jobs| !is_inherited("SQUALL_JOBS", jobs));
        let results = self.results.directory().to_str();
        let results = results
            .filter(|path| Path::new(path) != Path::new("results") && !is_inherited("SQUALL_RESULTS", path));
        let flags = [
            budget.map(|budget| format!(" --budget {budget}")),
            self.timeout.map(|time| format!(" --timeout {}", ShrinkLimit::Wall(time))),
            self.fail_fast.then(|| " --fail-fast".into()),
            self.no_coverage.then(|| " --no-coverage".into()),
            self.vacuous_max.map(|percent| format!(" --vacuous-max {percent}")),
            self.shrink.shrink.map(|limit| format!(" --shrink {limit}")),
            jobs.map(|jobs| format!(" --jobs {jobs}")),
            results.map(|path| format!(" --results={}", shell_quote(path))),
        ];
        flags.into_iter().flatten().collect()
    }
}
