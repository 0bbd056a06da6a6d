//! The convergence check: every replica must eventually reflect all updates.
//!
//! ```text
//! add 1 at n1      add 2 at n2      (the system is quiet)      read at n1 -> 1 2      read at n2 -> 2      1 is lost
//! ```
//!
//! An eventually consistent system may serve arbitrarily stale reads while updates are arriving, so only the final
//! reads, which begin after all updates, are checked. Give the system enough time to settle before those reads.

use std::borrow::Cow;

use super::counter::{Counter, CounterAction, CounterRet};
use super::decided_outcome;
use super::refutation::Explanation;
use super::set::{Set, SetAction, SetRet};
use crate::check::Check;
use crate::hash::{HashMap, IndexMap};
use crate::history::{Completion, History, Indexed, OpId};
use crate::other_keys::name_other_keys;
use crate::phrases::by;
use crate::spec::Spec;
use crate::verdict::{Bounds, CheckKind, CheckOutcome, PartitionOutcome, Verdict, Violation, ViolationKind};

/// The name of the check.
const NAME: &str = CheckKind::Convergence.name();

/// Checks that final reads reflect every acknowledged update, and no update that was never requested.
#[derive(Clone, Copy, Debug)]
struct Convergence;

impl Set {
    /// Returns the set convergence check: final reads must contain every acknowledged element.
    pub fn convergence() -> Box<dyn Check<Self>> {
        Box::new(Convergence)
    }
}

impl Counter {
    /// Returns the counter convergence check: final reads must return the sum of all acknowledged additions.
    pub fn convergence() -> Box<dyn Check<Self>> {
        Box::new(Convergence)
    }
}

/// An operation paired with its index in the history.
type Numbered<'h, S> = Indexed<'h, <S as Spec>::Op, <S as Spec>::Ret>;

/// An object whose updates can be applied in any order.
trait Mergeable: Spec {
    /// Returns true if an operation changes the object.
    fn is_update(op: &Self::Op) -> bool;

    /// Returns the anomaly in a final read, if any: its kind, its message and a witness update.
    fn anomaly(
        &self,
        updates: &[Numbered<'_, Self>],
        read: Numbered<'_, Self>,
    ) -> Option<(ViolationKind, String, Option<OpId>)>;
}

impl<S: Mergeable> Check<S> for Convergence {
    fn name(&self) -> Cow<'static, str> {
        Cow::Borrowed(NAME)
    }

    fn check(&self, spec: &S, history: &History<S::Op, S::Ret>, _: &Bounds<'_>) -> CheckOutcome {
        let mut objects: IndexMap<String, Vec<Numbered<'_, S>>> = IndexMap::default();
        for (id, operation) in history.iter() {
            let object = spec.partition(&operation.op).unwrap_or_default().into_owned();
            objects.entry(object).or_default().push((id, operation));
        }
        let (mut violations, mut partitions) = (Vec::new(), Vec::new());
        for (key, operations) in objects {
            let (updates, reads): (Vec<_>, Vec<_>) =
                operations.iter().copied().partition(|(_, operation)| S::is_update(&operation.op));
            let ends = updates.iter().map(|(_, update)| update.returned.unwrap_or(update.invoked));
            let last = ends.max().unwrap_or(0);
            let final_reads = || reads.iter().filter(|(_, read)| read.invoked > last && read.ret().is_some());
            let found = final_reads().find_map(|read| Some((read, spec.anomaly(&updates, *read)?)));
            let violation = found.map(|((read, _), (kind, message, update))| -> Violation {
                let operations = update.into_iter().chain([*read]).collect();
                Explanation::from_steps(kind, message, Vec::new()).violation(
                    NAME,
                    Some(&key),
                    Some(*read),
                    operations,
                )
            });
            let verdict = match violation {
                Some(_) => Verdict::Invalid,
                None if final_reads().next().is_none() => Verdict::Vacuous,
                None => Verdict::Valid,
            };
            violations.extend(violation);
            partitions.push(PartitionOutcome {
                key,
                operations: operations.len(),
                verdict,
                certificate: None,
            });
        }
        name_other_keys(spec, history, &mut violations);
        let is_vacuous = partitions.iter().all(|partition| partition.verdict == Verdict::Vacuous);
        let vacuous = is_vacuous.then_some("no read began after the last update: nothing to check");
        decided_outcome(NAME, violations, partitions, vacuous)
    }
}

impl Mergeable for Set {
    fn is_update(op: &Self::Op) -> bool {
        op.action != SetAction::Read
    }

    fn anomaly(
        &self,
        updates: &[Numbered<'_, Self>],
        (_, read): Numbered<'_, Self>,
    ) -> Option<(ViolationKind, String, Option<OpId>)> {
        let Some(SetRet::Elements(elements)) = read.ret() else { return None };
        let mut shown: HashMap<_, usize> = HashMap::default();
        for element in &**elements {
            *shown.entry(element).or_default() += 1;
        }
        let reader = format!("the final read by process {}", read.process);
        for (id, update) in updates {
            let SetAction::Add { element } = &update.op.action else { continue };
            match (shown.remove(element), &update.completion) {
                (None, Completion::Ok(_)) => {
                    let message = format!(
                        "{reader} does not show {element}, although {} was acknowledged",
                        by(self, update)
                    );
                    return Some((ViolationKind::Lost, message, Some(*id)));
                }
                (Some(2..), _) => {
                    return Some((
                        ViolationKind::Duplicated,
                        format!("{reader} shows {element} more than once"),
                        Some(*id),
                    ));
                }
                (Some(_), Completion::Fail) => {
                    let message =
                        format!("{reader} shows {element} although {} had failed", by(self, update));
                    return Some((ViolationKind::Phantom, message, Some(*id)));
                }
                _ => {}
            }
        }
        let phantom = elements.iter().find(|element| shown.contains_key(element))?;
        Some((ViolationKind::Phantom, format!("{reader} shows {phantom}, which no operation added"), None))
    }
}

impl Mergeable for Counter {
    fn is_update(op: &Self::Op) -> bool {
        op.action != CounterAction::Read
    }

    fn anomaly(
        &self,
        updates: &[Numbered<'_, Self>],
        (_, read): Numbered<'_, Self>,
    ) -> Option<(ViolationKind, String, Option<OpId>)> {
        let Some(CounterRet::Sum(sum)) = read.ret() else { return None };
        let (mut acknowledged, mut least, mut most) = (0_i128, 0_i128, 0_i128);
        for (_, update) in updates {
            let CounterAction::Add { amount } = update.op.action else { continue };
            match update.completion {
                Completion::Ok(_) => acknowledged += i128::from(amount),
                Completion::Info => {
                    least += i128::from(amount.min(0));
                    most += i128::from(amount.max(0));
                }
                Completion::Fail => {}
            }
        }
        let possible = acknowledged + least..=acknowledged + most;
        if possible.contains(&i128::from(*sum)) {
            return None;
        }
        let kind = if i128::from(*sum) < *possible.start() {
            ViolationKind::Lost
        } else {
            ViolationKind::Duplicated
        };
        let expected = if possible.start() == possible.end() {
            format!("the acknowledged additions sum to {acknowledged}")
        } else {
            format!(
                "the acknowledged additions sum to {acknowledged}, or {} to {} with indeterminate ones included",
                possible.start(),
                possible.end()
            )
        };
        Some((kind, format!("the final read by process {} shows {sum}, but {expected}", read.process), None))
    }
}
