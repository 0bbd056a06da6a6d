//! Generates plans for users' systems.
//!
//! Every plan is first written as an `outline`: a start, episodes, an environment and an ending. An episode provokes
//! one of the system's `activities`, and hits its `steps` with `faults`. Episodes are `sampled`, are the rounds of a
//! `handover`, or come from `visits` of the steps that a `survey` has found. `compile` turns an outline into faults and operations, and
//! `weights` has the probabilities and the main sizes. `README.md` in this directory describes the design.

#![cfg_attr(not(feature = "programs"), expect(dead_code, reason = "visits and aging need servers"))]

pub(crate) mod activities;
pub mod aging;
mod choices;
mod clients;
mod compile;
pub(crate) mod costs;
mod ending;
mod environment;
pub mod faults;
mod handover;
mod idle;
pub(crate) mod outline;
pub mod purpose;
pub mod random_names;
mod sampled;
mod schedule;
pub(crate) mod seed;
pub(crate) mod servers;
mod steps;
pub(crate) mod survey;
pub(crate) mod system_facts;
#[cfg(test)]
mod tests;
pub(crate) mod tolerance;
mod visits;
mod weights;
pub(crate) mod write_once;

use squall_engine::nemesis::FaultSelection;
use squall_engine::trial::{RunSpec, SeedSettings};
use squall_workloads::Workload;

use choices::Choices;
use clients::Clients;
pub(crate) use compile::{compile, limit_messages};
use ending::Ending;
use environment::Environment;
use handover::Handover;
use outline::{Activity, Episode, Outline, Start};
use sampled::Sampler;
use seed::Seed;
pub use steps::ANY_LINE;
use steps::Event;
use system_facts::{SystemFacts, Unmeasured};
use visits::{Aim, Visit};
#[cfg(feature = "programs")]
pub(crate) use {
    clients::thin_out,
    weights::{SEEDS_PER_BOOT, SUITE_ROUNDS},
};

/// Generates a seed's plan for a Rust system or for Maelstrom programs.
pub fn plan<W: Workload>(settings: &SeedSettings, workload: &W, seed: u64) -> RunSpec<W::Step> {
    let (system, choices) = (settings.config.system(), Choices { seed });
    // The engine's plans have no faults at disk events, so Rust nodes that run as processes always get episodes.
    let has_episodes = system.has_machines || choices.has(weights::WITHOUT_MACHINES);
    if !(settings.swarm && system.has_swarm_plans && settings.nemesis != FaultSelection::NONE && has_episodes)
    {
        return RunSpec::generate(settings, workload, seed);
    }
    let keeps_keys = cfg_select! {
        feature = "programs" => squall_workloads::guarantees::Guarantee::from_name(&settings.config.workload).is_some(),
        _ => false,
    };
    let facts = SystemFacts { keeps_keys, has_no_keys: workload.keys() == 0, ..SystemFacts::default() };
    let (number, seed) = (seed, Seed::new(choices, settings, &facts, &Unmeasured));
    let mut outline = if handover::is_possible(&seed) && seed.has(weights::HANDOVERS_WITHOUT_CALIBRATION) {
        outline_of_handover(&seed)
    } else {
        outline_of_samples(&seed, Start::Fresh)
    };
    outline.environment.add_stream_faults(&seed, number);
    compile(&seed, &outline, workload)
}

/// Generates a plan for servers whose faults are written by the user, or absent.
pub(crate) fn plan_without_episodes<W: Workload>(
    settings: &SeedSettings,
    workload: &W,
    seed: u64,
) -> RunSpec<W::Step> {
    let mut plan = RunSpec::generate(settings, workload, seed);
    if settings.swarm {
        clients::gather_in_bursts(Choices { seed }, &mut plan.script, 0);
        if settings.open.duration {
            limit_messages(&mut plan);
        }
    }
    plan
}

fn outline_of_samples(seed: &Seed<'_>, start: Start) -> Outline {
    let mut sampler = Sampler::new(seed);
    let needs_stalls = sampler.uses(Event::SyncAfterStall);
    let ending = Ending::sampled(seed);
    Outline {
        episodes: with_last_episode(seed, sampler.episodes(&start), ending),
        clients: Clients::steady(seed, &start, needs_stalls),
        environment: Environment::new(seed, &start, needs_stalls, sampler.uses(Event::ReplyDuringSync)),
        ending,
        start,
    }
}

/// Ends a run of outages: in the midst of the last one if the ending keeps it, and otherwise with a calm episode.
fn with_last_episode(seed: &Seed<'_>, mut episodes: Vec<Episode>, ending: Ending) -> Vec<Episode> {
    match episodes.last_mut() {
        Some(last) if last.activity == Activity::Outage && ending.keeps_outage(seed) => {
            let ends_ms = last.causes.iter().map(|cause| cause.point.from_ms + cause.for_ms);
            last.length_ms = ends_ms.max().unwrap_or(last.length_ms);
        }
        _ => episodes.push(Episode::new(Activity::Requests, seed.unit_ms)),
    }
    episodes
}

fn outline_of_handover(seed: &Seed<'_>) -> Outline {
    Outline {
        start: Start::Fresh,
        episodes: Handover::new(seed).episodes(),
        clients: Clients::for_rounds(seed),
        environment: Environment::of_latency(seed),
        ending: Ending::sampled(seed),
    }
}

fn outline_of_contention(seed: &Seed<'_>) -> Outline {
    let start = Start::Fresh;
    Outline {
        episodes: vec![sampled::warm_up(seed, &start, &mut seed.choices.draw("swarm.episodes"))],
        clients: Clients::steady(seed, &start, false),
        environment: Environment::of_latency(seed),
        ending: Ending::sampled(seed),
        start,
    }
}

fn outline_of_visit(seed: &Seed<'_>, mut visit: Visit<'_>) -> Outline {
    let start = visit.subject.start.clone();
    // A restart of every server brings corrupt files to light, but would cure a protocol that is stuck.
    let is_of_protocol = visit.aim == Aim::Protocol;
    let has_environment = !visit.keeps_processes && seed.has(weights::ENVIRONMENT_IN_VISITS);
    Outline {
        episodes: visit.episodes(),
        clients: if is_of_protocol {
            Clients::steady(seed, &start, false)
        } else {
            Clients::on_demand(seed, &start)
        },
        environment: if has_environment {
            Environment::new(seed, &start, false, false)
        } else {
            Environment::calm(seed, &start)
        },
        ending: if visit.keeps_processes {
            Ending::default()
        } else if is_of_protocol {
            Ending::sampled(seed)
        } else {
            Ending::with_restart(seed, visit.final_loss())
        },
        start,
    }
}
