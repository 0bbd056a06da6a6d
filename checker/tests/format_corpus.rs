//! Runs of a simulated key-value store with known verdicts, serialized in every layout that has named fields.

use serde_json::{Value as Json, json};
use squall_checker::judge::JudgeOptions;
use squall_checker::{Bounds, Verdict};

use crate::common::Random;
use crate::common::judged::judged;

/// The outcome of an operation.
#[derive(Clone, Copy, PartialEq)]
enum End {
    Ok,
    /// A compare-and-set did not find the expected value.
    Mismatch,
    Rejected,
    Timeout,
}

/// An operation in a run. The value 0 means absent.
#[derive(Clone)]
pub(crate) struct Call {
    client: u64,
    function: &'static str,
    key: &'static str,
    expected: u64,
    written: u64,
    seen: u64,
    end: End,
    times: [u64; 2],
}

/// Returns a run of a correct store. Operation `i` takes effect at the time `100 * i + 100`.
pub(crate) fn run(random: &mut Random, length: u64) -> Vec<Call> {
    let mut store = [0, 0];
    let call = |index: u64| {
        let (key, function) = (random.pick(2), ["read", "read", "write", "write", "cas"][random.pick(5)]);
        let expected = if function == "cas" && store[key] > 0 { store[key] + random.below(2) } else { 0 };
        let function = if function == "cas" && expected == 0 { "write" } else { function };
        let end = match random.pick(8) {
            0 => End::Rejected,
            1 => End::Timeout,
            _ if function == "cas" && expected != store[key] => End::Mismatch,
            _ => End::Ok,
        };
        let written = if function == "read" { 0 } else { 10 + index };
        let seen = if function == "read" && end == End::Ok { store[key] } else { 0 };
        let is_done = end == End::Ok || (end == End::Timeout && function == "write" && random.one_in(2));
        if written > 0 && is_done {
            store[key] = written;
        }
        let times = [100 * index + 99 - random.below(99), 100 * index + 101 + random.below(99)];
        Call { client: index % 3, function, key: ["x", "y"][key], expected, written, seen, end, times }
    };
    (0..length).map(call).collect()
}

/// Randomly changes one result or outcome in `calls`. The change may or may not cause a violation.
pub(crate) fn disturb(random: &mut Random, calls: &mut [Call]) {
    let other = calls[random.pick(calls.len())].written;
    let call = &mut calls[random.pick(calls.len())];
    match (call.function, call.end) {
        ("read", End::Ok) => call.seen = other,
        ("cas", End::Ok) => call.end = End::Mismatch,
        (_, End::Ok) => call.end = End::Rejected,
        (_, _) => call.end = End::Ok,
    }
}

/// Adds a write, and later a read that misses it.
fn add_stale_read(calls: &mut Vec<Call>) {
    let time = 100 * calls.len() as u64 + 300;
    let write = Call {
        client: 0,
        function: "write",
        key: "x",
        expected: 0,
        written: 7,
        seen: 0,
        end: End::Ok,
        times: [time, time + 9],
    };
    calls.push(write.clone());
    calls.push(Call { client: 1, function: "read", written: 0, times: [time + 20, time + 29], ..write });
}

fn or_null(value: u64) -> Json {
    if value == 0 { Json::Null } else { value.into() }
}

impl Call {
    fn argument(&self) -> Json {
        if self.function == "cas" { json!([self.expected, self.written]) } else { or_null(self.written) }
    }

    fn value(&self) -> Json {
        if self.function == "read" { or_null(self.seen) } else { self.argument() }
    }

    fn status(&self) -> &'static str {
        ["ok", "fail", "fail", "info"][self.end as usize]
    }

    fn error(&self) -> Json {
        json!([None, Some("precondition"), Some("rejected"), Some("no answer")][self.end as usize])
    }
}

/// Returns a run's events, either sorted by time or grouped by client.
fn events(calls: &[Call], is_joined: bool, event: impl Fn(&Call, bool) -> Json) -> Vec<Json> {
    let mut all: Vec<_> = calls.iter().flat_map(|call| [(call, false), (call, true)]).collect();
    all.sort_by_key(|(call, ends)| {
        (if is_joined { call.client } else { 0 }, call.times[usize::from(*ends)], *ends)
    });
    let with_common = |(call, ends): (&Call, bool)| {
        let mut record = event(call, ends);
        record["process"] = call.client.into();
        record["type"] = if ends { call.status() } else { "invoke" }.into();
        record["f"] = call.function.into();
        record["time"] = call.times[usize::from(ends)].into();
        record["error"] = if ends { call.error() } else { Json::Null };
        record
    };
    all.into_iter().map(with_common).collect()
}

/// Returns a record for each operation, with the fields that all tables have.
fn operations(calls: &[Call], fields: impl Fn(&Call) -> Json) -> Vec<Json> {
    let with_common = |call: &Call| {
        let mut record = fields(call);
        record["client"] = ["ann", "bob", "cy"][usize::try_from(call.client).unwrap()].into();
        record["op"] = call.function.into();
        record["key"] = call.key.into();
        record["start"] = call.times[0].into();
        record
    };
    calls.iter().map(with_common).collect()
}

/// A record layout: its name, a function that converts a run to records, and the syntaxes that it supports.
pub(crate) type Layout = (&'static str, fn(&[Call]) -> Vec<Json>, &'static [Syntax]);
/// A file extension and the serializer for that syntax.
pub(crate) type Syntax = (&'static str, fn(&[Json]) -> String);

const EVERY_SYNTAX: &[Syntax] = &[("jsonl", json_lines), ("edn", edn), ("csv", csv)];

pub(crate) const LAYOUTS: [Layout; 7] = [
    (
        "events",
        |calls| {
            events(
                calls,
                false,
                |it, ends| json!({"key": it.key, "value": if ends { it.value() } else { it.argument() }}),
            )
        },
        EVERY_SYNTAX,
    ),
    (
        "joined logs with results",
        |calls| {
            let result = |it: &Call, ends| or_null(if ends { it.seen } else { 0 });
            events(
                calls,
                true,
                |it, ends| json!({"key": it.key, "value": it.argument(), "result": result(it, ends)}),
            )
        },
        EVERY_SYNTAX,
    ),
    (
        "independent keys",
        |calls| {
            events(
                calls,
                true,
                |it, ends| json!({"value": [it.key, if ends { it.value() } else { it.argument() }]}),
            )
        },
        EVERY_SYNTAX,
    ),
    (
        "operations with a status",
        |calls| {
            operations(
                calls,
                |it| json!({"value": it.value(), "end": it.times[1], "status": it.status(), "error": it.error()}),
            )
        },
        EVERY_SYNTAX,
    ),
    (
        "operations with errors",
        |calls| {
            operations(
                calls,
                |it| json!({"value": it.argument(), "result": or_null(it.seen), "end": it.times[1], "error": it.error()}),
            )
        },
        EVERY_SYNTAX,
    ),
    (
        "operations with flags",
        |calls| {
            operations(calls, |it| {
                json!({"expected": or_null(it.expected), "value": or_null(it.written), "output": or_null(it.seen),
                    "latency": it.times[1] - it.times[0], "success": it.end == End::Ok,
                    "error": if it.end == End::Mismatch { Json::Null } else { it.error() }})
            })
        },
        EVERY_SYNTAX,
    ),
    (
        "Porcupine",
        |calls| {
            let record = |it: &Call| {
                let [value, new] = if it.function == "cas" { [0, it.written] } else { [it.written, 0] };
                let error = ["OK", "OK", "ErrRejected", "ErrMaybe"][it.end as usize];
                json!({"ClientId": it.client, "Call": it.times[0], "Return": it.times[1],
                    "Input": {"Op": it.function, "Key": it.key, "Value": value, "Old": it.expected, "New": new},
                    "Output": {"Value": it.seen, "Found": it.seen > 0, "Ok": it.function == "cas" && it.end == End::Ok, "Err": error}})
            };
            calls.iter().map(record).collect()
        },
        &[("jsonl", json_lines), ("json", |records| serde_json::to_string_pretty(records).unwrap())],
    ),
];

fn json_lines(records: &[Json]) -> String {
    records.iter().map(|record| format!("{record}\n")).collect()
}

fn edn(records: &[Json]) -> String {
    let map = |record: &Json| {
        let fields = record.as_object().unwrap().iter().map(|(name, value)| format!(":{name} {value}"));
        format!("{{{}}}\n", fields.collect::<Vec<_>>().join(", ").replace("null", "nil"))
    };
    records.iter().map(map).collect()
}

fn csv(records: &[Json]) -> String {
    let cell = |value: &Json| match value {
        Json::Null => String::new(),
        Json::Array(_) => format!("\"{}\"", value.to_string().replace('"', "\"\"")),
        other => other.to_string(),
    };
    let row =
        |record: &Json| record.as_object().unwrap().values().map(cell).collect::<Vec<_>>().join(",") + "\n";
    let header: Vec<&str> = records[0].as_object().unwrap().keys().map(String::as_str).collect();
    header.join(",") + "\n" + &records.iter().map(row).collect::<String>()
}

#[test]
fn a_run_has_the_same_verdict_in_every_layout_and_syntax() {
    for seed in 0..3 {
        let mut calls = run(&mut Random(seed), 60);
        for expected in [Verdict::Valid, Verdict::Invalid] {
            for (layout, records, syntaxes) in LAYOUTS {
                for (extension, write) in syntaxes {
                    let (name, text) = (format!("{layout}.{extension}"), write(&records(&calls)));
                    let (recorded, judged) =
                        judged(&name, &text, &JudgeOptions::default(), &Bounds::default())
                            .unwrap_or_else(|error| panic!("{error}"));
                    assert_eq!(
                        (judged.outcome.verdict, recorded.len()),
                        (expected, calls.len()),
                        "{name}:\n{text}"
                    );
                    assert_eq!(recorded.unused_fields(), [""; 0], "{name}");
                }
            }
            add_stale_read(&mut calls);
        }
    }
}

#[test]
fn a_large_file_reads_the_same_with_any_number_of_threads() {
    use squall_checker::format::{Limits, read};
    let mut records = LAYOUTS[0].1(&run(&mut Random(1), 1_100));
    records.iter_mut().for_each(|record| record["note"] = "x".repeat(1_000).into());
    records[2_000]["region"] = "north".into();
    let log = |record: &Json| {
        let [process, kind, f] =
            ["process", "type", "f"].map(|name| record[name].to_string().replace('"', ""));
        format!("INFO [{}] jepsen.util: {process} :{kind} :{f} {}\n", "x".repeat(1_000), record["value"])
            .replace("null", "nil")
    };
    // The second EDN input has line breaks inside events, where a chunk boundary may fall.
    for text in [
        json_lines(&records),
        edn(&records),
        edn(&records).replace(", ", "\n"),
        records.iter().map(log).collect(),
    ] {
        let shown = |threads| {
            let recorded = read("h", text.as_bytes(), None, Limits { threads, ..Limits::default() }).unwrap();
            (
                recorded.operations().map(|raw| raw.into_owned()).collect::<Vec<_>>(),
                recorded.unused_fields().to_vec(),
            )
        };
        assert!(text.len() > 2 << 20 && shown(1) == shown(2), "{text:.200}");
    }
}
