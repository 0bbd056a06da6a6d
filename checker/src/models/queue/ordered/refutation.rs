//! The reasons why the history of an ordered collection is not linearizable, and their explanations.
//!
//! Operations are identified by their index in the history.

use super::super::reductions::values;
use super::super::refutation::NONE;
use super::super::{Action, ActionKind};
use super::Ordered;
use crate::models::refutation::{Explainer, Explanation};
use crate::phrases::brief;
use crate::sort::sorted_unique;
use crate::verdict::ViolationKind;

/// One end of a window, with the operation whose invocation or return determines it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bound {
    pub(super) point: u32,
    pub(super) operation: u32,
}

/// The inclusive range of points at which an operation can take effect.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    pub(super) operation: u32,
    pub(super) from: Bound,
    pub(super) until: Bound,
}

impl Window {
    /// Narrows the window so that it begins no earlier than `bound`.
    pub(super) fn begin_at(&mut self, bound: Bound) {
        if bound.point > self.from.point {
            self.from = bound;
        }
    }

    /// Narrows the window so that it ends no later than `bound`.
    pub(super) fn end_by(&mut self, bound: Bound) {
        if bound.point < self.until.point {
            self.until = bound;
        }
    }

    fn operations(self) -> [u32; 3] {
        [self.operation, self.from.operation, self.until.operation]
    }
}

/// The insertion and the removal of an element.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lifetime {
    pub(super) insert: Window,
    pub(super) remove: Window,
}

impl Lifetime {
    fn operations(&self) -> impl Iterator<Item = u32> {
        self.insert.operations().into_iter().chain(self.remove.operations())
    }
}

/// An operation that cannot take effect without an element of `chain` being present.
#[derive(Debug)]
pub(super) struct Blocked {
    pub(super) window: Window,
    /// The element that the operation inserted or returned.
    pub(super) own: Option<Lifetime>,
    pub(super) chain: Vec<Lifetime>,
}

impl Blocked {
    fn operations(&self) -> impl Iterator<Item = u32> {
        self.own.iter().chain(&self.chain).flat_map(Lifetime::operations).chain(self.window.operations())
    }
}

/// In a queue, `first` is ahead of `second` because the operation `earlier` finished before `later` began.
#[derive(Debug)]
pub(super) struct Ahead {
    pub(super) first: Lifetime,
    pub(super) second: Lifetime,
    pub(super) earlier: u32,
    pub(super) later: u32,
}

/// A proof that a history is not linearizable. An observer is a removal or a peek.
#[derive(Debug)]
pub(super) enum OrderedRefutation {
    /// An element was returned but never inserted.
    Phantom { observer: u32 },
    /// An element was returned before its insertion began.
    Premature { insert: u32, observer: u32 },
    /// An element was removed twice, or a peek returned it after its removal.
    AlreadyRemoved { insert: u32, remove: u32, observer: u32 },
    /// An observer found no element although there always was one.
    NeverEmpty(Blocked),
    /// An observer returned an element although there always was one with a higher priority.
    Outranked(Blocked),
    /// Each of these elements of a queue is ahead of another one.
    NoFront(Vec<Ahead>),
    /// Each of these elements of a stack is above another one.
    NoBottom(Vec<Blocked>),
}

impl OrderedRefutation {
    /// Returns the operations that prove the refutation, in ascending order.
    pub(super) fn witness(&self) -> Vec<u32> {
        let operations = match self {
            Self::Phantom { observer } => vec![*observer],
            Self::Premature { insert, observer } => vec![*insert, *observer],
            Self::AlreadyRemoved { insert, remove, observer } => vec![*insert, *remove, *observer],
            Self::NeverEmpty(blocked) | Self::Outranked(blocked) => blocked.operations().collect(),
            Self::NoFront(cycle) => {
                cycle.iter().flat_map(|ahead| ahead.first.operations().chain([ahead.earlier])).collect()
            }
            Self::NoBottom(all) => all.iter().flat_map(Blocked::operations).collect(),
        };
        sorted_unique(operations.into_iter().filter(|index| *index != NONE))
    }

    /// Returns the removal or peek whose result is impossible.
    pub(super) fn wrong(&self, explainer: &Explainer<'_, '_, Ordered>) -> Option<u32> {
        match self {
            Self::Phantom { observer } | Self::Premature { observer, .. } => Some(*observer),
            Self::AlreadyRemoved { remove, observer, .. } => explainer.last_returned(&[*remove, *observer]),
            Self::NeverEmpty(blocked) | Self::Outranked(blocked) => Some(blocked.window.operation),
            Self::NoFront(_) | Self::NoBottom(_) => {
                let mut observers = self.witness();
                observers.retain(|index| explainer.operation(*index).1.op.action.inserted().is_none());
                explainer.last_returned(&observers)
            }
        }
    }

    pub(super) fn explain(&self, explainer: &Explainer<'_, '_, Ordered>) -> Explanation {
        let words = explainer.spec.queue().discipline.vocabulary();
        let (kind, message, steps) = match self {
            Self::Phantom { observer } => {
                let message = format!(
                    "{} returned an element that no operation {}",
                    explainer.by(*observer),
                    words.inserted
                );
                (ViolationKind::Phantom, message, Vec::new())
            }
            Self::Premature { insert, observer } => {
                return explainer.premature(*insert, *observer, "returned", &explainer.value(*insert));
            }
            Self::AlreadyRemoved { insert, remove, observer } => {
                return explainer.already_removed(*insert, *remove, *observer);
            }
            Self::NeverEmpty(blocked) => {
                let observer = explainer.by(blocked.window.operation);
                let message =
                    format!("{observer}, although the {} was never empty while it ran", words.object);
                (ViolationKind::FalseEmpty, message, explainer.blocked(blocked))
            }
            Self::Outranked(blocked) => {
                let comparison = if *explainer.spec == Ordered::Largest { "larger" } else { "smaller" };
                let (observer, others) =
                    (explainer.by(blocked.window.operation), explainer.listed(&blocked.chain, " or "));
                let message =
                    format!("{observer}, although the queue held the {comparison} element {others}");
                (ViolationKind::OutOfOrder, message, explainer.blocked(blocked))
            }
            Self::NoFront(cycle) => {
                let names = explainer.listed(cycle.iter().map(|ahead| &ahead.first), ", ");
                let message = format!(
                    "the elements {names} were not returned in the order in which they were enqueued"
                );
                (
                    ViolationKind::OutOfOrder,
                    message,
                    cycle.iter().map(|ahead| explainer.ahead(ahead)).collect(),
                )
            }
            Self::NoBottom(all) => {
                let names = explainer.listed(all.iter().flat_map(|blocked| &blocked.own), ", ");
                let message = format!(
                    "each of the elements {names} was on top of another one of them, which is impossible"
                );
                (
                    ViolationKind::OutOfOrder,
                    message,
                    all.iter().flat_map(|blocked| explainer.blocked(blocked)).collect(),
                )
            }
        };
        Explanation::from_steps(kind, message, steps)
    }
}

impl Explainer<'_, '_, Ordered> {
    /// Describes the element that an operation inserts.
    fn value(&self, insert: u32) -> String {
        values(self.operation(insert).1)[0].to_string()
    }

    fn listed<'l>(&self, elements: impl IntoIterator<Item = &'l Lifetime>, separator: &str) -> String {
        let names: Vec<String> =
            elements.into_iter().map(|element| self.value(element.insert.operation)).collect();
        brief(&names.join(separator))
    }

    fn already_removed(&self, insert: u32, remove: u32, observer: u32) -> Explanation {
        let (value, removes, observes) = (self.value(insert), self.by(remove), self.by(observer));
        let (kind, message) = match self.operation(observer).1.op.action.kind() {
            ActionKind::Peek => {
                (ViolationKind::Stale, format!("{observes} began after {removes} had finished"))
            }
            _ => (ViolationKind::Duplicated, format!("{removes} and {observes} both took {value}")),
        };
        let steps = vec![
            format!("{} is the only operation that inserted {value}", self.by(insert)),
            format!("yet {message}"),
        ];
        Explanation::from_steps(kind, message, steps)
    }

    fn ahead(&self, ahead: &Ahead) -> String {
        let (first, second) =
            (self.value(ahead.first.insert.operation), self.value(ahead.second.insert.operation));
        let order = match ahead.later {
            NONE => format!("and no operation removed {second}"),
            later => format!("before {} began", self.by(later)),
        };
        format!("{} finished {order}, so {first} is ahead of {second}", self.by(ahead.earlier))
    }

    /// Describes when each element of the chain was present, and why the operation cannot avoid them.
    fn blocked(&self, blocked: &Blocked) -> Vec<String> {
        let presence = |Lifetime { insert, remove }: &Lifetime| {
            let until = match remove.from.operation {
                NONE => "and no operation removed it".to_owned(),
                last => format!("at least until {} began", self.by(last)),
            };
            format!(
                "{} was there from the end of {}, {until}",
                self.value(insert.operation),
                self.by(insert.until.operation)
            )
        };
        let mut steps: Vec<String> = blocked.chain.iter().map(presence).collect();
        let Window { operation, from, until } = blocked.window;
        let words = self.by(operation);
        if from.operation != operation {
            steps.push(format!("{words} took effect after {} began", self.by(from.operation)));
        }
        if until.operation != operation {
            steps.push(format!("{words} took effect before {} finished", self.by(until.operation)));
        }
        steps.push(format!("so {} was there when {words} took effect", self.listed(&blocked.chain, " or ")));
        steps
    }
}
