//! Linearizes stacks in which every value is inserted at most once.
//!
//! In a stack linearization, pushes and pops nest like brackets. The history is split into segments wherever no element
//! is definitely on the stack, and each segment is linearized separately. A segment that cannot be split must have a
//! bottom element, whose push can come first and whose pop can come last. Removing that element may allow further
//! splits. If there is no bottom element, the history is not linearizable:
//!
//! ```text
//! push 1 |---|  push 2 |---|  pop -> 1 |---|  pop -> 2 |---|       neither can lie below the other
//! ```
//!
//! The algorithm is from Lee and Mathur, "Efficient decrease-and-conquer linearizability monitoring", 2025: repeatedly
//! remove a value whose removal preserves linearizability, until none is left or none can be found. Segments are
//! processed left to right, so the set of elements that can be pushed first only grows, and each step takes logarithmic
//! time.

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
    let placed = Segments::new(&certain).linearize(&empty_removals)?;
    // An element whose push and pop overlap is popped right after its push.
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

/// A work item in the stack linearization algorithm.
enum Task {
    /// Linearize the history segment between two points. `is_outermost` is true for segments from the initial split.
    Segment { from: usize, until: usize, is_outermost: bool },
    /// Linearize a pop at the given time.
    Pop { remove: u32, stamp: u64 },
}

/// State for recursively splitting a stack history into segments. A point is an index into `points`, the times at which
/// some element starts or stops being definitely on the stack.
struct Segments<'e> {
    /// The elements that are definitely on the stack at some time, sorted by latest possible push time.
    elements: &'e [&'e Element],
    points: Vec<u64>,
    /// For each element, whether it still has to be linearized.
    is_left: Vec<bool>,
    /// The intervals during which the remaining elements are definitely on the stack.
    certain: CoverTree,
    /// The latest possible pop time of each remaining element that can be pushed at the start of the current segment.
    candidates: MaximumTree,
    /// The elements not yet in `candidates`, sorted by earliest possible push time.
    by_insert_earliest: Peekable<IntoIter<u32>>,
}

impl<'e> Segments<'e> {
    fn new(elements: &'e [&'e Element]) -> Self {
        let mut points =
            sorted(elements.iter().flat_map(|element| [element.insert_latest, element.remove_earliest]));
        points.dedup();
        let insert_earliest = |index: u32| elements[index as usize].insert_earliest;
        let mut segments = Self {
            elements,
            certain: CoverTree::new(points.len()),
            points,
            is_left: vec![true; elements.len()],
            candidates: MaximumTree::new(elements.len()),
            by_insert_earliest: sorted_indices(elements.len(), insert_earliest),
        };
        for element in elements {
            let (from, until) = segments.certain_points(element);
            segments.certain.add(from, until, 1);
        }
        segments
    }

    fn point(&self, stamp: u64) -> usize {
        self.points.binary_search(&stamp).expect("the timestamp belongs to an element")
    }

    /// Returns the index range in `points` during which an element is definitely on the stack.
    fn certain_points(&self, element: &Element) -> (usize, usize) {
        (self.point(element.insert_latest) + 1, self.point(element.remove_earliest))
    }

    /// Returns the index range of the elements whose latest possible push time falls in the given segment.
    fn elements_between(&self, from: usize, until: usize) -> (usize, usize) {
        let first_at = |point: usize| {
            let stamp = self.points[point];
            self.elements.partition_point(|element| element.insert_latest < stamp)
        };
        (first_at(from), first_at(until))
    }

    /// Returns the operations in linearization order with their linearization points. `empty_removals` lists the pops
    /// that found the stack empty, with their linearization points.
    fn linearize(mut self, empty_removals: &[(u64, u32)]) -> Result<Vec<(u64, u32)>, QueueRefutation> {
        let mut placed = Vec::with_capacity(2 * self.elements.len() + empty_removals.len());
        let mut empty_removals = empty_removals.iter().copied().peekable();
        // A work stack.
        let mut tasks = Vec::new();
        let cuts = self.certain.take_uncovered(0, self.points.len());
        push_segments(&mut tasks, &cuts, true);
        while let Some(task) = tasks.pop() {
            match task {
                Task::Pop { remove, stamp } => placed.push((stamp, remove)),
                Task::Segment { from, until, is_outermost } => {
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
                    push_segments(&mut tasks, &cuts, false);
                }
            }
        }
        placed.extend(empty_removals);
        Ok(placed)
    }

    /// Removes the element that can stay at the bottom of the stack throughout a segment, and returns its index.
    /// Returns `None` if the segment is empty.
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
            // Any element in the segment would be a candidate.
            None if from + 1 == until => Ok(None),
            _ => Err(self.no_lowest(low, high, end)),
        }
    }

    /// Refutes a segment that has no possible bottom element. The witness is a minimal chain of overlapping elements
    /// that spans the segment, which suffices because none of them can be at the bottom.
    fn no_lowest(&self, low: usize, high: usize, end: u64) -> QueueRefutation {
        let left = (low..high).filter(|index| self.is_left[*index]);
        let elements: Vec<&Element> = left.map(|index| self.elements[index]).collect();
        let first = elements.first().expect("a segment that cannot be split has elements");
        let chain = empty_removals::overlapping_chain(&elements, first.insert_latest + 1, end);
        QueueRefutation::NoLowest { chain }
    }
}

/// Pushes a task for each segment between adjacent split points, in reverse so that the earliest runs first.
fn push_segments(tasks: &mut Vec<Task>, cuts: &[usize], is_outermost: bool) {
    let segments = cuts.windows(2).map(|cut| Task::Segment { from: cut[0], until: cut[1], is_outermost });
    tasks.extend(segments.rev());
}
