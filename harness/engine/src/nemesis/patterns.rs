//! Multi-fault patterns. Many bugs appear only when a second fault hits the state that the first one left behind, and
//! independently generated faults rarely fall within the same election.
//!
//! Each pattern documents the bugs that it targets. A pattern is used only if all its fault kinds are selected. Timing
//! is randomized and assumes only that an election takes a few hundred milliseconds.

use squall_workloads::decide::Draw;

use super::draw::{SHORTEST_MS, length_ms, small};
use super::families::disk::DiskFaultSpec;
use super::families::link::LinkFaultSpec;
use super::families::partition::PartitionFaultSpec;
use super::families::process::{DiskLoss, ProcessFaultSpec};
use super::fault_spec::FaultSpec;
use super::model::{Mode, TopologySpec};
use super::shard_patterns::SHARD_PATTERNS;
use super::target::{ClientSide, Links, Target};
use super::view_patterns::VIEW_PATTERNS;

/// One fault in a pattern: its offset from the pattern's start, its duration (both in milliseconds), and the fault.
pub(super) type PatternPart = (u64, u64, FaultSpec);

/// A combination of faults that exposes bugs which none of them exposes alone.
#[derive(Clone, Copy, Debug)]
pub(super) struct FaultPattern {
    pub(super) name: &'static str,
    /// The fault kinds that must be selected for this pattern to be used.
    pub(super) needs: &'static [&'static str],
    /// The minimum number of servers that the pattern needs.
    pub(super) servers_min: u32,
    /// Generates the pattern's faults, each with its offset and duration.
    pub(super) parts: fn(&mut Draw, &TopologySpec) -> Vec<PatternPart>,
}

/// Defines a pattern that requires at least `servers_min` servers and all fault kinds in `needs`.
pub(super) const fn pattern(
    name: &'static str,
    servers_min: u32,
    needs: &'static [&'static str],
    parts: fn(&mut Draw, &TopologySpec) -> Vec<PatternPart>,
) -> FaultPattern {
    FaultPattern { name, needs, servers_min, parts }
}

/// The fault patterns that apply to every mode.
pub(super) const PATTERNS: &[FaultPattern] = &[
    pattern(
        "acknowledged before durable",
        3,
        &["majority-minority", "lose-unsynced", "leader-alone"],
        acknowledged_before_durable,
    ),
    pattern("power failure", 2, &["slow-sync", "crash-all", "crash"], power_failure),
    pattern("half sent, then cut off", 3, &["loss", "leader-alone"], half_sent_then_cut_off),
    pattern("half sent, then down", 3, &["loss", "crash", "pause"], half_sent_then_down),
    pattern("stale accepts", 3, &["slow-direction", "crash"], stale_accepts),
    pattern("duplicated votes", 3, &["duplication", "majority-minority"], duplicated_votes),
    pattern("late duplicates", 1, &["duplication", "delay", "loss"], late_duplicates),
    pattern("frequent elections", 3, &["reordering", "leader-alone"], frequent_elections),
    pattern("one-way leader", 3, &["deaf", "mute"], one_way_leader),
    pattern("torn twice", 1, &["torn-write"], torn_twice),
    pattern("corrupt disk", 3, &["bit-flip", "leader-alone"], corrupted_disk),
    pattern("paused leader", 2, &["pause"], paused_leader),
    pattern("restarting clients", 1, &["client-crash"], restarting_clients),
];

/// Returns the fault patterns that apply to `mode`.
pub(super) fn patterns(mode: Mode) -> impl Iterator<Item = &'static FaultPattern> {
    let own = match mode {
        Mode::PrimaryBackup => VIEW_PATTERNS,
        Mode::Sharded => SHARD_PATTERNS,
        Mode::Single | Mode::Paxos => &[],
    };
    PATTERNS.iter().chain(own)
}

/// Creates a fault that starts `at_ms` milliseconds into its pattern.
pub(super) fn part(at_ms: u64, for_ms: u64, fault: impl Into<FaultSpec>) -> PatternPart {
    (at_ms, for_ms, fault.into())
}

fn cut_leader(clients: ClientSide) -> PartitionFaultSpec {
    PartitionFaultSpec::Isolate { target: Target::Leader, clients }
}

/// Some followers are isolated, and the others crash before their fsyncs complete. Then the leader is isolated, so the
/// new majority is missing acknowledged operations.
///
/// Exposes values and promises that are acknowledged before they are durable.
fn acknowledged_before_durable(draw: &mut Draw, topology: &TopologySpec) -> Vec<PatternPart> {
    let crashing = topology.majority() - 1;
    let left: Vec<Target> = (crashing..topology.servers - 1).map(Target::Follower).collect();
    let (sync_ms, crash_ms) = (draw.range(40..=150), draw.range(150..=300));
    let cut_ms = crash_ms + draw.range(0..=100);
    let split = PartitionFaultSpec::Split { left, right: Vec::new(), clients: ClientSide::ReachAll };
    let mut parts = vec![part(0, cut_ms, split)];
    let lose = |nth| DiskFaultSpec::LoseUnsynced { target: Target::Follower(nth), sync_ms };
    parts.extend((0..crashing).map(|nth| part(0, crash_ms * 2, lose(nth))));
    parts.push(part(crash_ms - 10, length_ms(draw, 500..=1_500), cut_leader(ClientSide::Follow)));
    parts
}

/// Disks are slow, then all servers crash. The only server whose disk was fast comes back last.
///
/// Exposes everything that is acknowledged before it is durable.
fn power_failure(draw: &mut Draw, topology: &TopologySpec) -> Vec<PatternPart> {
    let spared = small(draw.below(u64::from(topology.servers)));
    let crash_ms = draw.range(150..=500);
    let sync_ms = draw.range(30..=150);
    let loss = *draw.pick(&[DiskLoss::Unsynced, DiskLoss::Unsynced, DiskLoss::Torn]);
    let slow = (0..topology.servers).filter(|server| *server != spared).map(Target::Server);
    let mut parts: Vec<PatternPart> =
        slow.map(|target| part(0, crash_ms, DiskFaultSpec::SlowSync { target, sync_ms })).collect();
    parts.push(part(crash_ms - 1, draw.range(50..=150), ProcessFaultSpec::CrashAll { loss }));
    // The spared server goes down just before the others, and is still down when they are back.
    let crash = ProcessFaultSpec::Crash { target: Target::Server(spared), loss: DiskLoss::Nothing };
    parts.push(part(crash_ms - 2, length_ms(draw, 400..=1_000), crash));
    parts
}

/// Some of the leader's messages are lost, so some followers are missing entries. Then the leader fails.
///
/// Exposes incorrect value selection in Paxos phase 1, slots that are never filled or are applied out of order, and
/// replies for entries that are later overwritten.
fn half_sent(draw: &mut Draw, topology: &TopologySpec, gone: impl Into<FaultSpec>) -> Vec<PatternPart> {
    let (lossy_ms, gone_ms) = (draw.range(200..=600), length_ms(draw, 200..=1_000));
    let proposal = topology.protocol().proposal;
    let is_selective = draw.chance(500_000) && topology.system.is_protocol_known;
    let kinds = if is_selective { vec![proposal.to_owned()] } else { Vec::new() };
    let ppm = small(draw.range(300_000..=700_000));
    let follower = Target::Follower(small(draw.below(u64::from(topology.servers - 1))));
    let links = if draw.chance(500_000) {
        Links::From(Target::Leader)
    } else {
        Links::Between { from: Target::Leader, to: follower }
    };
    let loss = LinkFaultSpec::Loss { links, ppm, kinds };
    vec![part(0, lossy_ms, loss), part(lossy_ms.saturating_sub(20), gone_ms, gone)]
}

fn half_sent_then_cut_off(draw: &mut Draw, topology: &TopologySpec) -> Vec<PatternPart> {
    half_sent(draw, topology, cut_leader(ClientSide::Follow))
}

fn half_sent_then_down(draw: &mut Draw, topology: &TopologySpec) -> Vec<PatternPart> {
    let target = Target::Leader;
    let crash = ProcessFaultSpec::Crash { target, loss: DiskLoss::Unsynced };
    let gone = draw.pick(&[crash, ProcessFaultSpec::Pause { target }]).clone();
    half_sent(draw, topology, gone)
}

/// An old leader's messages reach freshly restarted servers after its successor was elected.
///
/// Exposes promises that are forgotten or ignored, and acknowledgements that are counted for the wrong ballot.
fn stale_accepts(draw: &mut Draw, topology: &TopologySpec) -> Vec<PatternPart> {
    let (min_ms, slow_ms) = (draw.range(150..=300), length_ms(draw, 400..=1_000));
    let (links, max_ms) = (Links::From(Target::Leader), min_ms + 200);
    let mut parts = vec![part(0, slow_ms, LinkFaultSpec::Delay { links, min_ms, max_ms, kinds: Vec::new() })];
    for nth in 0..small(draw.range(1..=2)).min(topology.servers - 1) {
        let loss = *draw.pick(&[DiskLoss::Nothing, DiskLoss::Unsynced]);
        let crash = ProcessFaultSpec::Crash { target: Target::Follower(nth), loss };
        parts.push(part(draw.range(150..=600), length_ms(draw, 50..=150), crash));
    }
    parts
}

/// The leader is one server short of a majority, and every acknowledgement is duplicated.
///
/// Exposes double-counted votes and quorums that are not a majority.
fn duplicated_votes(draw: &mut Draw, topology: &TopologySpec) -> Vec<PatternPart> {
    let for_ms = length_ms(draw, 400..=1_500);
    let ppm = small(draw.range(300_000..=900_000));
    let companions = (0..topology.minority() - 1).map(Target::Follower);
    let left = std::iter::once(Target::Leader).chain(companions).collect();
    vec![
        part(0, for_ms + 100, LinkFaultSpec::Duplication { links: Links::All, ppm, kinds: Vec::new() }),
        part(50, for_ms, PartitionFaultSpec::Split { left, right: Vec::new(), clients: ClientSide::Follow }),
    ]
}

/// Requests are duplicated, the duplicates arrive late, and replies are dropped.
///
/// Exposes operations that take effect twice, replies that are matched with later requests, and sessions that are dropped
/// too early.
fn late_duplicates(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let for_ms = length_ms(draw, 500..=2_000);
    let (twice_ppm, lost_ppm) = (small(draw.range(200_000..=600_000)), small(draw.range(50_000..=250_000)));
    let max_ms = length_ms(draw, 50..=280);
    let links = *draw.pick(&[Links::Requests, Links::Requests, Links::All]);
    vec![
        part(0, for_ms, LinkFaultSpec::Duplication { links, ppm: twice_ppm, kinds: Vec::new() }),
        part(0, for_ms, LinkFaultSpec::Delay { links, min_ms: 0, max_ms, kinds: Vec::new() }),
        part(0, for_ms, LinkFaultSpec::Loss { links: Links::Replies, ppm: lost_ppm, kinds: Vec::new() }),
    ]
}

/// Each new leader is quickly isolated, while messages between servers are reordered.
///
/// Exposes messages that are handled in the wrong ballot.
fn frequent_elections(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let ppm = small(draw.range(150_000..=400_000));
    let each_ms = draw.range(250..=450);
    let reordering = LinkFaultSpec::Reordering { links: Links::Servers, ppm, kinds: Vec::new() };
    let mut parts = vec![part(0, each_ms * 4, reordering)];
    let clients = *draw.pick(&[ClientSide::Follow, ClientSide::ReachAll]);
    let count = draw.range(2..=3);
    parts.extend((0..count).map(|nth| part(each_ms * nth, each_ms * 2 / 3, cut_leader(clients))));
    parts
}

/// The leader sends but does not receive, then receives but does not send, or the other way round.
///
/// Exposes leaders that block elections, election livelock, and stale reads from an old leader.
fn one_way_leader(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let (target, clients) = (Target::Leader, *draw.pick(&[ClientSide::Follow, ClientSide::ReachAll]));
    let (first_ms, second_ms) = (length_ms(draw, 400..=1_500), length_ms(draw, 200..=800));
    let (deaf, mute) =
        (PartitionFaultSpec::Deaf { target, clients }, PartitionFaultSpec::Mute { target, clients });
    let (first, second) = if draw.chance(500_000) { (deaf, mute) } else { (mute, deaf) };
    vec![part(0, first_ms, first), part(first_ms + 100, second_ms, second)]
}

/// The last write to a disk is torn. The server restarts, writes, and the last write is torn again.
///
/// Exposes torn records that are read as valid, and valid records that are dropped.
fn torn_twice(draw: &mut Draw, topology: &TopologySpec) -> Vec<PatternPart> {
    let target = Target::Server(small(draw.below(u64::from(topology.servers))));
    let sync_ms = draw.range(10..=100);
    let torn = DiskFaultSpec::TornWrite { target, sync_ms };
    let (first_ms, second_ms) = (length_ms(draw, 150..=500), length_ms(draw, 150..=500));
    vec![part(0, first_ms, torn.clone()), part(first_ms + draw.range(50..=400), second_ms, torn)]
}

/// A bit flips on a server's disk, and soon the server is needed for a majority.
///
/// Exposes corrupt records that are read as valid.
fn corrupted_disk(draw: &mut Draw, topology: &TopologySpec) -> Vec<PatternPart> {
    let target = Target::Server(small(draw.below(u64::from(topology.servers))));
    let later_ms = draw.range(300..=900);
    let cut = cut_leader(*draw.pick(&[ClientSide::Follow, ClientSide::ReachAll]));
    vec![
        part(0, length_ms(draw, 50..=200), DiskFaultSpec::BitFlip { target }),
        part(later_ms, length_ms(draw, 300..=1_000), cut),
    ]
}

/// The leader is paused during an election or two, then handles all messages that have arrived since.
///
/// Exposes stale reads and decisions by a deposed leader.
fn paused_leader(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let (first_ms, second_ms) = (length_ms(draw, 300..=900), length_ms(draw, 300..=600));
    let pause = ProcessFaultSpec::Pause { target: Target::Leader };
    vec![part(0, first_ms, pause.clone()), part(first_ms + draw.range(0..=300), second_ms, pause)]
}

/// Clients restart one after the other.
///
/// Exposes request numbers that are used twice.
fn restarting_clients(draw: &mut Draw, topology: &TopologySpec) -> Vec<PatternPart> {
    let count = draw.range(1..=4);
    let crash = |draw: &mut Draw| {
        let client = small(draw.below(u64::from(topology.clients)));
        part(draw.range(0..=600), SHORTEST_MS, ProcessFaultSpec::ClientCrash { client })
    };
    (0..count).map(|_| crash(draw)).collect()
}
