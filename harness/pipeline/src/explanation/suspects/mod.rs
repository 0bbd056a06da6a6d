//! The causes that may lie behind a failure of programs, such as a missing fsync or a stall. One of them is reported only
//! if counterfactual runs ([`proof`]) have confirmed it.

pub(crate) mod faults;
pub(super) mod losses;
pub(super) mod proof;
mod stalls;

use squall_checker::SharedSort;
use squall_engine::trial::Counterfactual;

use super::facts::failure::Failure;
use super::hypothesis::{Hypothesis, Kind, Suspects};
use super::rules::{self, crashes};
use losses::Losses;

struct Suspect {
    /// The change that removes the suspect, and the hypothesis to report if it is confirmed.
    counterfactual: Counterfactual,
    hypothesis: Hypothesis,
    /// The time at which the suspect occurred, in milliseconds.
    at_ms: u64,
}

/// The losses of a failing run that count as suspects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LossScope {
    /// They count only if the trace links one of them to the failure.
    Implicated,
    All,
}

/// Returns the suspects that are compatible with what the trace shows, in the order in which to test them.
fn suspects(failure: &Failure<'_>, observed: &Hypothesis, scope: LossScope) -> Vec<Suspect> {
    let (losses, mut all) = (Losses::new(failure, observed), Vec::new());
    if observed.suspects != Suspects::None && (scope == LossScope::All || losses.are_implicated()) {
        all = losses.suspects();
    }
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

fn all_suspects(failure: &Failure<'_>, scope: LossScope) -> Vec<Suspect> {
    suspects(failure, &rules::observe(failure), scope)
}

/// Adds the confirmed cause to a hypothesis. Returns the sentences about the runs that have confirmed it.
pub(super) fn add_confirmed(hypothesis: &mut Hypothesis, failure: &Failure<'_>) -> Option<String> {
    let outcome = failure.run.outcome;
    let proof = outcome.proof.as_ref()?;
    let confirmed = match proof {
        Counterfactual::Loss { spared, from_ms } => {
            Losses::new(failure, hypothesis).suspect(spared, *from_ms)
        }
        _ => {
            suspects(failure, hypothesis, LossScope::All).into_iter().find(|one| one.counterfactual == *proof)
        }
    };
    let cause = confirmed?.hypothesis;
    // A confirmed loss of the write says the same as the hypothesis, in more detail.
    if cause.kind != Kind::Unnamed && hypothesis.suspects == Suspects::LostWrite {
        hypothesis.details.extend(hypothesis.sentences.remove(0).evidence);
    }
    // So does a confirmed disk error before an exit.
    if failure.exit().is_some() && matches!(proof, Counterfactual::Fault { .. }) {
        hypothesis.sentences.retain(|own| !cause.sentences.iter().any(|other| own.shares_evidence(other)));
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
    Some(proof::in_words(failure.run, proof, outcome.comparison))
}
