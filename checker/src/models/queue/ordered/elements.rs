//! Groups the operations of a history with unique values by element, and detects violations of a single element.
//!
//! Time is reduced to points: the distinct return times, and one more for the end of the history. Any linearization
//! can be delayed so that operations take effect only at these points.

use std::ops::Range;

use super::super::refutation::NONE;
use super::super::{Action, ActionKind, QueueRet};
use super::OrderedOperation;
use super::refutation::{Blocked, Bound, Lifetime, OrderedRefutation, Window};
use crate::hash::IndexMap;
use crate::history::Completion;
use crate::recheck::MonitorFailure;
use crate::value::Value;

/// An element with the windows of its operations, narrowed so that the insertion can come first and the removal last.
#[derive(Clone)]
pub(super) struct Element<'h> {
    pub(super) value: &'h Value,
    pub(super) insert: Window,
    /// The peeks that returned the element, in invocation order.
    pub(super) peeks: Vec<Window>,
    /// The removal. If there is none, the operation is [`NONE`] and the window is the end of the history.
    pub(super) remove: Window,
}

impl Element<'_> {
    /// Returns the points at which the element is definitely present.
    pub(super) fn present(&self) -> Range<usize> {
        let from = self.insert.until.point + 1;
        from..self.remove.from.point.max(from)
    }

    /// Returns the peeks, followed by the removal.
    pub(super) fn observers(&self) -> impl Iterator<Item = &Window> {
        self.peeks.iter().chain([&self.remove])
    }

    pub(super) fn lifetime(&self) -> Lifetime {
        Lifetime { insert: self.insert, remove: self.remove }
    }

    /// Sets the removal and narrows all windows.
    pub(super) fn set_removal(&mut self, remove: Window) {
        self.remove = remove;
        self.insert.end_by(remove.until);
        self.remove.begin_at(self.insert.from);
        for peek in &mut self.peeks {
            self.insert.end_by(peek.until);
            self.remove.begin_at(peek.from);
            peek.begin_at(self.insert.from);
            peek.end_by(remove.until);
        }
    }

    /// Adds a removal or a peek that returned the element. Operations must be added in invocation order.
    fn observe(&mut self, window: Window, is_removal: bool) -> Result<(), OrderedRefutation> {
        let (insert, remove, observer) = (self.insert.operation, self.remove.operation, window.operation);
        if window.until.point < self.insert.from.point {
            return Err(OrderedRefutation::Premature { insert, observer });
        }
        if (is_removal && remove != NONE) || self.remove.until.point < window.from.point {
            return Err(OrderedRefutation::AlreadyRemoved { insert, remove, observer });
        }
        if is_removal {
            self.remove = window;
        } else {
            self.peeks.push(window);
        }
        Ok(())
    }
}

/// A history in which every value is inserted at most once.
pub(super) struct Elements<'h> {
    /// The number of points.
    pub(super) points: usize,
    /// The elements whose insertion completed or was observed.
    pub(super) elements: Vec<Element<'h>>,
    /// The removals and peeks that found no element.
    pub(super) found_empty: Vec<Window>,
    /// The indeterminate removals, in invocation order.
    pub(super) unmatched_removals: Vec<Window>,
}

impl<'h> Elements<'h> {
    pub(super) fn new(
        operations: &[&'h OrderedOperation],
    ) -> Result<Self, MonitorFailure<OrderedRefutation>> {
        let mut returns: Vec<u64> = operations.iter().filter_map(|operation| operation.returned).collect();
        returns.sort_unstable();
        returns.dedup();
        let window = |index: u32| {
            let operation = operations.get(index as usize);
            let bound = |stamp: Option<u64>| Bound {
                point: stamp.map_or(returns.len(), |stamp| returns.partition_point(|other| *other < stamp)),
                operation: index,
            };
            Window {
                operation: index,
                from: bound(operation.map(|it| it.invoked)),
                until: bound(operation.and_then(|it| it.returned)),
            }
        };
        let effective = || (0u32..).zip(operations).filter(|(_, it)| it.completion != Completion::Fail);
        let mut by_value: IndexMap<&Value, Element<'h>> = IndexMap::default();
        for (index, operation) in effective() {
            let Some(value) = operation.op.action.inserted() else { continue };
            let element = Element { value, insert: window(index), peeks: Vec::new(), remove: window(NONE) };
            if by_value.insert(value, element).is_some() {
                return Err(MonitorFailure::Unclear);
            }
        }
        let (mut found_empty, mut unmatched_removals) = (Vec::new(), Vec::new());
        for (index, operation) in effective() {
            match (operation.op.action.kind(), operation.ret()) {
                (ActionKind::Drain, _) => return Err(MonitorFailure::Unclear),
                (ActionKind::Remove, None) => unmatched_removals.push(window(index)),
                (_, Some(QueueRet::Empty)) => found_empty.push(window(index)),
                (kind, Some(QueueRet::Taken(value))) => {
                    let element =
                        by_value.get_mut(value).ok_or(OrderedRefutation::Phantom { observer: index })?;
                    element.observe(window(index), kind != ActionKind::Peek)?;
                }
                _ => {}
            }
        }
        let mut elements: Vec<Element<'h>> = by_value.into_values().collect();
        elements.iter_mut().for_each(|element| element.set_removal(element.remove));
        elements.retain(|element| element.insert.until.point < returns.len());
        Ok(Self { points: returns.len() + 1, elements, found_empty, unmatched_removals })
    }
}

/// Finds chains of elements of which one is definitely present at every point of a window.
pub(super) struct Chains<'e> {
    elements: &'e [Element<'e>],
    /// For each point at which an element becomes present, the two elements so far that stay longest.
    longest: Vec<(usize, [Option<usize>; 2])>,
}

impl<'e> Chains<'e> {
    /// Prepares chains that consist of `candidates`, which are indices into `elements`.
    pub(super) fn new(elements: &'e [Element<'e>], candidates: impl IntoIterator<Item = usize>) -> Self {
        let mut starts: Vec<_> =
            candidates.into_iter().map(|index| (elements[index].present().start, index)).collect();
        starts.sort_unstable();
        let end = |index: Option<usize>| index.map(|index| elements[index].present().end);
        let (mut longest, mut best) = (Vec::new(), [None; 2]);
        for (start, index) in starts {
            if end(Some(index)) > end(best[0]) {
                best = [Some(index), best[0]];
            } else if end(Some(index)) > end(best[1]) {
                best[1] = Some(index);
            }
            longest.push((start, best));
        }
        Self { elements, longest }
    }

    /// Returns a shortest chain that covers `window` without the element `own`, if there is one.
    pub(super) fn covering(&self, window: &Window, own: Option<usize>) -> Option<Vec<usize>> {
        let (mut chain, mut point) = (Vec::new(), window.from.point);
        while point <= window.until.point {
            let begun = self.longest.partition_point(|(start, _)| *start <= point);
            let index =
                self.longest[..begun].last()?.1.into_iter().flatten().find(|index| Some(*index) != own)?;
            point = Some(self.elements[index].present().end).filter(|end| *end > point)?;
            chain.push(index);
        }
        Some(chain)
    }

    /// Describes an operation of the element `own` whose window is covered by other elements.
    pub(super) fn blocked(&self, window: Window, own: Option<usize>) -> Blocked {
        let lifetime = |index: usize| self.elements[index].lifetime();
        let chain = self.covering(&window, own).expect("the window is covered");
        Blocked { window, own: own.map(lifetime), chain: chain.into_iter().map(lifetime).collect() }
    }
}
