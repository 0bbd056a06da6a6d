//! Decides serializability and snapshot isolation where the reads leave the order of the writes open.
//!
//! Both ask for an order of *events*: each transaction begins, reads its snapshot, and commits. To decide whether one exists
//! is NP-complete (Papadimitriou, JACM 1979; Biswas and Enea, OOPSLA 2019). The search
//!
//! 1. turns the transactions into events, reads and writes (`encoding`, `problem`);
//! 2. guesses an order (`guesses`) and adds the edges that every solution has (`known_edges`, `reachability`);
//! 3. runs the order up to its first mistake (`replay`), repairs that by an assumption (`repair`, `event_order`), and learns
//!    from assumptions that contradict each other (`assumptions`).
//!
//! It does not verify its answer; [`super::verify`] does.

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

/// Searches for orders of the transactions of one history, in which no single read proves an anomaly. Elements of lists
/// must be unique.
pub(super) struct EventSearch<'s> {
    pub(super) history: &'s TransactionHistory,
    pub(super) writes: &'s WriteIndex,
    /// Serializability or snapshot isolation, with any scope.
    pub(super) level: ConsistencyLevel,
    pub(super) bytes_max: usize,
    pub(super) stop: &'s StopSignal<'s>,
}

impl EventSearch<'_> {
    /// Searches for an order of all transactions. It has a transaction twice if others come between its begin and its commit.
    pub(super) fn search(&self, steps_max: u64) -> Answer<OpId> {
        self.search_among(&self.all(), &mut Budget::new(steps_max, self.bytes_max, self.stop))
    }

    /// Returns the transactions that did not abort.
    fn all(&self) -> Vec<u32> {
        (0..self.history.count()).filter(|id| !self.history.is_aborted(*id)).collect()
    }

    /// Searches for an order of some transactions. Reads of what the others wrote count as unknown.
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

    /// Returns as few transactions as can be found in `steps_max` steps that have no order, given that all have none.
    /// Removes ever smaller runs of transactions (Zeller and Hildebrandt, delta debugging, 2002).
    pub(super) fn reduce(&self, steps_max: u64) -> Vec<OpId> {
        let (mut kept, mut steps_left) = (self.all(), steps_max);
        let mut size = kept.len();
        while size > 1 {
            size = size.div_ceil(2);
            let mut at = 0;
            while at < kept.len() && steps_left > 0 && !self.stop.is_set() {
                let fewer = [&kept[..at], &kept[kept.len().min(at + size)..]].concat();
                // No single attempt may use up the steps of all others.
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
