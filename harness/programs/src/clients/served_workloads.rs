//! The workloads that can run against servers: maps each operation to a call, and each returned value to a result.
//!
//! A returned value of the wrong type is rejected. It is never treated as an empty list or a missing key.

use std::fmt::Debug;
use std::sync::Arc;

use serde_json::Value as Json;
use squall_checker::kv::{KvOp, KvRet};
use squall_checker::models::counter::{CounterAction, CounterOp, CounterRet};
use squall_checker::models::set::{SetAction, SetOp, SetRet};
use squall_checker::models::{BankAction, BankRet, LogAction, LogOp, LogRet};
use squall_checker::{ProcessId, Spec, Value};
use squall_engine::trial::{RunResult, RunSettings};
use squall_workloads::transactions::{MicroOp, TransactionOp, TransactionRet};
use squall_workloads::{
    BankWorkload, CounterWorkload, Flavour, KeyValue, LogWorkload, OpError, SetWorkload, Transactions,
    Workload,
};

use squall_clients::calls::{Call, Reply, integer, register_value};

pub(crate) type OpOf<W> = <<W as Workload>::Spec as Spec>::Op;

/// A decoded operation result, or a description of the expected format if the returned value was malformed.
pub(super) type Decoded<R> = Result<Result<R, OpError>, &'static str>;

/// A workload that can run against servers by translating its operations into client calls.
pub(crate) trait ServedWorkload:
    Workload<Spec: Spec<State: 'static> + 'static> + Clone + Debug + Send
{
    /// Returns the workload that runs a plan with these settings.
    fn with_settings(&self, _settings: &RunSettings) -> Self {
        self.clone()
    }

    /// Returns true if the workload may write large values, which requires that a response contains at most one.
    fn allows_large_values(&self) -> bool {
        false
    }

    /// Returns the call that carries out an operation.
    fn call(&self, op: &OpOf<Self>) -> Call;

    /// Returns a probe write to send instead of `read`, to test whether the servers accept writes. `number` is unique.
    fn probe_write(&self, read: &Call, number: i64) -> Option<Call> {
        read.write_beside(number)
    }

    /// Returns an error if a call must not begin now. Each call that begins is later passed to `review`.
    fn admit(&self, _call: &Call) -> Result<(), OpError> {
        Ok(())
    }

    /// Returns the reply as it counts in the light of earlier calls.
    fn review(&self, _call: &Call, reply: Reply) -> Reply {
        reply
    }

    /// Receives every reply of a client, including those that are too late for the history.
    fn note_reply(&self, _process: ProcessId, _call: &Call, _reply: &Reply) {}

    /// Adds the findings that need the whole run. `has_minima` is false if the plan may have little activity.
    fn complete(&self, _has_minima: bool, _outcome: &mut RunResult) {}

    /// Decodes the value returned by an operation's call into the operation's result.
    fn decode(&self, op: &OpOf<Self>, value: &Json) -> Decoded<<Self::Spec as Spec>::Ret>;
}

/// Decodes a JSON array of integers. Null is treated as an empty array.
fn integers(value: &Json) -> Result<Arc<[Value]>, &'static str> {
    let items = if value.is_null() { Some(&[][..]) } else { value.as_array().map(Vec::as_slice) };
    let integers = items.and_then(|items| items.iter().map(|item| integer(item).map(Value::Int)).collect());
    integers.ok_or("a list of integers")
}

/// Returns `done`, unless the write returned `false`, which suggests that it was not applied.
pub(super) fn acknowledged<R>(value: &Json, done: R) -> Result<R, &'static str> {
    if *value == false { Err("null; a write without an effect is a failure") } else { Ok(done) }
}

impl ServedWorkload for KeyValue {
    fn allows_large_values(&self) -> bool {
        self.flavour() == Flavour::Register
    }

    fn call(&self, op: &KvOp) -> Call {
        match op.clone() {
            KvOp::Get { key } if self.flavour() == Flavour::Append => Call::ReadList(key),
            KvOp::Get { key } => Call::Read(key),
            KvOp::Put { key, value } => Call::Write(key, value),
            KvOp::Cas { key, expected, new } => Call::Cas { key, from: expected, to: new },
            KvOp::Delete { key } => Call::Delete(key),
            KvOp::Append { key, value } => Call::Append(key, value),
        }
    }

    fn decode(&self, op: &KvOp, value: &Json) -> Decoded<KvRet> {
        Ok(Ok(match op {
            KvOp::Get { .. } if self.flavour() == Flavour::Register => {
                KvRet::Value(register_value(value).ok_or("an integer or null")?)
            }
            KvOp::Get { .. } => {
                let list = integers(value)?;
                KvRet::Value(if list.is_empty() { Value::Nil } else { Value::List(list) })
            }
            KvOp::Cas { .. } if *value == false => KvRet::Mismatch(None),
            KvOp::Cas { .. } if *value == 0 => return Err("true or false"),
            _ => acknowledged(value, KvRet::Done)?,
        }))
    }
}

impl ServedWorkload for Transactions {
    fn call(&self, op: &TransactionOp) -> Call {
        Call::Txn(Arc::clone(op))
    }

    fn decode(&self, op: &TransactionOp, value: &Json) -> Decoded<TransactionRet> {
        const SHAPE: &str = "the steps of the request, with a list of integers in the place of each null";
        let steps = value.as_array().filter(|steps| steps.len() == op.len()).ok_or(SHAPE)?;
        let mut lists = Vec::new();
        for (asked, step) in op.iter().zip(steps) {
            match (asked, step.as_array().map(Vec::as_slice)) {
                // Null would mean that the client echoed the request without performing the read.
                (MicroOp::Read { key }, Some([function, named, list]))
                    if function == "r" && *named == **key && !list.is_null() =>
                {
                    lists.push(Value::List(integers(list).map_err(|_| SHAPE)?));
                }
                (MicroOp::Append { key, element }, Some([function, named, appended]))
                    if function == "append" && *named == **key && appended == element => {}
                _ => return Err(SHAPE),
            }
        }
        Ok(Ok(lists.into()))
    }
}

impl ServedWorkload for BankWorkload {
    fn call(&self, op: &BankAction) -> Call {
        let accounts = self.keys();
        let opening_balance = self.spec().total.unwrap_or_default() / i64::from(accounts);
        match op.clone() {
            BankAction::Transfer { from, to, amount } => Call::Transfer { from, to, amount, opening_balance },
            BankAction::Read => Call::ReadBalances { accounts, opening_balance },
        }
    }

    fn decode(&self, op: &BankAction, value: &Json) -> Decoded<BankRet> {
        if *op != BankAction::Read {
            let is_made = value.as_bool().ok_or("true or false")?;
            return Ok(is_made
                .then_some(BankRet::Done)
                .ok_or(OpError::Refused("the balance is too low".into())));
        }
        let balances = value.as_array().filter(|balances| balances.len() == self.keys() as usize);
        let account = |(account, balance): (i64, &Json)| Some((Value::Int(account), integer(balance)?));
        let balances = balances.and_then(|balances| (0..).zip(balances).map(account).collect());
        Ok(Ok(BankRet::Balances(balances.ok_or("a list with one integer for each account")?)))
    }
}

impl ServedWorkload for SetWorkload {
    fn call(&self, op: &SetOp) -> Call {
        match &op.action {
            SetAction::Add { element } => Call::Add(Arc::clone(&op.key), element.clone()),
            SetAction::Read => Call::ReadSet(Arc::clone(&op.key)),
        }
    }

    fn decode(&self, op: &SetOp, value: &Json) -> Decoded<SetRet> {
        match op.action {
            SetAction::Add { .. } => acknowledged(value, SetRet::Done).map(Ok),
            SetAction::Read => Ok(Ok(SetRet::Elements(integers(value)?))),
        }
    }
}

impl ServedWorkload for CounterWorkload {
    fn call(&self, op: &CounterOp) -> Call {
        match op.action {
            CounterAction::Add { amount } => Call::Increment(Arc::clone(&op.key), amount),
            CounterAction::Read => Call::ReadCounter(Arc::clone(&op.key)),
        }
    }

    fn decode(&self, op: &CounterOp, value: &Json) -> Decoded<CounterRet> {
        match op.action {
            CounterAction::Add { .. } => acknowledged(value, CounterRet::Done).map(Ok),
            CounterAction::Read if value.is_null() => Ok(Ok(CounterRet::Sum(0))),
            CounterAction::Read => Ok(Ok(CounterRet::Sum(integer(value).ok_or("an integer or null")?))),
        }
    }
}

impl ServedWorkload for LogWorkload {
    fn call(&self, op: &LogOp) -> Call {
        let key = Arc::clone(&op.key);
        match &op.action {
            LogAction::Send { value } => Call::Send(key, value.clone()),
            LogAction::Poll { from } => Call::Poll(key, *from),
            // Squall tracks consumer offsets itself. The poll only checks that the server responds.
            LogAction::Assign => Call::Poll(key, 0),
        }
    }

    fn decode(&self, op: &LogOp, value: &Json) -> Decoded<LogRet> {
        Ok(Ok(match op.action {
            LogAction::Send { .. } => {
                let offset = integer(value).and_then(|offset| offset.try_into().ok());
                LogRet::Offset(offset.ok_or("the offset of the record, from 0")?)
            }
            LogAction::Poll { .. } => LogRet::Records(integers(value)?),
            LogAction::Assign => LogRet::Done,
        }))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use squall_workloads::{append, bank, counter, log, register, set, transactions};

    use super::*;

    /// Asserts that every value in `right` decodes and every value in `wrong` is rejected.
    fn assert_shapes<W: ServedWorkload>(workload: &W, op: &OpOf<W>, right: &Json, wrong: &Json) {
        for (values, is_right) in [(right, true), (wrong, false)] {
            for value in values.as_array().expect("a list of cases") {
                assert_eq!(workload.decode(op, value).is_ok(), is_right, "{op:?}: {value}");
            }
        }
    }

    #[test]
    fn a_value_of_another_shape_has_no_result() {
        let key: Arc<str> = "x".into();
        let get = KvOp::Get { key: key.clone() };
        assert_shapes(&register(1), &get, &json!([7, "7", null, "junk"]), &json!([[7], {}, true, 7.5]));
        let (lists, no_lists) =
            (json!([[], null, [1, "2"]]), json!([7, "", "1,2", [[1]], [null], {}, false]));
        assert_shapes(&append(1), &get, &lists, &no_lists);
        assert_shapes(&set(1), &SetOp::new("x", SetAction::Read), &lists, &no_lists);
        assert_shapes(&log(1), &LogOp::new("x", LogAction::Poll { from: 0 }), &lists, &no_lists);
        let send = LogOp::new("x", LogAction::Send { value: 1.into() });
        assert_shapes(&log(1), &send, &json!([0, "3"]), &json!([null, -1, [0, 1]]));
        let sum = CounterOp::new("x", CounterAction::Read);
        assert_shapes(&counter(1), &sum, &json!([null, 3, "3"]), &json!([[3], "", 3.5]));
        let put = KvOp::Put { key: key.clone(), value: 1.into() };
        assert_shapes(&register(1), &put, &json!([null, 1, "OK"]), &json!([false]));
        assert_shapes(
            &bank(2, 5),
            &BankAction::Read,
            &json!([[4, 6]]),
            &json!([null, [10], [[0, 4], [1, 6]]]),
        );
        let transfer = BankAction::Transfer { from: 0.into(), to: 1.into(), amount: 1 };
        assert_shapes(&bank(2, 5), &transfer, &json!([true, false]), &json!([null, 0, 1]));
        let txn = [MicroOp::Append { key: key.clone(), element: 1 }, MicroOp::Read { key }].into();
        let wrong = json!([
            [["append", "x", 1], ["r", "x", null]],
            [["append", "x", 1], ["r", "y", [1]]],
            [["append", "x", 2], ["r", "x", [1]]],
            [["r", "x", [1]]],
            [null, [1]],
        ]);
        assert_shapes(&transactions(1), &txn, &json!([[["append", "x", 1], ["r", "x", [1]]]]), &wrong);
    }

    #[test]
    fn false_means_that_the_condition_did_not_hold() {
        let cas = KvOp::Cas { key: "x".into(), expected: 1.into(), new: 2.into() };
        assert_eq!(register(1).decode(&cas, &json!(false)), Ok(Ok(KvRet::Mismatch(None))));
        assert_eq!(register(1).decode(&cas, &json!(null)), Ok(Ok(KvRet::Done)));
        assert!(register(1).decode(&cas, &json!(0)).is_err());
    }
}
