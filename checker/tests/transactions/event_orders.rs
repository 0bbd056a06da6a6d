//! Compares serializability and snapshot isolation, including their session and real-time variants, with a brute-force
//! enumeration of store executions. Every verdict must be decided, match, and have a verified certificate.

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::transactions::{
    self, ConsistencyLevel, Datatype, LevelStatus, MicroOperation, Transaction, TransactionHistory, verify,
};
use squall_checker::{Bounds, Completion, ProcessId, Value, Verdict};

use super::brute_force::PrintedCase;
use super::random_history::history;
use super::verified::check_level_verified;
use crate::common::{Random, cases};

const KEYS: [&str; 4] = ["w", "x", "y", "z"];

/// Each level's name, whether it uses snapshots, and its ordering constraint (1 for session order, 2 for real time
/// too).
const LEVELS: [(&str, bool, u8); 6] = [
    ("snapshot-isolation", true, 0),
    ("strong-session-snapshot-isolation", true, 1),
    ("strong-snapshot-isolation", true, 2),
    ("serializable", false, 0),
    ("strong-session-serializable", false, 1),
    ("strict-serializable", false, 2),
];

/// The value of each key: either a register (0 is nil) or a list encoded with five bits per element.
type Store = [u128; KEYS.len()];

/// A transaction with integer keys and values.
#[derive(Clone, Debug)]
struct Plain {
    /// The steps, as `(is_write, key, value)`.
    steps: Vec<(bool, usize, u128)>,
    completion: Completion<()>,
    process: u64,
    invoked: u64,
    returned: u64,
}

fn write(store: &mut Store, datatype: Datatype, key: usize, value: u128) {
    store[key] = if datatype == Datatype::Register { value } else { store[key] << 5 | value };
}

impl Plain {
    fn is_committed(&self) -> bool {
        self.completion == Completion::Ok(())
    }

    fn written_keys(&self) -> u8 {
        self.steps.iter().filter(|step| step.0).fold(0, |keys, step| keys | 1 << step.1)
    }

    fn commit(&self, datatype: Datatype, store: &mut Store) {
        self.steps
            .iter()
            .filter(|step| step.0)
            .for_each(|(_, key, value)| write(store, datatype, *key, *value));
    }

    /// Executes the transaction on a snapshot, and returns its steps with the values read.
    fn run(&self, datatype: Datatype, mut snapshot: Store) -> impl Iterator<Item = (bool, usize, u128)> {
        self.steps.iter().map(move |(writes, key, value)| {
            if *writes {
                write(&mut snapshot, datatype, *key, *value);
            }
            (*writes, *key, if *writes { *value } else { snapshot[*key] })
        })
    }

    fn transaction(&self, datatype: Datatype) -> Transaction {
        let number =
            |value: u128| if value == 0 { Value::Nil } else { Value::Int(value.try_into().unwrap()) };
        let list =
            |all: u128| (0..25).rev().map(move |at| all >> (5 * at) & 31).filter(|one| *one != 0).map(number);
        let step = |(writes, key, value): &(bool, usize, u128)| match (writes, datatype) {
            (true, Datatype::Register) => MicroOperation::write(KEYS[*key], number(*value)),
            (true, Datatype::ListAppend) => MicroOperation::append(KEYS[*key], number(*value)),
            _ if !self.is_committed() => MicroOperation::Read { key: KEYS[*key].into(), value: None },
            (false, Datatype::Register) => MicroOperation::read(KEYS[*key], number(*value)),
            (false, Datatype::ListAppend) => {
                MicroOperation::read(KEYS[*key], Value::List(list(*value).collect()))
            }
        };
        Transaction {
            process: ProcessId(self.process),
            micro_operations: self.steps.iter().map(step).collect(),
            invoked: self.invoked,
            returned: (self.completion != Completion::Info).then_some(self.returned),
            completion: self.completion,
        }
    }
}

/// Returns true if a store could have executed the transactions. Tries every order of begin and commit events, but
/// never begins a transaction that would have to abort on a conflict.
fn can_run(all: &[Plain], datatype: Datatype, has_snapshots: bool, scope: u8) -> bool {
    let set = |is_in: &dyn Fn(usize, &Plain) -> bool| {
        (0..all.len()).filter(|at| is_in(*at, &all[*at])).fold(0u16, |set, at| set | 1 << at)
    };
    let required = set(&|_, one| one.is_committed());
    let earlier = |(later, one): (usize, &Plain)| {
        required
            & set(&|at, other| {
                (scope >= 1 && other.process == one.process && at < later)
                    || (scope == 2 && other.returned < one.invoked)
            })
    };
    let earlier: Vec<u16> = all.iter().enumerate().map(earlier).collect();
    let (mut tried, mut agenda) = (BTreeSet::new(), vec![(0u16, 0u16, 0u8, Store::default())]);
    while let Some(state @ (begun, done, locked, store)) = agenda.pop() {
        if done & required == required {
            return true;
        }
        for (at, one) in all.iter().enumerate().filter(|(at, _)| done >> at & 1 == 0) {
            let mut next = state;
            if begun >> at & 1 == 1 {
                (next.1, next.2) = (done | 1 << at, locked & !one.written_keys());
                one.commit(datatype, &mut next.3);
            } else if one.completion != Completion::Fail
                && (has_snapshots || begun == done)
                && earlier[at] & !done == 0
                && one.written_keys() & locked == 0
                && (!one.is_committed() || one.run(datatype, store).eq(one.steps.iter().copied()))
            {
                (next.0, next.2) = (begun | 1 << at, locked | one.written_keys());
            }
            agenda.extend((next != state && tried.insert(next)).then_some(next));
        }
    }
    false
}

/// Generates transactions from a store that may use stale snapshots, miss conflicts or return old values.
fn random_run(random: &mut Random, datatype: Datatype) -> Vec<Plain> {
    let (count, keys, age) = (3 + random.below(5), 1 + random.pick(KEYS.len()), 2 + random.pick(4));
    let values = if datatype == Datatype::Register && random.one_in(2) { 2 + random.below(3) } else { 0 };
    let (misses_conflicts, wrong_every, spread) =
        (random.one_in(2), 2 + random.below(12), 1 + random.below(12));
    let (mut stores, mut all, mut unique) = (vec![Store::default()], Vec::<Plain>::new(), 0);
    for number in 0..count {
        let mut step = |random: &mut Random| {
            unique += 1;
            (
                random.one_in(2),
                random.pick(keys),
                u128::from(if values == 0 { unique } else { random.below(values) }),
            )
        };
        let steps = (0..1 + random.pick(4)).map(|_| step(random)).collect();
        let completion =
            [Completion::Fail, Completion::Info].get(random.pick(12)).copied().unwrap_or(Completion::Ok(()));
        let (invoked, returned) =
            (20 + 3 * number - random.below(spread), 20 + 3 * number + random.below(spread));
        let mut one = Plain { steps, completion, process: 0, invoked, returned };
        let mut from = all.len().saturating_sub(random.pick(age));
        while !misses_conflicts
            && all[from..].iter().any(|other| other.written_keys() & one.written_keys() != 0)
        {
            from += 1;
        }
        one.steps = one.run(datatype, stores[from]).collect();
        for (_, key, value) in one.steps.iter_mut().filter(|step| !step.0) {
            *value =
                if random.one_in(wrong_every) { stores[random.pick(stores.len())][*key] } else { *value };
        }
        stores.push(stores[all.len()]);
        if one.is_committed() || random.one_in(if completion == Completion::Info { 2 } else { 8 }) {
            one.commit(datatype, stores.last_mut().unwrap());
        }
        all.push(one);
    }
    all.sort_by_key(|one| {
        (one.invoked, if one.completion == Completion::Info { u64::MAX } else { one.returned })
    });
    let mut busy = vec![0; all.len()];
    for one in &mut all {
        let idle = busy
            .iter()
            .position(|until| *until <= one.invoked && (*until == 0 || !random.one_in(4)))
            .unwrap();
        (one.process, busy[idle]) = (idle as u64, one.returned);
    }
    all
}

fn compare_with_brute_force(numbers: std::ops::Range<u64>) {
    let mut counts = BTreeMap::<String, u64>::new();
    let levels = LEVELS.map(|(name, ..)| name.parse::<ConsistencyLevel>().unwrap());
    for number in numbers.clone() {
        let random = &mut Random(number ^ 0x51_0000_0000);
        let datatype = if random.one_in(5) { Datatype::ListAppend } else { Datatype::Register };
        let all = random_run(random, datatype);
        let history = history(datatype, &all.iter().map(|one| one.transaction(datatype)).collect::<Vec<_>>());
        let _case = PrintedCase(number, &history);
        let at = if random.one_in(4) { 3 + random.pick(3) } else { random.pick(3) };
        let (name, has_snapshots, scope) = LEVELS[at];
        let (checked, holds) =
            (check_level_verified(&history, levels[at]), can_run(&all, datatype, has_snapshots, scope));
        let expected = if holds { LevelStatus::Holds } else { LevelStatus::Violated };
        assert_eq!(checked.levels.status_of(levels[at]), expected, "{name}: {checked:#?}");
        *counts.entry(format!("{name} {holds}")).or_default() += 1;
        let by_search =
            checked.outcome.violations.iter().filter(|violation| violation.kind.starts_with("no-snapshot"));
        *counts.entry("only a search refutes snapshots".to_owned()).or_default() += by_search.count() as u64;
    }
    println!("{counts:#?}");
    assert!(
        counts.values().all(|count| *count > (numbers.end - numbers.start) / 200),
        "all are common: {counts:?}"
    );
}

#[test]
fn snapshots_and_serial_orders_agree_with_brute_force() {
    compare_with_brute_force(cases(3_000));
}

#[test]
#[ignore = "slow: .ci/long brute-force"]
fn a_million_histories_agree_with_brute_force() {
    compare_with_brute_force(cases(1_000_000));
}

/// Encodes a 3-SAT formula as transactions that have a valid order if and only if it is satisfiable. For each variable,
/// one of two transactions takes a lock and marks the clauses that it satisfies. The lock is released only after all
/// clauses are read as marked.
fn formula_as_history(variables: usize, clauses: &[[(usize, bool); 3]]) -> TransactionHistory {
    let read = |key: String, value: Value| MicroOperation::read(key, value);
    let write = |key: String, value: Value| MicroOperation::write(key, value);
    let marks = (0..clauses.len()).map(|clause| read(format!("clause{clause}"), 1.into()));
    let mut all: Vec<Vec<MicroOperation>> = vec![marks.chain([write("done".to_owned(), 1.into())]).collect()];
    for variable in 0..variables {
        let lock = || format!("lock{variable}");
        for value in [false, true] {
            let satisfied = (0..clauses.len()).filter(|clause| clauses[*clause].contains(&(variable, value)));
            let marks = satisfied.map(|clause| write(format!("clause{clause}"), 1.into()));
            all.push([read(lock(), Value::Nil), write(lock(), 1.into())].into_iter().chain(marks).collect());
        }
        all.push(vec![read("done".to_owned(), 1.into()), read(lock(), 1.into()), write(lock(), Value::Nil)]);
    }
    let transaction = |(micro_operations, process)| Transaction {
        process: ProcessId(process),
        micro_operations,
        invoked: 0,
        returned: Some(1),
        completion: Completion::Ok(()),
    };
    history(Datatype::Register, &all.into_iter().zip(0..).map(transaction).collect::<Vec<_>>())
}

/// Unlike small random histories, these force the solver through many decisions and conflicts.
#[test]
fn histories_of_formulas_have_an_order_if_the_formula_has_a_solution() {
    const VARIABLES: usize = 8;
    let (level, mut solvable) = ("snapshot-isolation".parse().unwrap(), BTreeSet::new());
    for number in 0..10 {
        let random = &mut Random(number);
        let clauses: Vec<_> =
            (0..42).map(|_| [(); 3].map(|()| (random.pick(VARIABLES), random.one_in(2)))).collect();
        let is_solution = |bits: u32| {
            clauses.iter().all(|clause| clause.iter().any(|(at, value)| (bits >> at & 1 == 1) == *value))
        };
        let has_solution = (0..1 << VARIABLES).any(is_solution);
        let history = formula_as_history(VARIABLES, &clauses);
        let bounds = Bounds { certificates: has_solution, steps_max: 100_000, ..Bounds::default() };
        let outcome = transactions::check_level(&history, level, &bounds).outcome;
        assert_eq!(
            outcome.verdict,
            if has_solution { Verdict::Valid } else { Verdict::Invalid },
            "case {number}"
        );
        assert!(!has_solution || verify::outcome_of_level(&history, level, &outcome, &bounds).is_ok());
        solvable.insert(has_solution);
        let unknown = transactions::check_level(&history, level, &Bounds { steps_max: 20, ..bounds }).outcome;
        assert_eq!(unknown.verdict, Verdict::Unknown);
        assert!(unknown.reason.unwrap().contains("limit of 20 steps"));
    }
    assert_eq!(solvable.len(), 2, "both answers occur");
}
