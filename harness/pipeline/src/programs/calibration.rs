//! Calibration runs, which measure a cluster's failover time and discover its crash points.
//!
//! These runs are the same for every seed, so a seed still determines its plan. Each is performed lazily, shares the
//! first seeds' boot, and has its result cached across commands.

use std::sync::OnceLock;

use serde::Serialize;
use serde::de::DeserializeOwned;
use squall_checker::Verdict;
use squall_engine::nemesis::{
    AFTER_CRASH_POINT, ClientSide, DiskLoss, FaultSelection, FaultSpec, PartitionFaultSpec, PlannedFaultSpec,
    ProcessFaultSpec, ServerFault, Target, TriggerEvent, TriggerSpec,
};
use squall_engine::trial::{
    Actor, OpenSizes, RunContext, RunOptions, RunResult, RunSettings, RunSpec, SeedSettings, Simulator,
    SnapshotUse,
};

use crate::experiment::Runner;
use crate::store::measurements::Measurement;
use crate::store::spec_text;
use crate::swarm::survey::{Occasion, Survey};
use crate::swarm::system_facts::{Failover, Measurements, SystemFacts};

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
/// The time allowed for each maintenance task in the survey run, and how long its server stays down, in milliseconds.
const TASK_MS: u64 = 1_000;
const DOWN_MS: u64 = 1_000;

/// The results of a cluster's calibration runs so far.
#[derive(Debug, Default)]
pub(super) struct Results {
    /// The failover time under each partition duration, or `None` if no other server took over.
    failovers_ms: [OnceLock<Option<u64>>; CUTS_MS.len()],
    survey: OnceLock<Survey>,
}

/// Performs calibration runs on demand.
pub(super) struct Calibration<'a> {
    pub(super) runner: &'a dyn Runner,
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
            return self.failover_ms(0).map_or(Failover::Unknown, Failover::AfterMs);
        }
        (0..CUTS_MS.len()).find_map(|nth| self.failover_ms(nth)).map_or(Failover::Never, Failover::AfterMs)
    }

    fn survey(&self) -> Option<&Survey> {
        self.settings.open.duration.then(|| self.results.survey.get_or_init(|| self.run_survey()))
    }
}

impl Calibration<'_> {
    fn servers(&self) -> u32 {
        self.facts.servers(self.settings.config.nodes)
    }

    /// Returns the failover time under the nth partition duration.
    fn failover_ms(&self, nth: usize) -> Option<u64> {
        *self.results.failovers_ms[nth].get_or_init(|| {
            let cut_ms = CUTS_MS[nth];
            let calm_ms = CALM_MS.max(cut_ms / CUT_PER_CALM);
            let mut plan = self.idle_plan(calm_ms + cut_ms);
            plan.config.timeout_ms = TIMEOUT_MS.max(cut_ms / 15).min(plan.config.timeout_ms);
            // Nothing after the partition is measured, so the run need not wait for recovery.
            plan.config.recovery_ms = CALM_MS;
            let isolate = PartitionFaultSpec::Isolate { target: Target::Leader, clients: ClientSide::Follow };
            add_fault(&mut plan, (calm_ms, cut_ms), None, isolate.into());
            self.measure("measures the failover time (calibration)", &plan, failover_in)
        })
    }

    fn run_survey(&self) -> Survey {
        let server = self.servers() - 1;
        let target = Target::Server(server);
        let crash = |target| FaultSpec::from(ProcessFaultSpec::Crash { target, loss: DiskLoss::Nothing });
        // Restart last. Otherwise a slow recovery would overlap the tasks, and its syscalls would be attributed to them.
        let crash_ms = CALM_MS + TASK_MS * self.facts.tasks.len() as u64;
        let failover_ms =
            if let Failover::AfterMs(time_ms) = self.failover() { time_ms.min(CUTS_MS[0]) } else { 0 };
        let mut plan = self.idle_plan(crash_ms + 2 * DOWN_MS + failover_ms);
        // Programs report crash points only while a fault is waiting for one, so add a trigger that never matches.
        let never = TriggerSpec {
            event: TriggerEvent::Call { call: "^$".into(), after: true },
            ..TriggerSpec::first(AFTER_CRASH_POINT)
        };
        add_fault(&mut plan, (0, 1), Some(never), crash(Target::Actor));
        let mut occasions = Vec::new();
        for (nth, task) in (0..).zip(&self.facts.tasks) {
            let (at_ms, maintain) =
                (CALM_MS + nth * TASK_MS, ServerFault::Maintain { target, task: task.clone() });
            add_fault(&mut plan, (at_ms, 1), None, FaultSpec::Server(maintain));
            occasions.push((at_ms, Occasion::Task(task.clone())));
        }
        add_fault(&mut plan, (crash_ms, DOWN_MS), None, crash(target));
        occasions.push((crash_ms, Occasion::Restart));
        self.measure("looks for crash points (calibration)", &plan, |outcome| {
            Survey::of(outcome, server, &occasions)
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
        let place = self.identity.and_then(|identity| Measurement::of((identity, spec_text(plan))));
        place.as_ref().and_then(Measurement::read).unwrap_or_else(|| {
            let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
            let context =
                RunContext { snapshots: SnapshotUse::Boot, purpose: Some(purpose), ..options.into() };
            let outcome = self.runner.run(plan, &context);
            let result = read(&outcome);
            // Do not cache an unknown verdict: the cause may be a missing file that the user is about to install.
            if let Some(place) =
                place.filter(|_| outcome.is_repeatable && outcome.verdict() != Verdict::Unknown)
            {
                place.write(&result, &outcome.files_read);
            }
            result
        })
    }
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
    let is_write = |f: &str| !f.starts_with("read") && f != "poll";
    let writes = outcome.lines.iter().filter(|line| {
        let is_elsewhere = line.node.as_ref().is_some_and(|node| !cut.targets.contains(node));
        line.kind == "ok" && is_write(&line.f) && is_elsewhere && matches!(line.process, Actor::Process(_))
    });
    let during = cut.start_us + IN_FLIGHT_US..cut.end_us?;
    let elections = outcome.node_events.iter().filter(|event| {
        event.what.kind() == "leader-elected" && !cut.targets.contains(&outcome.nodes[event.server])
    });
    let signs_us = writes.map(|line| line.time / 1_000).chain(elections.map(|event| event.time_us));
    let first_us = signs_us.filter(|at_us| during.contains(at_us)).min()?;
    Some((first_us - cut.start_us) / 1_000)
}
