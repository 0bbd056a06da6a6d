//! Transactions on registers or on lists, checked against an isolation level.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::sync::Arc;

use serde::Serialize;
use serde_json::json;
use squall_checker::transactions::{
    self, ConsistencyLevel, Datatype, MicroOperation, Transaction, TransactionHistory,
    TransactionHistoryError,
};
use squall_checker::{Bounds, CheckOutcome, History, Spec, Value};

use crate::events::SharedLog;
use crate::text::NamedCall;
use crate::values::{to_key, to_value};
use crate::{PendingOperation, Recorder};

/// The steps of a transaction, with the values that it has read.
pub(crate) type Steps = Vec<MicroOperation>;

/// The specification of [`Recorder::transactions`].
#[derive(Clone, Copy, Debug)]
pub struct Transactions {
    level: ConsistencyLevel,
}

impl Spec for Transactions {
    type Op = Steps;
    type Ret = ();
    type State = BTreeMap<Arc<str>, Value>;

    fn init(&self) -> Self::State {
        BTreeMap::new()
    }

    fn step(&self, state: &Self::State, steps: &Steps, committed: Option<&()>) -> Option<Self::State> {
        let mut next = state.clone();
        for step in steps {
            let held = next.entry(Arc::clone(step.key())).or_default();
            match step {
                MicroOperation::Write { value, .. } => *held = value.clone(),
                MicroOperation::Append { element, .. } => {
                    *held =
                        Value::List(held.as_list().into_iter().flatten().chain([element]).cloned().collect());
                }
                MicroOperation::Read { value: Some(value), .. } if committed.is_some() => {
                    if value != held && !(*held == Value::Nil && value.as_list() == Some(&[])) {
                        return None;
                    }
                }
                MicroOperation::Read { .. } => {}
            }
        }
        Some(next)
    }

    fn describe(&self, steps: &Steps, _: Option<&()>) -> String {
        let words: Vec<String> = steps.iter().map(ToString::to_string).collect();
        if words.is_empty() { "an empty transaction".into() } else { words.join(", ") }
    }
}

impl Transactions {
    pub(crate) fn check(
        &self,
        history: &History<Steps, ()>,
        bounds: &Bounds<'_>,
    ) -> Result<CheckOutcome, TransactionHistoryError> {
        let mut steps = history.operations().iter().flat_map(|operation| &operation.op);
        let has_registers = steps.clone().any(|step| matches!(step, MicroOperation::Write { .. }));
        let has_lists = steps.any(|step| {
            matches!(
                step,
                MicroOperation::Append { .. } | MicroOperation::Read { value: Some(Value::List(_)), .. }
            )
        });
        let datatype = if has_lists && !has_registers { Datatype::ListAppend } else { Datatype::Register };
        let mut builder = TransactionHistory::builder(datatype);
        for operation in history.operations() {
            builder.push(&Transaction {
                process: operation.process,
                micro_operations: operation.op.clone(),
                invoked: operation.invoked,
                returned: operation.returned,
                completion: operation.completion,
            })?;
        }
        Ok(transactions::check_level(&builder.build()?, self.level, bounds).outcome)
    }
}

/// Returns the reason why a history in which transactions have committed could still not show a violation.
pub(crate) fn reason_for_vacuity(history: &History<Steps, ()>) -> Option<&'static str> {
    let committed = history.operations().iter().filter(|operation| operation.ret().is_some());
    let mut steps = committed.flat_map(|operation| &operation.op);
    (!steps.any(|step| matches!(step, MicroOperation::Read { .. })))
        .then_some("no committed transaction has a read")
}

impl Recorder<Transactions> {
    /// Creates an empty history of transactions, which is checked against an [isolation level](crate::IsolationLevel).
    ///
    /// The transactions of one history either write registers or append to lists, and its check panics if they do both.
    /// Use a different value each time. Lists
    /// find more bugs, because a read shows the order of all earlier appends.
    ///
    /// ```
    /// use squall_recorder::{IsolationLevel, Recorder, checker::Verdict};
    ///
    /// let history = Recorder::transactions(IsolationLevel::Serializable);
    /// let (one, other) = (history.begin(), history.begin());
    /// for (transaction, read, written) in [(one, "x", "y"), (other, "y", "x")] {
    ///     transaction.read(read, ());
    ///     transaction.write(written, 1);
    ///     transaction.commit();
    /// }
    /// assert_eq!(history.judge().verdict, Verdict::Invalid); // This is a write skew.
    /// ```
    #[must_use]
    pub fn transactions(level: impl Into<ConsistencyLevel>) -> Self {
        Self::with_spec(Transactions { level: level.into() })
    }

    /// Begins a transaction.
    ///
    /// # Panics
    ///
    /// Panics if the level has rules for sessions, as causal consistency has, and this recorder is not that of a
    /// [named client](Self::client). Only the test knows which transactions share a session.
    #[track_caller]
    pub fn begin(&self) -> PendingTransaction {
        let level = self.spec.level;
        assert!(
            self.log.has_client() || !level.has_sessions(),
            "{level} has rules for sessions; name each one, as in history.client(\"alice\").begin()"
        );
        let (log, index) = (self.log.clone(), self.log.invoke(Steps::new()));
        PendingTransaction { end: PendingOperation::of(log.clone(), index, |()| ()), log, index }
    }
}

/// A transaction that has begun. Record its steps in their order, and each write before the commit is sent.
///
/// If it is dropped, it is indeterminate: it may commit at any later time, or never.
#[must_use = "a transaction that is dropped is indeterminate; call `commit` once it has committed"]
pub struct PendingTransaction {
    log: SharedLog<Steps, ()>,
    index: usize,
    end: PendingOperation<()>,
}

impl PendingTransaction {
    /// Records that a read returned `value`. Pass `None` or `()` for an absent key.
    #[track_caller]
    pub fn read(&self, key: impl Display, value: impl Serialize) {
        self.add(MicroOperation::read(to_key(key), to_value(value)));
    }

    /// Records a write of a register.
    #[track_caller]
    pub fn write(&self, key: impl Display, value: impl Serialize) {
        self.add(MicroOperation::write(to_key(key), to_value(value)));
    }

    /// Records an append to a list.
    #[track_caller]
    pub fn append(&self, key: impl Display, element: impl Serialize) {
        self.add(MicroOperation::append(to_key(key), to_value(element)));
    }

    /// Records that the transaction has committed.
    pub fn commit(self) {
        self.end.complete(());
    }

    /// Records that the transaction has certainly not committed, and never will. After a timeout, drop it instead.
    pub fn abort(self, reason: impl Display) {
        self.end.fail(reason);
    }

    fn add(&self, step: MicroOperation) {
        self.log.change_operation(self.index, |steps| steps.push(step));
    }
}

impl fmt::Debug for PendingTransaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PendingTransaction").finish_non_exhaustive()
    }
}

/// Returns a transaction as `squall check` reads it. Only one that has committed shows what it has read.
pub(crate) fn named_call(steps: &Steps, has_committed: bool) -> NamedCall {
    let step = |step: &MicroOperation| match step {
        MicroOperation::Append { key, element } => json!(["append", key, element]),
        MicroOperation::Write { key, value } => json!(["w", key, value]),
        MicroOperation::Read { key, value } => json!(["r", key, value.as_ref().filter(|_| has_committed)]),
    };
    NamedCall { f: "txn", key: None, value: steps.iter().map(step).collect() }
}
