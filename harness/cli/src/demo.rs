//! `squall` without a subcommand: runs a demo that takes less than a minute.
//!
//! The demo shows that the built-in cluster passes a soak under all faults, then finds and explains a planted bug.

use squall_engine::trial::Simulator;
use squall_files::results::Store;
use squall_pipeline::diagnosis::{Diagnosis, FinishedRun, ShrinkLimit};
use squall_pipeline::experiment::{ExperimentConfig, TestedSystem, parse_bug};
use squall_pipeline::store::RunPlace;
use squall_pipeline::workers::cpus;
use squall_soak::soak::{KnownCauses, Seeds, SoakResult};

use super::console::{Console, print_error};
use super::diagnosis::with_progress;
use super::exit::Exit;
use super::result_path::default_results;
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
  squall open         show this failure's HTML report, with every message
  docs/quickstart.md  tutorial: run a workload under a nemesis, read its report, snapshot a history, soak in CI
  docs/tutorial.md    tutorial: test your own servers, starting with `squall init`
  squall --help       list all commands";

/// Runs the demo, which soaks the bug-free cluster and searches for a planted bug.
pub(super) fn run_demo() -> anyhow::Result<Exit> {
    let console = Console::new(false, false);
    let store = Store::open(&default_results())?;
    console
        .heading(&format!("1. Soak a Paxos key-value store inside turmoil: {SEEDS} seeds under all faults"));
    let result = soak(&console, &store)?;
    console.say("");
    // This step comes last, so that its failure is the latest result.
    console.heading(&format!("2. Plant the bug {BUG}, and find it: {}", parse_bug(BUG)?.summary()));
    let is_found = find_bug(&console, &store)?;
    console.say("");
    console.heading("Next steps");
    // After `cargo run`, the reader has no `squall` command yet.
    if std::env::var_os("CARGO").is_some() {
        console.say("  To get the squall command, run `cargo install --path . --locked`.");
    }
    console.say(NEXT_STEPS);
    Ok(if exit_code(&result) == Exit::Valid && is_found { Exit::Valid } else { Exit::Invalid })
}

/// Returns the default configuration of the built-in cluster, using turmoil as the simulator.
fn in_turmoil() -> ExperimentConfig {
    ExperimentConfig { simulator: Some(Simulator::Turmoil.name().into()), ..ExperimentConfig::default() }
}

/// Soaks the bug-free cluster under all faults.
fn soak(console: &Console, store: &Store) -> anyhow::Result<SoakResult> {
    let job = SoakJob {
        console,
        system: &TestedSystem::built_in(),
        requested: in_turmoil(),
        known: KnownCauses::default(),
        seeds: Seeds::all(0..SEEDS),
        upload: None,
        anew: true,
        jobs: cpus(),
        is_guided: false,
        deadline: Deadline::start(None, None),
        fails_fast: false,
        check_determinism: false,
        vacuous_max: VACUOUS_PERCENT_MAX,
        json: false,
        kept_flags: String::new(),
        shrink: Some(ShrinkLimit::Runs(0)),
    };
    Ok(job.run(store)?.0)
}

/// Searches for the planted bug, explains it and stores the run. Returns true if the bug was found.
fn find_bug(console: &Console, store: &Store) -> anyhow::Result<bool> {
    let requested =
        ExperimentConfig { workload: Some("register".into()), bugs: vec![BUG.into()], ..in_turmoil() };
    let experiment = TestedSystem::built_in().experiment(&requested)?;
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
