//! `squall test`: runs `cargo test` with a patched tokio that is fully simulatable.

use std::ffi::OsString;
use std::process::{Command, Stdio};

use anyhow::Context;
use clap::Args;

use squall_pipeline::invocation::PATCHED_VARIABLE;

use crate::patched_tokio::Project;

use super::exit::Exit;

/// Run `cargo test` with deterministic tokio::select! and working block_in_place
#[derive(Args, Debug)]
#[command(
    after_help = "On Linux, plain `cargo test` already simulates tokio::net and tokio::fs in a trial (a simulation test). Use this command \
    if your code also uses block_in_place or an unbiased select!. On other platforms, it also replaces tokio::net and \
    tokio::fs with simulated versions in every test, so run only your trials there.\n\n\
    Run it in your project directory. It builds in target/simulation with a patched copy of your tokio, and does not \
    modify your code, Cargo.toml or Cargo.lock.\n\n\
    Example:\n  squall test --test simulation"
)]
pub(super) struct TestCommand {
    /// Arguments to pass to `cargo test`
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
            "`squall test` has no --manifest-path; run it in the project directory"
        );
        let shared = of_cargo().filter(|word| ["--locked", "--offline", "--frozen"].contains(word));
        let metadata =
            cargo().args(["metadata", "--format-version=1"]).args(shared).stderr(Stdio::inherit()).output();
        let metadata = metadata.context("cannot start cargo")?;
        anyhow::ensure!(metadata.status.success(), "cargo cannot read the project in this directory");
        let project: Project =
            serde_json::from_slice(&metadata.stdout).context("cannot read the output of `cargo metadata`")?;
        // A JSON array of strings is also valid TOML.
        let paths = format!("paths={}", serde_json::to_string(&[project.patch()?])?);
        let mut tests = cargo();
        tests.args(["test", "--config", &paths]).args(arguments);
        tests.env("CARGO_TARGET_DIR", project.build_directory()).env(PATCHED_VARIABLE, "1");
        Ok(if tests.status().context("cannot start cargo")?.success() { Exit::Valid } else { Exit::Invalid })
    }
}

fn cargo() -> Command {
    Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}
