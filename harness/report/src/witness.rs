//! Prepares the first violation for the diagram: which operation is wrong, and where the arrows of its proof end.
//!
//! An arrow ends at a single read or write of a transaction only if no other pair of them fits the dependency.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use squall_checker::transactions::MicroOperation;
use squall_checker::{Edge, EdgeKind, LegalStep, OpId, Value, Violation, ViolationKind};

use super::data::ReportOperation;
use super::words::transaction_steps;
use crate::page_data::PageData;

/// The maximum number of operations, and of arrows, that the diagram highlights.
const HIGHLIGHTED_MAX: usize = 40;
/// The maximum number of reads and writes of a transaction that are drawn separately.
const PARTS_MAX: usize = 12;

/// The part of the first violation that the diagram highlights.
#[derive(Debug, Default, Serialize)]
pub(super) struct Witness<'a> {
    /// The operations, in the order of their invocation.
    operations: Vec<WitnessOperation>,
    /// The number of earlier operations of the violation that are not highlighted.
    omitted: usize,
    /// The operation whose result violates the rule, if a single one does.
    wrong: Vec<OpId>,
    /// True if the cycle of arrows is the violation, and no single operation is.
    is_cycle_wrong: bool,
    arrows: Vec<Arrow<'a>>,
    /// The end of a legal order, with the state after each operation.
    legal_order: &'a [LegalStep],
}

#[derive(Debug, Serialize)]
struct WitnessOperation {
    id: OpId,
    /// The name by which the proof refers to the operation.
    name: String,
    /// The words for each read and write of a transaction. Empty for other operations.
    parts: Vec<String>,
}

/// A precedence edge of the proof.
#[derive(Debug, Serialize)]
struct Arrow<'a> {
    #[serde(flatten)]
    edge: &'a Edge,
    /// The positions of the read or write in each of the two transactions.
    parts: Option<[usize; 2]>,
    /// The reason in a few words, which read from the arrow's tail to its head.
    label: &'static str,
}

/// Returns what the diagram highlights of a page's first violation.
pub(super) fn witness(data: &PageData) -> Witness<'_> {
    let Some(violation) = data.violations.first() else { return Witness::default() };
    let ends = violation.edges.iter().flat_map(|edge| [edge.from, edge.to]);
    let all: BTreeSet<OpId> = violation.operations.iter().copied().chain(ends).collect();
    let omitted = all.len().saturating_sub(HIGHLIGHTED_MAX);
    let wrong = wrong_operation(data, violation);
    let mut shown: Vec<OpId> = all.into_iter().collect();
    // The earliest operations are omitted, but never the wrong one.
    shown.sort_by_key(|id| Some(*id) == wrong);
    shown.drain(..omitted);
    shown.sort();
    let shown: Vec<&ReportOperation> = shown.iter().map(|id| &data.operations[id.index()]).collect();
    let mut steps: BTreeMap<OpId, Vec<MicroOperation>> =
        shown.iter().filter_map(|operation| Some((operation.id, transaction_steps(operation)?))).collect();
    steps.retain(|_, steps| steps.len() <= PARTS_MAX);
    let operation = |operation: &&ReportOperation| {
        let (id, own) = (operation.id, steps.get(&operation.id).map_or(&[][..], Vec::as_slice));
        let checked = data.step_words.get(&id).filter(|words| words.len() == own.len()).cloned();
        WitnessOperation {
            id,
            name: violation.name_of(id),
            parts: checked.unwrap_or_else(|| own.iter().map(ToString::to_string).collect()),
        }
    };
    let is_shown = |id: OpId| shown.iter().any(|operation| operation.id == id);
    let edges = violation.edges.iter().filter(|edge| is_shown(edge.from) && is_shown(edge.to));
    let arrow = |edge| Arrow { edge, parts: parts_of(edge, &steps), label: label(edge.kind) };
    let is_cycle_wrong = wrong.is_none() && !violation.edges.is_empty();
    Witness {
        operations: shown.iter().map(operation).collect(),
        omitted,
        wrong: wrong.into_iter().collect(),
        is_cycle_wrong,
        arrows: edges.take(HIGHLIGHTED_MAX).map(arrow).collect(),
        legal_order: if violation.longest_order.is_empty() {
            &data.legal_order
        } else {
            &violation.longest_order
        },
    }
}

/// Returns the operation that the check has named as wrong or, for a hang, the one that got no answer.
fn wrong_operation(data: &PageData, violation: &Violation) -> Option<OpId> {
    match &data.picture {
        Some(picture) if violation.is(ViolationKind::Hang) => {
            Some(data.operations.get(*picture.operations.last()?)?.id)
        }
        _ => violation.wrong_operation(),
    }
}

/// Returns the positions of the only pair of steps that can be the dependency `edge`.
fn parts_of(edge: &Edge, steps: &BTreeMap<OpId, Vec<MicroOperation>>) -> Option<[usize; 2]> {
    let (earlier, later) = (steps.get(&edge.from)?, steps.get(&edge.to)?);
    let pairs = (0..earlier.len()).flat_map(|from| (0..later.len()).map(move |to| [from, to]));
    let mut fitting = pairs.filter(|[from, to]| {
        let (from, to) = (&earlier[*from], &later[*to]);
        from.key() == to.key()
            && match edge.kind {
                EdgeKind::WriteWrite => written(from).is_some() && written(to).is_some(),
                EdgeKind::WriteRead => has_seen(to, from) == Some(true),
                EdgeKind::ReadWrite => has_seen(from, to) == Some(false),
                _ => false,
            }
    });
    let first = fitting.next()?;
    fitting.next().is_none().then_some(first)
}

fn written(step: &MicroOperation) -> Option<&Value> {
    match step {
        MicroOperation::Append { element: value, .. } | MicroOperation::Write { value, .. } => Some(value),
        MicroOperation::Read { .. } => None,
    }
}

/// Returns whether `read` shows the value of `write`, or `None` if they are not a read and a write.
fn has_seen(read: &MicroOperation, write: &MicroOperation) -> Option<bool> {
    let MicroOperation::Read { value: Some(seen), .. } = read else { return None };
    let value = written(write)?;
    Some(seen == value || seen.as_list().is_some_and(|elements| elements.contains(value)))
}

fn label(kind: EdgeKind) -> &'static str {
    match kind {
        EdgeKind::RealTime => "finished before",
        EdgeKind::Process => "was issued before",
        EdgeKind::ReadsFrom | EdgeKind::WriteRead => "was read by",
        EdgeKind::MustPrecede => "must come before",
        EdgeKind::WriteWrite => "wrote before",
        EdgeKind::ReadWrite => "did not see",
    }
}
