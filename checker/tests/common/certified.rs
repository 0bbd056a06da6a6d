//! Round-trips certificates and tampers with them. A modified file must never prove a different verdict or cause a
//! panic.

use squall_checker::format::Recording;
use squall_checker::judge::{CertifiedVerdict, JudgeOptions, RecordingVerdict};
use squall_checker::{Bounds, NotProven, Verdict};

/// The limit, per history, on the number of tampered files multiplied by the number of operations.
const ATTACKS_MAX: usize = 2_000;

/// Verifies a verdict from its serialized certificates, then tries tampered copies of them.
pub(crate) fn verify(recorded: &Recording<'_>, options: &JudgeOptions, judged: &RecordingVerdict<'_>) {
    let certified = CertifiedVerdict::new(recorded, options, judged);
    let text = serde_json::to_string(&certified).unwrap();
    let answer = verify_text(recorded, &text).expect("it can be read");
    assert!(answer.is_ok() || certified.verdict == Verdict::Unknown, "{answer:?}: {text:.2000}");
    // Tampering dominates the run time, so runs with millions of histories can skip it.
    if std::env::var_os("SQUALL_NO_ATTACKS").is_some() {
        return;
    }
    if certified.verdict != Verdict::Unknown {
        let verdict = format!(r#""verdict":"{}""#, certified.verdict);
        let other = if certified.verdict == Verdict::Invalid { "valid" } else { "invalid" };
        let lie = text.replace(&verdict, &format!(r#""verdict":"{other}""#));
        for lie in changed_numbers(&lie, recorded.len()).chain([lie.clone()]) {
            let answer = verify_text(recorded, &lie);
            assert!(!matches!(answer, Some(Ok(()))), "it proves the opposite: {lie:.2000}");
        }
    }
    changed_numbers(&text, recorded.len()).for_each(|changed| drop(verify_text(recorded, &changed)));
}

/// Verifies the contents of a certificate file. Returns `None` if they cannot be parsed.
fn verify_text(recorded: &Recording<'_>, text: &str) -> Option<Result<(), NotProven>> {
    let certified: CertifiedVerdict = serde_json::from_str(text).ok()?;
    let (_, model) = certified.format_and_model().ok()?;
    certified.verify(recorded, model, &Bounds::default()).ok()
}

/// Returns copies of `text`, each with one number changed.
fn changed_numbers(text: &str, operations: usize) -> impl Iterator<Item = String> + '_ {
    let is_digit = |at: usize| text.as_bytes().get(at).is_some_and(u8::is_ascii_digit);
    let starts: Vec<usize> = (1..text.len()).filter(|at| is_digit(*at) && !is_digit(at - 1)).collect();
    let every = (starts.len() * 5 * operations).div_ceil(ATTACKS_MAX).max(1);
    let numbers = ["0", "3", "4294967295", "18446744073709551615", "-1"];
    let changes = starts.into_iter().flat_map(move |start| numbers.map(|number| (start, number)));
    changes.step_by(every).map(move |(start, number)| {
        let end = (start..).find(|at| !is_digit(*at)).expect("the text ends with a bracket");
        format!("{}{number}{}", &text[..start], &text[end..])
    })
}
