//! Transactions that are recorded by session, without times: only the order within each session is known.
//!
//! They get their stamps in rounds: the first transactions of all sessions overlap, then the second ones, and so on. The
//! order of the rounds means nothing, so such a history is judged without real time.

use std::sync::Arc;

use crate::format::catalog::Format;
use crate::format::error::FormatError;
use crate::format::raw::{Ending, EventPlace, RawOperation, TRANSACTION};
use crate::format::recording::Recording;
use crate::format::source::Source;
use crate::history::ProcessId;
use crate::value::Value;

/// A read or a write of a register.
pub(crate) struct SessionStep {
    pub(crate) is_write: bool,
    pub(crate) key: Value,
    pub(crate) value: Value,
}

/// A transaction of a session.
pub(crate) struct SessionTransaction {
    pub(crate) steps: Vec<SessionStep>,
    pub(crate) is_committed: bool,
    pub(crate) line: u64,
    pub(crate) offset: usize,
}

/// Returns the recording of some sessions, each a client with its transactions. Registers hold zero at first, so zero is recorded
/// as nil. A read of it may then have seen the initial value or a write.
pub(crate) fn recording<'a>(
    source: Source<'a>,
    format: Format,
    mut sessions: Vec<(u64, Vec<SessionTransaction>)>,
) -> Result<Recording<'a>, FormatError> {
    for step in sessions.iter_mut().flat_map(|(_, transactions)| transactions).flat_map(|it| &mut it.steps) {
        if step.value == Value::Int(0) {
            step.value = Value::Nil;
        }
    }
    let (function, names): (Arc<str>, [Value; 2]) = (TRANSACTION.into(), ["r".into(), "w".into()]);
    let mut operations = Vec::new();
    let mut left: Vec<_> = sessions.into_iter().map(|(client, all)| (client, all.into_iter())).collect();
    loop {
        left.retain(|(_, all)| !all.as_slice().is_empty());
        let (first, width) = (2 * operations.len() as u64, left.len() as u64);
        for (invoked, (client, all)) in (first..).zip(&mut left) {
            let transaction = all.next().expect("empty sessions were removed");
            if operations.len() >= source.limits.operations_max {
                return Err(source.too_many_operations(transaction.offset));
            }
            let (place, (input, output)) =
                (EventPlace::new(transaction.line, transaction.offset, None), values(&transaction, &names));
            operations.push(RawOperation {
                process: ProcessId(*client),
                function: Arc::clone(&function),
                key: None,
                input: Some(input),
                ending: if transaction.is_committed { Ending::Ok } else { Ending::Fail },
                output: Some(output),
                failure: None,
                invoked,
                completed: Some(invoked + width),
                invocation: place,
                completion: Some(place),
            });
        }
        if width == 0 {
            let mut recording = Recording::from_operations(source, format, operations, 0);
            recording.remarks.lacks_times = true;
            return Ok(recording);
        }
    }
}

/// Returns the values of a transaction's invocation and completion. `names` are those of a read and a write.
fn values(transaction: &SessionTransaction, names: &[Value; 2]) -> (Value, Value) {
    let list = |step: &SessionStep, value: Value| {
        Value::List([names[usize::from(step.is_write)].clone(), step.key.clone(), value].into())
    };
    let completed: Arc<[Value]> =
        transaction.steps.iter().map(|step| list(step, step.value.clone())).collect();
    let invoked =
        transaction.steps.iter().zip(completed.iter()).map(|(step, completed)| match step.is_write {
            true => completed.clone(),
            false => list(step, Value::Nil),
        });
    (Value::List(invoked.collect()), Value::List(Arc::clone(&completed)))
}
