//! Derives each key's versions from a commit order, and resolves which version each read observed.

use super::super::super::history::{Datatype, StepEffect, TransactionHistory};
use super::super::super::key_filter::{KeyFilter, WrittenKeys};
use super::super::super::write_map::WriteMap;
use super::PlacedRead;
use crate::hash::HashMap;
use crate::history::OpId;
use crate::isolation::IsolationLevel;

/// A value that a transaction wrote to a key.
#[derive(Clone, Copy, Debug)]
struct WrittenValue {
    /// The writer's 1-based position in the commit order, or 0 if it is absent.
    place: u32,
    /// True if this is the transaction's final write to the key.
    is_last: bool,
    /// The number of times that non-aborted transactions wrote this value.
    writes: u32,
}

/// The versions of all keys in a commit order.
pub(super) struct Versions<'h> {
    history: &'h TransactionHistory,
    level: IsolationLevel,
    /// Each transaction's 1-based position in the commit order, or 0 if it is absent.
    places: Vec<u32>,
    /// Maps each `(key, value)` pair to its write.
    written: WriteMap<WrittenValue>,
    /// Each key's list elements in commit order, paired with their writers' positions.
    lists: Vec<Vec<(u32, u32)>>,
}

impl<'h> Versions<'h> {
    pub(super) fn new(history: &'h TransactionHistory, level: IsolationLevel, order: &[OpId]) -> Self {
        let mut places = vec![0; history.len()];
        for (place, OpId(id)) in (1..).zip(order) {
            places[*id as usize] = place;
        }
        let mut written = WriteMap::new(history);
        for id in 0..history.count() {
            let may_repeat = WrittenKeys::new(history, id).may_repeat;
            for at in history.step_range(id) {
                let StepEffect::Write(value) = history.effect(history.steps[at]) else { continue };
                let key = history.steps[at].key;
                let is_write = |at: usize| history.steps[at].is_write();
                let is_last = !may_repeat || !history.steps_on(id, key, at + 1..usize::MAX).any(is_write);
                let write = written.get_or_insert(
                    key,
                    value,
                    WrittenValue {
                        place: 0,
                        is_last,
                        writes: u32::from(history.initial_state(key) == [value]),
                    },
                );
                write.writes += u32::from(!history.is_aborted(id));
                if places[id as usize] != 0 {
                    (write.place, write.is_last) = (places[id as usize], is_last);
                }
            }
        }
        let mut lists = vec![Vec::new(); history.keys.len()];
        if history.datatype() == Datatype::ListAppend {
            for (place, OpId(id)) in (1..).zip(order) {
                for step in history.steps(*id) {
                    if let StepEffect::Write(element) = history.effect(*step) {
                        lists[step.key as usize].push((element, place));
                    }
                }
            }
        }
        Self { history, level, places, written, lists }
    }

    /// Returns each transaction's 1-based position in the commit order, or 0 if it is absent.
    pub(super) fn into_places(self) -> Vec<u32> {
        self.places
    }

    /// Returns the version that a read observed, or `None` if that is impossible at the reader's commit order position.
    /// `written` has the keys that the reader wrote before step `at`.
    #[inline]
    pub(super) fn observed(&self, reader: u32, at: usize, written: KeyFilter) -> Option<PlacedRead> {
        let step = self.history.steps[at];
        let StepEffect::Read(observed) = self.history.effect(step) else { return None };
        let mut own: Vec<u32> = Vec::new();
        if written.may_have(step.key) {
            own.extend(self.history.steps_on(reader, step.key, 0..at).filter_map(|at| {
                match self.history.effect(self.history.steps[at]) {
                    StepEffect::Write(value) => Some(value),
                    StepEffect::Read(_) | StepEffect::UnknownRead => None,
                }
            }));
        }
        let place = self.places[reader as usize];
        let found = match self.history.datatype() {
            Datatype::ListAppend if self.level == IsolationLevel::ReadUncommitted => {
                self.is_uncommitted_list(step.key, observed, place, &own).then_some((0, 0))
            }
            Datatype::ListAppend => self.list_version(step.key, observed, place, &own),
            Datatype::Register => self.register_version(step.key, observed, place, &own),
        };
        found.map(|(version, last_place)| PlacedRead { key: step.key, place: version, last_place })
    }

    /// Returns true if the level requires a transaction to see its own writes.
    fn needs_own(&self) -> bool {
        [IsolationLevel::BiswasEneaReadCommitted, IsolationLevel::ReadAtomic, IsolationLevel::ReadYourWrites]
            .iter()
            .any(|level| self.level.implies(*level))
    }

    /// Returns the commit order position of the register version read by the transaction at `place` after writing
    /// `own`.
    fn register_version(&self, key: u32, observed: &[u32], place: u32, own: &[u32]) -> Option<(u32, u32)> {
        let Some(value) = observed.first() else {
            return (own.is_empty() || !self.needs_own()).then_some((0, 0));
        };
        if own.last() == Some(value) {
            return Some((place, place));
        }
        if self.level == IsolationLevel::ReadUncommitted && self.history.initial_state(key) == observed {
            return Some((0, 0));
        }
        let write = self.written.get(key, *value)?;
        let is_allowed = match () {
            () if write.place == place => own.contains(value),
            () if self.level == IsolationLevel::ReadUncommitted => true,
            () => write.place != 0 && write.place < place && write.is_last && write.writes == 1,
        };
        (is_allowed && (own.is_empty() || !self.needs_own())).then_some((write.place, write.place))
    }

    /// Returns the commit order position of the list version read by the transaction at `place` after appending `own`.
    fn list_version(&self, key: u32, observed: &[u32], place: u32, own: &[u32]) -> Option<(u32, u32)> {
        let list = &self.lists[key as usize];
        let elements = list.get(..observed.len())?;
        if !elements.iter().map(|(element, _)| element).eq(observed) {
            return None;
        }
        let others = elements.iter().take_while(|(_, writer)| *writer != place).count();
        let is_own_part = own.get(..observed.len() - others) == Some(&observed[others..]);
        if !is_own_part || (self.needs_own() && observed.len() - others != own.len()) {
            return None;
        }
        let version = others.checked_sub(1).map_or(0, |last| list[last].1);
        // A read observes all appends of another transaction, or none of them.
        let is_whole = version == 0 || list.get(others).is_none_or(|(_, next)| *next != version);
        (is_whole && version < place).then_some((version, elements.last().map_or(0, |(_, writer)| *writer)))
    }

    /// Returns true if a list read is legal under read uncommitted: every element was appended, and the committed ones
    /// are in order.
    fn is_uncommitted_list(&self, key: u32, observed: &[u32], place: u32, own: &[u32]) -> bool {
        let mut counts: HashMap<u32, u32> = HashMap::default();
        let is_possible = |element: &u32| {
            let count = counts.entry(*element).or_default();
            *count += 1;
            let write = self.written.get(key, *element);
            write.is_some_and(|write| {
                *count <= write.writes.max(1) && (write.place != place || own.contains(element))
            })
        };
        if !observed.iter().all(is_possible) {
            return false;
        }
        let mut list = self.lists[key as usize].iter().map(|(element, _)| element);
        let mut committed = observed
            .iter()
            .filter(|element| self.written.get(key, **element).is_some_and(|write| write.place != 0));
        committed.all(|element| list.next() == Some(element))
    }
}
