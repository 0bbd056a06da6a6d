//! Compiles an outline into the faults, operations and rules of a plan.

use std::num::NonZeroU64;
use std::ops::Range;

use squall_checker::SharedSort;
use squall_engine::nemesis::{
    ClientSide, DiskLoss, EndingEvent, FAULTS_MAX, FaultSelection, FaultSpec, PartitionFaultSpec,
    PlannedFaultSpec, ProcessFaultSpec, ServerFault, Target,
};
use squall_engine::trial::limits::{DURATION_MS_MAX, WAIT_MS_MAX};
use squall_engine::trial::{Minima, RunSpec, SeedSettings};
use squall_workloads::Workload;

use super::clients::Timetable;
use super::faults::aftermath_ms;
use super::outline::{Activity, Episode, Outline, Point, Start, Strike};
use super::seed::{Seed, below};
use super::{ending, tolerance, weights};

/// The episodes of an outline, placed in time.
pub(super) struct Timeline<'a> {
    /// Each episode with its start, in milliseconds.
    pub(super) episodes: Vec<(u64, &'a Episode)>,
    /// The period from the first fault after the boot and the load to the end of the run.
    pub(super) chaos: Range<u64>,
}

impl<'a> Timeline<'a> {
    fn new(seed: &Seed<'_>, outline: &'a Outline) -> Self {
        let first_ms = if let Start::Aged(load) = &outline.start { load.aged_at_ms } else { 0 };
        let (mut episodes, mut now_ms) = (Vec::new(), first_ms);
        for episode in &outline.episodes {
            episodes.push((now_ms, episode));
            now_ms += episode.length_ms;
        }
        let end_ms = if seed.settings.open.duration {
            (now_ms + 1).min(DURATION_MS_MAX)
        } else {
            seed.topology.horizon_ms
        };
        let disturbed =
            episodes.iter().find(|(_, episode)| episode.is_busy() && episode.faults().next().is_some());
        let from_ms = disturbed.or(episodes.last()).map_or(first_ms, |(at_ms, _)| *at_ms);
        Self { episodes, chaos: from_ms.min(end_ms - 1)..end_ms }
    }
}

/// Returns the plan that an outline describes.
pub(crate) fn compile<W: Workload>(seed: &Seed<'_>, outline: &Outline, workload: &W) -> RunSpec<W::Step> {
    let timeline = Timeline::new(seed, outline);
    let faults = faults(seed, outline, &timeline);
    let timetable = Timetable::new(seed, outline, &timeline);
    let settings = settings(seed, outline, &timeline, &faults, &timetable);
    let mut plan = RunSpec::generate(&settings, workload, seed.choices.seed);
    timetable.fill(&settings, &mut plan.script, workload);
    plan.limits.may_leave = seed.settings.nemesis.leaves_model(&seed.topology);
    plan.faults = faults;
    if seed.chooses_size() {
        limit_messages(&mut plan);
    }
    let steps = operations(&plan);
    if let Some(minima) = &mut plan.minima {
        let (ok, ok_percent) = match (&outline.start, outline.clients.is_steady()) {
            // There is no data to lose yet, and the recovery shows whether the cluster can still form.
            (Start::FirstBoot, false) => (0, 0),
            (_, false) => (1, 0),
            (_, true) => {
                (minima.ok.min(steps.div_ceil(weights::STEPS_PER_SUCCESS)), 100 / weights::STEPS_PER_SUCCESS)
            }
        };
        let effective_faults = u64::from(!plan.faults.is_empty() && workload.needs_messages());
        *minima = Minima { ok, ok_percent, concurrent_percent: 0, effective_faults };
    }
    plan
}

/// Returns the number of operations in an outline's episodes.
pub(super) fn planned_operations(seed: &Seed<'_>, outline: &Outline) -> u64 {
    Timetable::new(seed, outline, &Timeline::new(seed, outline)).operations()
}

fn operations<T>(plan: &RunSpec<T>) -> u64 {
    plan.script.iter().map(|script| script.steps.len() as u64).sum()
}

pub(crate) fn limit_messages<T>(plan: &mut RunSpec<T>) {
    let allowance =
        weights::MESSAGES_PER_STEP * operations(plan) + weights::MESSAGES_PER_MS * plan.config.duration_ms;
    plan.config.rules.checks.peer_messages_max = Some(weights::MESSAGES_PER_RUN + allowance);
}

/// Returns the faults in order of time, cut to the run's duration and numbered from 1.
fn faults(seed: &Seed<'_>, outline: &Outline, timeline: &Timeline<'_>) -> Vec<PlannedFaultSpec> {
    let (mut strikes, end_ms) = (Vec::<Strike>::new(), timeline.chaos.end);
    if let (Start::Aged(_), Some(lagging)) = (&outline.start, seed.lagging_server()) {
        let back = timeline.episodes.iter().find(|(_, episode)| episode.activity == Activity::CatchUp);
        let back_ms = back.map_or(end_ms, |(at_ms, episode)| at_ms + episode.steps_from_ms + 1);
        // All aged plans share this fault. Those that need a restart crash the server as it returns.
        let target = Target::Server(lagging);
        let absence: FaultSpec = if seed.allows("isolate") {
            PartitionFaultSpec::Isolate { target, clients: ClientSide::ReachAll }.into()
        } else {
            ProcessFaultSpec::Crash { target, loss: DiskLoss::Nothing }.into()
        };
        strikes.push(Point::at(weights::LEAD_MS).strike(absence, back_ms - weights::LEAD_MS));
    }
    for (at_ms, episode) in &timeline.episodes {
        let first = strikes.len();
        strikes.extend(episode.faults().cloned());
        strikes[first..].iter_mut().for_each(|strike| strike.point.from_ms += at_ms);
    }
    // Events may never occur, and a run without any fault would be vacuous.
    if outline.clients.is_steady()
        && strikes.iter().all(|strike| strike.point.trigger.is_some())
        && !seed.kinds.is_empty()
    {
        let draw = &mut seed.choices.draw("swarm.timed");
        let (kind, server) = (seed.some_kinds(&weights::INTERRUPTION_KINDS)[0], seed.any_participant(draw));
        strikes.extend(kind.strikes(seed, server, &Point::at(end_ms * 3 / 4), seed.brief_ms(draw), draw));
    }
    strikes.extend(outline.environment.strikes(seed, &timeline.chaos));
    strikes.extend(outline.ending.strikes(seed, &strikes, end_ms));

    let servers = seed.topology.servers;
    let planned = |Strike { point, mut fault, for_ms }| {
        let for_ms = for_ms.min(end_ms.saturating_sub(point.from_ms));
        if let FaultSpec::Process(ProcessFaultSpec::RollingRestart { down_ms, .. }) = &mut fault {
            *down_ms = Some((for_ms / u64::from(servers)).min(*down_ms)).filter(|down_ms| *down_ms > 0)?;
        }
        (for_ms > 0).then_some(PlannedFaultSpec {
            id: 0,
            at_ms: point.from_ms,
            for_ms,
            on: point.trigger,
            fault,
        })
    };
    let mut faults: Vec<_> = strikes.into_iter().filter_map(planned).collect();
    faults.sort_shared_by_key(|planned| planned.at_ms);
    faults.truncate(FAULTS_MAX);
    let mut draw = seed.choices.draw("swarm.roles");
    for (id, planned) in (1..).zip(&mut faults) {
        planned.id = id;
        if !seed.topology.system.has_leader {
            replace_roles(&mut planned.fault, below(servers, &mut draw), servers);
        }
    }
    faults
}

/// Makes a fault target servers by index, as if the given one were the leader.
fn replace_roles(fault: &mut FaultSpec, leader: u32, servers: u32) {
    for target in fault.targets_mut() {
        *target = match *target {
            Target::Leader => Target::Server(leader),
            Target::Follower(nth) => Target::Server((leader + 1 + nth) % servers),
            other => other,
        };
    }
}

/// Returns the settings of a run without faults that has room for the outline.
fn settings(
    seed: &Seed<'_>,
    outline: &Outline,
    timeline: &Timeline<'_>,
    faults: &[PlannedFaultSpec],
    timetable: &Timetable<'_>,
) -> SeedSettings {
    let mut settings = SeedSettings {
        nemesis: FaultSelection::NONE,
        steps_per_client: timetable.steps_per_client().or(seed.settings.steps_per_client),
        // Surveyed durations hold only at the usual latencies.
        swarm: outline.clients.is_steady() && !matches!(outline.start, Start::Aged(_)),
        ..seed.settings.clone()
    };
    let config = &mut settings.config;
    (config.clients, config.duration_ms) = (timetable.clients(), timeline.chaos.end);
    let aftermath_ms = faults.iter().map(|planned| aftermath_ms(&planned.fault)).max().unwrap_or(0);
    let is_first_boot = matches!(outline.start, Start::FirstBoot);
    // A cluster that must bootstrap again gets the longest timeout, and a slow one gets time for another failover.
    let extra_ms = if is_first_boot { WAIT_MS_MAX } else { aftermath_ms + seed.failover_ms };
    config.recovery_ms = (seed.recovery_ms() + extra_ms).min(WAIT_MS_MAX.max(seed.recovery_ms()));
    config.rules.checks.warm_up_ms = outline.clients.is_steady().then_some(timeline.chaos.start);
    if seed.settings.steps_per_client.is_none() {
        config.rules.clients = outline.clients.rules;
    }
    if seed.topology.system.has_machines {
        outline.environment.set_rules(config);
        config.rules.checks.every_server_answers = ending::needs_every_server(seed);
        config.rules.checks.final_outage = ending::final_outage(seed);
        config.rules.checks.tolerated_outages = tolerance::of_seed(seed);
        (config.rules.machines.recounts_crash_points, config.rules.machines.named_restarts) = (true, true);
        let has = |is_wanted: fn(&PlannedFaultSpec) -> bool| faults.iter().any(is_wanted);
        // The outage of the ending restarts the replaced server, after which its commands are retried.
        config.rules.machines.defers_retries = !matches!(outline.start, Start::Aged(_))
            && has(|planned| EndingEvent::of(planned) == Some(EndingEvent::FaultsEnded))
            && has(|planned| matches!(planned.fault, FaultSpec::Server(ServerFault::Rejoin { .. })));
        config.rules.boot.from_boot = is_first_boot;
        if let Start::Aged(load) = &outline.start {
            config.rules.boot.aging_ms = NonZeroU64::new(load.aged_at_ms);
        }
    }
    settings
}
