//! Transactions recorded per session without timestamps, so only the order within each session is known.
//!
//! Logical timestamps are assigned in rounds: the first transactions of all sessions overlap, then the second ones, and
//! so on. The rounds are artificial, so these histories are checked without real-time order.

use crate::format::catalog::Format;
use crate::format::error::FormatError;
use crate::format::recording::Recording;
use crate::format::session_table::{SessionSteps, SessionTable, SessionTransaction, StampedTransaction};
use crate::format::source::Source;
use crate::history::ProcessId;

/// Builds a recording from per-session lists of transactions and the steps that those transactions refer to.
pub(crate) fn recording<'a>(
    source: Source<'a>,
    format: Format,
    sessions: Vec<Vec<SessionTransaction>>,
    steps: SessionSteps,
) -> Result<Recording<'a>, FormatError> {
    let mut transactions = Vec::with_capacity(sessions.iter().map(Vec::len).sum());
    let mut left: Vec<_> = (0..).map(ProcessId).zip(sessions.into_iter().map(Vec::into_iter)).collect();
    loop {
        left.retain(|(_, all)| !all.as_slice().is_empty());
        if left.is_empty() {
            return Ok(Recording::from_sessions(source, format, SessionTable { transactions, steps }));
        }
        let (first, width) = (2 * transactions.len() as u64, left.len() as u64);
        for (invoked, (process, all)) in (first..).zip(&mut left) {
            let transaction = all.next().expect("empty sessions were removed");
            if transactions.len() >= source.limits.operations_max {
                return Err(source.too_many_operations(transaction.offset));
            }
            transactions.push(StampedTransaction {
                transaction,
                process: *process,
                invoked,
                completed: invoked + width,
            });
        }
    }
}
