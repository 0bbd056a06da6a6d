//! Node naming. The simulator numbers nodes from `n1`, while Maelstrom's `--node-count` numbers them from `n0`.
//!
//! When numbering starts at `n0`, the simulator's last node becomes `n0` and all others keep their names. Programs
//! never see the simulator's name for that node, so replacing the name in a result cannot alter program output.

use squall_engine::facts::{Finding, ServerEventKind, TraceStep};
use squall_engine::trial::{RunResult, RunSpec};

/// Maps between simulator node numbers and the node names that programs see.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Names {
    /// The number at which node names start: 0 for `n0`, or 1 for `n1`.
    pub(crate) first: u64,
    pub(crate) nodes: u64,
}

impl Names {
    pub(super) fn count(self) -> usize {
        usize::try_from(self.nodes).expect("few nodes")
    }

    /// Returns the program-visible name for a simulator node number.
    pub(super) fn of(self, node: u64) -> String {
        format!("n{}", if self.first == 0 { node % self.nodes } else { node })
    }

    /// Returns all node names in numerical order.
    pub(super) fn all(self) -> Vec<String> {
        (self.first..self.first + self.nodes).map(|number| format!("n{number}")).collect()
    }

    /// Returns the simulator node number for a program-visible name.
    pub(super) fn number(self, name: &str) -> Option<u64> {
        let number: u64 = name.strip_prefix('n')?.parse().ok()?;
        let exists = (self.first..self.first + self.nodes).contains(&number);
        exists.then_some(if number == 0 { self.nodes } else { number })
    }

    /// Returns a hint to append to the error message for an unknown node name.
    pub(super) fn advice(self, name: &str) -> String {
        if name != "n0" {
            return String::new();
        }
        format!(
            "; the nodes are named from n1, and with --node-count {} from n0, as in Maelstrom",
            self.nodes
        )
    }

    /// Translates the node names in the plan's `lost_messages` to simulator names.
    pub(crate) fn to_world<T: Clone>(self, plan: &RunSpec<T>) -> RunSpec<T> {
        let mut plan = plan.clone();
        let ends = plan.lost_messages.iter_mut().flat_map(|message| [&mut message.from, &mut message.to]);
        ends.filter(|name| self.first == 0 && *name == "n0")
            .for_each(|name| *name = format!("n{}", self.nodes));
        plan
    }

    /// Translates the node names in a run result to the names that the programs use.
    pub(crate) fn rename(self, outcome: &mut RunResult) {
        if self.first != 0 {
            return;
        }
        let last = format!("n{}", self.nodes);
        let rename = |text: &mut String| replace_name(text, &last);
        let RunResult { findings, faults, lines, node_events, nodes, node_states, trace, .. } = outcome;
        nodes.iter_mut().chain(node_states).for_each(rename);
        for event in node_events {
            if let ServerEventKind::Reported { kind, detail } = &mut event.what
                && kind != "log"
            {
                rename(detail);
            }
        }
        for finding in &mut findings.0 {
            match finding {
                Finding::Violation { violation, .. } => {
                    violation.steps.iter_mut().chain([&mut violation.message]).for_each(rename)
                }
                Finding::Gap { words, .. }
                | Finding::Undecided { words }
                | Finding::TooLittle { words }
                | Finding::Note { words } => rename(words),
                Finding::Suspicion(suspicion) => rename(&mut suspicion.message),
                Finding::Assertion(_)
                | Finding::Contradiction { .. }
                | Finding::Disagreement { .. }
                | Finding::LeaderPattern(_)
                | Finding::Tests(_) => {}
            }
        }
        for fault in faults {
            fault.targets.iter_mut().chain([&mut fault.description]).for_each(rename);
        }
        for line in lines {
            line.node.iter_mut().for_each(rename);
            if let (serde_json::Value::String(text), "info") = (&mut line.value, line.kind) {
                rename(text);
            }
        }
        for entry in trace {
            let breach = (entry.what == TraceStep::Breach).then_some(&mut entry.detail);
            entry.peer.iter_mut().chain([&mut entry.node]).chain(breach).for_each(rename);
        }
    }
}

/// Replaces whole-word occurrences of `name` with `n0`. Quoted names come from program output and are left unchanged.
fn replace_name(text: &mut String, name: &str) {
    let is_part = |letter: char| letter.is_alphanumeric() || letter == '"';
    let is_word =
        |at: &usize| !text[..*at].ends_with(is_part) && !text[at + name.len()..].starts_with(is_part);
    let places: Vec<usize> = text.rmatch_indices(name).map(|(at, _)| at).filter(is_word).collect();
    places.into_iter().for_each(|at| text.replace_range(at..at + name.len(), "n0"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_node_of_the_world_has_another_name() {
        let names = Names { first: 0, nodes: 3 };
        assert_eq!([1, 2, 3].map(|node| names.of(node)), ["n1", "n2", "n0"]);
        assert_eq!(["n0", "n2", "n3"].map(|name| names.number(name)), [Some(3), Some(2), None]);
        let mut text = String::from("n3 sent a message to \"n3\"; split n1,n3 | n30 in3");
        replace_name(&mut text, "n3");
        assert_eq!(text, "n0 sent a message to \"n3\"; split n1,n0 | n30 in3");
    }
}
