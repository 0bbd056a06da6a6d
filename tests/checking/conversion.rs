//! `squall check --convert` preserves the verdict and every operation, for any characters in keys and values.

use std::path::Path;

use proptest::prelude::*;
use serde_json::{Value, json};
use squall::checker::format::{Limits, read};

use crate::common::command::{directory, done, stderr};

/// Strings that a file format, terminal or naive parser might misinterpret.
const TRICKY_STRINGS: [&str; 25] = [
    "",
    "\u{7f}",
    "\u{1b}[31m",
    "\u{9b}1m",
    "\u{0}",
    "a\tb",
    "a\nb",
    "a\r",
    "\"'\\",
    "\\u0041",
    "\u{2028}",
    "\u{85}",
    "\u{feff}",
    "\u{1f600}",
    " ",
    "17",
    "-0",
    "nil",
    ":a",
    "#_",
    "; a",
    "a:b",
    ":nil",
    ":timeout",
    "not found",
];

fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        4 => prop::sample::select(&TRICKY_STRINGS[..]).prop_map(str::to_owned),
        1 => any::<String>(),
    ]
}

fn value() -> impl Strategy<Value = Value> {
    prop_oneof![4 => text().prop_map(Value::from), 1 => (-1i64..2).prop_map(Value::from), 1 => Just(Value::Null)]
}

/// Builds a single-client history in which each step reads or writes a key. Some reads return a wrong value.
fn history(steps: &[(bool, String, Value, bool)]) -> String {
    let mut state = std::collections::BTreeMap::new();
    let mut lines = String::new();
    for (writes, key, value, is_wrong) in steps {
        let returned =
            if *writes || *is_wrong { value } else { state.get(key).unwrap_or(&Value::Null) }.clone();
        let (function, argument) = if *writes { ("write", value) } else { ("read", &Value::Null) };
        for (kind, value) in [("invoke", argument), ("ok", &returned)] {
            lines +=
                &json!({"process": 0, "type": kind, "f": function, "key": key, "value": value}).to_string();
            lines.push('\n');
        }
        if *writes {
            state.insert(key.clone(), value.clone());
        }
    }
    lines
}

/// Returns the exit code of `squall check`, and the operations without timestamps.
fn judged(directory: &Path, name: &str) -> (Option<i32>, Vec<String>) {
    let bytes = std::fs::read(directory.join(name)).expect("a history");
    let recorded = read(name, &bytes, None, Limits::default()).unwrap_or_else(|error| panic!("{error}"));
    let history = recorded.key_value().unwrap_or_else(|error| panic!("{error}"));
    let words =
        history.operations().iter().map(|it| format!("{} {:?} {:?}", it.process, it.op, it.completion));
    (done(directory, &format!("check {name} --model kv")).status.code(), words.collect())
}

/// Converts a history to every format, writing both to stdout and to a file. Returns the file names.
fn assert_kept(directory: &Path, name: &str) -> Vec<String> {
    let expected = judged(directory, name);
    let mut written = Vec::new();
    for format in ["jsonl", "edn", "tsv"] {
        let to_stdout = done(directory, &format!("check {name} --convert {format}"));
        let to_file = done(directory, &format!("check {name} --convert {format} -o file"));
        assert_eq!(to_stdout.status.code(), to_file.status.code());
        if to_stdout.status.code() == Some(2) {
            assert!(stderr(&to_stdout).contains("tsv cannot hold this operation"), "{}", stderr(&to_stdout));
            continue;
        }
        let file = std::fs::read(directory.join("file")).expect("written");
        assert_eq!(String::from_utf8_lossy(&to_stdout.stdout), String::from_utf8_lossy(&file));
        let converted = format!("{name}.{format}");
        std::fs::write(directory.join(&converted), to_stdout.stdout).expect("written");
        assert_eq!(judged(directory, &converted), expected, "{name} as {format}");
        written.push(converted);
    }
    written
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "slow: .ci/run"]
    fn a_converted_history_has_the_same_verdict_and_operations(
        steps in prop::collection::vec((any::<bool>(), text(), value(), prop::bool::weighted(0.1)), 1..12),
    ) {
        let directory = directory();
        std::fs::write(directory.path().join("h"), history(&steps)).expect("written");
        for converted in assert_kept(directory.path(), "h") {
            assert_kept(directory.path(), &converted);
        }
    }
}

#[test]
fn keys_that_differ_only_in_a_control_character_stay_apart() {
    let directory = directory();
    let steps = [(true, "", 1), (true, "\u{7f}", 2), (false, "", 0), (false, "\u{7f}", 0)];
    let steps = steps.map(|(writes, key, value)| (writes, key.to_owned(), Value::from(value), false));
    std::fs::write(directory.path().join("h"), history(&steps)).expect("written");
    assert_eq!(judged(directory.path(), "h").0, Some(0));
    assert_kept(directory.path(), "h");
}

#[test]
fn a_string_that_nothing_writes_has_one_verdict_in_every_format() {
    // The strings are read from a key of their own, because TSV cannot hold a numeral among numbers.
    for (strings, code) in [
        (vec!["xq7#"], 1),
        (vec!["\u{feff}"], 1),
        (vec!["17"], 1),
        (vec![":nil"], 2),
        (vec![":nil", ":null"], 2),
        (vec![":nil", "xq7#"], 1),
    ] {
        let directory = directory();
        let mut steps =
            vec![(true, "x".to_owned(), json!(1), false), (false, "x".to_owned(), json!(1), false)];
        steps.extend(strings.iter().map(|string| (false, "y".to_owned(), json!(string), true)));
        std::fs::write(directory.path().join("h"), history(&steps)).expect("written");
        assert_eq!(judged(directory.path(), "h").0, Some(code), "{strings:?}");
        assert_eq!(assert_kept(directory.path(), "h").len(), 3);
    }
}

#[test]
fn the_flag_for_a_word_or_a_numeral_works_in_every_format() {
    let directory = directory();
    let read = |value: Value| (false, "y".to_owned(), value, true);
    let write = |value: Value| (true, "y".to_owned(), value, false);
    for (steps, flag, formats) in [
        (vec![read(json!(":nil")), write(json!("oak")), read(json!("oak"))], "absent=:nil", 3),
        (vec![write(json!(1)), read(json!("1"))], "strings=cells", 2),
        (vec![write(json!([1])), read(json!(["1"]))], "strings=cells", 2),
    ] {
        std::fs::write(directory.path().join("h"), history(&steps)).expect("written");
        let converted = assert_kept(directory.path(), "h");
        assert_eq!(converted.len(), formats);
        for name in converted {
            assert!(stderr(&done(directory.path(), &format!("check {name}"))).contains(flag), "{name}");
            assert!(done(directory.path(), &format!("check {name} --map {flag}")).status.success(), "{name}");
        }
    }
}

#[test]
fn a_value_is_not_converted_to_an_outcome() {
    let directory = directory();
    std::fs::write(directory.path().join("h.tsv"), "0\t0\t1\tw\tx\t1\n0\t2\t3\tr\tx\ttimeout\n")
        .expect("written");
    let refusal = stderr(&done(directory.path(), "check h.tsv --convert jsonl"));
    assert!(refusal.contains("h.tsv:2: jsonl cannot hold this operation"), "{refusal}");
    for flags in ["--convert edn", "--convert jsonl --map indeterminate=timeout"] {
        assert!(done(directory.path(), &format!("check h.tsv {flags}")).status.success(), "{flags}");
    }
}

#[test]
fn a_text_that_is_not_unicode_is_an_error() {
    let directory = directory();
    let event = r#"{"process":0,"type":"invoke","f":"write","key":"\ud800","value":1}"#;
    std::fs::write(directory.path().join("h.jsonl"), event).expect("written");
    for arguments in ["check h.jsonl", "check h.jsonl --convert edn"] {
        let output = done(directory.path(), arguments);
        assert_eq!(output.status.code(), Some(2));
        assert!(stderr(&output).contains("h.jsonl:1:"), "{}", stderr(&output));
    }
}

#[test]
fn names_of_files_reach_the_terminal_escaped() {
    let directory = directory();
    let name = "\u{1b}]0;title\u{7}";
    let mut command = crate::common::command::squall(directory.path(), "check");
    let output =
        command.arg(name).env("CLICOLOR_FORCE", "1").env_remove("NO_COLOR").output().expect("it runs");
    let text = stderr(&output);
    assert!(text.starts_with("\u{1b}[1;31merror:\u{1b}[0m cannot read \\u{1b}]0;title\\u{7};"), "{text:?}");
}
