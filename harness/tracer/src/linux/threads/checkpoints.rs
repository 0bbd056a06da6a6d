//! The moment at which a crash is worth most: just behind a checkpoint that was made while a thread stalled in the middle of a step.
//!
//! A server syncs its log all the time. A sync of another file counts as a checkpoint, and so does any sync of a server with one file.

use std::collections::VecDeque;
use std::ops::Range;

/// The times after a stall in which a sync counts as following it. By then, the syncs that the stall has held up are done.
const AFTERMATH_NS: Range<u64> = 10_000_000..80_000_000;
/// The number of recent syncs that show which file is the log.
const RECENT_MAX: usize = 64;

/// The syncs of a program around its last stall.
#[derive(Clone, Debug, Default)]
pub(super) struct Checkpoints {
    /// The files of the recent syncs.
    recent: VecDeque<Option<u64>>,
    /// The end of the stall, until a sync has followed it.
    stall_end_ns: Option<u64>,
    has_met_checkpoint: bool,
}

impl Checkpoints {
    /// Notes that a stall begins, which lasts until this time.
    pub(super) fn note_stall(&mut self, end_ns: u64) {
        self.stall_end_ns = Some(end_ns);
        self.has_met_checkpoint = false;
    }

    /// Notes the sync of a file. Returns true if it is the first behind a checkpoint that the stall has met.
    pub(super) fn note_sync(&mut self, now_ns: u64, file: Option<u64>) -> bool {
        if self.recent.len() == RECENT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(file);
        let Some(after_ns) = self.stall_end_ns.map(|end_ns| now_ns.saturating_sub(end_ns)) else {
            return false;
        };
        if after_ns < AFTERMATH_NS.start {
            let own = self.recent.iter().filter(|other| **other == file).count();
            self.has_met_checkpoint |= own * 2 <= self.recent.len() || own == self.recent.len();
            return false;
        }
        self.stall_end_ns = None;
        self.has_met_checkpoint && AFTERMATH_NS.contains(&after_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the times of those syncs that follow a stall until 100 ms. Before it, these files were synced.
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
