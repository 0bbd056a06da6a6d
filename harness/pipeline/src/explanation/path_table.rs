//! The path of a write per server, for the table in a run's report.

use std::collections::BTreeSet;

use squall_engine::trial::{RunResult, RunSettings};
use squall_report::{NodePath, PathEvent, Stage, WritePath, capitalized};

use super::facts::RecordedRun;
use super::facts::path::{Fact, Place};
use super::facts::write_trace::WriteTrace;
use super::rules::limits;

/// The maximum number of events per server and stage.
const EVENTS_MAX: usize = 8;

/// Returns the path of the write that a run's first violation is about, without repeated events.
pub(crate) fn write_path(config: &RunSettings, outcome: &RunResult) -> Option<WritePath> {
    let violation = outcome.first_violation()?;
    let run = RecordedRun::new(outcome, config);
    let trace = WriteTrace::new(&run, violation)?;
    let write = trace.disputed.write;
    let node_path = |node: &String| {
        let (mut events, mut seen) = (Vec::<PathEvent>::new(), BTreeSet::new());
        for one in trace.path.on(node, u64::MAX) {
            let detail =
                detail(one, write.client, trace.outcome.proxy.is_some() && trace.disputed.is_own_witness());
            let has_room = events.iter().filter(|event| event.stage == one.stage).count() < EVENTS_MAX;
            if has_room && seen.insert((one.stage, detail.clone())) {
                events.push(PathEvent { at_us: one.at_us, stage: one.stage, detail });
            }
        }
        NodePath { node: node.clone(), events }
    };
    let unsearched =
        outcome.stored_values.is_none().then(|| "this system's files were not searched".to_owned());
    Some(WritePath {
        operation: format!("{} of client {}", write.call, write.client),
        notes: limits(&trace).into_iter().chain(unsearched).map(|note| capitalized(&note)).collect(),
        nodes: outcome.nodes.iter().map(node_path).collect(),
    })
}

fn detail(one: &Fact<'_>, client: u64, has_proxy: bool) -> String {
    let direction = if one.stage == Stage::Received { "from" } else { "to" };
    match one.place {
        Place::File(file) => file.into(),
        Place::Client(message) if has_proxy => {
            format!("{direction} {}, for client {client}", message.peer.as_deref().unwrap_or_default())
        }
        Place::Client(_) | Place::Log(_) => format!("{direction} client {client}"),
        Place::Message(message) => {
            let dropped =
                if one.stage == Stage::Sent && message.arrivals.is_empty() { ", dropped" } else { "" };
            format!("{direction} {}{dropped}", message.peer.as_deref().unwrap_or_default())
        }
    }
}
