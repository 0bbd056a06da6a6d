//! The process of a model program: it gets questions on its standard input, and answers on its standard output.
//!
//! Its standard error is that of the command. A thread does the reading and writing, so that no program can block the check.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use crate::clocks::Stopwatch;

/// The time that the first answer may take. It includes the start of the program, and perhaps its compilation.
const FIRST_ANSWER_TIME: Duration = Duration::from_secs(60);
/// The time that every other answer may take.
const ANSWER_TIME: Duration = Duration::from_secs(10);
/// The time in which a program must end by itself after its input or its output was closed.
const EXIT_TIME: Duration = Duration::from_secs(1);
/// The largest size of an answer.
const ANSWER_BYTES_MAX: u64 = 64 << 20;

/// A running model program. It is ended when this is dropped.
#[derive(Debug)]
pub(super) struct ModelProcess {
    child: Child,
    /// `None` once the program is to end.
    questions: Option<Sender<String>>,
    answers: Receiver<io::Result<Vec<u8>>>,
    answer_time: Duration,
    /// The time limit of the whole check.
    timeout: Option<Duration>,
    stopwatch: Stopwatch,
}

impl ModelProcess {
    pub(super) fn start(words: &[String], timeout: Option<Duration>) -> io::Result<Self> {
        let mut command = Command::new(&words[0]);
        let mut child = command.args(&words[1..]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let (mut input, output) = child.stdin.take().zip(child.stdout.take()).expect("both are piped");
        let ((questions, asked), (answered, answers)) = (channel::<String>(), channel());
        thread::spawn(move || {
            let mut output = BufReader::new(output);
            asked
                .iter()
                .try_for_each(|question| answered.send(exchange(&question, &mut input, &mut output)).ok())
        });
        let (questions, stopwatch) = (Some(questions), Stopwatch::start());
        Ok(Self { child, questions, answers, answer_time: FIRST_ANSWER_TIME, timeout, stopwatch })
    }

    /// Asks a question. The error continues the words "the model program".
    pub(super) fn ask(&mut self, question: &str) -> Result<String, String> {
        let left = self.timeout.map(|timeout| timeout.saturating_sub(self.stopwatch.wall()));
        let time = std::mem::replace(&mut self.answer_time, ANSWER_TIME).min(left.unwrap_or(Duration::MAX));
        let is_sent =
            self.questions.as_ref().is_some_and(|questions| questions.send(format!("{question}\n")).is_ok());
        match self.answers.recv_timeout(if is_sent { time } else { Duration::ZERO }) {
            Ok(Ok(line)) if line.len() as u64 >= ANSWER_BYTES_MAX => Err(format!(
                "answered with more than {ANSWER_BYTES_MAX} bytes in one line; keep its states smaller"
            )),
            Ok(Ok(line)) if !line.is_empty() => String::from_utf8(line)
                .map_err(|_| "answered with bytes that are not UTF-8; expected JSON".to_owned()),
            Ok(_) => Err(match self.end(EXIT_TIME) {
                Some(status) => {
                    format!("ended without an answer ({status}); it must answer until its input ends")
                }
                None => "closed its input or its output without an answer".to_owned(),
            }),
            Err(_) => {
                self.end(Duration::ZERO);
                let time = humantime::format_duration(time);
                Err(format!(
                    "did not answer within {time}; it must write one line per question, and flush its output"
                ))
            }
        }
    }

    /// Closes the input of the program, and kills the program unless it ends in time. Returns the status of its own end.
    fn end(&mut self, time: Duration) -> Option<std::process::ExitStatus> {
        self.questions = None;
        let stopwatch = Stopwatch::start();
        loop {
            match self.child.try_wait() {
                Ok(Some(status)) => return Some(status),
                Ok(None) if stopwatch.wall() < time => thread::sleep(Duration::from_millis(1)),
                _ => break,
            }
        }
        // The only error is that the program has ended meanwhile.
        let _ = self.child.kill().and_then(|()| self.child.wait());
        None
    }
}

impl Drop for ModelProcess {
    fn drop(&mut self) {
        self.end(EXIT_TIME);
    }
}

/// Writes a question and reads the next line, which is empty if the output has ended.
fn exchange(
    question: &str,
    input: &mut ChildStdin,
    output: &mut BufReader<ChildStdout>,
) -> io::Result<Vec<u8>> {
    input.write_all(question.as_bytes())?;
    let mut line = Vec::new();
    output.take(ANSWER_BYTES_MAX).read_until(b'\n', &mut line)?;
    Ok(line)
}
