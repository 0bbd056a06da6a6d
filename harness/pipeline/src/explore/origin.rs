//! The starting state of an exploration, which is always taken from a simulated run.
//!
//! The run is given an empty schedule that holds back all messages and timers, and the cluster is cloned when that
//! schedule ends. A counterexample is inserted into the same plan, so the simulators replay it from exactly the same
//! state.

use std::time::Duration;

use serde_json::Value;
use squall_cluster::situation::{RunningServers, Situation};
use squall_explore::ClusterStart;
use squall_model::protocols::ReadPath;
use squall_model::protocols::{ClusterTuning, Mode};
use squall_model::server_view::ServerView;
use squall_workloads::ClientScript;

use crate::experiment::{Experiment, ExperimentConfig, ExperimentError, TestedSystem, cluster_and_workload};
use squall_engine::sim::PlannedSchedule;
use squall_engine::trial::{Actor, RunPhase};
use squall_engine::trial::{RunResult, RunSettings, RunSpec};

use super::operations::{InvalidOperations, parse_operations};

/// How long to wait for the servers to become idle, in milliseconds. Doubled repeatedly if a slow disk needs longer.
const SETTLE_MS: u64 = 20;
/// How many RNG keys to try in order to get a start in which the first server is the leader.
const KEYS: u64 = 100;

/// A freshly started cluster and the operations of its clients.
#[derive(Clone, Debug)]
pub struct SmallCluster {
    /// The protocol of the cluster.
    pub mode: Mode,
    /// The number of servers, or `None` for the smallest typical cluster in this mode.
    pub nodes: Option<u32>,
    /// The operations of each client, such as `append, read; append`.
    pub operations: String,
    /// The names of the planted bugs to enable.
    pub bugs: Vec<String>,
    /// The name of the read protocol, or `None` to read through the log.
    pub reads: Option<String>,
    /// The number of log slots after which a replica takes a snapshot, or `None` for the default.
    pub compaction_slots: Option<u64>,
    /// Whether each group in `sharded` mode has one replica instead of three.
    pub unreplicated: bool,
}

/// The error returned when an exploration cannot start.
#[derive(Debug, thiserror::Error)]
pub enum OriginError {
    /// The cluster or the plan cannot run.
    #[error(transparent)]
    Experiment(#[from] ExperimentError),
    /// The operations cannot be parsed.
    #[error(transparent)]
    Operations(#[from] InvalidOperations),
    /// The run or the starting point cannot be explored. The message suggests a fix.
    #[error("{0}")]
    Unsuitable(String),
}

pub(super) fn require(holds: bool, problem: impl Into<String>) -> Result<(), OriginError> {
    if holds { Ok(()) } else { Err(OriginError::Unsuitable(problem.into())) }
}

/// The state from which all schedules start, and the operations that clients issue next.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The plan that leads to this state.
    pub(super) plan: RunSpec,
    /// The result of running `plan`.
    pub(super) outcome: RunResult,
    /// The remaining steps of each client.
    pub(super) script: Vec<ClientScript<Value>>,
    /// The cluster state, or `None` if the run has already violated an invariant.
    pub(super) start: Option<ClusterStart>,
}

impl SmallCluster {
    /// Creates the default cluster for a mode, with no planted bugs.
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

    /// Starts the cluster. Schedules begin once it has served a first request and all servers agree.
    ///
    /// # Errors
    ///
    /// Returns an error for the first invalid setting.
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
            tuning: ClusterTuning {
                compaction_slots: self.compaction_slots.unwrap_or(usual.tuning.compaction_slots),
                unreplicated: self.unreplicated,
                ..usual.tuning
            },
            latency_min_ms: 1,
            latency_max_ms: 1,
            sync_min_ms: 1,
            sync_max_ms: 1,
            ..usual
        };
        plan.script.iter_mut().for_each(|client| client.steps.clear());
        // Clients contact the first server first. With any other leader, every operation would start with a redirect.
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

/// Returns the experiment for a plan, or an error if its run cannot be explored.
pub(super) fn explorable(plan: &RunSpec) -> Result<Experiment, OriginError> {
    require(
        plan.config.mode.description().protocol.is_some(),
        "only the built-in cluster can be copied; for your own nodes, call squall::explore in a test",
    )?;
    let (experiment, workload) = (TestedSystem::built_in().experiment_of(plan)?, &*plan.config.workload);
    require(
        plan.config.tuning.reads != ReadPath::Lease,
        "leases depend on time, which this search does not model; use `squall run --reads lease`",
    )?;
    require(
        !["mutex", "config"].contains(&workload),
        format!("this search cannot check the workload {workload}; use a run with another workload"),
    )?;
    Ok(experiment)
}

/// Runs a plan and freezes it `from_ms` into the chaos phase. Returns the run so far, plus the cluster state unless a
/// rule was violated.
fn run_until(plan: &mut RunSpec, from_ms: u64) -> Result<(RunResult, Option<Situation>), OriginError> {
    plan.minima = None;
    plan.faults.retain(|fault| fault.at_ms < from_ms);
    let mut settle_ms = SETTLE_MS;
    // The limit on plan duration guarantees that this loop terminates.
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

/// Sets a plan's schedule. The chaos phase ends 500 ms after the schedule or with the last fault, whichever is later.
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

/// Iterates over a run's invocations or completions, yielding the client and the time within the chaos phase.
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
    /// Creates a starting state `from_ms` into the chaos phase. The plan must have no operations after that time.
    pub(super) fn new(
        mut plan: RunSpec,
        from_ms: u64,
        mut script: Vec<ClientScript<Value>>,
    ) -> Result<Self, OriginError> {
        let clients = plan.script.len();
        require(
            script.len() <= clients,
            format!("--ops specifies more clients than the run has; use at most {clients}"),
        )?;
        script.resize_with(clients, || ClientScript { steps: Vec::new() });
        let (outcome, situation) = run_until(&mut plan, from_ms)?;
        let further = RunSpec { script, ..plan.clone() };
        let requests = cluster_and_workload(explorable(&further)?.settings()).1.requests(&further);
        // In a fresh cluster, only heartbeats are in flight between servers. Keeping them would multiply the state
        // space.
        let start =
            situation.map(|situation| ClusterStart::new(situation, requests, from_ms == 0)).transpose();
        let start = start.map_err(|why| {
            OriginError::Unsuitable(format!(
                "the search cannot begin here: {why}; choose an earlier time with --at, or a shrunk plan"
            ))
        })?;
        Ok(Self { plan, outcome, script: further.script, start })
    }

    /// Returns the configuration of the cluster.
    pub fn settings(&self) -> &RunSettings {
        &self.plan.config
    }

    /// Returns the remaining steps of each client.
    pub fn script(&self) -> &[ClientScript<Value>] {
        &self.script
    }

    /// Returns the time of this state within its run, or `None` for a fresh cluster.
    pub fn time(&self) -> Option<Duration> {
        let ms = chaos_ms(&self.outcome) + self.plan.scheduled_ms().start;
        (!self.plan.begins_with_schedule()).then(|| Duration::from_millis(ms))
    }
}
