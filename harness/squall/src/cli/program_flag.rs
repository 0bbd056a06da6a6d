//! The program under test, which stands behind `--`.

use std::path::{Path, PathBuf};

use clap::Args;

use crate::programs::{Programs, test_programs};
use crate::replay;
use crate::trial::{MAELSTROM_MODE, SERVERS_MODE};

/// The program under test, if it is none of squall's own clusters.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "What to run")]
pub(super) struct ProgramFlag {
    /// A program that speaks Maelstrom's protocol, with its arguments; every node runs it
    #[arg(last = true, value_name = "PROGRAM")]
    program: Vec<String>,
    /// Servers that speak TCP, such as etcd; the file says how to start them and how clients speak to them
    #[arg(long, value_name = "FILE", conflicts_with = "program")]
    programs: Option<PathBuf>,
    /// Run the programs in real time, where this machine cannot simulate it; failures may not repeat
    #[arg(long)]
    real_time: bool,
}

impl ProgramFlag {
    /// Returns true if a program was given.
    pub(super) fn is_given(&self) -> bool {
        !self.program.is_empty()
    }

    /// Puts words before those of the program.
    pub(super) fn prepend(&mut self, words: impl Iterator<Item = String>) {
        self.program.splice(..0, words);
    }

    /// Lets this process test the program under a workload, if a program was given.
    pub(super) fn test(&self, workload: Option<&str>) -> anyhow::Result<()> {
        if let Some(servers) = &self.programs {
            return Ok(test_programs(Programs::Servers(servers), workload, self.real_time)?);
        }
        if self.program.is_empty() {
            anyhow::ensure!(
                !self.real_time,
                "--real-time is for programs: name one behind --, or servers by --programs"
            );
            return Ok(());
        }
        let Some(workload) = workload else {
            anyhow::bail!(
                "a program needs a workload, such as --workload lin-kv; `squall maelstrom` lists them"
            );
        };
        Ok(test_programs(Programs::Maelstrom(&self.program), Some(workload), self.real_time)?)
    }

    /// Lets this process test the program under the workload of a stored run.
    pub(super) fn test_stored(&self, path: &Path) -> anyhow::Result<()> {
        let (mode, workload) = replay::read_mode(path)?;
        let (is_program, are_servers) = (mode == MAELSTROM_MODE, mode == SERVERS_MODE);
        let path = path.display();
        if is_program && self.program.is_empty() {
            anyhow::bail!(
                "{path} is a run of a program, which must be named again: add -- and the program with its arguments"
            );
        }
        if are_servers && self.programs.is_none() {
            anyhow::bail!(
                "{path} is a run of servers, which must be named again: add --programs and their file"
            );
        }
        if (!is_program && self.is_given()) || (!are_servers && self.programs.is_some()) {
            anyhow::bail!("{path} is a run of mode {mode}, which needs no such program");
        }
        self.test(Some(&workload))
    }
}
