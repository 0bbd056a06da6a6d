//! A project's existing tests as an application: each test is an operation, which runs only where it is reliable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::declarations::{Declarations, Function};
use super::{Application, ModelProgram};

const TESTS_MAX: usize = 1_000;

/// The reason why a test cannot run during faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Limitation {
    Skipped,
    NeedsFreshData,
    NeedsExclusiveData,
    NeedsFastServices,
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
        }
    }
}

/// What runs without faults have shown about the tests.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TestFacts {
    pub limitations: BTreeMap<Arc<str>, Limitation>,
    /// True if most tests fail when they overlap, so that only one runs at a time.
    pub is_serial: bool,
    /// The durations of the slowest test and of all tests in a row, in simulated milliseconds.
    pub slowest_ms: u64,
    pub total_ms: u64,
    /// The system calls of an average test, including those of the services.
    pub stops_per_test: u64,
}

/// The state of tests that run one at a time, and may all use the same data.
#[derive(Debug, Default)]
pub(super) struct SerialTests {
    is_busy: bool,
    /// The tests whose latest run may not have cleaned up.
    interrupted: BTreeSet<Arc<str>>,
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
        Ok(Self { declarations: declarations.into(), model, calls, quiet_ms: None, tests })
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

    /// Returns true if the functions are a project's existing tests.
    pub fn has_tests(&self) -> bool {
        self.tests.is_some()
    }

    pub fn has_serial_tests(&self) -> bool {
        self.tests.as_ref().is_some_and(|facts| facts.is_serial)
    }

    /// Returns true if a test must not begin, because another one is still running.
    pub fn is_busy(&self) -> bool {
        self.calls().serial_tests.is_busy
    }

    pub fn note_test_begun(&self) {
        self.calls().serial_tests.is_busy = self.has_serial_tests();
    }

    /// Records whether a test has passed undisturbed. Returns true if it may have met the data of an interrupted test.
    pub fn note_test_ended(&self, test: &Arc<str>, is_clean: bool) -> bool {
        let SerialTests { is_busy, interrupted } = &mut self.calls().serial_tests;
        let may_have_met_leftovers = !interrupted.is_empty();
        if is_clean {
            interrupted.remove(test);
        } else if *is_busy {
            interrupted.insert(test.clone());
        }
        *is_busy = false;
        may_have_met_leftovers
    }

    pub fn limitation(&self, test: &Function) -> Option<Limitation> {
        self.tests.as_ref()?.limitations.get(&test.name).copied()
    }

    /// Returns the tests that run one by one at the very end.
    pub(super) fn last_tests(&self) -> impl Iterator<Item = &Function> {
        self.declarations
            .functions
            .iter()
            .filter(|test| self.limitation(test).is_some_and(Limitation::runs_at_the_end))
    }
}
