//! The nodes of a cluster that no file describes: each is the program of a Rust test, started again.

use squall_engine::trial::own_process::{ASSIGNMENT_VARIABLE, Assignment, Role};
use squall_tracer::Command;

use crate::cluster::placeholders::literal;

/// The variables of a test that its processes get, too.
const PASSED_ON: [&str; 4] = ["LD_LIBRARY_PATH", "CARGO_MANIFEST_DIR", "RUST_LOG", "RUST_MIN_STACK"];

/// The things that the processes of one run have in common.
#[derive(Clone, Debug)]
pub(crate) struct RustNodes {
    /// The command that runs only this test.
    pub(crate) words: Vec<String>,
    /// The number of earlier trials with processes in the test.
    pub(crate) trial: u32,
    /// The names that the system gives its nodes.
    pub(crate) names: Vec<String>,
    pub(crate) key: u64,
    pub(crate) bugs: Vec<String>,
}

impl RustNodes {
    /// Returns the words of the command, without anything that a cluster's file takes for a placeholder.
    pub(crate) fn plain_words(&self) -> Vec<String> {
        self.words.iter().map(|word| literal(word)).collect()
    }

    /// Tells a command its work for the node with this number.
    pub(crate) fn assign(&self, command: Command, node: u32, role: Role) -> Command {
        let Self { trial, key, .. } = *self;
        let assignment = Assignment { trial, key, bugs: self.bugs.clone(), node: node as usize - 1, role };
        let assignment = serde_json::to_string(&assignment).expect("numbers and texts are JSON");
        let command = command.env(ASSIGNMENT_VARIABLE, assignment).env("TMPDIR", role.temporary_directory());
        let passed = PASSED_ON.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
        passed.fold(command, |command, (name, value)| command.env(name, value))
    }
}
