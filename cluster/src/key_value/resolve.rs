//! The semantics of every operation, as a pure function of the values of its keys.
//!
//! Both the store and the cross-group transaction coordinator use this function. It is total: every operation has a
//! result for every value, even one read from a corrupt disk.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Key, MicroOperation, OPENING_BALANCE, Operation, Reply, Value};
use crate::configuration::Refusal;
use crate::vec_map::VecMap;

/// The result of an operation and the writes that it causes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolution {
    /// The reply to the client.
    pub reply: Reply,
    /// The new values of the written keys, or `None` for a key to remove. Each key occurs at most once.
    pub writes: Vec<(Key, Option<Value>)>,
}

impl Resolution {
    fn answer(reply: Reply) -> Self {
        Self { reply, writes: Vec::new() }
    }

    fn done(writes: impl IntoIterator<Item = (Key, Option<Value>)>) -> Self {
        Self { reply: Reply::Done, writes: writes.into_iter().collect() }
    }
}

impl Operation {
    /// Computes the reply and the writes of the operation from the current values that `read` returns. It reads only
    /// keys in [`Operation::keys`] and writes only keys in [`Operation::written_keys`].
    pub fn resolve(&self, read: &dyn Fn(&Key) -> Option<Value>) -> Resolution {
        match self {
            Self::Get { key } => Resolution::answer(Reply::Value(read(key))),
            Self::Put { key, value } => Resolution::done([(key.clone(), Some(value.clone()))]),
            Self::Append { key, element } => {
                Resolution::done([(key.clone(), Some(appended(read(key).as_ref(), *element)))])
            }
            Self::Cas { key, expected, new } => {
                let current = read(key);
                if current == *expected {
                    Resolution::done([(key.clone(), Some(new.clone()))])
                } else {
                    Resolution::answer(Reply::Mismatch(current))
                }
            }
            Self::Delete { key } => Resolution::done([(key.clone(), None)]),
            Self::Add { key, amount } => {
                let sum = number(read(key).as_ref(), 0).wrapping_add(*amount);
                Resolution::done([(key.clone(), Some([sum].into()))])
            }
            Self::MultiGet { keys } => Resolution::answer(Reply::Values(keys.iter().map(read).collect())),
            Self::MultiPut { pairs } => {
                let last: VecMap<&Key, &Value> = pairs.iter().map(|(key, value)| (key, value)).collect();
                Resolution::done(last.into_iter().map(|(key, value)| (key.clone(), Some(value.clone()))))
            }
            Self::Swap { first, second } if first == second => Resolution::done([]),
            Self::Swap { first, second } => {
                Resolution::done([(first.clone(), read(second)), (second.clone(), read(first))])
            }
            Self::Transfer { from, to, amount } => transfer(from, to, i64::from(*amount), read),
            Self::Transaction { steps } => transaction(steps, read),
            Self::Administer(_) => Resolution::answer(Reply::Refused(Refusal::NotTheController)),
        }
    }
}

/// Returns a copy of `list` with `element` appended.
fn appended(list: Option<&Value>, element: i64) -> Value {
    let elements = list.map_or(&[][..], |list| list);
    elements.iter().copied().chain([element]).collect()
}

/// Returns the numeric value of a counter or account, or `absent` if the key does not exist.
fn number(value: Option<&Value>, absent: i64) -> i64 {
    value.map_or(absent, |value| value.first().copied().unwrap_or(0))
}

fn transfer(from: &Key, to: &Key, amount: i64, read: &dyn Fn(&Key) -> Option<Value>) -> Resolution {
    let balance = |key: &Key| number(read(key).as_ref(), OPENING_BALANCE);
    let (paying, paid) = (balance(from), balance(to));
    // Overflow is reported as insufficient funds.
    let Some(richer) = paid.checked_add(amount).filter(|_| paying >= amount) else {
        return Resolution::answer(Reply::InsufficientFunds);
    };
    if from == to {
        return Resolution::done([]);
    }
    let holds = |key: &Key, balance: i64| (key.clone(), Some([balance].into()));
    Resolution::done([holds(from, paying - amount), holds(to, richer)])
}

fn transaction(steps: &[MicroOperation], read: &dyn Fn(&Key) -> Option<Value>) -> Resolution {
    let mut written: VecMap<&Key, Value> = VecMap::new();
    let mut seen: Vec<Option<Value>> = Vec::new();
    for step in steps {
        let current = written.get(&step.key()).cloned().or_else(|| read(step.key()));
        match step {
            MicroOperation::Read { .. } => seen.push(current),
            MicroOperation::Append { key, element } => {
                written.insert(key, appended(current.as_ref(), *element));
            }
        }
    }
    let writes = written.into_iter().map(|(key, value)| (key.clone(), Some(value))).collect();
    Resolution { reply: Reply::Values(Arc::from(seen)), writes }
}
