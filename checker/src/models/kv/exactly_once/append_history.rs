//! An index of one key's appends and reads, linking each append to the reads that observed it.
//!
//! The exactly-once check and the ledger share this index. It is built only for keys that see nothing but reads and
//! appends of unique elements, and performs no checks itself.

use crate::hash::{HashMap, HashSet};
use crate::history::{Completion, Indexed, OpId};
use crate::kv::{KvOp, KvRet};
use crate::models::kv::KvOperation;
use crate::models::narrow;
use crate::sort::SharedSort;
use crate::value::Value;

/// An append and the reads whose lists contain its element. Reads are indices into [`AppendHistory::reads`].
#[derive(Clone, Copy)]
pub(super) struct AppendRecord<'h> {
    pub(super) id: OpId,
    pub(super) operation: &'h KvOperation,
    pub(super) element: &'h Value,
    /// The earliest-returning read that contains the element.
    pub(super) first_read: Option<u32>,
    /// The latest-returning read that contains the element.
    last_read: Option<u32>,
    /// The latest invocation time of any read that contains the element.
    pub(super) last_read_invoked: Option<u64>,
    /// The first read whose list contains the element twice.
    pub(super) duplicated_in: Option<u32>,
}

impl AppendRecord<'_> {
    /// Returns the append's completion time if it succeeded.
    pub(super) fn acknowledged(&self) -> Option<u64> {
        self.operation.returned.filter(|_| matches!(self.operation.completion, Completion::Ok(_)))
    }

    /// Records that `read` contains the element. Returns true if the same read was already recorded.
    fn record_read(&mut self, read: u32, invoked: u64) -> bool {
        let again = self.last_read == Some(read);
        self.first_read = self.first_read.or(Some(read));
        self.last_read = Some(read);
        self.last_read_invoked = self.last_read_invoked.max(Some(invoked));
        self.duplicated_in = self.duplicated_in.or(again.then_some(read));
        again
    }
}

/// A completed read of a list.
pub(super) struct ListRead<'h> {
    pub(super) id: OpId,
    pub(super) operation: &'h KvOperation,
    pub(super) items: &'h [Value],
    /// For each item of the list: the index of its append in [`AppendHistory::appends`], or `None` if there is none.
    pub(super) appends: Vec<Option<u32>>,
    /// The first element that appears a second time in the list.
    pub(super) repeated: Option<&'h Value>,
}

/// All appends and reads of one list in a key-value store.
pub(super) struct AppendHistory<'h> {
    /// All appends, sorted by invocation time.
    pub(super) appends: Vec<AppendRecord<'h>>,
    /// All reads, sorted by return time.
    pub(super) reads: Vec<ListRead<'h>>,
    /// The first read that returned something other than a list.
    pub(super) not_a_list: Option<Indexed<'h, KvOp, KvRet>>,
}

impl<'h> AppendHistory<'h> {
    /// Indexes a key's operations. Returns `None` if any is neither an append nor a read, or if two appends have the
    /// same element.
    pub(super) fn new(operations: &[Indexed<'h, KvOp, KvRet>]) -> Option<Self> {
        let (mut appends, mut reads, mut not_a_list) = (Vec::new(), Vec::new(), None);
        let mut by_element = HashMap::default();
        for &(id, operation) in operations {
            match (&operation.op, operation.ret()) {
                (KvOp::Append { value: element, .. }, None | Some(KvRet::Done)) => {
                    if by_element.insert(element, narrow(appends.len())).is_some() {
                        return None;
                    }
                    appends.push(AppendRecord {
                        id,
                        operation,
                        element,
                        first_read: None,
                        last_read: None,
                        last_read_invoked: None,
                        duplicated_in: None,
                    });
                }
                (KvOp::Get { .. }, Some(KvRet::Value(value))) => match value.as_list() {
                    Some(items) => {
                        let appends = Vec::with_capacity(items.len());
                        reads.push(ListRead { id, operation, items, appends, repeated: None });
                    }
                    None => not_a_list = not_a_list.or(Some((id, operation))),
                },
                (KvOp::Get { .. }, None) => {}
                _ => return None,
            }
        }
        reads.sort_shared_by_key(|read| (read.operation.returned, read.id));
        let mut phantoms = HashSet::default();
        for (index, read) in (0..).zip(&mut reads) {
            phantoms.clear();
            for item in read.items {
                let append = by_element.get(item).copied();
                read.appends.push(append);
                let again = match append {
                    Some(append) => appends[append as usize].record_read(index, read.operation.invoked),
                    None => !phantoms.insert(item),
                };
                read.repeated = read.repeated.or(again.then_some(item));
            }
        }
        Some(Self { appends, reads, not_a_list })
    }

    /// Iterates over the appends that `read` observed, in list order.
    pub(super) fn appends_in(&self, read: &ListRead<'h>) -> impl Iterator<Item = &AppendRecord<'h>> {
        read.appends.iter().flatten().map(|append| &self.appends[*append as usize])
    }

    /// Returns the time after which every new read must observe `append`: when it was acknowledged or first returned by
    /// a read, whichever is earlier. Returns `None` if the append may not have taken effect.
    pub(super) fn effective_from(&self, append: &AppendRecord<'h>) -> Option<u64> {
        let shown = append.first_read.and_then(|read| self.reads[read as usize].operation.returned);
        append.acknowledged().into_iter().chain(shown).min()
    }
}
