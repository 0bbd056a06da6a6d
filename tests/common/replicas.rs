//! A test fixture that runs `squall` commands against a cluster of the sample server `machines/replicas.py`.

use std::fs;

use tempfile::TempDir;

use super::command::{directory, done, explained, stdout};
use super::needs::{can_simulate_servers, has_program};

pub(crate) const SERVER: &str =
    concat!("python3 -uS ", env!("CARGO_MANIFEST_DIR"), "/tests/machines/replicas.py");
/// The command prefix for running other sample servers.
pub(crate) const SAMPLES: &str = concat!("python3 -uS ", env!("CARGO_MANIFEST_DIR"), "/tests/machines");
/// The budget that all goes to counterfactual runs if a failure has suspects, so that its plan is not shrunk.
pub(crate) const CAUSES_ONLY: &str = "--shrink 20runs";

/// A temporary directory that contains a cluster file.
pub(crate) struct Replicas(pub(crate) TempDir);

impl Replicas {
    /// Writes a cluster file for `nodes` servers in `mode`, plus the TOML in `keys`. Returns `None` if the test must be
    /// skipped.
    pub(crate) fn new(nodes: u32, mode: &str, keys: &str) -> Option<Self> {
        Self::of_command(nodes, &format!("{SERVER} {mode} {{name}} {{each:{{name}}| }}"), keys)
    }

    /// Writes a cluster file for `machines/compacting.py` in `mode`, including its maintenance command.
    pub(crate) fn compacting(mode: &str, keys: &str) -> Option<Self> {
        let keys = format!("{keys}\nmaintenance.compact = '{SAMPLES}/compact.py'");
        Self::of_command(1, &format!("{SAMPLES}/compacting.py {mode}"), &keys)
    }

    /// Writes a cluster file for `machines/aging.py` with these flaws.
    pub(crate) fn aging(flaws: &str, keys: &str) -> Option<Self> {
        let client =
            "kind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}' }";
        Self::with_client(1, &format!("{SAMPLES}/aging.py {flaws}"), keys, client)
    }

    /// Writes a cluster file for a different server with the same HTTP API.
    pub(crate) fn of_command(nodes: u32, command: &str, keys: &str) -> Option<Self> {
        let client = "kind = 'http'\nread_list = { get = '/{key}' }\nappend = { put = '/{key}/{value}' }";
        Self::with_client(nodes, command, keys, client)
    }

    /// Writes a cluster file for an arbitrary server. `client` is the body of the `[client]` table.
    pub(crate) fn with_client(nodes: u32, command: &str, keys: &str, client: &str) -> Option<Self> {
        let text = format!("nodes = {nodes}\nport = 80\ncommand = '{command}'\n{keys}\n[client]\n{client}");
        let directory = directory();
        fs::write(directory.path().join("cluster.toml"), text).expect("a file");
        (can_simulate_servers() && has_program("python3")).then_some(Self(directory))
    }

    /// Runs a `squall` subcommand against the cluster. Returns its exit code and output.
    pub(crate) fn squall(&self, command: &str) -> (i32, String) {
        let output = done(self.0.path(), &format!("{command} --programs cluster.toml"));
        (output.status.code().expect("a code"), stdout(&output) + &explained(self.0.path(), &output))
    }

    /// Runs the cluster for two seconds under a fault plan.
    pub(crate) fn run(&self, plan: &str, options: &str) -> (i32, String) {
        fs::write(self.0.path().join("faults"), plan).expect("a file");
        let shrink = if options.contains("--shrink") { "" } else { "--shrink 0s" };
        self.squall(&format!("run --plan faults --clients 4 --duration 2s {shrink} {options}"))
    }

    /// Returns the contents of a result file from the latest run.
    pub(crate) fn file(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join("results/latest").join(name)).unwrap_or_default()
    }
}

/// Asserts that `text` contains these substrings in order.
#[track_caller]
pub(crate) fn assert_in_order(text: &str, parts: &[&str]) {
    parts
        .iter()
        .fold(text, |rest, part| rest.split_once(part).unwrap_or_else(|| panic!("no {part:?} in\n{text}")).1);
}
