//! Tests uploading soaks to an object store, using either a local directory or an in-memory S3 bucket.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use crate::common::bucket;
use crate::common::command::{directory, done, squall, stderr};

const SMALL: &str = "soak --nodes 3 --clients 3 --duration 300ms --bug no-deduplication --shrink 0s --vacuous-max 100 --jobs 1";

/// Returns a soak's result lines, keyed by seed, with times and directories removed.
fn lines(soak: &Path) -> BTreeMap<u64, Value> {
    let text = std::fs::read_to_string(soak.join("seeds.jsonl")).expect("lines");
    let line = |line: &str| {
        let mut line: Value = serde_json::from_str(line).expect("a whole line");
        for key in ["elapsed_ms", "cpu_us", "results", "replay"] {
            line.as_object_mut().expect("an object").remove(key);
        }
        (line["seed"].as_u64().expect("a seed"), line)
    };
    text.lines().map(line).collect()
}

/// Returns the URL of a local directory that acts as a bucket.
fn bucket(store: &TempDir) -> String {
    format!("file://{}", store.path().join("bucket").display())
}

fn make_bucket(store: &TempDir) {
    std::fs::create_dir_all(store.path().join("bucket")).expect("made");
}

#[test]
fn a_soak_whose_machine_is_lost_is_resumed_from_its_copy() {
    let (store, first, second, alone) = (directory(), directory(), directory(), directory());
    make_bucket(&store);
    let arguments = format!("{SMALL} --seeds 0..2000 --upload {}", bucket(&store));
    // The soak is killed after the first part is copied, and its directory is deleted.
    let mut command = squall(first.path(), &arguments);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
    let has_part = || walk(store.path()).iter().any(|path| path.ends_with("lines/000001.jsonl"));
    #[expect(clippy::disallowed_methods, reason = "how long another process takes is real time")]
    let began = Instant::now();
    while !has_part() && began.elapsed() < Duration::from_mins(1) && child.try_wait().expect("it").is_none() {
        std::thread::sleep(Duration::from_millis(5));
    }
    child.kill().expect("killed");
    child.wait().expect("gone");
    assert!(has_part(), "nothing was copied: {:?}", walk(store.path()));
    let is_over = walk(store.path()).iter().any(|path| path.ends_with("summary.json"));
    drop(first);

    let output = done(second.path(), &arguments);
    let text = stderr(&output);
    assert!(is_over || text.contains("seeds are finished"), "{text}");
    assert!(text.contains(&format!("uploaded to {}", bucket(&store))), "{text}");
    done(alone.path(), &format!("{SMALL} --seeds 0..2000 --results whole"));
    let whole = soaks(&alone.path().join("whole"));
    let output = done(second.path(), &format!("merge {} --into merged", bucket(&store)));
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let merged = second.path().join("merged");
    assert_eq!(lines(&merged), lines(Path::new(&whole[0])));
    let failures = std::fs::read_dir(merged.join("failures")).expect("failures").count();
    assert!((1..=5).contains(&failures), "{failures} failures of one cause");
    let left = walk(second.path()).iter().any(|path| path.contains(".unfinished"));
    assert!(!left, "the downloaded soaks must be deleted");
}

#[test]
fn shares_are_merged_from_an_object_store() {
    let (store, apart, whole) = (directory(), directory(), directory());
    make_bucket(&store);
    for share in ["0/2", "1/2"] {
        let arguments = format!("{SMALL} --seeds 3..63 --shard {share} --upload {}", bucket(&store));
        let output = done(apart.path(), &arguments);
        assert!(stderr(&output).contains("uploaded to file://"), "{}", stderr(&output));
    }
    done(whole.path(), &format!("{SMALL} --seeds 3..63 --results whole"));
    let output = done(apart.path(), &format!("merge {} --into merged", bucket(&store)));
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let one = soaks(&whole.path().join("whole"));
    assert_eq!(lines(&apart.path().join("merged")), lines(Path::new(&one[0])));
}

#[test]
fn a_soak_is_copied_to_an_s3_bucket_and_merged_from_there() {
    let (first, second) = (directory(), directory());
    let bucket = bucket::Bucket::serve();
    let run = |directory: &TempDir, arguments: &str| {
        bucket.configure(squall(directory.path(), arguments)).output().expect("it runs")
    };
    let output =
        run(&first, &format!("{SMALL} --seeds 0..40 --results whole --upload s3://squall/nightly/all"));
    assert!(stderr(&output).contains("uploaded to s3://squall/nightly/all/soak-"), "{}", stderr(&output));
    for name in ["soak.json", "lines/000001.jsonl", "summary.json", "index.html", "report.html"] {
        let is_there =
            bucket.keys().iter().any(|key| key.starts_with("nightly/all/soak-") && key.ends_with(name));
        assert!(is_there, "no {name} in {:?}", bucket.keys());
    }
    let output = run(&second, "merge s3://squall/nightly/all --into merged");
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let whole = soaks(&first.path().join("whole"));
    assert_eq!(lines(&second.path().join("merged")), lines(Path::new(&whole[0])));
    let output = run(&second, "merge s3://elsewhere --into nothing");
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("elsewhere"), "{}", stderr(&output));
}

/// The remote copy contains duplicates of lines that the local disk lost. A resumed search must ignore them.
#[test]
fn a_guided_soak_whose_machine_is_lost_is_resumed_from_its_copy() {
    const GUIDED: &str =
        "soak --guided --nodes 3 --clients 3 --duration 300ms --bug no-deduplication --seeds 0..40 --jobs 1";
    let (store, first, second) = (directory(), directory(), directory());
    make_bucket(&store);
    let arguments = format!("{GUIDED} --upload {}", bucket(&store));
    let output = done(first.path(), &arguments);
    assert!(stderr(&output).contains("uploaded to file://"), "{}", stderr(&output));
    let copy = PathBuf::from(soaks(&store.path().join("bucket")).remove(0));
    let summary = || {
        let text = std::fs::read_to_string(copy.join("summary.json")).expect("a summary");
        let summary: Value = serde_json::from_str(&text).expect("JSON");
        // The other fields have times and paths.
        let fields = ["verdict", "runs", "corpus", "states", "verdicts", "coverage"]
            .map(|field| summary[field].clone());
        (fields, summary["failures"].as_array().expect("failures").len())
    };
    let before = summary();
    // The soak was killed after its third run, and its disk had lost the first two.
    let parts: Vec<_> = walk(&copy.join("lines"));
    let text: String = parts.iter().map(|part| std::fs::read_to_string(part).expect("a part")).collect();
    parts.iter().for_each(|part| std::fs::remove_file(part).expect("removed"));
    let lines: Vec<&str> = text.lines().collect();
    std::fs::remove_file(copy.join("summary.json")).expect("removed");
    let part = [lines[0], lines[1], lines[0], lines[1], lines[2], ""].join("\n");
    std::fs::write(copy.join("lines/000001.jsonl"), part).expect("written");
    let output = done(second.path(), &arguments);
    assert!(stderr(&output).contains("3 seeds are finished"), "{}", stderr(&output));
    assert_eq!(summary(), before);
    // A seed whose result line is missing from the middle of the file is run again.
    std::fs::remove_file(copy.join("summary.json")).expect("removed");
    std::fs::write(copy.join("lines/000001.jsonl"), [lines[0], lines[2], ""].join("\n")).expect("written");
    let third = directory();
    let output = done(third.path(), &arguments);
    assert!(stderr(&output).contains("39 seeds are finished"), "{}", stderr(&output));
    assert_eq!(summary(), before);
}

#[test]
fn a_wrong_address_is_refused() {
    let (store, results) = (directory(), directory());
    for (address, reason) in [
        ("s3://", "such as s3://bucket/prefix or file:///directory"),
        ("gs://bucket/prefix", "\"gs\" is not a supported kind of object store"),
        ("results", "relative URL without a base"),
    ] {
        let output = done(results.path(), &format!("{SMALL} --seeds 0..2 --upload {address}"));
        assert_eq!(output.status.code(), Some(2), "{address}");
        assert!(stderr(&output).contains(reason), "{address}: {}", stderr(&output));
    }
    make_bucket(&store);
    let output = done(results.path(), &format!("merge {}", bucket(&store)));
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("contains no soak"), "{}", stderr(&output));
}

/// Returns the directories of the soaks in a directory.
fn soaks(results: &Path) -> Vec<String> {
    let entries =
        std::fs::read_dir(results).expect("a directory").map(|entry| entry.expect("an entry").path());
    let is_soak = |path: &std::path::PathBuf| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("soak-"))
    };
    entries.filter(is_soak).map(|path| path.display().to_string()).collect()
}

/// Returns all files below a directory.
fn walk(directory: &Path) -> Vec<String> {
    let Ok(entries) = std::fs::read_dir(directory) else { return Vec::new() };
    let mut files = Vec::new();
    for path in entries.filter_map(|entry| entry.ok().map(|entry| entry.path())) {
        if path.is_dir() && !path.is_symlink() {
            files.extend(walk(&path));
        } else {
            files.push(path.display().to_string());
        }
    }
    files
}
