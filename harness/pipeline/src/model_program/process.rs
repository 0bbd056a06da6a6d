//! The child process of a model program or a decoder, which reads queries from stdin and writes responses to stdout.
//!
//! Both streams use a socket with timeouts, so a program cannot hang the check. A pipe with a reader thread would cost
//! more per query than most models do. The program inherits Squall's stderr.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, ExitStatus};
use std::thread;
use std::time::Duration;

use crate::clocks::Stopwatch;

/// The timeout for the first response, which includes program startup and possibly compilation.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_mins(1);
/// The timeout for each later response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a program gets to exit after its input or output is closed.
const EXIT_TIME: Duration = Duration::from_secs(1);
/// The maximum wait between deadline checks.
const PAUSE: Duration = Duration::from_millis(20);
/// The maximum size of a response, in bytes.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// A running model program, which is terminated on drop.
#[derive(Debug)]
pub(crate) struct ModelProcess {
    child: Child,
    socket: BufReader<UnixStream>,
    response_timeout: Duration,
    /// The time limit of the whole check.
    timeout: Option<Duration>,
    stopwatch: Stopwatch,
}

impl ModelProcess {
    pub(crate) fn start(words: &[String], timeout: Option<Duration>) -> io::Result<Self> {
        let (own, other) = UnixStream::pair()?;
        own.set_read_timeout(Some(PAUSE))?;
        own.set_write_timeout(Some(PAUSE))?;
        let (input, output) = (OwnedFd::from(other.try_clone()?), OwnedFd::from(other));
        let child = Command::new(&words[0]).args(&words[1..]).stdin(input).stdout(output).spawn()?;
        let (socket, stopwatch) = (BufReader::new(own), Stopwatch::start());
        Ok(Self { child, socket, response_timeout: FIRST_RESPONSE_TIMEOUT, timeout, stopwatch })
    }

    /// Sends a query and returns the response. An error message completes a sentence that starts with "the model
    /// program".
    pub(crate) fn ask(&mut self, question: &str) -> Result<String, String> {
        let time = std::mem::replace(&mut self.response_timeout, RESPONSE_TIMEOUT);
        let deadline = (self.stopwatch.wall() + time).min(self.timeout.unwrap_or(Duration::MAX));
        match self.exchange([question, "\n"].concat().as_bytes(), deadline) {
            Ok(line) => String::from_utf8(line)
                .map_err(|_| "responded with bytes that are not UTF-8; expected JSON".to_owned()),
            Err(ErrorKind::OutOfMemory) => Err(format!(
                "responded with more than {RESPONSE_BYTES_MAX} bytes in one line; keep its states smaller"
            )),
            Err(ErrorKind::TimedOut) => {
                self.end(Duration::ZERO);
                let seconds = time.as_secs();
                Err(format!(
                    "did not respond within {seconds}s; it must write one line per query, and flush its output"
                ))
            }
            Err(_) => Err(match self.end(EXIT_TIME) {
                Some(status) => {
                    format!(
                        "exited without responding ({status}); it must keep responding until its input is closed"
                    )
                }
                None => "closed its input and output without responding".to_owned(),
            }),
        }
    }

    /// Writes a query and reads one response line.
    fn exchange(&mut self, mut question: &[u8], deadline: Duration) -> Result<Vec<u8>, ErrorKind> {
        let mut line = Vec::new();
        while line.last() != Some(&b'\n') {
            let moved = match question {
                _ if self.stopwatch.wall() >= deadline => return Err(ErrorKind::TimedOut),
                _ if line.len() > RESPONSE_BYTES_MAX => return Err(ErrorKind::OutOfMemory),
                // Do one read at a time, so that the deadline also applies to a program that never stops writing.
                [] => {
                    let read =
                        self.socket.fill_buf().and_then(|mut bytes| bytes.read_until(b'\n', &mut line));
                    read.inspect(|count| self.socket.consume(*count))
                }
                _ => self.socket.get_mut().write(question).inspect(|count| question = &question[*count..]),
            };
            match moved.map_err(|error| error.kind()) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof),
                Ok(_) | Err(ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted) => {}
                Err(other) => return Err(other),
            }
        }
        Ok(line)
    }

    /// Closes the program's input and kills it unless it exits within `time`. Returns the exit status if it exited on
    /// its own.
    fn end(&mut self, time: Duration) -> Option<ExitStatus> {
        // These calls can only fail if the program has already exited.
        let _ = self.socket.get_ref().shutdown(Shutdown::Write);
        let stopwatch = Stopwatch::start();
        loop {
            match self.child.try_wait() {
                Ok(Some(status)) => return Some(status),
                Ok(None) if stopwatch.wall() < time => thread::sleep(Duration::from_millis(1)),
                _ => break,
            }
        }
        let _ = self.child.kill().and_then(|()| self.child.wait());
        None
    }
}

impl Drop for ModelProcess {
    fn drop(&mut self) {
        self.end(EXIT_TIME);
    }
}
