//! Loads a store up to a limit, and surveys each new stage of its background work.
//!
//! The load is extended in steps, each of which resumes from the snapshot of the one before. The surveys resume from those
//! snapshots too.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use squall_engine::facts::{FileOperation, ServerEventKind};
use squall_engine::nemesis::{DiskLoss, Target};
use squall_engine::trial::{Actor, RunPhase, RunResult};
use squall_model::machine::CrashPoint;

use super::activities::{self, Restarted};
use super::clients::Clients;
use super::ending::Ending;
use super::environment::Environment;
use super::outline::{Activity, Episode, Load, Outline, Point, Start};
use super::random_names::RandomNames;
use super::seed::Seed;
use super::survey::{Surveyed, watching_faults};
use super::weights::{self, LEAD_MS, WORK_GAP_MS};

/// The ages of a store from which seeds start.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct AgedStore {
    /// The stages of background work, the oldest store first, and then the end of the load. There are none if the servers
    /// have only appended to their files, and the load has not failed.
    pub(super) stages: Vec<Stage>,
    pub(super) load: LoadSummary,
}

/// The size and the effect of the whole load. Seeds start from the part of it that had new work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadSummary {
    pub operations: u64,
    /// True if the servers have done anything but append.
    pub has_background_work: bool,
}

/// One age of a store, with the activities that can follow it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Stage {
    pub(super) load: Load,
    pub(super) activities: Vec<Surveyed>,
}

/// Performs the runs that measure an aged store.
pub(super) struct Aging<'a> {
    pub(super) seed: &'a Seed<'a>,
    /// Runs an outline until the end of its chaos phase. Returns the result and the number of clients.
    pub(super) execute: &'a dyn Fn(&Outline) -> (RunResult, usize),
}

/// The result of a load.
struct Loaded {
    outcome: RunResult,
    clients: usize,
    names: RandomNames,
    /// The period of the load within the chaos phase, in milliseconds.
    period: Range<u64>,
}

impl Aging<'_> {
    pub(super) fn measure(&self) -> AgedStore {
        let loaded = self.load();
        let (works, mut stages) = (loaded.new_work(), Vec::new());
        let load =
            LoadSummary { operations: loaded.outcome.operations.ok, has_background_work: !works.is_empty() };
        // The seeds repeat a load that has failed, and report it.
        if works.is_empty() && !loaded.has_failed() {
            return AgedStore { stages, load };
        }
        let surveyed = &works[works.len().saturating_sub(weights::STAGES_MAX)..];
        for (nth, work) in surveyed.iter().enumerate().rev() {
            let aged_at_ms = work.start.saturating_sub(WORK_GAP_MS / 2).max(loaded.period.start);
            let episode = Episode::new(Activity::Compaction, 3 * (work.end - aged_at_ms + LEAD_MS));
            let mut stage = self.survey(
                loaded.part(aged_at_ms, work.end + WORK_GAP_MS / 2),
                vec![episode],
                0,
                &loaded.names,
            );
            // A crash in frequent work would keep the rare work from starting, and an earlier stage visits the former.
            if nth > 0 {
                let familiar = loaded.kinds_before(work.start);
                stage.activities.iter_mut().for_each(|activity| activity.omit_calls(&familiar));
            }
            stages.push(stage);
        }
        // Every aged run reads all keys, so a load is no longer than it needs to be.
        let end_ms = match works.last() {
            Some(work) if !loaded.has_failed() => (work.end + WORK_GAP_MS).min(loaded.period.end),
            _ => loaded.period.end,
        };
        stages.push(self.survey(
            loaded.part(end_ms, end_ms),
            self.later_episodes(),
            self.seed.servers() - 1,
            &loaded.names,
        ));
        AgedStore { stages, load }
    }

    fn run(&self, load: Load, mut episodes: Vec<Episode>) -> (RunResult, usize) {
        let watching = watching_faults(true)
            .into_iter()
            .map(|(trigger, fault)| Point { from_ms: 0, trigger: Some(trigger) }.strike(fault, 1));
        episodes[0].strikes.extend(watching);
        let start = Start::Aged(load);
        let (clients, environment) =
            (Clients::on_demand(self.seed, &start), Environment::calm(self.seed, &start));
        (self.execute)(&Outline { start, episodes, clients, environment, ending: Ending::default() })
    }

    fn known_names(&self) -> RandomNames {
        self.seed.measurements.survey().map(|survey| survey.random_names.clone()).unwrap_or_default()
    }

    fn load(&self) -> Loaded {
        let (from_ms, mut load_ms, mut first_stops) =
            (self.seed.load_from_ms(), weights::LOAD_MS.start, None);
        loop {
            let period = from_ms..from_ms + load_ms;
            let load = Load { aged_at_ms: period.end, steps: Vec::new() };
            let (outcome, clients) = self.run(load, vec![Episode::new(Activity::Requests, 0)]);
            let stops = outcome.stops.saturating_sub(*first_stops.get_or_insert(outcome.stops));
            let operations = outcome.operations.ok;
            let loaded =
                Loaded { names: self.known_names().with_those_of(&outcome), outcome, clients, period };
            let limits = [
                (self.seed.for_shape(weights::LOAD_STOPS_MAX), stops),
                (weights::LOAD_OPERATIONS_MAX.into(), operations),
                (weights::LOAD_MS.end, load_ms),
            ];
            let is_small = operations < weights::LOAD_OPERATIONS_MIN;
            let growth_max =
                if is_small { weights::EARLY_GROWTH_PERCENT } else { weights::GROWTH_PERCENT.end };
            let growth =
                limits.into_iter().map(|(limit, used)| 100 * limit / used.max(1)).fold(growth_max, u64::min);
            if loaded.has_failed() || growth < weights::GROWTH_PERCENT.start {
                return loaded;
            }
            load_ms = load_ms * growth / 100;
        }
    }

    /// Returns an episode for each activity that has more to do in an aged store.
    fn later_episodes(&self) -> Vec<Episode> {
        let (seed, draw) = (self.seed, &mut self.seed.choices.draw("aging"));
        let server = [Target::Server(seed.servers() - 1)];
        let mut episodes = vec![Episode::new(Activity::Requests, LEAD_MS)];
        episodes
            .extend(seed.lagging_server().map(|_| activities::return_from_aging(seed, Restarted::All, draw)));
        let task_ms = seed.measurements.survey().map_or(0, |survey| survey.task_ms);
        for task in seed.facts.jobs().iter().filter(|job| job.action().is_none()) {
            episodes
                .push(Episode { length_ms: LEAD_MS + task_ms, ..activities::job(seed, task, &server, draw) });
        }
        if let Some(kill) = seed.crash(DiskLoss::Nothing) {
            let restart = activities::restart(seed, kill, &server, weights::DOWN_MS, draw);
            episodes.push(Episode { length_ms: restart.length_ms + 2 * seed.restart_ms(), ..restart });
        }
        episodes
            .iter_mut()
            .for_each(|episode| episode.add_operations(weights::OPERATIONS_PER_PART, 0..episode.length_ms));
        episodes
    }

    fn survey(&self, load: Load, episodes: Vec<Episode>, server: u32, names: &RandomNames) -> Stage {
        let (mut starts, mut now_ms) = (Vec::new(), load.aged_at_ms);
        for episode in &episodes {
            starts.push((now_ms + episode.steps_from_ms, episode.activity.clone()));
            now_ms += episode.length_ms;
        }
        let mut activities = Surveyed::all_in(&self.run(load.clone(), episodes).0, server, &starts, names);
        // A new store serves requests in the same way, and at a lower cost.
        activities.retain(|surveyed| surveyed.activity != Activity::Requests);
        Stage { load, activities }
    }
}

impl Loaded {
    /// Converts a time of the run to milliseconds of the chaos phase.
    fn chaos_ms(&self, time_us: u64) -> u64 {
        let chaos = self.outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos);
        chaos.map_or(0, |(_, began_us)| time_us.saturating_sub(*began_us) / 1_000)
    }

    /// Returns the first server's changes to the names and sizes of files during the load, with their times.
    fn changes(&self) -> impl Iterator<Item = (u64, &CrashPoint)> {
        self.outcome.node_events.iter().filter_map(|event| {
            let ServerEventKind::CrashPoint(call) = &event.what else { return None };
            let at_ms = self.chaos_ms(event.time_us);
            (event.server == 0 && call.act != FileOperation::Sync && at_ms >= self.period.start)
                .then_some((at_ms, call))
        })
    }

    /// Returns the kinds of changes that the load has caused before `end_ms`.
    fn kinds_before(&self, end_ms: u64) -> BTreeSet<String> {
        let earlier = self.changes().take_while(|(at_ms, _)| *at_ms < end_ms);
        earlier.map(|(_, call)| self.names.numbered(call).kind()).collect()
    }

    /// Returns true if the run has ended before the load did.
    fn has_failed(&self) -> bool {
        self.chaos_ms(self.outcome.simulated_us) < self.period.end
    }

    /// Returns the periods of the work that had new kinds of crash points.
    fn new_work(&self) -> Vec<Range<u64>> {
        let (mut periods, mut seen) = (Vec::<Range<u64>>::new(), BTreeSet::new());
        let mut busy = 0..0;
        for (at_ms, call) in self.changes() {
            busy = if at_ms < busy.end + WORK_GAP_MS { busy.start..at_ms } else { at_ms..at_ms };
            if !seen.insert(self.names.numbered(call).kind()) {
                continue;
            }
            let start_ms = busy.start.max(at_ms.saturating_sub(weights::FAMILIAR_MS_MAX));
            match periods.last_mut() {
                Some(last) if start_ms <= last.end => last.end = at_ms,
                _ => periods.push(start_ms..at_ms),
            }
        }
        periods
    }

    /// Returns the load that consists of the operations that began before `end_ms`.
    fn part(&self, aged_at_ms: u64, end_ms: u64) -> Load {
        let mut steps = vec![0; self.clients];
        for line in self
            .outcome
            .lines
            .iter()
            .filter(|line| line.kind == "invoke" && self.chaos_ms(line.time / 1_000) < end_ms)
        {
            if let Actor::Process(process) = line.process {
                steps[usize::try_from(process).expect("few processes") % self.clients] += 1;
            }
        }
        Load { aged_at_ms, steps }
    }
}
