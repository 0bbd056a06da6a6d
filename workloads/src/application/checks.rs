//! The checks of an application's history: its assertions, and its sequential model.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::json;
use squall_checker::model_program::{Ask, check_calls};
use squall_checker::{Bounds, Check, CheckKind, CheckOutcome, History, Verdict, Violation};

use super::Application;
use super::declarations::{Declarations, FunctionKind};
use super::operation::{ApplicationOp, ApplicationRet, ApplicationSpec};

type Calls = History<ApplicationOp, ApplicationRet>;

/// A program that answers the queries for a sequential model.
pub trait ModelProgram: std::fmt::Debug + Send + Sync {
    /// Starts the program for one history. If that fails, so does the first query.
    fn start(&self) -> Ask;
}

/// Reports the first failed assertion of each function, including those that came too late for the history.
pub(super) struct Assertions(pub(super) Application);

impl Check<ApplicationSpec> for Assertions {
    fn name(&self) -> Cow<'static, str> {
        CheckKind::Application.name().into()
    }

    fn check(&self, _: &ApplicationSpec, _: &Calls, _: &Bounds<'_>) -> CheckOutcome {
        let (calls, mut reported) = (self.0.calls(), BTreeSet::new());
        let violations = calls.failed_assertions().filter_map(|(id, op, assertion)| {
            let function = self.0.function(&op.function);
            if !reported.insert(&function.name) {
                return None;
            }
            let has_held =
                function.kind == FunctionKind::FinalCheck && calls.successes(&function.name).next().is_some();
            let failure = match function.within_s {
                _ if has_held => "passed at first, but later failed".into(),
                0 => "failed".into(),
                seconds => format!("still failed after {seconds} s"),
            };
            let message = format!("{} {failure}: {assertion}", function.description());
            // Each function is a kind of its own, so that shrinking keeps to the same rule.
            let kind = format!("assertion-in-{}", function.name);
            Some(Violation { operations: vec![id], ..Violation::new(&self.name(), &kind, message) })
        });
        let violations: Vec<_> = violations.collect();
        let verdict = if violations.is_empty() { Verdict::Valid } else { Verdict::Invalid };
        CheckOutcome { check: self.name().into(), verdict, violations, reason: None, partitions: Vec::new() }
    }
}

/// Checks the operations for linearizability. If the model program fails, the verdict is unknown.
pub(super) struct Model(pub(super) Arc<Declarations>, pub(super) Arc<dyn ModelProgram>);

impl Check<ApplicationSpec> for Model {
    fn name(&self) -> Cow<'static, str> {
        CheckKind::Linearizable.name().into()
    }

    fn check(&self, _: &ApplicationSpec, history: &Calls, bounds: &Bounds<'_>) -> CheckOutcome {
        let Self(declarations, program) = self;
        let outcome = check_calls(history, bounds, program.start(), |call| {
            let ApplicationOp { function, args, missing_source, .. } = &call.op;
            let is_operation = declarations.find(function)?.kind == FunctionKind::Operation;
            let output = match call.ret() {
                Some(ApplicationRet::Value(result)) => Some(json!({ "value": result }).to_string()),
                Some(ApplicationRet::Violation(_)) | None => None,
            };
            let input = json!({ "f": function, "value": args }).to_string();
            (is_operation && missing_source.is_none()).then_some((input, output))
        });
        outcome.unwrap_or_else(|error| CheckOutcome {
            check: self.name().into(),
            verdict: Verdict::Unknown,
            violations: Vec::new(),
            reason: Some(error.to_string()),
            partitions: Vec::new(),
        })
    }
}
