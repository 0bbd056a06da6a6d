//! The `versions` workload: puts, gets and removals are linearizable, and so are the versions that they return.
//!
//! ```text
//! put x 7 -> version 4      get x -> 7 at version 5       illegal: the put was applied twice
//! ```
//!
//! Each put increases its key's version by an arbitrary amount. Versions may restart after a removal, unless
//! they are store-wide (see `revisions`).

use std::borrow::Cow;
use std::collections::BTreeSet;

use squall_checker::spec::Pruning;
use squall_checker::{Operation, Spec, Value};

use super::{Answer, GuaranteeOp, Request};

/// The sequential specification of a versioned key-value store. It accepts any result for the other workloads'
/// requests, which have their own rules.
#[derive(Clone, Copy, Debug)]
pub struct VersionedStore;

/// The state of a key that exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Entry {
    value: i64,
    /// The key's version, or a lower bound if no response has revealed it yet.
    version: i64,
    is_shown: bool,
}

impl Spec for VersionedStore {
    type Op = GuaranteeOp;
    type Ret = Answer;
    type State = Option<Entry>;

    fn init(&self) -> Option<Entry> {
        None
    }

    fn step(
        &self,
        state: &Option<Entry>,
        op: &GuaranteeOp,
        answer: Option<&Answer>,
    ) -> Option<Option<Entry>> {
        let next = state.map_or(i64::MIN, |entry| entry.version.saturating_add(1));
        match (op.request, answer) {
            (Request::Put { value }, Some(&Answer::Version(version))) => {
                (version >= next).then_some(Some(Entry { value, version, is_shown: true }))
            }
            (Request::Put { value }, _) => Some(Some(Entry { value, version: next, is_shown: false })),
            (Request::Get, Some(Answer::Entry { value, version })) => {
                let entry = state.filter(|entry| *value == Value::Int(entry.value))?;
                let fits = *version == entry.version || !entry.is_shown && *version > entry.version;
                fits.then_some(Some(Entry { version: *version, is_shown: true, ..entry }))
            }
            (Request::Get, Some(_)) => state.is_none().then_some(None),
            (Request::Remove, Some(answer)) => (answer.has_removed() == state.is_some()).then_some(None),
            (Request::Remove, _) => Some(None),
            _ => Some(*state),
        }
    }

    fn partition<'a>(&self, op: &'a GuaranteeOp) -> Option<Cow<'a, str>> {
        Some(Cow::Borrowed(&op.key))
    }

    fn describe(&self, op: &GuaranteeOp, answer: Option<&Answer>) -> String {
        let call = match op.request.arguments() {
            serde_json::Value::Null => format!("{} {}", op.request.function(), op.key),
            arguments => format!("{} {} {arguments}", op.request.function(), op.key),
        };
        match (answer, answer.and_then(Answer::to_json)) {
            (Some(Answer::Version(version)), _) => format!("{call} -> version {version}"),
            (Some(Answer::Entry { value, version }), _) => format!("{call} -> {value} at version {version}"),
            (_, Some(result)) => format!("{call} -> {result}"),
            (_, None) => call,
        }
    }

    fn describe_state(&self, state: &Option<Entry>) -> String {
        match state {
            None => "nil".into(),
            Some(Entry { value, version, is_shown: true }) => format!("{value} at version {version}"),
            Some(Entry { value, .. }) => value.to_string(),
        }
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }
}

impl Pruning<Self> for VersionedStore {
    /// A get that finds a value does not count as read-only, because it may pin down the version in the model state.
    fn is_read_only(&self, op: &GuaranteeOp, answer: Option<&Answer>) -> bool {
        op.request == Request::Get && !matches!(answer, Some(Answer::Entry { .. }))
    }

    /// Marks indeterminate puts whose values were never read, so they can be pruned. Such a put matters only if it
    /// explains why a removal found the key, so the earliest ones are kept, one per such removal.
    fn unobserved(&self, operations: &[&Operation<GuaranteeOp, Answer>]) -> Vec<bool> {
        let answers = || operations.iter().filter_map(|operation| operation.ret());
        let value_of = |answer: &Answer| {
            if let Answer::Entry { value, .. } = answer { Some(value.clone()) } else { None }
        };
        let returned: BTreeSet<Value> = answers().filter_map(value_of).collect();
        let removals = answers().filter(|answer| answer.has_removed()).count();
        let mut unseen = 0;
        let marks = operations.iter().map(|operation| {
            let is_unseen = operation.returned.is_none()
                && operation.op.request.stored().is_some_and(|value| !returned.contains(&value));
            unseen += usize::from(is_unseen);
            is_unseen && unseen > removals
        });
        marks.collect()
    }
}
