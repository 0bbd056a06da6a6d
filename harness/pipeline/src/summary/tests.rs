//! Tests the text of a summary.

use squall_checker::Verdict;
use squall_engine::facts::{Finding, Findings};
use squall_engine::nemesis::Family;
use squall_engine::trial::{FaultEpisode, OperationCounts};

use super::*;

fn fault(id: u32) -> FaultEpisode {
    FaultEpisode {
        id,
        fault: None,
        trigger: None,
        family: Family::Link,
        description: "lose 10% of replies".into(),
        targets: Vec::new(),
        start_us: 0,
        end_us: None,
        effective: 1,
        withheld: None,
    }
}

fn outcome(verdict: Verdict, messages: &[&str]) -> RunResult {
    let violation = |message: &&str| Violation {
        check: "exactly-once".into(),
        kind: "duplicated".into(),
        key: Some("k3".into()),
        message: (*message).into(),
        operations: Vec::new(),
        edges: Vec::new(),
        steps: Vec::new(),
        longest_order: Vec::new(),
    };
    let too_little = (verdict == Verdict::Vacuous).then(|| Finding::TooLittle {
        words: "vacuous: operations that succeeded: 0, at least 100 needed".into(),
    });
    let finding = |message| Finding::Violation { violation: Box::new(violation(message)), server: None };
    RunResult {
        findings: Findings(messages.iter().map(finding).chain(too_little).collect()),
        operations: OperationCounts { ok: 300, fail: 4, info: 8 },
        faults: (0..4).map(fault).collect(),
        ..RunResult::empty(Vec::new())
    }
}

fn summary(outcome: &RunResult, results: Option<&str>) -> String {
    let config = RunSettings { clients: 8, ..RunSettings::default() };
    ResultSummary { config: &config, seed: 0x3f2a, outcome, results, shrunk: None, explanation: None }
        .to_string()
}

#[test]
fn the_summary_of_a_failure_names_the_report_and_the_replay_command() {
    let twice = "append k3 17 by process 2 was applied twice: read k3 by process 5 returned [4, 17, 9, 17]";
    let text =
        summary(&outcome(Verdict::Invalid, &[twice]), Some("results/append/20260712T101500Z-paxos-0x3f2a"));
    insta::assert_snapshot!(text, @r"
    invalid: append is not exactly-once, seed 0x3f2a (paxos, 5 nodes, 8 clients, 312 operations, 4 faults)
      append k3 17 by process 2 was applied twice: read k3 by process 5 returned [4, 17, 9, 17]
      report:    results/append/20260712T101500Z-paxos-0x3f2a/report.html
      replay:    squall replay results/append/20260712T101500Z-paxos-0x3f2a
      keep it:   squall replay results/append/20260712T101500Z-paxos-0x3f2a --save tests/regressions
    ");
}

#[test]
fn the_summary_of_a_shrunk_failure_has_its_new_size() {
    let (outcome, config) = (outcome(Verdict::Invalid, &["one"]), RunSettings::default());
    let shrunk = Some("3 nodes, 2 clients, 4 operations, 1 fault");
    let summary = ResultSummary {
        config: &config,
        seed: 7,
        outcome: &outcome,
        results: None,
        shrunk,
        explanation: None,
    };
    insta::assert_snapshot!(summary.headline(), @"invalid: append is not exactly-once, seed 0x7 (paxos, 5 nodes, 10 clients, 312 operations, 4 faults; shrunk to 3 nodes, 2 clients, 4 operations, 1 fault)");
}

#[test]
fn only_the_first_violations_are_listed_each_on_one_line() {
    let outcome = outcome(Verdict::Invalid, &["one", "two\nlines", "three", "four", "five"]);
    insta::assert_snapshot!(summary(&outcome, None), @r"
    invalid: append is not exactly-once, seed 0x3f2a (paxos, 5 nodes, 8 clients, 312 operations, 4 faults)
      one
      two lines
      three
      and 2 more
    ");
}

#[test]
fn a_vacuous_run_has_its_reasons_and_a_valid_run_one_line() {
    let mut vacuous = outcome(Verdict::Vacuous, &[]);
    vacuous.outside_model = true;
    insta::assert_snapshot!(summary(&vacuous, Some("a directory")), @r"
    vacuous: append, seed 0x3f2a (paxos, 5 nodes, 8 clients, 312 operations, 4 faults; outside the fault model)
      vacuous: operations that succeeded: 0, at least 100 needed
      report:    a directory/report.html
      replay:    squall replay 'a directory'
      keep it:   squall replay 'a directory' --save tests/regressions
    ");
    assert_eq!(summary(&outcome(Verdict::Valid, &[]), Some("x")).lines().count(), 1);
}
