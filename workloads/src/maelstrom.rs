//! Maelstrom workloads such as `echo`, `broadcast` and `lin-kv`, whose operations are JSON values.
//!
//! Operations are recorded in Jepsen's format and checked like an imported history, using the corresponding checker
//! model. Sets and counters guarantee only eventual consistency, so their final reads decide the verdict.
//!
//! [`MaelstromTest`] adds the settings of Maelstrom's command line to a [`MaelstromWorkload`].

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
use crate::script::{Keys, element, generate_scripts, weighted};
use crate::workload::{ClientScript, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

pub use crate::network_shape::{Latency, Topology};
pub use pace::Pace;
pub use test::MaelstromTest;
pub use test::READY;

/// The maximum number of micro-operations in a generated transaction.
const TRANSACTION_STEPS_MAX: u64 = 4;
/// The number of unique values reserved for one transaction's micro-operations.
const PARTS: i64 = 8;
/// How long to wait for updates to reach all nodes before the final reads, in simulated milliseconds.
const CONVERGENCE_MS: u64 = 5_000;
/// The result of a compare-and-set whose expected value did not match.
pub const MISMATCH: &str = "precondition-failed";

/// One of Maelstrom's workloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaelstromWorkload {
    /// Clients send strings, which the node must echo back.
    Echo,
    /// Clients ask for unique ids.
    UniqueIds,
    /// Clients broadcast numbers to all nodes, and read the numbers that a node has received.
    Broadcast,
    /// Clients add elements to a grow-only set.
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

/// A workload's name, a summary of its operations, and the property it checks.
type Description = (&'static str, &'static str, &'static str);

impl MaelstromWorkload {
    /// All workloads, in the order of the Maelstrom exercises.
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
            Self::Echo => ("echo", "send strings", "each string is echoed back"),
            Self::UniqueIds => ("unique-ids", "ask for ids", "no id is issued twice"),
            Self::Broadcast => {
                ("broadcast", "broadcast numbers and read them", "every node eventually has all numbers")
            }
            Self::GSet => {
                ("g-set", "add elements and read the set", "every node eventually has all elements")
            }
            Self::GCounter => {
                ("g-counter", "add to a counter and read it", "every node eventually returns the sum")
            }
            Self::PnCounter => (
                "pn-counter",
                "add to a counter, subtract and read it",
                "every node eventually returns the sum",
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

    /// Returns short descriptions of the workload's operations and of the property it checks.
    pub fn summary(self) -> (&'static str, &'static str) {
        let (_, operations, guarantee) = self.description();
        (operations, guarantee)
    }

    /// Looks up a workload by `name`.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|workload| workload.name() == name)
    }

    /// Returns the table of active keys.
    fn key_table(self) -> Keys {
        Keys::new(3)
    }

    /// Returns the checker model and the required transaction isolation level, or `None` if only convergence is
    /// checked.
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

    /// Builds the operation for a step. `key` maps a slot to its key, and `parts` is the maximum number of
    /// micro-operations per transaction.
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
            // Each amount is added only once, so a sum shows which additions it includes.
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

    /// Returns a transaction that writes to each of `keys`.
    fn changes(self, keys: impl Iterator<Item = u64>, id: u32) -> MaelstromOp {
        let change = |(at, key)| json!([self.change(), key, part_value(id, at)]);
        MaelstromOp::new("txn", None, (0..).zip(keys).map(change).collect())
    }

    /// Returns the name of the write micro-operation: `append` or `w`.
    fn change(self) -> &'static str {
        if self == Self::TxnListAppend { "append" } else { "w" }
    }
}

/// Returns the value written by micro-operation `part` of transaction `id`. It is unique within the run.
fn part_value(id: u32, part: i64) -> i64 {
    element(id) * PARTS + part
}

/// A script step in a Maelstrom workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "kebab-case", deny_unknown_fields)]
pub enum MaelstromStep {
    /// Requests a unique id, or sends a string to echo.
    Generate,
    /// Adds a unique element or amount.
    Add,
    /// Reads the whole set or the counter value.
    ReadAll,
    /// Reads a register.
    Read {
        /// The register's index in the table of active keys.
        slot: u32,
    },
    /// Writes a unique value to a register.
    Write {
        /// The register's index in the table of active keys.
        slot: u32,
    },
    /// Performs a compare-and-set that expects the value the client last saw.
    Cas {
        /// The register's index in the table of active keys.
        slot: u32,
    },
    /// Sends a unique record to a log.
    Send {
        /// The log's index in the table of active keys.
        slot: u32,
    },
    /// Polls the records after the client's current offset.
    Poll {
        /// The log's index in the table of active keys.
        slot: u32,
    },
    /// Commits the client's offset in a log.
    Commit {
        /// The log's index in the table of active keys.
        slot: u32,
    },
    /// Resumes consuming a log from its committed offset.
    Assign {
        /// The log's index in the table of active keys.
        slot: u32,
    },
    /// Reads and writes several keys in one transaction.
    Transaction {
        /// The transaction's micro-operations, in order.
        steps: Vec<TransactionPart>,
    },
}

/// A micro-operation: one read or write within a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TransactionPart {
    /// True for a write, false for a read.
    pub writes: bool,
    /// The object's index in the table of active keys.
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
    /// The key, if the operation has one.
    pub key: Option<u64>,
    /// The operation's argument.
    pub value: Json,
}

impl MaelstromOp {
    fn new(function: &'static str, key: Option<u64>, value: Json) -> Self {
        Self { function: function.into(), key, value }
    }

    /// Returns true if the operation is read-only.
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

/// A placeholder specification that accepts every operation. The history is checked by a checker model instead.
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

/// Per-client state: the last value seen in each register, and the client's offset in each log.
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
        generate_scripts(shape, decide, |draw| self.draw(draw))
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

    fn is_write(&self, _: &MaelstromSpec, op: &MaelstromOp) -> bool {
        match &*op.function {
            "txn" => op.value.as_array().is_some_and(|steps| steps.iter().any(|step| step[0] != "r")),
            "echo" | "generate" => false,
            _ => !op.is_read(),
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
            // Avoid sends, because a retried send would look like a duplicate record.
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
        false // Nodes may communicate only through Maelstrom services, which faults do not affect.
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
        checks::all(&MaelstromTest::new(*self))
    }

    fn encode(&self, op: &MaelstromOp, ret: Option<&Json>) -> Encoded {
        let is_answered = op.is_read() || matches!(&*op.function, "txn" | "generate" | "send");
        // A poll's argument is its offset, which no model needs.
        let argument = if op.is_read() { &Json::Null } else { &op.value };
        let value = match ret {
            Some(offset) if op.function == "send" => json!([offset, op.value]),
            Some(ret) if is_answered && op.function != "assign" => ret.clone(),
            _ => argument.clone(),
        };
        // Commits must not be checked, so record them under a function name that the models ignore.
        let function =
            if op.function == "commit" { "debug-topic-partitions".into() } else { op.function.clone() };
        Encoded { function, key: op.key.map(|key| key.to_string()), value }
    }

    fn is_mismatch(&self, ret: &Json) -> bool {
        ret == MISMATCH
    }
}
