//! Generates the plans of a cluster of servers, whose seeds are of several kinds.

use squall_engine::nemesis::FaultSelection;
use squall_engine::trial::{RunResult, RunSpec, SeedSettings};
use squall_workloads::Workload;

use super::aging::{AgedStore, Aging};
use super::choices::Choices;
use super::crash_points::{self, Work};
use super::schedule::{self, Kind};
use super::seed::Seed;
use super::short_run::Scripts;
use super::system_facts::{Measurements, SystemFacts};
use super::{combined, limit_messages, plan_with};

/// The number of consecutive runs with rounds that share a boot, together with the seeds between them. They also share
/// the servers' random choices during boot, such as the first leader.
const ROUNDS_PER_BOOT: u64 = 32;
/// If a load only makes the files longer, an aged store gets one in this many of its seeds.
const PLAIN_LOAD_SHARE: u64 = 3;

/// A cluster of servers with its workload, on which calibration runs are performed as needed.
pub(crate) trait Cluster: Measurements + Scripts {
    fn facts(&self) -> &SystemFacts;

    fn settings(&self) -> &SeedSettings;

    /// Returns the result of [`measure_aged_store`].
    fn aged_store(&self) -> &AgedStore;
}

fn seed_of(cluster: &dyn Cluster, seed: u64) -> Seed<'_> {
    Seed::new(Choices { seed }, cluster.settings(), cluster.facts(), cluster)
}

/// Ages the cluster. `execute` runs a plan until the end of its chaos phase.
pub(crate) fn measure_aged_store(cluster: &dyn Cluster, execute: &dyn Fn(RunSpec) -> RunResult) -> AgedStore {
    Aging { seed: seed_of(cluster, 0), scripts: cluster, execute }.measure()
}

/// Generates a seed's plan, with the boot that it may share. Runs with rounds are numbered without gaps, so that their
/// ingredients stay evenly spread. The plan's `seed` is that number.
pub(crate) fn plan<W: Workload>(cluster: &dyn Cluster, workload: &W, number: u64) -> RunSpec {
    let settings = cluster.settings();
    let long_plan =
        |number| plan_with(cluster.facts(), cluster, settings, workload, number).with_json_steps();
    let (mut plan, rounds) = if !settings.swarm || settings.nemesis == FaultSelection::NONE {
        (long_plan(number), number)
    } else {
        let seed = seed_of(cluster, number);
        let rounds = schedule::count_before(&seed, Kind::Rounds);
        // Rounds that replace an impossible short run are numbered from the other end.
        let nth = if schedule::kind(&seed) == Kind::Rounds { rounds } else { !number };
        (short_plan(cluster, seed).unwrap_or_else(|| long_plan(nth)), rounds)
    };
    plan.config.rules.shared_boot = Some(rounds / ROUNDS_PER_BOOT);
    plan
}

fn short_plan(cluster: &dyn Cluster, seed: Seed<'_>) -> Option<RunSpec> {
    let kind = schedule::kind(&seed);
    let nth = schedule::count_before(&seed, kind);
    let survey = || cluster.survey().filter(|survey| survey.has_points());
    let mut plan = match kind {
        Kind::Rounds => return None,
        Kind::Combined => combined::plan(seed, nth, cluster),
        Kind::Fresh => crash_points::plan(seed, Work::of_new_store(survey()?), nth, cluster)?,
        Kind::Aged => {
            let store = (cluster.facts().can_age && survey().is_some()).then(|| cluster.aged_store())?;
            let share = if store.has_background_work { 1 } else { PLAIN_LOAD_SHARE };
            crash_points::plan(
                seed,
                Work::of_aged_store(store),
                nth.is_multiple_of(share).then_some(nth / share)?,
                cluster,
            )?
        }
    };
    limit_messages(&mut plan);
    Some(plan)
}
