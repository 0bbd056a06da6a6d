//! A page has all that its reader needs: its plan, the times and lines of its history, and the limits of its recording.

use std::fs;

use serde_json::{Value, json};
use squall_pipeline::store::spec_text;
use squall_soak::mutants::planted_failures;

use crate::common::command::{directory, done, stderr, stdout};
use crate::common::page::embedded;

#[test]
fn a_page_alone_is_replayed_explained_and_shrunk() {
    let (first, second) = (directory(), directory());
    fs::write(first.path().join("plan.json"), spec_text(&planted_failures()[0])).expect("a plan");
    done(first.path(), "replay plan.json");
    let page = fs::read_to_string(first.path().join("results/latest/report.html")).expect("a page");
    assert_eq!(embedded(&page)["meta"]["replay"], "squall replay report.html");
    assert!(!page.contains("href"), "the page links to a file");
    let run = |page: &str, command: &str, code: i32| {
        fs::write(second.path().join("sent.html"), page).expect("a page");
        let output = done(second.path(), &format!("{command} sent.html"));
        assert_eq!(output.status.code(), Some(code), "{command}: {}", stderr(&output));
        stdout(&output) + &stderr(&output)
    };
    assert!(run(&page, "replay", 1).contains("same run as stored"));
    assert!(run(&page, "explain", 0).contains("shows 792 twice"));
    assert!(run(&page, "shrink --budget 5runs --jobs 1", 1).contains("shows 792 twice"));

    let other_run = page.replacen("\"trace_digest\":\"", "\"trace_digest\":\"0", 1);
    assert!(run(&other_run, "replay", 6).contains("differs from the one in the report"));
    for corrupt in [&page.replacen("\"packed\":\"", "\"packed\":\"AAAA", 1), &page[..200], "<html>"] {
        assert!(run(corrupt, "replay", 2).contains("is not the report of a run, or is corrupt"));
    }
    assert!(
        run(&page_of("h.csv", &table("start,end", ["0,5", "6,7", "8,9"])), "replay", 2)
            .contains("has no plan")
    );
}

/// Returns a table with a stale read, whose rows end in `times`.
fn table(columns: &str, [first, second, third]: [&str; 3]) -> String {
    format!(
        "client,op,value,{columns}\n0,write,1,{first}\n1,write,2,{second}\n# a remark\n2,read,1,{third}\n"
    )
}

/// Returns the events of a stale read. `time` words the field for each multiple of 50.
fn events(time: impl Fn(u64) -> String) -> String {
    let events = [("write", "1", "1"), ("write", "2", "2"), ("read", "null", "1")].into_iter();
    let events = events.flat_map(|(f, asked, result)| [("invoke", f, asked), ("ok", f, result)]);
    let line = |(nth, (kind, f, value)): (u64, _)| {
        format!(
            "{{\"process\": 0, \"type\": \"{kind}\", \"f\": \"{f}\", \"value\": {value}, {}}}\n",
            time(nth * 50)
        )
    };
    (0u64..).zip(events).map(line).collect()
}

fn page_of(name: &str, history: &str) -> String {
    let directory = directory();
    fs::write(directory.path().join(name), history).expect("a file");
    let output = done(directory.path(), &format!("check {name} --report report.html"));
    assert_eq!(output.status.code(), Some(1), "{history}{}", stderr(&output));
    fs::read_to_string(directory.path().join("report.html")).expect("a page")
}

/// Converts JSON events to EDN.
fn edn(json: String) -> String {
    json.replace("\": ", " ")
        .replace("{\"", "{:")
        .replace(", \"", ", :")
        .replace(" \"", " :")
        .replace('"', "")
        .replace("null", "nil")
}

#[test]
fn a_history_keeps_its_times_their_unit_and_its_lines() {
    const UNIX_MS: u64 = 1_767_225_600_000;
    let start = json!({"kind": "start"});
    let date = |unit: Value| json!({"kind": "date", "unix_ms": UNIX_MS, "assumed_unit": unit});
    let number =
        |digits: &str, decimals: u32| json!({"kind": "number", "digits": digits, "decimals": decimals});
    let plain = ["0,50", "100,150", "200,250"];
    let dates = ["000Z,50", "100Z,50", "200Z,50"].map(|rest| format!("2026-01-01T00:00:00.{rest}"));
    let cases = [
        ("h.csv", table("start_ms,end_ms", plain), start.clone(), 50_000),
        ("h.csv", table("start_s,duration_ms", ["0,50", "0.1,50", "0.2,50"]), start.clone(), 50_000),
        ("h.csv", table("start,end", ["0ms,50ms", "0.1s,150ms", "200ms,0.25s"]), start.clone(), 50_000),
        (
            "h.csv",
            table("start,duration_ms", dates.each_ref().map(String::as_str)),
            date(Value::Null),
            50_000,
        ),
        ("h.csv", table("start,end", plain), number("0", 0), 50),
        (
            "h.csv",
            table("start,end", ["7100.25,7100.75", "7101,7101.5", "7102,7102.5"]),
            number("710000", 2),
            50,
        ),
        (
            "h.tsv",
            "0\t0\t50\tw\tx\t1\n1\t100\t150\tw\tx\t2\n2\t200\t250\tr\tx\t1\n".into(),
            number("0", 0),
            50,
        ),
        ("h.jsonl", events(|ms| format!("\"time\": {ms}")), number("0", 0), 50),
        (
            "h.jsonl",
            events(|ms| format!("\"index\": {}, \"time\": {ms}000000", ms / 50).replace(" 0000000", " 0")),
            start.clone(),
            50_000,
        ),
        ("h.jsonl", events(|ms| format!("\"time_ms\": {}", UNIX_MS + ms)), date(Value::Null), 50_000),
        ("h.jsonl", events(|ms| format!("\"time\": {}", UNIX_MS + ms)), date("milliseconds".into()), 50_000),
        (
            "h.jsonl",
            events(|ms| format!("\"time\": {}.{ms:03}", UNIX_MS / 1_000)),
            date("seconds".into()),
            50_000,
        ),
        ("h.edn", edn(events(|ms| format!("\"time\": {}", 1_500_000_000 + ms * 1_000_000))), start, 50_000),
        (
            "h.edn",
            edn(events(|ms| format!("\"time\": {}", UNIX_MS + ms))),
            date("milliseconds".into()),
            50_000,
        ),
    ];
    for (name, history, origin, duration) in cases {
        let page = embedded(&page_of(name, &history));
        let clock = if origin["kind"] == "number" { "unitless" } else { "timed" };
        assert_eq!([&page["clock"], &page["origin"]], [&json!(clock), &origin], "{history}");
        assert_eq!(page["operations"]["complete_us"], json!(vec![duration; 3]), "{history}");
        assert_eq!(page["operations"]["invoke_us"][2], 2 * duration, "{history}");
        let lines = match name {
            "h.csv" => json!([[2, 1, 2], [0, 0, 0]]),
            "h.tsv" => json!([[1, 1, 1], [0, 0, 0]]),
            _ => json!([[1, 2, 2], [1, 1, 1]]),
        };
        assert_eq!(page["lines"], lines, "{history}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_long_run_keeps_its_failure_and_names_what_it_lacks() {
    let directory = directory();
    fs::write(directory.path().join("plan"), "at 29s: duplication 100% on requests for 300ms")
        .expect("a plan");
    let flags = "--workload append --bug no-deduplication --clients 40 --duration 30s --shrink 0s --simulator event-loop";
    let output = done(directory.path(), &format!("run {flags} --plan plan"));
    let note = "the recording reached its limit";
    assert!(
        stderr(&output).contains(note) && stderr(&output).contains(" executes append "),
        "{}",
        stderr(&output)
    );
    let file =
        |name: &str| fs::read_to_string(directory.path().join("results/latest").join(name)).expect(name);
    assert!(file("run.json").contains(note));
    let picture = &embedded(&file("report.html"))["picture"];
    assert_eq!(
        [&picture["cuts"][0]["kind"], &picture["cuts"][0]["start_us"]],
        [&json!("untraced"), &json!(0)]
    );
    let is_late_message =
        |event: &Value| event["type"] == "send" && event["at_us"].as_u64() > Some(29_000_000);
    assert!(picture["events"].as_array().expect("events").iter().any(is_late_message));
    let verified = done(directory.path(), "explain --verify");
    assert!(verified.status.success() && stderr(&verified).contains(note), "{}", stderr(&verified));
}
