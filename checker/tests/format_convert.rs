//! Format conversion preserves operations, or fails if the target format cannot represent one.

use insta::assert_snapshot;
use proptest::prelude::*;
use squall_checker::format::{Format, Limits, RawOperation, Recording, read};
use squall_checker::{Completion, History, Operation, ProcessId};

fn recorded<'a>(name: &'a str, text: &'a str) -> Recording<'a> {
    read(name, text.as_bytes(), None, Limits::default()).unwrap_or_else(|error| panic!("{error}"))
}

/// Lists the parts of an operation that a conversion must keep.
fn kept_parts(raw: &RawOperation) -> String {
    let time = |place: squall_checker::format::EventPlace| place.time.map(squall_checker::format::Time::ns);
    let failure = raw.failure.as_ref().map(|failure| {
        let error = if failure.mismatch { None } else { failure.error.as_ref() };
        (failure.mismatch, failure.actual.clone(), error)
    });
    format!(
        "{} {} {:?} {:?} {:?} {:?} {:?} {} {:?} {:?} {:?}",
        raw.process,
        raw.function,
        raw.key,
        raw.input,
        raw.ending,
        raw.output,
        failure,
        raw.invoked,
        raw.completed,
        time(raw.invocation),
        raw.completion.map(time),
    )
}

fn all_kept_parts(recorded: &Recording<'_>) -> Vec<String> {
    recorded.operations().map(|raw| kept_parts(&raw)).collect()
}

fn json_text() -> impl Strategy<Value = String> {
    prop_oneof![
        Just("k1".to_owned()),
        Just(":a".to_owned()),
        Just("</script><!--".to_owned()),
        Just("\u{0}\u{1b}[31m\t\r\n\"\\;#{}".to_owned()),
        any::<String>(),
    ]
}

fn json() -> impl Strategy<Value = serde_json::Value> {
    let leaf = prop_oneof![
        Just(serde_json::Value::Null),
        any::<i64>().prop_map(serde_json::Value::from),
        json_text().prop_map(serde_json::Value::from),
    ];
    leaf.prop_recursive(3, 12, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(serde_json::Value::from),
            prop::collection::vec((json_text(), inner), 0..3)
                .prop_map(|entries| serde_json::Value::Object(entries.into_iter().collect())),
        ]
    })
}

/// The random fields of an event. Earlier events determine whether it is an invocation or a completion.
type Draft = (u64, usize, usize, serde_json::Value, Option<String>, Option<u32>, Option<String>);

fn draft() -> impl Strategy<Value = Draft> {
    let key = prop::option::of(json_text());
    let error = prop_oneof![Just(None), Just(Some("precondition".to_owned())), json_text().prop_map(Some),];
    (0u64..4, 0usize..6, 0usize..3, json(), key, any::<Option<u32>>(), error)
}

/// Writes events as JSON Lines that form a well-formed history.
fn lines(drafts: Vec<Draft>, keyed: bool) -> String {
    let mut open: Vec<Option<(String, Option<String>)>> = vec![None; 4];
    let (mut text, mut now) = (String::new(), 0);
    for (process, function, ending, value, key, time, error) in drafts {
        now += u64::from(time.unwrap_or(0));
        let time = time.map(|_| now);
        let slot = &mut open[usize::try_from(process).unwrap()];
        let (kind, function, key) = match slot.take() {
            Some((function, key)) => (["ok", "fail", "info"][ending], function, key),
            None => {
                let names = ["read", "enqueue", "txn", "cas", "transfer now", "\u{1f600}"];
                let key = if keyed { key } else { None };
                *slot = Some((names[function].to_owned(), key.clone()));
                ("invoke", names[function].to_owned(), key)
            }
        };
        let event = serde_json::json!({
            "process": process, "type": kind, "f": function, "key": key, "value": value, "time": time,
            "error": error, "actual": if ending == 1 { value.clone() } else { serde_json::Value::Null },
        });
        text += &format!("{event}\n");
    }
    text
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_list_of_events_reads_the_same_after_conversion(
        drafts in prop::collection::vec(draft(), 0..24),
        keyed in any::<bool>(),
    ) {
        let text = lines(drafts, keyed);
        let first = match read("h.jsonl", text.as_bytes(), None, Limits::default()) {
            Ok(first) => first,
            // If all values happen to be pairs, they parse as key-value pairs, and a completion's key may not match. If
            // only some are pairs, the keys are ambiguous.
            Err(error) => {
                let is_about_keys = [" completes ", "is not a [key value] pair"].iter().any(|text| error.message.contains(text));
                prop_assert!(is_about_keys, "{}", error);
                return Ok(());
            }
        };
        let expected = all_kept_parts(&first);
        for format in [Format::JSON_LINES, Format::JEPSEN_EDN] {
            // A reply for another key cannot be written.
            let written = match first.converted(format) {
                Err(error) if error.cause.contains(" completes ") => return Ok(()),
                written => written.unwrap(),
            };
            let again = read("again", written.as_bytes(), Some(format), Limits::default());
            let again = again.unwrap_or_else(|error| panic!("{error}\n{written}"));
            prop_assert_eq!(&all_kept_parts(&again), &expected, "{}", written);
        }
    }

    #[test]
    fn a_table_keeps_its_operations_and_their_real_time_order(
        rows in prop::collection::vec((0u64..3, 0u64..3, 0u64..3, 0usize..4, any::<bool>(), 0i64..4), 0..10),
    ) {
        let text = tsv(&rows);
        let first = recorded("h.tsv", &text);
        let before = first.key_value().unwrap();
        let written = first.converted(Format::COMPACT_TSV).unwrap();
        prop_assert_eq!(&recorded("again.tsv", &written).key_value().unwrap(), &before);
        for format in [Format::JSON_LINES, Format::JEPSEN_EDN] {
            match first.converted(format) {
                Ok(written) => {
                    let again = read("again", written.as_bytes(), Some(format), Limits::default());
                    let again = again.unwrap_or_else(|error| panic!("{error}\n{written}"));
                    prop_assert_eq!(real_time_order(&again.key_value().unwrap()), real_time_order(&before), "{}", written);
                }
                Err(error) => prop_assert!(error.cause.contains("the two are concurrent")),
            }
        }
    }
}

/// Formats the operations of three processes as a table with many equal timestamps.
fn tsv(rows: &[(u64, u64, u64, usize, bool, i64)]) -> String {
    let mut free_at = [0; 3];
    let mut text = String::new();
    for (process, wait, length, kind, returns, value) in rows {
        let index = usize::try_from(*process).unwrap();
        let call = free_at[index] + wait;
        free_at[index] = if *returns { call + length } else { call + 1 };
        let back = if *returns { (call + length).to_string() } else { "-1".to_owned() };
        let (kind, value) = [
            ("r", value.to_string()),
            ("w", value.to_string()),
            ("c", format!("{value}:9")),
            ("r", String::new()),
        ][*kind]
            .clone();
        text += &format!("{process}\t{call}\t{back}\t{kind}\tx\t{value}\n");
    }
    text
}

type KvHistory = History<squall_checker::kv::KvOp, squall_checker::kv::KvRet>;

/// Lists each operation together with the operations that it precedes in real time.
fn real_time_order(history: &KvHistory) -> Vec<String> {
    let words = |operation: &Operation<_, _>| {
        let Operation { process, op, completion, .. } = operation;
        format!("{process} {op:?} {completion:?}")
    };
    let mut lines: Vec<String> = history
        .operations()
        .iter()
        .map(|operation| {
            let mut later: Vec<_> =
                history.operations().iter().filter(|other| operation.precedes(other)).map(words).collect();
            later.sort_unstable();
            format!("{} < {later:?}", words(operation))
        })
        .collect();
    lines.sort_unstable();
    lines
}

#[test]
fn a_history_is_written_in_every_format() {
    let text = r#"{"index":0,"time":1000,"process":3,"type":"invoke","f":"cas","key":"k3","value":[null,"a b"],"node":"n1"}
{"index":1,"process":"nemesis","type":"info","f":"kill","value":{"node":"n3"}}
{"index":2,"time":2000,"process":4,"type":"invoke","f":"read","key":"k3","value":null}
{"index":3,"time":3000,"process":4,"type":"ok","f":"read","key":"k3","value":[1,":x"]}
{"index":4,"time":4000,"process":3,"type":"fail","f":"cas","key":"k3","value":[null,"a b"],"error":"precondition","actual":3}
"#;
    let recorded = recorded("h.jsonl", text);
    assert_snapshot!(recorded.converted(Format::JSON_LINES).unwrap(), @r#"
    {"index":0,"time":1000,"process":3,"type":"invoke","f":"cas","key":"k3","value":[null,"a b"],"node":null,"error":null}
    {"index":1,"time":2000,"process":4,"type":"invoke","f":"read","key":"k3","value":null,"node":null,"error":null}
    {"index":2,"time":3000,"process":4,"type":"ok","f":"read","key":"k3","value":[1,":x"],"node":null,"error":null}
    {"index":3,"time":4000,"process":3,"type":"fail","f":"cas","key":"k3","value":[null,"a b"],"node":null,"error":"precondition","actual":3}
    "#);
    assert_snapshot!(recorded.converted(Format::JEPSEN_EDN).unwrap(), @r#"
    {:index 0, :time 1000, :process 3, :type :invoke, :f :cas, :key "k3", :value [nil "a b"]}
    {:index 1, :time 2000, :process 4, :type :invoke, :f :read, :key "k3", :value nil}
    {:index 2, :time 3000, :process 4, :type :ok, :f :read, :key "k3", :value [1 :x]}
    {:index 3, :time 4000, :process 3, :type :fail, :f :cas, :key "k3", :value [nil "a b"], :error :precondition, :actual 3}
    "#);
    assert_snapshot!(recorded.converted(Format::COMPACT_TSV).unwrap_err(), @"h.jsonl:1: tsv cannot hold this operation: it is a cas that failed because it saw another value");
    assert_snapshot!(recorded.converted(Format::JEPSEN_LOG).unwrap_err(), @"h.jsonl:1: jepsen-log cannot hold this operation: histories can only be read in this format; choose jsonl, edn or tsv");
}

#[test]
fn a_log_of_a_register_is_written_as_a_table() {
    let log = "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n1\t:invoke\t:cas\t[1 2]\n2\t:invoke\t:read\tnil\n2\t:ok\t:read\tnil\n";
    assert_snapshot!(recorded("h.log", log).converted(Format::COMPACT_TSV).unwrap(), @"
    0	0	1	w		1
    1	2	-1	c		1:2
    2	3	4	r
    ");
}

#[test]
fn operations_that_a_table_cannot_hold_are_errors() {
    let error =
        |events: &str| recorded("h.jsonl", events).converted(Format::COMPACT_TSV).unwrap_err().to_string();
    let event = |f: &str, key: &str, value: &str| {
        format!(r#"{{"process":1,"type":"invoke","f":"{f}","key":"{key}","value":{value}}}"#)
    };
    assert_snapshot!(error(&event("write", "a\\tb", "1")), @"h.jsonl:1: tsv cannot hold this operation: its key contains a tab or a line break");
    assert_snapshot!(error(&event("delete", "a", "1")), @"h.jsonl:1: tsv cannot hold this operation: it is a delete");
    assert_snapshot!(error(&event("append", "a", "1")), @"h.jsonl:1: tsv cannot hold this operation: its key also has values that are not strings, to which \
     TSV cannot append");
    assert_snapshot!(error(&event("write", "a", "[1]")), @"h.jsonl:1: tsv cannot hold this operation: its value is a list");
    assert_snapshot!(error(&event("cas", "a", "[\"7\",1]")), @"h.jsonl:1: tsv cannot hold this operation: its value is a string that would be read as a number");
    assert_snapshot!(error(&event("cas", "a", "[\"a:b\",1]")), @"h.jsonl:1: tsv cannot hold this operation: the value that the cas expects contains a colon");
    assert_snapshot!(error(&event("cas", "a", "[\"\",1]")), @"h.jsonl:1: tsv cannot hold this operation: its value is an empty string, which TSV cannot \
     distinguish from nil");
    assert_snapshot!(error(&event("enqueue", "a", "1")), @"h.jsonl:1: tsv cannot hold this operation: it is not an operation of a key-value store: unknown operation `enqueue`; expected read (get), write (put), cas, append, delete or txn");
}

#[test]
fn operations_of_a_process_that_touch_cannot_be_written_as_events() {
    let touching = "0\t0\t10\tw\tx\t1\n0\t10\t20\tw\tx\t2\n";
    assert_snapshot!(recorded("h.tsv", touching).converted(Format::JSON_LINES).unwrap_err(), @"h.tsv:2: jsonl cannot hold this operation: it is invoked at the timestamp at which another \
     operation of its process returns, so the two are concurrent; in a list of events, one would come \
     after the other");
    let instants = "0\t0\t0\tw\tx\t1\n0\t0\t0\tw\tx\t2\n";
    assert!(recorded("h.tsv", instants).converted(Format::JSON_LINES).is_err());
    let text =
        recorded("h.tsv", &touching.replace("0\t10\t20", "1\t10\t20")).converted(Format::JSON_LINES).unwrap();
    let again = recorded("again.jsonl", &text).key_value().unwrap();
    assert!(!again.operations()[0].precedes(&again.operations()[1]));
}

#[test]
fn an_indeterminate_row_is_completed_before_its_process_continues() {
    let rows = "0\t0\t-1\tw\tx\t1\n0\t10\t20\tw\tx\t2\n";
    let text = recorded("h.tsv", rows).converted(Format::JEPSEN_EDN).unwrap();
    assert_snapshot!(text, @r#"
    {:index 0, :process 0, :type :invoke, :f :write, :key "x", :value 1}
    {:index 1, :process 0, :type :info, :f :write, :key "x", :value 1}
    {:index 2, :process 0, :type :invoke, :f :write, :key "x", :value 2}
    {:index 3, :process 0, :type :ok, :f :write, :key "x", :value 2}
    "#);
    let history = recorded("again.edn", &text).key_value().unwrap();
    assert_eq!(history.operations()[0].completion, Completion::Info);
    assert_eq!(history.operations()[1].process, ProcessId(0));
}
