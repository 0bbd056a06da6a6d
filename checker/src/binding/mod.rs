//! The protocol by which the modules for Python and Go have a history checked, or drawn. `bindings/README.md` describes it.
//!
//! A request is a line of JSON and the lines of its operations. The model is a built-in one, or it lives in the caller's process and
//! answers questions as a model program does. This module reads no stream and no clock.

mod answer;
mod built_in;
mod drawing;
mod own_model;
mod plain_values;
mod request;

use crate::format::FormatError;
use crate::judge::JudgeError;
use crate::model_program::{Ask, ModelProgramError};
use crate::verdict::Bounds;

pub use answer::CheckAnswer;
pub use drawing::{Annotation, Drawing};
pub use request::{CheckTask, DrawTask, Request, Task};

/// The reason why a request has no answer.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BindingError {
    /// The request is wrong.
    #[error("{0}")]
    Request(String),
    /// An operation is wrong.
    #[error("operation {number}: {message}\n    {excerpt}")]
    Operation {
        /// The position of the operation in the request, from 0.
        number: u64,
        /// The cause and the remedy.
        message: String,
        /// The beginning of the operation's line.
        excerpt: String,
    },
    /// The model in the caller's process has failed.
    #[error(transparent)]
    Model(#[from] ModelProgramError),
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

/// The way back to a caller that has the model.
pub struct Caller<'c> {
    /// Asks the caller's model.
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
/// Returns an error if the task or an operation is wrong, or if the caller's model fails.
pub fn check(
    task: &CheckTask,
    operations: &[u8],
    bounds: &Bounds<'_>,
    caller: Caller<'_>,
) -> Result<CheckAnswer, BindingError> {
    let bounds = Bounds { certificates: task.wants_orders, ..bounds.clone() };
    match &task.model {
        Some(model) => built_in::check(operations, model, task, &bounds),
        None => own_model::check(operations, task, &bounds, caller),
    }
}

/// Returns the position of an operation in its request, by its line.
fn position(line: u64) -> usize {
    usize::try_from(line - 1).expect("the line is in memory")
}
