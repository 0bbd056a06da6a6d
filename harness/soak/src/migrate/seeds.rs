//! Fills in what the seeds and failures of earlier releases lack.

use squall_engine::facts::{Check, CheckResults, CheckState, Remedy};
use squall_engine::trial::ServerActivity;
use squall_pipeline::explanation::OPEN_CAUSE;

use crate::soak::{FailureDetails, SeedRecord};

/// The earlier wordings of [`OPEN_CAUSE`].
const OLD_OPEN_CAUSES: [&str; 2] = [
    "The cause is open: no further run has proved one.",
    "The cause is unconfirmed: no counterfactual run identified one.",
];

/// Returns the result of the only check that a line without `checks` has recorded.
pub(crate) fn checks_of_activity(activity: Option<ServerActivity>) -> CheckResults {
    let mut checks = CheckResults::default();
    if let Some(has_compared) = activity.and_then(|activity| activity.has_compared_replicas) {
        let omitted = CheckState::not_performed(Remedy::Configuration, "[replicas] has not compared it");
        checks.set(Check::Replicas, if has_compared { CheckState::Held } else { omitted });
    }
    checks
}

/// Returns the details of a failing seed whose line has no `details`.
pub(crate) fn details_of_violation(record: &SeedRecord) -> Option<FailureDetails> {
    Some(FailureDetails::of_message(&record.run.violations.first()?.message))
}

/// Returns true if a stored cause only says that it is unconfirmed, in the wording of any release.
pub(crate) fn is_open_cause(cause: &str) -> bool {
    cause.starts_with(OPEN_CAUSE) || OLD_OPEN_CAUSES.iter().any(|old| cause.starts_with(old))
}
