//! The file that stores a run result, excluding the history and trace.

use std::borrow::Cow;

use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde::{Deserialize, Serialize};
use squall_engine::trial::RunResult;

/// The file names of the history, the trace and the rest of the run result.
pub(crate) const HISTORY: &str = "history.jsonl";
pub(crate) const TRACE: &str = "trace.jsonl.zst";
pub(crate) const RESULT: &str = "result.json.zst";

/// The schema version of [`RESULT`].
pub(crate) const RESULT_SCHEMA: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
pub struct ResultFile<'a> {
    schema: u32,
    /// The [`plan_checksum`] of the plan that produced this result, used to detect later edits to the plan.
    pub(crate) plan_checksum: u32,
    pub(crate) result: Cow<'a, RunResult>,
}

/// Serializes and compresses a run result into the contents of [`RESULT`].
pub(super) fn compressed_result(plan: &str, result: &RunResult) -> Vec<u8> {
    let file = ResultFile {
        schema: RESULT_SCHEMA,
        plan_checksum: plan_checksum(plan.as_bytes()),
        result: Cow::Borrowed(result),
    };
    compress_to_vec(
        serde_json::to_vec(&file).expect("a result is plain data").as_slice(),
        CompressionLevel::Fastest,
    )
}

/// Returns the checksum of a plan file, ignoring whitespace.
pub(crate) fn plan_checksum(text: &[u8]) -> u32 {
    let visible: Vec<u8> = text.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
    crc32fast::hash(&visible)
}
