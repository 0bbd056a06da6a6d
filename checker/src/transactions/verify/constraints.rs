//! Verifies claims that a write must be visible to a read, using the definitions of the commit-order-based levels.
//!
//! Each rule inspects the steps of the transactions that the violation cites, one read at a time.

use super::super::history::{Datatype, StepEffect, TransactionHistory};
use crate::hash::HashMap;
use crate::history::OpId;
use crate::isolation::{Anomaly, IsolationLevel};
use crate::verdict::{Edge, EdgeKind, StopSignal, Violation};

/// A claimed visibility violation: the cited transactions and the isolation level to check them against.
pub(super) struct VisibilityClaim<'a> {
    history: &'a TransactionHistory,
    level: IsolationLevel,
    /// The transactions that the violation cites as evidence.
    named: Vec<u32>,
    /// The unique writer of each `(key, value)` pair that the cited transactions access, or `None` if there are
    /// several.
    writers: HashMap<(u32, u32), Option<u32>>,
}

impl<'a> VisibilityClaim<'a> {
    /// Creates the claim for a violation that cites the `named` transactions. The claim is empty if verification is
    /// stopped.
    pub(super) fn new(
        history: &'a TransactionHistory,
        level: IsolationLevel,
        named: Vec<u32>,
        stop: &StopSignal<'_>,
    ) -> Self {
        let mut writers = HashMap::default();
        for step in named.iter().flat_map(|id| history.steps(*id)) {
            match history.effect(*step) {
                StepEffect::Write(value) => writers.extend([((step.key, value), None)]),
                StepEffect::Read(observed) => {
                    writers.extend(observed.iter().map(|value| ((step.key, *value), None)));
                }
                StepEffect::UnknownRead => {}
            }
        }
        let mut repeated = Vec::new();
        for id in (0..history.count()).filter(|id| !history.is_aborted(*id)) {
            if stop.is_set_after(history.steps(id).len()) {
                return Self { history, level, named: Vec::new(), writers };
            }
            for step in history.steps(id) {
                let StepEffect::Write(value) = history.effect(*step) else { continue };
                if let Some(writer) = writers.get_mut(&(step.key, value))
                    && (writer.replace(id).is_some() || history.initial_state(step.key) == [value])
                {
                    repeated.push((step.key, value));
                }
            }
        }
        writers.extend(repeated.into_iter().map(|write| (write, None)));
        Self { history, level, named, writers }
    }

    fn only_writer(&self, key: u32, value: u32) -> Option<u32> {
        self.writers.get(&(key, value)).copied().flatten()
    }

    /// Returns the violation's anomaly if it is a cycle (whose edges are verified later) or a confirmed missed write.
    pub(super) fn anomaly(&self, violation: &Violation) -> Option<Anomaly> {
        let is_missed = || {
            let key = self.history.keys.get_index_of(violation.key.as_deref()?)?;
            Some(self.is_missed(u32::try_from(key).ok()?))
        };
        let is_shown = !violation.edges.is_empty() || is_missed() == Some(true);
        is_shown.then_some(Anomaly::MissedWrite(self.level))
    }

    /// Returns whether the level's rules imply `edge`, or `None` for a data dependency, which follows from the reads
    /// alone.
    pub(super) fn edge_follows(&self, edge: &Edge) -> Option<bool> {
        let (OpId(from), OpId(to)) = (edge.from, edge.to);
        match edge.kind {
            EdgeKind::Process => Some(self.keeps_order(from, to)),
            EdgeKind::MustPrecede => Some(self.orders(from, to)),
            EdgeKind::WriteRead | EdgeKind::WriteWrite => None,
            EdgeKind::RealTime | EdgeKind::ReadsFrom | EdgeKind::ReadWrite => Some(false),
        }
    }

    /// Returns true if a cited transaction read `key` but missed a write that the level requires it to see.
    fn is_missed(&self, key: u32) -> bool {
        self.named.iter().filter(|id| self.history.is_committed(**id)).any(|reader| {
            self.reads(*reader, key).any(|(at, observed)| {
                self.named.iter().any(|seen| self.misses(*reader, (key, at, observed), *seen))
            })
        })
    }

    /// Returns true if a read missed a write by transaction `seen` that the level requires it to see.
    fn misses(&self, reader: u32, (key, at, observed): (u32, usize, &[u32]), seen: u32) -> bool {
        if self.level == IsolationLevel::WritesFollowReads {
            return self.precedes(reader, seen) && self.observes_version(reader, (key, at, observed), seen);
        }
        // A process may have observed a value that it writes only later.
        let is_own = seen == reader && self.level != IsolationLevel::MonotonicReads;
        let own = self.written_before(seen, key, if is_own { at } else { usize::MAX });
        // A list that ends with an element of the transaction has observed it, even if more elements followed.
        let ends_with_it = self.level == IsolationLevel::MonotonicReads
            && observed.last().is_some_and(|last| self.only_writer(key, *last) == Some(seen));
        let is_missing = match self.history.datatype() {
            Datatype::ListAppend => !ends_with_it && own.iter().any(|element| !observed.contains(element)),
            Datatype::Register if is_own => own.last().is_some_and(|own| observed != [*own]),
            Datatype::Register => !own.is_empty() && observed.is_empty(),
        };
        is_missing && self.must_see(reader, (key, at), seen)
    }

    /// Returns true if `seen`'s write to `key` must be visible to the read at step `at` of `reader`.
    fn must_see(&self, reader: u32, (key, at): (u32, usize), seen: u32) -> bool {
        use IsolationLevel as Level;
        let is_own = seen == reader && !self.written_before(reader, key, at).is_empty();
        match self.level {
            Level::MonotonicReads => self.named.iter().any(|earlier| {
                let before = if *earlier == reader { at } else { usize::MAX };
                let is_earlier = *earlier == reader || self.precedes(*earlier, reader);
                is_earlier && self.observes(*earlier, Some(key), before, seen)
            }),
            Level::ReadYourWrites => is_own || self.precedes(seen, reader),
            Level::BiswasEneaReadCommitted => is_own || self.observes(reader, None, at, seen),
            Level::ReadAtomic => seen != reader && self.observes(reader, None, usize::MAX, seen),
            Level::BiswasEneaReadAtomic => {
                seen != reader
                    && (self.precedes(seen, reader) || self.observes(reader, None, usize::MAX, seen))
            }
            Level::Causal => seen != reader && self.leads_to(seen, reader),
            _ => false,
        }
    }

    /// Returns true if `from` precedes `to` in every commit order. Either a cited transaction had to see `from` but
    /// read `to`'s version, or `to`'s process had already observed `from`.
    fn orders(&self, from: u32, to: u32) -> bool {
        if self.level == IsolationLevel::WritesFollowReads {
            let is_reader = |id: &u32| self.precedes(*id, to) && self.observes(*id, None, usize::MAX, from);
            return self.history.writes_any(to) && self.named.iter().any(is_reader);
        }
        let is_register = self.history.datatype() == Datatype::Register;
        is_register
            && self.named.iter().filter(|id| self.history.is_committed(**id)).any(|reader| {
                self.history.step_range(*reader).any(|at| {
                    let step = self.history.steps[at];
                    let StepEffect::Read(observed) = self.history.effect(step) else { return false };
                    let is_own = from == *reader && self.level != IsolationLevel::MonotonicReads;
                    let before = if is_own { at } else { usize::MAX };
                    !self.written_before(from, step.key, before).is_empty()
                        && self.observes_version(*reader, (step.key, at, observed), to)
                        && self.must_see(*reader, (step.key, at), from)
                })
            })
    }

    /// Returns true if the level enforces session order between the two transactions.
    fn keeps_order(&self, from: u32, to: u32) -> bool {
        let writes_same = || {
            let mut steps =
                self.history.steps(from).iter().filter(|step| self.history.writes_key(from, step.key));
            steps.any(|step| self.history.writes_key(to, step.key))
        };
        self.precedes(from, to)
            && match self.level {
                IsolationLevel::MonotonicWrites => {
                    self.history.writes_any(from) && self.history.writes_any(to)
                }
                IsolationLevel::ReadYourWrites => writes_same(),
                level => level.implies(IsolationLevel::BiswasEneaReadCommitted),
            }
    }

    /// Returns true if the same process committed `first` before it issued `second`.
    fn precedes(&self, first: u32, second: u32) -> bool {
        first < second
            && self.history.is_committed(first)
            && self.history.stored(first).process == self.history.stored(second).process
    }

    /// Returns true if there is a causal path from `from` to `to` through the cited transactions.
    fn leads_to(&self, from: u32, to: u32) -> bool {
        let mut reached = vec![from];
        let mut at = 0;
        while let Some(id) = reached.get(at).copied() {
            at += 1;
            let follows = |next: &u32| self.precedes(id, *next) || self.observes(*next, None, usize::MAX, id);
            let next: Vec<u32> = self.named.iter().copied().filter(|next| !reached.contains(next)).collect();
            reached.extend(next.into_iter().filter(follows));
        }
        reached.contains(&to)
    }

    /// Returns the values that a transaction wrote to `key` before step `before`.
    fn written_before(&self, id: u32, key: u32, before: usize) -> Vec<u32> {
        let written = self.history.steps_on(id, key, 0..before).filter_map(|at| {
            match self.history.effect(self.history.steps[at]) {
                StepEffect::Write(value) => Some(value),
                StepEffect::Read(_) | StepEffect::UnknownRead => None,
            }
        });
        written.collect()
    }

    /// Iterates over a committed transaction's reads of `key`, with their step indices.
    fn reads(&self, id: u32, key: u32) -> impl Iterator<Item = (usize, &[u32])> {
        let steps =
            self.history.steps_on(id, key, 0..usize::MAX).filter(move |_| self.history.is_committed(id));
        steps.filter_map(|at| match self.history.effect(self.history.steps[at]) {
            StepEffect::Read(observed) => Some((at, observed)),
            StepEffect::Write(_) | StepEffect::UnknownRead => None,
        })
    }

    /// Returns true if `reader` observed a write by `writer` before step `before`. A `key` of `None` matches any key.
    fn observes(&self, reader: u32, key: Option<u32>, before: usize, writer: u32) -> bool {
        if !self.history.is_committed(reader) {
            return false;
        }
        let mut steps = self.history.step_range(reader).filter(|at| *at < before);
        steps.any(|at| {
            let step = self.history.steps[at];
            let StepEffect::Read(observed) = self.history.effect(step) else { return false };
            let is_version = self.observes_version(reader, (step.key, at, observed), writer);
            // A read of a list shows all that was appended before.
            let shows = |element: &u32| self.only_writer(step.key, *element) == Some(writer);
            let is_shown = key.is_some() && observed.iter().any(shows);
            key.is_none_or(|key| key == step.key) && (is_version || is_shown)
        })
    }

    /// Returns true if a read observed the version installed by `writer`. A list's version is determined by the last
    /// element that the reader did not append itself. A register value equal to the reader's latest write is attributed
    /// to the reader, even if others also wrote it.
    fn observes_version(&self, reader: u32, (key, at, observed): (u32, usize, &[u32]), writer: u32) -> bool {
        let own = self.written_before(reader, key, at);
        let is_list = self.history.datatype() == Datatype::ListAppend;
        if !is_list && own.last().is_some_and(|own| observed == [*own]) {
            return writer == reader;
        }
        let last = observed.iter().rev().find(|value| !is_list || !own.contains(value));
        last.is_some_and(|last| self.only_writer(key, *last) == Some(writer))
    }
}

impl TransactionHistory {
    /// Returns true if a transaction writes to a key.
    fn writes_key(&self, id: u32, key: u32) -> bool {
        !self.writes(id, key).is_empty()
    }
}
