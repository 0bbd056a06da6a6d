//! Turns the results of monitors into verdicts and explanations, in the same way for all models.
//!
//! An explanation consists of sentences about operations, and of edges between them.

use std::fmt::Debug;

use crate::history::{Indexed, OpId, Operation};
use crate::phrases::{by, edge, real_time, steps};
use crate::recheck::{MonitorFailure, is_linearization, rechecked_verdict};
use crate::sort::sorted;
use crate::spec::{Monitor, MonitorVerdict, Spec};
use crate::verdict::{Edge, EdgeKind, LINEARIZABLE, Violation};

/// A proof that a history of the object `S` has no linearization. It names operations by their index.
pub(super) trait Refutation<S: Spec>: Debug {
    /// Returns the operations that prove the refutation, in any order.
    fn witness(&self) -> Vec<u32>;

    /// Returns true if the operations prove the refutation. Uses nothing that the monitor computed.
    fn holds(&self, spec: &S, operations: &[&Operation<S::Op, S::Ret>]) -> bool;

    /// Explains the anomaly that the refutation proves.
    fn explain(&self, explainer: &Explainer<'_, '_, S>) -> Violation;
}

/// An object whose monitor returns a linearization or a refutation. The verdict and the explanation follow from them.
pub(super) trait Linearize: Spec + Sized {
    type Refutation: Refutation<Self>;

    /// Returns a linearization, or the reason why there is none. The operations are in the order of their invocations.
    fn linearize(
        &self,
        operations: &[&Operation<Self::Op, Self::Ret>],
    ) -> Result<Vec<u32>, MonitorFailure<Self::Refutation>>;
}

impl<S: Linearize> Monitor<S> for S {
    fn decide(&self, operations: &[&Operation<S::Op, S::Ret>]) -> Option<MonitorVerdict> {
        rechecked_verdict(
            self.linearize(operations),
            |order| is_linearization(self, operations, order),
            |refutation| refutation.holds(self, operations),
            |refutation| {
                let mut witness = sorted(refutation.witness());
                witness.dedup();
                witness
            },
        )
    }

    fn explain(
        &self,
        key: &str,
        operations: &[Indexed<'_, S::Op, S::Ret>],
        _reduced: &[Indexed<'_, S::Op, S::Ret>],
    ) -> Option<Violation> {
        let bare: Vec<&Operation<S::Op, S::Ret>> =
            operations.iter().map(|(_, operation)| *operation).collect();
        match self.linearize(&bare) {
            Err(MonitorFailure::Refuted(refutation)) if refutation.holds(self, &bare) => {
                Some(refutation.explain(&Explainer { spec: self, key, operations }))
            }
            _ => None,
        }
    }
}

/// An anomaly in words.
pub(super) struct Explanation {
    /// The name of the anomaly in violations, for example `lost-update`.
    pub(super) kind: &'static str,
    /// The sentence that states the anomaly.
    pub(super) message: String,
    /// A cycle of edges, if the anomaly is one of order.
    pub(super) edges: Vec<Edge>,
    /// The steps of the argument. If empty, they follow from the edges or repeat the message.
    pub(super) steps: Vec<String>,
}

impl Explanation {
    /// Creates an explanation whose argument consists of sentences. Without any, the message is the argument.
    pub(super) fn from_steps(kind: &'static str, message: String, steps: Vec<String>) -> Self {
        Self { kind, message, edges: Vec::new(), steps }
    }

    /// Creates an explanation whose argument follows a cycle of edges.
    pub(super) fn from_cycle(kind: &'static str, message: String, edges: Vec<Edge>) -> Self {
        Self { kind, message, edges, steps: Vec::new() }
    }

    /// Explains that an operation saw a value whose write had failed. `saw` says so, as in `read x by process 1 shows 7`.
    /// `wrote` is the verb of the step that no other operation wrote the value; without it, the message is repeated.
    pub(super) fn written_by_failed(saw: &str, writer: &str, wrote: Option<&str>) -> Self {
        let message = format!("{saw} although {writer} had failed");
        let conclusion = match wrote {
            Some(wrote) => format!("{saw}, and no other operation {wrote} it"),
            None => message.clone(),
        };
        let premise = format!("{writer} failed, so it must never take effect");
        Self::from_steps("phantom", message, vec![premise, conclusion])
    }

    /// Returns the violation of `check` in the partition `key` that `operations` prove.
    pub(super) fn violation(self, check: &str, key: Option<&str>, operations: Vec<OpId>) -> Violation {
        let Self { kind, message, edges, steps: sentences } = self;
        let mut operations = sorted(operations);
        operations.dedup();
        assert!(!operations.is_empty(), "an anomaly has a witness");
        let steps = match (sentences.is_empty(), edges.is_empty()) {
            (false, _) => sentences,
            (true, false) => steps(&edges),
            (true, true) => vec![message.clone()],
        };
        let (check, kind, key) = (check.to_owned(), kind.to_owned(), key.map(str::to_owned));
        Violation { check, kind, key, message, operations, edges, steps, longest_order: Vec::new() }
    }
}

/// The operations of one partition that is not linearizable, and the means to describe them. Methods take operations
/// by their index.
pub(super) struct Explainer<'e, 'h, S: Spec> {
    pub(super) spec: &'e S,
    pub(super) key: &'e str,
    pub(super) operations: &'e [Indexed<'h, S::Op, S::Ret>],
}

impl<'h, S: Spec> Explainer<'_, 'h, S> {
    pub(super) fn operation(&self, index: u32) -> Indexed<'h, S::Op, S::Ret> {
        self.operations[index as usize]
    }

    fn id(&self, index: u32) -> OpId {
        self.operation(index).0
    }

    /// Describes an operation, for example `dequeue -> 3 by process 2`.
    pub(super) fn by(&self, index: u32) -> String {
        by(self.spec, self.operation(index).1)
    }

    /// Returns the edge between two operations of which the first returned before the second was invoked.
    pub(super) fn real_time(&self, from: u32, to: u32) -> Edge {
        real_time(self.spec, self.operation(from), self.operation(to))
    }

    /// Returns the edge from a write to an operation that observed it.
    pub(super) fn reads_from(&self, from: u32, to: u32, reason: String) -> Edge {
        edge(self.id(from), self.id(to), EdgeKind::ReadsFrom, reason, Vec::new())
    }

    /// Returns a precedence edge that `evidence` proves together with its two ends.
    pub(super) fn must_precede(&self, from: u32, to: u32, reason: String, evidence: &[u32]) -> Edge {
        let evidence = evidence.iter().map(|index| self.id(*index)).collect();
        edge(self.id(from), self.id(to), EdgeKind::MustPrecede, reason, evidence)
    }

    /// Explains that an operation saw the element of an insertion that began later. `verb` says how: `shows` or `took`.
    pub(super) fn premature(&self, insert: u32, reader: u32, verb: &str, element: &str) -> Explanation {
        let (inserts, reads) = (self.by(insert), self.by(reader));
        let message = format!("{reads} {verb} {element} although {inserts} began only afterwards");
        let saw = self.reads_from(insert, reader, format!("{reads} {verb} {element} of {inserts}"));
        Explanation::from_cycle("phantom", message, vec![self.real_time(reader, insert), saw])
    }

    /// Returns the violation of linearizability that `witness` proves.
    pub(super) fn violation(&self, explanation: Explanation, witness: &[u32]) -> Violation {
        let operations = witness.iter().map(|index| self.id(*index)).collect();
        explanation.violation(LINEARIZABLE, (!self.key.is_empty()).then_some(self.key), operations)
    }
}
