//! Checks a recorded collection straight from its table, without building typed operations.
//!
//! Only a valid verdict is reached this way. Anything else, and any request to describe an operation, builds the typed
//! history, which also words all errors.

use std::borrow::Cow;
use std::fmt::Debug;
use std::sync::{Arc, OnceLock};

use super::shapes::{shape, shapes};
use super::{Method, NONE, Packable, PackedHistory, PackedOperation};
use crate::certificate::Reduction;
use crate::format::OperationTable;
use crate::format::{Ending, FormatError, RecordedSpec, Recording};
use crate::hash::HashMap;
use crate::history::{Completion, OpId, op_id};
use crate::judged_history::{Checker, JudgedHistory, TypedHistory, Verifier};
use crate::linearizable::{PartitionCheck, PartitionVerdict, TypedPartitions, conclude};
use crate::longest_order::LongestOrder;
use crate::model::ModelHistory;
use crate::parallel::map_range;
use crate::render::Lane;
use crate::spec::MonitorVerdict;
use crate::verdict::{Bounds, CheckOutcome, LegalStep, StopSignal, Violation};
use crate::verify::NotProven;

/// The column that holds an operation's element.
#[derive(Clone, Copy, Debug)]
enum ElementColumn {
    None,
    Input,
    Output,
}

/// How a model interprets a recorded operation.
#[derive(Clone, Copy, Debug)]
struct RowMeaning {
    method: Method,
    ending: Ending,
    column: ElementColumn,
}

/// A recorded history of collections.
#[derive(Debug)]
struct TableHistory<'a, S: RecordedSpec> {
    spec: S,
    recording: Recording<'a>,
    meanings: Vec<RowMeaning>,
    checker: Checker<S>,
    verifier: Verifier<S>,
    typed: OnceLock<TypedHistory<S>>,
}

/// Parses a recording for a linearizability check. `checker` and `verifier` apply to its typed history.
pub(in crate::models) fn read_collection<'a, S: Packable + RecordedSpec + Copy + Debug + Send + 'static>(
    recording: &Recording<'a>,
    spec: S,
    checker: Checker<S>,
    verifier: Verifier<S>,
) -> Result<ModelHistory<'a>, FormatError> {
    match recording.table().and_then(|table| meanings(table, &|index| interpret::<S>(table, index))) {
        Some(meanings) => {
            let (recording, typed) = (recording.clone(), OnceLock::new());
            Ok(Arc::new(TableHistory { spec, recording, meanings, checker, verifier, typed }))
        }
        None => crate::models::recorded::read_typed(recording, spec, checker, verifier),
    }
}

/// Returns the meaning of one operation, or `None` if the model cannot read or pack it.
fn interpret<S: Packable + RecordedSpec>(table: &OperationTable, index: usize) -> Option<RowMeaning> {
    let raw = table.get(index);
    let (op, completion) = S::read(&raw).ok()?;
    let ret = if let Completion::Ok(ret) = &completion { Some(ret) } else { None };
    let (method, element) = S::unpack(&op, ret);
    let column = match element {
        None => ElementColumn::None,
        Some(_) if element == raw.input.as_ref() => ElementColumn::Input,
        Some(_) if element == raw.output.as_ref() => ElementColumn::Output,
        Some(_) => return None,
    };
    (method != Method::Other).then(|| RowMeaning { method, ending: Ending::from(&completion), column })
}

/// Returns the meaning of each operation, or `None` unless they form a sorted, well-formed history.
fn meanings(
    table: &OperationTable,
    interpret: &dyn Fn(usize) -> Option<RowMeaning>,
) -> Option<Vec<RowMeaning>> {
    // An empty key and a missing one would be the same partition.
    if table.key_names().contains("") {
        return None;
    }
    let (mut meanings, mut by_shape) = (Vec::with_capacity(table.len()), vec![None; shapes(table)]);
    let (mut busy_until, mut previous) = (HashMap::<u64, u64>::default(), (0, 0));
    for index in 0..table.len() {
        let meaning = match shape(table, index).map(|shape| &mut by_shape[shape]) {
            Some(Some(known)) => *known,
            Some(unknown) => *unknown.insert(interpret(index)?),
            None => interpret(index)?,
        };
        let (invoked, completed) = table.stamps(index);
        let returned = if meaning.ending == Ending::Info { None } else { Some(completed?) };
        let (interval, end) = ((invoked, returned.unwrap_or(u64::MAX)), returned.unwrap_or(invoked));
        let busy = busy_until.entry(table.processes.get(index)).or_default();
        if interval < previous || invoked < *busy || end < invoked {
            return None;
        }
        (previous, *busy) = (interval, end);
        meanings.push(meaning);
    }
    Some(meanings)
}

/// Returns the operations of each key, with the keys in order of first use.
fn partitions(table: &OperationTable) -> Vec<(&str, Vec<OpId>)> {
    let names = table.key_names();
    if names.is_empty() && table.len() > 0 {
        return vec![("", (0..table.len()).map(op_id).collect())];
    }
    let (mut partitions, mut positions) = (Vec::new(), vec![None; names.len() + 1]);
    for index in 0..table.len() {
        let key = table.key(index);
        let position = *positions[key.unwrap_or(names.len())].get_or_insert_with(|| {
            partitions.push((key.map_or("", |key| &*names[key]), Vec::new()));
            partitions.len() - 1
        });
        partitions[position].1.push(op_id(index));
    }
    partitions
}

impl<S: Packable + RecordedSpec + Copy + Send> TableHistory<'_, S> {
    fn table(&self) -> &OperationTable {
        self.recording.table().expect("the meanings are those of a table")
    }

    fn typed(&self) -> &TypedHistory<S> {
        self.typed.get_or_init(|| {
            let history = Arc::new(self.recording.typed::<S>().expect("each operation has been read"));
            TypedHistory { spec: self.spec, history, checker: self.checker, verifier: self.verifier }
        })
    }

    fn pack(&self, ids: &[OpId]) -> PackedHistory {
        let table = self.table();
        let pack = |id: &OpId| {
            let RowMeaning { method, ending, .. } = self.meanings[id.index()];
            let (invoked, completed) = table.stamps(id.index());
            let returned = if ending == Ending::Info { u64::MAX } else { completed.unwrap_or(u64::MAX) };
            PackedOperation { invoked, returned, element: NONE, method, ending }
        };
        PackedHistory::numbered(&self.spec, ids.iter().map(pack).collect(), |at| {
            let index = ids[at].index();
            match self.meanings[index].column {
                ElementColumn::None => None,
                ElementColumn::Input => table.input(index),
                ElementColumn::Output => table.output(index),
            }
        })
    }

    /// Returns the verdict on a partition if it is valid or vacuous.
    fn settle(&self, ids: &[OpId], bounds: &Bounds<'_>) -> Option<PartitionVerdict> {
        if ids.iter().all(|id| self.meanings[id.index()].ending != Ending::Ok) {
            return Some(PartitionVerdict::vacuous(bounds));
        }
        let history = self.pack(ids);
        let order = self.spec.find_order(&history)?;
        let is_legal = history.is_linearization(&order);
        debug_assert!(is_legal, "the monitor returns a linearization");
        let verdict = is_legal.then_some(MonitorVerdict::Legal(order))?;
        Some(PartitionVerdict::from_monitor(Some(&verdict), |index| ids[index as usize], bounds))
    }

    /// Returns the outcome if each partition is valid or vacuous.
    fn settle_all(&self, bounds: &Bounds<'_>) -> Option<CheckOutcome> {
        let (partitions, stop) = (partitions(self.table()), StopSignal::new(bounds));
        let verdicts = map_range(partitions.len(), bounds.threads, |partition| {
            let ids = &partitions[partition].1;
            if stop.is_set_after(ids.len()) { None } else { self.settle(ids, bounds) }
        });
        let mut checks = Vec::with_capacity(partitions.len());
        for ((key, ids), verdict) in partitions.into_iter().zip(verdicts) {
            checks.push(PartitionCheck::new(Cow::Borrowed(key), ids.len(), Vec::new(), verdict?));
        }
        Some(conclude(&TypedPartitions { spec: &self.spec, operations: Vec::new() }, checks, bounds))
    }
}

impl<S: Packable + RecordedSpec + Copy + Debug + Send> JudgedHistory for TableHistory<'_, S> {
    fn len(&self) -> usize {
        self.meanings.len()
    }

    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome {
        self.settle_all(bounds).unwrap_or_else(|| self.typed().check(bounds))
    }

    fn describe(&self, id: OpId) -> String {
        self.typed().describe(id)
    }

    fn ending(&self, id: OpId) -> Ending {
        self.meanings[id.index()].ending
    }

    fn lane(&self, id: OpId) -> Lane {
        self.typed().lane(id)
    }

    fn longest_orders(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Vec<LongestOrder> {
        self.typed().longest_orders(outcome, bounds)
    }

    fn legal_prefix(&self, violation: &Violation, bounds: &Bounds<'_>) -> Vec<LegalStep> {
        self.typed().legal_prefix(violation, bounds)
    }

    fn reduced_size(&self, key: &str, reductions: &[Reduction]) -> Option<usize> {
        self.typed().reduced_size(key, reductions)
    }

    fn verify(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Result<(), NotProven> {
        self.typed().verify(outcome, bounds)
    }
}
