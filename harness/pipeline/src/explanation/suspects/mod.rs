//! The causes that may lie behind a failure of programs, such as a missing fsync or a stall. One of them is reported only
//! if counterfactual runs ([`proof`]) have confirmed it.

mod faults;
pub(super) mod losses;
pub(super) mod proof;
mod stalls;

use squall_checker::SharedSort;
use squall_engine::trial::Counterfactual;

use super::facts::failure::Failure;
use super::hypothesis::{Hypothesis, Kind, Suspects};
use super::rules::{self, crashes};

struct Suspect {
    /// The change that removes the suspect, and the hypothesis to report if it is confirmed.
    counterfactual: Counterfactual,
    hypothesis: Hypothesis,
    /// The time at which the suspect occurred, in milliseconds.
    at_ms: u64,
}

/// Returns the suspects that are compatible with what the trace shows, in the order in which to test them.
fn suspects(failure: &Failure<'_>, observed: &Hypothesis) -> Vec<Suspect> {
    let mut all =
        if observed.suspects == Suspects::None { Vec::new() } else { losses::suspects(failure, observed) };
    if observed.suspects == Suspects::All {
        all.extend(stalls::suspect(failure));
        all.extend(faults::suspects(failure));
    }
    // A loss that is not linked to the write is the weakest suspect, because nearly every power loss has one.
    if failure.write.is_some() {
        all.sort_shared_by_key(|one| {
            matches!(one.counterfactual, Counterfactual::Loss { .. }) && one.hypothesis.kind == Kind::Unnamed
        });
    }
    all
}

fn all_suspects(failure: &Failure<'_>) -> Vec<Suspect> {
    suspects(failure, &rules::observe(failure))
}

/// Adds the confirmed cause to a hypothesis. Returns the sentences about the runs that have confirmed it.
pub(super) fn add_confirmed(hypothesis: &mut Hypothesis, failure: &Failure<'_>) -> Option<String> {
    let outcome = failure.run.outcome;
    let proof = outcome.proof.as_ref()?;
    let cause =
        suspects(failure, hypothesis).into_iter().find(|one| one.counterfactual == *proof)?.hypothesis;
    // A confirmed loss of the write says the same as the hypothesis, in more detail.
    if cause.kind != Kind::Unnamed && hypothesis.suspects == Suspects::LostWrite {
        hypothesis.details.extend(hypothesis.sentences.remove(0).evidence);
    }
    hypothesis.sentences.extend(cause.sentences);
    // How a crash came about does not matter if a write was simply not durable yet.
    if cause.kind != Kind::AcknowledgedBeforeSync && cause.kind != Kind::AcknowledgedWithoutSync {
        hypothesis.details.extend(crashes::context(failure, &cause.party, cause.at_us.min(failure.at_us())));
    }
    if cause.kind != Kind::Unnamed {
        hypothesis.kind = cause.kind;
    }
    hypothesis.party = cause.party;
    hypothesis.culprit = cause.culprit.or(hypothesis.culprit.take());
    Some(proof::in_words(proof, outcome.comparison))
}
