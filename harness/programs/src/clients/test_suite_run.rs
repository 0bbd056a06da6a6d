//! Runs a project's existing tests as an application: admits them, and reports how each has fared.

use serde::Deserialize;
use serde_json::Value as Json;
use squall_engine::facts::{Check, CheckState, Finding, Remedy};
use squall_engine::trial::run_summary::pluralize;
use squall_engine::trial::{Actor, HistoryLine, RunResult};
use squall_workloads::OpError;
use squall_workloads::application::{Application, ApplicationRet};

use squall_clients::calls::{Call, Reply};

/// Returns the lines of a run's history that belong to clients.
pub(super) fn calls(outcome: &RunResult) -> impl DoubleEndedIterator<Item = &HistoryLine> {
    outcome.lines.iter().filter(|line| matches!(line.process, Actor::Process(_)))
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
