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

/// Operation counts by completion status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct OperationCounts {
    /// Operations that completed.
    pub ok: usize,
    /// Operations that failed, and so did not take effect.
    pub fail: usize,
    /// Indeterminate operations.
    pub info: usize,
}

impl FromIterator<Ending> for OperationCounts {
    fn from_iter<I: IntoIterator<Item = Ending>>(endings: I) -> Self {
        let mut counts = Self::default();
        for ending in endings {
            match ending {
                Ending::Ok => counts.ok += 1,
                Ending::Fail => counts.fail += 1,
                Ending::Info => counts.info += 1,
            }
        }
        counts
    }
}

impl OperationCounts {
    /// Returns the number of operations with any outcome: successful, failed or indeterminate.
    pub fn total(self) -> usize {
        self.ok + self.fail + self.info
    }
}
