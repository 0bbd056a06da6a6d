//! Heuristics for the initial event order. The closer it is to a solution, the less the search has to repair.
//!
//! Invocation order works well if the history has timestamps. If it has only sessions, an event's depth in the graph of
//! session and reads-from edges works better. The order with fewer violations is used.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::problem::{ORIGIN, Problem, Rows, number, positions};
use super::replay::Replay;

/// Adds a reads-from edge for each read with a unique source, then picks the best initial order estimate.
pub(super) fn improve(problem: &mut Problem) {
    let observed =
        problem.reads.iter().filter_map(|read| Some((problem.only_source(*read)?.commit, read.event)));
    let observed: Vec<(u32, u32)> = observed.filter(|(commit, _)| *commit != ORIGIN).collect();
    problem.edges.extend(observed);
    let later = Rows::new(problem.events(), problem.edges.iter().chain(&problem.likely_edges).copied());
    let (sorted, _) = sort(&later, &problem.guesses);
    let centered = centered(&later, &sorted);
    let violations = |order: &Vec<u32>| Replay::new(problem).count_violations(order);
    problem.guesses = positions(&[sorted, centered].into_iter().min_by_key(violations).expect("two orders"));
}

/// Returns a topological order that breaks ties by estimated time, or `None` if the edges form a cycle.
pub(super) fn guessed_order(problem: &Problem) -> Option<Vec<u32>> {
    let (order, keeps_edges) =
        sort(&Rows::new(problem.events(), problem.edges.iter().copied()), &problem.guesses);
    keeps_edges.then_some(order)
}

/// Sorts events topologically, breaking ties by estimated time. If a cycle blocks all remaining events, the one with
/// the lowest estimate goes next. The returned flag is true if there was no cycle.
fn sort(later: &Rows, guesses: &[u32]) -> (Vec<u32>, bool) {
    let events = ORIGIN + 1..number(guesses.len());
    let mut incoming = vec![0u32; guesses.len()];
    events.clone().flat_map(|event| later.row(event)).for_each(|next| incoming[*next as usize] += 1);
    let entry = |event: u32| Reverse((guesses[event as usize], event));
    let mut ready: BinaryHeap<_> =
        events.clone().filter(|event| incoming[*event as usize] == 0).map(entry).collect();
    let (mut order, mut blocked) = (vec![ORIGIN], None);
    while order.len() < guesses.len() {
        let Reverse((_, event)) = ready.pop().unwrap_or_else(|| {
            let blocked: &mut BinaryHeap<_> =
                blocked.get_or_insert_with(|| events.clone().map(entry).collect());
            let mut by_guess = std::iter::from_fn(|| blocked.pop());
            by_guess.find(|Reverse((_, event))| incoming[*event as usize] > 0).expect("an event is left")
        });
        order.push(event);
        incoming[event as usize] = 0;
        for next in later.row(event) {
            let left = &mut incoming[*next as usize];
            ready.extend((*left == 1).then(|| entry(*next)));
            *left = left.saturating_sub(1);
        }
    }
    (order, blocked.is_none())
}

/// Orders events by the midpoint of their earliest and latest possible positions. Edges that point backwards in
/// `sorted` are ignored.
fn centered(later: &Rows, sorted: &[u32]) -> Vec<u32> {
    let positions = &positions(sorted);
    let next_of = |event: u32| {
        let row = later.row(event).iter().map(|next| *next as usize);
        row.filter(move |next| positions[*next] > positions[event as usize])
    };
    let (mut before, mut behind) = (vec![0i64; sorted.len()], vec![0i64; sorted.len()]);
    for event in sorted {
        next_of(*event).for_each(|next| before[next] = before[next].max(before[*event as usize] + 1));
    }
    for event in sorted.iter().rev() {
        behind[*event as usize] = next_of(*event).map(|next| behind[next] + 1).max().unwrap_or(0);
    }
    let mut order = sorted.to_vec();
    order[1..].sort_by_key(|event| before[*event as usize] - behind[*event as usize]);
    order
}
