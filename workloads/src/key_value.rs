//! The key-value workloads: `register`, `get-put`, `append` and `kv`.
//!
//! Written values are unique within a run, so each read identifies the write that it observed. A compare-and-set uses
//! the value that its client last observed as the expected value.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::json;
use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::{Check, ExactlyOnce, Value};

use crate::decide::{Decide, Draw};
use crate::script::{Keys, element, generate_scripts, weighted};
use crate::workload::{ClientScript, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

/// The operations that a key-value workload issues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flavour {
    /// `read`, `write` and `cas` of single values.
    Register,
    /// `append` of unique elements and `read` of the list. Every append must take effect exactly once.
    Append,
    /// `read`, `write`, `append`, `cas` and `delete`, with some keys used more often than others.
    Kv,
}

/// The `register`, `append` or `kv` workload.
#[derive(Clone, Debug)]
pub struct KeyValue {
    flavour: Flavour,
    keys: Keys,
    /// True if the workload issues compare-and-set operations as well as reads and writes.
    has_cas: bool,
    /// The number of keys written after the faults end, to verify that the system has recovered.
    recovered_keys: u32,
    /// A factory for a custom check that replaces the default checks.
    own_check: Option<Arc<dyn CheckFactory>>,
}

/// Creates a custom check for each run, replacing the workload's default checks.
pub trait CheckFactory: std::fmt::Debug + Send + Sync + std::panic::RefUnwindSafe {
    /// Creates the check for one run.
    fn create(&self) -> Box<dyn Check<KvSpec>>;
}

/// Creates the `register` workload with `keys` registers active at a time.
pub fn register(keys: u32) -> KeyValue {
    KeyValue::new(Flavour::Register, keys)
}

/// Creates the `get-put` workload, which is `register` without compare-and-set, with `keys` registers active at a time.
pub fn get_put(keys: u32) -> KeyValue {
    KeyValue { has_cas: false, ..register(keys) }
}

/// Creates the `append` workload with `keys` lists active at a time.
pub fn append(keys: u32) -> KeyValue {
    KeyValue::new(Flavour::Append, keys)
}

/// Creates the `kv` workload with `keys` keys active at a time.
pub fn kv(keys: u32) -> KeyValue {
    KeyValue::new(Flavour::Kv, keys)
}

impl KeyValue {
    /// Replaces the workload's default checks with the one that `check` creates.
    #[must_use]
    pub fn judged_by(self, check: Arc<dyn CheckFactory>) -> Self {
        Self { own_check: Some(check), ..self }
    }

    /// Limits the post-fault recovery writes to the first `keys` keys. Overwriting the other keys could mask data loss.
    #[must_use]
    pub fn recovering(self, keys: u32) -> Self {
        Self { recovered_keys: keys, ..self }
    }

    /// Creates a workload of the given flavour with `keys` keys active at a time.
    ///
    /// # Panics
    ///
    /// If `keys` is 0.
    pub fn new(flavour: Flavour, keys: u32) -> Self {
        Self { flavour, keys: Keys::new(keys), has_cas: true, recovered_keys: keys, own_check: None }
    }

    /// Returns the workload's flavour, which determines the operations it issues.
    pub fn flavour(&self) -> Flavour {
        self.flavour
    }

    fn function(&self, draw: &mut Draw) -> Function {
        let mix: &[(u64, Function)] = match self.flavour {
            Flavour::Register if !self.has_cas => &[(55, Function::Read), (45, Function::Write)],
            Flavour::Register => &[(45, Function::Read), (35, Function::Write), (20, Function::Cas)],
            Flavour::Append => &[(45, Function::Read), (55, Function::Append)],
            Flavour::Kv => &[
                (40, Function::Read),
                (15, Function::Write),
                (25, Function::Append),
                (15, Function::Cas),
                (5, Function::Delete),
            ],
        };
        weighted(draw, mix)
    }

    /// Picks a random key slot. The `kv` flavour takes the lower of two samples, which skews the load towards low
    /// slots.
    fn slot(&self, draw: &mut Draw) -> u32 {
        let first = self.keys.slot(draw);
        match self.flavour {
            Flavour::Kv => first.min(self.keys.slot(draw)),
            Flavour::Register | Flavour::Append => first,
        }
    }

    /// Converts `element` to the value that a write stores: an integer or a single-element list.
    fn value(&self, element: i64) -> Value {
        match self.flavour {
            Flavour::Register => Value::Int(element),
            Flavour::Append | Flavour::Kv => Value::list([element]),
        }
    }
}

/// The type of a key-value operation, without its key or values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Function {
    /// Reads the value of the key.
    Read,
    /// Replaces the value of the key.
    Write,
    /// Appends a unique element to the key's list.
    Append,
    /// Compare-and-set: replaces the key's value if it equals the value that the client last observed.
    Cas,
    /// Removes the key and its value.
    Delete,
}

/// A step of a key-value workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyValueStep {
    /// The type of operation to perform.
    pub f: Function,
    /// The key's index in the table of active keys.
    pub slot: u32,
}

/// The most recent value that a client has observed for each key.
#[derive(Clone, Debug, Default)]
pub struct LastSeen(BTreeMap<Arc<str>, Value>);

impl Workload for KeyValue {
    type Spec = KvSpec;
    type Step = KeyValueStep;
    type Memory = LastSeen;

    fn name(&self) -> &str {
        match self.flavour {
            Flavour::Register if !self.has_cas => "get-put",
            Flavour::Register => "register",
            Flavour::Append => "append",
            Flavour::Kv => "kv",
        }
    }

    fn keys(&self) -> u32 {
        self.keys.count()
    }

    fn spec(&self) -> KvSpec {
        // No operation writes an empty value, so a system may return one for an absent key.
        KvSpec { empty_is_absent: true, ..KvSpec::default() }
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<KeyValueStep>> {
        generate_scripts(shape, decide, |draw| {
            let f = self.function(draw);
            KeyValueStep { f, slot: self.slot(draw) }
        })
    }

    fn check_step(&self, step: &KeyValueStep) -> Result<(), String> {
        self.keys.check([step.slot])
    }

    fn operation(&self, step: &ScriptedStep<KeyValueStep>, issuer: &IssueContext<'_, LastSeen>) -> KvOp {
        let key = self.keys.name(step.step.slot, issuer.now_ms);
        let element = element(step.id);
        match step.step.f {
            Function::Read => KvOp::Get { key },
            Function::Write => KvOp::Put { key, value: self.value(element) },
            Function::Append => KvOp::Append { key, value: Value::Int(element) },
            Function::Cas => {
                let expected = issuer.seen.0.get(&key).cloned().unwrap_or_default();
                KvOp::Cas { key, expected, new: self.value(element) }
            }
            Function::Delete => KvOp::Delete { key },
        }
    }

    fn remember(&self, memory: &mut LastSeen, op: &KvOp, ret: Option<&KvRet>) {
        let seen = match (op, ret) {
            (KvOp::Get { .. }, Some(KvRet::Value(value)))
            | (KvOp::Put { value, .. }, Some(_))
            | (KvOp::Cas { new: value, .. }, Some(KvRet::Done))
            | (KvOp::Cas { .. }, Some(KvRet::Mismatch(Some(value)))) => value.clone(),
            (KvOp::Delete { .. }, Some(_)) => Value::Nil,
            (KvOp::Append { key, value }, Some(_)) => {
                let Some(before) = memory.0.get(key) else { return };
                before.appended(value)
            }
            _ => return,
        };
        memory.0.insert(Arc::clone(op.key()), seen);
    }

    fn is_read(&self, step: &KeyValueStep) -> bool {
        step.f == Function::Read
    }

    fn values_per_step(&self) -> Option<u32> {
        Some(1)
    }

    fn ping(&self) -> KvOp {
        KvOp::Get { key: "ping".into() }
    }

    fn recovery(&self, now_ms: u64, next_id: &mut dyn FnMut() -> u32) -> Vec<KvOp> {
        self.keys
            .names(now_ms)
            .take(self.recovered_keys as usize)
            .map(|key| {
                let element = element(next_id());
                match self.flavour {
                    Flavour::Register => KvOp::Put { key, value: self.value(element) },
                    Flavour::Append | Flavour::Kv => KvOp::Append { key, value: Value::Int(element) },
                }
            })
            .collect()
    }

    fn final_reads(&self, issued: &[KvOp]) -> Vec<KvOp> {
        let written =
            issued.iter().filter(|op| !matches!(op, KvOp::Get { .. })).map(|op| Arc::clone(op.key()));
        let unique: BTreeSet<_> = written.collect();
        unique.into_iter().map(|key| KvOp::Get { key }).collect()
    }

    fn checks(&self) -> Vec<Box<dyn Check<KvSpec>>> {
        if let Some(check) = &self.own_check {
            return vec![check.create()];
        }
        match self.flavour {
            Flavour::Append => vec![Box::new(ExactlyOnce), KvSpec::linearizable()],
            Flavour::Register | Flavour::Kv => vec![KvSpec::linearizable()],
        }
    }

    fn encode(&self, op: &KvOp, ret: Option<&KvRet>) -> Encoded {
        let (function, argument) = match op {
            KvOp::Get { .. } => ("read", json!(null)),
            KvOp::Put { value, .. } => ("write", json!(value)),
            KvOp::Append { value, .. } => ("append", json!(value)),
            KvOp::Cas { expected, new, .. } => ("cas", json!([expected, new])),
            KvOp::Delete { .. } => ("delete", json!(null)),
        };
        let value = match ret {
            Some(KvRet::Value(value)) => json!(value),
            Some(KvRet::Done | KvRet::Mismatch(_)) | None => argument,
        };
        Encoded { function: function.into(), key: Some(op.key().to_string()), value }
    }

    fn is_mismatch(&self, ret: &KvRet) -> bool {
        matches!(ret, KvRet::Mismatch(_))
    }
}
