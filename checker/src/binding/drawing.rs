//! The content of a report: operations, the outcome of an earlier check, and the caller's annotations. Nothing is judged again.

use serde::{Deserialize, Serialize};

use super::{BindingError, DrawTask, position};
use crate::format::{Recording, read_exact};
use crate::verdict::CheckOutcome;

/// The largest number of annotations in a report.
const ANNOTATIONS_MAX: usize = 100_000;

/// A note of the caller about a stretch of time.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Annotation {
    /// The name of the lane.
    pub tag: String,
    /// The start, by the clock of the operations.
    pub start: u64,
    /// The end, which is the start for a point in time.
    pub end: u64,
    /// The text on the bar.
    pub text: String,
    /// The text that a click shows.
    #[serde(default)]
    pub details: String,
    /// The colour of the text, as in CSS. Empty for the usual one.
    #[serde(default)]
    pub text_color: String,
    /// The colour of the bar, as in CSS. Empty for the usual one.
    #[serde(default)]
    pub background_color: String,
}

/// Everything that the report of a request shows.
#[derive(Debug)]
#[non_exhaustive]
pub struct Drawing<'a> {
    /// The operations.
    pub recording: Recording<'a>,
    /// The name of the model.
    pub model: String,
    /// The outcome of all shares together.
    pub outcome: CheckOutcome,
    /// For each operation, its words if the caller has given some.
    pub descriptions: Vec<Option<Box<str>>>,
    /// For each operation, further text if the caller has given some.
    pub details: Vec<Option<Box<str>>>,
    /// The annotations, in the order of their starts.
    pub annotations: Vec<Annotation>,
    /// True if times are nanoseconds. Otherwise only their order is known.
    pub has_nanoseconds: bool,
}

impl<'a> Drawing<'a> {
    /// Reads the operations of a request to draw.
    ///
    /// # Errors
    /// Returns an error if an operation is wrong, if a violation belongs to other operations, or if there are too many annotations.
    pub fn new(task: DrawTask, operations: &'a [u8]) -> Result<Self, BindingError> {
        let DrawTask { model, check, verdict, reason, violations, mut annotations, has_nanoseconds } = task;
        if annotations.len() > ANNOTATIONS_MAX {
            let count = annotations.len();
            return Err(BindingError::Request(format!(
                "a report shows at most {ANNOTATIONS_MAX} annotations, and there are {count}; add fewer"
            )));
        }
        annotations.iter_mut().for_each(|annotation| annotation.end = annotation.end.max(annotation.start));
        annotations.sort_by_key(|annotation| annotation.start);
        let (recording, mut fields) = read_exact(operations, &mut |_| {})?;
        let outcome = CheckOutcome { check, verdict, violations, reason, partitions: Vec::new() };
        for violation in &outcome.violations {
            let ends = violation.edges.iter().flat_map(|edge| [&edge.from, &edge.to]);
            if violation.operations.iter().chain(ends).any(|id| id.index() >= recording.len()) {
                return Err(BindingError::Request("a violation belongs to another history".to_owned()));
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
