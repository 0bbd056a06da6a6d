//! Verifies individual cycle edges, using the steps of the two endpoint transactions and of those cited as evidence.

use super::super::history::{Datatype, StepEffect, TransactionHistory};
use crate::history::OpId;
use crate::isolation::{Anomaly, ConsistencyLevel, IsolationLevel};
use crate::verdict::{Edge, EdgeKind, StopSignal};

/// Returns true if an edge follows from its transactions and evidence. The proof may use only rules that `level` shares
/// with every level that forbids the anomaly. The result is meaningless if verification was stopped.
pub(super) fn follows(
    history: &TransactionHistory,
    edge: &Edge,
    (anomaly, level): (Anomaly, ConsistencyLevel),
    stop: &StopSignal<'_>,
) -> bool {
    let (OpId(from), OpId(to)) = (edge.from, edge.to);
    if [from, to].iter().any(|id| history.is_aborted(*id)) {
        return false;
    }
    let claim = EdgeClaim {
        history,
        stop,
        from,
        to,
        evidence: &edge.evidence,
        dirty_reads: level.base() == IsolationLevel::ReadUncommitted,
        real_time: !anomaly.violates(IsolationLevel::StrongSessionSerializable),
        snapshots: !matches!(anomaly, Anomaly::MissedWrite(_))
            && !anomaly.violates(IsolationLevel::ReadAtomic)
            && level.forbids(Anomaly::LostUpdate),
    };
    let (first, second) = (history.stored(from), history.stored(to));
    match edge.kind {
        EdgeKind::RealTime => first.returned < second.invoked && history.is_committed(from),
        EdgeKind::Process => {
            first.process == second.process && edge.from < edge.to && history.is_committed(from)
        }
        EdgeKind::WriteRead => claim.is_read_dependency(),
        EdgeKind::ReadWrite | EdgeKind::WriteWrite if !claim.took_effect(to) => false,
        EdgeKind::ReadWrite | EdgeKind::WriteWrite => match history.datatype() {
            Datatype::ListAppend => claim.holds_on_lists(edge.kind),
            Datatype::Register => claim.holds_on_registers(edge.kind),
        },
        EdgeKind::ReadsFrom | EdgeKind::MustPrecede => false,
    }
}

/// Returns true if two transactions read the same version of a key, and both wrote the key.
pub(super) fn is_lost_update(history: &TransactionHistory, edge: &Edge, stop: &StopSignal<'_>) -> bool {
    let (OpId(from), OpId(to)) = (edge.from, edge.to);
    let claim = EdgeClaim {
        history,
        stop,
        from,
        to,
        evidence: &[],
        dirty_reads: false,
        real_time: false,
        snapshots: false,
    };
    history.steps(from).iter().any(|step| {
        let [one, other] = [from, to].map(|id| {
            history.external_state(id, step.key).filter(|_| !history.writes(id, step.key).is_empty())
        });
        one == other
            && one.is_some_and(|state| {
                state.last().is_none_or(|value| claim.only_writer(step.key, *value).is_some())
            })
    })
}

/// The claim that the transaction `from` must precede the transaction `to`.
struct EdgeClaim<'a> {
    history: &'a TransactionHistory,
    stop: &'a StopSignal<'a>,
    from: u32,
    to: u32,
    evidence: &'a [OpId],
    /// Whether a read may have observed an aborted write, as read uncommitted allows.
    dirty_reads: bool,
    /// Whether the version order may be assumed to follow real time, because only strict serializability is being
    /// refuted.
    real_time: bool,
    /// Whether a read-modify-write may be assumed to immediately follow the version that it read, because only snapshot
    /// isolation or stronger levels are being refuted.
    snapshots: bool,
}

impl EdgeClaim<'_> {
    /// Iterates over the evidence transactions, followed by `from`.
    fn witnesses(&self) -> impl Iterator<Item = u32> + '_ {
        self.evidence.iter().map(|id| id.0).chain([self.from])
    }

    /// Returns true if `values` contains `value`, or if verification was stopped.
    fn contains(&self, values: &[u32], value: u32) -> bool {
        self.stop.is_set_after(1 + values.len()) || values.contains(&value)
    }

    /// Returns the unique possible writer of a value, or `None` if there is none or verification was stopped.
    fn only_writer(&self, key: u32, value: u32) -> Option<u32> {
        if self.stop.is_set_after(self.history.len()) || self.history.initial_state(key) == [value] {
            return None;
        }
        let visible =
            (0..self.history.count()).filter(|id| self.dirty_reads || !self.history.is_aborted(*id));
        let mut writers = visible.filter(|id| self.history.writes(*id, key).contains(&value));
        writers.next().filter(|_| writers.next().is_none())
    }

    /// Returns true if `to` read a version that only `from` can have written.
    fn is_read_dependency(&self) -> bool {
        self.history.steps(self.to).iter().any(|step| {
            let own = self.history.writes(self.to, step.key);
            let StepEffect::Read(observed) = self.history.effect(*step) else { return false };
            let last = observed.iter().rev().find(|value| !self.contains(&own, **value));
            self.history.is_committed(self.to)
                && last.is_some_and(|last| self.only_writer(step.key, *last) == Some(self.from))
        })
    }

    /// Returns true if a transaction committed, or if a witness observed a value that only this transaction can have
    /// written.
    fn took_effect(&self, id: u32) -> bool {
        let seen = |reader: u32| {
            self.history.steps(id).iter().any(|step| {
                let written = self.history.writes(id, step.key);
                let mut observed = self.history.reads(reader, step.key).flatten();
                observed.any(|value| {
                    self.contains(&written, *value) && self.only_writer(step.key, *value) == Some(id)
                })
            })
        };
        self.history.is_committed(id) || self.witnesses().any(|reader| reader != id && seen(reader))
    }

    /// Returns true if some list proves that `from` precedes `to`. For an anti-dependency, `from` read the list without
    /// `to`'s element. For a write dependency, a read contains `from`'s element without `to`'s element before it.
    fn holds_on_lists(&self, kind: EdgeKind) -> bool {
        let missed_by_from = |key: u32, element: u32| {
            self.history.external_state(self.from, key).is_some_and(|state| !self.contains(&state, element))
        };
        let in_order = |key: u32, element: u32| {
            let own = self.history.writes(self.from, key);
            let only = |element: u32, id: u32| self.only_writer(key, element) == Some(id);
            self.witnesses().chain([self.to]).flat_map(|id| self.history.reads(id, key)).any(|list| {
                let found = list.iter().position(|observed| *observed == element);
                self.stop.is_set_after(list.len());
                let mut before = list[..found.unwrap_or(list.len())].iter();
                before.any(|observed| self.contains(&own, *observed) && only(*observed, self.from))
                    && (found.is_none() || only(element, self.to))
            })
        };
        let keys = self.history.steps(self.to).iter().map(|step| step.key);
        let mut appends = keys
            .flat_map(|key| self.history.writes(self.to, key).into_iter().map(move |element| (key, element)));
        match kind {
            EdgeKind::ReadWrite => appends.any(|(key, element)| missed_by_from(key, element)),
            _ => appends.any(|(key, element)| {
                let on_top = !self.history.writes(self.from, key).is_empty() && missed_by_from(key, element);
                in_order(key, element) || (self.snapshots && on_top)
            }),
        }
    }

    /// Returns true if `to` overwrote a register state that `from` read (anti-dependency) or wrote (write dependency).
    fn holds_on_registers(&self, kind: EdgeKind) -> bool {
        if !self.snapshots {
            return false;
        }
        let keys = self.history.steps(self.to).iter().map(|step| step.key);
        keys.filter(|key| !self.history.writes(self.to, *key).is_empty()).any(|key| {
            let read = self.history.external_state(self.from, key);
            let left = self.history.writes(self.from, key).last().map(|value| vec![*value]);
            let wrote = left.is_some();
            // Both transactions read the same state, which existed only once, and `to` overwrote it.
            let unique =
                |state: &Vec<u32>| state.first().is_none_or(|value| self.only_writer(key, *value).is_some());
            let same = read.as_ref().is_some_and(unique) && read == self.history.external_state(self.to, key);
            let overwrote_left = left.is_some_and(|left| self.is_overwritten(key, &left));
            let overwrote_read = same || read.is_some_and(|read| self.is_overwritten(key, &read));
            // The value that `from` wrote immediately follows the value that it read.
            if kind == EdgeKind::WriteWrite {
                overwrote_left || (wrote && overwrote_read)
            } else {
                overwrote_read
            }
        })
    }

    /// Returns true if `to`'s write must come after the register held `state`. This walks the read-modify-write chain
    /// backwards until it reaches nil, or a writer or reader that finished before `to` began.
    fn is_overwritten(&self, key: u32, state: &[u32]) -> bool {
        let invoked = self.history.stored(self.to).invoked;
        let mut state = state.to_vec();
        for _ in 0..=self.evidence.len() + 1 {
            let reads_it = |id: &u32| self.history.external_state(*id, key).as_ref() == Some(&state);
            let finished = |id: u32| self.real_time && self.history.stored(id).returned < invoked;
            let Some(value) = state.first() else { return true };
            let Some(writer) = self.only_writer(key, *value).filter(|writer| *writer != self.to) else {
                return false;
            };
            if self.witnesses().filter(reads_it).any(finished) {
                return true;
            }
            if !self.witnesses().any(|id| id == writer) {
                return false;
            }
            if finished(writer) {
                return true;
            }
            match self.history.external_state(writer, key) {
                Some(before) => state = before,
                None => return false,
            }
        }
        false
    }
}
