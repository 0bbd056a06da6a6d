//! Chooses between line order and timestamp order when they disagree.
//!
//! ```text
//! line 1   read begins at 5 s      The logs of two clients were concatenated. In line order, the read
//! line 2   read ends at 6 s        comes first. In timestamp order, it missed the write.
//! line 3   write begins at 1 s
//! ```
//!
//! Threads that share a log read the clock before they get to write, so timestamps jitter backwards slightly in every
//! real log. In that case line order is used. If timestamps jump back by a significant fraction of an operation's
//! duration, timestamp order is used.

use crate::format::ambiguity::Rejection;
use crate::format::operation_table::OperationTable;
use crate::format::raw::RawOperation;
use crate::format::source::Source;
use crate::hash::HashMap;

/// Backward jumps of up to the median operation duration divided by this value count as jitter.
const JITTER_DIVISOR: u64 = 20;

/// Tracks the largest backward jump in a sequence of event timestamps.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StepBack {
    latest: u64,
    size: u64,
    line: u64,
}

impl StepBack {
    /// Records the timestamp of the next event.
    #[inline]
    pub(crate) fn add(&mut self, time: u64, line: u64) {
        self.latest = self.latest.max(time);
        if self.latest - time > self.size {
            (self.size, self.line) = (self.latest - time, line);
        }
    }

    /// Returns true if the largest backward jump is too big to be jitter, so the timestamps contradict line order.
    pub(crate) fn is_large(self, operations: &OperationTable) -> bool {
        self.size > 0 && self.size > median_duration(operations) / JITTER_DIVISOR
    }
}

/// Reassigns logical timestamps from the recorded times, and returns a description of this assumption. `operations`
/// must be in line order.
///
/// # Errors
/// Returns an error if the recorded times are not sufficient to order the events.
pub(crate) fn order_by_times(
    source: Source<'_>,
    operations: &mut [RawOperation],
    step: StepBack,
    lacks_invocations: bool,
) -> Result<String, Rejection> {
    let mut latest: HashMap<u64, u64> = HashMap::default();
    for operation in operations.iter_mut() {
        let before = latest.get(&operation.process.0).copied();
        let mut last = before.unwrap_or(0);
        for (index, place) in
            [Some(operation.invocation), operation.completion].into_iter().flatten().enumerate()
        {
            let Some(time) = place.time.map(|time| time.ns()).filter(|time| *time >= last) else {
                let cause = match place.time {
                    Some(_) => format!("the time of process {} goes backwards", operation.process),
                    None => {
                        format!("the event has no time, and the times go backwards in line {}", step.line)
                    }
                };
                let rejection = Rejection::from(source.error(place.offset, cause));
                return Err(
                    rejection.with_remedies("to use line order", [vec![("ignore", "time".to_owned())]])
                );
            };
            last = time;
            if index == 0 { operation.invoked = time } else { operation.completed = Some(time) }
        }
        if lacks_invocations {
            operation.invoked = before.map_or(0, |before| last.min(before + 1));
        }
        latest.insert(operation.process.0, last);
    }
    Ok(format!(
        "the timestamps come from one clock and order the events, because they go backwards in line \
         {}; --map ignore=time uses line order",
        step.line
    ))
}

fn median_duration(operations: &OperationTable) -> u64 {
    let mut durations: Vec<u64> =
        (0..operations.len()).filter_map(|index| operations.duration(index)).collect();
    let middle = durations.len().saturating_sub(1) / 2;
    if durations.is_empty() { 0 } else { *durations.select_nth_unstable(middle).1 }
}
