//! The connection of a client to the system under test, and the ways in which an operation can fail.

use std::error::Error;
use std::future::Future;

use squall_checker::Spec;

/// A connection to the system under test. It runs one operation at a time.
pub trait Client<S: Spec> {
    /// Runs an operation on the system under test and returns its result.
    ///
    /// # Errors
    ///
    /// [`OpError::Definite`], [`OpError::NotLeader`] or [`OpError::Refused`] only if the operation certainly has no effect, now or later.
    /// In all other cases [`OpError::Indeterminate`].
    fn invoke(&mut self, op: S::Op) -> impl Future<Output = Result<S::Ret, OpError>>;
}

/// The reason why an operation has no result.
///
/// Any other error converts to [`OpError::Indeterminate`], so `?` is always safe. This type cannot implement
/// [`std::error::Error`] for that reason. An operation that is wrongly recorded as failed hides bugs or invents
/// them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpError {
    /// The operation certainly did not run. The history records it as `fail`.
    Definite(String),
    /// The operation certainly did not run, because only the leader runs operations. The history records it as `fail`. The
    /// client continues on the server with this name; without a name, on the next server.
    NotLeader(Option<String>),
    /// The system answered, and the operation had no effect by its own rules: the lock was held, or the balance too
    /// small. The history records it as `fail`, but the system counts as available.
    Refused(String),
    /// The operation may have run or may still run. The history records it as `info`, and the client continues as a
    /// new process.
    Indeterminate(String),
}

impl OpError {
    /// Returns [`Definite`](Self::Definite) with the text of an error, such as that of a connection which was refused.
    pub fn definite(error: impl std::fmt::Display) -> Self {
        Self::Definite(error.to_string())
    }

    /// Returns the reason why the operation has no result, in words.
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
