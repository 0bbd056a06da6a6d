//! Finds out how much load makes a store compact, and surveys its crash points at that age.
//!
//! The load is extended in steps, each of which resumes from the snapshot of the one before.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use squall_engine::facts::{FileOperation, ServerEventKind};
use squall_engine::nemesis::{DiskLoss, Target};
use squall_engine::trial::{Actor, RunPhase, RunResult, RunSpec};
use squall_model::machine::CrashPoint;

use super::random_names::with_numbered_name;
use super::seed::Seed;
use super::short_run::{LEAD_MS, LOAD_OPERATIONS_MAX, Load, Scripts, ShortRun, lagging_server, load_from_ms};
use super::survey::{Occasion, Survey, watching_fault};

/// The duration of the first load and of the longest one, in milliseconds.
const LOAD_MS: Range<u64> = 100..30_000;
const OPERATIONS_MIN: u64 = 200;
/// The limit on the cost of a load. Ptrace stops are the same on every machine.
const STOPS_MAX: u64 = 120_000;
/// The lower limit while the server has only appended to its files.
const APPENDING_STOPS_MAX: u64 = 45_000;
/// The bounds of a step's duration, in percent of the one before.
const GROWTH_PERCENT: Range<u64> = 110..160;
const EARLY_GROWTH_PERCENT: u64 = 300;
/// File operations belong to the same work if they are less than this far apart. A seed starts half as long before it.
const GAP_MS: u64 = 40;
/// Work may begin with familiar kinds of file operations, up to this long before its first new one.
const FAMILIAR_MS_MAX: u64 = 120;
/// How many pieces of background work are surveyed. The latest ones are the rarest.
const WORKS_MAX: usize = 3;

/// The ages of a store from which seeds start.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct AgedStore {
    pub(super) stages: Vec<Stage>,
    /// True if the load has made the servers do anything but append.
    pub(super) has_background_work: bool,
}

/// One age of a store, with the crash points that follow it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Stage {
    pub(super) load: Load,
    pub(super) occasions: Vec<Occasion>,
    pub(super) survey: Survey,
}

/// Performs the runs that measure an aged store.
pub(super) struct Aging<'a> {
    pub(super) seed: Seed<'a>,
    pub(super) scripts: &'a dyn Scripts,
    /// Runs a plan until the end of its chaos phase.
    pub(super) execute: &'a dyn Fn(RunSpec) -> RunResult,
}

/// The result of a load.
struct Loaded {
    outcome: RunResult,
    clients: usize,
    /// The period of the load within the chaos phase, in milliseconds.
    period: Range<u64>,
}

impl Aging<'_> {
    pub(super) fn measure(&self) -> AgedStore {
        let loaded = self.load_until_compaction();
        let works = loaded.background_work();
        let mut stages = vec![self.survey_end(loaded.part(loaded.period.end, loaded.period.end))];
        for work in works.iter().rev().take(WORKS_MAX) {
            let load = loaded
                .part(work.start.saturating_sub(GAP_MS / 2).max(loaded.period.start), work.end + GAP_MS / 2);
            let mut run = ShortRun::new(self.seed.clone(), Some(load.clone()));
            run.now_ms += 3 * (work.end - load.aged_at_ms + LEAD_MS);
            let survey = Survey::of(&self.run(run).0, 0, &[(load.aged_at_ms, Occasion::Load)]);
            stages.push(Stage { load, occasions: vec![Occasion::Load], survey });
        }
        AgedStore { stages, has_background_work: !works.is_empty() }
    }

    /// Returns the result of a run, and its number of clients.
    fn run(&self, mut run: ShortRun<'_>) -> (RunResult, usize) {
        let (trigger, fault) = watching_fault();
        run.seed.add(run.now_ms, 1, Some(trigger), fault);
        let plan = run.into_plan(self.scripts);
        let clients = plan.script.len();
        ((self.execute)(plan), clients)
    }

    fn load_until_compaction(&self) -> Loaded {
        let (from_ms, mut load_ms, mut first_stops) = (load_from_ms(&self.seed), LOAD_MS.start, None);
        loop {
            let period = from_ms..from_ms + load_ms;
            let load = Load { aged_at_ms: period.end, steps: Vec::new() };
            let (outcome, clients) = self.run(ShortRun::new(self.seed.clone(), Some(load)));
            let stops = outcome.stops.saturating_sub(*first_stops.get_or_insert(outcome.stops));
            let operations = outcome.operations.ok;
            let loaded = Loaded { outcome, clients, period };
            let stops_max = if loaded.changes().next().is_some() { STOPS_MAX } else { APPENDING_STOPS_MAX };
            let limits =
                [(stops_max, stops), (LOAD_OPERATIONS_MAX.into(), operations), (LOAD_MS.end, load_ms)];
            let growth = limits.into_iter().map(|(limit, used)| 100 * limit / used.max(1)).fold(
                if operations < OPERATIONS_MIN { EARLY_GROWTH_PERCENT } else { GROWTH_PERCENT.end },
                u64::min,
            );
            // The seeds repeat a load that has failed, and report it.
            let has_failed = loaded.chaos_ms(loaded.outcome.simulated_us) < loaded.period.end;
            if has_failed
                || growth < GROWTH_PERCENT.start
                || operations >= OPERATIONS_MIN && loaded.has_compacted()
            {
                return loaded;
            }
            load_ms = load_ms * growth / 100;
        }
    }

    /// Surveys the activities that can follow the whole load.
    fn survey_end(&self, load: Load) -> Stage {
        let (mut run, mut starts) = (ShortRun::new(self.seed.clone(), Some(load.clone())), Vec::new());
        let server = self.seed.servers() - 1;
        run.restart_peers();
        if lagging_server(&self.seed).is_some() {
            starts.push((run.now_ms, Occasion::CatchUp));
            run.catch_up();
        }
        let task_ms = self.seed.measurements.survey().map_or(0, |survey| survey.task_ms);
        let tasks = self.seed.facts.tasks.iter().map(|task| (Occasion::Task(task.clone()), task_ms));
        for (occasion, allowed_ms) in tasks.chain([(Occasion::Restart, 2 * run.restart_ms())]) {
            run.now_ms += LEAD_MS;
            run.start(&occasion, &[Target::Server(server)], DiskLoss::Nothing);
            starts.push((run.now_ms, occasion));
            run.observe(&(run.now_ms..run.now_ms + allowed_ms));
            run.now_ms += allowed_ms;
        }
        let survey = Survey::of(&self.run(run).0, server, &starts);
        Stage { load, survey, occasions: starts.into_iter().map(|(_, occasion)| occasion).collect() }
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

    /// Returns true if the server has removed a file, or replaces its files without adding numbered ones.
    fn has_compacted(&self) -> bool {
        let calls = || self.changes().map(|(_, call)| call);
        let adds_files =
            calls().any(|call| call.act == FileOperation::Create && call.short().contains(char::is_numeric));
        calls().any(|call| {
            call.act == FileOperation::Remove
                || !adds_files && matches!(call.act, FileOperation::Rename { .. })
        })
    }

    /// Returns the periods of the work that had new kinds of crash points.
    fn background_work(&self) -> Vec<Range<u64>> {
        let (mut periods, mut seen) = (Vec::<Range<u64>>::new(), BTreeSet::new());
        let mut busy = 0..0;
        for (at_ms, call) in self.changes() {
            busy = if at_ms < busy.end + GAP_MS { busy.start..at_ms } else { at_ms..at_ms };
            if !seen.insert(with_numbered_name(call).kind()) {
                continue;
            }
            let start_ms = busy.start.max(at_ms.saturating_sub(FAMILIAR_MS_MAX));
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
