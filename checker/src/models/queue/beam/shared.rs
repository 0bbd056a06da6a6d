//! Immutable multisets and sets of stacks, which share their parts, so that a number identifies each and a copy is free.

use std::cmp::Ordering;

use crate::hash::FixedState;
use crate::models::narrow;

/// The empty multiset, or the set without any stack.
pub(super) const NOTHING: u32 = 0;
/// The set that holds only the empty stack.
pub(super) const EMPTY_STACK: u32 = 1;

/// The depth below which a union keeps only its first operand's stacks, which bounds its recursion.
const UNION_DEPTH_MAX: u32 = 200;
/// The maximum number of recent unions that are remembered.
const UNIONS_MAX: usize = 1 << 16;

/// A table of distinct nodes.
struct Nodes(indexmap::IndexSet<[u32; 3], FixedState>);

impl Nodes {
    fn new() -> Self {
        Self([[0; 3], [u32::MAX, 0, 0]].into_iter().collect())
    }

    fn get(&self, node: u32) -> [u32; 3] {
        self.0[node as usize]
    }

    fn number(&mut self, node: [u32; 3]) -> u32 {
        narrow(self.0.insert_full(node).0)
    }
}

/// Multisets of elements, as binary tries. A node holds its lower half, its upper half and its number of elements.
pub(super) struct Multisets {
    nodes: Nodes,
    bits: u32,
}

impl Multisets {
    /// Creates a table for the elements `0..elements`.
    pub(super) fn new(elements: usize) -> Self {
        Self { nodes: Nodes::new(), bits: elements.next_power_of_two().ilog2() }
    }

    pub(super) fn nodes(&self) -> usize {
        self.nodes.0.len()
    }

    pub(super) fn len(&self, multiset: u32) -> u32 {
        self.nodes.get(multiset)[2]
    }

    /// Returns the number of smaller elements, and the number of copies of `element`.
    pub(super) fn count(&self, mut multiset: u32, element: u32) -> (u32, u32) {
        let mut smaller = 0;
        for bit in (0..self.bits).rev() {
            let [lower, upper, _] = self.nodes.get(multiset);
            let is_upper = element >> bit & 1 == 1;
            smaller += if is_upper { self.len(lower) } else { 0 };
            multiset = if is_upper { upper } else { lower };
        }
        (smaller, self.len(multiset))
    }

    /// Adds `copies` of `element`, and drops all smaller elements unless `keeps_smaller`.
    pub(super) fn changed(&mut self, multiset: u32, element: u32, copies: i32, keeps_smaller: bool) -> u32 {
        let mut path = [[NOTHING; 3]; 32];
        let mut node = multiset;
        for bit in (0..self.bits).rev() {
            path[bit as usize] = self.nodes.get(node);
            node = path[bit as usize][(element >> bit & 1) as usize];
        }
        node = self.nodes.number([NOTHING, NOTHING, self.len(node).strict_add_signed(copies)]);
        for (bit, [lower, upper, _]) in (0..self.bits).zip(path) {
            let lower = if keeps_smaller { lower } else { NOTHING };
            let [lower, upper] = if element >> bit & 1 == 1 { [lower, node] } else { [node, upper] };
            node = self.nodes.number([lower, upper, self.len(lower) + self.len(upper)]);
        }
        node
    }
}

/// Sets of stacks, as sequence decision diagrams (Loekito, Bailey and Pei, 2010). A node holds a top element, the set
/// of stacks below it, and the set of all stacks with a greater top element or none.
pub(super) struct StackSets {
    nodes: Nodes,
    /// Two operands and their union.
    unions: Vec<[u32; 3]>,
    /// The number of unions that have been computed.
    pub(super) steps: usize,
}

impl StackSets {
    /// Creates a table for a history of that many operations.
    pub(super) fn new(operations: usize) -> Self {
        let unions = (32 * operations).next_power_of_two().min(UNIONS_MAX);
        Self { nodes: Nodes::new(), unions: vec![[NOTHING; 3]; unions], steps: 0 }
    }

    pub(super) fn nodes(&self) -> usize {
        self.nodes.0.len()
    }

    pub(super) fn pushed(&mut self, set: u32, element: u32) -> u32 {
        self.nodes.number([element, set, NOTHING])
    }

    /// Iterates over the top elements, each with the stacks below it.
    pub(super) fn tops(&self, set: u32) -> impl Iterator<Item = (u32, u32)> {
        let node = |set: u32| (set > EMPTY_STACK).then(|| self.nodes.get(set));
        std::iter::successors(node(set), move |[.., rest]| node(*rest)).map(|[top, below, _]| (top, below))
    }

    /// Returns the stacks below the top element `element`.
    pub(super) fn below(&self, set: u32, element: u32) -> u32 {
        self.tops(set).find(|(top, _)| *top == element).map_or(NOTHING, |(_, below)| below)
    }

    /// Returns the stacks below any top element.
    pub(super) fn popped(&mut self, mut set: u32) -> u32 {
        let mut popped = NOTHING;
        while set > EMPTY_STACK {
            let [_, below, rest] = self.nodes.get(set);
            (popped, set) = (self.union(popped, below), rest);
        }
        popped
    }

    pub(super) fn has_empty_stack(&self, mut set: u32) -> bool {
        while set > EMPTY_STACK {
            set = self.nodes.get(set)[2];
        }
        set == EMPTY_STACK
    }

    /// Returns a subset of the union that contains `one`.
    pub(super) fn union(&mut self, one: u32, other: u32) -> u32 {
        self.union_within(one, other, UNION_DEPTH_MAX)
    }

    fn union_within(&mut self, one: u32, other: u32, depth: u32) -> u32 {
        if one == NOTHING {
            return other;
        }
        if other == NOTHING || one == other || depth == 0 {
            return one;
        }
        let hash = (one.wrapping_mul(0x9E37_79B9) ^ other.wrapping_mul(0x85EB_CA6B)) >> 16;
        let slot = hash as usize & (self.unions.len() - 1);
        if self.unions[slot][..2] == [one, other] {
            return self.unions[slot][2];
        }
        self.steps += 1;
        let (first, second) = (self.nodes.get(one), self.nodes.get(other));
        let node = match first[0].cmp(&second[0]) {
            Ordering::Less => [first[0], first[1], self.union_within(first[2], other, depth - 1)],
            Ordering::Greater => [second[0], second[1], self.union_within(one, second[2], depth - 1)],
            Ordering::Equal => {
                let below = self.union_within(first[1], second[1], depth - 1);
                [first[0], below, self.union_within(first[2], second[2], depth - 1)]
            }
        };
        let union = if node == first {
            one
        } else if node == second {
            other
        } else {
            self.nodes.number(node)
        };
        self.unions[slot] = [one, other, union];
        union
    }
}
