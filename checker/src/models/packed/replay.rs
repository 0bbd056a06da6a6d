//! Replays a linearization of packed operations, so that a monitor's bug cannot make a history valid.
//!
//! These are the sequential specifications of the collections, on element numbers. Tests compare the two forms.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use super::{Method, PackedHistory, PackedOperation, Takes};
use crate::ending::Ending;

/// The elements of a collection.
pub(in crate::models) enum Contents {
    Queue(VecDeque<u32>),
    Stack(Vec<u32>),
    Heap(BinaryHeap<Reverse<u32>>),
    /// See [`QueueState::Bag`](crate::models::queue::QueueState::Bag).
    Bag {
        copies: Vec<u32>,
        /// The elements that were inserted since the bag was last empty.
        inserted: Vec<u32>,
        count: usize,
        unmatched_removals: usize,
    },
    Set(Vec<bool>),
}

impl Contents {
    pub(in crate::models) fn new(history: &PackedHistory) -> Self {
        match history.takes {
            Takes::Oldest => Self::Queue(VecDeque::new()),
            Takes::Newest => Self::Stack(Vec::new()),
            Takes::Smallest | Takes::Largest => Self::Heap(BinaryHeap::new()),
            Takes::Any => {
                let copies = vec![0; history.elements];
                Self::Bag { copies, inserted: Vec::new(), count: 0, unmatched_removals: 0 }
            }
            Takes::Named => Self::Set(vec![false; history.elements]),
        }
    }

    /// Returns the next element of an ordered collection.
    fn peek(&self) -> Option<u32> {
        match self {
            Self::Queue(elements) => elements.front().copied(),
            Self::Stack(elements) => elements.last().copied(),
            Self::Heap(elements) => elements.peek().map(|element| element.0),
            Self::Bag { .. } | Self::Set(_) => unreachable!("the collection has no order"),
        }
    }

    /// Removes and returns the next element of an ordered collection.
    pub(in crate::models) fn pop(&mut self) -> Option<u32> {
        match self {
            Self::Queue(elements) => elements.pop_front(),
            Self::Stack(elements) => elements.pop(),
            Self::Heap(elements) => elements.pop().map(|element| element.0),
            Self::Bag { .. } | Self::Set(_) => unreachable!("the collection has no order"),
        }
    }

    /// Applies an operation. Returns false, and changes nothing, if it is not legal.
    pub(in crate::models) fn apply(&mut self, operation: &PackedOperation) -> bool {
        let element = operation.element;
        match (&mut *self, operation.method) {
            (_, Method::Other) => return false,
            (_, Method::Peek) if operation.ending == Ending::Info => {}
            (Self::Set(elements), method) => {
                let is_present = &mut elements[element as usize];
                *is_present = match (method, *is_present) {
                    (Method::Insert, _) | (Method::InsertNew, false) | (Method::Peek, true) => true,
                    (Method::Discard, _) | (Method::Remove, true) | (Method::Miss, false) => false,
                    _ => return false,
                };
            }
            (Self::Bag { copies, inserted, count, unmatched_removals }, method) => match method {
                Method::Insert => {
                    copies[element as usize] += 1;
                    inserted.push(element);
                    *count += 1;
                }
                Method::Remove if copies[element as usize] > 0 => {
                    copies[element as usize] -= 1;
                    *count -= 1;
                }
                Method::Discard => *unmatched_removals += 1,
                Method::Miss if count <= unmatched_removals => {
                    inserted.drain(..).for_each(|element| copies[element as usize] = 0);
                    *unmatched_removals -= std::mem::take(count);
                }
                _ => return false,
            },
            (Self::Queue(elements), Method::Insert) => elements.push_back(element),
            (Self::Stack(elements), Method::Insert) => elements.push(element),
            (Self::Heap(elements), Method::Insert) => elements.push(Reverse(element)),
            (_, Method::InsertNew) => return false,
            (_, Method::Remove) => return self.peek() == Some(element) && self.pop().is_some(),
            (_, Method::Discard) => _ = self.pop(),
            (_, Method::Peek) => return self.peek() == Some(element),
            (_, Method::Miss) => return self.peek().is_none(),
        }
        true
    }
}

impl PackedHistory {
    /// Returns true if `order` contains every completed operation once and no failed one, respects real time, and is
    /// legal.
    pub(in crate::models) fn is_linearization(&self, order: &[u32]) -> bool {
        let (mut contents, mut is_placed) = (Contents::new(self), vec![false; self.operations.len()]);
        let mut latest_invocation = 0;
        for index in order.iter().map(|index| *index as usize) {
            let Some(operation) = self.operations.get(index) else { return false };
            latest_invocation = operation.invoked.max(latest_invocation);
            if std::mem::replace(&mut is_placed[index], true)
                || operation.ending == Ending::Fail
                || operation.returned < latest_invocation
                || !contents.apply(operation)
            {
                return false;
            }
        }
        self.operations.iter().zip(is_placed).all(|(it, is_placed)| is_placed || it.ending != Ending::Ok)
    }
}
