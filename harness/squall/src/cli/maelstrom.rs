//! `squall maelstrom`: tests programs that speak Maelstrom's protocol, by `squall run` or `squall soak`.

use std::fmt::Write as _;

use clap::Args;
use squall_workloads::MaelstromWorkload;

use crate::experiment::TestedSystem;

use super::console::Console;
use super::exit::Exit;
use super::soak::SoakCommand;

/// Test a program in any language that speaks Maelstrom's protocol
#[derive(Args, Debug)]
#[command(
    override_usage = "squall maelstrom --workload NAME [OPTIONS] -- PROGRAM [ARGUMENTS]",
    after_help = "Without --seeds and --budget, it runs one seed, like `squall run`.\n\n\
    Examples:\n  \
    squall maelstrom --workload echo -- ./echo\n  \
    squall maelstrom --workload broadcast --nodes 5 --nemesis partition -- python3 broadcast.py\n  \
    squall maelstrom --workload lin-kv --nemesis partition,pause --seeds 0..100 -- node raft.js"
)]
pub(super) struct MaelstromCommand {
    /// List the exercises, each with a ready command, as without --workload
    #[arg(long)]
    tutorial: bool,
    #[command(flatten)]
    soak: SoakCommand,
}

impl MaelstromCommand {
    pub(super) fn execute(self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let Some(workload) = self.soak.workload().filter(|_| !self.tutorial) else {
            Console::new(false, false).data(&exercises())?;
            return Ok(Exit::Valid);
        };
        if !self.soak.has_program() {
            anyhow::bail!(
                "name the program behind --, as in: squall maelstrom --workload {workload} -- ./node"
            );
        }
        match self.soak.into_run() {
            Ok(run) => run.execute(system),
            Err(soak) => soak.execute(system),
        }
    }
}

/// Lists the exercises, each with a command.
fn exercises() -> String {
    let mut text = String::from(
        "The exercises, each with its command. Replace ./node by the one that starts your program.\n",
    );
    for workload in MaelstromWorkload::ALL {
        let (operations, promise) = workload.summary();
        let name = workload.name();
        let faults = if workload == MaelstromWorkload::Echo { "" } else { " --nemesis partition" };
        write!(
            text,
            "\n{name}: clients {operations}; {promise}.\n  squall maelstrom --workload {name}{faults} -- ./node\n"
        )
        .expect("writing to a text does not fail");
    }
    text + "\nIf a run is valid, try many seeds under all faults: --nemesis all --seeds 0..100\n"
}
