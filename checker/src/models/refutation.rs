//! Converts monitor results into verdicts and explanations, uniformly for all models.
//!
//! An explanation consists of statements about operations and of precedence edges between them.

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::certificate;
use crate::history::{Indexed, OpId, Operation};
use crate::phrases::{by, edge, real_time, steps};
use crate::recheck::{MonitorFailure, is_linearization, rechecked_verdict};
use crate::sort::{sorted, sorted_unique};
use crate::spec::{Monitor, MonitorVerdict, Spec};
use crate::verdict::{Edge, EdgeKind, LINEARIZABLE, Violation, ViolationKind};

/// A proof that a history is not linearizable with respect to `S`. Operations are identified by index.
///
/// Certificates store the serialized form, so it must stay readable, and `CERTIFICATES.md` must describe it.
pub(super) trait Refutation<S: Spec>: Debug + Serialize + DeserializeOwned {
    /// Returns the operations that prove the refutation, in any order. `holds` may assume that only these exist.
    fn witness(&self) -> Vec<u32>;

    /// Verifies the refutation against `operations`, without relying on anything that the monitor computed.
    fn holds(&self, spec: &S, operations: &[&Operation<S::Op, S::Ret>]) -> bool;

    /// Explains the anomaly that the refutation proves.
    fn explain(&self, explainer: &Explainer<'_, '_, S>) -> Violation;
}

/// Returns a refutation in the form that a certificate stores.
pub(super) fn certified<S: Spec>(refutation: &impl Refutation<S>) -> Option<certificate::Refutation> {
    let size = sorted_unique(refutation.witness()).len();
    Some(certificate::Refutation { size, pattern: serde_json::to_value(refutation).ok()? })
}

/// Returns true if `proof` is a refutation of type `R` that holds. See [`Monitor::confirms`].
pub(super) fn confirms<S: Spec, R: Refutation<S>>(
    spec: &S,
    operations: &[&Operation<S::Op, S::Ret>],
    proof: &certificate::Refutation,
) -> bool {
    let Ok(refutation) = R::deserialize(&proof.pattern) else { return false };
    let witness = sorted_unique(refutation.witness());
    witness.len() == proof.size
        && witness.iter().all(|index| (*index as usize) < operations.len())
        && refutation.holds(spec, operations)
}

/// A model with a specialized algorithm that returns a linearization or a refutation. The verdict and explanation are
/// derived from that result.
pub(super) trait Linearize: Spec + Sized {
    type Refutation: Refutation<Self>;

    /// Returns a linearization, or the reason why none was found. `operations` are sorted by invocation time.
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
            |refutation| sorted_unique(refutation.witness()),
        )
    }

    fn refute(&self, operations: &[&Operation<S::Op, S::Ret>]) -> Option<certificate::Refutation> {
        let Err(MonitorFailure::Refuted(refutation)) = self.linearize(operations) else { return None };
        refutation.holds(self, operations).then(|| certified(&refutation))?
    }

    fn confirms(&self, operations: &[&Operation<S::Op, S::Ret>], proof: &certificate::Refutation) -> bool {
        confirms::<S, S::Refutation>(self, operations, proof)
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

/// A human-readable explanation of an anomaly.
pub(super) struct Explanation {
    /// The violation kind, for example `lost-update`.
    pub(super) kind: ViolationKind,
    /// A one-sentence summary of the anomaly.
    pub(super) message: String,
    /// The precedence cycle, for ordering anomalies.
    pub(super) edges: Vec<Edge>,
    /// The proof steps. If empty, they are derived from the edges or the message.
    pub(super) steps: Vec<String>,
}

impl Explanation {
    /// Creates an explanation from a list of proof steps. If there are none, the message serves as the proof.
    pub(super) fn from_steps(kind: ViolationKind, message: String, steps: Vec<String>) -> Self {
        Self { kind, message, edges: Vec::new(), steps }
    }

    /// Creates an explanation whose proof is a precedence cycle.
    pub(super) fn from_cycle(kind: ViolationKind, message: String, edges: Vec<Edge>) -> Self {
        Self { kind, message, edges, steps: Vec::new() }
    }

    /// Explains a read of a value whose write failed. `saw` describes the read, as in `read x by process 1 shows 7`.
    /// `wrote` is the verb for the final step, "no other operation wrote it"; if `None`, that step repeats the message.
    pub(super) fn written_by_failed(saw: &str, writer: &str, wrote: Option<&str>) -> Self {
        let message = format!("{saw} although {writer} had failed");
        let conclusion = match wrote {
            Some(wrote) => format!("{saw}, and no other operation {wrote} it"),
            None => message.clone(),
        };
        let premise = format!("{writer} failed, so it must never take effect");
        Self::from_steps(ViolationKind::Phantom, message, vec![premise, conclusion])
    }

    /// Converts this explanation into a violation of `check` on partition `key`, with `operations` as the witness.
    /// `wrong` is the one whose result is impossible; see [`Violation::with_wrong_operation`].
    pub(super) fn violation(
        self,
        check: &str,
        key: Option<&str>,
        wrong: Option<OpId>,
        operations: Vec<OpId>,
    ) -> Violation {
        let Self { kind, message, edges, steps: sentences } = self;
        let mut operations = sorted(operations);
        operations.dedup();
        assert!(!operations.is_empty(), "an anomaly has a witness");
        let steps = match (sentences.is_empty(), edges.is_empty()) {
            (false, _) => sentences,
            (true, false) => steps(&edges),
            (true, true) => vec![message.clone()],
        };
        let (check, kind, key) = (check.to_owned(), kind.name().to_owned(), key.map(str::to_owned));
        Violation { check, kind, key, message, operations, edges, steps, longest_order: Vec::new() }
            .with_wrong_operation(wrong)
    }
}

/// Builds explanations for a non-linearizable partition. Methods take operations by index.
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

    /// Returns a real-time edge: `from` returned before `to` was invoked.
    pub(super) fn real_time(&self, from: u32, to: u32) -> Edge {
        real_time(self.spec, self.operation(from), self.operation(to))
    }

    /// Returns the edge from a write to an operation that observed it.
    pub(super) fn reads_from(&self, from: u32, to: u32, reason: String) -> Edge {
        edge(self.id(from), self.id(to), EdgeKind::ReadsFrom, reason, Vec::new())
    }

    /// Returns a precedence edge from `from` to `to`, supported by the additional operations in `evidence`.
    pub(super) fn must_precede(&self, from: u32, to: u32, reason: String, evidence: &[u32]) -> Edge {
        let evidence = evidence.iter().map(|index| self.id(*index)).collect();
        edge(self.id(from), self.id(to), EdgeKind::MustPrecede, reason, evidence)
    }

    /// Explains an operation that observed an element before its insertion began. `verb` is `shows` or `took`.
    pub(super) fn premature(&self, insert: u32, reader: u32, verb: &str, element: &str) -> Explanation {
        let (inserts, reads) = (self.by(insert), self.by(reader));
        let message = format!("{reads} {verb} {element} although {inserts} began only afterwards");
        let saw = self.reads_from(insert, reader, format!("{reads} {verb} {element} of {inserts}"));
        Explanation::from_cycle(ViolationKind::Phantom, message, vec![self.real_time(reader, insert), saw])
    }

    /// Returns the operation that returned last, of those that have a result. The results are possible until then.
    pub(super) fn last_returned(&self, indices: &[u32]) -> Option<u32> {
        let completed = indices.iter().copied().filter(|index| self.operation(*index).1.ret().is_some());
        completed.max_by_key(|index| self.operation(*index).1.returned)
    }

    /// Builds the linearizability violation that `witness` proves, in which `wrong` has the impossible result.
    pub(super) fn violation(
        &self,
        explanation: Explanation,
        wrong: Option<u32>,
        witness: &[u32],
    ) -> Violation {
        let operations = witness.iter().map(|index| self.id(*index)).collect();
        let key = (!self.key.is_empty()).then_some(self.key);
        explanation.violation(LINEARIZABLE, key, wrong.map(|index| self.id(index)), operations)
    }
}
