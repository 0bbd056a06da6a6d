//! Verifies by exhaustive search that a set of transactions has no serial order, or no snapshot order.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::super::history::{Datatype, StepEffect, StoredStep, TransactionHistory};
use crate::hash::HashSet;
use crate::history::{Completion, OpId, Operation, ProcessId};
use crate::isolation::{ConsistencyLevel, CycleScope, IsolationLevel};
use crate::spec::Spec;
use crate::verdict::StopSignal;
use crate::verify::{NotProven, ReducedOperation, refute};

/// The maximum total number of values across all explored states, which bounds memory use.
const VALUES_MAX: usize = 32_000_000;

/// Verifies that the `kept` transactions have no valid order at `level`, which implies that the full history has none.
/// See [`Reduction::Transactions`](crate::Reduction::Transactions).
///
/// Aborted transactions are ignored, as are list elements appended by transactions outside `kept`. A register read that
/// may have observed a transaction outside `kept` is treated as unknown.
///
/// # Errors
/// [`NotProven`] if a valid order exists, if there are too many orders to try, or if the level does not require one.
pub(in super::super) fn no_order(
    history: &TransactionHistory,
    level: ConsistencyLevel,
    kept: &[OpId],
    positions_max: usize,
    stop: &StopSignal<'_>,
) -> Result<(), NotProven> {
    // Without predicate reads, repeatable read is equivalent to serializability.
    let is_serial = level.base().implies(IsolationLevel::RepeatableRead);
    if !is_serial && level.base() != IsolationLevel::SnapshotIsolation {
        return Err(NotProven::NoCertificates("the level requires neither a serial order nor snapshots"));
    }
    let effective = (0..history.count()).filter(|id| !history.is_aborted(*id));
    let (kept, others): (Vec<u32>, Vec<u32>) =
        effective.partition(|id| kept.binary_search(&OpId(*id)).is_ok());
    let mut named = HashSet::default();
    let steps: Vec<&StoredStep> = kept.iter().flat_map(|id| history.steps(*id)).collect();
    for step in &steps {
        match history.effect(**step) {
            StepEffect::Write(value) => drop(named.insert((step.key, value))),
            StepEffect::Read(observed) => named.extend(observed.iter().map(|value| (step.key, *value))),
            StepEffect::UnknownRead => {}
        }
    }
    let written = others.iter().flat_map(|id| history.steps(*id)).filter_map(|step| {
        let StepEffect::Write(value) = history.effect(*step) else { return None };
        Some((step.key, value)).filter(|write| named.contains(write))
    });
    let execution = Execution { history, scope: level.scope(), hidden: written.collect() };
    let mut operations = Vec::new();
    for id in &kept {
        let parts: &[Part] = if is_serial || !execution.reads_and_writes(*id) {
            &[Part::Whole]
        } else {
            &[Part::Begin, Part::Commit]
        };
        operations.extend(parts.iter().map(|part| execution.operation(*id, *part)));
    }
    let positions_max = positions_max.min(VALUES_MAX / (steps.len() + kept.len()).max(1));
    refute(&execution, &operations, positions_max, stop)
}

/// A phase of a transaction that executes atomically.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Part {
    /// The transaction takes its snapshot and reads.
    Begin,
    /// The transaction's writes take effect.
    Commit,
    /// The transaction begins and commits in one step.
    Whole,
}

/// The state of all keys and processes at one point in an execution.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct ExecutionState {
    /// The values of the keys that were written, ordered by key.
    values: Vec<(u32, u32)>,
    /// The latest transaction that each process has begun.
    latest: BTreeMap<u64, u32>,
    /// The transactions that have begun and not committed.
    open: BTreeSet<u32>,
}

/// A sequential specification in which transactions begin and commit. An operation is a transaction ID and a phase.
struct Execution<'h> {
    history: &'h TransactionHistory,
    scope: CycleScope,
    /// The `(key, value)` pairs written by transactions that are excluded from the search.
    hidden: HashSet<(u32, u32)>,
}

impl Execution<'_> {
    /// Returns true if a transaction both reads and writes. Any other transaction can begin and commit in one step.
    fn reads_and_writes(&self, id: u32) -> bool {
        let effects = || self.history.steps(id).iter().map(|step| self.history.effect(*step));
        self.history.is_committed(id)
            && effects().any(|effect| matches!(effect, StepEffect::Write(_)))
            && effects().any(|effect| matches!(effect, StepEffect::Read(_)))
    }

    /// Returns true if two transactions write the same key.
    fn conflict(&self, one: u32, other: u32) -> bool {
        let mut writes = self
            .history
            .steps(one)
            .iter()
            .filter(|step| matches!(self.history.effect(**step), StepEffect::Write(_)));
        writes.any(|step| {
            self.history.effects(other, step.key).any(|effect| matches!(effect, StepEffect::Write(_)))
        })
    }

    /// Converts a transaction phase to an operation. Unless the level requires real-time order, all operations get the
    /// same time interval.
    fn operation(&self, id: u32, part: Part) -> ReducedOperation<Self> {
        let stored = self.history.stored(id);
        let is_committed = self.history.is_committed(id);
        let keeps_time = self.scope == CycleScope::RealTimeOrder;
        let (invoked, returned) = if keeps_time { (stored.invoked, stored.returned) } else { (0, 0) };
        let operation = Operation {
            process: ProcessId(stored.process),
            op: (id, part),
            invoked,
            returned: is_committed.then_some(returned),
            completion: if is_committed { Completion::Ok(()) } else { Completion::Info },
        };
        (OpId(id), operation)
    }

    /// Applies a step to `values`. Returns false if it is a read that does not match them.
    fn run(&self, step: StoredStep, observes: bool, values: &mut Vec<(u32, u32)>) -> bool {
        let is_hidden = |value: &u32| self.hidden.contains(&(step.key, *value));
        let is_register = self.history.datatype() == Datatype::Register;
        match self.history.effect(step) {
            StepEffect::Write(value) if is_register || !is_hidden(&value) => {
                if is_register {
                    values.retain(|(key, _)| *key != step.key);
                }
                values.insert(values.partition_point(|(key, _)| *key <= step.key), (step.key, value));
                true
            }
            StepEffect::Read(observed) if observes && !(is_register && observed.iter().any(is_hidden)) => {
                let current = values.iter().filter(|(key, _)| *key == step.key).map(|(_, value)| value);
                let is_unwritten = current.clone().next().is_none();
                let initial = self.history.initial_state(step.key).iter().filter(|_| is_unwritten);
                current.chain(initial).eq(observed.iter().filter(|value| !is_hidden(value)))
            }
            _ => true,
        }
    }
}

impl Spec for Execution<'_> {
    type Op = (u32, Part);
    type Ret = ();
    type State = ExecutionState;

    fn init(&self) -> ExecutionState {
        ExecutionState::default()
    }

    fn step(
        &self,
        before: &ExecutionState,
        (id, part): &Self::Op,
        returned: Option<&()>,
    ) -> Option<ExecutionState> {
        let is_possible = match part {
            Part::Commit => before.open.contains(id),
            Part::Begin | Part::Whole => !before.open.iter().any(|open| self.conflict(*open, *id)),
        };
        let mut after = is_possible.then(|| before.clone())?;
        if self.scope >= CycleScope::SessionOrder {
            let latest = after.latest.entry(self.history.stored(*id).process).or_default();
            if returned.is_some() && *id < *latest {
                return None;
            }
            *latest = (*latest).max(*id);
        }
        let observes = returned.is_some() && *part != Part::Commit;
        self.history
            .steps(*id)
            .iter()
            .all(|step| self.run(*step, observes, &mut after.values))
            .then_some(())?;
        after.open.remove(id);
        if *part == Part::Begin {
            after.values.clone_from(&before.values);
            after.open.insert(*id);
        }
        Some(after)
    }
}
