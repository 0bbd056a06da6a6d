//! Tests of the whole nemesis against a mock `FaultSurface`.

mod generated;
mod interpreted;
mod mock;
mod triggered;
mod typed;
mod words;
mod written;

use super::*;

/// Returns a sequential plan that contains every fault at least once, for five servers and three clients.
pub(super) fn one_of_each() -> Vec<PlannedFaultSpec> {
    let (leader, n2) = (Target::Leader, Target::Server(1));
    let follow = ClientSide::Follow;
    let kinds = Vec::new;
    let faults: Vec<FaultSpec> = vec![
        PartitionFaultSpec::Isolate { target: leader, clients: follow }.into(),
        PartitionFaultSpec::Split {
            left: vec![Target::Server(0), n2],
            right: vec![Target::Server(2), Target::Server(3), Target::Server(4)],
            clients: follow,
        }
        .into(),
        PartitionFaultSpec::Split { left: vec![leader], right: Vec::new(), clients: ClientSide::ReachAll }
            .into(),
        PartitionFaultSpec::Ring { clients: follow }.into(),
        PartitionFaultSpec::Bridge { over: Target::Follower(0), clients: ClientSide::ReachAll }.into(),
        PartitionFaultSpec::Deaf { target: leader, clients: follow }.into(),
        PartitionFaultSpec::Mute { target: n2, clients: ClientSide::ReachAll }.into(),
        PartitionFaultSpec::Flapping { target: leader, cut_ms: 100, connected_ms: 50, clients: follow }
            .into(),
        PartitionFaultSpec::ClientCut { clients: vec![0, 2], server: None }.into(),
        PartitionFaultSpec::ClientCut { clients: Vec::new(), server: Some(leader) }.into(),
        LinkFaultSpec::Loss { links: Links::All, ppm: 125_000, kinds: kinds() }.into(),
        LinkFaultSpec::Duplication { links: Links::Replies, ppm: 1_000_000, kinds: kinds() }.into(),
        LinkFaultSpec::Reordering { links: Links::Servers, ppm: 30_001, kinds: kinds() }.into(),
        LinkFaultSpec::Delay {
            links: Links::From(leader),
            min_ms: 5,
            max_ms: 20,
            kinds: vec!["accept".to_owned()],
        }
        .into(),
        LinkFaultSpec::Corruption { links: Links::Between { from: leader, to: n2 }, ppm: 10, kinds: kinds() }
            .into(),
        LinkFaultSpec::Filter {
            links: Links::To(n2),
            kinds: vec!["accepted".to_owned(), "promise".to_owned()],
        }
        .into(),
        LinkFaultSpec::Swizzle { cut: vec![0, 1, 2], restore: vec![1, 2, 0], clients: follow }.into(),
        ProcessFaultSpec::Crash { target: leader, loss: DiskLoss::Unsynced }.into(),
        ProcessFaultSpec::ClientCrash { client: 2 }.into(),
        ProcessFaultSpec::CrashLoop { target: n2, down_ms: 50, up_ms: 100, loss: DiskLoss::Nothing }.into(),
        ProcessFaultSpec::CrashAll { loss: DiskLoss::Torn }.into(),
        ProcessFaultSpec::RollingRestart { down_ms: 40, loss: DiskLoss::Unsynced }.into(),
        ProcessFaultSpec::Pause { target: leader }.into(),
        ProcessFaultSpec::Slow { target: n2, cost_us: 250 }.into(),
        ClockFaultSpec::ClockJump { target: n2, by_ms: -1_500 }.into(),
        ClockFaultSpec::ClockDrift { target: leader, ppm: 200 }.into(),
        ClockFaultSpec::ClockStrobe { target: n2, by_ms: 300, period_ms: 100 }.into(),
        DiskFaultSpec::LoseUnsynced { target: Target::Follower(1), sync_ms: 30 }.into(),
        DiskFaultSpec::TornWrite { target: n2, sync_ms: 0 }.into(),
        DiskFaultSpec::LyingSync { target: n2 }.into(),
        DiskFaultSpec::FailedSync { target: leader }.into(),
        DiskFaultSpec::SlowSync { target: n2, sync_ms: 15 }.into(),
        DiskFaultSpec::BitFlip { target: n2 }.into(),
        DiskFaultSpec::Truncate { target: n2, records: 3 }.into(),
        DiskFaultSpec::DiskFull { target: leader }.into(),
        DiskFaultSpec::Wipe { target: n2 }.into(),
    ];
    let planned =
        |(id, fault)| PlannedFaultSpec { id, at_ms: u64::from(id) * 1_000, for_ms: 900, on: None, fault };
    (1..).zip(faults).map(planned).collect()
}

/// A Paxos cluster of five servers with three clients, for one minute.
pub(super) fn five() -> TopologySpec {
    topology(Mode::Paxos, 5, 3, 60_000)
}

/// A cluster that does not rely on clocks.
pub(super) fn topology(mode: Mode, servers: u32, clients: u32, horizon_ms: u64) -> TopologySpec {
    let (survives, system) =
        (ToleratedCorruption::default(), crate::systems::SystemDescription::of_protocol(mode));
    TopologySpec {
        mode,
        servers,
        clients,
        horizon_ms,
        recovery_ms: 2_000,
        clock_error_ppm_max: None,
        survives,
        system,
    }
}

/// Formats a plan as text, one line per fault. A fault's id is included only if it differs from its position.
fn in_words(faults: &[PlannedFaultSpec]) -> String {
    let line = |(position, planned): (FaultId, &PlannedFaultSpec)| {
        if planned.id == position { format!("{planned}\n") } else { format!("[{}] {planned}\n", planned.id) }
    };
    (1..).zip(faults).map(line).collect()
}
