//! Counts of sent, lost, delayed and duplicated messages, by the kind of message.
//!
//! Every message of a run is counted. There are few kinds, so they are searched linearly.

use std::ptr;

/// The number of messages of one kind that were sent, lost, delayed and duplicated in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct MessageCounts {
    /// The number of messages that were sent.
    pub sent: u64,
    /// The number of messages that never arrived because of loss, a partition or corruption.
    pub dropped: u64,
    /// The number of messages that a fault delayed.
    pub delayed: u64,
    /// The number of messages that arrived more than once.
    pub duplicated: u64,
    /// The total size of the messages, in bytes.
    pub bytes: u64,
}

/// A message kind, such as `accept`, with its index in the run's counters.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageKind {
    pub(crate) name: &'static str,
    /// A hash of the name, used to key random decisions. Stable across processes.
    pub(crate) hash: u64,
    /// The index of this kind in the [`MessageCounter`].
    pub(crate) index: usize,
}

/// Counts the messages of a run by kind.
#[derive(Clone, Debug, Default)]
pub(crate) struct MessageCounter {
    kinds: Vec<(&'static str, KindEntry)>,
    /// Caches the last message's kind, because a server usually sends the same kind to several peers.
    last: Option<MessageKind>,
}

#[derive(Clone, Copy, Debug, Default)]
struct KindEntry {
    hash: Option<u64>,
    counts: MessageCounts,
}

impl MessageCounter {
    /// Returns the kind of message with this name, and registers it if it is new.
    pub(crate) fn kind(&mut self, name: &'static str) -> MessageKind {
        if let Some(last) = self.last.filter(|last| ptr::eq(last.name, name)) {
            return last;
        }
        let index = index_of(&mut self.kinds, name);
        let hash = *self.kinds[index].1.hash.get_or_insert_with(|| fnv_1a(name));
        *self.last.insert(MessageKind { name, hash, index })
    }

    /// Returns a mutable reference to the counters for one message kind.
    pub(crate) fn counts_mut(&mut self, kind: MessageKind) -> &mut MessageCounts {
        &mut self.kinds[kind.index].1.counts
    }

    /// Returns the counters for all message kinds seen, sorted by name.
    pub(crate) fn counts(&self) -> Vec<(String, MessageCounts)> {
        let mut counts: Vec<_> =
            self.kinds.iter().map(|(name, entry)| ((*name).to_owned(), entry.counts)).collect();
        counts.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        counts
    }
}

/// Returns the index of a name in a short list, and appends the name if it is new.
///
/// Equal names usually share an address, so pointers are compared first.
pub(super) fn index_of<C: Default>(entries: &mut Vec<(&'static str, C)>, name: &'static str) -> usize {
    let index = entries.iter().position(|(known, _)| ptr::eq(*known, name));
    index.or_else(|| entries.iter().position(|(known, _)| *known == name)).unwrap_or_else(|| {
        entries.push((name, C::default()));
        entries.len() - 1
    })
}

fn fnv_1a(name: &str) -> u64 {
    name.bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_counted_by_kind_and_sorted_by_name() {
        let mut counter = MessageCounter::default();
        for name in ["request", "accept", "request"] {
            let kind = counter.kind(name);
            counter.counts_mut(kind).sent += 1;
        }
        let sent: Vec<_> = counter.counts().into_iter().map(|(kind, counts)| (kind, counts.sent)).collect();
        assert_eq!(sent, [("accept".to_owned(), 1), ("request".to_owned(), 2)]);
    }
}
