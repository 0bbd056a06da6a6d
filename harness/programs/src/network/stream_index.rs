//! Finds the bytes of a stream that follow a traced segment.
//!
//! A segment may end anywhere, above all if a proxy forwards each piece of a message as it arrives.

use std::collections::BTreeMap;

use squall_engine::facts::TraceEvent;

/// The number of bytes that a lookup returns at most. It covers the password of a URL.
const BYTES_MAX: usize = 256;

/// The first bytes of every segment of a trace, by its connection, its direction and its offset.
pub(crate) struct StreamIndex(BTreeMap<([u64; 3], bool, u64), Vec<u8>>);

impl StreamIndex {
    pub(crate) fn new(trace: &mut [TraceEvent]) -> Self {
        let mut starts = BTreeMap::new();
        for (connection, excerpt) in
            trace.iter_mut().filter_map(|entry| entry.content.as_mut()?.excerpt_mut())
        {
            if let Some((connection, segment)) = connection.zip(excerpt.segment.as_ref()) {
                let start = &segment.prefix[..segment.prefix.len().min(BYTES_MAX)];
                let known: &mut Vec<u8> =
                    starts.entry((connection, segment.is_reply, segment.offset)).or_default();
                // A retransmission may be longer.
                if start.len() > known.len() {
                    *known = start.to_vec();
                }
            }
        }
        Self(starts)
    }

    /// Returns the bytes from an offset at which a segment begins. They are empty if none does.
    pub(crate) fn bytes_from(&self, connection: [u64; 3], is_reply: bool, offset: u64) -> Vec<u8> {
        let mut bytes = Vec::new();
        while bytes.len() < BYTES_MAX
            && let Some(next) = self.0.get(&(connection, is_reply, offset + bytes.len() as u64))
            && !next.is_empty()
        {
            bytes.extend_from_slice(next);
        }
        bytes.truncate(BYTES_MAX);
        bytes
    }
}
