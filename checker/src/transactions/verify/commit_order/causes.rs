//! Checks a commit order for causal consistency: no read may miss a write that causally precedes it.
//!
//! A read misses exactly those writes to its key that lie between the observed version and its own transaction. Most
//! reads miss none. For the rest, vector clocks are propagated through the order, one batch of sessions at a time, to
//! find out whether a missed write causally precedes the reader.

use super::constraints::PlacedHistory;
use crate::hash::HashMap;
use crate::verdict::StopSignal;

/// The number of sessions tracked by one vector clock.
const WIDTH: usize = 16;

/// A vector clock: for each session in a batch, the position of its last causally preceding transaction, or 0 if none.
type LastCauses = [u32; WIDTH];

/// A history's sessions and writes, indexed by commit order position.
struct Causes<'a> {
    placed: &'a PlacedHistory<'a>,
    /// The session at each commit order position. Sessions are numbered by first appearance.
    sessions: Vec<usize>,
    /// For each commit order position, the position of the same process's previous committed transaction.
    previous: Vec<u32>,
    /// For each key, the commit order positions of its writers, in ascending order.
    writes: Vec<Vec<u32>>,
    /// For each key, its writers as sorted `(session, position)` pairs.
    writes_by_session: Vec<Vec<(usize, u32)>>,
}

/// A read that missed some of the writes committed before it.
struct StaleRead<'a> {
    place: u32,
    key: u32,
    /// The commit order positions of the missed writes.
    missed: &'a [u32],
}

/// Returns the first transaction that misses a causally preceding write.
pub(super) fn first_missed(placed: &PlacedHistory<'_>, stop: &StopSignal<'_>) -> Option<u32> {
    let (causes, starts) = Causes::new(placed);
    let stale = causes.stale_reads();
    // For each batch of sessions, the last position at which a read can miss one of their writes.
    let mut ends = vec![0; starts.len().div_ceil(WIDTH)];
    let mut last_reads = vec![0; causes.writes.len()];
    for (place, id) in (1..).zip(&placed.order) {
        placed.reads.of(*id).iter().for_each(|read| last_reads[read.key as usize] = place);
    }
    for (writes, last_read) in causes.writes.iter().zip(last_reads) {
        for write in writes {
            let end = &mut ends[causes.sessions[*write as usize] / WIDTH];
            *end = last_read.max(*end);
        }
    }
    let mut known = vec![[0; WIDTH]; placed.order.len() + 1];
    let groups = ends.into_iter().enumerate().filter(|_| !stale.is_empty());
    groups
        .filter_map(|(group, end)| {
            causes.follow(group, starts[group * WIDTH]..=end, &stale, &mut known, stop)
        })
        .min()
}

impl<'a> Causes<'a> {
    /// Builds the index, and also returns each session's first position. An indeterminate transaction forms its own
    /// session, because nothing has to follow it.
    fn new(placed: &'a PlacedHistory<'a>) -> (Self, Vec<u32>) {
        let (history, count) = (placed.history, placed.order.len() + 1);
        let (mut previous, mut latest) = (vec![0; count], HashMap::<u64, u32>::default());
        for id in (0..history.count()).filter(|id| placed.places[*id as usize] != 0) {
            let (latest, place) =
                (latest.entry(history.stored(id).process).or_default(), placed.places[id as usize]);
            previous[place as usize] = *latest;
            if history.is_committed(id) {
                *latest = place;
            }
        }
        let (mut sessions, mut starts, mut writes) =
            (vec![0; count], Vec::new(), vec![Vec::new(); history.keys.len()]);
        let mut numbers: HashMap<(u64, Option<u32>), usize> = HashMap::default();
        for (place, id) in (1u32..).zip(&placed.order) {
            let name = (history.stored(*id).process, (!history.is_committed(*id)).then_some(*id));
            sessions[place as usize] = *numbers.entry(name).or_insert_with(|| {
                starts.push(place);
                starts.len() - 1
            });
            placed.written_keys(*id).for_each(|key| writes[key as usize].push(place));
        }
        let by_session = |writes: &Vec<u32>| {
            let mut writes: Vec<_> = writes.iter().map(|place| (sessions[*place as usize], *place)).collect();
            writes.sort_unstable();
            writes
        };
        let writes_by_session = writes.iter().map(by_session).collect();
        (Self { placed, sessions, previous, writes, writes_by_session }, starts)
    }

    /// Returns the reads that missed a write, in commit order.
    fn stale_reads(&self) -> Vec<StaleRead<'_>> {
        let mut stale = Vec::new();
        // For each key, the number of its writes before the current place.
        let mut earlier = vec![0; self.writes.len()];
        for (place, id) in (1..).zip(&self.placed.order) {
            for read in self.placed.reads.of(*id) {
                let writes = &self.writes[read.key as usize][..earlier[read.key as usize]];
                if writes.last().is_some_and(|last| *last > read.place) {
                    stale.push(StaleRead {
                        place,
                        key: read.key,
                        missed: &writes[writes.partition_point(|write| *write <= read.place)..],
                    });
                }
            }
            self.placed.written_keys(*id).for_each(|key| earlier[key as usize] += 1);
        }
        stale
    }

    /// Returns the vector clock slot of the session at position `place`, or `None` if that session is not in `group`.
    fn member(&self, group: usize, place: u32) -> Option<usize> {
        self.sessions[place as usize].checked_sub(group * WIDTH).filter(|at| *at < WIDTH)
    }

    /// Returns true if `read` missed a causally preceding write from a session in `group`. Uses the per-session index
    /// instead of a scan if many writes were missed.
    fn misses_cause(&self, read: &StaleRead<'_>, group: usize, led: &LastCauses) -> bool {
        if read.missed.len() <= 4 * WIDTH {
            return read
                .missed
                .iter()
                .any(|write| self.member(group, *write).is_some_and(|at| *write <= led[at]));
        }
        let (writes, first) = (&self.writes_by_session[read.key as usize], read.missed[0]);
        (group * WIDTH..).zip(led).filter(|(_, led)| **led >= first).any(|(session, led)| {
            let next = writes.get(writes.partition_point(|write| *write < (session, first)));
            next.is_some_and(|write| *write <= (session, *led))
        })
    }

    /// Propagates vector clocks for the sessions in `group` over a range of positions. Returns the first transaction
    /// that misses a causally preceding write from those sessions.
    fn follow(
        &self,
        group: usize,
        places: std::ops::RangeInclusive<u32>,
        stale: &[StaleRead<'_>],
        known: &mut [LastCauses],
        stop: &StopSignal<'_>,
    ) -> Option<u32> {
        let start = *places.start();
        let mut stale = stale[stale.partition_point(|read| read.place < start)..].iter().peekable();
        for place in places {
            let id = self.placed.order[place as usize - 1];
            let reads = self.placed.reads.of(id);
            if stop.is_set_after(1 + reads.len()) {
                return None;
            }
            let mut led = [0; WIDTH];
            let causes = reads.iter().map(|read| read.place).chain([self.previous[place as usize]]);
            for cause in causes.filter(|cause| (start..place).contains(cause)) {
                led.iter_mut().zip(&known[cause as usize]).for_each(|(own, other)| *own = (*own).max(*other));
            }
            while let Some(read) = stale.next_if(|read| read.place == place) {
                if self.misses_cause(read, group, &led) {
                    return Some(id);
                }
            }
            if let Some(at) = self.member(group, place) {
                led[at] = place;
            }
            known[place as usize] = led;
        }
        None
    }
}
