//! Generates small random transaction histories. A simulated store runs transactions serially, on stale snapshots or
//! interleaved, and some reads return wrong values. Some transactions abort or are indeterminate, and timestamps may
//! tie.

use std::collections::BTreeMap;

use squall_checker::transactions::{Datatype, MicroOperation, Transaction, TransactionHistory};
use squall_checker::{Completion, ProcessId, Value};

use crate::common::Random;

const KEYS: [&str; 3] = ["x", "y", "z"];

type State = BTreeMap<&'static str, Value>;

/// A requested transaction step, as `(is_read, key, value_to_write)`.
type Request = (bool, &'static str, i64);

/// The faults to inject into the simulated store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct StoreFaults {
    /// The maximum staleness of a read snapshot, in transactions.
    snapshot_age_max: usize,
    /// One in this many reads returns a wrong value; 0 means never.
    wrong_read_every: u64,
    /// True if the steps of two neighbouring transactions are interleaved.
    interleaved: bool,
}

/// Returns the maximum number of steps per transaction: `SQUALL_ORACLE_STEPS`, or 3 by default.
fn steps_max() -> usize {
    std::env::var("SQUALL_ORACLE_STEPS").map_or(3, |steps| steps.parse().expect("a number"))
}

/// Returns a random history of 2 to `count_max` transactions. If `repeats` is true, some values are written twice.
pub(crate) fn random_transactions(
    random: &mut Random,
    datatype: Datatype,
    count_max: usize,
    repeats: bool,
) -> Vec<Transaction> {
    let count = 2 + random.pick(count_max - 1);
    let keys = 1 + random.pick(3);
    let faults = StoreFaults {
        snapshot_age_max: [0, 0, 0, 1, 2, 4][random.pick(6)],
        wrong_read_every: [0, 0, 0, 6, 12][random.pick(5)],
        interleaved: random.one_in(4),
    };
    let mut value = 0;
    let requests: Vec<Vec<Request>> = (0..count)
        .map(|_| {
            (0..1 + random.pick(steps_max()))
                .map(|_| {
                    value += 1;
                    let written = if repeats && random.one_in(3) { 1 + value % 2 } else { value };
                    (random.one_in(2), KEYS[random.pick(keys)], written)
                })
                .collect()
        })
        .collect();
    let mut transactions = run(random, datatype, &requests, faults);
    let stretch = 1 + random.below(4);
    for (effect_time, transaction) in (0u64..).map(|number| 3 * number).zip(&mut transactions) {
        transaction.invoked = effect_time.saturating_sub(random.below(stretch * 2));
        let returned = effect_time + random.below(stretch * 2);
        if transaction.completion != Completion::Info {
            transaction.returned = Some(returned);
        }
    }
    assign_processes(random, &mut transactions);
    transactions
}

/// Assigns each transaction to an idle process, or to a new one.
fn assign_processes(random: &mut Random, transactions: &mut [Transaction]) {
    transactions.sort_by_key(|transaction| (transaction.invoked, transaction.returned.unwrap_or(u64::MAX)));
    let mut busy: Vec<u64> = Vec::new();
    for transaction in transactions {
        let idle = busy.iter().position(|until| *until <= transaction.invoked && random.one_in(2));
        let process = idle.unwrap_or(busy.len());
        if process == busy.len() {
            busy.push(0);
        }
        // After an indeterminate transaction, some processes continue and others stop.
        let continues = if random.one_in(2) { transaction.invoked } else { u64::MAX };
        busy[process] = transaction.returned.unwrap_or(continues);
        transaction.process = ProcessId(process as u64);
    }
}

/// Runs the requests on the simulated store, one or two transactions at a time. Timestamps are assigned later.
fn run(
    random: &mut Random,
    datatype: Datatype,
    requests: &[Vec<Request>],
    faults: StoreFaults,
) -> Vec<Transaction> {
    let completions: Vec<Completion<()>> = requests
        .iter()
        .map(|_| match random.below(10) {
            0 => Completion::Fail,
            1 | 2 => Completion::Info,
            _ => Completion::Ok(()),
        })
        .collect();
    let mut done: Vec<Vec<MicroOperation>> = vec![Vec::new(); requests.len()];
    let mut states = vec![State::new()];
    let mut at = 0;
    while at < requests.len() {
        let together = if faults.interleaved && at + 1 < requests.len() { 2 } else { 1 };
        let mut snapshots = Vec::new();
        for _ in 0..together {
            let age = if faults.snapshot_age_max == 0 { 0 } else { random.pick(faults.snapshot_age_max + 1) };
            snapshots.push(states[states.len().saturating_sub(1 + age)].clone());
        }
        let mut state = states.last().unwrap().clone();
        let mut next = vec![0; together];
        while let Some(which) = pick_unfinished(random, &next, &requests[at..at + together]) {
            let (reads, key, value) = requests[at + which][next[which]];
            next[which] += 1;
            let completion = completions[at + which];
            let takes_effect = match completion {
                Completion::Ok(()) => true,
                Completion::Info => random.one_in(2),
                Completion::Fail => random.one_in(8),
            };
            let step = if reads {
                let source = if faults.snapshot_age_max > 0 { &snapshots[which] } else { &state };
                let mut observed = source.get(key).cloned().unwrap_or_default();
                if faults.wrong_read_every > 0 && random.one_in(faults.wrong_read_every) {
                    observed = wrong_value(random, &states, key, observed);
                }
                if observed == Value::Nil && datatype == Datatype::ListAppend {
                    observed = Value::list([]);
                }
                let value = (completion == Completion::Ok(())).then_some(observed);
                MicroOperation::Read { key: key.into(), value }
            } else {
                if takes_effect {
                    write(&mut state, datatype, key, value);
                }
                write(&mut snapshots[which], datatype, key, value);
                match datatype {
                    Datatype::ListAppend => MicroOperation::append(key, value),
                    Datatype::Register => MicroOperation::write(key, value),
                }
            };
            done[at + which].push(step);
        }
        states.push(state);
        at += together;
    }
    let transaction = |(micro_operations, completion)| Transaction {
        process: ProcessId(0),
        micro_operations,
        invoked: 0,
        returned: None,
        completion,
    };
    done.into_iter().zip(completions).map(transaction).collect()
}

fn write(state: &mut State, datatype: Datatype, key: &'static str, value: i64) {
    let old = state.entry(key).or_default();
    *old = match datatype {
        Datatype::ListAppend => old.appended(&Value::Int(value)),
        Datatype::Register => Value::Int(value),
    };
}

fn pick_unfinished(random: &mut Random, next: &[usize], requests: &[Vec<Request>]) -> Option<usize> {
    let unfinished: Vec<usize> =
        (0..next.len()).filter(|which| next[*which] < requests[*which].len()).collect();
    (!unfinished.is_empty()).then(|| unfinished[random.pick(unfinished.len())])
}

/// Returns a wrong value for a read: a changed list, or the value from another state.
fn wrong_value(random: &mut Random, states: &[State], key: &str, correct: Value) -> Value {
    let mut items = correct.as_list().map(<[Value]>::to_vec);
    match (random.below(5), &mut items) {
        (0, Some(items)) if items.len() > 1 => items.swap(0, 1),
        (1, Some(items)) if !items.is_empty() => items.push(items[0].clone()),
        (2, Some(items)) => items.push(Value::Int(1 + i64::try_from(random.below(8)).unwrap())),
        (3, Some(items)) if !items.is_empty() => drop(items.remove(random.pick(items.len()))),
        _ => return states[random.pick(states.len())].get(key).cloned().unwrap_or_default(),
    }
    match correct {
        Value::List(_) => Value::List(items.unwrap_or_default().into()),
        other => other,
    }
}

pub(crate) fn history(datatype: Datatype, transactions: &[Transaction]) -> TransactionHistory {
    let mut builder = TransactionHistory::builder(datatype);
    for transaction in transactions {
        builder.push(transaction).unwrap();
    }
    builder.build().unwrap()
}
