//! Fuzz target that treats the input as a soak's result files and merges them into a new directory.
//!
//! The input holds `soak.json`, `seeds.jsonl` and the `run.json` of a failure, separated by zero bytes.

#![no_main]

use std::fs;

use libfuzzer_sys::fuzz_target;
use squall_pipeline::experiment::TestedSystem;
use squall_soak::soak::{KnownCauses, MergedRecords, common_config, merge_for};
use squall_soak::store::{MergedDirectory, SoakSource};

fuzz_target!(|input: &[u8]| {
    let mut files = input.split(|byte| *byte == 0);
    let parent = tempfile::tempdir().expect("a directory");
    let soak = parent.path().join("soak");
    let failure = soak.join("failures/one");
    fs::create_dir_all(&failure).expect("a directory");
    for path in [soak.join("soak.json"), soak.join("seeds.jsonl"), failure.join("run.json")] {
        fs::write(path, files.next().unwrap_or_default()).expect("a file");
    }
    let Ok(source) = SoakSource::open(&soak) else { return };
    let sources = [source];
    let Ok(config) = common_config(&sources) else { return };
    let into = parent.path().join("merged");
    let mut directory = MergedDirectory::begin(&into, &config.text()).expect("a new directory");
    let Ok(records) = MergedRecords::read(&sources) else { return };
    let (system, known) = (TestedSystem::built_in(), KnownCauses::default());
    if records.write(&directory).is_ok()
        && let Ok(merged) = merge_for(&system, &sources, &config, &known, &mut directory)
    {
        merged.tally.result(&config, merged.tally.elapsed(), &merged.stored, &into);
    }
});
