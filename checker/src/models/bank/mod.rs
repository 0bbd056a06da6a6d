//! The bank model: clients transfer money between accounts and read all balances atomically.
//!
//! [`Bank`] specifies a linearizable bank. [`ConservedTotal`] is a weaker check that snapshot isolation also satisfies:
//! every read must show the same accounts, the same total and no negative balance.

mod conserved_total;
mod monitor;
#[cfg(feature = "formats")]
pub(crate) mod recorded;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::in_braces;
use crate::history::Operation;
use crate::recheck::is_linearization;
use crate::spec::{Monitor, MonitorVerdict, Spec};
use crate::value::Value;

pub use conserved_total::ConservedTotal;

/// A bank operation: a transfer between accounts, or a read of all balances.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BankAction {
    /// Transfer an amount from one account to another.
    Transfer {
        /// The account to debit.
        from: Value,
        /// The account to credit.
        to: Value,
        /// The amount to transfer.
        amount: i64,
    },
    /// Read all balances.
    Read,
}

/// The result of a bank operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BankRet {
    /// The transfer completed. It has no return value.
    Done,
    /// The `(account, balance)` pairs that a read returned, sorted by account.
    Balances(Arc<[(Value, i64)]>),
}

/// Sentinel for a balance that was read as nil.
const NO_BALANCE: i64 = i64::MIN;

/// Returns true if a read may show this balance.
fn is_legal(balance: i64, allows_negative: bool) -> bool {
    balance >= 0 || (allows_negative && balance != NO_BALANCE)
}

type BankOperation = Operation<BankAction, BankRet>;

/// The specification of a linearizable bank.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bank {
    /// The total of all balances, if it is known before the first read.
    pub total: Option<i64>,
    /// Whether a transfer may overdraw an account.
    pub allows_negative: bool,
}

/// The state of a bank with unknown initial balances. The first read determines them, and later reads must agree.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct BankState {
    /// True after the first read. Until then, `balances` holds only the net change from transfers.
    pub is_known: bool,
    /// The balance of each account.
    pub balances: BTreeMap<Value, i128>,
}

impl Spec for Bank {
    type Op = BankAction;
    type Ret = BankRet;
    type State = BankState;

    fn init(&self) -> BankState {
        BankState::default()
    }

    fn step(&self, state: &BankState, op: &BankAction, ret: Option<&BankRet>) -> Option<BankState> {
        match (op, ret) {
            (BankAction::Transfer { from, to, amount }, None | Some(BankRet::Done)) => {
                let mut next = state.clone();
                *next.balances.entry(from.clone()).or_default() -= i128::from(*amount);
                *next.balances.entry(to.clone()).or_default() += i128::from(*amount);
                let is_new_account = next.balances.len() > state.balances.len();
                let is_overdrawn = !self.allows_negative && next.balances[from] < 0;
                if next.is_known && (is_new_account || is_overdrawn) {
                    // The bank rejects the transfer. If the transfer is indeterminate, it is a no-op.
                    return ret.is_none().then(|| state.clone());
                }
                Some(next)
            }
            (BankAction::Read, None) => Some(state.clone()),
            (BankAction::Read, Some(BankRet::Balances(read))) => {
                let total: i128 = read.iter().map(|(_, balance)| i128::from(*balance)).sum();
                let is_total = self.total.is_none_or(|expected| i128::from(expected) == total);
                let is_legal = read.iter().all(|(_, balance)| is_legal(*balance, self.allows_negative));
                let balances = read.iter().map(|(account, balance)| (account.clone(), i128::from(*balance)));
                let next = BankState { is_known: true, balances: balances.collect() };
                (is_total && is_legal && (!state.is_known || *state == next)).then_some(next)
            }
            _ => None,
        }
    }

    fn describe(&self, op: &BankAction, ret: Option<&BankRet>) -> String {
        match (op, ret) {
            (BankAction::Transfer { from, to, amount }, _) => {
                format!("transfer {amount} from {from} to {to}")
            }
            (BankAction::Read, Some(BankRet::Balances(balances))) => {
                let shown =
                    |balance: i64| if balance == NO_BALANCE { Value::Nil } else { Value::Int(balance) };
                format!("read -> {}", in_braces(balances.iter().map(|(account, it)| (account, shown(*it)))))
            }
            (BankAction::Read, _) => "read".to_owned(),
        }
    }

    fn describe_state(&self, state: &BankState) -> String {
        match (state.is_known, state.balances.is_empty()) {
            (true, _) => in_braces(&state.balances),
            (false, true) => "unknown".to_owned(),
            (false, false) => format!("unknown, with net transfers of {}", in_braces(&state.balances)),
        }
    }

    fn monitor(&self) -> &impl Monitor<Self> {
        self
    }
}

impl Monitor<Self> for Bank {
    fn decide(&self, operations: &[&BankOperation]) -> Option<MonitorVerdict> {
        let order = monitor::propose(operations, self.allows_negative)?;
        is_linearization(self, operations, &order).then_some(MonitorVerdict::Legal(order))
    }
}
