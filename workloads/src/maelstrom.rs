//! The workloads of Maelstrom, whose operations are JSON: `echo`, `broadcast`, `lin-kv` and the others.
//!
//! The operations are recorded as Jepsen records them, and judged like a recorded history, by the model of that name. Two kinds
//! promise only that all updates arrive in the end: for them the final reads count.
//!
//! A [`MaelstromWorkload`] alone issues the requests of revision 1, which stored plans need. [`MaelstromTest`] issues Maelstrom's.

mod checks;
mod kafka;
mod pace;
mod test;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use squall_checker::isolation::IsolationLevel;
use squall_checker::judge::Model;
use squall_checker::{Check, Spec};

use crate::decide::{Decide, Draw};
use crate::script::{Keys, drawn_scripts, element, weighted};
use crate::workload::{ClientScript, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

#[doc(hidden)]
pub use crate::network_shape::{Latency, Topology};
#[doc(hidden)]
pub use pace::Pace;
pub use test::MaelstromTest;
#[doc(hidden)]
pub use test::READY;

/// The largest number of steps in a drawn transaction.
const TRANSACTION_STEPS_MAX: u64 = 4;
/// The number of values that are reserved for the parts of one transaction.
const PARTS: i64 = 8;
/// The time that updates have to reach all nodes before the final reads, in simulated milliseconds.
const CONVERGENCE_MS: u64 = 5_000;
/// The result of a compare-and-set that found another value.
pub const MISMATCH: &str = "precondition-failed";

/// One of Maelstrom's workloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaelstromWorkload {
    /// Clients send texts, which come back.
    Echo,
    /// Clients ask for unique ids.
    UniqueIds,
    /// Clients broadcast numbers to all nodes, and read those that have arrived.
    Broadcast,
    /// Clients add elements to a set that only grows.
    GSet,
    /// Clients add positive numbers to a counter.
    GCounter,
    /// Clients add positive and negative numbers to a counter.
    PnCounter,
    /// Clients send records to logs and poll them.
    Kafka,
    /// Clients read and write registers in transactions.
    TxnRwRegister,
    /// Clients read and append to lists in transactions.
    TxnListAppend,
    /// Clients read, write and compare-and-set single registers.
    LinKv,
}

/// The name of a workload, what clients do, and what must hold.
type Description = (&'static str, &'static str, &'static str);

impl MaelstromWorkload {
    /// All workloads, in the order of the exercises.
    pub const ALL: [Self; 10] = [
        Self::Echo,
        Self::UniqueIds,
        Self::Broadcast,
        Self::GSet,
        Self::GCounter,
        Self::PnCounter,
        Self::Kafka,
        Self::TxnRwRegister,
        Self::TxnListAppend,
        Self::LinKv,
    ];

    fn description(self) -> Description {
        match self {
            Self::Echo => ("echo", "send texts", "each text comes back"),
            Self::UniqueIds => ("unique-ids", "ask for ids", "no id is given out twice"),
            Self::Broadcast => {
                ("broadcast", "broadcast numbers and read them", "every node shows all numbers in the end")
            }
            Self::GSet => {
                ("g-set", "add elements and read the set", "every node shows all elements in the end")
            }
            Self::GCounter => {
                ("g-counter", "add to a counter and read it", "every node shows the sum in the end")
            }
            Self::PnCounter => (
                "pn-counter",
                "add to a counter, subtract and read it",
                "every node shows the sum in the end",
            ),
            Self::Kafka => (
                "kafka",
                "send records to logs and poll them",
                "none is lost, duplicated, reordered or skipped",
            ),
            Self::TxnRwRegister => {
                ("txn-rw-register", "read and write registers in transactions", "read committed")
            }
            Self::TxnListAppend => {
                ("txn-list-append", "read and append to lists in transactions", "strictly serializable")
            }
            Self::LinKv => ("lin-kv", "read, write and compare-and-set registers", "linearizable"),
        }
    }

    /// Returns the name of the workload, as in Maelstrom.
    pub fn name(self) -> &'static str {
        self.description().0
    }

    /// Describes what clients do, and what must hold.
    pub fn summary(self) -> (&'static str, &'static str) {
        let (_, operations, promise) = self.description();
        (operations, promise)
    }

    /// Returns the workload with this name.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|workload| workload.name() == name)
    }

    /// Returns the number of keys that operations use at a time.
    fn key_table(self) -> Keys {
        Keys::new(3)
    }

    /// Returns the model that judges the history, and the level that transactions must have. `None` if only the final reads count.
    fn model(self) -> Option<(Model, IsolationLevel)> {
        let (name, level) = match self {
            Self::Echo | Self::UniqueIds => ("unique-ids", IsolationLevel::StrictSerializable),
            Self::Broadcast | Self::GSet | Self::GCounter | Self::PnCounter => return None,
            Self::Kafka => ("log", IsolationLevel::StrictSerializable),
            Self::TxnRwRegister => ("rw-register", IsolationLevel::ReadCommitted),
            Self::TxnListAppend => ("list-append", IsolationLevel::StrictSerializable),
            Self::LinKv => ("cas-register", IsolationLevel::StrictSerializable),
        };
        Some((name.parse().expect("a model of the checker"), level))
    }

    fn draw(self, draw: &mut Draw) -> MaelstromStep {
        let keys = self.key_table();
        match self {
            Self::Echo | Self::UniqueIds => MaelstromStep::Generate,
            Self::Broadcast | Self::GSet | Self::GCounter | Self::PnCounter => {
                let adds = weighted(draw, &[(50, true), (50, false)]);
                if adds { MaelstromStep::Add } else { MaelstromStep::ReadAll }
            }
            Self::Kafka => {
                type MakeStep = fn(u32) -> MaelstromStep;
                let mix: [(u64, MakeStep); 4] = [
                    (45, |slot| MaelstromStep::Send { slot }),
                    (45, |slot| MaelstromStep::Poll { slot }),
                    (5, |slot| MaelstromStep::Commit { slot }),
                    (5, |slot| MaelstromStep::Assign { slot }),
                ];
                weighted(draw, &mix)(keys.slot(draw))
            }
            Self::LinKv => {
                type MakeStep = fn(u32) -> MaelstromStep;
                let mix: [(u64, MakeStep); 3] = [
                    (40, |slot| MaelstromStep::Read { slot }),
                    (30, |slot| MaelstromStep::Write { slot }),
                    (30, |slot| MaelstromStep::Cas { slot }),
                ];
                weighted(draw, &mix)(keys.slot(draw))
            }
            Self::TxnRwRegister | Self::TxnListAppend => {
                let steps = (0..draw.range(1..=TRANSACTION_STEPS_MAX)).map(|_| {
                    let writes = weighted(draw, &[(50, true), (50, false)]);
                    TransactionPart { writes, slot: keys.slot(draw) }
                });
                MaelstromStep::Transaction { steps: steps.collect() }
            }
        }
    }

    /// Returns the operation of a step. `key` gives the key in a slot, and a transaction has at most `parts` parts.
    fn operation_on(
        self,
        step: &ScriptedStep<MaelstromStep>,
        seen: &Observations,
        key: &dyn Fn(&u32) -> u64,
        parts: i64,
    ) -> MaelstromOp {
        let value = element(step.id);
        let op = |function, slot, value| MaelstromOp::new(function, Some(key(slot)), value);
        match &step.step {
            MaelstromStep::Generate => MaelstromOp::new("generate", None, json!(null)),
            // A counter gets every amount once, so a sum shows which of them it contains.
            MaelstromStep::Add if self == Self::PnCounter && step.id % 2 == 1 => {
                MaelstromOp::new("add", None, json!(-value))
            }
            MaelstromStep::Add => MaelstromOp::new("add", None, json!(value)),
            MaelstromStep::ReadAll => MaelstromOp::new("read", None, json!(null)),
            MaelstromStep::Read { slot } => op("read", slot, json!(null)),
            MaelstromStep::Write { slot } => op("write", slot, json!(value)),
            MaelstromStep::Cas { slot } => {
                let expected = seen.values.get(&key(slot)).cloned().unwrap_or_default();
                op("cas", slot, json!([expected, value]))
            }
            MaelstromStep::Send { slot } => op("send", slot, json!(value)),
            MaelstromStep::Poll { slot } => {
                op("poll", slot, json!(seen.positions.get(&key(slot)).unwrap_or(&0)))
            }
            MaelstromStep::Commit { slot } => {
                op("commit", slot, json!(seen.positions.get(&key(slot)).unwrap_or(&0)))
            }
            MaelstromStep::Assign { slot } => op("assign", slot, json!(null)),
            MaelstromStep::Transaction { steps } => {
                let part = |(at, part): (i64, &TransactionPart)| match part.writes {
                    true => json!([self.change(), key(&part.slot), value * parts + at]),
                    false => json!(["r", key(&part.slot), null]),
                };
                MaelstromOp::new("txn", None, (0..).zip(steps).map(part).collect())
            }
        }
    }

    /// Returns a transaction that changes these keys.
    fn changes(self, keys: impl Iterator<Item = u64>, id: u32) -> MaelstromOp {
        let change = |(at, key)| json!([self.change(), key, part_value(id, at)]);
        MaelstromOp::new("txn", None, (0..).zip(keys).map(change).collect())
    }

    /// Returns the name of a change in a transaction.
    fn change(self) -> &'static str {
        if self == Self::TxnListAppend { "append" } else { "w" }
    }
}

/// Returns the value that a part of a transaction writes. It is unique in the run.
fn part_value(id: u32, part: i64) -> i64 {
    element(id) * PARTS + part
}

/// A step of one of Maelstrom's workloads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "kebab-case", deny_unknown_fields)]
pub enum MaelstromStep {
    /// Asks for an id, or sends a text.
    Generate,
    /// Adds a unique element or amount.
    Add,
    /// Reads all elements, or the sum.
    ReadAll,
    /// Reads a register.
    Read {
        /// The slot of the register.
        slot: u32,
    },
    /// Writes a unique value to a register.
    Write {
        /// The slot of the register.
        slot: u32,
    },
    /// Replaces the value that the client saw last.
    Cas {
        /// The slot of the register.
        slot: u32,
    },
    /// Sends a unique record to a log.
    Send {
        /// The slot of the log.
        slot: u32,
    },
    /// Polls the records behind those that the client has polled.
    Poll {
        /// The slot of the log.
        slot: u32,
    },
    /// Commits the position of the client in a log.
    Commit {
        /// The slot of the log.
        slot: u32,
    },
    /// Continues in a log at the committed position.
    Assign {
        /// The slot of the log.
        slot: u32,
    },
    /// Reads and changes several objects at once.
    Transaction {
        /// The parts of the transaction, in order.
        steps: Vec<TransactionPart>,
    },
}

/// A part of a transaction: reads or changes one object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TransactionPart {
    /// True for a change, false for a read.
    pub writes: bool,
    /// The slot of the object.
    pub slot: u32,
}

impl MaelstromStep {
    fn slots(&self) -> Vec<u32> {
        match self {
            Self::Generate | Self::Add | Self::ReadAll => Vec::new(),
            Self::Read { slot }
            | Self::Write { slot }
            | Self::Cas { slot }
            | Self::Send { slot }
            | Self::Poll { slot }
            | Self::Commit { slot }
            | Self::Assign { slot } => vec![*slot],
            Self::Transaction { steps } => steps.iter().map(|part| part.slot).collect(),
        }
    }
}

/// An operation as Jepsen records it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaelstromOp {
    /// The function, such as `read` or `txn`.
    pub function: Cow<'static, str>,
    /// The key of the object, if the function names one.
    pub key: Option<u64>,
    /// The argument.
    pub value: Json,
}

impl MaelstromOp {
    fn new(function: &'static str, key: Option<u64>, value: Json) -> Self {
        Self { function: function.into(), key, value }
    }

    /// Returns true if the operation changes nothing.
    pub fn is_read(&self) -> bool {
        matches!(&*self.function, "read" | "poll" | "assign")
    }
}

impl fmt::Display for MaelstromOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.function)?;
        self.key.map_or(Ok(()), |key| write!(f, " {key}"))?;
        if self.value.is_null() { Ok(()) } else { write!(f, " {}", self.value) }
    }
}

/// The specification of the operations, which permits everything. A model of the checker judges the history.
#[derive(Clone, Copy, Debug, Default)]
pub struct MaelstromSpec;

impl Spec for MaelstromSpec {
    type Op = MaelstromOp;
    type Ret = Json;
    type State = ();

    fn init(&self) {}

    fn step(&self, (): &(), _: &MaelstromOp, _: Option<&Json>) -> Option<()> {
        Some(())
    }

    fn partition<'a>(&self, op: &'a MaelstromOp) -> Option<Cow<'a, str>> {
        op.key.map(|key| key.to_string().into())
    }

    fn describe(&self, op: &MaelstromOp, ret: Option<&Json>) -> String {
        ret.filter(|ret| !ret.is_null()).map_or_else(|| op.to_string(), |ret| format!("{op} -> {ret}"))
    }
}

/// The observations of a client: the last value of each register, and its position in each log.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    values: BTreeMap<u64, Json>,
    positions: BTreeMap<u64, u64>,
    /// The offset of the last record that the client has polled from each log.
    polled: BTreeMap<u64, u64>,
}

impl Workload for MaelstromWorkload {
    type Spec = MaelstromSpec;
    type Step = MaelstromStep;
    type Memory = Observations;

    fn name(&self) -> &str {
        (*self).name()
    }

    fn keys(&self) -> u32 {
        self.key_table().count()
    }

    fn spec(&self) -> MaelstromSpec {
        MaelstromSpec
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<MaelstromStep>> {
        drawn_scripts(shape, decide, |draw| self.draw(draw))
    }

    fn check_step(&self, step: &MaelstromStep) -> Result<(), String> {
        self.key_table().check(step.slots())
    }

    fn operation(
        &self,
        step: &ScriptedStep<MaelstromStep>,
        issuer: &IssueContext<'_, Observations>,
    ) -> MaelstromOp {
        self.operation_on(step, issuer.seen, &|slot| self.key_table().number(*slot, issuer.now_ms), PARTS)
    }

    fn remember(&self, seen: &mut Observations, op: &MaelstromOp, ret: Option<&Json>) {
        let (Some(key), Some(ret)) = (op.key, ret) else { return };
        match &*op.function {
            "read" => drop(seen.values.insert(key, ret.clone())),
            "write" => drop(seen.values.insert(key, op.value.clone())),
            "cas" if *ret != MISMATCH => drop(seen.values.insert(key, op.value[1].clone())),
            "poll" => {
                let last = ret.as_array().and_then(|records| records.last()?[0].as_u64());
                seen.positions.extend(last.map(|last| (key, last + 1)));
            }
            "assign" => drop(seen.positions.insert(key, ret.as_u64().unwrap_or(0))),
            _ => {}
        }
    }

    fn ping(&self) -> MaelstromOp {
        match self {
            Self::Echo | Self::UniqueIds => MaelstromOp::new("generate", None, json!(null)),
            Self::Broadcast | Self::GSet | Self::GCounter | Self::PnCounter => {
                MaelstromOp::new("read", None, json!(null))
            }
            Self::Kafka => MaelstromOp::new("poll", Some(0), json!(0)),
            Self::TxnRwRegister | Self::TxnListAppend => {
                MaelstromOp::new("txn", None, json!([["r", 0, null]]))
            }
            Self::LinKv => MaelstromOp::new("read", Some(0), json!(null)),
        }
    }

    fn recovery(&self, now_ms: u64, next_id: &mut dyn FnMut() -> u32) -> Vec<MaelstromOp> {
        let keys = self.key_table().numbers(now_ms);
        match self {
            Self::Echo | Self::UniqueIds => vec![self.ping()],
            Self::Broadcast | Self::GSet | Self::GCounter | Self::PnCounter => {
                vec![MaelstromOp::new("add", None, json!(element(next_id())))]
            }
            // A record that is sent again looks like a doubled one.
            Self::Kafka => keys.map(|key| MaelstromOp::new("assign", Some(key), json!(null))).collect(),
            Self::TxnRwRegister | Self::TxnListAppend => {
                keys.map(|key| self.changes([key].into_iter(), next_id())).collect()
            }
            Self::LinKv => {
                keys.map(|key| MaelstromOp::new("write", Some(key), json!(element(next_id())))).collect()
            }
        }
    }

    fn convergence_ms(&self) -> u64 {
        if self.model().is_none() { CONVERGENCE_MS } else { 0 }
    }

    fn needs_messages(&self) -> bool {
        false // Nodes may use the services instead of each other, which no fault reaches.
    }

    fn final_reads(&self, issued: &[MaelstromOp]) -> Vec<MaelstromOp> {
        let of_transaction = |op: &MaelstromOp| -> Vec<u64> {
            let parts = op.value.as_array().map_or(&[][..], |parts| parts);
            parts.iter().filter_map(|part| part[1].as_u64()).collect()
        };
        let mut keys: Vec<u64> =
            issued.iter().flat_map(|op| op.key.into_iter().chain(of_transaction(op))).collect();
        keys.sort_unstable();
        keys.dedup();
        match self {
            Self::TxnRwRegister | Self::TxnListAppend => {
                let read = |keys: &[u64]| keys.iter().map(|key| json!(["r", key, null])).collect();
                keys.chunks(8).map(|keys| MaelstromOp::new("txn", None, read(keys))).collect()
            }
            Self::LinKv => {
                keys.into_iter().map(|key| MaelstromOp::new("read", Some(key), json!(null))).collect()
            }
            Self::Kafka => {
                let assign = |key| MaelstromOp::new("assign", Some(key), json!(null));
                let poll = |key| MaelstromOp::new("poll", Some(key), json!(0));
                keys.into_iter().flat_map(|key| [assign(key), poll(key)]).collect()
            }
            _ => vec![self.ping()],
        }
    }

    fn checks(&self) -> Vec<Box<dyn Check<MaelstromSpec>>> {
        checks::all(&MaelstromTest::first_revision(*self))
    }

    fn encode(&self, op: &MaelstromOp, ret: Option<&Json>) -> Encoded {
        let is_answered = op.is_read() || matches!(&*op.function, "txn" | "generate" | "send");
        // The argument of a poll is its position, which no model asks for.
        let argument = if op.is_read() { &Json::Null } else { &op.value };
        let value = match ret {
            Some(offset) if op.function == "send" => json!([offset, op.value]),
            Some(ret) if is_answered && op.function != "assign" => ret.clone(),
            _ => argument.clone(),
        };
        // Models ignore this function, as they should ignore a commit.
        let function =
            if op.function == "commit" { "debug-topic-partitions".into() } else { op.function.clone() };
        Encoded { function, key: op.key.map(|key| key.to_string()), value }
    }

    fn is_mismatch(&self, ret: &Json) -> bool {
        ret == MISMATCH
    }
}
