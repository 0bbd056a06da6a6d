//! Masks the secrets and credentials in the payloads of a finished run.
//!
//! This is a pass over the whole trace, because a secret, or a header's name and its value, may be in different segments.

use std::borrow::Cow;
use std::collections::BTreeMap;

use squall_engine::facts::TraceEvent;
use squall_secrets::Secrets;

use crate::network::payloads::{payload_text, readable};
use crate::network::stream_index::StreamIndex;

/// The number of earlier bytes and lines of a stream in which the name of a credential may be.
const CONTEXT_BYTES_MAX: usize = 2 << 10;
const LINES_MAX: usize = 8;

/// The last bytes of one direction of a connection.
#[derive(Default)]
struct StreamEnd {
    offset: u64,
    bytes: Vec<u8>,
}

impl StreamEnd {
    /// Appends the segment at `offset`, and returns its masked form if that differs. `later` are the bytes that follow it.
    fn mask(&mut self, offset: u64, segment: &[u8], later: &[u8], secrets: &Secrets) -> Option<Vec<u8>> {
        let excess = if offset == self.offset {
            self.bytes.len().saturating_sub(CONTEXT_BYTES_MAX)
        } else {
            self.bytes.len()
        };
        self.bytes.drain(..excess);
        let start = self.bytes.len();
        self.bytes.extend_from_slice(segment);
        self.offset = offset + segment.len() as u64;
        // The segment may also begin with a header that the earlier bytes would hide.
        let alone = secrets.mask_payload(segment);
        let masked: Vec<u8> = match secrets.mask_payload(&[&self.bytes, later].concat()) {
            Cow::Borrowed(_) => alone.into_owned(),
            Cow::Owned(all) => all[start..]
                .iter()
                .zip(&*alone)
                .map(|(one, other)| if *one == b'*' { *one } else { *other })
                .collect(),
        };
        // A credential ends with its line, but a command of Redis has a few.
        let kept_from =
            self.bytes.iter().enumerate().rev().filter(|(_, byte)| **byte == b'\n').nth(LINES_MAX);
        self.bytes.drain(..kept_from.map_or(0, |(at, _)| at + 1));
        (masked != segment).then_some(masked)
    }
}

/// Masks the bytes of every payload, and writes its excerpt again if they have changed.
pub(crate) fn mask_payloads(trace: &mut [TraceEvent], secrets: &Secrets) {
    let index = StreamIndex::new(trace);
    let (mut streams, mut known) = (BTreeMap::<_, StreamEnd>::new(), BTreeMap::new());
    for entry in trace {
        let Some((connection, excerpt)) = entry.content.as_mut().and_then(|content| content.excerpt_mut())
        else {
            continue;
        };
        let Some(segment) = &mut excerpt.segment else { continue };
        let identity = (connection, segment.is_reply, segment.offset, segment.prefix.clone());
        let masked = known.entry(identity).or_insert_with(|| match connection {
            Some(id) => {
                let later =
                    index.bytes_from(id, segment.is_reply, segment.offset + segment.prefix.len() as u64);
                let stream = streams.entry((connection, segment.is_reply)).or_default();
                stream.mask(segment.offset, &segment.prefix, &later, secrets)
            }
            None => StreamEnd::default().mask(0, &segment.prefix, &[], secrets),
        });
        let Some(masked) = masked else { continue };
        let shown = readable(masked);
        if let Some(start) = entry.detail.rfind(payload_text(&segment.prefix).trim_end_matches('…')) {
            entry.detail.replace_range(start.., &shown.to_string());
        }
        (segment.prefix, excerpt.text, excerpt.boundaries) = (masked.clone(), shown.text, shown.boundaries);
    }
}

#[cfg(test)]
mod tests {
    use squall_engine::facts::{Content, Segment};

    use super::*;
    use crate::network::payloads::excerpt;

    #[test]
    fn a_credential_is_masked_wherever_its_stream_is_split() {
        let stream = b"GET / HTTP/1.1\r\nAuthorization: Bearer QQQQ\r\n\r\n*3\r\n$4\r\nAUTH\r\n$1\r\nQ\r\n$3\r\nQQQ\r\n*1\r\n$1\r\nZ\r\n\
            short=QQQ-QQQ-Q long=QQQQQ-QQQQ-QQQ-QQ-Q url=redis://user:QQ@host\n";
        let mut secrets = Secrets::default();
        secrets.add("QQQ-QQQ-Q");
        secrets.add("QQQQQ-QQQQ-QQQ-QQ-Q");
        for size in 1..=stream.len() {
            let mut trace: Vec<_> = (0..)
                .step_by(size)
                .zip(stream.chunks(size))
                .map(|(offset, bytes)| {
                    let excerpt = excerpt(bytes, Segment { offset, ..Segment::default() });
                    let content = Some(Content::Bytes { connection: [1, 0, 0], excerpt });
                    TraceEvent {
                        content,
                        detail: format!("bytes: {}", payload_text(bytes)),
                        ..TraceEvent::default()
                    }
                })
                .collect();
            mask_payloads(&mut trace, &secrets);
            let shown = serde_json::to_string(&trace).unwrap();
            let segments =
                trace.iter_mut().flat_map(|entry| entry.content.as_mut()?.excerpt_mut()?.1.segment.take());
            let kept: Vec<u8> = segments.flat_map(|segment| segment.prefix).collect();
            assert!(!shown.contains('Q') && !kept.contains(&b'Q') && kept.contains(&b'Z'), "{size}: {shown}");
        }
    }
}
