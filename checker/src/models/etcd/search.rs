//! Searches for an assignment of writes to revision gaps that is consistent with every response.
//!
//! The schedule is first executed with all candidate writes at once. This over-approximation takes polynomial time and
//! refutes nearly every invalid history. A depth-first search then tries one write per gap, most promising first. On a
//! dead end it backjumps to the last gap that can change the conflicting key. If that finds no solution, it falls back
//! to exhaustive search.

use std::cmp::Reverse;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use super::CheckFailure;
use super::explain::{DeadEnd, explain};
use super::facts::{Branch, Fact};
use super::lookahead::Lookahead;
use super::schedule::{Gap, Schedule, Step};
use super::store::{Contradiction, Store};
use crate::search::Limit;
use crate::sort::SharedSort;
use crate::verdict::Bounds;

/// A range of keys.
type KeySpan = (Bound<Arc<str>>, Bound<Arc<str>>);

/// A write that can fill a revision gap: the candidate request's index and the branch it takes.
type Filler<'s> = (usize, &'s Branch);

/// A choice point in the search, one per revision gap.
struct Choice<'s> {
    step: usize,
    /// The store's undo log position before this gap was filled.
    mark: usize,
    taken: Option<Filler<'s>>,
    /// The untried writes for this gap, with the most promising last.
    left: Vec<Filler<'s>>,
    /// The conflict set: the keys that caused dead ends for the writes tried so far.
    blamed: Vec<KeySpan>,
}

pub(super) fn decide(schedule: &Schedule<'_>, bounds: &Bounds<'_>) -> Result<(), CheckFailure> {
    // The first pass pinpoints a wrong response. The second trusts the responses and finds gaps no write can fill.
    for trusts_responses in [false, true] {
        if let Some(dead_end) = refute(schedule, trusts_responses, bounds)? {
            return Err(explain(schedule, dead_end, ""));
        }
    }
    let lookahead = Lookahead::new(schedule);
    if FillerSearch::new(schedule, true).run(&lookahead, bounds)?.is_none() {
        return Ok(());
    }
    let preface =
        "no combination of indeterminate writes explains the history; with the one that gets furthest, ";
    let furthest = FillerSearch::new(schedule, false).run(&lookahead, bounds)?;
    furthest.map_or(Ok(()), |furthest| Err(explain(schedule, furthest, preface)))
}

fn check_bounds(store: &Store, bounds: &Bounds<'_>) -> Result<(), CheckFailure> {
    let limit = match () {
        () if store.work >= bounds.steps_max => Limit::Steps(bounds.steps_max),
        () if (bounds.should_stop)() => Limit::Stopped,
        () => return Ok(()),
    };
    Err(CheckFailure::Undecided(format!(
        "could not determine which indeterminate writes took effect: {limit}"
    )))
}

/// Returns the branches that may fill a revision gap. If `trusts_responses` is set, excludes branches that modify a key
/// which a later response shows to be unchanged.
fn fillers<'s>(
    schedule: &'s Schedule<'_>,
    store: &mut Store,
    gap: &Gap<'_>,
    trusts_responses: bool,
) -> Vec<Filler<'s>> {
    let begun = schedule
        .candidates
        .iter()
        .enumerate()
        .take_while(|(_, candidate)| candidate.invoked <= gap.deadline.0);
    let free =
        begun.filter(|(_, candidate)| candidate.revision.is_none_or(|revision| revision == gap.revision));
    let mut fillers: Vec<_> =
        free.flat_map(|(index, it)| it.branches.iter().map(move |branch| (index, branch))).collect();
    store.work += fillers.len() as u64;
    let is_unchanged = |fact: &Fact| fact.key().is_some_and(|key| schedule.is_unchanged(key, gap.revision));
    fillers.retain(|(_, branch)| {
        gap.is_supplied_by(branch)
            && !(trusts_responses && branch.writes.iter().any(is_unchanged))
            && store.allows(branch)
    });
    fillers
}

/// Replays the schedule, applying all candidate writes at each unexplained revision. A contradiction proves that the
/// history is invalid.
fn refute(
    schedule: &Schedule<'_>,
    trusts_responses: bool,
    bounds: &Bounds<'_>,
) -> Result<Option<DeadEnd>, CheckFailure> {
    let mut store = Store::new(&schedule.leases, false);
    for (index, step) in schedule.steps.iter().enumerate() {
        match step {
            Step::Request { facts, revision, .. } => {
                if let Err(contradiction) = facts.iter().try_for_each(|fact| store.execute(fact, *revision)) {
                    return Ok(Some((index, Some(contradiction))));
                }
            }
            Step::Gap(gap) => {
                check_bounds(&store, bounds)?;
                let fillers = fillers(schedule, &mut store, gap, trusts_responses);
                if fillers.is_empty() {
                    return Ok(Some((index, None)));
                }
                store.admit(
                    &fillers.into_iter().map(|(_, branch)| branch).collect::<Vec<_>>(),
                    gap.stored_revision,
                );
            }
        }
    }
    Ok(None)
}

/// A depth-first search that assigns an indeterminate write to each revision that no completed request created.
struct FillerSearch<'s, 'h> {
    schedule: &'s Schedule<'h>,
    store: Store,
    choices: Vec<Choice<'s>>,
    /// For each candidate write, whether it is already assigned to a revision gap.
    is_used: Vec<bool>,
    /// Whether to skip writes that cannot affect the keys involved in a dead end. This is fast but may miss a solution.
    skips: bool,
}

impl<'s, 'h> FillerSearch<'s, 'h> {
    fn new(schedule: &'s Schedule<'h>, skips: bool) -> Self {
        let (store, is_used) = (Store::new(&schedule.leases, true), vec![false; schedule.candidates.len()]);
        Self { schedule, store, choices: Vec::new(), is_used, skips }
    }

    /// Runs the search. Returns the deepest dead end if there is no solution.
    fn run(
        mut self,
        lookahead: &Lookahead<'_, '_>,
        bounds: &Bounds<'_>,
    ) -> Result<Option<DeadEnd>, CheckFailure> {
        let (mut index, mut furthest): (usize, DeadEnd) = (0, (0, None));
        while let Some(step) = self.schedule.steps.get(index) {
            let (contradiction, blamed) = match step {
                Step::Request { facts, revision, .. } => {
                    let mut results = facts.iter().map(|fact| (fact, self.store.execute(fact, *revision)));
                    let Some((fact, Err(contradiction))) = results.find(|(_, result)| result.is_err()) else {
                        index += 1;
                        continue;
                    };
                    let blamed = blamed_keys(fact, &contradiction);
                    (Some(contradiction), blamed)
                }
                Step::Gap(gap) => (None, self.enter(gap, index, lookahead)),
            };
            if index >= furthest.0 && (contradiction.is_some() || !blamed.is_empty()) {
                furthest = (index, contradiction);
            }
            check_bounds(&self.store, bounds)?;
            let Some(gap) = self.choose_next(blamed) else { return Ok(Some(furthest)) };
            index = gap + 1;
        }
        Ok(None)
    }

    /// Pushes a choice point for `gap`. If no write is available to fill it, returns the conflicting keys instead.
    fn enter(&mut self, gap: &Gap<'_>, step: usize, lookahead: &Lookahead<'_, '_>) -> Vec<KeySpan> {
        let unused = fillers(self.schedule, &mut self.store, gap, true)
            .into_iter()
            .filter(|(it, _)| !self.is_used[*it]);
        let rank = |branch| Reverse(lookahead.rank(&self.store, branch, step, gap.stored_revision));
        let mut ranked: Vec<_> = unused.map(|filler| (rank(filler.1), filler)).collect();
        if ranked.is_empty() {
            return vec![all_keys()];
        }
        // Among equivalent writes, the most recently invoked is the most likely.
        ranked.sort_shared_by_key(|(rank, (candidate, _))| (*rank, *candidate));
        let left = ranked.into_iter().map(|(_, filler)| filler).collect();
        self.choices.push(Choice { step, mark: self.store.mark(), taken: None, left, blamed: Vec::new() });
        Vec::new()
    }

    /// Backtracks after a conflict on the `blamed` keys and applies the next untried write. Returns the schedule step
    /// of the gap that it fills.
    fn choose_next(&mut self, mut blamed: Vec<KeySpan>) -> Option<usize> {
        loop {
            let choice = self.choices.last_mut()?;
            self.store.undo(choice.mark);
            if let Some((candidate, taken)) = choice.taken.take() {
                self.is_used[candidate] = false;
                let is_innocent = !touches(taken, &blamed);
                let differs = |other: &Branch| {
                    other.writes != taken.writes && (!is_innocent || touches(other, &blamed))
                };
                choice.left.retain(|(_, other)| !self.skips || differs(other));
                blamed.retain(|span| !choice.blamed.contains(span));
                choice.blamed.append(&mut blamed);
            }
            let Some((candidate, branch)) = choice.left.pop() else {
                blamed = self.choices.pop()?.blamed;
                continue;
            };
            (choice.taken, self.is_used[candidate]) = (Some((candidate, branch)), true);
            let Step::Gap(gap) = &self.schedule.steps[choice.step] else {
                unreachable!("choices are made at gaps")
            };
            for fact in &branch.writes {
                self.store.execute(fact, gap.stored_revision).expect("the store allows the branch");
            }
            return Some(choice.step);
        }
    }
}

fn all_keys() -> KeySpan {
    (Bound::Unbounded, Bound::Unbounded)
}

/// Returns the keys on which a contradiction depends.
fn blamed_keys(fact: &Fact, contradiction: &Contradiction) -> Vec<KeySpan> {
    let only = |key: &Arc<str>| (Bound::Included(Arc::clone(key)), Bound::Included(Arc::clone(key)));
    match (contradiction, fact) {
        (Contradiction::Key(key, _), _) => vec![only(key)],
        (_, Fact::Range(range)) => vec![(Bound::Included(Arc::clone(&range.start)), range.end.clone())],
        (_, Fact::Fails(conditions)) => conditions.iter().map(|condition| only(&condition.key)).collect(),
        // Only a revocation removes a lease, and it touches all keys.
        _ => Vec::new(),
    }
}

/// Returns true if the transaction branch `branch` may write to any key range in `keys`.
fn touches(branch: &Branch, keys: &[KeySpan]) -> bool {
    branch.writes.iter().any(|fact| fact.key().is_none_or(|key| keys.iter().any(|span| span.contains(key))))
}
