//! Groups the operations of a history with unique values by element, and detects violations of a single element.
//!
//! Time is reduced to points: the distinct return times, and one more for the end of the history. Any linearization
//! can be delayed so that operations take effect only at these points.

use std::ops::Range;

use super::refutation::{Blocked, Bound, Lifetime, OrderedRefutation, Window};
use crate::ending::Ending;
use crate::models::narrow;
use crate::models::packed::{Method, NONE, PackedHistory};
use crate::recheck::MonitorFailure;
use crate::sort::order_by_key;

/// An element with the windows of its operations, narrowed so that the insertion can come first and the removal last.
#[derive(Clone)]
pub(super) struct Element {
    /// The element's number in the packed history.
    pub(super) number: u32,
    pub(super) insert: Window,
    /// The peeks that returned the element, in invocation order.
    pub(super) peeks: Vec<Window>,
    /// The removal. If there is none, the operation is [`NONE`] and the window is the end of the history.
    pub(super) remove: Window,
}

impl Element {
    /// Returns the points at which the element is definitely present.
    pub(super) fn present(&self) -> Range<u32> {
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
pub(super) struct Elements {
    /// The number of points.
    pub(super) points: u32,
    /// The elements whose insertion completed or was observed.
    pub(super) elements: Vec<Element>,
    /// The removals and peeks that found no element.
    pub(super) found_empty: Vec<Window>,
    /// The indeterminate removals, in invocation order.
    pub(super) unmatched_removals: Vec<Window>,
}

/// Returns the first and the last point of each operation, and the point that ends the history.
fn points(packed: &PackedHistory) -> (Vec<[u32; 2]>, u32) {
    let operations = &packed.operations;
    let (mut points, mut end) = (vec![[NONE; 2]; operations.len()], 0);
    let (mut begun, mut previous) = (0, None);
    for index in order_by_key(operations.iter().map(|operation| operation.returned)) {
        let operation = packed.get(index);
        if operation.ending == Ending::Info {
            continue;
        }
        while operations.get(begun).is_some_and(|next| next.invoked <= operation.returned) {
            points[begun][0] = end;
            begun += 1;
        }
        end += u32::from(previous.replace(operation.returned) != Some(operation.returned));
        points[index as usize][1] = end - 1;
    }
    points.as_flattened_mut().iter_mut().for_each(|point| *point = end.min(*point));
    (points, end)
}

impl Elements {
    pub(super) fn new(packed: &PackedHistory) -> Result<Self, MonitorFailure<OrderedRefutation>> {
        let (points, end) = points(packed);
        let window = |operation: u32| {
            let ends = points.get(operation as usize).copied().unwrap_or([end; 2]);
            let [from, until] = ends.map(|point| Bound { point, operation });
            Window { operation, from, until }
        };
        let inserts = packed.effective().filter(|(_, operation)| operation.method == Method::Insert);
        // For each element number, its index in `elements`.
        let mut positions = vec![NONE; packed.elements];
        let mut elements = Vec::with_capacity(inserts.clone().count());
        for (index, operation) in inserts {
            let number = operation.element;
            if std::mem::replace(&mut positions[number as usize], narrow(elements.len())) != NONE {
                return Err(MonitorFailure::Unclear);
            }
            elements.push(Element { number, insert: window(index), peeks: Vec::new(), remove: window(NONE) });
        }
        let (mut found_empty, mut unmatched_removals) = (Vec::new(), Vec::new());
        for (index, operation) in packed.effective() {
            match operation.method {
                Method::InsertNew | Method::Other => return Err(MonitorFailure::Unclear),
                Method::Discard => unmatched_removals.push(window(index)),
                Method::Miss => found_empty.push(window(index)),
                Method::Remove | Method::Peek if operation.ending == Ending::Ok => {
                    let element = elements.get_mut(positions[operation.element as usize] as usize);
                    let element = element.ok_or(OrderedRefutation::Phantom { observer: index })?;
                    element.observe(window(index), operation.method == Method::Remove)?;
                }
                Method::Insert | Method::Remove | Method::Peek => {}
            }
        }
        elements.retain_mut(|element| {
            element.set_removal(element.remove);
            element.insert.until.point < end
        });
        Ok(Self { points: end + 1, elements, found_empty, unmatched_removals })
    }
}

/// Finds chains of elements of which one is definitely present at every point of a window.
pub(super) struct Chains<'e> {
    elements: &'e [Element],
    /// For each point at which an element becomes present, the two elements so far that stay longest.
    longest: Vec<(u32, [Option<usize>; 2])>,
}

impl<'e> Chains<'e> {
    /// Prepares chains that consist of `candidates`, which are indices into `elements`.
    pub(super) fn new(elements: &'e [Element], candidates: impl IntoIterator<Item = usize>) -> Self {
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
