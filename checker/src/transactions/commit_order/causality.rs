//! Finds the writes that causal consistency makes visible to each read: those of every transaction that precedes the
//! reader through session order and reads-from edges.
//!
//! Each transaction has a vector clock that counts its causal predecessors in each session (Møldrup and Pavlogiannis,
//! "AWDIT", PLDI 2025). The running time is proportional to steps times sessions. To keep the clocks small, sessions
//! are processed [`WIDTH`] at a time. Each batch covers only the relevant part of the history: from its sessions' first
//! transaction to the last read of a key that they wrote.

use super::super::history::StepEffect;
use super::constraints::Constraints;
use super::observations::{NONE, Observations};
use super::sessions::Sessions;
use crate::sort::SharedSort;

/// The number of sessions tracked by one vector clock.
const WIDTH: usize = 16;

/// A vector clock over one batch of sessions: the number of causally preceding transactions in each.
type Clock = [u32; WIDTH];

/// A write to a key, identified by its transaction's position in a session chain.
#[derive(Clone, Copy, Debug, Default)]
struct KeyWrite {
    /// The 1-based position of the transaction in its session chain.
    number: u32,
    id: u32,
}

/// The writes to one key by one session chain.
#[derive(Clone, Copy, Debug)]
struct ChainWrites {
    chain: u32,
    /// The start of this chain's range in `Causality::writes`.
    start: u32,
    end: u32,
}

/// Indexes for computing causal visibility: the writes to each key and each transaction's position in causal order.
struct Causality<'a, 'h> {
    observations: &'a Observations<'h>,
    sessions: &'a Sessions,
    /// The transactions in a topological order of the causality relation.
    order: Vec<u32>,
    /// Each transaction's index in `order`.
    places: Vec<u32>,
    /// Each transaction's session chain and 1-based position in that chain.
    chains: Vec<(u32, u32)>,
    /// All writes, sorted by key, session chain and position in the chain.
    writes: Vec<KeyWrite>,
    /// The session chains that write each key, sorted by key and chain.
    writing_chains: Vec<ChainWrites>,
    /// Each key's start offset in `writing_chains`, followed by the end offset.
    first_chains: Vec<usize>,
    /// For each session chain, the index range in `order` over which its writes are relevant.
    spans: Vec<(u32, u32)>,
}

/// Requires every causally preceding write to be visible to each read. Adds no constraints if causality is cyclic,
/// because then no commit order exists anyway.
pub(super) fn of_all_causes(
    observations: &Observations<'_>,
    sessions: &Sessions,
    constraints: &mut Constraints<'_, '_>,
) {
    let Some(order) = causal_order(observations, sessions) else { return };
    let causality = Causality::new(observations, sessions, order);
    let mut clocks: Vec<Clock> = vec![[0; WIDTH]; observations.history.len()];
    for (group, spans) in (0u32..).zip(causality.spans.chunks(WIDTH)) {
        if observations.stop.is_set() {
            return;
        }
        let start = spans.iter().map(|span| span.0).min().unwrap_or(0);
        let end = spans.iter().map(|span| span.1).max().unwrap_or(0);
        causality.add_constraints(group, start..end, &mut clocks, constraints);
    }
}

/// Sorts the transactions topologically by causality, staying close to invocation order. Returns `None` on a cycle.
fn causal_order(observations: &Observations<'_>, sessions: &Sessions) -> Option<Vec<u32>> {
    const OPEN: u8 = 1;
    const DONE: u8 = 2;
    let mut states = vec![0u8; observations.history.len()];
    let mut order = Vec::with_capacity(states.len());
    // The depth-first search stack: each transaction and the number of its predecessors already visited.
    let mut path: Vec<(u32, usize)> = Vec::new();
    for start in (0..observations.history.count()).filter(|id| observations.took_effect[*id as usize]) {
        if states[start as usize] == 0 {
            path.push((start, 0));
        }
        while let Some((id, visited)) = path.last_mut() {
            let (id, cause) = (*id, *visited);
            *visited += 1;
            let reads = observations.reads(id);
            let cause = match cause {
                0 => {
                    states[id as usize] = OPEN;
                    sessions.previous[id as usize]
                }
                _ if cause <= reads.len() => reads[cause - 1].writer,
                _ => {
                    states[id as usize] = DONE;
                    order.push(id);
                    path.pop();
                    continue;
                }
            };
            if cause == NONE || cause == id {
                continue;
            }
            match states[cause as usize] {
                DONE => {}
                OPEN => return None,
                _ => path.push((cause, 0)),
            }
        }
    }
    Some(order)
}

impl<'a, 'h> Causality<'a, 'h> {
    fn new(observations: &'a Observations<'h>, sessions: &'a Sessions, order: Vec<u32>) -> Self {
        let history = observations.history;
        let (mut places, mut last_reads) = (vec![0; history.len()], vec![0; history.keys.len()]);
        for (place, id) in (0u32..).zip(&order) {
            places[*id as usize] = place;
            for read in observations.reads(*id) {
                last_reads[read.key as usize] = place + 1;
            }
        }
        let mut chains = vec![(NONE, 0); history.len()];
        let mut spans: Vec<(u32, u32)> = Vec::new();
        let mut first_writes = vec![0u32; history.keys.len() + 1];
        let mut all: Vec<(u32, KeyWrite)> = Vec::new();
        // Batch together sessions that were active at the same time.
        let mut members: Vec<Vec<u32>> = chains_of(observations, sessions).collect();
        members.sort_shared_by_key(|members| places[members[0] as usize]);
        for (chain, members) in (0u32..).zip(members) {
            let mut span = (places[members[0] as usize], 0);
            for (number, id) in (1..).zip(members) {
                chains[id as usize] = (chain, number);
                for step in history.steps(id) {
                    if matches!(history.effect(*step), StepEffect::Write(_)) {
                        span.1 = span.1.max(last_reads[step.key as usize]);
                        first_writes[step.key as usize + 1] += 1;
                        all.push((step.key, KeyWrite { number, id }));
                    }
                }
            }
            spans.push(span);
        }
        for key in 0..history.keys.len() {
            first_writes[key + 1] += first_writes[key];
        }
        let (mut next, mut writes) = (first_writes.clone(), vec![KeyWrite::default(); all.len()]);
        for (key, write) in all {
            writes[next[key as usize] as usize] = write;
            next[key as usize] += 1;
        }
        let (mut writing_chains, mut first_chains) = (Vec::<ChainWrites>::new(), vec![0]);
        for (key, range) in first_writes.windows(2).enumerate() {
            for at in range[0]..range[1] {
                let chain = chains[writes[at as usize].id as usize].0;
                match writing_chains[first_chains[key]..].last_mut() {
                    Some(last) if last.chain == chain => last.end += 1,
                    _ => writing_chains.push(ChainWrites { chain, start: at, end: at + 1 }),
                }
            }
            first_chains.push(writing_chains.len());
        }
        Self { observations, sessions, order, places, chains, writes, writing_chains, first_chains, spans }
    }

    /// Adds the visibility constraints from one batch of sessions, for the transactions in `span` of the causal order.
    fn add_constraints(
        &self,
        group: u32,
        span: std::ops::Range<u32>,
        clocks: &mut [Clock],
        constraints: &mut Constraints<'_, '_>,
    ) {
        let width = u32::try_from(WIDTH).expect("a small number");
        let first_chain = group * width;
        for place in span.clone() {
            let id = self.order[place as usize];
            let reads = self.observations.reads(id);
            if self.observations.stop.is_set_after(1 + reads.len()) {
                return;
            }
            let mut clock = [0; WIDTH];
            let causes = reads.iter().map(|read| read.writer).chain([self.sessions.previous[id as usize]]);
            for cause in causes.filter(|cause| *cause != NONE && *cause != id) {
                let cause = self.places[cause as usize];
                if cause >= span.start {
                    let of_cause = &clocks[cause as usize];
                    clock.iter_mut().zip(of_cause).for_each(|(own, other)| *own = (*own).max(*other));
                }
            }
            for read in reads.iter().filter(|read| read.writer != id) {
                // A write that causally precedes the observed write is already ordered before it.
                let place = (read.writer != NONE).then(|| self.places[read.writer as usize]);
                let of_writer =
                    place.filter(|place| *place >= span.start).map_or(&[0; WIDTH], |it| &clocks[it as usize]);
                for writes in self.writing_chains(read.key, first_chain..first_chain + width) {
                    let at = (writes.chain - first_chain) as usize;
                    if let Some(latest) = self.last_write_between(*writes, of_writer[at], clock[at]) {
                        constraints.add(id, *read, latest);
                    }
                }
            }
            let (chain, number) = self.chains[id as usize];
            if (first_chain..first_chain + width).contains(&chain) {
                clock[(chain - first_chain) as usize] = number;
            }
            clocks[place as usize] = clock;
        }
    }

    /// Iterates over the session chains in `chains` that write `key`.
    fn writing_chains(&self, key: u32, chains: std::ops::Range<u32>) -> impl Iterator<Item = &ChainWrites> {
        let all = &self.writing_chains[self.first_chains[key as usize]..self.first_chains[key as usize + 1]];
        let before = all.partition_point(|writes| writes.chain < chains.start);
        all[before..].iter().take_while(move |writes| writes.chain < chains.end)
    }

    /// Returns the transaction of the chain's last write whose position is greater than `after` and at most `until`.
    #[inline]
    fn last_write_between(
        &self,
        ChainWrites { start, end, .. }: ChainWrites,
        after: u32,
        until: u32,
    ) -> Option<u32> {
        if after >= until {
            return None;
        }
        let writes = &self.writes[start as usize..end as usize];
        let known = &writes[..writes.partition_point(|write| write.number <= until)];
        known.last().filter(|write| write.number > after).map(|write| write.id)
    }
}

/// Splits the transactions into session chains, one per process. An indeterminate transaction that is not its process's
/// last forms a separate chain, because it need not precede the next transaction.
fn chains_of<'s>(
    observations: &'s Observations<'_>,
    sessions: &'s Sessions,
) -> impl Iterator<Item = Vec<u32>> + 's {
    let is_committed = |id: &u32| observations.history.is_committed(*id);
    sessions.iter().flat_map(move |session| {
        let committed = session.iter().rposition(is_committed).map_or(0, |last| last + 1);
        let end = session.len().min(committed + 1);
        let alone = session[..committed].iter().filter(|id| !is_committed(id)).chain(&session[end..]);
        let alone = alone.map(|id| vec![*id]);
        let together =
            session[..end].iter().copied().filter(|id| is_committed(id) || *id == session[end - 1]);
        [together.collect()].into_iter().chain(alone.collect::<Vec<_>>())
    })
}
