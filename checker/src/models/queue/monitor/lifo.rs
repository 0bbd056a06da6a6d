//! Linearizes stacks in which every value is inserted at most once.
//!
//! In a linearization of a stack, pushes and pops nest like brackets. The history is cut at every stamp at which no
//! element is certainly inside, and each piece is linearized by itself. In a piece that cannot be cut, one element
//! lies below all others: its push can come first in the piece and its pop last. Without that element the rest may be
//! cut again. If there is no such element, there is no linearization:
//!
//! ```text
//! push 1 |---|  push 2 |---|  pop -> 1 |---|  pop -> 2 |---|       neither can lie below the other
//! ```
//!
//! This is the algorithm of Lee and Mathur, "Efficient decrease-and-conquer linearizability monitoring", 2025: remove
//! a value whose removal preserves linearizability, until none is left or none can be found. Pieces are processed
//! from left to right. So the elements that can be pushed first only increase, and each step takes logarithmic time.

use std::iter::Peekable;
use std::vec::IntoIter;

use super::super::refutation::{NONE, QueueRefutation};
use super::segment_trees::{CoverTree, MaximumTree};
use super::unique_elements::{Element, EmptyRemoval};
use super::{empty_removals, sorted_indices};
use crate::sort::{SharedSort, sorted};

/// Returns a linearization in `O(n log n)` time.
pub(super) fn linearize(
    elements: &[Element],
    empty_removals: &[EmptyRemoval],
) -> Result<Vec<u32>, QueueRefutation> {
    let stamps = empty_removals::stamps(elements, empty_removals)?;
    let empty_removals =
        sorted(stamps.into_iter().zip(empty_removals).map(|(stamp, removal)| (stamp, removal.index)));
    let (mut certain, mut uncertain): (Vec<&Element>, Vec<&Element>) =
        elements.iter().partition(|element| element.is_ever_certain());
    certain.sort_shared_by_key(|element| (element.insert_latest, element.operations.insert));
    let placed = Pieces::new(&certain).linearize(&empty_removals)?;
    // An element that is never certainly inside is popped right after its push.
    uncertain.sort_shared_by_key(|element| (element.remove_earliest, element.operations.insert));
    let mut uncertain = uncertain.into_iter().peekable();
    let mut operations = Vec::with_capacity(2 * elements.len() + empty_removals.len());
    for (stamp, operation) in placed {
        while let Some(element) = uncertain.next_if(|element| element.remove_earliest <= stamp) {
            operations.extend([element.operations.insert, element.operations.remove]);
        }
        operations.push(operation);
    }
    operations.extend(uncertain.flat_map(|element| [element.operations.insert, element.operations.remove]));
    operations.retain(|operation| *operation != NONE);
    Ok(operations)
}

/// A remaining step of the linearization of a stack.
enum Task {
    /// Linearizes the elements between two points. The history was cut there from the start if `is_outermost`.
    Piece { from: usize, until: usize, is_outermost: bool },
    /// Places a pop at a stamp.
    Pop { remove: u32, stamp: u64 },
}

/// The elements of a history that is cut into pieces. A point is an index into the stamps at which an element begins
/// or ceases to be certainly inside.
struct Pieces<'e> {
    /// The elements that are certainly inside at some time, by their latest push.
    elements: &'e [&'e Element],
    points: Vec<u64>,
    /// True for the elements that are not placed yet.
    is_left: Vec<bool>,
    /// The intervals in which the elements that are left are certainly inside.
    certain: CoverTree,
    /// The latest pops of the elements that are left and can be pushed at the beginning of the current piece.
    candidates: MaximumTree,
    /// The elements that did not become candidates yet, by their earliest push.
    by_insert_earliest: Peekable<IntoIter<u32>>,
}

impl<'e> Pieces<'e> {
    fn new(elements: &'e [&'e Element]) -> Self {
        let mut points =
            sorted(elements.iter().flat_map(|element| [element.insert_latest, element.remove_earliest]));
        points.dedup();
        let insert_earliest = |index: u32| elements[index as usize].insert_earliest;
        let mut pieces = Self {
            elements,
            certain: CoverTree::new(points.len()),
            points,
            is_left: vec![true; elements.len()],
            candidates: MaximumTree::new(elements.len()),
            by_insert_earliest: sorted_indices(elements.len(), &insert_earliest),
        };
        for element in elements {
            let (from, until) = pieces.certain_points(element);
            pieces.certain.add(from, until, 1);
        }
        pieces
    }

    fn point(&self, stamp: u64) -> usize {
        self.points.binary_search(&stamp).expect("a stamp of an element")
    }

    /// Returns the range of points at which an element is certainly inside.
    fn certain_points(&self, element: &Element) -> (usize, usize) {
        (self.point(element.insert_latest) + 1, self.point(element.remove_earliest))
    }

    /// Returns the range of the elements whose latest push is in a piece.
    fn elements_between(&self, from: usize, until: usize) -> (usize, usize) {
        let first_at = |point: usize| {
            let stamp = self.points[point];
            self.elements.partition_point(|element| element.insert_latest < stamp)
        };
        (first_at(from), first_at(until))
    }

    /// Returns the operations in linearization order, each with a stamp at which it can take effect. `empty_removals`
    /// are the pops that found nothing, with their stamps.
    fn linearize(mut self, empty_removals: &[(u64, u32)]) -> Result<Vec<(u64, u32)>, QueueRefutation> {
        let mut placed = Vec::with_capacity(2 * self.elements.len() + empty_removals.len());
        let mut empty_removals = empty_removals.iter().copied().peekable();
        // The next task is the last one.
        let mut tasks = Vec::new();
        let cuts = self.certain.take_uncovered(0, self.points.len());
        push_pieces(&mut tasks, &cuts, true);
        while let Some(task) = tasks.pop() {
            match task {
                Task::Pop { remove, stamp } => placed.push((stamp, remove)),
                Task::Piece { from, until, is_outermost } => {
                    while let Some(removal) =
                        empty_removals.next_if(|(stamp, _)| is_outermost && *stamp <= self.points[from])
                    {
                        placed.push(removal);
                    }
                    let Some(lowest) = self.take_lowest(from, until)? else { continue };
                    let element = self.elements[lowest];
                    placed.push((self.points[from], element.operations.insert));
                    tasks.push(Task::Pop { remove: element.operations.remove, stamp: self.points[until] });
                    let (certain_from, certain_until) = self.certain_points(element);
                    self.certain.add(certain_from, certain_until, -1);
                    let mut cuts = vec![from];
                    cuts.extend(self.certain.take_uncovered(certain_from, certain_until));
                    cuts.push(until);
                    push_pieces(&mut tasks, &cuts, false);
                }
            }
        }
        placed.extend(empty_removals);
        Ok(placed)
    }

    /// Removes the element of a piece that can lie below all others, and returns its index. `None` if the piece is
    /// empty.
    fn take_lowest(&mut self, from: usize, until: usize) -> Result<Option<usize>, QueueRefutation> {
        let (start, end) = (self.points[from], self.points[until]);
        let has_begun = |index: &u32| self.elements[*index as usize].insert_earliest <= start;
        while let Some(index) = self.by_insert_earliest.next_if(has_begun) {
            let index = index as usize;
            if self.is_left[index] {
                self.candidates.set(index, Some(self.elements[index].remove_latest));
            }
        }
        let (low, high) = self.elements_between(from, until);
        match self.candidates.maximum(low, high) {
            Some((lowest, remove_latest)) if remove_latest >= end => {
                self.is_left[lowest] = false;
                self.candidates.set(lowest, None);
                Ok(Some(lowest))
            }
            // If the piece had an element, that element would be a candidate.
            None if from + 1 == until => Ok(None),
            _ => Err(self.no_lowest(low, high, end)),
        }
    }

    /// Refutes a piece in which no element can lie below all others, by as few elements as possible that overlap from
    /// its beginning to its end. They suffice, because none of them can be the lowest one.
    fn no_lowest(&self, low: usize, high: usize, end: u64) -> QueueRefutation {
        let left = (low..high).filter(|index| self.is_left[*index]);
        let elements: Vec<&Element> = left.map(|index| self.elements[index]).collect();
        let first = elements.first().expect("a piece that cannot be cut has elements");
        let chain = empty_removals::overlapping_chain(&elements, first.insert_latest + 1, end);
        QueueRefutation::NoLowest { chain }
    }
}

/// Adds the pieces between neighbouring cuts, so that the first one is processed first.
fn push_pieces(tasks: &mut Vec<Task>, cuts: &[usize], is_outermost: bool) {
    let pieces = cuts.windows(2).map(|cut| Task::Piece { from: cut[0], until: cut[1], is_outermost });
    tasks.extend(pieces.rev());
}
