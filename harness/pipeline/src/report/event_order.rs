//! Places the server events, roles and faults of a page among the run's events.
//!
//! An acknowledgement and a crash can share a millisecond, so the page compares event ids and never times.

use std::collections::{BTreeMap, VecDeque};

use squall_engine::trial::RunResult;
use squall_report::data::{EventOrder, FaultSpan};
use squall_report::{EventType, RoleMark, RunEvent};

/// Returns the ids of the events at which the server events, `roles` and `faults` happen. `events` are all of the run.
pub(super) fn event_order(
    outcome: &RunResult,
    events: &[RunEvent],
    roles: &[RoleMark],
    faults: &[FaultSpan],
) -> EventOrder {
    let id_at = |index: usize| {
        events.get(index).map_or_else(|| events.last().map_or(0, |last| last.id + 1), |one| one.id)
    };
    let first_from = |at_us: u64| events.partition_point(|event| event.at_us < at_us);
    let during = |at_us: u64| &events[first_from(at_us)..first_from(at_us.saturating_add(1))];
    // A change without an event of its own has happened by the end of its millisecond.
    let last_until = |at_us: u64| id_at(first_from(at_us.saturating_add(1)).saturating_sub(1));

    let mut steps: BTreeMap<_, VecDeque<usize>> = BTreeMap::new();
    for event in events.iter().filter(|event| event.event_type == EventType::Step) {
        steps.entry((event.at_us, event.node.as_str(), event.kind.as_str())).or_default().push_back(event.id);
    }
    let node_events = outcome.node_events.iter().map(|event| {
        let own = steps.get_mut(&(event.time_us, outcome.nodes[event.server].as_str(), event.what.kind()));
        own.and_then(VecDeque::pop_front).unwrap_or_else(|| last_until(event.time_us))
    });

    let of_role = |mark: &RoleMark| {
        let own = || during(mark.at_us).iter().filter(|event| event.node == mark.node);
        let event = own()
            .find(|event| event.text == mark.text)
            .or_else(|| own().find(|event| event.kind == mark.kind));
        event.map_or_else(|| last_until(mark.at_us), |event| event.id)
    };
    let of_fault = |fault: &FaultSpan| {
        let is_start = |event: &&RunEvent| event.event_type == EventType::Fault && event.faults == [fault.id];
        let start = during(fault.start_us)
            .iter()
            .find(is_start)
            .map_or_else(|| id_at(first_from(fault.start_us)), |one| one.id);
        let end_us = fault.end_us.unwrap_or(u64::MAX);
        let is_end = |event: &&RunEvent| {
            ["boot", "resume"].contains(&event.kind.as_str()) && fault.targets.contains(&event.node)
        };
        let end =
            during(end_us).iter().rfind(is_end).map_or_else(|| id_at(first_from(end_us)), |event| event.id);
        [start, end.max(start + 1)]
    };
    EventOrder {
        node_events: node_events.collect(),
        roles: roles.iter().map(of_role).collect(),
        faults: faults.iter().map(of_fault).collect(),
    }
}
