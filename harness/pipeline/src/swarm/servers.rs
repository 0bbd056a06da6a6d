//! Divides the seeds of a cluster of servers between sampled episodes and visits, in new and in aged stores.

use squall_engine::nemesis::FaultSelection;
use squall_engine::trial::{RunResult, RunSpec, SeedSettings};

use super::aging::{AgedStore, Aging};
use super::choices::Choices;
use super::outline::{Activity, Outline, Start};
use super::schedule::{Claim, nth_turn};
use super::seed::Seed;
use super::survey::Survey;
use super::system_facts::{Measurements, SystemFacts};
use super::visits::{Subject, Visit};
use super::{outline_of_samples, outline_of_visit, weights};

/// A cluster of servers with its workload, on which calibration runs are performed as needed.
pub(crate) trait Cluster: Measurements {
    fn facts(&self) -> &SystemFacts;

    fn settings(&self) -> &SeedSettings;

    /// Returns the result of [`measure_aged_store`].
    fn aged_store(&self) -> &AgedStore;

    /// Calls [`compile`](super::compile) with the workload.
    fn compile(&self, seed: &Seed<'_>, outline: &Outline) -> RunSpec;
}

/// A source of outlines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Samples,
    Visits,
    AgedVisits,
    AgedSamples,
}

fn seed_of(cluster: &dyn Cluster, source: Source, nth: u64) -> Seed<'_> {
    Seed::new(Choices::nth_of(source as u64, nth), cluster.settings(), cluster.facts(), cluster)
}

/// Ages the cluster. `execute` runs a plan until the end of its chaos phase.
pub(crate) fn measure_aged_store(cluster: &dyn Cluster, execute: &dyn Fn(RunSpec) -> RunResult) -> AgedStore {
    let seed = seed_of(cluster, Source::Samples, 0);
    let execute = |outline: &Outline| {
        let plan = cluster.compile(&seed, outline);
        let clients = plan.script.len();
        (execute(plan), clients)
    };
    Aging { seed: &seed, execute: &execute }.measure()
}

/// Generates a seed's plan. Returns `None` if the seed has no generated faults.
pub(crate) fn plan(cluster: &dyn Cluster, number: u64) -> Option<RunSpec> {
    let settings = cluster.settings();
    if !settings.swarm || settings.nemesis == FaultSelection::NONE {
        return None;
    }
    let (seed, outline) = outline(cluster, &claims(cluster), number);
    Some(cluster.compile(&seed, &outline))
}

/// Returns the whole configuration of a seed.
pub(super) fn outline<'a>(
    cluster: &'a dyn Cluster,
    claims: &[(Source, Claim)],
    number: u64,
) -> (Seed<'a>, Outline) {
    let (sources, claims): (Vec<_>, Vec<_>) = claims.iter().copied().unzip();
    let (index, nth) = nth_turn(&claims, number).expect("samples always have a share");
    let seed = seed_of(cluster, sources[index], nth);
    match outline_from(cluster, &seed, sources[index], nth) {
        Some(outline) => (seed, outline),
        None => {
            let outline = outline_of_samples(&seed, Start::Fresh);
            (seed, outline)
        }
    }
}

/// Returns the nth outline of a source, or `None` if it has nothing to offer.
fn outline_from(cluster: &dyn Cluster, seed: &Seed<'_>, source: Source, nth: u64) -> Option<Outline> {
    let (store, nth) = match source {
        Source::Samples => return Some(outline_of_samples(seed, seed.new_start())),
        Source::Visits => {
            let start = |activity: &Activity| {
                if *activity == Activity::Boot { Start::FirstBoot } else { Start::Fresh }
            };
            let activities = cluster.survey()?.activities.iter();
            let subjects: Vec<_> = activities
                .map(|surveyed| Subject { start: start(&surveyed.activity), surveyed, weight: 1 })
                .collect();
            return Some(outline_of_visit(seed, Visit::nth(seed, &subjects, nth)?));
        }
        Source::AgedVisits | Source::AgedSamples => {
            let store = cluster.aged_store();
            let share = if store.has_background_work { 1 } else { weights::SEEDS_PER_PLAIN_LOAD };
            (store, nth.is_multiple_of(share).then_some(nth / share)?)
        }
    };
    if source == Source::AgedSamples {
        let stage = seed.choices.draw("swarm.stage").index(store.stages.len());
        return Some(outline_of_samples(seed, Start::Aged(store.stages[stage].load.clone())));
    }
    let subjects = store.stages.iter().enumerate().flat_map(|(index, stage)| {
        let weight = if index == 0 && store.has_background_work { weights::OLDEST_STAGE } else { 1 };
        stage.activities.iter().map(move |surveyed| Subject {
            start: Start::Aged(stage.load.clone()),
            surveyed,
            weight,
        })
    });
    Some(outline_of_visit(seed, Visit::nth(seed, &subjects.collect::<Vec<_>>(), nth)?))
}

/// Returns each source's share of the CPU time, and its cost in intercepted system calls, which are the same on every
/// machine.
pub(super) fn claims(cluster: &dyn Cluster) -> Vec<(Source, Claim)> {
    let seed = seed_of(cluster, Source::Samples, 0);
    let Some(survey) =
        seed.chooses_size().then(|| cluster.survey()).flatten().filter(|survey| survey.stops_per_second > 0)
    else {
        return vec![(Source::Samples, Claim { share: 1, cost: 1, setup: 0 })];
    };
    let [samples, visits] =
        [Source::Samples, Source::Visits].map(|source| typical_cost(cluster, survey, source));
    let can_age = seed.facts.can_age && seed.settings.open.clients && seed.uses_disk();
    let claim = |source| {
        let share = seed.for_shape(weights::SOURCES).weight(&source);
        let (share, cost, setup) = match source {
            Source::Samples if seed.facts.has_transactions => {
                (share + seed.for_shape(weights::SHARE_OF_TRANSACTIONS), samples, 0)
            }
            Source::Samples => (share, samples, 0),
            Source::Visits if seed.facts.jobs().is_empty() => (share, visits, 0),
            Source::Visits => (share + seed.for_shape(weights::SHARE_OF_JOBS), visits, 0),
            Source::AgedVisits => (
                share * u64::from(can_age),
                visits.or(samples).map(|cost| cost + weights::AGED_RUN_STOPS),
                seed.for_shape(weights::AGING_STOPS),
            ),
            Source::AgedSamples => (
                share * u64::from(can_age),
                samples.map(|cost| cost + weights::AGED_RUN_STOPS),
                seed.for_shape(weights::AGING_STOPS),
            ),
        };
        Some((source, Claim { share, cost: cost.filter(|cost| *cost > 0)?, setup }))
    };
    [Source::Samples, Source::Visits, Source::AgedVisits, Source::AgedSamples]
        .into_iter()
        .filter_map(claim)
        .collect()
}

/// Returns the median cost of a source's first outlines at the surveyed rate, or `None` if it has none.
fn typical_cost(cluster: &dyn Cluster, survey: &Survey, source: Source) -> Option<u64> {
    let length_ms = |nth| {
        let outline = outline_from(cluster, &seed_of(cluster, source, nth), source, nth)?;
        Some(outline.episodes.iter().map(|episode| episode.length_ms).sum::<u64>())
    };
    let mut lengths_ms: Vec<_> = (0..weights::COST_SAMPLES).filter_map(length_ms).collect();
    lengths_ms.sort_unstable();
    Some(
        weights::RUN_STOPS
            + (lengths_ms.get(lengths_ms.len() / 2)? + weights::RUN_MS) * survey.stops_per_second / 1_000,
    )
}
