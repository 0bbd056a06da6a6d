//! Runs a stored plan again with a trace, for the commands that show a run.

use std::path::Path;

use squall_engine::trial::{Outcome, Story};
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::replay::{self, StoredPlan};
use squall_pipeline::story::{RunEvent, events, tell};

use super::exit::Exit;
use super::replay::print_difference;

/// A stored plan and a new run of it, with every message and event.
pub(super) struct TracedRun {
    pub(super) stored: StoredPlan,
    pub(super) outcome: Outcome,
}

impl TracedRun {
    /// Reads a plan and runs it.
    pub(super) fn new(system: &TestedSystem, path: &Path) -> anyhow::Result<Self> {
        let stored = replay::read_for(system, path)?;
        Ok(Self { outcome: stored.experiment.run_traced(&stored.plan), stored })
    }

    /// Prints an error and returns its exit code if the run differs from the stored one.
    pub(super) fn print_difference(&self) -> Option<Exit> {
        print_difference(self.stored.compare(&self.outcome))
    }

    /// Returns the story of the failure. A stored story also says what the failure needs.
    pub(super) fn story(&self) -> Option<Story> {
        let recorded = self.stored.record.as_ref().and_then(|record| record.story.clone());
        recorded.or_else(|| tell(&self.stored.plan.config, &self.outcome))
    }

    /// Returns all events of the run.
    pub(super) fn events(&self) -> Vec<RunEvent> {
        events(&self.stored.plan.config, &self.outcome)
    }
}
