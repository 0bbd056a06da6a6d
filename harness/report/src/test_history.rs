//! Renders the report of a history that a Rust test has recorded.

use serde_json::json;
use squall_checker::{CheckOutcome, LegalStep, OperationCounts};

use super::data::ReportOperation;
use crate::html::render_page;
use crate::page_data::{Clock, Notes, PageData};

/// A checked history, in the words of its specification.
#[derive(Debug)]
pub struct TestHistory<'a> {
    /// The subject of the verdict, such as `the history of seed 7`.
    pub subject: String,
    /// False if the times of events are only their positions.
    pub is_timed: bool,
    /// The result of the check.
    pub outcome: &'a CheckOutcome,
    /// The number of operations by outcome.
    pub counts: OperationCounts,
    /// All operations, in the order of their invocations.
    pub operations: Vec<ReportOperation>,
    /// The description of each operation.
    pub words: Vec<String>,
    /// The end of a legal order of the partition of the first violation, if that has none of its own.
    pub legal_order: Vec<LegalStep>,
    /// The faults and other events that the test has marked.
    pub annotations: Vec<ReportAnnotation<'a>>,
}

/// The label of an interval between two positions in a history.
#[derive(Debug)]
pub struct ReportAnnotation<'a> {
    /// The label.
    pub text: &'a str,
    /// The time at which the interval begins.
    pub start: u64,
    /// The time at which it ends.
    pub end: u64,
}

/// Returns the HTML report of a history.
pub fn test_history_page(history: TestHistory<'_>) -> String {
    let TestHistory { subject, is_timed, outcome, counts, operations, words, legal_order, annotations } =
        history;
    let note = |ReportAnnotation { text, start, end }| {
        json!({
            "tag": "faults", "start": start, "end": end, "text": text,
            "details": "", "text_color": "", "background_color": "",
        })
    };
    let annotations = annotations.into_iter().map(note).collect();
    render_page(&PageData {
        operations,
        words,
        legal_order,
        clock: if is_timed { Clock::Timed } else { Clock::Ordered },
        notes: Some(Notes { details: Vec::new(), annotations }),
        ..PageData::of_history(&subject, outcome, counts)
    })
}
