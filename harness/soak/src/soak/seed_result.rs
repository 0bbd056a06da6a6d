//! What a worker hands back for one seed.

use std::collections::BTreeSet;

use squall_engine::trial::{RunResult, RunSpec};
use squall_pipeline::explanation::{explain, suspected_names};

use super::failure_details::FailureDetails;
use super::seed_record::SeedRecord;

/// The result of running one seed.
#[derive(Clone, Debug)]
pub struct SeedResult {
    /// The seed's record in `seeds.jsonl`.
    pub record: SeedRecord,
    /// The plan and the full recording, if the run failed.
    pub failure: Option<Box<(RunSpec, RunResult)>>,
    /// The names that counterfactual runs could give the failure, or `None` if it has no suspect to test.
    pub suspected: Option<BTreeSet<String>>,
    /// False if the failure was spared its rerun, and so has no trace.
    pub is_rerun: bool,
}

impl SeedResult {
    /// Takes the name, the details and the suspects of the seed's failure from a traced run.
    pub(super) fn set_failure(&mut self, plan: RunSpec, outcome: RunResult) {
        let explained = explain(&plan.config, &outcome, None);
        self.record.details = Some(FailureDetails::of(&plan, &outcome, explained.as_ref()));
        self.record.cause_name = explained.map(|checked| checked.explanation.name);
        self.suspected = suspected_names(&plan, &outcome);
        self.failure = Some(Box::new((plan, outcome)));
    }
}
