//! Tests of complete results, resumed soaks, and failed writes.

use std::fs;
use std::io::Read;
use std::path::Path;

use squall_files::FileKind;
use squall_files::results::{Store, StoreError, write_file};
use squall_pipeline::invocation::Invocation;
use squall_pipeline::record::{RunLine, RunRecord};
use squall_pipeline::store::{RunFiles, RunPlace, spec_text};

use super::*;
use crate::test_experiments::experiment;

/// Calls `test` with the files of a small run.
fn with_small_run(test: impl FnOnce(&RunFiles<'_>)) {
    let experiment = experiment("--nodes 3 --clients 2 --duration 200ms --nemesis none");
    let plan = experiment.spec(0x2a);
    let outcome = experiment.execute_traced(&plan);
    let line = RunLine::from_result(&plan.config, plan.seed, &outcome, 0, String::new());
    let record = RunRecord::from_result("build".into(), "now".into(), line, &plan.config, &outcome);
    let text = spec_text(&plan);
    test(&RunFiles {
        record: &record,
        plan: &text,
        outcome: &outcome,
        history: &squall_engine::trial::Outcome::from(outcome.clone()).history_text(),
        report: &|replay| format!("<p>{replay}"),
        rust_test: None,
        changed_plans: &[],
    });
}

fn names(directory: &Path) -> Vec<String> {
    let entry = |entry: std::io::Result<fs::DirEntry>| {
        entry.expect("an entry").file_name().into_string().expect("text")
    };
    let mut names: Vec<_> = fs::read_dir(directory).expect("a directory").map(entry).collect();
    names.sort();
    names
}

#[test]
fn every_run_gets_its_own_directory_with_all_files() {
    let root = tempfile::tempdir().expect("a directory");
    let store = Store::open(&root.path().join("results")).expect("writable");
    with_small_run(|run| {
        let (first, record) = RunPlace::Results(&store)
            .write("20260712T101500Z", run, &Invocation::default())
            .expect("written");
        let (second, _) = RunPlace::Results(&store)
            .write("20260712T101500Z", run, &Invocation::default())
            .expect("written");
        assert!(first.ends_with("results/append/20260712T101500Z-paxos-0x2a"));
        assert!(second.ends_with("results/append/20260712T101500Z-paxos-0x2a-2"));
        let files = [
            "history.jsonl",
            "history.txt",
            "plan.json",
            "report.html",
            "result.json.zst",
            "run.json",
            "trace.jsonl.zst",
        ];
        assert_eq!(names(&first), files);
        assert_eq!(names(first.parent().expect("a parent")).len(), 2, "nothing unfinished is left");
        let latest = fs::canonicalize(root.path().join("results/latest")).expect("a link");
        assert_eq!(latest, fs::canonicalize(&second).expect("a directory"));
        assert_eq!(record.run.results.as_deref(), first.to_str());
        let html = fs::read_to_string(first.join("report.html")).expect("a report");
        assert!(html.starts_with("<p>squall replay "));
        let compressed = fs::read(first.join("trace.jsonl.zst")).expect("a trace");
        let mut trace = Vec::new();
        let mut frame = ruzstd::decoding::StreamingDecoder::new(compressed.as_slice()).expect("compressed");
        frame.read_to_end(&mut trace).expect("whole");
        assert_eq!(trace.iter().filter(|byte| **byte == b'\n').count(), run.outcome.trace.len());
    });
}

fn soak_pages() -> SoakPages {
    SoakPages {
        summary: Some("{}".into()),
        others: vec![("junit.xml", "<x/>".into()), ("index.html", "<p>".into())],
    }
}

/// Returns the lines of a resumed soak, and true if the last one was incomplete.
fn recovered(soak: &mut SoakDirectory) -> (Vec<String>, bool) {
    let mut lines = Vec::new();
    let is_torn = soak.recover_lines(&mut |line| {
        lines.push(line.to_owned());
        Ok(())
    });
    (lines, is_torn.expect("readable"))
}

#[test]
fn a_soak_stores_lines_failures_and_pages() {
    let root = tempfile::tempdir().expect("a directory");
    let store = Store::open(root.path()).expect("writable");
    with_small_run(|run| {
        let mut soak = store.begin_soak("20260712T101500Z", "config").expect("writable");
        soak.add_line("{}").expect("written");
        let add = || {
            RunPlace::At(&failure_path(soak.path(), "paxos-0x2a").expect("a name"))
                .write("", run, &Invocation::default())
                .expect("written")
        };
        let (first, record) = add();
        assert_eq!(add().0, first, "the same failure is not stored twice");
        assert_eq!(read_failures(soak.path()).expect("readable")[0].1.run, record.run);
        let path = soak.finish(&soak_pages()).expect("written");
        let files = ["failures", "index.html", "junit.xml", "seeds.jsonl", "soak.json", "summary.json"];
        assert_eq!(names(&path), files);
        assert_eq!(names(&path.join("failures")), ["paxos-0x2a"]);
        let second = store.begin_soak("20260712T101500Z", "config").expect("writable");
        assert!(second.path().ends_with("soak-20260712T101500Z-2"));
    });
}

#[test]
fn of_two_processes_that_start_together_one_runs_the_soak() {
    let root = tempfile::tempdir().expect("a directory");
    for round in 0..40 {
        let (config, barrier) = (format!("config {round}"), std::sync::Barrier::new(2));
        let start = || {
            let store = Store::open(root.path()).expect("writable");
            barrier.wait();
            let _lock = store.lock_choice().expect("a directory can be locked");
            let resumed = store.resume_soak(&config)?;
            let directory = resumed.map_or_else(|| store.begin_soak("20260712T101500Z", &config), Ok)?;
            Ok::<_, StoreError>(directory)
        };
        let (one, other) = std::thread::scope(|scope| {
            let other = scope.spawn(start);
            (start(), other.join().expect("no panic"))
        });
        assert_eq!(u32::from(one.is_ok()) + u32::from(other.is_ok()), 1, "round {round}");
    }
}

#[test]
fn a_soak_is_resumed_if_it_has_the_same_configuration_and_has_not_ended() {
    let root = tempfile::tempdir().expect("a directory");
    let store = Store::open(root.path()).expect("writable");
    let resumed = || store.resume_soak("config").expect("readable");
    assert!(resumed().is_none(), "there is no soak yet");
    let mut soak = store.begin_soak("20260712T101500Z", "config").expect("writable");
    let path = soak.path().to_owned();
    soak.add_line("one").expect("written");
    let error = store.resume_soak("config").expect_err("it is running").to_string();
    assert!(error.starts_with("another process is running the same `squall soak`, in "), "{error}");
    drop(soak);
    assert!(store.resume_soak("another config").expect("readable").is_none());

    // The process was killed while it wrote a line and a failure.
    let lines = path.join("seeds.jsonl");
    fs::write(&lines, "one\ntwo\nthr").expect("written");
    for left in ["failures/paxos-0x1/.unfinished-1", "failures/.unfinished-2"] {
        fs::create_dir_all(path.join(left)).expect("made");
        fs::write(path.join(left).join(".squall-temporary"), "").expect("written");
    }
    let mut soak = resumed().expect("the same");
    assert_eq!(names(&path.join("failures")), ["paxos-0x1"]);
    assert_eq!(names(&path.join("failures/paxos-0x1")), [""; 0]);
    assert_eq!(recovered(&mut soak), (vec!["one".into(), "two".into()], true));
    soak.add_line("three").expect("written");
    assert_eq!(fs::read_to_string(&lines).expect("text"), "one\ntwo\nthree\n");
    assert!(!recovered(&mut soak).1, "the last line is complete again");
    soak.finish(&soak_pages()).expect("written");
    assert!(resumed().is_none(), "it ended");
}

#[test]
fn a_file_in_the_place_of_a_directory_is_an_error() {
    let root = tempfile::tempdir().expect("a directory");
    let file = root.path().join("results");
    fs::write(&file, "").expect("written");
    let error = Store::open(&file).expect_err("a file").to_string();
    assert!(error.ends_with("because it is a file; choose another directory with --results"), "{error}");
    let error = Store::open(&file.join("below")).expect_err("below a file").to_string();
    assert!(error.contains("a part of this path is a file"), "{error}");
}

/// `/dev/full` behaves like a full disk.
#[cfg(target_os = "linux")]
#[test]
fn the_error_of_a_full_disk_says_what_to_do() {
    let error = write_file(Path::new("/dev/full"), FileKind::Page, b"x").expect_err("full").to_string();
    assert_eq!(
        error,
        "cannot write /dev/full: No space left on device (os error 28); free some space, or choose \
         another directory with --results"
    );
}

#[cfg(target_os = "linux")]
#[test]
fn a_failed_write_leaves_nothing_behind() {
    let root = tempfile::tempdir().expect("a directory");
    with_small_run(|run| {
        // The report is written before `run.json`, so this makes the last file fail.
        let report = |_: &str| {
            let unfinished = root.path().join(&names(root.path())[0]).join("staged");
            fs::create_dir(unfinished.join("run.json")).expect("in the way");
            String::new()
        };
        let run = RunFiles { report: &report, ..*run };
        let error = RunPlace::Shrunk(root.path())
            .write("", &run, &Invocation::default())
            .expect_err("in the way")
            .to_string();
        assert!(error.starts_with("cannot write"), "{error}");
        assert_eq!(names(root.path()), Vec::<String>::new());
    });
}

#[test]
fn a_saved_plan_never_replaces_a_different_one() {
    let root = tempfile::tempdir().expect("a directory");
    let save = |text| Store::save_plan(root.path(), "append-0x1", text).expect("written");
    let (first, again, other) = (save("one"), save("one"), save("two"));
    assert_eq!(first, again);
    assert!(other.ends_with("append-0x1-2.json"));
}
