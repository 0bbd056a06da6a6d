//! A replica's log: the accepted and chosen entries that follow its snapshot.
//!
//! All slots up to the commit index (`commit`) are known to be chosen, and the index never decreases. Accepted entries
//! mirror the disk. Chosen entries are kept only in memory and are relearned after a restart. The snapshot covers all
//! slots up to `base`, so the log holds no entries for them.

use alloc::vec::Vec;

use super::Limits;
use crate::ids::{Ballot, Slot};
use crate::message::{Command, Entry, PromisePage};
use crate::sorted_map::SortedMap;

/// The accepted and the chosen entries of a replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Log<C> {
    accepted: SortedMap<Slot, (Ballot, Entry<C>)>,
    chosen: SortedMap<Slot, Entry<C>>,
    base: Slot,
    commit: Slot,
}

impl<C> Default for Log<C> {
    fn default() -> Self {
        Self {
            accepted: SortedMap::default(),
            chosen: SortedMap::default(),
            base: Slot::ZERO,
            commit: Slot::ZERO,
        }
    }
}

/// The remaining capacity of a message, in entries and bytes.
struct PageBudget {
    entries: usize,
    bytes: usize,
}

impl PageBudget {
    fn new(limits: &Limits) -> Self {
        assert!(limits.batch_entries_max > 0, "a batch holds at least one entry");
        Self { entries: limits.batch_entries_max, bytes: limits.batch_bytes_max }
    }

    /// Reserves space for `entry`, or returns false if it does not fit. The first entry always fits.
    fn take<C: Command>(&mut self, limits: &Limits, entry: &Entry<C>) -> bool {
        let size_bytes = entry.size_bytes();
        let is_first = self.entries == limits.batch_entries_max;
        if !is_first && (self.entries == 0 || self.bytes < size_bytes) {
            return false;
        }
        self.entries -= 1;
        self.bytes = self.bytes.saturating_sub(size_bytes);
        true
    }
}

impl<C: Command> Log<C> {
    /// Returns the commit index. All slots up to it are known to be chosen.
    pub fn commit(&self) -> Slot {
        self.commit
    }

    /// Returns the last slot covered by the snapshot.
    pub fn base(&self) -> Slot {
        self.base
    }

    /// Returns the number of accepted entries or the number of chosen entries, whichever is larger.
    pub fn len(&self) -> usize {
        self.accepted.len().max(self.chosen.len())
    }

    /// Returns true if the log holds no entries.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns true if `slot` is within the log's size limit.
    pub fn has_room(&self, slot: Slot, limits: &Limits) -> bool {
        slot > Slot::ZERO && slot.0.saturating_sub(self.base.0) <= limits.log_slots_max
    }

    /// Discards the entries up to `last`, because a snapshot covers them now.
    pub fn discard_prefix(&mut self, last: Slot) {
        assert!(self.base < last && last <= self.commit, "only chosen entries are discarded");
        self.accepted.forget_up_to(&last);
        self.chosen.forget_up_to(&last);
        self.base = last;
    }

    /// Sets the log's base and commit index to the end of an installed snapshot, keeping later entries.
    pub fn install(&mut self, last: Slot) {
        self.accepted.forget_up_to(&last);
        self.chosen.forget_up_to(&last);
        (self.base, self.commit) = (last, last);
        self.advance();
    }

    /// Discards all accepted entries. Used only by planted bugs.
    pub(super) fn clear_accepted(&mut self) {
        self.accepted.clear();
    }

    /// Iterates over the accepted entries in slot order.
    pub fn accepted(&self) -> impl DoubleEndedIterator<Item = (Slot, Ballot, &Entry<C>)> {
        self.accepted.iter().map(|(slot, (ballot, entry))| (*slot, *ballot, entry))
    }

    /// Iterates over the accepted entries, starting at slot `from`.
    pub fn accepted_from(&self, from: Slot) -> impl Iterator<Item = (Slot, Ballot, &Entry<C>)> {
        self.accepted.range(from..).map(|(slot, (ballot, entry))| (*slot, *ballot, entry))
    }

    /// Returns the latest ballot in which `slot` was accepted.
    pub fn accepted_ballot(&self, slot: Slot) -> Option<Ballot> {
        self.accepted.get(&slot).map(|(ballot, _)| *ballot)
    }

    /// Returns true if the slot is known to be chosen, even if its entry was discarded.
    pub fn is_chosen(&self, slot: Slot) -> bool {
        slot <= self.base || self.chosen.contains_key(&slot)
    }

    /// Returns the entry chosen in `slot`, if it is known and has not been compacted into the snapshot.
    pub fn chosen(&self, slot: Slot) -> Option<&Entry<C>> {
        self.chosen.get(&slot)
    }

    /// Returns the first chosen slot at or after `slot`, skipping any gaps.
    pub fn chosen_from(&self, slot: Slot) -> Option<Slot> {
        self.chosen.range(slot..).next().map(|(slot, _)| *slot)
    }

    /// Stores an entry that the replica has accepted in a ballot.
    pub fn accept(&mut self, slot: Slot, ballot: Ballot, entry: Entry<C>) {
        assert!(slot > Slot::ZERO, "slots count from 1");
        if slot > self.base {
            self.accepted.insert(slot, (ballot, entry));
        }
    }

    /// Stores a chosen entry. An existing entry is kept, because a slot is chosen only once.
    pub fn choose(&mut self, slot: Slot, entry: Entry<C>) {
        assert!(slot > Slot::ZERO, "slots count from 1");
        if slot > self.base {
            self.chosen.or_insert_with(slot, || entry);
        }
    }

    /// Marks the accepted entry of a slot as chosen.
    pub fn choose_accepted(&mut self, slot: Slot) {
        let (_, entry) = self.accepted.get(&slot).expect("only an accepted entry is chosen by its slot");
        self.chosen.or_insert_with(slot, || entry.clone());
    }

    /// Advances the commit index as far as possible. Returns true if it changed.
    pub fn advance(&mut self) -> bool {
        let before = self.commit;
        while self.chosen.contains_key(&self.commit.next()) {
            self.commit = self.commit.next();
        }
        assert!(self.commit >= before, "the commit index never decreases");
        self.commit > before
    }

    /// Builds one page of a promise: chosen entries up to the commit index, followed by accepted entries.
    pub fn promise_page(&self, from: Slot, limits: &Limits) -> PromisePage<C> {
        assert!(from > self.base, "discarded slots are in the snapshot");
        let mut page =
            PromisePage { from, commit: self.commit, accepted: Vec::new(), chosen: Vec::new(), next: None };
        let mut budget = PageBudget::new(limits);
        if from <= self.commit {
            for (slot, entry) in self.chosen.range(from..=self.commit) {
                if !budget.take(limits, entry) {
                    page.next = Some(*slot);
                    return page;
                }
                page.chosen.push((*slot, entry.clone()));
            }
        }
        for (slot, (ballot, entry)) in self.accepted.range(from.max(self.commit.next())..) {
            if !budget.take(limits, entry) {
                page.next = Some(*slot);
                return page;
            }
            page.accepted.push((*slot, *ballot, entry.clone()));
        }
        page
    }

    /// Returns as many consecutive chosen entries as fit in one message, from slot `from` up to the commit index.
    pub fn learn_page(&self, from: Slot, limits: &Limits) -> Vec<Entry<C>> {
        assert!(from > self.base, "discarded slots are in the snapshot");
        if from > self.commit {
            return Vec::new();
        }
        let mut budget = PageBudget::new(limits);
        let range = self.chosen.range(from..=self.commit);
        range.map(|(_, entry)| entry).take_while(|entry| budget.take(limits, entry)).cloned().collect()
    }
}

/// Splits entries into pages of consecutive slots that fit in one message each.
pub(super) fn pages<C: Command>(
    entries: Vec<(Slot, Entry<C>)>,
    limits: &Limits,
) -> Vec<(Slot, Vec<Entry<C>>)> {
    let mut pages: Vec<(Slot, Vec<Entry<C>>)> = Vec::new();
    let mut budget = PageBudget::new(limits);
    for (slot, entry) in entries {
        let follows = pages.last().is_some_and(|(first, page)| first.0 + page.len() as u64 == slot.0);
        if !follows || !budget.take(limits, &entry) {
            budget = PageBudget::new(limits);
            assert!(budget.take(limits, &entry), "the first entry always fits");
            pages.push((slot, Vec::new()));
        }
        pages.last_mut().expect("there is a page to add to").1.push(entry);
    }
    pages
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    fn entry(number: u64) -> Entry<u64> {
        Entry::Command(number)
    }

    fn limits(batch_entries_max: usize) -> Limits {
        Limits { batch_entries_max, ..Limits::default() }
    }

    /// Creates a log in which slots 1 and 2 are chosen, and slots 3 and 5 are accepted.
    fn log() -> Log<u64> {
        let mut log = Log::default();
        for slot in [1, 2, 3, 5] {
            log.accept(Slot(slot), Ballot::ZERO, entry(slot));
        }
        log.choose_accepted(Slot(1));
        log.choose(Slot(2), entry(2));
        assert!(log.advance());
        log
    }

    #[test]
    fn the_commit_point_stops_at_a_gap() {
        let mut log = log();
        log.choose(Slot(5), entry(5));
        assert!(!log.advance());
        assert_eq!((log.commit(), log.chosen_from(Slot(3))), (Slot(2), Some(Slot(5))));
    }

    #[test]
    fn a_chosen_entry_is_never_replaced() {
        let mut log = log();
        log.choose(Slot(1), entry(9));
        assert_eq!(log.chosen(Slot(1)), Some(&entry(1)));
    }

    #[test]
    fn a_promise_separates_chosen_from_accepted_entries() {
        let page = log().promise_page(Slot(2), &limits(2));
        assert_eq!(page.chosen, [(Slot(2), entry(2))]);
        assert_eq!((page.accepted, page.next), (vec![(Slot(3), Ballot::ZERO, entry(3))], Some(Slot(5))));
        let last = log().promise_page(Slot(5), &limits(2));
        assert_eq!((last.accepted, last.next), (vec![(Slot(5), Ballot::ZERO, entry(5))], None));
    }

    #[test]
    fn chosen_entries_are_sent_up_to_the_commit_point() {
        assert_eq!(log().learn_page(Slot(1), &limits(9)), [entry(1), entry(2)]);
        assert_eq!(log().learn_page(Slot(2), &limits(1)), [entry(2)]);
        assert_eq!(log().learn_page(Slot(3), &limits(9)), []);
    }

    #[test]
    fn pages_end_at_gaps_and_limits() {
        let entries = [1, 2, 3, 5].map(|slot| (Slot(slot), entry(slot))).to_vec();
        let expected =
            [(Slot(1), vec![entry(1), entry(2)]), (Slot(3), vec![entry(3)]), (Slot(5), vec![entry(5)])];
        assert_eq!(pages(entries, &limits(2)), expected);
        let tight = Limits { batch_bytes_max: 1, ..Limits::default() };
        assert_eq!(pages([(Slot(1), entry(1)), (Slot(2), entry(2))].to_vec(), &tight).len(), 2);
    }
}
