//! Tests behavior in CI: program output is escaped, and an unresponsive object store does not stall a soak.

use std::fs;

use crate::common::command::{self, stderr, stdout};
use crate::common::needs::can_simulate_programs;

#[test]
fn last_log_lines_cannot_inject_commands_or_markup() {
    if !can_simulate_programs() {
        return;
    }
    let directory = command::directory();
    let mut soak =
        command::squall(directory.path(), "maelstrom -w echo --seeds 0..1 --shrink 0s --json -v -- sh -c");
    soak.env("GITHUB_ACTIONS", "true").env("GITHUB_STEP_SUMMARY", "summary.md");
    let script = r"printf 'one\n\072:warning::mine\n\043#[error] \041\133i](p.png)\n' >&2; exit 1";
    let output = soak.arg(script).output().expect("it runs");
    let text = stderr(&output) + &stdout(&output);
    let (commands, others): (Vec<_>, Vec<_>) =
        text.lines().partition(|line| line.trim_start().starts_with("::"));
    assert!(commands.len() == 1 && commands[0].starts_with("::error title=maelstrom"), "{text}");
    assert!(text.contains("\\::warning::mine") && others.iter().all(|line| !line.contains("##[")), "{text}");
    let summary = fs::read_to_string(directory.path().join("summary.md")).expect("a summary");
    assert!(summary.contains(r"!\[i\](p.png)") && summary.contains(">&2; exit 1'`"), "{summary}");
}

#[test]
fn no_cell_of_a_table_is_a_formula() {
    let directory = command::directory();
    let values = ["=1+1", "'=1+1", "@a", "\"+b", "'c", "-d"];
    let event = |kind, value| serde_json::json!({"process": 0, "type": kind, "f": "write", "key": value, "value": value});
    let history: String =
        values.iter().map(|value| format!("{}\n{}\n", event("invoke", value), event("ok", value))).collect();
    fs::write(directory.path().join("history.jsonl"), history).expect("a file");
    let table = stdout(&command::done(directory.path(), "check history.jsonl --convert tsv"));
    let cells: Vec<_> = table.lines().flat_map(|line| line.split('\t').skip(4)).collect();
    assert!(cells.len() == 12 && cells.iter().all(|cell| cell.starts_with('\'')), "{table}");
    fs::write(directory.path().join("table.tsv"), table).expect("a file");
    let back = stdout(&command::done(directory.path(), "check table.tsv --convert jsonl"));
    let events: Vec<serde_json::Value> =
        back.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    for field in ["key", "value"] {
        assert_eq!(events.iter().step_by(2).map(|event| &event[field]).collect::<Vec<_>>(), values);
    }
}

#[cfg(feature = "object-store")]
#[test]
#[ignore = "slow: .ci/long storage"]
fn a_soak_ends_although_its_store_does_not_answer() {
    // The kernel accepts connections for the listener, which never reads.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let directory = command::directory();
    let mut soak = command::squall(
        directory.path(),
        "soak --nodes 3 --duration 300ms --seeds 0..3 --upload s3://squall/x",
    );
    soak.env("AWS_ENDPOINT", format!("http://{}", silent.local_addr().expect("bound")));
    soak.envs([
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_REGION", "here"),
        ("AWS_ACCESS_KEY_ID", "user"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
    ]);
    let output = soak.output().expect("it runs");
    let text = stderr(&output);
    assert!(
        output.status.code() == Some(2)
            && text.contains("3 seeds of paxos")
            && text.contains("no response within"),
        "{text}"
    );
    let junit = fs::read_to_string(directory.path().join("results/latest/junit.xml")).expect("JUnit");
    assert!(junit.contains("<error message=\"cannot write s3://squall/x"), "{junit}");
}
