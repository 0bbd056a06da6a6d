//! Banks: money is transferred between accounts, and all balances are read at once.
//!
//! [`Bank`] is the specification of a linearizable bank. [`ConservedTotal`] checks less: every read shows the same
//! total, on the same accounts, and none below zero. A bank with snapshot isolation satisfies it too.

mod conserved_total;
mod monitor;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::in_braces;
use super::readings::acknowledgement;
use super::recorded::{read_typed, unknown_operation};
use crate::check::Check;
use crate::format::{Ending, InvalidOperation, RawOperation, RecordedSpec, pair};
use crate::history::{Completion, Operation};
use crate::linearizable::Linearizable;
use crate::model::{ModelDefinition, UsedFunctions};
use crate::recheck::is_linearization;
use crate::sort::SharedSort;
use crate::spec::{Monitor, MonitorVerdict, Spec};
use crate::value::Value;
use crate::verdict::merge_outcomes;
use crate::verify::verify_all;

pub use conserved_total::ConservedTotal;

#[doc(hidden)]
pub use crate::released::in_models_bank::*;

pub(crate) const BANK: ModelDefinition = ModelDefinition {
    name: "bank",
    aliases: &[],
    description: "transfer and read: the same total in every read, no account below zero",
    functions: &["transfer", "read"],
    recognizes: |usage| usage.functions.contains_key("transfer"),
    read: |recorded, _| {
        read_typed(
            recorded,
            Bank::default(),
            |bank, history, bounds| ConservedTotal.check(bank, history, bounds),
            ConservedTotal::verify,
        )
    },
};

pub(crate) const STRICT_BANK: ModelDefinition = ModelDefinition {
    name: "strict-bank",
    aliases: &["linearizable-bank"],
    description: "transfer and read: the rules of bank, and also linearizable",
    functions: &["transfer", "read"],
    recognizes: |_| false,
    read: |recorded, _| {
        read_typed(
            recorded,
            Bank::default(),
            |bank, history, bounds| {
                let totals = ConservedTotal.check(bank, history, bounds);
                merge_outcomes(vec![totals, Linearizable.check(bank, history, bounds)])
            },
            verify_all,
        )
    },
};

/// Returns true if all operations are reads, and those that completed returned the balances of several accounts.
pub(crate) fn has_only_balances(usage: &UsedFunctions<'_, '_>) -> bool {
    if usage.functions.len() != 1 || !usage.functions.contains_key("read") {
        return false;
    }
    let mut completed = usage.recording.operations().filter(|raw| raw.ending == Ending::Ok).peekable();
    let shows_balances = |raw: &RawOperation| {
        let accounts = raw.output.as_ref().and_then(Value::as_list).unwrap_or(&[]);
        accounts.len() > 1 && accounts.iter().all(|it| matches!(pair(it), Some((_, Value::Int(_)))))
    };
    completed.peek().is_some() && completed.all(|raw| shows_balances(&raw))
}

/// An operation of a client on a bank: a transfer between accounts, or a read of all balances.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BankAction {
    /// Transfer an amount from one account to another.
    Transfer {
        /// The account that pays.
        from: Value,
        /// The account that receives.
        to: Value,
        /// The amount to transfer.
        amount: i64,
    },
    /// Read all balances.
    Read,
}

/// The return value of a transfer between accounts, or of a read of all balances.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BankRet {
    /// The transfer completed. It has no return value.
    Done,
    /// The accounts with their balances that a read returned, in the order of the accounts.
    Balances(Arc<[(Value, i64)]>),
}

/// The balance of an account for which a read returned nil. It is below zero, so no such read is legal.
const NO_BALANCE: i64 = i64::MIN;

type BankOperation = Operation<BankAction, BankRet>;

/// The specification of a linearizable bank.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bank {
    /// The total of all balances, if it is known before the first read.
    pub total: Option<i64>,
    /// True if a transfer may overdraw an account, so that its balance is below zero.
    pub allows_negative: bool,
}

/// The state of a bank whose balances at the start are unknown. The first read sets them, and all others must agree.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct BankState {
    /// True after the first read. Before, the balances are only what transfers changed.
    pub is_known: bool,
    /// The balance of each account of the bank.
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
                    // The bank refuses the transfer. An indeterminate one then has no effect.
                    return ret.is_none().then(|| state.clone());
                }
                Some(next)
            }
            (BankAction::Read, None) => Some(state.clone()),
            (BankAction::Read, Some(BankRet::Balances(read))) => {
                let total: i128 = read.iter().map(|(_, balance)| i128::from(*balance)).sum();
                let is_total = self.total.is_none_or(|expected| i128::from(expected) == total);
                let is_negative = !self.allows_negative && read.iter().any(|(_, balance)| *balance < 0);
                let balances = read.iter().map(|(account, balance)| (account.clone(), i128::from(*balance)));
                let next = BankState { is_known: true, balances: balances.collect() };
                (is_total && !is_negative && (!state.is_known || *state == next)).then_some(next)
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
            (false, false) => format!("unknown, but for {} that was moved", in_braces(&state.balances)),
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

impl RecordedSpec for Bank {
    fn read(raw: &RawOperation) -> Result<(BankAction, Completion<BankRet>), InvalidOperation> {
        let op = match raw.function.as_ref() {
            "transfer" => transfer(raw.input()?)?,
            "read" => BankAction::Read,
            _ => return Err(unknown_operation(raw, "transfer or read")),
        };
        let completion = raw.completed(|| match op {
            BankAction::Transfer { .. } => Ok(BankRet::Done),
            BankAction::Read => balances(raw.output()?).map(BankRet::Balances),
        })?;
        let is_refused =
            op != BankAction::Read && !repeats(raw, &op) && acknowledgement(raw)? == Completion::Fail;
        Ok((op, if is_refused { Completion::Fail } else { completion }))
    }
}

/// Returns true if the completion of a transfer names the same transfer, perhaps with further fields.
fn repeats(raw: &RawOperation, op: &BankAction) -> bool {
    raw.output.as_ref().is_some_and(|output| transfer(output).is_ok_and(|repeated| repeated == *op))
}

/// Converts the recorded value of a transfer, for example `{:from 1 :to 2 :amount 5}`.
fn transfer(value: &Value) -> Result<BankAction, InvalidOperation> {
    let wrong = || {
        InvalidOperation::invocation(format!(
            "expected the value of a transfer as {{from, to, amount}}, not {value}"
        ))
    };
    let entries = value.as_list().ok_or_else(wrong)?;
    let field = |name: &str| {
        let named = |key: &Value| matches!(key, Value::Text(text) if text.trim_start_matches(':') == name);
        let entry = entries.iter().filter_map(pair).find(|(key, _)| named(key));
        entry.map(|(_, value)| value.clone()).ok_or_else(wrong)
    };
    let Value::Int(amount) = field("amount")? else { return Err(wrong()) };
    Ok(BankAction::Transfer { from: field("from")?, to: field("to")?, amount })
}

/// Converts the recorded balances of a read, for example `{1 5, 2 10}`.
fn balances(value: &Value) -> Result<Arc<[(Value, i64)]>, InvalidOperation> {
    let wrong = || {
        let message = format!("a read of a bank returns a map from accounts to balances, not {value}");
        InvalidOperation::completion(message)
    };
    let Value::List(entries) = value else { return Err(wrong()) };
    let entry = |entry: &Value| match pair(entry) {
        Some((account, Value::Int(balance))) => Ok((account.clone(), *balance)),
        Some((account, Value::Nil)) => Ok((account.clone(), NO_BALANCE)),
        _ => Err(wrong()),
    };
    let mut balances = entries.iter().map(entry).collect::<Result<Vec<_>, _>>()?;
    balances.sort_shared();
    if balances.windows(2).any(|pair| pair[0].0 == pair[1].0) {
        return Err(wrong());
    }
    Ok(balances.into())
}
