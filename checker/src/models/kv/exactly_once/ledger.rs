//! The append ledger, which lists the status of each append and the read that proves it.
//!
//! An acknowledged append must appear in the list once, an indeterminate one at most once, and a failed one never. The
//! ledger covers every key that is only appended to and read, provided its elements can be distinguished: lists, and
//! strings of prefix-free tokens. It ignores element order and stale reads, which [`super::ExactlyOnce`] reports.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use super::append_history::{AppendHistory, AppendRecord};
use crate::hash::{HashMap, HashSet};
use crate::history::{Completion, History, Indexed, OpId};
use crate::kv::{KvOp, KvRet};
use crate::models::kv::KvOperation;
use crate::models::kv::reductions::TokenSet;
use crate::sort::{SharedSort, sorted};
use crate::value::Value;
use crate::verdict::ViolationKind;

/// The status of an append at the end of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AppendStatus {
    /// The append was acknowledged, and the list contains its element once.
    Once,
    /// The append was acknowledged or observed, but its element is missing from a later read.
    Missing,
    /// A read returned a list that contains the appended element twice.
    Duplicated,
    /// A read returned the element although its append had failed or had not begun.
    Phantom,
    /// The append was acknowledged, and no later read of the list completed.
    Unread,
    /// The append is indeterminate, and the list contains its element once.
    Applied,
    /// The append is indeterminate, and no read returned its element.
    Absent,
    /// The append failed, and no read returned its element.
    Refused,
}

impl AppendStatus {
    /// All append statuses, with the non-anomalous ones first.
    pub const ALL: [Self; 8] = [
        Self::Once,
        Self::Applied,
        Self::Absent,
        Self::Refused,
        Self::Unread,
        Self::Missing,
        Self::Duplicated,
        Self::Phantom,
    ];

    /// Returns true if this status violates exactly-once semantics.
    pub fn is_anomaly(self) -> bool {
        self.anomaly().is_some()
    }

    /// Returns the violation kind that [`super::ExactlyOnce`] reports for this status, for example `lost`.
    pub fn anomaly(self) -> Option<&'static str> {
        match self {
            Self::Missing => Some(ViolationKind::Lost.name()),
            Self::Duplicated => Some(ViolationKind::Duplicated.name()),
            Self::Phantom => Some(ViolationKind::Phantom.name()),
            _ => None,
        }
    }
}

impl fmt::Display for AppendStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Once => "once",
            Self::Missing => "missing",
            Self::Duplicated => "duplicated",
            Self::Phantom => "phantom",
            Self::Unread => "unread",
            Self::Applied => "indeterminate, applied",
            Self::Absent => "indeterminate, absent",
            Self::Refused => "failed, absent",
        })
    }
}

/// A [`Ledger`] entry: one append and its status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedgerEntry {
    /// The id of the append in the history.
    pub id: OpId,
    /// The key whose list the element belongs to.
    pub key: String,
    /// The element that was appended.
    pub element: Value,
    /// The status of the append at the end of the history.
    pub status: AppendStatus,
    /// The first read to return a list with this element.
    pub shown_by: Option<OpId>,
    /// The read that proves the anomaly: it omits the element, repeats it, or contains it when it should not.
    pub evidence: Option<OpId>,
}

/// A list element that was read but never appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PhantomElement {
    /// The id of the first read to return the element.
    pub read: OpId,
    /// The key whose list the element belongs to.
    pub key: String,
    /// The unexpected element. For a string, this is the suffix starting at the first unknown token.
    pub element: Value,
}

/// The status of every append in a history.
///
/// ```
/// use squall_checker::exactly_once::{AppendStatus, Ledger};
/// use squall_checker::judge::{JudgeOptions, judge};
/// use squall_checker::Bounds;
/// let text = b"0\t0\t10\ta\tx\t1\n1\t0\t-1\ta\tx\t2\n2\t20\t30\tg\tx\t2\n";
/// let (recorded, _) = judge("lost.tsv", text, &JudgeOptions::default(), &Bounds::default()).unwrap();
/// let ledger = Ledger::new(&*recorded.key_value().unwrap());
/// let status: Vec<AppendStatus> = ledger.entries().iter().map(|entry| entry.status).collect();
/// assert_eq!(status, [AppendStatus::Missing, AppendStatus::Applied]);
/// assert_eq!(ledger.to_string(), "2 appends: 1 indeterminate, applied; 1 missing");
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    entries: Vec<LedgerEntry>,
    phantoms: Vec<PhantomElement>,
    skipped_keys: Vec<String>,
}

impl Ledger {
    /// Determines the status of every append in a key-value history.
    pub fn new(history: &History<KvOp, KvRet>) -> Self {
        let mut ledger = Self::default();
        for (key, ids) in history.partitions(|op| Some(Cow::Borrowed(op.key().as_ref()))) {
            let operations: Vec<_> = ids.iter().map(|id| (*id, history.get(*id))).collect();
            if ledger.add_key(&key, &operations).is_none()
                && operations.iter().any(|(_, operation)| matches!(operation.op, KvOp::Append { .. }))
            {
                ledger.skipped_keys.push(key.into_owned());
            }
        }
        ledger.entries.sort_shared_by_key(|entry| entry.id);
        ledger.phantoms.sort_shared_by_key(|phantom| phantom.read);
        ledger
    }

    /// Adds the appends to `key` to the ledger. Returns `None` if the key sees operations other than reads and appends,
    /// or if its elements cannot be distinguished.
    fn add_key(&mut self, key: &str, operations: &[Indexed<'_, KvOp, KvRet>]) -> Option<()> {
        let lists = strings_as_lists(operations)?;
        let lists: Vec<_> = lists.iter().map(|(id, operation)| (*id, &**operation)).collect();
        let history = AppendHistory::new(&lists).filter(|history| history.not_a_list.is_none())?;
        let mut unknown = HashSet::default();
        for read in &history.reads {
            for (element, append) in read.items.iter().zip(&read.appends) {
                if append.is_none() && unknown.insert(element) {
                    let element = element.clone();
                    self.phantoms.push(PhantomElement { read: read.id, key: key.to_owned(), element });
                }
            }
        }
        let reads = ReadOrder::new(&history);
        for append in &history.appends {
            let (status, evidence) = reads.status(append);
            self.entries.push(LedgerEntry {
                id: append.id,
                key: key.to_owned(),
                element: append.element.clone(),
                status,
                shown_by: append.first_read.map(|read| history.reads[read as usize].id),
                evidence,
            });
        }
        Some(())
    }

    /// Returns all appends and their statuses, in invocation order.
    pub fn entries(&self) -> &[LedgerEntry] {
        &self.entries
    }

    /// Returns the ledger entry for operation `id`, or `None` if it is not an append or its key was skipped.
    pub fn entry(&self, id: OpId) -> Option<&LedgerEntry> {
        let at = self.entries.binary_search_by_key(&id, |entry| entry.id).ok()?;
        Some(&self.entries[at])
    }

    /// Iterates over the appends with the given status.
    pub fn with_status(&self, status: AppendStatus) -> impl Iterator<Item = &LedgerEntry> {
        self.entries.iter().filter(move |entry| entry.status == status)
    }

    /// Returns the elements that no operation appended. Each is listed once per key.
    pub fn phantoms(&self) -> &[PhantomElement] {
        &self.phantoms
    }

    /// Returns the keys whose appends could not be checked because the key has other writes, elements repeat, or its
    /// strings cannot be tokenized unambiguously.
    pub fn skipped_keys(&self) -> &[String] {
        &self.skipped_keys
    }

    /// Counts the appends by status, omitting statuses that do not occur.
    pub fn count(&self) -> BTreeMap<AppendStatus, usize> {
        let mut count = BTreeMap::new();
        for entry in &self.entries {
            *count.entry(entry.status).or_default() += 1;
        }
        count
    }

    /// Returns true if there are no anomalous appends and no phantom elements.
    pub fn is_clean(&self) -> bool {
        self.phantoms.is_empty() && !self.entries.iter().any(|entry| entry.status.is_anomaly())
    }
}

impl fmt::Display for Ledger {
    /// Writes a summary such as `12 appends: 9 once; 2 indeterminate, absent; 1 missing`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} appends", self.entries.len())?;
        let count = self.count();
        let mut separator = ": ";
        for status in AppendStatus::ALL {
            if let Some(number) = count.get(&status) {
                write!(f, "{separator}{number} {status}")?;
                separator = "; ";
            }
        }
        match self.phantoms.len() {
            0 => {}
            1 => write!(f, "{separator}1 element that no operation appended")?,
            count => write!(f, "{separator}{count} elements that no operation appended")?,
        }
        match self.skipped_keys.len() {
            0 => Ok(()),
            1 => write!(f, " (key {} could not be checked)", self.skipped_keys[0]),
            count => write!(f, " ({count} keys could not be checked)"),
        }
    }
}

/// A key's reads, sorted so that binary search can find the first read after an append.
struct ReadOrder<'a, 'h> {
    history: &'a AppendHistory<'h>,
    /// `(invocation time, read)` pairs in ascending order.
    by_invocation: Vec<(u64, OpId)>,
    /// Each read, keyed by the latest invocation time among the appends that it observed.
    by_latest_append: Vec<(u64, OpId)>,
}

impl<'a, 'h> ReadOrder<'a, 'h> {
    fn new(history: &'a AppendHistory<'h>) -> Self {
        let reads = history.reads.iter();
        let latest = |read| history.appends_in(read).map(|append| append.operation.invoked).max();
        Self {
            history,
            by_invocation: sorted(reads.clone().map(|read| (read.operation.invoked, read.id))),
            by_latest_append: sorted(reads.map(|read| (latest(read).unwrap_or(0), read.id))),
        }
    }

    /// Returns an append's status and, if it is an anomaly, the read that proves it.
    ///
    /// ```text
    /// append 1  |--|
    /// read [1]       |--|
    /// read []              |--|    1 is missing
    /// ```
    fn status(&self, append: &AppendRecord<'_>) -> (AppendStatus, Option<OpId>) {
        let read = |index: u32| &self.history.reads[index as usize];
        let is_failed = append.operation.completion == Completion::Fail;
        if let Some(first) = append.first_read.map(read)
            && (is_failed || first.operation.precedes(append.operation))
        {
            return (AppendStatus::Phantom, Some(first.id));
        }
        if let Some(duplicated_in) = append.duplicated_in {
            return (AppendStatus::Duplicated, Some(read(duplicated_in).id));
        }
        if is_failed {
            return (AppendStatus::Refused, None);
        }
        let Some(effective_from) = self.history.effective_from(append) else {
            return (AppendStatus::Absent, None);
        };
        let after = append.last_read_invoked.map_or(effective_from, |invoked| invoked.max(effective_from));
        let first_after = |reads: &[(u64, OpId)]| {
            reads.get(reads.partition_point(|(stamp, _)| *stamp <= after)).map(|(_, read)| *read)
        };
        // A read that shows a later append must show this one too, even if the read began early.
        let overtaken = || first_after(&self.by_latest_append).filter(|_| append.first_read.is_none());
        match (first_after(&self.by_invocation).or_else(overtaken), append.first_read) {
            (Some(read), _) => (AppendStatus::Missing, Some(read)),
            (None, None) => (AppendStatus::Unread, None),
            (None, Some(_)) if append.acknowledged().is_some() => (AppendStatus::Once, None),
            (None, Some(_)) => (AppendStatus::Applied, None),
        }
    }
}

/// Converts the strings returned by reads into lists of appended tokens. An unrecognized suffix becomes a single
/// element. Returns `None` if the tokens are ambiguous.
fn strings_as_lists<'h>(
    operations: &[Indexed<'h, KvOp, KvRet>],
) -> Option<Vec<(OpId, Cow<'h, KvOperation>)>> {
    let mut tokens: HashMap<&str, &Value> = HashMap::default();
    let mut appends = 0;
    for (_, operation) in operations {
        if let KvOp::Append { value, .. } = &operation.op {
            appends += 1;
            if let Value::Text(text) = value {
                tokens.insert(text, value);
            }
        }
    }
    let has_tokens = !tokens.is_empty();
    // Tokens are repeated, or mixed with non-string values.
    if has_tokens && tokens.len() < appends || tokens.contains_key("") {
        return None;
    }
    let tokens = TokenSet::new(tokens)?;
    let split = |text: &str| {
        let (mut items, rest) = tokens.split(text);
        items.extend((!rest.is_empty()).then(|| Value::text(rest)));
        (has_tokens || text.is_empty()).then(|| Value::List(items.into()))
    };
    let converted = |(id, operation): &Indexed<'h, KvOp, KvRet>| {
        let Some(KvRet::Value(Value::Text(text))) = operation.ret() else {
            return Some((*id, Cow::Borrowed(*operation)));
        };
        let mut operation = (*operation).clone();
        operation.completion = Completion::Ok(KvRet::Value(split(text)?));
        Some((*id, Cow::Owned(operation)))
    };
    operations.iter().map(converted).collect()
}
