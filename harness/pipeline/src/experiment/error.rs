//! Errors that prevent an experiment from running.

use squall_engine::nemesis::{ReadError, SelectionError};
use squall_engine::trial::InvalidPlan;
use squall_engine::trial::InvalidStep;
use squall_engine::trial::limits;

use super::names::UnknownName;

/// The error returned when an experiment or plan cannot run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExperimentError {
    /// The name of a mode, workload, bug or similar option is unknown.
    #[error(transparent)]
    Name(#[from] UnknownName),
    /// The `--nemesis` selection contains an unknown name.
    #[error("--nemesis: {0}")]
    Nemesis(#[from] SelectionError),
    /// The fault list cannot be parsed, or a fault does not apply to the cluster.
    #[error("{path}:{source}")]
    Plan {
        /// The path of the plan file.
        path: String,
        /// The parse error and its line number.
        source: ReadError,
    },
    /// The file holds the JSON plan of a whole run instead of a list of faults.
    #[error(
        "{path} is the plan.json of one whole run, which only `squall run --plan` takes; for other commands, give a file with lines such as `at 1s: crash n1 for 300ms`"
    )]
    WholePlan {
        /// The path of the JSON plan file.
        path: String,
    },
    /// A size or duration is out of range or conflicts with another setting.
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
    #[error("bug {bug} has no effect in {mode} mode: use --mode {possible}")]
    BugElsewhere {
        /// The name of the planted bug.
        bug: &'static str,
        /// The name of the selected mode.
        mode: String,
        /// The modes in which the bug can be enabled, joined by "or".
        possible: String,
    },
    /// The workload needs operations that the selected mode does not support.
    #[error("workload {workload} cannot run in {mode} mode: use --mode {possible}")]
    WorkloadElsewhere {
        /// The name of the workload.
        workload: String,
        /// The name of the selected mode.
        mode: String,
        /// The modes that can run the workload, joined by "or".
        possible: String,
    },
    /// The requested number of operations is out of range.
    #[error("--ops is {operations}; it must be between 1 and {max}", max = limits::OPERATIONS_MAX)]
    Operations {
        /// The requested total number of operations across all clients.
        operations: u64,
    },
    /// A client script contains an invalid step or step id.
    #[error(transparent)]
    Script(#[from] InvalidStep),
}
