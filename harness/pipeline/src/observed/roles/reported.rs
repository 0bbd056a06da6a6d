//! Collects the roles that a system reports, through the cluster file's `leader` key or a Rust interface.

use squall_engine::facts::{ServerEventKind, TraceKind, TraceStep};
use squall_engine::trial::RunResult;

use super::{Role, RoleChange, RoleSource, are_programs};

/// Returns the reported roles in time order.
pub(super) fn claims(result: &RunResult) -> Vec<RoleChange> {
    let claims = of_server_events(result);
    if claims.is_empty() { of_trace(result) } else { claims }
}

fn of_server_events(result: &RunResult) -> Vec<RoleChange> {
    let are_programs = are_programs(result);
    let mut claims: Vec<RoleChange> = Vec::new();
    let mut last_winner: Option<usize> = None;
    for event in &result.node_events {
        let ServerEventKind::Reported { kind, detail } = &event.what else { continue };
        let Some((role, node)) = Role::of_event_kind(kind).zip(result.nodes.get(event.server)) else {
            continue;
        };
        if role == Role::Leader {
            last_winner = Some(event.server);
        } else if are_programs && last_winner != Some(event.server) {
            // Squall stops aiming faults at a program once another one wins. The program itself may not have noticed.
            continue;
        }
        // Older results of programs have Squall's election count here, and those of Rust nodes without terms have 0.
        let term: Option<u64> = detail.strip_prefix("term ").and_then(|number| number.parse().ok());
        claims.push(RoleChange {
            at_us: event.time_us,
            node: node.clone(),
            role,
            term: term.filter(|term| *term > 0 && !are_programs),
            source: RoleSource::Reported,
        });
    }
    claims
}

/// Returns the roles of a tokio application, which only the trace records.
fn of_trace(result: &RunResult) -> Vec<RoleChange> {
    let mut claims: Vec<RoleChange> = Vec::new();
    for entry in result.trace.iter().filter(|entry| entry.what == TraceStep::Event) {
        let role = match (&entry.kind, &entry.shows) {
            (TraceKind::LeaderElected, _) => Role::Leader,
            (TraceKind::RoleChanged, Some((_, role))) if role == "candidate" => Role::Candidate,
            (TraceKind::RoleChanged, _) => Role::Follower,
            _ => continue,
        };
        let node = entry.node.clone();
        claims.push(RoleChange { at_us: entry.time, node, role, term: None, source: RoleSource::Reported });
    }
    claims
}
