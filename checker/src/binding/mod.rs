//! The protocol that the Python and Go bindings use to check or draw a history. See `bindings/README.md`.
//!
//! A request is a JSON header line followed by one line per operation. The model is either built in, or runs in the
//! caller's process and responds to queries like a model program. This module performs no I/O and reads no clock.

mod answer;
mod built_in;
mod custom_model;
mod dead_end;
mod drawing;
mod plain_values;
mod request;

use crate::format::FormatError;
use crate::judge::JudgeError;
use crate::model_program::{Ask, ModelProgramError};
use crate::verdict::Bounds;

pub use answer::CheckAnswer;
pub use dead_end::{DeadEnd, explain};
pub use drawing::{Annotation, Drawing};
pub use request::{CheckTask, DrawTask, Request, Task};

/// An error that prevents a request from being served.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BindingError {
    /// The request is invalid.
    #[error("{0}")]
    Request(String),
    /// An operation is malformed.
    #[error("operation {number}: {message}\n    {excerpt}")]
    Operation {
        /// The zero-based index of the operation in the request.
        number: u64,
        /// What is wrong and how to fix it.
        message: String,
        /// The beginning of the operation's line.
        excerpt: String,
    },
    /// The model in the caller's process has failed.
    #[error(transparent)]
    Model(#[from] ModelProgramError),
}

impl BindingError {
    fn other_history() -> Self {
        Self::Request("a violation belongs to another history".to_owned())
    }
}

impl From<FormatError> for BindingError {
    fn from(FormatError { line, message, excerpt, .. }: FormatError) -> Self {
        Self::Operation { number: line - 1, message, excerpt }
    }
}

impl From<JudgeError> for BindingError {
    fn from(error: JudgeError) -> Self {
        match error {
            JudgeError::Format(error) => error.into(),
            other => Self::Request(other.to_string()),
        }
    }
}

/// Callbacks into the calling process, which hosts the model.
pub struct Caller<'c> {
    /// Sends a query to the caller's model.
    pub ask: Ask,
    /// Called once, as soon as the history is known to be invalid. The explanation may take much longer.
    pub on_violation: &'c (dyn Fn() + Sync),
}

impl std::fmt::Debug for Caller<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Caller").finish_non_exhaustive()
    }
}

/// Checks the operations of a request.
///
/// # Errors
/// Returns an error if the task or an operation is malformed, or if the caller's model fails.
pub fn check(
    task: &CheckTask,
    operations: &[u8],
    bounds: &Bounds<'_>,
    caller: Caller<'_>,
) -> Result<CheckAnswer, BindingError> {
    let bounds = Bounds { certificates: task.wants_orders, ..bounds.clone() };
    match &task.model {
        Some(model) => built_in::check(operations, model, task, &bounds),
        None => custom_model::check(operations, task, &bounds, caller),
    }
}

/// Converts an operation's line number to its index in the request.
fn position(line: u64) -> usize {
    usize::try_from(line - 1).expect("the line is in memory")
}
