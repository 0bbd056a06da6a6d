//! Checks a history against serializability or a snapshot-based level, and reports what that implies for other levels.
//!
//! Dependency cycles refute levels, and a topological order may prove one. The remaining levels are decided by search,
//! strongest first: a stronger level has more edges, so its search is shorter, and its order also proves the weaker
//! levels.

use std::{mem, slice};

use super::cycles::ScopeComponents;
use super::dependencies::Dependencies;
use super::event_search::{Answer, EventSearch};
use super::explain_edges::EdgeExplainer;
use super::graph::DependencyGraph;
use super::history::{Datatype, TransactionHistory};
use super::shortest_cycle::TransactionEdge;
use super::subgraph::Subgraph;
use super::write_index::WriteIndex;
use super::{IsolationOutcome, STOPPED, cycles, explain, list_versions, outcome, register_versions};
use super::{serial_order_search, temporal_order, verdict, verify, witness};
use crate::certificate::{Proof, Reduction};
use crate::history::OpId;
use crate::isolation::{Anomaly, ConsistencyLevel, CycleScope, IsolationLevel, LevelStatus, LevelStatuses};
use crate::sort::SharedSort;
use crate::verdict::{Bounds, StopSignal, Verdict, Violation};

/// The maximum number of cycles reported. Each comes from a different strongly connected component.
const CYCLES_MAX: usize = 16;
/// A search at a stronger level that would also prove the requested one gets `1 / HELPFUL_SHARE` of the step budget.
const HELPFUL_SHARE: u64 = 16;
/// The step budget for a search that only refines the report on other levels. Enough for a few hundred transactions.
const OPTIONAL_SEARCH_STEPS_MAX: u64 = 10_000;
/// The step budget per transaction for the initial backtracking search for a serial order.
const PLACING_STEPS: u64 = 256;
/// Histories with more transactions than this try the serial order search first, even if all values are unique.
const LONG_HISTORY: usize = 16_384;

/// Checks a history against a level that has an exact decision procedure.
pub(super) fn run(
    history: &TransactionHistory,
    level: ConsistencyLevel,
    bounds: &Bounds<'_>,
    stop: &StopSignal<'_>,
) -> IsolationOutcome {
    let dependencies = match history.datatype() {
        Datatype::ListAppend => list_versions::infer(history, stop),
        Datatype::Register => register_versions::infer(history, stop),
    };
    let levels = LevelStatuses::unknown(level);
    IsolationCheck { history, level, bounds, stop, dependencies, levels, orders: Vec::new(), gave_up: false }
        .run()
}

/// The working state for checking one history against one isolation level.
struct IsolationCheck<'h> {
    history: &'h TransactionHistory,
    level: ConsistencyLevel,
    bounds: &'h Bounds<'h>,
    stop: &'h StopSignal<'h>,
    dependencies: Dependencies<'h>,
    levels: LevelStatuses,
    /// The verified transaction orders and the isolation level that each proves, strongest level first.
    orders: Vec<(ConsistencyLevel, Vec<OpId>)>,
    /// True if the search hit a resource limit at the weakest level that would prove the requested one.
    gave_up: bool,
}

impl IsolationCheck<'_> {
    fn run(mut self) -> IsolationOutcome {
        let Dependencies { took_effect, nodes, edges, .. } = &mut self.dependencies;
        temporal_order::add_edges(self.history, took_effect, self.history.has_times(), nodes, edges);
        if self.stop.ask() {
            return self.outcome(Vec::new());
        }
        let nodes = self.dependencies.nodes;
        let graph = DependencyGraph::new(nodes as usize, &mem::take(&mut self.dependencies.edges));
        let sorted = graph.topological_order(u16::MAX);
        let widest =
            if self.history.has_times() { CycleScope::RealTimeOrder } else { CycleScope::SessionOrder };
        if sorted.len() == nodes as usize
            && self.dependencies.anomalies.kinds.is_empty()
            && self.prove(ConsistencyLevel::serial(widest), self.dependencies.effective_transactions(&sorted))
        {
            return self.outcome(Vec::new());
        }
        let graph = Subgraph::whole(graph);
        // The inference attributes each element to an append that did not abort, which read uncommitted does not require.
        let may_mislead = self.history.datatype() == Datatype::ListAppend
            && self.dependencies.writes.as_ref().is_some_and(WriteIndex::has_aborted_repeats);
        let mut is_open = false;
        for anomaly in &self.dependencies.anomalies.kinds {
            if may_mislead && *anomaly == Anomaly::DuplicateElements {
                self.levels.mark_violated(Anomaly::AbortedRead);
                is_open = true;
            } else {
                self.levels.mark_violated(*anomaly);
            }
        }
        let may_abort =
            |node: u32| may_mislead || (node < self.history.count() && !self.history.is_committed(node));
        let components = ScopeComponents::new(&graph);
        is_open |= cycles::mark_violated_levels(&components, &mut self.levels, may_abort);
        self.decide_weaker_levels(&components, is_open);
        for scope in cycles::SCOPES.into_iter().rev().filter(|scope| *scope <= widest) {
            self.find_serial_order(&graph, scope);
            self.find_snapshot_order(scope);
        }
        if self.levels.status_of(self.level) == LevelStatus::Violated {
            self.bounds.progress.inspect(|progress| progress.violate());
        }
        let violations = self.violations(&components);
        self.outcome(violations)
    }

    /// Replays `order` in the verifier. If it proves `level`, marks the level as satisfied and returns true.
    fn prove(&mut self, level: ConsistencyLevel, order: Vec<OpId>) -> bool {
        let is_proof = verify::order_of_level(self.history, level, &order, self.bounds).is_ok();
        if is_proof {
            self.levels.mark_held(level);
            self.orders.push((level, order));
        }
        is_proof
    }

    /// Returns an order that proves the requested level.
    fn proof_of_level(&self) -> Option<&Vec<OpId>> {
        self.orders.iter().find(|(level, _)| level.implies(self.level)).map(|(_, order)| order)
    }

    /// Returns true if the requested level is undecided, or if it holds but still needs a certificate.
    fn is_unfinished(&self) -> bool {
        match self.levels.status_of(self.level) {
            LevelStatus::Unknown => true,
            LevelStatus::Holds => self.bounds.certificates && self.proof_of_level().is_none(),
            LevelStatus::Violated => false,
        }
    }

    /// Returns the weakest serial or snapshot level for which a valid order also proves the requested level.
    fn weakest_proof(&self) -> ConsistencyLevel {
        let family =
            if self.needs_serial_order() { ConsistencyLevel::serial } else { ConsistencyLevel::snapshot };
        family(self.level.scope_of_proof())
    }

    /// Returns the step budget for a search at `level`.
    fn steps_max(&self, level: ConsistencyLevel) -> u64 {
        let steps_max = self.bounds.steps_max;
        let is_serial = level == ConsistencyLevel::serial(level.scope());
        match self.is_unfinished() && level.implies(self.level) {
            true if level == self.weakest_proof() => steps_max,
            true => steps_max / HELPFUL_SHARE,
            false if self.needs_serial_order() && is_serial => steps_max / HELPFUL_SHARE,
            false => steps_max.min(OPTIONAL_SEARCH_STEPS_MAX),
        }
    }

    fn find_serial_order(&mut self, graph: &Subgraph, scope: CycleScope) {
        let (level, labels) = (ConsistencyLevel::serial(scope), cycles::labels_of_scope(scope));
        if self.levels.status_of(level) != LevelStatus::Unknown
            || self.prove(
                level,
                self.dependencies.effective_transactions(&graph.graph.topological_order(labels)),
            )
            || self.history.datatype() == Datatype::ListAppend
        {
            return;
        }
        let (history, steps_max) = (self.history, self.steps_max(level));
        let Dependencies { writes, took_effect, .. } = &self.dependencies;
        let writes = writes.as_ref().expect("the inference keeps its index");
        // If many writes store the same value, most orders are valid and the serial order search is fastest.
        let can_place = writes.repeated().next().is_some() || history.len() > LONG_HISTORY;
        let place = |steps_max: u64| {
            if !can_place {
                return Answer::Undecided;
            }
            let graph = &graph.split(slice::from_ref(&graph.original), labels)[0].graph;
            serial_order_search::search(history, writes, took_effect, graph, steps_max, self.stop)
        };
        let mut answer = place(steps_max.min(PLACING_STEPS * history.len() as u64));
        if answer == Answer::Undecided {
            answer = self.event_search(level).search(steps_max);
        }
        if answer == Answer::Undecided {
            answer = place(steps_max);
        }
        self.record(level, answer);
    }

    fn find_snapshot_order(&mut self, scope: CycleScope) {
        let level = ConsistencyLevel::snapshot(scope);
        let helps = self.is_unfinished() && level.implies(self.level);
        let is_wanted = match self.levels.status_of(level) {
            LevelStatus::Unknown if self.levels.status_of(self.level) == LevelStatus::Unknown && helps => {
                true
            }
            LevelStatus::Unknown => scope == CycleScope::Dependencies,
            LevelStatus::Holds => helps,
            LevelStatus::Violated => false,
        };
        if is_wanted && self.can_search() {
            let answer = self.event_search(level).search(self.steps_max(level));
            self.record(level, answer);
        }
    }

    /// Returns true if the history can be decided by searching for an order of begin and commit events
    /// ([`EventSearch`]).
    fn can_search(&self) -> bool {
        let Dependencies { anomalies, unknown_order, .. } = &self.dependencies;
        anomalies.kinds.is_empty()
            && (self.history.datatype() == Datatype::Register || unknown_order.is_none())
    }

    fn event_search(&self, level: ConsistencyLevel) -> EventSearch<'_> {
        let writes = self.dependencies.writes.as_ref().expect("the inference keeps its index");
        EventSearch {
            history: self.history,
            writes,
            level,
            bytes_max: self.bounds.memory_bytes_max,
            stop: self.stop,
        }
    }

    fn record(&mut self, level: ConsistencyLevel, answer: Answer<OpId>) {
        match answer {
            Answer::Found(order) => {
                let is_proof = self.prove(level, order);
                debug_assert!(is_proof, "the verifier accepts the order of a search");
            }
            Answer::Impossible if level == ConsistencyLevel::serial(level.scope()) => {
                self.levels.mark_violated(Anomaly::NoSerialOrder(level.scope()));
            }
            Answer::Impossible => self.levels.mark_broken(level),
            Answer::Undecided => self.gave_up |= level == self.weakest_proof(),
        }
    }

    /// Decides the levels that need no serial order. Such a level holds if every key's version order is known and the
    /// graph has no cycle that the level forbids. If `is_open` is true, read uncommitted is left undecided.
    fn decide_weaker_levels(&mut self, components: &ScopeComponents, is_open: bool) {
        let Dependencies { anomalies, unknown_order, .. } = &self.dependencies;
        let unreliable = [Anomaly::Internal, Anomaly::IncompatibleOrder];
        if unknown_order.is_some()
            || self.history.datatype() == Datatype::Register
            || unreliable.iter().any(|anomaly| anomalies.kinds.contains(anomaly))
        {
            return;
        }
        let is_unknown =
            |levels: &LevelStatuses, level: IsolationLevel| levels.status(level) == LevelStatus::Unknown;
        if is_unknown(&self.levels, IsolationLevel::SnapshotIsolation) && self.can_order_writes(components) {
            self.levels.mark_held(IsolationLevel::SnapshotIsolation.into());
        }
        for level in
            [IsolationLevel::ReadAtomic, IsolationLevel::ReadCommitted, IsolationLevel::ReadUncommitted]
        {
            if is_unknown(&self.levels, level) && !(is_open && level == IsolationLevel::ReadUncommitted) {
                self.levels.mark_held(level.into());
            }
        }
    }

    /// Returns true if no two unordered writes to the same key lie in the same strongly connected component. Any order
    /// of the components then yields a version order.
    fn can_order_writes(&self, components: &ScopeComponents) -> bool {
        let mut component_of = vec![0usize; self.dependencies.nodes as usize];
        for (number, component) in (1..).zip(components.get(CycleScope::Dependencies)) {
            for node in &component.original {
                component_of[*node as usize] = number;
            }
        }
        let writes = self.dependencies.unordered_writes.iter();
        let mut writes: Vec<(u32, usize, u32)> = writes
            .map(|(key, id)| (*key, component_of[*id as usize], *id))
            .filter(|(_, component, _)| *component > 0)
            .collect();
        writes.sort_shared();
        writes.dedup();
        !writes.windows(2).any(|pair| (pair[0].0, pair[0].1) == (pair[1].0, pair[1].1))
    }

    /// Explains the anomalies that violate the requested level.
    fn violations(&self, components: &ScopeComponents) -> Vec<Violation> {
        let (history, level) = (self.history, self.level);
        if self.levels.status_of(level) != LevelStatus::Violated {
            return Vec::new();
        }
        // A fractured read also closes a cycle, which makes a better explanation.
        let is_reported = |anomaly: Anomaly| {
            level.forbids(anomaly) && anomaly != Anomaly::MissedWrite(IsolationLevel::ReadAtomic)
        };
        let of_reads = self.dependencies.anomalies.reported.iter();
        let mut violations: Vec<Violation> = of_reads
            .filter(|(anomaly, _)| is_reported(*anomaly))
            .map(|(_, violation)| violation.clone())
            .collect();
        let mut found: Vec<(Anomaly, Vec<TransactionEdge>)> = Vec::new();
        for component in components.get(level.scope()) {
            found.extend(cycles::find_witness(component, history.count(), level, self.stop));
            if found.len() == CYCLES_MAX {
                break;
            }
        }
        let transactions: Vec<u32> =
            found.iter().flat_map(|(_, cycle)| cycle).map(|edge| edge.from).collect();
        let explainer = EdgeExplainer::new(history, &transactions, self.stop);
        violations.extend(found.iter().map(|(anomaly, cycle)| explain::cycle(&explainer, *anomaly, cycle)));
        if violations.is_empty() {
            let family =
                if self.needs_serial_order() { ConsistencyLevel::serial } else { ConsistencyLevel::snapshot };
            let is_violated =
                |level: &ConsistencyLevel| self.levels.status_of(*level) == LevelStatus::Violated;
            let weakest = cycles::SCOPES.into_iter().map(family).find(is_violated);
            violations.push(match weakest.filter(|_| !self.stop.is_set()) {
                Some(weakest) => explain::no_order(
                    history,
                    self.event_search(weakest).reduce(self.bounds.steps_max),
                    weakest,
                ),
                None => explain::stopped("unexplained", &format!("the history violates {level}"), &[]),
            });
        }
        violations
    }

    /// Returns true if only a serial order proves the requested level.
    fn needs_serial_order(&self) -> bool {
        self.level.base().implies(IsolationLevel::RepeatableRead)
    }

    fn outcome(self, violations: Vec<Violation>) -> IsolationOutcome {
        let unknown = || match &self.dependencies.unknown_order {
            _ if self.stop.is_set() => STOPPED.to_owned(),
            _ if self.gave_up => format!(
                "the search for a write order reached its limit of {} steps or its memory limit; check \
                 a shorter history",
                self.bounds.steps_max
            ),
            Some(reason) => reason.clone(),
            None => "the order of some writes could not be recovered".to_owned(),
        };
        let (verdict, reason) = verdict(self.history, self.level, &self.levels, unknown);
        let proof = self.bounds.certificates.then(|| self.proof(verdict, &violations)).flatten();
        let outcome = outcome(self.history, (verdict, reason), violations, proof);
        let serial =
            self.orders.into_iter().find(|(level, _)| *level == ConsistencyLevel::serial(level.scope()));
        IsolationOutcome {
            outcome,
            levels: self.levels,
            order: serial.map(|(level, order)| (level.base(), order)),
        }
    }

    /// Returns the proof of a verdict.
    fn proof(&self, verdict: Verdict, violations: &[Violation]) -> Option<Proof> {
        let kept = match (verdict, violations.first()) {
            (Verdict::Vacuous, _) => return Some(Proof::Order(Vec::new())),
            (Verdict::Valid, _) => return self.proof_of_level().cloned().map(Proof::Order),
            (_, None) => return None,
            (_, Some(first)) if explain::is_by_search(first) => first.operations.clone(),
            _ if self.needs_serial_order() => {
                let search = self
                    .can_search()
                    .then(|| (self.event_search(self.weakest_proof()), self.bounds.steps_max));
                witness::find(self.history, self.level, violations, search, self.stop)
            }
            (_, Some(first)) => return (!self.stop.is_set()).then(|| Proof::Anomaly(first.into())),
        };
        Some(Proof::Reductions(vec![Reduction::Transactions { kept }]))
    }
}
