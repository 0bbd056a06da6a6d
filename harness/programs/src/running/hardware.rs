//! Applies simulated faults to the disks and CPUs of each node's machine.
//!
//! A machine is registered when its first program starts. Real-time mode has no simulated machines, so these faults are
//! skipped.

mod faults;
mod reports;
mod writeback;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, Once, Weak};
use std::time::Duration;

use squall_engine::facts::{ChangedBy, Role};
use squall_engine::nemesis::{Action, TriggerEvent, VALUE_RECEIVED};
use squall_engine::sim::{StormSign, Timing};
use squall_engine::trial::{RunOptions, RunSpec, SystemRules};
use squall_tracer::{DiskRules, Program, StallChoice, Stalls};
use squall_workloads::Decide;

use crate::network::shaping::ShapedLinks;
use crate::running::disk_faults::DiskFaults;
use crate::running::excuses::Excuses;
use crate::running::faults_at_work::FaultsAtWork;
use crate::running::operator_queue::OperatorQueue;
use crate::running::program_run::ProgramRun;
use crate::running::progress::lock;
use crate::running::resets::Resets;
use crate::running::traffic::Traffic;
use crate::snapshots::logged::LoggedMachine;
use crate::snapshots::logged_program::LoggedProgram;
use squall_cluster_file::cluster_file::ClusterFile;
use squall_cluster_file::disk_keys::FileSystem;

/// The maximum stall duration for a slow client, in nanoseconds.
const CLIENT_STALL_NS: u64 = 8_000_000;

/// The simulated disks, CPUs and fault state of all nodes in a run.
#[derive(Debug)]
pub(crate) struct Hardware {
    run: Arc<ProgramRun>,
    /// The file system of the disks; `None` if the nodes have no simulated disk.
    file_system: Option<FileSystem>,
    tuning: Mutex<Tuning>,
    pub(crate) rules: SystemRules,
    pub(crate) excuses: Arc<Excuses>,
    assumed_synced: Vec<String>,
    /// Those of the patterns in `assumed_synced` that no path has matched yet.
    unmatched_patterns: Mutex<Vec<String>>,
    /// True if the run records all stalls and fsyncs.
    is_traced: bool,
    /// True if a trigger is waiting for a log line.
    awaits_lines: bool,
    /// True if a trigger is waiting for a message with a written value.
    awaits_values: bool,
    /// True if the arguments of operations are unknown, as those of existing tests are, so any message may carry one.
    has_unknown_values: bool,
    /// True if a trigger is waiting for a crash point.
    awaits_crash_points: bool,
    /// True if a trigger is waiting for an election.
    awaits_elections: bool,
    /// The names of the configured maintenance tasks.
    tasks: Vec<String>,
    /// The available operator actions. All except `stop` apply only to the first `servers` nodes.
    actions: Vec<Action>,
    /// The time that each node may take to shut down.
    grace_periods: Vec<Duration>,
    servers: u32,
    traffic: Mutex<Traffic>,
    resets: Mutex<Resets>,
    pub(crate) shaped_links: Arc<Mutex<ShapedLinks>>,
    faults_at_work: Mutex<FaultsAtWork>,
    first_success: Once,
    /// The machines whose first boot has yet to be made durable.
    unsettled_boots: Mutex<Vec<usize>>,
    /// The number of outages that have begun.
    pub(crate) outages: Mutex<u64>,
    machines: Mutex<BTreeMap<usize, NodeHardware>>,
}

/// The plan settings that can change while programs are running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tuning {
    timing: Timing,
    /// True during a boot that is shared between plans, and so must not depend on the rest of this plan.
    pub(crate) is_shared: bool,
}

/// A node's machine and its active faults.
#[derive(Debug, Default)]
struct NodeHardware {
    machine: Option<LoggedMachine>,
    disk: DiskFaults,
    /// The number of times that the server has started.
    starts: u64,
    /// The last fault whose failed fsync made the server restart without a reboot.
    restarted_by: Option<u64>,
    /// True if the server has restarted after a failed fsync since the last call to `take_machine_events`.
    has_restarted: bool,
    /// True if the server or a sidecar has started since the last call to `take_machine_events`.
    has_started: bool,
    /// True if a disk fault has caused an error since the last crash.
    has_had_disk_error: bool,
    /// True if the machine has rebooted since the last call to `take_reboot`.
    has_rebooted: bool,
    /// Stands for the running kernel, and is replaced at each power loss.
    kernel: Arc<()>,
    stalls: Option<Stalls>,
    is_paused: bool,
    /// When the last of the node's retransmission timers fires.
    last_retransmission: Duration,
    /// The number of rounds of background writeback so far.
    writebacks: u128,
    operator_queue: OperatorQueue,
    /// Queued maintenance tasks that have not started.
    tasks: VecDeque<String>,
    /// True if a program has crashed due to its own bug since the last call to `take_machine_events`.
    has_defect: bool,
    /// Output lines that the simulator has not collected yet.
    lines: Vec<String>,
    /// Trigger events that the simulator has not collected yet.
    trigger_events: Vec<&'static str>,
    /// The signs of a message storm that the simulator has not collected yet.
    storms: Vec<StormSign>,
    /// The last time at which a step ended during an fsync, a disk error or a fault that stalls threads.
    last_delay_us: Option<u64>,
}

impl Hardware {
    pub(crate) fn new<T>(
        run: &Arc<ProgramRun>,
        plan: &RunSpec<T>,
        options: RunOptions,
        cluster: Option<&ClusterFile>,
    ) -> Arc<Self> {
        let servers = cluster.map_or(0, |cluster| cluster.servers);
        let lifecycle = cluster.filter(|_| run.real_time.is_none()).map(|cluster| &cluster.lifecycle);
        let triggers = || plan.faults.iter().flat_map(|fault| fault.triggers());
        if let Some(counterfactual) = &plan.config.counterfactual {
            run.counterfactual.get_or_init(|| counterfactual.clone());
        }
        Arc::new(Self {
            run: Arc::clone(run),
            file_system: cluster.map(|cluster| cluster.disk),
            is_traced: options.trace,
            awaits_lines: triggers().any(|on| matches!(on.event, TriggerEvent::Line { .. })),
            awaits_values: triggers()
                .any(|on| matches!(&on.event, TriggerEvent::Named(name) if name == VALUE_RECEIVED)),
            has_unknown_values: cluster.is_some_and(|cluster| cluster.test_suite.is_some()),
            awaits_crash_points: triggers().any(|on| on.event.is_crash_point()),
            awaits_elections: triggers().any(|on| on.event.name() == Some(Role::Leader.event_kind())),
            tasks: lifecycle.map(|own| own.maintenance.tasks()).unwrap_or_default(),
            actions: lifecycle
                .map(|own| [own.operator.actions(), vec![Action::Stop]].concat())
                .unwrap_or_default(),
            grace_periods: cluster
                .iter()
                .flat_map(|own| (1..=own.machines()).map(|node| own.role(node).shutdown_max()))
                .collect(),
            servers,
            traffic: Mutex::new(Traffic::new(servers)),
            outages: Mutex::default(),
            resets: Mutex::default(),
            shaped_links: Arc::default(),
            faults_at_work: FaultsAtWork::new(cluster.map_or(0, ClusterFile::machines), servers).into(),
            first_success: Once::new(),
            unsettled_boots: cluster
                .map(|cluster| writeback::durable_first_boots(cluster, &plan.config.rules))
                .unwrap_or_default()
                .into(),
            tuning: Tuning { timing: plan.first_timing(), is_shared: plan.config.rules.boot_key().is_some() }
                .into(),
            rules: plan.config.rules,
            excuses: Arc::default(),
            assumed_synced: plan.config.assumed_synced.clone(),
            unmatched_patterns: plan.config.assumed_synced.clone().into(),
            machines: Mutex::default(),
        })
    }

    /// Registers a program on `node` (1-based) for fault injection. Files that exist before a machine's first program
    /// is registered are treated as durable.
    pub(crate) fn install(&self, node: u64, machine: &LoggedMachine, program: &LoggedProgram) {
        let server = usize::try_from(node - 1).expect("few nodes");
        let is_new = self.machine(server).is_none();
        self.change(server, |own| own.machine = Some(Arc::clone(machine)));
        program.ask((), Program::allow_stalls);
        if self.is_traced || tracing::enabled!(tracing::Level::DEBUG) {
            program.ask((), Program::describe_spans);
        }
        let Some(file_system) = self.file_system else { return };
        let rules = match file_system {
            FileSystem::Ext4 => DiskRules::Ext4,
            FileSystem::Strict => DiskRules::Strict,
        };
        if is_new && let Err(error) = machine.attempt((), |machine| machine.settle_disk(rules)) {
            self.run
                .gaps
                .add_fatal(format!("the disk of {} was not simulated: {error}", self.run.name(node)));
        }
        self.tune_disk(program);
        self.recount_crash_points(machine);
        self.assume_synced(server, machine);
    }

    fn recount_crash_points(&self, machine: &LoggedMachine) {
        if self.rules.machines.recounts_crash_points && !self.tuning().is_shared {
            machine.ask((), |machine| machine.recount_crash_points());
        }
    }

    pub(crate) fn tuning(&self) -> Tuning {
        *lock(&self.tuning)
    }

    pub(crate) fn decide(&self) -> Decide {
        Decide::new(self.tuning().timing.key)
    }

    /// Configures a server program's fsync latency and its behaviour at crash points.
    pub(crate) fn tune_disk(&self, program: &LoggedProgram) {
        let Tuning { timing: Timing { sync_ms, .. }, is_shared } = self.tuning();
        // Crash points depend on syscall counts since the first boot, and any plan that shares this boot may wait for
        // one.
        let halts = self.awaits_crash_points || is_shared;
        program.ask((sync_ms, halts, self.is_traced), |program| {
            program.track_disk(sync_ms.0 * 1_000_000..=sync_ms.1 * 1_000_000);
            if halts || self.is_traced {
                program.report_crash_points(halts);
            } else {
                program.ignore_crash_points();
            }
        });
    }

    /// Enables stalls for a client program if the plan specifies slow clients.
    pub(crate) fn install_client(&self, machine: &LoggedMachine, program: &LoggedProgram) {
        if self.rules.clients.slow_clients && !self.tuning().is_shared {
            let choice = StallChoice::Messages;
            machine.ask((), |machine| {
                machine.set_stalls(Some(Stalls { key: 0, longest_ns: CLIENT_STALL_NS, choice }))
            });
            program.ask((), Program::allow_stalls);
        }
    }

    pub(crate) fn is_paused(&self, node: u64) -> bool {
        self.machines().get(&usize::try_from(node - 1).expect("few nodes")).is_some_and(|own| own.is_paused)
    }

    pub(crate) fn kernel(&self, node: u32) -> Weak<()> {
        Arc::downgrade(&self.machines().entry(node as usize - 1).or_default().kernel)
    }

    pub(crate) fn note_last_retransmission(&self, node: u32, due: Duration) {
        self.machines().entry(node as usize - 1).or_default().last_retransmission = due;
    }

    /// Returns true if the node's disk is new or was wiped, and so needs its initial files.
    pub(crate) fn is_blank(&self, node: u32) -> bool {
        self.machine(node as usize - 1).is_none()
    }

    /// Returns true if the node's machine has rebooted since the last call, and clears the flag.
    pub(crate) fn take_reboot(&self, node: u32) -> bool {
        self.machines().get_mut(&(node as usize - 1)).is_some_and(|own| std::mem::take(&mut own.has_rebooted))
    }

    /// Returns true while a fault makes writes or fsyncs fail on `node`, or its server has outlived a disk error.
    pub(crate) fn has_disk_errors(&self, node: u32) -> bool {
        self.machines().get(&(node as usize - 1)).is_some_and(|own| {
            let disk = own.disk.conditions;
            disk.fullness.is_some() || disk.failing_syncs.is_some() || own.has_had_disk_error
        })
    }

    /// Records that the server or a sidecar of `node` starts.
    pub(crate) fn note_start(&self, node: u32) {
        self.machines().entry(node as usize - 1).or_default().has_started = true;
        self.faults_at_work().note_aftermath(node, squall_engine::sim::elapsed());
    }

    /// Returns true if a server that exited after a failed fsync should restart immediately. This can lose data, so it
    /// happens to at most one server per run.
    pub(crate) fn take_restart(&self, node: u32) -> bool {
        let (server, mut machines) = (node as usize - 1, self.machines());
        let is_first = machines.iter().all(|(other, own)| *other == server || own.restarted_by.is_none());
        if !is_first {
            return false;
        }
        let Some(own) = machines.get_mut(&server) else {
            return false;
        };
        let has_failed = |fault: &u64| {
            own.machine
                .as_ref()
                .is_some_and(|machine| machine.ask(fault, |machine| machine.has_failed_sync(*fault)))
        };
        let fault = own.disk.restarting.filter(has_failed);
        let restarts = fault.is_some_and(|fault| own.restarted_by.replace(fault) != Some(fault));
        own.has_restarted |= restarts;
        restarts
    }

    /// Increments a server's start count and returns the previous count.
    pub(crate) fn count_start(&self, node: u32) -> u64 {
        let mut machines = self.machines();
        let own = machines.entry(node as usize - 1).or_default();
        own.starts += 1;
        own.starts - 1
    }

    /// Calls `act` with mutable access to the node's pending operator steps.
    pub(crate) fn operator_queue<R>(&self, node: u32, act: impl FnOnce(&mut OperatorQueue) -> R) -> R {
        act(&mut self.machines().entry(node as usize - 1).or_default().operator_queue)
    }

    /// Removes and returns the node's next maintenance task.
    pub(crate) fn take_maintenance(&self, node: u32) -> Option<String> {
        self.machines().get_mut(&(node as usize - 1))?.tasks.pop_front()
    }

    /// Records that a program on `node` crashed due to its own bug.
    pub(crate) fn note_defect(&self, node: u32) {
        self.machines().entry(node as usize - 1).or_default().has_defect = true;
    }

    /// Returns the number of operator actions that have started, and the number that have succeeded.
    pub(crate) fn action_counts(&self) -> (u64, u64) {
        let machines = self.machines();
        let queues = || machines.values().map(|own| &own.operator_queue);
        (queues().map(|queue| queue.begun).sum(), queues().map(|queue| queue.succeeded).sum())
    }

    fn search_files(&self, server: usize, by: ChangedBy, is_thorough: bool) {
        if self.is_traced
            && self.file_system.is_some()
            && let Some(machine) = self.machine(server)
        {
            self.run.search_files(server, &machine, by, is_thorough);
        }
    }

    pub(crate) fn resets(&self) -> MutexGuard<'_, Resets> {
        lock(&self.resets)
    }

    pub(crate) fn faults_at_work(&self) -> MutexGuard<'_, FaultsAtWork> {
        lock(&self.faults_at_work)
    }

    /// Returns true if a fault may have been at work on `node` at any time from `since` on.
    pub(crate) fn may_have_hit(&self, node: u32, since: Duration) -> bool {
        // A shutdown and the effects of a disk error outlast their faults.
        let is_affected = self.has_disk_errors(node) || self.operator_queue(node, |queue| queue.is_busy());
        let mut faults = self.faults_at_work();
        if is_affected {
            faults.note_aftermath(node, squall_engine::sim::elapsed());
        }
        faults.may_have_hit(node, since)
    }

    fn traffic(&self) -> MutexGuard<'_, Traffic> {
        self.traffic.lock().expect("no panic while it is in use")
    }

    fn machines(&self) -> MutexGuard<'_, BTreeMap<usize, NodeHardware>> {
        self.machines.lock().expect("no panic while they are in use")
    }

    fn machine(&self, server: usize) -> Option<LoggedMachine> {
        self.machines().get(&server)?.machine.clone()
    }

    fn change(&self, server: usize, change: impl FnOnce(&mut NodeHardware)) {
        let mut machines = self.machines();
        let own = machines.entry(server).or_default();
        change(own);
        if let Some(machine) = &own.machine {
            machine.ask((own.disk.conditions, own.stalls), |machine| {
                machine.set_disk_conditions(own.disk.conditions);
                machine.set_stalls(own.stalls);
            });
        }
    }
}
