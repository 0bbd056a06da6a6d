//! Finds exactly-once violations on one key, along with their witness operations.
//!
//! Each kind is reported at most once per key, for the read that returned first. Detection takes linear time.
//! Formatting messages does not, so it is done only for reported violations.

use super::NAME;
use super::append_history::{AppendHistory, AppendRecord, ListRead};
use crate::history::{Completion, OpId};
use crate::kv::KvSpec;
use crate::models::kv::KvOperation;
use crate::models::kv::anomalies::{WriteDescription, does_not_show, reads_from, same_index};
use crate::models::kv::explain::{returned, seen};
use crate::models::refutation::Explanation;
use crate::phrases::{brief, by, edge, real_time};
use crate::sort::sorted;
use crate::verdict::{Edge, EdgeKind, Violation, ViolationKind};

/// Finds exactly-once violations on one key.
pub(super) struct KeyViolations<'a, 'h> {
    pub(super) spec: &'a KvSpec,
    pub(super) key: &'a str,
    pub(super) history: &'a AppendHistory<'h>,
}

impl<'h> KeyViolations<'_, 'h> {
    /// Returns all exactly-once violations on the key, in a fixed order by kind.
    pub(super) fn find(&self) -> Vec<Violation> {
        let first = [self.duplicated(), self.phantom(), self.reordered()].into_iter().flatten();
        first.chain(self.missing()).chain(self.forked()).collect()
    }

    fn by(&self, operation: &KvOperation) -> String {
        by(self.spec, operation)
    }

    fn describe_write(&self, append: &AppendRecord<'h>) -> WriteDescription {
        (self.by(append.operation), append.element.to_string())
    }

    /// Builds the violation in which `read` has the wrong result.
    fn violation(
        &self,
        anomaly: Explanation,
        read: OpId,
        operations: Vec<OpId>,
        edges: Vec<Edge>,
    ) -> Violation {
        Explanation { edges, ..anomaly }.violation(NAME, Some(self.key), Some(read), operations)
    }

    /// Finds a read that returned the same element twice.
    fn duplicated(&self) -> Option<Violation> {
        let (read, element) = self.history.reads.iter().find_map(|read| Some((read, read.repeated?)))?;
        let append = self.history.appends_in(read).find(|append| append.element == element);
        let reader = self.by(read.operation);
        let steps = vec![
            match append {
                Some(append) => format!("{} is the only append of {element}", self.by(append.operation)),
                None => format!("no operation appended {element}"),
            },
            format!("an append takes effect at most once, yet {reader} shows {element} twice"),
        ];
        let anomaly = Explanation::duplicated(&reader, &element.to_string(), "appended");
        let operations = append.map(|append| append.id).into_iter().chain([read.id]).collect();
        Some(self.violation(Explanation { steps, ..anomaly }, read.id, operations, Vec::new()))
    }

    /// Finds a read containing an element that no append can have written.
    fn phantom(&self) -> Option<Violation> {
        if let Some((id, operation)) = self.history.not_a_list {
            let sentence =
                format!("{} is not a list, though the key was only appended to", self.by(operation));
            return Some(self.violation(
                Explanation::new(ViolationKind::Phantom, sentence),
                id,
                vec![id],
                Vec::new(),
            ));
        }
        self.history.reads.iter().find_map(|read| {
            let mut items = read.items.iter().zip(&read.appends);
            items.find_map(|(item, append)| {
                let saw = || format!("{} shows {item}", self.by(read.operation));
                let Some(append) = append.map(|append| &self.history.appends[append as usize]) else {
                    let anomaly = Explanation::unwritten(&saw(), "appended");
                    return Some(self.violation(anomaly, read.id, vec![read.id], Vec::new()));
                };
                let (anomaly, edges) = if append.operation.completion == Completion::Fail {
                    (Explanation::written_by_failed(&saw(), &self.by(append.operation), None), Vec::new())
                } else if read.operation.precedes(append.operation) {
                    let order =
                        real_time(self.spec, (read.id, read.operation), (append.id, append.operation));
                    let anomaly = Explanation::written_later(&saw(), &self.by(append.operation));
                    (anomaly, vec![order, self.shows(append, read)])
                } else {
                    return None;
                };
                Some(self.violation(anomaly, read.id, vec![append.id, read.id], edges))
            })
        })
    }

    /// Finds a read in which two appends appear in the reverse of their real-time order.
    fn reordered(&self) -> Option<Violation> {
        let (read, early, late) = self.history.reads.iter().find_map(|read| {
            // The most recently invoked append among the elements seen so far.
            let mut latest: Option<&AppendRecord<'h>> = None;
            for append in self.history.appends_in(read) {
                if let Some(late) = latest.filter(|late| append.operation.precedes(late.operation)) {
                    return Some((read, append, late));
                }
                if latest.is_none_or(|late| late.operation.invoked < append.operation.invoked) {
                    latest = Some(append);
                }
            }
            None
        })?;
        let reader = self.by(read.operation);
        let anomaly =
            Explanation::reordered(&reader, &self.describe_write(early), &self.describe_write(late));
        let shows = format!("{reader} shows {} before {}", late.element, early.element);
        let edges = vec![
            real_time(self.spec, (early.id, early.operation), (late.id, late.operation)),
            edge(late.id, early.id, EdgeKind::MustPrecede, shows, vec![read.id]),
        ];
        Some(self.violation(anomaly, read.id, vec![early.id, late.id, read.id], edges))
    }

    /// Finds the first lost append and the first stale read. In both, a read misses an append that took effect before
    /// the read began.
    ///
    /// ```text
    /// append 1  |--|
    /// read []        |--|          stale if a later read returns 1, otherwise 1 is lost
    /// ```
    fn missing(&self) -> Vec<Violation> {
        let appends = &self.history.appends;
        let effective_from: Vec<u64> =
            appends.iter().map(|append| self.history.effective_from(append).unwrap_or(u64::MAX)).collect();
        let stale_until: Vec<u64> = appends.iter().map(stale_until).collect();
        let all_effective = sorted(effective_from.iter().copied());
        let all_stale = sorted(stale_until.iter().copied());
        let (mut lost, mut stale) = (None, None);
        let mut shown_in = vec![usize::MAX; appends.len()];
        for (number, read) in self.history.reads.iter().enumerate() {
            let began = read.operation.invoked;
            let before = |stamps: &[u64]| stamps.partition_point(|stamp| *stamp < began);
            let is_effective = |append: usize| effective_from[append] < began;
            let is_lost = |append: usize| stale_until[append] < began;
            // The missing appends are counted first, so that at most two reads are compared with all appends.
            let (mut shown, mut shown_late) = (0, 0);
            for append in read.appends.iter().flatten().map(|append| *append as usize) {
                if std::mem::replace(&mut shown_in[append], number) != number {
                    shown += usize::from(is_effective(append));
                    shown_late += usize::from(is_lost(append));
                }
            }
            let lost_count = before(&all_stale) - shown_late;
            let stale_count = before(&all_effective) - shown - lost_count;
            if !(lost.is_none() && lost_count > 0 || stale.is_none() && stale_count > 0) {
                continue;
            }
            for (index, append) in appends.iter().enumerate() {
                if is_effective(index) && shown_in[index] != number {
                    let found = if is_lost(index) { &mut lost } else { &mut stale };
                    found.get_or_insert_with(|| self.missing_append(read, append));
                }
            }
            if lost.is_some() && stale.is_some() {
                break;
            }
        }
        lost.or_else(|| self.overtaken()).into_iter().chain(stale).collect()
    }

    /// Explains a read that misses an append which took effect before the read began.
    fn missing_append(&self, read: &ListRead<'h>, append: &AppendRecord<'h>) -> Violation {
        let value = seen(read.operation).expect("it completed");
        let returned = returned(self.spec, read.operation, brief(&value.to_string()));
        let missed = self.misses(read, append);
        let earlier = |id, operation| real_time(self.spec, (id, operation), (read.id, read.operation));
        if append.acknowledged().is_some_and(|returned| returned < read.operation.invoked) {
            let later = |other: &&ListRead<'h>| {
                other.operation.invoked > read.operation.invoked && other.items.contains(append.element)
            };
            let again = self.history.reads.iter().find(later);
            let kind = if again.is_some() { ViolationKind::Stale } else { ViolationKind::Lost };
            let anomaly = Explanation::missed_write(kind, &returned, &self.by(append.operation))
                .shown_again(again.map(|again| self.by(again.operation)));
            let operations = [append.id, read.id].into_iter().chain(again.map(|again| again.id)).collect();
            return self.violation(
                anomaly,
                read.id,
                operations,
                vec![earlier(append.id, append.operation), missed],
            );
        }
        let first = append.first_read.expect("a read shows it, or it would have been acknowledged");
        let first = &self.history.reads[first as usize];
        let anomaly =
            Explanation::missed_value(&returned, &self.by(first.operation), &append.element.to_string());
        let edges = vec![self.shows(append, first), earlier(first.id, first.operation), missed];
        self.violation(anomaly, read.id, vec![append.id, first.id, read.id], edges)
    }

    /// Finds an acknowledged append that is never observed, although some read observes an append that began after it.
    /// That read may have begun before the lost append was acknowledged.
    fn overtaken(&self) -> Option<Violation> {
        let appends = self.history.appends.iter();
        let unread = appends.filter(|append| append.first_read.is_none() && append.acknowledged().is_some());
        let lost = unread.min_by_key(|append| append.operation.returned)?;
        let (read, later) = self.history.reads.iter().find_map(|read| {
            let mut appends = self.history.appends_in(read);
            appends.find(|later| lost.operation.precedes(later.operation)).map(|later| (read, later))
        })?;
        let [lost_words, later_words] = [lost, later].map(|append| self.describe_write(append));
        let reader = self.by(read.operation);
        let anomaly = Explanation::overtaken(ViolationKind::Lost, &reader, &lost_words, &later_words);
        let edges = vec![
            real_time(self.spec, (lost.id, lost.operation), (later.id, later.operation)),
            self.shows(later, read),
            self.misses(read, lost),
        ];
        Some(self.violation(anomaly, read.id, vec![lost.id, later.id, read.id], edges))
    }

    /// Finds two reads such that neither list is a prefix of the other.
    fn forked(&self) -> Option<Violation> {
        let mut longest = self.history.reads.first()?;
        for read in &self.history.reads[1..] {
            let is_longer = read.items.len() > longest.items.len();
            let (short, long) = if is_longer { (longest, read) } else { (read, longest) };
            let Some(at) = short.items.iter().zip(long.items).position(|(one, other)| one != other) else {
                longest = long;
                continue;
            };
            let elements = [longest, read].map(|read| read.items[at].to_string());
            let readers = [longest, read].map(|read| self.by(read.operation));
            let anomaly = Explanation::forked(&readers, Some((at, &elements)));
            let append = |read: &ListRead<'h>| read.appends[at].map(|at| &self.history.appends[at as usize]);
            if let (Some(one), Some(other)) = (append(longest), append(read)) {
                let first = |one: &AppendRecord<'h>, other: &AppendRecord<'h>, read: &ListRead<'h>| {
                    let [element, instead] = [one, other].map(|append| append.element.to_string());
                    let reason = same_index(&self.by(read.operation), &element, &instead);
                    edge(one.id, other.id, EdgeKind::MustPrecede, reason, vec![read.id])
                };
                let edges = vec![first(one, other, longest), first(other, one, read)];
                return Some(self.violation(
                    anomaly,
                    read.id,
                    vec![longest.id, read.id, one.id, other.id],
                    edges,
                ));
            }
            let rule = "a list only grows at its end, so one of the two reads must be a prefix of the other";
            let anomaly = Explanation { steps: vec![anomaly.message.clone(), rule.to_owned()], ..anomaly };
            return Some(self.violation(anomaly, read.id, vec![longest.id, read.id], Vec::new()));
        }
        None
    }

    /// Returns the precedence edge from `append` to a `read` that observed its element.
    fn shows(&self, append: &AppendRecord<'h>, read: &ListRead<'h>) -> Edge {
        let (reader, writer) = (self.by(read.operation), self.by(append.operation));
        let reason = reads_from(&reader, "shows", &append.element.to_string(), &writer);
        edge(append.id, read.id, EdgeKind::ReadsFrom, reason, Vec::new())
    }

    /// Returns the precedence edge from a read to an append that it missed.
    fn misses(&self, read: &ListRead<'h>, append: &AppendRecord<'h>) -> Edge {
        let reason = does_not_show(&self.by(read.operation), &append.element.to_string());
        edge(read.id, append.id, EdgeKind::MustPrecede, reason, Vec::new())
    }
}

/// Returns the cutoff time between stale reads and lost appends. A read that misses the element is stale if it began at
/// or before the cutoff, and proves the append lost if it began later. Returns `u64::MAX` if the append was not
/// acknowledged.
fn stale_until(append: &AppendRecord<'_>) -> u64 {
    let last_read = append.last_read_invoked.map_or(0, |invoked| invoked.saturating_sub(1));
    append.acknowledged().unwrap_or(u64::MAX).max(last_read)
}
