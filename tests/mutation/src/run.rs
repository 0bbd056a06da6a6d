//! Builds the instrumented tests once, and runs them for each mutant until one fails. Test modules that never reach a
//! mutant cannot kill it, and are skipped.

#![expect(clippy::disallowed_methods, reason = "a test that hangs is stopped by the wall clock")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use super::copy::Copy;
use super::schemata::Mutant;

/// A test module counts as hung, and therefore failed, once it exceeds its baseline time by this factor plus
/// `SLOWER_BY_MAX`.
const SLOWER_MAX: u32 = 4;
const SLOWER_BY_MAX: Duration = Duration::from_secs(10);
/// The timeout for a test module's baseline run, with no mutant enabled.
const TIME_MAX: Duration = Duration::from_mins(10);
/// The test modules to run and their random case counts, with those that kill the most mutants first. The remaining
/// modules need other directories, are slow, or do not check verdicts.
const MODULES: [(&str, u64); 12] = [
    ("boundaries", 1),
    ("zones", 20_000),
    ("oracle", 20_000),
    ("explanations", 1),
    ("format_judge", 1),
    ("transactions", 15_000),
    ("techniques", 2_000),
    ("other_specifications", 1),
    ("threads", 1),
    ("failed_cas", 3_000),
    ("rows", 2_000),
    ("models", 10_000),
];
/// The number of random cases for the unit tests.
const UNIT_TEST_CASES: u64 = 2_000;

/// The result of running the tests with a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MutantOutcome {
    /// A test failed, or crashed.
    Failed,
    /// A test hung.
    Hung,
    /// No test failed.
    Survived,
}

/// The test suite of the instrumented checker.
pub(crate) struct Suite {
    runs: Vec<TestRun>,
    directory: PathBuf,
}

/// The tests of one module.
struct TestRun {
    program: PathBuf,
    /// The module name, or empty to run every test in the binary.
    module: String,
    /// The number of random cases.
    cases: u64,
}

/// The result of a [`TestRun`] with no mutant enabled.
struct Baseline {
    time: Duration,
    /// The IDs of the mutants whose code the tests execute.
    reached: BTreeSet<usize>,
}

impl Suite {
    /// Builds the tests.
    pub(crate) fn build(copy: &Copy) -> Self {
        let output = Command::new(env!("CARGO"))
            .args([
                "test",
                "--no-run",
                "--message-format=json-render-diagnostics",
                "-p",
                "squall-checker",
                "--lib",
                "--test",
                "all",
            ])
            .current_dir(&copy.root)
            .env("CARGO_TARGET_DIR", copy.root.join("target"))
            // Each mutant adds parentheses, and a warning about them quotes its whole file.
            .env("CARGO_BUILD_WARNINGS", "allow")
            .stderr(Stdio::inherit())
            .output()
            .expect("cargo runs");
        assert!(output.status.success(), "the copy with its mutants does not build");
        let text = String::from_utf8(output.stdout).expect("cargo writes text");
        let (mut unit_tests, mut integration_tests) = (None, None);
        for line in text.lines() {
            let message: serde_json::Value = serde_json::from_str(line).expect("cargo writes JSON");
            if let Some(program) = message["executable"].as_str() {
                let is_integration = message["target"]["name"] == "all";
                *(if is_integration { &mut integration_tests } else { &mut unit_tests }) =
                    Some(PathBuf::from(program));
            }
        }
        let (unit_tests, integration_tests) =
            unit_tests.zip(integration_tests).expect("cargo built both test programs");
        let run = |(module, cases): &(&str, u64)| TestRun {
            program: integration_tests.clone(),
            module: format!("{module}::"),
            cases: *cases,
        };
        let mut runs = vec![TestRun { program: unit_tests, module: String::new(), cases: UNIT_TEST_CASES }];
        runs.extend(MODULES.iter().map(run));
        Self { runs, directory: copy.root.join("checker") }
    }

    /// Checks that the tests pass on unmutated code, and then runs them against the mutants in parallel.
    pub(crate) fn try_all(&self, mutants: &[&Mutant]) -> Vec<MutantOutcome> {
        let baselines = parallel_map(&self.runs, |run| self.baseline(run));
        let fate = |mutant: &&Mutant| {
            let runs = self.runs.iter().zip(&baselines);
            let reaching = runs.filter(|(_, baseline)| baseline.reached.contains(&mutant.number));
            let mut fates = reaching.map(|(run, baseline)| {
                self.outcome_in(run, mutant.number, baseline.time * SLOWER_MAX + SLOWER_BY_MAX)
            });
            fates.find(|fate| *fate != MutantOutcome::Survived).unwrap_or(MutantOutcome::Survived)
        };
        parallel_map(mutants, fate)
    }

    fn baseline(&self, run: &TestRun) -> Baseline {
        fs::write(self.reached_file(run), "").expect("the copy is written");
        let began = Instant::now();
        let fate = self.outcome_in(run, 0, TIME_MAX);
        assert_eq!(fate, MutantOutcome::Survived, "a test of {:?} fails without a mutant", run.module);
        let time = began.elapsed();
        let numbers = fs::read_to_string(self.reached_file(run)).expect("it was written");
        Baseline { time, reached: numbers.lines().map(|number| number.parse().expect("a number")).collect() }
    }

    /// Returns the file in which the tests of a module list the mutants that they reach.
    fn reached_file(&self, run: &TestRun) -> PathBuf {
        self.directory.join(format!("reached-by-{}", run.module.trim_end_matches(':')))
    }

    fn outcome_in(&self, run: &TestRun, mutant: usize, time_max: Duration) -> MutantOutcome {
        let mut child = Command::new(&run.program)
            .arg(&run.module)
            .current_dir(&self.directory)
            .env("SQUALL_MUTANT", mutant.to_string())
            .env("SQUALL_REACHED", self.reached_file(run))
            .env("SQUALL_ORACLE_CASES", run.cases.to_string())
            .env("PROPTEST_CASES", "64")
            .env("RUST_TEST_THREADS", "1")
            .env("RUST_BACKTRACE", "0")
            .env("INSTA_UPDATE", "no")
            .env("INSTA_FORCE_PASS", "0")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("a test program starts");
        let fate = watch(&mut child, Instant::now() + time_max);
        let _ = child.kill();
        let status = child.wait().expect("it ended");
        match fate {
            Some(fate) => fate,
            None if status.success() => MutantOutcome::Survived,
            None => MutantOutcome::Failed,
        }
    }
}

/// Calls a function for each item, on all CPUs, and returns the results in order.
fn parallel_map<T: Sync, R: Send>(items: &[T], call: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let (next, results) = (AtomicUsize::new(0), Mutex::new(BTreeMap::new()));
    let workers = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let Some(item) = items.get(at) else { break };
                    let result = call(item);
                    results.lock().unwrap_or_else(PoisonError::into_inner).insert(at, result);
                }
            });
        }
    });
    results.into_inner().unwrap_or_else(PoisonError::into_inner).into_values().collect()
}

/// Reads test output until a test fails or hangs. Returns `None` if the output ends first.
fn watch(child: &mut Child, end: Instant) -> Option<MutantOutcome> {
    let stdout = child.stdout.take().expect("it is piped");
    let (sender, receiver) = channel();
    thread::spawn(move || {
        for line in BufReader::new(stdout).split(b'\n').map_while(Result::ok) {
            if sender.send(line).is_err() {
                return;
            }
        }
    });
    loop {
        match receiver.recv_timeout(end.saturating_duration_since(Instant::now())) {
            Ok(line) if line.ends_with(b"FAILED") => return Some(MutantOutcome::Failed),
            Ok(_) => {}
            Err(RecvTimeoutError::Timeout) => return Some(MutantOutcome::Hung),
            Err(RecvTimeoutError::Disconnected) => return None,
        }
    }
}
