//! Refutes a history of a versioned register by the versions that its operations show.
//!
//! The version only grows, and each one has a single value. A history without such a violation is left to the search.

use serde::{Deserialize, Serialize};

use super::{VersionedAction, VersionedOp, VersionedRegister, VersionedRet};
use crate::hash::HashMap;
use crate::history::{Completion, Operation};
use crate::models::refutation::{Explainer, Explanation, Linearize, Refutation};
use crate::recheck::MonitorFailure;
use crate::sort::sorted;
use crate::value::Value;
use crate::verdict::{Violation, ViolationKind};

type VersionedOperation = Operation<VersionedOp, VersionedRet>;

/// A version of the register, with its value if that is known.
type Version<'o> = (i64, Option<&'o Value>);

/// Returns the versions that a completed operation shows just before and just after its effect.
fn shown(operation: &VersionedOperation) -> Option<(Version<'_>, Version<'_>)> {
    match (&operation.op.action, operation.ret()?) {
        (VersionedAction::Put { value, version }, VersionedRet::Done(_)) => {
            Some(((*version, None), (version.checked_add(1)?, Some(value))))
        }
        (_, VersionedRet::Value(value, Some(version))) => {
            Some(((*version, Some(value)), (*version, Some(value))))
        }
        (_, VersionedRet::NoKey) => Some(((0, None), (0, None))),
        _ => None,
    }
}

/// Returns true if the operation is a put that would create `version`.
fn aims_at(operation: &VersionedOperation, (number, shown): Version<'_>) -> bool {
    matches!(&operation.op.action, VersionedAction::Put { value, version }
        if version.checked_add(1) == Some(number) && shown.is_none_or(|shown| shown == value))
}

fn may_take_effect(operation: &VersionedOperation) -> bool {
    !matches!(
        operation.completion,
        Completion::Fail | Completion::Ok(VersionedRet::Mismatch | VersionedRet::NoKey)
    )
}

fn is_initial((number, value): Version<'_>) -> bool {
    number == 0 && value.is_none_or(|value| *value == Value::Nil)
}

/// A proof that a history of a versioned register is not linearizable.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::models) enum VersionRefutation {
    /// `newer` precedes `older`, which shows a lower version.
    Older { newer: u32, older: u32 },
    /// Both puts have replaced the same version.
    Replaced { one: u32, other: u32 },
    /// Both show the same version, with different values.
    Forked { one: u32, other: u32 },
    /// No put can have created the version that `observer` shows. `put` would have, but failed or began too late.
    Uncreated { observer: u32, put: Option<u32> },
}

impl Linearize for VersionedRegister {
    type Refutation = VersionRefutation;

    fn linearize(
        &self,
        operations: &[&VersionedOperation],
    ) -> Result<Vec<u32>, MonitorFailure<VersionRefutation>> {
        let indexed = || (0u32..).zip(operations.iter().copied());
        // The first put that may have created each version.
        let mut creators = HashMap::<Version<'_>, &VersionedOperation>::default();
        for operation in operations.iter().filter(|operation| may_take_effect(operation)) {
            if let VersionedAction::Put { value, version } = &operation.op.action
                && let Some(next) = version.checked_add(1)
            {
                creators.entry((next, None)).or_insert(operation);
                creators.entry((next, Some(value))).or_insert(operation);
            }
        }
        let returns = indexed().filter_map(|(index, it)| Some((it.returned?, shown(it)?.1.0, index)));
        let mut returns = sorted(returns).into_iter().peekable();
        let (mut replacers, mut values) = (HashMap::default(), HashMap::default());
        let mut newest: Option<(i64, u32)> = None;
        for (index, operation) in indexed() {
            let Some((before, after)) = shown(operation) else { continue };
            while let Some((_, number, index)) = returns.next_if(|(at, ..)| *at < operation.invoked) {
                newest = newest.filter(|(known, _)| *known >= number).or(Some((number, index)));
            }
            if before.0 != after.0
                && let Some(one) = replacers.insert(before.0, index)
            {
                return Err(VersionRefutation::Replaced { one, other: index }.into());
            }
            if let Some((_, newer)) = newest.filter(|(number, _)| *number > before.0) {
                return Err(VersionRefutation::Older { newer, older: index }.into());
            }
            if !is_initial(before) && creators.get(&before).is_none_or(|put| operation.precedes(put)) {
                let put = indexed().find(|(_, put)| aims_at(put, before)).map(|(put, _)| put);
                return Err(VersionRefutation::Uncreated { observer: index, put }.into());
            }
            if let (number, Some(value)) = after {
                let (one, first) = *values.entry(number).or_insert((index, value));
                if first != value {
                    return Err(VersionRefutation::Forked { one, other: index }.into());
                }
            }
        }
        Err(MonitorFailure::Unclear)
    }
}

impl Refutation<VersionedRegister> for VersionRefutation {
    fn witness(&self) -> Vec<u32> {
        match *self {
            Self::Older { newer: one, older: other }
            | Self::Replaced { one, other }
            | Self::Forked { one, other } => vec![one, other],
            Self::Uncreated { observer, put } => put.into_iter().chain([observer]).collect(),
        }
    }

    fn holds(&self, _: &VersionedRegister, operations: &[&VersionedOperation]) -> bool {
        let at = |index: u32| operations[index as usize];
        let both = |one: u32, other: u32| shown(at(one)).zip(shown(at(other))).filter(|_| one != other);
        match *self {
            Self::Older { newer, older } => both(newer, older)
                .is_some_and(|((_, after), (before, _))| at(newer).precedes(at(older)) && after.0 > before.0),
            Self::Replaced { one, other } => both(one, other).is_some_and(|(one, other)| {
                one.0.0 < one.1.0 && (one.0.0, one.1.0) == (other.0.0, other.1.0)
            }),
            Self::Forked { one, other } => both(one, other).is_some_and(|((_, one), (_, other))| {
                one.0 == other.0 && one.1.zip(other.1).is_some_and(|(one, other)| one != other)
            }),
            Self::Uncreated { observer, .. } => shown(at(observer)).is_some_and(|(before, _)| {
                let creates = |put: &&VersionedOperation| {
                    aims_at(put, before) && may_take_effect(put) && !at(observer).precedes(put)
                };
                !is_initial(before) && !operations.iter().any(creates)
            }),
        }
    }

    fn explain(&self, explainer: &Explainer<'_, '_, VersionedRegister>) -> Violation {
        let by = |index| explainer.by(index);
        let versions = |index| shown(explainer.operation(index).1).expect("the refutation holds");
        let (kind, message, steps) = match *self {
            Self::Older { newer, older } => {
                let (high, low) = (versions(newer).1.0, versions(older).0.0);
                let message =
                    format!("{} found an old version, although {} had finished", by(older), by(newer));
                let steps = vec![
                    format!("after {}, the version is at least {high}", by(newer)),
                    format!("{} began later and found version {low}, but versions only grow", by(older)),
                ];
                (ViolationKind::Stale, message, steps)
            }
            Self::Replaced { one, other } => {
                let number = versions(one).0.0;
                let message = format!("{} and {} both replaced version {number}", by(one), by(other));
                let rule = "each put raises the version, so the second of them had to fail".to_owned();
                (ViolationKind::LostUpdate, message.clone(), vec![message, rule])
            }
            Self::Forked { one, other } => {
                let number = versions(one).1.0;
                let message = format!("{} and {} give version {number} two values", by(one), by(other));
                let rule = "only a put changes the value, and it also raises the version".to_owned();
                (ViolationKind::Forked, message.clone(), vec![message, rule])
            }
            Self::Uncreated { observer, put } => {
                let message = format!("{} found a version that no put can have created", by(observer));
                let excuse = put.map(|put| match may_take_effect(explainer.operation(put).1) {
                    true => format!("{} began only afterwards", by(put)),
                    false => format!("{} failed, so it must never take effect", by(put)),
                });
                (ViolationKind::Phantom, message.clone(), excuse.into_iter().chain([message]).collect())
            }
        };
        let wrong = match *self {
            Self::Uncreated { observer, .. } => Some(observer),
            _ => explainer.last_returned(&self.witness()),
        };
        explainer.violation(Explanation::from_steps(kind, message, steps), wrong, &self.witness())
    }
}
