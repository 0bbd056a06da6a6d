//! Parses recorded bank operations.

use std::sync::Arc;

use super::{Bank, BankAction, BankRet, ConservedTotal, NO_BALANCE};
use crate::check::Check;
use crate::format::{Ending, InvalidOperation, RawOperation, RecordedSpec, pair};
use crate::history::Completion;
use crate::linearizable::Linearizable;
use crate::model::{ModelDefinition, UsedFunctions};
use crate::models::interpretation::acknowledgement;
use crate::models::recorded::{read_typed, unknown_operation};
use crate::sort::SharedSort;
use crate::value::Value;
use crate::verdict::merge_outcomes;
use crate::verify::verify_all;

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

/// Returns true if a transfer's completion echoes its invocation, possibly with extra fields.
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
        let message = format!("a bank read must return a map from accounts to balances, not {value}");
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
