//! Tests what Squall observes in servers that it does not know: roles, log lines and message types.

use std::fs;

use squall_engine::facts::{ServerEvent, ServerEventKind};
use squall_engine::trial::RunResult;
use squall_pipeline::observed::log_line::readable;
use squall_pipeline::observed::roles::role_changes;

use crate::common::command::{squall, stderr};
use crate::common::page::embedded;
use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

const ELECTED: &str = "leader-elected";

/// Runs `machines/elected.py`, whose first leader acknowledges writes while it is partitioned.
pub(super) fn failover(mode: &str, keys: &str) -> Option<Replicas> {
    let cluster = Replicas::of_command(3, &format!("{SAMPLES}/elected.py {{name}} {mode}"), keys)?;
    let (code, text) = cluster.run("at 700ms: isolate n1 for 700ms", "--seed 1");
    assert_eq!(code, 1, "{text}");
    Some(cluster)
}

/// Returns the role changes of two Maelstrom programs that log these lines. `ELECTED` stands for a reported election.
fn changes(lines: &[(usize, &str)]) -> Vec<String> {
    let mut result = RunResult::empty(vec!["n1".into(), "n2".into()]);
    for (time_us, &(server, line)) in (0..).zip(lines) {
        let kind = if line == ELECTED { ELECTED } else { "log" };
        let what = ServerEventKind::Reported { kind: kind.into(), detail: line.into() };
        result.node_events.push(ServerEvent { time_us, server, trace_position: 0, what });
    }
    role_changes(&result)
        .iter()
        .map(|change| change.to_string().replace(" (inferred from its log)", ""))
        .collect()
}

#[test]
fn usual_log_phrases_announce_roles() {
    for line in [
        "raft 12:00:01 INFO: 8e9e05c5 became leader at term 7",
        r#"{"msg":"election_won","term":7}"#,
        "[n1] state: Candidate -> Leader (currentTerm=7, lastLogTerm=3)",
        "\x1b[32mNode 0 has been elected as the leader for term 7\x1b[0m",
        "I'm the new leader! term 6 -> 7",
    ] {
        assert_eq!(changes(&[(0, line)]), ["n1 becomes leader in term 7"], "{line}");
    }
    let lines = [
        "became follower",
        "starting an election",
        "won the election",
        "becomeLeader",
        "no quorum, stepping down",
    ];
    assert_eq!(
        changes(&lines.map(|line| (0, line))),
        ["n1 starts an election", "n1 becomes leader", "n1 steps down"]
    );
}

#[test]
fn the_log_adds_a_reported_leaders_reelection_but_no_other_leader() {
    let lines =
        [(0, ELECTED), (0, "stepping down"), (1, "became leader in term 2"), (0, "became leader in term 3")];
    assert_eq!(changes(&lines), ["n1 becomes leader", "n1 steps down", "n1 becomes leader in term 3"]);
}

#[test]
fn negations_and_lines_about_other_servers_announce_nothing() {
    for line in [
        "n2 became leader in term 7",
        "n2 changed state to leader",
        "n2: Candidate -> Leader",
        "election won by n2",
        "raft.node: 8e9e elected leader 91bc at term 2",
        "failed to become leader",
        "couldn't become leader",
        "I am not the leader",
        "forwarding from follower to leader",
        "switching to leader n2",
        "starting election timer",
        "10:00 AM leader is n2",
        r#"{"msg":"votes","won_election":false}"#,
        r#"{"msg":"elected leader","leader":"n2"}"#,
    ] {
        assert_eq!(changes(&[(0, line)]), [""; 0], "{line}");
    }
    assert_eq!(changes(&[(0, "node 1 became leader"), (1, "node 1 became leader")]), [""; 0]);
}

#[test]
fn json_logs_show_level_message_and_fields() {
    let line =
        r#"{"timestamp":"12:00","level":"warn","fields":{"message":"a\nb","error":"disk full","term":2}}"#;
    assert_eq!(readable(line), r#"WARN a\nb error="disk full" term=2"#);
    assert_eq!(readable("\x1b[1m{not json\x1b[0m"), "{not json");
}

#[test]
fn the_leader_key_shows_the_terms_and_step_downs_that_servers_log() {
    let Some(cluster) = failover("loud", "leader = 'election_won'") else { return };
    let report = embedded(&cluster.file("report.html"));
    let roles = report["observations"]["roles"].as_array().expect("roles");
    let texts: Vec<&str> = roles.iter().filter_map(|role| role["text"].as_str()).collect();
    let step_down = "n1 steps down in term 42 (inferred from its log)";
    assert_eq!(texts, ["n1 becomes leader in term 41", "n2 becomes leader in term 42", step_down]);
    assert!(!format!("{report}{}", cluster.file("run.json")).contains("term 2"));
    let history = cluster.file("history.txt");
    assert!(history.contains("client 3") && !history.contains("client 4"), "{history}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn traffic_shows_the_leader_of_silent_servers() {
    let Some(cluster) = failover("silent", "") else { return };
    let roles = embedded(&cluster.file("report.html"))["observations"]["roles"].to_string();
    assert_in_order(
        &roles,
        &["n1 appears to be leader (inferred from traffic)", "role unknown", "n2 appears"],
    );
    assert!(!roles.contains("n3") && !roles.contains("term"), "{roles}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_decoder_labels_the_messages_of_a_stored_run() {
    let Some(cluster) = failover("silent", "") else { return };
    let decoder = "import base64, json, sys\n\
        for line in sys.stdin:\n  \
          data = base64.b64decode(json.loads(line)['base64'])\n  \
          print('Ack' if b'_ok' in data else '', flush=True)";
    fs::write(cluster.0.path().join("decode.py"), decoder).expect("a file");
    let decode = |command: &str| {
        let output = squall(cluster.0.path(), "report results/latest --decoder")
            .arg(command)
            .output()
            .expect("output");
        (output.status.code().expect("a code"), stderr(&output))
    };
    let (code, text) = decode("python3 decode.py");
    assert_eq!(code, 0, "{text}");
    let page = cluster.file("report.html");
    let events = embedded(&page)["picture"].to_string();
    for expected in ["n3 sends Ack to n2", "n2 receives Ack from n3", "n1 sends append to n2"] {
        assert!(events.contains(expected), "{expected}");
    }
    for (command, expected) in
        [("true", "the decoder exited"), ("./absent", "cannot start"), ("", "needs a command")]
    {
        let (code, text) = decode(command);
        assert!(code == 2 && text.contains(expected), "{text}");
    }
    assert!(cluster.file("report.html") == page, "a failed decoder leaves the report alone");
}
