//! `squall mutants --explore`: compares how quickly each planted bug is found by random interleavings of a small
//! cluster and by seeded simulation.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use squall_checker::Verdict;
use squall_cluster::bugs::{Bug, Mode};
use squall_explore::Explanation;
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::explore::{OriginError, RandomSearch, confirm, hunt};
use squall_pipeline::workers::in_parallel;
use squall_report::pluralize;
use squall_soak::mutants::{Hunt, HuntResult, MutantSettings, cost_per_find};
use squall_soak::soak::Percentiles;

use super::super::console::{Console, table_within};
use super::super::exit::Exit;
use super::super::progress::ProgressMeter;

/// The CPU time budget for each bug search.
const BUDGET: Duration = Duration::from_secs(3);
/// The number of steps in each mode's bug-free control run.
const CONTROL_STEPS: u64 = 10_000_000;
/// The number of steps in each control run with `--quick`.
const CONTROL_STEPS_QUICK: u64 = 100_000;

/// The result of the random schedules for a planted bug, or for a control without bugs.
struct ExploredBug {
    bug: Option<Bug>,
    mode: Mode,
    cpu_us: u64,
    steps: u64,
    found: Option<Explanation>,
    /// The timers that fire outside their configured ranges. `None` unless both simulators reproduce the schedule.
    replay: Option<Vec<String>>,
}

impl ExploredBug {
    fn new(bug: Option<Bug>, mode: Mode, control_steps: u64) -> Result<Self, OriginError> {
        let (budget, steps_max) =
            if bug.is_some() { (BUDGET, u64::MAX) } else { (Duration::MAX, control_steps) };
        let RandomSearch { cpu_us, steps, found } = hunt(bug, mode, budget, steps_max)?;
        let replay = found
            .as_ref()
            .and_then(|(origin, explanation)| Some(confirm(origin, explanation)?.impossible_timers));
        Ok(Self { bug, mode, cpu_us, steps, found: found.map(|(_, explanation)| explanation), replay })
    }

    /// Returns this bug's table row. `by_seeds` is the result of searching for the same bug by seeded simulation.
    fn row(&self, by_seeds: &HuntResult) -> Vec<String> {
        let ms = |us: u64| us.div_ceil(1_000).to_string();
        let [seeds, cpu_us] = cost_per_find(std::slice::from_ref(by_seeds));
        let mut row = vec![by_seeds.hunt.bug.into(), self.mode.name().into()];
        row.extend(match by_seeds.find {
            Some(_) => [seeds.p50.to_string(), ms(cpu_us.p50)],
            None => [format!("none in {}", by_seeds.seeds), "-".into()],
        });
        let replay = match self.replay.as_deref() {
            None => "NO",
            Some([]) => "yes",
            Some(_) => "with wrong clocks",
        };
        row.extend(match &self.found {
            Some(explanation) => [
                ms(self.cpu_us),
                explanation.steps.len().to_string(),
                replay.into(),
                explanation.explanation().into(),
            ],
            None => ["not found", "-", "-", "-"].map(String::from),
        });
        row
    }
}

/// Searches for every bug by exploration and by simulation, runs a bug-free control per mode, and prints the results.
pub(super) fn explore_bugs(
    console: &Console,
    settings: MutantSettings,
    is_quick: bool,
) -> anyhow::Result<Exit> {
    let hunts: Option<Vec<_>> = settings.hunts.iter().map(Hunt::built_in).collect();
    let Some(hunts) = hunts else {
        anyhow::bail!("--explore is for the built-in cluster; call squall::explore in a test")
    };
    let tasks: BTreeSet<_> =
        hunts.iter().flat_map(|(bug, mode)| [(Some(*bug), *mode), (None, *mode)]).collect();
    let (tasks, next) = (Vec::from_iter(tasks), AtomicUsize::new(0));
    let control_steps = if is_quick { CONTROL_STEPS_QUICK } else { CONTROL_STEPS };
    let mut progress = ProgressMeter::new(console, "explorations", tasks.len() as u64);
    let mut results = Vec::new();
    in_parallel(
        settings.jobs,
        &|| tasks.get(next.fetch_add(1, Ordering::Relaxed)),
        &|(bug, mode)| ExploredBug::new(*bug, *mode, control_steps),
        &mut |(bug, _), result| -> anyhow::Result<()> {
            results.push(result.map_err(anyhow::Error::msg)??);
            progress.step(|| bug.map_or("control", Bug::name).to_owned());
            Ok(())
        },
    )?;
    progress.finish();
    results.sort_by_key(|result| (result.bug, result.mode));
    let (controls, bugs) = results.split_at(results.partition_point(|result| result.bug.is_none()));
    let by_seeds =
        super::run(console, &TestedSystem::built_in(), &MutantSettings { has_control: false, ..settings })?;
    let mut rows = by_seeds.bugs.iter().flat_map(|bug| &bug.hunts).filter_map(|by_seeds| {
        let explored = bugs.iter().find(|one| one.bug.zip(Some(one.mode)) == by_seeds.hunt.built_in())?;
        Some(explored.row(by_seeds))
    });
    let header =
        ["bug", "mode", "seeds", "ms by seeds", "ms by exploring", "steps", "replays", "broken rule"];
    console.text(&table_within(crate::terminal::stdout_columns(), &header, &mut rows))?;
    for control in controls {
        let (verdict, end) = control
            .found
            .as_ref()
            .map_or((Verdict::Valid, "nothing wrong"), |explanation| (Verdict::Invalid, &explanation.breach));
        console.verdict(
            verdict,
            &format!("{verdict}: {} without bugs, {} steps: {end}", control.mode.name(), control.steps),
        );
    }
    let lengths: Vec<u64> =
        bugs.iter().filter_map(|bug| Some(bug.found.as_ref()?.steps.len() as u64)).collect();
    let confirmed = bugs.iter().filter(|bug| bug.replay.is_some()).count();
    console.say(format!(
        "{} of {} found within {} s of CPU time each; median {}; {confirmed} replay in both simulators",
        lengths.len(),
        bugs.len(),
        BUDGET.as_secs(),
        pluralize(Percentiles::from_numbers(&lengths).p50, "step"),
    ));
    let is_good = confirmed == bugs.len() && controls.iter().all(|control| control.found.is_none());
    Ok(if is_good { Exit::Valid } else { Exit::Invalid })
}
