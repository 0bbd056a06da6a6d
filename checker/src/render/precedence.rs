//! Builds a counterexample's precedence graph with petgraph and exports it as Graphviz DOT.
//!
//! Operations get the same letters as in the text rendering. Keys and values are untrusted input, so every character
//! that is special to Graphviz must be escaped.

use petgraph::dot::{Config, Dot};
use petgraph::graph::{DiGraph, NodeIndex};

use super::letters::{Letters, letter};
use super::{Lane, escape, label, sentence, title};
use crate::history::OpId;
use crate::phrases::brief;
use crate::sort::SharedSort;
use crate::verdict::{CheckKind, EdgeKind, Violation};

/// The maximum number of operations in a graph. Larger graphs are unreadable.
const OPERATIONS_MAX: usize = 100;
/// The maximum number of edges in a graph. A cycle has one edge per operation, and real-time order has a few.
const EDGES_MAX: usize = 4 * OPERATIONS_MAX;
/// The maximum label length in characters, before escaping. Graphviz rejects strings over 16 KiB.
const CHARACTERS_MAX: usize = 1_000;
/// The width of operation and edge labels, in columns.
const LABEL_COLUMNS: usize = 40;
/// The width of the caption, in columns.
const CAPTION_COLUMNS: usize = 90;

/// A graph of a violation's operations, with an edge from each operation to those that must follow it.
///
/// The edges are the violation's [cycle](Violation::edges). For a linearizability violation without a cycle, they show
/// real-time order instead. The graph holds at most 100 operations, and the caption says if any were omitted.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PrecedenceGraph {
    /// The graph, with the label of each operation and each edge.
    graph: DiGraph<String, String>,
    caption: String,
}

impl PrecedenceGraph {
    /// Builds the graph for a violation. Calls `lane` to get each operation's details.
    pub fn new(violation: &Violation, lane: &dyn Fn(OpId) -> Lane) -> Self {
        let (shown, is_complete) = shown_operations(violation);
        let lanes: Vec<Lane> = shown.iter().map(|id| lane(*id)).collect();
        let letters = Letters::new(&lanes);
        let mut graph = DiGraph::new();
        for (number, lane) in lanes.iter().enumerate() {
            graph.add_node(operation_label(number, lane));
        }
        let node = |id: OpId| shown.binary_search(&id).ok().map(NodeIndex::new);
        for edge in &violation.edges {
            if let (Some(from), Some(to)) = (node(edge.from), node(edge.to))
                && graph.edge_count() < EDGES_MAX
            {
                let reason = letters.replace(&edge.reason, Some([edge.from, edge.to]));
                graph.add_edge(from, to, lines(&[label(edge.kind), &reason], LABEL_COLUMNS));
            }
        }
        // Other checks may allow an order that contradicts real time.
        if violation.edges.is_empty() && violation.is_from(CheckKind::Linearizable) {
            add_real_time(&mut graph, &lanes);
        }
        let mut caption =
            lines(&[title(violation).trim_end(), &sentence(&violation.message)], CAPTION_COLUMNS);
        if !is_complete || graph.edge_count() == EDGES_MAX {
            let counts = format!("{} operations and {} edges", graph.node_count(), graph.edge_count());
            caption += &format!("The graph is too large; it shows only the first {counts}.\n");
        }
        Self { graph, caption }
    }

    /// Returns a graph without operations, for a history that has no violation.
    pub fn empty() -> Self {
        Self { graph: DiGraph::new(), caption: "No violation was found.\n".to_owned() }
    }

    /// Returns the graph in DOT format. Render it with `dot -Tsvg`.
    pub fn to_dot(&self) -> String {
        // Petgraph escapes node and edge labels this way, but does not write a graph label.
        let caption = self.caption.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\l");
        let content = Dot::with_config(&self.graph, &[Config::GraphContentOnly]);
        format!(
            "digraph {{\n    label = \"{caption}\"\n    labelloc = t\n    node [ shape = box ]\n    edge [ fontsize = 11 ]\n{content}}}\n"
        )
    }
}

/// Returns the operations to show, in ascending order, and whether they are all of the violation's operations. A cycle
/// that is too long is truncated to a prefix, so the graph stays connected.
fn shown_operations(violation: &Violation) -> (Vec<OpId>, bool) {
    let ends = violation.edges.iter().flat_map(|edge| [edge.from, edge.to]);
    let (mut shown, mut is_complete) = (Vec::new(), true);
    for id in ends.chain(violation.operations.iter().copied()) {
        if shown.contains(&id) {
            continue;
        }
        if shown.len() == OPERATIONS_MAX {
            is_complete = false;
            break;
        }
        shown.push(id);
    }
    shown.sort_shared();
    (shown, is_complete)
}

fn operation_label(number: usize, lane: &Lane) -> String {
    let ending = match lane.returned {
        _ if lane.failed => ", failed",
        None => ", indeterminate",
        Some(_) => "",
    };
    let heading = format!("{}: process {}{ending}", letter(number), lane.process);
    lines(&[&heading, &brief(&lane.words)], LABEL_COLUMNS)
}

/// Adds the real-time order edges, omitting those implied by transitivity.
fn add_real_time(graph: &mut DiGraph<String, String>, lanes: &[Lane]) {
    // A failed operation is not part of any order.
    let precedes = |one: &Lane, other: &Lane| {
        !one.failed && !other.failed && one.returned.is_some_and(|returned| returned < other.invoked)
    };
    for (from, first) in lanes.iter().enumerate() {
        for (to, second) in lanes.iter().enumerate() {
            let is_between = |between: &Lane| precedes(first, between) && precedes(between, second);
            if precedes(first, second) && !lanes.iter().any(is_between) && graph.edge_count() < EDGES_MAX {
                graph.add_edge(
                    NodeIndex::new(from),
                    NodeIndex::new(to),
                    label(EdgeKind::RealTime).to_owned(),
                );
            }
        }
    }
}

/// Wraps paragraphs into label lines. Also escapes ampersands, because Graphviz decodes entities such as `&lt;`.
fn lines(paragraphs: &[&str], columns: usize) -> String {
    let mut text = String::new();
    for paragraph in paragraphs {
        let mut paragraph = escape(paragraph);
        if let Some((end, _)) = paragraph.char_indices().nth(CHARACTERS_MAX) {
            paragraph.replace_range(end.., "…");
        }
        let mut used = 0;
        for word in paragraph.split(' ') {
            let width = word.chars().count();
            if used > 0 && used + 1 + width > columns {
                text.push('\n');
                used = 0;
            } else if used > 0 {
                text.push(' ');
                used += 1;
            }
            text += &word.replace('&', "&amp;");
            used += width;
        }
        text.push('\n');
    }
    text
}
