//! Checks recorded register operations in place, key by key, without making a typed copy of each operation.
//!
//! Typed operations are built only for keys that need the general search or an explanation.

use std::borrow::Cow;
use std::sync::Arc;

use super::KvOperation;
use super::recorded::{KeyedOperations, decide_key, judge_keys};
use crate::certificate::Reduction;
use crate::format::{Ending, OperationTable, Recording};
use crate::history::{Completion, History, OpId, Operation, ProcessId, op_id};
use crate::judged_history::JudgedHistory;
use crate::kv::access::{KeyAccess, KeyOperations, ValueRef};
use crate::kv::{InitialValues, KvOp, KvRet, KvSpec};
use crate::linearizable::PartitionVerdict;
use crate::longest_order::legal_prefix;
use crate::other_keys::name_other_keys_among;
use crate::render::Lane;
use crate::sort::SharedSort;
use crate::spec::Spec;
use crate::value::Value;
use crate::verdict::{Bounds, CheckOutcome, LegalStep, Violation};
use crate::verify::{NotProven, reduced_size, verify_all};

/// The type of a register operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RegisterFunction {
    Read,
    Write,
    Cas,
}

/// A recording that contains only well-formed reads, writes and compare-and-sets.
#[derive(Debug)]
pub(super) struct RegisterTable {
    table: Arc<OperationTable>,
    /// The register operation type for each function name in the table.
    functions: Vec<RegisterFunction>,
    spec: KvSpec,
    /// Each key and its operations, in order of first use.
    keys: Vec<(Arc<str>, Vec<OpId>)>,
}

impl RegisterTable {
    /// Groups a recording by register. Returns `None` if any operation is malformed or is not a register operation.
    pub(super) fn new(recording: &Recording<'_>, initial: &InitialValues) -> Option<Self> {
        let table = Arc::clone(recording.table().filter(|table| table.len() > 0 && initial.keys.is_empty())?);
        let function = |name: &Arc<str>| match &**name {
            "read" | "get" | "r" => Some(RegisterFunction::Read),
            "write" | "put" | "w" => Some(RegisterFunction::Write),
            "cas" => Some(RegisterFunction::Cas),
            _ => None,
        };
        let functions = table.function_names().iter().map(function).collect::<Option<_>>()?;
        let mut keys: Vec<_> = table.key_names().iter().map(|name| (Arc::clone(name), Vec::new())).collect();
        let has_keys = !keys.is_empty();
        keys.extend((!has_keys).then(Default::default));
        if let [(_, ids)] = keys.as_mut_slice() {
            ids.reserve_exact(table.len());
        }
        let spec = KvSpec { empty_is_absent: true, initial: initial.clone() };
        let mut registers = Self { table, functions, spec, keys };
        for index in 0..registers.table.len() {
            let key = if has_keys { registers.table.key(index)? } else { 0 };
            registers.keys[key].1.push(op_id(index));
            registers.spec.empty_is_absent &= !registers.writes_empty_value(index)?;
        }
        registers.keys.sort_shared_by_key(|(_, ids)| ids.first().copied());
        Some(registers)
    }

    /// Returns whether an operation writes or expects an empty string or list, or `None` if it is malformed.
    fn writes_empty_value(&self, index: usize) -> Option<bool> {
        let (table, function) = (&self.table, self.functions[self.table.function(index)]);
        let is_empty = |value: ValueRef<'_>| value != ValueRef::Nil && value.is_empty();
        let output = if table.ending(index) == Ending::Ok { table.output(index)? } else { ValueRef::Nil };
        if table.stamps(index).1 == Some(u64::MAX) {
            return None;
        }
        match (function, table.input(index)?) {
            (RegisterFunction::Read, _) => Some(false),
            (_, input) if output != ValueRef::Nil && output != input => None,
            (RegisterFunction::Write, input) => Some(is_empty(input)),
            (RegisterFunction::Cas, ValueRef::List(pair @ [_, _])) => {
                Some(pair.iter().map(ValueRef::new).any(is_empty))
            }
            (RegisterFunction::Cas, _) => None,
        }
    }

    /// Returns true for a compare-and-set that failed because the value did not match.
    #[inline]
    fn is_mismatch(&self, index: usize) -> bool {
        self.functions[self.table.function(index)] == RegisterFunction::Cas
            && self.table.failure(index).is_some_and(|failure| failure.mismatch)
    }

    #[inline]
    fn ending_at(&self, index: usize) -> Ending {
        match self.table.ending(index) {
            Ending::Fail if self.is_mismatch(index) => Ending::Ok,
            ending => ending,
        }
    }

    fn operation(&self, id: OpId) -> KvOperation {
        let (table, index) = (&self.table, id.index());
        let key = table.key(index).map_or_else(Arc::default, |key| Arc::clone(&table.key_names()[key]));
        let value = |value: Option<Value>| value.expect("the operations are well-formed");
        let op = match (self.functions[table.function(index)], table.input(index)) {
            (RegisterFunction::Read, _) => KvOp::Get { key },
            (RegisterFunction::Write, _) => KvOp::Put { key, value: value(table.input_value(index)) },
            (RegisterFunction::Cas, Some(ValueRef::List([expected, new]))) => {
                KvOp::Cas { key, expected: expected.clone(), new: new.clone() }
            }
            (RegisterFunction::Cas, _) => unreachable!("the operations are well-formed"),
        };
        let completion = match (table.ending(index), &op) {
            (Ending::Ok, KvOp::Get { .. }) => Completion::Ok(KvRet::Value(value(table.output_value(index)))),
            (Ending::Ok, _) => Completion::Ok(KvRet::Done),
            (Ending::Fail, _) if self.is_mismatch(index) => {
                Completion::Ok(KvRet::Mismatch(table.failure(index).and_then(|it| it.actual.clone())))
            }
            (Ending::Fail, _) => Completion::Fail,
            (Ending::Info, _) => Completion::Info,
        };
        let (process, (invoked, completed)) = (ProcessId(table.processes.get(index)), table.stamps(index));
        let returned = if matches!(completion, Completion::Info) { None } else { completed };
        Operation { process, op, invoked, returned, completion }
    }
}

/// The operations of one register.
struct Register<'t> {
    registers: &'t RegisterTable,
    ids: &'t [OpId],
}

impl<'t> KeyOperations<'t> for Register<'t> {
    fn count(&self) -> usize {
        self.ids.len()
    }

    fn reads_and_writes_max(&self) -> (usize, usize) {
        let RegisterTable { table, functions, .. } = self.registers;
        let count =
            |function| self.ids.iter().filter(|id| functions[table.function(id.index())] != function).count();
        (count(RegisterFunction::Write), count(RegisterFunction::Read))
    }

    #[inline]
    fn interval(&self, index: usize) -> (u64, u64) {
        let index = self.ids[index].index();
        let (invoked, completed) = self.registers.table.stamps(index);
        (invoked, completed.filter(|_| self.registers.ending_at(index) == Ending::Ok).unwrap_or(u64::MAX))
    }

    #[inline]
    fn access(&self, index: usize) -> KeyAccess<'t> {
        let (RegisterTable { table, functions, .. }, index) = (self.registers, self.ids[index].index());
        let value = |value: Option<ValueRef<'t>>| value.expect("the operations are well-formed");
        match (functions[table.function(index)], self.registers.ending_at(index)) {
            (_, Ending::Fail) => KeyAccess::Failed,
            (RegisterFunction::Read, Ending::Info) => KeyAccess::UnknownRead,
            (RegisterFunction::Read, Ending::Ok) => KeyAccess::Read(value(table.output(index))),
            (RegisterFunction::Write, _) => KeyAccess::Put(value(table.input(index))),
            (RegisterFunction::Cas, _) => {
                let Some(ValueRef::List([expected, new])) = table.input(index) else {
                    return KeyAccess::Unsupported;
                };
                let (expected, new) = (ValueRef::new(expected), ValueRef::new(new));
                match table
                    .failure(index)
                    .filter(|_| table.ending(index) == Ending::Fail)
                    .map(|it| &it.actual)
                {
                    None => KeyAccess::Swap { expected, new },
                    Some(None) => KeyAccess::SilentMismatch(expected),
                    Some(Some(seen)) => KeyAccess::Mismatch { expected, seen: ValueRef::new(seen) },
                }
            }
        }
    }

    fn first_append(&self) -> Option<ValueRef<'t>> {
        None
    }
}

impl KeyedOperations for RegisterTable {
    fn key_count(&self) -> usize {
        self.keys.len()
    }

    fn key(&self, key: usize) -> (Cow<'_, str>, usize) {
        (Cow::Borrowed(&self.keys[key].0), self.keys[key].1.len())
    }

    fn id(&self, key: usize, index: u32) -> OpId {
        self.keys[key].1[index as usize]
    }

    fn decide(&self, key: usize, bounds: &Bounds<'_>) -> (PartitionVerdict, Option<Vec<u32>>) {
        let ids = &self.keys[key].1;
        if ids.iter().all(|id| self.ending_at(id.index()) != Ending::Ok) {
            return (PartitionVerdict::vacuous(bounds), None);
        }
        decide_key(&self.spec, &Register { registers: self, ids }, &|index| ids[index as usize], bounds)
    }

    fn operations(&self, key: usize, indices: &[u32]) -> Vec<KvOperation> {
        indices.iter().map(|index| self.operation(self.id(key, *index))).collect()
    }
}

impl JudgedHistory for RegisterTable {
    fn len(&self) -> usize {
        self.table.len()
    }

    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome {
        let mut outcome = judge_keys(&self.spec, self, bounds);
        name_other_keys_among(
            &self.spec,
            self.len(),
            &|id| Cow::Owned(self.operation(id)),
            &mut outcome.violations,
        );
        outcome
    }

    fn describe(&self, id: OpId) -> String {
        let operation = self.operation(id);
        self.spec.describe(&operation.op, operation.ret())
    }

    fn ending(&self, id: OpId) -> Ending {
        self.ending_at(id.index())
    }

    fn lane(&self, id: OpId) -> Lane {
        Lane::new(&self.spec, id, &self.operation(id))
    }

    fn legal_prefix(&self, violation: &Violation, bounds: &Bounds<'_>) -> Vec<LegalStep> {
        let operations = (0..self.len()).map(|index| self.operation(op_id(index)));
        legal_prefix(&self.spec, &History::from_sorted(operations.collect()), violation, bounds)
    }

    fn reduced_size(&self, key: &str, reductions: &[Reduction]) -> Option<usize> {
        let operations = (0..self.len()).map(|index| self.operation(op_id(index)));
        reduced_size(&self.spec, &History::from_sorted(operations.collect()), key, reductions)
    }

    fn verify(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Result<(), NotProven> {
        let operations = (0..self.len()).map(|index| self.operation(op_id(index)));
        verify_all(&self.spec, &History::from_sorted(operations.collect()), outcome, bounds)
    }
}
