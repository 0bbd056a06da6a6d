//! Divides the seeds of a cluster of servers between sampled episodes, handovers, contention and visits.

use std::cell::OnceCell;

use squall_engine::nemesis::FaultSelection;
use squall_engine::trial::{RunResult, RunSpec, SeedSettings};

use super::aging::{AgedStore, Aging};
use super::choices::Choices;
use super::costs::{Rates, Usage};
use super::faults::Class;
use super::outline::{Activity, Outline, Start};
use super::purpose::SeedPurpose;
use super::schedule::{Claim, nth_turn};
use super::seed::Seed;
use super::system_facts::{Measurements, SystemFacts};
use super::visits::{Cells, Subject, Visit};
use super::{
    handover, idle, outline_of_contention, outline_of_handover, outline_of_samples, outline_of_visit, weights,
};

/// A cluster of servers with its workload, on which calibration runs are performed as needed.
pub(crate) trait Cluster: Measurements {
    fn facts(&self) -> &SystemFacts;

    fn settings(&self) -> &SeedSettings;

    /// Returns the costs of two short runs of equal length, one with hardly any operations and one with many.
    fn short_runs(&self) -> [Usage; 2];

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
    Handovers,
    Contention,
}

impl Source {
    fn is_aged(self) -> bool {
        matches!(self, Self::AgedVisits | Self::AgedSamples)
    }
}

fn seed_of(cluster: &dyn Cluster, source: Source, nth: u64) -> Seed<'_> {
    let mut seed =
        Seed::new(Choices::nth_of(source as u64, nth), cluster.settings(), cluster.facts(), cluster);
    seed.wants_contention |= source == Source::Contention;
    seed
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

/// Returns false if the seeds have no generated faults.
fn has_episodes(settings: &SeedSettings) -> bool {
    settings.swarm && settings.nemesis != FaultSelection::NONE
}

/// Generates a seed's plan. Returns `None` if the seed has no generated faults.
pub(crate) fn plan(cluster: &dyn Cluster, number: u64) -> Option<RunSpec> {
    has_episodes(cluster.settings()).then(|| {
        let (seed, outline, _) = Generator::new(cluster).outline(number);
        cluster.compile(&seed, &outline)
    })
}

/// Returns what a seed's plan is meant to test.
pub(crate) fn purpose(cluster: &dyn Cluster, number: u64) -> SeedPurpose {
    if has_episodes(cluster.settings()) {
        Generator::new(cluster).outline(number).2
    } else {
        SeedPurpose { never_ages: true, ..SeedPurpose::default() }
    }
}

/// If a seed starts from an aged store, returns the number of seeds that a soak starts first. This does not age the store.
pub(crate) fn seeds_before_aging(cluster: &dyn Cluster, number: u64) -> Option<u64> {
    // An application's first seeds are not among the turns, but it is never aged.
    if !has_episodes(cluster.settings()) || !cluster.facts().can_age {
        return None;
    }
    let (sources, claims): (Vec<_>, Vec<_>) = claims(cluster).into_iter().unzip();
    let is_aged = |turn: &u64| nth_turn(&claims, *turn).is_some_and(|(index, _)| sources[index].is_aged());
    let delay = seed_of(cluster, Source::Samples, 0).for_shape(weights::AGING_DELAY);
    if is_aged(&number) { Some(delay * (0..=number).find(is_aged)?) } else { None }
}

/// Generates the outlines of a cluster, and caches the costs that are the same for every seed.
pub(super) struct Generator<'a> {
    cluster: &'a dyn Cluster,
    claims: Vec<(Source, Claim)>,
    /// The outlines for each claim. They are made on demand, because those of an aged source age the store.
    outlines: Vec<OnceCell<Outlines<'a>>>,
}

impl<'a> Generator<'a> {
    pub(super) fn new(cluster: &'a dyn Cluster) -> Self {
        let claims = claims(cluster);
        let outlines = claims.iter().map(|_| OnceCell::new()).collect();
        Self { cluster, claims, outlines }
    }

    /// Returns the whole configuration of a seed.
    pub(super) fn outline(&self, number: u64) -> (Seed<'a>, Outline, SeedPurpose) {
        let Self { cluster, claims, outlines } = self;
        let cluster = *cluster;
        let never_ages = !claims.iter().any(|(source, claim)| source.is_aged() && claim.share > 0);
        let first = first_classes(&seed_of(cluster, Source::Visits, 0));
        let survey = seed_of(cluster, Source::Visits, 0).chooses_size().then(|| cluster.survey()).flatten();
        let random_names = survey.map(|survey| survey.random_names.clone()).unwrap_or_default();
        let Some(turn) = number.checked_sub(first.len() as u64) else {
            let seed = seed_of(cluster, Source::Visits, number);
            let visit = Visit::along_requests(&seed, first[usize::try_from(number).expect("an index")]);
            let outline = outline_of_visit(&seed, visit);
            return (seed, outline, SeedPurpose { load: None, never_ages, random_names });
        };
        let (sources, claims): (Vec<_>, Vec<_>) = claims.iter().copied().unzip();
        let (index, nth) = nth_turn(&claims, turn).expect("samples always have a share");
        let (source, seed) = (sources[index], seed_of(cluster, sources[index], nth));
        let outline = outlines[index].get_or_init(|| Outlines::new(cluster, source)).nth(&seed, nth);
        let mut outline = outline.unwrap_or_else(|| outline_of_samples(&seed, Start::Fresh));
        outline.environment.add_stream_faults(&seed, number);
        if let Some(rates) = seed.chooses_size().then(|| rates(cluster)).flatten() {
            idle::prepend(&seed, &mut outline, rates, number);
        }
        let load = source.is_aged().then(|| cluster.aged_store().load);
        (seed, outline, SeedPurpose { load, never_ages, random_names })
    }
}

/// Returns the class of faults for each of an application's first seeds.
fn first_classes(seed: &Seed<'_>) -> Vec<Class> {
    let has_visits = seed.facts.is_application
        && seed.chooses_size()
        && seed.jobs(false).is_empty()
        && seed.surveyed(&Activity::Requests).is_some();
    weights::FIRST_IN_APPLICATIONS
        .into_iter()
        .filter(|class| has_visits && seed.classes().contains(class))
        .collect()
}

/// The outlines of one source.
struct Outlines<'a> {
    cluster: &'a dyn Cluster,
    source: Source,
    /// The steps to visit, if that is what the source does.
    cells: Cells<'a>,
}

impl<'a> Outlines<'a> {
    fn new(cluster: &'a dyn Cluster, source: Source) -> Self {
        // All seeds of the source must agree on the turns, so the first one sets the prices.
        let first = seed_of(cluster, source, 0);
        let price = |visit: Visit<'_>| {
            rates(cluster).map_or(1, |rates| rates.cost(&first, &outline_of_visit(&first, visit)))
        };
        Self { cluster, source, cells: Cells::new(&first, subjects(cluster, source), &price) }
    }

    /// Returns the nth outline, or `None` if the source has nothing to offer.
    fn nth(&self, seed: &Seed<'_>, nth: u64) -> Option<Outline> {
        Some(match self.source {
            Source::Samples => outline_of_samples(seed, seed.new_start()),
            Source::Handovers => outline_of_handover(seed),
            Source::Contention => outline_of_contention(seed),
            Source::AgedSamples => {
                let stages = Some(&self.cluster.aged_store().stages).filter(|stages| !stages.is_empty())?;
                let stage = seed.choices.draw("swarm.stage").index(stages.len());
                outline_of_samples(seed, Start::Aged(stages[stage].load.clone()))
            }
            Source::Visits | Source::AgedVisits => outline_of_visit(seed, self.cells.nth_visit(seed, nth)?),
        })
    }
}

/// Returns the activities that a source visits.
fn subjects(cluster: &dyn Cluster, source: Source) -> Vec<Subject<'_>> {
    match source {
        Source::Samples | Source::AgedSamples | Source::Handovers | Source::Contention => Vec::new(),
        Source::Visits => {
            let start = |activity: &Activity| {
                if *activity == Activity::Boot { Start::FirstBoot } else { Start::Fresh }
            };
            let activities = cluster.survey().into_iter().flat_map(|survey| &survey.activities);
            activities
                .map(|surveyed| Subject { start: start(&surveyed.activity), surveyed, weight: 1 })
                .collect()
        }
        Source::AgedVisits => {
            let store = cluster.aged_store();
            let subjects = store.stages.iter().enumerate().flat_map(|(index, stage)| {
                let weight =
                    if index == 0 && store.load.has_background_work { weights::OLDEST_STAGE } else { 1 };
                stage.activities.iter().map(move |surveyed| Subject {
                    start: Start::Aged(stage.load.clone()),
                    surveyed,
                    weight,
                })
            });
            subjects.collect()
        }
    }
}

/// Returns the cluster's costs, or `None` if they were not measured.
fn rates(cluster: &dyn Cluster) -> Option<Rates> {
    let usage = cluster.survey()?.usage?;
    Some(Rates::new(cluster.short_runs(), usage))
}

/// Returns each source's share of the CPU time, and its cost.
fn claims(cluster: &dyn Cluster) -> Vec<(Source, Claim)> {
    let seed = seed_of(cluster, Source::Samples, 0);
    let has_handovers = handover::is_possible(&seed);
    let Some(rates) = seed.chooses_size().then(|| rates(cluster)).flatten() else {
        let shares = [(Source::Samples, 2), (Source::Handovers, u64::from(has_handovers))];
        return shares.map(|(source, share)| (source, Claim { share, cost: 1, setup: 0 })).into();
    };
    let [samples, visits] =
        [Source::Samples, Source::Visits].map(|source| typical_cost(cluster, rates, source));
    let handovers = has_handovers.then(|| typical_cost(cluster, rates, Source::Handovers)).flatten();
    let contention =
        seed.facts.has_transactions.then(|| typical_cost(cluster, rates, Source::Contention)).flatten();
    let can_age = seed.facts.can_age && seed.settings.open.clients && seed.uses_disk();
    let claim = |source| {
        let share = seed.for_shape(weights::SOURCES).weight(&source);
        let (share, cost, setup) = match source {
            Source::Samples => (share, samples, 0),
            Source::Handovers => (share, handovers, 0),
            Source::Contention => (seed.for_shape(weights::SHARE_OF_CONTENTION), contention, 0),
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
    [
        Source::Samples,
        Source::Handovers,
        Source::Visits,
        Source::AgedVisits,
        Source::AgedSamples,
        Source::Contention,
    ]
    .into_iter()
    .filter_map(claim)
    .collect()
}

/// Returns the median cost of a source's first outlines, or `None` if it has none.
fn typical_cost(cluster: &dyn Cluster, rates: Rates, source: Source) -> Option<u64> {
    let outlines = Outlines::new(cluster, source);
    let cost = |nth| {
        let seed = seed_of(cluster, source, nth);
        Some(rates.cost(&seed, &outlines.nth(&seed, nth)?))
    };
    let mut costs: Vec<_> = (0..weights::COST_SAMPLES).filter_map(cost).collect();
    costs.sort_unstable();
    costs.get(costs.len() / 2).copied()
}
