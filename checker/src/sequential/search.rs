//! Searches for an order of all operations that is legal and keeps the order of each process.
//!
//! The search appends one operation after the other. A read is placed as soon as it is legal: if there is an order in which it
//! comes later, it may as well come now. That does not hold for a write of the value that is there already, because a later
//! read may need it. So writes are choices. The one that was invoked first is tried first, because most stores nearly keep real
//! time. No position is entered twice.

use std::cmp::Reverse;

use crate::hash::{HashMap, HashSet};
use crate::history::{Completion, OpId, Partitions, ProcessId};
use crate::numbered::{Access, NumberedOperations};
use crate::search::Limit;
use crate::sort::SharedSort;
use crate::verdict::{Bounds, StopSignal};

/// The number of bytes whose copy takes as long as another step.
const COPIED_BYTES_PER_STEP: usize = 64;

/// The result of a search for an order.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SequentialOrder {
    Found(Vec<OpId>),
    /// There is no such order.
    Impossible {
        /// The longest legal order that the search found.
        longest: Vec<OpId>,
        /// The completed operations that come next in their processes. None is legal after the longest order.
        next: Vec<OpId>,
    },
    Undecided(Limit),
}

/// Operations that take effect one after the other: all that a process completed, or a single indeterminate one.
struct Line {
    operations: Vec<OpId>,
    /// For an indeterminate operation: the line of its process, and the number of operations of that line before it.
    after: Option<(usize, u32)>,
}

/// An operation that was placed, with what is needed to remove it again.
struct Placement {
    line: usize,
    operation: OpId,
    partition: usize,
    state_before: u32,
}

/// A position at which the search has a choice.
struct ChoicePoint {
    /// The number of operations placed before the choice.
    placed: usize,
    /// The choices that are left, the best one last: the line of an operation.
    lines: Vec<usize>,
}

/// A search in progress.
pub(super) struct SequentialSearch<'h> {
    operations: &'h mut dyn NumberedOperations,
    lines: Vec<Line>,
    /// For each operation, the index of its partition's state in `position`.
    partitions: Vec<usize>,
    /// The number of placed operations of each line, then the number of the state of each partition.
    position: Vec<u32>,
    order: Vec<Placement>,
    /// The number of completed operations that are not placed.
    left: usize,
    steps: u64,
    /// The work since the last check of the bounds: steps, and parts of states that these copied.
    work: usize,
}

impl<'h> SequentialSearch<'h> {
    pub(super) fn new(operations: &'h mut dyn NumberedOperations, by_partition: &Partitions<'_>) -> Self {
        let mut lines: Vec<Line> = Vec::new();
        let mut line_of: HashMap<ProcessId, usize> = HashMap::default();
        let outlines = (0..operations.count()).map(|index| (OpId(index), operations.outline(index)));
        for (id, operation) in outlines.filter(|(_, operation)| operation.completion != Completion::Fail) {
            let own = *line_of.entry(operation.process).or_insert_with(|| {
                lines.push(Line { operations: Vec::new(), after: None });
                lines.len() - 1
            });
            if operation.ret().is_some() {
                lines[own].operations.push(id);
            } else {
                let before = u32::try_from(lines[own].operations.len()).expect("ids have 32 bits");
                lines.push(Line { operations: vec![id], after: Some((own, before)) });
            }
        }
        let mut search = Self {
            partitions: vec![0; operations.count() as usize],
            operations,
            position: vec![0; lines.len()],
            order: Vec::new(),
            left: lines.iter().filter(|line| line.after.is_none()).map(|line| line.operations.len()).sum(),
            steps: 0,
            work: 0,
            lines,
        };
        for ids in by_partition.values() {
            for id in ids {
                search.partitions[id.index()] = search.position.len();
            }
            let state = search.operations.initial_state(ids[0].0);
            search.position.push(state);
        }
        search
    }

    /// Returns the next operation of a line, and the state to which it leads, if it is legal now.
    fn legal_step(&mut self, line: usize) -> Option<(OpId, u32)> {
        let Line { operations, after } = &self.lines[line];
        let id = *operations.get(self.position[line] as usize)?;
        if after.is_some_and(|(own, before)| self.position[own] < before) {
            return None;
        }
        self.steps += 1;
        let state = self.position[self.partitions[id.index()]];
        self.work += 1 + self.operations.state_bytes(state) / COPIED_BYTES_PER_STEP;
        Some((id, self.operations.step(state, id.0)?))
    }

    fn place(&mut self, line: usize, operation: OpId, state: u32) {
        let partition = self.partitions[operation.index()];
        let state_before = std::mem::replace(&mut self.position[partition], state);
        self.position[line] += 1;
        self.left -= usize::from(self.lines[line].after.is_none());
        self.order.push(Placement { line, operation, partition, state_before });
    }

    /// Removes all but the first operations of the order.
    fn truncate(&mut self, placed: usize) {
        while self.order.len() > placed {
            let Placement { line, partition, state_before, .. } = self.order.pop().expect("it is longer");
            self.position[partition] = state_before;
            self.position[line] -= 1;
            self.left += usize::from(self.lines[line].after.is_none());
        }
    }

    /// Places every completed operation that is legal and only reads. Returns the lines whose next operation is legal and may
    /// write, the best one last.
    fn place_reads(&mut self) -> Vec<usize> {
        let mut writes: Vec<(Reverse<(bool, OpId)>, usize)> = Vec::new();
        for line in 0..self.lines.len() {
            let is_indeterminate = self.lines[line].after.is_some();
            while let Some((id, state)) = self.legal_step(line) {
                if self.operations.access(id.0) != Access::ReadOnly {
                    writes.push((Reverse((is_indeterminate, id)), line));
                } else if !is_indeterminate {
                    self.place(line, id, state);
                    continue;
                }
                break;
            }
        }
        writes.sort_shared();
        writes.into_iter().map(|(_, line)| line).collect()
    }

    /// Searches until an order is found, every order was tried, or a bound is reached.
    pub(super) fn run(mut self, bounds: &Bounds<'_>, stop: &StopSignal<'_>) -> SequentialOrder {
        let mut visited: HashSet<Box<[u32]>> = HashSet::default();
        let mut choices: Vec<ChoicePoint> = Vec::new();
        let (mut longest, mut next) = (Vec::new(), Vec::new());
        loop {
            let lines = self.place_reads();
            if self.left == 0 {
                return SequentialOrder::Found(self.placed());
            }
            if lines.is_empty() && (next.is_empty() || self.order.len() > longest.len()) {
                (longest, next) = (self.placed(), self.next_completed());
            }
            if let Some(limit) = self.limit(visited.len(), bounds, stop) {
                return SequentialOrder::Undecided(limit);
            }
            if visited.insert(self.position.clone().into()) {
                choices.push(ChoicePoint { placed: self.order.len(), lines });
            }
            let (line, id, state) = loop {
                let Some(choice) = choices.last_mut() else {
                    return SequentialOrder::Impossible { longest, next };
                };
                let (placed, line) = (choice.placed, choice.lines.pop());
                self.truncate(placed);
                match line {
                    None => drop(choices.pop()),
                    Some(line) => {
                        let (id, state) = self.legal_step(line).expect("it was legal at this position");
                        break (line, id, state);
                    }
                }
            };
            self.place(line, id, state);
        }
    }

    fn placed(&self) -> Vec<OpId> {
        self.order.iter().map(|placement| placement.operation).collect()
    }

    /// Returns the next operation of each process that still has to complete one.
    fn next_completed(&self) -> Vec<OpId> {
        let lines = self.lines.iter().zip(&self.position).filter(|(line, _)| line.after.is_none());
        lines.filter_map(|(line, placed)| line.operations.get(*placed as usize).copied()).collect()
    }

    /// Returns the bound that was reached, if any.
    fn limit(&mut self, visited: usize, bounds: &Bounds<'_>, stop: &StopSignal<'_>) -> Option<Limit> {
        let bytes = visited * (size_of_val(self.position.as_slice()) + 2 * size_of::<Box<[u32]>>())
            + self.operations.memory_bytes();
        match () {
            () if self.steps > bounds.steps_max => Some(Limit::Steps(bounds.steps_max)),
            () if bytes > bounds.memory_bytes_max => Some(Limit::MemoryBytes(bounds.memory_bytes_max)),
            () if stop.is_set_after(std::mem::take(&mut self.work)) => Some(Limit::Stopped),
            () => None,
        }
    }
}
