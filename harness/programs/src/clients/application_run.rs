//! Runs the `application` workload: asks the client for its declarations, and reports what a run could not test.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value as Json;
use squall_checker::CheckKind;
use squall_engine::facts::Finding;
use squall_engine::trial::{Actor, HistoryLine, RunContext, RunPhase, RunResult, RunSpec};
use squall_workloads::application::{
    Application, ApplicationOp, ApplicationRet, ApplicationStep, Declarations, FunctionKind, ModelProgram,
};
use squall_workloads::choice::WorkloadSettings;

use crate::ServerSystem;
use crate::clients::lone_client::LoneClient;
use crate::clients::served_workloads::{Decoded, ServedWorkload};
use squall_clients::calls::{Call, shortened};
use squall_cluster_file::cluster_file::ClusterFileError;

/// The number of errors without any success after which an operation makes its run vacuous.
const ERRORS_MIN: usize = 8;

/// A client's response to the `declare` request.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum Declared {
    Ok { value: Declarations },
    Mistake { error: String },
}

impl ServerSystem {
    /// Returns the workload that the client program declares.
    ///
    /// # Errors
    ///
    /// Returns an error if the program fails, or its declarations are invalid.
    #[doc(hidden)]
    pub fn application(&self) -> Result<Application, ClusterFileError> {
        let client = LoneClient { cluster: Arc::clone(&self.cluster), is_in_real_time: self.is_in_real_time };
        let error = |complaint: String| self.cluster.error(format!("the client {complaint}"));
        let line = client.start()(r#"{"type":"declare"}"#).map_err(|failure| {
            error(format!("was asked for its operations before any server had started, and {failure}"))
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

    pub(crate) fn run_application(
        &self,
        application: &Application,
        plan: &RunSpec<ApplicationStep>,
        context: &RunContext,
    ) -> RunResult {
        let mut outcome = self.run_calls(application, plan, context);
        report_unfinished_check(application.declarations(), &mut outcome);
        if plan.minima.is_some() && outcome.first_violation().is_none() {
            report_failing_operations(application.declarations(), &mut outcome);
        }
        outcome
    }
}

fn calls(outcome: &RunResult) -> impl DoubleEndedIterator<Item = &HistoryLine> {
    outcome.lines.iter().filter(|line| matches!(line.process, Actor::Process(_)))
}

/// Makes the verdict unknown if a check kept raising errors at the end, because the check itself may be at fault.
fn report_unfinished_check(declarations: &Declarations, outcome: &mut RunResult) {
    let is_hang = |finding: &Finding| matches!(finding, Finding::Violation { violation, .. } if violation.is_from(CheckKind::Recovery));
    if matches!(outcome.phases.last(), Some((RunPhase::Quiet, _)))
        && outcome.findings.violations().count() == 1
        && let Some(position) = outcome.findings.0.iter().position(is_hang)
    {
        let last = calls(outcome).rev().find_map(|line| declarations.find(&line.f).zip(line.error.as_ref()));
        let Some((function, error)) = last else { return };
        let words = format!(
            "{} never completed at the end of the run; fix it, or use assert if its error is a bug of the \
             application: {error}",
            function.description()
        );
        outcome.findings.0[position] = Finding::Undecided { words };
    }
}

/// Reports the operations that were called and never succeeded.
fn report_failing_operations(declarations: &Declarations, outcome: &mut RunResult) {
    for function in declarations.of_kind(FunctionKind::Operation) {
        let own = calls(outcome).filter(|line| line.f == *function.name && line.kind != "invoke");
        let errors: Option<Vec<_>> = own.map(|line| line.error.as_ref()).collect();
        let never = format!("{} never succeeded", function.description());
        let finding = match errors.as_deref() {
            None | Some([]) => continue,
            Some(errors) if errors.len() < ERRORS_MIN => Finding::note(never),
            Some([first, ..]) => {
                Finding::TooLittle { words: format!("vacuous: {never}; first error: {first}") }
            }
        };
        outcome.findings.add(finding);
    }
}

impl ServedWorkload for Application {
    fn with_settings(&self, _: &WorkloadSettings) -> Self {
        self.for_new_run()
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

    fn decode(&self, _: &ApplicationOp, value: &Json) -> Decoded<ApplicationRet> {
        ApplicationRet::deserialize(value).map(Ok).or(Err("a result or a violation"))
    }
}
