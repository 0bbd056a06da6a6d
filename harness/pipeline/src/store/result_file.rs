//! The file that holds everything of a run's result but its history and its trace.

use std::borrow::Cow;

use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde::{Deserialize, Serialize};
use squall_engine::trial::RunResult;

/// The names of the files with the history, the trace, and everything else of a run's result.
pub(crate) const HISTORY: &str = "history.jsonl";
pub(crate) const TRACE: &str = "trace.jsonl.zst";
pub(crate) const RESULT: &str = "result.json.zst";

/// The number of the format of [`RESULT`].
pub(crate) const RESULT_SCHEMA: u32 = 1;

#[derive(Serialize, Deserialize)]
pub(crate) struct ResultFile<'a> {
    schema: u32,
    /// The [`plan_checksum`] of the plan that gave the result. People edit plans.
    pub(crate) plan_checksum: u32,
    pub(crate) result: Cow<'a, RunResult>,
}

/// Returns the contents of [`RESULT`].
pub(super) fn packed_result(plan: &str, result: &RunResult) -> Vec<u8> {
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

/// Returns the checksum of the text of a plan. Spaces and line endings do not count.
pub(crate) fn plan_checksum(text: &[u8]) -> u32 {
    let visible: Vec<u8> = text.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
    crc32fast::hash(&visible)
}
