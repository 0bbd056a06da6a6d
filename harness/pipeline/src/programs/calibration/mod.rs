//! Calibration runs, which measure a cluster's failover time and redundancy, and discover its crash points.
//!
//! These runs are the same for every seed, so a seed still determines its plan. Each is performed lazily, shares the
//! first seeds' boot, and has its result cached across commands.

mod redundancy;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::sync::atomic::Ordering;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use squall_engine::nemesis::{
    ClientSide, DiskLoss, FaultSelection, FaultSpec, PartitionFaultSpec, PlannedFaultSpec, ProcessFaultSpec,
    ServerFault, Target, TriggerSpec,
};
use squall_engine::trial::limits::DURATION_MS_MAX;
use squall_engine::trial::{
    Actor, HistoryLine, OpenSizes, RunContext, RunOptions, RunResult, RunSettings, RunSpec, SeedSettings,
    Simulator, SnapshotUse,
};
use squall_workloads::ClientScript;

use super::server_runner::ServerRunner;
use crate::experiment::Runner;
use crate::store::measurements::Measurement;
use crate::store::spec_text;
use crate::swarm::aging::AgedStore;
use crate::swarm::servers::{Cluster, measure_aged_store};
use crate::swarm::short_run::Scripts;
use crate::swarm::survey::{Occasion, Survey, watching_fault};
use crate::swarm::system_facts::{Behavior, Failover, Measurements, Redundancy, SystemFacts};
use crate::swarm::{limit_messages, write_once};

/// The time before the partition, used to identify the leader from the traffic, in milliseconds. A long partition waits
/// its length divided by `CUT_PER_CALM`, because slow servers may need seconds before a follower can take over.
const CALM_MS: u64 = 400;
const CUT_PER_CALM: u64 = 10;
/// The partition durations to try. A longer one is used only if the previous one caused no failover.
const CUTS_MS: [u64; 3] = [2_500, 15_000, 90_000];
/// The number of operations per client in each run, and the client timeout.
const STEPS: u32 = 30;
const TIMEOUT_MS: u64 = 200;
/// How long after the partition starts an in-flight write may still succeed, in microseconds.
const IN_FLIGHT_US: u64 = 50_000;
/// The times to allow for each maintenance task. A longer one is used only if a task has not finished in the previous one.
const TASKS_MS: [u64; 3] = [1_000, 8_000, 61_000];
/// How long the cluster has to recover from the surveyed restart, and how long its server stays down, in milliseconds.
const RECOVERY_MS: u64 = 60_000;
const DOWN_MS: u64 = 1_000;

/// The results of a cluster's calibration runs so far.
#[derive(Debug, Default)]
pub(super) struct Results {
    /// The failover time under each partition duration, or `None` if no other server took over, and what else it showed.
    failovers: [OnceLock<(Option<u64>, Behavior)>; CUTS_MS.len()],
    redundancy: OnceLock<Redundancy>,
    survey: OnceLock<Survey>,
    aged_store: OnceLock<AgedStore>,
    writes: OnceLock<Vec<ClientScript<Value>>>,
}

/// Performs calibration runs on demand.
pub(super) struct Calibration<'a> {
    pub(super) runner: &'a ServerRunner,
    pub(super) facts: &'a SystemFacts,
    pub(super) settings: &'a SeedSettings,
    /// The cache key: everything that affects a run besides plans and files. `None` in real time, where nothing is
    /// measured.
    pub(super) identity: Option<&'a str>,
    pub(super) results: &'a Results,
}

impl Measurements for Calibration<'_> {
    fn failover(&self) -> Failover {
        if self.servers() < 2 || self.facts.is_application && !self.facts.reports_leader {
            return Failover::Never;
        }
        // Test commands do not reveal which server accepts writes.
        if self.identity.is_none() || self.settings.steps_per_client.is_some() {
            return Failover::Unknown;
        }
        if !self.settings.open.duration {
            return self.isolate_leader(0).0.map_or(Failover::Unknown, Failover::AfterMs);
        }
        let time_ms = (0..CUTS_MS.len()).find_map(|nth| self.isolate_leader(nth).0);
        time_ms.map_or(Failover::Never, Failover::AfterMs)
    }

    fn behavior(&self) -> Behavior {
        // This performs the first run, if the cluster allows one.
        self.failover();
        self.results.failovers[0].get().map(|(_, behavior)| *behavior).unwrap_or_default()
    }

    fn redundancy(&self) -> Redundancy {
        self.results.redundancy.get_or_init(|| self.measure_redundancy()).clone()
    }

    fn survey(&self) -> Option<&Survey> {
        self.settings.open.duration.then(|| self.results.survey.get_or_init(|| self.run_survey()))
    }
}

impl Scripts for Calibration<'_> {
    fn plain_plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        self.runner.plan(settings, seed)
    }

    fn writes(&self, settings: &SeedSettings) -> &[ClientScript<Value>] {
        self.results.writes.get_or_init(|| self.runner.usual.writes(settings))
    }

    fn is_read(&self, step: &Value) -> bool {
        self.runner.usual.is_read(step)
    }

    fn spread(&self, plan: &mut RunSpec) {
        if self.runner.spread.is_some() {
            write_once::spread(plan);
        }
    }
}

impl Cluster for Calibration<'_> {
    fn facts(&self) -> &SystemFacts {
        self.facts
    }

    fn settings(&self) -> &SeedSettings {
        self.settings
    }

    fn aged_store(&self) -> &AgedStore {
        // Seeds can resume the snapshots of these runs only if both have the breakpoints that measure coverage.
        let measures_coverage =
            self.runner.expects_coverage.load(Ordering::Relaxed) && self.runner.can_measure_coverage();
        let context =
            RunContext { measures_coverage, skips_recovery: true, ..context("ages the store (calibration)") };
        self.results.aged_store.get_or_init(|| {
            self.cached(&format!("aged {:?}", self.settings.config), &context, |execute| {
                measure_aged_store(self, &|mut plan| {
                    self.runner.set_boot(&mut plan);
                    execute(&plan)
                })
            })
        })
    }
}

impl Calibration<'_> {
    fn servers(&self) -> u32 {
        self.facts.servers(self.settings.config.nodes)
    }

    /// Returns the failover time under the nth partition duration, and the behavior of the servers in that run.
    fn isolate_leader(&self, nth: usize) -> (Option<u64>, Behavior) {
        *self.results.failovers[nth].get_or_init(|| {
            let cut_ms = CUTS_MS[nth];
            let calm_ms = CALM_MS.max(cut_ms / CUT_PER_CALM);
            let mut plan = self.idle_plan(calm_ms + cut_ms);
            plan.config.timeout_ms = TIMEOUT_MS.max(cut_ms / 15).min(plan.config.timeout_ms);
            // Nothing after the partition is measured, so the run need not wait for recovery.
            plan.config.recovery_ms = CALM_MS;
            let isolate = PartitionFaultSpec::Isolate { target: Target::Leader, clients: ClientSide::Follow };
            add_fault(&mut plan, (calm_ms, cut_ms), None, isolate.into());
            self.measure("measures the failover time (calibration)", &plan, |outcome| {
                (failover_in(outcome), behavior_in(outcome))
            })
        })
    }

    fn run_survey(&self) -> Survey {
        let mut survey = Survey::default();
        let tasks = self.facts.tasks.len() as u64;
        for task_ms in TASKS_MS.into_iter().filter(|task_ms| task_ms * tasks < DURATION_MS_MAX / 2) {
            let are_tasks_over;
            (survey, are_tasks_over) = self.survey_with(task_ms);
            survey.task_ms = task_ms;
            if are_tasks_over {
                break;
            }
        }
        survey
    }

    /// Returns the survey, and true if every task has ended before the restart.
    fn survey_with(&self, task_ms: u64) -> (Survey, bool) {
        let server = self.servers() - 1;
        let target = Target::Server(server);
        let crash = FaultSpec::from(ProcessFaultSpec::Crash { target, loss: DiskLoss::Nothing });
        // Restart last. Otherwise a slow recovery would overlap the tasks, and its syscalls would be attributed to them.
        let crash_ms = CALM_MS + task_ms * self.facts.tasks.len() as u64;
        let failover_ms =
            if let Failover::AfterMs(time_ms) = self.failover() { time_ms.min(CUTS_MS[0]) } else { 0 };
        let mut plan = self.idle_plan(crash_ms + 2 * DOWN_MS + failover_ms);
        if self.facts.default_recovery_ms.is_some() {
            plan.config.recovery_ms = plan.config.recovery_ms.max(RECOVERY_MS);
        }
        let (never, fault) = watching_fault();
        add_fault(&mut plan, (0, 1), Some(never), fault);
        let mut occasions = Vec::new();
        for (nth, task) in (0..).zip(&self.facts.tasks) {
            let (at_ms, maintain) =
                (CALM_MS + nth * task_ms, ServerFault::Maintain { target, task: task.clone() });
            add_fault(&mut plan, (at_ms, 1), None, FaultSpec::Server(maintain));
            occasions.push((at_ms, Occasion::Task(task.clone())));
        }
        add_fault(&mut plan, (crash_ms, DOWN_MS), None, crash);
        occasions.push((crash_ms + DOWN_MS - 1, Occasion::Restart));
        self.measure("looks for crash points (calibration)", &plan, |outcome| {
            let are_tasks_over = outcome
                .activity
                .is_none_or(|all| all.maintenance_done + all.maintenance_failed == all.maintenance_begun);
            (Survey::of(outcome, server, &occasions), are_tasks_over)
        })
    }

    /// Returns a plan without faults, in which each node's client spreads a few operations over the whole run.
    fn idle_plan(&self, duration_ms: u64) -> RunSpec {
        let config = &self.settings.config;
        let settings = SeedSettings {
            config: RunSettings { clients: config.nodes.max(2), duration_ms, ..config.clone() },
            nemesis: FaultSelection::NONE,
            steps_per_client: Some(self.settings.steps_per_client.unwrap_or(STEPS)),
            swarm: false,
            open: OpenSizes::default(),
        };
        let mut plan = self.runner.plan(&settings, 0);
        plan.config.rules.quiet_ms = None;
        plan.config.rules.limits_repeats = !self.facts.is_application;
        limit_messages(&mut plan);
        for script in &mut plan.script {
            let all_ms: u64 = script.steps.iter().map(|step| u64::from(step.pause_ms)).sum();
            for step in &mut script.steps {
                let pause_ms = u64::from(step.pause_ms) * duration_ms / all_ms.max(1);
                step.pause_ms = u32::try_from(pause_ms).expect("a part of the duration");
            }
        }
        plan
    }

    /// Runs a plan and returns the measurement that `read` extracts from the result.
    fn measure<T: Serialize + DeserializeOwned>(
        &self,
        purpose: &'static str,
        plan: &RunSpec,
        read: impl FnOnce(&RunResult) -> T,
    ) -> T {
        self.cached(&spec_text(plan), &context(purpose), |execute| read(&execute(plan)))
    }

    /// Returns the stored result for `key`, or else calls `measure` with a function that runs plans.
    fn cached<T: Serialize + DeserializeOwned>(
        &self,
        key: &str,
        context: &RunContext,
        measure: impl FnOnce(&dyn Fn(&RunSpec) -> RunResult) -> T,
    ) -> T {
        let place = self.identity.and_then(|identity| Measurement::of((identity, key)));
        place.as_ref().and_then(Measurement::read).unwrap_or_else(|| {
            let files_read = RefCell::new(Some(BTreeSet::new()));
            let result = measure(&|plan| {
                let outcome = self.runner.run(plan, context);
                // Do not cache an inconclusive run: the cause may be a missing file that the user is about to install.
                let mut files_read = files_read.borrow_mut();
                files_read.take_if(|_| !outcome.is_repeatable || outcome.findings.has_gap());
                files_read.iter_mut().for_each(|all| all.extend(outcome.files_read.iter().cloned()));
                outcome
            });
            if let Some((place, files_read)) = place.zip(files_read.into_inner()) {
                place.write(&result, &files_read);
            }
            result
        })
    }
}

fn context(purpose: &'static str) -> RunContext {
    let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
    RunContext { snapshots: SnapshotUse::Boot, purpose: Some(purpose), ..options.into() }
}

/// Adds a fault to a plan, with its start time and duration in milliseconds.
fn add_fault(plan: &mut RunSpec, (at_ms, for_ms): (u64, u64), on: Option<TriggerSpec>, fault: FaultSpec) {
    let id = plan.faults.last().map_or(1, |last| last.id + 1);
    plan.faults.push(PlannedFaultSpec { id, at_ms, for_ms, on, fault });
}

/// Returns the milliseconds from the start of the partition until the other side elects a leader or accepts a write.
/// Returns `None` if neither happens during the partition.
fn failover_in(outcome: &RunResult) -> Option<u64> {
    let cut = outcome.faults.iter().find(|fault| fault.withheld.is_none())?;
    // A server without a leader may keep serving reads, and an isolated leader may keep accepting writes.
    let writes = acknowledged_writes(outcome)
        .filter(|line| line.node.as_ref().is_some_and(|node| !cut.targets.contains(node)));
    let during = cut.start_us + IN_FLIGHT_US..cut.end_us?;
    let elections = outcome.node_events.iter().filter(|event| {
        event.what.kind() == "leader-elected" && !cut.targets.contains(&outcome.nodes[event.server])
    });
    let signs_us = writes.map(|line| line.time / 1_000).chain(elections.map(|event| event.time_us));
    let first_us = signs_us.filter(|at_us| during.contains(at_us)).min()?;
    Some((first_us - cut.start_us) / 1_000)
}

fn acknowledged_writes(outcome: &RunResult) -> impl Iterator<Item = &HistoryLine> {
    let is_write = |f: &str| !f.starts_with("read") && f != "poll";
    outcome.lines.iter().filter(move |line| {
        line.kind == "ok" && is_write(&line.f) && matches!(line.process, Actor::Process(_))
    })
}

fn behavior_in(outcome: &RunResult) -> Behavior {
    let before_faults = outcome.lines.iter().take_while(|line| matches!(line.process, Actor::Process(_)));
    let mut errors = before_faults.filter_map(|line| line.error.as_deref());
    Behavior {
        followers_reject: errors.any(|error| error != "precondition"),
        logs_elections: outcome.activity.is_some_and(|activity| activity.logged_elections > 0),
    }
}
