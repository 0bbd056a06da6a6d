//! Reads the plan back from a run's page, so that the page alone reproduces the run.
//!
//! A page is untrusted input. It says nothing about which program to start.

use base64::Engine as _;
use miniz_oxide::inflate::decompress_to_vec_zlib_with_limit;
use serde::Deserialize;

use crate::explanation::Explanation;

/// The tag that precedes a page's data in `page/report.html`.
const DATA_TAG: &str = "<script type=\"application/json\" id=\"data\">";
/// The maximum size of the compressed parts after decompression, in bytes.
const UNPACKED_BYTES_MAX: usize = 256 << 20;

/// What a page says about its run.
#[derive(Clone, Debug)]
pub struct StoredPage {
    /// The text of the run's `plan.json`.
    pub plan: String,
    /// The digest of the run.
    pub digest: Option<String>,
    /// The explanation, if the run failed.
    pub explanation: Option<Explanation>,
}

/// The error returned for a page from which no plan can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PageError {
    /// The page is not that of a run, or was changed.
    #[error("this page is not the report of a run, or is corrupt; pass the unchanged report.html of a run")]
    Corrupt,
    /// The page shows a recorded history, or an earlier release wrote it.
    #[error(
        "this report has no plan, because it shows a recorded history or is older than Squall 0.2; pass the directory of a run"
    )]
    NoPlan,
}

impl StoredPage {
    /// Returns true if a file with this text is HTML rather than a plan.
    pub fn is_page(text: &str) -> bool {
        text.trim_start().starts_with('<')
    }

    /// Reads a page.
    ///
    /// # Errors
    /// Returns an error if the page is corrupt or has no plan.
    pub fn parse(page: &str) -> Result<Self, PageError> {
        let (data, LargeParts { plan }) = decoded(page).ok_or(PageError::Corrupt)?;
        Ok(Self {
            plan: plan.ok_or(PageError::NoPlan)?,
            digest: data.meta.trace_digest,
            explanation: data.story,
        })
    }
}

#[derive(Deserialize)]
struct EmbeddedData {
    meta: Meta,
    story: Option<Explanation>,
    packed: String,
}

#[derive(Deserialize)]
struct Meta {
    trace_digest: Option<String>,
}

#[derive(Deserialize)]
struct LargeParts {
    plan: Option<String>,
}

fn decoded(page: &str) -> Option<(EmbeddedData, LargeParts)> {
    let (json, _) = page.split_once(DATA_TAG)?.1.split_once("</script>")?;
    let data: EmbeddedData = serde_json::from_str(json).ok()?;
    let packed = base64::engine::general_purpose::STANDARD.decode(&data.packed).ok()?;
    let unpacked = decompress_to_vec_zlib_with_limit(&packed, UNPACKED_BYTES_MAX).ok()?;
    Some((data, serde_json::from_slice(&unpacked).ok()?))
}
