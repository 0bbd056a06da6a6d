//! Labels the messages of a run with a user's decoder command, which answers each JSON line with one line of text.
//!
//! The command must come from the command line. A stored result is untrusted, and only supplies the payloads.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use serde_json::json;
use squall_engine::trial::RunResult;

use crate::clocks::Stopwatch;
use crate::model_program::ModelProcess;

/// The time limit for decoding all messages of a run.
const TIME_MAX: Duration = Duration::from_mins(5);

/// Replaces the labels of the messages that the decoder recognizes.
///
/// # Errors
///
/// Fails if the run has no payloads, or if the decoder does not start, exits early or exceeds a limit.
pub fn decode_messages(command: &str, result: &mut RunResult) -> anyhow::Result<()> {
    let words = shlex::split(command).filter(|words| !words.is_empty());
    let words =
        words.context("--decoder needs a command with balanced quotes, such as \"python3 decode.py\"")?;
    let mut decoder =
        ModelProcess::start(&words, None).with_context(|| format!("cannot start the decoder `{command}`"))?;
    let stopwatch = Stopwatch::start();
    let mut labels: BTreeMap<usize, Option<String>> = BTreeMap::new();
    for entry in &mut result.trace {
        let Some(content) = &mut entry.content else { continue };
        let Some((connection, excerpt)) = content.excerpt_mut() else { continue };
        let Some(segment) = &excerpt.segment else { continue };
        let id = segment.id;
        if let Some(label) = labels.get(&id) {
            excerpt.label.clone_from(label);
            continue;
        }
        let query = json!({
            "from": entry.node,
            "to": entry.peer,
            "connection": connection.map(|[node, restarts, number]| format!("{node}.{restarts}.{number}")),
            "is_reply": segment.is_reply,
            "offset": segment.offset,
            "length": excerpt.bytes,
            "base64": segment.head,
        });
        let label = decoder.ask(&query.to_string()).map_err(|error| anyhow!("the decoder {error}"))?;
        ensure!(
            stopwatch.wall() < TIME_MAX,
            "the decoder took more than {TIME_MAX:?}; try it on the shrunk run"
        );
        if !label.trim().is_empty() {
            excerpt.set_label(&label);
        }
        labels.insert(id, excerpt.label.clone());
    }
    ensure!(
        !labels.is_empty(),
        "this run has no payloads to decode; --decoder needs a run of servers that exchange data, stored by this version"
    );
    Ok(())
}
