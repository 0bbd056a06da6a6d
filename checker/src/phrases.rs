//! Shared formatting for explanations: operations, precedence edges and proof steps.

use crate::history::{Indexed, OpId, Operation, ProcessId};
use crate::operation_list::OperationList;
use crate::spec::Spec;
use crate::verdict::{Edge, EdgeKind, Violation};

/// The maximum length of a description in characters. Longer ones are elided in the middle.
const CHARACTERS_MAX: usize = 160;

/// Elides the middle of a very long string.
pub(crate) fn brief(text: &str) -> String {
    elided(text, CHARACTERS_MAX)
}

/// Elides the middle of a string that has more than `characters_max` characters.
///
/// A list is cut between its elements, and other text between its words, because a part of a number reads as another
/// number. Only a word that fills half of the room is cut within.
pub fn elided(text: &str, characters_max: usize) -> String {
    let count = text.chars().count();
    if count <= characters_max {
        return text.to_owned();
    }
    let offset = |nth: usize| text.char_indices().nth(nth).map_or(text.len(), |(at, _)| at);
    let (head, tail) = (&text[..offset(characters_max / 2)], &text[offset(count - characters_max / 2)..]);
    let is_break = |letter: char| !letter.is_alphanumeric() && !"-._".contains(letter);
    let head = match head.rfind(',').filter(|at| *at >= head.len() / 2) {
        Some(comma) => &head[..=comma],
        None => Some(head.trim_end_matches(|letter| !is_break(letter)))
            .filter(|kept| !kept.is_empty())
            .unwrap_or(head),
    };
    let tail = match tail.find(',').filter(|at| *at <= tail.len() / 2) {
        Some(comma) => return format!("{} …{}", head.trim_end(), &tail[comma..]),
        None => Some(tail.trim_start_matches(|letter| !is_break(letter)))
            .filter(|kept| !kept.is_empty())
            .unwrap_or(tail),
    };
    format!("{} … {}", head.trim_end(), tail.trim_start())
}

/// Adds the process to the description of an operation.
pub(crate) fn by_process(description: &str, process: ProcessId) -> String {
    format!("{} by process {process}", brief(description))
}

/// Describes an operation and its process, for example `append k3 9 by process 2`.
pub(crate) fn by<S: Spec>(spec: &S, operation: &Operation<S::Op, S::Ret>) -> String {
    by_process(&spec.describe(&operation.op, operation.ret()), operation.process)
}

/// Describes an operation without its return value, for example `read k3 by process 5`.
pub(crate) fn asked_by<S: Spec>(spec: &S, operation: &Operation<S::Op, S::Ret>) -> String {
    by_process(&spec.describe(&operation.op, None), operation.process)
}

/// Builds the real-time edge stating that `from` returned before `to` was invoked.
pub(crate) fn real_time<S: Spec>(
    spec: &S,
    from: (OpId, &Operation<S::Op, S::Ret>),
    to: (OpId, &Operation<S::Op, S::Ret>),
) -> Edge {
    debug_assert!(from.1.precedes(to.1), "the operations are not in real-time order");
    let reason = format!("{} finished before {} began", by(spec, from.1), by(spec, to.1));
    edge(from.0, to.0, EdgeKind::RealTime, reason, Vec::new())
}

/// Returns a precedence edge.
pub(crate) fn edge(from: OpId, to: OpId, kind: EdgeKind, reason: String, evidence: Vec<OpId>) -> Edge {
    Edge { from, to, kind, reason, evidence }
}

/// Formats an edge as one step of an explanation.
pub(crate) fn step(edge: &Edge) -> String {
    format!("{}, so {} comes before {}", edge.reason, edge.from, edge.to)
}

/// The prefix of the explanation step that says when the history became impossible.
pub(crate) const IMPOSSIBLE: &str = "the history becomes impossible once ";

/// Adds a step saying that the history became impossible at `stamp`, if one of the violation's operations returned
/// then.
pub(crate) fn impossible_since(violation: &mut Violation, operations: &dyn OperationList, stamp: u64) {
    let named: Vec<usize> = violation.operations.iter().filter_map(|id| operations.position(*id)).collect();
    let Some(last) = named.iter().rfind(|at| operations.outline(**at).returned == Some(stamp)) else {
        return;
    };
    let by = |at: usize| by_process(&operations.describe(at), operations.outline(at).process);
    let mut words = by(*last);
    if named.iter().any(|at| at != last && by(*at) == words) {
        words = format!("{} {words}", operations.id(*last));
    }
    violation.steps.push(format!("{IMPOSSIBLE}{words} has returned, whatever follows"));
}

/// Describes an operation like [`by`], adding its id if another operation has the same description.
pub(crate) fn by_of<'h, S: Spec>(
    spec: &S,
    (id, operation): Indexed<'h, S::Op, S::Ret>,
    others: impl Iterator<Item = &'h Operation<S::Op, S::Ret>>,
) -> String {
    let words = by(spec, operation);
    let several = others.filter(|other| by(spec, other) == words).count() > 1;
    if several { format!("{id} {words}") } else { words }
}

/// The prefix of the concluding step in a cycle explanation.
pub(crate) const TOGETHER: &str = "together ";

/// Formats a cycle of edges as the steps of an explanation.
pub(crate) fn steps(edges: &[Edge]) -> Vec<String> {
    let mut steps: Vec<String> = edges.iter().map(step).collect();
    if let Some(first) = edges.first() {
        let mut round = first.from.to_string();
        for edge in edges {
            round += &format!(" < {}", edge.to);
        }
        steps.push(format!("{TOGETHER}{round}: no order of these operations is possible"));
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::elided;

    #[test]
    fn an_elided_list_has_only_whole_elements() {
        let elements: Vec<String> = (0..40).map(|nth| (10_007 + 977 * nth).to_string()).collect();
        for separator in [", ", ",", " "] {
            for characters_max in 20..120 {
                let shown = elided(&format!("[{}]", elements.join(separator)), characters_max);
                let mut numbers =
                    shown.split(|letter: char| !letter.is_ascii_digit()).filter(|one| !one.is_empty());
                assert!(numbers.all(|number| elements.iter().any(|element| element == number)), "{shown}");
                assert!(
                    shown.starts_with("[10007") && shown.ends_with("48110]") && shown.contains('…'),
                    "{shown}"
                );
            }
        }
        assert_eq!(elided("[1, 22, 333, 4444, 55555, 6]", 24), "[1, 22, 333, …, 55555, 6]");
        assert_eq!(elided(&"é".repeat(9), 4), "éé … éé");
    }
}
