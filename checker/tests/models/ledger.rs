//! Compares the append ledger with the exactly-once check on random lists and strings.

use std::collections::BTreeMap;

use squall_checker::exactly_once::{AppendStatus, Ledger, LedgerEntry};
use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::{
    Bounds, Check, Completion, ExactlyOnce, History, OpId, Operation, ProcessId, Value, Verdict,
};

use super::cases;
use crate::common::{self, Random, history};

type KvOperation = Operation<KvOp, KvRet>;

/// Generates appends of unique elements, and reads that sometimes return a wrong list.
fn case(random: &mut Random) -> Vec<KvOperation> {
    let mut list: Vec<i64> = Vec::new();
    let (count, stretch, lies) = (2 + random.below(9), 1 + random.below(6), 4 + random.below(20));
    let mut operations = Vec::new();
    for number in 0..count {
        let (op, ret);
        let fate = random.below(10);
        let element = i64::try_from(number).unwrap();
        if random.one_in(2) {
            op = KvOp::Append { key: "k".into(), value: Value::Int(element) };
            ret = KvRet::Done;
            if (fate > 2 && !random.one_in(lies)) || (fate > 0 && random.one_in(2)) {
                list.push(element);
            }
        } else {
            let mut returned = list.clone();
            match random.below(3 * lies) {
                0 => drop(returned.pop()),
                1 => returned.push(i64::try_from(random.below(count)).unwrap()),
                2 if !returned.is_empty() => drop(returned.remove(random.pick(returned.len()))),
                _ => {}
            }
            op = KvOp::Get { key: "k".into() };
            ret = KvRet::Value(if returned.is_empty() { Value::Nil } else { Value::list(returned) });
        }
        let completion = match fate {
            0 => Completion::Fail,
            1 | 2 => Completion::Info,
            _ => Completion::Ok(ret),
        };
        let invoked = (3 * number).saturating_sub(random.below(stretch));
        let returned = (completion != Completion::Info).then_some(3 * number + random.below(stretch));
        operations.push(Operation { process: ProcessId(number), op, invoked, returned, completion });
    }
    operations
}

/// Replaces each element with a string token, and each list with the concatenation of its tokens.
fn as_strings(operations: &[KvOperation]) -> Vec<KvOperation> {
    let token = |value: &Value| format!("<{value}>");
    let changed = |operation: &KvOperation| {
        let mut operation = operation.clone();
        if let KvOp::Append { value, .. } = &mut operation.op {
            *value = Value::text(token(value));
        }
        if let Completion::Ok(KvRet::Value(value)) = &mut operation.completion {
            *value = Value::text(value.as_list().unwrap().iter().map(token).collect::<String>());
        }
        operation
    };
    operations.iter().map(changed).collect()
}

/// Computes an append's status from the definition, by comparing the append with every read.
fn expected_status(history: &History<KvOp, KvRet>, append: &KvOperation) -> AppendStatus {
    let KvOp::Append { value: element, .. } = &append.op else { unreachable!("an append") };
    let read = |operation: &KvOperation| match operation.ret() {
        Some(KvRet::Value(value)) => Some(value.as_list().unwrap().to_vec()),
        _ => None,
    };
    let reads = history.operations().iter().filter_map(|operation| Some((operation, read(operation)?)));
    let reads: Vec<(&KvOperation, Vec<Value>)> = reads.collect();
    let shows: Vec<&KvOperation> =
        reads.iter().filter(|(_, list)| list.contains(element)).map(|(operation, _)| *operation).collect();
    let twice = |list: &Vec<Value>| list.iter().filter(|item| *item == element).count() > 1;
    if !shows.is_empty() && append.completion == Completion::Fail
        || shows.iter().any(|read| read.precedes(append))
    {
        return AppendStatus::Phantom;
    }
    if reads.iter().any(|(_, list)| twice(list)) {
        return AppendStatus::Duplicated;
    }
    let acknowledged = append.returned.filter(|_| matches!(append.completion, Completion::Ok(_)));
    let known = acknowledged.into_iter().chain(shows.iter().filter_map(|read| read.returned)).min();
    let Some(known) = known else {
        return if append.completion == Completion::Fail {
            AppendStatus::Refused
        } else {
            AppendStatus::Absent
        };
    };
    let later = |(operation, list): &(&KvOperation, Vec<Value>)| {
        let behind = |item: &Value| {
            let appends = |other: &&KvOperation| {
                matches!(&other.op, KvOp::Append { value, .. } if value == item) && other.invoked > known
            };
            history.operations().iter().any(|other| appends(&other))
        };
        let after_all = shows.iter().all(|read| read.invoked < operation.invoked);
        !list.contains(element)
            && (operation.invoked > known && after_all || shows.is_empty() && list.iter().any(behind))
    };
    match () {
        () if reads.iter().any(later) => AppendStatus::Missing,
        () if shows.is_empty() => AppendStatus::Unread,
        () if acknowledged.is_some() => AppendStatus::Once,
        () => AppendStatus::Applied,
    }
}

fn reads_begin_at_once(history: &History<KvOp, KvRet>) -> bool {
    let reads = history.operations().iter().filter(|operation| matches!(operation.op, KvOp::Get { .. }));
    let mut begun: Vec<u64> = reads.map(|read| read.invoked).collect();
    begun.sort_unstable();
    begun.windows(2).any(|pair| pair[0] == pair[1])
}

fn statuses(ledger: &Ledger) -> Vec<(OpId, AppendStatus, Option<OpId>, Option<OpId>)> {
    ledger.entries().iter().map(|entry| (entry.id, entry.status, entry.shown_by, entry.evidence)).collect()
}

#[test]
fn the_ledger_agrees_with_the_exactly_once_check() {
    let mut seen = BTreeMap::<AppendStatus, u64>::new();
    for number in cases(20_000) {
        let mut random = Random(number);
        let operations = case(&mut random);
        let history = history(&operations);
        let ledger = Ledger::new(&history);
        let outcome = ExactlyOnce.check(&KvSpec::default(), &history, &Bounds::default());
        let case = || format!("case {number}: {ledger:#?} {outcome:#?} {history:#?}");
        for entry in ledger.entries() {
            assert_eq!(
                entry.status,
                expected_status(&history, history.get(entry.id)),
                "{}: {}",
                entry.id,
                case()
            );
        }
        assert!(ledger.is_clean() || outcome.verdict == Verdict::Invalid, "{}", case());
        assert_eq!(outcome.reason.is_some(), outcome.verdict == Verdict::Vacuous, "{}", case());
        let kinds: Vec<_> = outcome.violations.iter().map(|violation| violation.kind.as_str()).collect();
        for status in [AppendStatus::Missing, AppendStatus::Duplicated, AppendStatus::Phantom] {
            let acknowledged = |id: OpId| history.get(id).ret().is_some();
            let has = ledger
                .with_status(status)
                .any(|entry| status != AppendStatus::Missing || acknowledged(entry.id))
                || (status == AppendStatus::Phantom && !ledger.phantoms().is_empty());
            let kind = status.anomaly().unwrap();
            // An append with two anomalies gets only the more severe status.
            let graver = ledger.entries().iter().any(|entry| {
                let other = entry.status.is_anomaly() && entry.status > status;
                other && (status != AppendStatus::Missing || acknowledged(entry.id))
            });
            // If a read misses an element before its append is acknowledged, the check reports a stale read.
            let early = |entry: &LedgerEntry| {
                let lacks = entry.evidence.map(|read| history.get(read));
                entry.shown_by.is_some() && !lacks.is_some_and(|lacks| history.get(entry.id).precedes(lacks))
            };
            let mut missing =
                ledger.with_status(AppendStatus::Missing).filter(|entry| acknowledged(entry.id));
            let stale = status == AppendStatus::Missing && missing.all(early) && kinds.contains(&"stale");
            assert!(!has || kinds.contains(&kind) || stale, "{kind}: {}", case());
            // If two reads start at the same timestamp, the check orders the read without the element last.
            let tied = status == AppendStatus::Missing && reads_begin_at_once(&history);
            assert!(has || !kinds.contains(&kind) || graver || tied, "{kind}: {}", case());
        }
        let texts = Ledger::new(&common::history(&as_strings(&operations)));
        assert_eq!(statuses(&texts), statuses(&ledger), "strings have the same ledger as lists: {}", case());
        for (status, count) in ledger.count() {
            *seen.entry(status).or_default() += u64::try_from(count).unwrap();
        }
    }
    println!("{seen:?}");
    assert_eq!(seen.len(), AppendStatus::ALL.len(), "every status occurs: {seen:?}");
}

/// Parses operations from lines of `process invoked returned a|r values`, where `-` is indeterminate and `!` marks a failure.
fn ledger(lines: &str) -> Ledger {
    let operation = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let values = words[4..].iter().map(|word| word.parse().unwrap());
        let (op, ret) = match words[3] {
            "a" => {
                let value = values.map(Value::Int).next().unwrap();
                (KvOp::Append { key: "x".into(), value }, KvRet::Done)
            }
            _ => (KvOp::Get { key: "x".into() }, KvRet::Value(Value::list(values))),
        };
        let (returned, completion) = match words[2].strip_suffix('!') {
            Some(stamp) => (Some(stamp.parse().unwrap()), Completion::Fail),
            None if words[2] == "-" => (None, Completion::Info),
            None => (Some(words[2].parse().unwrap()), Completion::Ok(ret)),
        };
        let (process, invoked) = (ProcessId(words[0].parse().unwrap()), words[1].parse().unwrap());
        Operation { process, op, invoked, returned, completion }
    };
    let history: History<KvOp, KvRet> = history(&lines.trim().lines().map(operation).collect::<Vec<_>>());
    Ledger::new(&history)
}

#[test]
fn each_status_has_the_read_that_proves_it() {
    let all = ledger(
        "0 0 10 a 1
         1 0 10 a 2
         2 0 10 a 3
         3 0 - a 4
         4 0 - a 5
         5 0 10! a 6
         6 0 10! a 7
         8 20 30 r 1 3 3 4 6 9
         9 40 50 a 8",
    );
    let shown: Vec<String> = all
        .entries()
        .iter()
        .map(|entry| format!("{} {} {:?} {:?}", entry.element, entry.status, entry.shown_by, entry.evidence))
        .collect();
    insta::assert_snapshot!(shown.join("\n"), @r"
    1 once Some(OpId(7)) None
    2 missing None Some(OpId(7))
    3 duplicated Some(OpId(7)) Some(OpId(7))
    6 phantom Some(OpId(7)) Some(OpId(7))
    7 failed, absent None None
    4 indeterminate, applied Some(OpId(7)) None
    5 indeterminate, absent None None
    8 unread None None
    ");
    insta::assert_snapshot!(all, @"8 appends: 1 once; 1 indeterminate, applied; 1 indeterminate, absent; 1 failed, absent; 1 unread; 1 missing; 1 duplicated; 1 phantom; 1 element that no operation appended");
    assert_eq!(all.phantoms()[0].element, Value::Int(9));
    assert_eq!(all.entry(OpId(1)).unwrap().status, AppendStatus::Missing);
    assert_eq!(all.entry(OpId(7)), None, "a read");
}

#[test]
fn a_returned_element_must_stay_in_the_list() {
    // First an indeterminate append that disappears, then one that a later append overtakes.
    let gone = ledger("0 0 - a 1\n1 20 30 r 1\n2 40 50 r");
    assert_eq!(statuses(&gone), [(OpId(0), AppendStatus::Missing, Some(OpId(1)), Some(OpId(2)))]);
    let overtaken = ledger("2 5 90 r 2\n0 0 10 a 1\n1 20 30 a 2");
    assert_eq!(overtaken.entries()[0].status, AppendStatus::Missing);
    let back = ledger("0 0 10 a 1\n1 20 30 r\n2 40 50 r 1");
    assert_eq!(back.entries()[0].status, AppendStatus::Once, "stale, but not lost");
}

#[test]
fn skipped_keys_are_listed() {
    let append = |value: &str, number: u64| Operation {
        process: ProcessId(number),
        op: KvOp::Append { key: "x".into(), value: value.into() },
        invoked: number,
        returned: Some(number),
        completion: Completion::Ok(KvRet::Done),
    };
    for values in [["a", "ab"], ["a", "a"], ["", "b"]] {
        let ledger = Ledger::new(&history(&[append(values[0], 0), append(values[1], 1)]));
        assert_eq!(ledger.skipped_keys(), ["x"], "{values:?}");
        assert!(ledger.entries().is_empty() && ledger.is_clean());
        assert_eq!(ledger.to_string(), "0 appends (key x could not be checked)");
    }
    assert_eq!(Ledger::new(&history(&[append("a", 0), append("ba", 1)])).skipped_keys(), [""; 0]);
}
