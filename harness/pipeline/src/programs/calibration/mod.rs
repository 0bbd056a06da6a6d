//! Calibration runs, which measure a cluster's failover time and redundancy, and survey its activities.
//!
//! These runs are the same for every seed, so a seed still determines its plan. Each is performed lazily, shares the
//! first seeds' boot, and has its result cached across commands.

mod redundancy;
mod surveys;
mod test_suite;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::sync::atomic::Ordering;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use squall_engine::nemesis::{
    ClientSide, FaultSelection, FaultSpec, PartitionFaultSpec, PlannedFaultSpec, Target, TriggerSpec,
};
use squall_engine::trial::{
    Actor, HistoryLine, OpenSizes, RunContext, RunOptions, RunResult, RunSettings, RunSpec, SeedSettings,
    Simulator, SnapshotUse,
};

use super::server_runner::ServerRunner;
use crate::experiment::Runner;
use crate::store::measurements::Measurement;
use crate::store::spec_text;
use crate::swarm::aging::AgedStore;
use crate::swarm::costs::Usage;
use crate::swarm::outline::{Activity, Outline};
use crate::swarm::random_names::RandomNames;
use crate::swarm::seed::Seed;
use crate::swarm::servers::{Cluster, measure_aged_store};
use crate::swarm::survey::{Survey, Surveyed, watching_faults};
use crate::swarm::system_facts::{Behavior, Failover, Measurements, Redundancy, SystemFacts};
use crate::swarm::{limit_messages, write_once};

/// The time before the partition, used to identify the leader from the traffic, in milliseconds. A long partition waits
/// its length divided by `CUT_PER_CALM`, because slow servers may need seconds before a follower can take over.
const CALM_MS: u64 = 400;
const CUT_PER_CALM: u64 = 10;
/// The partition durations to try. A longer one is used only if the previous one caused no failover.
const CUTS_MS: [u64; 3] = [2_500, 15_000, 90_000];
/// A run with more messages than this has a storm, even if the partition keeps them from any receiver. It is twice the
/// allowance of one link.
const MESSAGES_PER_MS_MAX: u64 = 2;
/// The number of operations per client in each run, and the client timeout.
const STEPS: u32 = 30;
const TIMEOUT_MS: u64 = 200;
/// How long after the partition starts an in-flight write may still succeed, in microseconds.
const IN_FLIGHT_US: u64 = 50_000;
/// How long a server stays down, in milliseconds.
const DOWN_MS: u64 = 1_000;

/// The results of a cluster's calibration runs so far.
#[derive(Debug, Default)]
pub(super) struct Results {
    /// The result of each partition duration.
    failovers: [OnceLock<Isolation>; CUTS_MS.len()],
    redundancy: OnceLock<Redundancy>,
    every_server_answers: OnceLock<bool>,
    survey: OnceLock<Survey>,
    short_runs: OnceLock<[Usage; 2]>,
    aged_store: OnceLock<AgedStore>,
}

/// The measurements of a run that isolates the leader.
#[derive(Debug, Serialize, Deserialize)]
struct Isolation {
    /// `None` if no other server took over.
    failover_ms: Option<u64>,
    behavior: Behavior,
    /// True if the run had a storm, which would make a longer partition too expensive.
    is_flooded: bool,
    outage: Vec<Surveyed>,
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
            return self.isolate_leader(0).failover_ms.map_or(Failover::Unknown, Failover::AfterMs);
        }
        let mut runs = (0..CUTS_MS.len()).map(|nth| self.isolate_leader(nth));
        let last = runs.find(|run| run.failover_ms.is_some() || run.is_flooded);
        last.and_then(|run| run.failover_ms).map_or(Failover::Never, Failover::AfterMs)
    }

    fn behavior(&self) -> Behavior {
        // This performs the first run, if the cluster allows one.
        self.failover();
        self.results.failovers[0].get().map(|isolation| isolation.behavior).unwrap_or_default()
    }

    fn redundancy(&self) -> Redundancy {
        self.results.redundancy.get_or_init(|| self.measure_redundancy()).clone()
    }

    fn every_server_answers(&self) -> bool {
        *self.results.every_server_answers.get_or_init(|| self.reads_through_every_server())
    }

    fn survey(&self) -> Option<&Survey> {
        self.settings.open.duration.then(|| self.results.survey.get_or_init(|| self.run_survey()))
    }
}

impl Cluster for Calibration<'_> {
    fn facts(&self) -> &SystemFacts {
        self.facts
    }

    fn settings(&self) -> &SeedSettings {
        self.settings
    }

    fn compile(&self, seed: &Seed<'_>, outline: &Outline) -> RunSpec {
        let mut plan = self.runner.usual.compile(seed, outline);
        if self.runner.spread.is_some() && outline.spreads_keys() {
            write_once::spread(&mut plan);
        }
        plan
    }

    fn short_runs(&self) -> [Usage; 2] {
        let context =
            RunContext { skips_recovery: true, ..context("measures the cost of an operation (calibration)") };
        let usage = |steps| {
            let mut plan = self.idle_plan(CALM_MS);
            plan.script.iter_mut().for_each(|script| script.steps.truncate(steps));
            self.cached(&format!("usage {}", spec_text(&plan)), &context, |execute| {
                Usage::of(&execute(&plan))
            })
        };
        *self.results.short_runs.get_or_init(|| [1, STEPS as usize / 2].map(usage))
    }

    fn aged_store(&self) -> &AgedStore {
        // Seeds can resume the snapshots of these runs only if both have the breakpoints that measure coverage.
        let measures_coverage =
            self.runner.expects_coverage.load(Ordering::Relaxed) && self.runner.can_measure_coverage();
        let context =
            RunContext { measures_coverage, skips_recovery: true, ..context("ages the store (calibration)") };
        self.results.aged_store.get_or_init(|| {
            self.cached(
                &format!("aged {:?} {}", self.settings.config, self.settings.nemesis),
                &context,
                |execute| {
                    measure_aged_store(self, &|plan| {
                        let mut plan = self.runner.complete(plan, self.settings, 0, false);
                        plan.config.rules.checks.tolerates_storms = true;
                        execute(&plan)
                    })
                },
            )
        })
    }
}

impl Calibration<'_> {
    fn servers(&self) -> u32 {
        self.facts.servers(self.settings.config.nodes)
    }

    /// Isolates the leader for the nth partition duration.
    fn isolate_leader(&self, nth: usize) -> &Isolation {
        self.results.failovers[nth].get_or_init(|| {
            let cut_ms = CUTS_MS[nth];
            let calm_ms = CALM_MS.max(cut_ms / CUT_PER_CALM);
            let mut plan = self.idle_plan(calm_ms + cut_ms);
            plan.config.timeout_ms = TIMEOUT_MS.max(cut_ms / 15).min(plan.config.timeout_ms);
            // Nothing after the partition is measured, so the run need not wait for recovery.
            plan.config.recovery_ms = CALM_MS;
            let isolate = PartitionFaultSpec::Isolate { target: Target::Leader, clients: ClientSide::Follow };
            add_fault(&mut plan, (calm_ms, cut_ms), None, isolate.into());
            watch(&mut plan, false);
            self.measure("measures the failover time (calibration)", &plan, |outcome| Isolation {
                failover_ms: failover_in(outcome),
                behavior: behavior_in(outcome),
                is_flooded: sent_messages(outcome) > MESSAGES_PER_MS_MAX * cut_ms,
                outage: Surveyed::all_in(outcome, 0, &[(calm_ms, Activity::Outage)], &RandomNames::default()),
            })
        })
    }

    fn plan_without_faults(&self, clients: u32, steps: u32, duration_ms: u64) -> RunSpec {
        let settings = SeedSettings {
            config: RunSettings { clients, duration_ms, ..self.settings.config.clone() },
            nemesis: FaultSelection::NONE,
            steps_per_client: Some(steps),
            swarm: false,
            open: OpenSizes::default(),
        };
        self.runner.plan(&settings, 0)
    }

    /// Returns a plan without faults, in which each node's client spreads a few operations over the whole run.
    fn idle_plan(&self, duration_ms: u64) -> RunSpec {
        let usual_steps = u32::try_from(self.facts.scaled(STEPS.into())).expect("few steps");
        let steps = self.settings.steps_per_client.unwrap_or(usual_steps);
        let mut plan = self.plan_without_faults(self.settings.config.nodes.max(2), steps, duration_ms);
        plan.config.rules.checks.quiet_ms = None;
        plan.config.rules.checks.limits_repeats = !self.facts.is_application;
        plan.config.rules.checks.tolerates_storms = true;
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

/// Makes a run report its log lines and, if `has_crash_points` is set, its other steps.
fn watch(plan: &mut RunSpec, has_crash_points: bool) {
    plan.config.rules.machines.recounts_crash_points = has_crash_points;
    for (never, fault) in watching_faults(has_crash_points) {
        add_fault(plan, (0, 1), Some(never), fault);
    }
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

fn sent_messages(outcome: &RunResult) -> u64 {
    outcome.messages.iter().map(|(_, counts)| counts.sent).sum()
}

fn acknowledged_writes(outcome: &RunResult) -> impl Iterator<Item = &HistoryLine> {
    outcome.lines.iter().filter(|line| line.kind == "ok" && outcome.is_write(line))
}

fn behavior_in(outcome: &RunResult) -> Behavior {
    let before_faults = outcome.lines.iter().take_while(|line| matches!(line.process, Actor::Process(_)));
    let mut errors = before_faults.filter_map(|line| line.error.as_deref());
    Behavior {
        followers_reject: errors.any(|error| error != "precondition"),
        logs_elections: outcome.activity.is_some_and(|activity| activity.logged_elections > 0),
    }
}
