//! Checks a recorded log with every check that its specification has.

use std::any::Any;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use cpu_time::ThreadTime;
use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::models::kv::checks::{check_all, spec_of};
use squall_checker::{
    Bounds, Check, CheckOutcome, Ending, Evidence, History, Linearizable, OperationCounts, Spec, Value,
    Verdict,
};

use super::key_value::{reason_for_vacuity, separate_strings};
use crate::events::Log;
use crate::text::named_call;
use crate::transactions::{self, Transactions};

/// A log with the outcome of its check.
pub(super) struct JudgedLog<'s, S: Spec> {
    given_spec: &'s S,
    pub(super) inferred_spec: Option<KvSpec>,
    pub(super) log: Log<S::Op, S::Ret>,
    pub(super) history: History<S::Op, S::Ret>,
    pub(super) outcome: CheckOutcome,
}

impl<S: Spec + 'static> JudgedLog<'_, S> {
    /// Returns the specification that the history was checked against.
    pub(super) fn spec(&self) -> &S {
        self.inferred_spec.as_ref().and_then(cast).unwrap_or(self.given_spec)
    }
}

/// Returns `value` as a `T` if that is its type. The key-value specification has more checks than [`Spec`] can declare.
pub(super) fn cast<T: 'static>(value: &impl Any) -> Option<&T> {
    (value as &dyn Any).downcast_ref()
}

fn thread_cpu_time() -> Duration {
    ThreadTime::try_now().map(|now| now.as_duration()).unwrap_or_default()
}

/// Returns what the operations on counters, sets or queues reveal. Those of any other model may both read and write.
fn evidence<O: Any, R: Any>(history: &History<O, R>) -> impl Iterator<Item = Evidence> {
    history.operations().iter().filter_map(|operation| {
        let Some(call) = named_call::<O, R>(&operation.op, None) else { return Some(Evidence::Both) };
        let key = call.key.map(Into::into);
        match call.f {
            _ if Ending::from(&operation.completion) == Ending::Fail => None,
            "add" | "enqueue" => Some(Evidence::Write { key, invoked: operation.invoked }),
            _ => operation.ret().and(operation.returned).map(|returned| Evidence::Read { key, returned }),
        }
    })
}

/// Checks a log for at most `limit` of CPU time.
pub(super) fn judge<S: Spec + 'static>(
    spec: &S,
    infers_spec: bool,
    log: Log<S::Op, S::Ret>,
    limit: Duration,
) -> JudgedLog<'_, S> {
    // A literal is displayed like the string, and is only compared for equality.
    let history =
        separate_strings(spec, log.clone(), |text| Value::Literal(text.to_string().into())).history();
    let (end, is_late) = (thread_cpu_time().saturating_add(limit), AtomicBool::new(false));
    let should_stop = || {
        is_late.fetch_or(thread_cpu_time() >= end, Relaxed);
        is_late.load(Relaxed)
    };
    let bounds = Bounds { should_stop: &should_stop, steps_max: u64::MAX / 2, ..Bounds::default() };
    let mut inferred_spec = None;
    let vacuity;
    let mut outcome = match (cast::<KvSpec>(spec), cast::<History<KvOp, KvRet>>(&history)) {
        (Some(spec), Some(history)) => {
            inferred_spec = infers_spec.then(|| spec_of(history));
            vacuity = reason_for_vacuity(history);
            check_all(inferred_spec.as_ref().unwrap_or(spec), history, &bounds)
        }
        _ => match cast::<Transactions>(spec).zip(cast(&history)) {
            Some((spec, history)) => {
                vacuity = transactions::reason_for_vacuity(history);
                spec.check(history, &bounds)
                    .unwrap_or_else(|error| panic!("cannot check the history: {error}"))
            }
            None => {
                vacuity = Evidence::reason_for_vacuity(evidence(&history));
                Linearizable.check(spec, &history, &bounds)
            }
        },
    };
    let counts: OperationCounts =
        history.operations().iter().map(|it| Ending::from(&it.completion)).collect();
    if let Some(reason) = counts.reason_for_vacuity().or(vacuity.map(Into::into))
        && outcome.verdict <= Verdict::Vacuous
    {
        (outcome.verdict, outcome.reason) = (Verdict::Vacuous, Some(reason));
    } else if outcome.verdict == Verdict::Unknown && is_late.load(Relaxed) {
        outcome.reason = Some(format!("the check did not finish within {limit:?} of CPU time"));
    }
    JudgedLog { given_spec: spec, inferred_spec, log, history, outcome }
}
