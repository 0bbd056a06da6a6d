//! `squall mutants --explore`: how soon random schedules of small clusters find each planted bug.

use std::time::Duration;

use crate::clocks::saturated;
use crate::explore::{ExploreHunt, hunt_bug};
use crate::mutants::{Hunt, MutantSettings};
use crate::soak::{Percentiles, in_parallel};
use crate::trial::run_summary::pluralize;

use super::super::console::{Console, table};
use super::super::exit::Exit;
use super::super::progress::ProgressMeter;

/// The processor time of each hunt.
const BUDGET: Duration = Duration::from_secs(3);

/// Hunts for all bugs, and prints the results.
pub(super) fn explore_bugs(console: &Console, settings: &MutantSettings) -> anyhow::Result<Exit> {
    let hunts: Vec<_> = settings.hunts.iter().filter_map(Hunt::built_in).collect();
    anyhow::ensure!(
        hunts.len() == settings.hunts.len(),
        "--explore is for the built-in cluster; call squall::explore in a test"
    );
    let mut progress = ProgressMeter::new(console, "hunts", hunts.len() as u64);
    let next = std::sync::atomic::AtomicUsize::new(0);
    let next_hunt = || hunts.get(next.fetch_add(1, std::sync::atomic::Ordering::Relaxed));
    let mut results: Vec<ExploreHunt> = Vec::new();
    in_parallel(
        settings.jobs,
        &next_hunt,
        &|(bug, mode)| hunt_bug(*bug, *mode, BUDGET),
        &mut |_, result| -> anyhow::Result<()> {
            results.push(result.map_err(anyhow::Error::msg)??);
            progress.step(String::new);
            Ok(())
        },
    )?;
    progress.finish();
    results.sort_by_key(|result| (result.bug as u32, result.mode));
    let row = |result: &ExploreHunt| {
        let steps = result.found.as_ref().map_or("-".into(), |story| story.steps.len().to_string());
        let breach = result.found.as_ref().map_or("not found".into(), |story| story.breach.clone());
        let replay = match (result.is_confirmed, result.needs_wrong_clocks) {
            (false, _) if result.found.is_none() => "",
            (false, _) => "unconfirmed",
            (true, false) => "yes",
            (true, true) => "with wrong clocks",
        };
        let ms = format!("{:.1}", result.cpu_us as f64 / 1e3);
        vec![result.bug.name().into(), result.mode.name().into(), ms, steps, replay.into(), breach]
    };
    let header = ["bug", "mode", "ms", "steps", "replays", "broken rule"];
    console.data(&table(&header, &mut results.iter().map(row)))?;
    let found: Vec<&ExploreHunt> = results.iter().filter(|result| result.found.is_some()).collect();
    let lengths: Vec<u64> =
        found.iter().filter_map(|result| Some(result.found.as_ref()?.steps.len() as u64)).collect();
    let lengths = Percentiles::from_numbers(&lengths);
    let confirmed = found.iter().filter(|result| result.is_confirmed).count();
    console.say(format!(
        "{} of {} found within {} ms of processor time each; median {}; {confirmed} replay in both simulators",
        found.len(),
        pluralize(results.len() as u64, "hunt"),
        saturated(BUDGET.as_millis()),
        pluralize(lengths.p50, "step"),
    ));
    Ok(if found.len() == results.len() { Exit::Valid } else { Exit::Invalid })
}
