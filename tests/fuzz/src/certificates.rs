//! Fuzz target that parses the first line as a certificate and the rest as its history.
//!
//! The verifier must reject any proof whose verdict contradicts the checker's.

#![no_main]

use libfuzzer_sys::fuzz_target;
use squall_checker::format::{Limits, read};
use squall_checker::judge::{CertifiedVerdict, judge_recording};
use squall_checker::{Bounds, Verdict};

fuzz_target!(|input: &[u8]| {
    let Some(end) = input.iter().position(|byte| *byte == b'\n') else { return };
    let (certificate, history) = (&input[..end], &input[end + 1..]);
    let Ok(certified) = serde_json::from_slice::<CertifiedVerdict>(certificate) else { return };
    let Ok((format, model)) = certified.format_and_model() else { return };
    let Ok(recording) = read("fuzzed", history, Some(format), Limits::default()) else { return };
    let bounds = Bounds { steps_max: 100_000, memory_bytes_max: 1 << 24, ..Bounds::default() };
    if !matches!(certified.verify(&recording, model, &bounds), Ok(Ok(()))) {
        return;
    }
    let judged =
        judge_recording(&recording, &certified.options(model), &bounds).expect("the verifier has read it");
    let is_decided = matches!(judged.outcome.verdict, Verdict::Valid | Verdict::Invalid);
    assert!(!is_decided || judged.outcome.verdict == certified.verdict, "a wrong verdict was proven");
});
