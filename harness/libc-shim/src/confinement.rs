//! Settings for a confined run, whose system calls are intercepted, and the reasons why a run or node can stop early.

use std::fmt::{self, Display, Formatter};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

/// The hint shown when a node does something that requires a separate process.
pub const OWN_PROCESSES: &str = "add .as_processes() to the trial, which runs each node in its own process and requires the `programs` feature";

/// The environment variable of a process that runs a single node or its clients, and is simulated from outside.
pub const ASSIGNMENT_VARIABLE: &str = "SQUALL_ASSIGNMENT";

/// Settings for a confined run, in which system calls are intercepted and simulated.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Confinement {
    /// The real resources that the software may use: file and directory paths, `thread`, `thread-local`, `socket`,
    /// `process` and `system-calls`.
    pub allowed: Vec<String>,
    /// The base directory for relative paths.
    pub working_directory: PathBuf,
    /// The wall-clock time without progress after which the run is abandoned.
    pub stall_max: Duration,
    /// Whether to record the source location that handed each thread its work. This slows down the run.
    pub records_places: bool,
    /// Whether threads may be preempted at non-blocking system calls, as determined by the seed.
    pub preempts: bool,
    /// Returns the index of the running node. It is called from a signal handler, so it must not allocate or lock.
    pub node: fn() -> Option<usize>,
    /// Returns a closure that a new thread calls to inherit the current thread's state.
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

/// An attempt by the software under test to use a resource outside the simulation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Escape {
    /// The index of the node, if it is known.
    pub node: Option<usize>,
    /// The action of the software, as a verb phrase such as `starts a program`.
    pub act: String,
    /// The source location in the user's code, or an empty string if unknown.
    pub place: String,
    /// Advice on how to fix the problem, without a trailing period.
    pub remedy: String,
    /// True if the node only accessed a thread-local variable, so it can run on the simulation thread instead.
    pub is_of_thread_local: bool,
}

/// Behavior of the simulated Linux that is worth reporting only if the run fails.
#[derive(Clone)]
#[non_exhaustive]
pub struct Caveat {
    /// The index of the affected host.
    pub host: usize,
    /// The action of the software, as a verb phrase.
    pub act: String,
    /// The call site in the user's code. It displays as an empty string if unknown.
    pub place: Rc<dyn Display>,
    /// Advice on how to fix the problem, without a trailing period.
    pub remedy: String,
    /// True if the simulation has deviated from Linux in a way that makes a failure inconclusive.
    pub is_gap: bool,
}

impl fmt::Debug for Caveat {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Caveat").field("act", &self.act).finish_non_exhaustive()
    }
}

/// Describes where a run stopped making progress.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stall {
    /// The index of the node, if it is known.
    pub node: Option<usize>,
    /// The source location in the user's code, or an empty string if unknown.
    pub place: String,
    /// Set if the run stopped because software on the simulation thread called `exit` or `abort`.
    pub termination: Option<Termination>,
    /// True if the stalled thread belongs to a node that had already stopped.
    pub is_stopping: bool,
    /// The real resource from which the thread was reading, such as `a pipe`.
    pub awaited: Option<&'static str>,
}

/// A function call that terminates the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Termination {
    /// The node called `exit`, with any status. The standard library hides the status if two runs exit concurrently.
    Exit,
    /// The node called `abort`.
    Abort,
    /// A C assertion failed, which also calls `abort`.
    FailedAssertion,
}

impl Display for Termination {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exit => f.write_str("exit"),
            Self::Abort | Self::FailedAssertion => f.write_str("abort"),
        }
    }
}

/// Records that a node terminated itself.
pub struct NodeExit {
    /// Whether the node called `exit` or `abort`.
    pub termination: Termination,
    /// The call site in the user's code. It displays as an empty string if unknown.
    pub place: Rc<dyn Display>,
}

impl fmt::Debug for NodeExit {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeExit").field("termination", &self.termination).finish_non_exhaustive()
    }
}

/// Describes a thread that is blocked on a lock.
#[derive(Clone, Debug)]
pub struct LockWait {
    /// The index of the thread's host.
    pub host: usize,
    /// The simulated time at which the thread blocked.
    pub since: Duration,
    /// The source location in the user's code, or an empty string if unknown.
    pub place: String,
}
