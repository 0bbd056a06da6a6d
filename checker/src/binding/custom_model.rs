//! Checks a request against a custom model in the caller's process. Calls and states are exchanged as numeric ids, so
//! they need not be serializable as JSON.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::{BindingError, Caller, CheckAnswer, CheckTask, position};
use crate::format::{CallerFields, Recording, read_exact};
use crate::judged_history::JudgedHistory;
use crate::model_program::{HandledCall, ProgramHistory};
use crate::verdict::{Bounds, Progress};

/// The query budget for explaining a violation, on top of twice the number of queries it took to find it.
const EXPLANATION_QUERIES: u64 = 100_000;

pub(super) fn check(
    operations: &[u8],
    task: &CheckTask,
    bounds: &Bounds<'_>,
    Caller { mut ask, on_violation }: Caller<'_>,
) -> Result<CheckAnswer, BindingError> {
    let (recording, fields) = read_exact(operations, &mut |_| {})?;
    let (questions, questions_max) = (Arc::new(AtomicU64::new(0)), AtomicU64::new(u64::MAX));
    let counted = Arc::clone(&questions);
    let ask = Box::new(move |question: &str| {
        counted.fetch_add(1, Ordering::Relaxed);
        ask(question)
    });
    let history = ProgramHistory::from_handles(calls(&recording, &fields)?, &task.steps, ask);
    let progress = Progress::default();
    let should_stop = || {
        let asked = questions.load(Ordering::Relaxed);
        if progress.is_violated() && questions_max.load(Ordering::Relaxed) == u64::MAX {
            questions_max.store(3 * asked + EXPLANATION_QUERIES, Ordering::Relaxed);
            on_violation();
        }
        asked > questions_max.load(Ordering::Relaxed) || (bounds.should_stop)()
    };
    let mut outcome = history.try_check(&Bounds {
        should_stop: &should_stop,
        progress: Some(&progress),
        ..bounds.clone()
    })?;
    // The caller identifies partitions by number, and may also supply a human-readable key.
    for violation in &mut outcome.violations {
        let first = violation.operations.first();
        violation.key = first.and_then(|id| recording.operation(*id).key.as_deref().map(str::to_owned));
    }
    let longest = task.wants_orders.then(|| history.longest_orders(&outcome, bounds));
    Ok(CheckAnswer::new(&recording, &history, outcome, longest))
}

fn calls(recording: &Recording<'_>, fields: &[CallerFields]) -> Result<Vec<HandledCall>, BindingError> {
    let mut calls = Vec::with_capacity(recording.len());
    for raw in recording.operations() {
        let missing =
            || BindingError::Request("without a built-in model, each operation needs a call".to_owned());
        let fields = &fields[position(raw.invocation.line())];
        let handle = fields.call.ok_or_else(missing)?;
        calls.push(HandledCall {
            number: handle.number,
            key: handle.partition.to_string(),
            is_read_only: handle.read_only,
            process: raw.process,
            invoked: raw.invoked,
            returned: raw.completed,
            ending: raw.ending,
            description: fields.description.clone(),
        });
    }
    Ok(calls)
}
