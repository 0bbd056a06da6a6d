//! Checks serializability and snapshot isolation when the reads do not determine the write order.
//!
//! Both levels require an order of *events* in which each transaction begins, reads its snapshot, and commits. Deciding
//! whether such an order exists is NP-complete (Papadimitriou, JACM 1979; Biswas and Enea, OOPSLA 2019). The search:
//!
//! 1. encodes the transactions as events, reads and writes (`encoding`, `problem`);
//! 2. picks an initial order (`guesses`) and adds the edges implied in every solution (`known_edges`, `reachability`);
//! 3. replays the order up to its first violation (`replay`), repairs it with a decision (`repair`, `event_order`), and
//!    learns clauses from conflicts (`assumptions`).
//!
//! The result is verified separately by [`super::verify`].

mod assumptions;
mod budget;
mod encoding;
mod event_order;
mod guesses;
mod known_edges;
mod problem;
mod reachability;
mod repair;
mod replay;

use super::history::TransactionHistory;
use super::write_index::WriteIndex;
use crate::history::OpId;
use crate::isolation::ConsistencyLevel;
use crate::verdict::StopSignal;
use budget::Budget;
use encoding::Encoding;
pub(super) use repair::Answer;

/// Searches for a valid order of a history's transactions. Requires unique list elements and no single-read anomalies.
pub(super) struct EventSearch<'s> {
    pub(super) history: &'s TransactionHistory,
    pub(super) writes: &'s WriteIndex,
    /// The level to check: serializability or snapshot isolation, optionally with session or real-time order.
    pub(super) level: ConsistencyLevel,
    pub(super) bytes_max: usize,
    pub(super) stop: &'s StopSignal<'s>,
}

impl EventSearch<'_> {
    /// Searches for an order of all transactions. A transaction appears twice if others run between its begin and
    /// commit.
    pub(super) fn search(&self, steps_max: u64) -> Answer<OpId> {
        self.search_among(&self.all(), &mut Budget::new(steps_max, self.bytes_max, self.stop))
    }

    /// Returns the transactions that did not abort.
    fn all(&self) -> Vec<u32> {
        (0..self.history.count()).filter(|id| !self.history.is_aborted(*id)).collect()
    }

    /// Searches for an order of the `kept` transactions. Reads of other transactions' writes are treated as unknown.
    fn search_among(&self, kept: &[u32], budget: &mut Budget<'_>) -> Answer<OpId> {
        budget.spend(kept.iter().map(|id| 16 * (1 + self.history.steps(*id).len())).sum());
        if budget.is_spent() {
            return Answer::Undecided;
        }
        let (problem, transactions) = Encoding::encode(self.history, self.writes, self.level, kept);
        match repair::solve(problem, budget) {
            Answer::Found(events) => {
                let mut order: Vec<OpId> =
                    events.into_iter().filter_map(|event| transactions[event as usize]).collect();
                order.dedup();
                Answer::Found(order)
            }
            Answer::Impossible => Answer::Impossible,
            Answer::Undecided => Answer::Undecided,
        }
    }

    /// Shrinks a history with no valid order to a small subset of transactions that still has none, within `steps_max`
    /// steps. Uses delta debugging, removing progressively smaller chunks (Zeller and Hildebrandt, 2002).
    pub(super) fn reduce(&self, steps_max: u64) -> Vec<OpId> {
        let (mut kept, mut steps_left) = (self.all(), steps_max);
        let mut size = kept.len();
        while size > 1 {
            size = size.div_ceil(2);
            let mut at = 0;
            while at < kept.len() && steps_left > 0 && !self.stop.is_set() {
                let fewer = [&kept[..at], &kept[kept.len().min(at + size)..]].concat();
                // Do not let a single attempt exhaust the whole budget.
                let mut budget = Budget::new(steps_left / 16, self.bytes_max, self.stop);
                match self.search_among(&fewer, &mut budget) {
                    Answer::Impossible => kept = fewer,
                    Answer::Found(_) | Answer::Undecided => at += size,
                }
                steps_left = steps_left.saturating_sub(budget.steps());
            }
        }
        kept.into_iter().map(OpId).collect()
    }
}
