//! `squall maelstrom`: tests programs that speak the Maelstrom protocol, by delegating to `squall run` or
//! `squall soak`.
//!
//! The `test` argument, or any Maelstrom-specific flag, selects Maelstrom's defaults and timeouts.

mod flags;

use std::fmt::Write as _;

use clap::{Arg, Args};
use squall_engine::trial::{RunResult, RunSpec};
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::figures::{Figures, figures};
use squall_pipeline::record::RunLine;
use squall_workloads::MaelstromWorkload;

use super::console::Console;
use super::exit::Exit;
use super::open::OpenCommand;
use super::soak::SoakCommand;
use flags::MaelstromFlags;

/// Test a program in any language that speaks Maelstrom's protocol
#[derive(Args, Debug)]
#[command(
    override_usage = "squall maelstrom test -w NAME --bin FILE [OPTIONS] [ARGUMENTS]\n       \
    squall maelstrom --workload NAME [OPTIONS] -- PROGRAM [ARGUMENTS]",
    after_help = "Unless you pass --seeds, --budget or --test-count, it runs one seed, like `squall run`.\n\n\
    Examples:\n  \
    squall maelstrom test -w broadcast --bin ./node --node-count 25 --time-limit 20 --rate 100\n  \
    squall maelstrom --workload broadcast --nodes 5 --nemesis partition -- python3 broadcast.py\n  \
    squall maelstrom --workload lin-kv --nemesis partition,pause --seeds 0..100 -- node raft.js",
    mut_args(for_maelstrom)
)]
pub(super) struct MaelstromCommand {
    /// Use `test` to test the program, or `serve` to show the latest report. Any arguments after `test` are passed to the program
    #[arg(value_name = "COMMAND")]
    words: Vec<String>,
    /// List Maelstrom's exercises, each with a command to copy. This is the default if no workload is given
    #[arg(long)]
    tutorial: bool,
    #[command(flatten)]
    soak: SoakCommand,
    #[command(flatten)]
    maelstrom: MaelstromFlags,
}

impl MaelstromCommand {
    pub(super) fn execute(mut self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let (command, arguments) =
            self.words.split_first().map_or((None, &[][..]), |(first, rest)| (Some(first.as_str()), rest));
        match command {
            Some("serve") => return OpenCommand::default().execute(),
            Some("test") | None => {}
            Some(other) => anyhow::bail!(
                "squall maelstrom has no command {other:?}: use test or serve, or name the program after --"
            ),
        }
        let is_test = command.is_some() || self.maelstrom.is_any_given();
        if self.tutorial || (!is_test && self.soak.workload().is_none()) {
            Console::new(false, false).text(&exercises())?;
            return Ok(Exit::Valid);
        }
        if is_test {
            self.maelstrom.translate(arguments, &mut self.soak)?;
        }
        if !self.soak.has_program() {
            let workload = self.soak.workload().unwrap_or_default();
            anyhow::bail!(
                "name the program after --, as in: squall maelstrom --workload {workload} -- ./node"
            );
        }
        match self.soak.into_run() {
            Ok(run) => run.execute(system),
            Err(soak) => soak.execute(system),
        }
    }
}

/// Adapts a `squall soak` flag for `squall maelstrom`: documents Maelstrom's defaults, or hides the flag if it does not
/// apply.
fn for_maelstrom(flag: Arg) -> Arg {
    match flag.get_id().as_str() {
        "workload" => flag.help("The exercise, such as broadcast or lin-kv; --tutorial lists the exercises"),
        "nemesis" => flag.help("The faults to inject: all, none, or a list such as partition,pause [default: all; none with Maelstrom's flags]"),
        "seeds" => flag.help("The range of seeds to run, from A up to but not including B [default: one seed; unlimited with --budget; 0..100 with --fail-fast or --known]"),
        "nodes" => flag.value_parser(flags::nodes).help("The number of nodes [default: 5; 1 for echo without Maelstrom's flags]"),
        "clients" => flag.help("The number of concurrent clients [default: 10; one per node with Maelstrom's flags]"),
        "duration" => flag.help("How long clients and faults are active, in simulated time [default: 10s; 60s with Maelstrom's flags]"),
        "recovery" => flag.help("How soon the nodes must serve requests again after all faults end [default: 10s; a minute \
         with Maelstrom's flags]"),
        "mode" | "scenario" | "keys" | "reads" | "bugs" | "simulator" | "until_breach" | "programs" | "tests" | "model_command" => flag.hide(true),
        // Positional arguments are reserved for Maelstrom's own command-line syntax.
        "cluster" => flag.long("cluster").hide(true),
        _ => flag,
    }
}

/// Returns the suggested command-line flags for a Maelstrom exercise.
fn flags_of(workload: MaelstromWorkload) -> &'static str {
    use MaelstromWorkload as W;
    match workload {
        W::Echo => "--node-count 1 --time-limit 10",
        W::UniqueIds => "--node-count 3 --time-limit 30 --rate 1000 --availability total --nemesis partition",
        W::Broadcast | W::GSet => "--node-count 5 --time-limit 20 --rate 10 --nemesis partition",
        W::GCounter | W::PnCounter => "--node-count 3 --time-limit 20 --rate 100 --nemesis partition",
        W::Kafka => "--node-count 2 --concurrency 2n --time-limit 20 --rate 1000",
        W::TxnRwRegister => {
            "--node-count 2 --concurrency 2n --time-limit 20 --rate 1000 --consistency-models read-committed \
             --availability total --nemesis partition"
        }
        W::TxnListAppend => "--node-count 2 --time-limit 10 --rate 100",
        W::LinKv => "--node-count 3 --concurrency 4n --time-limit 60 --rate 30 --nemesis partition",
    }
}

/// Lists the exercises, each with a command.
fn exercises() -> String {
    let mut text =
        String::from("The exercises, each with its command. Replace ./node with the path to your program.\n");
    for workload in MaelstromWorkload::ALL {
        let ((operations, promise), name, flags) = (workload.summary(), workload.name(), flags_of(workload));
        write!(text, "\n{name}: clients {operations}; {promise}.\n  squall maelstrom test -w {name} --bin ./node {flags}\n")
            .expect("writing to a string cannot fail");
    }
    text + "\nIf a run is valid, try many seeds under all faults: --nemesis all --seeds 0..100\n"
}

/// Prints the nodes' log output, if the user requested it.
pub(super) fn print_log(console: &Console, plan: &RunSpec, outcome: &RunResult) {
    // Verbose output already includes the full log.
    if !plan.config.system().speaks_maelstrom || console.is_verbose() {
        return;
    }
    // The nodes report their lines as events of this kind.
    for event in outcome.node_events.iter().filter(|event| event.what.kind() == "log") {
        console.say(format!(
            "{:>7} ms  {} {}",
            event.time_us / 1_000,
            outcome.nodes[event.server],
            event.what.detail()
        ));
    }
}

/// Prints the metrics used to grade Maelstrom exercises, if the run has any.
pub(super) fn print_figures(console: &Console, plan: &RunSpec, outcome: &RunResult) {
    let Some(figures) = figures(&plan.config, outcome) else { return };
    let Figures { messages_per_operation, server_messages, operations, .. } = figures;
    console.say(format!(
        "  messages:  {messages_per_operation:.2} per operation between servers ({server_messages} in all)"
    ));
    if let Some(latency) = figures.stable_latency_ms {
        console.say(format!("  stable:    median latency {} ms, largest {} ms", latency.median, latency.max));
    }
    console.say(format!(
        "  available: {} of {operations} operations succeeded (an availability of {})",
        outcome.operations.ok,
        figures.format_availability()
    ));
}

/// A run's JSON output, plus the results of its checks and its Maelstrom grading metrics, if any.
#[derive(serde::Serialize)]
pub(super) struct GradedLine<'a> {
    #[serde(flatten)]
    line: &'a RunLine,
    checks: squall_engine::facts::CheckResults,
    #[serde(skip_serializing_if = "Option::is_none")]
    figures: Option<Figures>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tests: Option<squall_engine::facts::TestTotals>,
}

impl<'a> GradedLine<'a> {
    pub(super) fn new(line: &'a RunLine, plan: &RunSpec, outcome: &RunResult) -> Self {
        let tests = outcome.findings.tests().map(squall_engine::facts::TestResults::totals);
        Self { line, checks: outcome.counted_checks(), figures: figures(&plan.config, outcome), tests }
    }
}
