//! Compares the etcd model with brute force, and tests long histories with many indeterminate writes.
//!
//! `SQUALL_ETCD_REPORT=FILE` writes the last long history of the slow test to a file.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};
use squall_checker::judge::{JudgeOptions, judge};
use squall_checker::{Bounds, CheckOutcome, Completion, Operation, ProcessId, Verdict};

use super::versioned::{JsonOperation, porcupine_json};
use super::{all_cases, cases, interval};
use crate::common::{Random, brute_force_by};

/// Maps each key to its value, revision, version and lease.
type Keys = BTreeMap<String, (Json, usize, u64, i64)>;

/// A reference implementation of the store.
#[derive(Clone, Default)]
struct Store {
    keys: Keys,
    /// Snapshots of the key space at recent revisions.
    past: BTreeMap<usize, Keys>,
    writes: usize,
    leases: BTreeSet<i64>,
}

fn range(keys: &Keys, range: &Json) -> Json {
    let (start, end) = (range["Start"].as_str().unwrap(), range["End"].as_str().unwrap());
    let inside = keys.range(start.to_owned()..).take_while(|(key, _)| *key == start || key.as_str() < end);
    let mut shown: Vec<Json> = inside
        .map(|(key, it)| json!({"Key": key, "Value": it.0, "ModRevision": it.1, "Version": it.2}))
        .collect();
    let count = shown.len();
    shown.truncate(if range["Limit"] == 1 { 1 } else { count });
    json!({"KVs": shown, "Count": count})
}

impl Store {
    /// Executes a request. Returns `None` if the store rejects it.
    fn execute(&mut self, request: &Json) -> Option<Json> {
        let (before, revision) = ((request["Type"] != "range").then(|| self.keys.clone()), self.writes + 1);
        let mut response = match request["Type"].as_str().unwrap() {
            "range" => {
                let asked = usize::try_from(request["Range"]["Revision"].as_u64().unwrap()).unwrap();
                let keys =
                    if asked == 0 || asked == revision { &self.keys } else { self.past.get(&asked)? };
                json!({"Range": range(keys, &request["Range"])})
            }
            "txn" => json!({"Txn": self.transact(&request["Txn"])?}),
            "leaseGrant" => {
                self.leases.insert(7);
                json!({})
            }
            _ => {
                self.leases.clear();
                self.keys.retain(|_, entry| entry.3 == 0);
                json!({})
            }
        };
        if let Some(before) = before.filter(|before| *before != self.keys) {
            self.past.insert(revision, before);
            self.past.retain(|old, _| old + 10 > revision);
            self.writes += 1;
        }
        response["Revision"] = json!(self.writes + 1);
        Some(response)
    }

    fn transact(&mut self, transaction: &Json) -> Option<Json> {
        let list = |name: &str| transaction[name].as_array().cloned().unwrap_or_default();
        let has_failed = list("Conditions").iter().any(|it| {
            let (_, revision, version, _) =
                self.keys.get(it["Key"].as_str().unwrap()).cloned().unwrap_or_default();
            if it["ExpectedVersion"] == 0 {
                it["ExpectedRevision"] != revision
            } else {
                it["ExpectedVersion"] != version
            }
        });
        let steps = list(if has_failed { "OperationsOnFailure" } else { "OperationsOnSuccess" });
        if steps.iter().any(|step| step["Put"]["LeaseID"] == 7) && self.leases.is_empty() {
            return None;
        }
        let execute = |step: &Json| match step["Type"].as_str().unwrap() {
            "range-operation" => range(&self.keys, &step["Range"]),
            "delete-operation" => {
                json!({"Deleted": u8::from(self.keys.remove(step["Delete"]["Key"].as_str().unwrap()).is_some())})
            }
            _ => {
                let (put, key) = (&step["Put"], step["Put"]["Key"].as_str().unwrap());
                let version = self.keys.get(key).map_or(0, |entry| entry.2) + 1;
                self.keys.insert(
                    key.to_owned(),
                    (put["Value"].clone(), self.writes + 2, version, put["LeaseID"].as_i64().unwrap()),
                );
                json!({})
            }
        };
        Some(json!({"Failure": has_failed, "Results": steps.iter().map(execute).collect::<Vec<_>>()}))
    }
}

/// Workload parameters for a generated history.
#[derive(Clone, Copy)]
struct Traffic {
    operations: u64,
    keys: u64,
    /// The number of distinct values.
    values: u64,
    /// One in this many writes starts a burst of `burst` indeterminate writes.
    indeterminate: u64,
    burst: u64,
    /// One in this many operations is faulty.
    faults: u64,
}

fn random_request(random: &mut Random, store: &Store, traffic: Traffic) -> Json {
    let step = |random: &mut Random, key: &str| match random.below(8) {
        0 | 1 => json!({"Type": "delete-operation", "Delete": {"Key": key}}),
        kind => {
            let (value, lease) = (
                random.below(traffic.values).to_string(),
                if kind == 2 && !store.leases.is_empty() { 7 } else { 0 },
            );
            json!({"Type": "put-operation", "Put": {"Key": key, "Value": {"Value": value}, "LeaseID": lease}})
        }
    };
    let number = random.below(traffic.keys);
    let (key, other) = (format!("k{number:04}"), format!("k{:04}", number + 1));
    let ask = |kind: &str, name: &str, body: Json| {
        let mut request = json!({"Type": kind, "LeaseGrant": null, "Txn": null});
        request[name] = body;
        request
    };
    let get = |end: &str, limit: u64, revision: usize| json!({"Start": key, "End": end, "Limit": limit, "Revision": revision});
    let (_, revision, version, _) = store.keys.get(&key).cloned().unwrap_or_default();
    match random.below(20) {
        0..=5 => ask("range", "Range", get("", 0, 0)),
        6 | 7 => ask("range", "Range", get(&format!("k{:04}", number + 10), random.below(2), 0)),
        8 => ask("range", "Range", get("", 0, store.writes.saturating_sub(random.pick(2)))),
        9 if random.one_in(traffic.operations / 8 + 1) => {
            ask("leaseRevoke", "LeaseRevoke", json!({"LeaseID": 7}))
        }
        10 | 11 => {
            ask("txn", "Txn", json!({"OperationsOnSuccess": [step(random, &key), step(random, &other)]}))
        }
        kind @ 12..=14 => {
            let version = if kind == 12 { version } else { 0 };
            let mut conditions = vec![
                json!({"Key": key, "ExpectedRevision": revision + random.pick(4) / 3, "ExpectedVersion": version}),
            ];
            conditions.extend(
                random.one_in(4).then(|| json!({"Key": other, "ExpectedRevision": 0, "ExpectedVersion": 0})),
            );
            let otherwise = if random.one_in(4) {
                step(random, &other)
            } else {
                json!({"Type": "range-operation", "Range": get("", 0, 0)})
            };
            ask(
                "txn",
                "Txn",
                json!({"Conditions": conditions, "OperationsOnSuccess": [step(random, &key)], "OperationsOnFailure": [otherwise]}),
            )
        }
        _ => ask("txn", "Txn", json!({"OperationsOnSuccess": [step(random, &key)]})),
    }
}

/// Generates a history. A faulty operation loses its write, is executed twice, or hides a revision.
fn random_operations(random: &mut Random, traffic: Traffic) -> Vec<JsonOperation> {
    let (mut store, stretch, mut open) = (Store::default(), 1 + random.below(16), 0);
    let grant = json!({"Type": "leaseGrant", "LeaseGrant": {"LeaseID": 7}, "Txn": null});
    let completion = Completion::Ok(store.execute(&grant).unwrap());
    let mut operations =
        vec![Operation { process: ProcessId(0), op: grant, invoked: 0, returned: Some(1), completion }];
    for number in 1..traffic.operations {
        let op = random_request(random, &store, traffic);
        let writes = op["Type"] != "range";
        open += if writes && random.one_in(traffic.indeterminate) { traffic.burst } else { 0 };
        let is_open = writes && open > 0;
        open -= u64::from(is_open);
        let before = random.one_in(traffic.faults).then(|| store.keys.clone());
        let response = if is_open && random.one_in(2) { None } else { store.execute(&op) };
        match (before, random.below(3)) {
            (Some(before), 0) => store.keys = before,
            (Some(_), 1) => drop(store.execute(&op)),
            (Some(_), _) => store.writes = store.writes.saturating_sub(1),
            (None, _) => {}
        }
        let (invoked, returned) = interval(random, 20 + 4 * number, stretch);
        let completion = response.filter(|_| !is_open).map_or(Completion::Info, Completion::Ok);
        let returned = (completion != Completion::Info).then_some(returned);
        operations.push(Operation { process: ProcessId(number), op, invoked, returned, completion });
    }
    operations
}

fn judged(text: &str) -> CheckOutcome {
    let bounds = Bounds { steps_max: 3_000_000, ..Bounds::default() };
    let (_, judged) = judge("operations.json", text.as_bytes(), &JudgeOptions::default(), &bounds).unwrap();
    assert_eq!(judged.model.name(), "etcd");
    judged.outcome
}

#[test]
fn the_store_agrees_with_brute_force() {
    let mut counts = [0, 0];
    for number in all_cases(400) {
        let traffic = Traffic {
            operations: 5 + number % 4,
            keys: 2,
            values: 2 + number % 3,
            indeterminate: 2,
            burst: 1,
            faults: 3,
        };
        let operations = random_operations(&mut Random(number), traffic);
        let step = |store: &Store, operation: &JsonOperation| {
            let mut next = store.clone();
            let response = next.execute(&operation.op);
            operation
                .ret()
                .is_none_or(|ret| Some(ret) == response.as_ref())
                .then_some(next)
                .into_iter()
                .collect()
        };
        let (text, is_legal) =
            (porcupine_json(&operations), brute_force_by(&Store::default(), &step, &operations));
        let (outcome, expected) = (judged(&text), if is_legal { Verdict::Valid } else { Verdict::Invalid });
        assert_eq!(outcome.verdict, expected, "case {number}:\n{text}{outcome:#?}");
        counts[usize::from(is_legal)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 60), "{counts:?}");
}

/// Checks a correct history and a copy with one stale response. Returns the correct history and both verdicts.
fn judge_long(seed: u64, traffic: Traffic) -> (String, [Verdict; 2]) {
    let mut operations = random_operations(&mut Random(seed), traffic);
    let text = porcupine_json(&operations);
    let shown = operations.iter_mut().rev().find_map(|operation| match &mut operation.completion {
        Completion::Ok(response) => response.pointer_mut("/Range/KVs/0/ModRevision"),
        _ => None,
    });
    *shown.unwrap() = json!(1);
    let verdicts = [judged(&text).verdict, judged(&porcupine_json(&operations)).verdict];
    (text, verdicts)
}

#[test]
fn many_indeterminate_writes_are_decided() {
    let traffic = Traffic {
        operations: 1_000,
        keys: 10,
        values: u64::MAX,
        indeterminate: 30,
        burst: 4,
        faults: u64::MAX,
    };
    assert_eq!(judge_long(1, traffic).1, [Verdict::Valid, Verdict::Invalid]);
}

#[test]
#[ignore = "slow: .ci/long models"]
fn long_histories_are_decided() {
    let mut undecided = Vec::new();
    for seed in cases(8) {
        let (keys, burst) = ([3, 10, 50, 20][usize::try_from(seed % 4).unwrap()], 1 + seed / 4 % 2 * 7);
        let traffic = Traffic {
            operations: 10_000,
            keys,
            values: u64::MAX,
            indeterminate: 11 * burst,
            burst,
            faults: u64::MAX,
        };
        let (text, verdicts) = judge_long(seed, traffic);
        println!("seed {seed}, {keys} keys, bursts of {burst}: {verdicts:?}");
        undecided.extend((verdicts != [Verdict::Valid, Verdict::Invalid]).then_some(seed));
        std::env::var_os("SQUALL_ETCD_REPORT")
            .into_iter()
            .for_each(|path| std::fs::write(path, &text).unwrap());
    }
    assert_eq!(undecided, [0_u64; 0]);
}

#[test]
fn compactions_and_failed_requests_are_judged() {
    let put = r#""Type":"txn","Txn":{"OperationsOnSuccess":[{"Type":"put-operation","Put":{"Key":"k","Value":{"Value":"a"}}}]}"#;
    let done =
        |revision: u8| (put.to_owned(), format!(r#""Txn":{{"Results":[{{}}]}},"Revision":{revision}"#));
    let compact = |revision: u8, error: &str| {
        (
            format!(r#""Type":"compact","Txn":null,"Compact":{{"Revision":{revision}}}"#),
            format!(r#""ClientError":"{error}""#),
        )
    };
    let old = (
        r#""Type":"range","Range":{"Start":"k","Revision":1}"#.to_owned(),
        r#""Range":{},"Revision":2"#.to_owned(),
    );
    let lost = (put.to_owned(), r#""Error":"context deadline exceeded""#.to_owned());
    let (compacted, future) =
        ("mvcc: required revision has been compacted", "mvcc: required revision is a future revision");
    for (requests, expected) in [
        (
            vec![done(2), old.clone(), compact(2, ""), compact(2, compacted), compact(3, future)],
            Verdict::Valid,
        ),
        (vec![done(2), compact(2, ""), old], Verdict::Invalid),
        (vec![done(2), compact(2, ""), compact(1, "")], Verdict::Invalid),
        (vec![done(2), compact(2, compacted)], Verdict::Invalid),
        (vec![done(2), compact(2, future)], Verdict::Invalid),
        (vec![done(2), compact(3, ""), done(3)], Verdict::Invalid),
        (vec![done(2), lost.clone(), done(3), done(5)], Verdict::Valid),
        (vec![done(2), done(4), lost], Verdict::Invalid),
        (vec![done(40), done(41)], Verdict::Unknown),
    ] {
        let line = |(at, (input, output)): (usize, &(String, String))| {
            format!(
                "{{\"Input\":{{\"LeaseGrant\":null,{input}}},\"Call\":{at}0,\n\"Output\":{{{output}}},\"Return\":{at}5}}\n"
            )
        };
        let text: String = (1..).zip(&requests).map(line).collect();
        assert_eq!(judged(&text).verdict, expected, "{text}");
    }
}
