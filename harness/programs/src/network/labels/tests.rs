//! Tests message labels on recorded byte streams.

use squall_engine::facts::{Content, Segment, TraceEvent};

use super::label_messages;
use crate::network::payloads::excerpt;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// HPACK: `:path` and `content-type` as literals that enter the table, and then as references to that table.
const FIRST_HEADERS: &[u8] = b"\x44\x0a/Raft/Vote\x5f\x10application/grpc";
const LATER_HEADERS: &[u8] = b"\xbf\xbe";

/// Returns the labels of the payloads of one connection, each of which is marked as a reply or not.
fn labels(payloads: &[(bool, &[u8])]) -> Vec<String> {
    let mut offsets = [0_u64; 2];
    let mut trace: Vec<TraceEvent> = Vec::new();
    for &(is_reply, bytes) in payloads {
        let offset = &mut offsets[usize::from(is_reply)];
        let excerpt = excerpt(bytes, Segment { offset: *offset, is_reply, ..Segment::default() });
        *offset += bytes.len() as u64;
        let content = Some(Content::Bytes { connection: [1, 0, 0], excerpt });
        trace.push(TraceEvent { content, ..TraceEvent::default() });
    }
    trace.extend(trace.clone());
    label_messages(&mut trace);
    let mut sent: Vec<String> = trace.iter().map(|entry| entry.label().unwrap_or_default().into()).collect();
    let received = sent.split_off(payloads.len());
    assert_eq!(sent, received);
    sent
}

fn frame(kind: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("a short frame").to_be_bytes();
    let end_headers = if kind == 1 { 4 } else { 0 };
    [&length[1..], &[kind, end_headers, 0, 0, 0, stream], payload].concat()
}

#[test]
fn text_protocols_are_labelled() {
    let cases: [(&[u8], &str); 11] = [
        (b"POST /raft?x=1 HTTP/1.1\r\nHost: n1\r\n\r\n{\"type\": \"vote\"}", "POST /raft vote"),
        (b"HTTP/1.0 409 Conflict\r\n\r\n", "HTTP 409"),
        (b"*2\r\n$3\r\nGET\r\n$2\r\nk1\r\n", "GET"),
        (b"-MOVED 1 n2\r\n", "MOVED"),
        (b"\0\0\0{{\"MsgType\":3}", "MsgType 3"),
        (b"{\"type\":\"append\",\"entries\":[\"cut sho", "append"),
        (b"{\"body\":{\"type\":\"a\\u001b\\nb\"}}\n", "a··b"),
        (b"{\"Prepare\":{\"ballot\":1}}", "Prepare"),
        (b"{\"entries\":[{\"type\":\"put\"}]}", ""),
        (b"\x08\x03\xff{", ""),
        (b"", ""),
    ];
    for (bytes, expected) in cases {
        assert_eq!(labels(&[(false, bytes)]), [expected]);
    }
}

#[test]
fn grpc_methods_are_remembered_until_headers_may_have_been_missed() {
    let first = frame(1, 1, FIRST_HEADERS);
    let large = frame(0, 1, &[0; 9_000]);
    let found = labels(&[
        (true, &frame(4, 0, b"")),
        (false, &[PREFACE, &first[..12]].concat()),
        (false, &first[12..]),
        (false, &large),
        (false, &frame(1, 3, LATER_HEADERS)),
        (true, &frame(0, 3, b"yes")),
        (false, &[large.clone(), frame(1, 5, FIRST_HEADERS)].concat()),
        (false, &frame(1, 7, LATER_HEADERS)),
    ]);
    assert_eq!(found, ["", "", "Vote", "Vote", "Vote", "Vote reply", "Vote", ""]);
}

#[test]
fn http2_is_recognized_if_its_preface_is_cut() {
    let rest = [&PREFACE[3..], &frame(1, 1, FIRST_HEADERS)].concat();
    assert_eq!(labels(&[(false, &PREFACE[..3]), (false, &rest)]), ["", "Vote"]);
}

#[test]
fn malformed_headers_do_not_panic() {
    for first in 0..=u8::MAX {
        for rest in [&[][..], &[0x81, 0xff], &[0xff; 12]] {
            labels(&[(false, PREFACE), (false, &frame(1, 1, &[&[first], rest].concat()))]);
        }
    }
}
