//! Tests the `squall binding` protocol used by the Python and Go bindings. `.ci/long bindings` tests the bindings
//! themselves.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::Stdio;

use serde_json::{Value as Json, json};

use crate::common::command::{directory, squall};

/// Sends a request, responds to each model query with `reply`, and returns the final message. A page that follows
/// it is added as the field `page`.
pub(crate) fn exchange(
    protocol: u32,
    task: &Json,
    operations: &[Json],
    reply: &mut dyn FnMut(&Json) -> Option<Json>,
) -> Json {
    let directory = directory();
    let mut command = squall(directory.path(), "binding");
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
    let (mut input, output) = (child.stdin.take().expect("a pipe"), child.stdout.take().expect("a pipe"));
    let lines: String = operations.iter().map(|operation| format!("{operation}\n")).collect();
    let header = json!({"protocol": protocol, "bytes": lines.len(), "task": task});
    input.write_all(format!("{header}\n{lines}").as_bytes()).expect("the command reads");
    let (mut last, mut output) = (Json::Null, BufReader::new(output));
    while let Some(line) = output.by_ref().lines().next() {
        last = serde_json::from_str(&line.expect("a line")).expect("JSON");
        if let Some(bytes) = last["page_bytes"].as_u64() {
            let page = std::io::read_to_string(&mut output).expect("a page");
            assert_eq!(page.len() as u64, bytes);
            last["page"] = page.into();
        }
        if let Some(answer) = reply(&last) {
            writeln!(input, "{answer}").expect("the command reads");
        }
    }
    child.wait().expect("it ends");
    last
}

/// Returns two writes and a stale read, not sorted by time.
pub(crate) fn stale_read() -> Vec<Json> {
    vec![
        json!({"process": 1, "start": 40, "end": 50, "outcome": "ok", "f": "read", "key": "x", "result": 1}),
        json!({"process": 0, "start": 0, "end": 10, "outcome": "ok", "f": "write", "key": "x", "value": 1}),
        json!({"process": 0, "start": 20, "end": 30, "outcome": "ok", "f": "write", "key": "x", "value": 2}),
    ]
}

#[test]
fn a_set_checks_whether_an_element_was_new_even_without_removals() {
    let add = |start: u64, is_new: bool| json!({"process": 0, "start": start, "end": start + 1, "outcome": "ok", "f": "add", "value": 4, "result": is_new});
    let task = json!({"check": {"model": "set", "wants_orders": true}});
    for (is_new, verdict) in [(false, "valid"), (true, "invalid")] {
        let answer = &exchange(2, &task, &[add(0, true), add(2, is_new)], &mut |_| None)["answer"];
        assert_eq!(answer["verdict"], verdict);
    }
}

#[test]
fn a_built_in_model_gives_the_longest_legal_order() {
    let task = json!({"check": {"model": "register", "wants_orders": true}});
    let answer = &exchange(2, &task, &stale_read(), &mut |_| None)["answer"];
    assert_eq!(answer["verdict"], "invalid");
    assert_eq!(
        answer["orders"],
        json!([{"key": "x", "operations": [1, 2], "is_complete": false, "is_longest": true}])
    );
    let answer = &exchange(2, &task, &stale_read()[..2], &mut |_| None)["answer"];
    assert_eq!(
        answer["orders"],
        json!([{"key": "x", "operations": [1, 0], "is_complete": true, "is_longest": true}])
    );
    let error = exchange(3, &task, &[], &mut |_| None);
    assert!(error["error"].as_str().expect("an error").contains("speaks protocol 3"), "{error}");
}

#[test]
fn a_model_of_the_caller_answers_by_numbers() {
    let mut operations = stale_read();
    for (number, operation) in operations.iter_mut().enumerate() {
        operation["call"] = json!({"number": number, "partition": 1});
    }
    let check = |steps: Json| {
        let (mut violations, mut asked) = (0, Vec::new());
        // A state's ID is the register's value, and a write's ID is the written value.
        let mut reply = |question: &Json| {
            violations += u32::from(question["violated"] == true);
            let states = match (question["input"].as_u64(), question.get("describe")) {
                (_, Some(described)) => return Some(json!({"text": format!("the {described}")})),
                (Some(0), _) => json!(if question["state"] == 1 { vec![1] } else { Vec::new() }),
                (Some(written), _) => json!([written]),
                (None, _) => return Some(json!({"states": [question.get("init").map(|_| 0)?]})),
            };
            asked.push(json!([question["state"], question["input"], states, null]));
            Some(json!({"states": states}))
        };
        let task = json!({"check": {"steps": steps, "wants_orders": true}});
        let last = exchange(2, &task, &operations, &mut reply);
        (last["answer"].clone(), violations, asked)
    };
    let (answer, violations, asked) = check(json!([]));
    assert_eq!(
        (&answer["verdict"], &answer["orders"][0]["operations"], violations),
        (&json!("invalid"), &json!([1, 2]), 1)
    );
    assert!(
        answer["violations"][0]["text"].as_str().expect("a string").contains(r#"the {"input":0}"#),
        "{answer}"
    );
    assert_eq!(check(asked.into()), (answer, 1, Vec::new()), "a known step needs no query");
}

#[test]
fn a_dead_end_of_the_caller_is_worded() {
    let mut operations = stale_read();
    for (operation, words) in operations.iter_mut().zip(["get -> 1", "put 1", "put 2"]) {
        operation["description"] = words.into();
    }
    let explain = |stuck: usize| {
        let dead_end =
            json!({"hidden": 1, "state": "1", "steps": [{"operation": 2, "state": "2"}], "stuck": stuck});
        exchange(2, &json!({"explain": [dead_end]}), &operations, &mut |_| None)
    };
    let text = explain(0)["answer"][0].to_string();
    assert!(text.contains("get -> 1 by process 1 is not legal when the state is 2"), "{text}");
    assert_eq!(explain(3)["error"], "a violation belongs to another history");
}
