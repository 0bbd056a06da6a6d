//! Ranks the elements of a queue or stack, so that of two elements that are both present, the first is returned.
//!
//! Both algorithms repeatedly set aside an element that can be inserted before all others (Lee and Mathur, "Efficient
//! decrease-and-conquer linearizability monitoring", 2025). If there is none, the history is not linearizable.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use super::super::monitor::segment_trees::{CoverTree, MaximumTree};
use super::elements::{Chains, Element};
use super::refutation::{Ahead, Bound, OrderedRefutation, Window};
use crate::hash::IndexSet;
use crate::models::narrow;
use crate::sort::order_by_key;

/// Returns the elements of a queue from front to back. An element can be at the front if no other one was inserted
/// before its insertion began, or was returned before its removal began.
pub(super) fn queue(elements: &[Element]) -> Result<Vec<u32>, OrderedRefutation> {
    let by = |bound: fn(&Element) -> Bound| {
        let order = order_by_key(elements.iter().map(|element| bound(element).point.into()));
        order.into_iter().map(|index| index as usize).peekable()
    };
    let (mut inserted, mut waiting) = (by(|element| element.insert.until), by(|element| element.insert.from));
    // The two remaining elements that were returned first, and the others.
    let (mut returned, mut returned_later) = (Vec::new(), by(first_return));
    // The elements that can be inserted first, by the start of their removal.
    let mut candidates = BinaryHeap::new();
    let (mut ranking, mut is_ranked) = (Vec::with_capacity(elements.len()), vec![false; elements.len()]);
    while let Some(&oldest) = inserted.peek() {
        let deadline = elements[oldest].insert.until.point;
        while let Some(index) = waiting.next_if(|index| elements[*index].insert.from.point <= deadline) {
            candidates.push(Reverse((elements[index].remove.from.point, index)));
        }
        while candidates.peek().is_some_and(|Reverse((_, index))| is_ranked[*index]) {
            candidates.pop();
        }
        let missing = 2 - returned.len();
        returned.extend(returned_later.by_ref().filter(|index| !is_ranked[*index]).take(missing));
        // Returns an element that must be ahead of the given one, and the two bounds that prove it.
        let ahead = |index: usize| {
            let Element { insert, remove, .. } = &elements[index];
            if deadline < insert.from.point {
                return Some((oldest, elements[oldest].insert.until, insert.from));
            }
            let &other = returned.iter().find(|other| **other != index)?;
            let end = first_return(&elements[other]);
            (end.point < remove.from.point).then_some((other, end, remove.from))
        };
        let first_candidate = candidates.peek().map(|Reverse((_, index))| *index);
        let mut tried = first_candidate.into_iter().chain(returned.first().copied());
        let Some(front) = tried.find(|index| ahead(*index).is_none()) else {
            let (mut visited, mut path, mut index) = (IndexSet::default(), Vec::new(), oldest);
            while visited.insert(index) {
                let (other, end, start) = ahead(index).expect("no element can be at the front");
                let (first, second) = (elements[other].lifetime(), elements[index].lifetime());
                path.push(Ahead { first, second, earlier: end.operation, later: start.operation });
                index = other;
            }
            let start = visited.get_index_of(&index).expect("the path has reached it again");
            return Err(OrderedRefutation::NoFront(path.drain(start..).rev().collect()));
        };
        is_ranked[front] = true;
        ranking.push(narrow(front));
        returned.retain(|index| *index != front);
        while inserted.next_if(|index| is_ranked[*index]).is_some() {}
    }
    Ok(ranking)
}

/// Returns the time by which some operation has returned the element.
fn first_return(element: &Element) -> Bound {
    element
        .observers()
        .map(|window| window.until)
        .min_by_key(|bound| bound.point)
        .expect("there is a removal")
}

/// Returns the elements of a stack from top to bottom. An element can be at the bottom if each of its operations has a
/// point at which no other element is definitely present.
pub(super) fn stack(elements: &[Element], points: u32) -> Result<Vec<u32>, OrderedRefutation> {
    let points = points as usize;
    // For each waiting operation, its element.
    let mut owners: Vec<Option<usize>> = Vec::new();
    let (mut whole, mut while_present) = (Vec::new(), Vec::new());
    for (index, element) in elements.iter().enumerate() {
        for window in windows(element) {
            let (from, until, present) =
                (window.from.point as usize, window.until.point as usize + 1, positions(element));
            whole.push((from, until, owners.len()));
            while_present.push((from.max(present.start), until.min(present.end), owners.len()));
            owners.push(Some(index));
        }
    }
    let mut lists =
        [WaitList::new(whole, 0, elements, points), WaitList::new(while_present, 1, elements, points)];
    let mut waiting: Vec<usize> = elements.iter().map(|element| windows(element).count()).collect();
    let (mut ranking, mut changed) = (Vec::with_capacity(elements.len()), 0..points);
    for rank in 0..elements.len() {
        let released = lists.iter_mut().flat_map(|list| list.release(&changed));
        for owner in released.filter_map(|operation| owners[operation].take()) {
            waiting[owner] -= 1;
            if waiting[owner] == 0 {
                ranking.push(narrow(owner));
            }
        }
        let Some(bottom) = ranking.get(rank) else { return Err(no_bottom(elements, &waiting)) };
        changed = positions(&elements[*bottom as usize]);
        lists.iter_mut().for_each(|list| list.excess.add(changed.start, changed.end, -1));
    }
    ranking.reverse();
    Ok(ranking)
}

/// Returns the points at which an element is definitely present, as positions in a segment tree.
fn positions(element: &Element) -> Range<usize> {
    element.present().start as usize..element.present().end as usize
}

fn windows(element: &Element) -> impl Iterator<Item = &Window> {
    element.observers().chain([&element.insert])
}

/// Operations that wait for a point at which few enough elements are definitely present.
struct WaitList {
    /// For each point, the number of present elements beyond the allowed number.
    excess: CoverTree,
    /// Each operation's first point, the point after its last, and its number, in ascending order.
    ranges: Vec<(usize, usize, usize)>,
    /// The ends of the ranges that still wait.
    ends: MaximumTree,
}

impl WaitList {
    fn new(
        mut ranges: Vec<(usize, usize, usize)>,
        allowed: i64,
        elements: &[Element],
        points: usize,
    ) -> Self {
        ranges.retain(|(from, until, _)| from < until);
        ranges.sort_unstable();
        let (mut excess, mut ends) = (CoverTree::new(points), MaximumTree::new(ranges.len()));
        excess.add(0, points, -allowed);
        elements.iter().map(positions).for_each(|present| excess.add(present.start, present.end, 1));
        for (position, (_, until, _)) in ranges.iter().enumerate() {
            ends.set(position, Some(*until as u64));
        }
        Self { excess, ranges, ends }
    }

    /// Removes and returns the operations that can now take effect at one of `points`.
    fn release(&mut self, points: &Range<usize>) -> Vec<usize> {
        let mut released = Vec::new();
        for point in self.excess.take_uncovered(points.start, points.end) {
            let begun = self.ranges.partition_point(|(from, ..)| *from <= point);
            while let Some((position, _)) = self.ends.maximum(0, begun).filter(|(_, end)| *end > point as u64)
            {
                self.ends.set(position, None);
                released.push(self.ranges[position].2);
            }
        }
        released
    }
}

/// Returns a few elements that block each other. `waiting` holds each element's number of blocked operations.
fn no_bottom(elements: &[Element], waiting: &[usize]) -> OrderedRefutation {
    let mut left = (0..elements.len()).filter(|index| waiting[*index] > 0);
    let chains = Chains::new(elements, left.clone());
    let obstacle = |index: usize| {
        let mut windows = windows(&elements[index]);
        let found = windows.find_map(|window| Some((*window, chains.covering(window, Some(index))?)));
        found.expect("an operation of the element is blocked")
    };
    // Start on a cycle, which omits the elements that merely lie on top of the anomaly.
    let (mut visited, mut start) = (IndexSet::default(), left.next().expect("an element is left"));
    while visited.insert(start) {
        start = obstacle(start).1[0];
    }
    let (mut needed, mut blocked) = (IndexSet::from_iter([start]), Vec::new());
    while let Some(&index) = needed.get_index(blocked.len()) {
        let (window, chain) = obstacle(index);
        needed.extend(chain);
        blocked.push(chains.blocked(window, Some(index)));
    }
    OrderedRefutation::NoBottom(blocked)
}
