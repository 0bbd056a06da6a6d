//! The cost of an operation: messages and bytes between servers, log slots, and bytes on the disk.
//!
//! The limits are close to the values measured in a fault-free schedule, so a more expensive protocol fails the tests.

use squall_cluster::message::Message;
use squall_cluster::node::NodeId;
use squall_cluster::paxos::ReadPath;
use squall_cluster::server_view::ServerView;

use crate::plan::{Plan, Stats};
use crate::world::{World, run};

/// The resources that a schedule used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sizes {
    /// The number of messages between servers.
    pub(crate) messages: u64,
    /// The total size of the messages between servers in bytes, excluding framing.
    pub(crate) bytes: u64,
    /// The largest size of any disk in bytes.
    pub(crate) disk_bytes_max: u64,
    /// The peak number of in-memory log entries on any server.
    pub(crate) log_entries_max: u64,
    /// The number of log slots.
    pub(crate) slots: u64,
}

impl World {
    /// Counts a message between servers.
    pub(crate) fn measure_message(&mut self, from: NodeId, to: NodeId, message: &Message) {
        if self.plan.measures_sizes && !from.is_client() && !to.is_client() {
            self.stats.sizes.messages += 1;
            self.stats.sizes.bytes += encoded(message);
        }
    }

    /// Measures the disk and the log of a server.
    pub(crate) fn measure_server(&mut self, id: NodeId) {
        if !self.plan.measures_sizes {
            return;
        }
        let server = &self.servers[&id];
        let disk_bytes: u64 = server.disk.iter().map(|stored| encoded(&stored.record)).sum();
        let Some(node) = &server.node else { return };
        let (entries, slots) = (node.paxos().log().len() as u64, node.commit().0);
        let sizes = &mut self.stats.sizes;
        sizes.disk_bytes_max = sizes.disk_bytes_max.max(disk_bytes);
        sizes.log_entries_max = sizes.log_entries_max.max(entries);
        sizes.slots = sizes.slots.max(slots);
    }
}

fn encoded<T: serde::Serialize>(value: &T) -> u64 {
    postcard::to_allocvec(value).expect("everything can be encoded").len() as u64
}

fn calm(replicas: u32) -> Plan {
    Plan { calm: true, measures_sizes: true, compaction_slots: 40, ..Plan::new(replicas) }
}

fn measure(plan: &Plan) -> Stats {
    let stats = run(plan, 1).unwrap_or_else(|failure| panic!("{plan:?}: {failure}"));
    println!("{} replicas, reads by {}: {stats:?}", plan.replicas, plan.reads.name());
    stats
}

/// Each entry costs one proposal and one reply per peer, in addition to heartbeats.
#[test]
fn messages_and_bytes_per_operation_are_bounded() {
    for replicas in [3, 5] {
        let Stats { answered, sizes, .. } = measure(&calm(replicas));
        let peers = u64::from(replicas) - 1;
        assert!(sizes.messages <= answered * peers * 5 / 2, "{sizes:?} for {answered} operations");
        assert!(sizes.bytes <= answered * peers * 50, "{sizes:?} for {answered} operations");
        assert!(sizes.slots <= answered * 11 / 10, "{sizes:?} for {answered} operations");
    }
}

/// Reads that bypass the log use no slots, and leases need no messages.
#[test]
fn reads_that_bypass_the_log_cost_less() {
    let plan = |reads| Plan { reads, clients: 6, readers: 5, ..calm(3) };
    let [log, index, lease] = ReadPath::ALL.map(|reads| measure(&plan(reads)));
    let per_operation = |stats: Stats, what: u64| what * 1_000 / stats.answered;
    assert!(per_operation(log, log.sizes.slots) > 900);
    assert!(per_operation(index, index.sizes.slots) < 300 && per_operation(lease, lease.sizes.slots) < 300);
    assert!(per_operation(lease, lease.sizes.messages) * 2 < per_operation(log, log.sizes.messages));
    assert!(per_operation(index, index.sizes.messages) <= per_operation(log, log.sizes.messages));
}

/// A server keeps only one snapshot and the entries after it, however long it runs and even if a peer is isolated.
#[test]
fn log_and_disk_are_bounded() {
    let calm_run = measure(&Plan { chaos_ms: 20_000, ..calm(3) });
    let cut_off = measure(&Plan { chaos_ms: 5_000, isolates_one_server: true, ..calm(3) });
    for Stats { sizes, snapshots, .. } in [calm_run, cut_off] {
        assert!(snapshots > 50 && sizes.slots > 1_000, "{sizes:?}");
        assert!(sizes.log_entries_max <= 40 + 128, "{sizes:?}");
    }
    // The snapshot contains two lists with all their elements, and the disk also holds the later entries.
    assert!(calm_run.sizes.disk_bytes_max < 4 * calm_run.answered + 10_000, "{calm_run:?}");
}
