//! Checks each element of a set with removal separately: by a sweep, and if that fails by the general search, for which
//! an element has only two states.
//!
//! Linearizability is a local property, so this is exact unless the whole set is read. Such a read takes part in every
//! element's search. An illegal element then still refutes the history, but the elements' linearizations may disagree
//! on when the read took effect, in which case the search over the whole set decides.

use super::sweep::sweep;
use super::{Action, MutableOperation, MutableSet, Op, Ret, elements};
use crate::hash::IndexMap;
use crate::history::{Completion, Indexed, Operation};
use crate::models::packed::PackedHistory;
use crate::models::refutation::{Explainer, Explanation};
use crate::recheck::{MonitorFailure, is_linearization};
use crate::search::{Decision, Search};
use crate::sort::sorted_unique;
use crate::spec::{Monitor, MonitorVerdict, Pruning};
use crate::value::Value;
use crate::verdict::{Bounds, Violation, ViolationKind};

/// The search step budget of a set, in addition to [`STEPS_PER_OPERATION`]. A monitor cannot be interrupted.
const STEPS_MIN: u64 = 5_000_000;
const STEPS_PER_OPERATION: u64 = 50;

/// The history of one element.
struct ElementHistory<'h> {
    element: &'h Value,
    /// The index of each operation in the history of the set.
    indices: Vec<u32>,
    /// The operations, with all other elements omitted from reads.
    operations: Vec<MutableOperation>,
}

impl<'h> ElementHistory<'h> {
    /// `mentions` lists the operations that name the element, and a read once for each time that it shows it.
    fn new(all: &[&MutableOperation], element: &'h Value, mentions: &[u32], reads: &[u32]) -> Self {
        let indices = sorted_unique(mentions.iter().chain(reads).copied());
        let project = |index: &u32| {
            let mut operation = all[*index as usize].clone();
            if let Completion::Ok(Ret::Elements(shown)) = &mut operation.completion {
                let later = &mentions[mentions.partition_point(|other| other < index)..];
                *shown = later.iter().take_while(|other| *other == index).map(|_| element.clone()).collect();
            }
            operation
        };
        Self { element, operations: indices.iter().map(project).collect(), indices }
    }

    /// Returns the position of the first operation whose return makes this illegal history illegal.
    fn first_illegal(&self) -> Option<usize> {
        let completed =
            self.operations.iter().zip(0usize..).filter(|(operation, _)| operation.ret().is_some());
        let returns = sorted_unique(completed.map(|(operation, position)| (operation.returned, position)));
        let mut is_decided = true;
        let legal = returns.partition_point(|last| {
            let begun =
                self.operations.iter().zip(0..).filter(|(operation, _)| Some(operation.invoked) <= last.0);
            let truncate = |(operation, position): (&MutableOperation, usize)| {
                if (operation.returned, position) <= *last {
                    return Some(operation.clone());
                }
                let may_change = !MutableSet.is_read_only(&operation.op, operation.ret());
                may_change.then(|| Operation {
                    returned: None,
                    completion: Completion::Info,
                    ..operation.clone()
                })
            };
            let prefix: Vec<MutableOperation> = begun.filter_map(truncate).collect();
            let decision = Search::new(&MutableSet).decide(&Vec::from_iter(&prefix), &budget(prefix.len()));
            is_decided &= !matches!(decision, Decision::Undecided(_));
            matches!(decision, Decision::Legal(_))
        });
        returns.get(legal).filter(|_| is_decided).map(|(_, position)| *position)
    }

    /// Explains the first illegal result by the operations on the element just before and during it.
    fn explain(&self, explainer: &Explainer<'_, '_, MutableSet>) -> Option<Violation> {
        let (position, element) = (self.first_illegal()?, self.element);
        let (illegal, words) = (&self.operations[position], explainer.by(self.indices[position]));
        let is_change =
            |operation: &MutableOperation| !MutableSet.is_read_only(&operation.op, operation.ret());
        let changes = self.operations.iter().filter(|other| is_change(other) && other.precedes(illegal));
        let last_change = changes.max_by_key(|other| other.invoked);
        let (kind, claim, truth) = match (&illegal.op.action, illegal.ret()?) {
            (_, Ret::Elements(shown)) if shown.len() > 1 => {
                (ViolationKind::Duplicated, "twice", "at most once")
            }
            (_, Ret::Elements(shown)) if shown.is_empty() => (ViolationKind::Lost, "absent", "present"),
            (action, Ret::Flag(flag)) if matches!(action, Action::Add(_)) == *flag => {
                (ViolationKind::Lost, "absent", "present")
            }
            _ if last_change.is_none() => (ViolationKind::Phantom, "present", "absent"),
            _ => (ViolationKind::Stale, "present", "absent"),
        };
        let (mut witness, mut steps) = (vec![self.indices[position]], Vec::new());
        steps.extend(last_change.is_none().then(|| "the set is initially empty".to_owned()));
        for (other, &index) in self.operations.iter().zip(&self.indices) {
            let is_superseded = last_change.is_some_and(|change| other.precedes(change));
            if index != witness[0] && !is_superseded && !illegal.precedes(other) {
                let relation = if other.precedes(illegal) { "finished before" } else { "is concurrent with" };
                steps.push(format!("{} {relation} {words}", explainer.by(index)));
                witness.push(index);
            }
        }
        steps.push(format!(
            "no legal order of the operations on {element} so far lets {words} find it {claim}"
        ));
        let message =
            format!("{words} found {element} {claim}, although the other operations leave it {truth}");
        Some(explainer.violation(
            Explanation::from_steps(kind, message, steps),
            Some(self.indices[position]),
            &witness,
        ))
    }
}

fn budget(operations: usize) -> Bounds<'static> {
    Bounds { steps_max: STEPS_MIN + STEPS_PER_OPERATION * operations as u64, ..Bounds::default() }
}

/// Merges the linearizations of all elements, or returns the history of an element that has none.
fn linearize<'h>(
    operations: &[&'h MutableOperation],
) -> Result<Vec<u32>, MonitorFailure<ElementHistory<'h>>> {
    let packed = PackedHistory::new(&MutableSet, operations);
    let swept = match sweep(&packed) {
        Some(swept) if !swept.is_stuck.contains(&true) => return Ok(swept.order),
        swept => swept,
    };
    let needs_search = |index: u32| {
        swept
            .as_ref()
            .is_none_or(|swept| swept.is_stuck.get(packed.get(index).element as usize) == Some(&true))
    };
    let (mut mentions, mut reads) = (IndexMap::<&Value, Vec<u32>>::default(), Vec::new());
    // Each operation's linearization point, its position relative to the reads, and its position within its element.
    let mut times: Vec<Option<(u64, usize, usize)>> = vec![None; operations.len()];
    let mut point = 0;
    for (position, &index) in swept.iter().flat_map(|swept| &swept.order).enumerate() {
        point = packed.get(index).invoked.max(point);
        times[index as usize] = (!needs_search(index)).then_some((point, 0, position));
    }
    for (index, _) in packed.effective().filter(|(index, _)| needs_search(*index)) {
        let operation = operations[index as usize];
        elements(operation).iter().for_each(|element| mentions.entry(element).or_default().push(index));
        if matches!(operation.ret(), Some(Ret::Elements(_))) {
            reads.push(index);
            times[index as usize] = Some((operation.invoked, 0, 0));
        }
    }
    let (mut search, mut bounds) = (Search::new(&MutableSet), budget(operations.len()));
    for (element, mentions) in mentions {
        let history = ElementHistory::new(operations, element, &mentions, &reads);
        let order = match search.decide(&Vec::from_iter(&history.operations), &bounds) {
            Decision::Legal(order) => order,
            Decision::Illegal { .. } => return Err(history.into()),
            Decision::Undecided(_) => return Err(MonitorFailure::Unclear),
        };
        let cost = search.steps() + order.len() as u64;
        bounds.steps_max = bounds.steps_max.checked_sub(cost).ok_or(MonitorFailure::Unclear)?;
        let (mut point, mut reads_before) = (0, 0);
        for (position, index) in order.iter().map(|at| history.indices[*at as usize] as usize).enumerate() {
            let is_read = usize::from(operations[index].op.action == Action::Read);
            point = operations[index].invoked.max(point);
            times[index] = times[index].max(Some((point, 2 * reads_before + is_read, position)));
            reads_before += is_read;
        }
    }
    let placed =
        sorted_unique(times.into_iter().zip(0u32..).filter_map(|(time, index)| Some((time?, index))));
    Ok(placed.into_iter().map(|(_, index)| index).collect())
}

/// Returns an element whose operations are not linearizable, if one is found.
pub(super) fn illegal_element(operations: &[&MutableOperation]) -> Option<Value> {
    let Err(MonitorFailure::Refuted(history)) = linearize(operations) else { return None };
    Some(history.element.clone())
}

impl Monitor<Self> for MutableSet {
    fn decide(&self, operations: &[&MutableOperation]) -> Option<MonitorVerdict> {
        match linearize(operations) {
            Ok(order) => is_linearization(self, operations, &order).then_some(MonitorVerdict::Legal(order)),
            Err(MonitorFailure::Refuted(history)) => Some(MonitorVerdict::Illegal(history.indices)),
            Err(MonitorFailure::Unclear) => None,
        }
    }

    fn explain(
        &self,
        key: &str,
        operations: &[Indexed<'_, Op, Ret>],
        _reduced: &[Indexed<'_, Op, Ret>],
    ) -> Option<Violation> {
        let bare: Vec<&MutableOperation> = operations.iter().map(|(_, operation)| *operation).collect();
        let Err(MonitorFailure::Refuted(history)) = linearize(&bare) else { return None };
        history.explain(&Explainer { spec: self, key, operations })
    }
}
