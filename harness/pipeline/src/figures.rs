//! Computes the metrics used to grade Maelstrom's exercises from a run result.
//!
//! Stable latency is defined as in Jepsen's `set-full` checker: the time from when a client first learns of an element
//! to the start of the last read that misses it.

use std::collections::BTreeMap;

use serde::Serialize;
use squall_engine::trial::RunSettings;
use squall_engine::trial::{Actor, HistoryLine, RunResult};

/// The message kinds exchanged between clients and nodes.
const KINDS_OF_CLIENTS: [&str; 2] = ["request", "reply"];

/// Performance metrics for a run of Maelstrom nodes.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Figures {
    /// The number of operations that clients invoked.
    pub operations: u64,
    /// The number of messages that nodes and services sent to each other, lost ones included.
    pub server_messages: u64,
    /// `server_messages` divided by `operations`.
    pub messages_per_operation: f64,
    /// The fraction of operations that succeeded, from 0 to 1.
    pub availability: f64,
    /// Quantiles of the stable latency of set elements, or `None` if no element is stable.
    pub stable_latency_ms: Option<Quantiles>,
    /// For each stable element, the time at which it became known in microseconds, and its stable latency in milliseconds.
    #[serde(skip)]
    pub stable_latencies: Vec<(u64, u64)>,
}

/// The quantiles that Maelstrom prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Quantiles {
    /// The smallest value.
    pub min: u64,
    /// The median.
    pub median: u64,
    /// The 95th percentile.
    pub p95: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The largest value.
    pub max: u64,
}

impl Figures {
    /// Returns the number of messages sent between nodes and services, by message kind.
    pub fn messages_of_servers(outcome: &RunResult) -> impl Iterator<Item = (&str, u64)> {
        let all = outcome.messages.iter().map(|(kind, counts)| (kind.as_str(), counts.sent));
        all.filter(|(kind, _)| !KINDS_OF_CLIENTS.contains(kind))
    }

    /// Formats availability as a percentage, rounded down so that only full availability prints as 100 %.
    pub fn format_availability(&self) -> String {
        format!("{} %", (self.availability * 1_000.0).floor() / 10.0)
    }

    /// Computes a run's metrics, or returns `None` if it has no operations.
    pub fn from_result(outcome: &RunResult) -> Option<Self> {
        let counts = outcome.operations;
        let operations = Some(counts.ok + counts.fail + counts.info).filter(|operations| *operations > 0)?;
        let server_messages = Self::messages_of_servers(outcome).map(|(_, sent)| sent).sum();
        let stable_latencies = stable_latencies(&outcome.lines);
        let mut sorted: Vec<u64> = stable_latencies.iter().map(|(_, latency_ms)| *latency_ms).collect();
        sorted.sort_unstable();
        let at = |percent: usize| sorted[(sorted.len() * percent / 100).min(sorted.len() - 1)];
        let quantiles = || Quantiles { min: at(0), median: at(50), p95: at(95), p99: at(99), max: at(100) };
        Some(Self {
            operations,
            server_messages,
            messages_per_operation: server_messages as f64 / operations as f64,
            availability: counts.ok as f64 / operations as f64,
            stable_latency_ms: (!sorted.is_empty()).then(quantiles),
            stable_latencies,
        })
    }
}

/// The observations of one set element. Each read is represented by its invocation in the history.
#[derive(Default)]
struct Element<'a> {
    known_ns: Option<u64>,
    last_present: Option<&'a HistoryLine>,
    last_absent: Option<&'a HistoryLine>,
}

/// Returns the stable elements of a history: when each became known in microseconds, and its latency in milliseconds.
fn stable_latencies(lines: &[HistoryLine]) -> Vec<(u64, u64)> {
    let mut elements: BTreeMap<i64, Element<'_>> = BTreeMap::new();
    let mut invocations = BTreeMap::new();
    for line in lines {
        let Actor::Process(process) = line.process else { continue };
        match (line.f.as_str(), line.kind, line.value.as_i64(), line.value.as_array()) {
            ("add", "invoke", Some(element), _) => _ = elements.entry(element).or_default(),
            ("add", "ok", Some(element), _) => {
                elements.entry(element).or_default().known_ns.get_or_insert(line.time);
            }
            ("read", "invoke", ..) => drop(invocations.insert(process, line)),
            ("read", "ok", _, Some(shown)) => {
                let Some(read) = invocations.remove(&process) else { continue };
                let mut shown: Vec<i64> = shown.iter().filter_map(serde_json::Value::as_i64).collect();
                shown.sort_unstable();
                for (number, element) in &mut elements {
                    let is_present = shown.binary_search(number).is_ok();
                    element.known_ns = element.known_ns.or(is_present.then_some(line.time));
                    let last = if is_present { &mut element.last_present } else { &mut element.last_absent };
                    *last = last.filter(|last| last.index > read.index).or(Some(read));
                }
            }
            _ => {}
        }
    }
    let latency = |element: Element<'_>| {
        let (known_ns, present) = (element.known_ns?, element.last_present?);
        let absent = element.last_absent;
        let latency_ns = absent.map_or(0, |absent| absent.time.saturating_sub(known_ns));
        absent
            .is_none_or(|absent| absent.index < present.index)
            .then_some((known_ns / 1_000, latency_ns / 1_000_000))
    };
    elements.into_values().filter_map(latency).collect()
}

/// Returns the Maelstrom grading metrics, or `None` if this is not a Maelstrom run or it has no operations.
pub fn figures(config: &RunSettings, outcome: &RunResult) -> Option<Figures> {
    config.system().speaks_maelstrom.then(|| Figures::from_result(outcome))?
}
