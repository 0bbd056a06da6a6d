//! The operation history used in model checking. It records only the precedence order between operations, so that many
//! schedules share the same history.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};

use squall_checker::Spec;

use super::message::Digested;

/// The outcome of an operation.
#[derive(Clone)]
pub(super) enum Ending<R> {
    Returned(Digested<R>),
    /// The operation has had no effect.
    Failed,
    /// The operation may have had an effect, or may still have one.
    Unknown,
}

impl<R> Ending<R> {
    fn key(&self) -> Result<&Digested<R>, bool> {
        match self {
            Self::Returned(result) => Ok(result),
            Self::Failed => Err(true),
            Self::Unknown => Err(false),
        }
    }
}

impl<R> PartialEq for Ending<R> {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl<R> Eq for Ending<R> {}

impl<R> Hash for Ending<R> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.key().hash(hasher);
    }
}

impl<R: Debug> Debug for Ending<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Returned(result) => result.fmt(f),
            Self::Failed => f.write_str("a rejection"),
            Self::Unknown => f.write_str("no response"),
        }
    }
}

/// Identifies an operation by its client and its per-client sequence number.
type OperationId = (u32, usize);

/// An operation, its outcome so far, and the operations that returned before it was invoked.
pub(super) type Entry<O, R> = (Digested<O>, Ending<R>, BTreeSet<OperationId>);

pub(super) type History<O, R> = BTreeMap<OperationId, Entry<O, R>>;

fn operations_of<O, R>(history: &History<O, R>, client: u32) -> usize {
    history.keys().filter(|(owner, _)| *owner == client).count()
}

pub(super) fn invoke<O, R>(history: &mut History<O, R>, client: u32, operation: Digested<O>) {
    let returned =
        history.iter().filter(|(_, (_, ending, _))| ending.key().is_ok()).map(|(id, _)| *id).collect();
    history.insert((client, operations_of(history, client)), (operation, Ending::Unknown, returned));
}

/// Completes a client's latest operation. Returns false if this makes the history non-linearizable.
pub(super) fn complete<S: Spec>(
    spec: &S,
    history: &mut History<S::Op, S::Ret>,
    client: u32,
    ending: Ending<S::Ret>,
) -> bool {
    history.entry((client, operations_of(history, client) - 1)).and_modify(|entry| entry.1 = ending);
    let effective = history.iter().filter(|(_, (_, ending, _))| *ending != Ending::Failed);
    let mut partitions = BTreeMap::<_, Vec<_>>::new();
    effective.for_each(|one| partitions.entry(spec.partition(&one.1.0.value)).or_default().push(one));
    partitions.values().all(|left| has_order(spec, &spec.init_for(&left[0].1.0.value), left))
}

/// A history entry with its id.
type Named<'a, S> = (&'a OperationId, &'a Entry<<S as Spec>::Op, <S as Spec>::Ret>);

/// Returns true if the remaining operations can be linearized from `state`. Those without a result may be omitted.
fn has_order<S: Spec>(spec: &S, state: &S::State, left: &[Named<'_, S>]) -> bool {
    let can_be_next = |(next, (_, (operation, ending, earlier))): (usize, &Named<'_, S>)| {
        let result = ending.key().ok().map(|result| &result.value);
        let after = spec
            .step(state, &operation.value, result)
            .filter(|_| left.iter().all(|(id, _)| !earlier.contains(id)));
        after.is_some_and(|after| has_order(spec, &after, &[&left[..next], &left[next + 1..]].concat()))
    };
    left.iter().all(|(_, (_, ending, _))| ending.key().is_err()) || left.iter().enumerate().any(can_be_next)
}
