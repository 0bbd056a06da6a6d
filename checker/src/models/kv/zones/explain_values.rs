//! Explains anomalies that are evident from values alone, without timing: phantoms, duplicates, forks and lost updates.

use super::KvOperation;
use super::explain::Explainer;
use crate::history::{Completion, Indexed};
use crate::kv::access::ValueRef;
use crate::kv::{KvOp, KvRet, is_empty};
use crate::models::kv::anomalies::same_index;
use crate::models::kv::unobserved::written;
use crate::models::refutation::Explanation;
use crate::phrases::{asked_by, brief, by, edge, real_time};
use crate::sort::SharedSort;
use crate::value::Value;
use crate::verdict::{Edge, EdgeKind, Violation, ViolationKind};

/// Returns true if an operation certainly wrote nothing, which includes a compare-and-set that saw another value.
fn has_failed(operation: &KvOperation) -> bool {
    matches!(operation.completion, Completion::Fail | Completion::Ok(KvRet::Mismatch(_)))
}

impl<'h> Explainer<'_, '_, 'h> {
    /// Finds a write of a matching value that is missing from the checked history: either a reduction removed it, or it
    /// began before `reader` returned and then failed.
    fn unused_writer(
        &self,
        reader: u32,
        is_written: &dyn Fn(&Value) -> bool,
    ) -> Option<Indexed<'h, KvOp, KvRet>> {
        let writes =
            |(_, operation): &Indexed<'h, KvOp, KvRet>| written(&operation.op).is_some_and(is_written);
        let writers = || self.originals.iter().copied().filter(writes);
        let removed = || writers().find(|(_, operation)| self.is_reduced() && !has_failed(operation));
        let read = self.indexed(reader).1;
        removed()
            .or_else(|| writers().find(|(_, operation)| has_failed(operation) && !read.precedes(operation)))
    }

    /// Returns the phantom value or element that `reader` observed, and an operation that attempted to write it, if
    /// any.
    fn unwritten_part(&self, reader: u32) -> (String, Option<Indexed<'h, KvOp, KvRet>>) {
        let value = self.seen(reader).expect("it read");
        // If every append failed, the key counts as a register, but its reads return lists.
        let is_whole =
            |wrote: &Value| wrote == value || matches!(value, Value::List(items) if items.contains(wrote));
        let Some(list) = self.prefix.list(ValueRef::new(value)).filter(|_| self.is_list()) else {
            return (brief(&value.to_string()), self.unused_writer(reader, &is_whole));
        };
        let mut at = 0;
        while at < list.list_len() {
            match self.prefix.element_at(list, at) {
                Some((element, end)) if self.prefix.key.writer(element).is_some() => at = end,
                Some((element, _)) => {
                    let element = element.to_value();
                    let is_element = |value: &Value| {
                        *value == element || value.as_list() == Some(std::slice::from_ref(&element))
                    };
                    return (brief(&element.to_string()), self.unused_writer(reader, &is_element));
                }
                None => break,
            }
        }
        let Value::Text(text) = value else {
            return (brief(&value.to_string()), self.unused_writer(reader, &is_whole));
        };
        let rest = &text[at..];
        let is_next = |value: &Value| matches!(value, Value::Text(token) if rest.starts_with(&**token));
        (brief(&format!("{rest:?}")), self.unused_writer(reader, &is_next))
    }

    /// Returns true if the key starts absent, and the specification tells that from an empty value.
    fn is_empty_a_value(&self) -> bool {
        let spec = self.prefix.key.spec;
        !spec.empty_is_absent && spec.initial.is_absent()
    }

    /// Explains a read of a value that no operation wrote.
    pub(super) fn phantom(&self, reader: u32) -> Option<Violation> {
        let (value, writer) = self.unwritten_part(reader);
        let saw = self.saw(reader, &value);
        let read = self.indexed(reader);
        let Some((writer_id, writer)) = writer else {
            let mut anomaly = Explanation::unwritten(&saw, "wrote");
            if self.seen(reader).is_some_and(is_empty) && self.is_empty_a_value() {
                anomaly.message += "; if that means an absent key, set `KvSpec::empty_is_absent`";
            }
            let violation = self.proven(anomaly, reader, &[reader], Vec::new());
            return Some(self.with_effects(violation, &[reader]));
        };
        let words = by(self.prefix.key.spec, writer);
        if !has_failed(writer) {
            if !read.1.precedes(writer) {
                return None;
            }
            let source = format!("no earlier operation writes {value}");
            let edges = vec![
                real_time(self.prefix.key.spec, read, (writer_id, writer)),
                edge(writer_id, read.0, EdgeKind::ReadsFrom, source, Vec::new()),
            ];
            return Some(self.proven(Explanation::written_later(&saw, &words), reader, &[reader], edges));
        }
        let anomaly = Explanation::written_by_failed(&saw, &asked_by(self.prefix.key.spec, writer), None);
        let mut violation = self.proven(anomaly, reader, &[reader], Vec::new());
        violation.operations.push(writer_id);
        Some(self.with_effects(violation, &[reader]))
    }

    /// Extends the violation with the reads which prove that its indeterminate operations took effect.
    fn with_effects(&self, mut violation: Violation, operations: &[u32]) -> Violation {
        let indeterminate = |operation: &&u32| !self.prefix.is_completed(**operation);
        for operation in operations.iter().rev().filter(indeterminate) {
            let Some(reader) = self.first_reader(*operation, None) else { continue };
            let (id, operation) = (self.indexed(reader).0, self.by(*operation));
            let step = format!("{operation} took effect, since {} saw what it wrote", self.by(reader));
            violation.steps.insert(0, step);
            if !violation.operations.contains(&id) {
                violation.operations.push(id);
            }
        }
        violation.operations.sort_shared();
        violation
    }

    /// Explains a read that contains two copies of an element which was written once.
    pub(super) fn duplicated(&self, reader: u32, writer: u32) -> Violation {
        let (read, element) = (self.by(reader), self.written(writer));
        let is_append = matches!(self.indexed(writer).1.op, KvOp::Append { .. });
        let (verb, written) = if is_append { ("append", "appended") } else { ("write", "written") };
        let steps = vec![
            format!("{} is the only {verb} of {element}", self.by(writer)),
            format!("it takes effect at most once, yet {read} shows {element} twice"),
        ];
        let anomaly = Explanation::duplicated(&read, &element, written);
        self.proven(Explanation { steps, ..anomaly }, reader, &[reader, writer], Vec::new())
    }

    /// Explains a read in which a put's value appears after other list elements.
    pub(super) fn put_inside(&self, reader: u32, put: u32) -> Violation {
        let sentence = format!(
            "{} shows {} after other elements although {} overwrote the list",
            self.by(reader),
            self.written(put),
            self.by(put)
        );
        self.proven(
            Explanation::new(ViolationKind::NotLinearizable, sentence),
            reader,
            &[reader, put],
            Vec::new(),
        )
    }

    /// Explains an element that appears in two reads although the key was overwritten between them.
    pub(super) fn appended_twice(&self, append: u32, one: u32, other: u32) -> Violation {
        let is_later = self.prefix.returned(other) < self.prefix.returned(one);
        let (first, second) = if is_later { (other, one) } else { (one, other) };
        let (element, first_read, second_read) = (self.written(append), self.by(first), self.by(second));
        let sentence = format!(
            "{second_read} shows {element} again though the list was overwritten since {first_read}, \
             and {element} was appended at most once"
        );
        let steps = vec![
            format!("{} is the only append of {element}", self.by(append)),
            format!("{first_read} shows it"),
            format!(
                "{second_read} shows it in a list that begins differently, hence after another overwrite"
            ),
            "an append takes effect at most once, and what was overwritten never comes back".to_owned(),
        ];
        let anomaly = Explanation::from_steps(ViolationKind::Duplicated, sentence, steps);
        self.proven(anomaly, second, &[append, first, second], Vec::new())
    }

    /// Explains two reads where neither list is a prefix of the other.
    pub(super) fn forked(&self, one: u32, other: u32) -> Violation {
        let (readers, later) = ([self.by(one), self.by(other)], self.last_returned(&[one, other]));
        let Some((index, first, second)) = self.first_difference(one, other) else {
            return self.proven(Explanation::forked(&readers, None), later, &[one, other], Vec::new());
        };
        let elements = [self.written(first), self.written(second)];
        let anomaly = Explanation::forked(&readers, Some((index, &elements)));
        let edges = vec![
            self.must_precede(first, second, same_index(&readers[0], &elements[0], &elements[1]), &[one]),
            self.must_precede(second, first, same_index(&readers[1], &elements[1], &elements[0]), &[other]),
        ];
        self.proven(anomaly, later, &[one, other], edges)
    }

    /// Returns the first index at which two lists differ, and the writers of the two elements there.
    fn first_difference(&self, one: u32, other: u32) -> Option<(usize, u32, u32)> {
        let list = |reader: u32| self.prefix.list(ValueRef::new(self.seen(reader)?));
        let (one, other) = (list(one)?, list(other)?);
        let mut pairs = self.prefix.elements(one).zip(self.prefix.elements(other)).enumerate();
        let (index, (first, second)) = pairs.find(|(_, (first, second))| first != second)?;
        let writer =
            |element| self.prefix.writer(element, 0).ok().map(|write| self.prefix.write(write).operation);
        Some((index, writer(first)?, writer(second)?))
    }

    /// Explains two compare-and-sets that replaced the same value.
    pub(super) fn lost_update(&self, one: u32, other: u32) -> Violation {
        let value = self.seen_text(one);
        let replaced = |first: u32, second: u32| {
            let reason =
                format!("{} found {value}, which {} replaced permanently", self.by(first), self.by(second));
            self.must_precede(first, second, reason, &[])
        };
        let edges = vec![replaced(one, other), replaced(other, one)];
        let sentence = format!("{} and {} both replaced the same {value}", self.by(one), self.by(other));
        let anomaly = Explanation::new(ViolationKind::LostUpdate, sentence);
        let later = self.last_returned(&[one, other]);
        self.with_effects(self.proven(anomaly, later, &[one, other], edges), &[one, other])
    }

    /// Explains a cycle of compare-and-sets: each replaced the value that the next one wrote.
    pub(super) fn cas_cycle(&self, cas: &[u32]) -> Violation {
        let edges: Vec<Edge> =
            (0..cas.len()).rev().map(|at| self.reads_from(cas[(at + 1) % cas.len()], cas[at])).collect();
        let sentence = match cas {
            [alone] => format!("{} found what only it wrote", self.by(*alone)),
            [first, second, ..] => format!(
                "{} found what {} wrote, and so on in a cycle: none of the {} cas operations can be first",
                self.by(*first),
                self.by(*second),
                cas.len()
            ),
            [] => unreachable!("a cycle has operations"),
        };
        let anomaly = Explanation::new(ViolationKind::Reordered, sentence);
        self.with_effects(self.proven(anomaly, self.last_returned(cas), cas, edges), cas)
    }

    /// Explains a compare-and-set that failed while the register held the expected value.
    pub(super) fn false_mismatch(&self, before: Option<u32>, cas: u32, after: u32) -> Violation {
        let KvOp::Cas { expected, .. } = &self.indexed(cas).1.op else { unreachable!("it is a cas") };
        let [cas_id, after_id] = [cas, after].map(|operation| self.indexed(operation).0);
        let (failed, last) = (self.by(cas), self.by(after));
        let since = before.map_or_else(|| "it is the initial value".to_owned(), |before| self.by(before));
        let sentence = format!("{failed} although the value was {expected} throughout: {since}; then {last}");
        let operations: Vec<u32> = before.into_iter().chain([cas, after]).collect();
        let mut steps = vec![
            format!("{cas_id} {failed} finished before {after_id} {last} began"),
            format!("{expected} was never written again, so the register held it throughout"),
            format!("yet {failed}, so the value must have been different"),
        ];
        if let Some(before) = before {
            let before_id = self.indexed(before).0;
            steps.insert(0, format!("{before_id} {since} finished before {cas_id} {failed} began"));
        }
        let anomaly = Explanation::from_steps(ViolationKind::NotLinearizable, sentence, steps);
        self.proven(anomaly, cas, &operations, Vec::new())
    }
}
