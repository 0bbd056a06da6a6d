//! Infers the version order of append-only lists, and the resulting transaction dependencies.
//!
//! Elements are unique, so a list read reveals the key's entire history up to that point. The longest read of a key
//! defines its version order, and every other read must be a prefix of it (Kingsbury and Alvaro, "Elle", VLDB 2020,
//! section 4):
//!
//! ```text
//! T0: append x 1
//! T1: append x 2
//! T2: read x -> [1]         T0 → T2 (read dependency), T2 → T1 (anti-dependency: T2 missed the 2)
//! T3: read x -> [1, 2]      T0 → T1 (write dependency), T1 → T3 (read dependency)
//! ```
//!
//! Committed appends that no read observed come after the longest list, in any order. A history without single-read
//! anomalies is serializable if and only if these edges are acyclic: in any topological order, each read sees exactly
//! its prefix.

use super::dependencies::Dependencies;
use super::external_reads::{ExternalReads, TransactionAccess};
use super::graph::label;
use super::history::{StepEffect, TransactionHistory};
use super::list_anomalies::{RecordedElements, record_anomalies};
use super::read_anomalies::ObservedRead;
use super::write_index::{ValueWriter, WriteIndex};
use crate::hash::HashMap;
use crate::isolation::Anomaly;
use crate::verdict::StopSignal;

/// Sentinel for "no step", "no transaction" or "no position".
const NONE: u32 = u32::MAX;

/// The longest list read from a key.
#[derive(Clone, Copy, Debug)]
struct LongestRead<'h> {
    read: ObservedRead<'h>,
    /// The start of this list's appends in [`ListVersions::appends`].
    first_append: usize,
    /// The last append in this list that took effect, or [`NONE`].
    last_append: u32,
    /// True if the list contains a duplicate, or an element that no committed transaction appended.
    has_wrong_elements: bool,
    /// True if no version order can be inferred, because an element was appended or observed more than once.
    ambiguous: bool,
}

impl LongestRead<'_> {
    fn appends<'a>(&self, all: &'a [u32]) -> &'a [u32] {
        &all[self.first_append..][..self.read.observed.len()]
    }
}

/// The appends to one key that took effect, but that no read observed.
#[derive(Clone, Debug)]
struct UnreadAppends {
    /// The appending transactions, sorted by ID.
    transactions: Vec<u32>,
    /// The helper node meaning "after the longest list". Node `helper + 1` means "after the first unread append".
    helper: u32,
    first: FirstUnread,
}

/// Which transaction's unobserved append is known to come first, if any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FirstUnread {
    Unknown,
    /// The transaction that wrote the last element of the longest list, and then appended more.
    LastWriter(u32),
    /// A transaction that observed the longest list and appended to it. It comes first only under snapshot isolation.
    Reader(u32),
}

/// The working state for inferring list version orders.
struct ListVersions<'h> {
    history: &'h TransactionHistory,
    stop: &'h StopSignal<'h>,
    writes: WriteIndex,
    longest: Vec<LongestRead<'h>>,
    /// The step that appended each element of each key's longest observed list, or [`NONE`] if the append did not take
    /// effect.
    appends: Vec<u32>,
    /// For each position in `appends`, the first append at or after it that took effect.
    next_appends: Vec<u32>,
    /// For each append step, the position of its element in the longest list, or [`NONE`].
    positions: Vec<u32>,
    unread: HashMap<u32, UnreadAppends>,
    recorded: RecordedElements,
    dependencies: Dependencies<'h>,
}

/// Infers the dependencies in a list-append history. The result is incomplete if the check was stopped.
pub(super) fn infer<'h>(history: &'h TransactionHistory, stop: &'h StopSignal<'h>) -> Dependencies<'h> {
    let longest = |key| LongestRead {
        read: ObservedRead { reader: NONE, key, observed: &[] },
        first_append: 0,
        last_append: NONE,
        has_wrong_elements: false,
        ambiguous: false,
    };
    let keys = u32::try_from(history.keys.len()).expect("keys are numbered in 32 bits");
    let mut versions = ListVersions {
        history,
        stop,
        writes: WriteIndex::new(history),
        longest: (0..keys).map(longest).collect(),
        appends: Vec::new(),
        next_appends: Vec::new(),
        positions: vec![NONE; history.steps.len()],
        unread: HashMap::default(),
        recorded: RecordedElements::default(),
        dependencies: Dependencies::new(history),
    };
    versions.find_longest_reads();
    versions.find_appends();
    versions.find_unread_appends();
    versions.add_write_dependencies();
    versions.add_read_edges();
    versions.add_edges_to_unread_appends();
    Dependencies { writes: Some(versions.writes), ..versions.dependencies }
}

impl<'h> ListVersions<'h> {
    /// Finds each key's longest read, and records internally inconsistent transactions.
    fn find_longest_reads(&mut self) {
        let mut external_reads = ExternalReads::new(self.history);
        for id in self.history.committed() {
            if self.stop.is_set_after(self.history.steps(id).len()) {
                return;
            }
            for access in external_reads.find(id) {
                if let Some(at) = access.contradiction {
                    self.dependencies.anomalies.internal(id, access.key, at);
                }
                let (Some(observed), None) = (access.observed, access.contradiction) else { continue };
                let read = &mut self.longest[access.key as usize].read;
                if read.reader == NONE || observed.len() > read.observed.len() {
                    (read.observed, read.reader) = (observed, id);
                }
            }
        }
    }

    /// Finds the step that appended each element of each key's longest observed list.
    fn find_appends(&mut self) {
        let repeated = self.writes.repeated().min();
        for (key, _) in self.writes.repeated() {
            self.longest[key as usize].ambiguous = true;
        }
        if let Some((key, element)) = repeated {
            let (key, element) = (self.history.key(key), self.history.value(element));
            self.dependencies.unknown_order = Some(format!(
                "{element} was appended to {key} more than once, so reads of {key} do not determine \
                 its version order"
            ));
        }
        // For each value, the last key whose longest list holds it.
        let mut seen = vec![NONE; self.history.values.len()];
        for longest in &mut self.longest {
            let key = longest.read.key;
            longest.first_append = self.appends.len();
            if self.stop.is_set_after(longest.read.observed.len()) {
                return;
            }
            for (position, element) in (0u32..).zip(longest.read.observed) {
                let again = std::mem::replace(&mut seen[*element as usize], key) == key;
                let append = match self.writes.writer(key, *element) {
                    ValueWriter::Step(step) => {
                        self.positions[step as usize] = position;
                        self.dependencies.took_effect[self.writes.transaction(step) as usize] = true;
                        longest.last_append = step;
                        step
                    }
                    ValueWriter::Several => NONE,
                    ValueWriter::Aborted(_) | ValueWriter::Missing => {
                        longest.has_wrong_elements = true;
                        NONE
                    }
                };
                self.appends.push(append);
                longest.has_wrong_elements |= again;
                longest.ambiguous |= again;
            }
            self.next_appends.extend_from_slice(&self.appends[longest.first_append..]);
            let mut next = NONE;
            for append in self.next_appends[longest.first_append..].iter_mut().rev() {
                next = if *append == NONE { next } else { *append };
                *append = next;
            }
        }
    }

    /// Finds the appends that took effect, but that no read observed.
    fn find_unread_appends(&mut self) {
        for (at, step) in (0u32..).zip(&self.history.steps) {
            let id = self.writes.transaction(at);
            let unread = matches!(self.history.effect(*step), StepEffect::Write(_))
                && self.positions[at as usize] == NONE;
            if !unread || !self.dependencies.took_effect[id as usize] {
                continue;
            }
            if self.dependencies.unordered_writes.last() != Some(&(step.key, id)) {
                self.dependencies.unordered_writes.push((step.key, id));
            }
            let longest = &self.longest[step.key as usize];
            if longest.ambiguous || longest.read.reader == NONE {
                continue;
            }
            let unread = self.unread.entry(step.key).or_insert_with(|| {
                let helper = self.dependencies.add_helper();
                self.dependencies.add_helper();
                UnreadAppends { transactions: Vec::new(), helper, first: FirstUnread::Unknown }
            });
            if unread.transactions.last() != Some(&id) {
                unread.transactions.push(id);
            }
            if longest.last_append != NONE && self.writes.transaction(longest.last_append) == id {
                unread.first = FirstUnread::LastWriter(id);
            }
        }
    }

    /// Adds a write dependency between consecutive appends in each key's longest read. Also records an anomaly if one
    /// transaction's appends appear out of order.
    fn add_write_dependencies(&mut self) {
        for longest in self.longest.iter().filter(|longest| !longest.ambiguous) {
            if self.stop.is_set_after(longest.read.observed.len()) {
                return;
            }
            let key = longest.read.key;
            let mut before = NONE;
            for (position, append) in longest.appends(&self.appends).iter().enumerate() {
                if *append == NONE {
                    continue;
                }
                let id = self.writes.transaction(*append);
                if before != NONE {
                    self.dependencies.edges.push(before, id, label::WW);
                }
                before = id;
                let earlier = self.history.write_steps_within(id, key, 0..*append).next_back();
                // An unread append has the position NONE, which is greater than every position.
                if let Some(earlier) =
                    earlier.filter(|earlier| self.positions[*earlier as usize] as usize >= position)
                {
                    let anomalies = &mut self.dependencies.anomalies;
                    anomalies.out_of_order(Anomaly::IncompatibleOrder, longest.read, id, (earlier, *append));
                }
            }
            if let Some(unread) = self.unread.get(&key)
                && before != NONE
                && unread.first != FirstUnread::LastWriter(before)
            {
                self.dependencies.edges.push(before, unread.helper, label::WW);
            }
        }
    }

    /// Adds the read dependencies and anti-dependencies of every read.
    fn add_read_edges(&mut self) {
        let mut external_reads = ExternalReads::new(self.history);
        // For each transaction, the last one that `find_fractured_read` compared with it.
        let mut compared = vec![NONE; self.history.len()];
        for id in self.history.committed() {
            if self.stop.is_set_after(self.history.steps(id).len()) {
                return;
            }
            for access in external_reads.find(id) {
                if access.contradiction.is_none()
                    && let (Some(external), Some(observed)) = (access.external, access.observed)
                {
                    let read = ObservedRead { reader: id, key: access.key, observed };
                    self.add_edges_of_read(read, external.len(), &access.writes);
                }
            }
            self.find_fractured_read(id, &external_reads, &mut compared);
        }
    }

    /// Detects and records a fractured read: the transaction observed another's write to one key, but missed its write
    /// to a different key.
    fn find_fractured_read(&mut self, id: u32, reads: &ExternalReads<'h>, compared: &mut [u32]) {
        let accesses = reads.latest();
        let is_usable = |access: &&TransactionAccess<'h>| {
            let longest = &self.longest[access.key as usize];
            access.contradiction.is_none()
                && !longest.ambiguous
                && access.observed.is_some_and(|observed| is_prefix(observed, longest.read.observed))
        };
        for seen in accesses.iter().filter(is_usable) {
            let external = seen.external.map_or(0, <[u32]>::len);
            let appends = &self.appends[self.longest[seen.key as usize].first_append..][..external];
            let Some(last) = appends.last().filter(|last| **last != NONE) else { continue };
            let writer = self.writes.transaction(*last);
            if writer == id || std::mem::replace(&mut compared[writer as usize], id) == id {
                continue;
            }
            let misses = |at: &usize| {
                let access = &accesses[*at];
                let external = access.external.map_or(usize::MAX, <[u32]>::len);
                let is_missed = |step: u32| self.positions[step as usize] as usize >= external;
                access.key != seen.key
                    && is_usable(&access)
                    && self.history.write_steps(writer, access.key).any(is_missed)
            };
            let steps = self.history.steps(writer);
            self.stop.is_set_after(steps.len().min(accesses.len()));
            let missed = if steps.len() < accesses.len() {
                steps.iter().filter_map(|step| reads.index(id, step.key)).filter(misses).min()
            } else {
                (0..accesses.len()).find(misses)
            };
            if let Some(TransactionAccess { key, observed: Some(observed), .. }) =
                missed.map(|at| &accesses[at])
            {
                let read = ObservedRead { reader: id, key: *key, observed };
                self.dependencies.anomalies.fractured(read, writer);
                return;
            }
        }
    }

    /// Adds the dependency edges for one read. The first `external` elements come from other transactions; `own_writes`
    /// are the reader's own appends to the key.
    fn add_edges_of_read(&mut self, read: ObservedRead<'h>, external: usize, own_writes: &[usize]) {
        let (history, id, key) = (self.history, read.reader, read.key);
        let longest = self.longest[key as usize];
        let fits = is_prefix(read.observed, longest.read.observed);
        if !fits || longest.has_wrong_elements {
            let anomalies = &mut self.dependencies.anomalies;
            record_anomalies(&self.writes, &mut self.recorded, anomalies, read, longest.read);
        }
        if !fits || longest.ambiguous {
            return;
        }
        if let Some(step) = own_writes.iter().find(|step| (self.positions[**step] as usize) < external) {
            let element = longest.read.observed[self.positions[*step] as usize];
            self.dependencies.anomalies.future_read(read, element, &self.writes);
            return;
        }
        let last = external.checked_sub(1).map(|last| longest.appends(&self.appends)[last]);
        if let Some(last) = last.filter(|last| *last != NONE) {
            let writer = self.writes.transaction(last);
            let is_missed = |step: &u32| self.positions[*step as usize] as usize >= external;
            let later = history.write_steps_within(writer, key, last + 1..u32::MAX).find(is_missed);
            if let Some(later) = later
                && writer != id
            {
                self.dependencies.anomalies.intermediate(read, writer, later);
                return;
            }
            self.dependencies.edges.push(writer, id, label::WR);
        }
        let missed = longest.appends(&self.next_appends).get(external);
        if let Some(next) = missed.filter(|next| **next != NONE) {
            self.dependencies.edges.push(id, self.writes.transaction(*next), label::RW);
        } else if let Some(unread) = self.unread.get_mut(&key) {
            let own = own_writes.iter().any(|step| self.positions[*step] == NONE);
            match unread.first {
                FirstUnread::Unknown if own => unread.first = FirstUnread::Reader(id),
                // An edge to the helper node would lead to the transaction's own append too.
                FirstUnread::LastWriter(first) | FirstUnread::Reader(first) if own => {
                    self.dependencies.edges.push(id, first, label::RW);
                }
                _ => self.dependencies.edges.push(id, unread.helper, label::RW),
            }
        }
    }

    /// Adds edges from each key's auxiliary graph nodes to the transactions whose appends no read observed.
    fn add_edges_to_unread_appends(&mut self) {
        let edges = &mut self.dependencies.edges;
        for longest in &self.longest {
            let Some(unread) = self.unread.get(&longest.read.key) else { continue };
            let after_first = unread.helper + 1;
            let first = match unread.first {
                FirstUnread::Unknown => NONE,
                FirstUnread::LastWriter(id) => {
                    edges.push(id, after_first, label::WW);
                    id
                }
                FirstUnread::Reader(id) => {
                    edges.push(id, after_first, label::RW);
                    edges.push(id, after_first, label::WW_IF_SNAPSHOTS);
                    id
                }
            };
            for id in &unread.transactions {
                edges.push(unread.helper, *id, label::FROM_HELPER);
                if first != NONE && *id != first {
                    edges.push(after_first, *id, label::FROM_HELPER);
                }
            }
        }
    }
}

/// Returns true if `observed` is a prefix of `longest`. The slices usually share memory, so comparing pointers
/// suffices.
fn is_prefix(observed: &[u32], longest: &[u32]) -> bool {
    longest.get(..observed.len()).is_some_and(|prefix| std::ptr::eq(prefix, observed) || prefix == observed)
}
