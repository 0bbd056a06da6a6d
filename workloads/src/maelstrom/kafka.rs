//! Consumer logic and offset checks for the `kafka` workload.
//!
//! A poll specifies the next offset for several logs, a commit specifies the last offset polled from each, and an
//! assign resumes from the committed offsets. Arguments and results are maps keyed by log, as in Maelstrom's messages.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use squall_checker::{CheckKind, Completion, History, OpId, Operation, Violation, ViolationKind};

use super::{MaelstromOp, MaelstromStep, MaelstromWorkload, Observations};
use crate::decide::Draw;
use crate::script::weighted;

/// The maximum number of keys per scripted request.
const KEYS_MAX: usize = 4;
/// The maximum number of keys per final read.
const FINAL_KEYS_MAX: usize = 8;

/// Generates a random script step.
pub(super) fn draw(draw: &mut Draw) -> MaelstromStep {
    let slot = MaelstromWorkload::Kafka.key_table().slot(draw);
    match weighted(draw, &[(45, "send"), (35, "poll"), (12, "commit"), (8, "assign")]) {
        "send" => MaelstromStep::Send { slot },
        "poll" => MaelstromStep::Poll { slot },
        "commit" => MaelstromStep::Commit { slot },
        _ => MaelstromStep::Assign { slot },
    }
}

fn request(function: &'static str, offsets: impl Iterator<Item = (u64, u64)>) -> MaelstromOp {
    MaelstromOp::new(function, None, offsets.map(|(key, offset)| (key.to_string(), json!(offset))).collect())
}

/// Builds an `assign` operation, which fetches the committed offsets for `keys`.
pub(super) fn assign(keys: impl Iterator<Item = u64>) -> MaelstromOp {
    MaelstromOp::new("assign", None, keys.map(|key| key.to_string()).collect())
}

/// Builds the operation for a consumer step, covering `key` and the newest other keys that the client knows. A commit
/// becomes a poll if the client has not polled anything yet.
pub(super) fn operation(step: &MaelstromStep, key: u64, seen: &Observations) -> MaelstromOp {
    let others = seen.positions.keys().rev().copied().filter(|other| *other != key);
    let keys: Vec<u64> = [key].into_iter().chain(others).take(KEYS_MAX).collect();
    let mut polled = keys.iter().filter_map(|key| Some((*key, *seen.polled.get(key)?))).peekable();
    match step {
        MaelstromStep::Assign { .. } => assign(keys.iter().copied()),
        MaelstromStep::Commit { .. } if polled.peek().is_some() => request("commit", polled),
        _ => request("poll", keys.iter().map(|key| (*key, seen.positions.get(key).copied().unwrap_or(0)))),
    }
}

/// Iterates over the entries of a JSON object, parsing its keys as numbers.
fn entries(map: &Json) -> impl Iterator<Item = (u64, &Json)> {
    map.as_object().into_iter().flatten().filter_map(|(key, value)| Some((key.parse().ok()?, value)))
}

/// Iterates over the offsets of polled records.
fn offsets(records: &Json) -> impl Iterator<Item = u64> {
    records.as_array().into_iter().flatten().filter_map(|record| record[0].as_u64())
}

/// Updates a client's offsets from an operation's result.
pub(super) fn remember(seen: &mut Observations, op: &MaelstromOp, ret: &Json) {
    if op.function == "assign" {
        let keys = op.value.as_array().into_iter().flatten().filter_map(Json::as_str);
        seen.positions
            .extend(keys.filter_map(|key| Some((key.parse().ok()?, ret[key].as_u64().unwrap_or(0)))));
    }
    if op.function == "poll" {
        for (key, _) in entries(&op.value) {
            let last = offsets(&ret[key.to_string()]).max();
            seen.polled.extend(last.map(|last| (key, last)));
            let position = seen.positions.entry(key).or_default();
            *position = last.map_or(*position, |last| last.saturating_add(1));
        }
    }
}

/// Returns the final reads. For each batch of logs, an assign resets the consumer and a poll reads from the beginning.
pub(super) fn final_reads(issued: &[MaelstromOp]) -> Vec<MaelstromOp> {
    let mut keys: Vec<u64> = issued.iter().filter_map(|op| op.key).collect();
    keys.sort_unstable();
    keys.dedup();
    let reads =
        |keys: &[u64]| [assign(keys.iter().copied()), request("poll", keys.iter().map(|key| (*key, 0)))];
    keys.chunks(FINAL_KEYS_MAX).flat_map(reads).collect()
}

/// Returns the follow-up to the poll `op`, or `None` if it returned no new records.
pub(super) fn next_poll(op: &MaelstromOp, ret: &Json) -> Option<MaelstromOp> {
    let next = |(key, from): (u64, &Json)| {
        let last = offsets(&ret[key.to_string()]).max().filter(|last| Some(*last) >= from.as_u64())?;
        Some((key, last.checked_add(1)?))
    };
    let mut positions = entries(&op.value).filter_map(next).peekable();
    (op.function == "poll" && positions.peek().is_some()).then(|| request("poll", positions))
}

fn of_function<'a>(
    history: &'a History<MaelstromOp, Json>,
    function: &'a str,
) -> impl Iterator<Item = (OpId, &'a Operation<MaelstromOp, Json>)> {
    history.iter().filter(move |(_, operation)| operation.op.function == function)
}

/// Returns true if records were acknowledged and no poll has returned any.
pub(super) fn is_nothing_polled(history: &History<MaelstromOp, Json>) -> bool {
    let mut polled = of_function(history, "poll").filter_map(|(_, poll)| poll.ret()).flat_map(entries);
    of_function(history, "send").any(|(_, send)| send.ret().is_some())
        && polled.all(|(_, records)| offsets(records).next().is_none())
}

/// Finds a committed offset at which a consumer would skip records.
///
/// ```text
/// commit {"k": 2}      assign ["k"] -> {"k": 4}      the record at offset 3 is never processed
/// ```
///
/// A listed offset may be at most one past the highest offset committed. Before the first commit, it may be at most the
/// first record's offset. Lower offsets are allowed, since they only cause records to be processed twice.
pub(super) fn wrong_committed_offset(history: &History<MaelstromOp, Json>) -> Option<Violation> {
    let mut commits: BTreeMap<u64, Vec<(u64, u64, OpId)>> = BTreeMap::new();
    for (id, commit) in
        of_function(history, "commit").filter(|(_, commit)| commit.completion != Completion::Fail)
    {
        for (key, offset) in entries(&commit.op.value) {
            commits
                .entry(key)
                .or_default()
                .extend(offset.as_u64().map(|offset| (commit.invoked, offset, id)));
        }
    }
    let mut first_records: BTreeMap<u64, (u64, OpId)> = BTreeMap::new();
    for (id, send) in of_function(history, "send") {
        let (Some(key), Some(offset)) = (send.op.key, send.ret().and_then(Json::as_u64)) else { continue };
        first_records
            .entry(key)
            .and_modify(|first| *first = (offset, id).min(*first))
            .or_insert((offset, id));
    }
    of_function(history, "assign").find_map(|(id, assign)| {
        entries(assign.ret()?).find_map(|(key, listed)| {
            let listed = listed.as_u64()?;
            let earlier = commits.get(&key).into_iter().flatten().filter(|(at, ..)| Some(*at) < assign.returned);
            let (proof, reason) = match earlier.max_by_key(|(_, offset, _)| *offset) {
                Some((_, offset, commit)) if listed > offset.saturating_add(1) => {
                    (*commit, format!("the highest offset that clients had committed was {offset}"))
                }
                Some(_) => return None,
                None => {
                    let (offset, send) = first_records.get(&key).filter(|(offset, _)| *offset < listed)?;
                    (*send, format!("no client had committed the record at offset {offset}"))
                }
            };
            let text = format!(
                "list_committed_offsets returned offset {listed} for key {key}, but {reason}: a consumer that continues \
                 there skips records"
            );
            let violation = Violation::of(CheckKind::CommittedOffsets, ViolationKind::BeyondCommit, text).with_wrong_operation(Some(id));
            Some(Violation { key: Some(key.to_string()), operations: vec![proof, id], ..violation })
        })
    })
}
