//! Writes a program's stdout and stderr to its node's log, which is included in the stored run and its report.
//!
//! The log does not affect the run digest. With `SQUALL_LOG=trace`, it also includes every system call.

use squall_engine::facts::Stream;
use squall_engine::sim::log_output;
use squall_tracer::LoggedCall;

/// The maximum log line length in bytes. Longer lines are split.
const LINE_BYTES_MAX: usize = 2_000;

/// The log name of a node's main server process.
pub(crate) const SERVER: &str = "server";

/// The log of one program.
#[derive(Debug)]
pub(crate) struct StreamLog {
    /// The name of the program on its node, such as `server`.
    name: String,
    /// Buffered partial lines from stdout and stderr.
    unfinished: [Vec<u8>; 2],
}

impl StreamLog {
    pub(crate) fn new(name: String) -> Self {
        Self { name, unfinished: Default::default() }
    }

    /// Logs new pieces of stdout (0) and stderr (1), and returns the logged lines. If `is_last` is set, also flushes
    /// partial lines.
    pub(crate) fn add(&mut self, pieces: &[(usize, &[u8])], is_last: bool) -> Vec<String> {
        let mut lines = Vec::new();
        for &(stream, bytes) in pieces {
            let unfinished = &mut self.unfinished[stream];
            unfinished.extend(bytes);
            let finished = unfinished.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
            self.flush(stream, finished, &mut lines);
        }
        for stream in 0..2 {
            let length = self.unfinished[stream].len();
            if is_last || length > LINE_BYTES_MAX {
                self.flush(stream, length, &mut lines);
            }
        }
        lines
    }

    /// Logs the first `length` buffered bytes of a stream, and adds their lines to `lines`.
    fn flush(&mut self, stream: usize, length: usize, lines: &mut Vec<String>) {
        let bytes = &self.unfinished[stream][..length];
        for line in bytes.split(|byte| *byte == b'\n').flat_map(|line| line.chunks(LINE_BYTES_MAX)) {
            let line = String::from_utf8_lossy(line);
            log_output(&self.name, self.is_of_server(), [Stream::Stdout, Stream::Stderr][stream], &line);
            lines.push(line.into());
        }
        self.unfinished[stream].drain(..length);
    }

    pub(crate) fn is_of_server(&self) -> bool {
        self.name == SERVER
    }

    /// Returns true if system call logging is enabled.
    pub(crate) fn wants_calls() -> bool {
        tracing::enabled!(target: "call", tracing::Level::TRACE)
    }

    /// Returns the program name for a log, or `node` if there is no log.
    pub(crate) fn name(log: Option<&Self>) -> &str {
        log.map_or("node", |log| &log.name)
    }

    /// Logs the system calls made by the program `name`.
    pub(crate) fn add_calls(name: &str, calls: &[LoggedCall]) {
        for call in calls {
            tracing::trace!(target: "call", "{name} {}", call.text);
        }
    }
}
