//! The stable data of a report, and its conversions.

use serde::{Deserialize, Serialize};
use squall_checker::Violation;
use squall_engine::trial::Explanation;

use crate::report::data::{FaultSpan, Meta, NodeMark, Picture, ReportOperation, Statistics};
use crate::report::{PageData, render_page};

/// All data shown in a run's report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportData {
    /// The page header: the configuration, the verdict and the replay command.
    pub meta: Meta,
    /// All operations, in the order of invocation. The position of an operation is its [`ReportOperation::id`].
    pub operations: Vec<ReportOperation>,
    /// The faults, ordered by start time.
    pub faults: Vec<FaultSpan>,
    /// Node events in chronological order. Empty for a recorded history.
    pub node_events: Vec<NodeMark>,
    /// The names of the nodes, in the order of their lanes on the page.
    pub nodes: Vec<String>,
    /// The failure explanation, or `None` if the run did not fail.
    #[serde(default)]
    pub story: Option<Explanation>,
    /// The sequence diagram of the events around the failure. Absent if the run did not fail or was recorded by another
    /// tool.
    #[serde(default)]
    pub picture: Option<Picture>,
    /// The violations that checks found. The page draws the first one.
    pub violations: Vec<Violation>,
    /// The number of messages by kind.
    pub statistics: Statistics,
}

impl From<PageData> for ReportData {
    fn from(data: PageData) -> Self {
        let PageData {
            meta,
            explanation,
            operations,
            faults,
            node_events,
            nodes,
            picture,
            violations,
            statistics,
            ..
        } = data;
        Self {
            meta,
            story: explanation,
            operations,
            faults,
            node_events,
            nodes,
            picture,
            violations,
            statistics,
        }
    }
}

/// Renders the report of a run as one HTML file.
///
/// ```
/// use squall_pipeline::report::{ReportData, data::{Meta, SCHEMA, Statistics}, render};
/// use squall_engine::trial::OperationCounts;
/// use squall_checker::Verdict;
///
/// let page = render(&ReportData {
///     meta: Meta {
///         schema: SCHEMA, version: "0.1.0".into(), verdict: Verdict::Vacuous, seed: None, plan_digest: None,
///         trace_digest: None, replay: None, mode: None, workload: "register".into(), nemesis: None,
///         bugs: vec![], checks: vec![], simulated_us: 0, counts: OperationCounts::default(), messages: None,
///         shrunk_from: None, has_shrunk_run: false, phases: vec![],
///     },
///     operations: vec![], faults: vec![], node_events: vec![], nodes: vec![], violations: vec![], story: None,
///     picture: None, statistics: Statistics::default(),
/// });
/// assert!(page.starts_with("<!doctype html>"));
/// ```
///
/// # Panics
///
/// Panics if the data is inconsistent: the schema is not [`SCHEMA`](crate::report::data::SCHEMA), the id of an operation is not its position, an operation
/// completes before its invocation, or a violation names a missing operation.
pub fn render(data: &ReportData) -> String {
    let ReportData { meta, story, operations, faults, node_events, nodes, picture, violations, statistics } =
        data.clone();
    render_page(&PageData {
        explanation: story,
        operations,
        faults,
        node_events,
        nodes,
        picture,
        violations,
        statistics,
        ..PageData::new(meta)
    })
}
