//! Checks recorded histories and verifies the certificate of every verdict.

use squall_checker::Bounds;
use squall_checker::format::Recording;
use squall_checker::judge::{JudgeError, JudgeOptions, RecordingVerdict, judge};

use super::certified;

/// Calls [`judge`] and verifies every verdict.
pub(crate) fn judged<'a>(
    name: &'a str,
    text: &'a str,
    options: &JudgeOptions,
    bounds: &Bounds<'_>,
) -> Result<(Recording<'a>, RecordingVerdict<'a>), JudgeError> {
    let bounds = Bounds { certificates: true, ..bounds.clone() };
    let (recorded, judged) = judge(name, text.as_bytes(), options, &bounds)?;
    certified::verify(&recorded, options, &judged);
    match judged.history.verify(&judged.outcome, &Bounds::default()) {
        Ok(()) => Ok((recorded, judged)),
        Err(error) => panic!("{error}: {:.2000} of {text:.2000}", format!("{:#?}", judged.outcome)),
    }
}
