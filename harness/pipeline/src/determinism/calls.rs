//! Finds the first system call or output that differs between two runs of programs.
//!
//! Runs differ if a program acts differently. A result alone makes no difference, because programs receive much that
//! they never use, such as the inode number of a pipe. Results that differ are only listed as possible causes.

use squall_engine::nemesis::ServerNames;
use squall_engine::trial::{CallLog, PlacedCall};
use squall_model::machine::LoggedKind;

use super::report::{CALL, DifferingEvent, EVENTS_BEFORE, Place, seconds};

/// The maximum number of differing results to list.
const INPUTS_MAX: usize = 3;
/// The maximum length of the data shown for a call, in characters. Longer data is shown around its first difference.
const SHOWN_CHARS_MAX: usize = 1_000;
/// The number of bytes shown before the first difference in long data.
const BYTES_BEFORE: usize = 60;

/// The system calls and output of two runs, side by side.
pub(super) struct CallComparison<'a> {
    runs: [Vec<&'a PlacedCall>; 2],
    /// The number of leading calls in which the programs act alike.
    alike: usize,
    has_equal_digests: bool,
    names: ServerNames,
}

impl<'a> CallComparison<'a> {
    pub(super) fn new(logs: [&'a CallLog; 2], servers: &[String]) -> Self {
        let is_compared = |placed: &&PlacedCall| placed.call.kind != LoggedKind::Incidental;
        let runs: [Vec<_>; 2] = logs.map(|log| log.calls.iter().filter(is_compared).collect());
        let alike = runs[0]
            .iter()
            .zip(&runs[1])
            .take_while(|(one, other)| one.call.action == other.call.action)
            .count();
        let mut comparison = Self {
            runs,
            alike,
            has_equal_digests: logs[0].digest == logs[1].digest,
            names: ServerNames(servers.to_vec()),
        };
        // The end of a full log is not the end of its run.
        if logs.iter().zip(&comparison.runs).any(|(log, calls)| log.is_full() && calls.len() == alike) {
            comparison.runs.iter_mut().for_each(|calls| calls.truncate(alike));
        }
        comparison
    }

    /// Returns the first action that differs, or `None` if the programs act alike throughout.
    pub(super) fn first_action(&self) -> Option<Place> {
        if self.has_equal_digests {
            return None;
        }
        let Some(mut divergence) = self.divergence(self.alike) else { return Some(Place::BeyondRecord) };
        let before = &self.runs[0][self.alike.saturating_sub(EVENTS_BEFORE)..self.alike];
        divergence.before = before.iter().map(|placed| self.line(placed)).collect();
        let is_output =
            self.pair(self.alike).into_iter().flatten().all(|placed| placed.call.kind == LoggedKind::Output);
        Some(if is_output { Place::Output(divergence) } else { Place::Call(divergence) })
    }

    /// Returns the last differing results before the first differing action, latest first. Other nodes are left out,
    /// since they have acted alike until then.
    pub(super) fn last_inputs(&self) -> Vec<DifferingEvent> {
        let nodes: Vec<u64> = self.pair(self.alike).into_iter().flatten().map(|placed| placed.node).collect();
        let differs = |index: &usize| {
            let (one, other) = (self.runs[0][*index], self.runs[1][*index]);
            one.call.input != other.call.input && nodes.contains(&one.node)
        };
        (0..self.alike)
            .rev()
            .filter(differs)
            .take(INPUTS_MAX)
            .filter_map(|index| self.divergence(index))
            .collect()
    }

    fn pair(&self, index: usize) -> [Option<&'a PlacedCall>; 2] {
        self.runs.each_ref().map(|calls| calls.get(index).copied())
    }

    fn divergence(&self, index: usize) -> Option<DifferingEvent> {
        let pair = self.pair(index);
        // The earlier of the two calls is the one missing from the other run.
        let first = pair.into_iter().flatten().min_by_key(|placed| placed.time_us)?;
        let [one, other] = pair.map(|placed| placed.map_or(&[][..], |placed| &placed.call.data));
        let equal_bytes = one.iter().zip(other).take_while(|(one, other)| one == other).count();
        let [one, other] = pair.map(|placed| {
            placed.map(|placed| self.line(placed) + &data_line(&placed.call.data, equal_bytes))
        });
        Some(DifferingEvent {
            time_us: first.time_us,
            node: self.names.of(first.node),
            one,
            other,
            before: Vec::new(),
        })
    }

    fn line(&self, PlacedCall { time_us, node, call, .. }: &PlacedCall) -> String {
        let prefix = if call.kind == LoggedKind::Output { "output: " } else { CALL };
        format!("{prefix}{} {} at {}", self.names.of(*node), call.text, seconds(*time_us))
    }
}

/// Formats the data that a call's own line has no room for. Its first `equal_bytes` are the same in the other run.
fn data_line(data: &[u8], equal_bytes: usize) -> String {
    if data.is_empty() {
        return String::new();
    }
    if data.escape_ascii().count() <= SHOWN_CHARS_MAX {
        return format!("\n  all data: \"{}\"", data.escape_ascii());
    }
    let start = equal_bytes.saturating_sub(BYTES_BEFORE);
    let mut rest = data[start..].escape_ascii().map(char::from);
    let shown: String = rest.by_ref().take(SHOWN_CHARS_MAX).collect();
    format!("\n  data from byte {start}: \"{shown}\"{}", if rest.next().is_some() { "..." } else { "" })
}
