//! The solver core of the event search: decisions, unit propagation and clause learning.
//!
//! This is conflict-driven clause learning (Marques-Silva and Sakallah, "GRASP", 1999), where a true literal may
//! represent an edge and a cycle is a conflict. Implications are discovered lazily, so a literal takes the decision
//! level of its reasons, which may be below the current level (Nadel and Ryvchin, "Chronological Backtracking", SAT
//! 2018).

use std::mem;

use super::event_order::EventOrder;
use super::problem::{NONE, number};
use crate::hash::HashMap;

/// A Boolean variable or its negation, encoded as `2 * variable`, plus 1 if negated.
pub(super) type Literal = u32;

/// Returns the negation of a literal.
pub(super) fn not(literal: Literal) -> Literal {
    literal ^ 1
}

/// A Boolean solver variable.
#[derive(Debug)]
struct Variable {
    /// The pair of events that this variable orders; [`NONE`] if it is not an ordering variable.
    events: (u32, u32),
    /// The literal that is currently true, or [`NONE`] if the variable is unassigned.
    assigned: Literal,
    /// The decision level of the assignment: the latest decision that it depends on.
    level: u32,
    /// The false literals that forced the value. `None` for a decision.
    reasons: Option<Vec<Literal>>,
    /// Marks the variable as visited during conflict analysis.
    is_seen: bool,
    /// The watch list of each polarity: the learned clauses to visit when that literal becomes false.
    watches: [Vec<u32>; 2],
}

/// The solver's current partial assignment, and an event order consistent with it.
pub(super) struct Assumptions {
    pub(super) order: EventOrder,
    variables: Vec<Variable>,
    of_events: HashMap<(u32, u32), Literal>,
    learned: Vec<Vec<Literal>>,
    learned_literals: usize,
    /// The true literals, in assignment order.
    trail: Vec<Literal>,
    /// The length of the trail prefix whose edges have been added to `order`.
    propagated: usize,
    /// For each decision, its index in the trail.
    decisions: Vec<usize>,
}

impl Assumptions {
    pub(super) fn new(order: EventOrder) -> Self {
        Self {
            order,
            variables: Vec::new(),
            of_events: HashMap::default(),
            learned: Vec::new(),
            learned_literals: 0,
            trail: Vec::new(),
            propagated: 0,
            decisions: Vec::new(),
        }
    }

    /// Estimates the memory used by variables and learned clauses, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.variables.len() * 2 * size_of::<Variable>() + self.learned.len() * 64 + self.learned_literals * 4
    }

    /// Creates a variable that does not represent an edge, and returns its literal.
    pub(super) fn new_literal(&mut self) -> Literal {
        let (events, watches) = ((NONE, NONE), [Vec::new(), Vec::new()]);
        self.variables.push(Variable {
            events,
            assigned: NONE,
            level: 0,
            reasons: None,
            is_seen: false,
            watches,
        });
        number(2 * (self.variables.len() - 1))
    }

    /// Returns the literal meaning that event `one` precedes event `other`.
    pub(super) fn before(&mut self, one: u32, other: u32) -> Literal {
        assert_ne!(one, other, "no event precedes itself");
        let events = (one.min(other), one.max(other));
        let literal = self.of_events.get(&events).copied().unwrap_or_else(|| {
            let literal = self.new_literal();
            self.variable_mut(literal).events = events;
            self.of_events.insert(events, literal);
            literal
        });
        literal + u32::from(one > other)
    }

    fn variable(&self, literal: Literal) -> &Variable {
        &self.variables[literal as usize / 2]
    }

    fn variable_mut(&mut self, literal: Literal) -> &mut Variable {
        &mut self.variables[literal as usize / 2]
    }

    /// Returns the edge that a literal represents, if any.
    pub(super) fn edge(&self, literal: Literal) -> Option<(u32, u32)> {
        let (one, other) = self.variable(literal).events;
        (one != NONE).then_some(if literal.is_multiple_of(2) { (one, other) } else { (other, one) })
    }

    pub(super) fn is_true(&self, literal: Literal) -> bool {
        self.variable(literal).assigned == literal
    }

    pub(super) fn is_false(&self, literal: Literal) -> bool {
        self.is_true(not(literal))
    }

    /// Starts a new decision level by setting an unassigned literal to true.
    pub(super) fn decide(&mut self, literal: Literal) {
        self.decisions.push(self.trail.len());
        self.assign(literal, number(self.decisions.len()), None);
    }

    /// Sets `literal` to true by unit propagation. `reasons` are the other literals in its clause, all false.
    pub(super) fn imply(&mut self, literal: Literal, reasons: Vec<Literal>) {
        self.assign(literal, self.level_of(&reasons), Some(reasons));
    }

    fn assign(&mut self, literal: Literal, level: u32, reasons: Option<Vec<Literal>>) {
        let variable = self.variable_mut(literal);
        assert_eq!(variable.assigned, NONE, "a variable has one value");
        (variable.assigned, variable.level, variable.reasons) = (literal, level, reasons);
        self.trail.push(literal);
    }

    fn level_of(&self, literals: &[Literal]) -> u32 {
        literals.iter().map(|literal| self.variable(*literal).level).max().unwrap_or(0)
    }

    /// For an edge that would close a cycle, returns the negated literals on the rest of that cycle.
    pub(super) fn reasons_against(&mut self, (from, to): (u32, u32)) -> Vec<Literal> {
        let is_free = |literal: Literal| self.variables[literal as usize / 2].level == 0;
        self.order.path(to, from, is_free).into_iter().map(not).collect()
    }

    /// Runs unit propagation and adds the edges of newly true literals to the order. Returns a conflict clause, if any.
    pub(super) fn propagate(&mut self) -> Option<Vec<Literal>> {
        while let Some(literal) = self.trail.get(self.propagated).copied() {
            if let Some((from, to)) = self.edge(literal)
                && !self.order.add(from, to, literal)
            {
                return Some([self.reasons_against((from, to)), vec![not(literal)]].concat());
            }
            self.propagated += 1;
            if let Some(conflict) = self.visit_watches(not(literal)) {
                return Some(conflict);
            }
        }
        None
    }

    fn watches(&mut self, literal: Literal) -> &mut Vec<u32> {
        &mut self.variable_mut(literal).watches[literal as usize % 2]
    }

    /// Visits the clauses that watch a literal which became false. A clause watches its first two literals.
    fn visit_watches(&mut self, literal: Literal) -> Option<Vec<Literal>> {
        let (mut watches, mut conflict) = (mem::take(self.watches(literal)), None);
        self.order.work += 1 + 4 * watches.len();
        watches.retain(|index| {
            let mut clause = mem::take(&mut self.learned[*index as usize]);
            if clause[0] == literal {
                clause.swap(0, 1);
            }
            if conflict.is_none() && !self.is_true(clause[0]) {
                match (2..clause.len()).find(|at| !self.is_false(clause[*at])) {
                    Some(at) => {
                        clause.swap(1, at);
                        self.watches(clause[1]).push(*index);
                    }
                    None if self.is_false(clause[0]) => conflict = Some(clause.clone()),
                    None => self.imply(clause[0], clause[1..].to_vec()),
                }
            }
            let stays = clause[1] == literal;
            self.learned[*index as usize] = clause;
            stays
        });
        *self.watches(literal) = watches;
        conflict
    }

    /// Learns a clause from a conflict and backtracks. Returns false if the conflict does not depend on any decision.
    pub(super) fn resolve(&mut self, conflict: Vec<Literal>) -> bool {
        let level = self.level_of(&conflict);
        if level == 0 {
            return false;
        }
        let (literal, mut reasons) = self.analyze_conflict(conflict, level);
        reasons.sort_unstable_by_key(|reason| (u32::MAX - self.variable(*reason).level, *reason));
        self.backtrack(self.level_of(&reasons));
        if let Some(latest) = reasons.first() {
            let index = number(self.learned.len());
            [literal, *latest].into_iter().for_each(|watched| self.watches(watched).push(index));
            self.learned.push([&[literal], reasons.as_slice()].concat());
            self.learned_literals += 1 + reasons.len();
        }
        self.imply(literal, reasons);
        true
    }

    /// Resolves a conflict until one literal at `level` remains (the first UIP). Returns that literal and the rest.
    fn analyze_conflict(&mut self, mut reasons: Vec<Literal>, level: u32) -> (Literal, Vec<Literal>) {
        let (mut earlier, mut open, mut at) = (Vec::new(), 0, self.trail.len());
        loop {
            self.order.work += reasons.len();
            for reason in reasons {
                let variable = self.variable_mut(reason);
                if variable.level == 0 || mem::replace(&mut variable.is_seen, true) {
                    continue;
                }
                if variable.level == level { open += 1 } else { earlier.push(reason) }
            }
            let is_open =
                |literal: &Literal| self.variable(*literal).is_seen && self.variable(*literal).level == level;
            at = self.trail[..at].iter().rposition(is_open).expect("an open literal is on the trail");
            let literal = self.trail[at];
            self.variable_mut(literal).is_seen = false;
            open -= 1;
            if open == 0 {
                let is_known =
                    |reason: &Literal| self.variable(*reason).is_seen || self.variable(*reason).level == 0;
                let follows = |reason: &Literal| {
                    self.variable(*reason)
                        .reasons
                        .as_ref()
                        .is_some_and(|reasons| reasons.iter().all(is_known))
                };
                let needed = earlier.iter().copied().filter(|reason| !follows(reason)).collect();
                earlier.into_iter().for_each(|reason| self.variable_mut(reason).is_seen = false);
                return (not(literal), needed);
            }
            reasons = self.variable(literal).reasons.clone().expect("a decision is the first of its level");
        }
    }

    /// Backtracks to decision level `level`, unassigning everything that depends on later decisions. No events move.
    fn backtrack(&mut self, level: u32) {
        let Some(start) = self.decisions.get(level as usize).copied() else { return };
        self.decisions.truncate(level as usize);
        while self.propagated > start {
            self.propagated -= 1;
            if let Some((from, to)) = self.edge(self.trail[self.propagated]) {
                self.order.remove(from, to);
            }
        }
        self.order.work += self.trail.len() - start;
        for literal in self.trail.split_off(start) {
            if self.variable(literal).level <= level {
                self.trail.push(literal);
            } else {
                self.variable_mut(literal).assigned = NONE;
            }
        }
    }
}
