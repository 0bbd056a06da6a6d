//! Tests model programs, implemented as closures: the requests that they receive, and their verdicts against brute
//! force.

use std::sync::{Arc, Mutex};

use serde_json::{Value as Json, json};
use squall_checker::judge::JudgeOptions;
use squall_checker::model_program::{Ask, ModelProgramError, judge};
use squall_checker::{Bounds, Completion, Operation, ProcessId, Verdict};

use super::versioned::{JsonOperation, porcupine_json};
use super::{all_cases, interval};
use crate::common::{Random, brute_force_by};

/// Returns the possible next states of a register that supports reads (`null`), writes (`[n]`) and nondeterministic
/// writes (`[n, m]`).
fn successors(state: &Json, input: &Json, output: Option<&Json>) -> Vec<Json> {
    match input.as_array() {
        Some(values) => values.clone(),
        None => output.is_none_or(|output| output == state).then(|| state.clone()).into_iter().collect(),
    }
}

fn register(question: &str) -> Result<String, String> {
    let question: Json = serde_json::from_str(question).unwrap();
    let answer = match (question.get("init"), question.get("key")) {
        (Some(_), _) => json!({"states": [0]}),
        (_, Some(call)) => json!({"key": null, "read_only": call["input"].is_null()}),
        _ => {
            json!({"states": successors(&question["state"], &question["input"], question.get("output")), "why": "not so"})
        }
    };
    Ok(answer.to_string())
}

/// Returns [`register`] as a program that takes batches, and that answers at most `steps_max` steps of each. It adds each
/// request to `requests`.
fn batched_register(steps_max: usize, requests: Arc<Mutex<Vec<Json>>>) -> Ask {
    let mut operations: Vec<Json> = Vec::new();
    let single = |question: Json| register(&question.to_string()).unwrap().parse::<Json>().unwrap();
    Box::new(move |question| {
        let question: Json = question.parse().unwrap();
        requests.lock().unwrap().push(question.clone());
        let answer = if let Some(calls) = question["keys"].as_array() {
            operations.extend_from_slice(calls);
            json!({"keys": Vec::from_iter(calls.iter().map(|call| single(json!({"key": call}))))})
        } else if let Some(numbers) = question["operations"].as_array() {
            let step = |number: &Json| {
                let mut call = operations[usize::try_from(number.as_u64().unwrap()).unwrap()].clone();
                call["state"] = question["state"].clone();
                single(call)
            };
            json!({"steps": Vec::from_iter(numbers.iter().take(steps_max).map(step))})
        } else {
            json!({"states": [0], "batches": true})
        };
        Ok(answer.to_string())
    })
}

#[test]
fn a_batch_has_the_operations_that_can_be_next() {
    // Each round has a write and three concurrent reads of its value. The write returns last.
    let operation = |index: u64| {
        let (round, op) =
            (index / 4, if index.is_multiple_of(4) { json!([index / 4 + 1]) } else { Json::Null });
        let (invoked, returned) = (10 * round + index % 4, Some(10 * round + 7 - index % 4));
        Operation {
            process: ProcessId(index),
            op,
            invoked,
            returned,
            completion: Completion::Ok(json!(round + 1)),
        }
    };
    let (text, requests) = (porcupine_json(&(0..400).map(operation).collect::<Vec<_>>()), Arc::default());
    let ask = batched_register(usize::MAX, Arc::clone(&requests));
    let (_, judged) =
        judge("h.json", text.as_bytes(), &JudgeOptions::default(), &Bounds::default(), ask).unwrap();
    assert_eq!(judged.outcome.verdict, Verdict::Valid);
    let requests = requests.lock().unwrap();
    let sizes =
        |name| Vec::from_iter(requests.iter().filter_map(|request| request[name].as_array().map(Vec::len)));
    assert_eq!(sizes("keys"), [256, 144]);
    assert_eq!(sizes("operations"), [4, 3].repeat(100));
}

#[test]
fn a_nondeterministic_program_agrees_with_brute_force() {
    let mut counts = [0, 0];
    for number in all_cases(1_000) {
        let mut random = Random(number);
        let stretch = 1 + random.below(16);
        let operation = |index: u64| {
            let values = [random.below(3), random.below(3)];
            let (op, output) = match random.below(4) {
                0 => (json!([values[0]]), json!(true)),
                1 => (json!(values), json!(true)),
                _ => (Json::Null, json!(values[0])),
            };
            let ((invoked, returned), is_open) =
                (interval(&mut random, 4 * index, stretch), index > 0 && random.one_in(6));
            let (returned, completion) =
                if is_open { (None, Completion::Info) } else { (Some(returned), Completion::Ok(output)) };
            Operation { process: ProcessId(index), op, invoked, returned, completion }
        };
        let operations: Vec<JsonOperation> = (0..3 + number % 5).map(operation).collect();
        let is_legal =
            brute_force_by(&json!(0), &|state, it| successors(state, &it.op, it.ret()), &operations);
        let (text, bounds) =
            (porcupine_json(&operations), Bounds { certificates: true, ..Bounds::default() });
        let judged =
            |ask| judge("h.json", text.as_bytes(), &JudgeOptions::default(), &bounds, ask).unwrap().1;
        let batched = judged(batched_register(1 + random.pick(4), Arc::default()));
        let judged = judged(Box::new(register));
        assert_eq!(judged.outcome.verdict != Verdict::Invalid, is_legal, "case {number}:\n{text}");
        assert_eq!(batched.outcome, judged.outcome, "case {number}:\n{text}");
        judged
            .history
            .verify(&judged.outcome, &bounds)
            .unwrap_or_else(|error| panic!("case {number}: {error}"));
        counts[usize::from(is_legal)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 200), "{counts:?}");
}

/// Returns the operations sent in key requests to a model that allows everything and ignores processes and times.
fn calls(name: &str, text: &str) -> Vec<String> {
    calls_after(r#"{"states":[0],"ignores":["process","times"]}"#, name, text)
}

/// Returns the operations sent in key requests to a model whose first response is `greeting`.
fn calls_after(greeting: &'static str, name: &str, text: &str) -> Vec<String> {
    let questions = Arc::new(Mutex::new(Vec::new()));
    let asked = Arc::clone(&questions);
    let ask: Ask = Box::new(move |question| {
        let call = question.strip_prefix(r#"{"key":"#);
        asked.lock().unwrap().extend(call.map(|call| call[..call.len() - 1].to_owned()));
        let answer = match call {
            Some(_) => r#"{"key":null}"#,
            None if question.starts_with(r#"{"init"#) => greeting,
            None => r#"{"states":[0]}"#,
        };
        Ok(answer.to_owned())
    });
    judge(name, text.as_bytes(), &JudgeOptions::default(), &Bounds::default(), ask).unwrap();
    questions.lock().unwrap().clone()
}

#[test]
fn inputs_and_outputs_pass_untouched() {
    let wrapped = r#"{"name": "t", "history": [{"client_id": 1, "input": {"z": 1, "a": 340282366920938463463374607431768211455},
        "call": 0, "output": {"Err": "a  b"}, "return": 3}, {"input": 2, "call": 1, "return": -1}]}"#;
    let expected = [
        r#"{"input":{"z":1,"a":340282366920938463463374607431768211455},"output":{"Err":"a  b"}}"#,
        r#"{"input":2}"#,
    ];
    assert_eq!(calls("h.json", wrapped), expected);
    let events =
        r#"[{"ClientId":0,"Kind":false,"Value":"a","Id":4},{"ClientId":0,"Kind":true,"Value":null,"Id":4}]"#;
    assert_eq!(calls("h.json", events), [r#"{"input":"a","output":null}"#]);
    let lines = r#"{"process":0,"type":"invoke","f":"Lock","key":"k","value":{"input":1},"call":5}
        {"process":0,"type":"ok","f":"Lock","key":"k","value":null,"token":9}"#;
    let expected =
        r#"{"input":{"f":"Lock","key":"k","value":{"input":1},"call":5},"output":{"value":null,"token":9}}"#;
    assert_eq!(calls("h.jsonl", lines), [expected]);
    let edn = super::recorded::events(
        "0 invoke cas [k [1 2]]\n0 fail cas [k [1 2]], :error :precondition\n0 invoke read [k nil]",
    );
    let expected = [
        r#"{"input":{"f":"cas","key":"k","value":[1,2]},"output":{"mismatch":true,"value":[1,2],"error":":precondition"}}"#,
        r#"{"input":{"f":"read","key":"k","value":null}}"#,
    ];
    assert_eq!(calls("h.edn", &edn), expected);
}

fn row(header: &str, row: &str) -> String {
    format!("{header},start,end\n{row},0,4\n")
}

fn events(invocation: &str, completion: &str) -> String {
    format!("{{:process 1, :type :invoke, {invocation}}}\n{{:process 1, :type :ok, {completion}}}")
}

/// Asserts that the single operation in each file has the expected input and output.
fn assert_calls(cases: &[(&str, String, Json, Json)]) {
    for (name, text, input, output) in cases {
        let asked: Vec<Json> =
            calls(name, text).iter().map(|call| serde_json::from_str(call).unwrap()).collect();
        assert_eq!(asked, [json!({"input": input, "output": output})], "{text}");
    }
}

#[test]
fn every_result_reaches_the_program() {
    assert_calls(&[
        // A result is not an acknowledgement, and a write may return anything.
        (
            "h.csv",
            row("op,value,result", "enqueue,5,false"),
            json!({"f": "enqueue", "key": null, "value": 5, "op": "enqueue"}),
            json!({"value": false, "result": false}),
        ),
        (
            "h.csv",
            row("f,key,value,result", "put,k,20,10"),
            json!({"f": "put", "key": "k", "value": 20}),
            json!({"value": 10, "result": 10}),
        ),
        (
            "h.csv",
            row("f,value,result", "swap,5,"),
            json!({"f": "swap", "key": null, "value": 5}),
            json!({"value": null, "result": null}),
        ),
        (
            "h.edn",
            events(":f :enqueue, :value [k 5]", ":f :enqueue, :value [k true]"),
            json!({"f": "enqueue", "key": "k", "value": 5}),
            json!({"value": true}),
        ),
        (
            "h.edn",
            events(":f :swap, :value 5", ":f :swap, :value 5, :result 4"),
            json!({"f": "swap", "key": null, "value": 5}),
            json!({"value": 4, "recorded_value": 5, "result": 4}),
        ),
        (
            "h.csv",
            row("f,value,result", "cas,1:2,false"),
            json!({"f": "cas", "key": null, "value": [1, 2], "recorded_value": "1:2"}),
            json!({"mismatch": true, "value": false, "result": false}),
        ),
    ]);
}

#[test]
fn every_field_reaches_the_program() {
    assert_calls(&[
        // Names that mean something else to the built-in models.
        (
            "h.csv",
            row("f,kind,from,status", "deposit,gold,a,402"),
            json!({"f": "increment", "key": null, "value": null, "recorded_f": "deposit", "kind": "gold", "from": "a"}),
            json!({"value": null, "from": "a", "status": 402}),
        ),
        (
            "h.csv",
            row("f,size", "3,7"),
            json!({"f": 3, "key": null, "value": null, "size": 7}),
            json!({"value": null, "size": 7}),
        ),
        // Extra fields and their contents are passed through verbatim.
        (
            "h.edn",
            events(":f :claim, :owner :north", ":f :claim, :token 7"),
            json!({"f": "claim", "key": null, "value": null, "owner": ":north"}),
            json!({"value": null, "token": 7}),
        ),
        (
            "h.jsonl",
            r#"{"f":"write","key":[1,2],"value":{"a":"2.10"},"owner":"7","start":0,"end":4}"#.to_owned(),
            json!({"f": "write", "key": "[1,2]", "value": {"a": "2.10"}, "owner": "7"}),
            json!({"value": null, "owner": "7"}),
        ),
        (
            "h.jsonl",
            r#"{"request":{"op":"grant","ttl":{"s":3}},"response":{"lease":9},"start":0,"end":4}"#.to_owned(),
            json!({"f": "grant", "key": null, "value": null, "op": "grant", "ttl": {"s": 3}}),
            json!({"value": null, "lease": 9}),
        ),
    ]);
}

#[test]
fn questions_have_the_process_and_the_times_as_recorded() {
    for (name, text, expected) in [
        ("h.csv", "client,op,start,end\nc7,read,0.5,4\n", r#""process":"c7","start":0.5,"end":4}"#),
        ("h.csv", "client,op,start,latency\n7,read,3,4\n", r#""process":7,"start":3,"duration":4}"#),
        ("h.tsv", "7\t3\t9\tw\tx\t1\n", r#""process":7,"start":3,"end":9}"#),
        (
            "h.edn",
            "{:process 7, :type :invoke, :f :read, :time 30}\n{:process 7, :type :ok, :f :read, :time 90}",
            r#""process":7,"start":30,"end":90}"#,
        ),
        ("h.edn", "{:process 7, :type :invoke, :f :read}", r#""value":null},"process":7}"#),
        (
            "h.json",
            r#"[{"ClientId":7,"Input":1,"Call":3,"Output":2,"Return":9,"Metadata":"m","Node":2}]"#,
            r#""output":2,"fields":{"Metadata":"m","Node":2},"process":7,"start":3,"end":9}"#,
        ),
    ] {
        let asked = calls_after(r#"{"states":[0]}"#, name, text);
        assert!(asked.len() == 1 && asked[0].ends_with(expected), "{asked:?}");
    }
}

#[test]
fn a_program_may_judge_failures() {
    // The model never rejects an operation, so the error is a violation.
    let text = b"op,value,error,start,end\nenqueue,1,,0,1\nenqueue,2,queue is full,2,3\n";
    let judged = |greeting: &'static str, key: &'static str| {
        let ask = move |question: &str| {
            let answer = match &question[..6] {
                r#"{"init"# => greeting,
                r#"{"key""# => key,
                _ if question.contains(r#""error":"queue is full"},"outcome":"info""#) => r#"{"states":[]}"#,
                _ => r#"{"states":[0]}"#,
            };
            Ok(answer.to_owned())
        };
        let (recording, judged) =
            judge("h.csv", text, &JudgeOptions::default(), &Bounds::default(), Box::new(ask)).unwrap();
        (judged.outcome.verdict, recording.assumptions().join("; "))
    };
    let (asking, definite) = (r#"{"states":[0],"failures":true}"#, r#"{"key":null,"indeterminate":false}"#);
    assert_eq!(judged(asking, definite), (Verdict::Invalid, String::new()));
    assert_eq!(judged(asking, r#"{"key":null}"#), (Verdict::Valid, String::new()));
    let (verdict, assumption) = judged(r#"{"states":[0]}"#, definite);
    assert!(verdict == Verdict::Valid && assumption.contains("the operation in line 3"), "{assumption}");
}

#[test]
fn a_function_of_a_user_may_be_named_document() {
    let text = r#"{"process":0,"type":"invoke","f":"document","value":"a b"}
{"process":0,"type":"ok","f":"document","value":"a b"}"#;
    let renamed: Vec<String> = calls("h.jsonl", &text.replace("document", "note"))
        .iter()
        .map(|call| call.replace("note", "document"))
        .collect();
    assert_eq!(calls("h.jsonl", text), renamed);
}

#[test]
fn nonsense_is_an_error_and_no_verdict() {
    let text = br#"[{"Input":null,"Call":0,"Output":1,"Return":1}]"#;
    let judged = |prefix: &'static str, answer: &'static str| {
        let ask = move |question: &str| {
            if question.starts_with(prefix) { Ok(answer.to_owned()) } else { register(question) }
        };
        judge("h.json", text, &JudgeOptions::default(), &Bounds::default(), Box::new(ask))
            .map(|(_, it)| it.outcome)
    };
    assert!(judged("none", "").unwrap().violations[0].message.ends_with("the initial state is 0: not so"));
    for (prefix, answer, expected) in [
        (r#"{"init"#, r#"{"states":[]}"#, "must respond with the initial state"),
        (r#"{"init"#, "hello", "write other output to stderr"),
        (r#"{"init"#, r#"{"states":[0],"ignores":["time"]}"#, r#"a list of "process" and "times""#),
        (r#"{"key"#, "{}", r#"expected {"key": ...}"#),
        (r#"{"key"#, r#"{"key":1,"read_only":1}"#, "true or false"),
        (r#"{"state"#, r#"{"state":[0]}"#, "the fields of this response are: states, why"),
        (r#"{"state"#, r#"{"states":0}"#, r#"expected {"states": [...]}"#),
        (r#"{"state"#, r#"{"states":[0]} {}"#, "one JSON object"),
        (r#"{"state"#, r#"{"states":[1]}"#, "read-only"),
        (r#"{"state"#, r#"{"error":"no such operation"}"#, "reported the error \"no such operation\""),
    ] {
        let Err(ModelProgramError::Answer { question, cause, .. }) = judged(prefix, answer) else {
            panic!("{answer}")
        };
        assert!(question.starts_with(prefix) && cause.contains(expected), "{question}: {cause}");
    }
}

#[test]
fn a_malformed_batch_is_an_error_and_no_verdict() {
    let text = br#"[{"Input":null,"Call":0,"Output":1,"Return":1}]"#;
    for (prefix, answer, expected) in [
        (r#"{"init"#, r#"{"states":[0],"batches":1}"#, "true or false"),
        (r#"{"keys"#, r#"{"keys":[]}"#, "one response per operation"),
        (r#"{"keys"#, r#"{"keys":[{"key":1,"readonly":true}]}"#, "like the response to a single request"),
        (r#"{"state"#, r#"{"steps":[]}"#, "one response per operation"),
        (r#"{"state"#, r#"{"steps":[{"states":[]},{"states":[]}]}"#, "one response per operation"),
        (r#"{"state"#, r#"{"steps":[[0]]}"#, "like the response to a single request"),
        (r#"{"state"#, r#"{"steps":[{"states":[1]}]}"#, "read-only"),
    ] {
        let mut program = batched_register(1, Arc::default());
        let ask = move |question: &str| {
            if question.starts_with(prefix) { Ok(answer.to_owned()) } else { program(question) }
        };
        let judged = judge("h.json", text, &JudgeOptions::default(), &Bounds::default(), Box::new(ask));
        let Err(ModelProgramError::Answer { cause, .. }) = judged else { panic!("{answer}") };
        assert!(cause.contains(expected), "{answer}: {cause}");
    }
}
