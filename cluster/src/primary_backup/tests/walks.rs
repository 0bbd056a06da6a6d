//! Runs the view service and its servers under random schedules: messages are reordered, duplicated or lost, timers
//! fire at any time, and nodes crash and restart.
//!
//! No event may violate an invariant. If the view service detects each crash before the next one, the cluster must then
//! converge and contain every acknowledged operation exactly once.

use alloc::collections::BTreeSet;

use super::*;
use crate::digest::mix;

/// A generator of small random numbers.
struct Random(u64);

impl Random {
    fn below(&mut self, choices: usize) -> usize {
        self.0 = mix(self.0.wrapping_add(0x9e37_79b9_7f4a_7c15));
        usize::try_from(self.0 % choices as u64).expect("small")
    }

    fn chance(&mut self, percent: usize) -> bool {
        self.below(100) < percent
    }
}

/// Counts of the replies, crashes and views in one schedule.
#[derive(Clone, Copy, Debug, Default)]
struct Stats {
    answers: usize,
    crashes: usize,
    views: u64,
}

const SERVERS: [NodeId; 3] = [A, B, C];
/// The maximum number of in-flight messages. Any excess is dropped.
const IN_TRANSIT_MAX: usize = 60;

fn one_step(
    cluster: &mut TestCluster,
    random: &mut Random,
    seqs: &mut u64,
    stats: &mut Stats,
    shelters: bool,
) {
    let server = SERVERS[random.below(SERVERS.len())];
    match random.below(100) {
        // Most messages arrive in order.
        0..55 if !cluster.in_transit.is_empty() => {
            let place = if random.chance(80) { 0 } else { random.below(cluster.in_transit.len()) };
            let envelope = cluster.in_transit.remove(place);
            if random.chance(8) {
                cluster.in_transit.push(envelope.clone());
            }
            if !random.chance(5) {
                cluster.deliver_one(envelope);
            }
        }
        0..75 => cluster.step(server, Input::Timer(PrimaryBackupTimer::Server(ServerTimer::Ping))),
        75..82 => cluster.step(server, Input::Timer(PrimaryBackupTimer::Server(ServerTimer::Resend))),
        82..88 => cluster.step(SERVICE, Input::Timer(PrimaryBackupTimer::ViewService(ViewTimer::Interval))),
        88..96 => {
            // The client sends a new request or retries the last one.
            *seqs += u64::from(*seqs == 0 || random.chance(70));
            let element = i64::try_from(*seqs).expect("small");
            let operation = Operation::Append { key: "k".into(), element };
            let request = Request { client: ClientId(7), seq: *seqs, operation };
            cluster.in_transit.push(Envelope {
                from: CLIENT,
                to: server,
                message: Message::Request(request),
            });
        }
        96 => {
            cluster.crash(SERVICE);
            cluster.boot(SERVICE);
        }
        _ => {
            let place = server.0 as usize - 1;
            if PrimaryBackupHost::may_stop(&cluster.running(), place, false).is_ok() {
                stats.crashes += 1;
                cluster.crash(server);
                if shelters {
                    let others: Vec<NodeId> = SERVERS.into_iter().filter(|other| *other != server).collect();
                    cluster.in_transit.retain(|envelope| envelope.from != server);
                    cluster.intervals(3, &others);
                }
                cluster.boot(server);
            }
        }
    }
    cluster.in_transit.truncate(IN_TRANSIT_MAX);
}

fn walk(seed: u64, bugs: &[Bug], shelters: bool) -> Result<Stats, alloc::string::String> {
    let (mut cluster, mut random) = (TestCluster::settled(bugs), Random(seed));
    let (mut seqs, mut stats) = (0, Stats::default());
    for _ in 0..600 {
        one_step(&mut cluster, &mut random, &mut seqs, &mut stats, shelters);
        if let Some(breach) = cluster.breaches.first() {
            return Err(std::format!("seed {seed}: {breach}"));
        }
    }
    stats.views = cluster.view().map_or(0, |view| view.num);
    stats.answers = cluster.answers.len();
    let answered: BTreeSet<u64> = cluster.answers.iter().map(|(seq, _)| *seq).collect();
    cluster.deliver();
    cluster.intervals(12, &SERVERS);
    if let Some(breach) = cluster.breaches.first() {
        return Err(std::format!("seed {seed}, healed: {breach}"));
    }
    if !shelters {
        return Ok(stats);
    }
    if !PrimaryBackupHost::are_settled(&cluster.running()) {
        return Err(std::format!("seed {seed}: not at rest: {:?}", cluster.view()));
    }
    let primary = cluster.view().expect("it is at rest").primary.server;
    let list = cluster.list(primary);
    let is_there = |seq: &u64| list.iter().filter(|element| element.unsigned_abs() == *seq).count() == 1;
    if answered.iter().all(is_there) {
        Ok(stats)
    } else {
        Err(std::format!("seed {seed}: lost or doubled: {list:?}"))
    }
}

#[test]
fn random_walks_keep_every_invariant() {
    for shelters in [false, true] {
        let mut total = Stats::default();
        for seed in 0..400 {
            let stats = walk(seed, &[], shelters).unwrap_or_else(|failure| panic!("{failure}"));
            total.answers += stats.answers;
            total.crashes += stats.crashes;
            total.views += stats.views;
        }
        let happened = total.answers > 1_500 && total.crashes > 1_000 && total.views > 1_200;
        assert!(happened, "little happened: {total:?}, {shelters}");
    }
}

/// Random schedules find the planted bugs in the servers and the view service.
#[test]
fn random_walks_find_planted_bugs() {
    let mut missed = Vec::new();
    for bug in Bug::ALL.iter().copied().filter(|bug| bug.layer() == crate::bugs::Layer::Views) {
        // The first two bugs are visible only to clients. The last needs longer ping delays than these schedules
        // produce.
        if matches!(bug, Bug::ReadNotForwarded | Bug::ViewCachedForEver | Bug::OldBootTaken) {
            continue;
        }
        let found = (0..400).any(|seed| walk(seed, &[bug], seed % 2 == 0).is_err());
        if !found {
            missed.push(bug);
        }
    }
    assert_eq!(missed, [], "missed");
}
