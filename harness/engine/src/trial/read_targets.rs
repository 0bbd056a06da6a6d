//! Chooses the keys on which a read is most likely to reveal a bug, for plans with the `targeted_reads` rule.

use squall_workloads::decide::Draw;

/// The percentages of reads that ask for the latest acknowledged write, and for a write at risk. The other reads keep
/// the key from their script.
const LATEST_PERCENT: u64 = 55;
const AT_RISK_PERCENT: u64 = 30;

/// Reads of what earlier writes have changed.
pub(super) struct ReadTargets<R> {
    /// The read for the latest acknowledged write, which a stale server lacks.
    latest: Option<R>,
    /// The reads for writes that a fault may have left on only some servers: those that were not acknowledged, and the
    /// acknowledged ones just before and after them.
    at_risk: Vec<R>,
    /// True if the last write was not acknowledged.
    is_failing: bool,
}

impl<R: Clone> ReadTargets<R> {
    pub(super) fn new() -> Self {
        Self { latest: None, at_risk: Vec::new(), is_failing: false }
    }

    /// Records the end of a write, given a read of its key.
    pub(super) fn note_write(&mut self, read: R, is_acknowledged: bool) {
        if !is_acknowledged && !self.is_failing {
            self.at_risk.extend(self.latest.clone());
        }
        if !is_acknowledged || self.is_failing {
            self.at_risk.push(read.clone());
        }
        self.is_failing = !is_acknowledged;
        if is_acknowledged {
            self.latest = Some(read);
        }
    }

    /// Returns the read that replaces a scripted one, if any.
    pub(super) fn choose(&self, draw: &mut Draw) -> Option<&R> {
        match draw.below(100) {
            share if share < LATEST_PERCENT => self.latest.as_ref(),
            share if share < LATEST_PERCENT + AT_RISK_PERCENT && !self.at_risk.is_empty() => {
                // Favor recent writes, which later ones have had less time to mask.
                let count = self.at_risk.len();
                Some(&self.at_risk[draw.index(count).max(draw.index(count))])
            }
            _ => None,
        }
    }
}
