//! The machine-readable cycle that proves a violation: each operation must precede the next, and the last must precede
//! the first.
//!
//! ```json
//! {"kind": "cycle", "nodes": [4, 8],
//!  "edges": [{"from": 4, "to": 8, "why": "real-time", "evidence": []},
//!            {"from": 8, "to": 4, "why": "must-precede", "evidence": [2]}]}
//! ```
//!
//! Operations are numbered in invocation order. [`Cycle::is_cycle_of`] validates the parts that need no specification;
//! a [`crate::Certificate`] proves the verdict itself.

use serde::{Deserialize, Serialize};

use crate::certificate::ProvenAnomaly;
use crate::history::{History, OpId};
use crate::verdict::{Edge, EdgeKind, Violation};

pub use crate::certificate::CycleEdge;

/// A cycle of precedence edges between operations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename = "cycle")]
pub struct Cycle {
    /// The operations, in cycle order.
    pub nodes: Vec<OpId>,
    /// The edge from each operation to the next, and from the last to the first.
    pub edges: Vec<CycleEdge>,
}

impl Violation {
    /// Returns the cycle that proves the violation; `None` if the violation is not about the order of operations.
    pub fn cycle(&self) -> Option<Cycle> {
        let cycle_edge = |edge: &Edge| CycleEdge {
            from: edge.from,
            to: edge.to,
            kind: edge.kind,
            evidence: edge.evidence.clone(),
        };
        let edges: Vec<CycleEdge> = self.edges.iter().map(cycle_edge).collect();
        let nodes: Vec<OpId> = edges.iter().map(|edge| edge.from).collect();
        (!edges.is_empty()).then_some(Cycle { nodes, edges })
    }
}

impl From<&ProvenAnomaly> for Violation {
    fn from(proven: &ProvenAnomaly) -> Self {
        let edge = |edge: &CycleEdge| Edge {
            from: edge.from,
            to: edge.to,
            kind: edge.kind,
            reason: String::new(),
            evidence: edge.evidence.clone(),
        };
        Self {
            key: proven.key.clone(),
            operations: proven.transactions.clone(),
            edges: proven.edges.iter().map(edge).collect(),
            ..Self::new("", &proven.kind, "")
        }
    }
}

impl From<&Violation> for ProvenAnomaly {
    fn from(violation: &Violation) -> Self {
        Self {
            kind: violation.kind.clone(),
            key: violation.key.clone(),
            transactions: violation.operations.clone(),
            edges: violation.cycle().map_or_else(Vec::new, |cycle| cycle.edges),
        }
    }
}

impl Cycle {
    /// Returns true if the edges form a cycle over operations in `history`, and the real-time and session-order edges
    /// agree with it. Other edges are not checked.
    pub fn is_cycle_of<O, R>(&self, history: &History<O, R>) -> bool {
        let exists = |id: &OpId| id.index() < history.len();
        let closed =
            self.edges.iter().zip(self.edges.iter().cycle().skip(1)).all(|(edge, next)| edge.to == next.from);
        closed
            && !self.edges.is_empty()
            && self.nodes.iter().eq(self.edges.iter().map(|edge| &edge.from))
            && self.edges.iter().all(|edge| {
                let all_exist = exists(&edge.from) && exists(&edge.to) && edge.evidence.iter().all(exists);
                all_exist
                    && match edge.kind {
                        EdgeKind::RealTime => history.get(edge.from).precedes(history.get(edge.to)),
                        EdgeKind::Process => history.get(edge.from).process == history.get(edge.to).process,
                        _ => true,
                    }
            })
    }
}
