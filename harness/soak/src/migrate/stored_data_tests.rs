//! Reads every file that a release has stored, writes it again, and checks that no field or value is lost.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use squall_engine::facts::TraceEvent;
use squall_engine::trial::RunSpec;
use squall_pipeline::explanation::Conclusion;
use squall_pipeline::record::RunRecord;
use squall_pipeline::store::result_file::ResultFile;

use crate::code_coverage::SoakCoverage;
use crate::soak::assertions::SeedAssertions;
use crate::soak::{SeedRecord, SoakConfig, usage::SoakUsage};

/// The places in a plan that a migration changes: the beginning of the path, without indexes, and the last schema that has it.
const MIGRATED: [(&str, u64); 6] = [
    ("/config/workload", 1),
    ("/faults/fault/delay", 1),
    ("/faults/on/event", 1),
    ("/schema", 5),
    ("/config/rules/distinct_clocks", 6),
    ("/config/rules/supervised_services", 6),
];

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

fn written_again<T: Serialize + DeserializeOwned>(stored: &Value) -> Result<Value, serde_json::Error> {
    serde_json::to_value(serde_json::from_str::<T>(&stored.to_string())?)
}

/// Like [`written_again`], and then words the field `assertions` as the notes that earlier releases had in `remarks`.
fn seed_written_again(stored: &Value) -> Result<Value, serde_json::Error> {
    let mut now = written_again::<SeedRecord>(stored)?;
    let assertions: SeedAssertions = serde_json::from_value(now["assertions"].clone())?;
    let notes = super::assertion_notes::notes(&assertions);
    now["remarks"].as_array_mut().unwrap().extend(notes.into_iter().map(Value::from));
    Ok(now)
}

/// Adds the paths of the values in `then` that `now` lacks. An empty value may be omitted.
fn find_losses(then: &Value, now: &Value, path: String, lost: &mut Vec<String>) {
    match (then, now) {
        (Value::Object(fields), _) => {
            fields
                .iter()
                .for_each(|(name, then)| find_losses(then, &now[name], format!("{path}/{name}"), lost));
        }
        (Value::Array(items), _) => {
            items.iter().enumerate().for_each(|(at, then)| find_losses(then, &now[at], path.clone(), lost));
        }
        _ if then == now || then.is_null() => {}
        _ => lost.push(path),
    }
}

#[test]
fn every_stored_file_is_read_whole() {
    let (mut counts, mut losses) = (BTreeMap::new(), BTreeMap::new());
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released");
    for path in files_below(&released).iter().filter(|path| path.iter().any(|part| part == "results")) {
        let name = path.file_name().unwrap().to_str().unwrap();
        let (kind, again): (_, fn(&Value) -> _) = match name {
            "run.json" => (name, written_again::<RunRecord>),
            "result.json.zst" => (name, written_again::<ResultFile<'static>>),
            "trace.jsonl.zst" => (name, written_again::<TraceEvent>),
            "conclusion.json" => (name, written_again::<Conclusion>),
            "seeds.jsonl" => (name, seed_written_again),
            "soak.json" => (name, written_again::<SoakConfig>),
            "usage.json" => (name, written_again::<SoakUsage>),
            "coverage.json" => (name, written_again::<SoakCoverage>),
            // A merge computes the summary again. Other tests read histories and certificates with the checker.
            _ if name == "summary.json" || !name.ends_with(".json") => continue,
            _ => ("plan.json", written_again::<RunSpec>),
        };
        let mut bytes = fs::read(path).unwrap();
        if name.ends_with(".zst") {
            let compressed = std::mem::take(&mut bytes);
            ruzstd::decoding::StreamingDecoder::new(&compressed[..])
                .unwrap()
                .read_to_end(&mut bytes)
                .unwrap();
        }
        for stored in serde_json::Deserializer::from_slice(&bytes).into_iter::<Value>().map(Result::unwrap) {
            // The first guided soaks stored batches, which `stored_soaks_merge_to_their_sum` reads.
            if kind == "seeds.jsonl" && stored.get("cpu_us").is_none() {
                continue;
            }
            let now = again(&stored).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
            let mut lost = Vec::new();
            find_losses(&stored, &now, String::new(), &mut lost);
            let schema = stored["schema"].as_u64().filter(|_| kind == "plan.json").unwrap_or(u64::MAX);
            lost.retain(|place| {
                !MIGRATED.iter().any(|(start, last)| schema <= *last && place.starts_with(start))
            });
            losses.extend(lost.into_iter().map(|place| (format!("{kind}: {place}"), path.clone())));
            *counts.entry(kind.to_owned()).or_insert(0) += 1;
        }
    }
    assert!(losses.is_empty(), "{losses:#?}");
    assert!(counts.len() == 9 && counts["run.json"] >= 160, "{counts:?}");
}
