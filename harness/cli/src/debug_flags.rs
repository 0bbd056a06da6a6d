//! `squall replay --debug`: stops a replay at a given simulated time and attaches a debugger to a node's process.

use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clap::Args;
use squall_engine::trial::DebuggerStop;

use squall_engine::trial::RunContext;
use squall_pipeline::replay::LoadedPlan;

use super::console::print_line;
use super::exit::Exit;
use super::flags;

/// The default debugger command. Tested programs see host files at the same paths, so gdb can read them directly.
const GDB: &str = "gdb -q -iex 'set sysroot /'";

/// The flags that stop a replay for a debugger.
#[derive(Args, Debug)]
#[command(next_help_heading = "Debugger")]
pub(super) struct DebugFlags {
    /// Stop the run and attach gdb to this node's program to inspect its stacks and variables
    #[arg(long, value_name = "NODE", requires = "at", conflicts_with_all = ["build", "save", "real_time"])]
    debug: Option<String>,
    /// The simulated time at which --debug stops the run, as shown in the explanation and the log, such as 1.25s or
    /// 1250ms
    #[arg(long, value_name = "TIME", requires = "debug", value_parser = flags::duration)]
    at: Option<Duration>,
    /// The debugger to use instead of gdb; it is started with -p PID
    #[arg(long, value_name = "COMMAND", requires = "debug")]
    debugger: Option<String>,
}

impl DebugFlags {
    /// Replays a plan under the debugger and waits for the debugger to exit. Returns `None` without `--debug`.
    pub(super) fn execute(&self, stored: &LoadedPlan) -> anyhow::Result<Option<Exit>> {
        let (Some(name), Some(at)) = (self.debug.clone(), self.at) else { return Ok(None) };
        let (mode, nodes) = (&stored.plan.config.mode, u64::from(stored.plan.config.nodes));
        ensure!(
            mode.description().has_programs,
            "--debug is for programs, and this run is of mode {}; start the whole replay in a debugger instead",
            mode.label()
        );
        let number = name.strip_prefix('n').and_then(|number| number.parse().ok());
        // Maelstrom's `n0` maps to the highest node number in the simulation.
        let number = number
            .map(|number| if number == 0 && mode.description().speaks_maelstrom { nodes } else { number });
        let number = number.filter(|number| (1..=nodes).contains(number));
        let names = &stored.plan.config.names;
        let number = names.number(&name).map(u64::from).or(number);
        let number = number.with_context(|| {
            format!("--debug {name}: the run has {nodes} nodes; name one, such as {}", names.of(1))
        })?;
        let text = self.debugger.as_deref().unwrap_or(GDB);
        let words = shlex::split(text).filter(|words| !words.is_empty());
        let words = words.with_context(|| {
            format!("--debugger {text:?} is not a command: it is empty or has an unclosed quote")
        })?;
        let (program, (send, ended)) = (words[0].clone(), mpsc::channel());
        let node = name.clone();
        let debugger = move |now: Duration, processes: &[u32]| {
            let all: Vec<String> = processes.iter().map(u32::to_string).collect();
            print_line(&format!(
                "{node} is stopped at {} ms, and cannot continue; its processes: {}",
                now.as_millis(),
                all.join(", ")
            ));
            let _ = send.send(Command::new(&words[0]).args(&words[1..]).args(["-p", &all[0]]).status());
        };
        let debugger = Some(DebuggerStop::new(number, at, Box::new(debugger)));
        let outcome = stored
            .experiment
            .execute_in(&stored.plan, &RunContext { debugger, ..stored.experiment.options().into() });
        match ended.try_recv() {
            Ok(Ok(_)) => Ok(Some(Exit::Valid)),
            Ok(Err(error)) => {
                bail!("cannot start {program}: {error}; install it, or name another one with --debugger")
            }
            Err(_) => bail!(
                "{name} is not running at {} ms or later: the run ends at {} ms; choose an earlier time",
                at.as_millis(),
                outcome.simulated_us / 1_000
            ),
        }
    }
}
