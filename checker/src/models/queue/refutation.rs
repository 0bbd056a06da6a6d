//! Queue, stack and bag refutations (small sets of operations that prove non-linearizability) and their explanations.
//!
//! A refutation is verified against the operations alone, without sharing code with the monitors.

use serde::{Deserialize, Serialize};

use super::{Discipline, Queue, QueueAction, QueueOperation, QueueRet, Vocabulary};
use crate::hash::{HashMap, HashSet};
use crate::history::Completion;
pub(super) use crate::models::packed::NONE;
use crate::models::refutation::{Explainer, Explanation, Refutation};
use crate::sort::sorted;
use crate::value::Value;
use crate::verdict::{Violation, ViolationKind};

/// The history indices of one element's insertion and removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::models) struct ElementOperations {
    pub(super) insert: u32,
    /// The removal that returned the element. Failing that, the first indeterminate removal, which may have taken it,
    /// or else [`NONE`].
    pub(super) remove: u32,
}

/// An element and the time windows in which its insertion and removal can take effect.
#[derive(Clone, Copy, Debug)]
pub(super) struct Element {
    pub(super) operations: ElementOperations,
    pub(super) insert_earliest: u64,
    pub(super) insert_latest: u64,
    /// The earliest possible removal time; [`u64::MAX`] if the element is never removed.
    pub(super) remove_earliest: u64,
    pub(super) remove_latest: u64,
}

/// A proof that a queue, stack or bag history is not linearizable. Operations are identified by history index.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::models) enum QueueRefutation {
    /// A removal returned an element that was never successfully inserted. `failed` is its failed insertion, if any.
    Phantom { remove: u32, failed: Option<u32> },
    /// Two removals returned the same element.
    Duplicated { insert: u32, one: u32, other: u32 },
    /// The removal of an element returned before its insertion was invoked.
    Premature { insert: u32, remove: u32 },
    /// In a queue, `first` was inserted before `second`, but removed after it.
    OutOfOrder { first: ElementOperations, second: ElementOperations },
    /// A removal found the collection empty, although the elements in `chain` kept it non-empty for the whole
    /// operation.
    NeverEmpty { removal: u32, chain: Vec<ElementOperations> },
    /// The stack elements in `chain` have overlapping lifetimes, so one must be below all the others, but none can be.
    NoLowest { chain: Vec<ElementOperations> },
}

impl Refutation<Queue> for QueueRefutation {
    fn witness(&self) -> Vec<u32> {
        let of_elements = |elements: &[ElementOperations]| -> Vec<u32> {
            elements.iter().flat_map(|element| [element.insert, element.remove]).collect()
        };
        let mut witness = match self {
            Self::Phantom { remove, failed } => vec![*remove, failed.unwrap_or(NONE)],
            Self::Duplicated { insert, one, other } => vec![*insert, *one, *other],
            Self::Premature { insert, remove } => vec![*insert, *remove],
            Self::OutOfOrder { first, second } => of_elements(&[*first, *second]),
            Self::NeverEmpty { removal, chain } => [of_elements(chain), vec![*removal]].concat(),
            Self::NoLowest { chain } => of_elements(chain),
        };
        witness.retain(|index| *index != NONE);
        witness
    }

    fn holds(&self, queue: &Queue, operations: &[&QueueOperation]) -> bool {
        // The index does not know which elements a drain has removed.
        if operations.iter().any(|it| it.op.action == QueueAction::Drain && it.completion != Completion::Fail)
        {
            return false;
        }
        let values = ValueIndex::new(operations);
        match self {
            Self::Phantom { remove, failed } => {
                values.removed(*remove).is_some_and(|value| !values.insertions.contains_key(value))
                    && failed.is_none_or(|failed| {
                        values.has_failed(failed) && values.is_removal_of(*remove, failed)
                    })
            }
            Self::Duplicated { insert, one, other } => {
                one != other
                    && values.is_only_insertion(*insert)
                    && values.is_removal_of(*one, *insert)
                    && values.is_removal_of(*other, *insert)
            }
            Self::Premature { insert, remove } => {
                values.is_only_insertion(*insert)
                    && values.is_removal_of(*remove, *insert)
                    && operations[*remove as usize].precedes(operations[*insert as usize])
            }
            Self::OutOfOrder { first, second } => {
                let bounds = (values.bounds(first), values.bounds(second));
                queue.discipline == Discipline::Fifo
                    && matches!(bounds, (Some(first), Some(second))
                        if first.insert_latest < second.insert_earliest
                            && second.remove_latest < first.remove_earliest)
            }
            Self::NeverEmpty { removal, chain } => {
                let Some(removal) = operations.get(*removal as usize) else { return false };
                removal.ret() == Some(&QueueRet::Empty)
                    && values.overlapping(chain).is_some_and(|chain| {
                        chain[0].insert_latest < removal.invoked
                            && removal.returned < Some(chain[chain.len() - 1].remove_earliest)
                    })
            }
            Self::NoLowest { chain } => {
                queue.discipline == Discipline::Lifo
                    && values.overlapping(chain).is_some_and(|chain| {
                        let (begin, end) = (chain[0].insert_latest, chain[chain.len() - 1].remove_earliest);
                        chain
                            .iter()
                            .all(|element| element.insert_earliest > begin || element.remove_latest < end)
                    })
            }
        }
    }

    fn explain(&self, explainer: &Explainer<'_, '_, Queue>) -> Violation {
        let explanation = match self {
            Self::Phantom { remove, failed } => explainer.phantom(*remove, *failed),
            Self::Duplicated { insert, one, other } => explainer.duplicated(*insert, *one, *other),
            Self::Premature { insert, remove } => {
                explainer.premature(*insert, *remove, "took", &explainer.element(*insert))
            }
            Self::OutOfOrder { first, second } => explainer.out_of_order(*first, *second),
            Self::NeverEmpty { removal, chain } => explainer.never_empty(*removal, chain),
            Self::NoLowest { chain } => match chain.as_slice() {
                [lower, upper] => explainer.crossed(*lower, *upper),
                _ => explainer.no_lowest(chain),
            },
        };
        let wrong = match self {
            Self::Phantom { remove, .. }
            | Self::Premature { remove, .. }
            | Self::NeverEmpty { removal: remove, .. } => Some(*remove),
            Self::Duplicated { one, other, .. } => explainer.last_returned(&[*one, *other]),
            Self::OutOfOrder { second, .. } => Some(second.remove),
            Self::NoLowest { chain } if chain.len() == 2 => Some(chain[0].remove),
            Self::NoLowest { chain } => {
                let removals = chain.iter().map(|element| element.remove).filter(|remove| *remove != NONE);
                explainer.last_returned(&removals.collect::<Vec<_>>())
            }
        };
        explainer.violation(explanation, wrong, &self.witness())
    }
}

impl Explainer<'_, '_, Queue> {
    fn words(&self) -> Vocabulary {
        self.spec.discipline.vocabulary()
    }

    /// Describes the element that an operation inserts.
    fn element(&self, insert: u32) -> String {
        match &self.operation(insert).1.op.action {
            QueueAction::Insert { value } => value.to_string(),
            QueueAction::Remove | QueueAction::Drain => unreachable!("an insertion"),
        }
    }

    /// Returns true if a removal returned the element.
    fn is_returned(&self, element: ElementOperations) -> bool {
        element.remove != NONE && self.operation(element.remove).1.ret().is_some()
    }

    /// Formats a message stating that no removal returned the element.
    fn never_returned(&self, element: ElementOperations) -> String {
        let words = format!(
            "no operation reported that it had {} {}",
            self.words().removed,
            self.element(element.insert)
        );
        match element.remove {
            NONE => words,
            unknown => {
                let first = self.by(unknown);
                format!("{words}, and {first}, the first whose outcome is unknown, began only afterwards")
            }
        }
    }

    fn phantom(&self, remove: u32, failed: Option<u32>) -> Explanation {
        let (words, inserted) = (self.by(remove), self.words().inserted);
        match failed {
            Some(failed) => {
                let saw = format!("{words} took {}", self.element(failed));
                Explanation::written_by_failed(&saw, &self.by(failed), Some(inserted))
            }
            None => {
                let message = format!("{words} took an element that no operation {inserted}");
                Explanation::from_steps(ViolationKind::Phantom, message, Vec::new())
            }
        }
    }

    fn duplicated(&self, insert: u32, one: u32, other: u32) -> Explanation {
        let (element, inserted) = (self.element(insert), self.words().inserted);
        let (one, other) = (self.by(one), self.by(other));
        let message = format!("{one} and {other} both took {element}, which was {inserted} at most once");
        let steps = vec![
            format!("{} is the only operation that {inserted} {element}", self.by(insert)),
            format!("it takes effect at most once, yet {one} and {other} both took {element}"),
        ];
        Explanation::from_steps(ViolationKind::Duplicated, message, steps)
    }

    fn out_of_order(&self, first: ElementOperations, second: ElementOperations) -> Explanation {
        let (one, other) = (self.element(first.insert), self.element(second.insert));
        let before = format!("{} finished before {} began", self.by(first.insert), self.by(second.insert));
        let rule = "a queue returns its elements in the order in which they were enqueued";
        if self.is_returned(first) {
            let relation = format!("{one} was enqueued before {other}");
            return self.removed_too_early(second, first, &relation, format!("{before}, and {rule}"));
        }
        let position = format!("{one} had been enqueued before it");
        let steps = vec![
            format!("{before}, so {one} is ahead of {other}"),
            format!("{rule}, so {one} must be gone when {} takes {other}", self.by(second.remove)),
        ];
        self.lost(second, first, &position, steps)
    }

    /// Explains an out-of-order removal: `early` was removed before `late`, although `late` had to be removed first.
    fn removed_too_early(
        &self,
        early: ElementOperations,
        late: ElementOperations,
        relation: &str,
        reason: String,
    ) -> Explanation {
        let (removes_early, removes_late) = (self.by(early.remove), self.by(late.remove));
        let message =
            format!("{removes_early} had finished before {removes_late} began, although {relation}");
        let inserts = sorted([early.insert, late.insert]);
        let edges = vec![
            self.real_time(early.remove, late.remove),
            self.must_precede(late.remove, early.remove, reason, &inserts),
        ];
        Explanation::from_cycle(ViolationKind::OutOfOrder, message, edges)
    }

    /// Explains a lost element: `lost` had to be removed before `removed`, but no removal returned it.
    fn lost(
        &self,
        removed: ElementOperations,
        lost: ElementOperations,
        position: &str,
        mut steps: Vec<String>,
    ) -> Explanation {
        let (removes, element) = (self.by(removed.remove), self.element(removed.insert));
        let verb = self.words().removed;
        steps.push(format!("yet {}", self.never_returned(lost)));
        let message = format!("{removes} took {element} although {position} and was not {verb} first");
        Explanation::from_steps(ViolationKind::Lost, message, steps)
    }

    fn never_empty(&self, removal: u32, chain: &[ElementOperations]) -> Explanation {
        let words = self.by(removal);
        let [only] = chain else {
            let message =
                format!("{words}, although the {} was never empty while it ran", self.words().object);
            let mut steps = self.overlaps(chain);
            steps.push(format!(
                "so from before {words} began until after it had finished there was always an element to take"
            ));
            return Explanation::from_steps(ViolationKind::FalseEmpty, message, steps);
        };
        let (element, inserts) = (self.element(only.insert), self.by(only.insert));
        if !self.is_returned(*only) {
            let message = format!("{words}, although {inserts} had been acknowledged before it began");
            let steps = vec![
                format!("{inserts} finished before {words} began, so {element} was there"),
                format!("{}, so {element} was still there", self.never_returned(*only)),
            ];
            return Explanation::from_steps(ViolationKind::Lost, message, steps);
        }
        let removes = self.by(only.remove);
        let message = format!(
            "{words}, although {inserts} had been acknowledged before it began and {removes} began only afterwards"
        );
        let reason = format!("{words}, and {removes} began only afterwards");
        let edges = vec![
            self.real_time(only.insert, removal),
            self.must_precede(removal, only.insert, reason, &[only.remove]),
        ];
        Explanation::from_cycle(ViolationKind::FalseEmpty, message, edges)
    }

    /// Describes when each element in `chain` was definitely present, and how it overlaps with the next.
    fn overlaps(&self, chain: &[ElementOperations]) -> Vec<String> {
        let stay = |element: &ElementOperations| {
            let until = match element.remove {
                NONE => "permanently".to_owned(),
                remove => format!("until {} began at the earliest", self.by(remove)),
            };
            let (value, insert) = (self.element(element.insert), self.by(element.insert));
            format!("{value} was there from the end of {insert} at the latest, {until}")
        };
        let overlap = |pair: &[ElementOperations]| {
            format!("{} was there before {} left", self.element(pair[1].insert), self.element(pair[0].insert))
        };
        chain.iter().map(stay).chain(chain.windows(2).map(overlap)).collect()
    }

    /// Explains two stack elements where neither can have been below the other.
    fn crossed(&self, lower: ElementOperations, upper: ElementOperations) -> Explanation {
        let (one, other) = (self.element(lower.insert), self.element(upper.insert));
        let above = format!(
            "{} finished before {} began, and that finished before {} began, so {other} was above {one}",
            self.by(lower.insert),
            self.by(upper.insert),
            self.by(lower.remove)
        );
        if self.is_returned(upper) {
            return self.removed_too_early(lower, upper, &format!("{other} was above {one}"), above);
        }
        let gone = format!("so {other} must be gone when {} takes {one}", self.by(lower.remove));
        self.lost(lower, upper, &format!("{other} was above it"), vec![above, gone])
    }

    fn no_lowest(&self, chain: &[ElementOperations]) -> Explanation {
        let (first, last) = (chain[0], chain[chain.len() - 1]);
        let names: Vec<String> = chain.iter().map(|element| self.element(element.insert)).collect();
        let message = format!(
            "{} overlap on the stack, so one of them must be below all others, but none can be",
            names.join(", ")
        );
        let mut steps = self.overlaps(chain);
        steps.push(format!(
            "so one of them must have been pushed by the end of {} and popped after the beginning of {}",
            self.by(first.insert),
            if last.remove == NONE { "all others".to_owned() } else { self.by(last.remove) },
        ));
        let begin = self.operation(first.insert).1;
        for (element, name) in chain.iter().zip(names) {
            steps.push(if begin.precedes(self.operation(element.insert).1) {
                format!("not {name}: {} began only after that end", self.by(element.insert))
            } else {
                format!("not {name}: {} finished before that beginning", self.by(element.remove))
            });
        }
        Explanation::from_steps(ViolationKind::OutOfOrder, message, steps)
    }
}

/// An index of a history's insertions and removals by value.
struct ValueIndex<'h> {
    operations: &'h [&'h QueueOperation],
    /// The number of insertions of each value, excluding failed ones.
    insertions: HashMap<&'h Value, usize>,
    /// The values that removals returned.
    returned: HashSet<&'h Value>,
    /// The invocation time of the first indeterminate removal.
    unmatched_from: u64,
}

impl<'h> ValueIndex<'h> {
    fn new(operations: &'h [&'h QueueOperation]) -> Self {
        let mut index = Self {
            operations,
            insertions: HashMap::default(),
            returned: HashSet::default(),
            unmatched_from: u64::MAX,
        };
        for operation in operations {
            match (&operation.op.action, &operation.completion) {
                (_, Completion::Fail) => {}
                (QueueAction::Insert { value }, _) => *index.insertions.entry(value).or_default() += 1,
                (_, Completion::Info) => index.unmatched_from = index.unmatched_from.min(operation.invoked),
                (_, Completion::Ok(QueueRet::Taken(value))) => drop(index.returned.insert(value)),
                (_, Completion::Ok(_)) => {}
            }
        }
        index
    }

    fn inserted(&self, insert: u32) -> Option<&'h Value> {
        match &self.operations.get(insert as usize)?.op.action {
            QueueAction::Insert { value } => Some(value),
            QueueAction::Remove | QueueAction::Drain => None,
        }
    }

    fn removed(&self, remove: u32) -> Option<&'h Value> {
        match self.operations.get(remove as usize)?.ret() {
            Some(QueueRet::Taken(value)) => Some(value),
            _ => None,
        }
    }

    /// Returns true if the removal returned the value that `insert` inserts.
    fn is_removal_of(&self, remove: u32, insert: u32) -> bool {
        self.removed(remove).is_some_and(|removed| self.inserted(insert) == Some(removed))
    }

    fn has_failed(&self, insert: u32) -> bool {
        self.operations.get(insert as usize).is_some_and(|insert| insert.completion == Completion::Fail)
    }

    /// Returns true if `insert` is the only insertion of its value that did not fail.
    fn is_only_insertion(&self, insert: u32) -> bool {
        let insertions = self.inserted(insert).and_then(|value| self.insertions.get(value));
        insertions == Some(&1) && !self.has_failed(insert)
    }

    /// Returns an element's time bounds, or `None` if the two operations are not its insertion and removal.
    fn bounds(&self, element: &ElementOperations) -> Option<Element> {
        let insert = self.operations.get(element.insert as usize)?;
        if !self.is_only_insertion(element.insert) {
            return None;
        }
        let insert_latest = insert.returned.unwrap_or(u64::MAX);
        let known = self.operations.get(element.remove as usize).filter(|remove| remove.ret().is_some());
        let (remove_earliest, remove_latest) = match known {
            Some(remove) if self.is_removal_of(element.remove, element.insert) => {
                (remove.invoked, remove.returned?)
            }
            Some(_) => return None,
            None => (self.earliest_unmatched(element)?, u64::MAX),
        };
        Some(Element {
            operations: *element,
            insert_earliest: insert.invoked,
            insert_latest: insert_latest.min(remove_latest),
            remove_earliest,
            remove_latest,
        })
    }

    /// Returns the earliest possible removal time of an element that no removal returned. Returns `None` if the claimed
    /// removal is not the first indeterminate one.
    fn earliest_unmatched(&self, element: &ElementOperations) -> Option<u64> {
        let is_returned = self.returned.contains(self.inserted(element.insert)?);
        let is_acknowledged = self.operations[element.insert as usize].ret().is_some();
        let claimed = self.operations.get(element.remove as usize).map_or(u64::MAX, |remove| remove.invoked);
        (is_acknowledged && !is_returned && claimed == self.unmatched_from).then_some(claimed)
    }

    /// Returns the time bounds of the elements in `chain`. Returns `None` unless each element is definitely present at
    /// some time, starting before its predecessor can have been removed.
    fn overlapping(&self, chain: &[ElementOperations]) -> Option<Vec<Element>> {
        let bounds: Option<Vec<Element>> = chain.iter().map(|element| self.bounds(element)).collect();
        bounds.filter(|bounds| {
            !bounds.is_empty()
                && bounds.iter().all(|element| element.insert_latest < element.remove_earliest)
                && bounds.windows(2).all(|pair| pair[1].insert_latest < pair[0].remove_earliest)
        })
    }
}

#[cfg(test)]
mod tests;
