//! Linearizes a set in one pass over its history. Each element is a flag, which changes as late as possible.
//!
//! ```text
//! add 1 -> true  |-----------------|     takes effect when `contains` is about to return
//! contains 1 -> true  |---|
//! ```
//!
//! Of several pending changes, the one that returns first is used. This finds a linearization whenever there is one,
//! unless a completed addition or removal does not say whether it changed the set. It refutes nothing.

use std::collections::VecDeque;

use crate::ending::Ending;
use crate::hash::HashMap;
use crate::models::packed::{Method, NONE, PackedHistory};
use crate::sort::order_by_key;

/// The average number of pending operations that one operation may visit, which keeps the time linear.
const VISITS_PER_OPERATION: usize = 1_000;

/// The result of a sweep.
pub(super) struct SweptSet {
    /// A linearization of all elements that are not stuck, mixed with some operations of those that are.
    pub(super) order: Vec<u32>,
    /// For each element, whether the sweep found no linearization.
    pub(super) is_stuck: Vec<bool>,
}

struct Sweep<'h> {
    history: &'h PackedHistory,
    is_present: Vec<bool>,
    /// For each element, the first of its completed operations that have begun but are not placed.
    first_pending: Vec<u32>,
    /// For each pending operation, the next one of its element.
    next_pending: Vec<u32>,
    is_placed: Vec<bool>,
    /// The unused indeterminate operations that have begun, by their element and whether they add it.
    spare: HashMap<(u32, bool), VecDeque<u32>>,
    visits_left: usize,
    order: Vec<u32>,
}

/// Returns whether an operation leaves its element present.
fn leaves_present(method: Method) -> bool {
    matches!(method, Method::Insert | Method::InsertNew | Method::Peek)
}

fn is_read_only(method: Method) -> bool {
    matches!(method, Method::Peek | Method::Miss)
}

/// Linearizes each element. Returns `None` if the whole set is read.
pub(super) fn sweep(history: &PackedHistory) -> Option<SweptSet> {
    if history.operations.iter().any(|it| it.method == Method::Other && it.ending == Ending::Ok) {
        return None;
    }
    let count = history.operations.len();
    let by_return = order_by_key(history.operations.iter().map(|operation| operation.returned));
    let mut sweep = Sweep {
        history,
        is_present: vec![false; history.elements],
        first_pending: vec![NONE; history.elements],
        next_pending: vec![NONE; count],
        is_placed: vec![false; count],
        spare: HashMap::default(),
        visits_left: VISITS_PER_OPERATION * count,
        order: Vec::with_capacity(count),
    };
    let (mut is_stuck, mut begun) = (vec![false; history.elements], 0);
    for index in by_return {
        let operation = history.get(index);
        if operation.ending != Ending::Ok {
            continue;
        }
        while history.operations.get(begun as usize).is_some_and(|next| next.invoked <= operation.returned) {
            sweep.begin(begun);
            begun += 1;
        }
        if !sweep.is_placed[index as usize] && !is_stuck[operation.element as usize] {
            is_stuck[operation.element as usize] = sweep.finish(index).is_none();
        }
    }
    Some(SweptSet { order: sweep.order, is_stuck })
}

impl Sweep<'_> {
    fn place(&mut self, index: u32) {
        self.is_placed[index as usize] = true;
        self.order.push(index);
    }

    #[inline]
    fn begin(&mut self, index: u32) {
        let operation = self.history.get(index);
        let (element, method) = (operation.element as usize, operation.method);
        match operation.ending {
            Ending::Ok if is_read_only(method) && self.is_present[element] == leaves_present(method) => {
                self.place(index);
            }
            Ending::Ok => {
                self.next_pending[index as usize] =
                    std::mem::replace(&mut self.first_pending[element], index);
            }
            Ending::Info if matches!(method, Method::Insert | Method::Discard) => {
                self.spare.entry((operation.element, leaves_present(method))).or_default().push_back(index);
            }
            Ending::Info | Ending::Fail => {}
        }
    }

    /// Places an operation that is about to return. Returns `None` if that is impossible.
    #[inline]
    fn finish(&mut self, index: u32) -> Option<()> {
        let (element, method) = (self.history.get(index).element, self.history.get(index).method);
        let changes = self.is_present[element as usize] != leaves_present(method);
        match method {
            Method::Peek | Method::Miss => self.flip(element, None),
            _ if changes => self.flip(element, Some(index)),
            Method::InsertNew | Method::Remove => {
                self.flip(element, None)?;
                self.flip(element, Some(index))
            }
            _ => {
                self.place(index);
                Some(())
            }
        }
    }

    /// Adds an absent element or removes a present one, by `change` or else by the most urgent operation that can. Then
    /// places the read-only operations that waited for it.
    fn flip(&mut self, element: u32, change: Option<u32>) -> Option<()> {
        let adds = !self.is_present[element as usize];
        let change = change
            .or_else(|| self.most_urgent(element, adds))
            .or_else(|| self.spare.get_mut(&(element, adds))?.pop_front())?;
        self.place(change);
        self.is_present[element as usize] = adds;
        let mut index = std::mem::replace(&mut self.first_pending[element as usize], NONE);
        while index != NONE {
            self.visits_left = self.visits_left.checked_sub(1)?;
            let next = self.next_pending[index as usize];
            if is_read_only(self.history.get(index).method) {
                self.place(index);
            } else if !self.is_placed[index as usize] {
                self.next_pending[index as usize] =
                    std::mem::replace(&mut self.first_pending[element as usize], index);
            }
            index = next;
        }
        Some(())
    }

    /// Returns the pending addition or removal of an element that returns first.
    fn most_urgent(&self, element: u32, adds: bool) -> Option<u32> {
        let present = |index: u32| (index != NONE).then_some(index);
        let pending = std::iter::successors(present(self.first_pending[element as usize]), |index| {
            present(self.next_pending[*index as usize])
        });
        let fits = |index: &u32| {
            let method = self.history.get(*index).method;
            !self.is_placed[*index as usize] && !is_read_only(method) && leaves_present(method) == adds
        };
        pending.filter(fits).min_by_key(|index| self.history.get(*index).returned)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Action, MutableSet, Ret};
    use super::sweep;
    use crate::models::packed::PackedHistory;
    use crate::models::tests::{Random, cases, legal_history};
    use crate::recheck::is_linearization;
    use crate::search::{Decision, Search};
    use crate::value::Value;
    use crate::verdict::Bounds;

    #[test]
    fn the_sweep_linearizes_every_legal_history_whose_results_are_flags() {
        let mut tally = [0; 2];
        for number in cases(12_000) {
            let random = &mut Random(number);
            let size = (2 + random.below(24), 1 + random.below(20));
            let (mut held, elements, has_flags) = ([false; 2], 1 + random.pick(2), !random.one_in(4));
            let mut operations = legal_history(random, size, |random, _, takes_effect| {
                let element = random.pick(elements);
                let (value, was_held) = (Value::unsigned(element as u64), held[element]);
                let (action, is_held, flag) = match random.below(3) {
                    0 => (Action::Add(value), true, !was_held),
                    1 => (Action::Remove(value), false, was_held),
                    _ => (Action::Contains(value), was_held, was_held),
                };
                held[element] = if takes_effect { is_held } else { was_held };
                let is_done = !has_flags && !matches!(action, Action::Contains(_)) && random.one_in(2);
                (action.into(), if is_done { Ret::Done } else { Ret::Flag(flag != random.one_in(20)) })
            });
            operations.sort_by_key(|operation| operation.invoked);
            let bare: Vec<_> = operations.iter().collect();
            let packed = PackedHistory::new(&MutableSet, &bare);
            let swept = sweep(&packed).unwrap();
            let is_legal =
                matches!(Search::new(&MutableSet).decide(&bare, &Bounds::default()), Decision::Legal(_));
            let is_found = !swept.is_stuck.contains(&true);
            assert!(is_found == is_legal || (is_legal && !has_flags), "case {number}: {operations:#?}");
            assert_eq!(is_linearization(&MutableSet, &bare, &swept.order), is_found, "case {number}");
            let by_invocation: Vec<u32> = packed.effective().map(|(index, _)| index).collect();
            let mut by_element = swept.order.clone();
            by_element.sort_by_key(|index| packed.get(*index).element);
            for order in [swept.order, by_invocation, by_element] {
                let is_replayed = is_linearization(&MutableSet, &bare, &order);
                assert_eq!(packed.is_linearization(&order), is_replayed, "case {number}: {order:?}");
            }
            tally[usize::from(is_legal)] += 1;
        }
        assert!(tally.iter().all(|count| *count * 10 > cases(12_000).count()), "{tally:?}");
    }
}
