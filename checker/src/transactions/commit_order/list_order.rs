//! Infers the order of appends to each list from the longest read of that list.
//!
//! Every read must be a prefix of the longest one. Unobserved appends come after it, in any order. Under read
//! uncommitted, a read may observe appends that were later rolled back, so only committed appends count:
//!
//! ```text
//! T0: append x 1                  committed
//! T1: append x 2                  aborted
//! T2: read x -> [2, 1]            the order is [1]; a read of [1] fits
//! ```

use std::borrow::Cow;

use super::super::graph::{EdgeList, label};
use super::super::history::StepEffect;
use super::super::list_anomalies::{RecordedElements, record_anomalies};
use super::super::read_anomalies::ObservedRead;
use super::super::write_index::ValueWriter;
use super::observations::{NONE, Observations, VersionRead};
use crate::hash::HashMap;
use crate::isolation::Anomaly;

/// The longest list read from a key.
#[derive(Clone, Copy, Debug)]
pub(super) struct LongestList<'h> {
    pub(super) read: ObservedRead<'h>,
    /// The number of elements that determine the order: all, or only committed ones under read uncommitted.
    counted: usize,
    /// The start of this list's appends in [`ListOrder::appends`].
    first_append: usize,
    /// True if the list contains an illegal or duplicated element.
    is_wrong: bool,
    /// True if no order can be inferred from the list, because an element was appended or observed more than once.
    is_ambiguous: bool,
}

/// The inferred append order of every list.
pub(super) struct ListOrder<'h> {
    pub(super) longest: Vec<LongestList<'h>>,
    /// The step that appended each element of each key's longest observed list, or [`NONE`].
    appends: Vec<u32>,
    /// For each append step, the position of its element in the longest list, or [`NONE`].
    positions: Vec<u32>,
}

impl<'h> ListOrder<'h> {
    /// Infers the append order and adds the list reads to `observations`.
    pub(super) fn new(observations: &mut Observations<'h>) -> Self {
        let history = observations.history;
        let empty = |key| LongestList {
            read: ObservedRead { reader: NONE, key, observed: &[] },
            counted: 0,
            first_append: 0,
            is_wrong: false,
            is_ambiguous: false,
        };
        let keys = u32::try_from(history.keys.len()).expect("keys are numbered in 32 bits");
        let mut order = Self {
            longest: (0..keys).map(empty).collect(),
            appends: Vec::new(),
            positions: vec![NONE; history.steps.len()],
        };
        order.find_longest_lists(observations);
        order.find_appends(observations);
        let mut recorded = RecordedElements::default();
        observations.add_reads(|observations, id| {
            for at in history.step_range(id) {
                if let StepEffect::Read(observed) = history.effect(history.steps[at]) {
                    let read = ObservedRead { reader: id, key: history.steps[at].key, observed };
                    let at = u32::try_from(at).expect("steps fit into 32 bits");
                    order.observe(observations, &mut recorded, read, at);
                }
            }
        });
        order
    }

    fn find_longest_lists(&mut self, observations: &Observations<'h>) {
        let history = observations.history;
        for id in history.committed() {
            if observations.stop.is_set_after(history.steps(id).len()) {
                return;
            }
            for step in history.steps(id) {
                let StepEffect::Read(observed) = history.effect(*step) else { continue };
                let longest = &mut self.longest[step.key as usize];
                let known = longest.read.observed;
                // Most lists share the memory of the longest one.
                if observed.len() <= known.len() && std::ptr::eq(&known[..observed.len()], observed) {
                    continue;
                }
                let counted = counted_elements(observations, step.key, observed).len();
                if longest.read.reader == NONE || counted > longest.counted {
                    longest.read = ObservedRead { reader: id, key: step.key, observed };
                    longest.counted = counted;
                }
            }
        }
    }

    fn find_appends(&mut self, observations: &mut Observations<'h>) {
        // For each value, the last key whose longest list holds it.
        let mut seen = vec![NONE; observations.history.values.len()];
        for longest in &mut self.longest {
            let key = longest.read.key;
            longest.first_append = self.appends.len();
            for (position, element) in (0u32..).zip(longest.read.observed) {
                let again = std::mem::replace(&mut seen[*element as usize], key) == key;
                let append = match observations.writes.writer(key, *element) {
                    ValueWriter::Step(step) if !again => {
                        self.positions[step as usize] = position;
                        let writer = observations.writes.transaction(step) as usize;
                        observations.took_effect[writer] |= observations.reads_are_committed();
                        step
                    }
                    ValueWriter::Step(_) => NONE,
                    ValueWriter::Several => {
                        longest.is_ambiguous = true;
                        observations.is_ambiguous = true;
                        NONE
                    }
                    ValueWriter::Aborted(_) | ValueWriter::Missing => {
                        longest.is_wrong = true;
                        NONE
                    }
                };
                longest.is_wrong |= again;
                self.appends.push(append);
            }
        }
    }

    /// Returns the append step for each element in a key's longest read.
    fn appends_of(&self, key: u32) -> &[u32] {
        let longest = &self.longest[key as usize];
        &self.appends[longest.first_append..][..longest.read.observed.len()]
    }

    /// Returns an append's position in the longest read of its key, or [`NONE`] if it does not appear there.
    pub(super) fn position(&self, append: u32) -> u32 {
        self.positions[append as usize]
    }

    /// Returns true if the `observed` list contains the element written by `append`.
    pub(super) fn holds(&self, observed: &[u32], append: u32) -> bool {
        (self.positions[append as usize] as usize) < observed.len()
    }

    /// Returns the transaction that appended the last of the first `length` elements of `key`. Returns [`NONE`] if
    /// `length` is zero or the append did not take effect.
    pub(super) fn last_writer(&self, observations: &Observations<'_>, key: u32, length: usize) -> u32 {
        match length.checked_sub(1).map(|last| self.appends_of(key)[last]) {
            None | Some(NONE) => NONE,
            Some(append) => observations.writes.transaction(append),
        }
    }

    /// Records a list read and any anomalies in it.
    fn observe(
        &self,
        observations: &mut Observations<'h>,
        recorded: &mut RecordedElements,
        read: ObservedRead<'h>,
        step: u32,
    ) {
        let (id, key) = (read.reader, read.key);
        let longest = self.longest[key as usize];
        let is_prefix = longest.read.observed.starts_with(read.observed);
        if !is_prefix || longest.is_wrong {
            // Under read uncommitted, two lists may differ in appends that were rolled back.
            let compared = if observations.reads_are_committed() { longest.read } else { read };
            let (writes, anomalies) = (&observations.writes, &mut observations.anomalies);
            record_anomalies(writes, recorded, anomalies, read, compared);
            if !is_prefix && !observations.reads_are_committed() {
                self.compare_counted(observations, read);
            }
        }
        let shows = |append: &u32| match is_prefix {
            true => self.holds(read.observed, *append),
            false => {
                // An element that was appended several times may come from another transaction.
                let element = observations.history.written_value(*append);
                read.observed.contains(&element)
                    && !matches!(observations.writes.writer(key, element), ValueWriter::Several)
            }
        };
        let mut own_later = observations.history.write_steps_within(id, key, step + 1..u32::MAX);
        if let Some(append) = own_later.find(shows) {
            let element = observations.history.written_value(append);
            return observations.anomalies.future_read(read, element, &observations.writes);
        }
        if !is_prefix || longest.is_ambiguous {
            return;
        }
        let transaction = |append: u32| (append != NONE).then(|| observations.writes.transaction(append));
        let appends = &self.appends_of(key)[..read.observed.len()];
        let own_elements =
            appends.iter().rev().take_while(|append| transaction(**append) == Some(id)).count();
        let external = &appends[..appends.len() - own_elements];
        let writer = match external.last() {
            None => NONE,
            Some(append) => match transaction(*append) {
                None => return,
                Some(writer) => writer,
            },
        };
        if let Some(append) = external.last() {
            let mut later = observations.history.write_steps_within(writer, key, *append + 1..u32::MAX);
            if let Some(later) = later.find(|later| !self.holds(read.observed, *later)) {
                observations.anomalies.intermediate(read, writer, later);
            }
        }
        let mut own_before = observations.history.write_steps_within(id, key, 0..step);
        let shows_own = own_before.all(|append| self.holds(read.observed, append));
        observations.add_read(read, VersionRead { key, writer, step }, shows_own);
    }

    /// Records an anomaly if `read` and the longest read disagree on the order of committed elements.
    fn compare_counted(&self, observations: &mut Observations<'h>, read: ObservedRead<'h>) {
        let longest = self.longest[read.key as usize].read;
        let of_longest = counted_elements(observations, read.key, longest.observed);
        let of_read = counted_elements(observations, read.key, read.observed);
        if !of_longest.starts_with(&of_read) {
            observations.anomalies.rewritten(read, longest);
        }
        let writer = |element: &u32| observations.writes.writer(read.key, *element);
        let has_several = read.observed.iter().any(|element| matches!(writer(element), ValueWriter::Several));
        observations.is_ambiguous |= has_several;
    }

    /// Adds an edge from each append to the next, and from the last observed append to every unobserved one. Also
    /// records an anomaly if one transaction's appends appear out of order.
    pub(super) fn add_edges(
        &self,
        observations: &mut Observations<'h>,
        edges: &mut EdgeList,
        nodes: &mut u32,
    ) {
        let history = observations.history;
        // For each key, the transaction that appended the last element of the longest list.
        let mut last_writers = vec![NONE; self.longest.len()];
        for longest in self.longest.iter().filter(|longest| !longest.is_ambiguous) {
            if observations.stop.is_set_after(longest.read.observed.len()) {
                return;
            }
            let key = longest.read.key;
            let last = &mut last_writers[key as usize];
            for (position, append) in self.appends_of(key).iter().enumerate() {
                if *append == NONE
                    || !observations.took_effect[observations.writes.transaction(*append) as usize]
                {
                    continue;
                }
                let id = observations.writes.transaction(*append);
                if *last != NONE {
                    edges.push(*last, id, label::WW);
                }
                *last = id;
                let earlier = history.write_steps_within(id, key, 0..*append).next_back();
                if let Some(earlier) =
                    earlier.filter(|earlier| self.positions[*earlier as usize] as usize >= position)
                {
                    let anomaly = if observations.reads_are_committed() {
                        Anomaly::IncompatibleOrder
                    } else {
                        Anomaly::RewrittenList
                    };
                    observations.anomalies.out_of_order(anomaly, longest.read, id, (earlier, *append));
                }
            }
        }
        let mut helpers: HashMap<u32, u32> = HashMap::default();
        for (at, step) in (0u32..).zip(&history.steps) {
            let is_unread =
                matches!(history.effect(*step), StepEffect::Write(_)) && self.positions[at as usize] == NONE;
            let (last, id) = (last_writers[step.key as usize], observations.writes.transaction(at));
            if is_unread && last != NONE && last != id && observations.took_effect[id as usize] {
                let helper = *helpers.entry(step.key).or_insert_with(|| {
                    edges.push(last, *nodes, label::WW);
                    *nodes += 1;
                    *nodes - 1
                });
                edges.push(helper, id, label::FROM_HELPER);
            }
        }
    }
}

/// Returns the elements of a read that determine append order: all of them, or only committed ones under read
/// uncommitted. The latter excludes elements appended several times, since the observed copy may have been rolled back.
fn counted_elements<'h>(observations: &Observations<'h>, key: u32, observed: &'h [u32]) -> Cow<'h, [u32]> {
    let counts = |element: &u32| match observations.writes.writer(key, *element) {
        ValueWriter::Step(step) => observations.took_effect[observations.writes.transaction(step) as usize],
        ValueWriter::Several | ValueWriter::Aborted(_) | ValueWriter::Missing => false,
    };
    if observations.reads_are_committed() || observed.iter().all(counts) {
        return Cow::Borrowed(observed);
    }
    observed.iter().copied().filter(counts).collect()
}
