//! Fault patterns for sharded clusters, which target shard migrations and cross-group transactions.
//!
//! See [`patterns`](super::patterns). A fault that targets a role waits until a server has that role or its window
//! closes.

use squall_model::ids::GroupId;
use squall_model::node::NodeId;
use squall_model::role::Role;
use squall_model::sharding::Layout;
use squall_workloads::decide::Draw;

use super::draw::{length_ms, small};
use super::families::cluster::{ClusterChange, ClusterFaultSpec};
use super::families::link::LinkFaultSpec;
use super::families::partition::PartitionFaultSpec;
use super::families::process::{DiskLoss, ProcessFaultSpec};
use super::model::{SHARD_GROUPS, SHARDS, TopologySpec};
use super::patterns::{FaultPattern, PatternPart, part, pattern};
use super::target::{ClientSide, Links, Target};

/// The fault patterns for mode `sharded`.
pub(super) const SHARD_PATTERNS: &[FaultPattern] = &[
    pattern("whole group down", 3, &["crash", "leave", "join"], whole_group_down),
    pattern("missed configurations", 3, &["pause", "storm"], missed_configurations),
    pattern("controller cut off", 3, &["isolate", "storm"], controller_cut_off),
    pattern("late transfers", 3, &["delay", "duplication", "storm"], late_transfers),
    pattern("crashing movers", 3, &["crash", "storm"], crashing_movers),
    pattern("crashing parties", 3, &["crash"], crashing_parties),
];

fn some_group(draw: &mut Draw) -> u32 {
    small(draw.range(1..=SHARD_GROUPS.into()))
}

/// Generates one fault that consists of `count` random shard moves.
fn moves(draw: &mut Draw, count: u64) -> ClusterFaultSpec {
    let one = |draw: &mut Draw| {
        let shard = small(draw.below(SHARDS.into()));
        ClusterChange::Move { shard, to: some_group(draw) }
    };
    ClusterFaultSpec::Storm { changes: (0..count).map(|_| one(draw)).collect() }
}

fn with_role(role: Role) -> Target {
    Target::Role { role, group: None }
}

fn crash(draw: &mut Draw, target: Target) -> ProcessFaultSpec {
    let loss = *draw.pick(&[DiskLoss::Nothing, DiskLoss::Unsynced, DiskLoss::Torn]);
    ProcessFaultSpec::Crash { target, loss }
}

/// All servers of a group crash as the group leaves the cluster, and start again one by one.
///
/// Exposes groups that delete, reply or send a Paxos promise before the underlying state is durable.
fn whole_group_down(draw: &mut Draw, topology: &TopologySpec) -> Vec<PatternPart> {
    let group = some_group(draw);
    let hosts: Vec<NodeId> = (0..topology.servers).map(NodeId).collect();
    let members = Layout::spread(&hosts, SHARD_GROUPS).groups[&GroupId(group)].clone();
    let at_ms = draw.range(5..=200);
    let mut parts = vec![part(0, 50, ClusterFaultSpec::Reconfigure { change: ClusterChange::Leave(group) })];
    for member in members {
        let for_ms = length_ms(draw, 60..=500);
        parts.push(part(at_ms, for_ms, crash(draw, Target::Server(member.0))));
    }
    let back_ms = at_ms + draw.range(300..=900);
    parts.push(part(back_ms, 50, ClusterFaultSpec::Reconfigure { change: ClusterChange::Join(group) }));
    parts
}

/// A server is paused while the configuration changes several times.
///
/// Exposes servers that skip a configuration.
fn missed_configurations(draw: &mut Draw, topology: &TopologySpec) -> Vec<PatternPart> {
    let target = Target::Server(small(draw.below(topology.servers.into())));
    let (for_ms, count) = (draw.range(800..=2_000), draw.range(3..=6));
    vec![part(0, for_ms, ProcessFaultSpec::Pause { target }), part(50, for_ms - 100, moves(draw, count))]
}

/// The controller's leader can reach only clients while the operator changes the configuration.
///
/// Exposes configurations that no majority has accepted.
fn controller_cut_off(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let (for_ms, at_ms) = (length_ms(draw, 300..=1_200), draw.range(0..=300));
    let isolate =
        PartitionFaultSpec::Isolate { target: with_role(Role::Controller), clients: ClientSide::ReachAll };
    vec![part(0, 1_500, moves(draw, 4)), part(at_ms, for_ms, isolate)]
}

/// A shard moves back and forth between two groups while its transfers are delayed, duplicated and reordered.
///
/// Exposes old copies of a shard that replace newer ones.
fn late_transfers(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let kinds = || vec!["shard-transfer".to_owned(), "shard-transfer-ack".to_owned()];
    let (max_ms, links, for_ms) = (draw.range(100..=600), Links::Servers, draw.range(1_000..=2_000));
    let shard = small(draw.below(SHARDS.into()));
    let (first, second) = (some_group(draw), some_group(draw));
    let changes = [first, second, first, second].map(|to| ClusterChange::Move { shard, to }).to_vec();
    vec![
        part(0, for_ms, LinkFaultSpec::Duplication { links, ppm: 500_000, kinds: kinds() }),
        part(0, for_ms, LinkFaultSpec::Delay { links, min_ms: 0, max_ms, kinds: kinds() }),
        part(20, for_ms - 50, ClusterFaultSpec::Storm { changes }),
    ]
}

/// During a shard migration, the sending and receiving servers crash one after the other, in either order.
///
/// Exposes shards that are lost, and shards that two groups serve.
fn crashing_movers(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let mut roles = [Role::Source, Role::Destination];
    draw.shuffle(&mut roles);
    let second_ms = draw.range(20..=400);
    vec![
        part(0, 1_200, moves(draw, 5)),
        part(50, length_ms(draw, 60..=500), crash(draw, with_role(roles[0]))),
        part(50 + second_ms, length_ms(draw, 60..=500), crash(draw, with_role(roles[1]))),
    ]
}

/// A transaction's coordinator and one of its participants crash one after the other, in either order.
///
/// Exposes locks that are never released, and partially applied transactions.
fn crashing_parties(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let mut roles = [Role::Coordinator, Role::Participant];
    draw.shuffle(&mut roles);
    let second_ms = draw.range(1..=200);
    vec![
        part(0, length_ms(draw, 60..=500), crash(draw, with_role(roles[0]))),
        part(second_ms, length_ms(draw, 60..=500), crash(draw, with_role(roles[1]))),
    ]
}
