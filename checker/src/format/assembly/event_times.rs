//! Decides between the order of the lines and the order of the times, if a list of events has both and they differ.
//!
//! ```text
//! line 1   read begins at 5 s      The logs of two clients were joined. By the lines, the read
//! line 2   read ends at 6 s        comes first. By the times, it has missed the write.
//! line 3   write begins at 1 s
//! ```
//!
//! Threads that share one log take the time before they get their turn to write, so times go back a little in every real log.
//! Then the lines decide. If times go back by a noticeable part of an operation's duration, they decide.

use crate::format::doubt::Refusal;
use crate::format::operation_table::OperationTable;
use crate::format::raw::RawOperation;
use crate::format::source::Source;
use crate::hash::HashMap;

/// Times may go back by the median duration of an operation divided by this.
const JITTER_DIVISOR: u64 = 20;

/// The largest step by which the times of a list of events go back.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StepBack {
    latest: u64,
    size: u64,
    line: u64,
}

impl StepBack {
    /// Adds the time of the next event.
    #[inline]
    pub(crate) fn add(&mut self, time: u64, line: u64) {
        self.latest = self.latest.max(time);
        if self.latest - time > self.size {
            (self.size, self.line) = (self.latest - time, line);
        }
    }

    /// Returns true if the times of these operations contradict their lines.
    pub(crate) fn is_large(self, operations: &OperationTable) -> bool {
        self.size > 0 && self.size > median_duration(operations) / JITTER_DIVISOR
    }
}

/// Gives the operations the stamps of their times, and returns that assumption in words. The
/// operations are in the order of their lines.
///
/// # Errors
/// Returns an error if the times cannot order the events.
pub(crate) fn order_by_times(
    source: Source<'_>,
    operations: &mut [RawOperation],
    step: StepBack,
    lacks_invocations: bool,
) -> Result<String, Refusal> {
    let mut latest: HashMap<u64, u64> = HashMap::default();
    for operation in operations.iter_mut() {
        let before = latest.get(&operation.process.0).copied();
        let mut last = before.unwrap_or(0);
        for (index, place) in
            [Some(operation.invocation), operation.completion].into_iter().flatten().enumerate()
        {
            let Some(time) = place.time.map(|time| time.ns()).filter(|time| *time >= last) else {
                let cause = match place.time {
                    Some(_) => format!("the time of process {} goes back", operation.process),
                    None => format!("the event has no time, and the times go back in line {}", step.line),
                };
                let refusal = Refusal::from(source.error(place.offset, cause));
                return Err(
                    refusal.with_remedies("to let the lines decide", [vec![("ignore", "time".to_owned())]])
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
        "the times are those of one clock and order the events, because they go back in line {}; --map ignore=time lets the lines decide",
        step.line
    ))
}

fn median_duration(operations: &OperationTable) -> u64 {
    let mut durations: Vec<u64> =
        (0..operations.len()).filter_map(|index| operations.duration(index)).collect();
    let middle = durations.len().saturating_sub(1) / 2;
    if durations.is_empty() { 0 } else { *durations.select_nth_unstable(middle).1 }
}
