//! Reads an HTTP/1.1 response as its bytes arrive, and says what its status means. All of Squall's readers use this one.

use ureq_proto::BodyMode;
use ureq_proto::client::state::{RecvBody, RecvResponse};
use ureq_proto::client::{Call, RecvBodyResult, RecvResponseResult, SendRequestResult};
use ureq_proto::http::{self, Request};

/// A longer head is not HTTP.
const HEAD_BYTES_MAX: usize = 1 << 16;

/// What a status says about its request. The Python and JavaScript libraries have the same table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusMeaning {
    /// It took effect.
    Done,
    /// The response points elsewhere.
    Redirect,
    /// It was refused, and had no effect.
    Rejected,
    /// The service cannot do its work right now, and may have begun it.
    Unavailable,
}

impl StatusMeaning {
    pub fn of(status: u16) -> Self {
        match status {
            200..300 => Self::Done,
            300..400 => Self::Redirect,
            408 | 429 => Self::Unavailable,
            400..500 => Self::Rejected,
            _ => Self::Unavailable,
        }
    }
}

#[derive(Debug)]
enum Stage {
    Head(Call<RecvResponse>),
    Body(Call<RecvBody>),
    Complete { keeps_connection: bool },
    Malformed(String),
}

/// The response to one request.
#[derive(Debug)]
pub struct ResponseReader {
    stage: Box<Stage>,
    unread: Vec<u8>,
    head: Option<Box<http::Response<()>>>,
    body: Vec<u8>,
}

impl Default for ResponseReader {
    fn default() -> Self {
        Self::after("GET")
    }
}

impl ResponseReader {
    /// Expects the response to a request with this method.
    pub fn after(method: &str) -> Self {
        // The library reads only after it has written a request, of which nothing matters but whether it is a HEAD.
        let request =
            if method == "HEAD" { Request::head("http://host/") } else { Request::get("http://host/") };
        let mut call =
            Call::new(request.body(()).expect("a valid request")).expect("a valid request").proceed();
        call.write(&mut [0; 128]).expect("the request is short");
        let Ok(Some(SendRequestResult::RecvResponse(call))) = call.proceed() else {
            unreachable!("the request has no body");
        };
        Self { stage: Stage::Head(call).into(), unread: Vec::new(), head: None, body: Vec::new() }
    }

    /// Takes the next bytes from the server.
    pub fn read(&mut self, bytes: &[u8]) {
        self.unread.extend_from_slice(bytes);
        let stage = std::mem::replace(&mut *self.stage, Stage::Complete { keeps_connection: false });
        *self.stage = self.advance(stage).unwrap_or_else(|error| Stage::Malformed(error.to_string()));
    }

    fn advance(&mut self, mut stage: Stage) -> Result<Stage, ureq_proto::Error> {
        let complete = |must_close: bool| Stage::Complete { keeps_connection: !must_close };
        loop {
            stage = match stage {
                Stage::Head(mut call) => {
                    let (used, head) = call.try_response(&self.unread, false)?;
                    self.unread.drain(..used);
                    self.head = head.map(Box::new);
                    match (used, self.head.is_some()) {
                        (0, _) if self.unread.len() > HEAD_BYTES_MAX => {
                            Stage::Malformed("its head is too long".into())
                        }
                        (0, _) => return Ok(Stage::Head(call)),
                        (_, false) => Stage::Head(call),
                        (_, true) => match call.proceed() {
                            Some(RecvResponseResult::RecvBody(call)) => Stage::Body(call),
                            Some(RecvResponseResult::Redirect(call)) => {
                                complete(call.must_close_connection())
                            }
                            Some(RecvResponseResult::Cleanup(call)) => complete(call.must_close_connection()),
                            None => complete(true),
                        },
                    }
                }
                Stage::Body(mut call) => {
                    let length = self.body.len();
                    self.body.resize(length + self.unread.len(), 0);
                    let (used, decoded) = call.read(&self.unread, &mut self.body[length..])?;
                    self.body.truncate(length + decoded);
                    self.unread.drain(..used);
                    if call.body_mode() != BodyMode::CloseDelimited && call.can_proceed() {
                        match call.proceed().expect("the body has ended") {
                            RecvBodyResult::Redirect(call) => complete(call.must_close_connection()),
                            RecvBodyResult::Cleanup(call) => complete(call.must_close_connection()),
                        }
                    } else if used == 0 {
                        return Ok(Stage::Body(call));
                    } else {
                        Stage::Body(call)
                    }
                }
                ended => return Ok(ended),
            };
        }
    }

    /// Records that the server has closed the connection. Never call this after a reset, which may have cut the body.
    pub fn note_end(&mut self) {
        if matches!(&*self.stage, Stage::Body(call) if call.body_mode() == BodyMode::CloseDelimited) {
            *self.stage = Stage::Complete { keeps_connection: false };
        }
    }

    /// Returns the status once the head is complete.
    pub fn status(&self) -> Option<u16> {
        self.head.as_ref().map(|head| head.status().as_u16())
    }

    pub fn location(&self) -> Option<&str> {
        self.head.as_ref()?.headers().get(http::header::LOCATION)?.to_str().ok()
    }

    /// Returns the reason why the bytes are no response.
    pub fn error(&self) -> Option<&str> {
        if let Stage::Malformed(reason) = &*self.stage { Some(reason) } else { None }
    }

    /// Returns the decoded body once it is complete.
    pub fn body(&self) -> Option<&[u8]> {
        matches!(*self.stage, Stage::Complete { .. }).then_some(&self.body)
    }

    /// Returns the number of bytes that the reader holds.
    pub fn size(&self) -> usize {
        self.body.len() + self.unread.len()
    }

    /// Returns true if the response is complete, nothing has followed it, and the server accepts another request.
    pub fn keeps_connection(&self) -> bool {
        matches!(*self.stage, Stage::Complete { keeps_connection: true }) && self.unread.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_complete_with_its_last_byte() {
        for (method, response, body, keeps_connection) in [
            ("GET", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nab", "ab", true),
            ("GET", "HTTP/1.0 200 OK\r\nConnection: Keep-Alive\r\nContent-Length: 1\r\n\r\n7", "7", true),
            ("GET", "HTTP/1.0 404 No\r\ncontent-length: 0\r\n\r\n", "", false),
            ("HEAD", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n", "", false),
            ("PUT", "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n", "", true),
            (
                "GET",
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\n0\r\n\r\n\r\n0\r\n\r\n",
                "0\r\n\r\n",
                true,
            ),
        ] {
            let mut reader = ResponseReader::after(method);
            for byte in response.bytes() {
                assert_eq!((reader.body(), reader.error()), (None, None), "{response}");
                reader.read(&[byte]);
            }
            assert_eq!(
                (reader.body(), reader.keeps_connection()),
                (Some(body.as_bytes()), keeps_connection),
                "{response}"
            );
            reader.read(b"\r\n");
            assert!(!reader.keeps_connection());
        }
    }

    #[test]
    fn only_a_clean_end_completes_a_body_without_a_length() {
        for (rest, body) in [("\r\nnu", Some(&b"nu"[..])), ("Content-Length: 4\r\n\r\nnu", None)] {
            let mut reader = ResponseReader::default();
            reader.read(format!("HTTP/1.1 200 OK\r\n{rest}").as_bytes());
            assert_eq!((reader.status(), reader.body()), (Some(200), None));
            reader.note_end();
            assert_eq!(reader.body(), body);
        }
        let mut reader = ResponseReader::default();
        reader.read(b"\x16\x03\x01");
        assert!(reader.error().is_some());
    }
}
