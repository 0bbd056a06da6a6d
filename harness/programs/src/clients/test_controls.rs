//! Reruns a plan without its faults when a project's test has failed, and sets aside the tests that fail again.
//!
//! Calibration is short, so it misses a test that fails on much data, or only rarely beside another. The result still
//! depends on the plan alone.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

use squall_checker::Verdict;
use squall_engine::facts::{Check, CheckState};
use squall_engine::trial::{CallRecord, RunContext, RunOptions, RunResult, RunSpec, Simulator, SnapshotUse};
use squall_workloads::application::{Application, ApplicationStep, TestCall, TestOutcome};

use crate::ServerSystem;
use crate::running::progress::lock;

/// The number of plans whose control runs are remembered, so that the confirmation of a failure need not repeat them.
const PLANS_MAX: usize = 64;

type Plan = RunSpec<ApplicationStep>;
type Tests = BTreeSet<Arc<str>>;

/// The latest plans without faults, as JSON, each with the tests that fail in it.
#[derive(Debug, Default)]
pub(crate) struct TestControls(Mutex<VecDeque<(String, Tests)>>);

impl ServerSystem {
    pub(crate) fn run_application(
        &self,
        application: &Application,
        plan: &Plan,
        context: &RunContext,
    ) -> RunResult {
        let discard_calls = context.calls.as_ref().map(CallRecord::savepoint);
        let mut outcome = self.run_calls(application, plan, context);
        let (failed, rules) = (failed_tests(&outcome), &plan.config.rules);
        let is_calibration = context.skips_recovery || rules.checks.quiet_ms.is_none();
        // A variation of a failing plan is confirmed by another run before it counts.
        let is_variation = context.snapshots == SnapshotUse::Checkpoints;
        if failed.is_empty() || is_calibration || is_variation {
            return outcome;
        }
        let mut control = RunSpec { faults: Vec::new(), lost_messages: Vec::new(), ..plan.clone() };
        let mut unreliable = self.failing_in(application, &control, context, &mut outcome);
        if unreliable.is_disjoint(&failed) && !application.has_serial_tests() {
            // Faults hold tests up, so that more of them overlap.
            control.config.rules.clients.slow_clients = true;
            control.script.iter_mut().flat_map(|script| &mut script.steps).for_each(|step| step.pause_ms = 0);
            unreliable.extend(self.failing_in(application, &control, context, &mut outcome));
        }
        if unreliable.is_disjoint(&failed) {
            return outcome;
        }
        // The failure has ended the run early, and may have hidden another one.
        discard_calls.iter().for_each(|discard| discard());
        let mut again = self.run_calls(&application.setting_aside(unreliable), plan, context);
        again.cpu_time += outcome.cpu_time;
        again
    }

    /// Returns the tests that fail in a plan without faults, and adds its CPU time to `outcome`.
    fn failing_in(
        &self,
        application: &Application,
        plan: &Plan,
        context: &RunContext,
        outcome: &mut RunResult,
    ) -> Tests {
        let text = serde_json::to_string(plan).expect("a plan is plain data");
        if let Some((_, tests)) = lock(&self.test_controls.0).iter().find(|(known, _)| *known == text) {
            return tests.clone();
        }
        let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
        let purpose = Some("repeats a failing test's plan without faults");
        let context = RunContext { snapshots: context.snapshots, purpose, ..options.into() };
        // No failure may end this run early.
        let all = application.declarations().functions.iter().map(|test| test.name.clone());
        let control = self.run_calls(&application.setting_aside(all.collect()), plan, &context);
        outcome.cpu_time += control.cpu_time;
        if control.findings.has_gap() {
            return Tests::new();
        }
        let has_failed = |call: &&TestCall| match call.outcome {
            TestOutcome::Passed | TestOutcome::Unfinished(_) => false,
            TestOutcome::Skipped | TestOutcome::PerhapsSkipped => call.is_required,
            TestOutcome::Failed(_) => true,
        };
        let tests: Tests =
            control.test_calls.iter().filter(has_failed).map(|call| call.test.clone()).collect();
        let mut known = lock(&self.test_controls.0);
        known.push_front((text, tests.clone()));
        known.truncate(PLANS_MAX);
        tests
    }
}

/// Returns the tests that keep a run from being valid.
fn failed_tests(outcome: &RunResult) -> Tests {
    if outcome.verdict() < Verdict::Unknown || outcome.findings.has_gap() {
        return Tests::new();
    }
    let has_failed = |test: &&Arc<str>| {
        outcome.check_results.get(&Check::Test(test.to_string())) == Some(&CheckState::Failed)
    };
    let mut failed: Tests =
        outcome.test_calls.iter().map(|call| &call.test).filter(has_failed).cloned().collect();
    // A test that has made the verdict unknown was retried until the run ended.
    let undecided =
        outcome.test_calls.last().filter(|call| call.is_required && call.outcome != TestOutcome::Passed);
    failed.extend(undecided.map(|call| call.test.clone()));
    failed
}
