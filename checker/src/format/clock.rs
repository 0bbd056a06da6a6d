//! The clock of a recorded history: the times that its file wrote, and their unit.
//!
//! Checks need only logical timestamps. The times are restored from those on request, so they take no memory.

use super::raw::RawOperation;

/// Exact times are in billionths of their unit.
pub(crate) const BILLION: u32 = 1_000_000_000;

/// An order-preserving conversion from a file's times to integer timestamps. Times that become equal count as
/// concurrent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StampScale {
    /// The recorded time that maps to timestamp 0, and the tick size, both in billionths of the file's time unit.
    /// `None` if all times are already integers.
    pub(crate) origin_and_step: Option<(u128, u128)>,
}

impl StampScale {
    pub(crate) const IDENTITY: Self = Self { origin_and_step: None };

    /// Converts a timestamp back to the file's time, in billionths of its unit.
    fn exact(self, stamp: u64) -> u128 {
        let (origin, step) = self.origin_and_step.unwrap_or((0, BILLION.into()));
        origin + u128::from(stamp) * step
    }
}

/// How a file's times are stored in its operations.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordedClock {
    pub(crate) scale: StampScale,
    /// True if the times are the logical timestamps, as in a file with one record per operation.
    pub(crate) is_in_stamps: bool,
    /// The unit of the times in nanoseconds, if the file names it.
    pub(crate) unit_ns: Option<u32>,
}

impl RecordedClock {
    /// Returns the times of an operation's invocation and completion, in billionths of the unit.
    pub(crate) fn times(self, raw: &RawOperation) -> Option<(u128, Option<u128>)> {
        let (start, end) = match raw.completion {
            _ if self.is_in_stamps => (raw.invoked, raw.completed),
            Some(completion) => (raw.invocation.time?.ns(), Some(completion.time?.ns())),
            None => (raw.invocation.time?.ns(), None),
        };
        Some((self.scale.exact(start), end.map(|end| self.scale.exact(end))))
    }
}
