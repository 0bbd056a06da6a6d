//! The process of a model program: it gets questions on its standard input, and answers on its standard output.
//!
//! Both are a socket, which has timeouts, so that no program can block the check. A thread behind a pipe would cost more time per
//! question than most models do. The standard error of the program is that of the command.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, ExitStatus};
use std::thread;
use std::time::Duration;

use crate::clocks::Stopwatch;

/// The time that the first answer may take. It includes the start of the program, and perhaps its compilation.
const FIRST_ANSWER_TIME: Duration = Duration::from_secs(60);
/// The time that every other answer may take.
const ANSWER_TIME: Duration = Duration::from_secs(10);
/// The time in which a program must end by itself after its input or its output was closed.
const EXIT_TIME: Duration = Duration::from_secs(1);
/// The longest wait between two readings of the clock.
const PAUSE: Duration = Duration::from_millis(20);
/// The largest size of an answer.
const ANSWER_BYTES_MAX: usize = 64 << 20;

/// A running model program. It is ended when this is dropped.
#[derive(Debug)]
pub(super) struct ModelProcess {
    child: Child,
    socket: BufReader<UnixStream>,
    answer_time: Duration,
    /// The time limit of the whole check.
    timeout: Option<Duration>,
    stopwatch: Stopwatch,
}

impl ModelProcess {
    pub(super) fn start(words: &[String], timeout: Option<Duration>) -> io::Result<Self> {
        let (own, other) = UnixStream::pair()?;
        own.set_read_timeout(Some(PAUSE))?;
        own.set_write_timeout(Some(PAUSE))?;
        let (input, output) = (OwnedFd::from(other.try_clone()?), OwnedFd::from(other));
        let child = Command::new(&words[0]).args(&words[1..]).stdin(input).stdout(output).spawn()?;
        let (socket, stopwatch) = (BufReader::new(own), Stopwatch::start());
        Ok(Self { child, socket, answer_time: FIRST_ANSWER_TIME, timeout, stopwatch })
    }

    /// Asks a question. The error continues the words "the model program".
    pub(super) fn ask(&mut self, question: &str) -> Result<String, String> {
        let time = std::mem::replace(&mut self.answer_time, ANSWER_TIME);
        let deadline = (self.stopwatch.wall() + time).min(self.timeout.unwrap_or(Duration::MAX));
        match self.exchange([question, "\n"].concat().as_bytes(), deadline) {
            Ok(line) => String::from_utf8(line)
                .map_err(|_| "answered with bytes that are not UTF-8; expected JSON".to_owned()),
            Err(ErrorKind::OutOfMemory) => Err(format!(
                "answered with more than {ANSWER_BYTES_MAX} bytes in one line; keep its states smaller"
            )),
            Err(ErrorKind::TimedOut) => {
                self.end(Duration::ZERO);
                let seconds = time.as_secs();
                Err(format!(
                    "did not answer within {seconds}s; it must write one line per question, and flush its output"
                ))
            }
            Err(_) => Err(match self.end(EXIT_TIME) {
                Some(status) => {
                    format!("ended without an answer ({status}); it must answer until its input ends")
                }
                None => "closed its input and its output without an answer".to_owned(),
            }),
        }
    }

    /// Writes a question and reads the next line.
    fn exchange(&mut self, mut question: &[u8], deadline: Duration) -> Result<Vec<u8>, ErrorKind> {
        let mut line = Vec::new();
        while line.last() != Some(&b'\n') {
            let moved = match question {
                _ if self.stopwatch.wall() >= deadline => return Err(ErrorKind::TimedOut),
                _ if line.len() > ANSWER_BYTES_MAX => return Err(ErrorKind::OutOfMemory),
                // One read at a time, so that a program which writes without end still meets the deadline.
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

    /// Closes the input of the program, and kills the program unless it ends in time. Returns the status of its own end.
    fn end(&mut self, time: Duration) -> Option<ExitStatus> {
        // The only error here and below is that the program has ended already.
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
