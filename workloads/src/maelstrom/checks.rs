//! Checks for Maelstrom workloads: the checker model, committed offsets and availability.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};
use squall_checker::isolation::IsolationLevel;
use squall_checker::judge::{JudgeOptions, Model, judge};
use squall_checker::models::KeyedAction;
use squall_checker::models::counter::{Counter, CounterAction, CounterRet};
use squall_checker::models::set::{Set, SetAction, SetRet};
use squall_checker::{
    Bounds, Check, CheckKind, CheckOutcome, Completion, History, Operation, Value, Verdict, Violation,
    ViolationKind,
};

use super::test::FINAL;
use super::{MISMATCH, MaelstromOp, MaelstromSpec, MaelstromTest, MaelstromWorkload, kafka};
use crate::workload::{Encoded, Workload};

/// A run is vacuous if an operation type is attempted at least this many times and never succeeds.
const ATTEMPTS_MIN: usize = 10;

type MaelstromHistory = History<MaelstromOp, Json>;

/// Returns all checks that apply to `test`.
pub(super) fn all(test: &MaelstromTest) -> Vec<Box<dyn Check<MaelstromSpec>>> {
    let (workload, pace) = (test.workload(), test.pace());
    let has_levels = matches!(workload, MaelstromWorkload::TxnRwRegister | MaelstromWorkload::TxnListAppend);
    let mut checks = match (workload.model(), pace) {
        (None, _) => vec![MaelstromCheck::Convergence { workload, is_paced: pace.is_some() }],
        (Some((model, _)), Some(pace)) if has_levels => {
            pace.levels.iter().map(|level| MaelstromCheck::Model(workload, model, *level)).collect()
        }
        (Some((model, level)), _) => vec![MaelstromCheck::Model(workload, model, level)],
    };
    checks.extend(test.has_consumers().then_some(MaelstromCheck::Consumers));
    checks.extend(pace.map(|pace| MaelstromCheck::Availability(pace.availability)));
    checks.into_iter().map(|check| -> Box<dyn Check<MaelstromSpec>> { Box::new(check) }).collect()
}

/// A check applied to the history of a Maelstrom test.
#[derive(Clone, Copy, Debug)]
enum MaelstromCheck {
    /// Checks the history against one of the checker's models.
    Model(MaelstromWorkload, Model, IsolationLevel),
    /// Checks that the final reads of a set or counter include all updates.
    Convergence { workload: MaelstromWorkload, is_paced: bool },
    /// Checks that consumers receive records, and skip none when they resume from committed offsets.
    Consumers,
    /// Checks that every operation type succeeds at least once and, optionally, that this fraction of all requests
    /// succeeds.
    Availability(Option<f64>),
}

impl MaelstromCheck {
    /// Builds the outcome: invalid if there is a `violation`, otherwise vacuous if `vacuous` gives a reason, otherwise
    /// valid.
    fn outcome(self, violation: Option<Violation>, vacuous: Option<String>) -> CheckOutcome {
        let reason = if violation.is_none() { vacuous } else { None };
        let verdict = match (&violation, &reason) {
            (Some(_), _) => Verdict::Invalid,
            (_, Some(_)) => Verdict::Vacuous,
            _ => Verdict::Valid,
        };
        let violations = violation.into_iter().collect();
        CheckOutcome { check: self.name().into(), verdict, violations, reason, partitions: Vec::new() }
    }
}

impl Check<MaelstromSpec> for MaelstromCheck {
    fn name(&self) -> Cow<'static, str> {
        Cow::Borrowed(match self {
            Self::Model(workload, ..) | Self::Convergence { workload, .. } => (*workload).name(),
            Self::Consumers => "committed-offsets",
            Self::Availability(_) => "requests",
        })
    }

    fn check(&self, _: &MaelstromSpec, history: &MaelstromHistory, bounds: &Bounds<'_>) -> CheckOutcome {
        match *self {
            Self::Model(workload, model, level) => {
                let text = json_lines(workload, history);
                let options = JudgeOptions { model: Some(model), level, ..JudgeOptions::default() };
                match judge("history.jsonl", text.as_bytes(), &options, bounds) {
                    Ok((_, judged)) => judged.outcome,
                    // A node's response is not a valid result for the operation.
                    Err(error) => self.outcome(
                        Some(Violation::of(CheckKind::Protocol, ViolationKind::Malformed, error.to_string())),
                        None,
                    ),
                }
            }
            Self::Convergence { workload, is_paced } => {
                check_convergence(workload, is_paced, history, bounds)
            }
            Self::Consumers => {
                let unpolled = kafka::is_nothing_polled(history).then(|| "no poll returned a record".into());
                self.outcome(kafka::wrong_committed_offset(history), unpolled)
            }
            Self::Availability(least) => {
                self.outcome(least.and_then(|least| unavailable(history, least)), never_successful(history))
            }
        }
    }
}

/// Returns a violation if the fraction of successful requests is below `least`.
fn unavailable(history: &MaelstromHistory, least: f64) -> Option<Violation> {
    let failed = || history.iter().filter(|(_, operation)| operation.ret().is_none_or(|ret| ret == MISMATCH));
    let ((id, first), all) = (failed().next()?, history.operations().len());
    let ok = all - failed().count();
    if ok as f64 / all as f64 >= least {
        return None;
    }
    let text = format!(
        "{ok} of {all} requests succeeded, but {} % must; the first that did not is {} by process {}",
        least * 100.0,
        first.op,
        first.process
    );
    Some(Violation {
        operations: vec![id],
        ..Violation::of(CheckKind::Requests, ViolationKind::Unavailable, text)
    })
}

/// Reports an operation type that was attempted often but never succeeded. Compare-and-set is exempt, because it may
/// legitimately always fail.
fn never_successful(history: &MaelstromHistory) -> Option<String> {
    let mut functions: BTreeMap<&str, (usize, bool)> = BTreeMap::new();
    for operation in history.operations().iter().filter(|operation| operation.op.function != "cas") {
        let (attempts, has_succeeded) = functions.entry(&operation.op.function).or_default();
        *attempts += 1;
        *has_succeeded |= operation.ret().is_some();
    }
    let (function, (attempts, _)) = functions
        .into_iter()
        .find(|(_, (attempts, has_succeeded))| *attempts >= ATTEMPTS_MIN && !has_succeeded)?;
    Some(format!("none of the {attempts} `{function}` requests succeeded"))
}

/// Writes the history in JSON Lines.
fn json_lines(workload: MaelstromWorkload, history: &MaelstromHistory) -> String {
    let mut events: Vec<(u64, Json)> = Vec::new();
    for operation in history.operations() {
        let event = |kind, ret, error: Option<&str>| {
            let Encoded { function, key, value } = workload.encode(&operation.op, ret);
            let process = operation.process;
            json!({"process": process, "type": kind, "f": function, "key": key, "value": value, "error": error})
        };
        events.push((operation.invoked, event("invoke", None, None)));
        let completion = match &operation.completion {
            Completion::Ok(ret) if workload.is_mismatch(ret) => event("fail", None, Some(MISMATCH)),
            Completion::Ok(ret) => event("ok", Some(ret), None),
            Completion::Fail => event("fail", None, Some("refused")),
            Completion::Info => continue,
        };
        events.push((operation.returned.expect("the operation is complete"), completion));
    }
    events.sort_by_key(|(stamp, _)| *stamp);
    events.into_iter().map(|(_, event)| format!("{event}\n")).collect()
}

/// Converts the history to a set or counter history and checks that it converges. If `is_paced` is true, only marked
/// reads count as final, and a read may contain duplicate elements.
fn check_convergence(
    workload: MaelstromWorkload,
    is_paced: bool,
    history: &MaelstromHistory,
    bounds: &Bounds<'_>,
) -> CheckOutcome {
    let is_judged = |op: &MaelstromOp| !is_paced || !op.is_read() || op.value == FINAL;
    let number = |value: &Json| value.as_i64().unwrap_or_default();
    if matches!(workload, MaelstromWorkload::GCounter | MaelstromWorkload::PnCounter) {
        let history = converted(history, is_judged, |op, ret| match (&*op.function, ret) {
            ("add", _) => (CounterAction::Add { amount: number(&op.value) }, CounterRet::Done),
            (_, ret) => (CounterAction::Read, CounterRet::Sum(ret.map(number).unwrap_or_default())),
        });
        return Counter::convergence().check(&Counter, &history, bounds);
    }
    let history = converted(history, is_judged, |op, ret| match (&*op.function, ret) {
        ("add", _) => (SetAction::Add { element: number(&op.value).into() }, SetRet::Done),
        (_, ret) => {
            let mut shown = BTreeSet::new();
            let elements = ret.and_then(Json::as_array).into_iter().flatten();
            let elements = elements.filter_map(|element| match element.as_i64() {
                Some(number) => (!is_paced || shown.insert(number)).then_some(Value::Int(number)),
                None => Some(element.to_string().as_str().into()),
            });
            (SetAction::Read, SetRet::Elements(elements.collect()))
        }
    });
    Set::convergence().check(&Set, &history, bounds)
}

/// Converts a history to another model's operation types, preserving ids. Operations that `is_judged` excludes are
/// marked as failed.
fn converted<A, R>(
    history: &MaelstromHistory,
    is_judged: impl Fn(&MaelstromOp) -> bool,
    convert: impl Fn(&MaelstromOp, Option<&Json>) -> (A, R),
) -> History<KeyedAction<A>, R> {
    let convert = |operation: &Operation<MaelstromOp, Json>| {
        let is_judged = is_judged(&operation.op);
        let (action, ret) = convert(&operation.op, operation.ret().filter(|_| is_judged));
        let completion = match operation.completion {
            Completion::Ok(_) if is_judged => Completion::Ok(ret),
            Completion::Ok(_) | Completion::Fail => Completion::Fail,
            Completion::Info => Completion::Info,
        };
        let Operation { process, invoked, returned, .. } = *operation;
        (invoked, Operation { process, op: action.into(), invoked, returned, completion })
    };
    let operations = history.operations().iter().map(convert).collect();
    History::from_intervals(operations).expect("the history was well-formed before")
}
