//! Everything that the report of a run or of a recorded history shows.

use std::collections::BTreeMap;

use serde::Serialize;
use squall_checker::{CheckOutcome, LegalStep, OpId, OperationCounts, Violation};

use super::data::{CheckSummary, FaultSpan, Meta, NodeMark, Picture, ReportOperation, SCHEMA, Statistics};
use crate::events::RoleMark;
use crate::explanation::Explanation;
use crate::write_path::WritePath;

/// All data shown in a run's report.
#[derive(Clone, Debug)]
pub struct PageData {
    /// The page header: the configuration, the verdict and the replay command.
    pub meta: Meta,
    /// What was tested, if the mode does not say it: the programs and their file, or the file of a history.
    pub system: Option<String>,
    /// The clause that follows `invalid:` in the heading of a run. That of a history is worded from its violation.
    pub complaint: Option<String>,
    /// All operations, in the order of invocation. The position of an operation is its [`ReportOperation::id`].
    pub operations: Vec<ReportOperation>,
    /// The words for each operation. If there are none, the operations are worded from their fields.
    pub words: Vec<String>,
    /// The checker's words for the reads and writes of the transactions in the first violation.
    pub step_words: BTreeMap<OpId, Vec<String>>,
    /// The end of a legal order of the partition of the first violation, if that has none of its own.
    pub legal_order: Vec<LegalStep>,
    /// What the positions of events on the time axis mean.
    pub clock: Clock,
    /// The origin of the time axis.
    pub origin: TimeOrigin,
    /// The lines of each operation's invocation and last event in a history's file. Empty for a run.
    pub lines: Vec<[u64; 2]>,
    /// The text of a run's `plan.json`, from which the page can be replayed.
    pub plan: Option<String>,
    /// The faults, ordered by start time.
    pub faults: Vec<FaultSpan>,
    /// Node events in chronological order. Empty for a recorded history.
    pub node_events: Vec<NodeMark>,
    /// The names of the nodes, in the order of their lanes on the page.
    pub nodes: Vec<String>,
    /// The failure explanation, or `None` if the run did not fail.
    pub explanation: Option<Explanation>,
    /// The sequence diagram of the events around the failure. Absent if the run did not fail or was recorded by another
    /// tool.
    pub picture: Option<Picture>,
    /// The violations that checks found. The page draws the first one.
    pub violations: Vec<Violation>,
    /// The number of messages by kind.
    pub statistics: Statistics,
    /// The role changes, which replace those among the node events. `None` if the node events are exact.
    pub roles: Option<Vec<RoleMark>>,
    /// True if the messages are TCP segments, whose kinds say nothing about the protocol.
    pub has_connections: bool,
    /// True if the servers run the built-in Paxos, whose events speak of ballots and slots.
    pub has_ballots: bool,
    /// The types of the diagram's messages, by event id.
    pub labels: BTreeMap<usize, String>,
    /// The path of the write that the failure is about.
    pub write_path: Option<WritePath>,
    /// The markup of the tab with plots, if there is one.
    pub plots: Option<String>,
    /// Descriptions and annotations supplied by a test.
    pub notes: Option<Notes>,
}

/// The texts that a test adds to a page.
#[derive(Clone, Debug, Serialize)]
pub struct Notes {
    /// The detail text of each operation. Empty if none has one.
    pub(super) details: Vec<Option<Box<str>>>,
    /// The annotations, with their times on the page's axis.
    pub(super) annotations: serde_json::Value,
}

/// What the input says about the times of its events. Unless it is timed, a time is only a position on the axis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Clock {
    /// Every event has a time.
    Timed,
    /// Every event has a time, whose unit is unknown.
    Unitless,
    /// Only the order of the events is known.
    Ordered,
    /// Each operation has one event, so its bar shows when it may have run.
    OneEvent,
    /// Only the order within each process is known.
    PerProcess,
}

/// The origin of the time axis.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "kind")]
pub enum TimeOrigin {
    /// The start of the run, or the zero of a history's clock.
    Start,
    /// A Unix time.
    Date {
        /// The milliseconds since 1970.
        unix_ms: u64,
        /// The unit of the recorded numbers, if only their size suggests it.
        assumed_unit: Option<&'static str>,
    },
    /// A number of unknown unit. Each further position adds one to its last digit.
    Number {
        /// The number without its decimal point, as a string, because it may not fit in a JavaScript number.
        digits: String,
        /// How many of the digits follow the decimal point.
        decimals: u32,
    },
}

impl PageData {
    /// Returns the header and the violations of a history that was checked against `model`.
    pub(super) fn of_history(model: &str, outcome: &CheckOutcome, counts: OperationCounts) -> Self {
        let meta = Meta {
            schema: SCHEMA,
            version: env!("CARGO_PKG_VERSION").into(),
            verdict: outcome.verdict,
            seed: None,
            plan_digest: None,
            trace_digest: None,
            replay: None,
            mode: None,
            workload: model.into(),
            nemesis: None,
            bugs: Vec::new(),
            checks: vec![CheckSummary::from(outcome)],
            simulated_us: 0,
            counts,
            messages: None,
            shrunk_from: None,
            has_shrunk_run: false,
            phases: Vec::new(),
        };
        Self { violations: outcome.violations.clone(), ..Self::new(meta) }
    }

    /// Returns the data of a page that has only a header.
    pub fn new(meta: Meta) -> Self {
        Self {
            meta,
            system: None,
            complaint: None,
            operations: Vec::new(),
            words: Vec::new(),
            step_words: BTreeMap::new(),
            legal_order: Vec::new(),
            clock: Clock::Timed,
            origin: TimeOrigin::Start,
            lines: Vec::new(),
            plan: None,
            faults: Vec::new(),
            node_events: Vec::new(),
            nodes: Vec::new(),
            explanation: None,
            picture: None,
            violations: Vec::new(),
            statistics: Statistics::default(),
            roles: None,
            has_connections: false,
            has_ballots: false,
            labels: BTreeMap::new(),
            write_path: None,
            plots: None,
            notes: None,
        }
    }
}
