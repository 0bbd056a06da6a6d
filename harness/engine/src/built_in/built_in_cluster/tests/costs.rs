//! The cost of an operation: messages and bytes between servers, log slots, and bytes on the disk.
//!
//! The limits are based on the values measured in a fault-free run.

use squall_cluster::server_view::ServerView;

use super::*;
use crate::sim::PlannedSchedule;

/// The simulator's overhead per message, which is not part of the protocol's cost.
const FRAME_HEADER_BYTES: u64 = 20;

/// The resources that a run has used up to some time.
#[derive(Debug, Default)]
struct Costs {
    operations: u64,
    /// The number of messages between servers, and their total size.
    messages: u64,
    bytes: u64,
    /// The maximum values across all replicas.
    slots: u64,
    log_entries: usize,
    disk_bytes: u64,
}

fn compacting(replicas: u32) -> Group {
    Group { compaction_slots: 40, ..Group::new(replicas) }
}

/// Runs a plan on a fast network, and stops it at `at_ms` with an empty schedule to inspect the replicas.
fn measure(mut plan: RunSpec<KeyValueStep>, at_ms: u64) -> Costs {
    plan.config.latency_max_ms = 1;
    plan.config.sync_max_ms = 1;
    plan.schedule = Some(PlannedSchedule { from_ms: at_ms, until_ms: at_ms + 50, events: Vec::new() });
    let options =
        RunOptions { simulator: Simulator::EventLoop, until_end_of_schedule: true, ..RunOptions::default() };
    let context = RunContext { options, ..RunContext::default() };
    let (result, copy) = paxos(plan.config.nodes).run_and_copy(&append(KEYS), &plan, &context);
    let Some(Situation { servers: RunningServers::Paxos(replicas), .. }) = copy else {
        panic!("the run did not reach its schedule: {:?}", result.findings)
    };
    let mut costs = Costs { operations: result.operations.ok, ..Costs::default() };
    for (kind, counts) in &result.messages {
        if PaxosMessage::<Request>::KINDS.contains(&kind.as_str()) {
            costs.messages += counts.sent;
            costs.bytes += counts.bytes - counts.sent * FRAME_HEADER_BYTES;
        }
    }
    for RunningNode { node, disk, .. } in replicas {
        let sizes = disk.iter().map(|stored| postcard::to_vec(&stored.record).unwrap().len() as u64);
        costs.disk_bytes = costs.disk_bytes.max(sizes.sum());
        costs.log_entries = costs.log_entries.max(node.paxos().log().len());
        costs.slots = costs.slots.max(node.commit().0);
    }
    costs
}

/// Each entry costs one proposal and one reply per peer, in addition to heartbeats.
#[test]
fn messages_and_bytes_per_operation_are_bounded() {
    for replicas in [3, 5] {
        let costs = measure(compacting(replicas).fault_free_plan(1), 2_400);
        let peers = u64::from(replicas) - 1;
        assert!(costs.messages <= costs.operations * peers * 5 / 2, "{costs:?}");
        assert!(costs.bytes <= costs.operations * peers * 50, "{costs:?}");
        assert!(costs.slots <= costs.operations * 11 / 10, "{costs:?}");
    }
}

/// Reads that bypass the log use no slots, and leases need no messages.
#[test]
fn reads_that_bypass_the_log_cost_less() {
    let [log, index, lease] = ReadPath::ALL.map(|reads| {
        measure(Group { reads, clients: 6, readers: 5, ..compacting(3) }.fault_free_plan(1), 2_400)
    });
    let slots = |costs: &Costs| costs.slots * 1_000 / costs.operations;
    let messages = |costs: &Costs| costs.messages * 1_000 / costs.operations;
    assert!(slots(&log) > 900, "{log:?}");
    assert!(slots(&index) < 300 && slots(&lease) < 300, "{index:?} {lease:?}");
    assert!(messages(&lease) * 2 < messages(&log), "{lease:?} {log:?}");
    assert!(messages(&index) <= messages(&log), "{index:?} {log:?}");
}

/// A server keeps only one snapshot and the entries after it, however long it runs and even if a peer is isolated.
#[test]
fn log_and_disk_are_bounded() {
    let group = Group { duration_ms: 20_000, ..compacting(3) };
    let isolating = group.isolating_plan(1, "isolate");
    for plan in [group.fault_free_plan(1), isolating] {
        for at_ms in [5_000, 9_000, 14_000, 19_900] {
            let costs = measure(plan.clone(), at_ms);
            assert!(costs.slots > 1_000 && costs.log_entries <= 40 + 128, "{costs:?}");
            // The snapshot contains every appended element, and the disk also holds the later entries.
            assert!(costs.disk_bytes < 4 * costs.operations + 10_000, "{costs:?}");
        }
    }
}
