//! Compares the versioned register model, in the format of the MIT 6.5840 lab, with brute force.

use serde_json::{Value as Json, json};
use squall_checker::certificate::Refutation;
use squall_checker::judge::{JudgeOptions, RecordingVerdict};
use squall_checker::{Bounds, Completion, Operation, ProcessId, Proof, Verdict};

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

/// Asserts that the verifier rejects each possible refutation of a valid history.
fn assert_no_refutation_holds(judged: &RecordingVerdict<'_>, count: usize, text: &str) {
    for (one, other) in (0..count).flat_map(|one| (0..count).map(move |other| (one, other))) {
        for pattern in [
            json!({"older": {"newer": one, "older": other}}),
            json!({"replaced": {"one": one, "other": other}}),
            json!({"forked": {"one": one, "other": other}}),
            json!({"uncreated": {"observer": one, "put": other}}),
        ] {
            let mut lie = judged.outcome.clone();
            (lie.verdict, lie.partitions[0].verdict) = (Verdict::Invalid, Verdict::Invalid);
            lie.partitions[0].certificate.as_mut().unwrap().proof =
                Proof::Refutation(Refutation { size: 1 + usize::from(one != other), pattern });
            assert!(judged.history.verify(&lie, &Bounds::default()).is_err(), "{lie:#?} of {text}");
        }
    }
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
        if is_legal {
            assert_no_refutation_holds(&judged, operations.len(), &text);
        }
    }
    assert!(counts.iter().all(|count| *count > 100), "{counts:?}");
}

#[test]
fn a_long_violation_is_explained_by_its_end() {
    let mut operations = random_operations(&mut Random(1), 600, u64::MAX);
    // No version shows this violation, so the search has to find and shrink it.
    let puts =
        operations.iter().filter(|it| it.op["Op"] == 1 && it.ret().is_some_and(|ret| ret["Err"] == "OK"));
    let put = puts.max_by_key(|put| put.process).unwrap().clone();
    operations.retain(|operation| operation.process <= put.process);
    let (invoked, version) = (put.invoked + 1_000, put.op["Version"].as_u64().unwrap() + 1);
    operations.push(Operation {
        process: ProcessId(600),
        op: json!({"Op": 1, "Key": "k", "Value": "late", "Version": version}),
        invoked,
        returned: Some(invoked + 1),
        completion: Completion::Ok(json!({"Err": "ErrVersion"})),
    });
    let text = porcupine_json(&operations);
    let (_, judged) = squall_checker::judge::judge(
        "lab.json",
        text.as_bytes(),
        &JudgeOptions::default(),
        &Bounds::default(),
    )
    .unwrap();
    let violation = &judged.outcome.violations[0];
    assert!(violation.message.contains("-> ErrVersion by process 600"), "{violation:#?}");
    assert_eq!(violation.operations.len(), 5);
}

#[test]
fn versions_refute_a_history_without_a_search() {
    let put = |value: &str, version: u64, error: &str| {
        (json!({"Op": 1, "Key": "k", "Value": value, "Version": version}), json!({"Err": error}))
    };
    let get = |value: &str, version: u64| {
        (json!({"Op": 0, "Key": "k"}), json!({"Value": value, "Version": version, "Err": "OK"}))
    };
    let explained = |calls: &[(Json, Json)]| {
        let operation = |(at, (op, ret)): (u64, (Json, Json))| {
            let (returned, completion) = (Some(2 * at + 1), Completion::Ok(ret));
            Operation { process: ProcessId(at), op, invoked: 2 * at, returned, completion }
        };
        let text = porcupine_json(&Vec::from_iter((0..).zip(calls.to_vec()).map(operation)));
        let bounds = Bounds { steps_max: 1, ..Bounds::default() };
        let (_, judged) = judged::judged("lab.json", &text, &JudgeOptions::default(), &bounds).unwrap();
        let violation = &judged.outcome.violations[0];
        format!("{}: {}\n- {}", violation.kind, violation.message, violation.steps.join("\n- "))
    };
    let explanations = [
        explained(&[put("a", 0, "OK"), put("b", 1, "OK"), get("a", 1)]),
        explained(&[put("a", 0, "OK"), put("b", 0, "OK")]),
        explained(&[put("a", 0, "OK"), put("b", 0, "ErrMaybe"), get("b", 1)]),
        explained(&[put("a", 0, "OK"), put("b", 1, "ErrVersion"), get("b", 2)]),
        explained(&[get("a", 1), put("a", 0, "OK")]),
        explained(&[put("a", 3, "OK")]),
    ];
    insta::assert_snapshot!(explanations.join("\n\n"));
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
