//! Set refutations (small groups of operations that prove non-linearizability) and their explanations.
//!
//! A refutation is verified against the operations alone, without sharing code with the monitor.

use serde::{Deserialize, Serialize};

use super::{Set, SetAction, SetOperation, SetRet, shown};
use crate::history::Completion;
use crate::models::refutation::{Explainer, Explanation, Refutation};
use crate::phrases::{asked_by, brief};
use crate::verdict::{Edge, Violation, ViolationKind};

/// A proof that a set history is not linearizable. Operations are identified by history index.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::models) enum SetRefutation {
    /// The element at index `at` of a read was never added, or its addition `failed`.
    Phantom { read: u32, at: u32, failed: Option<u32> },
    /// A read returned an element before that element's addition was invoked.
    Premature { read: u32, add: u32 },
    /// A read contains the same element twice.
    Duplicated { read: u32, add: u32 },
    /// Two reads each contain an element that is missing from the other.
    Forked { one: u32, only_one: u32, other: u32, only_other: u32 },
    /// A read misses an element whose addition completed before the read began. `shown_by` is a read that contains it.
    Missing { add: u32, read: u32, shown_by: Option<u32> },
    /// A read misses an element that an earlier read returned.
    Gone { add: u32, shows: u32, lacks: u32 },
    /// A read observes `later` but misses `add`, although `add` returned before `later` was invoked. `shown_by` is a
    /// read that observes `add`.
    Overtaken { add: u32, later: u32, read: u32, shown_by: Option<u32> },
}

impl Refutation<Set> for SetRefutation {
    fn witness(&self) -> Vec<u32> {
        let operations = match *self {
            Self::Phantom { read, failed, .. } => [Some(read), failed, None, None],
            Self::Premature { read, add } | Self::Duplicated { read, add } => {
                [Some(read), Some(add), None, None]
            }
            Self::Forked { one, only_one, other, only_other } => {
                [Some(one), Some(only_one), Some(other), Some(only_other)]
            }
            Self::Missing { add, read, shown_by } => [Some(add), Some(read), shown_by, None],
            Self::Gone { add, shows, lacks } => [Some(add), Some(shows), Some(lacks), None],
            Self::Overtaken { add, later, read, shown_by } => [Some(add), Some(later), Some(read), shown_by],
        };
        operations.into_iter().flatten().collect()
    }

    fn holds(&self, _: &Set, operations: &[&SetOperation]) -> bool {
        let added = |add: u32| match &operations[add as usize].op.action {
            SetAction::Add { element } => Some(element),
            SetAction::Read => None,
        };
        let copies = |read: u32, add: u32| {
            let element = added(add)?;
            let read = operations[read as usize];
            if !matches!(read.ret()?, SetRet::Elements(_)) {
                return None;
            }
            Some(shown(read).iter().filter(|shown| *shown == element).count())
        };
        let shows = |read: u32, add: u32| copies(read, add).is_some_and(|copies| copies > 0);
        let lacks = |read: u32, add: u32| copies(read, add) == Some(0);
        let precedes = |one: u32, other: u32| operations[one as usize].precedes(operations[other as usize]);
        let is_acknowledged = |add: u32| operations[add as usize].ret().is_some();
        let is_only_addition = |add: u32| {
            let same = operations.iter().filter(|other| {
                other.completion != Completion::Fail && other.op.action == operations[add as usize].op.action
            });
            same.count() == 1 && operations[add as usize].completion != Completion::Fail
        };
        match *self {
            Self::Phantom { read, at, failed } => {
                let Some(element) = shown(operations[read as usize]).get(at as usize) else { return false };
                let mut additions = operations.iter().filter(|operation| {
                    matches!(&operation.op.action, SetAction::Add { element: added } if added == element)
                });
                failed.is_none_or(|failed| added(failed) == Some(element))
                    && additions.all(|operation| operation.completion == Completion::Fail)
            }
            Self::Premature { read, add } => is_only_addition(add) && shows(read, add) && precedes(read, add),
            Self::Duplicated { read, add } => copies(read, add).is_some_and(|copies| copies > 1),
            Self::Forked { one, only_one, other, only_other } => {
                shows(one, only_one)
                    && lacks(other, only_one)
                    && shows(other, only_other)
                    && lacks(one, only_other)
            }
            Self::Missing { add, read, .. } => {
                is_acknowledged(add) && precedes(add, read) && lacks(read, add)
            }
            Self::Gone { add, shows: one, lacks: other } => {
                shows(one, add) && lacks(other, add) && precedes(one, other)
            }
            Self::Overtaken { add, later, read, .. } => {
                is_acknowledged(add)
                    && is_only_addition(later)
                    && precedes(add, later)
                    && shows(read, later)
                    && lacks(read, add)
            }
        }
    }

    fn explain(&self, explainer: &Explainer<'_, '_, Set>) -> Violation {
        let by = |index: u32| explainer.by(index);
        let explanation = match *self {
            Self::Phantom { read, at, failed } => {
                let element = brief(&shown(explainer.operation(read).1)[at as usize].to_string());
                let saw = format!("{} shows {element}", by(read));
                match failed {
                    Some(failed) => Explanation::written_by_failed(&saw, &by(failed), Some("added")),
                    None => Explanation::from_steps(
                        ViolationKind::Phantom,
                        format!("{saw}, which no operation added"),
                        Vec::new(),
                    ),
                }
            }
            Self::Premature { read, add } => explainer.premature(add, read, "shows", &explainer.element(add)),
            Self::Duplicated { read, add } => {
                let (words, element) = (by(read), explainer.element(add));
                let message = format!("{words} shows {element} twice");
                let steps = vec![
                    format!("{} is the only operation that added {element}", by(add)),
                    format!("a set holds an element once, yet {words} shows {element} twice"),
                ];
                Explanation::from_steps(ViolationKind::Duplicated, message, steps)
            }
            Self::Forked { one, only_one, other, only_other } => {
                let (first, second) = (explainer.element(only_one), explainer.element(only_other));
                let (one_read, other_read) = (by(one), by(other));
                let message = format!(
                    "{one_read} shows {first} but not {second}, and {other_read} shows {second} but not {first}"
                );
                let edges = vec![
                    explainer.shows(only_one, one),
                    explainer.lacks(one, only_other),
                    explainer.shows(only_other, other),
                    explainer.lacks(other, only_one),
                ];
                Explanation::from_cycle(ViolationKind::Forked, message, edges)
            }
            Self::Missing { add, read, shown_by } => explainer.missing(add, read, shown_by),
            Self::Gone { add, shows, lacks } => {
                let (element, shown, lacking) = (explainer.element(add), by(shows), by(lacks));
                let message = format!(
                    "{lacking} does not show {element} although {shown} had shown it before that began"
                );
                let real_time = explainer.real_time(shows, lacks);
                let edges = vec![explainer.shows(add, shows), real_time, explainer.lacks(lacks, add)];
                Explanation::from_cycle(ViolationKind::Stale, message, edges)
            }
            Self::Overtaken { add, later, read, shown_by } => explainer.overtaken(add, later, read, shown_by),
        };
        let wrong = match *self {
            Self::Phantom { read, .. }
            | Self::Premature { read, .. }
            | Self::Duplicated { read, .. }
            | Self::Missing { read, .. }
            | Self::Gone { lacks: read, .. }
            | Self::Overtaken { read, .. } => Some(read),
            Self::Forked { one, other, .. } => explainer.last_returned(&[one, other]),
        };
        explainer.violation(explanation, wrong, &self.witness())
    }
}

impl Explainer<'_, '_, Set> {
    /// Describes the element that an operation adds.
    fn element(&self, add: u32) -> String {
        match &self.operation(add).1.op.action {
            SetAction::Add { element } => brief(&element.to_string()),
            SetAction::Read => unreachable!("an addition"),
        }
    }

    /// Returns the precedence edge from an addition to a read that observed it.
    fn shows(&self, add: u32, read: u32) -> Edge {
        let reason = format!("{} shows {} of {}", self.by(read), self.element(add), self.by(add));
        self.reads_from(add, read, reason)
    }

    /// Returns the precedence edge from a read to an addition that it missed.
    fn lacks(&self, read: u32, add: u32) -> Edge {
        let reason = format!("{} does not show {}", self.by(read), self.element(add));
        self.must_precede(read, add, reason, &[])
    }

    fn missing(&self, add: u32, read: u32, shown_by: Option<u32>) -> Explanation {
        let (kind, shown) = match shown_by {
            Some(other) => (ViolationKind::Stale, format!("{} shows it", self.by(other))),
            None => (ViolationKind::Lost, "no read shows it".to_owned()),
        };
        let message = format!(
            "{} does not show {} although {} had been acknowledged before it began, and {shown}",
            asked_by(self.spec, self.operation(read).1),
            self.element(add),
            self.by(add)
        );
        Explanation::from_cycle(kind, message, vec![self.real_time(add, read), self.lacks(read, add)])
    }

    fn overtaken(&self, add: u32, later: u32, read: u32, shown_by: Option<u32>) -> Explanation {
        let message = format!(
            "{} shows {} but not {} although {} had been acknowledged before {} began",
            self.by(read),
            self.element(later),
            self.element(add),
            self.by(add),
            self.by(later)
        );
        let edges = vec![self.real_time(add, later), self.shows(later, read), self.lacks(read, add)];
        Explanation::from_cycle(
            if shown_by.is_some() { ViolationKind::Stale } else { ViolationKind::Lost },
            message,
            edges,
        )
    }
}

#[cfg(test)]
mod tests;
