//! Parser property tests: arbitrary bytes produce a history or an error, and histories round-trip through JSON Lines.

use std::sync::Arc;

use proptest::prelude::*;
use serde_json::json;
use squall_checker::format::{Format, Limits, read};
use squall_checker::history::{Event, EventKind};
use squall_checker::judge::{JudgeOptions, judge};
use squall_checker::kv::{KvOp, KvRet};
use squall_checker::{Bounds, Completion, History, ProcessId, Value};

/// The seed corpus for mutation: small histories in every format.
const SEEDS: [&str; 6] = [
    r#"{"index":0,"time":1,"process":3,"type":"invoke","f":"cas","key":"k3","value":[null,7],"node":"n1"}
{"index":1,"process":"nemesis","type":"info","f":"kill","value":{"node":"n3"}}
{"index":2,"process":4,"type":"invoke","f":"read","key":"k3","value":null}
{"index":3,"process":4,"type":"ok","f":"read","key":"k3","value":[1,"a;"]}
{"index":4,"process":3,"type":"fail","f":"cas","key":"k3","value":[null,7],"error":"precondition","actual":3}"#,
    "[#jepsen.history.Op{:index 0, :process 0, :type :invoke, :f :read, :value [6 nil]}\n\
     {:process 1, :type :invoke, :f :cas, :value [6 [1 2]]} ; comment\n\
     {:process :nemesis, :type :info, :f :start, :value #{1 \"x\\n\" \\a}}\n\
     {:process 0, :type :ok, :f :read, :value [6 1]}]",
    "{:process 0, :type :invoke, :f :append, :key \"0\", :value \"x 0 0 y\"}\n\
     {:process 0, :type :ok, :f :append, :key \"0\", :value \"x 0 0 y\", :time 1.5e3}",
    "{:type :invoke :process 1 :value [[:append 7 1]]}\n{:type :ok :process 1 :f :txn :value [[:append 7 1]]}",
    "INFO  jepsen.util - 0\t:invoke\t:read\tnil\nINFO  jepsen.core - x\nINFO  jepsen.util - 1   :invoke :cas [1 2]\n\
     2021-02-26 23:39:01,300{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:fail\t:cas\t[1 2]\n",
    "# comment\n0\t0\t10\ta\tx\t0.6;\n1\t5\t-1\tc\ty\t1:2\n2\t20\t30\tg\tx\t0.6;\n",
];

/// Parses and checks the input in every format. Nothing may panic.
fn judge_in_every_format(bytes: &[u8]) {
    let bounds = Bounds { steps_max: 2_000, ..Bounds::default() };
    for format in [None].into_iter().chain(Format::ALL.map(Some)) {
        let options = JudgeOptions { format, ..JudgeOptions::default() };
        match judge("fuzz", bytes, &options, &bounds) {
            Ok((recorded, judged)) => assert_eq!(recorded.len(), judged.operations.total()),
            Err(error) => assert!(!error.to_string().is_empty()),
        }
    }
}

/// Replaces byte ranges in a valid input. Each change consists of an offset, a length and the new bytes.
fn mutate(seed: &str, changes: &[(usize, usize, Vec<u8>)]) -> Vec<u8> {
    let mut bytes = seed.as_bytes().to_vec();
    for (place, removed, inserted) in changes {
        let from = place % (bytes.len() + 1);
        let to = (from + removed).min(bytes.len());
        bytes.splice(from..to, inserted.iter().copied());
    }
    bytes
}

fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Nil),
        any::<i64>().prop_map(Value::Int),
        any::<String>().prop_map(|text| Value::text(text.as_str())),
    ];
    leaf.prop_recursive(2, 8, 4, |inner| {
        prop::collection::vec(inner, 0..4).prop_map(|items| Value::List(items.into()))
    })
}

fn operation() -> impl Strategy<Value = KvOp> {
    let key = || prop_oneof![Just("k1".to_owned()), any::<String>()].prop_map(Arc::<str>::from);
    prop_oneof![
        key().prop_map(|key| KvOp::Get { key }),
        (key(), value()).prop_map(|(key, value)| KvOp::Put { key, value }),
        (key(), value().prop_filter("an append has a value", |value| *value != Value::Nil))
            .prop_map(|(key, value)| KvOp::Append { key, value }),
        (key(), value(), value()).prop_map(|(key, expected, new)| KvOp::Cas { key, expected, new }),
        key().prop_map(|key| KvOp::Delete { key }),
    ]
}

fn completion(op: &KvOp, choice: u8, seen: Value) -> Completion<KvRet> {
    match (choice, op) {
        (0, _) => Completion::Fail,
        (1, _) => Completion::Info,
        (_, KvOp::Get { .. }) => Completion::Ok(KvRet::Value(seen)),
        (2, KvOp::Cas { .. }) => Completion::Ok(KvRet::Mismatch(None)),
        (3, KvOp::Cas { .. }) => Completion::Ok(KvRet::Mismatch(Some(seen))),
        _ => Completion::Ok(KvRet::Done),
    }
}

/// Writes an event as a line of JSON.
fn json_line(process: u64, op: &KvOp, completion: Option<&Completion<KvRet>>, error: Option<&str>) -> String {
    let (f, mut value) = match op {
        KvOp::Get { .. } => ("read", Value::Nil),
        KvOp::Put { value, .. } => ("write", value.clone()),
        KvOp::Append { value, .. } => ("append", value.clone()),
        KvOp::Cas { expected, new, .. } => ("cas", Value::List([expected.clone(), new.clone()].into())),
        KvOp::Delete { .. } => ("delete", Value::Nil),
    };
    let mut fields = json!({ "process": process, "f": f, "key": op.key(), "error": error });
    fields["type"] = match completion {
        None => "invoke".into(),
        Some(Completion::Ok(KvRet::Mismatch(seen))) => {
            fields["error"] = "precondition".into();
            if let Some(seen) = seen {
                fields["actual"] = json!(seen);
            }
            "fail".into()
        }
        Some(Completion::Ok(ret)) => {
            if let KvRet::Value(read) = ret {
                value = read.clone();
            }
            "ok".into()
        }
        Some(Completion::Fail) => "fail".into(),
        Some(Completion::Info) => "info".into(),
    };
    fields["value"] = json!(value);
    format!("{fields}\n")
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_bytes_give_a_history_or_an_error(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        judge_in_every_format(&bytes);
    }

    #[test]
    fn any_text_of_special_characters_gives_a_history_or_an_error(text in "[\\[\\](){}#:;\"\\\\,0-9a-z_ \t\r\n.\\-/^rx]{0,200}") {
        judge_in_every_format(text.as_bytes());
    }

    #[test]
    fn mutated_histories_give_a_history_or_an_error(
        seed in prop::sample::select(&SEEDS[..]),
        changes in prop::collection::vec(
            (any::<usize>(), 0usize..6, prop::collection::vec(prop::sample::select(&b"{}[]()\":;#\\ \t\n\r,-0199aokr\xffn"[..]), 0..4)),
            1..6,
        ),
    ) {
        judge_in_every_format(&mutate(seed, &changes));
    }

    #[test]
    #[ignore = "slow: .ci/run"]
    fn json_lines_read_as_the_events_that_they_were_written_from(
        script in prop::collection::vec((0u64..5, operation(), 0u8..6, value(), any::<Option<String>>()), 0..30),
    ) {
        let mut open: Vec<Option<(KvOp, u8, Value)>> = vec![None; 5];
        let (mut events, mut text, mut faults) = (Vec::new(), String::new(), 0);
        for (index, (process, op, choice, seen, words)) in (0u64..).zip(script) {
            let slot = &mut open[usize::try_from(process).unwrap()];
            let ended = slot.take();
            let outcome = ended.as_ref().map(|(op, choice, seen)| completion(op, *choice, seen.clone()));
            let invoked = ended.as_ref().map_or(&op, |(op, ..)| op);
            text += &json_line(process, invoked, outcome.as_ref(), words.as_deref());
            let kind = outcome.map_or_else(|| EventKind::Invoke(op.clone()), EventKind::Complete);
            events.push(Event { process: ProcessId(process), kind, place: index });
            if choice == 5 {
                faults += 1;
                text += "{\"process\":\"nemesis\",\"type\":\"info\",\"f\":\"partition\",\"value\":[[\"n1\"],[\"n2\"]]}\n";
            }
            if ended.is_none() {
                *slot = Some((op, choice, seen));
            }
        }
        let recording = read("history.jsonl", text.as_bytes(), Some(Format::JSON_LINES), Limits::default()).unwrap();
        let history = recording.key_value().unwrap();
        prop_assert_eq!(history.as_ref(), &History::from_events(events).unwrap());
        prop_assert_eq!(recording.fault_events(), faults);
    }
}

#[test]
fn the_seeds_are_histories() {
    for seed in SEEDS {
        assert!(
            !read("seed", seed.as_bytes(), None, Limits::default()).unwrap().key_value().unwrap().is_empty()
        );
    }
}

#[test]
fn deep_nesting_and_long_input_end_quickly() {
    for text in ["[", "{", "(", "#{", "{:a ", "[[", "\"", "#a ", "\\", "#_", "{\"a\":"] {
        judge_in_every_format(text.repeat(20_000).as_bytes());
        judge_in_every_format(format!("{{:process 1 :value {}", text.repeat(20_000)).as_bytes());
        judge_in_every_format(format!("{{\"process\":1,\"value\":{}", text.repeat(20_000)).as_bytes());
    }
}
