//! The precedence graph of a counterexample, as a graph of petgraph and in Graphviz's language DOT.
//!
//! Operations have the same letters as in the text of the violation. Keys and values come from users' files, so no character of
//! them may have a meaning for Graphviz.

use petgraph::dot::{Config, Dot};
use petgraph::graph::{DiGraph, NodeIndex};

use super::letters::{Letters, letter};
use super::{Lane, escape, label, sentence, title};
use crate::history::OpId;
use crate::phrases::brief;
use crate::sort::SharedSort;
use crate::verdict::{EdgeKind, LINEARIZABLE, Violation};

/// The largest number of operations of a graph. A drawing with more cannot be read.
const OPERATIONS_MAX: usize = 100;
/// The largest number of edges of a graph. A cycle has as many edges as operations, and real-time order a few times as many.
const EDGES_MAX: usize = 4 * OPERATIONS_MAX;
/// The largest number of characters of a label, before it is escaped. Graphviz refuses texts of more than 16 KiB.
const CHARACTERS_MAX: usize = 1_000;
/// The width of the label of an operation or an edge, in columns.
const LABEL_COLUMNS: usize = 40;
/// The width of the caption, in columns.
const CAPTION_COLUMNS: usize = 90;

/// The operations of a violation, with an edge from each one to those that must come after it.
///
/// The edges are the violation's [cycle](Violation::edges). If a violation of linearizability has none, they show which operation
/// returned before which other one was invoked. The graph has at most 100 operations, and its caption says if it lacks any.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PrecedenceGraph {
    /// The graph, with the label of each operation and each edge.
    graph: DiGraph<String, String>,
    caption: String,
}

impl PrecedenceGraph {
    /// Builds the graph of a violation. Calls `lane` for the parts of each operation.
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
        if violation.edges.is_empty() && violation.check == LINEARIZABLE {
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

    /// Writes the graph in DOT. `dot -Tsvg` draws it.
    pub fn to_dot(&self) -> String {
        // Petgraph escapes the labels of nodes and edges in the same way, but writes none for the graph.
        let caption = self.caption.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\l");
        let content = Dot::with_config(&self.graph, &[Config::GraphContentOnly]);
        format!(
            "digraph {{\n    label = \"{caption}\"\n    labelloc = t\n    node [ shape = box ]\n    edge [ fontsize = 11 ]\n{content}}}\n"
        )
    }
}

/// Returns the operations of the graph in ascending order, and true if these are all operations of the violation. If a cycle is
/// too long to show, its beginning is kept, so that the graph stays connected.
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

/// Adds an edge from each operation to those that were invoked after it had returned, unless it follows from other such edges.
fn add_real_time(graph: &mut DiGraph<String, String>, lanes: &[Lane]) {
    // A failed operation has no place in any order.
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

/// Writes paragraphs as the lines of a label. Graphviz would read `&lt;` as one character, so ampersands are escaped too.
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
