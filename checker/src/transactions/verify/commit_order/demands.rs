//! Checks the demands of a level on a commit order: no read may observe a version that stands before a write which the read
//! must not miss.
//!
//! For most levels, a *floor* per key says which place a version must at least have. It rises as a process, or a transaction,
//! observes and writes. For causality, one session after the other is followed through the order.

use super::super::super::history::{StepEffect, TransactionHistory};
use super::PlacedRead;
use crate::hash::HashMap;
use crate::isolation::IsolationLevel;
use crate::sort::SharedSort;
use crate::verdict::StopSignal;

/// The history, its order, and what was read.
struct PlacedHistory<'a> {
    history: &'a TransactionHistory,
    level: IsolationLevel,
    /// For each transaction, its place in the order, from 1; 0 if it is not there.
    places: &'a [u32],
    reads: &'a [Vec<PlacedRead>],
    /// The transactions in the order.
    order: Vec<u32>,
}

/// For each key, the place that a version must at least have for the transaction that is being checked.
struct Floors {
    /// The place of that transaction, and the floor.
    by_key: Vec<(u32, u32)>,
    /// The place of that transaction, and that of the version which it observed first.
    versions: Vec<(u32, u32)>,
}

impl Floors {
    fn get(&self, key: u32, own: u32) -> u32 {
        let (of, floor) = self.by_key[key as usize];
        if of == own { floor } else { 0 }
    }

    /// Returns true if the transaction has not observed another version of the key before.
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

/// Returns a transaction that missed a write which it must not miss, or that stands at a wrong place.
pub(super) fn first_missed(
    history: &TransactionHistory,
    level: IsolationLevel,
    places: &[u32],
    reads: &[Vec<PlacedRead>],
    stop: &StopSignal<'_>,
) -> Option<u32> {
    let mut order: Vec<u32> = (0..history.count()).filter(|id| places[*id as usize] != 0).collect();
    order.sort_shared_by_key(|id| places[*id as usize]);
    let placed = PlacedHistory { history, level, places, reads, order };
    let by_process = placed.first_missed_of_process();
    let by_transaction = || {
        let mut floors =
            Floors { by_key: vec![(0, 0); history.keys.len()], versions: vec![(0, 0); history.keys.len()] };
        let several = placed.order.iter().copied().filter(|id| placed.reads[*id as usize].len() > 1);
        several
            .filter(|_| {
                level.implies(IsolationLevel::BiswasEneaReadCommitted) || level == IsolationLevel::ReadAtomic
            })
            .find(|id| {
                !stop.is_set_after(placed.reads[*id as usize].len())
                    && placed.misses_observed(*id, &mut floors)
            })
    };
    by_process.or_else(by_transaction).or_else(|| {
        let is_causal = level == IsolationLevel::Causal;
        is_causal.then(|| placed.first_missed_cause(stop)).flatten()
    })
}

impl PlacedHistory<'_> {
    fn written_keys(&self, id: u32) -> impl Iterator<Item = u32> {
        let writes = self.history.steps(id).iter();
        writes.filter(|step| matches!(self.history.effect(**step), StepEffect::Write(_))).map(|step| step.key)
    }

    /// Follows each process through its transactions, and returns the first one that breaks a rule about processes.
    fn first_missed_of_process(&self) -> Option<u32> {
        use IsolationLevel as Level;
        let keeps_all = self.level.implies(Level::BiswasEneaReadCommitted);
        let (mut latest, mut observed) = (HashMap::<u64, u32>::default(), HashMap::<u64, u32>::default());
        let (mut read_floors, mut write_floors) =
            (HashMap::<(u64, u32), u32>::default(), HashMap::<(u64, u32), u32>::default());
        for id in (0..self.history.count()).filter(|id| self.places[*id as usize] != 0) {
            let (process, place) = (self.history.stored(id).process, self.places[id as usize]);
            let writes = self.written_keys(id).next().is_some();
            let keeps_order = keeps_all || (self.level == Level::MonotonicWrites && writes);
            let is_committed = self.history.is_committed(id);
            if keeps_order && place < latest.get(&process).copied().unwrap_or(0) {
                return Some(id);
            }
            if keeps_order && is_committed {
                latest.insert(process, place);
            }
            let follows_reads = self.level == Level::WritesFollowReads && writes;
            if follows_reads && place <= observed.get(&process).copied().unwrap_or(0) {
                return Some(id);
            }
            for read in &self.reads[id as usize] {
                let highest = observed.entry(process).or_default();
                *highest = if read.place == place { *highest } else { (*highest).max(read.place) };
                let (of_reads, of_writes) = (
                    read_floors.entry((process, read.key)).or_default(),
                    write_floors.get(&(process, read.key)),
                );
                let misses_read = self.level.implies(Level::MonotonicReads) && read.last_place < *of_reads;
                let misses_write = self.level.implies(Level::ReadYourWrites)
                    && of_writes.is_some_and(|floor| read.last_place < *floor);
                if misses_read || misses_write {
                    return Some(id);
                }
                *of_reads = (*of_reads).max(read.last_place);
            }
            for key in self.written_keys(id).filter(|_| self.level.implies(Level::ReadYourWrites)) {
                let floor = write_floors.entry((process, key)).or_default();
                if place < *floor {
                    return Some(id);
                }
                *floor = if is_committed { place } else { *floor };
            }
        }
        None
    }

    /// Returns true if a transaction misses a write of another one that it observed, in an earlier step or in any.
    fn misses_observed(&self, id: u32, floors: &mut Floors) -> bool {
        let reads = &self.reads[id as usize];
        let is_atomic = self.level.implies(IsolationLevel::ReadAtomic);
        let own = self.places[id as usize];
        // Transactions with more steps than this one has reads. They are looked up, not visited.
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

    /// Follows one session after the other through the order: which of its transactions led to each transaction, and whether a
    /// read missed their writes. An indeterminate transaction is a session of its own, because nothing has to follow it.
    fn first_missed_cause(&self, stop: &StopSignal<'_>) -> Option<u32> {
        let mut sessions: HashMap<(u64, u32), Vec<u32>> = HashMap::default();
        // For each place, that of the last committed transaction that the same process had issued before.
        let mut previous = vec![0usize; self.order.len() + 1];
        let mut latest: HashMap<u64, usize> = HashMap::default();
        let mut last_reads = vec![0usize; self.history.keys.len()];
        for id in (0..self.history.count()).filter(|id| self.places[*id as usize] != 0) {
            let (process, place) = (self.history.stored(id).process, self.places[id as usize]);
            previous[place as usize] = latest.get(&process).copied().unwrap_or(0);
            let is_committed = self.history.is_committed(id);
            if is_committed {
                latest.insert(process, place as usize);
            }
            sessions.entry((process, if is_committed { u32::MAX } else { id })).or_default().push(place);
            for read in &self.reads[id as usize] {
                let last = &mut last_reads[read.key as usize];
                *last = (*last).max(place as usize);
            }
        }
        let mut known = vec![0u32; self.order.len() + 1];
        sessions
            .into_values()
            .filter_map(|session| {
                let mut writes: HashMap<u32, Vec<u32>> = HashMap::default();
                let mut end = 0;
                for place in &session {
                    for key in self.written_keys(self.order[*place as usize - 1]) {
                        writes.entry(key).or_default().push(*place);
                        end = end.max(last_reads[key as usize]);
                    }
                }
                self.follow_session(&session, &writes, &previous, (end, &mut known), stop)
            })
            .min()
    }

    /// Returns the first transaction that misses a write of a session. `known` has one number per place: the place of the
    /// last transaction of the session that led there.
    fn follow_session(
        &self,
        session: &[u32],
        writes: &HashMap<u32, Vec<u32>>,
        previous: &[usize],
        (end, known): (usize, &mut [u32]),
        stop: &StopSignal<'_>,
    ) -> Option<u32> {
        let start = session[0] as usize;
        let mut members = session.iter().peekable();
        for place in start..=end {
            let id = self.order[place - 1];
            let reads = &self.reads[id as usize];
            if stop.is_set_after(1 + reads.len()) {
                return None;
            }
            let causes = reads.iter().map(|read| read.place as usize).chain([previous[place]]);
            let led = causes.filter(|cause| *cause >= start && *cause < place).map(|cause| known[cause]);
            let led = led.max().unwrap_or(0);
            for read in reads.iter().filter(|_| led > 0) {
                let written = writes.get(&read.key).map_or(&[][..], Vec::as_slice);
                let latest = written[..written.partition_point(|write| *write <= led)].last();
                if latest.is_some_and(|latest| read.place < *latest) {
                    return Some(id);
                }
            }
            let is_member = members.next_if(|member| **member as usize == place).is_some();
            known[place] = if is_member { session_place(place) } else { led };
        }
        None
    }
}

fn session_place(place: usize) -> u32 {
    u32::try_from(place).expect("places fit into 32 bits")
}
