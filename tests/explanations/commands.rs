//! Tests failure analysis: `explain`, `diff`, `export`, `open`, known causes and recorded faults.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use squall_engine::trial::EnabledBug;
use squall_pipeline::store::spec_text;
use squall_soak::mutants::planted_failures;
use tempfile::TempDir;

use crate::common::command::{self, done, stderr};
use crate::common::page::embedded;

/// Runs the command, checks its exit code, and returns its standard output.
fn stdout(directory: &TempDir, arguments: &str, code: i32) -> String {
    let output = done(directory.path(), arguments);
    assert_eq!(output.status.code(), Some(code), "{arguments}: {}", stderr(&output));
    String::from_utf8(output.stdout).expect("text")
}

fn report(path: &Path) -> Value {
    embedded(&fs::read_to_string(path).expect("a report"))
}

/// Returns a directory in which the latest stored run failed with a stale read and has been shrunk.
pub(crate) fn stale_read() -> TempDir {
    let directory = command::directory();
    let plan = planted_failures()
        .into_iter()
        .find(|plan| plan.config.bugs == [EnabledBug::everywhere("local-reads")]);
    fs::write(directory.path().join("stale.json"), spec_text(&plan.expect("a plan"))).expect("a file");
    stdout(&directory, "shrink stale.json", 1);
    directory
}

#[test]
fn a_failure_is_explained_and_compared_with_a_passing_run() {
    let directory = stale_read();
    insta::assert_snapshot!("explain", stdout(&directory, "explain results/latest", 0));
    let diff = "diff results/latest/shrunk results/latest/shrunk";
    insta::assert_snapshot!("diff", stdout(&directory, &format!("{diff}/without-1.json --events 6"), 1));
    assert!(stdout(&directory, diff, 0).starts_with("Both runs have the same"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn reports_link_to_each_other_and_name_the_server_that_answered() {
    let directory = stale_read();
    let original = report(&directory.path().join("results/latest/report.html"));
    let shrunk = report(&directory.path().join("results/latest/shrunk/report.html"));
    assert_eq!(original["meta"]["has_shrunk_run"], true);
    assert!(shrunk["meta"]["shrunk_from"].is_null(), "the planted plan was minimal already");
    let index = |value: &Value| usize::try_from(value.as_u64().expect("a number")).expect("an index");
    let (columns, read) = (&shrunk["operations"], index(&shrunk["picture"]["operations"][1]));
    let word = |column: &str| columns["words"][index(&columns[column][read])].as_str().expect("a word");
    assert_eq!(word("node"), shrunk["story"]["party"]);
    assert!(word("attempts").ends_with(&format!(", {}", word("node"))), "{}", word("attempts"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn every_exported_arrival_has_its_sending() {
    let directory = command::directory();
    done(directory.path(), "run --nodes 3 --clients 3 --duration 1s --nemesis duplication,delay,loss,crash");
    let lines = stdout(&directory, "export results/latest --to jsonl", 0);
    let events: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let arrivals: Vec<&Value> = events.iter().filter(|event| event["type"] == "receive").collect();
    for arrival in &arrivals {
        let sending = events.iter().find(|event| event["id"] == arrival["sent_by"]).expect("a sending");
        assert_eq!((&sending["node"], &sending["peer"]), (&arrival["peer"], &arrival["node"]));
        assert!(sending["arrivals"].as_array().expect("times").contains(&arrival["at_us"]), "{arrival}");
    }
    let trace: Value =
        serde_json::from_str(&stdout(&directory, "export results/latest --to perfetto", 0)).expect("JSON");
    let count = |phase: &str| {
        trace["traceEvents"].as_array().into_iter().flatten().filter(|one| one["ph"] == phase).count()
    };
    assert!(arrivals.len() > 100);
    assert_eq!(["X", "s", "f"].map(count), [events.len(), arrivals.len(), arrivals.len()]);
}

#[cfg(unix)]
#[test]
#[ignore = "slow: .ci/run"]
fn the_report_of_the_shrunk_run_opens() {
    let directory = stale_read();
    let opened = |arguments| {
        command::squall(directory.path(), arguments).env("BROWSER", "echo").output().expect("it runs")
    };
    assert!(opened("open").stdout.ends_with(b"/shrunk/report.html\n"));
    assert!(opened("soak --seeds 0..1 --duration 100ms --open").stdout.ends_with(b"/index.html\n"));
    assert!(stderr(&opened("open nowhere")).contains("there is no report in nowhere"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn one_bug_is_one_cause_which_can_be_known() {
    let directory = command::directory();
    let soak = "soak --mode single --bug no-deduplication --nemesis duplication --duration 1s --seeds 0..12 --shrink 0s";
    let with_known = |text: &str, code| {
        fs::write(directory.path().join("known"), text).expect("a file");
        stdout(&directory, &format!("{soak} --known known"), code);
        assert_eq!(fs::read_to_string(directory.path().join("known")).expect("the file"), text);
        fs::read_to_string(directory.path().join("results/latest/junit.xml")).expect("JUnit")
    };
    let failed = with_known("paxos executed-twice\nsingle missed-write\n", 1);
    assert_eq!(failed.matches("<failure").count(), 1, "{failed}");
    assert!(failed.contains("a second time") && failed.contains(" ms  n1 executes append"), "{failed}");
    assert!(!with_known("# Retries.\r\nsingle  executed-twice # soon\r\n", 0).contains("<failure"));
    stdout(&directory, "merge results/latest --into merged --known known", 0);
    with_known("executed-twice\n", 2);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_tutorial_command_finds_its_bug() {
    let directory = command::directory();
    let lesson = stdout(&directory, "list bugs accept-below-promise", 0);
    insta::assert_snapshot!("lesson", lesson);
    let command = lesson.lines().find_map(|line| line.strip_prefix("  squall ")).expect("a command");
    stdout(&directory, &format!("{command} --shrink 0s"), 1);
    stdout(&directory, "list bugs --report bugs.html", 0);
    let page = fs::read_to_string(directory.path().join("bugs.html")).expect("a page");
    assert_eq!(page.matches("<article").count(), stdout(&directory, "list bugs", 0).lines().count());
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stored_schedule_of_the_explorer_replays() {
    let directory = command::directory();
    stdout(&directory, "explore --mode paxos --bug no-deduplication", 1);
    let again = stderr(&done(directory.path(), "replay results/latest"));
    assert!(again.contains("same run as stored"), "{again}");
}

#[test]
fn a_recorded_history_keeps_its_faults_and_nodes() {
    let events = [
        (1, json!(0), "invoke", "write", json!(7), "n1"),
        (2, json!(0), "ok", "write", json!(7), "n1"),
        (3, json!("nemesis"), "info", "kill", json!("n1"), "n1"),
        (4, json!("nemesis"), "info", "promote", json!("n2"), "n2"),
        (7, json!(1), "invoke", "read", Value::Null, "n2"),
        (8, json!(1), "ok", "read", Value::Null, "n2"),
        (9, json!("nemesis"), "info", "restart", json!("n1"), "n1"),
    ];
    let (mut lines, mut edn, mut log) = (String::new(), String::new(), String::new());
    for (ms, process, kind, f, value, node) in events {
        let time = ms * 1_000_000;
        lines += &format!(
            "{}\n",
            json!({"index": ms, "time": time, "process": process, "type": kind, "f": f, "value": value, "node": node})
        );
        let (process, value) = (
            process.to_string().replace("\"nemesis\"", ":nemesis"),
            value.to_string().replace("null", "nil"),
        );
        edn += &format!(
            "{{:time {time} :process {process} :type :{kind} :f :{f} :value {value} :node :{node}}}\n"
        );
        log += &format!("INFO  jepsen.util - {process} :{kind} :{f} {value}\n");
    }
    let directory = command::directory();
    let [lines, edn, log] = [("h.jsonl", lines), ("h.edn", edn), ("h.log", log)].map(|(name, text)| {
        fs::write(directory.path().join(name), text).expect("a file");
        stdout(&directory, &format!("check {name} --report report.html"), 1);
        let mut page = report(&directory.path().join("report.html"));
        assert_eq!(page["subject"].take(), format!("recorded history {name}"));
        page
    });
    assert_eq!(lines, edn);
    let span = |index: usize| {
        json!(["description", "start_us", "end_us"].map(|field| &lines["faults"][index][field]))
    };
    assert_eq!([span(0), span(1)], [json!(["kill n1", 3_000, 9_000]), json!(["promote n2", 4_000, 4_000])]);
    assert_eq!(lines["nodes"], json!(["n1", "n2"]));
    assert!(!lines["cause"].to_string().contains("promote"), "the latest fault need not be the cause");
    assert_eq!(log["faults"][1]["description"], "promote n2");
}
