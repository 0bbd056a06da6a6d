//! Parses recorded bank operations.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Bank, BankAction, BankRet, ConservedTotal, NO_BALANCE};
use crate::check::Check;
use crate::format::{Ending, FormatError, InvalidOperation, RawOperation, RecordedSpec, Recording, pair};
use crate::history::Completion;
use crate::judged_history::{Checker, Verifier};
use crate::linearizable::Linearizable;
use crate::model::{ModelDefinition, ModelHistory, UsedFunctions};
use crate::models::interpretation::acknowledgement;
use crate::models::recorded::{read_typed, unknown_operation};
use crate::sort::SharedSort;
use crate::value::Value;
use crate::verdict::{Verdict, merge_outcomes};
use crate::verify::verify_all;

pub(crate) const BANK: ModelDefinition = ModelDefinition {
    name: "bank",
    aliases: &[],
    description: "transfer and read: the same total in every read, no account below zero",
    functions: &["transfer", "read"],
    recognizes: |usage| usage.functions.contains_key("transfer"),
    read: |recorded, _| {
        read(
            recorded,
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
        read(
            recorded,
            |bank, history, bounds| {
                let totals = ConservedTotal.check(bank, history, bounds);
                if totals.verdict == Verdict::Invalid {
                    return totals;
                }
                merge_outcomes(vec![totals, Linearizable.check(bank, history, bounds)])
            },
            |bank, history, outcome, bounds| {
                let breaks_totals = outcome.verdict == Verdict::Invalid
                    && ConservedTotal::verify(bank, history, outcome, bounds).is_ok();
                if breaks_totals { Ok(()) } else { verify_all(bank, history, outcome, bounds) }
            },
        )
    },
};

/// Reads a bank's history, under the rules that `--map` gives.
fn read<'a>(
    recording: &Recording<'a>,
    checker: Checker<Bank>,
    verifier: Verifier<Bank>,
) -> Result<ModelHistory<'a>, FormatError> {
    let given = recording.columns();
    let bank = Bank { total: given.total(), allows_negative: given.switch("balances") == Some("negative") };
    match given.switch("accounts") {
        Some("nonzero") => read_typed(&with_empty_accounts(recording), bank, checker, verifier),
        _ => read_typed(recording, bank, checker, verifier),
    }
}

/// Adds a balance of zero to each read for every account that the read omits.
fn with_empty_accounts<'a>(recording: &Recording<'a>) -> Recording<'a> {
    let mut accounts = BTreeSet::new();
    for raw in recording.operations() {
        match Bank::read(&raw) {
            Ok((BankAction::Transfer { from, to, .. }, _)) => accounts.extend([from, to]),
            _ => accounts
                .extend(read_balances(&raw).iter().flat_map(|read| read.iter()).map(|it| it.0.clone())),
        }
    }
    let mut recording = recording.clone();
    recording.change_operations(&mut |raw| {
        let Some(read) = read_balances(raw) else { return false };
        let entry = |account: &Value| match read.binary_search_by(|(other, _)| other.cmp(account)) {
            Ok(index) => (account.clone(), Value::Int(read[index].1)),
            Err(_) => (account.clone(), Value::Int(0)),
        };
        raw.output = Value::map(accounts.iter().map(entry).collect());
        true
    });
    recording
}

/// Returns the balances of a completed read, sorted by account.
pub(crate) fn read_balances(raw: &RawOperation) -> Option<Arc<[(Value, i64)]>> {
    let is_read = &*raw.function == "read" && raw.ending == Ending::Ok;
    balances(raw.output.as_ref().filter(|_| is_read)?).ok()
}

/// Returns true if the operation is a transfer that the bank has refused, probably for lack of money.
pub(crate) fn is_refused_overdraft(raw: &RawOperation) -> bool {
    const HINTS: [&str; 6] = ["negative", "insufficient", "funds", "overdra", "balance", "enough"];
    if &*raw.function != "transfer" || !matches!(Bank::read(raw), Ok((_, Completion::Fail))) {
        return false;
    }
    let error = raw.failure.as_ref().and_then(|failure| failure.error.as_deref()).unwrap_or_default();
    // Some tests record the reason in place of the value.
    let reason = format!("{error} {}", raw.output.clone().unwrap_or_default()).to_lowercase();
    raw.ending == Ending::Ok || HINTS.iter().any(|hint| reason.contains(hint))
}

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

/// Returns the value of a map's first field that has one of these names.
fn field<'v>(map: &'v Value, names: &[&str]) -> Option<&'v Value> {
    let is_named =
        |key: &Value| matches!(key, Value::Text(text) if names.contains(&text.trim_start_matches(':')));
    map.as_list()?.iter().filter_map(pair).find(|(key, _)| is_named(key)).map(|(_, value)| value)
}

/// Converts the recorded value of a transfer, for example `{:from 1 :to 2 :amount 5}`.
fn transfer(value: &Value) -> Result<BankAction, InvalidOperation> {
    match ["from", "to", "amount"].map(|name| field(value, &[name])) {
        [Some(from), Some(to), Some(Value::Int(amount))] => {
            Ok(BankAction::Transfer { from: from.clone(), to: to.clone(), amount: *amount })
        }
        _ => Err(InvalidOperation::invocation(format!(
            "expected the value of a transfer as {{from, to, amount}}, not {value}"
        ))),
    }
}

/// Converts the recorded balances of a read: a map such as `{0 5, 1 10}`, a vector such as `[5 10]`, or rows such as
/// `[{:id 0, :balance 5} {:id 1, :balance 10}]`.
fn balances(value: &Value) -> Result<Arc<[(Value, i64)]>, InvalidOperation> {
    let wrong = || {
        let message = format!(
            "a bank read must return a map from accounts to balances, or a vector of balances, not {value}"
        );
        InvalidOperation::completion(message)
    };
    let Value::List(entries) = value else { return Err(wrong()) };
    let is_vector = !entries.iter().any(|entry| matches!(entry, Value::List(_)));
    let entry = |(position, entry): (i64, &Value)| {
        let position = Value::Int(position);
        let row = || field(entry, &["id", "account"]).zip(field(entry, &["balance", "amount"]));
        match if is_vector { Some((&position, entry)) } else { row().or_else(|| pair(entry)) } {
            Some((account, Value::Int(balance))) => Ok((account.clone(), *balance)),
            Some((account, Value::Nil)) => Ok((account.clone(), NO_BALANCE)),
            _ => Err(wrong()),
        }
    };
    let mut balances = (0..).zip(entries.iter()).map(entry).collect::<Result<Vec<_>, _>>()?;
    balances.sort_shared();
    if balances.windows(2).any(|pair| pair[0].0 == pair[1].0) {
        return Err(wrong());
    }
    Ok(balances.into())
}
