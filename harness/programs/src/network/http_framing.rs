//! Finds where the HTTP/1 responses in a stream end (RFC 9112, section 6).

use httparse::Status;

const HEADERS_MAX: usize = 256;
/// A longer response counts as unreadable.
const RESPONSE_BYTES_MAX: usize = 16 << 20;
const SWITCHING_PROTOCOLS: u16 = 101;
const REQUEST_TIMEOUT: u16 = 408;
const TOO_MANY_REQUESTS: u16 = 429;

/// Returns the method, if the bytes begin with the first line of a request.
pub(super) fn request_method(bytes: &[u8]) -> Option<&str> {
    let line = bytes.split(|byte| *byte == b'\r').next()?;
    let is_request = line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0");
    std::str::from_utf8(line.split(|byte| *byte == b' ').next()?).ok().filter(|_| is_request)
}

/// The state of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Incomplete,
    Complete {
        keeps_connection: bool,
    },
    /// The status says that the service cannot do its work right now. The next read continues with the body.
    Error(u16),
    Unreadable,
}

/// Reads the response to one request.
#[derive(Debug)]
pub(super) struct ResponseReader {
    received: Vec<u8>,
    has_body: bool,
    ends_with_connection: bool,
    has_reported_error: bool,
}

impl ResponseReader {
    pub(super) fn new(method: &str) -> Self {
        Self {
            received: Vec::new(),
            has_body: method != "HEAD",
            ends_with_connection: false,
            has_reported_error: false,
        }
    }

    /// Returns true if the head is complete, and only the end of the connection marks that of the body.
    pub(super) fn ends_with_connection(&self) -> bool {
        self.ends_with_connection
    }

    pub(super) fn read(&mut self, bytes: &[u8]) -> Progress {
        self.received.extend_from_slice(bytes);
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut headers);
        let head = match response.parse(&self.received) {
            _ if self.received.len() > RESPONSE_BYTES_MAX => return Progress::Unreadable,
            Ok(Status::Complete(head)) => head,
            Ok(Status::Partial) => return Progress::Incomplete,
            Err(_) => return Progress::Unreadable,
        };
        let header = |name: &str| {
            let found = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
            found.map(|header| String::from_utf8_lossy(header.value).trim().to_ascii_lowercase())
        };
        let body = &self.received[head..];
        let is_complete = match response.code.unwrap_or_default() {
            SWITCHING_PROTOCOLS => return Progress::Unreadable,
            ..200 => {
                self.received.drain(..head);
                return self.read(&[]);
            }
            status @ (REQUEST_TIMEOUT | TOO_MANY_REQUESTS | 500..) if !self.has_reported_error => {
                self.has_reported_error = true;
                return Progress::Error(status);
            }
            204 | 304 => true,
            _ if !self.has_body => true,
            _ if header("transfer-encoding").is_some_and(|coding| coding.ends_with("chunked")) => {
                has_last_chunk(body)
            }
            _ => {
                let length = header("content-length").and_then(|text| text.parse::<usize>().ok());
                self.ends_with_connection = length.is_none();
                length.is_some_and(|length| body.len() >= length)
            }
        };
        let keeps_connection =
            header("connection").map_or(response.version == Some(1), |value| !value.contains("close"));
        if is_complete { Progress::Complete { keeps_connection } } else { Progress::Incomplete }
    }
}

fn has_last_chunk(mut body: &[u8]) -> bool {
    while let Ok(Status::Complete((start, length))) = httparse::parse_chunk_size(body) {
        if length == 0 {
            return body.ends_with(b"\r\n\r\n");
        }
        let end = usize::try_from(length).unwrap_or(usize::MAX).saturating_add(start + "\r\n".len());
        body = body.get(end..).unwrap_or_default();
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_complete_with_its_last_byte() {
        let cases = [
            ("GET", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nab", true),
            ("GET", "HTTP/1.0 404 No\r\ncontent-length: 0\r\n\r\n", false),
            ("HEAD", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n", false),
            ("PUT", "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n", true),
            ("GET", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\n0\r\n\r\n\r\n0\r\n\r\n", true),
        ];
        for (method, response, keeps_connection) in cases {
            let mut reader = ResponseReader::new(method);
            let states: Vec<_> = response.bytes().map(|byte| reader.read(&[byte])).collect();
            let (last, earlier) = states.split_last().unwrap();
            assert_eq!(*last, Progress::Complete { keeps_connection }, "{response}");
            assert!(earlier.iter().all(|state| *state == Progress::Incomplete), "{response}");
        }
    }

    #[test]
    fn errors_and_other_protocols_are_told_apart() {
        let read = |bytes: &[u8]| ResponseReader::new("GET").read(bytes);
        assert_eq!(read(b"HTTP/1.1 503 Busy\r\n\r\n"), Progress::Error(503));
        let mut reader = ResponseReader::new("GET");
        assert_eq!(reader.read(b"HTTP/1.1 429 Later\r\nContent-Length: 1\r\n\r\nx"), Progress::Error(429));
        assert_eq!(reader.read(&[]), Progress::Complete { keeps_connection: true });
        assert_eq!(read(b"HTTP/1.1 101 Switching\r\n\r\n"), Progress::Unreadable);
        assert_eq!(read(b"\x16\x03\x01"), Progress::Unreadable);
        assert_eq!([b"GET /a HTTP/1.1\r\n", &b"GET key\r\n"[..]].map(request_method), [Some("GET"), None]);
    }
}
