//! Tests `examples/jepsen/translate.py`, and that the refusal of each test's history names it.

use std::fs::{self, File};
use std::process::Command;

use crate::common::command::{directory, done, stderr};
use crate::common::needs::has_program;

const EXAMPLE: &str = "examples/jepsen/translate.py";

/// Writes operations such as `0 ok read 7 -> [7 [nil]]`, separated by `;`, as EDN. Each has its process and outcome.
fn history(operations: &str) -> String {
    let mut text = String::new();
    for operation in operations.split(';') {
        let [process, outcome, function, values] = operation.trim().splitn(4, ' ').collect::<Vec<_>>()[..]
        else {
            panic!("{operation}");
        };
        let (argument, result) = values.split_once(" -> ").unwrap_or((values, values));
        for (event_type, value) in [("invoke", argument), (outcome, result)] {
            text += &format!("{{:process {process}, :type :{event_type}, :f :{function}, :value {value}}}\n");
        }
    }
    text
}

/// Returns the exit code of `squall check` for the translation of a history that it refuses as recorded.
fn exit_code(test: &str, level: &str, operations: &str) -> Option<i32> {
    let directory = directory();
    let directory = directory.path();
    fs::write(directory.join("h.edn"), history(operations)).expect("written");
    let refusal = done(directory, "check h.edn");
    assert!(refusal.status.code() == Some(2) && stderr(&refusal).contains(EXAMPLE), "{}", stderr(&refusal));
    assert!(done(directory, "check h.edn --convert jsonl -o h.jsonl").status.success());
    let translated = Command::new("python3")
        .arg(format!("{}/{EXAMPLE}", env!("CARGO_MANIFEST_DIR")))
        .arg(test)
        .stdin(File::open(directory.join("h.jsonl")).expect("converted"))
        .output()
        .expect("it runs");
    assert!(translated.status.success(), "{}", String::from_utf8_lossy(&translated.stderr));
    fs::write(directory.join("transactions.jsonl"), translated.stdout).expect("written");
    done(directory, &format!("check transactions.jsonl --level {level}")).status.code()
}

#[test]
fn the_sequential_test_finds_a_later_subkey_without_an_earlier_one() {
    if !has_program("python3") {
        return;
    }
    for (operations, code) in [
        (r#"0 ok write 7; 1 ok read 7 -> [7 [nil "7_0"]]; 1 ok read 7 -> [7 ["7_1" "7_0"]]"#, 0),
        (r#"0 ok write 7; 1 ok read 7 -> [7 ["7_1" nil]]"#, 1),
        (r#"0 ok write 7; 1 ok read 7 -> [7 [nil "7_0"]]; 1 ok read 7 -> [7 [nil nil]]"#, 1),
        (r#"0 fail write 7; 0 ok read 7 -> [7 [nil "7_0"]]"#, 0),
        (r#"0 info write 7; 1 ok read 7 -> [7 ["7_1" nil]]"#, 1),
    ] {
        assert_eq!(exit_code("sequential", "sequential", operations), Some(code), "{operations}");
    }
}

#[test]
fn the_g2_test_finds_two_inserts_of_one_key() {
    if !has_program("python3") {
        return;
    }
    for (outcome, code) in [("fail", 0), ("info", 0), ("ok", 1)] {
        let operations =
            format!("0 ok insert [5 [1 nil]]; 1 {outcome} insert [5 [nil 2]]; 2 ok insert [6 [nil 3]]");
        assert_eq!(exit_code("g2", "serializable", &operations), Some(code), "{outcome}");
    }
}

#[test]
fn the_dirty_read_test_finds_the_value_of_a_failed_write() {
    if !has_program("python3") {
        return;
    }
    for (rows, level, code) in [
        ("[1 1]", "serializable", 0),
        ("[2 2]", "read-committed", 1),
        ("[1 -1]", "read-committed", 0),
        ("[1 -1]", "serializable", 1),
    ] {
        let operations =
            format!("0 ok read nil -> [-1 -1]; 1 ok write 1; 2 fail write 2; 3 ok read nil -> {rows}");
        assert_eq!(exit_code("dirty-read", level, &operations), Some(code), "{rows} at {level}");
    }
}
