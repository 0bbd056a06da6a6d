//! The legal order that a report shows before a violation: it is legal, reaches the violation, and respects the bounds.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use squall_checker::longest_order::legal_prefix;
use squall_checker::{
    Bounds, Completion, History, LegalStep, Monitor, MonitorVerdict, OpId, Operation, ProcessId, Pruning,
    Spec, Violation,
};

use crate::common::{Random, history};

/// A ticket machine. An operation returns the next number, or looks at the last one if it is `false`.
#[derive(Default)]
struct Tickets {
    has_monitor: bool,
    state_bytes: usize,
    /// The number of calls of `step`, which only the search uses.
    steps: AtomicUsize,
    descriptions: AtomicUsize,
}

impl Spec for Tickets {
    type Op = bool;
    type Ret = u64;
    type State = u64;

    fn init(&self) -> u64 {
        0
    }

    fn step(&self, last: &u64, takes: &bool, ret: Option<&u64>) -> Option<u64> {
        self.steps.fetch_add(1, Ordering::Relaxed);
        let mut next = *last;
        self.advance(&mut next, takes, ret).then_some(next)
    }

    fn advance(&self, last: &mut u64, takes: &bool, ret: Option<&u64>) -> bool {
        let next = *last + u64::from(*takes);
        let is_legal = ret.is_none_or(|ret| *ret == next);
        *last = if is_legal { next } else { *last };
        is_legal
    }

    fn describe_state(&self, last: &u64) -> String {
        self.descriptions.fetch_add(1, Ordering::Relaxed);
        format!("{last}{}", " ".repeat(self.state_bytes))
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }

    fn monitor(&self) -> &impl Monitor<Self> {
        self
    }
}

impl Pruning<Self> for Tickets {
    fn state_bytes(&self, _: &u64) -> usize {
        self.state_bytes
    }
}

impl Monitor<Self> for Tickets {
    /// Sorts by result, and fills the gaps with indeterminate operations. It relies on [`tickets`] for real-time order.
    fn decide(&self, operations: &[&Operation<bool, u64>]) -> Option<MonitorVerdict> {
        if !self.has_monitor {
            return None;
        }
        let indexed = || (0u32..).zip(operations);
        let completed: BTreeSet<_> =
            indexed().filter_map(|(index, it)| Some((*it.ret()?, !it.op, index))).collect();
        let mut spare = indexed().filter(|(_, it)| it.op && it.ret().is_none()).map(|(index, _)| index);
        let (mut last, mut order) = (0, Vec::new());
        for (number, is_look, index) in completed {
            for _ in last + u64::from(!is_look)..number {
                let Some(taker) = spare.next() else { return Some(MonitorVerdict::Illegal(vec![index])) };
                order.push(taker);
            }
            order.push(index);
            last = number;
        }
        Some(MonitorVerdict::Legal(order))
    }
}

/// Returns concurrent operations, of which the looks at the positions in `wrong` see a number that is never reached.
fn tickets(seed: u64, count: u64, wrong: &[u64]) -> History<bool, u64> {
    let (mut random, mut last) = (Random(seed), 0);
    let operation = |index: u64| {
        let takes = random.one_in(2) && !wrong.contains(&index);
        last += u64::from(takes);
        let ret = if wrong.contains(&index) { count + index } else { last };
        let (invoked, returned) =
            (10 * index + 50 - random.below(40), Some(10 * index + 50 + random.below(40)));
        Operation { process: ProcessId(index), op: takes, invoked, returned, completion: Completion::Ok(ret) }
    };
    history(&(0..count).map(operation).collect::<Vec<_>>())
}

fn id_at(history: &History<bool, u64>, position: u64) -> OpId {
    history.iter().find(|(_, operation)| operation.process.0 == position).expect("it is there").0
}

fn prefix(spec: &Tickets, history: &History<bool, u64>, wrong: u64, bounds: &Bounds<'_>) -> Vec<LegalStep> {
    let operations = vec![id_at(history, wrong)];
    legal_prefix(spec, history, &Violation { operations, ..Violation::new("", "", "") }, bounds)
}

/// Asserts that the steps are legal with their recorded results, and include all that return before `wrong` is invoked.
fn assert_reaches(history: &History<bool, u64>, steps: &[LegalStep], wrong: u64) {
    for (position, step) in steps.iter().enumerate() {
        let operation = history.get(step.operation);
        assert_eq!(Some(&step.state), operation.ret().map(u64::to_string).as_ref());
        assert!(steps[position..].iter().all(|later| !history.get(later.operation).precedes(operation)));
    }
    let wrong = history.get(id_at(history, wrong));
    let before = history.iter().filter(|(_, operation)| operation.precedes(wrong));
    let (last, _) = before.max_by_key(|(_, operation)| operation.returned).expect("the violation is late");
    assert!(steps.iter().any(|step| step.operation == last), "{last} is not in {steps:?}");
}

#[test]
fn a_monitor_finds_the_prefix_without_a_search() {
    for seed in 0..20 {
        let (spec, history) =
            (Tickets { has_monitor: true, ..Tickets::default() }, tickets(seed, 600, &[500]));
        let steps = prefix(&spec, &history, 500, &Bounds::default());
        assert_reaches(&history, &steps, 500);
        assert_eq!((steps.len(), spec.steps.into_inner()), (200, 0), "seed {seed}");
    }
}

#[test]
fn the_prefix_ends_at_the_first_violation() {
    for has_monitor in [true, false] {
        let (spec, history) = (Tickets { has_monitor, ..Tickets::default() }, tickets(1, 400, &[340, 380]));
        assert_reaches(&history, &prefix(&spec, &history, 380, &Bounds::default()), 340);
    }
}

#[test]
fn the_search_stays_within_the_bounds_of_the_caller() {
    let history = tickets(1, 5_000, &[4_900]);
    let searched = |bounds: Bounds<'_>| {
        let spec = Tickets { state_bytes: 1_000, ..Tickets::default() };
        prefix(&spec, &history, 4_900, &bounds);
        spec.steps.into_inner()
    };
    assert!(searched(Bounds::default()) > 4_900);
    assert!(searched(Bounds { steps_max: 1_000, ..Bounds::default() }) < 2_000);
    assert!(searched(Bounds { memory_bytes_max: 100_000, ..Bounds::default() }) < 2_000);
    assert_eq!(searched(Bounds { should_stop: &|| true, ..Bounds::default() }), 0);
}

#[test]
fn only_a_few_large_states_are_described() {
    let spec = Tickets { has_monitor: true, state_bytes: 100_000, ..Tickets::default() };
    let steps = prefix(&spec, &tickets(1, 600, &[500]), 500, &Bounds::default());
    assert!(steps.len() >= 10 && spec.descriptions.into_inner() < 30, "{} steps", steps.len());
}
