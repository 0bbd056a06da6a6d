//! `squall` without a subcommand: runs a demo that takes less than a minute.
//!
//! The demo finds and explains a planted bug, then shows that the cluster passes a soak under all faults without it.

use std::path::PathBuf;

use squall_engine::trial::Simulator;
use squall_pipeline::diagnosis::ShrinkLimit;
use squall_pipeline::diagnosis::{Diagnosis, FinishedRun};
use squall_pipeline::experiment::{ExperimentConfig, TestedSystem, parse_bug};
use squall_pipeline::report::soak::duration;
use squall_pipeline::soak::{KnownCauses, Seeds, SoakResult, cpus};
use squall_pipeline::store::{RunPlace, Store};

use super::console::{Console, print_error};
use super::diagnosis::with_progress;
use super::exit::Exit;
use super::run::print_not_deterministic;
use super::run_output::print_diagnosis;
use super::soak::{Deadline, SoakJob, exit_code};

/// The number of seeds that the demonstration runs without a bug.
const SEEDS: u64 = 40;
/// The number of seeds within which the planted bug must be found.
const BUG_SEEDS: u64 = 200;
/// The planted bug for the demo. It is common in real systems, and only clients can observe it.
const BUG: &str = "local-reads";
/// The maximum percentage of vacuous seeds allowed in the demo.
const VACUOUS_PERCENT_MAX: f64 = 5.0;

const NEXT_STEPS: &str = "  \
  squall open                 see this failure as a picture, with every message
  squall init                 write cluster.toml, which says how to start and query your own servers
  squall soak cluster.toml    test those servers under faults, as in step 2
  squall --help               list the other commands, for recorded histories and Maelstrom programs

The tutorial in docs/tutorial.md takes a server from `squall init` to its first bug.";

/// Runs the demo, which searches for a planted bug and soaks the bug-free cluster.
pub(super) fn run_demo() -> anyhow::Result<Exit> {
    let console = Console::new(false, false);
    let results = std::env::var_os("SQUALL_RESULTS").map_or_else(|| "results".into(), PathBuf::from);
    let store = Store::open(&results)?;
    // The soak runs first, so that the failure is the latest result.
    let result = soak(&store)?;
    let is_found = find_bug(&console, &store)?;
    console.say("");
    console.heading("2. Run the same cluster inside turmoil without the bug, under all faults");
    let SoakResult { verdict, seeds, mode, operations, faults, .. } = &result;
    let faults: u64 = faults.values().map(|counts| counts.injected).sum();
    let simulated = duration(result.simulated_ms);
    console.verdict(
        *verdict,
        &format!(
            "{verdict}: {seeds} seeds of {mode}, {} operations, {faults} faults, {simulated} simulated",
            operations.ok + operations.fail + operations.info
        ),
    );
    console.say("");
    console.heading("Next steps");
    console.say(NEXT_STEPS);
    // After `cargo run`, the reader has no `squall` command yet.
    if std::env::var_os("CARGO").is_some() {
        console.say("To get the squall command, run `cargo install --path . --locked`.");
    }
    Ok(if exit_code(&result) == Exit::Valid && is_found { Exit::Valid } else { Exit::Invalid })
}

/// Returns the default configuration of the built-in cluster, using turmoil as the simulator.
fn in_turmoil() -> ExperimentConfig {
    ExperimentConfig { simulator: Some(Simulator::Turmoil.name().into()), ..ExperimentConfig::default() }
}

/// Soaks the bug-free cluster under all faults. Prints only failures.
fn soak(store: &Store) -> anyhow::Result<SoakResult> {
    let job = SoakJob {
        console: &Console::new(true, false),
        system: &TestedSystem::built_in(),
        requested: in_turmoil(),
        known: KnownCauses::default(),
        seeds: Seeds::all(0..SEEDS),
        upload: None,
        anew: true,
        jobs: cpus(),
        budget: None,
        is_guided: false,
        deadline: Deadline::start(None),
        fails_fast: false,
        check_determinism: false,
        vacuous_max: VACUOUS_PERCENT_MAX,
        requires_assertions: false,
        json: false,
        shrink: Some(ShrinkLimit::Runs(0)),
    };
    Ok(job.run(store)?.0)
}

/// Searches for the planted bug, explains it and stores the run. Returns true if the bug was found.
fn find_bug(console: &Console, store: &Store) -> anyhow::Result<bool> {
    let requested =
        ExperimentConfig { workload: Some("register".into()), bugs: vec![BUG.into()], ..in_turmoil() };
    let experiment = TestedSystem::built_in().experiment(&requested)?;
    console.heading(&format!("1. Find a planted bug, {BUG}: {}", parse_bug(BUG)?.summary()));
    for seed in 0..BUG_SEEDS {
        let run = FinishedRun::execute(&experiment, experiment.spec(seed));
        // Violations from internal monitors list no operations. The demo needs a client-visible violation.
        if run.outcome.first_violation().is_none_or(|first| first.operations.is_empty()) {
            continue;
        }
        let diagnosis = with_progress(console, cpus(), None, |options| {
            Diagnosis::of_run(run, Some(RunPlace::Results(store)), options)
        });
        print_diagnosis(console, &diagnosis);
        return Ok(print_not_deterministic(&diagnosis.run).is_none());
    }
    print_error(&format!(
        "the demo did not find its planted bug in {BUG_SEEDS} seeds. This is a bug in squall; please report it"
    ));
    Ok(false)
}
