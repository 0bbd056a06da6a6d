//! Analyzes the in-flight operations in a given state: which reads are legal, and which operations must run before
//! others can become legal.
//!
//! The result depends only on the in-flight operations and the state, so it is cached across search positions.

use super::input::{SearchInput, SearchedOperation};
use super::open_operations::OpenOperations;
use super::slot_set::SlotSet;
use crate::hash::FixedMap;
use crate::numbered::{Access, NumberedOperations};
use crate::spec::Effect;

/// The maximum number of cached analyses.
const KEPT_MAX: usize = 1 << 14;
/// The number of possible helpers whose examination is charged as one search step.
const HELPERS_PER_STEP: u64 = 16;

/// Completed operations (`goals`) that are illegal in a state and can become legal only after one of `helpers` runs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Need<const N: usize> {
    pub(super) goals: SlotSet<N>,
    pub(super) helpers: SlotSet<N>,
}

/// The analysis of the in-flight operations in one state.
#[derive(Debug)]
pub(super) struct StateAnalysis<const N: usize> {
    /// The in-flight read-only operations that are legal in the state.
    pub(super) legal_reads: SlotSet<N>,
    pub(super) needs: Vec<Need<N>>,
    /// The operations in flight of which one must run before the next read that is not invoked yet, if it needs any.
    pub(super) helpers_of_next_read: Option<SlotSet<N>>,
}

/// A cache of analyses, keyed by the number of return events processed and the state.
pub(super) type Analyses<const N: usize> = FixedMap<(u32, u32), StateAnalysis<N>>;

/// Clears the analysis cache if it is full.
pub(super) fn make_room<const N: usize>(analyses: &mut Analyses<N>) {
    if analyses.len() >= KEPT_MAX {
        analyses.clear();
    }
}

/// Estimates the memory used by the analysis cache, in bytes.
pub(super) fn bytes<const N: usize>(analyses: &Analyses<N>) -> usize {
    // Most analyses have one or two `needs`.
    analyses.capacity() * (size_of::<StateAnalysis<N>>() + 9) + analyses.len() * 2 * size_of::<Need<N>>()
}

impl<const N: usize> StateAnalysis<N> {
    /// Analyzes `state`, and adds the cost in search steps to `steps`.
    pub(super) fn new(
        operations: &dyn NumberedOperations,
        (input, open): (&SearchInput, &OpenOperations<N>),
        state: u32,
        look_ahead: bool,
        steps: &mut u64,
    ) -> Self {
        let operation = |slot: u32| input.operations[open.operation(slot) as usize].index;
        let mut analysis =
            Self { legal_reads: SlotSet::EMPTY, needs: Vec::new(), helpers_of_next_read: None };
        for slot in open.slots.intersection(&open.read_only).iter() {
            *steps += 1;
            if operations.is_legal_read(state, operation(slot)) {
                analysis.legal_reads.insert(slot);
            }
        }
        if !look_ahead {
            return analysis;
        }
        let updates = open.slots.difference(&open.read_only);
        // Returns the operations in flight of which one must precede `goal`, unless a later one could do instead.
        let mut helpers_of = |goal: &SearchedOperation| {
            debug_assert!(goal.access != Access::Overwrite, "an overwrite is legal in every state");
            if goal.replacers_end as usize > open.invoked {
                return None;
            }
            let needed = operations.needed_effect(state, goal.index)?;
            if needed < Effect::Replaces && goal.helpers_end as usize > open.invoked {
                return None;
            }
            *steps += u64::from(updates.len()) / HELPERS_PER_STEP;
            let mut helpers = SlotSet::EMPTY;
            for slot in updates.iter().filter(|slot| operation(*slot) != goal.index) {
                helpers.set(slot, operations.possible_effect(operation(slot), goal.index) >= needed);
            }
            Some(helpers)
        };
        let next_read = input.next_read(open.invoked);
        analysis.helpers_of_next_read = next_read
            .filter(|read| {
                read.replacers_end as usize <= open.invoked && !operations.is_legal_read(state, read.index)
            })
            .and_then(&mut helpers_of);
        let goals = open.slots.difference(&open.optional).difference(&open.overwrites);
        for goal in goals.difference(&analysis.legal_reads).iter() {
            let Some(helpers) = helpers_of(&input.operations[open.operation(goal) as usize]) else {
                continue;
            };
            match analysis.needs.iter_mut().find(|need| need.helpers == helpers) {
                Some(need) => need.goals.insert(goal),
                None => {
                    let mut goals = SlotSet::EMPTY;
                    goals.insert(goal);
                    analysis.needs.push(Need { goals, helpers });
                }
            }
        }
        analysis
    }
}
