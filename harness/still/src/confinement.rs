//! The rules of a confined run, and the two ways in which it ends early.

use std::path::PathBuf;
use std::time::Duration;

/// The rules of a confined run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Confinement {
    /// The escapes that are allowed: paths of real files and directories, `thread`, `thread-local`, `socket`, `process` and `system-calls`.
    pub allowed: Vec<String>,
    /// The directory in which relative paths begin.
    pub working_directory: PathBuf,
    /// The wall time without progress after which the run is given up.
    pub stall_max: Duration,
    /// True if a thread remembers the place from which it got its work. That costs time.
    pub records_places: bool,
    /// Returns the index of the node whose software runs. A signal handler calls it, so it must neither allocate nor lock.
    pub node: fn() -> Option<usize>,
    /// Returns a function that gives the state of the current thread to a new thread, which calls it.
    pub inherit: fn() -> Box<dyn FnOnce()>,
}

impl Default for Confinement {
    fn default() -> Self {
        Self {
            allowed: Vec::new(),
            working_directory: std::env::current_dir().unwrap_or_default(),
            stall_max: Duration::MAX,
            records_places: false,
            node: || None,
            inherit: || Box::new(|| {}),
        }
    }
}

/// A call with which software has left the simulation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Escape {
    /// The index of the node, if it is known.
    pub node: Option<usize>,
    /// The call in words, without a subject: `starts a program`.
    pub act: String,
    /// The place in the user's code; empty if it is unknown.
    pub place: String,
    /// The things that help, in sentences without the last full stop.
    pub remedy: String,
}

/// The place at which a run has stopped to make progress.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stall {
    /// The index of the node, if it is known.
    pub node: Option<usize>,
    /// The place in the user's code; empty if it is unknown.
    pub place: String,
}
