//! Replaces the default server names in a run's records with the user's custom names.
//!
//! Only names that the simulation wrote are replaced. Program output is left unchanged.

use crate::nemesis::ServerNames;
use crate::trial::recorder::Actor;
use crate::trial::result::RunResult;

pub(super) fn in_records(names: &ServerNames, outcome: &mut RunResult) {
    if names.is_empty() {
        return;
    }
    let at_start = |text: &mut String| *text = names.at_start(text);
    let in_fault = |text: &mut String| *text = names.in_fault(text);
    outcome.node_states.iter_mut().for_each(at_start);
    for fault in &mut outcome.faults {
        fault
            .targets
            .iter_mut()
            .chain([&mut fault.description])
            .chain(&mut fault.withheld)
            .for_each(in_fault);
    }
    for line in &mut outcome.lines {
        line.node.iter_mut().for_each(in_fault);
        if let serde_json::Value::String(fault) = &mut line.value
            && !matches!(line.process, Actor::Process(_))
        {
            in_fault(fault);
        }
    }
    for entry in &mut outcome.trace {
        entry.peer.iter_mut().chain([&mut entry.node]).for_each(at_start);
    }
}
