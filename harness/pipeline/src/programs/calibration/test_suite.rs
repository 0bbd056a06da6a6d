//! Runs a project's existing tests without faults, to find out where each is reliable.
//!
//! They run alone, repeatedly, concurrently, and with slow services. A failure in a seed then points at the faults.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::json;
use squall_checker::CheckKind;
use squall_engine::nemesis::{LinkFaultSpec, Links};
use squall_engine::trial::limits::{DURATION_MS_MAX, WAIT_MS_MAX};
use squall_engine::trial::{Actor, HistoryLine, RunContext, RunResult, RunSpec};
use squall_workloads::Decide;
use squall_workloads::application::{Application, Limitation, TestFacts};

use super::{Calibration, add_fault, context};
use crate::swarm::system_facts::SystemFacts;

const CLIENTS: u32 = 4;
/// The durations to try. A longer one is used only if the tests have not finished in the previous one.
const DURATIONS_MS: [u64; 4] = [4_000, SEED_MS, 100_000, DURATION_MS_MAX];
/// The usual duration of a seed, which bounds the number of its slow tests.
const SEED_MS: u64 = 20_000;
/// Tests that pass on a few rows can fail on many, so they run at least as often as in a seed.
const RUNS_PER_CLIENT: u64 = 100;
/// The latency between slow services. It is well below the usual timeouts, whose expiry is a fault.
const SLOW_MS: (u64, u64) = (50, 100);
/// A test that is set aside may have been needed by others, so the rest is tried again, up to this many times.
const ATTEMPTS_MAX: usize = 4;

type Test = Arc<str>;

/// How one run of a test has ended.
struct Attempt {
    test: Test,
    duration_ms: u64,
    /// The test's own words, unless it has passed.
    failure: Option<String>,
    is_skipped: bool,
}

/// The duration that a run has needed, and its system calls.
struct Extent {
    duration_ms: u64,
    stops: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Conditions {
    Alone,
    Concurrent,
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
        let context =
            RunContext { skips_recovery: true, ..context("runs the tests without faults (calibration)") };
        self.cached(&format!("tests {tests:?}"), &context, |execute| {
            Trials { calibration: self, execute, tests: tests.clone(), facts: TestFacts::default() }.run_all()
        })
    }
}

impl Trials<'_> {
    fn run_all(mut self) -> Result<TestFacts, String> {
        self.run_twice()?;
        let facts =
            SystemFacts { stops_per_test: self.facts.stops_per_test, ..self.calibration.facts.clone() };
        let volume = facts.scaled(RUNS_PER_CLIENT);
        let (repeatable, known) = (self.reliable_tests().len(), self.facts.limitations.clone());
        self.run_together(Conditions::Concurrent, volume, Limitation::NeedsExclusiveData)?;
        if self.have_most_failed(repeatable) {
            (self.facts.is_serial, self.facts.limitations) = (true, known);
            self.run_together(Conditions::Alone, volume, Limitation::NeedsExclusiveData)?;
        }
        if self.calibration.settings.config.nodes > 1 {
            self.run_together(Conditions::Slow, 0, Limitation::NeedsFastServices)?;
        }
        let last = self.tests_with(|limitation| limitation.is_some_and(Limitation::runs_at_the_end));
        if !last.is_empty() {
            let reliable = self.reliable_tests();
            let runs =
                usize::try_from(volume * u64::from(self.clients())).expect("few runs").max(reliable.len());
            let script = reliable.iter().cycle().take(runs).chain(&last).cloned().collect();
            let attempts = self.run(vec![script], Conditions::Alone)?;
            self.set_aside(&attempts, Limitation::NeedsFreshData);
        }
        Ok(self.facts)
    }

    /// Runs all tests twice, in their own order. The first round must pass.
    fn run_twice(&mut self) -> Result<(), String> {
        let (attempts, Extent { duration_ms, stops }) =
            self.measure(&[[&self.tests[..], &self.tests].concat()], Conditions::Alone)?;
        let (first, second) = attempts.split_at(self.tests.len());
        if let Some(Attempt { test, failure: Some(failure), .. }) =
            first.iter().find(|attempt| attempt.failure.is_some() && !attempt.is_skipped)
        {
            return Err(format!(
                "the test {test} fails without any fault: {failure}\nfix it or leave it out. It gets only the variables \
                 of the command and of `environment`, and starts once each service listens and passes its health check"
            ));
        }
        let durations_ms = || first.iter().map(|attempt| attempt.duration_ms);
        (self.facts.slowest_ms, self.facts.total_ms) =
            (durations_ms().max().unwrap_or(0), durations_ms().sum());
        let idle = (self.execute)(&self.plan(&[], Conditions::Alone, duration_ms));
        self.facts.stops_per_test = stops.saturating_sub(idle.stops) / attempts.len() as u64;
        self.set_aside(second, Limitation::NeedsFreshData);
        self.set_aside(first, Limitation::Skipped);
        Ok(())
    }

    /// Runs each reliable test on all clients at once, and then in different orders, for at least `volume` runs per client.
    fn run_together(
        &mut self,
        conditions: Conditions,
        volume: u64,
        limitation: Limitation,
    ) -> Result<(), String> {
        let before = self.reliable_tests().len();
        for attempt in 0..ATTEMPTS_MAX as u64 {
            let tests = self.reliable_tests();
            if tests.is_empty() {
                break;
            }
            let script = |client: u32| {
                let (mut script, mut draw) =
                    (tests.clone(), Decide::new(attempt).at("tests.order", &[client.into()]));
                while script.len() < 2 * tests.len() || (script.len() as u64) < volume {
                    let start = script.len();
                    script.extend_from_slice(&tests);
                    draw.shuffle(&mut script[start..]);
                }
                script
            };
            let attempts = self.run((0..self.clients()).map(script).collect(), conditions)?;
            if !self.set_aside(&attempts, limitation)
                || conditions == Conditions::Concurrent && self.have_most_failed(before)
            {
                break;
            }
        }
        Ok(())
    }

    /// Returns true if most of `count` tests have been set aside.
    fn have_most_failed(&self, count: usize) -> bool {
        2 * self.reliable_tests().len() < count
    }

    fn clients(&self) -> u32 {
        if self.facts.is_serial { 1 } else { CLIENTS }
    }

    fn reliable_tests(&self) -> Vec<Test> {
        self.tests_with(|limitation| limitation.is_none())
    }

    fn tests_with(&self, is_wanted: impl Fn(Option<Limitation>) -> bool) -> Vec<Test> {
        self.tests
            .iter()
            .filter(|test| is_wanted(self.facts.limitations.get(*test).copied()))
            .cloned()
            .collect()
    }

    /// Gives a limitation to each test that has not passed. Returns false if there is none.
    fn set_aside(&mut self, attempts: &[Attempt], limitation: Limitation) -> bool {
        let mut failed = attempts.iter().filter(|attempt| attempt.failure.is_some()).peekable();
        let has_failures = failed.peek().is_some();
        self.facts.limitations.extend(failed.map(|attempt| (attempt.test.clone(), limitation)));
        has_failures
    }

    /// Runs a list of tests on each client, and returns the attempts in the order of their ends. Tests that take long run
    /// less often, but at least twice.
    fn run(&self, scripts: Vec<Vec<Test>>, conditions: Conditions) -> Result<Vec<Attempt>, String> {
        Ok(self.measure(&scripts, conditions)?.0)
    }

    fn measure(
        &self,
        scripts: &[Vec<Test>],
        conditions: Conditions,
    ) -> Result<(Vec<Attempt>, Extent), String> {
        let longest = scripts.iter().map(Vec::len).max().unwrap_or(0) as u64;
        let expected_ms = (2 * longest * self.facts.total_ms / self.tests.len() as u64).min(SEED_MS);
        for duration_ms in DURATIONS_MS.into_iter().filter(|duration_ms| *duration_ms >= expected_ms) {
            let outcome = (self.execute)(&self.plan(scripts, conditions, duration_ms));
            let other =
                outcome.findings.violations().find(|violation| !violation.is_from(CheckKind::Application));
            if let Some(problem) =
                other.map(|violation| violation.message.clone()).or_else(|| outcome.findings.first_gap())
            {
                return Err(format!("the tests cannot run even without faults: {problem}"));
            }
            let attempts = attempts_in(&outcome);
            let all: usize = scripts.iter().map(Vec::len).sum();
            let has_repeated = |test: &Test| {
                attempts.iter().filter(|attempt| attempt.test == *test).count() >= 2 * scripts.len()
            };
            if attempts.len() >= all || duration_ms >= SEED_MS && scripts.iter().flatten().all(has_repeated) {
                return Ok((attempts, Extent { duration_ms, stops: outcome.stops }));
            }
        }
        Err(format!(
            "calibration runs each test several times, which took over {} simulated seconds; select fewer tests",
            DURATION_MS_MAX / 1_000
        ))
    }

    fn plan(&self, scripts: &[Vec<Test>], conditions: Conditions, duration_ms: u64) -> RunSpec {
        let longest = scripts.iter().map(Vec::len).max().unwrap_or(0);
        let mut plan = self.calibration.plan_without_faults(
            CLIENTS,
            u32::try_from(longest).expect("few tests"),
            duration_ms,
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
        plan.config.rules.clients.slow_clients = conditions != Conditions::Alone;
        if conditions == Conditions::Slow {
            let (min_ms, max_ms) = SLOW_MS;
            let delay = LinkFaultSpec::Delay { links: Links::Servers, min_ms, max_ms, kinds: Vec::new() };
            add_fault(&mut plan, (0, duration_ms), None, delay.into());
        }
        plan
    }
}

fn attempts_in(outcome: &RunResult) -> Vec<Attempt> {
    let (mut attempts, mut began) = (Vec::new(), BTreeMap::new());
    for line @ HistoryLine { process, kind, time, .. } in &outcome.lines {
        let Actor::Process(process) = process else { continue };
        if *kind == "invoke" {
            began.insert(process, time);
        } else if !line.f.is_empty() {
            let violation = line.value.get("violation").and_then(|text| text.as_str()).map(String::from);
            attempts.push(Attempt {
                test: line.f.as_str().into(),
                duration_ms: (time - began[process]) / 1_000_000,
                failure: violation.or_else(|| line.error.clone()),
                is_skipped: *kind == "fail",
            });
        }
    }
    attempts
}
