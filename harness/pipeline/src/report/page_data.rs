//! Everything that the report of a run or of a recorded history shows.

use std::collections::BTreeMap;

use squall_checker::Violation;
use squall_engine::trial::Explanation;

use super::data::{FaultSpan, Meta, NodeMark, Picture, ReportOperation, Statistics};
use crate::explanation::WritePath;
use crate::observed::roles::RoleMark;

/// All data shown in a run's report.
pub(crate) struct PageData {
    /// The page header: the configuration, the verdict and the replay command.
    pub(crate) meta: Meta,
    /// All operations, in the order of invocation. The position of an operation is its [`ReportOperation::id`].
    pub(crate) operations: Vec<ReportOperation>,
    /// The faults, ordered by start time.
    pub(crate) faults: Vec<FaultSpan>,
    /// Node events in chronological order. Empty for a recorded history.
    pub(crate) node_events: Vec<NodeMark>,
    /// The names of the nodes, in the order of their lanes on the page.
    pub(crate) nodes: Vec<String>,
    /// The failure explanation, or `None` if the run did not fail.
    pub(crate) explanation: Option<Explanation>,
    /// The sequence diagram of the events around the failure. Absent if the run did not fail or was recorded by another
    /// tool.
    pub(crate) picture: Option<Picture>,
    /// The violations that checks found. The page draws the first one.
    pub(crate) violations: Vec<Violation>,
    /// The number of messages by kind.
    pub(crate) statistics: Statistics,
    /// The role changes, which replace those among the node events. `None` if the node events are exact.
    pub(crate) roles: Option<Vec<RoleMark>>,
    /// True if the messages are TCP segments, whose kinds say nothing about the protocol.
    pub(crate) has_connections: bool,
    /// The types of the diagram's messages, by event id.
    pub(crate) labels: BTreeMap<usize, String>,
    /// The path of the write that the failure is about.
    pub(crate) write_path: Option<WritePath>,
    /// The section with plots, if there is one.
    pub(crate) plots: Option<PlotSection>,
    /// Descriptions and annotations supplied by a Python or Go test.
    pub(crate) notes: Option<serde_json::Value>,
}

/// A section of plots, with its anchor and link text.
pub(crate) struct PlotSection {
    pub(super) link: &'static [(&'static str, &'static str)],
    pub(super) markup: String,
}

impl PageData {
    /// Returns the data of a page that has only a header.
    pub(crate) fn new(meta: Meta) -> Self {
        Self {
            meta,
            operations: Vec::new(),
            faults: Vec::new(),
            node_events: Vec::new(),
            nodes: Vec::new(),
            explanation: None,
            picture: None,
            violations: Vec::new(),
            statistics: Statistics::default(),
            roles: None,
            has_connections: false,
            labels: BTreeMap::new(),
            write_path: None,
            plots: None,
            notes: None,
        }
    }
}
