//! Turns role changes into the marks that a server's lane shows in a report.

use std::collections::BTreeMap;

use squall_checker::SharedSort;
use squall_engine::trial::RunResult;
use squall_report::RoleMark;

use super::{Role, RoleChange, RoleSource, are_programs, role_changes};

/// Returns the marks of all lanes in time order.
///
/// A leader that is never seen to step down would lead forever. Its role becomes unknown when another server wins.
pub(crate) fn role_marks(result: &RunResult) -> Vec<RoleMark> {
    let (changes, are_programs) = (role_changes(result), are_programs(result));
    let mut crashes: BTreeMap<Option<&String>, Vec<u64>> = BTreeMap::new();
    for event in result.node_events.iter().filter(|event| event.what.is_crash()) {
        crashes.entry(result.nodes.get(event.server)).or_default().push(event.time_us);
    }
    let mut marks: Vec<RoleMark> = Vec::new();
    for (index, change) in changes.iter().enumerate() {
        let is_traced = change.source == RoleSource::Reported && !are_programs;
        let node = &change.node;
        marks.push(RoleMark {
            at_us: change.at_us,
            node: node.clone(),
            kind: change.role.event_kind(),
            text: change.to_string(),
            label: label(change),
            is_traced,
        });
        let mut own_crashes = crashes.get(&Some(node)).into_iter().flatten();
        if change.role == Role::Leader
            && !is_traced
            && let Some(next) = unnoticed_successor(node, &changes[index + 1..])
            && !own_crashes.any(|at_us| (change.at_us..=next.at_us).contains(at_us))
        {
            marks.push(RoleMark {
                at_us: next.at_us,
                node: node.clone(),
                kind: "role-unknown",
                text: format!("{node} may still consider itself leader: it was not seen to step down"),
                label: "role unknown".into(),
                is_traced,
            });
        }
    }
    marks.sort_shared_by_key(|mark| mark.at_us);
    marks
}

/// Returns the next win of another server, unless the leader is seen to give up its role.
fn unnoticed_successor<'a>(leader: &str, later: &'a [RoleChange]) -> Option<&'a RoleChange> {
    let own = later.iter().position(|change| change.node == leader).unwrap_or(later.len());
    if later.get(own).is_some_and(|change| change.role == Role::Follower) {
        return None;
    }
    later[..own].iter().find(|change| change.role == Role::Leader)
}

fn label(change: &RoleChange) -> String {
    let term = change.term.map(|term| format!(", term {term}")).unwrap_or_default();
    // The question mark survives when a narrow lane cuts the label short.
    let source = match change.source {
        RoleSource::Reported => "",
        RoleSource::Log => " (from its log)",
        RoleSource::Traffic => "? (from traffic)",
    };
    format!("{}{term}{source}", change.role.name())
}
