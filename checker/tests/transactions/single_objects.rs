//! Checks single-object operations at consistency levels weaker than linearizability, and compares the verdicts with
//! brute force. `SQUALL_ORACLE_CASES` sets the number of random histories.

use std::collections::BTreeMap;

use squall_checker::format::{RecordedSpec, Recording};
use squall_checker::judge::{JudgeError, JudgeOptions, spec_of};
use squall_checker::kv::{InitialValues, KvOp, KvRet, KvSpec};
use squall_checker::models::{Counter, Mutex, Queue, Set};
use squall_checker::transactions::{Datatype, IsolationLevel, MicroOperation, Transaction};
use squall_checker::{Bounds, Completion, History, Spec, Value, Verdict};

use super::commit_orders::has_commit_order;
use crate::common::judged::judged;
use crate::common::{Random, cases};

const SEQUENTIAL: IsolationLevel = IsolationLevel::StrongSessionSerializable;

fn options(level: IsolationLevel, initial: &Value, model: &str) -> JudgeOptions {
    let model = Some(model.parse().unwrap());
    JudgeOptions { level, initial: Some(initial.clone().into()), model, ..JudgeOptions::default() }
}

#[test]
fn registers_have_levels_below_linearizability() {
    // Per history: whether it is linearizable, sequentially consistent, causally consistent, and has monotonic reads.
    let cases = [
        ("a stale read", "0 0 1 w x 1|1 2 3 w x 2|2 4 5 r x 1", [false, true, true, true]),
        ("two orders", "0 0 1 w x 1|1 0 1 w x 2|2 2 3 r x 1|2 4 5 r x 2|3 2 3 r x 2|3 4 5 r x 1", [false; 4]),
        ("both miss", "0 0 1 w x 1|0 2 3 r y |1 0 1 w y 2|1 2 3 r x ", [false, false, true, true]),
        ("a read goes back", "0 0 1 w x 1|1 2 3 r x 1|1 4 5 r x ", [false; 4]),
        ("a cas", "0 0 1 w x 1|1 2 3 c x 1:2|2 4 5 r x 1|2 6 7 r x 2", [false, true, true, true]),
        ("a list", "0 0 1 a x 1;|1 2 3 a x 2;|2 4 5 g x 1;|2 6 7 g x 1;2;", [false, true, true, true]),
        ("two lists", "0 0 1 a x 1;|0 2 3 g y |1 0 1 a y 2;|1 2 3 g x ", [false, false, true, true]),
    ];
    for (name, rows, expected) in cases {
        let text = rows.replace(' ', "\t").replace('|', "\n") + "\n";
        for (level, holds) in ["linearizable", "sequential", "causal", "monotonic-reads"].iter().zip(expected)
        {
            let options = options(level.parse().unwrap(), &Value::Nil, "kv");
            let (_, judged) = judged("h.tsv", &text, &options, &Bounds::default()).unwrap();
            let verdict = if holds { Verdict::Valid } else { Verdict::Invalid };
            assert_eq!(judged.outcome.verdict, verdict, "{name} at {level}: {:#?}", judged.outcome);
        }
    }
}

#[test]
fn a_violation_shows_the_longest_order_and_what_does_not_fit() {
    let event = |process: u8, kind: &str, f: &str, value: &str| {
        format!(r#"{{"process":{process},"type":"{kind}","f":"{f}","value":{value}}}"#) + "\n"
    };
    let whole = |process, f, value| event(process, "invoke", f, value) + &event(process, "ok", f, value);
    let text = whole(0, "enqueue", "1") + &whole(0, "enqueue", "2") + &whole(1, "dequeue", "2");
    let (_, judged) =
        judged("h.jsonl", &text, &options(SEQUENTIAL, &Value::Nil, "queue"), &Bounds::default()).unwrap();
    insta::assert_snapshot!(judged.history.render(&judged.outcome.violations[0]));
}

#[test]
fn a_model_without_levels_refuses_them() {
    let text = r#"{"process":0,"type":"invoke","f":"enqueue","value":1}"#;
    let refused =
        judged("h.jsonl", text, &options(IsolationLevel::Causal, &Value::Nil, "queue"), &Bounds::default());
    assert!(matches!(refused, Err(JudgeError::Level { .. })), "{refused:?}");
}

/// Returns true if some legal order respects process order. Tries all orders.
fn has_process_order<S: Spec>(spec: &S, history: &History<S::Op, S::Ret>) -> bool {
    fn extend<S: Spec>(
        spec: &S,
        history: &History<S::Op, S::Ret>,
        placed: u32,
        states: &BTreeMap<String, S::State>,
    ) -> bool {
        let is_left = |index: usize| placed >> index & 1 == 0;
        let all = history.operations();
        let mut left = (0..all.len()).filter(|index| is_left(*index));
        if left.all(|index| all[index].ret().is_none()) {
            return true;
        }
        all.iter().enumerate().any(|(index, operation)| {
            let waits = all[..index].iter().enumerate().any(|(other, earlier)| {
                earlier.process == operation.process && earlier.ret().is_some() && is_left(other)
            });
            if !is_left(index) || waits || operation.completion == Completion::Fail {
                return false;
            }
            let partition = spec.partition(&operation.op).unwrap_or_default().into_owned();
            let state = states.get(&partition).cloned().unwrap_or_else(|| spec.init_for(&operation.op));
            spec.step(&state, &operation.op, operation.ret()).is_some_and(|next| {
                let mut states = states.clone();
                states.insert(partition, next);
                extend(spec, history, placed | 1 << index, &states)
            })
        })
    }
    extend(spec, history, 0, &BTreeMap::new())
}

/// Returns a random history as JSON Lines. Its results are consistent, or nearly consistent, with some event order.
fn random_events(random: &mut Random, functions: &[&str], keys: u64, repeats: bool) -> String {
    let (processes, mut invocations) = (1 + random.pick(4), 2 + random.pick(5));
    let mut open: Vec<Option<(&str, u64, String)>> = vec![None; processes];
    let (mut written, mut lines) = (0, String::new());
    while invocations > 0 || open.iter().any(Option::is_some) {
        let process = random.pick(processes);
        let mut event = |kind: &str, f: &str, key: u64, value: &str, more: &str| {
            let key = if keys == 0 { String::new() } else { format!(r#""key":"k{key}","#) };
            lines +=
                &format!(r#"{{"process":{process},"type":"{kind}","f":"{f}",{key}"value":{value}{more}}}"#);
            lines.push('\n');
        };
        if let Some((f, key, value)) = open[process].take() {
            let seen = random.below(written + 2);
            let returned = match f {
                "read" if functions.contains(&"append") || functions.contains(&"add") => {
                    let mut items: Vec<u64> = (1..=written).filter(|_| random.one_in(2)).collect();
                    if random.one_in(4) {
                        items.reverse();
                    }
                    format!("{items:?}")
                }
                "read" | "dequeue" if seen == 0 && !functions.contains(&"inc") => "null".to_owned(),
                "read" | "dequeue" => seen.to_string(),
                _ => value,
            };
            match random.below(10) {
                0 => event("info", f, key, "null", ""),
                1 if f == "cas" => {
                    event("fail", f, key, &returned, &format!(r#","error":"precondition","actual":{seen}"#));
                }
                2 if f == "cas" => event("fail", f, key, &returned, r#","error":"precondition""#),
                3 => event("fail", f, key, "null", ""),
                _ => event("ok", f, key, &returned, ""),
            }
        } else if invocations > 0 {
            invocations -= 1;
            let f = functions[random.pick(functions.len())];
            let is_written = !matches!(f, "read" | "dequeue" | "delete" | "acquire" | "release");
            written += u64::from(is_written && !(repeats && written > 0 && random.one_in(3)));
            let value = match f {
                "cas" => format!("[{},{written}]", random.below(written)),
                _ if is_written => written.to_string(),
                _ => "null".to_owned(),
            };
            let key = random.below(keys.max(1));
            event("invoke", f, key, &value, "");
            open[process] = Some((f, key, value));
        }
    }
    lines
}

/// Compares the sequential consistency verdict with brute force, and returns it unless it is vacuous.
fn compare<S: RecordedSpec>(
    text: &str,
    model: &str,
    initial: &Value,
    read: impl FnOnce(&Recording<'_>) -> (S, History<S::Op, S::Ret>),
) -> Option<Verdict> {
    let result = judged("h.jsonl", text, &options(SEQUENTIAL, initial, model), &Bounds::default());
    let (recorded, judged) = result.unwrap_or_else(|error| panic!("{error}: {text}"));
    let (spec, history) = read(&recorded);
    let verdict = judged.outcome.verdict;
    if verdict == Verdict::Vacuous {
        return None;
    }
    let expected = if has_process_order(&spec, &history) { Verdict::Valid } else { Verdict::Invalid };
    assert!(verdict == expected || verdict == Verdict::Unknown, "{verdict}: {text} {:#?}", judged.outcome);
    Some(verdict)
}

#[test]
fn sequential_consistency_agrees_with_brute_force() {
    let mut counts = BTreeMap::<(&str, Verdict), u64>::new();
    let numbers = cases(4_000);
    let cases = numbers.end - numbers.start;
    for number in numbers {
        let random = &mut Random(number ^ 0x5e9);
        let initial = if random.one_in(2) { Value::Nil } else { Value::Int(1) };
        let repeats = random.one_in(4);
        let kind = ["registers", "cas", "store", "lists", "queue", "set", "counter", "mutex"][random.pick(8)];
        let key_value = |recorded: &Recording<'_>| {
            let history = (*recorded.key_value().unwrap()).clone();
            let initial = InitialValues::from(initial.clone());
            (KvSpec { initial, ..spec_of(&history) }, history)
        };
        let mut text = |functions: &[&str], keys| random_events(random, functions, keys, repeats);
        let nil = &Value::Nil;
        let verdict = match kind {
            "registers" => compare(&text(&["read", "write"], 2), "kv", &initial, key_value),
            "cas" => compare(&text(&["read", "write", "cas"], 2), "kv", &initial, key_value),
            "store" => compare(&text(&["read", "write", "cas", "delete"], 2), "kv", &initial, key_value),
            "lists" => compare(&text(&["read", "append"], 2), "kv", nil, |recorded| {
                let history = (*recorded.key_value().unwrap()).clone();
                (spec_of(&history), history)
            }),
            "queue" => compare(&text(&["enqueue", "dequeue"], 0), kind, nil, |recorded| {
                (Queue::fifo(), recorded.typed::<Queue>().unwrap())
            }),
            "set" => compare(&text(&["read", "add"], 0), kind, nil, |it| (Set, it.typed::<Set>().unwrap())),
            "counter" => {
                compare(&text(&["read", "inc"], 0), kind, nil, |it| (Counter, it.typed::<Counter>().unwrap()))
            }
            _ => compare(&text(&["acquire", "release"], 0), kind, nil, |it| {
                (Mutex, it.typed::<Mutex>().unwrap())
            }),
        };
        if let Some(verdict) = verdict {
            *counts.entry((kind, verdict)).or_default() += 1;
        }
    }
    println!("{counts:?}");
    let undecided: u64 = counts.iter().filter(|((_, it), _)| *it == Verdict::Unknown).map(|(_, it)| it).sum();
    assert!(undecided <= cases / 100, "{undecided} undecided");
    let decided = counts.iter().filter(|((_, verdict), _)| *verdict != Verdict::Unknown);
    assert!(
        decided.clone().count() == 16 && decided.clone().all(|(_, count)| *count > cases / 500),
        "{counts:?}"
    );
}

/// Converts a register or list operation to a transaction. A register's initial value maps to nil.
fn as_transaction(operation: &squall_checker::Operation<KvOp, KvRet>, initial: &Value) -> Transaction {
    let step = match &operation.op {
        KvOp::Get { key } => MicroOperation::Read {
            key: key.clone(),
            value: match operation.ret() {
                Some(KvRet::Value(value)) if value == initial => Some(Value::Nil),
                Some(KvRet::Value(Value::Nil)) => Some("nothing wrote nil".into()),
                Some(KvRet::Value(value)) => Some(value.clone()),
                _ => None,
            },
        },
        KvOp::Put { key, value } => MicroOperation::write(key.clone(), value.clone()),
        KvOp::Append { key, value } => MicroOperation::append(key.clone(), value.clone()),
        other => panic!("{other:?} is not generated"),
    };
    Transaction {
        process: operation.process,
        micro_operations: vec![step],
        invoked: operation.invoked,
        returned: operation.returned,
        completion: match operation.completion {
            Completion::Ok(_) => Completion::Ok(()),
            Completion::Fail => Completion::Fail,
            Completion::Info => Completion::Info,
        },
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn weak_levels_of_single_objects_agree_with_their_definitions() {
    let levels = [
        IsolationLevel::Causal,
        IsolationLevel::MonotonicReads,
        IsolationLevel::MonotonicWrites,
        IsolationLevel::ReadYourWrites,
        IsolationLevel::WritesFollowReads,
    ];
    let mut counts = BTreeMap::<(bool, IsolationLevel, Verdict), u64>::new();
    for (number, level) in cases(2_000).flat_map(|number| levels.map(|level| (number, level))) {
        let random = &mut Random(number ^ 0xca5a1);
        let is_list = random.one_in(2);
        let (functions, datatype) = match is_list {
            true => (["read", "append"], Datatype::ListAppend),
            false => (["read", "write"], Datatype::Register),
        };
        let initial = if is_list || random.one_in(2) { Value::Nil } else { Value::Int(99) };
        let mut text = random_events(random, &functions, 2, false);
        if initial != Value::Nil {
            text = text.replace(
                r#""ok","f":"read","key":"k0","value":null"#,
                r#""ok","f":"read","key":"k0","value":99"#,
            );
        }
        let (recorded, judged) =
            judged("h.jsonl", &text, &options(level, &initial, "kv"), &Bounds::default()).unwrap();
        let history = recorded.key_value().unwrap();
        let all: Vec<Transaction> =
            history.operations().iter().map(|operation| as_transaction(operation, &initial)).collect();
        if judged.outcome.verdict != Verdict::Vacuous {
            let holds = has_commit_order(datatype, &all, level);
            let expected = if holds { Verdict::Valid } else { Verdict::Invalid };
            assert_eq!(judged.outcome.verdict, expected, "{level}: {text} {:#?}", judged.outcome);
            *counts.entry((is_list, level, expected)).or_default() += 1;
        }
    }
    println!("{counts:?}");
    assert_eq!(counts.len(), 4 * levels.len(), "both results occur: {counts:?}");
}
