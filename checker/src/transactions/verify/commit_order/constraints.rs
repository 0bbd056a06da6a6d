//! Checks a commit order against a level's visibility rules: no read may observe a version older than a write that must
//! be visible to it.
//!
//! Most levels are checked with a per-key *floor*, the lowest commit order position that a read may observe. The floor
//! rises as a process or transaction reads and writes. Causal consistency is checked in `causes`.

use super::super::super::history::{StepEffect, TransactionHistory};
use super::super::super::key_filter::{FILTERED_READS_MAX, KeyFilter, WrittenKeys};
use super::{PlacedRead, PlacedReads, causes};
use crate::hash::IndexMap;
use crate::history::OpId;
use crate::isolation::IsolationLevel;
use crate::verdict::StopSignal;

/// A history together with a commit order and the versions that its reads observed.
pub(super) struct PlacedHistory<'a> {
    pub(super) history: &'a TransactionHistory,
    level: IsolationLevel,
    /// Each transaction's 1-based position in the commit order, or 0 if it is absent.
    pub(super) places: &'a [u32],
    pub(super) reads: &'a PlacedReads,
    /// The transactions in commit order.
    pub(super) order: Vec<u32>,
}

/// For each key, the commit order position of the oldest version that the current transaction may read.
struct Floors {
    /// For each key, the position of the transaction that the entry is valid for, and its lower bound on versions.
    by_key: Vec<(u32, u32)>,
    /// For each key, the position of the transaction that the entry is valid for, and of the first version that it
    /// read.
    versions: Vec<(u32, u32)>,
}

impl Floors {
    fn get(&self, key: u32, own: u32) -> u32 {
        let (of, floor) = self.by_key[key as usize];
        if of == own { floor } else { 0 }
    }

    /// Records the transaction's first read of a key, and returns true if `read` observed the same version as that
    /// read.
    fn is_same_version(&mut self, read: &PlacedRead, own: u32) -> bool {
        let version = &mut self.versions[read.key as usize];
        if version.0 != own {
            *version = (own, read.place);
        }
        version.1 == read.place
    }

    fn raise(&mut self, key: u32, own: u32, place: u32) {
        self.by_key[key as usize] = (own, self.get(key, own).max(place));
    }
}

/// The commit order positions of the newest versions of one key that a process has read and written.
#[derive(Clone, Copy, Default)]
struct ProcessFloors {
    /// The 1-based index of the process that this entry belongs to.
    process: u32,
    read: u32,
    written: u32,
}

impl ProcessFloors {
    /// Returns the entry for `process`, first resetting it if it belongs to another process.
    fn of_process(&mut self, process: u32) -> &mut Self {
        if self.process != process {
            *self = Self { process, read: 0, written: 0 };
        }
        self
    }
}

/// Returns a transaction that misses a write it must see, or that is out of order.
pub(super) fn first_missed(
    history: &TransactionHistory,
    level: IsolationLevel,
    (order, places): (&[OpId], &[u32]),
    reads: &PlacedReads,
    stop: &StopSignal<'_>,
) -> Option<u32> {
    let order = order.iter().map(|id| id.0).collect();
    let placed = PlacedHistory { history, level, places, reads, order };
    let by_process = placed.first_missed_of_process();
    let by_transaction = || {
        if !level.implies(IsolationLevel::BiswasEneaReadCommitted) && level != IsolationLevel::ReadAtomic {
            return None;
        }
        let mut written = vec![KeyFilter::default(); placed.order.len() + 1];
        for id in (0..history.count()).filter(|id| places[*id as usize] != 0) {
            written[places[id as usize] as usize] = WrittenKeys::new(history, id).keys;
        }
        let mut floors =
            Floors { by_key: vec![(0, 0); history.keys.len()], versions: vec![(0, 0); history.keys.len()] };
        // The order of the history is that of the data in memory, unlike the commit order.
        let missing = history.committed().filter(|id| {
            !stop.is_set_after(reads.of(*id).len())
                && may_miss(reads.of(*id), &written)
                && placed.misses_observed(*id, &mut floors)
        });
        missing.min_by_key(|id| places[*id as usize])
    };
    by_process.or_else(by_transaction).or_else(|| {
        let is_causal = level == IsolationLevel::Causal;
        is_causal.then(|| causes::first_missed(&placed, stop)).flatten()
    })
}

/// Returns false if no read of a transaction observed an older version of a key that the writer of another read may
/// have written. `written` has the keys that are written at each position.
fn may_miss(reads: &[PlacedRead], written: &[KeyFilter]) -> bool {
    let hides = |seen: &PlacedRead| {
        let keys = written[seen.place as usize];
        reads.iter().filter(|read| (read.place < seen.place) & keys.may_have(read.key)).count() > 0
    };
    reads.len() > FILTERED_READS_MAX || reads.iter().any(hides)
}

impl PlacedHistory<'_> {
    pub(super) fn written_keys(&self, id: u32) -> impl Iterator<Item = u32> {
        let writes = self.history.steps(id).iter();
        writes.filter(|step| matches!(self.history.effect(**step), StepEffect::Write(_))).map(|step| step.key)
    }

    /// Checks every session and returns the first transaction that violates a session guarantee.
    fn first_missed_of_process(&self) -> Option<u32> {
        if matches!(self.level, IsolationLevel::ReadCommitted | IsolationLevel::ReadAtomic) {
            return None;
        }
        let mut processes: IndexMap<u64, Vec<u32>> = IndexMap::default();
        for id in (0..self.history.count()).filter(|id| self.places[*id as usize] != 0) {
            processes.entry(self.history.stored(id).process).or_default().push(id);
        }
        let mut floors = vec![ProcessFloors::default(); self.history.keys.len()];
        let sessions = (1..).zip(processes.values());
        sessions.filter_map(|(number, session)| self.first_missed_in(session, number, &mut floors)).min()
    }

    /// Returns the first transaction in `session` that violates a session guarantee.
    fn first_missed_in(&self, session: &[u32], number: u32, floors: &mut [ProcessFloors]) -> Option<u32> {
        use IsolationLevel as Level;
        let keeps_all = self.level.implies(Level::BiswasEneaReadCommitted);
        let (keeps_reads, keeps_writes) =
            (self.level.implies(Level::MonotonicReads), self.level.implies(Level::ReadYourWrites));
        // The positions of the last transaction subject to session order, and of the newest version observed.
        let (mut latest, mut observed) = (0, 0);
        session.iter().copied().find(|id| {
            let (place, is_committed) = (self.places[*id as usize], self.history.is_committed(*id));
            let writes = || self.written_keys(*id).next().is_some();
            let keeps_order = keeps_all || (self.level == Level::MonotonicWrites && writes());
            let follows_reads = self.level == Level::WritesFollowReads && writes();
            if (keeps_order && place < latest) || (follows_reads && place <= observed) {
                return true;
            }
            if keeps_order && is_committed {
                latest = place;
            }
            for read in self.reads.of(*id) {
                observed = if read.place == place { observed } else { observed.max(read.place) };
                if keeps_reads || keeps_writes {
                    let floors = floors[read.key as usize].of_process(number);
                    if (keeps_reads && read.last_place < floors.read) || read.last_place < floors.written {
                        return true;
                    }
                    floors.read = floors.read.max(read.last_place);
                }
            }
            keeps_writes
                && self.written_keys(*id).any(|key| {
                    let floors = floors[key as usize].of_process(number);
                    let is_too_early = place < floors.written;
                    floors.written = if is_committed { place } else { floors.written };
                    is_too_early
                })
        })
    }

    /// Returns true if a transaction observes a writer but misses another of its writes. Below read atomic, only
    /// observations in earlier steps count.
    fn misses_observed(&self, id: u32, floors: &mut Floors) -> bool {
        let reads = self.reads.of(id);
        let is_atomic = self.level.implies(IsolationLevel::ReadAtomic);
        let own = self.places[id as usize];
        // Writers with more steps than this transaction has reads. They are queried by key instead of scanned.
        let mut long: Vec<u32> = Vec::new();
        for pass in 0..if is_atomic { 2 } else { 1 } {
            for read in reads.iter().filter(|read| read.place != own) {
                let is_missed = |place: &u32| {
                    *place > read.place && self.written_in(self.order[*place as usize - 1], read.key)
                };
                let is_checked = !is_atomic || pass == 1;
                if is_checked && (read.place < floors.get(read.key, own) || long.iter().any(is_missed)) {
                    return true;
                }
                if is_atomic && !floors.is_same_version(read, own) {
                    return true;
                }
                if pass == 1 || read.place == 0 {
                    continue;
                }
                let writer = self.order[read.place as usize - 1];
                if self.history.steps(writer).len() <= reads.len().max(8) {
                    self.written_keys(writer).for_each(|key| floors.raise(key, own, read.place));
                } else if !long.contains(&read.place) {
                    long.push(read.place);
                }
            }
        }
        false
    }

    fn written_in(&self, id: u32, key: u32) -> bool {
        let mut steps = self.history.steps_on(id, key, 0..usize::MAX);
        steps.any(|at| matches!(self.history.effect(self.history.steps[at]), StepEffect::Write(_)))
    }
}
