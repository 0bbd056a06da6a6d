//! The queue, stack and bag models.
//!
//! The [`Discipline`] determines which element a removal returns. The monitor needs unique values, so repeated ones are
//! renamed where possible, and otherwise counted and searched by a beam. The general search handles the rest.

mod beam;
mod confirmation;
mod counting;
mod exhaustion;
#[cfg(feature = "formats")]
mod expanded_drains;
mod monitor;
#[cfg(feature = "formats")]
mod ordered;
#[cfg(feature = "formats")]
pub(crate) mod recorded;
mod reductions;
mod refutation;
mod repeated_values;
#[cfg(all(test, feature = "formats"))]
mod tests;

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::KeyedAction;
use super::packed::Method;
use crate::history::Operation;
use crate::spec::{Monitor, Pruning, Spec};
use crate::value::Value;
use repeated_values::{Collection, Renaming};

/// An action on a queue, a stack or a bag: inserts an element, removes one, or removes all.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum QueueAction {
    /// Insert an element: `enqueue` or `push`.
    Insert {
        /// The element to insert.
        value: Value,
    },
    /// Remove an element: `dequeue` or `pop`.
    Remove,
    /// Remove all elements. The specification treats this as atomic. Recorded drains are usually a series of removals
    /// by one client, and are checked as such.
    Drain,
}

/// The actions of a model of collections, which shares its pruning rules and drains with the others.
trait Action: Clone {
    /// The removal of one element.
    const REMOVE: Self;

    /// Returns the insertion of `value`.
    fn insert(value: Value) -> Self;

    /// Returns what the action does.
    fn kind(&self) -> ActionKind<'_>;

    /// Returns the element if the action is an insertion.
    fn inserted(&self) -> Option<&Value> {
        if let ActionKind::Insert(value) = self.kind() { Some(value) } else { None }
    }
}

/// The effect of an action on a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ActionKind<'a> {
    Insert(&'a Value),
    Remove,
    Drain,
    Peek,
}

impl<'a> ActionKind<'a> {
    /// Implements [`Packable::unpack`](super::packed::Packable::unpack).
    fn unpack(self, ret: Option<&'a QueueRet>) -> (Method, Option<&'a Value>) {
        match (self, ret) {
            (Self::Insert(value), None | Some(QueueRet::Done)) => (Method::Insert, Some(value)),
            (Self::Remove, Some(QueueRet::Taken(value))) => (Method::Remove, Some(value)),
            (Self::Remove, None) => (Method::Discard, None),
            (Self::Peek, Some(QueueRet::Taken(value))) => (Method::Peek, Some(value)),
            (Self::Remove | Self::Peek, Some(QueueRet::Empty)) => (Method::Miss, None),
            (Self::Peek, None) => (Method::Peek, None),
            _ => (Method::Other, None),
        }
    }
}

impl Action for QueueAction {
    const REMOVE: Self = Self::Remove;

    fn insert(value: Value) -> Self {
        Self::Insert { value }
    }

    fn kind(&self) -> ActionKind<'_> {
        match self {
            Self::Insert { value } => ActionKind::Insert(value),
            Self::Remove => ActionKind::Remove,
            Self::Drain => ActionKind::Drain,
        }
    }
}

/// The result of an operation on a queue, stack or bag.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum QueueRet {
    /// The insertion completed. It has no return value.
    Done,
    /// The element that a removal returned.
    Taken(Value),
    /// A removal found no element.
    Empty,
    /// The elements that a drain returned, in removal order.
    Drained(Arc<[Value]>),
}

impl QueueRet {
    /// Returns the elements that the operation returned.
    fn elements(&self) -> &[Value] {
        match self {
            Self::Taken(element) => std::slice::from_ref(element),
            Self::Drained(elements) => elements,
            Self::Done | Self::Empty => &[],
        }
    }
}

/// The rule that decides which element a removal returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Discipline {
    /// Removals return the oldest element, as in a queue.
    Fifo,
    /// Removals return the newest element, as in a stack.
    Lifo,
    /// Removals return any element, as in a bag, which is also called an unordered queue.
    Unordered,
}

/// The specification of a queue, a stack or a bag.
///
/// ```
/// use squall_checker::models::{Queue, QueueAction, QueueRet};
/// use squall_checker::Spec;
/// let queue = Queue::fifo();
/// let mut state = queue.init();
/// for value in [4, 7] {
///     let enqueue = QueueAction::Insert { value: value.into() };
///     assert!(queue.advance(&mut state, &enqueue.into(), Some(&QueueRet::Done)));
/// }
/// // 4 is in front of 7.
/// assert!(!queue.advance(&mut state, &QueueAction::Remove.into(), Some(&QueueRet::Taken(7.into()))));
/// assert!(queue.advance(&mut state, &QueueAction::Remove.into(), Some(&QueueRet::Taken(4.into()))));
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Queue {
    /// The rule that decides which element a removal returns.
    pub discipline: Discipline,
}

impl Queue {
    /// Creates a queue: first in, first out.
    pub const fn fifo() -> Self {
        Self { discipline: Discipline::Fifo }
    }

    /// Creates a stack: last in, first out.
    pub const fn lifo() -> Self {
        Self { discipline: Discipline::Lifo }
    }

    /// Creates a bag: an unordered queue.
    pub const fn unordered() -> Self {
        Self { discipline: Discipline::Unordered }
    }

    /// Like [`Spec::describe`], but for the actions of any collection.
    fn describe_any<A: Action>(self, op: &KeyedAction<A>, ret: Option<&QueueRet>) -> String {
        let words = self.discipline.vocabulary();
        let words = match op.action.kind() {
            ActionKind::Insert(value) => format!("{} {value}", op.words(words.insert)),
            ActionKind::Remove => op.words(words.remove),
            ActionKind::Drain => op.words("drain"),
            ActionKind::Peek => op.words("peek"),
        };
        with_result(words, ret)
    }

    /// Like [`Spec::advance`], but for an action without a key.
    fn apply(self, state: &mut QueueState, action: ActionKind<'_>, ret: Option<&QueueRet>) -> bool {
        match (action, ret) {
            (ActionKind::Insert(value), None | Some(QueueRet::Done)) => state.insert(value),
            (ActionKind::Remove, None) => state.remove_unknown(self.discipline),
            (ActionKind::Remove, Some(QueueRet::Taken(value))) => {
                return state.remove(value, self.discipline);
            }
            (ActionKind::Remove, Some(QueueRet::Empty)) => return state.try_empty(),
            (ActionKind::Drain, None) => *state = self.init(),
            (ActionKind::Drain, Some(QueueRet::Drained(drained))) => {
                let mut rest = state.clone();
                let is_legal =
                    drained.iter().all(|value| rest.remove(value, self.discipline)) && rest.try_empty();
                if is_legal {
                    *state = rest;
                }
                return is_legal;
            }
            _ => return false,
        }
        true
    }
}

/// The elements of a queue, a stack or a bag.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum QueueState {
    /// The elements of a queue or stack, oldest first.
    Sequence(VecDeque<Value>),
    /// The elements of a bag.
    ///
    /// Which element an indeterminate removal took is unknown, and matters only when a later removal finds the bag
    /// empty. The state therefore just counts such removals, and matches them lazily with the elements that must be
    /// gone:
    ///
    /// ```text
    /// enqueue 1, enqueue 2     elements {1, 2}
    /// dequeue (indeterminate)  elements {1, 2}, of which one may be gone
    /// dequeue -> 2             elements {1}, which may be gone
    /// dequeue -> nothing       no elements: the indeterminate removal removed 1
    /// ```
    Bag {
        /// Maps each element to its multiplicity.
        elements: BTreeMap<Value, usize>,
        /// The total number of elements, including duplicates.
        count: usize,
        /// The number of indeterminate removals that are not yet matched with an element.
        unmatched_removals: usize,
    },
}

impl QueueState {
    fn insert(&mut self, value: &Value) {
        match self {
            Self::Sequence(elements) => elements.push_back(value.clone()),
            Self::Bag { elements, count, .. } => {
                *elements.entry(value.clone()).or_default() += 1;
                *count += 1;
            }
        }
    }

    /// Removes `value`. Returns false if the collection's removal order (such as FIFO) does not allow that.
    fn remove(&mut self, value: &Value, discipline: Discipline) -> bool {
        match self {
            Self::Sequence(elements) if discipline == Discipline::Fifo => {
                elements.front() == Some(value) && elements.pop_front().is_some()
            }
            Self::Sequence(elements) => elements.back() == Some(value) && elements.pop_back().is_some(),
            Self::Bag { elements, count, .. } => {
                let Some(copies) = elements.get_mut(value) else { return false };
                *copies -= 1;
                if *copies == 0 {
                    elements.remove(value);
                }
                *count -= 1;
                true
            }
        }
    }

    /// Removes an unknown element, as an indeterminate removal does.
    fn remove_unknown(&mut self, discipline: Discipline) {
        match self {
            Self::Sequence(elements) if discipline == Discipline::Fifo => drop(elements.pop_front()),
            Self::Sequence(elements) => drop(elements.pop_back()),
            Self::Bag { unmatched_removals, .. } => *unmatched_removals += 1,
        }
    }

    /// Returns true if the collection can be empty. For a bag, this assigns the remaining elements to indeterminate
    /// removals.
    fn try_empty(&mut self) -> bool {
        match self {
            Self::Sequence(elements) => elements.is_empty(),
            Self::Bag { count, unmatched_removals, .. } if *count > *unmatched_removals => false,
            Self::Bag { elements, count, unmatched_removals } => {
                elements.clear();
                *unmatched_removals -= std::mem::take(count);
                true
            }
        }
    }
}

/// A client operation on the queue, stack or bag stored under a key.
pub type QueueOp = KeyedAction<QueueAction>;

type QueueOperation = Operation<QueueOp, QueueRet>;

impl Spec for Queue {
    type Op = QueueOp;
    type Ret = QueueRet;
    type State = QueueState;

    fn init(&self) -> QueueState {
        match self.discipline {
            Discipline::Fifo | Discipline::Lifo => QueueState::Sequence(VecDeque::new()),
            Discipline::Unordered => {
                QueueState::Bag { elements: BTreeMap::new(), count: 0, unmatched_removals: 0 }
            }
        }
    }

    fn step(&self, state: &QueueState, op: &QueueOp, ret: Option<&QueueRet>) -> Option<QueueState> {
        // Reject an illegal removal before cloning the state, which is expensive.
        if let (QueueState::Sequence(elements), Some(QueueRet::Taken(value))) = (state, ret) {
            let next = if self.discipline == Discipline::Fifo { elements.front() } else { elements.back() };
            if next != Some(value) {
                return None;
            }
        }
        let mut next = state.clone();
        self.advance(&mut next, op, ret).then_some(next)
    }

    fn advance(&self, state: &mut QueueState, op: &QueueOp, ret: Option<&QueueRet>) -> bool {
        self.apply(state, op.action.kind(), ret)
    }

    fn partition<'a>(&self, op: &'a QueueOp) -> Option<Cow<'a, str>> {
        op.partition()
    }

    fn describe(&self, op: &QueueOp, ret: Option<&QueueRet>) -> String {
        self.describe_any(op, ret)
    }

    fn describe_state(&self, state: &QueueState) -> String {
        match state {
            QueueState::Sequence(elements) => Value::List(elements.iter().cloned().collect()).to_string(),
            QueueState::Bag { elements, unmatched_removals, .. } => {
                let copies = elements.iter().flat_map(|(value, copies)| std::iter::repeat_n(value, *copies));
                let words = Value::List(copies.cloned().collect()).to_string();
                match unmatched_removals {
                    0 => words,
                    count => format!("{words}, of which {count} may be gone"),
                }
            }
        }
    }

    fn values_written<'a>(&self, op: &'a QueueOp) -> &'a [Value] {
        op.action.inserted().map_or(&[], std::slice::from_ref)
    }

    fn values_observed<'a>(&self, _: &'a QueueOp, ret: &'a QueueRet) -> Vec<&'a Value> {
        ret.elements().iter().collect()
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }

    fn monitor(&self) -> &impl Monitor<Self> {
        match self.discipline {
            Discipline::Fifo => &const { Renaming(Self::fifo()) },
            Discipline::Lifo => &const { Renaming(Self::lifo()) },
            Discipline::Unordered => &const { Renaming(Self::unordered()) },
        }
    }
}

impl Collection for Queue {
    type Action = QueueAction;
}

/// Appends the result to the description of an invocation.
fn with_result(words: String, ret: Option<&QueueRet>) -> String {
    match ret {
        Some(QueueRet::Taken(value)) => format!("{words} -> {value}"),
        Some(QueueRet::Empty) => format!("{words} -> nothing"),
        Some(QueueRet::Drained(values)) => format!("{words} -> {}", Value::List(values.clone())),
        None | Some(QueueRet::Done) => words,
    }
}

/// The terms that messages use for a collection and its operations, such as "stack" and "push".
struct Vocabulary {
    object: &'static str,
    insert: &'static str,
    inserted: &'static str,
    remove: &'static str,
    removed: &'static str,
}

impl Discipline {
    fn vocabulary(self) -> Vocabulary {
        let [object, insert, inserted, remove, removed] = match self {
            Self::Fifo | Self::Unordered => ["queue", "enqueue", "enqueued", "dequeue", "dequeued"],
            Self::Lifo => ["stack", "push", "pushed", "pop", "popped"],
        };
        Vocabulary { object, insert, inserted, remove, removed }
    }
}
