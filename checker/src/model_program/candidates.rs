//! Guesses which other operations the search will try in a state, so that one query can ask about all of them.
//!
//! The search tells a specification only the state and one operation. This module infers the search's position from the
//! steps that led to the state. A wrong guess costs time, and never changes a verdict.

use super::dialog::number;
use crate::hash::HashMap;
use crate::history::{History, OpId, Partitions};
use crate::sort::SharedSort;

/// The number of upcoming returns among whose operations the candidates are.
const WINDOW: usize = 16;

/// Tracks the position in the history at which each state was last reached.
#[derive(Debug, Default)]
pub(super) struct Candidates {
    /// The completed operations by partition, and then in the order of their returns. An index into them is a rank.
    ranked: Vec<RankedOperation>,
    /// The rank of each completed operation.
    ranks: HashMap<OpId, usize>,
    positions: HashMap<u32, Position>,
}

#[derive(Debug)]
struct RankedOperation {
    id: OpId,
    partition: u32,
    /// The operation can be next once the operations below this rank are placed.
    open_from: usize,
}

/// A set of placed operations.
#[derive(Clone, Copy, Debug)]
struct Position {
    /// The lowest rank that is not placed.
    due: usize,
    /// Bit `i` is set if rank `due + i` is placed.
    placed: u64,
}

impl Candidates {
    pub(super) fn new<O, R>(history: &History<O, R>, partitions: &Partitions<'_>) -> Self {
        let mut candidates = Self::default();
        for (partition, ids) in partitions.values().enumerate() {
            let mut ids: Vec<OpId> =
                ids.iter().copied().filter(|id| history.get(*id).ret().is_some()).collect();
            ids.sort_shared_by_key(|id| history.get(*id).returned);
            let first = candidates.ranked.len();
            for id in &ids {
                let before = ids.partition_point(|other| history.get(*other).precedes(history.get(*id)));
                candidates.ranks.insert(*id, candidates.ranked.len());
                let (partition, open_from) = (number(partition), first + before);
                candidates.ranked.push(RankedOperation { id: *id, partition, open_from });
            }
        }
        candidates
    }

    /// Returns the position of `state`, or the earliest one for `rank` if that operation cannot be next there.
    fn position(&self, state: u32, rank: usize) -> Position {
        let open_from = self.ranked[rank].open_from;
        let known = self.positions.get(&state).filter(|position| (open_from..=rank).contains(&position.due));
        known.copied().unwrap_or(Position { due: open_from, placed: 0 })
    }

    /// Returns the completed operations that can be next in `state` besides `id`.
    pub(super) fn beside(&self, state: u32, id: OpId) -> Vec<OpId> {
        let Some(&rank) = self.ranks.get(&id) else { return Vec::new() };
        let Position { due, placed } = self.position(state, rank);
        let mut others = Vec::new();
        for (offset, other) in self.ranked[due..].iter().take(WINDOW).enumerate() {
            let is_open = other.partition == self.ranked[rank].partition && other.open_from <= due;
            if is_open && placed >> offset & 1 == 0 && other.id != id {
                others.push(other.id);
            }
        }
        others
    }

    /// Records that the operation `id` leads from `state` to `next`.
    pub(super) fn note_step(&mut self, state: u32, id: OpId, next: u32) {
        let position = match self.ranks.get(&id) {
            Some(&rank) => {
                let Position { due, placed } = self.position(state, rank);
                let placed = if rank - due < WINDOW { placed | 1 << (rank - due) } else { placed };
                let passed = placed.trailing_ones();
                Some(Position { due: due + passed as usize, placed: placed >> passed })
            }
            None => self.positions.get(&state).copied(),
        };
        self.positions.extend(position.map(|position| (next, position)));
    }
}
