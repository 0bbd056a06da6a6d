//! Loads a stored run from its files, so that it can be explained without the system under test or a rerun.

use std::io::Read;
use std::path::Path;

use ruzstd::decoding::StreamingDecoder;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use squall_checker::Violation;
use squall_engine::facts::{TraceCut, TraceEvent};
use squall_engine::systems;
use squall_engine::trial::{Actor, HistoryLine, RunResult, RunSpec};
use squall_files::results::{StoreError, below, read_below};

use super::{BYTES_MAX, ReplayError};
use crate::migrate::old_recording;
use crate::record::RunRecord;
use crate::store::result_file::{HISTORY, RESULT, RESULT_SCHEMA, ResultFile, TRACE, plan_checksum};

/// A run result reconstructed from stored files, which may be incomplete.
#[derive(Clone, Debug)]
pub struct Recording {
    /// The result, with its history and its trace.
    pub result: RunResult,
    /// True if the full result was stored. This is not the case for passing runs or runs from early releases.
    pub is_complete: bool,
    /// Human-readable descriptions of the parts that are missing from the files.
    pub lacking: Vec<String>,
}

impl Recording {
    /// Returns true if the directory contains a full run result.
    pub fn is_in(directory: &Path) -> bool {
        directory.join(RESULT).symlink_metadata().is_ok()
    }
}

/// A line of [`HISTORY`].
#[derive(Deserialize)]
struct WrittenLine {
    index: usize,
    time: u64,
    /// A process number, or the name of the nemesis.
    process: serde_json::Value,
    #[serde(rename = "type")]
    kind: LineKind,
    f: String,
    key: Option<String>,
    value: serde_json::Value,
    node: Option<String>,
    error: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum LineKind {
    Invoke,
    Ok,
    Fail,
    Info,
}

impl From<WrittenLine> for HistoryLine {
    fn from(line: WrittenLine) -> Self {
        let WrittenLine { index, time, process, kind, f, key, value, node, error } = line;
        let process = process.as_u64().map_or(Actor::Nemesis("nemesis"), Actor::Process);
        let kind = match kind {
            LineKind::Invoke => "invoke",
            LineKind::Ok => "ok",
            LineKind::Fail => "fail",
            LineKind::Info => "info",
        };
        Self { index, time, process, kind, f, key, value, node, error }
    }
}

/// Loads the run stored in a directory, given its plan and record.
///
/// # Errors
///
/// Returns an error if a file is corrupt or belongs to a different run.
pub fn read_recording(
    directory: &Path,
    plan: &RunSpec,
    record: &RunRecord,
) -> Result<Recording, ReplayError> {
    let history = read_below(directory, HISTORY)?;
    let lines = json_lines::<WrittenLine>(&directory.join(HISTORY), &history, "a history")?
        .into_iter()
        .map(Into::into)
        .collect();
    let trace: Vec<TraceEvent> = json_lines(
        &directory.join(TRACE),
        &read_decompressed(directory, TRACE)?.unwrap_or_default(),
        "a trace",
    )?;
    let mut lacking = Vec::new();
    // Turmoil never records messages.
    if trace.is_empty() && plan.config.mode != systems::TURMOIL.mode() {
        lacking.push("its messages".into());
    }
    let (mut result, is_complete) = match read_decompressed(directory, RESULT)? {
        Some(bytes) => (RunResult { lines, trace, ..read_result(directory, &bytes)? }, true),
        None => {
            let log = if below(directory, "log.txt")?.exists() {
                read_below(directory, "log.txt")?
            } else {
                Vec::new()
            };
            lacking.push(old_recording::MISSING_PARTS.into());
            (old_recording::result(plan, record, lines, trace, &String::from_utf8_lossy(&log)), false)
        }
    };
    // Earlier releases dropped the end of a trace when they stored it, and said so only in the record.
    if let Some(last) = result.trace.last().filter(|_| record.trace_omitted > 0 && result.cuts.entries() == 0)
    {
        result.cuts.later = Some(TraceCut { entries: record.trace_omitted, at_us: last.time });
    }
    match contradiction(&result, record) {
        Some(problem) => {
            Err(corrupt_file(directory, &format!("its files are not from the same run: {problem}")))
        }
        None => Ok(Recording { result, is_complete, lacking }),
    }
}

fn read_result(directory: &Path, bytes: &[u8]) -> Result<RunResult, ReplayError> {
    #[derive(Deserialize)]
    struct Head {
        schema: u32,
    }
    let path = &directory.join(RESULT);
    if let Ok(Head { schema }) = serde_json::from_slice(bytes)
        && schema != RESULT_SCHEMA
    {
        let source = std::io::Error::other(format!(
            "it has schema {schema}, which only a later release of squall reads"
        ));
        return Err(StoreError::refused("read", path)(source).into());
    }
    let file: ResultFile<'_> = serde_json::from_slice(bytes)
        .map_err(|error| ReplayError::malformed(path, &error, "a run result"))?;
    if file.plan_checksum != plan_checksum(&read_below(directory, "plan.json")?) {
        let problem =
            "the plan was changed after its run; to run it, copy it to another directory and name the copy";
        return Err(corrupt_file(&directory.join("plan.json"), problem));
    }
    Ok(file.result.into_owned())
}

/// Returns the first inconsistency within a result, or between the result and its record. Explanations assume that
/// there is none.
fn contradiction(result: &RunResult, record: &RunRecord) -> Option<&'static str> {
    let counts = record.run.operations;
    let ended =
        result.lines.iter().filter(|line| matches!(line.process, Actor::Process(_)) && line.kind == "ok");
    if result.digest != record.run.digest || result.verdict() != record.run.verdict {
        return Some("the result has a different digest or verdict than run.json");
    }
    if ended.count() as u64 != counts.ok {
        return Some("the history has a different number of operations than run.json");
    }
    let begun = result.lines.iter().filter(|line| line.kind == "invoke").count();
    let is_missing = |violation: &Violation| {
        let ends = violation.edges.iter().flat_map(|edge| [edge.from, edge.to]);
        violation.operations.iter().copied().chain(ends).any(|id| id.index() >= begun)
    };
    if result.findings.violations().any(is_missing) {
        return Some("a violation refers to an operation that is not in the history");
    }
    if !result.lines.is_sorted_by_key(|line| line.time) || !result.trace.is_sorted_by_key(|event| event.time)
    {
        return Some("the history or the trace is not in chronological order");
    }
    result
        .node_events
        .iter()
        .any(|event| event.server >= result.nodes.len())
        .then_some("an event refers to an unknown server")
}

fn corrupt_file(path: &Path, problem: &str) -> ReplayError {
    ReplayError::Malformed {
        path: path.to_owned(),
        line: 1,
        column: 1,
        message: problem.into(),
        what: "the unchanged files of a run",
    }
}

/// Reads and decompresses a Zstandard file. Returns `None` if it does not exist.
fn read_decompressed(directory: &Path, name: &str) -> Result<Option<Vec<u8>>, ReplayError> {
    let path = below(directory, name)?;
    if !path.exists() {
        return Ok(None);
    }
    let (compressed, mut bytes) = (read_below(directory, name)?, Vec::new());
    let decoder = StreamingDecoder::new(compressed.as_slice())
        .map_err(|error| corrupt_file(&path, &format!("it is not compressed by Zstandard: {error}")))?;
    decoder
        .take(BYTES_MAX + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| corrupt_file(&path, &format!("it is corrupt: {error}")))?;
    if bytes.len() as u64 > BYTES_MAX {
        return Err(corrupt_file(&path, &format!("it holds more than {BYTES_MAX} bytes")));
    }
    Ok(Some(bytes))
}

fn json_lines<T: DeserializeOwned>(
    path: &Path,
    bytes: &[u8],
    what: &'static str,
) -> Result<Vec<T>, ReplayError> {
    let values = serde_json::Deserializer::from_slice(bytes).into_iter().collect::<Result<_, _>>();
    values.map_err(|error| ReplayError::malformed(path, &error, what))
}
