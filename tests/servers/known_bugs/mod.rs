//! Checks the bugs in `docs/known-bugs.md` on the real servers: stored plans still expose them, and soaks still find them.

mod replays;
mod searches;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use serde_json::Value;

use crate::common::command::{PATH, squall};
use crate::common::needs::{can_simulate_servers, skip};

/// The version name of the servers that are in `PATH`.
const INSTALLED: &str = "installed";

/// The search path under which cluster files start one version of a server.
struct Version(OsString);

impl Version {
    /// Finds a version that `.ci/old-servers.sh` has installed. Returns `None` if the test must be skipped.
    fn new(name: &str) -> Option<Self> {
        let Some(directory) = env::var_os("SQUALL_OLD_SERVERS") else {
            skip("SQUALL_OLD_SERVERS is not set");
            return None;
        };
        let mut directories: Vec<PathBuf> = env::split_paths(&*PATH).collect();
        if name != INSTALLED {
            let own = Path::new(&directory).join(name).join("bin");
            assert!(own.is_dir(), "{} is missing", own.display());
            directories.insert(0, own);
        }
        can_simulate_servers().then(|| Self(env::join_paths(directories).expect("plain paths")))
    }

    fn squall(&self, directory: &Path, arguments: &str) -> Command {
        let mut command = squall(directory, arguments);
        command.env("PATH", &self.0);
        command
    }
}

/// The cause that Squall must store for a bug.
#[derive(Clone, Copy, Debug)]
struct Cause {
    /// The name by which failures are grouped.
    name: &'static str,
    /// The file whose lost changes caused the failure.
    file: Option<&'static str>,
    /// Tells the bug from others of the same name if no field does, such as part of what a server wrote when it exited.
    detail: Option<&'static str>,
    /// The kind of counterfactual run that must have confirmed the cause.
    proof: Option<&'static str>,
}

impl Cause {
    fn named(name: &'static str) -> Self {
        Self { name, file: None, detail: None, proof: None }
    }

    fn exit(message: &'static str) -> Self {
        Self::named("exit").with_detail(message)
    }

    fn with_detail(self, detail: &'static str) -> Self {
        Self { detail: Some(detail), ..self }
    }

    fn losing(self, file: &'static str) -> Self {
        Self { file: Some(file), ..self }
    }

    fn confirmed_by(self, proof: &'static str) -> Self {
        Self { proof: Some(proof), ..self }
    }

    /// Returns true if only counterfactual runs can establish the cause.
    fn needs_proof(&self) -> bool {
        self.proof.is_some() || self.file.is_some()
    }

    fn is(&self, stored: &StoredCause) -> bool {
        stored.name == self.name
            && self.file.is_none_or(|file| stored.file.as_deref() == Some(file))
            && self.detail.is_none_or(|part| stored.explanation.contains(part))
            && self.proof.is_none_or(|proof| stored.proof.as_deref() == Some(proof))
    }
}

/// The cause in the directory of a failure.
#[derive(Debug)]
struct StoredCause {
    name: String,
    explanation: String,
    file: Option<String>,
    proof: Option<String>,
}

impl StoredCause {
    fn read(failure: &Path) -> Self {
        let file = |name: &str| -> Value {
            fs::read(failure.join(name))
                .map_or(Value::Null, |bytes| serde_json::from_slice(&bytes).expect("JSON"))
        };
        let string = |value: &Value| value.as_str().map(str::to_owned);
        let (record, change) = (file("run.json"), file("proof.json")["config"]["undone"].take());
        Self {
            name: string(&record["story"]["name"]).expect("an explanation"),
            explanation: record["story"].to_string(),
            file: string(&change["loss"]["spared"]["file"]),
            proof: change.as_object().and_then(|variant| variant.keys().next().cloned()),
        }
    }
}
