//! Tests of the whole nemesis against a mock `Surface`.

mod generated;
mod interpreted;
mod mock;
mod triggered;
mod typed;
mod words;
mod written;

use super::*;

/// Returns a sequential plan that contains every fault at least once, for five servers and three clients.
pub(super) fn one_of_each() -> Vec<PlannedFault> {
    let (leader, n2) = (Target::Leader, Target::Server(1));
    let follow = ClientSide::Follow;
    let kinds = Vec::new;
    let faults: Vec<Fault> = vec![
        PartitionFault::Isolate { target: leader, clients: follow }.into(),
        PartitionFault::Split {
            left: vec![Target::Server(0), n2],
            right: vec![Target::Server(2), Target::Server(3), Target::Server(4)],
            clients: follow,
        }
        .into(),
        PartitionFault::Split { left: vec![leader], right: Vec::new(), clients: ClientSide::ReachAll }.into(),
        PartitionFault::Ring { clients: follow }.into(),
        PartitionFault::Bridge { over: Target::Follower(0), clients: ClientSide::ReachAll }.into(),
        PartitionFault::Deaf { target: leader, clients: follow }.into(),
        PartitionFault::Mute { target: n2, clients: ClientSide::ReachAll }.into(),
        PartitionFault::Flapping { target: leader, cut_ms: 100, connected_ms: 50, clients: follow }.into(),
        PartitionFault::ClientCut { clients: vec![0, 2], server: None }.into(),
        PartitionFault::ClientCut { clients: Vec::new(), server: Some(leader) }.into(),
        LinkFault::Loss { links: Links::All, ppm: 125_000, kinds: kinds() }.into(),
        LinkFault::Duplication { links: Links::Replies, ppm: 1_000_000, kinds: kinds() }.into(),
        LinkFault::Reordering { links: Links::Servers, ppm: 30_001, kinds: kinds() }.into(),
        LinkFault::Delay {
            links: Links::From(leader),
            min_ms: 5,
            max_ms: 20,
            kinds: vec!["accept".to_owned()],
        }
        .into(),
        LinkFault::Corruption { links: Links::Between { from: leader, to: n2 }, ppm: 10, kinds: kinds() }
            .into(),
        LinkFault::Filter { links: Links::To(n2), kinds: vec!["accepted".to_owned(), "promise".to_owned()] }
            .into(),
        LinkFault::Swizzle { cut: vec![0, 1, 2], restore: vec![1, 2, 0], clients: follow }.into(),
        ProcessFault::Crash { target: leader, loss: DiskLoss::Unsynced }.into(),
        ProcessFault::ClientCrash { client: 2 }.into(),
        ProcessFault::CrashLoop { target: n2, down_ms: 50, up_ms: 100, loss: DiskLoss::Nothing }.into(),
        ProcessFault::CrashAll { loss: DiskLoss::Torn }.into(),
        ProcessFault::RollingRestart { down_ms: 40, loss: DiskLoss::Unsynced }.into(),
        ProcessFault::Pause { target: leader }.into(),
        ProcessFault::Slow { target: n2, cost_us: 250 }.into(),
        ClockFault::ClockJump { target: n2, by_ms: -1_500 }.into(),
        ClockFault::ClockDrift { target: leader, ppm: 200 }.into(),
        ClockFault::ClockStrobe { target: n2, by_ms: 300, period_ms: 100 }.into(),
        DiskFault::LoseUnsynced { target: Target::Follower(1), sync_ms: 30 }.into(),
        DiskFault::TornWrite { target: n2, sync_ms: 0 }.into(),
        DiskFault::LyingSync { target: n2 }.into(),
        DiskFault::FailedSync { target: leader }.into(),
        DiskFault::SlowSync { target: n2, sync_ms: 15 }.into(),
        DiskFault::BitFlip { target: n2 }.into(),
        DiskFault::Truncate { target: n2, records: 3 }.into(),
        DiskFault::DiskFull { target: leader }.into(),
        DiskFault::Wipe { target: n2 }.into(),
    ];
    let planned =
        |(id, fault)| PlannedFault { id, at_ms: u64::from(id) * 1_000, for_ms: 900, on: None, fault };
    (1..).zip(faults).map(planned).collect()
}

/// A Paxos cluster of five servers with three clients, for one minute.
pub(super) fn five() -> Topology {
    topology(Mode::Paxos, 5, 3, 60_000)
}

/// A cluster that does not rely on clocks.
pub(super) fn topology(mode: Mode, servers: u32, clients: u32, horizon_ms: u64) -> Topology {
    let (survives, system) = (ToleratedCorruption::default(), SystemKind::BuiltIn);
    Topology {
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
