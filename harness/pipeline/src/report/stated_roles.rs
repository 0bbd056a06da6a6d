//! Finds the leaders of the built-in protocols in which one election does not name one leader: the primaries of
//! primary-backup replication, and the leaders of each group of a sharded cluster.
//!
//! Their traces state every role, so nothing is inferred. Traffic would suggest that the view service is the leader.

use std::collections::BTreeMap;

use squall_report::{RoleMark, RunEvent};

/// Returns a mark for each change of what a server leads. `events` must not contain inferred roles.
pub(super) fn stated_roles(events: &[RunEvent]) -> Vec<RoleMark> {
    let mut led: BTreeMap<&str, BTreeMap<&str, String>> = BTreeMap::new();
    let mut marks = Vec::new();
    for event in events {
        let own = led.entry(&event.node).or_default();
        if ["crash", "disk-failed"].contains(&event.kind.as_str()) {
            own.clear();
        }
        let Some((name, value)) = &event.shows else { continue };
        // The name is `role`, or `role in g1` for a group.
        let Some(group) = name.strip_prefix("role") else { continue };
        let previous = if value.starts_with("primary") {
            own.insert(group, value.clone())
        } else if value.starts_with("leader") {
            own.insert(group, format!("leader{group}"))
        } else {
            own.remove(group)
        };
        if previous.as_ref() != own.get(group) {
            marks.push(RoleMark {
                at_us: event.at_us,
                node: event.node.clone(),
                kind: if own.is_empty() { "step-down" } else { "leader-elected" },
                text: event.text.clone(),
                label: own.values().cloned().collect::<Vec<_>>().join(", "),
                is_traced: true,
            });
        }
    }
    marks
}
