//! Repairs an event order one violation at a time, until it is a solution or none can exist.
//!
//! Each violation yields a clause, such as "this write precedes the read's source or follows the read". The search
//! picks the literal whose events are closest together. Clauses are generated lazily, so memory is not quadratic in the
//! number of writes to a key.

use std::mem;

use super::assumptions::{Assumptions, Literal, not};
use super::budget::Budget;
use super::event_order::EventOrder;
use super::problem::{KeyRead, KeyWrite, ORIGIN, Problem};
use super::replay::{OrderViolation, Replay};
use super::{guesses, known_edges};
use crate::hash::HashMap;

/// The budget cost multiplier for repair work relative to edge inference, which is already bounded.
const REPAIR_COST: usize = 4;

/// The result of searching for a valid order.
#[derive(Debug, PartialEq, Eq)]
pub(in super::super) enum Answer<T> {
    /// A valid order was found.
    Found(Vec<T>),
    /// No valid order exists.
    Impossible,
    /// The search hit a resource limit.
    Undecided,
}

/// Searches for an event order that satisfies all constraints in `problem`.
pub(super) fn solve(mut problem: Problem, budget: &mut Budget<'_>) -> Answer<u32> {
    guesses::improve(&mut problem);
    let Some(order) = known_edges::add(&mut problem, budget) else { return Answer::Impossible };
    let assumptions = Assumptions::new(EventOrder::new(order, &problem.edges));
    Repair { problem: &problem, assumptions, choices: HashMap::default() }.run(budget)
}

/// The state of the order repair search.
struct Repair<'p> {
    problem: &'p Problem,
    assumptions: Assumptions,
    /// For each read with several candidate writes, `(literal, write)` pairs. The literal selects that write as the
    /// source.
    choices: HashMap<u32, Vec<(Literal, u32)>>,
}

impl Repair<'_> {
    fn run(mut self, budget: &mut Budget<'_>) -> Answer<u32> {
        let mut replay = Replay::new(self.problem);
        loop {
            let mut conflict = self.assumptions.propagate();
            if conflict.is_none() {
                let order = &mut self.assumptions.order;
                let unmoved = mem::replace(&mut order.unmoved, usize::MAX);
                let Some(violation) = replay.first_violation(&order.events, unmoved) else {
                    return Answer::Found(self.assumptions.order.events);
                };
                let clause = self.clause(violation);
                conflict = self.satisfy(clause);
            }
            if conflict.is_some_and(|conflict| !self.assumptions.resolve(conflict)) {
                return Answer::Impossible;
            }
            let work = 32 + mem::take(&mut replay.work) + mem::take(&mut self.assumptions.order.work);
            budget.spend(REPAIR_COST * work);
            if budget.is_spent() || self.assumptions.bytes() > budget.bytes_max {
                return Answer::Undecided;
            }
        }
    }

    /// Returns a clause that every solution satisfies but that has no true literal yet. The best literals come first.
    fn clause(&mut self, violation: OrderViolation) -> Vec<Literal> {
        let (index, found) = match violation {
            OrderViolation::WrongRead { read, found } => (read, self.problem.write(found)),
            OrderViolation::Overlap { open, begun } => {
                let (one, other) = (self.problem.write(open), self.problem.write(begun));
                let orders = [(one.commit, other.begin), (other.commit, one.begin)];
                return orders.map(|(from, to)| self.assumptions.before(from, to)).to_vec();
            }
        };
        let read = self.problem.reads[index as usize];
        let (mut clause, source) = match self.source(index, read) {
            Ok((chosen, source)) => (Vec::from_iter(chosen.map(not)), source),
            Err(choices) => return choices,
        };
        let order = &self.assumptions.order;
        if order.position(source.commit) > order.position(read.event) {
            clause.push(self.assumptions.before(source.commit, read.event));
            return clause;
        }
        clause.push(self.assumptions.before(read.event, found.commit));
        if source.begin != ORIGIN {
            clause.push(self.assumptions.before(found.commit, source.begin));
        }
        clause
    }

    /// Returns a read's source write, and the literal that selected it if there were several candidates. If none is
    /// selected yet, returns `Err` with all candidates' literals, nearest first.
    fn source(&mut self, index: u32, read: KeyRead) -> Result<(Option<Literal>, KeyWrite), Vec<Literal>> {
        let Self { problem, assumptions, choices } = self;
        if let Some(only) = problem.only_source(read) {
            return Ok((None, only));
        }
        let new = || problem.sources(read).map(|source| (assumptions.new_literal(), source)).collect();
        let choices = choices.entry(index).or_insert_with(new);
        assumptions.order.work += choices.len();
        if let Some((literal, source)) = choices.iter().find(|(literal, _)| assumptions.is_true(*literal)) {
            return Ok((Some(*literal), problem.write(*source)));
        }
        let position = |event: u32| assumptions.order.position(event);
        choices.sort_by_key(|(_, source)| {
            position(problem.write(*source).commit).abs_diff(position(read.event))
        });
        Err(choices.iter().map(|(literal, _)| *literal).collect())
    }

    /// Assigns one literal in `clause`: false if it would close a cycle, true otherwise. Returns the clause as a
    /// conflict if all its literals are false.
    fn satisfy(&mut self, mut clause: Vec<Literal>) -> Option<Vec<Literal>> {
        let assumptions = &mut self.assumptions;
        let mut open: Vec<(u32, usize)> = Vec::new();
        for (at, literal) in clause.iter().copied().enumerate() {
            if assumptions.is_false(literal) {
                continue;
            }
            let Some((from, to)) = assumptions.edge(literal) else {
                open.push((0, at));
                continue;
            };
            if assumptions.order.closes_cycle(from, to) {
                let reasons = assumptions.reasons_against((from, to));
                assumptions.imply(not(literal), reasons);
                return None;
            }
            open.push((assumptions.order.position(from) - assumptions.order.position(to), at));
        }
        match open.iter().min() {
            None => return Some(clause),
            Some((_, at)) if open.len() == 1 => assumptions.imply(clause.swap_remove(*at), clause),
            Some((_, at)) => assumptions.decide(clause[*at]),
        }
        None
    }
}
