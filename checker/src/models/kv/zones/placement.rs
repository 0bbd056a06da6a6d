//! Assigns each operation on a key to a block and a position within that block.
//!
//! A block is a sequence of consecutive versions. Each version has one writer followed by any number of readers, so a
//! block consists of alternating groups: writer, readers, writer, readers. Timestamps are not considered here.

use super::NONE;

/// The block that an operation belongs to, and its writer or reader group within that block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BlockPosition {
    pub(super) block: u32,
    /// The index within the block: `2 * version` for a version's writer, `2 * version + 1` for its readers.
    pub(super) group: u32,
}

/// The number of the block that starts from the initial state.
pub(super) const INITIAL: u32 = 0;

impl BlockPosition {
    /// The position of an operation that is in no block, such as an indeterminate write that was never read.
    pub(super) const UNPLACED: Self = Self { block: NONE, group: 0 };

    pub(super) fn writer(block: u32, version: u32) -> Self {
        Self { block, group: 2 * version }
    }

    pub(super) fn reader(block: u32, version: u32) -> Self {
        Self { block, group: 2 * version + 1 }
    }

    pub(super) fn is_placed(self) -> bool {
        self.block != NONE
    }

    /// Returns the version that the operation writes or reads.
    pub(super) fn version(self) -> u32 {
        self.group / 2
    }
}

/// One key's operations grouped into blocks, each of which must be contiguous in any linearization.
#[derive(Clone, Debug, Default)]
pub(super) struct Placement {
    /// The position of each operation in its block.
    pub(super) positions: Vec<BlockPosition>,
    /// The operations of all blocks, sorted by block, group and invocation.
    pub(super) operations: Vec<u32>,
}

impl Placement {
    /// Sorts the operations by position. Block and group numbers are nearly dense, so this uses a counting sort.
    pub(super) fn new(positions: Vec<BlockPosition>) -> Self {
        let placed = || positions.iter().filter(|position| position.is_placed());
        let blocks = placed().map(|position| position.block as usize + 1).max().unwrap_or(0);
        let mut groups = vec![0; blocks];
        for position in placed() {
            let groups = &mut groups[position.block as usize];
            *groups = (*groups).max(position.group + 1);
        }
        // `groups` now gives the index of each block's first group. `starts` will give each group's first operation.
        let mut starts = vec![0; sizes_to_starts(&mut groups) as usize];
        let group_of = |position: &BlockPosition| (groups[position.block as usize] + position.group) as usize;
        for position in placed() {
            starts[group_of(position)] += 1;
        }
        let mut operations = vec![0; sizes_to_starts(&mut starts) as usize];
        for (position, operation) in positions.iter().zip(0..).filter(|(position, _)| position.is_placed()) {
            let start = &mut starts[group_of(position)];
            operations[*start as usize] = operation;
            *start += 1;
        }
        Self { positions, operations }
    }

    pub(super) fn position(&self, operation: u32) -> BlockPosition {
        self.positions[operation as usize]
    }

    /// Removes incomplete operations, except for writers that are followed by a completed operation in their block.
    ///
    /// If the remaining blocks can be ordered, the history prefix is linearizable: the order contains every completed
    /// operation, and nothing interrupts a block. The converse does not hold. Each subsequent call must use an earlier
    /// cutoff time.
    pub(super) fn retain_completed(&mut self, is_completed: impl Fn(u32) -> bool) {
        let (mut block, mut kept, mut end) = (NONE, 0, 0);
        for at in 0..self.operations.len() {
            let operation = self.operations[at];
            let position = self.position(operation);
            if position.block != block {
                (block, kept) = (position.block, end);
            }
            let is_completed = is_completed(operation);
            if is_completed || position.group.is_multiple_of(2) {
                self.operations[kept] = operation;
                kept += 1;
            }
            if is_completed {
                end = kept;
            }
        }
        self.operations.truncate(end);
    }

    /// Returns the operations of a block, sorted by group and invocation.
    pub(super) fn block(&self, block: u32) -> &[u32] {
        let start = self.operations.partition_point(|operation| self.position(*operation).block < block);
        let end = self.operations.partition_point(|operation| self.position(*operation).block <= block);
        &self.operations[start..end]
    }
}

/// Replaces `sizes` with its exclusive prefix sums and returns the total.
fn sizes_to_starts(sizes: &mut [u32]) -> u32 {
    let mut sum = 0;
    for size in sizes {
        sum += std::mem::replace(size, sum);
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_sorted_by_block_and_group() {
        let positions = vec![
            BlockPosition::reader(2, 1),
            BlockPosition::writer(1, 0),
            BlockPosition::UNPLACED,
            BlockPosition::reader(INITIAL, 0),
            BlockPosition::writer(2, 1),
            BlockPosition::reader(2, 1),
            BlockPosition::writer(2, 0),
        ];
        let placement = Placement::new(positions);
        assert_eq!(placement.operations, [3, 1, 6, 4, 0, 5]);
        assert_eq!(placement.block(INITIAL), [3]);
        assert_eq!(placement.block(2), [6, 4, 0, 5]);
        assert_eq!(placement.block(3), [0; 0]);
        assert_eq!((placement.position(5).version(), placement.position(6).version()), (1, 0));
        assert!(!placement.position(2).is_placed());
        assert!(Placement::new(vec![BlockPosition::UNPLACED]).operations.is_empty());
    }

    #[test]
    fn a_block_keeps_its_completed_operations_and_the_writers_before_them() {
        let block = |block| {
            [
                BlockPosition::writer(block, 0),
                BlockPosition::reader(block, 0),
                BlockPosition::writer(block, 1),
            ]
        };
        let placement = Placement::new((1..=4).flat_map(block).collect());
        let retained = |completed: &[u32]| {
            let mut placement = placement.clone();
            placement.retain_completed(|operation| completed.contains(&operation));
            placement.operations
        };
        assert_eq!(retained(&[2, 4, 6]), [0, 2, 3, 4, 6]);
        assert_eq!(retained(&[10]), [9, 10]);
        assert_eq!(retained(&[]), [0; 0]);
    }
}
