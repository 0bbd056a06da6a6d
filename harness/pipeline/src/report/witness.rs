//! Prepares the first violation for the diagram: which operation is wrong, and where the arrows of its proof end.
//!
//! An arrow ends at a single read or write of a transaction only if no other pair of them fits the dependency.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use squall_checker::transactions::MicroOperation;
use squall_checker::{CheckKind, Edge, EdgeKind, LegalStep, OpId, Value, Violation, ViolationKind};

use super::data::{OperationOutcome, ReportOperation};
use super::page_data::PageData;
use super::words::transaction_steps;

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
    /// The operations whose results violate the rule.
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
    let shown: Vec<&ReportOperation> =
        all.iter().skip(omitted).map(|id| &data.operations[id.index()]).collect();
    let mut steps: BTreeMap<OpId, Vec<MicroOperation>> =
        shown.iter().filter_map(|operation| Some((operation.id, transaction_steps(operation)?))).collect();
    steps.retain(|_, steps| steps.len() <= PARTS_MAX);
    let operation = |operation: &&ReportOperation| {
        let (id, own) = (operation.id, steps.get(&operation.id).map_or(&[][..], Vec::as_slice));
        let checked = data.step_words.get(&id).filter(|words| words.len() == own.len()).cloned();
        WitnessOperation {
            id,
            name: name_in_proof(violation, id),
            parts: checked.unwrap_or_else(|| own.iter().map(ToString::to_string).collect()),
        }
    };
    let is_shown = |id: OpId| shown.iter().any(|operation| operation.id == id);
    let edges = violation.edges.iter().filter(|edge| is_shown(edge.from) && is_shown(edge.to));
    let arrow = |edge| Arrow { edge, parts: parts_of(edge, &steps), label: label(edge.kind) };
    let is_cycle_wrong = violation.is_from(CheckKind::Transactions) && !violation.edges.is_empty();
    Witness {
        operations: shown.iter().map(operation).collect(),
        omitted,
        wrong: wrong_operations(data, violation, &shown),
        is_cycle_wrong,
        arrows: edges.take(HIGHLIGHTED_MAX).map(arrow).collect(),
        legal_order: if violation.longest_order.is_empty() {
            &data.legal_order
        } else {
            &violation.longest_order
        },
    }
}

/// Returns the name by which a proof refers to an operation: `#3`, or `T3` for a transaction.
pub(super) fn name_in_proof(violation: &Violation, id: OpId) -> String {
    if violation.is_from(CheckKind::Transactions) { format!("T{}", id.0) } else { id.to_string() }
}

/// Returns the operations whose results violate the rule.
fn wrong_operations(data: &PageData, violation: &Violation, shown: &[&ReportOperation]) -> Vec<OpId> {
    if let Some(picture) = &data.picture {
        // The request during which a server broke an invariant is not wrong itself.
        let blames_one = !shown.is_empty() || violation.is(ViolationKind::Hang);
        let last = picture.operations.last().and_then(|id| data.operations.get(*id));
        return if blames_one { last.iter().map(|operation| operation.id).collect() } else { Vec::new() };
    }
    let completed = || shown.iter().filter(|operation| operation.outcome != OperationOutcome::Info);
    if violation.is_from(CheckKind::Transactions) {
        let committed = completed().filter(|operation| operation.outcome == OperationOutcome::Ok);
        return if violation.edges.is_empty() { committed.map(|one| one.id).collect() } else { Vec::new() };
    }
    let order = &violation.longest_order;
    let blamed = if order.is_empty() {
        // A history is possible until the last of the contradicting results has returned.
        completed().max_by_key(|operation| (operation.output.is_some(), operation.complete))
    } else {
        let left_out =
            completed().filter(|operation| order.iter().all(|step| step.operation != operation.id));
        left_out.min_by_key(|operation| operation.complete)
    };
    blamed.iter().map(|operation| operation.id).collect()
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
