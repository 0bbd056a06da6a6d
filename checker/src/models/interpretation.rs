//! Helpers for interpreting a recording as a whole, for example to decide whether its additions return sums.
//!
//! If a recording has two possible interpretations, the verdict states which one was assumed.

use std::fmt::Debug;
use std::sync::Arc;

use super::last_steps;
use crate::certificate::Reduction;
use crate::format::{Ending, FormatError, InvalidOperation, RawOperation, Recording};
use crate::history::{Completion, History, OpId, Operation, op_id};
use crate::isolation::IsolationLevel;
use crate::judged_history::{JudgedHistory, OperationCounts, TypedHistory};
use crate::longest_order::LongestOrder;
use crate::model::ModelHistory;
use crate::render::Lane;
use crate::search::{Decision, Search};
use crate::sequential;
use crate::spec::{Monitor, MonitorVerdict, Spec};
use crate::value::Value;
use crate::verdict::{Bounds, CheckOutcome, LegalStep, Violation};
use crate::verify::{NotProven, verify_all};

/// The search step budget per partition when choosing between two interpretations of a recording.
const CHOICE_STEPS_MAX: u64 = 1_000_000;

/// Converts the recorded operations one by one.
pub(super) fn convert<O, R>(
    recording: &Recording<'_>,
    mut read: impl FnMut(OpId, &RawOperation) -> Result<(O, Completion<R>), InvalidOperation>,
) -> Result<History<O, R>, FormatError> {
    let mut operations = Vec::with_capacity(recording.len());
    for (index, raw) in recording.operations().enumerate() {
        let id = op_id(index);
        let (op, completion) = read(id, &raw).map_err(|invalid| recording.invalid(id, &invalid))?;
        let returned = if matches!(completion, Completion::Info) { None } else { raw.completed };
        operations.push(Operation { process: raw.process, op, invoked: raw.invoked, returned, completion });
    }
    Ok(History::from_sorted(operations))
}

/// Parses the completion of an operation that has no result. The completion may echo the invocation, signal success
/// (nil, true, ok), or signal rejection (false).
pub(super) fn acknowledgement(raw: &RawOperation) -> Result<Completion<()>, InvalidOperation> {
    match raw.completed(|| raw.output())? {
        Completion::Ok(output) if is_rejection_marker(output) => Ok(Completion::Fail),
        Completion::Ok(output) if is_success_marker(output) || raw.input.as_ref() == Some(output) => {
            Ok(Completion::Ok(()))
        }
        Completion::Ok(output) => Err(InvalidOperation::completion(format!(
            "the model cannot check the result {output} of {}; record nil, true or false, or check it \
             with --model-command",
            raw.function
        ))),
        Completion::Fail => Ok(Completion::Fail),
        Completion::Info => Ok(Completion::Info),
    }
}

/// Returns true if the result is a plain success marker, such as nil, `true` or `ok`.
pub(super) fn is_success_marker(output: &Value) -> bool {
    match output {
        Value::Nil => true,
        Value::Literal(word) | Value::Text(word) => {
            let is_word = |known: &&str| word.trim_start_matches(':').eq_ignore_ascii_case(known);
            ["", "true", "ok", "done", "success"].iter().any(is_word)
        }
        Value::Int(_) | Value::List(_) => false,
    }
}

/// Returns true if the result is `false`, meaning that the operation was rejected.
pub(super) fn is_rejection_marker(output: &Value) -> bool {
    matches!(output, Value::Literal(word) if &**word == "false")
}

/// Returns true if a bounded search proves that the history is not linearizable.
pub(super) fn is_illegal<S: Spec>(spec: &S, history: &History<S::Op, S::Ret>) -> bool {
    let (mut search, bounds) =
        (Search::new(spec), Bounds { steps_max: CHOICE_STEPS_MAX, ..Bounds::default() });
    history.partitions(|op| spec.partition(op)).values().any(|ids| {
        let operations: Vec<_> = ids.iter().map(|id| history.get(*id)).collect();
        match spec.monitor().decide(&operations) {
            Some(verdict) => matches!(verdict, MonitorVerdict::Illegal(_)),
            None => matches!(search.decide(&operations, &bounds), Decision::Illegal { .. }),
        }
    })
}

/// Wraps `history` to be checked for linearizability or sequential consistency, depending on `level`.
pub(super) fn judged_at<'a, S: Spec + Debug + Send + 'static>(
    level: IsolationLevel,
    spec: S,
    history: History<S::Op, S::Ret>,
) -> ModelHistory<'a> {
    let history = Arc::new(history);
    if level == IsolationLevel::StrongSessionSerializable {
        return sequential::judged(spec, history);
    }
    let checker = |spec: &S, history: &History<S::Op, S::Ret>, bounds: &Bounds<'_>| {
        last_steps::check(spec, history, bounds, &|_, _| None)
    };
    Arc::new(TypedHistory { spec, history, checker, verifier: verify_all })
}

/// Wraps `history` so that its verdict mentions `assumption`.
pub(crate) fn assuming<'a>(assumption: &'static str, history: ModelHistory<'a>) -> ModelHistory<'a> {
    Arc::new(AssumingHistory { assumption, history })
}

#[derive(Debug)]
struct AssumingHistory<'a> {
    assumption: &'static str,
    history: ModelHistory<'a>,
}

impl JudgedHistory for AssumingHistory<'_> {
    fn len(&self) -> usize {
        self.history.len()
    }

    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome {
        let outcome = self.history.check(bounds);
        let before = outcome.reason.as_ref().map_or(String::new(), |reason| format!("{reason}; "));
        CheckOutcome { reason: Some(format!("{before}assumed: {}", self.assumption)), ..outcome }
    }

    fn describe(&self, id: OpId) -> String {
        self.history.describe(id)
    }

    fn ending(&self, id: OpId) -> Ending {
        self.history.ending(id)
    }

    fn lane(&self, id: OpId) -> Lane {
        self.history.lane(id)
    }

    fn longest_orders(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Vec<LongestOrder> {
        self.history.longest_orders(outcome, bounds)
    }

    fn legal_prefix(&self, violation: &Violation, bounds: &Bounds<'_>) -> Vec<LegalStep> {
        self.history.legal_prefix(violation, bounds)
    }

    fn key_count(&self) -> Option<usize> {
        self.history.key_count()
    }

    fn count(&self) -> OperationCounts {
        self.history.count()
    }

    fn reduced_size(&self, key: &str, reductions: &[Reduction]) -> Option<usize> {
        self.history.reduced_size(key, reductions)
    }

    fn verify(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Result<(), NotProven> {
        self.history.verify(outcome, bounds)
    }
}
