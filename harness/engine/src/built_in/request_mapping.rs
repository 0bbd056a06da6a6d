//! Translates workload operations into requests to the built-in cluster, and its replies into results.
//!
//! An operation may need several sequential requests. A bug in the cluster can produce a reply of the wrong kind, which
//! makes the operation indeterminate.

use std::sync::Arc;

use squall_checker::Value;
use squall_checker::kv::{KvOp, KvRet};
use squall_checker::models::bank::{BankAction, BankRet};
use squall_checker::models::counter::{CounterAction, CounterOp, CounterRet};
use squall_checker::models::log::{LogAction, LogOp, LogRet};
use squall_checker::models::multi_register::{MultiRegisterOp, RegisterStep};
use squall_checker::models::mutex::{MutexAction, MutexOp};
use squall_checker::models::set::{SetAction, SetOp, SetRet};
use squall_cluster::bugs::Mode;
use squall_cluster::configuration::{Administration, Change, Configuration, Layout};
use squall_cluster::ids::{GroupId, ShardId};
use squall_cluster::key_value::{self, Key, MicroOperation, OPENING_BALANCE, Operation, Reply};
use squall_cluster::node::NodeId;
use squall_workloads::config::{ConfigOp, ConfigRet, SeenConfiguration};
use squall_workloads::transactions::{MicroOp, TransactionOp, TransactionRet};
use squall_workloads::{
    BankWorkload, ConfigWorkload, CounterWorkload, Flavour, KeyValue, LogWorkload, MutexWorkload, Registers,
    SetWorkload, Transactions, Workload,
};

use crate::trial::{OpOf, RetOf};

use crate::nemesis::SHARD_GROUPS;

/// The next step of a client's operation, after the cluster has replied to its last request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AfterReply<R> {
    /// The operation is complete, with this result.
    Done(R),
    /// The cluster rejected the operation for the given reason. The operation had no effect.
    Refused(&'static str),
    /// The operation is not complete: the client sends this request next.
    Request(Operation),
    /// The reply does not match the request, so the operation is indeterminate.
    UnexpectedReply,
}

/// The client that issues an operation, and the number of servers in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientContext {
    /// The zero-based client index.
    pub client: u32,
    /// The number of servers in the cluster.
    pub servers: u32,
}

/// A workload that the built-in cluster can run.
pub trait RequestMapping: Workload + Clone + Send + Sync + std::fmt::Debug {
    /// Returns true if a cluster in this mode supports the operations of the workload.
    fn suits(&self, _mode: Mode) -> bool {
        true
    }

    /// Returns the first request that a client sends to the cluster for an operation.
    fn request(&self, context: ClientContext, op: &OpOf<Self>) -> Operation;

    /// Returns the next step of an operation after the reply to `request`.
    fn handle_reply(&self, op: &OpOf<Self>, request: &Operation, reply: Reply) -> AfterReply<RetOf<Self>>;
}

/// Converts a workload value to the list of numbers that the cluster stores. A register is a one-element list.
fn stored(value: &Value) -> key_value::Value {
    let number = |value: &Value| match value {
        Value::Int(number) => *number,
        Value::Nil | Value::Literal(_) | Value::Text(_) | Value::List(_) => {
            unreachable!("the workloads write numbers")
        }
    };
    match value {
        Value::Nil => [].into(),
        Value::Int(number) => [*number].into(),
        Value::List(items) => items.iter().map(number).collect(),
        Value::Text(_) | Value::Literal(_) => unreachable!("the workloads write numbers"),
    }
}

/// Converts a stored value to a workload list. An absent value becomes nil.
fn list(stored: Option<key_value::Value>) -> Value {
    stored.map_or(Value::Nil, |items| Value::list(items.iter().copied()))
}

/// Converts a stored value to a register value. A one-element list becomes a single number.
fn scalar(stored: Option<key_value::Value>) -> Value {
    match stored.as_deref() {
        Some([number]) => Value::Int(*number),
        _ => list(stored),
    }
}

impl RequestMapping for KeyValue {
    fn request(&self, _context: ClientContext, op: &KvOp) -> Operation {
        let key = Arc::clone(op.key());
        match op {
            KvOp::Get { .. } => Operation::Get { key },
            KvOp::Put { value, .. } => Operation::Put { key, value: stored(value) },
            KvOp::Append { value, .. } => {
                Operation::Append { key, element: stored(value).first().copied().unwrap_or(0) }
            }
            KvOp::Cas { expected, new, .. } => {
                let expected = (*expected != Value::Nil).then(|| stored(expected));
                Operation::Cas { key, expected, new: stored(new) }
            }
            KvOp::Delete { .. } => Operation::Delete { key },
        }
    }

    fn handle_reply(&self, _: &KvOp, _: &Operation, reply: Reply) -> AfterReply<KvRet> {
        let shown = if self.flavour() == Flavour::Register { scalar } else { list };
        AfterReply::Done(match reply {
            Reply::Value(value) => KvRet::Value(shown(value)),
            Reply::Done => KvRet::Done,
            Reply::Mismatch(value) => KvRet::Mismatch(Some(shown(value))),
            Reply::Values(_) | Reply::InsufficientFunds | Reply::Configuration(_) | Reply::Refused(_) => {
                return AfterReply::UnexpectedReply;
            }
        })
    }
}

/// The cluster stores a set as the list of its elements.
impl RequestMapping for SetWorkload {
    fn request(&self, _context: ClientContext, op: &SetOp) -> Operation {
        let key = Arc::clone(&op.key);
        match &op.action {
            SetAction::Add { element: Value::Int(element) } => Operation::Append { key, element: *element },
            SetAction::Add { .. } => unreachable!("the workload adds numbers"),
            SetAction::Read => Operation::Get { key },
        }
    }

    fn handle_reply(&self, op: &SetOp, _: &Operation, reply: Reply) -> AfterReply<SetRet> {
        match (&op.action, reply) {
            (SetAction::Add { .. }, Reply::Done) => AfterReply::Done(SetRet::Done),
            (SetAction::Read, Reply::Value(value)) => {
                let elements = value.iter().flat_map(|list| list.iter().copied()).map(Value::Int);
                AfterReply::Done(SetRet::Elements(elements.collect()))
            }
            _ => AfterReply::UnexpectedReply,
        }
    }
}

impl RequestMapping for CounterWorkload {
    fn request(&self, _context: ClientContext, op: &CounterOp) -> Operation {
        let key = Arc::clone(&op.key);
        match op.action {
            CounterAction::Add { amount } => Operation::Add { key, amount },
            CounterAction::Read => Operation::Get { key },
        }
    }

    fn handle_reply(&self, op: &CounterOp, _: &Operation, reply: Reply) -> AfterReply<CounterRet> {
        match (&op.action, reply) {
            (CounterAction::Add { .. }, Reply::Done) => AfterReply::Done(CounterRet::Done),
            (CounterAction::Read, Reply::Value(value)) => {
                let sum = value.and_then(|number| number.first().copied()).unwrap_or(0);
                AfterReply::Done(CounterRet::Sum(sum))
            }
            _ => AfterReply::UnexpectedReply,
        }
    }
}

/// A lock is free if its key is absent or has an empty value. Otherwise its value is the number of the owner.
impl RequestMapping for MutexWorkload {
    fn request(&self, context: ClientContext, op: &MutexOp) -> Operation {
        let key = Arc::clone(&op.key);
        let owner = [i64::from(context.client) + 1].into();
        match op.action {
            MutexAction::Acquire => Operation::Cas { key, expected: None, new: owner },
            MutexAction::Release => Operation::Cas { key, expected: Some(owner), new: [].into() },
        }
    }

    fn handle_reply(&self, op: &MutexOp, request: &Operation, reply: Reply) -> AfterReply<()> {
        if let Operation::Cas { key, expected: None, new } = request
            && let Reply::Mismatch(Some(value)) = &reply
            && value.is_empty()
        {
            // The lock was held before and is free again, so its key exists.
            let (key, expected, new) = (Arc::clone(key), Some(Arc::clone(value)), Arc::clone(new));
            return AfterReply::Request(Operation::Cas { key, expected, new });
        }
        match (op.action, reply) {
            (_, Reply::Done) => AfterReply::Done(()),
            (MutexAction::Acquire, Reply::Mismatch(_)) => AfterReply::Refused("held"),
            (MutexAction::Release, Reply::Mismatch(_)) => AfterReply::Refused("not held by this client"),
            _ => AfterReply::UnexpectedReply,
        }
    }
}

impl RequestMapping for BankWorkload {
    fn request(&self, _context: ClientContext, op: &BankAction) -> Operation {
        match op {
            BankAction::Transfer { from, to, amount } => Operation::Transfer {
                from: account(from),
                to: account(to),
                amount: u32::try_from(*amount).expect("amounts are small"),
            },
            BankAction::Read => {
                let accounts = (0..self.keys()).map(|number| account(&Value::Int(number.into())));
                Operation::MultiGet { keys: accounts.collect() }
            }
        }
    }

    fn handle_reply(&self, op: &BankAction, _: &Operation, reply: Reply) -> AfterReply<BankRet> {
        match (op, reply) {
            (BankAction::Transfer { .. }, Reply::Done) => AfterReply::Done(BankRet::Done),
            (BankAction::Transfer { .. }, Reply::InsufficientFunds) => {
                AfterReply::Refused("insufficient funds")
            }
            (BankAction::Read, Reply::Values(values)) if values.len() == self.keys() as usize => {
                let balance = |value: &Option<key_value::Value>| match value {
                    None => OPENING_BALANCE,
                    Some(number) => number.first().copied().unwrap_or(0),
                };
                let balances = (0..).map(Value::Int).zip(values.iter().map(balance));
                AfterReply::Done(BankRet::Balances(balances.collect()))
            }
            _ => AfterReply::UnexpectedReply,
        }
    }
}

/// Returns the key under which the cluster stores the balance of an account.
fn account(number: &Value) -> Key {
    format!("account{number}").into()
}

impl RequestMapping for Registers {
    fn request(&self, _context: ClientContext, op: &MultiRegisterOp) -> Operation {
        if let [RegisterStep::Swap { key, other }] = &op[..] {
            return Operation::Swap { first: Arc::clone(key), second: Arc::clone(other) };
        }
        let write = |step: &RegisterStep| match step {
            RegisterStep::Write { key, value } => Some((Arc::clone(key), stored(value))),
            RegisterStep::Read { .. } | RegisterStep::Swap { .. } => None,
        };
        match op.iter().map(write).collect() {
            Some(pairs) => Operation::MultiPut { pairs },
            None => Operation::MultiGet { keys: op.iter().map(|step| Arc::clone(step.key())).collect() },
        }
    }

    fn handle_reply(&self, op: &MultiRegisterOp, _: &Operation, reply: Reply) -> AfterReply<Arc<[Value]>> {
        let reads = op.iter().filter(|step| matches!(step, RegisterStep::Read { .. })).count();
        match reply {
            Reply::Done if reads == 0 => AfterReply::Done([].into()),
            Reply::Values(values) if values.len() == reads => {
                AfterReply::Done(values.iter().cloned().map(scalar).collect())
            }
            _ => AfterReply::UnexpectedReply,
        }
    }
}

impl RequestMapping for Transactions {
    fn request(&self, _context: ClientContext, op: &TransactionOp) -> Operation {
        let step = |micro: &MicroOp| match micro {
            MicroOp::Read { key } => MicroOperation::Read { key: Arc::clone(key) },
            MicroOp::Append { key, element } => {
                MicroOperation::Append { key: Arc::clone(key), element: *element }
            }
        };
        Operation::Transaction { steps: op.iter().map(step).collect() }
    }

    fn handle_reply(&self, op: &TransactionOp, _: &Operation, reply: Reply) -> AfterReply<TransactionRet> {
        let reads = op.iter().filter(|micro| matches!(micro, MicroOp::Read { .. })).count();
        match reply {
            Reply::Values(values) if values.len() == reads => {
                AfterReply::Done(values.iter().cloned().map(list).collect())
            }
            _ => AfterReply::UnexpectedReply,
        }
    }
}

/// The cluster stores a log as a list of records. A send reads the list in the same transaction to get its offset.
impl RequestMapping for LogWorkload {
    fn request(&self, _context: ClientContext, op: &LogOp) -> Operation {
        let key = Arc::clone(&op.key);
        match &op.action {
            LogAction::Send { value: Value::Int(element) } => Operation::Transaction {
                steps: [
                    MicroOperation::Append { key: Arc::clone(&key), element: *element },
                    MicroOperation::Read { key },
                ]
                .into(),
            },
            LogAction::Send { .. } => unreachable!("the workload sends numbers"),
            LogAction::Poll { .. } | LogAction::Assign => Operation::Get { key },
        }
    }

    fn handle_reply(&self, op: &LogOp, _: &Operation, reply: Reply) -> AfterReply<LogRet> {
        match (&op.action, reply) {
            (LogAction::Send { .. }, Reply::Values(values)) => match values.as_ref() {
                [Some(records)] if !records.is_empty() => {
                    AfterReply::Done(LogRet::Offset(records.len() as u64 - 1))
                }
                _ => AfterReply::UnexpectedReply,
            },
            (LogAction::Poll { from }, Reply::Value(records)) => {
                let polled = records.iter().flat_map(|records| records.iter().copied());
                let polled = polled.skip(usize::try_from(*from).unwrap_or(usize::MAX));
                AfterReply::Done(LogRet::Records(polled.map(Value::Int).collect()))
            }
            (LogAction::Assign, Reply::Value(_)) => AfterReply::Done(LogRet::Done),
            _ => AfterReply::UnexpectedReply,
        }
    }
}

/// Only the controller of a sharded cluster supports these operations.
impl RequestMapping for ConfigWorkload {
    fn suits(&self, mode: Mode) -> bool {
        mode == Mode::Sharded
    }

    fn request(&self, context: ClientContext, op: &ConfigOp) -> Operation {
        let change = match *op {
            ConfigOp::Query { num } => return Operation::Administer(Administration::Query { num }),
            ConfigOp::Join { group } => {
                let hosts: Vec<NodeId> = (1..=context.servers).map(NodeId).collect();
                let members =
                    Layout::spread(&hosts, SHARD_GROUPS).groups.remove(&GroupId(group)).unwrap_or_default();
                Change::Join([(GroupId(group), members)].into())
            }
            ConfigOp::Leave { group } => Change::Leave([GroupId(group)].into()),
            ConfigOp::Move { shard, group } => Change::Move { shard: ShardId(shard), to: GroupId(group) },
        };
        Operation::Administer(Administration::Change(change))
    }

    fn handle_reply(&self, op: &ConfigOp, _: &Operation, reply: Reply) -> AfterReply<ConfigRet> {
        match (op, reply) {
            (ConfigOp::Query { .. }, Reply::Configuration(configuration)) => {
                AfterReply::Done(ConfigRet::Seen(Arc::new(seen(&configuration))))
            }
            (ConfigOp::Join { .. } | ConfigOp::Leave { .. } | ConfigOp::Move { .. }, Reply::Done) => {
                AfterReply::Done(ConfigRet::Done)
            }
            (_, Reply::Refused(_)) => AfterReply::Refused("the controller refuses"),
            _ => AfterReply::UnexpectedReply,
        }
    }
}

/// Converts a shard configuration to the workload's representation.
fn seen(configuration: &Configuration) -> SeenConfiguration {
    SeenConfiguration {
        num: configuration.num,
        shards: configuration.shards.iter().map(|group| group.0).collect(),
        groups: configuration.groups.keys().map(|group| group.0).collect(),
    }
}
