//! Jepsen's and Maelstrom's models for eventually consistent systems. They are weaker than linearizability.
//!
//! Each model is a rule about counts or final reads, evaluated directly in near-linear time. None produces
//! certificates.

mod causal_reverse;
mod counter_bounds;
mod final_set;
mod final_sums;
mod set_full;
mod total_queue;

use std::fmt::Debug;
use std::sync::Arc;

use super::decided_outcome;
use super::refutation::Explanation;
use crate::history::{History, Indexed, OpId};
use crate::judged_history::TypedHistory;
use crate::model::ModelHistory;
use crate::other_keys::name_other_keys;
use crate::spec::Spec;
use crate::verdict::{Bounds, CheckOutcome, PartitionOutcome, Verdict, ViolationKind};
use crate::verify::NotProven;

pub(crate) use causal_reverse::CAUSAL_REVERSE;
pub(crate) use counter_bounds::COUNTER_BOUNDS;
pub(crate) use final_set::FINAL_SET;
pub(crate) use final_sums::EVENTUAL_COUNTER;
pub(crate) use set_full::SET_FULL;
pub(crate) use total_queue::TOTAL_QUEUE;

/// An operation on an object, paired with its ID.
type ObjectOperation<'h, S> = Indexed<'h, <S as Spec>::Op, <S as Spec>::Ret>;

/// The result of checking one object against an eventual consistency rule.
enum RuleVerdict {
    Holds,
    /// The rule holds vacuously: no operation made a relevant observation.
    Unobserved,
    /// The rule could not be evaluated, for the given reason.
    Undecided(&'static str),
    /// The rule is violated. Holds the anomaly kind, the message and the witness operations, of which the last has
    /// the wrong result.
    Broken(ViolationKind, String, Vec<OpId>),
}

/// A consistency rule for the operations on one object. `S` formats the operations and partitions them by key.
trait Rule<S: Spec> {
    /// The name of the check.
    const NAME: &'static str;
    /// The reason reported with a vacuous verdict.
    const UNOBSERVED: &'static str;

    /// Evaluates the rule on `operations`, which are sorted by invocation time.
    fn evaluate(spec: &S, operations: &[ObjectOperation<'_, S>]) -> RuleVerdict;
}

/// Wraps `history` so that it is checked by the rule `R`.
fn judged<'a, S: Spec + Debug + Send + 'static, R: Rule<S>>(
    spec: S,
    history: History<S::Op, S::Ret>,
) -> ModelHistory<'a> {
    Arc::new(TypedHistory {
        spec,
        history: Arc::new(history),
        checker: check::<S, R>,
        verifier: |_, _, _, _| Err(NotProven::NoCertificates("this model evaluates its definition directly")),
    })
}

fn check<S: Spec, R: Rule<S>>(spec: &S, history: &History<S::Op, S::Ret>, _: &Bounds<'_>) -> CheckOutcome {
    let (mut violations, mut partitions, mut undecided) = (Vec::new(), Vec::new(), None);
    for (key, ids) in history.partitions(|op| spec.partition(op)) {
        let operations: Vec<_> = ids.iter().map(|id| (*id, history.get(*id))).collect();
        let verdict = match R::evaluate(spec, &operations) {
            RuleVerdict::Holds => Verdict::Valid,
            RuleVerdict::Unobserved => Verdict::Vacuous,
            RuleVerdict::Undecided(reason) => {
                undecided = Some(reason.to_owned());
                Verdict::Unknown
            }
            RuleVerdict::Broken(kind, message, witness) => {
                let key = (!key.is_empty()).then_some(&*key);
                violations.push(Explanation::from_steps(kind, message, Vec::new()).violation(
                    R::NAME,
                    key,
                    witness.last().copied(),
                    witness,
                ));
                Verdict::Invalid
            }
        };
        partitions.push(PartitionOutcome {
            key: key.into_owned(),
            operations: ids.len(),
            verdict,
            certificate: None,
        });
    }
    name_other_keys(spec, history, &mut violations);
    let is_vacuous = partitions.iter().all(|partition| partition.verdict == Verdict::Vacuous);
    let outcome = decided_outcome(R::NAME, violations, partitions, is_vacuous.then_some(R::UNOBSERVED));
    match undecided {
        Some(_) => {
            CheckOutcome { verdict: outcome.verdict.max(Verdict::Unknown), reason: undecided, ..outcome }
        }
        None => outcome,
    }
}
