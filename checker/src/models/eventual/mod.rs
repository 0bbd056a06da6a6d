//! The models of Jepsen and Maelstrom for systems that are only eventually consistent. They ask less than linearizability.
//!
//! Each is a rule about counts or last reads that is evaluated directly, in near-linear time. Their verdicts have no certificates.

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
use crate::spec::Spec;
use crate::verdict::{Bounds, CheckOutcome, PartitionOutcome, Verdict};
use crate::verify::NotProven;

pub(crate) use final_sums::EVENTUAL_COUNTER;
pub(crate) use set_full::SET_FULL;
pub(crate) use total_queue::TOTAL_QUEUE;

/// An operation of an object, with its id.
type ObjectOperation<'h, S> = Indexed<'h, <S as Spec>::Op, <S as Spec>::Ret>;

/// The verdict of a rule on one object.
enum RuleVerdict {
    Holds,
    /// No operation observed what the rule is about.
    Unobserved,
    /// The rule could not be evaluated, for this reason.
    Undecided(&'static str),
    /// The kind of the anomaly, its sentence, and the operations that show it.
    Broken(&'static str, String, Vec<OpId>),
}

/// A rule for the operations of one object, which `S` describes and splits by key.
trait Rule<S: Spec> {
    /// The name of the check.
    const NAME: &'static str;
    /// The reason of a vacuous verdict.
    const UNOBSERVED: &'static str;

    /// Evaluates the rule. The operations are in the order of their invocations.
    fn evaluate(operations: &[ObjectOperation<'_, S>]) -> RuleVerdict;
}

/// Returns a history that a rule judges.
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
        let verdict = match R::evaluate(&operations) {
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
    let is_vacuous = partitions.iter().all(|partition| partition.verdict == Verdict::Vacuous);
    let outcome = decided_outcome(R::NAME, violations, partitions, is_vacuous.then_some(R::UNOBSERVED));
    match undecided {
        Some(_) => {
            CheckOutcome { verdict: outcome.verdict.max(Verdict::Unknown), reason: undecided, ..outcome }
        }
        None => outcome,
    }
}
