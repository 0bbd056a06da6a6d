//! The etcd model: keys with revisions and versions, ranges, conditional transactions, leases and compactions.
//!
//! ```text
//! put a 1 -> revision 2      put b 2 (indeterminate)      get a -> 1 at revision 3        the put of b created revision 3
//! ```
//!
//! Every response carries the store revision, so the order of completed requests is known (`schedule`). Each remaining
//! revision must then be matched to an indeterminate write (`search`). The store is empty at revision 1, and leases do
//! not expire.

mod compactions;
mod explain;
mod facts;
mod lookahead;
mod report;
mod schedule;
mod search;
mod store;

use std::sync::Arc;

use super::decided_outcome;
use super::refutation::Explanation;
use crate::format::{ETCD_REQUEST, Ending};
use crate::history::{History, OpId, Operation};
use crate::judged_history::JudgedHistory;
use crate::model::ModelDefinition;
use crate::models::interpretation::convert;
use crate::phrases::by_process;
use crate::render::Lane;
use crate::verdict::{
    Bounds, CheckOutcome, LINEARIZABLE, PartitionOutcome, Verdict, Violation, ViolationKind,
};
use crate::verify::NotProven;
use facts::{Branch, Fact};
use schedule::Schedule;

pub(crate) const ETCD: ModelDefinition = ModelDefinition {
    name: "etcd",
    aliases: &["etcd-robustness"],
    description: "the reports of etcd's robustness tests: revisions, ranges, transactions, leases and compactions",
    functions: &[ETCD_REQUEST],
    recognizes: |_| true,
    read: |recorded, _| Ok(Arc::new(EtcdHistory(convert(recorded, |_, raw| report::read(raw))?))),
};

/// A request to the store.
#[derive(Debug)]
struct EtcdRequest {
    /// A human-readable description of the request and its response.
    words: String,
    /// The branches through which the request can create a revision. Empty for a completed transaction, whose response
    /// shows which branch was taken.
    branches: Vec<Branch>,
    /// The lease that the request grants, or 0.
    grants: i64,
    /// The revision that the request compacts.
    compacts: Option<i64>,
}

/// The response to a request.
#[derive(Debug, PartialEq)]
enum EtcdResponse {
    /// The request was executed, with the observations and effects in `facts`.
    Executed {
        /// The revision of the store after the request.
        revision: i64,
        /// The past revision that a range query requested, if any.
        stale: Option<i64>,
        facts: Vec<Fact>,
    },
    /// A compaction or defragmentation succeeded. The report records no revision for either.
    Done,
    /// A compaction was rejected because its revision was already compacted.
    AlreadyCompacted,
    /// A compaction was rejected because the store had not reached its revision.
    FutureRevision,
    /// The response does not match the request.
    Mismatched,
}

type EtcdOperation = Operation<EtcdRequest, EtcdResponse>;

#[derive(Debug)]
struct EtcdHistory(History<EtcdRequest, EtcdResponse>);

/// Why a history did not pass: it is either invalid or undecided.
enum CheckFailure {
    Invalid(Box<Violation>),
    Undecided(String),
}

impl CheckFailure {
    /// Returns a violation. The last of `operations` is the one with the wrong result.
    fn invalid(kind: ViolationKind, message: String, operations: impl IntoIterator<Item = OpId>) -> Self {
        let explanation = Explanation::from_steps(kind, message, Vec::new());
        let operations: Vec<OpId> = operations.into_iter().collect();
        Self::Invalid(
            explanation.violation(LINEARIZABLE, None, operations.last().copied(), operations).into(),
        )
    }
}

impl EtcdHistory {
    /// Describes operation `id` and the process that invoked it.
    fn by(&self, id: OpId) -> String {
        by_process(&self.0.get(id).op.words, self.0.get(id).process)
    }

    fn decide(&self, bounds: &Bounds<'_>) -> Result<(), CheckFailure> {
        let schedule = Schedule::new(self)?;
        compactions::check(self)?;
        search::decide(&schedule, bounds)
    }
}

impl JudgedHistory for EtcdHistory {
    fn len(&self) -> usize {
        self.0.len()
    }

    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome {
        let is_executed =
            |operation: &EtcdOperation| matches!(operation.ret(), Some(EtcdResponse::Executed { .. }));
        let vacuous = (!self.0.operations().iter().any(is_executed))
            .then_some("no response has a revision: nothing to check");
        let mut outcome = decided_outcome(LINEARIZABLE, Vec::new(), Vec::new(), vacuous);
        match self.decide(bounds) {
            Ok(()) => drop(
                outcome.reason.get_or_insert("the requests were checked, the watches were not".to_owned()),
            ),
            Err(CheckFailure::Invalid(violation)) => {
                outcome = decided_outcome(LINEARIZABLE, vec![*violation], Vec::new(), None);
            }
            Err(CheckFailure::Undecided(reason)) => {
                (outcome.verdict, outcome.reason) = (Verdict::Unknown, Some(reason))
            }
        }
        let (operations, verdict) = (self.len(), outcome.verdict);
        outcome.partitions.push(PartitionOutcome {
            key: String::new(),
            operations,
            verdict,
            certificate: None,
        });
        outcome
    }

    fn describe(&self, id: OpId) -> String {
        self.0.get(id).op.words.clone()
    }

    fn ending(&self, id: OpId) -> Ending {
        Ending::from(&self.0.get(id).completion)
    }

    fn lane(&self, id: OpId) -> Lane {
        let Operation { process, invoked, returned, .. } = *self.0.get(id);
        Lane {
            id,
            process,
            words: self.describe(id),
            invoked,
            returned,
            failed: self.ending(id) == Ending::Fail,
        }
    }

    fn verify(&self, _: &CheckOutcome, _: &Bounds<'_>) -> Result<(), NotProven> {
        Err(NotProven::NoCertificates("the etcd model writes none"))
    }
}
