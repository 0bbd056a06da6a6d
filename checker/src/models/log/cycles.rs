//! Finds transactions that poll each other's records (G1c). A consumer sees a record only after its transaction has committed.
//!
//! ```text
//! poll -> q: [0 2], send p 1        poll -> p: [0 1], send q 2        each would have to commit first
//! ```
//!
//! A transaction that polls its own record also forms a cycle.

use super::{KeyUse, LogHistory, NAME, UsesByKey};
use crate::ending::Ending;
use crate::hash::HashMap;
use crate::history::{OpId, op_id};
use crate::models::refutation::Explanation;
use crate::phrases::{brief, by_process, edge};
use crate::value::Value;
use crate::verdict::{EdgeKind, Violation, ViolationKind};

/// The origin of a polled record: the sending transaction, the key and the value.
type PolledFrom<'h> = (OpId, &'h str, &'h Value);

/// Finds a cycle of transactions that poll each other's records, and reports it on one of the keys involved.
pub(super) fn find(history: &LogHistory, keys: &UsesByKey<'_>) -> Option<Violation> {
    let sources = sources(history, keys);
    // Iterative depth-first search. Each path entry is a transaction and the number of its edges already followed.
    let (mut is_done, mut depths) = (vec![false; sources.len()], vec![None; sources.len()]);
    for start in 0..sources.len() {
        let mut path = vec![(start, 0)];
        while let Some(&(reader, followed)) = path.last() {
            let depth = path.len() - 1;
            let Some((sender, ..)) = sources[reader].get(followed).filter(|_| !is_done[reader]) else {
                (is_done[reader], depths[reader]) = (true, None);
                path.pop();
                continue;
            };
            (depths[reader], path[depth].1) = (Some(depth), followed + 1);
            if let Some(depth) = depths[sender.index()] {
                let link =
                    |(reader, followed): &(usize, usize)| (op_id(*reader), sources[*reader][*followed - 1]);
                return Some(explain(history, &path[depth..].iter().rev().map(link).collect::<Vec<_>>()));
            }
            path.push((sender.index(), 0));
        }
    }
    None
}

/// For each transaction that did not fail, returns the records it polled that have a unique sender.
fn sources<'h>(history: &LogHistory, keys: &UsesByKey<'h>) -> Vec<Vec<PolledFrom<'h>>> {
    let mut sources = vec![Vec::new(); history.operations.len()];
    for (key, uses) in keys {
        let uses = || uses.iter().filter(|(id, _)| history.get(*id).ending != Ending::Fail);
        let mut senders: HashMap<&Value, Option<OpId>> = HashMap::default();
        for (id, key_use) in uses() {
            if let KeyUse::Send { value, .. } = key_use {
                let sender = history.get(*id).is_transaction.then_some(*id);
                senders.entry(value).and_modify(|sender| *sender = None).or_insert(sender);
            }
        }
        for (id, key_use) in uses().filter(|(id, _)| history.get(*id).is_transaction) {
            let KeyUse::Poll { records, .. } = key_use else { continue };
            let sent = records.iter().filter_map(|(_, value)| Some(((*senders.get(value)?)?, *key, value)));
            sources[id.index()].extend(sent);
        }
    }
    sources
}

/// Explains a cycle, in which each transaction sends what the next one polls.
fn explain(history: &LogHistory, cycle: &[(OpId, PolledFrom<'_>)]) -> Violation {
    let by = |id: OpId| by_process(&history.describe(id), history.get(id).process);
    let link = |(reader, (sender, key, value)): &(OpId, PolledFrom<'_>)| {
        let reason =
            format!("{} polled {} of {key}, sent in {}", by(*reader), brief(&value.to_string()), by(*sender));
        edge(*sender, *reader, EdgeKind::WriteRead, reason, Vec::new())
    };
    let (first, (_, key, _)) = cycle[0];
    let explanation = if cycle.len() == 1 {
        let message = format!("{} polled its own record of {key} before it had committed", by(first));
        Explanation::from_steps(ViolationKind::PrecommittedRead, message, Vec::new())
    } else {
        let message = format!(
            "{} transactions poll each other's records, so one was read before it committed; one is {}",
            cycle.len(),
            by(first)
        );
        Explanation::from_cycle(ViolationKind::G1c, message, cycle.iter().map(link).collect())
    };
    let wrong = (cycle.len() == 1).then_some(first);
    explanation.violation(NAME, Some(key), wrong, cycle.iter().map(|(reader, _)| *reader).collect())
}
