//! A violation, with the operations, the write or the ids that it is about.

use std::collections::BTreeSet;

use squall_checker::{CheckKind, Edge, EdgeKind, SharedSort, Violation, ViolationKind};
use squall_engine::facts::{Finding, QuotedLine, TraceEvent};

use super::assertion::FailedAssertion;
use super::replicas::ReplicaDifference;
use super::write_trace::WriteTrace;
use super::{Ending, RecordedOperation, RecordedRun};

/// The maximum number of operations shown in the explanation steps and the sequence diagram.
pub(crate) const OPERATIONS_MAX: usize = 4;

pub(crate) struct Failure<'a> {
    pub(crate) run: &'a RecordedRun<'a>,
    pub(crate) violation: &'a Violation,
    /// The violation's operations, with the offending one last.
    pub(crate) named: Vec<&'a RecordedOperation>,
    /// A write, and the later operation that failed to observe it.
    pub(crate) missed: Option<(&'a RecordedOperation, &'a RecordedOperation)>,
    /// The write that the violation is about, if its value can be traced.
    pub(crate) write: Option<WriteTrace<'a>>,
    pub(crate) assertion: Option<FailedAssertion<'a>>,
    pub(crate) difference: Option<ReplicaDifference<'a>>,
}

impl<'a> Failure<'a> {
    pub(crate) fn new(run: &'a RecordedRun<'a>, violation: &'a Violation) -> Self {
        let missed = if run.has_programs {
            MissedWrite::observed(run, violation)
        } else {
            MissedWrite::from_violation(violation)
        };
        let write = WriteTrace::new(run, violation);
        Self {
            run,
            violation,
            named: named_operations(run, violation).into_iter().map(|id| &run.operations[id]).collect(),
            missed: missed.and_then(|missed| missed.operations(run)),
            assertion: if write.is_none() { FailedAssertion::new(run, violation) } else { None },
            difference: ReplicaDifference::new(run, violation),
            write,
        }
    }

    pub(crate) fn is_hang(&self) -> bool {
        self.violation.is(ViolationKind::Hang)
    }

    /// Returns true if the trace covers the violation's operations, so that an event which it lacks did not happen.
    pub(crate) fn is_traced_throughout(&self) -> bool {
        let cuts = &self.run.outcome.cuts;
        let operations =
            || self.named.iter().copied().chain(self.write.as_ref().map(|write| write.disputed.write));
        cuts.earlier.is_none_or(|cut| operations().all(|one| one.invoked_us > cut.at_us))
            && cuts
                .later
                .is_none_or(|cut| operations().all(|one| one.ended_us.unwrap_or(one.invoked_us) < cut.at_us))
    }

    /// Returns true if the violation was seen in the servers' logs or data, rather than by a client.
    pub(crate) fn is_internal(&self) -> bool {
        [CheckKind::LogRule, CheckKind::Settled, CheckKind::Suspicion]
            .into_iter()
            .any(|check| self.violation.is_from(check))
    }

    /// Returns the exit of a program that the violation is. That of a test command belongs to an operation instead.
    pub(crate) fn exit(&self) -> Option<&'a TraceEvent> {
        let is_exit = self.violation.is(ViolationKind::Exit) && self.violation.operations.is_empty();
        if is_exit && self.run.has_programs { Some(self.run.breach()?.1) } else { None }
    }

    /// Returns true if the violation is the exit of a program, or the panic of a Rust node.
    pub(crate) fn has_exited(&self) -> bool {
        self.exit().is_some() || self.violation.is_from(CheckKind::Panic)
    }

    /// Returns the two lines of a violation that the servers' logs prove.
    pub(crate) fn quoted_lines(&self) -> Option<&'a [QuotedLine; 2]> {
        self.run.outcome.findings.0.iter().find_map(|finding| match finding {
            Finding::Contradiction { kind, lines } if *kind == self.violation.kind => Some(lines),
            _ => None,
        })
    }

    /// Returns the missed write, or else the acknowledged writes among the violation's operations.
    pub(crate) fn writes(&self) -> Vec<&'a RecordedOperation> {
        let is_acknowledged = |one: &&RecordedOperation| {
            one.ending == Ending::Answered && one.result.is_none() && one.answer.is_some()
        };
        // If only a read has shown that a write took effect, the violation names that read in its place.
        let disputed = self.write.as_ref().map(|trace| &trace.disputed);
        let unnamed = disputed.filter(|disputed| !disputed.is_own_witness()).map(|disputed| disputed.write);
        match unnamed.or(self.missed.map(|(write, _)| write)) {
            Some(write) => vec![write],
            None => self.named.iter().copied().filter(is_acknowledged).collect(),
        }
    }

    /// Returns the operation with the incorrect result.
    pub(crate) fn reader(&self) -> Option<&'a RecordedOperation> {
        let traced = self.write.as_ref().map(|write| write.disputed.reader);
        traced.or(self.missed.map(|(_, reader)| reader)).or(self.named.last().copied())
    }

    /// Returns the server that exited or sent the incorrect response.
    pub(crate) fn server(&self) -> Option<&'a str> {
        match self.exit() {
            Some(exit) => Some(&exit.node),
            None => Some(&self.reader()?.answer.as_ref()?.server),
        }
    }

    /// Returns the time at which the failure became visible.
    pub(crate) fn at_us(&self) -> u64 {
        let logged_us = self.quoted_lines().map(|[_, later]| later.time_us);
        let answered_us = self.reader().and_then(|reader| reader.ended_us);
        self.exit().map(|exit| exit.time).or(logged_us).or(answered_us).unwrap_or(u64::MAX)
    }

    /// Returns a time after which the failure needs no further faults.
    pub(crate) fn decided_us(&self) -> u64 {
        self.write.as_ref().and_then(WriteTrace::erased_us).unwrap_or_else(|| self.at_us())
    }
}

/// The history indexes of a write and of a later operation that failed to observe it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MissedWrite {
    pub(crate) write: usize,
    pub(crate) reader: usize,
}

impl MissedWrite {
    pub(crate) fn operations<'a>(
        self,
        run: &'a RecordedRun<'_>,
    ) -> Option<(&'a RecordedOperation, &'a RecordedOperation)> {
        run.operations.get(self.write).zip(run.operations.get(self.reader))
    }

    /// Like [`from_violation`](Self::from_violation), but not if the later operation is a plain write. The two are then
    /// in the wrong order, which only a third operation shows.
    fn observed(run: &RecordedRun<'_>, violation: &Violation) -> Option<Self> {
        Self::from_violation(violation)
            .filter(|missed| run.operations.get(missed.reader).is_some_and(|reader| run.observes(reader)))
    }

    /// Returns the missed write if the violation is an operation that did not observe a write completed before it
    /// started.
    pub(crate) fn from_violation(violation: &Violation) -> Option<Self> {
        let misses = |kind| matches!(kind, EdgeKind::MustPrecede | EdgeKind::ReadWrite);
        let missed = violation.edges.iter().find(|edge| {
            let is_complete = |real: &Edge| {
                matches!(real.kind, EdgeKind::RealTime | EdgeKind::Process)
                    && (real.from, real.to) == (edge.to, edge.from)
            };
            misses(edge.kind) && violation.edges.iter().any(is_complete)
        })?;
        Some(Self { write: missed.to.index(), reader: missed.from.index() })
    }
}

/// Returns the ids of a violation's operations, with the offending operation last.
pub(crate) fn named_operations(run: &RecordedRun<'_>, violation: &Violation) -> Vec<usize> {
    let mut ids: Vec<usize> =
        violation.operations.iter().map(|id| id.index()).filter(|id| *id < run.operations.len()).collect();
    // Among the operations missing from the longest legal order, the first to complete is the offending one.
    let order: BTreeSet<usize> = violation.longest_order.iter().map(|step| step.operation.index()).collect();
    let left = ids.iter().copied().filter(|id| !order.is_empty() && !order.contains(id));
    let answered = left.filter(|id| run.operations[*id].ending == Ending::Answered);
    let misfit = answered.min_by_key(|id| run.operations[*id].ended_us);
    ids.sort_shared_by_key(|id| (Some(*id) == misfit, *id));
    ids
}

/// Returns the ids of the operations to show in the steps and the sequence diagram, with the offending operation last.
pub(crate) fn shown_operations(run: &RecordedRun<'_>, violation: &Violation) -> Vec<usize> {
    if let Some(MissedWrite { write, reader }) = MissedWrite::observed(run, violation) {
        return vec![write, reader];
    }
    let mut ids = named_operations(run, violation);
    if let Some(assertion) = FailedAssertion::new(run, violation) {
        return assertion.operations.into_iter().take(OPERATIONS_MAX - 1).chain(ids).collect();
    }
    // A wrong total references only the read. In a short run, also show the updates that started before the read
    // completed.
    if let [read] = ids[..]
        && (violation.is_from(CheckKind::Convergence) || violation.is_from(CheckKind::Bank))
    {
        let begun =
            run.operations.partition_point(|one| Some(one.invoked_us) < run.operations[read].ended_us);
        let updates: Vec<usize> = (0..begun).filter(|id| run.operations[*id].result.is_none()).collect();
        if updates.len() < OPERATIONS_MAX {
            return [updates, ids].concat();
        }
    }
    ids.split_off(ids.len().saturating_sub(OPERATIONS_MAX))
}
