//! Checks a key-value store whose writes and deletes return a result: whether the key existed, its previous value, or a
//! version.
//!
//! ```text
//! put x 1       delete x -> found       delete x -> found          the second delete cannot find the key
//! put x 1 -> version 7                  put x 2 -> version 7       two values have one version
//! ```
//!
//! Versions may be per key or global. Either way, each new value of a key must have a higher version than the previous
//! value. Versions may restart after a delete.

use std::borrow::Cow;
use std::sync::Arc;

use crate::format::{Ending, Recording, WriteResult};
use crate::history::{Completion, History, OpId, Operation};
use crate::isolation::IsolationLevel;
use crate::judged_history::JudgedHistory;
use crate::kv::{KvOp, KvRet, KvSpec};
use crate::model::ModelHistory;
use crate::models::interpretation::judged_at;
use crate::render::Lane;
use crate::spec::{Call, Effect, Pruning, Spec};
use crate::value::Value;
use crate::verdict::{Bounds, CheckOutcome, Verdict};
use crate::verify::NotProven;

/// The specification of a key-value store whose writes and deletes return results.
#[derive(Debug)]
struct ReturningStore(KvSpec);

type ReturningRet = (KvRet, Option<WriteResult>);

/// A key's value, and the last version returned by a write since the key was created.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct VersionedValue {
    value: Value,
    version: Option<i64>,
}

impl Spec for ReturningStore {
    type Op = KvOp;
    type Ret = ReturningRet;
    type State = VersionedValue;

    fn init(&self) -> VersionedValue {
        VersionedValue { value: self.0.init(), version: None }
    }

    fn init_for(&self, op: &KvOp) -> VersionedValue {
        VersionedValue { value: self.0.init_for(op), version: None }
    }

    fn step(&self, state: &VersionedValue, op: &KvOp, ret: Option<&ReturningRet>) -> Option<VersionedValue> {
        let value = self.0.step(&state.value, op, ret.map(|(ret, _)| ret))?;
        let mut version = if matches!(op, KvOp::Delete { .. }) { None } else { state.version };
        let is_legal = match ret.and_then(|(_, result)| result.as_ref()) {
            None => true,
            Some(WriteResult::Existed(existed)) => *existed == (state.value != Value::Nil),
            Some(WriteResult::Previous(previous)) => self.0.same(&state.value, previous),
            Some(WriteResult::Current(current)) => self.0.same(&value, current),
            // Some stores keep the version if the value stays the same.
            Some(WriteResult::Version(new)) => {
                version.replace(*new).is_none_or(|last| *new > last || (*new == last && value == state.value))
            }
        };
        is_legal.then_some(VersionedValue { value, version })
    }

    fn partition<'a>(&self, op: &'a KvOp) -> Option<Cow<'a, str>> {
        self.0.partition(op)
    }

    fn describe(&self, op: &KvOp, ret: Option<&ReturningRet>) -> String {
        let words = self.0.describe(op, ret.map(|(ret, _)| ret));
        match ret.and_then(|(_, result)| result.as_ref()) {
            None => words,
            Some(WriteResult::Existed(true)) => format!("{words} -> found"),
            Some(WriteResult::Existed(false)) => format!("{words} -> not found"),
            Some(WriteResult::Previous(previous)) => format!("{words} -> was {previous}"),
            Some(WriteResult::Current(current)) => format!("{words} -> {current}"),
            Some(WriteResult::Version(version)) => format!("{words} -> version {version}"),
        }
    }

    fn describe_state(&self, VersionedValue { value, version }: &VersionedValue) -> String {
        version.map_or_else(|| value.to_string(), |version| format!("{value} at version {version}"))
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }
}

/// Delegates to the plain store's pruning rules, whose constraints on values also hold here.
impl Pruning<Self> for ReturningStore {
    fn is_read_only(&self, op: &KvOp, ret: Option<&ReturningRet>) -> bool {
        self.0.is_read_only(op, ret.map(|(ret, _)| ret))
    }

    fn is_interchangeable(&self, one: Call<'_, Self>, other: Call<'_, Self>) -> bool {
        one == other
    }

    fn needed_effect(
        &self,
        state: &VersionedValue,
        (op, (ret, _)): (&KvOp, &ReturningRet),
    ) -> Option<Effect> {
        self.0.needed_effect(&state.value, (op, ret))
    }

    fn possible_effect(
        &self,
        (op, ret): Call<'_, Self>,
        (goal, (goal_ret, _)): (&KvOp, &ReturningRet),
    ) -> Effect {
        self.0.possible_effect((op, ret.map(|(ret, _)| ret)), (goal, goal_ret))
    }

    fn state_bytes(&self, state: &VersionedValue) -> usize {
        self.0.state_bytes(&state.value)
    }
}

/// A history with (`full`) and without (`plain`) its write results. `plain` is checked first, because that is faster
/// and produces better explanations.
#[derive(Debug)]
struct HistoryWithResults<'a> {
    plain: ModelHistory<'a>,
    full: ModelHistory<'a>,
}

/// Attaches the recorded write results to `history`. `plain` checks the same history without the results.
pub(super) fn with_results<'a>(
    recording: &Recording<'_>,
    (spec, history): (KvSpec, &History<KvOp, KvRet>),
    plain: ModelHistory<'a>,
) -> ModelHistory<'a> {
    let results = &recording.notes.write_results;
    let result = |id: OpId| {
        let offset = recording.operation(id).completion?.offset;
        results.binary_search_by_key(&offset, |(offset, _)| *offset).ok().map(|at| results[at].1.clone())
    };
    let operations = history.iter().map(|(id, operation)| {
        let Operation { process, op, invoked, returned, completion } = operation.clone();
        let completion = match completion {
            Completion::Ok(ret) => Completion::Ok((ret, result(id))),
            Completion::Fail => Completion::Fail,
            Completion::Info => Completion::Info,
        };
        Operation { process, op, invoked, returned, completion }
    });
    let full = History::from_sorted(operations.collect());
    let full = judged_at(IsolationLevel::StrictSerializable, ReturningStore(spec), full);
    Arc::new(HistoryWithResults { plain, full })
}

impl JudgedHistory for HistoryWithResults<'_> {
    fn len(&self) -> usize {
        self.full.len()
    }

    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome {
        let plain = self.plain.check(bounds);
        if plain.verdict == Verdict::Invalid { plain } else { self.full.check(bounds) }
    }

    fn describe(&self, id: OpId) -> String {
        self.full.describe(id)
    }

    fn ending(&self, id: OpId) -> Ending {
        self.full.ending(id)
    }

    fn lane(&self, id: OpId) -> Lane {
        self.full.lane(id)
    }

    /// Verifies the certificate. A violation in the history without write results also holds for the full history.
    fn verify(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Result<(), NotProven> {
        match outcome.verdict {
            Verdict::Invalid => {
                self.plain.verify(outcome, bounds).or_else(|_| self.full.verify(outcome, bounds))
            }
            _ => self.full.verify(outcome, bounds),
        }
    }
}
