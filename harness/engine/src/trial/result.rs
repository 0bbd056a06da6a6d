//! The result of a run: its findings, its history, and all other data that an explanation or a report shows.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use squall_checker::{CheckOutcome, Verdict, Violation, ViolationKind};
use squall_model::code_coverage::CodeCoverage;
use squall_workloads::test_call::TestCall;

use crate::facts::{
    Assertion, Check, CheckResults, CheckState, Findings, MinorEvent, RecordingCuts, Remedy, ServerEvent,
    ServerEventKind, StoredValues, TraceEvent, Unmet,
};
use crate::nemesis::{Family, FaultSpec, TriggerEvent};
use crate::sim::{Coverage, MessageCounts};

use super::counterfactual::{Comparison, Counterfactual};
use super::crash_point_kinds::CrashPointKinds;
use super::phase::RunPhase;
use super::recorder::{Actor, HistoryLine};

/// The result of a run. The history and trace are stored in separate files, and coverage is not stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunResult {
    /// The findings that determine the verdict.
    pub findings: Findings,
    /// The result of each check of the history.
    pub checks: Vec<CheckOutcome>,
    /// How every check has ended, including those of the history. Results from earlier releases have none.
    #[serde(default, skip_serializing_if = "CheckResults::is_empty")]
    pub check_results: CheckResults,
    /// The digest of all events, in hexadecimal. Identical runs have the same digest.
    pub digest: String,
    /// The number of operations that succeeded, failed, and ended with an unknown outcome.
    pub operations: OperationCounts,
    /// The faults, in the order in which they began.
    pub faults: Vec<FaultEpisode>,
    /// True if a fault occurred that the system is not expected to survive.
    pub outside_model: bool,
    /// The phases of the run, each with its start in simulated microseconds.
    pub phases: Vec<(RunPhase, u64)>,
    /// The duration of the run, in simulated microseconds.
    pub simulated_us: u64,
    /// Two recovery times, in simulated microseconds since the faults ended: until the first operation succeeded, and
    /// until all required operations had succeeded.
    pub recovery_us: Option<(u64, u64)>,
    /// The history: the invocations and completions of operations, and the faults.
    #[serde(skip)]
    pub lines: Vec<HistoryLine>,
    /// The indexes of the lines that invoke or complete a write, in order. Results from earlier releases have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_lines: Option<Vec<usize>>,
    /// Crashes, elections and other notable events of nodes.
    pub node_events: Vec<ServerEvent>,
    /// The events of servers that only the plan generator needs.
    #[serde(skip)]
    pub minor_events: Vec<MinorEvent>,
    /// The finished calls of a project's existing tests, which calibration and control runs need.
    #[serde(skip)]
    pub test_calls: Vec<TestCall>,
    /// The names of the servers.
    pub nodes: Vec<String>,
    /// Message counts by message kind.
    pub messages: Vec<(String, MessageCounts)>,
    /// A one-line description of each server's final state.
    pub node_states: Vec<String>,
    /// The events and states that the run covered. Empty for a user's system.
    #[serde(skip)]
    pub coverage: Coverage,
    /// Every message and event of the run, if it recorded a trace.
    #[serde(skip)]
    pub trace: Vec<TraceEvent>,
    /// The parts that the trace and the server events lack, because they reached a limit.
    #[serde(default, skip_serializing_if = "RecordingCuts::is_empty")]
    pub cuts: RecordingCuts,
    /// The CPU time used by the threads and programs that the run spawned.
    #[serde(skip)]
    pub cpu_time: Duration,
    /// True if the run restored a snapshot or tried to take one. Its result must then be confirmed by a run from boot.
    #[serde(skip)]
    pub uses_snapshots: bool,
    /// True if a server had breakpoints for code coverage. A failure must then be confirmed by a run without them.
    #[serde(skip)]
    pub has_breakpoints: bool,
    /// True if the limit on messages between servers has ended the run.
    #[serde(skip)]
    pub has_too_many_messages: bool,
    /// The number of syscall stops in traced programs since they booted.
    #[serde(skip)]
    pub stops: u64,
    /// False if the run may not be reproducible, because its programs ran in real time or one was preempted while
    /// computing.
    pub is_repeatable: bool,
    /// The digest of all programs' system calls, or 0 if the run had no programs. It is separate from `digest` because
    /// a language runtime may read different files on another machine or once its caches are warm.
    pub calls_digest: u64,
    /// The number of datagrams that turmoil has carried for the simulated world; 0 in every other simulator.
    pub turmoil_datagrams: u64,
    /// The host files that programs read or executed.
    #[serde(skip)]
    pub files_read: BTreeSet<PathBuf>,
    /// Counts of the crashes, leader changes and other events that real servers went through. `None` for other systems.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activity: Option<ServerActivity>,
    /// The counterfactual change that made this failing plan pass, if follow-up runs found one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<Counterfactual>,
    /// The runs that confirmed `proof`. Results from earlier releases have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comparison: Option<Comparison>,
    /// True if the plan also failed in a counterfactual run in which power losses discarded nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fails_without_loss: bool,
    /// True if this is the run of a shrunk plan, so that each of its faults belongs to the explanation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_shrunk: bool,
    /// The written values in the servers' files, if the run searched for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_values: Option<StoredValues>,
    /// The results of branching off this failing run at several checkpoints, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub futures: Vec<BranchResults>,
    /// The code of native servers that this run has reached, if its context asked for that.
    #[serde(skip)]
    pub code_coverage: Option<CodeCoverage>,
    /// The functions in which this failing run took a path that passing runs did not. Only stored results of 0.1.1 have
    /// any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leads: Vec<CodeLead>,
}

/// A function with code that only a failing run has reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CodeLead {
    pub function: String,
    /// The source file and the first such line, if the executable has line information.
    pub place: Option<(String, u32)>,
}

/// The results of runs that replay a failure up to a checkpoint, then continue with new randomness and no new faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BranchResults {
    /// The checkpoint time, in milliseconds since the start of the run.
    pub from_ms: u64,
    /// The number of runs that branched off at the checkpoint.
    pub runs: u8,
    /// The number of branched runs that failed in the same way as the original.
    pub failing: u8,
}

/// Counts of bug-prone events that servers went through, such as crashes and leader changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerActivity {
    /// The number of leader changes. `None` for a single server, or if the cluster file does not identify the leader.
    pub leader_changes: Option<u64>,
    /// The number of log lines in which a server has announced that it is the leader.
    pub logged_elections: u64,
    /// True if the replicas' own states were compared. Only earlier releases have written it; later ones have that check's result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_compared_replicas: Option<bool>,
    /// The number of individual server crashes.
    pub crashes: u64,
    /// The number of faults that fired at a crash point and had an effect.
    #[serde(rename = "faults_at_rare_calls")]
    pub faults_at_crash_points: u64,
    /// The number of maintenance commands that started.
    pub maintenance_begun: u64,
    /// The number of maintenance commands that succeeded.
    pub maintenance_done: u64,
    /// The number of maintenance commands that ended with an error, which excludes those that a crash killed.
    #[serde(default)]
    pub maintenance_failed: u64,
    /// The number of operator actions that started.
    pub actions_begun: u64,
    /// The number of operator actions that succeeded.
    pub actions_done: u64,
    /// True if the run resumed from a snapshot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_resumed: bool,
    /// True if the run booted from scratch because the servers cannot be snapshotted. A note reports the reason.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lacks_snapshot: bool,
    /// True if the run booted from scratch, after the same plan had run differently with a snapshot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub differs_from_snapshot: bool,
    /// The crash point kinds that were seen. Tracked only in runs with a crash point trigger.
    #[serde(skip_serializing_if = "CrashPointKinds::is_empty")]
    pub calls_seen: CrashPointKinds,
    /// The crash point kinds at which a server was crashed.
    #[serde(skip_serializing_if = "CrashPointKinds::is_empty")]
    pub calls_crashed: CrashPointKinds,
}

/// The number of operations that succeeded, failed, and ended with an unknown outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationCounts {
    /// The number of operations that succeeded.
    pub ok: u64,
    /// The number of operations that failed and had no effect, such as a compare-and-set that found a different value.
    pub fail: u64,
    /// The number of indeterminate operations, which may have taken effect.
    pub info: u64,
}

/// A fault as it occurred in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultEpisode {
    /// The id of the fault in the plan.
    pub id: u32,
    /// The fault with its resolved targets, or as planned if it was withheld. `None` if an old record does not include
    /// it.
    pub fault: Option<FaultSpec>,
    /// The family to which the fault belongs.
    pub family: Family,
    /// A description of the fault that names its resolved targets, such as the server that was leader at the time.
    pub description: String,
    /// The names of the servers and clients that the fault targeted. Empty if it affected the whole network.
    pub targets: Vec<String>,
    /// The time at which the fault began, in simulated microseconds.
    pub start_us: u64,
    /// The time at which the fault ended, in simulated microseconds; `None` if it lasted until the end of the run.
    pub end_us: Option<u64>,
    /// The number of messages, inputs and operations that the fault affected.
    pub effective: u64,
    /// Why the fault was withheld, or `None` if it was injected.
    pub withheld: Option<String>,
    /// The fault's trigger event, or `None` for a fault with a fixed start time.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "cue")]
    pub trigger: Option<TriggerEvent>,
}

impl RunResult {
    /// Returns true if the run used snapshots or breakpoints, neither of which may decide a verdict.
    pub fn needs_confirmation(&self) -> bool {
        self.uses_snapshots || self.has_breakpoints
    }

    /// Returns the first event that a fault caused in the instant of its injection, such as a crash.
    ///
    /// The nemesis acts between two steps of the simulation. A fault is recorded with the time of the next step, whose
    /// messages it affects, but what it does to a server at once has the time of the previous one.
    pub fn immediate_effect(&self, fault: &FaultEpisode) -> Option<&ServerEvent> {
        if fault.withheld.is_some()
            || matches!(fault.family, Family::Partition | Family::Link | Family::Clock)
        {
            return None;
        }
        let previous_us = fault.start_us.checked_sub(1_000)?;
        self.node_events.iter().filter(|event| event.time_us == previous_us).find(|event| {
            let is_effect = matches!(
                event.what,
                ServerEventKind::Crash { .. } | ServerEventKind::Pause | ServerEventKind::DiskDamage { .. }
            );
            is_effect && self.nodes.get(event.server).is_some_and(|node| fault.targets.contains(node))
        })
    }

    /// Returns the times at which a fault began and ceased to act, on the clock of the servers' events.
    pub fn acting_times(&self, fault: &FaultEpisode) -> (u64, Option<u64>) {
        let early_us = self.immediate_effect(fault).map_or(0, |effect| fault.start_us - effect.time_us);
        (fault.start_us - early_us, fault.end_us.map(|end_us| end_us.saturating_sub(early_us)))
    }

    /// Returns the time at which the history showed the first violation: the end of its last operation or, for a hang, the
    /// last success.
    pub fn violation_us(&self) -> Option<u64> {
        let violation = self.first_violation()?;
        if violation.is(ViolationKind::Hang) {
            return Some(
                self.lines.iter().rfind(|line| line.kind == "ok").map_or(0, |line| line.time / 1_000),
            );
        }
        let (mut invocations, mut open, mut last_us) = (0.., BTreeSet::new(), None);
        let named: BTreeSet<usize> = violation.operations.iter().map(|id| id.index()).collect();
        for line in &self.lines {
            let Actor::Process(process) = line.process else { continue };
            let is_named = match line.kind {
                "invoke" => invocations.next().is_some_and(|id| named.contains(&id)) && open.insert(process),
                kind => open.remove(&process) && kind != "info",
            };
            if is_named {
                last_us = Some(line.time / 1_000);
            }
        }
        last_us
    }

    /// Drops the trace entries that are farthest from the violation, until the rest fits in its file.
    pub fn fit_trace_for_storage(&mut self) {
        let violation_us = self.violation_us();
        self.cuts.fit_for_storage(&mut self.trace, &mut self.node_events, violation_us);
    }

    /// Returns true if a line of the history belongs to an operation that is meant to change data.
    pub fn is_write(&self, line: &HistoryLine) -> bool {
        match &self.write_lines {
            Some(indexes) => indexes.binary_search(&line.index).is_ok(),
            None => line.is_named_like_a_write(),
        }
    }

    /// Returns an empty, valid result for a run with the given servers.
    pub fn empty(nodes: Vec<String>) -> Self {
        Self {
            findings: Findings::default(),
            checks: Vec::new(),
            check_results: CheckResults::default(),
            digest: String::new(),
            operations: OperationCounts::default(),
            faults: Vec::new(),
            outside_model: false,
            phases: vec![(RunPhase::Start, 0)],
            simulated_us: 0,
            recovery_us: None,
            lines: Vec::new(),
            write_lines: None,
            node_events: Vec::new(),
            nodes,
            messages: Vec::new(),
            node_states: Vec::new(),
            coverage: Coverage::default(),
            trace: Vec::new(),
            cuts: RecordingCuts::default(),
            cpu_time: Duration::ZERO,
            uses_snapshots: false,
            has_breakpoints: false,
            has_too_many_messages: false,
            stops: 0,
            is_repeatable: true,
            calls_digest: 0,
            turmoil_datagrams: 0,
            files_read: BTreeSet::new(),
            activity: None,
            proof: None,
            comparison: None,
            fails_without_loss: false,
            is_shrunk: false,
            stored_values: None,
            futures: Vec::new(),
            code_coverage: None,
            minor_events: Vec::new(),
            test_calls: Vec::new(),
            leads: Vec::new(),
        }
    }

    /// Returns the verdict of the run.
    pub fn verdict(&self) -> Verdict {
        self.findings.verdict()
    }

    /// Returns the first violation, which explanations and shrinking focus on.
    pub fn first_violation(&self) -> Option<&Violation> {
        self.findings.violations().next()
    }

    /// Returns how every check has ended. None counts as performed if a simulation gap makes the run inconclusive.
    pub fn counted_checks(&self) -> CheckResults {
        let mut results = self.check_results.clone();
        if self.findings.has_gap() {
            for result in &mut results.0 {
                result.state = CheckState::not_performed(Remedy::FixFailure, "the run is inconclusive");
            }
        }
        results
    }

    /// Returns the notes, and a sentence for each unmet assertion. If the run has not failed, the checks that it has not
    /// performed follow.
    pub fn remarks(&self) -> Vec<String> {
        let mut remarks = self.findings.notes();
        if let Some(tests) = self.findings.tests() {
            // The reason for any other verdict comes first.
            let position = if self.verdict() == Verdict::Valid { 0 } else { remarks.len() };
            remarks.splice(position..position, tests.totals().sentences());
        }
        for assertion in self.findings.assertions() {
            remarks.extend(assertion.unmet.map(|unmet| format!("{} {unmet}", assertion.name())));
        }
        if self.verdict() <= Verdict::Vacuous {
            for (check, omission) in self.check_results.omissions() {
                remarks.push(format!("not tested: {check}, because {}", omission.reason));
            }
        }
        remarks.extend(self.cuts.notes());
        remarks
    }

    /// Returns the checks that affect the verdict, plus one per assertion and log rule. An unmet assertion's check is
    /// vacuous.
    pub fn all_checks(&self) -> Vec<CheckOutcome> {
        let mut assertions: Vec<Assertion> = self.findings.assertions().cloned().collect();
        for result in &self.check_results.0 {
            if let Check::LogRule(name) = &result.check {
                let unmet = result.state.omission().map(|_| Unmet::NeverReached);
                assertions.push(Assertion::of_log_rule(name, unmet));
            }
        }
        let of_assertion = |assertion: &Assertion| CheckOutcome {
            check: assertion.name(),
            verdict: if assertion.unmet.is_some() { Verdict::Vacuous } else { Verdict::Valid },
            violations: Vec::new(),
            reason: assertion.unmet.map(|unmet| unmet.to_string()),
            partitions: Vec::new(),
        };
        let of_history = if self.findings.has_gap() { &[] } else { &self.checks[..] };
        of_history.iter().cloned().chain(assertions.iter().map(of_assertion)).collect()
    }

    /// Returns the history as text, with one line per event.
    pub fn history_text(&self) -> String {
        self.lines.iter().map(|line| line.text() + "\n").collect()
    }

    /// Returns the history as JSON Lines, which `squall check` can read.
    pub fn history_jsonl(&self) -> String {
        let json = |line| serde_json::to_string(line).expect("a line is plain data") + "\n";
        self.lines.iter().map(json).collect()
    }

    /// Returns the number of faults that affected at least one message, input or operation.
    pub fn faults_effective(&self) -> usize {
        self.faults.iter().filter(|fault| fault.effective > 0).count()
    }

    /// Returns the number of faults that began, with or without an effect.
    pub fn faults_injected(&self) -> usize {
        self.faults.iter().filter(|fault| fault.withheld.is_none()).count()
    }
}
