//! The output streams of a program as lines in the log of its node, which a stored run and its report keep.
//!
//! The log is no part of the digest. `SQUALL_LOG=trace` adds every system call to it.

use squall_engine::facts::Stream;
use squall_engine::sim::log_output;

/// The longest line, in bytes. A longer one continues in the next.
const LINE_BYTES_MAX: usize = 2_000;

/// The name of the main program of a node that is a server.
pub(crate) const SERVER: &str = "server";

/// The log of one program.
#[derive(Debug)]
pub(crate) struct StreamLog {
    /// The name of the program on its node, such as `server`.
    name: String,
    /// The unfinished last line of the standard output, and that of the standard error.
    unfinished: [Vec<u8>; 2],
}

impl StreamLog {
    pub(crate) fn new(name: String) -> Self {
        Self { name, unfinished: Default::default() }
    }

    /// Logs what the program has written to its two streams. With `is_last`, that includes lines without an end. Returns the
    /// lines.
    pub(crate) fn add(&mut self, streams: [&[u8]; 2], is_last: bool) -> Vec<String> {
        let (mut lines, is_of_server) = (Vec::new(), self.is_of_server());
        for ((unfinished, bytes), stream) in
            self.unfinished.iter_mut().zip(streams).zip([Stream::Stdout, Stream::Stderr])
        {
            unfinished.extend(bytes);
            let finished = unfinished.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
            let end = if is_last || unfinished.len() - finished > LINE_BYTES_MAX {
                unfinished.len()
            } else {
                finished
            };
            for line in
                unfinished[..end].split(|byte| *byte == b'\n').flat_map(|line| line.chunks(LINE_BYTES_MAX))
            {
                let line = String::from_utf8_lossy(line);
                log_output(&self.name, is_of_server, stream, &line);
                lines.push(line.into());
            }
            unfinished.drain(..end);
        }
        lines
    }

    pub(crate) fn is_of_server(&self) -> bool {
        self.name == SERVER
    }

    /// Returns true if the log takes system calls.
    pub(crate) fn wants_calls() -> bool {
        tracing::enabled!(target: "call", tracing::Level::TRACE)
    }

    /// Returns the name of the program that has this log, or none.
    pub(crate) fn name(log: Option<&Self>) -> &str {
        log.map_or("node", |log| &log.name)
    }

    /// Logs system calls of a program with this name.
    pub(crate) fn add_calls(name: &str, calls: &[String]) {
        for call in calls {
            tracing::trace!(target: "call", "{name} {call}");
        }
    }
}
