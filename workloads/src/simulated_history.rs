//! Synthetic key-value histories for benchmarking and testing checkers.
//!
//! Each operation takes effect at one point within its interval, so the history is linearizable. Optionally, one
//! violation is planted where any correct checker must find it. Histories can have any length and are deterministic for
//! a given seed.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::Arc;

use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::{Completion, History, Operation, ProcessId, Spec, Value};

use crate::decide::{Decide, Draw};

/// The maximum operation duration, in abstract time units.
pub(crate) const DURATION_MAX: u64 = 200;
/// The maximum pause between a client's operations, in abstract time units.
pub(crate) const PAUSE_MAX: u64 = 46;
/// The number of past states kept per key for planting stale reads.
const STATES_KEPT: usize = 64;
/// The maximum number of positions at which to try planting a violation.
const PLACES_MAX: u64 = 200;

type KvOperation = Operation<KvOp, KvRet>;

/// The operations that clients issue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationMix {
    /// 50% reads and 50% writes.
    Register,
    /// 50% reads, 10% writes and 40% compare-and-set. With unique values, a compare-and-set expects the current value.
    Cas,
    /// 50% reads and 50% appends.
    Log,
    /// 50% reads, 45% appends and 5% puts.
    KeyValue,
}

/// A violation that can be planted in a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlantedViolation {
    /// A stale read: it returns a value that an acknowledged operation had replaced before the read began.
    Stale,
    /// A lost update: an acknowledged append or write never takes effect.
    Lost,
    /// A duplicated append: an append takes effect twice.
    Duplicated,
}

/// The parameters of a simulated history.
#[derive(Clone, Copy, Debug)]
pub struct SimulatedHistory {
    /// The operations that clients issue.
    pub mix: OperationMix,
    /// The number of operations.
    pub operations: u64,
    /// The number of clients. Each runs one operation at a time.
    pub clients: u64,
    /// The number of keys.
    pub keys: u64,
    /// The number of indeterminate operations per thousand. Half of them take effect.
    pub ambiguous_per_mille: u64,
    /// The number of different register values, or `None` if every write has a unique value.
    pub values: Option<u64>,
    /// True to represent lists as concatenated strings, false for lists of numbers.
    pub texts: bool,
    /// The violation to plant, if any.
    pub planted: Option<PlantedViolation>,
    /// The random seed.
    pub seed: u64,
}

/// The current and recent states of one key in the simulated store.
#[derive(Default)]
struct SimulatedKey {
    state: Value,
    /// The invocation and completion times of the operation that produced `state`. An indeterminate operation completes
    /// at `u64::MAX`.
    made: (u64, u64),
    /// Earlier states in order, each with the invocation and completion times of the operation that produced it.
    states: VecDeque<(Value, (u64, u64))>,
}

impl SimulatedKey {
    /// Returns the newest state that is provably stale for a read starting at `now`. The state must have been
    /// overwritten by a completed operation that began after the state's own write had completed. Concurrent writes do
    /// not qualify, because they could have taken effect in either order.
    fn stale(&self, now: u64) -> Option<&Value> {
        // The latest invocation among the completed operations that created a later state.
        let mut begun = 0;
        let mut later = self.made;
        self.states.iter().rev().find_map(|(state, made)| {
            if later.1 < now {
                begun = begun.max(later.0);
            }
            later = *made;
            (made.1 < begun).then_some(state)
        })
    }
}

impl SimulatedHistory {
    /// Generates the history.
    ///
    /// # Panics
    ///
    /// If there are no clients or keys, or if the history is too short to plant the violation.
    pub fn history(&self) -> History<KvOp, KvRet> {
        assert!(self.clients > 0 && self.keys > 0, "a history has clients and keys");
        let Some(planted) = self.planted else {
            return Simulation::new(self, u64::MAX).history().0;
        };
        // Try positions from the middle of the history onwards, until the violation is guaranteed to be detectable.
        for place in 0..PLACES_MAX {
            let at = self.operations / 2 + place * self.operations / 2 / PLACES_MAX;
            let (history, planted_at) = Simulation::new(self, at).history();
            if let Some(planted_at) =
                planted_at.filter(|planted_at| is_certain(planted, &history, planted_at))
            {
                debug_assert!(planted_at.number >= at, "nothing is wrong before");
                return history;
            }
        }
        panic!("no place for {planted:?} in {} operations on {} keys", self.operations, self.keys);
    }
}

/// The operation at which the violation was planted.
struct PlantedOperation {
    number: u64,
    key: Arc<str>,
    /// The value that the operation writes.
    value: Value,
    returned: u64,
}

/// Returns true if a completed read proves the violation under every possible ordering of the operations.
fn is_certain(
    planted: PlantedViolation,
    history: &History<KvOp, KvRet>,
    planted_at: &PlantedOperation,
) -> bool {
    let on_key = || history.operations().iter().filter(|operation| *operation.op.key() == planted_at.key);
    let read = |operation: &KvOperation| match operation.ret() {
        Some(KvRet::Value(value)) => Some(value.clone()),
        _ => None,
    };
    match planted {
        PlantedViolation::Stale => true,
        PlantedViolation::Duplicated => on_key().any(|operation| {
            let shown = read(operation);
            shown.is_some_and(|shown| occurrences(&shown, &planted_at.value) == 2)
        }),
        // Look for a read that began after the acknowledgement and before any other write could replace the value.
        PlantedViolation::Lost => {
            let overwrites =
                |operation: &&KvOperation| matches!(operation.op, KvOp::Put { .. } | KvOp::Cas { .. });
            let mut reads = on_key().filter(|operation| operation.invoked > planted_at.returned);
            let witness = reads.find(|operation| read(operation).is_some());
            witness.is_some_and(|witness| {
                !on_key().filter(overwrites).any(|other| {
                    let own = matches!(&other.op, KvOp::Put { value, .. } if *value == planted_at.value);
                    let over = other.returned.unwrap_or(u64::MAX)
                        >= planted_at.returned.saturating_sub(DURATION_MAX);
                    !own && over && other.invoked <= witness.returned.expect("it completed")
                })
            })
        }
    }
}

fn occurrences(shown: &Value, element: &Value) -> usize {
    match (shown, element) {
        (Value::List(items), _) => items.iter().filter(|item| *item == element).count(),
        (Value::Text(text), Value::Text(token)) => {
            text.split_inclusive(';').filter(|shown| *shown == &**token).count()
        }
        _ => 0,
    }
}

/// A scheduled event in the history generator.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SimulationEvent {
    /// The operation or transaction at the given index takes effect.
    Effect(usize),
    /// The given client invokes its next operation or transaction.
    Call(u64),
}

/// The state of the key-value history generator.
struct Simulation<'s> {
    shape: &'s SimulatedHistory,
    decide: Decide,
    cells: Vec<SimulatedKey>,
    keys: Vec<Arc<str>>,
    agenda: BinaryHeap<Reverse<(u64, SimulationEvent)>>,
    operations: Vec<KvOperation>,
    /// For each operation, its key index and whether it takes effect.
    fates: Vec<(usize, bool)>,
    /// The number of the first operation at which the violation may be planted.
    planted_from: u64,
    planted_at: Option<PlantedOperation>,
}

impl<'s> Simulation<'s> {
    fn new(shape: &'s SimulatedHistory, planted_from: u64) -> Self {
        let decide = Decide::new(shape.seed);
        let mut draw = decide.at("simulated.start", &[]);
        let agenda = (0..shape.clients)
            .map(|client| Reverse((draw.below(DURATION_MAX), SimulationEvent::Call(client))));
        Self {
            shape,
            decide,
            cells: (0..shape.keys).map(|_| SimulatedKey::default()).collect(),
            keys: (0..shape.keys).map(|key| format!("k{key}").into()).collect(),
            agenda: agenda.collect(),
            operations: Vec::new(),
            fates: Vec::new(),
            planted_from,
            planted_at: None,
        }
    }

    fn history(mut self) -> (History<KvOp, KvRet>, Option<PlantedOperation>) {
        while let Some(Reverse((now, next))) = self.agenda.pop() {
            match next {
                SimulationEvent::Call(client) => self.call(now, client),
                SimulationEvent::Effect(index) => self.effect(now, index),
            }
        }
        let placed = (1..).zip(self.operations).collect();
        let history = History::from_intervals(placed).expect("every client does one thing at a time");
        (history, self.planted_at)
    }

    fn call(&mut self, now: u64, client: u64) {
        let index = self.operations.len();
        let number = index as u64;
        if number >= self.shape.operations {
            return;
        }
        let mut draw = self.decide.at("simulated.operation", &[number]);
        let ambiguous = draw.below(1000) < self.shape.ambiguous_per_mille;
        let happens = !ambiguous || draw.below(2) == 0;
        let duration = draw.range(20..=DURATION_MAX);
        let moment = now + draw.range(1..=duration - 1);
        let returned = now + duration;
        let cell = draw.index(self.keys.len());
        let op = self.op(&mut draw, client, number, Arc::clone(&self.keys[cell]));
        let completion = if ambiguous { Completion::Info } else { Completion::Ok(KvRet::Done) };
        self.operations.push(Operation {
            process: ProcessId(client),
            op,
            invoked: now,
            returned: (!ambiguous).then_some(returned),
            completion,
        });
        self.fates.push((cell, happens));
        self.agenda.push(Reverse((moment, SimulationEvent::Effect(index))));
        self.agenda.push(Reverse((returned + 1 + draw.below(PAUSE_MAX), SimulationEvent::Call(client))));
    }

    fn op(&self, draw: &mut Draw, client: u64, number: u64, key: Arc<str>) -> KvOp {
        let int = |number: u64| Value::Int(i64::try_from(number).expect("a small number"));
        let scalar = |draw: &mut Draw| int(self.shape.values.map_or(number + 1, |values| draw.below(values)));
        let element =
            || if self.shape.texts { format!("{client}.{number};").as_str().into() } else { int(number + 1) };
        let percent = draw.below(100);
        match self.shape.mix {
            _ if percent < 50 => KvOp::Get { key },
            OperationMix::Register => KvOp::Put { key, value: scalar(draw) },
            OperationMix::Cas if percent < 60 => KvOp::Put { key, value: scalar(draw) },
            // The expected value is filled in when the operation takes effect, unless values repeat.
            OperationMix::Cas => KvOp::Cas {
                key,
                expected: if self.shape.values.is_some() { scalar(draw) } else { Value::Nil },
                new: scalar(draw),
            },
            OperationMix::Log => KvOp::Append { key, value: element() },
            OperationMix::KeyValue if percent < 55 && self.shape.texts => KvOp::Put { key, value: element() },
            OperationMix::KeyValue if percent < 55 => {
                KvOp::Put { key, value: Value::List([element()].into()) }
            }
            OperationMix::KeyValue => KvOp::Append { key, value: element() },
        }
    }

    fn effect(&mut self, now: u64, index: usize) {
        let (cell, happens) = self.fates[index];
        let number = index as u64;
        let wrong = self.wrong(index, number);
        let operation = &mut self.operations[index];
        debug_assert!(operation.invoked < now && operation.returned.is_none_or(|returned| now < returned));
        let cell = &mut self.cells[cell];
        let spec = KvSpec {
            empty_is_absent: matches!(self.shape.mix, OperationMix::Log | OperationMix::KeyValue),
            ..KvSpec::default()
        };
        if let (KvOp::Cas { expected, .. }, None) = (&mut operation.op, self.shape.values) {
            expected.clone_from(&cell.state);
        }
        let before = cell.state.clone();
        if operation.completion != Completion::Info {
            operation.completion = Completion::Ok(match &operation.op {
                KvOp::Get { .. } => KvRet::Value(before.clone()),
                KvOp::Cas { expected, .. } if *expected != before => KvRet::Mismatch(None),
                _ => KvRet::Done,
            });
        }
        if !happens {
            return;
        }
        let returned = operation.returned.unwrap_or(u64::MAX);
        let value = match &operation.op {
            KvOp::Put { value, .. } | KvOp::Append { value, .. } => value.clone(),
            _ => Value::Nil,
        };
        let planted_at = PlantedOperation { number, key: Arc::clone(operation.op.key()), value, returned };
        let apply = |cell: &mut SimulatedKey| {
            let next = spec.step(&cell.state, &operation.op, None).expect("any outcome is acceptable");
            if next != cell.state {
                let was = std::mem::replace(&mut cell.state, next);
                let made = std::mem::replace(&mut cell.made, (operation.invoked, returned));
                cell.states.push_back((was, made));
                if cell.states.len() > STATES_KEPT {
                    cell.states.pop_front();
                }
            }
        };
        match wrong {
            None => apply(cell),
            Some(PlantedViolation::Lost) => self.planted_at = Some(planted_at),
            Some(PlantedViolation::Duplicated) => {
                apply(cell);
                apply(cell);
                self.planted_at = Some(planted_at);
            }
            Some(PlantedViolation::Stale) => {
                if let Some(stale) = cell.stale(operation.invoked) {
                    operation.completion = Completion::Ok(KvRet::Value(stale.clone()));
                    self.planted_at = Some(planted_at);
                }
            }
        }
    }

    /// Returns the violation to plant if the operation at `index` is the first one suitable for it.
    fn wrong(&self, index: usize, number: u64) -> Option<PlantedViolation> {
        if self.planted_at.is_some() || number < self.planted_from {
            return None;
        }
        let planted = self.shape.planted?;
        let operation = &self.operations[index];
        let fits = match (planted, &operation.op) {
            (PlantedViolation::Stale, KvOp::Get { .. })
            | (PlantedViolation::Lost | PlantedViolation::Duplicated, KvOp::Append { .. }) => true,
            (PlantedViolation::Lost, KvOp::Put { .. }) => {
                matches!(self.shape.mix, OperationMix::Register | OperationMix::Cas)
            }
            _ => false,
        };
        (fits && operation.completion != Completion::Info).then_some(planted)
    }
}

#[cfg(test)]
mod tests {
    use squall_checker::judge::judge_history;
    use squall_checker::{Bounds, Verdict};

    use super::*;

    fn shape(mix: OperationMix, seed: u64) -> SimulatedHistory {
        SimulatedHistory {
            mix,
            operations: 600,
            clients: 6,
            keys: 4,
            ambiguous_per_mille: 10,
            values: None,
            texts: seed.is_multiple_of(2),
            planted: None,
            seed,
        }
    }

    fn verdict(shape: &SimulatedHistory) -> Verdict {
        judge_history(&shape.history(), &Bounds::default()).verdict
    }

    #[test]
    fn they_are_linearizable_unless_something_was_planted() {
        for seed in 0..6 {
            for mix in [OperationMix::Register, OperationMix::Cas, OperationMix::Log, OperationMix::KeyValue]
            {
                let sound = shape(mix, seed);
                assert_eq!(verdict(&sound), Verdict::Valid, "{sound:?}");
                assert_eq!(
                    verdict(&SimulatedHistory { values: Some(5), clients: 3, ..sound }),
                    Verdict::Valid
                );
                let lists = matches!(mix, OperationMix::Log | OperationMix::KeyValue);
                for planted in [PlantedViolation::Stale, PlantedViolation::Lost, PlantedViolation::Duplicated]
                {
                    let broken = SimulatedHistory { planted: Some(planted), ..sound };
                    if lists || planted == PlantedViolation::Stale {
                        assert_eq!(verdict(&broken), Verdict::Invalid, "{broken:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn what_is_planted_is_certain_however_many_clients_there_are() {
        for seed in 0..30 {
            let stale = SimulatedHistory {
                clients: 30,
                keys: 1,
                planted: Some(PlantedViolation::Stale),
                ..shape(OperationMix::Register, seed)
            };
            assert_eq!(verdict(&stale), Verdict::Invalid, "{stale:?}");
        }
    }

    #[test]
    fn the_same_shape_gives_the_same_history() {
        let shape = shape(OperationMix::KeyValue, 3);
        assert_eq!(shape.history(), shape.history());
        assert_ne!(shape.history(), SimulatedHistory { seed: 4, ..shape }.history());
        assert_eq!(shape.history().len(), 600);
    }
}
