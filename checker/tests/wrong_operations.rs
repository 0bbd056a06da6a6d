//! Tests which operation each model and isolation level names as wrong, and what it says of another key's value.

use squall_checker::judge::{JudgeOptions, judge_at_level};
use squall_checker::{Bounds, Violation};

/// Returns the first violation of a history in which each operation finishes before the next begins.
///
/// `operations` are separated by semicolons, and consist of a process, a function, a key or `-`, an argument and a result.
/// `model` may be followed by a level.
fn violation(model: &str, operations: &str) -> Violation {
    let mut text = String::new();
    for operation in operations.split(';') {
        let [process, function, key, input, output] = operation.split_whitespace().collect::<Vec<_>>()[..]
        else {
            panic!("{operation} needs five fields");
        };
        let key = if key == "-" { String::new() } else { format!(r#""key": "{key}", "#) };
        for (kind, value) in [("invoke", input), ("ok", if output == "=" { input } else { output })] {
            text += &format!(
                r#"{{"process": {process}, "type": "{kind}", "f": "{function}", {key}"value": {value}}}"#
            );
            text.push('\n');
        }
    }
    let mut names = model.split(' ');
    let options = JudgeOptions {
        model: names.next().map(|name| name.parse().expect("a model")),
        ..JudgeOptions::default()
    };
    let level = names.next().map_or(options.level.into(), |name| name.parse().expect("a level"));
    let (_, judged) = judge_at_level("history.jsonl", text.as_bytes(), &options, level, &Bounds::default())
        .unwrap_or_else(|error| panic!("{model}: {error}"));
    judged.outcome.violations.first().unwrap_or_else(|| panic!("{model}: {operations} is valid")).clone()
}

/// Returns the number of the operation that is marked with `!`, and the operations without the mark.
fn marked(operations: &str) -> (Option<usize>, String) {
    (operations.split(';').position(|operation| operation.contains('!')), operations.replace('!', ""))
}

#[test]
fn each_model_names_the_operation_with_the_wrong_result() {
    for (model, operations) in [
        ("register", "0 write x 1 =; 0 write x 2 =; !1 read x null 1; 2 read x null 2"),
        ("register", "!1 read x null 1; 0 write x 1 ="),
        ("register", "0 write x 1 =; 0 write x 2 =; 0 write x 1 =; !1 read x null 2; 2 read x null 1"),
        ("register sequential", "0 write x 1 =; !0 read x null null; 1 read x null 1"),
        ("cas-register", "0 write x 1 =; 1 cas x [1,2] =; !2 cas x [1,3] ="),
        ("append", "0 append x 1 =; !1 read x null []; 2 read x null [1]"),
        ("append", "0 append x 1 =; 0 append x 2 =; !1 read x null [2,1]"),
        ("append", "0 append x 1 =; !1 read x null [1,1]"),
        ("kv", "0 write x [0] =; 0 append x 1 =; !1 read x null [0]; 2 read x null [0,1]"),
        ("set", "0 add - 1 =; !1 read - null []; 2 read - null [1]"),
        ("set", "0 add - 1 =; 0 remove - 1 =; !1 read - null [1]; 2 read - null []"),
        ("set-full", "0 add - 1 =; 1 read - null [1]; !2 read - null []"),
        ("final-set", "0 add - 1 =; 0 add - 2 =; !2 read - null [2]"),
        ("queue", "0 enqueue - 1 =; 0 enqueue - 2 =; !1 dequeue - null 2; 2 dequeue - null 1"),
        ("queue", "0 enqueue - 1 =; !1 dequeue - null null; 2 dequeue - null 1"),
        ("queue", "0 enqueue - 1 =; 0 enqueue - 2 =; 1 drain - null [1,2]; !2 dequeue - null 2"),
        ("stack", "0 push - 1 =; 0 push - 2 =; !1 pop - null 1; 2 pop - null 2"),
        ("priority-queue", "0 enqueue - 1 =; 0 enqueue - 2 =; !1 dequeue - null 2; 2 dequeue - null 1"),
        ("counter", "0 add - 1 =; !1 read - null 0; 2 read - null 1"),
        ("mutex", "0 acquire - null =; !1 acquire - null =; 0 release - null ="),
        ("unique-ids", "0 generate - null 7; !1 generate - null 7; 2 generate - null 8"),
        ("bank", r#"0 read - null {"a":5,"b":5}; !1 read - null {"a":5,"b":4}; 2 read - null {"a":5,"b":5}"#),
    ] {
        let (expected, operations) = marked(operations);
        let violation = violation(model, &operations);
        assert_eq!(violation.wrong_operation().map(|id| id.index()), expected, "{model}: {violation:#?}");
    }
}

#[test]
fn each_level_names_the_reader_or_no_single_transaction() {
    let causal = r#"0 [["append","post",1]]; 1 [["r","post",[1]],["append","reply",2]]; !2 [["r","reply",[2]],["r","post",[]]]"#;
    let fractured =
        r#"0 [["append","x",1],["append","y",2]]; !1 [["r","x",[1]],["r","y",[]]]; 2 [["r","y",[2]]]"#;
    for (model, transactions) in [
        ("list-append causal", causal),
        ("list-append snapshot-isolation", causal),
        ("list-append serializable", causal),
        ("list-append read-atomic", fractured),
        ("list-append snapshot-isolation", fractured),
        ("list-append read-committed", r#"!1 [["r","x",[1]]]; 0 [["append","x",1],["append","x",2]]"#),
        ("list-append strict-serializable", r#"0 [["append","x",1]]; !1 [["r","x",[]]]; 2 [["r","x",[1]]]"#),
        ("list-append strict-serializable", r#"!1 [["r","x",[1]]]; 0 [["append","x",1]]"#),
        (
            "list-append strict-serializable",
            r#"0 [["append","x",1]]; 1 [["append","x",2]]; !2 [["r","x",[2,1]]]"#,
        ),
        ("rw-register causal", r#"0 [["w","x",1]]; 0 [["w","x",2]]; 1 [["r","x",2]]; !1 [["r","x",1]]"#),
        // Write skew: either transaction would be correct without the other.
        ("rw-register serializable", r#"0 [["r","x",null],["w","y",1]]; 1 [["r","y",null],["w","x",2]]"#),
    ] {
        let (expected, transactions) = marked(transactions);
        let violation =
            violation(model, &(transactions.replace(" [[", " txn - [[").replace(';', " =;") + " ="));
        assert_eq!(violation.wrong_operation().map(|id| id.index()), expected, "{model}: {violation:#?}");
    }
}

#[test]
fn a_value_of_another_key_is_traced_to_its_write() {
    for (model, operations, ending) in [
        (
            "register",
            "0 write a 7 =; 0 write b 8 =; 1 read b null 7",
            "to a, not to b: write a 7 by process 0",
        ),
        ("cas-register", "0 write a 7 =; 0 write b 8 =; 1 cas b [7,9] =", "not to b: write a 7 by process 0"),
        (
            "append",
            "0 append a 7 =; 0 append b 8 =; 1 read b null [8,7]",
            "not to b: append a 7 by process 0",
        ),
        ("set", "0 add a 7 =; 0 add b 8 =; 1 read b null [7,8]", "not to b: add a 7 by process 0"),
        ("set-full", "0 add a 7 =; 0 add b 8 =; 1 read b null [7,8]", "not to b: add a 7 by process 0"),
        ("queue", "0 enqueue a 7 =; 1 dequeue b null 7", "not to b: enqueue a 7 by process 0"),
        (
            "list-append",
            r#"0 txn - [["append","a",7]] =; 1 txn - [["r","b",[7]]] ="#,
            "T0 wrote 7 to a, not to b",
        ),
        // The other key's value is no explanation if this key was given it too.
        (
            "append",
            "0 append a 7 =; 0 append b 7 =; 1 read b null [7,9]",
            "shows 9, which no operation appended",
        ),
    ] {
        let message = violation(model, operations).message;
        assert!(message.ends_with(ending), "{model}: {message}");
    }
}

#[test]
fn a_stale_read_violates_linearizability_and_not_exactly_once() {
    assert_eq!(
        violation("append", "0 append x 1 =; 1 read x null []; 2 read x null [1]").property(),
        "linearizable"
    );
    assert_eq!(violation("append", "0 append x 1 =; 1 read x null [1,1]").property(), "exactly-once");
}
