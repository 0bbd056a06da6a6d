//! Reports what a run has judged of a project's existing tests.

use std::collections::BTreeMap;

use squall_checker::Verdict;
use squall_engine::facts::{Check, CheckState, Finding, Judged, Remedy, TestResults};
use squall_engine::trial::{Actor, HistoryLine, RunPhase, RunResult};
use squall_workloads::application::{Application, Function, Limitation, TestCall, TestOutcome};

/// Returns the lines of a run's history that belong to clients.
pub(super) fn calls(outcome: &RunResult) -> impl DoubleEndedIterator<Item = &HistoryLine> {
    outcome.lines.iter().filter(|line| matches!(line.process, Actor::Process(_)))
}

/// Returns why it proves no bug that a test has not passed at the end of the run, as a clause that can follow "but".
pub(super) fn doubt_about(test: &str, outcome: &RunResult) -> Option<&'static str> {
    // If no test passes after the faults, the run ends before the calls that must pass.
    let last = outcome.test_calls.iter().rfind(|call| *call.test == *test)?;
    match last.outcome {
        TestOutcome::Failed(_) if last.may_have_met_leftovers && !shows_dead_service(last, outcome) => Some(
            "data that an interrupted test has left behind could explain that; give each run of a test its own data, or \
             clean up before it starts",
        ),
        TestOutcome::PerhapsSkipped => Some(
            "it kept exiting with code 0, so it may have skipped its tests; make it fail if a service is unavailable",
        ),
        _ => None,
    }
}

/// Returns true if a call's first request has got a server error that no leftover data explains, because it only reads,
/// or because the same has happened in the last call of each of several tests.
fn shows_dead_service(call: &TestCall, outcome: &RunResult) -> bool {
    let fails_at_once =
        |call: &TestCall| call.error_responses.iter().any(|error| error.request == 1 && error.status >= 500);
    let last_calls: BTreeMap<_, _> = outcome.test_calls.iter().map(|call| (&call.test, call)).collect();
    fails_at_once(call)
        && (matches!(call.first_method.as_deref(), Some("GET" | "HEAD"))
            || last_calls.len() > 1 && last_calls.into_values().all(fails_at_once))
}

/// The times, in simulated milliseconds, at which the first fault began and at which the chaos phase ended.
struct Faults {
    first_ms: Option<u64>,
    healed_ms: u64,
}

impl Faults {
    fn of(outcome: &RunResult) -> Self {
        let injected = outcome.faults.iter().filter(|fault| fault.withheld.is_none());
        let healed = outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Liveness);
        Self {
            first_ms: injected.map(|fault| fault.start_us / 1_000).min(),
            healed_ms: healed.map_or(u64::MAX, |(_, healed_us)| healed_us / 1_000),
        }
    }

    fn judged_in(&self, call: &TestCall) -> Judged {
        let has_counted = match call.outcome {
            // A failure at the end is retried, and counts if it lasts.
            TestOutcome::Passed => call.excuse.is_none() || call.is_required,
            TestOutcome::Failed(_) => call.excuse.is_none(),
            _ => false,
        };
        match call.last_request_ms {
            None => Judged::Never,
            Some(_) if !has_counted => Judged::Never,
            Some(request_ms) if self.first_ms.is_none_or(|first_ms| request_ms < first_ms) => {
                Judged::WithoutFaults
            }
            // Its failures during a fault would be excused, so a pass between two faults proves nothing.
            Some(_)
                if call.began_ms < self.healed_ms
                    && call.first_method.is_none()
                    && call.outcome == TestOutcome::Passed =>
            {
                Judged::Never
            }
            Some(_) if call.began_ms < self.healed_ms => Judged::UnderFaults,
            Some(_) => Judged::AfterRecovery,
        }
    }
}

/// Records how each test was judged, and counts the excused failures. The run is vacuous if none was judged.
pub(super) fn report_tests(application: &Application, outcome: &mut RunResult) {
    let (faults, tests) = (Faults::of(outcome), &application.declarations().functions);
    let mut results = TestResults { is_serial: application.has_serial_tests(), ..TestResults::default() };
    let mut judged = BTreeMap::new();
    for call in outcome.test_calls.iter().filter(|call| !application.is_set_aside(&call.test)) {
        let own = judged.entry(call.test.clone()).or_insert(Judged::Never);
        *own = faults.judged_in(call).max(*own);
        if let (TestOutcome::Failed(_), Some(excuse)) = (&call.outcome, call.excuse) {
            *results.excused.entry(excuse).or_default() += 1;
        }
    }
    for test in tests {
        let (check, mut judged) =
            (Check::Test(test.name.to_string()), judged.remove(&test.name).unwrap_or(Judged::Never));
        // A test that never passed at the end has its state already.
        let state = match outcome.check_results.get(&check).cloned() {
            Some(CheckState::Failed) => {
                judged = judged.max(Judged::AfterRecovery);
                CheckState::Failed
            }
            _ if application.has_failed_in(test) => CheckState::Failed,
            Some(state) => state,
            None => state_of(application, test, judged, outcome),
        };
        outcome.check_results.set(check, state);
        results
            .judged
            .insert(test.name.to_string(), if outcome.findings.has_gap() { Judged::Never } else { judged });
        results.set_aside.extend(application.is_set_aside(&test.name).then(|| test.name.to_string()));
    }
    if outcome.verdict() <= Verdict::Vacuous && results.judged.values().all(|judged| *judged == Judged::Never)
    {
        let words = format!("no test was judged: {}", advice(application));
        outcome.findings.0.insert(0, Finding::TooLittle { words });
    }
    outcome.findings.add(Finding::Tests(results));
}

/// Returns the state of a test that has not failed.
fn state_of(application: &Application, test: &Function, judged: Judged, outcome: &RunResult) -> CheckState {
    let reason = match (application.limitation(test), judged) {
        (_, Judged::UnderFaults) => return CheckState::Held,
        _ if application.is_set_aside(&test.name) => "it also fails without faults",
        (Some(limitation @ (Limitation::NeedsFreshData | Limitation::NeedsItsOrder)), _) => {
            return CheckState::not_performed(Remedy::RepairOrRemove, limitation.reason());
        }
        (Some(limitation), _) => {
            return CheckState::not_performed(Remedy::Configuration, limitation.reason());
        }
        (None, Judged::AfterRecovery) if !makes_http_requests(test, outcome) => {
            return CheckState::not_performed(
                Remedy::Configuration,
                "it makes no plain HTTP request, so it is judged only after recovery",
            );
        }
        (None, Judged::AfterRecovery) => "it was judged only after recovery",
        (None, _) if outcome.verdict() >= Verdict::Unknown => return CheckState::unreached(),
        (None, Judged::WithoutFaults) => "it was judged only without faults",
        (None, Judged::Never) => "none of its calls made a request and counted",
    };
    CheckState::not_performed(Remedy::MoreSeeds, reason)
}

fn makes_http_requests(test: &Function, outcome: &RunResult) -> bool {
    outcome.test_calls.iter().any(|call| call.test == test.name && call.first_method.is_some())
}

/// Returns why no test was judged, and what to do about it.
fn advice(application: &Application) -> &'static str {
    let reaches_nothing = |test: &Function| {
        matches!(application.limitation(test), Some(Limitation::Skipped | Limitation::MakesNoRequest))
    };
    if application.declarations().functions.iter().all(reaches_nothing) {
        "the tests skip themselves or reach no service. They get only the variables of the command and of `environment`"
    } else {
        "give each run of a test its own data, so that it can be repeated in any order"
    }
}
