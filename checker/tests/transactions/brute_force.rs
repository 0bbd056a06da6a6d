//! Compares the levels that need a serial order or snapshots with brute force over all orders. No difference is
//! allowed. `SQUALL_ORACLE_CASES` sets the number of random histories.

use std::collections::BTreeMap;

use squall_checker::transactions::{
    Datatype, IsolationLevel, LevelStatus, MicroOperation, Transaction, TransactionHistory,
};
use squall_checker::{Completion, Value, Verdict};

use super::random_history::{history, random_transactions};
use super::verified::check_verified;
use crate::common::{Random, cases};

pub(crate) type State = BTreeMap<String, Value>;

fn is_committed(transaction: &Transaction) -> bool {
    transaction.completion == Completion::Ok(())
}

/// Returns the state after a transaction, or `None` if one of its reads is inconsistent with the state.
pub(crate) fn apply(transaction: &Transaction, state: &State) -> Option<State> {
    let mut state = state.clone();
    for step in &transaction.micro_operations {
        let old = state.entry(step.key().to_string()).or_default();
        match step {
            MicroOperation::Append { element, .. } => *old = old.appended(element),
            MicroOperation::Write { value, .. } => *old = value.clone(),
            MicroOperation::Read { value: Some(value), .. } if is_committed(transaction) => {
                let same = value == old || (*old == Value::Nil && *value == Value::list([]));
                same.then_some(())?;
            }
            MicroOperation::Read { .. } => {}
        }
    }
    Some(state)
}

/// Returns true if some serial order explains all reads. Tries every order of the committed transactions plus any
/// subset of the indeterminate ones.
pub(crate) fn has_serial_order(all: &[Transaction], level: IsolationLevel) -> bool {
    fn extend(all: &[Transaction], level: IsolationLevel, placed: u32, state: &State) -> bool {
        let is_left = |index: usize| placed >> index & 1 == 0;
        if !all.iter().enumerate().any(|(index, transaction)| is_left(index) && is_committed(transaction)) {
            return true;
        }
        all.iter().enumerate().any(|(index, transaction)| {
            let is_blocked = all.iter().enumerate().any(|(other, earlier)| {
                let is_waiting = is_left(other) && other != index && is_committed(earlier);
                let session_order = earlier.process == transaction.process && other < index;
                let real_time_order = earlier.returned.is_some_and(|returned| returned < transaction.invoked);
                is_waiting
                    && match level {
                        IsolationLevel::StrictSerializable => session_order || real_time_order,
                        IsolationLevel::StrongSessionSerializable => session_order,
                        _ => false,
                    }
            });
            is_left(index)
                && !is_blocked
                && transaction.completion != Completion::Fail
                && apply(transaction, state)
                    .is_some_and(|next| extend(all, level, placed | 1 << index, &next))
        })
    }
    extend(all, level, 0, &State::new())
}

/// Returns true if snapshot isolation explains all reads. Tries every order in which the transactions can take their
/// snapshots and commit. Each must read its snapshot, and no other transaction may commit a write to one of its written
/// keys between its snapshot and its commit.
pub(crate) fn has_snapshot_order(all: &[Transaction]) -> bool {
    struct Search<'a> {
        all: &'a [Transaction],
        /// For each open transaction, its snapshot and the keys that other transactions have committed since it began.
        open: Vec<Option<(State, Vec<String>)>>,
    }
    fn extend(search: &mut Search<'_>, begun: u32, state: &State) -> bool {
        let all = search.all;
        let none_open = search.open.iter().all(Option::is_none);
        let is_left = |index: usize| begun >> index & 1 == 0;
        let mut left = all.iter().enumerate().filter(|(index, _)| is_left(*index));
        if none_open && !left.any(|(_, transaction)| is_committed(transaction)) {
            return true;
        }
        for (index, transaction) in all.iter().enumerate() {
            if is_left(index) && transaction.completion != Completion::Fail {
                if apply(transaction, state).is_none() {
                    continue;
                }
                search.open[index] = Some((state.clone(), Vec::new()));
                if extend(search, begun | 1 << index, state) {
                    return true;
                }
                search.open[index] = None;
            } else if let Some((snapshot, since)) = search.open[index].clone() {
                let writes: Vec<String> = transaction
                    .micro_operations
                    .iter()
                    .filter(|step| !matches!(step, MicroOperation::Read { .. }))
                    .map(|step| step.key().to_string())
                    .collect();
                if writes.iter().any(|key| since.contains(key)) {
                    continue;
                }
                let written = apply(transaction, &snapshot).expect("the reads fit the snapshot");
                let mut next = state.clone();
                for key in &writes {
                    next.insert(key.clone(), written[key].clone());
                }
                let before = search.open.clone();
                search.open[index] = None;
                for other in search.open.iter_mut().flatten() {
                    other.1.extend(writes.iter().cloned());
                }
                if extend(search, begun, &next) {
                    return true;
                }
                search.open = before;
            }
        }
        false
    }
    extend(&mut Search { all, open: vec![None; all.len()] }, 0, &State::new())
}

/// A numbered test case, which prints its history if the test panics.
pub(crate) struct PrintedCase<'h>(pub(crate) u64, pub(crate) &'h TransactionHistory);

impl Drop for PrintedCase<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("case {}:", self.0);
            for (id, transaction) in self.1.iter() {
                let Transaction { process, micro_operations, invoked, returned, completion } = transaction;
                let steps: Vec<String> = micro_operations.iter().map(ToString::to_string).collect();
                let returned = returned.map_or_else(|| "-".to_owned(), |returned| returned.to_string());
                eprintln!(
                    "  T{} by {process} {invoked}..{returned} {completion:?}: {}",
                    id.0,
                    steps.join(", ")
                );
            }
        }
    }
}

const SERIAL_LEVELS: [IsolationLevel; 3] = [
    IsolationLevel::Serializable,
    IsolationLevel::StrongSessionSerializable,
    IsolationLevel::StrictSerializable,
];

#[test]
#[ignore = "slow: .ci/run"]
fn lists_agree_with_brute_force() {
    let mut kinds = BTreeMap::<String, u64>::new();
    let mut statuses = BTreeMap::<(IsolationLevel, bool), u64>::new();
    let mut undecided = 0;
    let numbers = cases(150_000);
    let cases = numbers.end - numbers.start;
    for number in numbers {
        let mut random = Random(number);
        let transactions = random_transactions(&mut random, Datatype::ListAppend, 6, false);
        let history = history(Datatype::ListAppend, &transactions);
        let _case = PrintedCase(number, &history);
        let all: Vec<Transaction> = history.iter().map(|(_, transaction)| transaction).collect();
        let requested = IsolationLevel::ALL.into_iter().filter(|level| !level.has_commit_order());
        let requested = requested.collect::<Vec<_>>()[random.pick(5)];
        let checked = check_verified(&history, requested);
        for level in SERIAL_LEVELS {
            let holds = has_serial_order(&all, level);
            let expected = if holds { LevelStatus::Holds } else { LevelStatus::Violated };
            assert_eq!(checked.levels.status(level), expected, "case {number}: {level}: {checked:#?}");
            *statuses.entry((level, holds)).or_default() += 1;
        }
        let snapshot = checked.levels.status(IsolationLevel::SnapshotIsolation);
        if all.len() <= 4 && snapshot != LevelStatus::Unknown {
            let holds = has_snapshot_order(&all);
            assert_eq!(snapshot == LevelStatus::Holds, holds, "case {number}: snapshots: {checked:#?}");
            *statuses.entry((IsolationLevel::SnapshotIsolation, holds)).or_default() += 1;
        }
        undecided += u64::from(snapshot == LevelStatus::Unknown);
        let verdict = match checked.levels.status(requested) {
            _ if !all.iter().any(is_committed) => Verdict::Vacuous,
            LevelStatus::Holds => Verdict::Valid,
            LevelStatus::Unknown => Verdict::Unknown,
            LevelStatus::Violated => Verdict::Invalid,
        };
        assert_eq!(checked.outcome.verdict, verdict, "case {number}");
        for violation in checked.outcome.violations {
            *kinds.entry(violation.kind).or_default() += 1;
        }
    }
    println!("{kinds:#?} {statuses:?}, snapshot isolation undecided: {undecided}");
    assert_eq!(undecided, 0);
    assert!(statuses.values().all(|count| *count > cases / 100), "both results are common: {statuses:?}");
}

/// The results of many comparisons with brute force.
#[derive(Debug, Default)]
struct Tally {
    kinds: BTreeMap<String, u64>,
    /// Counts results by isolation level and by whether the level holds (`None` if undecided).
    statuses: BTreeMap<(IsolationLevel, Option<bool>), u64>,
    undecided: u64,
}

impl Tally {
    /// Checks a random history. Every decided level must agree with brute force.
    fn compare(&mut self, random: &mut Random, number: u64, datatype: Datatype, repeats: bool) {
        let history = history(datatype, &random_transactions(random, datatype, 6, repeats));
        let _case = PrintedCase(number, &history);
        let all: Vec<Transaction> = history.iter().map(|(_, transaction)| transaction).collect();
        let checked = check_verified(&history, SERIAL_LEVELS[random.pick(3)]);
        for level in SERIAL_LEVELS {
            let status = checked.levels.status(level);
            let is_decided = status != LevelStatus::Unknown;
            let holds = has_serial_order(&all, level);
            assert!(repeats || is_decided, "case {number}: unique values decide {level}: {checked:#?}");
            self.undecided += u64::from(!is_decided);
            if is_decided {
                assert_eq!(status == LevelStatus::Holds, holds, "case {number}: {level}: {checked:#?}");
            }
            *self.statuses.entry((level, is_decided.then_some(holds))).or_default() += 1;
        }
        let snapshot = checked.levels.status(IsolationLevel::SnapshotIsolation);
        if all.len() <= 4 && snapshot != LevelStatus::Unknown {
            let holds = has_snapshot_order(&all);
            assert_eq!(snapshot == LevelStatus::Holds, holds, "case {number}: snapshots: {checked:#?}");
        }
        for violation in checked.outcome.violations {
            *self.kinds.entry(violation.kind).or_default() += 1;
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn decided_levels_of_registers_agree_with_brute_force() {
    let mut tally = Tally::default();
    for number in cases(100_000) {
        let mut random = Random(number);
        let repeats = random.one_in(4);
        tally.compare(&mut random, number, Datatype::Register, repeats);
    }
    println!("{tally:#?}");
    assert_eq!(tally.undecided, 0);
}

#[test]
fn decided_levels_of_lists_with_repeated_elements_agree_with_brute_force() {
    let mut tally = Tally::default();
    let numbers = cases(20_000);
    let cases = numbers.end - numbers.start;
    for number in numbers {
        tally.compare(&mut Random(number ^ 0x4e9e), number, Datatype::ListAppend, true);
    }
    println!("{tally:#?}");
    assert!(tally.undecided <= cases, "{} of {} levels undecided", tally.undecided, 3 * cases);
}
