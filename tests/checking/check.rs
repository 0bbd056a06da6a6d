//! `squall check`: directories, compressed files, tables, conversion and exit codes.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Output};

use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::Value;
use tempfile::TempDir;

use crate::common::page::embedded;

const VALID: &str = "0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t1\n";
const INVALID: &str = "0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t2\n";

fn squall(directory: &TempDir, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    command.env_remove("SQUALL_JOBS").env("COLUMNS", "100").env("NO_COLOR", "1");
    command.current_dir(directory.path()).args(arguments).output().expect("it runs")
}

fn directory() -> TempDir {
    tempfile::tempdir().expect("a directory")
}

fn put(directory: &TempDir, name: &str, bytes: impl AsRef<[u8]>) {
    let path = directory.path().join(name);
    std::fs::create_dir_all(path.parent().expect("a directory")).expect("made");
    std::fs::write(path, bytes).expect("written");
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text.as_bytes()).expect("memory");
    encoder.finish().expect("memory")
}

/// Returns the exit code, stdout and stderr.
fn results(output: &Output) -> (i32, String, String) {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("text");
    (output.status.code().expect("a code"), text(&output.stdout), text(&output.stderr))
}

/// Returns the stderr and exit code of a command that must print nothing to stdout.
fn terminal(directory: &TempDir, arguments: &[&str]) -> String {
    let (code, stdout, stderr) = results(&squall(directory, arguments));
    assert_eq!(stdout, "", "{arguments:?}");
    format!("{stderr}exit {code}")
}

fn json_lines(output: &Output) -> Vec<Value> {
    results(output).1.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

#[test]
fn a_directory_is_searched_for_histories_and_the_worst_exit_code_counts() {
    let directory = directory();
    put(&directory, "all/b.tsv", VALID);
    put(&directory, "all/a/wrong.tsv", INVALID);
    put(&directory, "all/a/torn.jsonl", "{\"process\":0");
    put(&directory, "all/notes.md", "no history");
    put(&directory, "all/z.tsv.gz", gzip(VALID));
    put(&directory, "all/empty.edn", "");
    insta::assert_snapshot!(terminal(&directory, &["check", "all"]), @r#"
    error: all/a/torn.jsonl:1:12: EOF while parsing an object; expected an event like {"process":1,"type":"invoke","f":"read","key":"x","value":null}
        {"process":0
    invalid: register is not linearizable, all/a/wrong.tsv (2 operations, 1 key, format tsv, model register, guessed)
      Read x -> 2 by process 1 returned 2, which no operation wrote (line 2).
    valid: register, all/b.tsv (2 operations, 1 key, format tsv, model register, guessed)
    vacuous: register, all/empty.edn (0 operations, 0 keys, format edn, model register, guessed)
      the history is empty: nothing to check
    valid: register, all/z.tsv.gz (2 operations, 1 key, format tsv, gzip, model register, guessed)
    5 histories, 6 operations: 1 invalid, 1 unreadable, 1 vacuous, 2 valid
    exit 1
    "#);
    let output = squall(&directory, &["check", "all", "--json", "-q"]);
    let lines = json_lines(&output);
    let files: Vec<_> = lines.iter().map(|line| line["file"].as_str().unwrap_or("summary")).collect();
    let separator = std::path::MAIN_SEPARATOR_STR;
    let expected =
        ["all/a/torn.jsonl", "all/a/wrong.tsv", "all/b.tsv", "all/empty.edn", "all/z.tsv.gz", "summary"]
            .map(|name| name.replace('/', separator));
    assert_eq!(files, expected);
    let verdicts: Vec<_> = lines.iter().map(|line| line["verdict"].as_str()).collect();
    assert_eq!(
        verdicts,
        [None, Some("invalid"), Some("valid"), Some("vacuous"), Some("valid"), Some("invalid")]
    );
    let summary = results(&output).1.lines().last().expect("a summary").to_owned();
    insta::assert_snapshot!(summary, @r#"{"schema":1,"verdict":"invalid","files":5,"operations":6,"valid":2,"vacuous":1,"unknown":0,"invalid":1,"unreadable":1}"#);
    put(&directory, "none/notes.md", "no history");
    insta::assert_snapshot!(terminal(&directory, &["check", "none"]), @"
    error: no history found in none; the names of histories end in .jsonl, .ndjson, .json, .edn, .log, .txt, .tsv, .csv, optionally followed by .gz or .zst
    exit 2
    ");
}

#[test]
fn the_result_directory_of_a_test_holds_one_history() {
    let directory = directory();
    let edn = "{:type :invoke, :f :write, :value 1, :time 1000, :process 0, :index 0}\n\
               {:type :ok, :f :write, :value 1, :time 3000, :process 0, :index 1}\n";
    put(&directory, "store/lin-kv/20260101T000000/history.edn", edn);
    put(&directory, "store/lin-kv/20260101T000000/history.txt", "something else");
    put(&directory, "store/lin-kv/20260101T000000/results.edn", "{:valid? true}");
    put(&directory, "store/lin-kv/20260101T000000/node-logs/n0.log", "started");
    insta::assert_snapshot!(terminal(&directory, &["check", "store/lin-kv/20260101T000000"]), @"
    vacuous: register, store/lin-kv/20260101T000000/history.edn (1 operation, 1 key, format edn, model register, guessed)
      assumed: this is a run of Maelstrom's lin-kv workload, where keys are initially absent; use --initial to override
      no read has completed, so nothing was observed
    1 history, 1 operation: 1 vacuous
    exit 4
    ");
    insta::assert_snapshot!(terminal(&directory, &["check", "store"]), @"
    vacuous: register, store/lin-kv/20260101T000000/history.edn (1 operation, 1 key, format edn, model register, guessed)
      assumed: this is a run of Maelstrom's lin-kv workload, where keys are initially absent; use --initial to override
      no read has completed, so nothing was observed
    1 history, 1 operation: 1 vacuous
    exit 4
    ");
}

#[test]
fn compressed_histories_are_read_directly() {
    let directory = directory();
    put(&directory, "h.gz", gzip(VALID));
    put(&directory, "h.zst", compress_to_vec(INVALID.as_bytes(), CompressionLevel::Fastest));
    put(&directory, "torn.gz", &gzip(VALID)[..20]);
    insta::assert_snapshot!(terminal(&directory, &["check", "h.gz", "h.zst", "torn.gz"]), @"
    valid: register, h.gz (2 operations, 1 key, format tsv, gzip, model register, guessed)
    invalid: register is not linearizable, h.zst (2 operations, 1 key, format tsv, zstd, model register, guessed)
      Read x -> 2 by process 1 returned 2, which no operation wrote (line 2).
    error: cannot decompress torn.gz (gzip); the file may be incomplete: incomplete deflate stream
    3 histories, 4 operations: 1 invalid, 1 unreadable, 1 valid
    exit 1
    ");
    assert_eq!(json_lines(&squall(&directory, &["check", "h.gz", "--json"]))[0]["packing"], "gzip");
}

#[test]
fn the_table_lists_the_worst_keys_first() {
    let directory = directory();
    let mut text = String::new();
    for key in 0..20 {
        let (call, read) = (key * 100, if key % 3 == 0 { 9 } else { 1 });
        text += &format!("0\t{call}\t{}\tw\tk{key}\t1\n", call + 10);
        text += &format!("1\t{}\t{}\tr\tk{key}\t{read}\n", call + 20, call + 30);
    }
    text += "2\t0\t-1\tw\tnever\u{1b}[31m\t1\n";
    put(&directory, "keys.tsv", text);
    insta::assert_snapshot!(terminal(&directory, &["check", "keys.tsv"]), @r"
    invalid: register is not linearizable, keys.tsv (41 operations, 21 keys, format tsv, model register, guessed)
      Read k0 -> 9 by process 1 returned 9, which no operation wrote (line 2).
      Read k3 -> 9 by process 1 returned 9, which no operation wrote (line 8).
      Read k6 -> 9 by process 1 returned 9, which no operation wrote (line 14).
      Read k9 -> 9 by process 1 returned 9, which no operation wrote (line 20).
      Read k12 -> 9 by process 1 returned 9, which no operation wrote (line 26).
      and 2 more
      key              operations  verdict
      k0                        2  invalid
      k3                        2  invalid
      k6                        2  invalid
      k9                        2  invalid
      k12                       2  invalid
      k15                       2  invalid
      k18                       2  invalid
      never\u{1b}[31m           1  vacuous
      more keys: 13 valid
    exit 1
    ");
    let verbose = terminal(&directory, &["check", "keys.tsv", "-v"]);
    assert!(
        verbose.contains("\n  k19                       2  valid") && !verbose.contains("more keys"),
        "{verbose}"
    );
}

#[test]
fn histories_are_converted_between_formats() {
    let directory = directory();
    put(&directory, "h.tsv", VALID);
    insta::assert_snapshot!(results(&squall(&directory, &["check", "h.tsv", "--convert", "jsonl"])).1, @r#"
    {"index":0,"time":null,"process":0,"type":"invoke","f":"write","key":"x","value":1,"node":null,"error":null}
    {"index":1,"time":null,"process":0,"type":"ok","f":"write","key":"x","value":1,"node":null,"error":null}
    {"index":2,"time":null,"process":1,"type":"invoke","f":"read","key":"x","value":null,"node":null,"error":null}
    {"index":3,"time":null,"process":1,"type":"ok","f":"read","key":"x","value":1,"node":null,"error":null}
    "#);
    insta::assert_snapshot!(terminal(&directory, &["check", "h.tsv", "--convert", "edn", "-o", "h.edn"]), @"
    h.edn: 2 operations from tsv to edn
    exit 0
    ");
    insta::assert_snapshot!(terminal(&directory, &["check", "h.edn", "--convert", "again.tsv"]), @"
    again.tsv: 2 operations from edn to tsv
    exit 0
    ");
    let again = std::fs::read_to_string(directory.path().join("again.tsv")).expect("written");
    insta::assert_snapshot!(again, @"
    0	0	1	w	x	1
    1	2	3	r	x	1
    ");
    insta::assert_snapshot!(terminal(&directory, &["check", "h.tsv", "--convert", "tsv2"]), @r#"
    error: unknown format "tsv2"; did you mean tsv? use jsonl or edn or tsv, or a file with one of these extensions
    exit 2
    "#);
    insta::assert_snapshot!(terminal(&directory, &["check", "h.tsv", "--convert", "h.jsonl", "-o", "x"]), @"
    error: --convert and --output name different files; remove one of them
    exit 2
    ");
    insta::assert_snapshot!(terminal(&directory, &["check", "h.tsv", "h.edn", "--convert", "tsv"]), @"
    error: --convert needs a single history, but 2 were found; pass one of them
    exit 2
    ");
    put(&directory, "queue.jsonl", r#"{"process":0,"type":"invoke","f":"enqueue","value":1}"#);
    insta::assert_snapshot!(terminal(&directory, &["check", "queue.jsonl", "--convert", "tsv"]), @"
    error: queue.jsonl:1: tsv cannot hold this operation: it is not an operation of a key-value store: unknown operation `enqueue`; expected read (get), write (put), cas, append, delete or txn
    exit 2
    ");
}

#[test]
fn a_report_is_written_for_any_model() {
    let directory = directory();
    put(
        &directory,
        "queue.jsonl",
        r#"{"process":0,"type":"invoke","f":"enqueue","value":1,"time":5000}
{"process":0,"type":"ok","f":"enqueue","value":1,"time":1005000}
{"process":1,"type":"invoke","f":"dequeue","time":2005000}
{"process":1,"type":"ok","f":"dequeue","value":2,"time":3005000}
"#,
    );
    let (code, _, stderr) =
        results(&squall(&directory, &["check", "queue.jsonl", "--report", "report.html"]));
    assert_eq!(code, 1, "{stderr}");
    let page = std::fs::read_to_string(directory.path().join("report.html")).expect("a report");
    let page = embedded(&page).to_string();
    for part in ["enqueue", "dequeue", "\"simulated_us\":3005"] {
        assert!(page.contains(part), "no {part}");
    }
    assert!(Path::new(&directory.path().join("report.html")).is_file());
}

#[test]
fn the_precedence_graph_of_a_violation_is_written_as_dot() {
    let directory = directory();
    put(&directory, "stale.tsv", "0\t0\t10\tw\tx\t1\n0\t20\t30\tw\tx\t2\n1\t40\t50\tr\tx\t1\n");
    put(&directory, "valid.tsv", VALID);
    let read = |name: &str| std::fs::read_to_string(directory.path().join(name)).expect("valid UTF-8");
    let said = terminal(&directory, &["check", "stale.tsv", "--dot", "graph.dot"]);
    assert!(said.ends_with("  graph:     graph.dot\nexit 1"), "{said}");
    let graph = read("graph.dot");
    assert!(
        graph.starts_with("digraph {") && graph.contains("1 -> 2 [") && graph.contains("2 -> 1 ["),
        "{graph}"
    );

    let said = terminal(&directory, &["check", "valid.tsv", "--dot", "graph.dot"]);
    assert!(said.ends_with("graph.dot (empty, because no violation was found)\nexit 0"), "{said}");
    assert!(!read("graph.dot").contains("->"), "the graph of the earlier history is gone");

    let said = terminal(&directory, &["check", "valid.tsv", "stale.tsv", "--dot", "graph.dot"]);
    assert!(said.contains("--dot needs a single history") && said.ends_with("exit 2"), "{said}");
    assert!(terminal(&directory, &["check", "valid.tsv", "--dot", "valid.tsv"]).ends_with("exit 2"));
    assert_eq!(read("valid.tsv"), VALID, "the history is not replaced");
}

#[test]
fn a_failed_cas_is_evidence_if_the_history_says_so() {
    let directory = directory();
    put(
        &directory,
        "h.log",
        "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n1\t:invoke\t:cas\t[1 2]\n1\t:fail\t:cas\t[1 2]\n2\t:invoke\t:read\tnil\n2\t:ok\t:read\t1\n",
    );
    assert_eq!(results(&squall(&directory, &["check", "h.log"])).0, 0);
    assert_eq!(results(&squall(&directory, &["check", "h.log", "--failed-cas", "always"])).0, 1);
    assert_eq!(results(&squall(&directory, &["check", "h.log", "--failed-cas", "ignore"])).0, 0);
}

#[cfg(unix)]
#[test]
fn a_maelstrom_run_is_checked_by_the_rules_of_its_workload() {
    let directory = directory();
    let zero = "[0 :invoke :read nil]\n[0 :ok :read 0]\n";
    let stale = format!("[1 :invoke :add 1]\n[1 :ok :add 1]\n{zero}[0 :invoke :read nil]\n[0 :ok :read 1]\n");
    for (workload, history, flag, codes) in
        [("lin-kv", zero, "--initial=0", [1, 0]), ("g-counter", &stale, "--model=counter", [0, 1])]
    {
        put(&directory, &format!("store/{workload}/1/history.edn"), history);
        let latest = format!("latest-{workload}");
        std::os::unix::fs::symlink(format!("store/{workload}/1"), directory.path().join(&latest))
            .expect("linked");
        let text = terminal(&directory, &["check", &latest]);
        assert!(
            text.contains("a run of Maelstrom") && text.ends_with(&format!("exit {}", codes[0])),
            "{text}"
        );
        assert_eq!(results(&squall(&directory, &["check", &latest, flag])).0, codes[1]);
    }
}

#[test]
fn an_operation_that_no_model_has_is_an_error() {
    let directory = directory();
    put(&directory, "odd.jsonl", r#"{"process":0,"type":"invoke","f":"frobni\u001bcate","value":1}"#);
    insta::assert_snapshot!(terminal(&directory, &["check", "odd.jsonl"]), @r#"
    error: odd.jsonl:1:1: no model has the operation `frobni\u{1b}cate`; if a model has it under another name, say so as in --map write=NAME; otherwise write a model for --model-command
        {"process":0,"type":"invoke","f":"frobni\u001bcate","value":1}
    exit 2
    "#);
    put(&directory, "h.tsv", VALID);
    insta::assert_snapshot!(terminal(&directory, &["check", "h.tsv", "--model", "append"]), @"
    error: h.tsv:1: the model append does not support the operation `write x 1`; use --model register, or rename it with --map OPERATION=NAME
    exit 2
    ");
}
