//! Tests the command with which a soak leads past a group of failures.

use crate::common::command::{directory, done, stderr, stdout};

const SOAK: &str = "soak --mode single --bug no-deduplication --duration 1s --seeds 0..4 --results first";

#[test]
fn a_group_suggests_a_soak_without_the_fault_that_it_needs() {
    let directory = directory();
    let run = |arguments: &str| {
        let output = done(directory.path(), arguments);
        (output.status.code(), stdout(&output) + &stderr(&output))
    };
    let advice = "To look for other bugs without faults of the kind duplication (tried on 4 seeds)";
    let (_, text) = run(&format!("{SOAK} --nemesis duplication,clock-drift --shrink 300runs"));
    assert!(text.contains(advice), "{text}");
    let next = text.lines().find_map(|line| line.trim().strip_prefix("squall ")).expect("a command");
    assert!(next.contains("--nemesis clock-drift,duplication,-duplication"), "{next}");
    let (_, text) = run(&next.replace("=first", "=second"));
    assert!(text.contains(" 0 invalid"), "{text}");

    let (_, text) = run("merge first/latest --into merged");
    let page = std::fs::read_to_string(directory.path().join("merged/index.html")).expect(&text);
    assert!(page.contains(advice) && page.contains(next.split(" --shrink").next().unwrap()));

    for untried in ["duplication --shrink 300runs", "duplication,clock-drift --shrink 0s"] {
        let (code, text) = run(&format!("{SOAK} --nemesis {untried}"));
        assert!(code == Some(1) && text.contains("list this one as known"), "{text}");
    }
}

/// A lost reply makes a client retry, which has the same effect as a duplicate.
#[test]
fn an_exclusion_is_not_suggested_if_the_seeds_fail_without_that_fault() {
    let text =
        stderr(&done(directory().path(), &format!("{SOAK} --nemesis duplication,loss --shrink 300runs")));
    assert!(text.contains("list this one as known") && !text.contains("tried on"), "{text}");
}

#[test]
fn a_suggested_soak_keeps_the_flags() {
    let flags = "--guided --check-determinism --known=known-causes.txt --budget 1m30s-cpu --timeout 1h --fail-fast \
                 --vacuous-max 10 --shrink 0s --jobs 1 --results=kept";
    let given = flags.replace(" --known=known-causes.txt", "");
    let directory = directory();
    let output =
        done(directory.path(), &format!("soak --mode single --bug no-deduplication --duration 1s {given}"));
    assert!(stderr(&output).contains(&format!("--bug no-deduplication {flags}\n")), "{}", stderr(&output));
    let config = std::fs::read_to_string(directory.path().join("kept/latest/soak.json")).unwrap();
    assert_eq!(config.parse::<serde_json::Value>().unwrap()["vacuous_percent_max"], 10.0);
}

#[test]
fn a_plan_that_cannot_get_smaller_is_not_called_shrunk() {
    let directory = directory();
    let run =
        "run --mode single --bug no-deduplication --nemesis duplication --duration 300ms --shrink 9999runs";
    assert!(stderr(&done(directory.path(), run)).contains("shrunk to"));
    let text = stderr(&done(directory.path(), "shrink results/latest/shrunk --shrink 9999runs"));
    assert!(text.contains("invalid: ") && !text.contains("shrunk to"), "{text}");
}
