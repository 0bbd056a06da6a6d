//! `squall` without a subcommand: a demonstration of less than a minute.
//!
//! It finds a planted bug and tells its story. Without the bug, the same cluster survives a soak under all faults.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::clocks::{Stopwatch, Timestamp};
use crate::experiment::{ExperimentConfig, parse_bug};
use crate::report::soak::duration;
use crate::results::{ShrunkRun, store_run};
use crate::soak::{KnownCauses, Seeds, SoakSummary};
use crate::store::Store;

use super::console::{Console, print_error};
use super::exit::Exit;
use super::flags::processors;
use super::run::run_recorded;
use super::run_output::print_run;
use super::soak::{SoakJob, exit_code};

/// The number of seeds that the demonstration runs without a bug.
const SEEDS: u64 = 40;
/// The number of seeds within which the planted bug must be found.
const BUG_SEEDS: u64 = 200;
/// The planted bug: a common mistake of real systems, which only clients can notice.
const BUG: &str = "local-reads";
/// The tolerated share of vacuous seeds in the demonstration, in percent.
const VACUOUS_PERCENT_MAX: f64 = 5.0;
/// The time limit for shrinking the failure that the planted bug causes.
const SHRINK_BUDGET: Duration = Duration::from_secs(20);

const NEXT_STEPS: &str = "  \
  squall open              see this failure as a picture, with every message
  squall maelstrom         test a program of your own, in any language
  squall check HISTORY     check a history that you have recorded";

/// Runs the demonstration: a soak without bugs, then the search for a planted bug.
pub(super) fn run_demo() -> anyhow::Result<Exit> {
    let console = Console::new(false, false);
    let results = std::env::var_os("SQUALL_RESULTS").map_or_else(|| "results".into(), PathBuf::from);
    let store = Store::open(&results)?;
    // The soak runs first, so that the failure is the latest result.
    let summary = soak(&store)?;
    let is_found = find_bug(&console, &store)?;
    console.say("");
    console.heading("2. Run the same cluster without the bug, under all faults");
    let SoakSummary { verdict, seeds, mode, operations, faults, .. } = &summary;
    let faults: u64 = faults.values().map(|counts| counts.injected).sum();
    let simulated = duration(summary.simulated_ms);
    console.verdict(
        *verdict,
        &format!(
            "{verdict}: {seeds} seeds of {mode}, {} operations, {faults} faults, {simulated} simulated",
            operations.ok
        ),
    );
    console.say("");
    console.heading("Next steps");
    console.say(NEXT_STEPS);
    Ok(if exit_code(&summary) == Exit::Valid && is_found { Exit::Valid } else { Exit::Invalid })
}

/// Runs seeds of the cluster without bugs under all faults. Prints only failures.
fn soak(store: &Store) -> anyhow::Result<SoakSummary> {
    let job = SoakJob {
        console: &Console::new(true, false),
        requested: ExperimentConfig::default(),
        known: KnownCauses::default(),
        seeds: Seeds::all(0..SEEDS),
        upload: None,
        anew: true,
        jobs: processors(),
        budget: None,
        check_determinism: false,
        vacuous_max: VACUOUS_PERCENT_MAX,
        requires_assertions: false,
        json: false,
        shrink: Duration::ZERO,
    };
    Ok(job.run(store)?.0)
}

/// Searches for the planted bug, explains it and stores the run. Returns true if the bug was found.
fn find_bug(console: &Console, store: &Store) -> anyhow::Result<bool> {
    let requested = ExperimentConfig {
        workload: Some("register".into()),
        bugs: vec![BUG.into()],
        ..ExperimentConfig::default()
    };
    let experiment = requested.experiment()?;
    console.heading(&format!("1. Find a planted bug, {BUG}: {}", parse_bug(BUG)?.summary()));
    for seed in 0..BUG_SEEDS {
        let (began, stopwatch) = (Timestamp::now(), Stopwatch::start());
        let plan = experiment.plan(seed);
        let (outcome, differs) = run_recorded(&experiment, &plan, false);
        // Monitors inside the cluster name no operations. The demonstration shows a violation that clients notice.
        if outcome.violations.first().is_none_or(|first| first.operations.is_empty()) {
            continue;
        }
        let (_, record) = store_run(store, &plan, &outcome, stopwatch.wall_ms(), &began)?;
        let folder = record.run.results.as_deref();
        let shrunk = folder.and_then(|folder| {
            ShrunkRun::try_create(console, &plan, Path::new(folder), processors(), SHRINK_BUDGET)
        });
        print_run(console, &plan, &outcome, folder, shrunk.as_ref());
        if let Some(differs) = &differs {
            print_error(&differs.to_string());
        }
        return Ok(differs.is_none());
    }
    print_error(&format!("the bug was not found in {BUG_SEEDS} seeds"));
    Ok(false)
}
