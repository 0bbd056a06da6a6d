//! The kinds and message templates of key-value store anomalies.
//!
//! Callers find the witness operations and pass them in already formatted, such as `read x -> 7 by process 1`. Two
//! parameters recur:
//! - `saw` is a read and the relevant value, as in `read x -> 7 by process 1 returned 7`.
//! - `returned` is a read and its whole return value, as in `read x by process 1 returned [1, 2]`.

use crate::models::refutation::Explanation;
use crate::verdict::{Edge, ViolationKind};

/// A write and its value, both formatted for display.
pub(super) type WriteDescription = (String, String);

impl Explanation {
    /// Creates an explanation for an anomaly of the given kind. Precedence edges can be added later.
    pub(super) fn new(kind: ViolationKind, message: String) -> Self {
        Self::from_steps(kind, message, Vec::new())
    }

    /// Explains a read of a value that no operation wrote. `wrote` is the verb to use: `wrote` or `appended`.
    pub(super) fn unwritten(saw: &str, wrote: &str) -> Self {
        Self::new(ViolationKind::Phantom, format!("{saw}, which no operation {wrote}"))
    }

    /// Explains a read that returned a value before the write of that value began.
    pub(super) fn written_later(saw: &str, writer: &str) -> Self {
        Self::new(ViolationKind::Phantom, format!("{saw} although {writer} began only after it"))
    }

    /// Explains a list that contains `element` twice. `written` is the verb to use: `written` or `appended`.
    pub(super) fn duplicated(reader: &str, element: &str, written: &str) -> Self {
        Self::new(
            ViolationKind::Duplicated,
            format!("{reader} shows {element} twice, though it was {written} at most once"),
        )
    }

    /// Explains a read that missed a write that completed before the read began. `kind` is `stale` if another read
    /// shows that the value was still there, and `lost` otherwise.
    pub(super) fn missed_write(kind: ViolationKind, returned: &str, writer: &str) -> Self {
        Self::new(kind, format!("{returned} although {writer} had been acknowledged before it began"))
    }

    /// Explains a read that missed a value that an earlier read returned.
    pub(super) fn missed_value(returned: &str, earlier_read: &str, value: &str) -> Self {
        Self::new(
            ViolationKind::Stale,
            format!("{returned} although {earlier_read} had shown {value} before it began"),
        )
    }

    /// Explains a read that observed the later of two writes but not the earlier one.
    pub(super) fn overtaken(
        kind: ViolationKind,
        reader: &str,
        (earlier, earlier_value): &WriteDescription,
        (later, later_value): &WriteDescription,
    ) -> Self {
        let shows = format!("{reader} shows {later_value} but not {earlier_value}");
        Self::new(kind, format!("{shows} although {earlier} had been acknowledged before {later} began"))
    }

    /// Explains a read that returned two elements in the reverse of their append order.
    pub(super) fn reordered(
        reader: &str,
        (earlier, earlier_value): &WriteDescription,
        (later, later_value): &WriteDescription,
    ) -> Self {
        let shows = format!("{reader} shows {later_value} before {earlier_value}");
        Self::new(
            ViolationKind::Reordered,
            format!("{shows} although {earlier} had been acknowledged before {later} began"),
        )
    }

    /// The precedence edges form a cycle that matches no more specific anomaly.
    pub(super) fn contradiction(edges: &[Edge]) -> Self {
        let reasons: Vec<&str> = edges.iter().map(|edge| edge.reason.as_str()).collect();
        Self::new(ViolationKind::Reordered, format!("these contradict each other: {}", reasons.join("; ")))
    }

    /// Two reads returned incompatible lists. `difference` holds the first index at which they differ, and both
    /// elements.
    pub(super) fn forked([one, other]: &[String; 2], difference: Option<(usize, &[String; 2])>) -> Self {
        let place = difference.map_or_else(String::new, |(index, [first, second])| {
            format!(" from element {} on: {first} or {second}", index + 1)
        });
        Self::new(ViolationKind::Forked, format!("{one} and {other} disagree{place}"))
    }

    /// Extends the message to mention a later read that returned the missing value, if there is one.
    pub(super) fn shown_again(mut self, later_read: Option<String>) -> Self {
        if let Some(read) = later_read {
            self.message += &format!(", and {read} shows it again");
        }
        self
    }
}

/// Formats the reason for a precedence edge from a write to a read of its value. `shows` is the verb: `shows` or `saw`.
pub(super) fn reads_from(reader: &str, shows: &str, value: &str, writer: &str) -> String {
    format!("{reader} {shows} {value} of {writer}")
}

/// Formats the reason for a precedence edge from a read to a write that it missed.
pub(super) fn does_not_show(reader: &str, value: &str) -> String {
    format!("{reader} does not show {value}")
}

/// Formats the reason for a precedence edge between two elements that different reads returned at the same index.
pub(super) fn same_index(reader: &str, element: &str, other_element: &str) -> String {
    format!("{reader} shows {element} at the position where the other read shows {other_element}")
}
