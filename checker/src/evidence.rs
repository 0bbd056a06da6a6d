//! Decides whether a history without violations could have shown one. Every check of a recorded history uses this rule.

use std::sync::Arc;

use crate::ending::OperationCounts;
use crate::hash::{HashMap, HashSet};

/// The share of a history's operations that must succeed, in percent. Simulated runs have the same minimum.
const OK_PERCENT_MIN: usize = 20;
/// A history with this many successes needs no share of them.
const OK_ENOUGH: usize = 20;
/// A history with fewer operations than this is an example, for which a share says nothing.
const SAMPLE_MIN: usize = 50;

/// What an operation reveals about the state. A key of `None` stands for all keys.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Evidence {
    /// An update without a result, which may have taken effect.
    Write {
        /// The key that it changes.
        key: Option<Arc<str>>,
        /// The time of its invocation.
        invoked: u64,
    },
    /// A read that has completed.
    Read {
        /// The key that it shows.
        key: Option<Arc<str>>,
        /// The time of its completion.
        returned: u64,
    },
    /// A completed operation that both changes and observes the state, such as a compare-and-set.
    Both,
}

impl Evidence {
    /// Returns the reason why operations, in the order of their invocations, could not show a lost write.
    pub fn reason_for_vacuity(operations: impl IntoIterator<Item = Self>) -> Option<&'static str> {
        let (mut written, mut read_until) = (HashSet::default(), HashMap::default());
        let mut any_read_until = None;
        for operation in operations {
            let is_observed = match operation {
                Self::Both => true,
                Self::Read { key, returned } => {
                    let follows = written.contains(&key)
                        || written.contains(&None)
                        || (key.is_none() && !written.is_empty());
                    let until = read_until.entry(key).or_insert(returned);
                    (*until, any_read_until) = (returned.max(*until), any_read_until.max(Some(returned)));
                    follows
                }
                Self::Write { key, invoked } => {
                    let of_key = read_until.get(&key).max(read_until.get(&None)).copied();
                    let until = if key.is_some() { of_key } else { any_read_until };
                    written.insert(key);
                    until >= Some(invoked)
                }
            };
            if is_observed {
                return None;
            }
        }
        match any_read_until {
            None => Some("no read has completed, so nothing was observed"),
            Some(_) if written.is_empty() => None,
            Some(_) => {
                Some("no key is read after a write to it, so a lost write could not show; end with reads")
            }
        }
    }
}

impl OperationCounts {
    /// Returns the reason why too few of these operations have succeeded for a valid history to mean much.
    pub fn reason_for_vacuity(self) -> Option<String> {
        let (ok, total) = (self.ok, self.total());
        match ok {
            0 if total == 0 => Some("the history is empty".to_owned()),
            0 => Some(format!("none of {total} operations completed")),
            1..OK_ENOUGH if total >= SAMPLE_MIN && ok * 100 < total * OK_PERCENT_MIN => Some(format!(
                "only {ok} of {total} operations succeeded; record until {OK_PERCENT_MIN} % of them, or {OK_ENOUGH}, do"
            )),
            _ => None,
        }
    }
}
