//! Heuristic search for a linearization of a bank history.
//!
//! Transfers commute unless one overdraws an account, so only the set of transfers between two reads matters. The
//! builder visits operations by return time. It places a transfer when the transfer returns, or earlier if a read
//! requires it: that is, if the read differs from the current balances by the sum of some pending (possibly
//! indeterminate) transfers. The builder can backtrack over every choice.
//!
//! The proposed order may be wrong, so the caller replays it. Failing to find an order proves nothing.

use std::cmp::Reverse;
use std::hash::{BuildHasher, Hash, Hasher};

use super::{BankAction, BankOperation, BankRet};
use crate::hash::{FixedSet, FixedState, HashMap};
use crate::history::Completion;
use crate::sort::SharedSort;
use crate::value::Value;

/// The maximum history length, in operations, for which the heuristic is attempted.
const OPERATIONS_MAX: usize = 20_000;
/// The heuristic is skipped if the number of pending operations, summed over all events, exceeds this limit.
const PENDING_MAX: usize = 1 << 25;
/// The maximum number of alternatives to try before giving up on finding a linearization.
const CHOICES_MAX: usize = 50_000;
/// The total step budget for all transfer subset searches. The heuristic gives up once it is spent.
const SUBSET_STEPS_MAX: usize = 20_000_000;
/// The step budget for a single transfer subset search.
const STEPS_PER_SEARCH_MAX: usize = 20_000;
/// The maximum number of transfer subsets that one search returns.
const SUBSETS_MAX: usize = 12;
/// The maximum number of pending transfers whose subsets are enumerated before the first read.
const TRANSFERS_BEFORE_READS_MAX: usize = 10;

/// A transfer between two accounts, identified by index.
#[derive(Clone, Copy)]
struct Transfer {
    from: usize,
    to: usize,
    amount: i128,
}

impl Transfer {
    fn apply(self, balances: &mut [i128]) {
        balances[self.from] -= self.amount;
        balances[self.to] += self.amount;
    }
}

enum BankStep {
    Transfer(Transfer),
    /// A read returned these balances.
    Read(Vec<i128>),
}

/// The current state of the linearization builder.
#[derive(Clone, Hash)]
struct Progress {
    /// The next event, as an index into the completed operations sorted by return time.
    event: usize,
    /// True once a read is placed. Until then, `balances` is relative to the unknown initial balances.
    is_known: bool,
    balances: Vec<i128>,
}

/// A backtracking point: the saved builder state and the alternatives not yet tried.
struct BranchPoint {
    progress: Progress,
    order_len: usize,
    /// A stack of candidate operation sequences. The last one is tried next.
    alternatives: Vec<Vec<u32>>,
}

/// A linearization under construction.
struct LinearizationBuilder<'o> {
    operations: &'o [&'o BankOperation],
    /// The transfer or read that each operation performs, or `None` if it has no effect.
    steps: Vec<Option<BankStep>>,
    allows_negative: bool,
    /// The completed operations, sorted by return time. An event is an index into this list.
    returns: Vec<u32>,
    /// The operations that are pending at each event.
    pending: Vec<Vec<u32>>,
    is_placed: Vec<bool>,
    order: Vec<u32>,
    progress: Progress,
    /// Hashes of the visited states.
    tried: FixedSet<u64>,
    subset_steps: usize,
}

/// Proposes a linearization of `operations`, which must be sorted by invocation time. Returns `None` if none is found
/// within the search limits.
pub(super) fn propose(operations: &[&BankOperation], allows_negative: bool) -> Option<Vec<u32>> {
    let mut builder = LinearizationBuilder::new(operations, allows_negative)?;
    builder.build().then_some(builder.order)
}

impl<'o> LinearizationBuilder<'o> {
    /// Creates a builder. Returns `None` if there are too many operations or they disagree on the set of accounts.
    fn new(operations: &'o [&'o BankOperation], allows_negative: bool) -> Option<Self> {
        if operations.len() > OPERATIONS_MAX {
            return None;
        }
        let first = operations.iter().find_map(|operation| returned_balances(operation))?;
        let accounts: HashMap<&Value, usize> =
            first.iter().enumerate().map(|(position, (account, _))| (account, position)).collect();
        let steps: Vec<Option<BankStep>> =
            operations.iter().map(|operation| step(operation, &accounts)).collect::<Option<_>>()?;
        let mut returns: Vec<u32> = (0u32..)
            .zip(operations)
            .filter(|(_, operation)| operation.ret().is_some())
            .map(|(index, _)| index)
            .collect();
        returns.sort_shared_by_key(|index| operations[*index as usize].returned);
        let pending = pending_at(operations, &steps, &returns)?;
        Some(Self {
            operations,
            allows_negative,
            pending,
            returns,
            is_placed: vec![false; steps.len()],
            steps,
            order: Vec::new(),
            progress: Progress { event: 0, is_known: false, balances: vec![0; accounts.len()] },
            tried: FixedSet::default(),
            subset_steps: 0,
        })
    }

    fn build(&mut self) -> bool {
        let mut branch_points: Vec<BranchPoint> = Vec::new();
        let mut choices = 0;
        loop {
            self.place_reads();
            if self.progress.event == self.returns.len() {
                return true;
            }
            if self.is_new() {
                let (progress, order_len) = (self.progress.clone(), self.order.len());
                branch_points.push(BranchPoint { progress, order_len, alternatives: self.alternatives() });
            }
            // Backtrack to the most recent branch point with an untried alternative.
            loop {
                choices += 1;
                let Some(branch_point) = branch_points.last_mut() else { return false };
                if choices > CHOICES_MAX || self.subset_steps > SUBSET_STEPS_MAX {
                    return false;
                }
                for undone in self.order.drain(branch_point.order_len..) {
                    self.is_placed[undone as usize] = false;
                }
                self.progress.clone_from(&branch_point.progress);
                let Some(operations) = branch_point.alternatives.pop() else {
                    branch_points.pop();
                    continue;
                };
                operations.into_iter().for_each(|index| self.place(index));
                break;
            }
        }
    }

    /// Linearizes every pending read that matches the current balances, then advances to the next return of an unplaced
    /// operation.
    fn place_reads(&mut self) {
        while let Some(next) = self.returns.get(self.progress.event) {
            if self.is_placed[*next as usize] {
                self.progress.event += 1;
                continue;
            }
            let is_legal = |index: &u32| match &self.steps[*index as usize] {
                Some(BankStep::Read(balances)) => {
                    self.progress.is_known
                        && !self.is_placed[*index as usize]
                        && *balances == self.progress.balances
                }
                _ => false,
            };
            let reads: Vec<u32> =
                self.pending[self.progress.event].iter().copied().filter(is_legal).collect();
            if reads.is_empty() {
                return;
            }
            reads.into_iter().for_each(|index| self.place(index));
        }
    }

    fn place(&mut self, index: u32) {
        match self.steps[index as usize].as_ref().expect("a pending operation has an effect") {
            BankStep::Transfer(transfer) => transfer.apply(&mut self.progress.balances),
            BankStep::Read(balances) => {
                self.progress.balances.clone_from(balances);
                self.progress.is_known = true;
            }
        }
        self.is_placed[index as usize] = true;
        self.order.push(index);
    }

    /// Marks the current state (event, balances and placed operations) as visited. Returns true on the first visit.
    fn is_new(&mut self) -> bool {
        let mut hasher = FixedState::default().build_hasher();
        self.progress.hash(&mut hasher);
        for index in &self.pending[self.progress.event] {
            self.is_placed[*index as usize].hash(&mut hasher);
        }
        self.tried.insert(hasher.finish())
    }

    /// Returns the sequences of operations that may come next, the most likely one last.
    fn alternatives(&mut self) -> Vec<Vec<u32>> {
        let next = self.returns[self.progress.event];
        let is_left = |index: &u32| !self.is_placed[*index as usize];
        let pending: Vec<u32> = self.pending[self.progress.event].iter().copied().filter(is_left).collect();
        let is_read = |index: &u32| matches!(self.steps[*index as usize], Some(BankStep::Read(_)));
        let mut reads: Vec<u32> = pending.iter().copied().filter(is_read).collect();
        // The read that returns first is tried first.
        reads.sort_shared_by_key(|read| Reverse(self.operations[*read as usize].returned));
        let mut found = Vec::new();
        for read in reads {
            found.extend(self.sequences_to(read, &pending));
        }
        if let Some(BankStep::Transfer(transfer)) = self.steps[next as usize] {
            if self.is_covered(&self.progress.balances, transfer) {
                found.push(vec![next]);
            } else {
                let pays = |index: &&u32| match self.steps[**index as usize] {
                    Some(BankStep::Transfer(other)) => {
                        other.to == transfer.from && self.is_covered(&self.progress.balances, other)
                    }
                    _ => false,
                };
                found.extend(pending.iter().filter(pays).map(|other| vec![*other]));
            }
        }
        found
    }

    /// Returns true if the transfer does not overdraw its source account.
    fn is_covered(&self, balances: &[i128], transfer: Transfer) -> bool {
        self.allows_negative || !self.progress.is_known || balances[transfer.from] >= transfer.amount
    }

    /// Returns the sequences of `pending` transfers that produce the balances seen by `read`. Each ends with `read`.
    fn sequences_to(&mut self, read: u32, pending: &[u32]) -> Vec<Vec<u32>> {
        let Some(BankStep::Read(wanted)) = &self.steps[read as usize] else { unreachable!("a read") };
        let transfer = |index: &u32| match self.steps[*index as usize] {
            Some(BankStep::Transfer(transfer)) => Some((*index, transfer)),
            _ => None,
        };
        let transfers: Vec<(u32, Transfer)> = pending.iter().filter_map(transfer).collect();
        if !self.progress.is_known {
            // The initial balances are unknown, so any subset is possible. The empty subset is the most likely.
            let subsets = 1_usize << transfers.len().min(TRANSFERS_BEFORE_READS_MAX);
            let sequence = |subset: usize| {
                let first = transfers.iter().take(TRANSFERS_BEFORE_READS_MAX).enumerate();
                let chosen = first.filter(move |(at, _)| subset >> at & 1 == 1);
                chosen.map(|(_, (index, _))| *index).chain([read]).collect()
            };
            return (0..subsets).rev().map(sequence).collect();
        }
        let difference =
            wanted.iter().zip(&self.progress.balances).map(|(wanted, balance)| wanted - balance).collect();
        let is_certain = |index: u32| self.operations[index as usize].ret().is_some();
        let (subsets, steps) = TransferSubsets::find(&transfers, difference, is_certain);
        self.subset_steps += steps;
        let sequence = |subset: Vec<(u32, Transfer)>| {
            let mut sequence = self.affordable_order(subset)?;
            sequence.push(read);
            Some(sequence)
        };
        let mut found: Vec<Vec<u32>> = subsets.into_iter().filter_map(sequence).collect();
        found.reverse();
        found
    }

    /// Orders `transfers` so that none overdraws an account. Returns `None` if no such order is found.
    fn affordable_order(&self, mut transfers: Vec<(u32, Transfer)>) -> Option<Vec<u32>> {
        let mut balances = self.progress.balances.clone();
        let mut order = Vec::with_capacity(transfers.len() + 1);
        while !transfers.is_empty() {
            let next = transfers.iter().position(|(_, transfer)| self.is_covered(&balances, *transfer))?;
            let (index, transfer) = transfers.remove(next);
            transfer.apply(&mut balances);
            order.push(index);
        }
        Some(order)
    }
}

fn returned_balances(operation: &BankOperation) -> Option<&[(Value, i64)]> {
    match operation.ret() {
        Some(BankRet::Balances(balances)) => Some(balances),
        _ => None,
    }
}

/// Returns an operation's effect: `Some(None)` if it has none, or `None` if its accounts do not match `accounts`.
fn step(operation: &BankOperation, accounts: &HashMap<&Value, usize>) -> Option<Option<BankStep>> {
    if operation.completion == Completion::Fail {
        return Some(None);
    }
    match &operation.op {
        BankAction::Transfer { from, to, amount } => {
            let (from, to) = (*accounts.get(from)?, *accounts.get(to)?);
            Some(Some(BankStep::Transfer(Transfer { from, to, amount: (*amount).into() })))
        }
        BankAction::Read => {
            let Some(balances) = returned_balances(operation) else { return Some(None) };
            let is_same = balances.len() == accounts.len()
                && balances
                    .iter()
                    .zip(0..)
                    .all(|((account, _), position)| accounts.get(account) == Some(&position));
            is_same.then(|| {
                Some(BankStep::Read(balances.iter().map(|(_, balance)| (*balance).into()).collect()))
            })
        }
    }
}

/// Returns the operations in flight at each event, or `None` if there are too many.
fn pending_at(
    operations: &[&BankOperation],
    steps: &[Option<BankStep>],
    returns: &[u32],
) -> Option<Vec<Vec<u32>>> {
    let (mut pending, mut total): (Vec<u32>, usize) = (Vec::new(), 0);
    let mut invocations = (0u32..).zip(operations).peekable();
    let at_event = |event: &u32| {
        let now = operations[*event as usize].returned;
        while let Some((index, _)) = invocations.next_if(|(_, operation)| Some(operation.invoked) < now) {
            if steps[index as usize].is_some() {
                pending.push(index);
            }
        }
        pending.retain(|index| {
            operations[*index as usize].returned.is_none_or(|returned| Some(returned) >= now)
        });
        total += pending.len();
        (total <= PENDING_MAX).then(|| pending.clone())
    };
    returns.iter().map(at_event).collect()
}

/// A backtracking subset-sum search over transfers. A branch is pruned as soon as the remaining transfers cannot make
/// up the balance difference on some account.
struct TransferSubsets<'t> {
    transfers: &'t [(u32, Transfer)],
    /// For each transfer, whether it is known to have taken effect.
    is_certain: Vec<bool>,
    /// The minimum and maximum amount that the undecided transfers can add to each account.
    reach: Vec<(i128, i128)>,
    /// For each transfer decided so far, whether it is in the subset.
    is_chosen: Vec<bool>,
    found: Vec<Vec<(u32, Transfer)>>,
    steps: usize,
}

impl<'t> TransferSubsets<'t> {
    /// Returns subsets of transfers that change the balances by `difference`, and the number of search steps used.
    /// Subsets with exactly the transfers known to have taken effect come first.
    fn find(
        transfers: &'t [(u32, Transfer)],
        mut difference: Vec<i128>,
        is_certain: impl Fn(u32) -> bool,
    ) -> (Vec<Vec<(u32, Transfer)>>, usize) {
        let mut search = Self {
            transfers,
            is_certain: transfers.iter().map(|(index, _)| is_certain(*index)).collect(),
            reach: vec![(0, 0); difference.len()],
            is_chosen: Vec::new(),
            found: Vec::new(),
            steps: 0,
        };
        transfers.iter().for_each(|(_, transfer)| search.widen(*transfer, 1));
        search.run(&mut difference);
        (search.found, search.steps)
    }

    /// Adds a transfer's possible effect to the bounds in `reach`, or removes it if `sign` is negative.
    fn widen(&mut self, transfer: Transfer, sign: i128) {
        for (account, change) in [(transfer.from, -transfer.amount), (transfer.to, transfer.amount)] {
            self.reach[account].0 += sign * change.min(0);
            self.reach[account].1 += sign * change.max(0);
        }
    }

    /// Enumerates all subsets, starting with the transfers that are known to have taken effect.
    fn run(&mut self, difference: &mut [i128]) {
        loop {
            self.steps += 1;
            let is_possible = difference
                .iter()
                .zip(&self.reach)
                .all(|(difference, (least, greatest))| (least..=greatest).contains(&difference));
            if is_possible && self.steps <= STEPS_PER_SEARCH_MAX && self.found.len() < SUBSETS_MAX {
                if let Some(is_certain) = self.is_certain.get(self.is_chosen.len()).copied() {
                    self.decide(is_certain, difference);
                    continue;
                }
                let chosen = self.transfers.iter().zip(&self.is_chosen).filter(|(_, is_chosen)| **is_chosen);
                self.found.push(chosen.map(|(transfer, _)| *transfer).collect());
            }
            // Backtrack to the last transfer with an untried choice.
            loop {
                let Some(is_chosen) = self.is_chosen.pop() else { return };
                let (_, transfer) = self.transfers[self.is_chosen.len()];
                if is_chosen {
                    transfer.apply(difference);
                }
                self.widen(transfer, 1);
                if is_chosen == self.is_certain[self.is_chosen.len()] {
                    self.decide(!is_chosen, difference);
                    break;
                }
            }
        }
    }

    /// Includes the next transfer in the subset if `is_chosen` is true, and excludes it otherwise.
    fn decide(&mut self, is_chosen: bool, difference: &mut [i128]) {
        let (_, transfer) = self.transfers[self.is_chosen.len()];
        if is_chosen {
            Transfer { amount: -transfer.amount, ..transfer }.apply(difference);
        }
        self.widen(transfer, -1);
        self.is_chosen.push(is_chosen);
    }
}

#[cfg(test)]
mod tests;
