//! Compares the queue, stack and bag models with brute force and with the general search.

use std::collections::BTreeMap;
use std::sync::Arc;

use squall_checker::judge::JudgeOptions;
use squall_checker::models::queue::{Discipline, QueueOp, QueueState};
use squall_checker::models::{Queue, QueueAction, QueueRet};
use squall_checker::search::{Decision, Search};
use squall_checker::{
    Bounds, Completion, History, Monitor, MonitorVerdict, OpId, Operation, ProcessId, Pruning, Reduction,
    Spec, Value, Verdict,
};

use super::{all_cases, assert_agreement, cases, interval, returned};
use crate::common::{Random, brute_force_by, history, judged};

type QueueOperation = Operation<QueueOp, QueueRet>;

const QUEUES: [Queue; 3] = [Queue::fifo(), Queue::lifo(), Queue::unordered()];

/// The percentage of each kind of special operation in a random history.
#[derive(Clone, Copy)]
struct Shares {
    /// Whether insertions may repeat earlier values.
    repeated: bool,
    /// The percentage of removals that incorrectly report an empty queue.
    false_empty: u64,
    indeterminate: u64,
    failed: u64,
    /// The percentage of operations whose effect differs from their result.
    wrong: u64,
    /// The percentage of removals that take an element out of order.
    out_of_order: u64,
    has_drains: bool,
}

const CORRECT: Shares = Shares {
    repeated: false,
    false_empty: 0,
    indeterminate: 0,
    failed: 0,
    wrong: 0,
    out_of_order: 0,
    has_drains: false,
};

const DRAINED: Shares = Shares {
    false_empty: 5,
    indeterminate: 15,
    failed: 5,
    wrong: 3,
    out_of_order: 3,
    has_drains: true,
    ..CORRECT
};

const SHARES: [Shares; 7] = [
    Shares { wrong: 5, ..CORRECT },
    Shares { false_empty: 15, failed: 5, wrong: 3, out_of_order: 3, ..CORRECT },
    Shares { false_empty: 5, indeterminate: 20, failed: 5, wrong: 3, out_of_order: 3, ..CORRECT },
    Shares { false_empty: 10, indeterminate: 40, ..CORRECT },
    Shares { indeterminate: 5, out_of_order: 30, ..CORRECT },
    Shares {
        repeated: true,
        false_empty: 10,
        indeterminate: 20,
        failed: 5,
        wrong: 3,
        out_of_order: 3,
        ..CORRECT
    },
    DRAINED,
];

/// Generates a random history. Except for the injected errors, each operation takes effect atomically within its
/// interval.
fn random_history(random: &mut Random, queue: Queue, shares: Shares, count: u64) -> Vec<QueueOperation> {
    let percent = |random: &mut Random, share: u64| random.below(100) < share;
    let mut inside: Vec<Value> = Vec::new();
    let stretch = 1 + random.below(12);
    let mut operations = Vec::new();
    for number in 0..count {
        let fails = percent(random, shares.failed);
        let unknown = !fails && percent(random, shares.indeterminate);
        let happens = !fails && (!unknown || random.one_in(2));
        let value = if shares.repeated { random.below(3) } else { number };
        let mut value = Value::Int(i64::try_from(value).unwrap());
        let (op, mut ret);
        if random.below(20) < 9 || (inside.is_empty() && random.one_in(2)) {
            ret = QueueRet::Done;
            if happens && !percent(random, shares.wrong) {
                inside.push(value.clone());
            }
            if percent(random, shares.wrong) {
                value = Value::Int(i64::try_from(count).unwrap());
            }
            op = QueueAction::Insert { value };
        } else if shares.has_drains && random.one_in(4) {
            op = QueueAction::Drain;
            let mut drained = inside.clone();
            if queue.discipline == Discipline::Lifo {
                drained.reverse();
            }
            if percent(random, shares.wrong) {
                drained.pop();
            }
            ret = QueueRet::Drained(drained.into());
            if happens {
                inside.clear();
            }
        } else {
            op = QueueAction::Remove;
            let index = match queue.discipline {
                _ if percent(random, shares.out_of_order) => random.pick(inside.len().max(1)),
                Discipline::Fifo => 0,
                Discipline::Lifo => inside.len().saturating_sub(1),
                Discipline::Unordered => random.pick(inside.len().max(1)),
            };
            ret = inside.get(index).cloned().map_or(QueueRet::Empty, QueueRet::Taken);
            if happens && index < inside.len() {
                if percent(random, shares.false_empty) {
                    ret = QueueRet::Empty;
                } else if !percent(random, shares.wrong) {
                    inside.remove(index);
                }
            }
            if percent(random, shares.wrong) {
                ret = QueueRet::Taken(Value::Int(i64::try_from(random.below(count)).unwrap()));
            }
        }
        let completion = match () {
            () if fails => Completion::Fail,
            () if unknown => Completion::Info,
            () => Completion::Ok(ret),
        };
        let (invoked, end) = interval(random, 3 * number, stretch);
        let returned = returned(&completion, end);
        operations.push(Operation {
            process: ProcessId(number),
            op: op.into(),
            invoked,
            returned,
            completion,
        });
    }
    operations
}

/// Returns every state that an operation may lead to, without using the specification.
fn outcomes(discipline: Discipline, inside: &Vec<Value>, operation: &QueueOperation) -> Vec<Vec<Value>> {
    let without = |index: usize| {
        let mut left = inside.clone();
        left.remove(index);
        left
    };
    let removable: Vec<usize> = match discipline {
        _ if inside.is_empty() => Vec::new(),
        Discipline::Fifo => vec![0],
        Discipline::Lifo => vec![inside.len() - 1],
        Discipline::Unordered => (0..inside.len()).collect(),
    };
    match (&operation.op.action, operation.ret()) {
        (QueueAction::Insert { value }, _) => {
            vec![[inside.as_slice(), std::slice::from_ref(value)].concat()]
        }
        (QueueAction::Remove, None) => removable.into_iter().map(without).collect(),
        (QueueAction::Remove, Some(QueueRet::Taken(value))) => {
            removable.into_iter().filter(|index| inside[*index] == *value).take(1).map(without).collect()
        }
        (QueueAction::Remove, Some(_)) => {
            if inside.is_empty() {
                vec![Vec::new()]
            } else {
                Vec::new()
            }
        }
        (QueueAction::Drain, None) => vec![Vec::new()],
        (QueueAction::Drain, Some(QueueRet::Drained(drained))) => {
            let (mut drained, mut inside) = (drained.to_vec(), inside.clone());
            match discipline {
                Discipline::Fifo => {}
                Discipline::Lifo => drained.reverse(),
                Discipline::Unordered => {
                    drained.sort();
                    inside.sort();
                }
            }
            if drained == inside { vec![Vec::new()] } else { Vec::new() }
        }
        (QueueAction::Drain, Some(_)) => Vec::new(),
    }
}

fn is_legal(queue: Queue, operations: &[QueueOperation]) -> bool {
    let step =
        |inside: &Vec<Value>, operation: &QueueOperation| outcomes(queue.discipline, inside, operation);
    brute_force_by(&Vec::new(), &step, operations)
}

#[test]
fn specifications_monitors_and_search_agree_with_brute_force() {
    let mut tally = BTreeMap::<(&str, bool), [u64; 2]>::new();
    let mut kinds = BTreeMap::<(&str, String), u64>::new();
    for number in cases(40_000) {
        let mut random = Random(number);
        let queue = QUEUES[random.pick(3)];
        let name = ["queue", "stack", "bag"][queue.discipline as usize];
        let shares = SHARES[random.pick(SHARES.len())];
        let count = 2 + random.below(8);
        let history = history(&random_history(&mut random, queue, shares, count));
        let legal = is_legal(queue, history.operations());
        let (is_decided, violations) = assert_agreement(&queue, &history, legal, number);
        tally.entry((name, is_decided)).or_default()[usize::from(legal)] += 1;
        for violation in violations {
            *kinds.entry((name, violation.kind)).or_default() += 1;
        }
        let operations: Vec<&QueueOperation> = history.operations().iter().collect();
        if legal {
            assert_erasing_keeps_legality(queue, &operations, &mut random);
        }
    }
    println!("{tally:?}\n{kinds:?}");
    for name in ["queue", "stack", "bag"] {
        let [illegal, legal] = tally[&(name, true)];
        assert!(illegal > 300 && legal > 300, "both verdicts are common: {tally:?}");
        for kind in ["phantom", "duplicated", "lost", "false-empty", "out-of-order"] {
            let occurs = kinds.contains_key(&(name, kind.to_owned()));
            assert_eq!(occurs, kind != "out-of-order" || name != "bag", "{kind} of a {name}: {kinds:?}");
        }
    }
}

/// Asserts that a legal history stays legal if values are erased.
fn assert_erasing_keeps_legality(queue: Queue, operations: &[&QueueOperation], random: &mut Random) {
    let reduced: Vec<_> = (0..).map(OpId).zip(operations.iter().map(|op| (*op).clone())).collect();
    let ids: Vec<OpId> = reduced.iter().map(|(id, _)| *id).collect();
    let mut units = queue.pruning().units(&reduced, &ids);
    units.retain(|_| random.one_in(2));
    let left =
        queue.pruning().reduce(&reduced, &Reduction::Only { units: units.clone() }).expect("it applies");
    let left: Vec<_> = left.into_iter().map(|(_, operation)| operation).collect();
    assert!(is_legal(queue, &left), "only {units:?} of {operations:#?} left {left:#?}");
}

/// Serializes a history in Jepsen's format.
fn recorded(history: &History<QueueOp, QueueRet>) -> String {
    let mut events = Vec::new();
    for (OpId(id), operation) in history.iter() {
        let (function, argument) = match &operation.op.action {
            QueueAction::Insert { value } => ("enqueue", value.to_string()),
            QueueAction::Remove => ("dequeue", "nil".to_owned()),
            QueueAction::Drain => ("drain", "nil".to_owned()),
        };
        let (kind, returned) = match &operation.completion {
            Completion::Ok(QueueRet::Done) => ("ok", argument.clone()),
            Completion::Ok(QueueRet::Taken(value)) => ("ok", value.to_string()),
            Completion::Ok(QueueRet::Empty) => ("ok", "nil".to_owned()),
            Completion::Ok(QueueRet::Drained(values)) => ("ok", Value::List(Arc::clone(values)).to_string()),
            Completion::Fail => ("fail", argument.clone()),
            Completion::Info => ("info", argument.clone()),
        };
        let event =
            |kind, value: &str| format!("{{:process {id}, :type :{kind}, :f :{function}, :value {value}}}\n");
        // Operations with equal timestamps are concurrent, so invocations come first.
        events.push((operation.invoked, false, event("invoke", &argument)));
        events.push((operation.returned.unwrap_or(u64::MAX), true, event(kind, &returned)));
    }
    events.sort();
    events.into_iter().map(|(_, _, event)| event).collect()
}

/// Expands each drain into removals. An indeterminate drain becomes one removal per insertion.
fn without_drains(operations: &[QueueOperation]) -> Vec<QueueOperation> {
    let inserts = |operation: &&QueueOperation| {
        matches!(operation.op.action, QueueAction::Insert { .. }) && operation.completion != Completion::Fail
    };
    let inserts = operations.iter().filter(inserts).count();
    let mut expanded = Vec::new();
    for operation in operations {
        let completions = match &operation.completion {
            _ if operation.op.action != QueueAction::Drain => {
                expanded.push(operation.clone());
                continue;
            }
            Completion::Ok(QueueRet::Drained(values)) => {
                let returns = values.iter().cloned().map(QueueRet::Taken);
                returns.chain([QueueRet::Empty]).map(Completion::Ok).collect()
            }
            Completion::Ok(other) => panic!("{other:?}"),
            Completion::Fail => Vec::new(),
            Completion::Info => vec![Completion::Info; inserts],
        };
        let op: QueueOp = QueueAction::Remove.into();
        let removal = |completion| Operation { op: op.clone(), completion, ..operation.clone() };
        expanded.extend(completions.into_iter().map(removal));
    }
    expanded
}

#[test]
fn a_recorded_drain_is_checked_as_many_removals() {
    let mut tally = BTreeMap::<Verdict, u64>::new();
    for number in all_cases(2_000) {
        let mut random = Random(number ^ 0xD8A1);
        let (queue, model) =
            [(Queue::fifo(), "queue"), (Queue::unordered(), "unordered-queue")][random.pick(2)];
        let count = 2 + random.below(8);
        let history = history(&random_history(&mut random, queue, DRAINED, count));
        let expanded = without_drains(history.operations());
        if expanded.len() > 14 {
            continue;
        }
        let legal = is_legal(queue, &expanded);
        let options = JudgeOptions { model: Some(model.parse().unwrap()), ..JudgeOptions::default() };
        let text = recorded(&history);
        let (_, judged) = judged::judged("h.edn", &text, &options, &Bounds::default()).unwrap();
        let verdict = judged.outcome.verdict;
        assert_eq!(legal, verdict != Verdict::Invalid, "case {number}: {text}");
        *tally.entry(verdict).or_default() += 1;
        let mut lie = judged.outcome.clone();
        lie.verdict = if verdict == Verdict::Invalid { Verdict::Valid } else { Verdict::Invalid };
        assert!(judged.history.verify(&lie, &Bounds::default()).is_err(), "case {number}: {text}");
        for part in &mut lie.partitions {
            part.verdict = lie.verdict;
        }
        assert!(judged.history.verify(&lie, &Bounds::default()).is_err(), "case {number}: {text}");
    }
    println!("{tally:?}");
    assert!(tally[&Verdict::Valid] > 500 && tally[&Verdict::Invalid] > 100, "{tally:?}");
}

#[test]
fn monitors_decide_every_history_of_unique_values_without_indeterminate_removals() {
    for number in cases(20_000) {
        let mut random = Random(number ^ 0xDEC1DE);
        let queue = QUEUES[random.pick(3)];
        let count = 4 + random.below(60);
        let shares = SHARES[1 + random.pick(2)];
        let mut operations = random_history(&mut random, queue, shares, count);
        operations.retain(|operation| {
            operation.op.action != QueueAction::Remove || operation.completion != Completion::Info
        });
        let history = history(&operations);
        let mut values: Vec<_> = history
            .operations()
            .iter()
            .filter_map(|operation| match (&operation.op.action, &operation.completion) {
                (QueueAction::Insert { .. }, Completion::Fail) => None,
                (QueueAction::Insert { value }, _) => Some(value),
                _ => None,
            })
            .collect();
        let inserted = values.len();
        values.sort();
        values.dedup();
        let operations: Vec<_> = history.operations().iter().collect();
        // `Spec::monitor` also decides some histories with repeated values, by renaming them.
        let verdict = queue.decide(&operations);
        assert!(verdict.is_none() || queue.monitor().decide(&operations) == verdict, "case {number}");
        assert_eq!(verdict.is_some(), values.len() == inserted, "case {number}: {history:#?}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn monitors_agree_with_the_search_on_longer_histories() {
    let mut tally = [[0u64; 2]; 3];
    for number in cases(4_000) {
        let mut random = Random(number ^ 0x10_0000);
        let queue = QUEUES[random.pick(3)];
        let mut shares = SHARES[random.pick(3)];
        shares.wrong = random.below(3);
        shares.false_empty = shares.false_empty.min(random.below(3));
        let count = 10 + random.below(50);
        let history = history(&random_history(&mut random, queue, shares, count));
        let operations: Vec<_> = history.operations().iter().collect();
        let Some(verdict) = queue.monitor().decide(&operations) else { continue };
        let bounds = Bounds { steps_max: 200_000, ..Bounds::default() };
        let legal = match Search::new(&queue).decide(&operations, &bounds) {
            Decision::Legal(_) => true,
            Decision::Illegal { .. } => false,
            Decision::Undecided(_) => continue,
        };
        assert_eq!(matches!(verdict, MonitorVerdict::Legal(_)), legal, "case {number}: {history:#?}");
        tally[queue.discipline as usize][usize::from(legal)] += 1;
    }
    println!("{tally:?}");
    assert!(tally.iter().flatten().all(|count| *count > 50), "both verdicts are common: {tally:?}");
}

#[test]
fn advance_does_the_same_as_step() {
    for number in cases(5_000) {
        let mut random = Random(number);
        let queue = QUEUES[random.pick(3)];
        let shares = SHARES[random.pick(SHARES.len())];
        let operations = random_history(&mut random, queue, shares, 12);
        let mut state: QueueState = queue.init();
        for operation in operations {
            let next = queue.step(&state, &operation.op, operation.ret());
            let before = state.clone();
            let advanced = queue.advance(&mut state, &operation.op, operation.ret());
            assert_eq!(next, advanced.then(|| state.clone()));
            assert!(advanced || state == before, "an illegal operation changes nothing");
        }
    }
}
