//! Checks that the code in `README.md` is that of these tests, and that its failures print what it shows.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use squall::prelude::*;

use crate::recorded::simulate;
use crate::store::Bug;
use crate::trial::Store;

fn blocks(language: &str) -> Vec<&'static str> {
    let all = include_str!("README.md").split("```").skip(1).step_by(2);
    all.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// Asserts that `text` has all parts of `shown` in order. `…` stands for any text.
#[track_caller]
fn assert_shows(text: &str, shown: &str) {
    let mut rest = text;
    for part in shown.lines().flat_map(|line| line.split('…')).map(str::trim) {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("{part:?} is missing from:\n{text}")).1;
    }
}

fn failure(test: impl FnOnce()) -> String {
    *catch_unwind(AssertUnwindSafe(test))
        .expect_err("the test fails")
        .downcast()
        .expect("a formatted message")
}

/// Returns the path that follows a label in a failure message.
fn linked<'a>(message: &'a str, label: &str) -> &'a Path {
    Path::new(message.lines().find_map(|line| line.trim().strip_prefix(label)).expect(message).trim())
}

fn squall(subcommand: &str, path: &Path) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_squall")).arg(subcommand).arg(path).output();
    let Output { status, stdout, stderr } = output.expect("it runs");
    (status.code(), String::from_utf8([stdout, stderr].concat()).expect("valid UTF-8"))
}

#[test]
fn the_code_is_that_of_the_tests() {
    let code = [include_str!("recorded.rs"), include_str!("trial.rs")].concat();
    assert_eq!(blocks("rust").len(), 3);
    blocks("rust").into_iter().for_each(|block| assert_shows(&code, block));
}

#[test]
fn the_recorder_finds_both_bugs() {
    let results = tempfile::tempdir().expect("a directory");
    for (bug, shown) in [(Bug::NoDeduplication, blocks("text")[0]), (Bug::BackupReads, "invalid: … STALE")]
    {
        let run = |seed| simulate(seed, Some(bug)).expect("it runs").results(results.path());
        let message = failure(|| (0..20).for_each(|seed| run(seed).assert_valid()));
        assert_shows(&message, shown);
        assert!(linked(&message, "report:").is_file(), "{message}");
        assert_eq!(squall("check", linked(&message, "history:")).0, Some(1));
    }
}

#[test]
fn the_trial_finds_the_loss_in_a_crash() {
    let results = tempfile::tempdir().expect("a directory");
    let trial = squall::trial(|| Store(None), workloads::append(1)).nemesis("crash").results(results.path());
    let trial = trial.clients(3).duration(Duration::from_secs(2)).repeated_seeds(0);
    let message = failure(|| trial.shrink_limit(Duration::from_secs(2)).assert_valid());
    assert_shows(&message, blocks("text")[1]);

    let run = linked(&message, "report:").parent().expect("a directory");
    let history = std::fs::read_to_string(run.join("history.txt")).expect("a file");
    let sentences: Vec<&str> = message.lines().skip(1).take_while(|line| !line.contains("report:")).collect();
    let elements = sentences.iter().flat_map(|line| line.split(|letter: char| !letter.is_ascii_digit()));
    let elements: Vec<&str> = elements.filter(|number| number.len() > 5).collect();
    assert!(run.ends_with("shrunk") && !elements.is_empty(), "{message}");
    assert!(elements.iter().all(|element| history.contains(element)), "{message}\n{history}");
    assert!((1..sentences.len()).all(|at| !sentences[..at].contains(&sentences[at])), "{message}");

    let (code, explained) = squall("explain", run);
    assert_eq!(code, Some(0), "{explained}");
    assert_shows(&explained, &format!("{}\n1. …\nn1 crashes, and is down\ntokio::net", sentences[0]));
    assert!(!explained.contains("missing"), "{explained}");
}
