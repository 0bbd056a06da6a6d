//! The input for a report: operations, the outcome of an earlier check, and the caller's annotations. The history is
//! not rechecked.

use serde::{Deserialize, Serialize};

use super::{BindingError, DrawTask, dead_end, position};
use crate::format::{Recording, read_exact};
use crate::verdict::CheckOutcome;

/// The maximum number of annotations in a report.
const ANNOTATIONS_MAX: usize = 100_000;

/// A caller-supplied label for a time interval on the timeline.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Annotation {
    /// The name of the timeline lane to draw the annotation in.
    pub tag: String,
    /// The start time, on the same clock as the operations.
    pub start: u64,
    /// The end time. Equals `start` for a point in time.
    pub end: u64,
    /// The label shown on the bar.
    pub text: String,
    /// The text shown when the bar is clicked.
    #[serde(default)]
    pub details: String,
    /// The CSS text color, or empty for the default.
    #[serde(default)]
    pub text_color: String,
    /// The CSS background color of the bar, or empty for the default.
    #[serde(default)]
    pub background_color: String,
}

/// The data needed to render the report for a draw request.
#[derive(Debug)]
#[non_exhaustive]
pub struct Drawing<'a> {
    /// The operations.
    pub recording: Recording<'a>,
    /// The name of the model.
    pub model: String,
    /// The outcome of the check.
    pub outcome: CheckOutcome,
    /// The caller's description of each operation, if any.
    pub descriptions: Vec<Option<Box<str>>>,
    /// The caller's detail text for each operation, if any.
    pub details: Vec<Option<Box<str>>>,
    /// The annotations, sorted by start time.
    pub annotations: Vec<Annotation>,
    /// True if times are nanoseconds. Otherwise only their order is known.
    pub has_nanoseconds: bool,
}

impl<'a> Drawing<'a> {
    /// Parses the operations of a draw request.
    ///
    /// # Errors
    /// Returns an error if an operation is malformed, a violation refers to a different history, or there are too many
    /// annotations.
    pub fn new(task: DrawTask, operations: &'a [u8]) -> Result<Self, BindingError> {
        let DrawTask {
            model,
            check,
            verdict,
            reason,
            mut violations,
            dead_ends,
            mut annotations,
            has_nanoseconds,
        } = task;
        if annotations.len() > ANNOTATIONS_MAX {
            let count = annotations.len();
            return Err(BindingError::Request(format!(
                "a report shows at most {ANNOTATIONS_MAX} annotations, and there are {count}; add fewer"
            )));
        }
        annotations.iter_mut().for_each(|annotation| annotation.end = annotation.end.max(annotation.start));
        annotations.sort_by_key(|annotation| annotation.start);
        let (recording, mut fields) = read_exact(operations, &mut |_| {})?;
        violations.extend(dead_end::violations(&dead_ends, &recording, &fields)?);
        let outcome = CheckOutcome { check, verdict, violations, reason, partitions: Vec::new() };
        for violation in &outcome.violations {
            let ends = violation.edges.iter().flat_map(|edge| [&edge.from, &edge.to]);
            if violation.operations.iter().chain(ends).any(|id| id.index() >= recording.len()) {
                return Err(BindingError::other_history());
            }
        }
        let (mut descriptions, mut details) = (Vec::new(), Vec::new());
        for raw in recording.operations() {
            let fields = &mut fields[position(raw.invocation.line())];
            descriptions.push(fields.description.take());
            details.push(fields.details.take());
        }
        Ok(Self { recording, model, outcome, descriptions, details, annotations, has_nanoseconds })
    }
}
