//! Runs the `application` workload: asks the client for its declarations, and reports what a run could not test.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value as Json;
use squall_checker::{CheckKind, ProcessId, Violation};
use squall_engine::facts::{Check, CheckState, Finding, Remedy};
use squall_engine::trial::{HistoryLine, RunPhase, RunResult, RunSettings};
use squall_workloads::OpError;
use squall_workloads::application::{
    Application, ApplicationOp, ApplicationRet, Declarations, FunctionKind, ModelProgram, unwrap_numbers,
};

use crate::ServerSystem;
use crate::clients::lone_client::LoneClient;
use crate::clients::served_workloads::{Decoded, ServedWorkload};
use crate::clients::test_review;
use crate::clients::test_suite_run::{calls, doubt_about, report_tests};
use squall_clients::calls::{Call, Reply, shortened};
use squall_cluster_file::cluster_file::ClusterFileError;
use squall_cluster_file::placeholders::project_hint;

/// The number of errors without any success after which an operation makes its run vacuous.
const ERRORS_MIN: usize = 8;

/// A client's response to the `declare` request.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub(super) enum Declared {
    Ok { value: Declarations },
    Mistake { error: String },
}

impl ServerSystem {
    /// Returns the workload that the client program declares.
    ///
    /// # Errors
    ///
    /// Returns an error if the program fails, or its declarations are invalid.
    pub fn application(&self) -> Result<Application, ClusterFileError> {
        let client = LoneClient { cluster: Arc::clone(&self.cluster), is_in_real_time: self.is_in_real_time };
        if self.cluster.test_suite.is_some() {
            return self.declared_tests(client);
        }
        let error = |complaint: String| self.cluster.error(format!("the client {complaint}"));
        let line = client.start()(r#"{"type":"declare"}"#).map_err(|failure| {
            error(format!(
                "was asked for its operations before any server had started, and {failure}{}",
                project_hint(&failure)
            ))
        })?;
        match serde_json::from_str(&line) {
            Ok(Declared::Ok { value }) => Application::new(value, Arc::new(client))
                .map_err(|mistake| error(format!("declares {mistake}"))),
            Ok(Declared::Mistake { error: mistake }) => Err(error(format!("has a mistake: {mistake}"))),
            Err(reason) => Err(error(format!(
                "did not declare its operations ({reason}); its logs belong on standard error, and it wrote: {}",
                shortened(&line)
            ))),
        }
    }

    /// Returns true if the client runs a project's existing tests.
    pub fn has_tests(&self) -> bool {
        self.cluster.test_suite.is_some()
    }

    /// Creates an error about the cluster file.
    pub fn error(&self, reason: String) -> ClusterFileError {
        self.cluster.error(reason)
    }

    fn declared_tests(&self, client: LoneClient) -> Result<Application, ClusterFileError> {
        let error = |complaint: String| self.cluster.error(format!("the test command {complaint}"));
        let unlisted = |reason: &str| {
            error(format!("could not list its tests, before any service had started: {reason}"))
        };
        let line =
            client.start()(r#"{"type":"declare"}"#).map_err(|failure| unlisted(&format!("it {failure}")))?;
        match serde_json::from_str(&line) {
            Ok(Declared::Ok { value }) => Application::of_tests(value, Arc::new(client)).map_err(error),
            Ok(Declared::Mistake { error }) => Err(unlisted(&error)),
            Err(_) => Err(unlisted(&format!("it wrote {}", shortened(&line)))),
        }
    }
}

/// Names the function that kept raising errors at the end. The verdict is unknown if it is a check that has never
/// completed, because the check itself may be at fault.
fn report_unfinished_call(application: &Application, outcome: &mut RunResult) {
    let declarations = application.declarations();
    let is_hang = |finding: &Finding| matches!(finding, Finding::Violation { violation, .. } if violation.is_from(CheckKind::Recovery));
    if outcome.findings.violations().count() == 1
        && let Some(position) = outcome.findings.0.iter().position(is_hang)
    {
        let Some(last) = calls(outcome).rfind(|line| line.error.is_some()).cloned() else { return };
        let (Some(function), Some(node), Some(error)) = (declarations.find(&last.f), &last.node, &last.error)
        else {
            return;
        };
        if application.has_tests() {
            let check = Check::Test(function.name.to_string());
            if let Some(doubt) = doubt_about(&function.name, outcome) {
                let name = function.description();
                let words =
                    format!("{name} never passed after the faults, but {doubt}. Its last call {error}");
                outcome.findings.0[position] = Finding::Undecided { words };
                let state = CheckState::not_performed(Remedy::FixFailure, "it never passed after the faults");
                outcome.check_results.set(Check::Recovery, state.clone());
                return outcome.check_results.set(check, state);
            }
            outcome.check_results.set(check, CheckState::Failed);
        }
        // In an earlier phase, no function has worked, which the violation says already.
        if !matches!(outcome.phases.last(), Some((RunPhase::Quiet, _))) {
            return;
        }
        let name = function.description();
        // Every test has passed in calibration.
        let has_completed = application.has_tests()
            || calls(outcome).any(|line| line.kind == "ok" && line.f == *function.name);
        outcome.findings.0[position] = if has_completed {
            let message = format!(
                "{name} worked earlier, but kept failing at the end of the run, last on {node}: {error}"
            );
            Violation::new(CheckKind::Health.name(), &format!("outage-of-{}", function.name), message).into()
        } else {
            let words = format!(
                "{name} never completed at the end of the run; fix it, or use assert if its error is a bug of the \
                 application: {error}"
            );
            Finding::Undecided { words }
        };
    }
}

/// Reports the invariants that said nothing about the time of the faults, and the operations that the application has
/// only rejected since.
fn report_untested(application: &Application, outcome: &mut RunResult) {
    let healed = outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Liveness);
    let Some(&(_, healed_us)) = healed else { return };
    let injected = outcome.faults.iter().filter(|fault| fault.withheld.is_none());
    let (first_us, when) = match injected.map(|fault| fault.start_us).min() {
        Some(first_us) => (first_us, "during the faults"),
        None => (0, "while the clients were working"),
    };
    for function in application.declarations().of_kind(FunctionKind::Invariant) {
        let state = if application.never_completed(function, &(first_us / 1_000..healed_us / 1_000)) {
            CheckState::not_performed(Remedy::MoreSeeds, format!("it never completed {when}"))
        } else {
            CheckState::Held
        };
        outcome.check_results.set(Check::Function(function.description()), state);
    }
    for function in application.declarations().of_kind(FunctionKind::Operation) {
        let last = |kind| calls(outcome).rfind(|line| line.kind == kind && line.f == *function.name);
        let is_after_faults = |line: &HistoryLine| line.time / 1_000 >= healed_us;
        if last("ok").is_some_and(|line| !is_after_faults(line)) && last("fail").is_some_and(is_after_faults)
        {
            outcome.findings.add_notes([format!(
                "{} worked earlier, and was only rejected at the end of the run; use assert if that is a bug",
                function.description()
            )]);
        }
    }
}

/// Reports whether each operation has succeeded.
fn report_failing_operations(declarations: &Declarations, outcome: &mut RunResult) {
    for function in declarations.of_kind(FunctionKind::Operation) {
        let own = calls(outcome).filter(|line| line.f == *function.name && line.kind != "invoke");
        let errors: Option<Vec<_>> = own.map(|line| line.error.as_ref()).collect();
        let state = match errors.as_deref() {
            None => CheckState::Held,
            Some([]) => CheckState::not_performed(Remedy::MoreSeeds, "it was never called"),
            Some(errors @ [first, ..]) => {
                if errors.len() >= ERRORS_MIN {
                    let words =
                        format!("vacuous: {} never succeeded; first error: {first}", function.description());
                    outcome.findings.add(Finding::TooLittle { words });
                }
                CheckState::not_performed(Remedy::MoreSeeds, "it never succeeded")
            }
        };
        outcome.check_results.set(Check::Function(function.description()), state);
    }
}

impl ServedWorkload for Application {
    fn with_settings(&self, settings: &RunSettings) -> Self {
        self.for_new_run(settings.rules.checks.quiet_ms)
    }

    fn call(&self, op: &ApplicationOp) -> Call {
        let function = self.declarations().find(&op.function);
        let kind = function.map(|function| function.kind);
        Call::Declared {
            op: op.clone(),
            kind,
            is_read: function.is_none_or(|function| function.is_read()),
            history: (kind == Some(FunctionKind::FinalCheck)).then(|| self.history()),
        }
    }

    fn probe_write(&self, _: &Call, _: i64) -> Option<Call> {
        self.setup().map(|setup| self.call(&setup))
    }

    fn admit(&self, call: &Call) -> Result<(), OpError> {
        test_review::admit(self, call)
    }

    fn review(&self, call: &Call, reply: Reply) -> Reply {
        test_review::review(self, call, reply)
    }

    fn note_reply(&self, process: ProcessId, call: &Call, reply: &Reply) {
        if let (Call::Declared { op, .. }, Reply::Ok(value)) = (call, reply)
            && let Ok(result) = ApplicationRet::deserialize(value)
        {
            self.note_result(process, op, result);
        }
    }

    fn complete(&self, has_minima: bool, outcome: &mut RunResult) {
        outcome.test_calls = self.take_test_calls();
        report_unfinished_call(self, outcome);
        if self.has_tests() {
            report_tests(self, outcome);
        } else if has_minima && outcome.first_violation().is_none() {
            report_failing_operations(self.declarations(), outcome);
            report_untested(self, outcome);
        }
    }

    fn decode(&self, _: &ApplicationOp, value: &Json) -> Decoded<ApplicationRet> {
        let result = if self.rounds_numbers() {
            serde_json::from_str(&unwrap_numbers(&value.to_string()))
        } else {
            ApplicationRet::deserialize(value)
        };
        result.map(Ok).or(Err("a result or a violation"))
    }
}
