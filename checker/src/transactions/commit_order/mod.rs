//! Checks the isolation levels below snapshot isolation, which require a *commit order* rather than a serial order.
//!
//! A commit order is a total order of all committed transactions and all observed indeterminate ones, in which each
//! read observes a version installed by an earlier transaction. Each level also defines which transactions must be
//! visible to a read (Biswas and Enea, "On the Complexity of Checking Transactional Consistency", OOPSLA 2019). These
//! rules induce a graph of ordering constraints, which [`observations`] and [`list_order`] derive. The level holds if
//! the graph is acyclic, and any topological order is then a commit order.

mod causality;
mod constraints;
mod explain;
mod list_order;
mod observations;
mod sessions;
mod visibility;

use std::{mem, slice};

use super::graph::{DependencyGraph, EdgeList, label};
use super::history::{Datatype, TransactionHistory};
use super::shortest_cycle::{CycleShape, shortest_cycle};
use super::subgraph::Subgraph;
use super::temporal_order;
use super::write_index::WriteIndex;
use crate::history::OpId;
use crate::isolation::{ConsistencyLevel, CycleScope, IsolationLevel};
use crate::verdict::{StopSignal, Violation};
use constraints::{Constraints, VisibilityConstraint};
use explain::Explainer;
use list_order::ListOrder;
use observations::{NONE, Observations};
use sessions::Sessions;

/// The maximum number of cycles reported. Each comes from a different strongly connected component.
const CYCLES_MAX: usize = 16;

/// The result of looking for a commit order.
#[derive(Debug)]
pub(super) enum CommitOrder {
    /// A valid commit order.
    Found(Vec<OpId>),
    /// No commit order exists, as the given violations prove.
    Impossible(Vec<Violation>),
    /// The result is unknown, because a value was written more than once or the check was stopped.
    Undecided,
}

/// Finds a commit order that satisfies `level`, or the violations that rule one out.
pub(super) fn find(
    history: &TransactionHistory,
    level: ConsistencyLevel,
    stop: &StopSignal<'_>,
) -> CommitOrder {
    let writes = WriteIndex::new(history);
    // An order that attributes each element to an append that did not abort is a proof. A failure to find one is not, if
    // a read may show an aborted append of the same element.
    let may_mislead = level.base() == IsolationLevel::ReadUncommitted
        && history.datatype() == Datatype::ListAppend
        && writes.has_aborted_repeats();
    match find_with(history, level, writes, stop) {
        CommitOrder::Impossible(_) if may_mislead => {
            find_with(history, level, WriteIndex::new(history).counting_aborted(), stop)
        }
        result => result,
    }
}

/// Like [`find`], given the writes that reads may have observed.
fn find_with(
    history: &TransactionHistory,
    level: ConsistencyLevel,
    writes: WriteIndex,
    stop: &StopSignal<'_>,
) -> CommitOrder {
    let mut observations = Observations::new(history, level.base(), writes, stop);
    let (mut edges, mut nodes) = (EdgeList::default(), history.count());
    let lists = match history.datatype() {
        Datatype::ListAppend => Some(ListOrder::new(&mut observations)),
        Datatype::Register => {
            observations.observe_registers();
            None
        }
    };
    if let Some(lists) = &lists {
        lists.add_edges(&mut observations, &mut edges, &mut nodes);
    }
    let mut constraints = Constraints::new(&observations, lists.as_ref(), (&mut edges, &mut nodes));
    if observations.reads_are_committed() {
        add_read_dependencies(&observations, &mut constraints);
        add_constraints(&observations, &mut constraints);
    }
    let Constraints { ordering, missed, .. } = constraints;
    if level.scope() > CycleScope::Dependencies {
        let real_time = level.scope() == CycleScope::RealTimeOrder;
        temporal_order::add_edges(history, &observations.took_effect, real_time, &mut nodes, &mut edges);
    }
    if stop.ask() {
        return CommitOrder::Undecided;
    }
    let graph = DependencyGraph::new(nodes as usize, &mem::take(&mut edges));
    let sorted = graph.topological_order(u16::MAX);
    let is_cyclic = sorted.len() < nodes as usize;
    let violations =
        violations(&mut observations, lists.as_ref(), &ordering, &missed, is_cyclic.then_some(graph));
    if !violations.is_empty() {
        return CommitOrder::Impossible(violations);
    }
    if observations.is_ambiguous || stop.is_set() {
        return CommitOrder::Undecided;
    }
    let took_effect = |node: &u32| observations.took_effect.get(*node as usize) == Some(&true);
    CommitOrder::Found(sorted.into_iter().filter(took_effect).map(OpId).collect())
}

/// Adds a write-read edge from each transaction to every transaction that observed its writes.
fn add_read_dependencies(observations: &Observations<'_>, constraints: &mut Constraints<'_, '_>) {
    for id in observations.history.committed() {
        for read in observations.reads(id).iter().filter(|read| read.writer != NONE) {
            constraints.add_edge(read.writer, id, label::WR);
        }
    }
}

/// Adds the constraints that the isolation level imposes beyond read committed.
fn add_constraints(observations: &Observations<'_>, constraints: &mut Constraints<'_, '_>) {
    use IsolationLevel as Level;
    let level = observations.level;
    match level {
        Level::ReadCommitted => return,
        Level::ReadAtomic => return visibility::of_observed_transactions(observations, false, constraints),
        _ => {}
    }
    let sessions = &Sessions::new(observations);
    if level.implies(Level::BiswasEneaReadCommitted) || level == Level::MonotonicWrites {
        visibility::keep_session_order(observations, sessions, level == Level::MonotonicWrites, constraints);
    }
    match level {
        Level::MonotonicReads => visibility::of_earlier_reads(observations, sessions, constraints),
        Level::ReadYourWrites => visibility::of_own_writes(observations, sessions, constraints),
        Level::WritesFollowReads => {
            visibility::enforce_writes_follow_reads(observations, sessions, constraints)
        }
        Level::BiswasEneaReadCommitted => {
            visibility::of_observed_transactions(observations, true, constraints)
        }
        Level::BiswasEneaReadAtomic => {
            visibility::of_observed_transactions(observations, false, constraints);
            visibility::of_own_writes(observations, sessions, constraints);
        }
        Level::Causal => causality::of_all_causes(observations, sessions, constraints),
        _ => {}
    }
}

/// Explains why a history has no commit order, listing read anomalies first and then any cycles.
fn violations<'h>(
    observations: &mut Observations<'h>,
    lists: Option<&ListOrder<'h>>,
    ordering: &[VisibilityConstraint],
    missed: &[VisibilityConstraint],
    cyclic: Option<DependencyGraph>,
) -> Vec<Violation> {
    let (history, level, stop) = (observations.history, observations.level, observations.stop);
    let explainer = Explainer::new(observations, lists, ordering);
    let explained: Vec<_> = missed.iter().map(|constraint| explainer.missed(*constraint)).collect();
    let mut cycles = Vec::new();
    if let Some(graph) = cyclic {
        for component in Subgraph::whole(graph).components(u16::MAX).iter().take(CYCLES_MAX) {
            let cycle = shortest_cycle(slice::from_ref(component), history.count(), CycleShape::Any, stop);
            cycles.extend(cycle.map(|cycle| explainer.cycle(&cycle)));
        }
        if cycles.is_empty() {
            cycles.push(super::explain::stopped(
                "unexplained",
                &format!("the history violates {level}"),
                &[],
            ));
        }
    }
    for (read, transactions, how) in explained {
        observations.anomalies.missed(level, read, &transactions, &how);
    }
    let reported = mem::take(&mut observations.anomalies.reported).into_iter();
    let reported = reported.filter(|(anomaly, _)| anomaly.violates(level)).map(|(_, violation)| violation);
    reported.chain(cycles).collect()
}
