//! The refutations of histories whose values repeat, most of which count copies, and their explanations.
//!
//! A refutation is verified against the operations alone, without sharing code with the module that finds it.

use serde::{Deserialize, Serialize};

use super::super::exhaustion::first_impossible;
use super::super::repeated_values::Collection;
use super::super::{Action, ActionKind, Discipline, QueueRet, Vocabulary};
use crate::hash::{HashMap, IndexMap};
use crate::history::{Completion, Operation};
use crate::models::KeyedAction;
use crate::models::packed::{PackedHistory, Takes};
use crate::models::refutation::{Explainer, Explanation, Refutation};
use crate::sort::SharedSort;
use crate::value::Value;
use crate::verdict::{Violation, ViolationKind};

/// The maximum number of pushes that [`CountRefutation::Buried`] rules out one by one.
pub(super) const CANDIDATES_MAX: usize = 64;

/// A proof that the result of `observer`, a completed removal or peek, is impossible. Operations are identified by
/// their index in the history.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::models) enum CountRefutation {
    /// The element was removed as often as it can have been inserted.
    Overdrawn { observer: u32 },
    /// In a queue, the copies that began before the insertion `source` do not suffice, and an element that was inserted
    /// before `source` began is still there.
    Overtaken { observer: u32, source: u32 },
    /// Some element is there throughout: any, if the observer found none, and otherwise one with a higher priority.
    Blocked { observer: u32 },
    /// On a stack, an element that was pushed after `covered` returned is still there. Each push of the observed
    /// element that returns later than `covered` has been popped.
    Buried { observer: u32, covered: Option<u32> },
    /// No count is impossible, but trying all orders leaves none at the return of the observer.
    Exhausted { observer: u32 },
}

type Counted<A> = Operation<KeyedAction<A>, QueueRet>;

/// Returns the element that an operation may have inserted.
fn inserted<A: Action>(operation: &Counted<A>) -> Option<&Value> {
    if operation.completion == Completion::Fail { None } else { operation.op.action.inserted() }
}

/// Returns the element that an operation is known to have removed.
fn removed<A: Action>(operation: &Counted<A>) -> Option<&Value> {
    match (operation.op.action.kind(), operation.ret()) {
        (ActionKind::Remove, Some(QueueRet::Taken(value))) => Some(value),
        _ => None,
    }
}

fn is_indeterminate_removal<A: Action>(operation: &Counted<A>) -> bool {
    operation.op.action.kind() == ActionKind::Remove && operation.completion == Completion::Info
}

/// The operations that can precede an observer.
struct BeforeObserver<'h, A> {
    observer: &'h Counted<A>,
    /// The element that the observer returned, or `None` if it found none.
    value: Option<&'h Value>,
    /// The other operations that begin before the observer returns, with their indices.
    others: Vec<(u32, &'h Counted<A>)>,
}

impl<'h, A: Action> BeforeObserver<'h, A> {
    /// Returns `None` unless `index` is that of a completed removal or peek, and no drain can precede it.
    fn new(operations: &[&'h Counted<A>], index: u32) -> Option<Self> {
        let observer = *operations.get(index as usize)?;
        let value = match (observer.op.action.kind(), observer.ret()?) {
            (ActionKind::Remove | ActionKind::Peek, QueueRet::Taken(value)) => Some(value),
            (ActionKind::Remove | ActionKind::Peek, QueueRet::Empty) => None,
            _ => return None,
        };
        let mut others: Vec<_> = (0..).zip(operations.iter().copied()).collect();
        others.retain(|(at, it)| *at != index && it.completion != Completion::Fail && !observer.precedes(it));
        let has_drain = others.iter().any(|(_, other)| other.op.action.kind() == ActionKind::Drain);
        (!has_drain).then_some(Self { observer, value, others })
    }

    fn count(&self, is_counted: impl Fn(&Counted<A>) -> bool) -> usize {
        self.others.iter().filter(|(_, other)| is_counted(other)).count()
    }

    /// Returns the number of copies of the observed element that have reached the front by the observer's return.
    fn copies_needed(&self) -> usize {
        let is_removal = self.observer.op.action.kind() == ActionKind::Remove;
        1 + self.count(|other| {
            removed(other) == self.value
                && if is_removal {
                    other.returned <= self.observer.returned
                } else {
                    other.precedes(self.observer)
                }
        })
    }

    /// Sums the changes that `change` assigns to elements, and returns the positive sums.
    fn excess(
        &self,
        change: impl Fn(u32, &'h Counted<A>) -> Option<(&'h Value, i64)>,
    ) -> Vec<(&'h Value, i64)> {
        let mut sums: IndexMap<&Value, i64> = IndexMap::default();
        for (value, change) in self.others.iter().filter_map(|(index, other)| change(*index, other)) {
            *sums.entry(value).or_default() += change;
        }
        sums.into_iter().filter(|(_, sum)| *sum > 0).collect()
    }

    /// Returns the elements that the `is_certain` insertions leave after the `is_possible` removals, with their copies.
    /// Returns `None` if the indeterminate removals can have taken them all.
    fn left(
        &self,
        is_certain: impl Fn(&Counted<A>) -> bool,
        is_possible: impl Fn(&Counted<A>) -> bool,
    ) -> Option<Vec<(&'h Value, i64)>> {
        let left = self.excess(|_, other| match inserted(other) {
            Some(value) => is_certain(other).then_some((value, 1)),
            None => Some((removed(other)?, -i64::from(is_possible(other)))),
        });
        let copies = usize::try_from(left.iter().map(|(_, copies)| copies).sum::<i64>()).ok()?;
        (copies > self.count(is_indeterminate_removal)).then_some(left)
    }

    /// Returns the elements of a queue that are left although they were inserted before `source`.
    fn ahead_of(&self, source: &Counted<A>) -> Option<Vec<(&'h Value, i64)>> {
        self.left(|insert| insert.precedes(source), |_| true)
    }

    /// Returns the elements of a stack that are left although they were pushed after `push`.
    fn above(&self, push: &Counted<A>) -> Option<Vec<(&'h Value, i64)>> {
        self.left(|it| push.precedes(it) && it.precedes(self.observer), |pop| pop.returned > push.returned)
    }

    /// Returns true if more copies of some value are popped than pushed between a push and the observer.
    fn is_popped(&self, (at, push): (u32, &Counted<A>)) -> bool {
        let change = |index: u32, other: &'h Counted<A>| match inserted(other) {
            Some(value) => Some((value, -i64::from(index != at && !other.precedes(push)))),
            None => Some((removed(other)?, i64::from(push.precedes(other) && other.precedes(self.observer)))),
        };
        !self.excess(change).is_empty()
    }

    /// Returns true if an element that `is_in_the_way` is there at each moment of the observer.
    fn is_blocked(&self, is_in_the_way: impl Fn(&Value) -> bool) -> bool {
        // Each event has a time, and then a flag that makes an insertion count only after its return.
        let mut events = vec![((self.observer.invoked, false), None, 0)];
        for (_, other) in &self.others {
            match (inserted(other).zip(other.returned), removed(other)) {
                (Some((value, returned)), _) => events.push(((returned, true), Some(value), 1)),
                (_, Some(value)) => events.push(((other.invoked, false), Some(value), -1)),
                _ if is_indeterminate_removal(other) => events.push(((other.invoked, false), None, -1)),
                _ => {}
            }
        }
        events.retain(|(_, value, _)| value.is_none_or(&is_in_the_way));
        events.sort_shared_by_key(|(time, ..)| *time);
        let (mut copies, mut left) = (HashMap::<&Value, i64>::default(), 0);
        events.chunk_by(|one, other| one.0 == other.0).all(|events| {
            for &(_, value, change) in events {
                let Some(value) = value else {
                    left += change;
                    continue;
                };
                let copies = copies.entry(value).or_default();
                left += (*copies + change).max(0) - (*copies).max(0);
                *copies += change;
            }
            let (time, is_insertion) = events[0].0;
            is_insertion || time < self.observer.invoked || left > 0
        })
    }
}

impl CountRefutation {
    fn observer(self) -> u32 {
        let (Self::Overdrawn { observer }
        | Self::Overtaken { observer, .. }
        | Self::Blocked { observer }
        | Self::Exhausted { observer }
        | Self::Buried { observer, .. }) = self;
        observer
    }

    /// Returns the insertion that the refutation names.
    fn insertion(self) -> Option<u32> {
        match self {
            Self::Overtaken { source, .. } => Some(source),
            Self::Buried { covered, .. } => covered,
            Self::Overdrawn { .. } | Self::Blocked { .. } | Self::Exhausted { .. } => None,
        }
    }
}

impl<S: Collection> Refutation<S> for CountRefutation {
    fn witness(&self) -> Vec<u32> {
        self.insertion().into_iter().chain([self.observer()]).collect()
    }

    fn holds(&self, spec: &S, operations: &[&Counted<S::Action>]) -> bool {
        let Some(before) = BeforeObserver::new(operations, self.observer()) else { return false };
        let insertion = self.insertion().and_then(|index| operations.get(index as usize));
        let is_copy = |other: &Counted<S::Action>| inserted(other) == before.value;
        match (self, before.value, insertion) {
            (Self::Exhausted { observer }, ..) => {
                first_impossible(&PackedHistory::new(spec, operations)) == Some(*observer)
            }
            (Self::Blocked { .. }, None, _) => before.is_blocked(|_| true),
            (Self::Blocked { .. }, Some(value), _) => before.is_blocked(|other| spec.outranks(other, value)),
            (Self::Overdrawn { .. }, Some(_), _) => before.count(is_copy) < before.copies_needed(),
            (Self::Overtaken { .. }, Some(_), Some(source)) => {
                spec.takes() == Takes::Oldest
                    && before.count(|it| is_copy(it) && it.invoked < source.invoked) < before.copies_needed()
                    && before.ahead_of(source).is_some()
            }
            (Self::Buried { .. }, Some(_), covered) => {
                let mut candidates = before.others.clone();
                candidates.retain(|(_, other)| is_copy(other));
                if let Some(covered) = covered.filter(|covered| before.above(covered).is_some()) {
                    candidates
                        .retain(|(_, push)| push.returned.is_none() || push.returned > covered.returned);
                }
                spec.takes() == Takes::Newest
                    && candidates.len() <= CANDIDATES_MAX
                    && candidates.into_iter().all(|push| before.is_popped(push))
            }
            _ => false,
        }
    }

    fn explain(&self, explainer: &Explainer<'_, '_, S>) -> Violation {
        let operations: Vec<_> = explainer.operations.iter().map(|(_, operation)| *operation).collect();
        let before = BeforeObserver::new(&operations, self.observer()).expect("the refutation holds");
        let is_stack = explainer.spec.takes() == Takes::Newest;
        let words = if is_stack { Discipline::Lifo } else { Discipline::Fifo }.vocabulary();
        let (observer, value) = (explainer.by(self.observer()), before.value.cloned().unwrap_or_default());
        let object = words.object;
        let (kind, reason, steps) = match *self {
            Self::Overdrawn { .. } => before.overdrawn(&observer, &value, &words),
            Self::Overtaken { source, .. } => {
                let (insert, left) = (explainer.by(source), before.ahead_of(operations[source as usize]));
                let steps = vec![
                    format!(
                        "by the end of {observer}, more copies of {value} have reached the front than were enqueued \
                         before {insert}"
                    ),
                    format!("so every element that was enqueued before {insert} began must be gone by then"),
                    before.not_returned(left),
                ];
                (ViolationKind::OutOfOrder, "an older element was still in the queue".to_owned(), steps)
            }
            Self::Blocked { .. } => {
                let (kind, element) = match (before.value, explainer.spec.takes()) {
                    (None, _) => (ViolationKind::FalseEmpty, "an element"),
                    (_, Takes::Largest) => (ViolationKind::OutOfOrder, "a larger element"),
                    _ => (ViolationKind::OutOfOrder, "a smaller element"),
                };
                let step = format!(
                    "at each moment of {observer}, more insertions of {element} had finished than removals had begun \
                     that can have taken it"
                );
                (kind, format!("the {object} held {element} for as long as it ran"), vec![step])
            }
            Self::Exhausted { .. } => {
                let step =
                    format!("every order of the operations that began by the end of {observer} is illegal");
                (
                    ViolationKind::NotLinearizable,
                    "no order of the operations so far allows that".to_owned(),
                    vec![step],
                )
            }
            Self::Buried { covered, .. } => {
                let gone = "is gone: between its push and this operation, some value was popped more often than pushed";
                let steps = match covered.map(|push| (explainer.by(push), operations[push as usize])) {
                    Some((words, push)) => vec![
                        format!(
                            "each copy of {value} that was pushed later than {words}, if there is any, {gone}"
                        ),
                        format!(
                            "any other copy is below the elements that were pushed after {words} finished"
                        ),
                        before.not_returned(before.above(push)),
                    ],
                    None => vec![format!("each copy of {value} {gone}")],
                };
                (ViolationKind::OutOfOrder, format!("no copy of {value} can have been on top"), steps)
            }
        };
        let explanation = Explanation::from_steps(kind, format!("{observer}, although {reason}"), steps);
        explainer.violation(explanation, Some(self.observer()), &Refutation::<S>::witness(self))
    }
}

impl<A: Action> BeforeObserver<'_, A> {
    /// Returns the kind, the reason and the steps of [`CountRefutation::Overdrawn`].
    fn overdrawn(
        &self,
        observer: &str,
        value: &Value,
        words: &Vocabulary,
    ) -> (ViolationKind, String, Vec<String>) {
        let copies = self.count(|other| inserted(other) == self.value);
        let (inserted, removed) = (words.inserted, words.removed);
        if copies == 0 {
            return (
                ViolationKind::Phantom,
                format!("no operation had {inserted} {value} by then"),
                Vec::new(),
            );
        }
        let steps = vec![
            format!("by the end of {observer}, {value} was {inserted} at most {}", times(copies)),
            format!("other operations had {removed} it {}", times(self.copies_needed() - 1)),
        ];
        (ViolationKind::Duplicated, format!("no copy of {value} was left"), steps)
    }

    /// Describes the elements that should be gone.
    fn not_returned(&self, left: Option<Vec<(&Value, i64)>>) -> String {
        let left = left.expect("the refutation holds");
        let (copies, example) = (left.iter().map(|(_, copies)| copies).sum::<i64>(), left[0].0);
        let words =
            format!("yet the removals so far leave at least {copies} of them, such as a copy of {example}");
        match self.count(is_indeterminate_removal) {
            0 => words,
            count => format!("{words}, and removals with an unknown outcome can have taken only {count}"),
        }
    }
}

fn times(count: usize) -> String {
    if count == 1 { "once".to_owned() } else { format!("{count} times") }
}
