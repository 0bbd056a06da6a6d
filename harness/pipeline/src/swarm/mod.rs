//! Generates plans for users' systems by swarm testing (Groce et al., ISSTA 2012).
//!
//! A run that enables every feature dilutes all of them. Each seed therefore enables a random subset of the
//! ingredients, and uses those intensely. The `weights` module lists the ingredients with their probabilities.
//!
//! | Module | Ingredients |
//! |---|---|
//! | `age` | faults during the first boot, uptime and bulk loads |
//! | `outages`, `interruptions` | long and brief faults, and their targets |
//! | `triggers` | the events at which faults start |
//! | `operator` | maintenance tasks and operator actions |
//! | `incidents` | connection resets and graceful restarts |
//! | `late_messages` | held, reordered and duplicated messages |
//! | `environment` | latency, stalls, clock skew and unreliable links |
//! | `clients`, `write_once` | roles, pace, timeouts and keys |
//! | `rounds` | the order of the faults |
//! | `ending` | the final restart, and the outage of a minority |
//!
//! For `servers`, the `schedule` mixes in a `short_run` with `combined` faults, or with faults at `crash_points` before
//! and after `aging`.

#![cfg_attr(not(feature = "programs"), expect(dead_code, reason = "some ingredients need servers"))]

mod age;
pub(crate) mod aging;
mod choices;
mod clients;
mod combined;
mod crash_points;
mod ending;
mod environment;
mod incidents;
mod interruptions;
mod late_messages;
mod operator;
mod outages;
pub(crate) mod random_names;
mod rounds;
mod schedule;
mod seed;
pub(crate) mod servers;
pub(crate) mod short_run;
pub(crate) mod survey;
pub(crate) mod system_facts;
#[cfg(test)]
mod tests;
mod triggers;
mod weights;
pub(crate) mod write_once;

use squall_engine::nemesis::FaultSelection;
use squall_engine::trial::limits::WAIT_MS_MAX;
use squall_engine::trial::{RunSpec, SeedSettings};
use squall_workloads::Workload;

use age::Age;
use choices::Choices;
use clients::Pace;
use operator::Operator;
use rounds::Rounds;
use seed::Seed;
use system_facts::{Measurements, SystemFacts, Unmeasured};
use triggers::Event;

/// At least one in this many operations must succeed. Elections can take up most of a run, and followers may refuse
/// every operation of the clients that stay with them.
const STEPS_PER_SUCCESS: u64 = 20;
/// With fewer bursts of operations than this, most faults would go unobserved.
const BURSTS_MIN: usize = 6;
/// The allowances that add up to the limit on messages from one server to another, if the seed chooses the run's size.
const MESSAGES_PER_RUN: u64 = 50_000;
const MESSAGES_PER_STEP: u64 = 100;
const MESSAGES_PER_MS: u64 = 1;

/// Generates a seed's plan for a Rust system or for Maelstrom programs.
pub fn plan<W: Workload>(settings: &SeedSettings, workload: &W, seed: u64) -> RunSpec<W::Step> {
    let system = settings.config.system();
    // The engine's plans have no faults at disk events, so Rust nodes that run as processes always get rounds.
    let has_rounds = system.has_machines || Choices { seed }.has(weights::WITHOUT_MACHINES);
    if system.has_swarm_plans && settings.nemesis != FaultSelection::NONE && has_rounds {
        let facts = SystemFacts { allows_rules: system.speaks_maelstrom, ..SystemFacts::default() };
        plan_with(&facts, &Unmeasured, settings, workload, seed)
    } else {
        RunSpec::generate(settings, workload, seed)
    }
}

/// Generates a seed's plan for a system about which more is known.
pub(crate) fn plan_with<W: Workload>(
    facts: &SystemFacts,
    measurements: &dyn Measurements,
    settings: &SeedSettings,
    workload: &W,
    seed: u64,
) -> RunSpec<W::Step> {
    if !settings.swarm {
        return RunSpec::generate(settings, workload, seed);
    }
    if settings.nemesis == FaultSelection::NONE {
        let mut plan = RunSpec::generate(settings, workload, seed);
        clients::gather_in_bursts(&mut plan, 0);
        if settings.open.duration && facts.allows_rules {
            limit_messages(&mut plan);
        }
        return plan;
    }
    let mut seed = Seed::new(Choices { seed }, settings, facts, measurements);
    let operator = Operator::new(&seed);
    let age = Age::new(&seed, operator.has_jobs());
    let mut rounds = Rounds::new(&seed, &age, operator);
    let (sized, pace) = add_faults(&mut seed, &age, &mut rounds);

    let mut plan = RunSpec::generate(&sized, workload, seed.choices.seed);
    if let Some(pace) = &pace {
        pace.apply(seed.choices, &mut plan.script);
    }
    // A lease would expire between two bursts.
    if facts.lease_ms.is_none() {
        clients::gather_in_bursts(&mut plan, BURSTS_MIN);
    }
    clients::assign_readers(&seed, &mut plan.script, |step| workload.is_read(step));
    clients::apply_age(&age, &mut plan.script, |step| workload.is_read(step));

    if let Some(pace) = &pace {
        pace.slow_down(&mut plan.script);
    }
    if let Some(end_ms) = rounds.idle_from_ms {
        clients::stop_at(end_ms, &mut plan.script);
    }

    plan.limits.may_leave = settings.nemesis.leaves_model(&seed.topology);
    plan.faults = seed.into_faults(plan.config.duration_ms);
    let steps: u64 = plan.script.iter().map(|script| script.steps.len() as u64).sum();
    if pace.is_some() {
        limit_messages(&mut plan);
    }
    if let Some(minima) = &mut plan.minima {
        minima.ok = minima.ok.min(steps.div_ceil(STEPS_PER_SUCCESS));
        minima.ok_percent = 100 / STEPS_PER_SUCCESS;
        minima.concurrent_percent = 0;
        minima.effective_faults = u64::from(!plan.faults.is_empty() && workload.needs_messages());
    }
    plan
}

pub(crate) fn limit_messages<T>(plan: &mut RunSpec<T>) {
    let steps: u64 = plan.script.iter().map(|script| script.steps.len() as u64).sum();
    plan.config.rules.peer_messages_max =
        Some(MESSAGES_PER_RUN + MESSAGES_PER_STEP * steps + MESSAGES_PER_MS * plan.config.duration_ms);
}

/// Generates the faults. Returns the settings of a run that fits them, and the clients' pace if the seed chooses it.
fn add_faults(seed: &mut Seed<'_>, age: &Age, rounds: &mut Rounds) -> (SeedSettings, Option<Pace>) {
    let is_busy = rounds.events[0] == Event::SyncAfterStall;
    seed.topology.clients = clients::count(seed, is_busy || age.bulk > 0);
    let duration_ms = rounds.add_all(seed, age);
    let from_ms = (age.faults_from_ms + age.backlog_ms.unwrap_or(0)).min(duration_ms - 1);
    let has_stalls =
        environment::add(seed, &(from_ms..rounds.idle_from_ms.unwrap_or(duration_ms)), &rounds.events);

    late_messages::add(seed, &(from_ms..duration_ms));
    incidents::add(seed, &(from_ms..rounds.idle_from_ms.unwrap_or(duration_ms)), age);
    ending::add_outage(seed, duration_ms);

    let mut sized = SeedSettings { nemesis: FaultSelection::NONE, ..seed.settings.clone() };
    let config = &mut sized.config;
    (config.clients, config.duration_ms) = (seed.topology.clients, duration_ms);
    let aftermath_ms =
        seed.faults.iter().map(|planned| outages::aftermath_ms(&planned.fault)).max().unwrap_or(0);
    // A cluster that must bootstrap again gets the longest timeout, and a slow one gets time for another failover.
    let extra_ms = if age.boot_ms.is_some() { WAIT_MS_MAX } else { aftermath_ms + seed.failover_ms };
    config.recovery_ms = (seed.recovery_ms() + extra_ms).min(WAIT_MS_MAX.max(seed.recovery_ms()));
    if seed.facts.allows_rules && seed.topology.system.has_machines {
        config.workload_settings.large_values = age.bulk == 0 && seed.has(weights::LARGE_VALUES);
        config.rules.resetting_partitions = seed.has(weights::RESETTING_PARTITIONS);
        config.rules.from_boot = age.boot_ms.is_some();
        config.rules.durable_boot =
            age.boot_ms.is_none() && seed.settings.open.duration && seed.has(weights::DURABLE_BOOT);
        config.rules.stalls_anywhere = has_stalls && seed.has(weights::STALLS_ANYWHERE);
        config.rules.stalls_at_functions = has_stalls && environment::stalls_at_functions(seed);
    }
    if seed.facts.allows_rules && sized.steps_per_client.is_none() {
        clients::choose_rules(seed, age, config);
    }
    if seed.facts.allows_rules {
        config.rules.warm_up_ms = Some(age.faults_from_ms);
    }
    let pace = seed.chooses_size().then(|| Pace::new(seed, duration_ms, rounds.long_outage.clone(), is_busy));
    if let Some(pace) = &pace {
        sized.steps_per_client = Some(
            u32::try_from(age.bulk.div_ceil(seed.topology.clients.into()) + pace.steps).expect("few steps"),
        );
    }
    (sized, pace)
}
