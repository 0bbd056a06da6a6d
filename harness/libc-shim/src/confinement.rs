//! The rules of a confined run, and the ways in which it or one of its nodes ends early.

use std::fmt::{self, Display, Formatter};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

/// The remedy for everything that only a process of its own gives a node.
pub const OWN_PROCESSES: &str = "add .as_processes() to the trial, which gives each node a process of its own and needs the feature `programs`";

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
    /// True if the seed may interrupt a thread at a call that does not wait.
    #[doc(hidden)]
    pub preempts: bool,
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
            preempts: false,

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
    /// True if the node has only used a thread-local variable, so that it can run on the thread of the run.
    #[doc(hidden)]
    pub is_of_thread_local: bool,
}

/// The place at which a run has stopped to make progress.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stall {
    /// The index of the node, if it is known.
    pub node: Option<usize>,
    /// The place in the user's code; empty if it is unknown.
    pub place: String,
    /// The call with which software on the thread of the run has tried to end the program there, if it has.
    #[doc(hidden)]
    pub termination: Option<Termination>,
}

/// A call that ends a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Termination {
    /// `exit`, with any status. The standard library hides the status if two runs call the function at once.
    Exit,
    /// `abort`, or a failed assertion in C.
    Abort,
}

impl Display for Termination {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exit => f.write_str("exit"),
            Self::Abort => f.write_str("abort"),
        }
    }
}

/// The end of a node by its own call.
pub struct NodeExit {
    /// The call.
    pub termination: Termination,
    /// Its place in the user's code. The text is empty if that is unknown.
    pub place: Rc<dyn Display>,
}

impl fmt::Debug for NodeExit {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeExit").field("termination", &self.termination).finish_non_exhaustive()
    }
}

/// The wait of a thread for a lock.
#[derive(Clone, Debug)]
pub struct LockWait {
    /// The index of the thread's host.
    pub host: usize,
    /// The time of the run at which the wait began.
    pub since: Duration,
    /// The place in the user's code; empty if it is unknown.
    pub place: String,
}
