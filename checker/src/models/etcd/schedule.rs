//! Orders completed requests by revision and finds the gaps: revisions that no completed request created.
//!
//! Within a revision, the write comes first, followed by the requests that returned that revision without changing
//! anything. This order must respect real time. A gap must be filled by an indeterminate write that was invoked before
//! any response reported the revision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::facts::{Branch, Fact, UNNAMED_REVISION};
use super::{CheckFailure, EtcdHistory, EtcdResponse};
use crate::hash::{HashMap, HashSet};
use crate::history::{Completion, OpId};
use crate::verdict::ViolationKind;

/// The revision of an empty store.
const FIRST_REVISION: i64 = 1;

/// One step in the revision-ordered sequence of requests.
pub(super) enum Step<'h> {
    /// A completed request and the revision at which it executed.
    Request {
        id: OpId,
        revision: i64,
        facts: &'h [Fact],
    },
    Gap(Gap<'h>),
}

/// A revision that no completed transaction created.
pub(super) struct Gap<'h> {
    pub(super) revision: i64,
    /// The revision to store for keys that are put in this gap.
    pub(super) stored_revision: i64,
    /// The return time and request ID of the earliest response at this revision or a later one.
    pub(super) deadline: (u64, OpId),
    /// The keys that responses report as modified at this revision.
    pub(super) pins: Vec<Pin<'h>>,
}

/// A put observed at a known revision: the key, the value if known, and the request that observed it.
pub(super) type Pin<'h> = (&'h Arc<str>, Option<&'h Arc<str>>, OpId);

/// A request that may have created one of the unaccounted-for revisions.
pub(super) struct Candidate {
    pub(super) id: OpId,
    pub(super) invoked: u64,
    pub(super) branches: Vec<Branch>,
    /// The only revision that the request can have created, if known.
    pub(super) revision: Option<i64>,
}

/// The requests that executed at one revision.
#[derive(Default)]
struct Level<'h> {
    writer: Option<(OpId, &'h [Fact])>,
    readers: Vec<(OpId, &'h [Fact])>,
    /// The return time and request ID of the earliest response at this revision or a later one.
    deadline: Option<(u64, OpId)>,
}

pub(super) struct Schedule<'h> {
    pub(super) history: &'h EtcdHistory,
    pub(super) steps: Vec<Step<'h>>,
    /// The requests that may fill revision gaps, sorted by invocation time.
    pub(super) candidates: Vec<Candidate>,
    /// Maps a put's key and revision to the last store revision at which a response observed that put.
    shown_until: BTreeMap<(&'h str, i64), i64>,
    /// The IDs of leases whose grant is indeterminate.
    pub(super) leases: BTreeSet<i64>,
}

impl Gap<'_> {
    /// Returns true if `branch` puts every key that responses report as modified at this gap's revision.
    pub(super) fn is_supplied_by(&self, branch: &Branch) -> bool {
        self.pins.iter().all(|(pinned, shown, _)| {
            branch.writes.iter().any(|fact| {
                matches!(fact, Fact::Put { key, value, .. } if key == *pinned && (shown.is_none() || *shown == value.as_ref()))
            })
        })
    }
}

impl<'h> Schedule<'h> {
    pub(super) fn new(history: &'h EtcdHistory) -> Result<Self, CheckFailure> {
        let levels = levels(history)?;
        check_real_time(history, &levels)?;
        let indeterminate =
            history.0.operations().iter().filter(|operation| operation.completion == Completion::Info);
        let leases = indeterminate.map(|operation| operation.op.grants).collect();
        let mut schedule =
            Self { history, steps: Vec::new(), candidates: Vec::new(), shown_until: BTreeMap::new(), leases };
        let mut pins = schedule.collect_observed_puts(&levels);
        schedule.collect_candidates(&pins);
        let named = named_revisions(history);
        let (mut reached, mut gaps) = (FIRST_REVISION, 0);
        for (&revision, level) in &levels {
            let deadline = level.deadline.expect("a later or equal revision was returned");
            for missing in (reached..revision - i64::from(level.writer.is_some())).map(|before| before + 1) {
                gaps += 1;
                if schedule.candidates.partition_point(|candidate| candidate.invoked <= deadline.0) < gaps {
                    return Err(schedule.too_few_writes(missing, deadline.1));
                }
                let pins = pins.remove(&missing).unwrap_or_default();
                let stored_revision =
                    if pins.is_empty() && !named.contains(&missing) { UNNAMED_REVISION } else { missing };
                schedule.steps.push(Step::Gap(Gap { revision: missing, stored_revision, deadline, pins }));
            }
            let requests = level.writer.iter().chain(&level.readers);
            schedule.steps.extend(requests.map(|&(id, facts)| Step::Request { id, revision, facts }));
            reached = revision;
        }
        schedule.reserve_candidates();
        Ok(schedule)
    }

    /// Returns true if some response proves that `revision` did not modify `key`.
    pub(super) fn is_unchanged(&self, key: &str, revision: i64) -> bool {
        let before = self.shown_until.range((key, i64::MIN)..(key, revision)).next_back();
        before.is_some_and(|(_, until)| *until >= revision)
    }

    /// Collects the distinct keys observed in responses, grouped by modification revision.
    fn collect_observed_puts(&mut self, levels: &BTreeMap<i64, Level<'h>>) -> HashMap<i64, Vec<Pin<'h>>> {
        let mut pins: HashMap<i64, Vec<Pin<'h>>> = HashMap::default();
        for (level, requests) in levels {
            for &(id, facts) in requests.writer.iter().chain(&requests.readers) {
                let mut add = |key: &'h Arc<str>, value: Option<&'h Arc<str>>, revision: i64| {
                    self.shown_until.insert((key, revision), *level);
                    let known = pins.entry(revision).or_default();
                    if !known.iter().any(|pin| (pin.0, pin.1) == (key, value)) {
                        known.push((key, value, id));
                    }
                };
                for fact in facts {
                    match fact {
                        Fact::Range(range) => {
                            range.shown.iter().for_each(|it| add(&it.key, it.value.as_ref(), it.revision))
                        }
                        Fact::Holds(it) if it.version <= 0 && it.revision > 0 => {
                            add(&it.key, None, it.revision)
                        }
                        _ => {}
                    }
                }
            }
        }
        pins
    }

    /// Collects the requests that may fill revision gaps, erasing put values that appear in no response.
    fn collect_candidates(&mut self, pins: &HashMap<i64, Vec<Pin<'h>>>) {
        let shown: HashSet<&Arc<str>> = pins.values().flatten().filter_map(|(_, value, _)| *value).collect();
        for (id, operation) in
            self.history.0.iter().filter(|(_, operation)| !operation.op.branches.is_empty())
        {
            let revision = match &operation.completion {
                Completion::Info => None,
                // Revoking a lease creates a revision only if the lease has keys.
                Completion::Ok(EtcdResponse::Executed { revision, .. }) => Some(*revision),
                Completion::Ok(_) | Completion::Fail => continue,
            };
            let mut branches = operation.op.branches.clone();
            for fact in branches.iter_mut().flat_map(|branch| &mut branch.writes) {
                if let Fact::Put { value, .. } = fact {
                    value.take_if(|value| !shown.contains(value));
                }
            }
            self.candidates.push(Candidate { id, invoked: operation.invoked, branches, revision });
        }
    }

    /// Pins each candidate write to the first revision gap that no other candidate can fill.
    fn reserve_candidates(&mut self) {
        for step in &self.steps {
            let Step::Gap(gap) = step else { continue };
            let supplies = |it: &&mut Candidate| {
                !gap.pins.is_empty() && it.branches.iter().any(|it| gap.is_supplied_by(it))
            };
            let mut suppliers = self.candidates.iter_mut().filter(supplies);
            if let (Some(only), None) = (suppliers.next(), suppliers.next()) {
                only.revision.get_or_insert(gap.revision);
            }
        }
    }

    fn too_few_writes(&self, revision: i64, witness: OpId) -> CheckFailure {
        let by = self.history.by(witness);
        if !self.steps.iter().any(|step| matches!(step, Step::Request { .. })) {
            return CheckFailure::Undecided(format!(
                "{by} shows revisions that no request created, and no response shows an earlier one; \
                 the model requires an initially empty store"
            ));
        }
        let message =
            format!("{by} shows that revision {revision} exists, but too few writes had begun to reach it");
        CheckFailure::invalid(ViolationKind::Phantom, message, [witness])
    }
}

/// Returns the revisions that appear in transaction conditions.
fn named_revisions(history: &EtcdHistory) -> HashSet<i64> {
    let mut named = HashSet::default();
    for operation in history.0.operations() {
        let facts =
            if let Some(EtcdResponse::Executed { facts, .. }) = operation.ret() { &facts[..] } else { &[] };
        for fact in facts.iter().chain(operation.op.branches.iter().flat_map(|branch| &branch.guards)) {
            match fact {
                Fact::Holds(condition) => named.extend([condition.revision]),
                Fact::Fails(conditions) => {
                    named.extend(conditions.iter().map(|condition| condition.revision))
                }
                _ => {}
            }
        }
    }
    named
}

/// Groups the completed requests by revision.
fn levels(history: &EtcdHistory) -> Result<BTreeMap<i64, Level<'_>>, CheckFailure> {
    let mut levels: BTreeMap<i64, Level<'_>> = BTreeMap::new();
    for (id, operation) in history.0.iter() {
        let impossible = |what: &str| {
            CheckFailure::invalid(ViolationKind::WrongResponse, format!("{} {what}", history.by(id)), [id])
        };
        let shown = match operation.ret() {
            Some(EtcdResponse::Mismatched) => {
                return Err(impossible("has a response that does not match the request"));
            }
            Some(&EtcdResponse::Executed { revision, stale, ref facts }) => {
                let writes = facts.iter().any(Fact::writes);
                if revision < FIRST_REVISION + i64::from(writes) || stale > Some(revision) {
                    return Err(impossible("returns a revision that is too small for it"));
                }
                let level = levels.entry(stale.unwrap_or(revision)).or_default();
                if !writes {
                    level.readers.push((id, facts));
                } else if let Some((other, _)) = level.writer.replace((id, facts)) {
                    let message = format!(
                        "{} and {} both created revision {revision}",
                        history.by(other),
                        history.by(id)
                    );
                    return Err(CheckFailure::invalid(ViolationKind::Forked, message, [other, id]));
                }
                Some(revision)
            }
            Some(EtcdResponse::Done) => operation.op.compacts.filter(|revision| *revision >= FIRST_REVISION),
            _ => None,
        };
        if let Some((revision, returned)) = shown.zip(operation.returned) {
            let deadline = &mut levels.entry(revision).or_default().deadline;
            *deadline = deadline.iter().copied().chain([(returned, id)]).min();
        }
    }
    let mut earliest = None;
    for level in levels.values_mut().rev() {
        earliest = earliest.into_iter().chain(level.deadline).min();
        level.deadline = earliest;
    }
    Ok(levels)
}

/// Checks that no request returns a revision older than one returned before the request began.
fn check_real_time(history: &EtcdHistory, levels: &BTreeMap<i64, Level<'_>>) -> Result<(), CheckFailure> {
    for (id, operation) in history.0.iter() {
        // The first revision that cannot have existed before the request.
        let first_future_revision = match operation.ret() {
            Some(EtcdResponse::Executed { revision, facts, .. }) => {
                revision.saturating_add(i64::from(!facts.iter().any(Fact::writes)))
            }
            Some(EtcdResponse::FutureRevision) => operation.op.compacts.unwrap_or(i64::MAX),
            _ => continue,
        };
        let deadline = levels.range(first_future_revision..).next().and_then(|(_, level)| level.deadline);
        if let Some((_, earlier)) = deadline.filter(|(returned, _)| *returned < operation.invoked) {
            let (late, early) = (history.by(id), history.by(earlier));
            let message = format!("the revision goes backwards: {late} began after {early} had finished");
            return Err(CheckFailure::invalid(ViolationKind::Stale, message, [earlier, id]));
        }
    }
    Ok(())
}
