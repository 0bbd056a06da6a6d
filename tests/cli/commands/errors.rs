//! Tests the errors for wrong flags and plans.

use super::*;

#[test]
fn errors_say_what_would_be_right() {
    let directory = directory();
    let refused = |arguments: &[&str], expected: &[&str]| {
        let output = squall(&directory, arguments);
        let text = stderr(&output);
        assert_eq!(code(&output), 2, "{arguments:?}: {text}");
        assert_eq!(stdout(&output), "", "{arguments:?}");
        for part in expected {
            assert!(text.contains(part), "{arguments:?}: no {part:?} in {text}");
        }
    };
    refused(
        &["run", "--mode", "paxo"],
        &["unknown mode \"paxo\"; did you mean paxos?", "`squall list modes`"],
    );
    refused(&["run", "--workload", "lists"], &["unknown workload \"lists\"", "`squall list workloads`"]);
    refused(
        &["run", "--bug", "local-read"],
        &["did you mean local-reads? `squall list bugs` shows all bugs"],
    );
    refused(&["run", "--nemesis", "partitoin"], &["partition"]);
    refused(&["run", "--scenario", "deaf-lead"], &["did you mean deaf-leader?"]);
    refused(
        &["run", "--bug", "local-reads", "--mode", "single"],
        &["has no effect in single mode: use --mode paxos"],
    );
    refused(&["run", "--nodes", "0"], &["nodes is 0; it must be between 1 and 16"]);
    refused(&["run", "--nodes", "4"], &["odd number of replicas, not 4"]);
    refused(&["run", "--nodes", "17"], &["nodes is 17"]);
    refused(
        &["run", "--mode", "single", "--nodes", "3"],
        &["mode single has one server, not 3: use --nodes 1"],
    );
    refused(&["run", "--clients", "1"], &["clients is 1; it must be between 2 and 200"]);
    refused(&["run", "--keys", "0"], &["keys is 0"]);
    refused(&["run", "--ops", "0"], &["--ops is 0; it must be between 1 and 200000"]);
    refused(&["run", "--duration", "0s"], &["the time must be at least 1ms"]);
    refused(&["run", "--duration", "1h"], &["--duration is 1h"]);
    refused(&["run", "--duration", "ten"], &["expected a time such as 10s or 500ms"]);
    refused(&["run", "--seed", "x"], &["expected a number such as 7 or 0x3f2a"]);
    refused(&["soak", "--seeds", "9..3"], &["the range is empty"]);
    refused(&["soak", "--jobs", "0"], &["expected 1 to 256 threads"]);
    refused(&["soak", "--vacuous-max", "101"], &["0 to 100 percent"]);
    refused(&["mutants", "--workload", "kv"], &["remove --workload"]);
    refused(&["replay", "nowhere"], &["cannot read nowhere", "pass a plan.json"]);
    refused(&["check", "nowhere"], &["cannot read nowhere", "No such file"]);
    refused(&["frobnicate"], &["unrecognized subcommand"]);
}

#[test]
fn errors_in_a_plan_name_the_position() {
    let directory = directory();
    let (_, results) = stored(&directory, &["--nemesis", "none"]);
    let plan = std::fs::read_to_string(results.join("plan.json")).expect("a plan");
    let refused = |text: &str, expected: &[&str]| {
        std::fs::write(directory.path().join("bad.json"), text).expect("written");
        let output = squall(&directory, &["run", "--plan", "bad.json"]);
        assert_eq!(code(&output), 2, "{}", stderr(&output));
        for part in expected {
            assert!(stderr(&output).contains(part), "no {part:?} in {}", stderr(&output));
        }
    };
    refused("", &["bad.json:1:0: EOF while parsing a value; expected a plan written by squall"]);
    refused("{\n  \"schema\": true\n}", &["bad.json:2:16: invalid type: boolean `true`, expected u32"]);
    refused(&plan.replace("\"nodes\"", "\"nods\""), &["unknown field `nods`, expected one of", "`nodes`"]);
    refused(&plan.replace("\"in_flight\"", "\"inflight\""), &["unknown field `inflight`", "`in_flight`"]);
    let line = 1 + plan.lines().position(|line| line.contains("\"reads\"")).expect("the field");
    for (field, problem) in [
        (r#""unreplicated": 1"#, "expected a boolean"),
        (r#""reads": "log""#, "duplicate field `reads`"),
        (r#""rules": {"erlang_poll_thread": 1}"#, "expected a boolean"),
        (r#""rules": {"erlang": true}"#, "`erlang_poll_thread`"),
    ] {
        let edited = plan.replacen("\"reads\"", &format!("{field}, \"reads\""), 1);
        refused(&edited, &[&format!("bad.json:{line}:"), problem]);
    }
    refused(
        &plan.replacen("\"schema\": 6", "\"schema\": 99", 1),
        &["bad.json: the plan's schema is 99; this build reads"],
    );
    refused(
        &plan.replacen("\"nodes\": 3", "\"nodes\": 99", 1),
        &["nodes is 99; it must be between 1 and 16"],
    );
    refused(&plan.replacen("\"mode\": \"paxos\"", "\"mode\": \"raft\"", 1), &["unknown mode \"raft\""]);
    refused(&plan.replacen("\"id\":4,", "\"id\":0,", 1), &["id 0 is used by an earlier step"]);
}

pub(super) const APPENDED_ONCE: &str = r#"{"process":0,"type":"invoke","f":"append","key":"k","value":1}
{"process":0,"type":"ok","f":"append","key":"k","value":1}
{"process":1,"type":"invoke","f":"read","key":"k","value":null}
{"process":1,"type":"ok","f":"read","key":"k","value":[1]}
"#;

/// Writes a history file.
pub(super) fn history(directory: &TempDir, name: &str, text: &str) {
    std::fs::write(directory.path().join(name), text).expect("written");
}
