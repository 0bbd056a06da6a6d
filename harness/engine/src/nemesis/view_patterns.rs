//! Fault patterns for primary-backup clusters, which target view changes.
//!
//! See [`patterns`](super::patterns). The view service is the first server. It starts a new view about 300 ms after a server
//! falls silent.

use squall_model::role::Role;
use squall_workloads::decide::Draw;

use super::draw::{length_ms, small};
use super::families::disk::DiskFaultSpec;
use super::families::link::LinkFaultSpec;
use super::families::partition::PartitionFaultSpec;
use super::families::process::{DiskLoss, ProcessFaultSpec};
use super::model::TopologySpec;
use super::patterns::{FaultPattern, PatternPart, part, pattern};
use super::target::{ClientSide, Links, Target};

/// The server that is the view service of a primary-backup cluster.
const VIEW_SERVICE: Target = Target::Server(0);

/// The fault patterns for mode `primary-backup`.
pub(super) const VIEW_PATTERNS: &[FaultPattern] = &[
    pattern("unreachable primary", 3, &["isolate"], unreachable_primary),
    pattern("late forwards", 3, &["isolate", "delay"], late_forwards),
    pattern("two failovers", 3, &["crash"], two_failovers),
    pattern("disturbed transfer", 3, &["crash", "delay", "duplication"], disturbed_transfer),
    pattern("unsynced view", 3, &["isolate", "lose-unsynced"], unsynced_view),
    pattern("late pings", 3, &["crash", "delay"], late_pings),
];

/// Creates a partition between only the primary and the view service.
fn cut_from_view_service() -> PartitionFaultSpec {
    let (left, right) = (vec![Target::Leader], vec![VIEW_SERVICE]);
    PartitionFaultSpec::Split { left, right, clients: ClientSide::ReachAll }
}

/// The view service replaces a primary that is still running and unaware of the change.
///
/// Exposes reads that the backup has not confirmed, backups that obey an old primary, and primaries that continue
/// alone.
fn unreachable_primary(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let (first_ms, second_ms) = (length_ms(draw, 400..=1_500), length_ms(draw, 400..=1_000));
    let cut = cut_from_view_service();
    vec![part(0, first_ms, cut.clone()), part(first_ms + draw.range(0..=300), second_ms, cut)]
}

/// The old primary's messages arrive after its backup has been promoted.
///
/// Exposes messages whose view is not checked.
fn late_forwards(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let (min_ms, cut_ms) = (draw.range(100..=300), length_ms(draw, 400..=1_000));
    let (links, kinds) = (Links::From(Target::Leader), vec!["forward".to_owned()]);
    let delay = LinkFaultSpec::Delay { links, min_ms, max_ms: min_ms + 300, kinds };
    vec![part(0, cut_ms, cut_from_view_service()), part(draw.range(50..=250), 400, delay)]
}

/// A primary crashes, and its successor crashes soon afterwards.
///
/// Exposes servers that are promoted before they have received the state.
fn two_failovers(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let crash = |loss| ProcessFaultSpec::Crash { target: Target::Leader, loss };
    let (first_ms, second_ms) = (length_ms(draw, 50..=600), length_ms(draw, 50..=600));
    vec![
        part(0, first_ms, crash(DiskLoss::Nothing)),
        part(draw.range(400..=1_000), second_ms, crash(DiskLoss::Unsynced)),
    ]
}

/// A server restarts, and the state transfer to the new backup is delayed and duplicated.
///
/// Exposes backups that serve before they have the state, and states that are installed twice.
fn disturbed_transfer(draw: &mut Draw, topology: &TopologySpec) -> Vec<PatternPart> {
    let kinds = || vec!["forward".to_owned(), "transfer".to_owned(), "transfer-ack".to_owned()];
    let (links, for_ms) = (Links::Servers, draw.range(800..=1_500));
    let ppm = small(draw.range(200_000..=700_000));
    let nth = small(draw.below(u64::from(topology.servers - 1)));
    let target = *draw.pick(&[Target::Leader, Target::Follower(nth)]);
    let max_ms = draw.range(40..=150);
    let crash = ProcessFaultSpec::Crash { target, loss: DiskLoss::Nothing };
    vec![
        part(0, for_ms, LinkFaultSpec::Delay { links, min_ms: 0, max_ms, kinds: kinds() }),
        part(0, for_ms, LinkFaultSpec::Duplication { links, ppm, kinds: kinds() }),
        part(draw.range(0..=300), length_ms(draw, 50..=300), crash),
    ]
}

/// The view service starts a new view while its disk is slow, then crashes.
///
/// Exposes views that are announced before they are durable.
fn unsynced_view(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let (sync_ms, crash_ms) = (draw.range(30..=150), draw.range(250..=450));
    let lose = DiskFaultSpec::LoseUnsynced { target: VIEW_SERVICE, sync_ms };
    vec![part(0, crash_ms + 200, cut_from_view_service()), part(0, crash_ms * 2, lose)]
}

/// The backup restarts twice, and pings sent before a restart are delivered after it.
///
/// Exposes pings that are attributed to the wrong incarnation of a server.
fn late_pings(draw: &mut Draw, _topology: &TopologySpec) -> Vec<PatternPart> {
    let (kinds, max_ms) = (vec!["ping".to_owned()], draw.range(200..=500));
    let late = LinkFaultSpec::Delay { links: Links::To(VIEW_SERVICE), min_ms: 0, max_ms, kinds };
    let target = Target::Role { role: Role::Backup, group: None };
    let crash = ProcessFaultSpec::Crash { target, loss: DiskLoss::Nothing };
    let (first_ms, pause_ms) = (draw.range(300..=600), draw.range(300..=600));
    vec![
        part(0, first_ms + pause_ms + 600, late),
        part(first_ms, draw.range(30..=80), crash.clone()),
        part(first_ms + pause_ms, draw.range(30..=80), crash),
    ]
}
