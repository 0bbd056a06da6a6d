//! The completion status of an operation, without its return value.

use crate::history::Completion;

/// The recorded completion status of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ending {
    /// The operation completed.
    Ok,
    /// The operation did not take effect.
    Fail,
    /// The operation is indeterminate, or its completion was not recorded.
    Info,
}

impl<R> From<&Completion<R>> for Ending {
    fn from(completion: &Completion<R>) -> Self {
        match completion {
            Completion::Ok(_) => Self::Ok,
            Completion::Fail => Self::Fail,
            Completion::Info => Self::Info,
        }
    }
}
