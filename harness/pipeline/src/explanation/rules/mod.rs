//! The rules that explain a failure, in one list. The first that matches decides.
//!
//! A rule states what the trace shows, and concludes nothing from the absence of a value unless the run's other values
//! are visible. A cause behind that, such as a missing fsync, counts only once counterfactual runs have confirmed it.

mod applications;
mod caveats;
mod circumstances;
mod clauses;
mod course;
pub(super) mod crashes;
mod forgetting;
mod invariants;
mod liveness;
mod lost;
mod protocols;
mod repetitions;
mod replicas;
mod stale;
mod storage;
mod storm;
mod stuck;
mod threads;
mod transactions;
mod unexpected;
pub(super) mod witnesses;

use super::facts::assertion::FailedAssertion;
use super::facts::disputed::Anomaly;
use super::facts::failure::Failure;
use super::facts::path::Path;
use super::facts::write_trace::WriteTrace;
use super::hypothesis::{Hypothesis, Kind};
use super::suspects::losses;

/// A rule, by the facts that it needs.
enum Rule {
    /// It concludes nothing from the absence of an event, so it also applies if the trace was cut.
    Always(fn(&Failure<'_>) -> Option<Hypothesis>),
    Any(fn(&Failure<'_>) -> Option<Hypothesis>),
    /// It is about unmodified programs, of which Squall sees logs, exits and system calls.
    Programs(fn(&Failure<'_>) -> Option<Hypothesis>),
    /// It follows a write through the cluster.
    Write(fn(&WriteTrace<'_>) -> Option<Hypothesis>),
    /// It follows one of the ids that a failed assertion concerns.
    Id(fn(&FailedAssertion<'_>, &Path<'_>) -> Option<Hypothesis>),
}

const RULES: [Rule; 35] = [
    // Failures that no wrong result is part of.
    Rule::Always(protocols::failed_scenario),
    Rule::Always(crashes::panic),
    Rule::Programs(crashes::exit),
    Rule::Programs(replicas::difference),
    Rule::Programs(storm::exchange),
    Rule::Programs(crashes::contradiction),
    Rule::Programs(liveness::outage),
    // Mistakes that the nodes' own events prove.
    Rule::Any(protocols::mistake_of_client),
    Rule::Always(invariants::broken_invariant),
    Rule::Always(protocols::repeated_execution),
    Rule::Any(transactions::commit_without_effect),
    // The life of a write: did it survive, was it safe to acknowledge, and who dropped it?
    Rule::Programs(losses::kept_in_memory),
    Rule::Write(unexpected::duplicate),
    Rule::Write(unexpected::rejection),
    Rule::Write(stale::stale_read),
    Rule::Write(stale::unconverged_replica),
    Rule::Write(lost::old_leader),
    Rule::Write(lost::early_acknowledgement),
    Rule::Write(stale::diverged_replica),
    Rule::Write(storage::loss_in_crash),
    Rule::Write(lost::first_drop),
    Rule::Write(unexpected::wrong_order),
    Rule::Write(lost::absence),
    // Patterns that are suspicious in any application.
    Rule::Id(applications::loss),
    Rule::Id(applications::overwrite),
    Rule::Id(applications::repetition),
    Rule::Id(applications::crashed_holder),
    Rule::Id(applications::silent_worker),
    Rule::Id(applications::last_holder),
    Rule::Any(applications::unexplained_assertion),
    // The server that answered, or failed to.
    Rule::Any(protocols::answer_without_write),
    Rule::Any(stuck::repeated_elections),
    Rule::Any(stuck::outdated_view),
    Rule::Any(stuck::silent_server),
    Rule::Any(protocols::responding_server),
];

/// Returns what the trace shows about a failure.
pub(crate) fn observe(failure: &Failure<'_>) -> Hypothesis {
    let paths = failure.assertion.as_ref().map(FailedAssertion::paths).unwrap_or_default();
    let apply = |rule: &Rule| match rule {
        Rule::Programs(_) if !failure.run.has_programs => None,
        Rule::Any(_) | Rule::Write(_) | Rule::Id(_) if !failure.is_traced_throughout() => None,
        Rule::Always(rule) | Rule::Any(rule) | Rule::Programs(rule) => rule(failure),
        Rule::Write(rule) => {
            let write = failure.write.as_ref()?;
            let mut hypothesis = rule(write)?;
            // `--known` files list such a failure by the name of its violation.
            if write.disputed.anomaly == Anomaly::Overtaken {
                hypothesis.kind = Kind::Unnamed;
            }
            hypothesis.sentences.extend(caveats::all(write));
            Some(hypothesis)
        }
        Rule::Id(rule) => paths.iter().find_map(|path| rule(failure.assertion.as_ref()?, path)),
    };
    let mut hypothesis =
        RULES.iter().find_map(apply).unwrap_or_else(|| Hypothesis::unexplained("", u64::MAX));
    if let Some(assertion) = &failure.assertion {
        hypothesis.suspects = applications::compatible_suspects(assertion, &paths, hypothesis.suspects);
        hypothesis.culprit = applications::output_of_suite(failure).or(hypothesis.culprit);
    }
    if failure.run.has_programs && !hypothesis.kind.is_local() {
        hypothesis.sentences.extend(storage::revival(failure));
    }
    hypothesis
}

pub(super) use caveats::limits;
