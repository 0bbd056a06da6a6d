//! Detects the most promising time to inject a crash: right after a server has written a checkpoint while one of its
//! threads was stalled mid-operation.
//!
//! A server fsyncs its log constantly, so an fsync of any other file counts as a checkpoint. If the server has only one
//! file, every fsync counts.

use std::collections::VecDeque;
use std::ops::Range;

/// The window after a stall ends in which an fsync counts as following it. Any fsyncs that the stall delayed have
/// finished by then.
const POST_STALL_WINDOW_NS: Range<u64> = 10_000_000..80_000_000;
/// The number of recent fsyncs used to infer which file is the write-ahead log.
const RECENT_MAX: usize = 64;

/// Tracks a program's fsyncs around its most recent stall, to detect a checkpoint that overlaps the stall.
#[derive(Clone, Debug, Default)]
pub(super) struct Checkpoints {
    /// The inodes of the most recently fsynced files.
    recent: VecDeque<Option<u64>>,
    /// The time at which the latest stall ends. Cleared once an fsync has followed it.
    stall_end_ns: Option<u64>,
    has_met_checkpoint: bool,
}

impl Checkpoints {
    /// Records the start of a stall that lasts until `end_ns`.
    pub(super) fn note_stall(&mut self, end_ns: u64) {
        self.stall_end_ns = Some(end_ns);
        self.has_met_checkpoint = false;
    }

    /// Records an fsync. Returns true if it is the first one after a checkpoint that overlapped the stall.
    pub(super) fn note_sync(&mut self, now_ns: u64, file: Option<u64>) -> bool {
        if self.recent.len() == RECENT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(file);
        let Some(after_ns) = self.stall_end_ns.map(|end_ns| now_ns.saturating_sub(end_ns)) else {
            return false;
        };
        if after_ns < POST_STALL_WINDOW_NS.start {
            let own = self.recent.iter().filter(|other| **other == file).count();
            self.has_met_checkpoint |= own * 2 <= self.recent.len() || own == self.recent.len();
            return false;
        }
        self.stall_end_ns = None;
        self.has_met_checkpoint && POST_STALL_WINDOW_NS.contains(&after_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the times of the fsyncs that count as following a stall that ends at 100 ms. `before` lists the files
    /// fsynced earlier.
    fn following(before: &[u64], syncs: &[(u64, u64)]) -> Vec<u64> {
        let mut checkpoints = Checkpoints::default();
        assert!(!before.iter().any(|file| checkpoints.note_sync(0, Some(*file))));
        checkpoints.note_stall(100_000_000);
        let follows = |(at_ms, file): &&(u64, u64)| checkpoints.note_sync(at_ms * 1_000_000, Some(*file));
        syncs.iter().filter(follows).map(|(at_ms, _)| *at_ms).collect()
    }

    #[test]
    fn only_the_first_sync_behind_a_checkpoint_follows_a_stall() {
        let mostly_log = [1, 1, 1, 2, 1];
        assert_eq!(following(&mostly_log, &[(101, 2), (105, 1), (115, 1), (120, 1)]), [115]);
        assert_eq!(following(&mostly_log, &[(50, 3), (115, 1)]), [115]);
        assert_eq!(following(&mostly_log, &[(50, 1), (105, 1), (115, 2), (120, 1)]), [0; 0]);
        assert_eq!(following(&mostly_log, &[(101, 2), (190, 1)]), [0; 0]);
        assert_eq!(following(&[1, 1], &[(101, 1), (115, 1)]), [115]);
    }
}
