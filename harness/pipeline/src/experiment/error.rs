//! The reasons for which an experiment cannot run.

use squall_engine::nemesis::{ReadError, SelectionError};
use squall_engine::trial::InvalidPlan;
use squall_engine::trial::InvalidStep;
use squall_engine::trial::limits;

use super::names::UnknownName;

/// The error for an experiment or plan that cannot run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExperimentError {
    /// A mode, workload, bug or other named thing does not exist.
    #[error(transparent)]
    Name(#[from] UnknownName),
    /// The selection of random faults has an unknown name.
    #[error("--nemesis: {0}")]
    Nemesis(#[from] SelectionError),
    /// The list of faults cannot be parsed, or a fault does not fit the cluster.
    #[error("{path}:{source}")]
    Plan {
        /// The path of the file with the faults.
        path: String,
        /// The line of the file, and the reason.
        source: ReadError,
    },
    /// The file holds the JSON plan of a whole run instead of a list of faults.
    #[error(
        "{path} is the plan.json of one whole run, which only `squall run --plan` takes; for other commands, give a file with lines such as `at 1s: crash n1 for 300ms`"
    )]
    WholePlan {
        /// The path of the file with the JSON plan.
        path: String,
    },
    /// A size or time is out of its bounds, or contradicts another one.
    #[error(transparent)]
    InvalidPlan(#[from] InvalidPlan),
    /// A user's system has no planted bug with this name.
    #[error(
        "your system has no planted bug {bug:?}; list the names of its deliberate bugs in your Rust test with .mutants(…)"
    )]
    BugNotPlanted {
        /// The name of the bug.
        bug: String,
    },
    /// A planted bug does not exist in the selected mode.
    #[error("bug {bug} cannot act in mode {mode}: use --mode {possible}")]
    BugElsewhere {
        /// The name of the planted bug.
        bug: &'static str,
        /// The name of the selected mode.
        mode: String,
        /// The modes that have the bug, joined by "or".
        possible: String,
    },
    /// The workload needs operations that the selected mode does not have.
    #[error("workload {workload} cannot run in mode {mode}: use --mode {possible}")]
    WorkloadElsewhere {
        /// The name of the workload.
        workload: String,
        /// The name of the selected mode.
        mode: String,
        /// The modes that can run the workload, joined by "or".
        possible: String,
    },
    /// The requested number of operations is out of its bounds.
    #[error("--ops is {operations}; it must be between 1 and {max}", max = limits::OPERATIONS_MAX)]
    Operations {
        /// The requested number of operations of all clients together.
        operations: u64,
    },
    /// A step in the script of a plan is invalid, or its id is.
    #[error(transparent)]
    Script(#[from] InvalidStep),
}
