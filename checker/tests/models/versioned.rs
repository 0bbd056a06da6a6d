//! Compares the versioned register model, in the format of the MIT 6.5840 lab, with brute force.

use serde_json::{Value as Json, json};
use squall_checker::judge::JudgeOptions;
use squall_checker::{Bounds, Completion, Operation, ProcessId, Verdict};

use super::{all_cases, interval};
use crate::common::{Random, brute_force_by, judged};

/// An operation with JSON input and output. An indeterminate operation has no output.
pub(super) type JsonOperation = Operation<Json, Json>;

/// Serializes operations in Porcupine's format, one per line.
pub(super) fn porcupine_json(operations: &[JsonOperation]) -> String {
    let line = |it: &JsonOperation| {
        let (client, returned) = (it.process.0, it.returned.map_or(json!(i64::MAX), |stamp| json!(stamp)));
        json!({"ClientId": client, "Input": it.op, "Call": it.invoked, "Output": it.ret(), "Return": returned}).to_string() + "\n"
    };
    operations.iter().map(line).collect()
}

/// Executes `input` on `state`, a value and its version, and returns the output.
fn execute(state: &mut (Json, u64), input: &Json) -> Json {
    if input["Op"] == 0 {
        return json!({"Value": state.0, "Version": state.1, "Err": if state.1 == 0 { "ErrNoKey" } else { "OK" }});
    }
    let matches = input["Version"] == state.1;
    if matches {
        *state = (input["Value"].clone(), state.1 + 1);
    }
    json!({"Value": "", "Version": 0, "Err": if matches { "OK" } else { "ErrVersion" }})
}

/// Generates operations on a register that sometimes loses a put.
fn random_operations(random: &mut Random, count: u64, faults: u64) -> Vec<JsonOperation> {
    let (mut state, stretch) = ((json!(""), 0_u64), 1 + random.below(12));
    let operation = |number: u64| {
        let (value, version) = (format!("v{}", random.below(3)), state.1.saturating_sub(random.below(5) / 3));
        let input = json!({"Op": random.below(3).min(1), "Key": "k", "Value": value, "Version": version});
        let (before, is_open) = (state.clone(), input["Op"] == 1 && random.one_in(4));
        let output = execute(&mut state, &input);
        if random.one_in(if is_open { 2 } else { faults }) {
            state = before;
        }
        let (invoked, returned) = interval(random, 4 * number, stretch);
        let (returned, completion) =
            if is_open { (None, Completion::Info) } else { (Some(returned), Completion::Ok(output)) };
        Operation { process: ProcessId(number), op: input, invoked, returned, completion }
    };
    let mut operations: Vec<_> = (0..count).map(operation).collect();
    operations.sort_by_key(|operation| operation.invoked);
    operations
}

#[test]
fn a_versioned_register_agrees_with_brute_force() {
    let mut counts = [0, 0];
    for number in all_cases(600) {
        let operations = random_operations(&mut Random(number), 3 + number % 5, 3);
        if operations.iter().all(|operation| operation.ret().is_none()) {
            continue;
        }
        let step = |state: &(Json, u64), operation: &JsonOperation| {
            let mut next = state.clone();
            let output = execute(&mut next, &operation.op);
            operation.ret().is_none_or(|ret| *ret == output).then_some(next).into_iter().collect()
        };
        let (text, is_legal) =
            (porcupine_json(&operations), brute_force_by(&(json!(""), 0), &step, &operations));
        let (_, judged) =
            judged::judged("lab.json", &text, &JudgeOptions::default(), &Bounds::default()).unwrap();
        assert_eq!(judged.model.name(), "versioned-register");
        assert_eq!(judged.outcome.verdict != Verdict::Invalid, is_legal, "case {number}:\n{text}");
        counts[usize::from(is_legal)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 100), "{counts:?}");
}

#[test]
fn a_long_violation_is_explained_by_its_end() {
    let mut operations = random_operations(&mut Random(1), 600, u64::MAX);
    let get = operations.iter_mut().rfind(|operation| operation.op["Op"] == 0).unwrap();
    get.completion = Completion::Ok(json!({"Value": "v1", "Version": 1, "Err": "OK"}));
    let text = porcupine_json(&operations);
    let (_, judged) = squall_checker::judge::judge(
        "lab.json",
        text.as_bytes(),
        &JudgeOptions::default(),
        &Bounds::default(),
    )
    .unwrap();
    let violation = &judged.outcome.violations[0];
    assert!(violation.message.contains(r#"get k -> "v1" at version 1 by process"#), "{violation:#?}");
    assert_eq!(violation.operations.len(), 5);
}

#[test]
fn a_put_with_an_unknown_result_may_have_no_effect() {
    let judged = |version: u8| {
        let text = format!(
            r#"{{"ClientId":0,"Input":{{"Op":1,"Key":"k","Value":"a","Version":0}},"Call":0,"Output":{{"Err":"ErrMaybe"}},"Return":1}}
            {{"ClientId":0,"Input":{{"Op":0,"Key":"k"}},"Call":2,"Output":{{"Value":"{}","Version":{version},"Err":"OK"}},"Return":3}}"#,
            if version == 0 { "" } else { "a" }
        );
        let (_, judged) =
            judged::judged("lab.json", &text, &JudgeOptions::default(), &Bounds::default()).unwrap();
        (
            judged.outcome.verdict,
            judged.outcome.reason.is_some_and(|reason| reason.contains("stricter model rejects")),
        )
    };
    assert_eq!(
        [0, 1, 2].map(judged),
        [(Verdict::Valid, true), (Verdict::Valid, false), (Verdict::Invalid, true)]
    );
}
