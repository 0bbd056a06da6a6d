//! Shows how far a write got in an unresponsive cluster.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use squall_engine::facts::{TraceEvent, TraceStep};

use super::disputed::traceable_values;
use crate::claims::FileChange;
use crate::explanation::record::{Ending, RecordedOperation, RecordedRun};
use crate::explanation::step::Step;
use crate::explanation::traffic::values;

/// The number of unanswered writes to follow. Only some of them may have been sent to the leader.
const WRITES_MAX: usize = 10;

/// Returns the path of the write that got furthest, among the first ones that began after `from_us` and got no response.
pub(in crate::explanation) fn stuck_write(run: &RecordedRun<'_>, from_us: u64) -> Vec<Step> {
    let is_stuck = |one: &&RecordedOperation| {
        one.is_write && one.invoked_us >= from_us && one.ending == Ending::Unknown && one.ended_us.is_some()
    };
    let writes = run.operations.iter().filter(is_stuck).take(WRITES_MAX);
    writes.filter_map(|write| path(run, write)).min_by_key(|steps| Reverse(steps.len())).unwrap_or_default()
}

/// Returns the first arrival of a write on each link, the files that it reached, and the last server's next message.
fn path(run: &RecordedRun<'_>, write: &RecordedOperation) -> Option<Vec<Step>> {
    // A compare-and-set mentions its new value last.
    let value = traceable_values(&run.outcome.lines[write.invocation].value).pop()?;
    let mut links = BTreeSet::new();
    let arrivals: Vec<&TraceEvent> = run
        .traffic
        .between_servers(write.invoked_us, write.ended_us?)
        .filter(|entry| entry.what == TraceStep::Receive && values(entry).contains(&value))
        .filter(|entry| links.insert((&entry.peer, &entry.node)))
        .collect();
    let last = arrivals.last()?;
    let reaction = run.traffic.delivery((&last.node, last.peer.as_ref()?), last.time, write.ended_us?);

    let (client, call, server) = (write.client, &write.call, write.asked.first()?);
    let text = format!("client {client} tries {call} on {server}, and this attempt does not succeed");
    let mut steps = vec![Step::begins(write).worded(text)];
    steps.extend(arrivals.into_iter().map(|arrival| Step::message(run, arrival, Some(value.to_string()))));
    steps.extend(reaction.map(|next| Step::message(run, next, None).with_suffix(" (possibly unrelated)")));
    let mut servers = BTreeSet::new();
    let changes = run.outcome.stored_values.iter().flat_map(|stored| &stored.changes);
    for change in
        changes.filter(|change| change.values.added.contains(&value) && servers.insert(change.server))
    {
        let node = run.outcome.nodes.get(change.server)?;
        steps.push(Step::file((node, change.time_us), FileChange::Written, value, &change.values.file));
    }
    Some(steps)
}
