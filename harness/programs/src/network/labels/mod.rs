//! Labels the messages of a finished run with their types, for protocols whose framing is public.
//!
//! This is a pass over the whole trace, because HTTP/2 names a method only the first time that a connection uses it.

mod http2;
#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use squall_engine::facts::TraceEvent;

use crate::network::stream_index::StreamIndex;
use http2::Http2Connection;

/// The number of bytes of each payload that a stored trace keeps for a user's decoder.
const HEAD_BYTES_MAX: usize = 256;

/// Labels and numbers all payloads, and frees their raw bytes.
pub(crate) fn label_messages(trace: &mut [TraceEvent]) {
    let mut connections: BTreeMap<[u64; 3], Http2Connection> = BTreeMap::new();
    let (index, mut known) = (StreamIndex::new(trace), BTreeMap::new());
    for (connection, excerpt) in trace.iter_mut().filter_map(|entry| entry.content.as_mut()?.excerpt_mut()) {
        let Some(segment) = &mut excerpt.segment else { continue };
        let identity = (connection, segment.is_reply, segment.offset, std::mem::take(&mut segment.prefix));
        let next_id = known.len();
        let (id, label) = known.entry(identity).or_insert_with_key(|(.., bytes)| {
            if let Some(connection) = connection
                && segment.offset == 0
                && http2::is_start(&index.bytes_from(connection, segment.is_reply, 0), segment.is_reply)
            {
                connections.entry(connection).or_insert_with(Http2Connection::new);
            }
            let label = match connection.and_then(|connection| connections.get_mut(&connection)) {
                Some(connection) => connection.read(segment, bytes),
                None => {
                    // The compressed headers of HTTP/2 may hold credentials, so its bytes are not kept.
                    segment.head = STANDARD.encode(&bytes[..bytes.len().min(HEAD_BYTES_MAX)]);
                    text::label(bytes)
                }
            };
            (next_id, label)
        });
        segment.id = *id;
        excerpt.set_label(label.as_deref().unwrap_or_default());
    }
}
