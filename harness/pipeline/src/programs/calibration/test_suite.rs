//! Runs a project's existing tests a few times without faults, to find out where each is reliable.
//!
//! They run twice alone, in reverse order, and concurrently with slow services. Only a suite that fails there needs more runs.
//! Rare failures are left to the control runs that follow a failing seed.

use std::sync::Arc;

use serde_json::json;
use squall_checker::CheckKind;
use squall_engine::nemesis::{LinkFaultSpec, Links};
use squall_engine::trial::limits::{DURATION_MS_MAX, WAIT_MS_MAX};
use squall_engine::trial::{RunContext, RunResult, RunSpec};
use squall_workloads::application::{Application, Limitation, TestCall, TestFacts, TestOutcome};

use super::{Calibration, add_fault, context};

const CLIENTS: u32 = 4;
/// The latency between slow services. It is well below the usual timeouts, whose expiry is a fault.
const SLOW_MS: (u64, u64) = (50, 100);

type Test = Arc<str>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Speed {
    Usual,
    /// The services and the tests themselves are slow.
    Slow,
}

/// The runs of one calibration, and what they have shown so far.
struct Trials<'a> {
    calibration: &'a Calibration<'a>,
    execute: &'a dyn Fn(&RunSpec) -> RunResult,
    tests: Vec<Test>,
    facts: TestFacts,
}

impl Calibration<'_> {
    /// Returns the facts about the tests, or a description of their failure without faults.
    pub(in crate::programs) fn measure_tests(&self, application: &Application) -> Result<TestFacts, String> {
        let tests: Vec<_> =
            application.declarations().functions.iter().map(|test| test.name.clone()).collect();
        let context = RunContext {
            skips_recovery: true,
            ends_with_scripts: true,
            ..context("runs the tests without faults (calibration)")
        };
        self.cached(&format!("tests {tests:?}"), &context, |execute| {
            Trials { calibration: self, execute, tests: tests.clone(), facts: TestFacts::default() }.run_all()
        })
    }
}

impl Trials<'_> {
    fn run_all(mut self) -> Result<TestFacts, String> {
        self.run_twice()?;
        if self.tests.len() > 1 {
            // Each run has new interpreters and new data.
            let reversed = self.reliable_tests().into_iter().rev().collect();
            let failed = self.failing(&[reversed], Speed::Usual)?;
            self.limit(&failed, Limitation::NeedsItsOrder);
        }
        self.run_together()?;
        Ok(self.facts)
    }

    /// Runs all tests twice, in their own order. The first round must pass.
    fn run_twice(&mut self) -> Result<(), String> {
        let outcome = self.run(&[[&self.tests[..], &self.tests].concat()], Speed::Usual)?;
        for test in &self.tests {
            let own: Vec<&TestCall> = outcome.test_calls.iter().filter(|call| call.test == *test).collect();
            let Some(first) = own.first() else {
                return Err(format!(
                    "the test {test} takes over {} simulated seconds; leave it out",
                    WAIT_MS_MAX / 1_000
                ));
            };
            let limitation = match (&first.outcome, own.get(1).map(|second| &second.outcome)) {
                (TestOutcome::Failed(failure) | TestOutcome::Unfinished(failure), _) => {
                    return Err(format!(
                        "the test {test} fails without any fault: {failure}\nfix it or leave it out. It gets only the variables \
                         of the command and of `environment`, and starts once each service listens and passes its health check"
                    ));
                }
                (TestOutcome::Skipped, _) => Some(Limitation::Skipped),
                (_, second) if second != Some(&TestOutcome::Passed) => Some(Limitation::NeedsFreshData),
                _ if own.iter().all(|call| call.last_request_ms.is_none()) => {
                    Some(Limitation::MakesNoRequest)
                }
                _ => None,
            };
            let facts = &mut self.facts;
            facts.limitations.extend(limitation.map(|limitation| (test.clone(), limitation)));
            facts.slowest_ms = facts.slowest_ms.max(first.duration_ms);
            facts.total_ms += first.duration_ms;
            for call in own
                .iter()
                .filter(|call| call.outcome == TestOutcome::Passed && !call.error_responses.is_empty())
            {
                facts.usual_errors.entry(test.clone()).or_default().extend(&call.error_responses);
            }
        }
        let boot = self.run(&[], Speed::Usual)?;
        self.facts.stops_per_test =
            outcome.stops.saturating_sub(boot.stops) / outcome.test_calls.len() as u64;
        Ok(())
    }

    /// Finds the tests that fail beside others or with slow services. If the first are many, all run one at a time.
    fn run_together(&mut self) -> Result<(), String> {
        let count = self.reliable_tests().len();
        let mut conflicting = self.failing_together(&self.reliable_tests())?;
        if !conflicting.is_empty() && self.has_links() {
            // A failure with an excuse will have that in a seed too.
            let calls = self.run(std::slice::from_ref(&conflicting), Speed::Slow)?.test_calls;
            let counts =
                |call: &TestCall| matches!(call.outcome, TestOutcome::Failed(_)) && call.excuse.is_none();
            let hurried: Vec<_> = calls.into_iter().filter(counts).map(|call| call.test).collect();
            self.limit(&hurried, Limitation::NeedsFastServices);
            conflicting.retain(|test| !hurried.contains(test));
        }
        if conflicting.is_empty() {
            return Ok(());
        }
        let mut others = self.reliable_tests();
        others.retain(|test| !conflicting.contains(test));
        // One run shows only some conflicts, so the others must pass a second one.
        if 2 * others.len() < count || !self.failing_together(&others)?.is_empty() {
            self.facts.is_serial = true;
        } else {
            self.limit(&conflicting, Limitation::NeedsExclusiveData);
        }
        Ok(())
    }

    /// Runs each half of the tests on two clients at once, so that every test meets itself and others.
    fn failing_together(&self, tests: &[Test]) -> Result<Vec<Test>, String> {
        let halves = tests.chunks(tests.len().div_ceil(2).max(1)).map(<[Test]>::to_vec);
        self.failing(&halves.cycle().take(CLIENTS as usize).collect::<Vec<_>>(), Speed::Slow)
    }

    fn has_links(&self) -> bool {
        self.calibration.settings.config.nodes > 1
    }

    fn reliable_tests(&self) -> Vec<Test> {
        self.tests.iter().filter(|test| !self.facts.limitations.contains_key(*test)).cloned().collect()
    }

    fn limit(&mut self, tests: &[Test], limitation: Limitation) {
        self.facts.limitations.extend(tests.iter().map(|test| (test.clone(), limitation)));
    }

    /// Runs a list of tests on each client, and returns those that have not passed every time.
    fn failing(&self, scripts: &[Vec<Test>], speed: Speed) -> Result<Vec<Test>, String> {
        if scripts.iter().all(Vec::is_empty) {
            return Ok(Vec::new());
        }
        let calls = self.run(scripts, speed)?.test_calls;
        let has_failed = |test: &&Test| {
            let passes =
                calls.iter().filter(|call| call.test == **test && call.outcome == TestOutcome::Passed);
            passes.count() < scripts.iter().flatten().filter(|own| own == test).count()
        };
        Ok(self.tests.iter().filter(has_failed).cloned().collect())
    }

    fn run(&self, scripts: &[Vec<Test>], speed: Speed) -> Result<RunResult, String> {
        let outcome = (self.execute)(&self.plan(scripts, speed));
        let other =
            outcome.findings.violations().find(|violation| !violation.is_from(CheckKind::Application));
        if let Some(problem) =
            other.map(|violation| violation.message.clone()).or_else(|| outcome.findings.first_gap())
        {
            return Err(format!("the tests cannot run even without faults: {problem}"));
        }
        let begun = outcome.lines.iter().filter(|line| line.kind == "invoke").count();
        if begun < scripts.iter().map(Vec::len).sum() {
            return Err(format!(
                "calibration runs each test several times, which took over {} simulated seconds; select fewer tests",
                DURATION_MS_MAX / 1_000
            ));
        }
        Ok(outcome)
    }

    fn plan(&self, scripts: &[Vec<Test>], speed: Speed) -> RunSpec {
        let longest = scripts.iter().map(Vec::len).max().unwrap_or(0);
        let mut plan = self.calibration.plan_without_faults(
            CLIENTS,
            u32::try_from(longest).expect("few tests"),
            DURATION_MS_MAX,
        );
        for (client, script) in plan.script.iter_mut().enumerate() {
            let tests = scripts.get(client).map_or(&[][..], Vec::as_slice);
            script.steps.truncate(tests.len());
            for (scripted, test) in script.steps.iter_mut().zip(tests) {
                (scripted.step, scripted.pause_ms) = (json!({ "f": test }), 0);
            }
        }
        (plan.config.timeout_ms, plan.config.recovery_ms) = (WAIT_MS_MAX, DURATION_MS_MAX);
        // A test takes no simulated time of its own, so tests overlap only if they stall between their requests.
        plan.config.rules.clients.slow_clients = speed == Speed::Slow;
        if speed == Speed::Slow && self.has_links() {
            let (min_ms, max_ms) = SLOW_MS;
            let delay = LinkFaultSpec::Delay { links: Links::Servers, min_ms, max_ms, kinds: Vec::new() };
            add_fault(&mut plan, (0, DURATION_MS_MAX), None, delay.into());
        }
        plan
    }
}
