//! Builds the plan of a short run: an optional load, one or a few activities of the servers, and an ending.
//!
//! All aged plans of a cluster begin with the same load, so they share snapshots. Nothing before the end of the aging may
//! therefore depend on the seed. The load has clients of its own, because the others must start at a known time.

use std::num::{NonZeroU32, NonZeroU64};
use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use squall_engine::nemesis::{
    DiskFaultSpec, DiskLoss, FaultSelection, FaultSpec, ProcessFaultSpec, ServerFault, Target,
};
use squall_engine::trial::limits::{DURATION_MS_MAX, WAIT_MS_MAX};
use squall_engine::trial::{Minima, RunSpec, SeedSettings};
use squall_workloads::{ClientScript, Decide, KEY_LIFE_MS};

use super::clients::as_pause;
use super::seed::Seed;
use super::survey::Occasion;
use super::{ending, weights};

/// The maximum number of operations in a load. Some Raft libraries keep 5,000 entries for followers that lag.
pub(crate) const LOAD_OPERATIONS_MAX: u32 = 6_000;
/// The number of clients that issue the load. Servers batch concurrent writes, but client programs cost a process each.
const LOADERS: u32 = 18;
const PROGRAM_LOADERS: u32 = 4;
/// The number of other clients, and how many operations they issue in each part of the run.
const CLIENTS: u32 = 6;
const PROGRAM_CLIENTS: u32 = 2;
const OPERATIONS_PER_PART: u32 = 12;
/// The time for the first operations, and how long a server stays down in a brief crash, in milliseconds.
pub(super) const LEAD_MS: u64 = 100;
pub(super) const DOWN_MS: u64 = 20;

/// The source of a workload's operations.
pub(crate) trait Scripts {
    /// Generates a plan without faults.
    fn plain_plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec;

    /// Like `plain_plan`, but returns only the writes, which are the same for every seed.
    fn writes(&self, settings: &SeedSettings) -> &[ClientScript<Value>];

    fn is_read(&self, step: &Value) -> bool;

    /// Gives most writes of a plan their own key, if the workload would overwrite them.
    fn spread(&self, plan: &mut RunSpec);
}

/// The part of the load that a plan contains.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Load {
    /// The time at which the plan's own randomness and faults begin, in milliseconds.
    pub(super) aged_at_ms: u64,
    /// The number of operations of each client. A client that is not listed issues all of its own.
    pub(super) steps: Vec<usize>,
}

/// A plan under construction.
pub(super) struct ShortRun<'a> {
    pub(super) seed: Seed<'a>,
    /// The time at which the next step of the plan starts, in milliseconds.
    pub(super) now_ms: u64,
    load: Option<Load>,
    /// The server that is down, and so misses the load.
    lagging: Option<Target>,
    /// The times at which each client starts its operations, if none of them has to wait.
    times_ms: Vec<Vec<u64>>,
    /// The clients that issue only writes.
    pub(super) writers: Vec<u32>,
}

fn usual_clients(seed: &Seed<'_>) -> u32 {
    let clients = if seed.facts.has_client_programs { PROGRAM_CLIENTS } else { CLIENTS };
    clients.max(seed.servers()).min(seed.topology.system.clients_max - LOADERS)
}

/// Returns the index of the server that misses the load, if the others can do without it.
pub(super) fn lagging_server(seed: &Seed<'_>) -> Option<u32> {
    (seed.has_spare && seed.servers() > 2).then(|| seed.servers() - 1)
}

/// Returns when the load starts, in milliseconds. The server that misses it may have been the leader.
pub(super) fn load_from_ms(seed: &Seed<'_>) -> u64 {
    LEAD_MS + lagging_server(seed).map_or(0, |_| LEAD_MS + 2 * seed.failover_ms)
}

impl<'a> ShortRun<'a> {
    pub(super) fn new(seed: Seed<'a>, load: Option<Load>) -> Self {
        let now_ms = load.as_ref().map_or(0, |load| load.aged_at_ms);
        let lagging = load.as_ref().and(lagging_server(&seed)).map(Target::Server);
        let times_ms = vec![Vec::new(); usual_clients(&seed) as usize];
        Self { seed, now_ms, load, lagging, times_ms, writers: Vec::new() }
    }

    /// Adds a few operations of the usual clients, spread over a period.
    pub(super) fn observe(&mut self, period: &Range<u64>) {
        let clients = usual_clients(&self.seed);
        self.add_operations(0..clients, OPERATIONS_PER_PART.div_ceil(clients), period);
    }

    /// Makes each of these clients issue `count` operations within a period.
    pub(super) fn add_operations(&mut self, clients: Range<u32>, count: u32, period: &Range<u64>) {
        let mut draw = Decide::new(self.seed.choices.seed).at("short.times", &[period.start]);
        self.times_ms.resize(self.times_ms.len().max(clients.end as usize), Vec::new());
        for client in clients {
            let own = &mut self.times_ms[client as usize];
            own.extend((0..count).map(|_| draw.range(period.start..=period.end)));
            own.sort_unstable();
        }
    }

    /// Returns the time that a server needs to restart and rejoin, in milliseconds.
    pub(super) fn restart_ms(&self) -> u64 {
        let survey = self.seed.measurements.survey();
        LEAD_MS + survey.map_or(0, |survey| survey.restart_ms.max(survey.late_recovery_ms))
    }

    /// Restarts the servers that have the load. They then hold only the log that follows their latest snapshot.
    pub(super) fn restart_peers(&mut self) {
        let Some(lagging) = self.lagging else { return };
        self.now_ms += LEAD_MS;
        let peers: Vec<_> =
            (0..self.seed.servers()).map(Target::Server).filter(|other| *other != lagging).collect();
        self.start(&Occasion::Restart, &peers, DiskLoss::Nothing);
        self.now_ms += self.restart_ms() + self.seed.failover_ms;
    }

    /// Starts an activity on some servers. `loss` applies to the crash before a restart. Afterwards, `now_ms` is the time
    /// from which the activity's crash points occur.
    pub(super) fn start(&mut self, occasion: &Occasion, servers: &[Target], loss: DiskLoss) {
        let Self { seed, now_ms, .. } = self;
        match occasion {
            Occasion::Boot | Occasion::Load => {}
            Occasion::CatchUp => {
                if let Some(target) = self.lagging.take() {
                    seed.add(
                        LEAD_MS,
                        *now_ms + 1 - LEAD_MS,
                        None,
                        ProcessFaultSpec::Crash { target, loss: DiskLoss::Nothing },
                    );
                }
            }
            Occasion::Task(task) => {
                for &target in servers {
                    seed.add(
                        *now_ms,
                        1,
                        None,
                        FaultSpec::Server(ServerFault::Maintain { target, task: task.clone() }),
                    );
                }
            }
            // A write that is half on the disk gives the recovery something to repair.
            Occasion::Restart if loss == DiskLoss::Torn => {
                for &target in servers {
                    seed.add(
                        *now_ms,
                        2 * LEAD_MS,
                        None,
                        DiskFaultSpec::TornWrite { target, sync_ms: LEAD_MS },
                    );
                }
                *now_ms += 2 * LEAD_MS - 1;
            }
            Occasion::Restart => {
                for &target in servers {
                    seed.add(*now_ms, DOWN_MS, None, ProcessFaultSpec::Crash { target, loss });
                }
                *now_ms += DOWN_MS - 1;
            }
        }
    }

    /// Lets the server that has missed the load return and catch up, if it has not yet.
    pub(super) fn catch_up(&mut self) {
        if self.lagging.is_some() {
            self.start(&Occasion::CatchUp, &[], DiskLoss::Nothing);
            self.now_ms += self.restart_ms() + 2 * self.seed.failover_ms;
        }
    }

    /// Adds the faults that bring damage to light: a change of leader, and a restart of every server.
    pub(super) fn add_ending(&mut self, loss: DiskLoss) {
        self.catch_up();
        self.observe(&(self.now_ms..self.now_ms + LEAD_MS));
        self.now_ms += 3 * LEAD_MS;
        if self.seed.has_spare {
            let for_ms = 2 * self.seed.unit_ms;
            self.seed.add(
                self.now_ms,
                for_ms,
                None,
                ProcessFaultSpec::Crash { target: Target::Leader, loss },
            );
            self.observe(&(self.now_ms + for_ms / 2..self.now_ms + for_ms));
            self.now_ms += for_ms;
        }
        ending::add_restart(&mut self.seed, self.now_ms + 1, loss);
    }

    pub(super) fn into_plan(mut self, scripts: &dyn Scripts) -> RunSpec {
        self.start(&Occasion::CatchUp, &[], DiskLoss::Nothing);
        let (seed, duration_ms) = (&self.seed, (self.now_ms + 1).min(DURATION_MS_MAX));
        let has_programs = seed.facts.has_client_programs;
        let loaders = if has_programs { PROGRAM_LOADERS } else { LOADERS };
        let clients = u32::try_from(self.times_ms.len()).expect("few clients");
        let steps = self.times_ms.iter().map(Vec::len).max().unwrap_or(0);
        let mut settings = SeedSettings {
            nemesis: FaultSelection::NONE,
            swarm: false,
            steps_per_client: Some(u32::try_from(steps).expect("few steps")),
            ..seed.settings.clone()
        };
        let config = &mut settings.config;
        config.clients = clients + self.load.as_ref().map_or(0, |_| loaders);
        config.duration_ms = duration_ms;
        config.recovery_ms = (seed.recovery_ms() + seed.failover_ms).min(WAIT_MS_MAX.max(seed.recovery_ms()));
        let rules = &mut config.rules;
        (rules.targeted_reads, rules.recounts_crash_points) = (true, true);
        // In one variant, a replica loses what it has acknowledged, and these runs often leave no second copy.
        rules.lasting_disk_errors = seed.has_spare;
        // With this rule, the recovery operations use keys of their own.
        rules.key_life_ms = NonZeroU32::new(as_pause(KEY_LIFE_MS));
        rules.durable_boot = seed.has(weights::DURABLE_BOOT);
        rules.aging_ms = self.load.as_ref().and_then(|load| NonZeroU64::new(load.aged_at_ms));
        // Each timeout of a client program starts another process.
        rules.script_timeout_ms = NonZeroU32::new(as_pause(config.timeout_ms / 4)).filter(|_| !has_programs);

        let mut plan = scripts.plain_plan(&settings, seed.choices.seed);
        for (script, times_ms) in plan.script.iter_mut().zip(&self.times_ms) {
            script.steps.truncate(times_ms.len());
            let mut before_ms = 0;
            for (step, at_ms) in script.steps.iter_mut().zip(times_ms) {
                step.pause_ms = as_pause(at_ms - std::mem::replace(&mut before_ms, *at_ms));
            }
        }
        replace_reads(&mut plan.script, &self.writers, scripts);
        if let Some(load) = &self.load {
            // About half of the steps are reads, and some clients may be unable to write.
            let writes = scripts.writes(&SeedSettings {
                steps_per_client: Some(3 * LOAD_OPERATIONS_MAX / loaders),
                ..settings
            });
            for (client, script) in plan.script.iter_mut().enumerate().skip(clients as usize) {
                let count = load.steps.get(client).copied().unwrap_or(usize::MAX);
                script.steps = writes[client].steps.iter().take(count).cloned().collect();
                // The first write reaches all servers.
                for (nth, step) in script.steps.iter_mut().enumerate() {
                    step.pause_ms = if nth == 1 { as_pause(load_from_ms(seed)) } else { 0 };
                }
            }
        }
        scripts.spread(&mut plan);
        plan.minima = Some(Minima { ok: 1, ok_percent: 0, concurrent_percent: 0, effective_faults: 1 });
        plan.limits.may_leave = seed.settings.nemesis.leaves_model(&seed.topology);
        plan.faults = self.seed.into_faults(duration_ms);
        plan
    }
}

/// Replaces the reads of the `writers` with copies of the plan's writes. Each keeps its id, and so writes its own value.
fn replace_reads(script: &mut [ClientScript<Value>], writers: &[u32], scripts: &dyn Scripts) {
    let steps = script.iter().flat_map(|own| &own.steps).map(|scripted| &scripted.step);
    let writes: Vec<Value> = steps.filter(|step| !scripts.is_read(step)).cloned().collect();
    let mut writes = writes.into_iter().cycle();
    for &client in writers {
        let reads =
            script[client as usize].steps.iter_mut().filter(|scripted| scripts.is_read(&scripted.step));
        reads.zip(&mut writes).for_each(|(scripted, write)| scripted.step = write);
    }
}
