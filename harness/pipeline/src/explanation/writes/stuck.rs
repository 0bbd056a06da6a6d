//! Shows how far a write got in an unresponsive cluster.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use squall_engine::facts::{TraceEvent, TraceStep};
use squall_engine::trial::ExplanationStep;

use super::disputed::traceable_values;
use super::traffic::{Traffic, quote, values};
use crate::explanation::record::{Ending, RecordedOperation, RecordedRun};

/// The number of unanswered writes to follow. Only some of them may have been sent to the leader.
const WRITES_MAX: usize = 10;

/// Returns the path of the write that got furthest, among the first ones that began after `from_us` and got no response.
pub(in crate::explanation) fn stuck_write(run: &RecordedRun<'_>, from_us: u64) -> Vec<ExplanationStep> {
    let traffic = Traffic::new(run.outcome);
    let is_stuck = |one: &&RecordedOperation| {
        one.is_write && one.invoked_us >= from_us && one.ending == Ending::Unknown && one.ended_us.is_some()
    };
    let writes = run.operations.iter().filter(is_stuck).take(WRITES_MAX);
    writes
        .filter_map(|write| path(run, &traffic, write))
        .min_by_key(|steps| Reverse(steps.len()))
        .unwrap_or_default()
}

/// Returns the first arrival of a write on each link, the files that it reached, and the last server's reaction.
fn path(
    run: &RecordedRun<'_>,
    traffic: &Traffic<'_>,
    write: &RecordedOperation,
) -> Option<Vec<ExplanationStep>> {
    // A compare-and-set mentions its new value last.
    let value = traceable_values(&run.outcome.lines[write.invocation].value).pop()?;
    let mut links = BTreeSet::new();
    let arrivals: Vec<&TraceEvent> = traffic
        .between_servers(write.invoked_us, write.ended_us?)
        .filter(|entry| entry.what == TraceStep::Receive && values(entry).contains(&value))
        .filter(|entry| links.insert((&entry.peer, &entry.node)))
        .collect();
    let last = arrivals.last()?;
    let reaction = traffic.delivery((&last.node, last.peer.as_ref()?), last.time, write.ended_us?);

    let (client, call, server) = (write.client, &write.call, write.asked.first()?);
    let mut steps = vec![(
        write.invoked_us,
        format!("client {client} sends {call} to {server}, and it does not succeed"),
    )];
    for arrival in arrivals {
        let text =
            format!("{} receives {value} from {}: {}", arrival.node, arrival.peer.as_ref()?, quote(arrival));
        steps.push((arrival.time, text));
    }
    if let Some(next) = reaction {
        steps.push((
            next.time,
            format!("{} next receives from {}: {}", next.node, next.peer.as_ref()?, quote(next)),
        ));
    }
    let mut servers = BTreeSet::new();
    let changes = run.outcome.stored_values.iter().flat_map(|stored| &stored.changes);
    for change in
        changes.filter(|change| change.values.added.contains(&value) && servers.insert(change.server))
    {
        let node = run.outcome.nodes.get(change.server)?;
        steps.push((change.time_us, format!("{node} writes {value} to {}", change.values.file)));
    }
    Some(steps.into_iter().map(|(at_us, text)| ExplanationStep { at_us, text }).collect())
}
