//! The question that the search answers, in numbers: events, edges between them, reads and writes.
//!
//! A transaction reads when it *begins* and writes when it *commits*. Under serializability both are one event. An order of
//! the events is a solution if it keeps the edges, each read finds its value, and no two writes of a key overlap.

/// The event that writes the initial values. It stands first and has no edges.
pub(super) const ORIGIN: u32 = 0;
/// The absence of an event, a write or a literal.
pub(super) const NONE: u32 = u32::MAX;

/// The value that a transaction leaves in a key.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyWrite {
    pub(super) key: u32,
    pub(super) value: u32,
    pub(super) begin: u32,
    pub(super) commit: u32,
}

/// The value that a transaction finds in a key when it begins.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyRead {
    pub(super) key: u32,
    pub(super) value: u32,
    pub(super) event: u32,
    /// The index in [`Problem::sources`] of the writes that the read may have observed.
    pub(super) sources: u32,
}

/// Events, and the demands on their order.
#[derive(Debug, Default)]
pub(super) struct Problem {
    /// For each event, a guess of its time. Guesses change how long the search takes, never its answer.
    pub(super) guesses: Vec<u32>,
    pub(super) edges: Vec<(u32, u32)>,
    /// Edges that no solution has to keep, but that improve the guesses: the order of sessions, if the level ignores it.
    pub(super) likely_edges: Vec<(u32, u32)>,
    /// For each key, the write of its initial value by [`ORIGIN`].
    pub(super) initial: Vec<u32>,
    pub(super) writes: Vec<KeyWrite>,
    pub(super) reads: Vec<KeyRead>,
    /// Lists of writes that leave the same value in the same key.
    pub(super) sources: Vec<Vec<u32>>,
}

impl Problem {
    pub(super) fn events(&self) -> usize {
        self.guesses.len()
    }

    pub(super) fn write(&self, write: u32) -> KeyWrite {
        self.writes[write as usize]
    }

    /// Returns the writes that a read may have observed. That of its own transaction is not among them.
    pub(super) fn sources(&self, read: KeyRead) -> impl Iterator<Item = u32> + '_ {
        let all = self.sources[read.sources as usize].iter().copied();
        all.filter(move |write| self.write(*write).begin != read.event)
    }

    /// Returns the write that a read observed, if there is exactly one that it may have observed.
    pub(super) fn only_source(&self, read: KeyRead) -> Option<KeyWrite> {
        let mut sources = self.sources(read);
        sources.next().filter(|_| sources.next().is_none()).map(|write| self.write(write))
    }
}

/// A list of numbers for each number from 0, in compressed sparse rows.
#[derive(Debug)]
pub(super) struct Rows {
    starts: Vec<u32>,
    items: Vec<u32>,
}

impl Rows {
    /// Collects pairs of a row and an item. The items of a row keep their order.
    pub(super) fn new(rows: usize, pairs: impl Iterator<Item = (u32, u32)> + Clone) -> Self {
        let mut starts = vec![0u32; rows + 1];
        pairs.clone().for_each(|(row, _)| starts[row as usize + 1] += 1);
        (0..rows).for_each(|row| starts[row + 1] += starts[row]);
        let (mut next, mut items) = (starts.clone(), vec![0; starts[rows] as usize]);
        for (row, item) in pairs {
            items[next[row as usize] as usize] = item;
            next[row as usize] += 1;
        }
        Self { starts, items }
    }

    pub(super) fn row(&self, row: u32) -> &[u32] {
        &self.items[self.starts[row as usize] as usize..self.starts[row as usize + 1] as usize]
    }
}

/// Converts an index to 32 bits.
pub(super) fn number(index: usize) -> u32 {
    u32::try_from(index).expect("the memory of a search is bounded")
}

/// Returns the position of each event in an order of all events.
pub(super) fn positions(order: &[u32]) -> Vec<u32> {
    let mut positions = vec![0; order.len()];
    (0..).zip(order).for_each(|(position, event)| positions[*event as usize] = position);
    positions
}
