//! Converts a history in which every value is inserted at most once into a list of elements.
//!
//! This step detects single-element violations: an element that was never inserted, was removed twice, or was removed
//! before its insertion. It is the same for queues, stacks and bags.

pub(super) use super::super::refutation::Element;
use super::super::refutation::{ElementOperations, NONE, QueueRefutation};
use crate::ending::Ending;
use crate::models::narrow;
use crate::models::packed::{Method, PackedHistory, PackedOperation};
use crate::recheck::MonitorFailure;

impl Element {
    /// Returns true if the element is definitely present at some time, because its insertion ends before its removal
    /// begins.
    pub(super) fn is_ever_certain(&self) -> bool {
        self.insert_latest < self.remove_earliest
    }

    /// Returns true if no removal returned the element.
    pub(super) fn is_remaining(&self) -> bool {
        self.operations.remove == NONE
    }

    /// Assigns an indeterminate removal to this element. The removal may take effect arbitrarily late.
    pub(super) fn removed_by(mut self, index: u32, removal: &PackedOperation) -> Self {
        assert!(self.is_remaining() && removal.ending == Ending::Info, "only one removal removes an element");
        self.operations.remove = index;
        self.remove_earliest = removal.invoked.max(self.insert_earliest);
        // Arbitrarily late; `u64::MAX` would mean never.
        self.remove_latest = u64::MAX - 1;
        self
    }
}

/// A removal that found the collection empty.
#[derive(Clone, Copy, Debug)]
pub(super) struct EmptyRemoval {
    pub(super) index: u32,
    pub(super) invoked: u64,
    pub(super) returned: u64,
}

/// A history in which every value is inserted at most once.
pub(super) struct UniqueElements<'h> {
    pub(super) packed: &'h PackedHistory,
    /// The elements known to be inserted, because their insertion completed or a removal returned them.
    pub(super) elements: Vec<Element>,
    /// Removals that found the collection empty, in invocation order.
    pub(super) empty_removals: Vec<EmptyRemoval>,
    /// Indeterminate removals, in invocation order.
    pub(super) unmatched_removals: Vec<u32>,
}

impl<'h> UniqueElements<'h> {
    pub(super) fn new(packed: &'h PackedHistory) -> Result<Self, MonitorFailure<QueueRefutation>> {
        // For each element number, its index in `known`.
        let mut positions = vec![NONE; packed.elements];
        let mut known: Vec<ElementOperations> = Vec::new();
        for (insert, operation) in packed.effective().filter(|(_, it)| it.method == Method::Insert) {
            if std::mem::replace(&mut positions[operation.element as usize], narrow(known.len())) != NONE {
                return Err(MonitorFailure::Unclear);
            }
            known.push(ElementOperations { insert, remove: NONE });
        }
        let (mut empty_removals, mut unmatched_removals) = (Vec::new(), Vec::new());
        let mut refutation: Option<QueueRefutation> = None;
        for (index, &PackedOperation { invoked, returned, element, method, .. }) in packed.effective() {
            match method {
                Method::Insert => {}
                Method::Discard => unmatched_removals.push(index),
                Method::Miss => empty_removals.push(EmptyRemoval { index, invoked, returned }),
                Method::Remove if refutation.is_some() => {}
                Method::Remove => {
                    refutation = match known.get_mut(positions[element as usize] as usize) {
                        Some(element) => match_removal(packed, element, index),
                        None => Some(phantom(packed, index)),
                    };
                }
                Method::InsertNew | Method::Peek | Method::Other => return Err(MonitorFailure::Unclear),
            }
        }
        if let Some(refutation) = refutation {
            return Err(refutation.into());
        }
        drop(positions);
        let mut elements = Vec::with_capacity(known.len());
        elements.extend(known.into_iter().filter_map(|known| element(packed, known)));
        Ok(Self { packed, elements, empty_removals, unmatched_removals })
    }

    /// Returns the elements, assuming that the first indeterminate removal took every leftover element. Requires at
    /// least one indeterminate removal.
    pub(super) fn relaxed(&self) -> Vec<Element> {
        let first = self.unmatched_removals[0];
        let relax = |element: &Element| {
            if element.is_remaining() { element.removed_by(first, self.packed.get(first)) } else { *element }
        };
        self.elements.iter().map(relax).collect()
    }
}

/// Refutes the removal of an element whose insertions, if there are any, all failed.
fn phantom(packed: &PackedHistory, remove: u32) -> QueueRefutation {
    let inserts =
        |it: &PackedOperation| it.method == Method::Insert && it.element == packed.get(remove).element;
    QueueRefutation::Phantom { remove, failed: packed.operations.iter().position(inserts).map(narrow) }
}

/// Records that the operation `remove` returned an element. Returns a refutation if that result is impossible.
fn match_removal(
    packed: &PackedHistory,
    element: &mut ElementOperations,
    remove: u32,
) -> Option<QueueRefutation> {
    let insert = element.insert;
    let earlier = std::mem::replace(&mut element.remove, remove);
    if earlier != NONE {
        return Some(QueueRefutation::Duplicated { insert, one: earlier, other: remove });
    }
    let premature = packed.get(remove).returned < packed.get(insert).invoked;
    premature.then_some(QueueRefutation::Premature { insert, remove })
}

/// Computes an element's time bounds, tightened so that the insertion can always precede the removal. Returns `None` if
/// the insertion is indeterminate and no removal returned the element, since such an insertion can be ignored (see
/// [`Pruning::unobserved`](crate::spec::Pruning::unobserved) for [`Queue`](super::Queue)).
fn element(packed: &PackedHistory, element: ElementOperations) -> Option<Element> {
    let insert = packed.get(element.insert);
    let (insert_earliest, insert_latest) = (insert.invoked, insert.returned);
    let (remove_earliest, remove_latest) = match packed.operations.get(element.remove as usize) {
        None if insert.ending == Ending::Info => return None,
        None => (u64::MAX, u64::MAX),
        Some(remove) => (remove.invoked, remove.returned),
    };
    Some(Element {
        operations: element,
        insert_earliest,
        insert_latest: insert_latest.min(remove_latest),
        remove_earliest: remove_earliest.max(insert_earliest),
        remove_latest,
    })
}
