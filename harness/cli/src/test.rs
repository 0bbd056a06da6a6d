//! `squall test`: runs `cargo test` with a tokio that can be simulated completely.

use std::ffi::OsString;
use std::process::{Command, Stdio};

use anyhow::Context;
use clap::Args;

use squall_pipeline::invocation::PATCHED_VARIABLE;

use crate::patched_tokio::Project;

use super::exit::Exit;

/// Run `cargo test` with simulated tokio::net and tokio::fs
#[derive(Args, Debug)]
#[command(
    after_help = "Run it in the directory of your project, where it replaces `cargo test`. Outside Linux, select \
    only the trials. Your code, Cargo.toml and Cargo.lock stay as they are. The build goes to target/simulation.\n\n\
    Example:\n  squall test --test simulation"
)]
pub(super) struct TestCommand {
    /// The arguments of `cargo test`
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

impl TestCommand {
    /// Runs the tests. `line` is the whole command line, because the parser drops a `--` at the start of the arguments.
    pub(super) fn execute(self, line: &[OsString]) -> anyhow::Result<Exit> {
        let arguments = line.iter().skip(2);
        let of_cargo = || arguments.clone().take_while(|word| *word != "--").filter_map(|word| word.to_str());
        anyhow::ensure!(
            !of_cargo().any(|word| word.starts_with("--manifest-path")),
            "`squall test` has no --manifest-path; run it in the directory of the project"
        );
        let shared = of_cargo().filter(|word| ["--locked", "--offline", "--frozen"].contains(word));
        let metadata =
            cargo().args(["metadata", "--format-version=1"]).args(shared).stderr(Stdio::inherit()).output();
        let metadata = metadata.context("cannot start cargo")?;
        anyhow::ensure!(metadata.status.success(), "cargo cannot read the project in this directory");
        let project: Project =
            serde_json::from_slice(&metadata.stdout).context("cannot read the output of `cargo metadata`")?;
        // A list of strings in JSON is one in TOML, too.
        let paths = format!("paths={}", serde_json::to_string(&[project.patch()?])?);
        let mut tests = cargo();
        tests.args(["test", "--config", &paths]).args(arguments);
        tests.env("CARGO_TARGET_DIR", project.build_folder()).env(PATCHED_VARIABLE, "1");
        Ok(if tests.status().context("cannot start cargo")?.success() { Exit::Valid } else { Exit::Invalid })
    }
}

fn cargo() -> Command {
    Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}
