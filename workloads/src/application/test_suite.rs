//! A project's existing tests as an application: each test is an operation, which runs only where it is reliable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::declarations::{Declarations, Function};
use super::{Application, ModelProgram};
use crate::test_call::{ErrorResponse, Excuse, TestCall, TestOutcome};

const TESTS_MAX: usize = 1_000;

/// The reason why a test cannot run during faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Limitation {
    Skipped,
    NeedsFreshData,
    NeedsExclusiveData,
    NeedsFastServices,
    NeedsItsOrder,
    MakesNoRequest,
}

impl Limitation {
    /// Returns true if the test can still run alone, after the faults.
    pub fn runs_at_the_end(self) -> bool {
        matches!(self, Self::NeedsExclusiveData | Self::NeedsFastServices)
    }

    /// Returns a clause that can follow "because".
    pub fn reason(self) -> &'static str {
        match self {
            Self::Skipped => "it skips itself",
            Self::NeedsFreshData => "it fails on the data of earlier tests",
            Self::NeedsExclusiveData => "other tests make it fail, so it runs only after the faults",
            Self::NeedsFastServices => "it fails if services are slow, so it runs only after the faults",
            Self::NeedsItsOrder => "it fails if the tests run in another order",
            Self::MakesNoRequest => "it makes no request to a service",
        }
    }
}

/// What runs without faults have shown about the tests.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TestFacts {
    pub limitations: BTreeMap<Arc<str>, Limitation>,
    /// The error responses that each test gets without faults.
    pub usual_errors: BTreeMap<Arc<str>, BTreeSet<ErrorResponse>>,
    /// True if most tests fail when they overlap, so that only one runs at a time.
    pub is_serial: bool,
    /// The durations of the slowest test and of all tests in a row, in simulated milliseconds.
    pub slowest_ms: u64,
    pub total_ms: u64,
    /// The system calls of an average test, including those of the services.
    pub stops_per_test: u64,
}

/// How one run treats the tests.
#[derive(Clone, Debug, Default)]
pub(super) struct TestRules {
    /// The tests that run, but whose results do not count.
    set_aside: Arc<BTreeSet<Arc<str>>>,
}

/// The tests of the current run.
#[derive(Debug, Default)]
pub(super) struct TestsSoFar {
    /// True while a test of a serial suite is running.
    is_busy: bool,
    /// The tests whose latest call may not have cleaned up.
    interrupted: BTreeSet<Arc<str>>,
    was_any_interrupted: bool,
    calls: Vec<TestCall>,
}

impl Application {
    /// Creates the workload for a client whose functions are all tests.
    ///
    /// # Errors
    ///
    /// Returns an error if there are none, or too many.
    pub fn of_tests(mut declarations: Declarations, model: Arc<dyn ModelProgram>) -> Result<Self, String> {
        match declarations.functions.len() {
            0 => return Err("found no tests; name their directory".into()),
            count if count > TESTS_MAX => {
                return Err(format!("found {count} tests; select at most {TESTS_MAX}"));
            }
            _ => {}
        }
        declarations.functions.iter_mut().for_each(|function| function.is_test = true);
        let (calls, tests) = (Arc::default(), Some(Arc::default()));
        Ok(Self {
            declarations: declarations.into(),
            model,
            calls,
            quiet_ms: None,
            tests,
            test_rules: TestRules::default(),
        })
    }

    /// Returns the same tests, of which scripts have only those without a limitation.
    #[must_use]
    pub fn with_test_facts(&self, facts: TestFacts) -> Self {
        let mut declarations = Declarations::clone(&self.declarations);
        for function in &mut declarations.functions {
            function.weight = u32::from(!facts.limitations.contains_key(&function.name));
        }
        Self { declarations: declarations.into(), tests: Some(facts.into()), ..self.clone() }
    }

    /// Returns the same tests, of which these run without deciding the verdict.
    #[must_use]
    pub fn setting_aside(&self, tests: BTreeSet<Arc<str>>) -> Self {
        let test_rules = TestRules { set_aside: tests.into() };
        Self { test_rules, ..self.clone() }
    }

    pub fn is_set_aside(&self, test: &str) -> bool {
        self.test_rules.set_aside.contains(test)
    }

    pub fn test_facts(&self) -> Option<&TestFacts> {
        self.tests.as_deref()
    }

    /// Returns true if the functions are a project's existing tests.
    pub fn has_tests(&self) -> bool {
        self.tests.is_some()
    }

    pub fn has_serial_tests(&self) -> bool {
        self.tests.as_ref().is_some_and(|facts| facts.is_serial)
    }

    /// Returns true if a test must not begin, because another one is still running.
    pub fn is_busy(&self) -> bool {
        self.calls().tests.is_busy
    }

    pub fn note_test_begun(&self) {
        self.calls().tests.is_busy = self.has_serial_tests();
    }

    /// Returns true if a test shares its data with one that may not have cleaned up.
    pub fn may_meet_leftovers(&self, test: &str) -> bool {
        let limitation = self.tests.as_ref().and_then(|facts| facts.limitations.get(test));
        let tests = &self.calls().tests;
        if self.has_serial_tests() {
            !tests.interrupted.is_empty()
        } else {
            // The other tests have data of their own, so a later call of theirs does not remove it.
            self.has_tests()
                && limitation == Some(&Limitation::NeedsExclusiveData)
                && tests.was_any_interrupted
        }
    }

    /// Records a call. `is_clean` is true if the test has passed, and nothing can have kept it from cleaning up.
    pub fn note_test_ended(&self, call: TestCall, is_clean: bool) {
        let tests = &mut self.calls().tests;
        if is_clean {
            tests.interrupted.remove(&call.test);
        } else if tests.is_busy {
            tests.interrupted.insert(call.test.clone());
        }
        tests.was_any_interrupted |= !is_clean && !call.is_required && call.outcome != TestOutcome::Skipped;
        tests.is_busy = false;
        tests.calls.push(call);
    }

    /// Drains and returns the calls that have ended.
    pub fn take_test_calls(&self) -> Vec<TestCall> {
        std::mem::take(&mut self.calls().tests.calls)
    }

    pub fn limitation(&self, test: &Function) -> Option<Limitation> {
        self.tests.as_ref()?.limitations.get(&test.name).copied()
    }

    /// Returns the tests of a serial suite that may still have to clean up.
    pub(super) fn interrupted_tests(&self) -> Vec<&Function> {
        self.calls().tests.interrupted.iter().map(|test| self.function(test)).collect()
    }

    /// Returns the interrupted test of a serial suite that runs in place of the next step, because every failure is
    /// excused until it has cleaned up.
    pub(super) fn test_to_repeat(&self) -> Option<Arc<str>> {
        let tests = &self.calls().tests;
        // A test that fails on its own leftovers needs another one to remove them.
        let is_stuck = tests.calls.last().is_some_and(|call| {
            call.outcome != TestOutcome::Passed && call.excuse == Some(Excuse::Leftovers)
        });
        if is_stuck || !self.has_tests() {
            return None;
        }
        tests.interrupted.iter().find(|test| !self.is_set_aside(test)).cloned()
    }

    /// Returns the tests that run one by one at the very end.
    pub(super) fn last_tests(&self) -> impl Iterator<Item = &Function> {
        self.declarations
            .functions
            .iter()
            .filter(|test| self.limitation(test).is_some_and(Limitation::runs_at_the_end))
    }
}
