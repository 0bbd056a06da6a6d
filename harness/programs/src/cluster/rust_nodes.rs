//! Cluster nodes that are started by re-executing a Rust test binary, rather than from a cluster file.

use squall_engine::trial::own_process::{ASSIGNMENT_VARIABLE, Assignment, Role};
use squall_tracer::Command;

use crate::cluster::placeholders::literal;

/// Environment variables that node processes inherit from the test.
const PASSED_ON: [&str; 4] = ["LD_LIBRARY_PATH", "CARGO_MANIFEST_DIR", "RUST_LOG", "RUST_MIN_STACK"];

/// Configuration shared by all processes in one run of a Rust test.
#[derive(Clone, Debug)]
pub(crate) struct RustNodes {
    /// The command line that re-executes the test binary to run only the current test.
    pub(crate) words: Vec<String>,
    /// The number of process-based trials that ran earlier in the same test.
    pub(crate) trial: u32,
    /// The node names defined by the system under test.
    pub(crate) names: Vec<String>,
    pub(crate) key: u64,
    pub(crate) bugs: Vec<String>,
}

impl RustNodes {
    /// Returns the command's arguments, escaped so that nothing is treated as a cluster file placeholder.
    pub(crate) fn plain_words(&self) -> Vec<String> {
        self.words.iter().map(|word| literal(word)).collect()
    }

    /// Sets the environment variables that tell the process which node and role to run.
    pub(crate) fn assign(&self, command: Command, node: u32, role: Role) -> Command {
        let Self { trial, key, .. } = *self;
        let assignment = Assignment { trial, key, bugs: self.bugs.clone(), node: node as usize - 1, role };
        let assignment = serde_json::to_string(&assignment).expect("numbers and strings serialize to JSON");
        let command = command.env(ASSIGNMENT_VARIABLE, assignment).env("TMPDIR", role.temporary_directory());
        let passed = PASSED_ON.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
        passed.fold(command, |command, (name, value)| command.env(name, value))
    }
}
