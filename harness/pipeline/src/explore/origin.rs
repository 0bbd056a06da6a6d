//! The moment at which all schedules begin. It is always a moment of a simulated run.
//!
//! The run gets a schedule without events, which holds back all messages and timers, and the cluster is copied at its end. A
//! schedule that the search finds goes into the same plan. So the simulators repeat it from exactly the same state.

use std::time::Duration;

use serde_json::Value;
use squall_cluster::situation::{RunningServers, Situation};
use squall_explore::ClusterStart;
use squall_model::protocols::Mode;
use squall_model::protocols::ReadPath;
use squall_model::server_view::ServerView;
use squall_workloads::ClientScript;

use crate::compat::experiment::ReleasedConfig;
use crate::experiment::{Experiment, ExperimentConfig, ExperimentError, TestedSystem, cluster_and_workload};
use squall_engine::sim::PlannedSchedule;
use squall_engine::trial::{Actor, RunPhase};
use squall_engine::trial::{RunResult, RunSettings, RunSpec};

use super::operations::{InvalidOperations, parse_operations};

/// The time in which servers usually finish their work, in milliseconds. It doubles while a slow disk needs more.
const SETTLE_MS: u64 = 20;
/// The number of random keys that are tried for a start with the first server as leader.
const KEYS: u64 = 100;

/// A cluster without a past, and the operations of its clients.
#[derive(Clone, Debug)]
pub struct SmallCluster {
    /// The protocol of the cluster.
    pub mode: Mode,
    /// The number of servers; `None` for the fewest that the mode usually has.
    pub nodes: Option<u32>,
    /// The operations of each client, such as `append, read; append`.
    pub operations: String,
    /// The names of the planted bugs that are switched on.
    pub bugs: Vec<String>,
    /// The name of the protocol for reads; `None` for reads through the log.
    pub reads: Option<String>,
    /// The number of slots after which a replica takes a snapshot; `None` for the usual number.
    pub compaction_slots: Option<u64>,
    /// True if each group of mode sharded has one replica instead of three.
    pub unreplicated: bool,
}

/// The reason why a search cannot begin.
#[derive(Debug, thiserror::Error)]
pub enum OriginError {
    /// The cluster or the plan cannot run.
    #[error(transparent)]
    Experiment(#[from] ExperimentError),
    /// The operations cannot be read.
    #[error(transparent)]
    Operations(#[from] InvalidOperations),
    /// The run or the moment does not suit a search. The text has a remedy.
    #[error("{0}")]
    Unsuitable(String),
}

pub(super) fn require(holds: bool, problem: impl Into<String>) -> Result<(), OriginError> {
    if holds { Ok(()) } else { Err(OriginError::Unsuitable(problem.into())) }
}

/// The moment at which all schedules begin, and the operations that the clients go on with.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The plan of the run up to this moment.
    pub(super) plan: RunSpec,
    /// The outcome of that run.
    pub(super) outcome: RunResult,
    /// The further steps of each client.
    pub(super) script: Vec<ClientScript<Value>>,
    /// The cluster at this moment; `None` if the run has already broken an invariant.
    pub(super) start: Option<ClusterStart>,
    pub(crate) released_config: ReleasedConfig,
}

impl SmallCluster {
    /// Returns the usual cluster of a mode, without bugs.
    pub fn new(mode: Mode, operations: &str) -> Self {
        Self {
            mode,
            nodes: None,
            operations: operations.into(),
            bugs: Vec::new(),
            reads: None,
            compaction_slots: None,
            unreplicated: false,
        }
    }

    /// Starts the cluster. Schedules begin when it has answered a first request and all servers agree.
    ///
    /// # Errors
    ///
    /// The first setting that is not possible.
    pub fn start(&self) -> Result<Origin, OriginError> {
        let script = parse_operations(&self.operations)?;
        let steps = || script.iter().flat_map(|client| &client.steps);
        let only_appends = steps().all(|step| step.step["f"] == "append" || step.step["f"] == "read");
        let last_key = steps().filter_map(|step| step.step["slot"].as_u64()).max().unwrap_or(0);
        let requested = ExperimentConfig {
            mode: Some(self.mode.name().into()),
            workload: Some(if only_appends { "append" } else { "kv" }.into()),
            nemesis: Some("none".into()),
            nodes: self.nodes.or([Mode::Paxos, Mode::PrimaryBackup].contains(&self.mode).then_some(3)),
            // A simulated run has at least two clients.
            clients: u32::try_from(script.len().max(2)).ok(),
            keys: u32::try_from(last_key + 1).ok(),
            reads: self.reads.clone(),
            bugs: self.bugs.clone(),
            ..ExperimentConfig::default()
        };
        let experiment = TestedSystem::built_in().experiment(&requested)?;
        let (mut plan, usual) = (experiment.spec(0), experiment.settings().clone());
        plan.config = RunSettings {
            compaction_slots: self.compaction_slots.unwrap_or(usual.compaction_slots),
            unreplicated: self.unreplicated,
            latency_min_ms: 1,
            latency_max_ms: 1,
            sync_min_ms: 1,
            sync_max_ms: 1,
            ..usual
        };
        plan.script.iter_mut().for_each(|client| client.steps.clear());
        // Clients ask the first server first. If another one led, every operation would begin with a detour.
        for key in 0..KEYS {
            plan.key = key;
            match run_until(&mut plan, 0)?.1.map(|situation| situation.servers) {
                Some(RunningServers::Paxos(replicas)) if !replicas[0].node.is_leader() => {}
                _ => break,
            }
        }
        Origin::new(plan, 0, script)
    }
}

/// Returns the experiment of a plan, if a search can begin in its run.
pub(super) fn explorable(plan: &RunSpec) -> Result<Experiment, OriginError> {
    require(
        plan.config.mode.protocol().is_some(),
        "only the built-in cluster can be copied; for your own nodes, call squall::explore in a test",
    )?;
    let (experiment, workload) = (TestedSystem::built_in().experiment_of(plan)?, &*plan.config.workload);
    require(
        plan.config.reads != ReadPath::Lease,
        "leases depend on time, which this search leaves out; use `squall run --reads lease`",
    )?;
    require(
        !["mutex", "config"].contains(&workload),
        format!("this search cannot judge the workload {workload}; use a run of another one"),
    )?;
    Ok(experiment)
}

/// Lets a plan stand still at a time of its chaos phase. Returns the run so far, and the cluster unless a rule is broken.
fn run_until(plan: &mut RunSpec, from_ms: u64) -> Result<(RunResult, Option<Situation>), OriginError> {
    plan.minima = None;
    plan.faults.retain(|fault| fault.at_ms < from_ms);
    let mut settle_ms = SETTLE_MS;
    // The bound on the length of a plan ends this loop.
    loop {
        set_schedule(plan, PlannedSchedule { from_ms, until_ms: from_ms + settle_ms, events: Vec::new() });
        let (cluster, workload) = cluster_and_workload(explorable(plan)?.settings());
        match workload.situation(&cluster, plan) {
            (outcome, _) if outcome.first_violation().is_some() => return Ok((outcome, None)),
            (outcome, Some(situation)) => return Ok((outcome, Some(situation))),
            (_, None) => settle_ms *= 2,
        }
    }
}

/// Gives a plan a schedule, and lets its chaos phase end half a second later, or with its last fault.
pub(super) fn set_schedule(plan: &mut RunSpec, schedule: PlannedSchedule) {
    plan.config.duration_ms =
        plan.faults.iter().map(|fault| fault.end_ms()).fold(schedule.until_ms + 500, u64::max);
    plan.schedule = Some(schedule);
}

/// Returns the time at which a run's chaos phase began, in milliseconds.
pub(super) fn chaos_ms(outcome: &RunResult) -> u64 {
    let chaos = outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos);
    chaos.map_or(outcome.simulated_us, |(_, began)| *began) / 1_000
}

/// Iterates over the invocations of a run, or its completions: each with its client and its time in the chaos phase.
pub(super) fn client_events(
    plan: &RunSpec,
    outcome: &RunResult,
    invocations: bool,
) -> impl Iterator<Item = (usize, u64)> {
    outcome.lines.iter().filter(move |line| (line.kind == "invoke") == invocations).filter_map(|line| {
        let Actor::Process(process) = line.process else { return None };
        let client = usize::try_from(process % u64::from(plan.config.clients)).ok()?;
        Some((client, line.time / 1_000_000 - chaos_ms(outcome)))
    })
}

impl Origin {
    /// Lets schedules begin at a time of a plan's chaos phase. The plan must have no operations from then on.
    pub(super) fn new(
        mut plan: RunSpec,
        from_ms: u64,
        mut script: Vec<ClientScript<Value>>,
    ) -> Result<Self, OriginError> {
        let clients = plan.script.len();
        require(
            script.len() <= clients,
            format!("--ops names more clients than the run has; use at most {clients}"),
        )?;
        script.resize_with(clients, || ClientScript { steps: Vec::new() });
        let (outcome, situation) = run_until(&mut plan, from_ms)?;
        let further = RunSpec { script, ..plan.clone() };
        let requests = cluster_and_workload(explorable(&further)?.settings()).1.requests(&further);
        // Between the servers of a new cluster, only heartbeats are under way. They would multiply all worlds.
        let start =
            situation.map(|situation| ClusterStart::new(situation, requests, from_ms == 0)).transpose();
        let start = start.map_err(|why| {
            OriginError::Unsuitable(format!(
                "the search cannot begin here: {why}; choose an earlier moment with --at, or a shrunk plan"
            ))
        })?;
        Ok(Self { plan, outcome, script: further.script, start, released_config: ReleasedConfig::default() })
    }

    /// Returns the configuration of the cluster.
    pub fn settings(&self) -> &RunSettings {
        &self.plan.config
    }

    /// Returns the further steps of each client.
    pub fn script(&self) -> &[ClientScript<Value>] {
        &self.script
    }

    /// Returns the time of this moment in its run; `None` for a cluster without a past.
    pub fn time(&self) -> Option<Duration> {
        let ms = chaos_ms(&self.outcome) + self.plan.scheduled_ms().start;
        (!self.plan.begins_with_schedule()).then(|| Duration::from_millis(ms))
    }
}
