//! `squall mutants --guided`: compares guided search with random search (one plan per seed).
//!
//! Each strategy searches for each bug several times, from different starting seeds. Cost is measured in runs, not
//! time.

use squall_checker::Verdict;
use squall_pipeline::experiment::{Experiment, ExperimentError, TestedSystem};
use squall_pipeline::record::SCHEMA;
use squall_pipeline::workers::map_in_parallel;
use squall_soak::guided::runs_to_find;
use squall_soak::mutants::{Hunt, MutantSettings};

use crate::console::{Console, table};
use crate::exit::Exit;

/// How many times each strategy, guided and random, searches for each bug.
const REPETITIONS: u64 = 15;
/// Bugs that random search finds within this median number of runs count as easy and are not compared.
const EASY_RUNS_MAX: u64 = 20;
/// The offset between the starting seeds of consecutive repetitions.
const SEED_DISTANCE: u64 = 1_000_000;

/// The number of runs that each search needed to find one bug. JSON keys are serialized in field order.
#[derive(Clone, Debug, serde::Serialize)]
struct SearchComparison {
    bug: &'static str,
    mode: &'static str,
    /// The number of runs that each random search took; `null` if it did not find the bug within the limit.
    drawn: Vec<Option<u64>>,
    /// The number of runs that each guided search took.
    guided: Vec<Option<u64>>,
    /// The speedup of guided search: the median of `drawn` divided by the median of `guided`. `null` if random search
    /// finds the bug within [`EASY_RUNS_MAX`] runs.
    times_fewer: Option<f64>,
}

#[derive(serde::Serialize)]
struct SearchComparisonsJson {
    schema: u32,
    runs_max: u64,
    bugs: Vec<SearchComparison>,
    /// The median speedup (`times_fewer`) over all bugs for which the two searches were compared.
    times_fewer_median: Option<f64>,
}

/// Compares guided and random search on every selected bug, and prints the results.
pub(super) fn compare(
    console: &Console,
    system: &TestedSystem,
    settings: &MutantSettings,
    json: bool,
) -> anyhow::Result<Exit> {
    let (seeds, hunts) = (&settings.seeds, &settings.hunts);
    let runs_max = seeds.end - seeds.start;
    let experiment =
        |hunt: Hunt| system.experiment(&hunt.requested(&settings.base)).map(|experiment| (experiment, hunt));
    let experiments: Vec<(Experiment, Hunt)> =
        hunts.iter().copied().map(experiment).collect::<Result<_, ExperimentError>>()?;
    let work = |at: usize| compare_searches(&experiments[at].1, &experiments[at].0, seeds.start, runs_max);
    let bugs = map_in_parallel(settings.jobs, experiments.len(), &work);
    let times_fewer_median = print_comparisons(console, &bugs);
    if json {
        console.json(&SearchComparisonsJson { schema: SCHEMA, runs_max, bugs, times_fewer_median })?;
    }
    Ok(Exit::from(Verdict::Valid))
}

/// Prints the comparison, omitting easy bugs. Returns the median speedup of guided over random search.
fn print_comparisons(console: &Console, bugs: &[SearchComparison]) -> Option<f64> {
    let runs = |all: &[Option<u64>]| {
        let text = |runs: &Option<u64>| runs.map_or("-".to_owned(), |runs| runs.to_string());
        all.iter().map(text).collect::<Vec<_>>().join(" ")
    };
    let header = ["bug", "mode", "runs, one plan per seed", "runs, guided", "times fewer"];
    let mut rows = Vec::new();
    let mut ratios = Vec::new();
    for one in bugs {
        let Some(ratio) = one.times_fewer else { continue };
        ratios.push(ratio);
        let (drawn, guided) = (runs(&one.drawn), runs(&one.guided));
        rows.push(vec![one.bug.to_owned(), one.mode.to_owned(), drawn, guided, format!("{ratio:.1}")]);
    }
    ratios.sort_by(f64::total_cmp);
    let median = ratios.get(ratios.len() / 2).copied();
    console.say(table(&header, &mut rows.into_iter()).trim_end());
    if let Some(ratio) = median {
        console.say(format!(
            "guided search takes {ratio:.1} times fewer runs than random seeds, in the median of these bugs"
        ));
    }
    let easy = bugs.len() - ratios.len();
    console.say(format!(
        "{easy} bugs are not listed, because random seeds find them within {EASY_RUNS_MAX} runs"
    ));
    median
}

fn compare_searches(
    hunt: &Hunt,
    experiment: &Experiment,
    seed_first: u64,
    runs_max: u64,
) -> SearchComparison {
    let runs = |is_guided| -> Vec<Option<u64>> {
        let firsts = (0..REPETITIONS).map(|nth| seed_first + nth * SEED_DISTANCE);
        firsts.map(|first| runs_to_find(experiment, first, runs_max, is_guided)).collect()
    };
    let drawn = runs(false);
    let is_easy = median(&drawn, runs_max) <= EASY_RUNS_MAX;
    let guided = if is_easy { Vec::new() } else { runs(true) };
    let ratio = || float(median(&drawn, runs_max)) / float(median(&guided, runs_max));
    let times_fewer = (!is_easy).then(ratio);
    SearchComparison { bug: hunt.bug, mode: hunt.mode, drawn, guided, times_fewer }
}

/// Returns the median number of runs. A search that did not find the bug counts as `runs_max`.
fn median(runs: &[Option<u64>], runs_max: u64) -> u64 {
    let mut runs: Vec<u64> = runs.iter().map(|runs| runs.unwrap_or(runs_max)).collect();
    runs.sort_unstable();
    runs[runs.len() / 2]
}

#[expect(clippy::cast_precision_loss, reason = "ratios are only displayed")]
fn float(runs: u64) -> f64 {
    runs as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_without_a_find_counts_as_the_limit() {
        assert_eq!(median(&[Some(3), None, Some(9), None, Some(1)], 100), 9);
        assert_eq!(median(&[None, None, Some(9), None, Some(1)], 100), 100);
    }
}
