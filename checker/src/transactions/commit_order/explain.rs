//! Explains why one transaction must precede another in every commit order, citing the transactions that prove it.

use std::collections::VecDeque;

use super::super::explain;
use super::super::graph::label;
use super::super::history::{Datatype, StepEffect};
use super::super::read_anomalies::{ObservedRead, describe_read};
use super::super::shortest_cycle::TransactionEdge;
use super::constraints::VisibilityConstraint;
use super::list_order::ListOrder;
use super::observations::{NONE, Observations, VersionRead};
use super::sessions::Sessions;
use crate::hash::HashMap;
use crate::history::OpId;
use crate::isolation::{Anomaly, CycleScope, IsolationLevel};
use crate::phrases::edge;
use crate::verdict::{Edge, EdgeKind, Violation};

/// Builds explanations for commit order edges.
pub(super) struct Explainer<'a, 'h> {
    observations: &'a Observations<'h>,
    lists: Option<&'a ListOrder<'h>>,
    /// The visibility constraints that order two transactions.
    ordering: &'a [VisibilityConstraint],
}

/// The explanation of an edge, and the supporting transactions other than its two endpoints.
type EdgeReason = (String, Vec<u32>);

impl<'a, 'h> Explainer<'a, 'h> {
    pub(super) fn new(
        observations: &'a Observations<'h>,
        lists: Option<&'a ListOrder<'h>>,
        ordering: &'a [VisibilityConstraint],
    ) -> Self {
        Self { observations, lists, ordering }
    }

    /// Returns the violation that a cycle of transactions proves.
    pub(super) fn cycle(&self, cycle: &[TransactionEdge]) -> Violation {
        let has = |labels: u16| cycle.iter().any(|edge| edge.label & labels != 0);
        let scope = match () {
            () if has(label::REAL_TIME) => CycleScope::RealTimeOrder,
            () if has(label::SESSION) => CycleScope::SessionOrder,
            () => CycleScope::Dependencies,
        };
        // Up to read committed, only the strong variants have session or real-time edges.
        let has_constraints = self.observations.level > IsolationLevel::ReadCommitted;
        let anomaly = match () {
            () if has_constraints && has(!(label::WW | label::WR)) => {
                Anomaly::MissedWrite(self.observations.level)
            }
            () if has(label::WR) => Anomaly::G1c(scope),
            () => Anomaly::G0(scope),
        };
        let edges = explain::from_lowest(cycle).into_iter().map(|edge| self.explain(edge)).collect();
        let violation = explain::from_edges(self.observations.history, anomaly, None, edges);
        let forced = cycle.iter().filter(|edge| edge.label == label::FORCED);
        match forced.filter_map(|edge| self.constraint(edge.from, edge.to)).collect::<Vec<_>>()[..] {
            // Without the one read that missed a visible write, there is no cycle.
            [only] => violation.with_wrong_operation(Some(OpId(only.reader))),
            _ => violation,
        }
    }

    /// Returns the constraint of a read that observed `to` although `from` was also visible to it.
    fn constraint(&self, from: u32, to: u32) -> Option<VisibilityConstraint> {
        self.ordering
            .iter()
            .copied()
            .find(|constraint| constraint.seen == from && constraint.read.writer == to)
    }

    fn explain(&self, transaction_edge: TransactionEdge) -> Edge {
        let TransactionEdge { from, to, label } = transaction_edge;
        let (kind, found) = match label {
            label::WR => (EdgeKind::WriteRead, self.read_dependency(from, to)),
            label::WW => (EdgeKind::WriteWrite, self.order_of_appends(from, to)),
            label::SESSION => {
                let process = self.observations.history.stored(from).process;
                let reason = format!("process {process} had finished T{from} when it issued T{to}");
                (EdgeKind::Process, Some((reason, Vec::new())))
            }
            label::REAL_TIME => {
                (EdgeKind::RealTime, Some((format!("T{from} had finished before T{to} began"), Vec::new())))
            }
            label::FORCED => (EdgeKind::MustPrecede, self.explain_constraint(from, to)),
            label::READ_BEFORE => (EdgeKind::MustPrecede, self.read_before(from, to)),
            _ => unreachable!("an edge between transactions has one of these labels"),
        };
        let Some((reason, evidence)) = found else { panic!("no reason for {transaction_edge:?}") };
        edge(OpId(from), OpId(to), kind, reason, evidence.into_iter().map(OpId).collect())
    }

    /// Explains an edge caused by a read that observed `to` although `from` was also visible to it.
    fn explain_constraint(&self, from: u32, to: u32) -> Option<EdgeReason> {
        let constraint = self.constraint(from, to)?;
        let read = describe_read(
            self.observations.history,
            constraint.read.key,
            self.observations.observed(constraint.read),
        );
        let (why, mut evidence) = self.why(constraint);
        evidence.push(constraint.reader);
        evidence.retain(|id| ![from, to].contains(id));
        let (reader, missed) = (constraint.reader, self.missed_value(constraint));
        Some((
            format!("T{reader} {read}, which T{to} wrote, not as the {missed} of T{from}, although {why}"),
            evidence,
        ))
    }

    /// Explains that the process of `to` had observed `from` before it issued `to`.
    fn read_before(&self, from: u32, to: u32) -> Option<EdgeReason> {
        let history = self.observations.history;
        let process = history.stored(to).process;
        let observes = |id: &u32| self.observations.reads(*id).iter().any(|read| read.writer == from);
        let reader = (0..to).find(|id| history.stored(*id).process == process && observes(id))?;
        let (reason, _) = self.read_dependency(from, reader)?;
        Some((format!("{reason}, before process {process} issued T{to}"), vec![reader]))
    }

    /// Explains a read that missed a visible write. Returns the read, the witness transactions, and the clause that
    /// follows the read's description in the message.
    pub(super) fn missed(&self, constraint: VisibilityConstraint) -> (ObservedRead<'h>, Vec<u32>, String) {
        let VisibilityConstraint { reader, read, seen } = constraint;
        let observed = ObservedRead { reader, key: read.key, observed: self.observations.observed(read) };
        if self.observations.level == IsolationLevel::WritesFollowReads {
            let process = self.observations.history.stored(reader).process;
            return (
                observed,
                vec![reader, seen],
                format!("which process {process} wrote only later, in T{seen}"),
            );
        }
        let missed = self.missed_value(constraint);
        let (why, mut transactions) = self.why(constraint);
        transactions.retain(|id| ![seen, reader].contains(id));
        transactions.insert(0, seen);
        transactions.extend([reader].into_iter().filter(|reader| *reader != seen));
        (observed, transactions, format!("without the {missed} of T{seen}, although {why}"))
    }

    /// Formats the value that the read should have observed.
    fn missed_value(&self, VisibilityConstraint { read, seen, .. }: VisibilityConstraint) -> String {
        let history = self.observations.history;
        let observed = self.observations.observed(read);
        let mut writes = history.write_steps(seen, read.key);
        let missed = match self.lists {
            Some(lists) => writes.find(|append| !lists.holds(observed, *append)),
            None => writes.next_back(),
        };
        missed.map_or_else(String::new, |step| history.value(history.written_value(step)).to_string())
    }

    /// Explains why a transaction must be visible to a read, and returns the intermediate transactions that prove it.
    fn why(&self, VisibilityConstraint { reader, read, seen }: VisibilityConstraint) -> EdgeReason {
        let observations = self.observations;
        let process = observations.history.stored(reader).process;
        let observes = |id: u32| observations.reads(id).iter().any(|read| read.writer == seen);
        match observations.level {
            IsolationLevel::MonotonicReads => {
                let is_before = |earlier: &&VersionRead| earlier.key == read.key && earlier.step < read.step;
                let shows = |id: &u32| {
                    let mut earlier = observations.reads(*id).iter().filter(is_before);
                    observations.history.stored(*id).process == process
                        && earlier.any(|earlier| self.shows(*earlier, seen))
                };
                let earlier = (0..=reader).rev().find(shows).unwrap_or(reader);
                (format!("process {process} had observed T{seen} in T{earlier}"), vec![earlier])
            }
            IsolationLevel::Causal => self.path(seen, reader),
            _ if observes(reader) => (format!("it observed T{seen}"), Vec::new()),
            _ => (format!("process {process} had issued T{seen} before"), Vec::new()),
        }
    }

    /// Returns true if `read` observed any write by transaction `id`, even if later writes followed it.
    fn shows(&self, read: VersionRead, id: u32) -> bool {
        let observed = self.observations.observed(read);
        let mut writes = self.observations.history.write_steps(id, read.key);
        read.writer == id
            || self.lists.is_some_and(|lists| writes.any(|append| lists.holds(observed, append)))
    }

    /// Describes the shortest path of session and reads-from edges between two transactions, and returns the
    /// intermediate transactions.
    fn path(&self, from: u32, to: u32) -> EdgeReason {
        let sessions = Sessions::new(self.observations);
        let mut next: HashMap<u32, u32> = HashMap::default();
        let mut agenda = VecDeque::from([to]);
        while let Some(id) = agenda.pop_front().filter(|id| *id != from) {
            let causes = self.observations.reads(id).iter().map(|read| read.writer);
            for cause in
                causes.chain([sessions.previous[id as usize]]).filter(|cause| *cause != NONE && *cause != to)
            {
                next.entry(cause).or_insert_with(|| {
                    agenda.push_back(cause);
                    id
                });
            }
        }
        let path: Vec<u32> =
            std::iter::successors(next.get(&from).copied(), |id| next.get(id).copied()).collect();
        let between = path[..path.len().saturating_sub(1)].to_vec();
        let by: Vec<String> = between.iter().map(|id| format!("T{id}")).collect();
        let how = if by.is_empty() { String::new() } else { format!(" via {}", by.join(", ")) };
        (format!("T{from} led to T{to}{how}"), between)
    }

    /// Explains that `to` observed a version that `from` wrote.
    fn read_dependency(&self, from: u32, to: u32) -> Option<EdgeReason> {
        let history = self.observations.history;
        let read = self.observations.reads(to).iter().find(|read| read.writer == from)?;
        let StepEffect::Read(observed) = history.effect(history.steps[read.step as usize]) else {
            return None;
        };
        let (verb, value) = match history.datatype() {
            Datatype::Register => ("wrote", observed.last().copied()),
            Datatype::ListAppend => {
                let mut appends = history.write_steps(from, read.key).rev();
                let seen =
                    appends.find(|append| self.lists.is_some_and(|lists| lists.holds(observed, *append)));
                ("appended", seen.map(|append| history.written_value(append)))
            }
        };
        let (value, name) = (history.value(value?), history.key(read.key));
        let read = describe_read(history, read.key, observed);
        Some((format!("T{from} {verb} {value} to {name}, and T{to} {read}"), Vec::new()))
    }

    /// Explains a write dependency: a key's longest read contains an element appended by `from`, while an element
    /// appended by `to` comes later or is absent.
    fn order_of_appends(&self, from: u32, to: u32) -> Option<EdgeReason> {
        let (history, lists) = (self.observations.history, self.lists?);
        for step in
            history.steps(from).iter().filter(|step| matches!(history.effect(**step), StepEffect::Write(_)))
        {
            let longest = lists.longest[step.key as usize].read;
            let position = |append: &u32| lists.position(*append);
            let Some(first) = history
                .write_steps(from, step.key)
                .filter(|append| position(append) != NONE)
                .min_by_key(position)
            else {
                continue;
            };
            let behind =
                history.write_steps(to, step.key).filter(|append| position(append) > position(&first));
            let Some(later) = behind.min_by_key(position) else { continue };
            let (own, other) =
                (history.value(history.written_value(first)), history.value(history.written_value(later)));
            let (name, reader) = (history.key(step.key), longest.reader);
            let read = describe_read(history, step.key, longest.observed);
            if position(&later) != NONE {
                let reason =
                    format!("T{from} appended {own} to {name} and T{to} {other}, and T{reader} {read}");
                return Some((reason, vec![reader]));
            }
            let reason = format!(
                "T{reader} {read}, with the {own} of T{from} but without the {other} that T{to} appended"
            );
            return Some(self.with_proof_of_effect(to, reason, vec![reader]));
        }
        None
    }

    /// If transaction `id` is indeterminate, extends the explanation with the read which proves that it took effect.
    fn with_proof_of_effect(&self, id: u32, reason: String, mut evidence: Vec<u32>) -> EdgeReason {
        let (history, lists) = (self.observations.history, self.lists);
        if history.is_committed(id) {
            return (reason, evidence);
        }
        let seen = history.step_range(id).find_map(|at| {
            let append = u32::try_from(at).expect("steps fit into 32 bits");
            let lists = lists.filter(|lists| lists.position(append) != NONE)?;
            Some((lists.longest[history.steps[at].key as usize].read, history.written_value(append)))
        });
        let (read, value) = seen.expect("an indeterminate transaction has edges only if a read observed it");
        evidence.push(read.reader);
        let (observed, value) = (describe_read(history, read.key, read.observed), history.value(value));
        (format!("{reason} (it took effect: T{} {observed}, with its {value})", read.reader), evidence)
    }
}
