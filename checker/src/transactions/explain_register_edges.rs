//! Explains write-write and read-write dependencies on registers.
//!
//! Each explanation refers to one register state: the one that the edge's source transaction read or wrote. The writers
//! leading to a state form a chain as long as each read the value that it overwrote, so that no other write can come
//! between them:
//!
//! ```text
//! T0: read x -> nil, write x 1
//! T1: read x -> 1, write x 2      the chain of 2: nil, T0, T1
//! T2: write x 3                   comes after the whole chain
//! ```

use super::explain_edges::{EdgeExplainer, EdgeReason};
use super::graph::label;
use super::read_anomalies::describe_read;
use super::shortest_cycle::TransactionEdge;

/// The read-modify-write chain that produced a register state, latest writer first.
struct WriterChain {
    writers: Vec<u32>,
    values: Vec<u32>,
    /// True if the first writer of the chain read the initial nil.
    from_nil: bool,
}

/// The register state that an edge's explanation refers to.
struct RegisterState {
    value: Option<u32>,
    chain: WriterChain,
    /// Describes how the edge's source transaction read or wrote this state.
    description: String,
}

/// Explains a dependency edge between two register transactions.
pub(super) fn reason(explainer: &EdgeExplainer<'_>, edge: TransactionEdge) -> Option<EdgeReason> {
    let is_anti_dependency = edge.label & label::ANTI_DEPENDENCY != 0;
    // A write dependency needs a key that both transactions wrote.
    let is_written = |key: &u32| {
        let writes = |id: u32| !explainer.written(id, *key).is_empty();
        writes(edge.to) && (is_anti_dependency || writes(edge.from))
    };
    let if_real_time = matches!(edge.label, label::WW_IF_REAL_TIME | label::RW_IF_REAL_TIME);
    let by_key = if if_real_time { by_real_time } else { by_snapshot };
    let mut keys = explainer.keys(edge.from).into_iter().filter(is_written);
    let (reason, evidence) = keys.find_map(|key| by_key(explainer, key, edge))?;
    Some(explainer.with_proof_of_effect(edge.to, reason, evidence))
}

/// Returns the state that the edge's source read (for an anti-dependency) or wrote (for a write dependency).
fn state(explainer: &EdgeExplainer<'_>, key: u32, edge: TransactionEdge) -> Option<RegisterState> {
    let (history, from) = (explainer.history, edge.from);
    let read = explainer.read(from, key);
    let mut chain = WriterChain { writers: Vec::new(), values: Vec::new(), from_nil: false };
    if edge.label & label::ANTI_DEPENDENCY != 0 {
        let external = read?.external;
        let value = external.first().copied();
        follow(explainer, key, value, &mut chain);
        let description = format!("T{from} {}", describe_read(history, key, external));
        return Some(RegisterState { value, chain, description });
    }
    let own = *explainer.written(from, key).last()?;
    chain.writers.push(from);
    // A read of a value that others wrote too need not have observed this write.
    chain.values.extend(explainer.writer(key, own).map(|_| own));
    if let Some(read) = read {
        follow(explainer, key, read.external.first().copied(), &mut chain);
    }
    let description = format!("T{from} wrote {} to {}", history.value(own), history.key(key));
    Some(RegisterState { value: Some(own), chain, description })
}

/// Explains an edge implied by snapshot isolation: both transactions read the same state, or the source's state
/// descends from the initial nil through a read-modify-write chain.
fn by_snapshot(explainer: &EdgeExplainer<'_>, key: u32, edge: TransactionEdge) -> Option<EdgeReason> {
    let TransactionEdge { from, to, .. } = edge;
    let history = explainer.history;
    let written = history.value(*explainer.written(to, key).last()?);
    let name = history.key(key);
    if let (Some(one), Some(other)) = (explainer.read(from, key), explainer.read(to, key))
        && one.external == other.external
        && one.external.iter().all(|value| explainer.writer(key, *value).is_some())
    {
        let read = describe_read(history, key, one.external);
        let reason = match explainer.written(from, key).last() {
            Some(own) => {
                let own = history.value(*own);
                format!("T{from} {read} and wrote {own}, and T{to} {read} too and wrote {written}")
            }
            None => format!("T{from} {read}, and T{to} {read} too and overwrote it with {written}"),
        };
        return Some((reason, Vec::new()));
    }
    let RegisterState { chain, description, .. } = state(explainer, key, edge)?;
    if !chain.from_nil || chain.writers.contains(&to) {
        return None;
    }
    let reason = match chain.writers.as_slice() {
        [] => format!("{description}, before T{to} wrote {written} to it"),
        [only] if *only == from => {
            let initial = history.observed_value(key, &[]);
            format!(
                "T{from} read {name} as {initial}; {description}, so that the {written} of T{to} came later"
            )
        }
        writers => format!(
            "{description}; {name} had gone from {} to that by {}, each of which read what it overwrote, so that the {written} of T{to} came later",
            history.observed_value(key, &[]),
            names(writers)
        ),
    };
    Some((reason, chain.writers.into_iter().filter(|id| *id != from).collect()))
}

/// Explains an edge implied by real-time order: a writer in the source state's read-modify-write chain finished before
/// the target transaction began.
fn by_real_time(explainer: &EdgeExplainer<'_>, key: u32, edge: TransactionEdge) -> Option<EdgeReason> {
    let TransactionEdge { from, to, .. } = edge;
    let history = explainer.history;
    let written = history.value(*explainer.written(to, key).last()?);
    let RegisterState { value, chain, description } = state(explainer, key, edge)?;
    let invoked = history.stored(to).invoked;
    let finished = |id: &u32| history.stored(*id).returned < invoked;
    let readers = explainer.reads(key).iter().filter(|read| match read.external.first() {
        Some(value) => explainer.contains(&chain.values, *value),
        None => chain.from_nil,
    });
    let member = chain.writers.iter().copied().chain(readers.map(|read| read.reader)).find(finished)?;
    (!chain.writers.contains(&to)).then_some(())?;
    let was = history.observed_value(key, value.as_slice());
    let name = history.key(key);
    let reason = match chain.writers.first() {
        Some(writer) if *writer == member => {
            format!(
                "{description}; T{member}, which wrote it, had finished before T{to} began, which wrote {written} to {name}"
            )
        }
        _ => format!(
            "{description}; {name} held {was}, or what it came from, when T{member} finished, before T{to} began, which wrote {written} to {name}"
        ),
    };
    let evidence = chain.writers.into_iter().chain([member]).filter(|id| *id != from);
    Some((reason, evidence.collect()))
}

/// Extends `chain` backwards from `state` until it reaches an unknown writer or the initial nil.
fn follow(explainer: &EdgeExplainer<'_>, key: u32, mut state: Option<u32>, chain: &mut WriterChain) {
    while let Some(value) = state {
        // Other transactions can observe only the last value that a transaction writes to a key.
        let is_visible = |writer: &u32| explainer.written(*writer, key).last() == Some(&value);
        let writer = explainer.writer(key, value).filter(is_visible);
        let Some(writer) = writer.filter(|writer| !explainer.contains(&chain.writers, *writer)) else {
            return;
        };
        chain.writers.push(writer);
        chain.values.push(value);
        match explainer.read(writer, key) {
            Some(read) => state = read.external.first().copied(),
            None => return,
        }
    }
    chain.from_nil = true;
}

fn names(writers: &[u32]) -> String {
    let names: Vec<String> = writers.iter().rev().map(|id| format!("T{id}")).collect();
    match names.as_slice() {
        [first, .., last] if names.len() > 4 => format!("{first}, …, {last}"),
        _ => names.join(", "),
    }
}
