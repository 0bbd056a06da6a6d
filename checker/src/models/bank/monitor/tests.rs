//! Tests that the monitor linearizes histories with many indeterminate transfers, and gives up on illegal ones.

use super::super::{Bank, BankAction, BankOperation, BankRet};
use crate::history::{Completion, Operation, ProcessId};
use crate::models::tests::Random;
use crate::spec::{Monitor, MonitorVerdict};
use crate::value::Value;

const ACCOUNTS: usize = 4;

/// An in-flight operation. Its return value is set once it takes effect.
struct Pending {
    invoked: u64,
    action: BankAction,
    ret: Option<BankRet>,
}

impl Pending {
    fn completed(self, process: u64, returned: Option<u64>) -> BankOperation {
        let completion = match self.ret {
            Some(ret) if returned.is_some() => Completion::Ok(ret),
            _ => Completion::Info,
        };
        Operation {
            process: ProcessId(process),
            op: self.action,
            invoked: self.invoked,
            returned,
            completion,
        }
    }
}

fn random_action(random: &mut Random) -> BankAction {
    if random.below(10) < 3 {
        return BankAction::Read;
    }
    let (from, distance) = (random.pick(ACCOUNTS), 1 + random.pick(ACCOUNTS - 1));
    let amount = 1 + random.below(9).cast_signed();
    BankAction::Transfer { from: account(from), to: account((from + distance) % ACCOUNTS), amount }
}

fn account(position: usize) -> Value {
    Value::Int(i64::try_from(position).unwrap())
}

/// Applies an action. Returns `None` if the bank rejects it.
fn apply(action: &BankAction, balances: &mut [i64; ACCOUNTS]) -> Option<BankRet> {
    let position = |account: &Value| match account {
        Value::Int(position) => usize::try_from(*position).unwrap(),
        _ => unreachable!("accounts are numbers"),
    };
    match action {
        BankAction::Read => {
            let balances =
                balances.iter().enumerate().map(|(position, balance)| (account(position), *balance));
            Some(BankRet::Balances(balances.collect()))
        }
        BankAction::Transfer { from, amount, .. } if balances[position(from)] < *amount => None,
        BankAction::Transfer { from, to, amount } => {
            balances[position(from)] -= amount;
            balances[position(to)] += amount;
            Some(BankRet::Done)
        }
    }
}

/// Generates a legal ten-process history in which `indeterminate` percent of the transfers are indeterminate. Those
/// transfers take effect late or never.
fn legal(seed: u64, stamps: u64, indeterminate: u64) -> Vec<BankOperation> {
    let random = &mut Random(seed);
    let mut balances = [100; ACCOUNTS];
    let mut processes: [Option<Pending>; 10] = Default::default();
    let mut lost: Vec<Pending> = Vec::new();
    let mut completed: Vec<BankOperation> = Vec::new();
    for stamp in 1..stamps {
        let process = random.pick(processes.len());
        processes[process] = match processes[process].take() {
            None => Some(Pending { invoked: stamp, action: random_action(random), ret: None }),
            Some(pending) if pending.ret.is_some() => {
                completed.push(pending.completed(process as u64, Some(stamp)));
                None
            }
            Some(pending) if pending.action != BankAction::Read && random.below(100) < indeterminate => {
                lost.push(pending);
                None
            }
            Some(pending) => {
                let ret = apply(&pending.action, &mut balances);
                ret.is_some().then_some(Pending { ret, ..pending })
            }
        };
        if !lost.is_empty() && random.one_in(12) {
            let late = lost.swap_remove(random.pick(lost.len()));
            if random.one_in(2) {
                apply(&late.action, &mut balances);
            }
            completed.push(late.completed(10, None));
        }
    }
    completed.extend(processes.into_iter().flatten().map(|pending| pending.completed(10, None)));
    completed.sort_by_key(|operation| operation.invoked);
    completed
}

fn decide(history: &[BankOperation]) -> Option<MonitorVerdict> {
    let operations: Vec<&BankOperation> = history.iter().collect();
    Bank { total: Some(400), allows_negative: false }.decide(&operations)
}

#[test]
fn histories_with_many_indeterminate_transfers_are_linearized() {
    for seed in 1..200 {
        let history = legal(seed, 900, 8);
        let indeterminate = history.iter().filter(|operation| operation.returned.is_none()).count();
        assert!(indeterminate > 3 && history.len() > 150, "{indeterminate} of {}", history.len());
        assert!(matches!(decide(&history), Some(MonitorVerdict::Legal(_))), "seed {seed}");
    }
}

#[test]
fn an_illegal_history_is_left_to_the_search() {
    for seed in 1..50 {
        let mut history = legal(seed, 300, 5);
        let read = history.iter_mut().rev().find_map(|operation| match &mut operation.completion {
            Completion::Ok(BankRet::Balances(balances)) => Some(balances),
            _ => None,
        });
        let balances = read.expect("a read completed");
        let mut wrong = balances.to_vec();
        // More than the sum of all transfers.
        wrong[0].1 += 1_000;
        wrong[1].1 -= 1_000;
        *balances = wrong.into();
        assert_eq!(decide(&history), None, "seed {seed}");
    }
}
