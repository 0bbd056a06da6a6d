//! Cluster nodes that are started by re-executing a Rust test binary, rather than from a cluster file.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use squall_engine::trial::own_process::{ASSIGNMENT_VARIABLE, Assignment, Role};
use squall_tracer::Command;

use crate::placeholders::literal;

/// The prefix of Squall's own environment variables. Nodes do not inherit them, because a replay has other ones.
const OWN_PREFIX: &str = "SQUALL_";
/// The maximum total length of the file names in an assignment, which must fit into one environment variable.
const NAMES_BYTES_MAX: usize = 32 << 10;

/// Returns the environment variables that nodes inherit from the test, sorted by name.
fn inherited_variables() -> BTreeMap<String, OsString> {
    let all = env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value)));
    all.filter(|(name, _)| !name.starts_with(OWN_PREFIX)).collect()
}

/// Configuration shared by all processes in one run of a Rust test.
#[derive(Clone, Debug)]
pub struct RustNodes {
    /// The command line that re-executes the test binary to run only the current test.
    pub words: Vec<String>,
    /// The number of process-based trials that ran earlier in the same test.
    pub trial: u32,
    /// The node names defined by the system under test.
    pub names: Vec<String>,
    pub key: u64,
    pub bugs: Vec<String>,
    /// The working directory of the test.
    pub directory: PathBuf,
    /// True if the system has a one-time setup.
    pub has_setup: bool,
}

impl RustNodes {
    /// Returns the command's arguments, escaped so that nothing is treated as a cluster file placeholder.
    pub fn plain_words(&self) -> Vec<String> {
        self.words.iter().map(|word| literal(word)).collect()
    }

    /// Returns a command that refers to the working directory and to the temporary files that the environment names,
    /// so that sandboxes show them.
    pub fn file_references(&self) -> Command {
        let paths = inherited_variables().into_iter().filter(|(_, value)| {
            let path = Path::new(value);
            path.starts_with("/tmp") && (path.is_file() || path.is_dir())
        });
        paths.fold(Command::new(&self.words[0]).directory(&self.directory), |command, (name, path)| {
            command.env(name, path)
        })
    }

    /// Returns the sorted names in the working directory. Nodes see any further ones in their listings.
    fn real_files(&self) -> Vec<String> {
        let entries = std::fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let names: BTreeSet<String> =
            entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        let mut bytes = 0;
        let fits = |name: &String| {
            bytes += name.len();
            bytes <= NAMES_BYTES_MAX
        };
        names.into_iter().take_while(fits).collect()
    }

    /// Gives a process the working directory and environment of the test, and tells it which node and role to run.
    pub fn assign(&self, command: Command, node: u32, role: Role) -> Command {
        let Self { trial, key, .. } = *self;
        let assignment = Assignment {
            allowed_panics: Vec::new(),
            trial,
            key,
            bugs: self.bugs.clone(),
            node: node as usize - 1,
            role,
            real_files: self.real_files(),
        };
        let assignment = serde_json::to_string(&assignment).expect("numbers and strings serialize to JSON");
        let mut variables = inherited_variables();
        variables.insert(ASSIGNMENT_VARIABLE.into(), assignment.into());
        variables.insert("TMPDIR".into(), role.temporary_directory().into());
        let command = command.directory(&self.directory);
        variables
            .into_iter()
            .fold(command, |command, (name, value)| command.without_env(&name).env(name, value))
    }
}
