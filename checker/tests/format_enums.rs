//! Histories that serde has written from Rust enums.

use std::time::{Duration, SystemTime};

use serde::Serialize;
use serde_json::json;
use squall_checker::kv::{KvOp, KvRet};
use squall_checker::{Completion, Operation, ProcessId, Value};

use crate::format_interpretations::{attempt, objects, verdicts};

/// Formats sequential operations, each as its `op` and its `result`.
fn operations(rows: &[(&str, &str)]) -> String {
    let rows: Vec<String> = rows.iter().map(|(op, result)| format!("'op':{op},'result':{result}")).collect();
    objects(&rows.iter().map(String::as_str).collect::<Vec<_>>())
}

/// Formats the same as events, each of which says `ok` once a response has arrived.
fn events(rows: &[(&str, &str)]) -> String {
    let pair = |(process, (op, result)): (usize, &(&str, &str))| {
        let common = format!("'process':{process},'op':{op}");
        format!("{{{common},'type':'invoke'}}\n{{{common},'type':'ok','result':{result}}}\n")
    };
    rows.iter().enumerate().map(pair).collect::<String>().replace('\'', "\"")
}

#[test]
fn every_tagging_of_operations_and_results_shows_a_stale_read() {
    let calls = [
        ["{'Put':{'key':'K','value':V}}", "{'Get':{'key':'K'}}"],
        ["{'type':'Put','key':'K','value':V}", "{'type':'Get','key':'K'}"],
        ["{'op':'put','key':'K','value':V}", "{'op':'get','key':'K'}"],
        ["{'Put':['K',V]}", "{'Get':'K'}"],
    ];
    let results = [
        ["null", "V"],
        ["{'Ok':null}", "{'Ok':V}"],
        ["'Done'", "{'Value':V}"],
        ["'WriteOk'", "{'ReadOk':V}"],
        ["{'Ok':'Put'}", "{'Ok':{'Get':{'value':V}}}"],
        ["{'type':'put_ok'}", "{'type':'get_ok','value':V}"],
    ];
    for ([put, get], [done, seen]) in calls.iter().flat_map(|call| results.iter().map(move |it| (call, it))) {
        // The write to another key shows that keys are told apart.
        let put =
            [("x", "1"), ("x", "2"), ("y", "3")].map(|(key, it)| put.replace('K', key).replace('V', it));
        for (value, verdict) in [("2", "valid"), ("1", "invalid")] {
            let (get, seen) = (get.replace('K', "x"), seen.replace(":V", &format!(":{value}")));
            let seen = if seen == "V" { value } else { &seen };
            let rows = [(&*put[0], *done), (&put[1], done), (&put[2], done), (&get, seen)];
            for text in [operations(&rows), events(&rows)] {
                assert_eq!(verdicts(&text), verdict, "{text}");
            }
        }
    }
}

#[test]
fn the_content_of_a_read_is_its_value_if_there_are_no_results() {
    for (put, get) in [
        ("{'Put':V}", "{'Get':V}"),
        ("{'Put':['x',V]}", "{'Get':['x',V]}"),
        ("{'Put':{'key':'x','value':V}}", "{'Get':{'key':'x','value':V}}"),
    ] {
        for (value, verdict) in [("2", "valid"), ("1", "invalid")] {
            let rows = [(put, "1"), (put, "2"), (get, value)]
                .map(|(op, it)| format!("'op':{}", op.replace('V', it)));
            let text = objects(&rows.each_ref().map(String::as_str));
            assert_eq!(verdicts(&text), verdict, "{text}");
        }
    }
}

#[test]
fn an_error_or_an_unknown_variant_is_not_the_value_of_a_read() {
    for (result, verdict) in [
        ("{'Ok':{'NotLeader':2}}", "valid"),
        ("{'Ok':{'Timeout':2}}", "valid"),
        ("{'Ok':'Timeout'}", "valid"),
        ("{'Err':null}", "valid"),
        ("{'Err':{'Io':'connection reset'}}", "valid"),
        ("{'Ok':'NotFound'}", "invalid"),
        ("{'Ok':{'Error':'not found'}}", "invalid"),
        ("{'Err':'NotFound'}", "invalid"),
        ("{'Ok':{'Redirect':2}}", "refused: valid invalid"),
    ] {
        let rows = [("{'Write':1}", "{'Ok':'Done'}"), ("'Read'", "{'Ok':{'Value':1}}"), ("'Read'", result)];
        for text in [operations(&rows), events(&rows)] {
            assert_eq!(verdicts(&text), verdict, "{text}");
        }
    }
}

#[test]
fn a_missing_result_is_not_a_read_of_nil() {
    let (write, read) = ("'op':{'Write':1},'result':{'Ok':null}", "'op':'Read','result':{'Ok':1}");
    for unanswered in ["'op':'Read','result':null", "'op':'Read'"] {
        assert_eq!(verdicts(&objects(&[write, unanswered, read])), "refused: valid invalid");
    }
    let pending = r#"{"op":"Read","result":null,"start":90,"end":null}"#;
    assert_eq!(verdicts(&(objects(&[write, read]) + pending)), "valid");
}

#[test]
fn a_struct_is_a_value_only_if_operations_return_it() {
    let queue = |last: &str| {
        let added = ["{'Enqueue':{'job':1}}", "{'Enqueue':{'job':2}}"].map(|op| (op, "{'Ok':null}"));
        verdicts(&operations(&[added[0], added[1], ("'Dequeue'", last)]))
    };
    assert_eq!((queue("{'Ok':{'job':1}}"), queue("{'Ok':{'job':2}}")), ("valid".into(), "invalid".into()));
    let text = operations(&[("{'Write':{'data':5}}", "null"), ("'Read'", "5")]);
    assert!(attempt(&text, "").unwrap_err().contains("--map value=Input.data"), "{:?}", attempt(&text, ""));
    assert_eq!(attempt(&text, "value=data").unwrap(), "valid");
}

#[test]
fn a_tag_with_another_name_or_place_is_found() {
    let text =
        operations(&[("{'variant':'Write','value':5}", "null"), ("{'variant':'Read','key':null}", "6")]);
    assert_eq!(verdicts(&text), "refused: invalid");
    let text =
        objects(&["'request':{'Write':5},'outcome':{'Ok':null}", "'request':'Read','outcome':{'Ok':6}"]);
    assert_eq!(verdicts(&text), "invalid");
}

#[test]
fn the_operations_of_the_library_are_read() {
    let cas = |expected: i64| KvOp::Cas { key: "x".into(), expected: expected.into(), new: 9.into() };
    let read = |value: Value| (KvOp::get("x"), Completion::Ok(KvRet::Value(value)));
    for (last, verdict) in [
        (read(1.into()), "valid"),
        (read(2.into()), "invalid"),
        (read(3.into()), "valid"),
        (read(Value::Nil), "invalid"),
        ((cas(1), Completion::Ok(KvRet::Done)), "valid"),
        ((cas(7), Completion::Ok(KvRet::Done)), "invalid"),
        ((cas(7), Completion::Ok(KvRet::Mismatch(None))), "valid"),
        ((cas(7), Completion::Ok(KvRet::Mismatch(Some(1.into())))), "valid"),
        ((cas(7), Completion::Ok(KvRet::Mismatch(Some(2.into())))), "invalid"),
    ] {
        let rows = [
            (KvOp::put("x", 1), Completion::Ok(KvRet::Done)),
            (KvOp::put("x", 2), Completion::Fail),
            (KvOp::put("x", 3), Completion::Info),
            last,
        ];
        let operation = |(at, (op, completion)): (u64, (KvOp, Completion<KvRet>))| {
            let returned = (completion != Completion::Info).then_some(2 * at + 1);
            json!(Operation { process: ProcessId(at), op, invoked: 2 * at, returned, completion })
        };
        let all: Vec<_> = (0..).zip(rows).map(operation).collect();
        let lines: String = all.iter().map(|operation| format!("{operation}\n")).collect();
        for text in [lines, format!("{:#}", json!(all))] {
            assert_eq!(verdicts(&text), verdict, "{text}");
        }
    }
}

#[test]
fn durations_and_system_times_order_the_operations() {
    fn history<T: Serialize>(time: impl Fn(u64) -> T, read_ms: u64) -> String {
        let write = json!({"op": {"Write": 1}, "result": null, "start": time(0), "end": time(1_001)});
        let read = json!({"op": "Read", "result": null, "start": time(read_ms), "end": time(2_000)});
        format!("{write}\n{read}\n")
    }
    let date = |ms| SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000) + Duration::from_millis(ms);
    for (read_ms, verdict) in [(999, "valid"), (1_002, "invalid")] {
        assert_eq!(verdicts(&history(Duration::from_millis, read_ms)), verdict);
        assert_eq!(verdicts(&history(date, read_ms)), verdict);
    }
}
