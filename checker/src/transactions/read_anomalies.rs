//! Records and explains anomalies that a single read proves without a dependency cycle.
//!
//! At most [`REPORTED_MAX`] anomalies of each kind are explained. The violated levels depend only on which kinds occur.

use std::collections::BTreeSet;

use super::history::{MicroOperation, StepEffect, TransactionHistory};
use super::write_index::WriteIndex;
use crate::history::OpId;
use crate::isolation::{Anomaly, IsolationLevel};
use crate::phrases::brief;
use crate::sort::sorted_unique;
use crate::verdict::Violation;

/// The maximum number of anomalies of each kind that are reported with an explanation.
const REPORTED_MAX: usize = 8;

/// A read in a committed transaction, and the list elements or register value that it returned.
#[derive(Clone, Copy, Debug)]
pub(super) struct ObservedRead<'h> {
    pub(super) reader: u32,
    pub(super) key: u32,
    pub(super) observed: &'h [u32],
}

/// The single-read anomalies found in a history.
#[derive(Debug)]
pub(super) struct ReadAnomalies<'h> {
    history: &'h TransactionHistory,
    /// The kinds of anomalies found.
    pub(super) kinds: BTreeSet<Anomaly>,
    /// The anomalies that are reported, each with its explanation.
    pub(super) reported: Vec<(Anomaly, Violation)>,
}

/// A callback that explains an anomaly, given the history, the key name and a description of the read. It returns the
/// message and an optional final proof step.
type Explain<'e> = dyn Fn(&TransactionHistory, &str, &str) -> (String, Option<String>) + 'e;

impl<'h> ReadAnomalies<'h> {
    pub(super) fn new(history: &'h TransactionHistory) -> Self {
        Self { history, kinds: BTreeSet::new(), reported: Vec::new() }
    }

    /// Records an anomaly. If it is within the reporting limit, `explain` supplies the message and an optional final
    /// proof step. The preceding proof steps describe `transactions`, in order.
    fn record(
        &mut self,
        anomaly: Anomaly,
        read: ObservedRead<'_>,
        transactions: &[u32],
        explain: &Explain<'_>,
    ) {
        self.kinds.insert(anomaly);
        if self.reported.iter().filter(|(kind, _)| *kind == anomaly).count() >= REPORTED_MAX {
            return;
        }
        let (history, key) = (self.history, self.history.key(read.key));
        let (message, last) = explain(history, key, &describe_read(history, read.key, read.observed));
        let operations = sorted_unique(transactions.iter().copied().map(OpId));
        let described = transactions.iter().map(|id| describe_transaction(history, *id));
        let violation = Violation {
            key: Some(key.to_string()),
            operations,
            steps: described.chain(last).collect(),
            ..Violation::new(super::NAME, anomaly.name(), message)
        };
        self.reported.push((anomaly, violation.with_wrong_operation(Some(OpId(read.reader)))));
    }

    /// Records an internal inconsistency: step `at` contradicts earlier steps in the same transaction.
    pub(super) fn internal(&mut self, id: u32, key: u32, at: usize) {
        let read = ObservedRead { reader: id, key, observed: &[] };
        self.record(Anomaly::Internal, read, &[id], &|history, name, _| {
            let steps = history.get(OpId(id)).micro_operations;
            let position = at - history.step_range(id).start;
            let is_on_key = |step: &&MicroOperation| step.key().as_ref() == name;
            let before: Vec<String> =
                steps[..position].iter().filter(is_on_key).map(ToString::to_string).collect();
            let (before, contradicts) = (brief(&before.join(", ")), brief(&steps[position].to_string()));
            let alone = format!("in isolation, T{id} would see a single state of {name} plus its own writes");
            (format!("T{id} contradicts itself: after {before} came {contradicts}"), Some(alone))
        });
    }

    /// Records that a transaction observed a value that it wrote only later, or that an aborted transaction had written.
    pub(super) fn future_read(&mut self, read: ObservedRead<'_>, value: u32, writes: &WriteIndex) {
        let id = read.reader;
        if let Some(aborted) = writes.aborted_writer(read.key, value) {
            return self.aborted_read(read, value, aborted);
        }
        self.record(Anomaly::FutureRead, read, &[id], &|_, _, read| {
            (format!("T{id} contradicts itself: it {read} before it wrote that"), None)
        });
    }

    /// Records a fractured read: a transaction observed one write by `other` but missed another.
    pub(super) fn fractured(&mut self, read: ObservedRead<'_>, other: u32) {
        let id = read.reader;
        self.record(Anomaly::MissedWrite(IsolationLevel::ReadAtomic), read, &[other, id], &|_, _, read| {
            let message = format!(
                "T{id} {read}, without what T{other} wrote to it, though it saw another write of T{other}"
            );
            (message, None)
        });
    }

    /// Records that a read missed a write which `level` requires it to see. `transactions` are the witnesses, and `how`
    /// is the clause that follows the read's description in the message.
    pub(super) fn missed(
        &mut self,
        level: IsolationLevel,
        read: ObservedRead<'_>,
        transactions: &[u32],
        how: &str,
    ) {
        let id = read.reader;
        self.record(Anomaly::MissedWrite(level), read, transactions, &|_, _, read| {
            (format!("T{id} {read}, {how}"), None)
        });
    }

    /// Records that a read observed a value that no transaction wrote to its key.
    pub(super) fn phantom(&mut self, read: ObservedRead<'_>, value: u32) {
        let id = read.reader;
        self.record(Anomaly::PhantomElement, read, &[id], &|history, name, read| {
            let (elsewhere, value) = (first_write_of(history, value), history.value(value));
            let unwritten = format!("no transaction in this history writes {value} to {name}");
            let origin = match elsewhere {
                Some((writer, key)) => format!("T{writer} wrote {value} to {key}, not to {name}"),
                None => format!("no transaction wrote {value} to {name}"),
            };
            (format!("T{id} {read}, but {origin}"), Some(unwritten))
        });
    }

    /// Records an aborted read (G1a): a read observed a value written by the aborted transaction `writer`.
    pub(super) fn aborted_read(&mut self, read: ObservedRead<'_>, value: u32, writer: u32) {
        let id = read.reader;
        self.record(Anomaly::AbortedRead, read, &[writer, id], &|history, _, read| {
            let value = history.value(value);
            let never = format!("T{writer} aborted, so no transaction may see its {value}");
            (format!("T{id} {read}, but T{writer}, which wrote the {value}, aborted"), Some(never))
        });
    }

    /// Records an intermediate read (G1b): a read observed a state that `writer` overwrote in its step `later`.
    pub(super) fn intermediate(&mut self, read: ObservedRead<'_>, writer: u32, later: u32) {
        let id = read.reader;
        self.record(Anomaly::IntermediateRead, read, &[writer, id], &|history, name, read| {
            let later = history.value(history.written_value(later));
            let message = format!(
                "T{id} {read}, an intermediate state of T{writer}, which went on to write {later} to {name}"
            );
            (message, Some(format!("other transactions must see all of T{writer} or none of it")))
        });
    }

    /// Records a dirty update: a list contains an element from the `aborted` transaction, followed by a committed
    /// element. Each pair is `(element, appending transaction)`.
    pub(super) fn dirty_update(
        &mut self,
        read: ObservedRead<'_>,
        (element, aborted): (u32, u32),
        (later, committed): (u32, u32),
    ) {
        let id = read.reader;
        let transactions = [aborted, committed, id];
        let transactions = if id == committed { &transactions[..2] } else { &transactions };
        self.record(Anomaly::DirtyUpdate, read, transactions, &|history, name, read| {
            let (element, later) = (history.value(element), history.value(later));
            let message = format!(
                "T{committed} committed its append of {later} to {name} on top of the {element} of T{aborted}, which aborted: T{id} {read}"
            );
            let last =
                format!("{element} precedes {later} in the read, although T{aborted} aborted");
            (message, Some(last))
        });
    }

    /// Records that a list contains an element more times than it was appended. `writer` is the appender, if unique.
    pub(super) fn duplicate(&mut self, read: ObservedRead<'_>, element: u32, writer: Option<u32>) {
        let (id, observed) = (read.reader, read.observed);
        let transactions: Vec<u32> = writer.into_iter().chain([id]).collect();
        self.record(Anomaly::DuplicateElements, read, &transactions, &|history, _, read| {
            let times = match observed.iter().filter(|observed| **observed == element).count() {
                2 => "twice".to_owned(),
                times => format!("{times} times"),
            };
            let element = history.value(element);
            let only =
                writer.map(|writer| format!("T{writer} is the only transaction that appended {element}"));
            (format!("T{id} {read}, which shows {element} {times}, more often than it was appended"), only)
        });
    }

    /// Records that neither of two list reads is a prefix of the other. `longest` must be at least as long as `read`.
    pub(super) fn incompatible(&mut self, read: ObservedRead<'_>, longest: ObservedRead<'_>) {
        let (id, observed, other) = (read.reader, read.observed, longest.reader);
        self.record(Anomaly::IncompatibleOrder, read, &[id, other], &|history, _, one| {
            let two = describe_read(history, longest.key, longest.observed);
            let at = observed.iter().zip(longest.observed).take_while(|(one, two)| one == two).count();
            // The longest list is no shorter, and neither is a prefix, so both have an element there.
            let differ = format!(
                "element {} is {} in one and {} in the other, though a list only ever grows at its end",
                at + 1,
                history.value(observed[at]),
                history.value(longest.observed[at])
            );
            (format!("T{id} {one}, but T{other} {two}: neither list is a prefix of the other"), Some(differ))
        });
    }

    /// Records that neither of two list reads is a prefix of the other, even when ignoring uncommitted appends.
    pub(super) fn rewritten(&mut self, read: ObservedRead<'_>, longest: ObservedRead<'_>) {
        let (id, other) = (read.reader, longest.reader);
        self.record(Anomaly::RewrittenList, read, &[id, other], &|history, name, one| {
            let two = describe_read(history, longest.key, longest.observed);
            let message =
                format!("T{id} {one}, but T{other} {two}: committed appends to {name} changed places");
            (
                message,
                Some("a list only ever grows at its end, apart from appends that are rolled back".to_owned()),
            )
        });
    }

    /// Records that a read shows transaction `id`'s append `later` without its append `earlier` before it.
    pub(super) fn out_of_order(
        &mut self,
        anomaly: Anomaly,
        read: ObservedRead<'_>,
        id: u32,
        (earlier, later): (u32, u32),
    ) {
        let reader = read.reader;
        let transactions = [id, reader];
        let transactions = if reader == id { &transactions[..1] } else { &transactions };
        self.record(anomaly, read, transactions, &|history, name, read| {
            let value = |step: u32| history.value(history.written_value(step));
            let (first, second) = (value(earlier), value(later));
            let message = format!(
                "T{id} appended {first} to {name} before {second}, but T{reader} {read}, without {first} before {second}"
            );
            (message, None)
        });
    }
}

/// Returns the first transaction that may have written `value` to any key, and that key.
fn first_write_of(history: &TransactionHistory, value: u32) -> Option<(u32, &str)> {
    (0..history.count()).filter(|id| !history.is_aborted(*id)).find_map(|id| {
        let write =
            history.steps(id).iter().find(|step| history.effect(**step) == StepEffect::Write(value))?;
        Some((id, &**history.key(write.key)))
    })
}

/// Describes a transaction: `T7 by process 3: append k 1, read k -> [1]`.
pub(super) fn describe_transaction(history: &TransactionHistory, id: u32) -> String {
    let steps: Vec<String> =
        ends(history.steps(id)).into_iter().map(|step| history.micro_operation(step).to_string()).collect();
    format!("T{id} by process {}: {}", history.stored(id).process, brief(&steps.join(", ")))
}

/// Drops the middle of a long list, which [`brief`] would elide anyway.
fn ends<T: Copy>(items: &[T]) -> Vec<T> {
    const END: usize = 80;
    if items.len() <= 2 * END {
        items.to_vec()
    } else {
        [&items[..END], &items[items.len() - END..]].concat()
    }
}

/// Describes a read and its result: `read k as [1, 2]`.
pub(super) fn describe_read(history: &TransactionHistory, key: u32, observed: &[u32]) -> String {
    format!(
        "read {} as {}",
        history.key(key),
        brief(&history.observed_value(key, &ends(observed)).to_string())
    )
}
