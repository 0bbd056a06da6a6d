//! The stable functions that run a [`Plan`] or process its [`Outcome`].

use std::cell::RefCell;
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use squall_checker::Violation;
use squall_workloads::Workload;
use squall_workloads::choice::WorkloadChoice;

use super::outcome::Outcome;
use super::plan::{Plan, RunConfig};
use crate::trial::record::{RunLine, RunRecord};
use crate::trial::run_summary::{ResultSummary, failed_check};
use crate::trial::{
    CallRecord, Debugger, DebuggerStop, Explanation, RecordedCall, Recovery, RunContext, RunOptions,
    RunResult, RunSpec, SystemUnderTest, TrialRules,
};

thread_local! {
    /// The observers for runs that are started through the stable API on this thread.
    static CALLS: RefCell<Option<CallRecord>> = const { RefCell::new(None) };
    static DEBUGGER: RefCell<Option<DebuggerStop>> = const { RefCell::new(None) };
}

/// Calls `run`, which starts a run, and returns the first million system calls that its programs make.
pub fn record_calls(run: impl FnOnce()) -> Vec<RecordedCall> {
    let record = CallRecord::default();
    CALLS.set(Some(record.clone()));
    run();
    CALLS.set(None);
    record.take()
}

/// Calls `run`, which starts a run. In the first time slice of `node` (numbered from 1) at or after `at`, the node's
/// program is handed to `debugger` and the run ends.
pub fn with_debugger<R>(node: u64, at: Duration, debugger: Debugger, run: impl FnOnce() -> R) -> R {
    DEBUGGER.set(Some(DebuggerStop::new(node, at, debugger)));
    let result = run();
    DEBUGGER.set(None);
    result
}

/// Returns the context for a run started through the stable API.
pub fn context(options: RunOptions) -> RunContext {
    RunContext {
        snapshots: crate::trial::SnapshotUse::None,
        calls: CALLS.with_borrow(Clone::clone),
        debugger: DEBUGGER.with_borrow(Clone::clone),
        ..options.into()
    }
}

/// Calls `run`, which starts a run through the stable API, with the observers of `context` attached.
pub fn observed_by<R>(context: &RunContext, run: impl FnOnce() -> R) -> R {
    let before = (CALLS.replace(context.calls.clone()), DEBUGGER.replace(context.debugger.clone()));
    let result = run();
    CALLS.set(before.0);
    DEBUGGER.set(before.1);
    result
}

/// Runs a [`Plan`] by delegating to `run_spec`. Systems that override `run_spec` use this to implement `run_by`.
pub fn run_plan<W: Workload>(
    system: &impl SystemUnderTest<W>,
    workload: &W,
    plan: &Plan<W::Step>,
    options: RunOptions,
    rules: &TrialRules,
) -> Outcome {
    let mut spec = RunSpec::from(plan.clone());
    let own = &mut spec.config.rules;
    own.strict_disks = rules.has_strict_disks;
    (own.checks.start_ms, own.checks.final_reads_ms) = (Some(rules.start_ms), Some(rules.final_reads_ms));
    system.run_spec(workload, &spec, &RunContext { rules: rules.clone(), ..context(options) }).into()
}

/// Implements `run_spec` for a user's system that implements only the stable methods.
pub(crate) fn run_spec<W: Workload>(
    system: &(impl SystemUnderTest<W> + ?Sized),
    workload: &W,
    spec: &RunSpec<W::Step>,
    context: &RunContext,
) -> RunResult {
    let own = spec.config.rules;
    let rules = TrialRules {
        has_strict_disks: own.strict_disks,
        start_ms: own.start_ms(),
        final_reads_ms: own.final_reads_ms(),
        ..context.rules.clone()
    };
    observed_by(context, || system.run_by(workload, &spec.clone().into(), context.options, &rules)).into()
}

/// Generates the stable `run` and `run_by` methods for a system that implements `run_spec`.
#[doc(hidden)]
#[macro_export]
macro_rules! released_run_functions {
    ($workload:ty) => {
        // Inline functions are compiled only for programs that call them, which Squall does not.
        #[inline]
        fn run(
            &self,
            workload: &$workload,
            plan: &$crate::trial::Plan<<$workload as ::squall_workloads::Workload>::Step>,
            options: $crate::trial::RunOptions,
        ) -> $crate::trial::Outcome {
            $crate::compat::runs::run_plan(self, workload, plan, options, &Default::default())
        }

        #[inline]
        fn run_by(
            &self,
            workload: &$workload,
            plan: &$crate::trial::Plan<<$workload as ::squall_workloads::Workload>::Step>,
            options: $crate::trial::RunOptions,
            rules: &$crate::trial::TrialRules,
        ) -> $crate::trial::Outcome {
            $crate::compat::runs::run_plan(self, workload, plan, options, rules)
        }
    };
}

/// Returns the recovery time after each group of overlapping faults, in chronological order.
pub fn recoveries(outcome: &Outcome) -> Vec<Recovery> {
    RunResult::from(outcome.clone()).recoveries()
}

impl RunLine {
    /// Creates the summary of a run that has not been stored.
    pub fn new(config: &RunConfig, seed: u64, outcome: &Outcome, elapsed_ms: u64, replay: String) -> Self {
        Self::from_result(&config.settings(), seed, &outcome.clone().into(), elapsed_ms, replay)
    }
}

impl RunRecord {
    /// Creates the content of `run.json` for a run.
    pub fn new(build: String, started: String, run: RunLine, config: RunConfig, outcome: &Outcome) -> Self {
        Self::from_result(build, started, run, &config.into(), &outcome.clone().into())
    }
}

/// Describes a failed check, as the phrase that follows the workload name in a summary.
#[doc(hidden)]
pub fn complaint(workload: &str, violation: &Violation) -> String {
    failed_check(&WorkloadChoice::parse(workload), violation)
}

/// Formats a run as a short summary.
#[derive(Clone, Copy, Debug)]
pub struct RunSummary<'a> {
    /// The configuration of the run.
    pub config: &'a RunConfig,
    /// The seed that generated the plan.
    pub seed: u64,
    /// The outcome of the run, which the summary describes.
    pub outcome: &'a Outcome,
    /// The directory with the report and the plan, if the run was stored.
    pub results: Option<&'a str>,
    /// A description of the shrunk plan's size, if the plan was shrunk.
    pub shrunk: Option<&'a str>,
    /// The failure explanation. If present, it is shown instead of the violations.
    pub story: Option<&'a Explanation>,
}

impl RunSummary<'_> {
    /// Returns the summary's first line, which shows the verdict, check, seed and run size.
    pub fn headline(&self) -> String {
        self.convert(|summary| summary.headline())
    }

    /// Returns one sentence per violation, or per reason for an unknown or vacuous verdict.
    pub fn sentences(&self) -> Vec<String> {
        self.convert(|summary| summary.sentences())
    }

    fn convert<R>(&self, read: impl FnOnce(ResultSummary<'_>) -> R) -> R {
        let Self { config, seed, outcome, results, shrunk, story: explanation } = *self;
        read(ResultSummary {
            config: &config.settings(),
            seed,
            outcome: &outcome.clone().into(),
            results,
            shrunk,
            explanation,
        })
    }
}

impl Display for RunSummary<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.convert(|summary| summary.fmt(f))
    }
}

#[cfg(test)]
mod tests {
    use squall_checker::Verdict;

    use super::*;

    use crate::nemesis::Family;
    use crate::trial::{FaultRecord, OperationCounts};

    fn fault(id: u32) -> FaultRecord {
        FaultRecord {
            id,
            family: Family::Link,
            description: "lose 10% of replies".into(),
            targets: Vec::new(),
            start_us: 0,
            end_us: None,
            effective: 1,
            withheld: None,
        }
    }

    fn outcome(verdict: Verdict, messages: &[&str]) -> Outcome {
        let violation = |message: &&str| Violation {
            check: "exactly-once".into(),
            kind: "duplicated".into(),
            key: Some("k3".into()),
            message: (*message).into(),
            operations: Vec::new(),
            edges: Vec::new(),
            steps: Vec::new(),
            longest_order: Vec::new(),
        };
        Outcome {
            verdict,
            violations: messages.iter().map(violation).collect(),
            remarks: vec!["vacuous: operations that succeeded: 0, at least 100 needed".into()],
            checks: Vec::new(),
            digest: String::new(),
            operations: OperationCounts { ok: 300, fail: 4, info: 8 },
            faults: (0..4).map(fault).collect(),
            outside_model: false,
            phases: Vec::new(),
            simulated_us: 0,
            recovery_us: None,
            lines: Vec::new(),
            node_events: Vec::new(),
            nodes: Vec::new(),
            messages: Vec::new(),
            node_states: Vec::new(),
            coverage: Default::default(),
            trace: Vec::new(),
            processor_time: Default::default(),
            is_repeatable: true,
            calls_digest: 0,
        }
    }

    fn summary(outcome: &Outcome, results: Option<&str>) -> String {
        let config = RunConfig { clients: 8, ..RunConfig::default() };
        RunSummary { config: &config, seed: 0x3f2a, outcome, results, shrunk: None, story: None }.to_string()
    }

    #[test]
    fn the_summary_of_a_failure_names_the_report_and_the_replay_command() {
        let twice =
            "append k3 17 by process 2 was applied twice: read k3 by process 5 returned [4, 17, 9, 17]";
        let text = summary(
            &outcome(Verdict::Invalid, &[twice]),
            Some("results/append/20260712T101500Z-paxos-0x3f2a"),
        );
        insta::assert_snapshot!(text, @r"
        invalid: append is not exactly-once, seed 0x3f2a (paxos, 5 nodes, 8 clients, 312 operations, 4 faults)
          append k3 17 by process 2 was applied twice: read k3 by process 5 returned [4, 17, 9, 17]
          report:    results/append/20260712T101500Z-paxos-0x3f2a/report.html
          replay:    squall replay results/append/20260712T101500Z-paxos-0x3f2a
          keep it:   squall replay results/append/20260712T101500Z-paxos-0x3f2a --save tests/regressions
        ");
    }

    #[test]
    fn the_summary_of_a_shrunk_failure_has_its_new_size() {
        let (outcome, config) = (outcome(Verdict::Invalid, &["one"]), RunConfig::default());
        let shrunk = Some("3 nodes, 2 clients, 4 operations, 1 fault");
        let summary =
            RunSummary { config: &config, seed: 7, outcome: &outcome, results: None, shrunk, story: None };
        insta::assert_snapshot!(summary.headline(), @"invalid: append is not exactly-once, seed 0x7 (paxos, 5 nodes, 10 clients, 312 operations, 4 faults; shrunk to 3 nodes, 2 clients, 4 operations, 1 fault)");
    }

    #[test]
    fn only_the_first_violations_are_listed_each_on_one_line() {
        let outcome = outcome(Verdict::Invalid, &["one", "two\nlines", "three", "four", "five"]);
        insta::assert_snapshot!(summary(&outcome, None), @r"
        invalid: append is not exactly-once, seed 0x3f2a (paxos, 5 nodes, 8 clients, 312 operations, 4 faults)
          one
          two lines
          three
          and 2 more
        ");
    }

    #[test]
    fn a_vacuous_run_has_its_reasons_and_a_valid_run_one_line() {
        let mut vacuous = outcome(Verdict::Vacuous, &[]);
        vacuous.outside_model = true;
        insta::assert_snapshot!(summary(&vacuous, Some("a directory")), @r"
        vacuous: append, seed 0x3f2a (paxos, 5 nodes, 8 clients, 312 operations, 4 faults; outside the fault model)
          vacuous: operations that succeeded: 0, at least 100 needed
          report:    a directory/report.html
          replay:    squall replay 'a directory'
          keep it:   squall replay 'a directory' --save tests/regressions
        ");
        assert_eq!(summary(&outcome(Verdict::Valid, &[]), Some("x")).lines().count(), 1);
    }
}
