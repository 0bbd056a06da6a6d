//! The integer-encoded input to the event search: events, ordering edges, reads and writes.
//!
//! A transaction reads when it *begins* and writes when it *commits*. Under serializability, these are the same event.
//! An event order is a solution if it respects the edges, each read sees its recorded value, and no two writes to a key
//! overlap.

/// The event that writes the initial values. It always comes first and has no edges.
pub(super) const ORIGIN: u32 = 0;
/// Sentinel for "no event", "no write" or "no literal".
pub(super) const NONE: u32 = u32::MAX;

/// A transaction's final write to a key.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyWrite {
    pub(super) key: u32,
    pub(super) value: u32,
    pub(super) begin: u32,
    pub(super) commit: u32,
}

/// A transaction's read of a key from the snapshot taken when it begins.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyRead {
    pub(super) key: u32,
    pub(super) value: u32,
    pub(super) event: u32,
    /// An index into [`Problem::sources`], which lists the writes that this read may have observed.
    pub(super) sources: u32,
}

/// A set of events and the constraints on their order.
#[derive(Debug, Default)]
pub(super) struct Problem {
    /// Each event's estimated time. Estimates affect only search speed, never the result.
    pub(super) guesses: Vec<u32>,
    pub(super) edges: Vec<(u32, u32)>,
    /// Optional edges that only improve the initial order: session order, if the level does not require it.
    pub(super) likely_edges: Vec<(u32, u32)>,
    /// For each key, the write that sets its initial value. These writes belong to the [`ORIGIN`] event.
    pub(super) initial: Vec<u32>,
    pub(super) writes: Vec<KeyWrite>,
    pub(super) reads: Vec<KeyRead>,
    /// Groups of writes that store the same value under the same key.
    pub(super) sources: Vec<Vec<u32>>,
}

impl Problem {
    pub(super) fn events(&self) -> usize {
        self.guesses.len()
    }

    pub(super) fn write(&self, write: u32) -> KeyWrite {
        self.writes[write as usize]
    }

    /// Returns the writes that a read may have observed, excluding its own transaction's write.
    pub(super) fn sources(&self, read: KeyRead) -> impl Iterator<Item = u32> + '_ {
        let all = self.sources[read.sources as usize].iter().copied();
        all.filter(move |write| self.write(*write).begin != read.event)
    }

    /// Returns the write that a read observed, if there is exactly one candidate.
    pub(super) fn only_source(&self, read: KeyRead) -> Option<KeyWrite> {
        let mut sources = self.sources(read);
        sources.next().filter(|_| sources.next().is_none()).map(|write| self.write(write))
    }
}

/// An array of integer lists in compressed sparse row format.
#[derive(Debug)]
pub(super) struct Rows {
    starts: Vec<u32>,
    items: Vec<u32>,
}

impl Rows {
    /// Builds the rows from `(row, item)` pairs, preserving the order of items within each row.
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

/// Inverts an event order, returning each event's position.
pub(super) fn positions(order: &[u32]) -> Vec<u32> {
    let mut positions = vec![0; order.len()];
    (0..).zip(order).for_each(|(position, event)| positions[*event as usize] = position);
    positions
}
