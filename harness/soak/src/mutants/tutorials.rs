//! A tutorial for each planted bug: the mistake, a command that finds it, and an explanation of a small failing run.
//!
//! `planted_failures.jsonl` contains a shrunk plan for each bug and mode. Regenerate it with:
//!
//! ```text
//! squall mutants --finds 1 --seeds 0..500 --save-plans harness/soak/src/mutants/planted_failures.jsonl
//! ```

use std::fmt::{self, Display, Formatter};

use serde::Serialize;
use squall_cluster::bugs::Bug;
use squall_engine::trial::{EnabledBug, RunSpec};
use squall_pipeline::experiment::{ExperimentConfig, TestedSystem};
use squall_pipeline::explanation::find_explanation;
use squall_pipeline::shrink::plan_size;
use squall_report::{Explanation, PlanSize};

use super::hunts_of;

/// Returns one shrunk failing plan for each planted bug and mode.
pub fn planted_failures() -> Vec<RunSpec> {
    include_str!("planted_failures.jsonl")
        .lines()
        .map(|line| serde_json::from_str(line).expect("a plan"))
        .collect()
}

/// A tutorial that explains a planted bug through a failing run.
#[derive(Clone, Debug, Serialize)]
pub struct Lesson {
    /// The name of the bug.
    pub name: &'static str,
    /// A one-line description of the bug.
    pub mistake: &'static str,
    /// A command whose run fails because of the bug.
    pub command: String,
    /// The size of the failing run after shrinking.
    pub size: PlanSize,
    /// The explanation of the shrunk run.
    pub story: Explanation,
}

impl Lesson {
    /// Builds the tutorial by running the bug's stored plan. Returns `None` if there is no failing plan.
    pub fn new(bug: Bug) -> Option<Self> {
        let plan = planted_failures()
            .into_iter()
            .find(|plan| plan.config.bugs == [EnabledBug::everywhere(bug.name())])?;
        let hunt = hunts_of(bug).into_iter().find(|hunt| hunt.mode == plan.config.mode.name())?;
        let mut outcome = TestedSystem::built_in().experiment_of(&plan).ok()?.execute_traced(&plan);
        outcome.is_shrunk = true;
        Some(Self {
            name: bug.name(),
            mistake: bug.summary(),
            command: format!(
                "squall run{} --seed {}",
                hunt.requested(&ExperimentConfig::default()).flags(),
                plan.seed
            ),
            size: plan_size(&plan),
            story: find_explanation(&plan.config, &outcome)?,
        })
    }
}

impl Display for Lesson {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { name, mistake, command, size, story: explanation } = self;
        writeln!(f, "{name}: {mistake}\n\nThis command finds it:\n  {command}\n\nShrunk to {size}:")?;
        explanation.to_string().lines().try_for_each(|line| writeln!(f, "  {line}"))
    }
}
