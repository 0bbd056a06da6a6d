//! Chooses a linearization point for each operation, given the ranking of the elements.

use super::elements::{Chains, Elements};
use super::free_points::FreePoints;
use super::refutation::{OrderedRefutation, Window};
use crate::sort::{order_by_key, sorted};

/// The points at which none of the elements so far is definitely present.
impl FreePoints {
    fn earliest(&self, window: &Window) -> Option<u32> {
        self.at_or_after(window.from.point).filter(|point| *point <= window.until.point)
    }

    fn latest(&self, window: &Window, limit: u32) -> Option<u32> {
        self.at_or_before(window.until.point.min(limit)).filter(|point| *point >= window.from.point)
    }

    /// Returns the operations that found no element, each after its point. Every element must have removed its points.
    fn found_empty(&self, history: &Elements) -> Result<Vec<(u32, u32)>, OrderedRefutation> {
        let place = |window: &Window| match self.earliest(window) {
            Some(point) => Ok((point, window.operation)),
            None => {
                let chains = Chains::new(&history.elements, 0..history.elements.len());
                Err(OrderedRefutation::NeverEmpty(chains.blocked(*window, None)))
            }
        };
        history.found_empty.iter().map(place).collect()
    }
}

/// Linearizes a queue, with each operation as early as possible.
pub(super) fn queue(history: &Elements, ranking: &[u32]) -> Result<Vec<u32>, OrderedRefutation> {
    let mut free = FreePoints::new(history.points);
    history.elements.iter().for_each(|element| free.remove(element.present()));
    let found_empty = sorted(free.found_empty(history)?);
    // An element passes through the queue before a point of emptiness if it can, and otherwise after it.
    let element = |rank: u32| &history.elements[ranking[rank as usize] as usize];
    let period = |index: &u32| {
        let removed = history.elements[*index as usize].remove.from.point;
        found_empty.partition_point(|(point, _)| *point < removed) as u64
    };
    let by_period = order_by_key(ranking.iter().map(period));
    let mut found_empty = found_empty.iter().copied().peekable();
    let (mut placed, mut inserted, mut returned) = (Vec::new(), 0, 0);
    for element in by_period.into_iter().map(element) {
        while let Some((point, operation)) =
            found_empty.next_if(|(point, _)| *point < element.remove.from.point)
        {
            placed.push((point, operation));
            inserted = point;
        }
        inserted = element.insert.from.point.max(inserted);
        placed.push((inserted, element.insert.operation));
        for window in element.observers() {
            returned = window.from.point.max(returned).max(inserted);
            placed.push((returned, window.operation));
        }
    }
    placed.extend(found_empty);
    let order = order_by_key(placed.iter().map(|(point, _)| u64::from(*point)));
    Ok(order.into_iter().map(|at| placed[at as usize].1).collect())
}

/// The order of the operations at one point, by what happens to their element there.
mod phase {
    pub(super) const LEAVES: u32 = 0;
    /// The element is present both before and after the point, or neither.
    pub(super) const UNCHANGED: u32 = 1;

    /// The elements that are ranked last arrive first.
    pub(super) fn arrives(rank: u32) -> u32 {
        u32::MAX - rank
    }
}

/// Linearizes a priority queue or a stack, with each element present for as short a time as possible. An element is
/// returned only while none that is ranked before it is present. On a stack, the same holds for its insertion.
pub(super) fn by_rank(
    history: &Elements,
    ranking: &[u32],
    is_stack: bool,
) -> Result<Vec<u32>, OrderedRefutation> {
    let (mut free, mut observed) = (FreePoints::new(history.points), Vec::new());
    let count = history.elements.iter().map(|element| 2 + element.peeks.len()).sum::<usize>();
    // Each operation's point and phase, and its index.
    let mut placed: Vec<[u32; 3]> = Vec::with_capacity(count + history.found_empty.len());
    for (rank, index) in (0u32..).zip(ranking.iter().map(|index| *index as usize)) {
        let element = &history.elements[index];
        let outranked = |window: &Window| {
            let before = ranking[..rank as usize].iter().map(|index| *index as usize);
            OrderedRefutation::Outranked(Chains::new(&history.elements, before).blocked(*window, Some(index)))
        };
        let removed = free.earliest(&element.remove).ok_or_else(|| outranked(&element.remove))?;
        observed.clear();
        for window in &element.peeks {
            observed.push((free.latest(window, removed).ok_or_else(|| outranked(window))?, window.operation));
        }
        observed.push((removed, element.remove.operation));
        let mut inserted = observed.iter().fold(element.insert.until.point, |least, it| least.min(it.0));
        if is_stack {
            inserted =
                free.latest(&element.insert, inserted).expect("the ranking leaves a point for the push");
        }
        for &(point, operation) in [(inserted, element.insert.operation)].iter().chain(&observed) {
            let phase = match (point == inserted, point == removed) {
                (true, false) => phase::arrives(rank),
                (false, true) => phase::LEAVES,
                _ => phase::UNCHANGED,
            };
            placed.push([point, phase, operation]);
        }
        free.remove(element.present());
    }
    placed.extend(free.found_empty(history)?.into_iter().map(|(point, it)| [point, phase::UNCHANGED, it]));
    let order =
        order_by_key(placed.iter().map(|[point, phase, _]| u64::from(*point) << 32 | u64::from(*phase)));
    Ok(order.into_iter().map(|at| placed[at as usize][2]).collect())
}
