//! All commands and reports use the same wording.

use std::fs;

use crate::common::command::{directory, done, stderr};
use crate::common::page::embedded;

#[test]
fn run_check_and_the_report_say_and_count_the_same() {
    let directory = directory();
    let printed = |arguments: &str| stderr(&done(directory.path(), arguments));
    let run = printed("run --mode single --bug no-deduplication --nemesis duplicate --duration 300ms");
    let check = printed("check results/latest/shrunk/history.jsonl");
    let page =
        fs::read_to_string(directory.path().join("results/latest/shrunk/report.html")).expect("a page");
    let report = embedded(&page);

    let verdict = "invalid: append is not exactly-once";
    assert!(run.starts_with(verdict), "{run}");
    assert!(report["heading"].as_str().expect("a string").starts_with(verdict), "{}", report["heading"]);
    let sentence =
        run.lines().nth(1).expect("an explanation").trim_end_matches('.').replace("client", "process");
    assert!(check.starts_with("invalid: append is not ") && check.contains(&sentence), "{run}\n{check}");

    let counts = report["meta"]["counts"].as_object().expect("counts").values();
    let shrunk: u64 = counts.map(|count| count.as_u64().expect("a number")).sum();
    let original = &report["meta"]["shrunk_from"]["operations"];
    let (before, after) = run.split_once("; shrunk to ").expect("a shrunk run");
    assert!(before.contains(&format!(" {original} operations, ")), "{original}: {run}");
    assert!(after.contains(&format!(" {shrunk} operations, ")), "{shrunk}: {run}");
    assert!(check.contains(&format!("({shrunk} operations, ")), "{shrunk}: {check}");
}
