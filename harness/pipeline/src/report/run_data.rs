//! Converts a run into report data.
//!
//! The history contains one line per event. Each invocation becomes an operation, and violations refer to operations by
//! index.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use squall_checker::{OpId, OperationCounts, ProcessId, Violation};
use squall_engine::facts::{ServerEvent, TraceStep};
use squall_engine::nemesis::FaultSpec;
use squall_engine::trial::{Actor, FaultEpisode, HistoryLine, RunResult, RunSettings, RunSpec};
use squall_model::breach::breach_name;
use squall_model::protocols::Mode;
use squall_report::data::{
    CheckSummary, FaultSpan, MessageCount, Meta, NodeMark, OperationOutcome, PhaseSpan, Picture,
    ReportOperation, ReportTime, SCHEMA, Statistics,
};
use squall_report::{EventType, Explanation, PageData, PlanSize, RunEvent, pluralize, render_page, words};

use super::event_order::event_order;
use super::picture::picture;
use super::stated_roles::stated_roles;
use crate::explanation::{
    attempts, calls_of_clients, fault_in_words, run_events, shown_detail, with_clients, write_path,
};
use crate::observed::log_line::server_line;
use crate::observed::roles::{are_programs, role_marks};
use crate::store::spec_text;
use crate::summary::failure_in_words;

/// Whether a run is unshrunk, the input of shrinking or its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shrinking {
    /// The run has not been shrunk.
    None,
    /// This is the original run, and its directory contains the shrunk version.
    Original,
    /// This is a shrunk run. Contains the size of the original plan.
    Result(PlanSize),
}

/// Returns the HTML report of a run. `replay` is the command that replays [the page](crate::invocation::PAGE), and `programs` is
/// [`TestedSystem::name`](crate::experiment::TestedSystem::name).
pub fn run_page(
    plan: &RunSpec,
    outcome: &RunResult,
    explanation: Option<Explanation>,
    shrinking: Shrinking,
    replay: &str,
    programs: Option<&str>,
) -> String {
    let mut data = run_data(plan, outcome, replay);
    let nodes = pluralize(plan.config.nodes.into(), "node");
    data.system = programs.map(|name| format!("{name}, {nodes}"));
    if plan.config.system().is_in_squall {
        data.system = Some(format!("built-in cluster ({}), {nodes}", plan.config.mode));
    }
    for (mark, event) in data.node_events.iter_mut().zip(&outcome.node_events) {
        // The output of a client, or Squall's note on a disk error, is no line of the server's own log.
        if event.what.is_log() && server_line(&event.what).is_none() {
            mark.kind = "other-log".into();
        }
    }
    data.words = operation_words(&plan.config, outcome, &data.operations);
    let is_mode = |mode: Mode| mode.name() == plan.config.mode.name();
    data.has_ballots = is_mode(Mode::Paxos) || is_mode(Mode::Sharded);
    data.has_connections = are_programs(outcome);
    let has_exact_roles = !data.has_connections
        && outcome.node_events.iter().any(|event| event.what.kind() == "leader-elected");
    data.roles = (!has_exact_roles && !is_mode(Mode::PrimaryBackup)).then(|| role_marks(outcome));
    if let Some(explanation) = &explanation {
        let mut events = run_events(&plan.config, outcome);
        if is_mode(Mode::PrimaryBackup) {
            events.retain(|event| !["leader-elected", "role-unknown"].contains(&event.kind.as_str()));
        }
        if is_mode(Mode::PrimaryBackup) || is_mode(Mode::Sharded) {
            data.roles = Some(stated_roles(&events));
        }
        let order = event_order(outcome, &events, data.roles.as_deref().unwrap_or_default(), &data.faults);
        let picture =
            Picture { order, ..picture(&plan.config, outcome, &mut events, explanation, &data.operations) };
        data.labels = labels(outcome, &events, &picture);
        data.write_path = write_path(&plan.config, outcome);
        data.picture = Some(picture);
    }
    data.explanation = explanation;
    data.plan = Some(spec_text(plan));
    match shrinking {
        Shrinking::None => {}
        Shrinking::Original => data.meta.has_shrunk_run = true,
        Shrinking::Result(size) => data.meta.shrunk_from = Some(size),
    }
    #[cfg(feature = "programs")]
    let figures = crate::figures::figures(&plan.config, outcome)
        .map(|figures| super::figures::section(&figures, outcome))
        .or_else(|| super::figures::futures_section(outcome));
    #[cfg(not(feature = "programs"))]
    let figures = None;
    data.plots = figures;
    render_page(&data)
}

/// Words each operation as the explanation does.
fn operation_words(config: &RunSettings, outcome: &RunResult, operations: &[ReportOperation]) -> Vec<String> {
    if config.clients == 0 {
        return Vec::new();
    }
    let mut calls: BTreeMap<u64, _> =
        (0..).zip(calls_of_clients(config, outcome).into_iter().map(Vec::into_iter)).collect();
    let worded = |operation: &ReportOperation| match calls.get_mut(&operation.client).and_then(Iterator::next)
    {
        Some(call) => words::of_run(operation, &call),
        None => words::from_fields(operation),
    };
    operations.iter().map(worded).collect()
}

/// Returns the labels of the messages in `picture`, by event id. `events` are all events of the run.
fn labels(outcome: &RunResult, events: &[RunEvent], picture: &Picture) -> BTreeMap<usize, String> {
    let shown: BTreeSet<usize> = picture.events.iter().map(|event| event.id).collect();
    // The messages that servers send have the same order in the trace and among the events.
    let is_server = |node: &String| outcome.nodes.contains(node);
    let entries =
        outcome.trace.iter().filter(|entry| entry.what == TraceStep::Send && is_server(&entry.node));
    let sends = events.iter().filter(|event| event.event_type == EventType::Send && is_server(&event.node));
    let pairs = entries.zip(sends).filter(|(_, event)| shown.contains(&event.id));
    pairs.filter_map(|(entry, event)| Some((event.id, entry.label()?.to_owned()))).collect()
}

/// Builds the report data for a run. `replay` is the command that replays the plan.
pub fn run_data(plan: &RunSpec, outcome: &RunResult, replay: &str) -> PageData {
    let config = &plan.config;
    let clients = u64::from(config.clients);
    let mut operations = operations(&outcome.lines, clients);
    for (operation, attempts) in operations.iter_mut().zip(attempts(config, outcome)) {
        operation.attempts = Some(attempts.asked.join(", ")).filter(|asked| !asked.is_empty());
        operation.node = attempts.answered.or(operation.node.take());
    }
    let squall_engine::trial::OperationCounts { ok, fail, info } = outcome.operations;
    let count = |number| usize::try_from(number).unwrap_or(usize::MAX);
    let meta = Meta {
        schema: SCHEMA,
        version: env!("CARGO_PKG_VERSION").into(),
        verdict: outcome.verdict(),
        seed: Some(format!("{:#x}", plan.seed)),
        plan_digest: None,
        trace_digest: Some(outcome.digest.clone()),
        replay: Some(replay.into()),
        mode: Some(format!("{}, {}", config.mode.label(), pluralize(u64::from(config.nodes), "node"))),
        workload: config.workload.clone(),
        nemesis: Some(config.nemesis.clone()),
        bugs: config.bugs.iter().map(ToString::to_string).collect(),
        checks: outcome.all_checks().iter().map(CheckSummary::from).collect(),
        simulated_us: outcome.simulated_us,
        counts: OperationCounts { ok: count(ok), fail: count(fail), info: count(info) },
        messages: Some(outcome.messages.iter().map(|(_, counts)| counts.sent).sum()),
        shrunk_from: None,
        has_shrunk_run: false,
        phases: phases(outcome),
    };
    PageData {
        complaint: outcome
            .findings
            .violations()
            .next()
            .map(|first| failure_in_words(&config.workload_choice(), first)),
        operations,
        faults: faults(outcome),
        node_events: node_events(outcome),
        nodes: outcome.nodes.clone(),
        violations: outcome.findings.violations().map(|violation| in_words(violation, clients)).collect(),
        statistics: Statistics { messages: messages(outcome) },
        ..PageData::new(meta)
    }
}

/// Rewords a violation to match the rest of the report: client numbers instead of processes, and readable invariant
/// names.
fn in_words(violation: &Violation, clients: u64) -> Violation {
    let mut named = violation.clone();
    let reasons = named.edges.iter_mut().map(|edge| &mut edge.reason);
    for text in named.steps.iter_mut().chain(reasons).chain([&mut named.message]) {
        *text = with_clients(text, clients);
    }
    named.kind = breach_name(&violation.kind).unwrap_or(&violation.kind).into();
    named
}

fn phases(outcome: &RunResult) -> Vec<PhaseSpan> {
    let ends = outcome.phases.iter().skip(1).map(|(_, began)| *began).chain([outcome.simulated_us]);
    let phase = |((phase, start_us), end_us): (&(squall_engine::trial::RunPhase, u64), u64)| PhaseSpan {
        name: format!("{phase:?}").to_lowercase(),
        start_us: *start_us,
        end_us: end_us.max(*start_us),
    };
    outcome.phases.iter().zip(ends).map(phase).filter(|phase| phase.name != "done").collect()
}

fn faults(outcome: &RunResult) -> Vec<FaultSpan> {
    let span = |fault: &FaultEpisode| FaultSpan {
        id: fault.id,
        family: fault.family.name().into(),
        kind: fault.fault.as_ref().map_or("fault", FaultSpec::name).into(),
        description: if fault.withheld.is_some() {
            fault.description.clone()
        } else {
            fault_in_words(fault, &outcome.nodes)
        },
        start_us: outcome.acting_times(fault).0,
        end_us: outcome.acting_times(fault).1,
        targets: fault.targets.clone(),
        effective: fault.effective,
        withheld: fault.withheld.clone(),
    };
    outcome.faults.iter().map(span).collect()
}

fn node_events(outcome: &RunResult) -> Vec<NodeMark> {
    // Node events and history lines are numbered separately. If their times are equal, node events come first.
    let event = |(sequence, event): (usize, &ServerEvent)| NodeMark {
        at: ReportTime { time_us: event.time_us, sequence: sequence as u64 },
        node: outcome.nodes.get(event.server).cloned().unwrap_or_default(),
        kind: event.what.kind().into(),
        ballot: None,
        detail: shown_detail(event),
    };
    outcome.node_events.iter().enumerate().map(event).collect()
}

fn messages(outcome: &RunResult) -> Vec<MessageCount> {
    let count = |(kind, counts): &(String, squall_engine::sim::MessageCounts)| MessageCount {
        kind: kind.clone(),
        sent: counts.sent,
        dropped: counts.dropped,
        delayed: counts.delayed,
        duplicated: counts.duplicated,
    };
    outcome.messages.iter().map(count).collect()
}

/// Formats a JSON value, with null as an empty string.
fn value_text(value: &Value) -> String {
    if value.is_null() { String::new() } else { value.to_string() }
}

/// Pairs invocations with completions to form operations, in invocation order.
fn operations(lines: &[HistoryLine], clients: u64) -> Vec<ReportOperation> {
    let mut operations: Vec<ReportOperation> = Vec::new();
    let mut open: BTreeMap<u64, usize> = BTreeMap::new();
    for line in lines {
        let Actor::Process(process) = line.process else { continue };
        let at = ReportTime { time_us: line.time / 1_000, sequence: line.index as u64 };
        let outcome = match line.kind {
            "invoke" => {
                open.insert(process, operations.len());
                let own = crate::explanation::own_operation(line);
                operations.push(ReportOperation {
                    id: OpId(u32::try_from(operations.len()).expect("histories are bounded")),
                    process: ProcessId(process),
                    client: process % clients.max(1),
                    function: own.clone().unwrap_or_else(|| line.f.clone()),
                    key: line.key.clone(),
                    input: if own.is_some() { String::new() } else { value_text(&line.value) },
                    output: None,
                    invoke: at,
                    complete: None,
                    outcome: OperationOutcome::Info,
                    error: None,
                    node: line.node.clone(),
                    attempts: None,
                });
                continue;
            }
            "ok" => OperationOutcome::Ok,
            "fail" => OperationOutcome::Fail,
            _ => OperationOutcome::Info,
        };
        let Some(index) = open.remove(&process) else { continue };
        let operation = &mut operations[index];
        operation.complete = Some(at);
        operation.outcome = outcome;
        operation.error = line.error.clone();
        if outcome == OperationOutcome::Ok && (line.f == "read" || value_text(&line.value) != operation.input)
        {
            operation.output = Some(if line.value.is_null() { "nil".into() } else { line.value.to_string() });
        } else if outcome == OperationOutcome::Fail && line.error.as_deref() == Some("precondition") {
            operation.output = Some(value_text(&line.value));
        }
    }
    operations
}
