//! Thousands of short runs of a Paxos group, in configurations that the default seeds rarely or never reach.
//!
//! Every run checks the invariants, linearizability, recovery after the faults, and that the replicas converge.

mod costs;

use squall_cluster::bugs::{Bug, Layer};
use squall_cluster::ids::{Ballot, ClientId, Slot};
use squall_cluster::key_value::Operation;
use squall_cluster::message::{Entry, PaxosMessage};
use squall_cluster::paxos::ReadPath;
use squall_cluster::replica::ReplicaRecord;
use squall_cluster::session::Request;
use squall_model::protocols::{CLOCK_ERROR_PPM, ClusterTuning};
use squall_workloads::append;
use squall_workloads::decide::Draw;
use squall_workloads::key_value::{Function, KeyValueStep};

use super::*;
use crate::nemesis::{FaultSelection, read_plan};
use crate::trial::{EnabledBug, OpenSizes, SeedSettings};

const KEYS: u32 = 2;
const PARTITIONS: [&str; 3] = ["deaf", "mute", "isolate"];

/// A Paxos group and its faults.
#[derive(Clone, Debug)]
struct Group {
    replicas: u32,
    clients: u32,
    /// The number of clients that only read. They stay with a deposed leader for as long as it responds.
    readers: usize,
    duration_ms: u64,
    loses_disks: bool,
    reads: ReadPath,
    compaction_slots: u64,
    page_entries: u64,
    page_bytes: usize,
    /// The number of slots that every replica has accepted before the run starts.
    old_slots: u64,
}

impl Group {
    fn new(replicas: u32) -> Self {
        Self {
            replicas,
            clients: 5,
            readers: 0,
            duration_ms: 2_500,
            loses_disks: false,
            reads: ReadPath::Log,
            compaction_slots: 1_000,
            page_entries: 256,
            page_bytes: 40_000,
            old_slots: 0,
        }
    }

    fn reading(reads: ReadPath, replicas: u32) -> Self {
        Self { reads, clients: 6, readers: 3, compaction_slots: 50, ..Self::new(replicas) }
    }

    /// Returns a plan with several overlapping faults per second, which is far more than `--nemesis all` injects.
    fn plan(&self, seed: u64) -> RunSpec<KeyValueStep> {
        let mut draw = Decide::new(seed).at("dense-faults", &[]);
        let mut lines = Vec::new();
        for fault in ["loss", "duplication", "reordering"] {
            if let Some(percent) = draw.pick(&[None, None, Some(2), Some(10), Some(25)]) {
                lines.push(format!("at 0ms: {fault} {percent}% on all links for {}ms", self.duration_ms));
            }
        }
        let gap_ms = *draw.pick(&[60, 200, 500]);
        for at_ms in (200..self.duration_ms).step_by(gap_ms) {
            lines.push(format!("at {at_ms}ms: {} for {}ms", self.fault(&mut draw), draw.range(5..=800)));
        }
        self.plan_with_faults(seed, &lines.join("\n"))
    }

    fn fault(&self, draw: &mut Draw) -> String {
        let any = format!("n{}", draw.range(1..=self.replicas.into()));
        let target = *draw.pick(&["leader", &any]);
        let mut faults = vec![
            format!("crash {target} losing unsynced"),
            format!("crash {target} tearing unsynced"),
            "crash-all losing unsynced".into(),
            format!("pause {target}"),
            format!("slow-sync {target} by 10ms"),
            format!("delay 0ms..400ms to {target}"),
        ];
        if self.replicas > 1 {
            let peer_messages = PaxosMessage::<Request>::KINDS.join(", ");
            faults.push(format!("delay 400ms to {target} only {peer_messages}"));
            faults.push(format!("split {target} | rest"));
            faults.extend(PARTITIONS.map(|partition| format!("{partition} {target}, clients reach all")));
        }
        if self.replicas > 3 {
            faults.push("split n1, n2 | rest".into());
        }
        if self.loses_disks {
            faults.extend([format!("wipe {target}"), format!("bit-flip {target}")]);
        }
        draw.pick(&faults).clone()
    }

    /// Returns a plan in which the leader is partitioned from its peers until the end, and the others must take over.
    fn isolating_plan(&self, seed: u64, partition: &str) -> RunSpec<KeyValueStep> {
        let faults =
            format!("at 100ms: {partition} leader, clients reach all for {}ms", self.duration_ms - 100);
        let mut plan = self.plan_with_faults(seed, &faults);
        plan.config.gap_max_ms = 1_500;
        plan
    }

    fn plan_with_faults(&self, seed: u64, faults: &str) -> RunSpec<KeyValueStep> {
        RunSpec { faults: read_plan(faults).unwrap().faults, ..self.fault_free_plan(seed) }
    }

    fn fault_free_plan(&self, seed: u64) -> RunSpec<KeyValueStep> {
        let config = RunSettings {
            nodes: self.replicas,
            clients: self.clients,
            keys: KEYS,
            duration_ms: self.duration_ms,
            tuning: ClusterTuning { reads: self.reads, ..ClusterTuning::default() },
            ..RunSettings::default()
        };
        let settings = SeedSettings {
            config,
            nemesis: FaultSelection::NONE,
            steps_per_client: Some(u32::try_from(self.duration_ms / 10).unwrap()),
            swarm: true,
            open: OpenSizes::default(),
        };
        let mut plan = RunSpec::generate(&settings, &append(KEYS), seed);
        plan.config.tuning.compaction_slots = self.compaction_slots;
        plan.config.tuning.batch_entries = self.page_entries;
        // Short pauses keep several proposals in flight.
        for step in plan.script.iter_mut().flat_map(|script| &mut script.steps) {
            step.pause_ms %= 16;
        }
        for scripted in plan.script[..self.readers].iter_mut().flat_map(|script| &mut script.steps) {
            scripted.step.f = Function::Read;
        }
        // The tests require activity across all seeds instead of in each one.
        plan.minima = None;
        plan
    }

    /// Runs a plan with this group's page size and old slots, which a plan cannot express.
    fn run(&self, plan: &RunSpec<KeyValueStep>) -> RunResult {
        let system = paxos(self.replicas);
        let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
        let settings = system.client_settings(&plan.config, plan.script.len(), false);
        let mut servers = system.servers::<Replica>(&plan.config);
        for (_, config, records) in &mut servers {
            config.limits.batch_bytes_max = self.page_bytes;
            records.extend((1..=self.old_slots).map(old_record));
        }
        let world = system.world::<Replica>(servers, &plan.without_script(), &settings, options);
        let cluster = Rc::new(RunningCluster::new(Rc::new(RefCell::new(world)), options.simulator));
        let workload = Rc::new(append(KEYS));
        let clients = ClusterClients {
            workload: Rc::clone(&workload),
            cluster: Rc::clone(&cluster),
            settings,
            history: None,
        };
        run(cluster, Rc::new(clients), workload, plan, &RunContext { options, ..RunContext::default() })
    }

    fn run_valid(&self, plan: &RunSpec<KeyValueStep>) -> RunResult {
        let result = self.run(plan);
        assert_eq!(
            result.verdict(),
            squall_checker::Verdict::Valid,
            "seed {} of {self:?}: {:?}",
            plan.seed,
            result.findings
        );
        result
    }

    /// Runs seeds that must pass, and checks that they were not vacuous.
    fn assert_correct(&self, seeds: u64) -> Vec<RunResult> {
        let results: Vec<_> = (0..seeds).map(|seed| self.run_valid(&self.plan(seed))).collect();
        let successes: u64 = results.iter().map(|result| result.operations.ok).sum();
        let events = results.iter().flat_map(|result| &result.node_events);
        let crashes = events.filter(|event| event.what.is_crash()).count() as u64;
        assert!(successes > 60 * seeds, "only {successes} operations succeeded: {self:?}");
        assert!(crashes > seeds, "only {crashes} crashes: {self:?}");
        assert!(count(&results, "leader-elected") > seeds, "no leader was replaced: {self:?}");
        results
    }

    fn assert_compacts(&self, seeds: u64) {
        let results = self.assert_correct(seeds);
        assert!(count(&results, "snapshot-written") > 10 * seeds, "{self:?}");
        assert!(count(&results, "snapshot-installed") > seeds, "{self:?}");
    }
}

/// Counts the events of one kind, once for each fault family that was active at the time.
fn count(results: &[RunResult], kind: &str) -> u64 {
    let cells = results.iter().flat_map(|result| &result.coverage.cells);
    cells.filter(|(cell, _)| cell.0 == kind).map(|(_, count)| count).sum()
}

fn old_record(slot: u64) -> ReplicaRecord {
    let operation = Operation::Put { key: "old".into(), value: [slot.cast_signed()].into() };
    let request = Request { client: ClientId(1 << 40), seq: slot, operation };
    let ballot = Ballot { round: 1, node: NodeId(1) };
    ReplicaRecord::Accept { slot: Slot(slot), ballot, entry: Entry::Command(request) }
}

#[test]
fn three_replicas_are_correct() {
    Group::new(3).assert_correct(300);
}

#[test]
fn other_group_sizes_are_correct() {
    Group::new(1).assert_correct(100);
    Group::new(5).assert_correct(150);
    Group::new(7).assert_correct(40);
}

/// Uses more clients, and injects faults for longer than most elections take.
#[test]
fn long_chaos_is_correct() {
    Group { clients: 12, duration_ms: 8_000, loses_disks: true, ..Group::new(5) }.assert_correct(20);
}

/// With three entries per message, promises and transfers take many rounds.
#[test]
fn small_pages_are_correct() {
    Group { page_entries: 3, ..Group::new(3) }.assert_correct(150);
}

/// With snapshots every few slots, every lagging replica needs one, in a single page or in many.
#[test]
fn compaction_is_correct() {
    let often = Group { compaction_slots: 10, ..Group::new(3) };
    often.assert_compacts(150);
    Group { page_entries: 3, page_bytes: 100, ..often }.assert_compacts(100);
    Group { replicas: 5, loses_disks: true, compaction_slots: 30, ..often }.assert_compacts(100);
    Group { replicas: 1, ..often }.assert_correct(50);
}

#[test]
fn read_index_is_correct() {
    Group::reading(ReadPath::ReadIndex, 3).assert_correct(200);
    Group::reading(ReadPath::ReadIndex, 5).assert_correct(80);
    Group::reading(ReadPath::ReadIndex, 1).assert_correct(30);
}

#[test]
fn leases_are_correct_within_the_clock_bound() {
    Group::reading(ReadPath::Lease, 5).assert_correct(150);
    let group = Group::reading(ReadPath::Lease, 3);
    group.assert_correct(150);
    let worst_drift = format!(
        "at 100ms: clock-drift leader by -{CLOCK_ERROR_PPM}ppm for 2s
         at 100ms: clock-drift follower 1 by +{CLOCK_ERROR_PPM}ppm for 2s
         at 100ms: clock-drift follower 2 by +{CLOCK_ERROR_PPM}ppm for 2s
         at 500ms: isolate leader, clients reach all for 1s"
    );
    for seed in 0..50 {
        let result = group.run_valid(&group.plan_with_faults(seed, &worst_drift));
        assert_eq!(result.faults_injected(), 4);
    }
}

/// After a restart of all replicas, no slot is known to be chosen. A long log then takes many pages of promises, and
/// the election timers must allow that.
#[test]
fn long_log_survives_a_restart_of_all() {
    let group = Group { old_slots: 8_000, duration_ms: 1_500, ..Group::new(3) };
    for seed in 0..12 {
        let mut plan = group.plan(seed);
        plan.config.rules.boot.from_boot = seed >= 6;
        plan.config.rules.checks.start_ms = Some(6_000);
        plan.config.recovery_ms = 6_000;
        group.run_valid(&plan);
    }
}

/// A minority of replicas have their disks wiped or corrupted, and never vote again.
#[test]
fn wiped_minority_is_correct() {
    Group { loses_disks: true, ..Group::new(5) }.assert_correct(150);
}

#[test]
fn a_group_with_one_isolated_server_makes_progress() {
    for (replicas, seeds) in [(3, 50), (5, 17)] {
        let group = Group::new(replicas);
        for partition in PARTITIONS {
            for seed in 0..seeds {
                group.run_valid(&group.isolating_plan(seed, partition));
            }
        }
    }
}

/// Shows that the runs above are harsh enough to expose a mistake in the protocol.
#[test]
#[ignore = "slow: .ci/run"]
fn short_runs_find_planted_bugs() {
    let bugs = Bug::ALL.iter().filter(|bug| bug.modes().contains(&Mode::Paxos));
    let missed: Vec<_> = bugs.filter(|bug| !is_found(**bug)).collect();
    assert!(missed.len() <= 5, "missed {missed:?}");
}

fn is_found(bug: Bug) -> bool {
    let base = Group::new(3);
    let compacting = Group { compaction_slots: 10, ..base };
    let groups = match bug.layer() {
        Layer::Snapshot => vec![
            Group { page_entries: 3, page_bytes: 100, ..compacting },
            Group { replicas: 5, loses_disks: true, ..compacting },
            compacting,
        ],
        Layer::Reads => vec![Group::reading(ReadPath::ReadIndex, 3), Group::reading(ReadPath::Lease, 3)],
        _ => vec![
            Group::new(5),
            Group { loses_disks: true, ..base },
            Group { page_entries: 3, ..base },
            compacting,
            base,
        ],
    };
    let fails = |group: &Group, mut plan: RunSpec<KeyValueStep>| {
        plan.config.bugs.push(EnabledBug::everywhere(bug.name()));
        group.run(&plan).first_violation().is_some()
    };
    // A stale read needs a reader at the right server at the right time.
    let seeds = if bug.layer() == Layer::Reads { 300 } else { 40 };
    fails(&groups[0], groups[0].isolating_plan(0, "deaf"))
        || (0..seeds).any(|seed| groups.iter().any(|group| fails(group, group.plan(seed))))
}
