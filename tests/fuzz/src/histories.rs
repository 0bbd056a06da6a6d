//! Fuzz target that parses the input as a recorded history, then checks, verifies and converts it.
//!
//! The first input byte selects the history format. Every verdict must come with a proof that the verifier accepts, and
//! converting a history must not change its verdict.

#![no_main]

use libfuzzer_sys::fuzz_target;
use squall_checker::format::{Format, Limits, Recording, read};
use squall_checker::judge::{CertifiedVerdict, JudgeOptions, Model, judge_recording};
use squall_checker::{Bounds, Verdict};

fuzz_target!(|input: &[u8]| {
    let Some((first, bytes)) = input.split_first() else { return };
    // The one extra value selects automatic format detection.
    let format = Format::ALL.get(usize::from(*first) % (Format::ALL.len() + 1)).copied();
    let Ok(recording) = read("fuzzed", bytes, format, Limits::default()) else { return };
    let Some((model, verdict)) = judged(&recording, None) else { return };
    for format in Format::ALL {
        let Ok(text) = recording.converted(format) else { continue };
        let converted = read("converted", text.as_bytes(), Some(format), Limits::default());
        let converted =
            converted.unwrap_or_else(|error| panic!("a converted history cannot be read: {error}\n{text}"));
        assert_eq!(
            judged(&converted, Some(model)),
            Some((model, verdict)),
            "converted to {}:\n{text}",
            format.name()
        );
    }
});

/// Checks a history, verifies the proof, and returns the model and verdict. Returns `None` if no model fits or a limit
/// is reached.
fn judged(recording: &Recording<'_>, model: Option<Model>) -> Option<(Model, Verdict)> {
    let options = JudgeOptions { model, ..JudgeOptions::default() };
    // Small histories reach all code paths and keep fuzzing throughput high.
    let bounds =
        Bounds { steps_max: 2_000, memory_bytes_max: 1 << 24, certificates: true, ..Bounds::default() };
    let judged = judge_recording(recording, &options, &bounds).ok()?;
    if judged.outcome.verdict == Verdict::Unknown {
        return None;
    }
    let certified = CertifiedVerdict::new(recording, &options, &judged);
    match certified.verify(recording, judged.model, &bounds).expect("the model has read this history before")
    {
        Ok(()) => {}
        Err(reason) if reason.is_undecided() || judged.outcome.verdict == Verdict::Vacuous => {}
        Err(reason) => panic!("{} is not proven: {reason}", judged.outcome.verdict),
    }
    Some((judged.model, judged.outcome.verdict))
}
