//! Reconstructs a run result from the record, history, trace and log, the only files that early releases stored.

use crate::record::{RunRecord, ViolationLine};
use squall_checker::{Edge, Violation};
use squall_engine::facts::{ServerEvent, ServerEventKind, TraceEvent};
use squall_engine::nemesis::{Family, FaultSpec};
use squall_engine::trial::{Actor, FaultEpisode, HistoryLine, RunResult, RunSpec};

use super::sentences;

/// Describes the parts of a run result that these files do not contain.
pub(crate) const MISSING_PARTS: &str = "the phases, server crashes, lost data and message counts";

/// Reconstructs a run result from the run's files.
pub(crate) fn result(
    plan: &RunSpec,
    record: &RunRecord,
    lines: Vec<HistoryLine>,
    mut trace: Vec<TraceEvent>,
    log: &str,
) -> RunResult {
    let nodes = servers(plan, &lines);
    let steps = record.explanations.iter().cloned().chain(std::iter::repeat(Vec::new()));
    let violations =
        record.run.violations.iter().zip(steps).map(|(line, steps)| violation(line, steps)).collect();
    for event in &mut trace {
        event.content = event.content.take().or_else(|| sentences::content(event));
    }
    RunResult {
        findings: sentences::findings(record.run.verdict, violations, record.remarks.clone(), &nodes),
        digest: record.run.digest.clone(),
        operations: record.run.operations,
        faults: faults(plan, &lines, nodes.len()),
        outside_model: record.outside_model,
        phases: Vec::new(),
        simulated_us: record.run.simulated_ms.saturating_mul(1_000),
        recovery_us: record.recovery_us,
        node_events: log.lines().filter_map(|line| logged_event(line, &nodes, &trace)).collect(),
        lines,
        trace,
        ..RunResult::empty(nodes)
    }
}

/// Returns the server names. Only a Rust system has custom names, which are recovered from the client operations in the
/// history.
fn servers(plan: &RunSpec, lines: &[HistoryLine]) -> Vec<String> {
    let of_clients = lines.iter().filter(|line| matches!(line.process, Actor::Process(_)));
    let mut used: Vec<String> = of_clients.filter_map(|line| line.node.clone()).collect();
    used.sort();
    used.dedup();
    let (count, system) = (plan.config.nodes, plan.config.system());
    let is_last_zero = system.speaks_maelstrom && used.iter().any(|name| name == "n0");
    let numbered: Vec<String> = (1..=count)
        .map(|number| format!("n{}", if is_last_zero { number % count } else { number }))
        .collect();
    if system.starts_itself && used.iter().any(|name| !numbered.contains(name)) { used } else { numbered }
}

fn violation(line: &ViolationLine, steps: Vec<String>) -> Violation {
    let ViolationLine { check, kind, key, message, operations, cycle, longest_order } = line.clone();
    let edges = cycle.into_iter().flat_map(|cycle| cycle.edges);
    let edges = edges.map(|edge| Edge {
        from: edge.from,
        to: edge.to,
        kind: edge.kind,
        reason: String::new(),
        evidence: edge.evidence,
    });
    Violation { check, kind, key, message, operations, edges: edges.collect(), steps, longest_order }
}

/// Returns the injected faults. The history omits fault ids, so each fault takes the id of the first unmatched planned
/// fault with the same name.
fn faults(plan: &RunSpec, lines: &[HistoryLine], servers: usize) -> Vec<FaultEpisode> {
    let mut faults: Vec<FaultEpisode> = Vec::new();
    let mut left: Vec<_> = plan.faults.iter().collect();
    for line in lines.iter().filter(|line| matches!(line.process, Actor::Nemesis(_))) {
        let (description, at_us) = (line.value.as_str().unwrap_or_default(), line.time / 1_000);
        if line.f == "begin" {
            let fault = sentences::fault(description, servers);
            let planned = left
                .iter()
                .position(|planned| Some(planned.fault.name()) == fault.as_ref().map(FaultSpec::name));
            let id = planned.map_or(0, |at| left.remove(at).id);
            faults.push(FaultEpisode {
                trigger: None,
                id,
                family: fault.as_ref().map_or(Family::Process, FaultSpec::family),
                fault,
                description: description.into(),
                targets: line.node.iter().flat_map(|names| names.split(',')).map(str::to_owned).collect(),
                start_us: at_us,
                end_us: None,
                effective: 0,
                withheld: None,
            });
        } else if let Some(begun) = faults
            .iter_mut()
            .find(|fault| line.f == "end" && fault.end_us.is_none() && fault.description == description)
        {
            begun.end_us = Some(at_us);
        }
    }
    faults
}

/// Reads a line of `log.txt`, such as `120 ms n2 INFO sync: thread 7 syncs wal for 2.0 ms`.
fn logged_event(line: &str, servers: &[String], trace: &[TraceEvent]) -> Option<ServerEvent> {
    let (time_ms, rest) = line.trim_start().split_once(" ms ")?;
    let (server, text) = rest.split_once(' ')?;
    let time_us = time_ms.parse::<u64>().ok()?.checked_mul(1_000)?;
    let of_wait = |kind: &'static str| {
        Some((kind, text.strip_prefix("INFO ")?.strip_prefix(kind)?.strip_prefix(": ")?))
    };
    let (kind, detail) = of_wait("sync").or_else(|| of_wait("stall")).unwrap_or(("log", text));
    let what = match sentences::event_kind(kind, detail.into()) {
        ServerEventKind::Reported { .. } => ServerEventKind::Log { line: text.into() },
        known => known,
    };
    let trace_position = trace.partition_point(|event| event.time <= time_us);
    Some(ServerEvent {
        time_us,
        server: servers.iter().position(|name| name == server)?,
        trace_position,
        what,
    })
}
