//! Condenses the stack trace that a program printed before it exited into one line: the error and the program's frames.
//!
//! Runtimes print a trace in many small writes, so only complete lines are interpreted.

use std::collections::VecDeque;
use std::time::Duration;

use squall_engine::facts::{PythonFrame, PythonTraceback, without_colours};

use super::frames::{self, shortened};

/// A program that still writes output this long after a stack trace has survived it.
const RECENT: Duration = Duration::from_secs(1);
/// The maximum number and length of the lines that are kept. The JVM prints up to 1,024 frames.
const LINES_MAX: usize = 1_200;
const LINE_BYTES_MAX: usize = 1_000;
/// The maximum length of an error message, in lines and in characters.
const MESSAGE_LINES_MAX: usize = 10;
const MESSAGE_CHARS_MAX: usize = 400;
/// How many of the last lines are shown if the program wrote more after the trace.
const LATER_LINES_MAX: usize = 3;
/// The starts of the lines that belong to the end of a trace, and add nothing to it.
const TRAILERS: [&str; 8] =
    [" ", "\t", "}", "note: ", "stack backtrace:", "Node.js v", "exit status ", "Aborted"];

/// The maximum number of threads whose exceptions are kept.
const THREADS_MAX: usize = 8;

/// The recent lines of a program's output.
#[derive(Debug, Default)]
pub(crate) struct CrashOutput {
    /// The incomplete last lines of stdout and stderr.
    unfinished: [Vec<u8>; 2],
    lines: VecDeque<(Duration, String)>,
    /// When a Go panic began, and the number of stacks since. Those after the first would displace the panic.
    go_panic: Option<(Duration, usize)>,
    /// The lines with which Python or the JVM has reported each thread that an exception ended.
    thread_reports: Vec<Vec<String>>,
    is_in_thread_report: bool,
    /// When the program last wrote a part of an exception's report, unless it has written something later.
    exception_at: Option<Duration>,
}

/// An exception of Python, Node.js or the JVM that nothing caught.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct UncaughtException {
    /// The type of the exception and the innermost frame.
    pub(crate) origin: String,
    /// The error and the program's frames.
    pub(crate) text: String,
}

/// A stack trace among the recent lines.
struct Trace {
    message: String,
    frames: Vec<String>,
    /// The index of the first line after the trace.
    end: usize,
}

impl Trace {
    fn text(&self) -> String {
        let message = shortened(&self.message, MESSAGE_CHARS_MAX);
        if self.frames.is_empty() { message } else { format!("{message}, in {}", self.frames.join(" < ")) }
    }

    fn into_exception(self) -> UncaughtException {
        let name = exception_type(&self.message);
        let origin = self.frames.first().map_or_else(|| name.clone(), |frame| format!("{name} in {frame}"));
        UncaughtException { origin, text: self.text() }
    }
}

impl CrashOutput {
    /// Appends what the program wrote to stdout and stderr at time `now`.
    pub(crate) fn add(&mut self, streams: [&[u8]; 2], now: Duration) {
        for (stream, bytes) in streams.into_iter().enumerate() {
            for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
                let line = &mut self.unfinished[stream];
                line.extend(&piece[..piece.len().min(LINE_BYTES_MAX - line.len())]);
                if piece.ends_with(b"\n") {
                    let text = without_colours(&String::from_utf8_lossy(line)).trim_end().to_owned();
                    line.clear();
                    self.add_line(text, now);
                }
            }
        }
    }

    /// Collects the lines that follow the announcement of a thread's exception, until one is no part of a trace.
    fn add_to_thread_report(&mut self, line: &str) {
        if line.starts_with("Exception in thread ") && self.thread_reports.len() < THREADS_MAX {
            self.thread_reports.push(vec![line.into()]);
            self.is_in_thread_report = true;
        } else if let Some(report) = self.thread_reports.last_mut().filter(|_| self.is_in_thread_report) {
            report.push(line.into());
            let continues = [" ", "\t", PythonTraceback::HEADER, "Caused by: "]
                .iter()
                .any(|start| line.starts_with(start));
            self.is_in_thread_report = continues && report.len() < LINES_MAX;
        }
    }

    /// Drains and returns the exceptions that have ended single threads. If the program has exited, the JVM's main thread
    /// is left to [`last_exception`](Self::last_exception).
    pub(crate) fn take_thread_exceptions(&mut self, has_exited: bool) -> Vec<UncaughtException> {
        let mut exceptions = Vec::new();
        for report in self.thread_reports.drain(..) {
            if !(has_exited && report[0].starts_with("Exception in thread \"main\"")) {
                exceptions.push(named_exception(&report.iter().map(String::as_str).collect::<Vec<_>>()));
            }
        }
        exceptions
    }

    /// Returns the exception after which the program has not gone on. Lines from the same instant may be its message.
    pub(crate) fn last_exception(&self) -> Option<UncaughtException> {
        let lines: Vec<&str> = self.lines.iter().map(|(_, line)| line.as_str()).collect();
        self.exception_at.map(|_| named_exception(&lines))
    }

    /// Records that the program has outlived every exception so far.
    pub(crate) fn note_survival(&mut self) {
        self.exception_at = None;
    }

    fn add_line(&mut self, line: String, now: Duration) {
        self.add_to_thread_report(&line);
        if is_of_exception(&line) {
            self.exception_at = Some(now);
        } else if is_after_trace(&line) {
            self.exception_at.take_if(|at| now > *at);
        }
        self.go_panic.take_if(|(began, _)| now > *began + RECENT);
        if starts_go_panic(&line) {
            self.go_panic = Some((now, 0));
        }
        if let Some((_, stacks)) = &mut self.go_panic {
            *stacks += usize::from(line.starts_with("goroutine "));
            if *stacks > 1 {
                return;
            }
        }
        while self.lines.len() >= LINES_MAX || self.lines.front().is_some_and(|(at, _)| now > *at + RECENT) {
            self.lines.pop_front();
        }
        self.lines.push_back((now, line));
    }

    /// Formats the last stack trace as a suffix for a message about the program. Returns `None` if there is none.
    pub(crate) fn text(&self) -> Option<String> {
        let unfinished = self.unfinished.each_ref().map(|bytes| String::from_utf8_lossy(bytes));
        let complete = self.lines.iter().map(|(_, line)| line.as_str());
        let lines: Vec<&str> = complete.chain(unfinished.iter().map(AsRef::as_ref)).collect();
        let trace = [go, rust, python, java_or_node].iter().find_map(|find| find(&lines))?;
        let text = trace.text();
        // The program may have survived the error, and exited for another reason.
        let later: Vec<_> = lines[trace.end..]
            .iter()
            .filter(|line| is_after_trace(line))
            .map(|line| shortened(line, MESSAGE_CHARS_MAX))
            .collect();
        Some(match &later[later.len().saturating_sub(LATER_LINES_MAX)..] {
            [] => format!("; it wrote last: {text}"),
            last => format!("; it wrote: {text} [...] and last: {}", last.join("\n")),
        })
    }
}

/// Returns the last word before the colon with which all three runtimes separate an exception's type from its details.
fn exception_type(first_line: &str) -> String {
    let before_details = first_line.split(": ").next().unwrap_or_default();
    shortened(before_details.rsplit(' ').next().unwrap_or_default(), MESSAGE_CHARS_MAX)
}

/// Returns true for the lines by which Python, Node.js and the JVM report an exception, whatever its message is.
fn is_of_exception(line: &str) -> bool {
    let inner = line.trim_start_matches([' ', '\t', '|', '+']);
    let is_frame =
        inner.len() < line.len() && (inner.starts_with("at ") || PythonFrame::parse(inner).is_some());
    is_frame
        || inner.ends_with(PythonTraceback::HEADER)
        || ["Exception in thread ", "Node.js v"].iter().any(|start| line.starts_with(start))
}

/// Names the exception that these lines report. If it has no usual form, its last lines describe it.
fn named_exception(lines: &[&str]) -> UncaughtException {
    python(lines).or_else(|| java_or_node(lines)).map_or_else(
        || {
            let last = joined(&lines[lines.len().saturating_sub(MESSAGE_LINES_MAX)..]);
            let text = format!("an exception: {}", shortened(&last, MESSAGE_CHARS_MAX));
            UncaughtException { origin: String::new(), text }
        },
        Trace::into_exception,
    )
}

fn is_after_trace(line: &str) -> bool {
    !line.is_empty() && !TRAILERS.iter().any(|start| line.starts_with(start))
}

fn starts_go_panic(line: &str) -> bool {
    line.starts_with("panic: ") || line.starts_with("fatal error: ")
}

/// Returns the index of the first line from `start` on that does not belong to a block.
fn block_end(lines: &[&str], start: usize, belongs: impl Fn(&str) -> bool) -> usize {
    start + lines[start..].iter().take_while(|line| belongs(line)).count()
}

fn joined(lines: &[&str]) -> String {
    let words = lines.iter().take(MESSAGE_LINES_MAX).flat_map(|line| line.split_whitespace());
    words.collect::<Vec<_>>().join(" ")
}

fn go(lines: &[&str]) -> Option<Trace> {
    let start = lines.iter().rposition(|line| starts_go_panic(line))?;
    let stack = start + lines[start..].iter().position(|line| line.starts_with("goroutine "))?;
    let message_end =
        block_end(&lines[..stack], start, |line| !line.is_empty() && !line.starts_with("[signal "));
    let end = stack + lines[stack..].iter().rposition(|line| line.starts_with('\t'))? + 1;
    Some(Trace {
        message: joined(&lines[start..message_end]),
        frames: frames::of_go(&lines[stack..end]),
        end,
    })
}

/// Finds the first panic, because later ones often only report a lock that it has poisoned.
fn rust(lines: &[&str]) -> Option<Trace> {
    let is_panic = |line: &str| line.starts_with("thread '") && line.contains(" panicked at ");
    let start = lines.iter().position(|line| is_panic(line))?;
    let is_trailer = |line: &str| line.starts_with("note: ") || line == "stack backtrace:";
    let message_end =
        block_end(lines, start + 1, |line| !line.is_empty() && !is_trailer(line) && !is_panic(line))
            .min(start + MESSAGE_LINES_MAX);
    let end = block_end(lines, message_end, |line| is_trailer(line) || line.starts_with(' '));
    Some(Trace {
        message: joined(&lines[start..message_end]),
        frames: frames::of_rust(&lines[message_end..end]),
        end,
    })
}

fn python(lines: &[&str]) -> Option<Trace> {
    let begins = |(index, line): (usize, &&str)| Some((index, PythonTraceback::begin(line)?));
    let (start, mut traceback) = lines.iter().enumerate().rev().find_map(begins)?;
    let error = start + 1 + lines[start + 1..].iter().position(|line| !traceback.add(line))?;
    if lines[error].is_empty() {
        return None;
    }
    Some(Trace { message: lines[error].into(), frames: frames::of_python(&traceback.frames), end: error + 1 })
}

/// Finds the last exception. In Java, that is the root cause of those before it.
fn java_or_node(lines: &[&str]) -> Option<Trace> {
    let is_frame = |line: &&str| line.starts_with([' ', '\t']) && line.trim_start().starts_with("at ");
    let end = lines.iter().rposition(is_frame)? + 1;
    let stack = lines[..end].iter().rposition(|line| !is_frame(line))? + 1;
    let names_error = |index: &usize| lines[*index].contains("Error") || lines[*index].contains("Exception");
    let start = (0..stack).rev().take(MESSAGE_LINES_MAX).find(names_error)?;
    let message = joined(&lines[start..stack]).trim_start_matches("Caused by: ").into();
    Some(Trace { message, frames: frames::of_java_or_node(&lines[stack..end]), end })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(output: &str, piece_bytes: usize) -> Option<String> {
        let mut crash = CrashOutput::default();
        for piece in output.as_bytes().chunks(piece_bytes) {
            crash.add([b"", piece], Duration::ZERO);
        }
        crash.text()
    }

    #[test]
    fn a_trace_is_the_same_however_it_is_split_and_whatever_follows_it() {
        let first = "panic: löst\n\ngoroutine 1 [running]:\nkv/raft.(*Log).cut(0xc0, {0x1})\n\t/a/log.go:1179 +0x88\n";
        let output =
            first.to_owned() + &"\ngoroutine 2 [select]:\nmain.idle()\n\t/a/b.go:1 +0x3c\n".repeat(999);
        for piece_bytes in [1, 7, 4_096] {
            assert_eq!(
                text(&output, piece_bytes).unwrap(),
                "; it wrote last: panic: löst, in raft.(*Log).cut (log.go:1179)"
            );
        }
    }

    #[test]
    fn a_survived_error_does_not_hide_the_last_words() {
        let output = "Traceback (most recent call last):\n  File \"/a.py\", line 3, in f\nOSError\nbad flag";
        assert_eq!(text(output, 9).unwrap(), "; it wrote: OSError, in f (a.py:3) [...] and last: bad flag");
    }

    #[test]
    fn an_exception_is_uncaught_if_it_ends_the_output_or_a_thread() {
        let python = "Traceback (most recent call last):\n  File \"/a.py\", line 3, in f\nKeyError: 'k'\n";
        let java = "Exception in thread \"pool 1\" java.lang.IllegalStateException: a: b\n\tat kv.Log.cut(Log.java:7)\n";
        let node =
            "/a/b.js:2\n  x.y\n  ^\n\nTypeError: x is null\n    at get (/a/b.js:2:3)\n\nNode.js v22.1.0\n";
        let origins = |output: &str, later: &str| {
            let mut crash = CrashOutput::default();
            crash.add([b"", output.as_bytes()], Duration::ZERO);
            crash.add([b"", later.as_bytes()], Duration::from_millis(1));
            let of_threads: Vec<_> =
                crash.take_thread_exceptions(false).into_iter().map(|one| one.origin).collect();
            (crash.last_exception().map(|one| one.origin), of_threads)
        };
        assert_eq!(origins(python, ""), (Some("KeyError in f (a.py:3)".into()), vec![]));
        assert_eq!(origins(node, ""), (Some("TypeError in get (b.js:2:3)".into()), vec![]));
        assert_eq!(origins(&format!("{python}DETAIL: a second line\n"), ""), origins(python, ""));
        let group = "  + Exception Group Traceback (most recent call last):\n  | ExceptionGroup: two\n";
        for unusual in
            [group, "throw 'text'\n^\ntext\n\nNode.js v22.1.0\n", "Refused: no\n    at get (/a/b.js:2:3)\n"]
        {
            assert_eq!(origins(unusual, ""), (Some(String::new()), vec![]), "{unusual}");
        }
        assert_eq!(origins(python, "giving up\n"), (None, vec![]));
        let (last, of_threads) =
            origins(&format!("Exception in thread Thread-1:\n{python}{java}"), "still serving\n");
        assert_eq!(last, None);
        assert_eq!(
            of_threads,
            ["KeyError in f (a.py:3)", "java.lang.IllegalStateException in Log.cut (Log.java:7)"]
        );
    }

    #[test]
    fn any_order_of_lines_can_be_parsed() {
        let lines = [
            "panic: a",
            "goroutine 1 [",
            "\tat é.(",
            "",
            " 1: x",
            "Error",
            "f()",
            "thread '' panicked at a",
            "Traceback (most recent call last):",
        ];
        for seed in 0..5_000 {
            let mut draw = squall_workloads::Decide::new(seed).at("test", &[]);
            let output: Vec<_> = (0..seed % 16).map(|_| *draw.pick(&lines)).collect();
            assert!(text(&output.join("\n"), 5).is_none_or(|text| text.starts_with("; it wrote")));
        }
    }
}
