//! The client interface to the system under test, and its error type.

use std::error::Error;
use std::future::Future;

use squall_checker::Spec;

/// A connection to the system under test. It runs one operation at a time.
pub trait Client<S: Spec> {
    /// Runs an operation on the system under test and returns its result.
    ///
    /// # Errors
    ///
    /// Return [`OpError::Definite`], [`OpError::NotLeader`] or [`OpError::Refused`] only if the operation definitely
    /// has not taken effect and never will. Otherwise return [`OpError::Indeterminate`].
    fn invoke(&mut self, op: S::Op) -> impl Future<Output = Result<S::Ret, OpError>>;
}

/// An error from a client operation, classified by whether the operation may have taken effect.
///
/// Any other error converts to [`OpError::Indeterminate`], so `?` is always safe. That blanket conversion is why this
/// type cannot implement [`std::error::Error`]. Wrongly recording an operation as failed can hide bugs or cause false
/// positives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpError {
    /// The operation definitely did not run. The history records it as `fail`.
    Definite(String),
    /// The operation definitely did not run, because the server is not the leader. The history records it as `fail`.
    /// The client switches to the named server, or to the next server if no name is given.
    NotLeader(Option<String>),
    /// The system rejected the operation for an application-level reason, such as a held lock or insufficient funds.
    /// The history records it as `fail`, but the system counts as available.
    Refused(String),
    /// The operation may have run or may still run. The history records it as `info`, and the client continues as a
    /// new process.
    Indeterminate(String),
}

impl OpError {
    /// Creates a [`Definite`](Self::Definite) error from another error's message, such as "connection refused".
    pub fn definite(error: impl std::fmt::Display) -> Self {
        Self::Definite(error.to_string())
    }

    /// Returns the error message.
    pub fn message(&self) -> &str {
        match self {
            Self::NotLeader(_) => "not the leader",
            Self::Definite(message) | Self::Refused(message) | Self::Indeterminate(message) => message,
        }
    }
}

impl<E: Error> From<E> for OpError {
    fn from(error: E) -> Self {
        Self::Indeterminate(error.to_string())
    }
}

impl From<OpError> for Box<dyn Error> {
    fn from(error: OpError) -> Self {
        error.message().into()
    }
}
