//! Adds session order and real-time order edges, which do not depend on what the transactions read.
//!
//! The number of real-time precedence pairs is quadratic in the history length, so they are represented by a chain of
//! helper nodes along the timeline. A returning transaction points to the next helper node, and the latest helper node
//! points to each newly invoked transaction. This needs only three edges per transaction.
//!
//! ```text
//! T0 |--|                        T0 → h0 → T2
//! T1   |-----|                   T1 → h1 → T3
//! T2        |----|               h0 → h1
//! T3             |--|
//! ```

use super::graph::{EdgeList, label};
use super::history::TransactionHistory;
use crate::hash::HashMap;

/// Adds temporal edges between the transactions that took effect, incrementing `nodes` for each new helper node.
pub(super) fn add_edges(
    history: &TransactionHistory,
    took_effect: &[bool],
    real_time: bool,
    nodes: &mut u32,
    edges: &mut EdgeList,
) {
    let ids: Vec<u32> = (0..history.count()).filter(|id| took_effect[*id as usize]).collect();
    find_edges(history, &ids, real_time, nodes, &mut |from, to, label| edges.push(from, to, label));
}

/// Calls `add` with each temporal edge, and its label, between the transactions in `ids`, which must be sorted.
pub(super) fn find_edges(
    history: &TransactionHistory,
    ids: &[u32],
    real_time: bool,
    nodes: &mut u32,
    add: &mut dyn FnMut(u32, u32, u16),
) {
    let returning = ids.iter().filter(|id| real_time && history.is_committed(**id));
    let mut returns: Vec<(u64, u32)> = returning.map(|id| (history.stored(*id).returned, *id)).collect();
    returns.sort_unstable();
    let mut returns = returns.into_iter().peekable();
    let mut latest_helper = None;
    let mut latest_of_process: HashMap<u64, u32> = HashMap::default();
    for id in ids.iter().copied() {
        let stored = history.stored(id);
        let mut helper = None;
        while let Some((_, returned)) = returns.next_if(|(returned, _)| *returned < stored.invoked) {
            let node = *helper.get_or_insert_with(|| std::mem::replace(nodes, *nodes + 1));
            add(returned, node, label::REAL_TIME);
        }
        if let (Some(before), Some(helper)) = (latest_helper, helper) {
            add(before, helper, label::FROM_HELPER);
        }
        latest_helper = helper.or(latest_helper);
        if let Some(helper) = latest_helper {
            add(helper, id, label::FROM_HELPER);
        }
        // An indeterminate transaction may take effect after the next transaction of its process.
        let before = if history.is_committed(id) {
            latest_of_process.insert(stored.process, id)
        } else {
            latest_of_process.get(&stored.process).copied()
        };
        if let Some(before) = before {
            add(before, id, label::SESSION);
        }
    }
}
