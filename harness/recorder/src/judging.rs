//! Checks a recorded log with every check that its specification has.

use std::any::Any;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use cpu_time::ThreadTime;
use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::models::kv::checks::{check_all, spec_of};
use squall_checker::{Bounds, Check, CheckOutcome, History, Linearizable, Spec, Value, Verdict};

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

/// Returns true for a history of counters, sets or queues in which only additions have completed.
fn is_unobserved<O: Any, R: Any>(history: &History<O, R>) -> bool {
    let mut completed = history.operations().iter().filter(|operation| operation.ret().is_some());
    completed.all(|operation| {
        named_call::<O, R>(&operation.op, None).is_some_and(|call| matches!(call.f, "add" | "enqueue"))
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
    let mut vacuity;
    let mut outcome = match (cast::<KvSpec>(spec), cast::<History<KvOp, KvRet>>(&history)) {
        (Some(spec), Some(history)) => {
            inferred_spec = infers_spec.then(|| spec_of(history));
            vacuity = cast(&log).and_then(reason_for_vacuity);
            check_all(inferred_spec.as_ref().unwrap_or(spec), history, &bounds)
        }
        _ => match cast::<Transactions>(spec).zip(cast(&history)) {
            Some((spec, history)) => {
                vacuity = transactions::reason_for_vacuity(history);
                spec.check(history, &bounds)
                    .unwrap_or_else(|error| panic!("cannot check the history: {error}"))
            }
            None => {
                vacuity = is_unobserved(&history).then_some("no read has completed");
                Linearizable.check(spec, &history, &bounds)
            }
        },
    };
    if history.is_empty() {
        vacuity = Some("the history is empty");
    } else if history.operations().iter().all(|operation| operation.ret().is_none()) {
        vacuity = Some("no operation has completed");
    }
    if let Some(reason) = vacuity
        && outcome.verdict <= Verdict::Vacuous
    {
        (outcome.verdict, outcome.reason) = (Verdict::Vacuous, Some(reason.into()));
    } else if outcome.verdict == Verdict::Unknown && is_late.load(Relaxed) {
        outcome.reason = Some(format!("the check did not finish within {limit:?} of CPU time"));
    }
    JudgedLog { given_spec: spec, inferred_spec, log, history, outcome }
}
