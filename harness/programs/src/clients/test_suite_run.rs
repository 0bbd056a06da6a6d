//! Runs a project's existing tests as an application: asks for their names, and reports how each has fared.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value as Json;
use squall_engine::facts::{Check, CheckState, Finding, Remedy};
use squall_engine::trial::RunResult;
use squall_engine::trial::run_summary::pluralize;
use squall_workloads::OpError;
use squall_workloads::application::{Application, ApplicationRet, ModelProgram};

use crate::ServerSystem;
use crate::clients::application_run::{Declared, calls};
use crate::clients::lone_client::LoneClient;
use squall_clients::calls::{Call, Reply, shortened};
use squall_cluster_file::cluster_file::ClusterFileError;

impl ServerSystem {
    /// Creates an error about the cluster file.
    #[doc(hidden)]
    pub fn error(&self, reason: String) -> ClusterFileError {
        self.cluster.error(reason)
    }

    pub(super) fn declared_tests(&self, client: LoneClient) -> Result<Application, ClusterFileError> {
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

/// Refuses a test if the tests run one at a time, and another one has not ended.
pub(super) fn admit(application: &Application, call: &Call) -> Result<(), OpError> {
    if let Call::Declared { kind: Some(_), .. } = call {
        if application.is_busy() {
            return Err(OpError::Definite("not started, because another test is running".into()));
        }
        application.note_test_begun();
    }
    Ok(())
}

/// Excuses the failure of a test that shares its data with one that was interrupted, and has not passed since.
pub(super) fn review(application: &Application, call: &Call, reply: Reply) -> Reply {
    let Call::Declared { op, kind: Some(_), .. } = call else { return reply };
    if !application.has_serial_tests() {
        return reply;
    }
    let result = if let Reply::Ok(value) = &reply { ApplicationRet::deserialize(value).ok() } else { None };
    let is_clean = result == Some(ApplicationRet::Value(Json::Null));
    match (application.note_test_ended(&op.function, is_clean), result) {
        (true, Some(ApplicationRet::Violation(failure))) => {
            Reply::Declined(format!("failed after an interrupted test: {failure}"))
        }
        _ => reply,
    }
}

/// Records the result of each test, and how many can run during faults. The run is vacuous if none can.
pub(super) fn report_tests(application: &Application, outcome: &mut RunResult) {
    let tests = &application.declarations().functions;
    for test in tests {
        let check = Check::Test(test.name.to_string());
        let last = calls(outcome).rfind(|line| line.kind != "invoke" && line.f == *test.name);
        let state = match application.limitation(test) {
            _ if application.has_failed_in(test) || outcome.check_results.get(&check).is_some() => {
                CheckState::Failed
            }
            Some(limitation) => CheckState::not_performed(Remedy::Configuration, limitation.reason()),
            None if last.is_some_and(|line| line.kind == "ok") => CheckState::Held,
            None if outcome.first_violation().is_none() => CheckState::not_performed(
                Remedy::MoreSeeds,
                "it skipped itself, or met an interrupted test's data",
            ),
            None => CheckState::unreached(),
        };
        outcome.check_results.set(check, state);
    }
    let reliable = tests.iter().filter(|test| application.limitation(test).is_none()).count();
    let words = match &tests[..] {
        [_] if reliable == 1 => "the tests run during faults".into(),
        _ => format!("{reliable} of {} can run during faults", pluralize(tests.len() as u64, "test")),
    };
    let words = if application.has_serial_tests() {
        words + ", one at a time because they fail when they overlap"
    } else {
        words
    };
    outcome.findings.add(match reliable {
        0 => Finding::TooLittle { words: format!("vacuous: {words}; give each run of a test its own data") },
        _ => Finding::note(words),
    });
}
