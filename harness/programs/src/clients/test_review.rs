//! Decides whether the result of one call of a project's test counts.
//!
//! A failure counts unless it has an excuse. At the end of a run, only a pass counts, and anything else is retried.

use serde::Deserialize;
use serde_json::{Value as Json, json};
use squall_clients::calls::{Call, Reply};
use squall_workloads::OpError;
use squall_workloads::application::{Application, ApplicationRet, Excuse, TestCall, TestFacts, TestOutcome};

use crate::clients::test_report::TestReport;

/// A whole suite that takes this much longer than in calibration may have run into the timeout of one of its tests. The
/// shortest default among the common runners is Mocha's.
const RUNNER_TIMEOUT_MS: u64 = 2_000;
/// The status with which services report an unexpected exception, such as a duplicate key.
const INTERNAL_SERVER_ERROR: u16 = 500;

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

/// Records the call of a test, and returns its reply as it counts.
pub(super) fn review(application: &Application, call: &Call, reply: Reply) -> Reply {
    let (Call::Declared { op, kind: Some(_), .. }, Some(facts)) = (call, application.test_facts()) else {
        return reply;
    };
    let mut report = match &reply {
        Reply::Ok(value) => TestReport::deserialize(value).expect("a test's result comes in a report"),
        _ => TestReport::default(),
    };
    // A run that checks whether a failure needs the faults sets all tests aside, and must see the same attempts.
    if report.follows_fault || application.is_set_aside(&op.function) {
        report.failure = report.failure.take().or_else(|| report.repeated_failure.take());
    }
    let review = Review { facts, test: &op.function, report: &report, is_required: op.is_probe };
    let (outcome, disturbance) = (review.outcome(&reply), review.disturbance());
    let may_have_met_leftovers = application.may_meet_leftovers(&op.function)
        && match disturbance {
            None | Some(Excuse::Unreadable | Excuse::Slept) => true,
            Some(Excuse::ErrorStatus) => review.status() == Some(INTERNAL_SERVER_ERROR),
            Some(_) => false,
        };
    let is_harmless = matches!(disturbance, Some(Excuse::Slept | Excuse::Slow | Excuse::NoRequest));
    let is_clean = outcome == TestOutcome::Passed && (disturbance.is_none() || is_harmless);
    let call = TestCall {
        test: op.function.clone(),
        outcome,
        excuse: disturbance.or(may_have_met_leftovers.then_some(Excuse::Leftovers)),
        may_have_met_leftovers,
        is_required: op.is_probe,
        first_method: report.first_method.clone(),
        began_ms: report.began_ms,
        last_request_ms: report.last_request_ms,
        duration_ms: report.duration_ms,
        error_responses: report.error_responses.clone(),
    };
    let reply = match reply {
        Reply::Unusable(_) => reply,
        _ if call.outcome != TestOutcome::Passed && application.is_set_aside(&call.test) => {
            Reply::Declined("did not pass, but is set aside because it also fails without faults".into())
        }
        _ => review.reply(&call, reply),
    };
    application.note_test_ended(call, is_clean);
    reply
}

/// A call that has just ended.
struct Review<'a> {
    facts: &'a TestFacts,
    test: &'a str,
    report: &'a TestReport,
    is_required: bool,
}

impl Review<'_> {
    fn outcome(&self, reply: &Reply) -> TestOutcome {
        match (reply, &self.report.failure) {
            (Reply::Ok(_), Some(failure)) => TestOutcome::Failed(failure.clone()),
            (Reply::Ok(_), None) if self.is_required && self.may_have_skipped() => {
                TestOutcome::PerhapsSkipped
            }
            (Reply::Ok(_), None) => TestOutcome::Passed,
            (Reply::Declined(_), _) => TestOutcome::Skipped,
            (Reply::Fail(why) | Reply::Info(why) | Reply::Unusable(why), _) => {
                TestOutcome::Unfinished(why.clone())
            }
        }
    }

    /// Returns true if a whole suite has reached no service, or has got a status that it never gets without faults.
    fn may_have_skipped(&self) -> bool {
        let usual = || self.facts.usual_errors.get(self.test).into_iter().flatten();
        let mut errors = self.report.error_responses.iter();
        self.report.is_whole_suite
            && (self.report.last_request_ms.is_none()
                || errors.any(|error| usual().all(|own| own.status != error.status)))
    }

    /// Returns the first error status that the same request does not get without faults.
    fn status(&self) -> Option<u16> {
        let usual = self.facts.usual_errors.get(self.test);
        let mut errors = self.report.error_responses.iter();
        errors.find(|error| usual.is_none_or(|usual| !usual.contains(error))).map(|error| error.status)
    }

    fn disturbance(&self) -> Option<Excuse> {
        let report = self.report;
        if !report.follows_fault {
            return None;
        }
        let is_slow =
            report.is_whole_suite && report.duration_ms >= self.facts.slowest_ms + RUNNER_TIMEOUT_MS;
        let status = self.status().map(|_| Excuse::ErrorStatus);
        status
            .or(report.disturbance)
            .or(report.last_request_ms.is_none().then_some(Excuse::NoRequest))
            .or(is_slow.then_some(Excuse::Slow))
    }

    /// Returns the reply for the history. `original` is that of the client program.
    fn reply(&self, call: &TestCall, original: Reply) -> Reply {
        let after = match (call.excuse, self.status()) {
            (Some(Excuse::ErrorStatus), Some(status)) => format!("after a response with status {status}"),
            (excuse, _) => excuse.map(|excuse| excuse.to_string()).unwrap_or_default(),
        };
        let value = |result: ApplicationRet| Reply::Ok(json!(result));
        match (&call.outcome, call.excuse) {
            (TestOutcome::Passed, None | Some(Excuse::Leftovers)) => value(ApplicationRet::Value(Json::Null)),
            (TestOutcome::Passed, Some(_)) => value(ApplicationRet::Value(format!("passed {after}").into())),
            (TestOutcome::Failed(failure), None) => value(ApplicationRet::Violation(failure.clone())),
            (TestOutcome::Failed(failure), Some(Excuse::Leftovers)) if !self.is_required => {
                Reply::Declined(format!("failed {after}: {failure}"))
            }
            (TestOutcome::Failed(failure), Some(_)) => Reply::Info(format!("failed {after}: {failure}")),
            (TestOutcome::Skipped, _) if self.is_required => Reply::Fail("it skipped itself".into()),
            (TestOutcome::PerhapsSkipped, _) => {
                Reply::Info(format!("exited with code 0 {after}").trim_end().into())
            }
            (TestOutcome::Skipped | TestOutcome::Unfinished(_), _) => original,
        }
    }
}
