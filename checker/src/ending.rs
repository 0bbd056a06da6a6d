//! The ways in which an operation ends, without its return value.

use crate::history::Completion;

/// The way in which an operation ended, as it was recorded.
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
