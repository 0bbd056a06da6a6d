//! Console output: data goes to stdout and human-readable messages go to stderr.
//!
//! Data is written unchanged. Messages may quote untrusted files, so terminal control characters and CI workflow
//! command markers are escaped. Colours are used only on terminals that support them, and never if `NO_COLOR` is set.
//! On a terminal, messages are wrapped to its width, except for commands and paths, which get copied.
//! If stdout is closed, as with `| head`, output stops silently but the command continues, because it also produces
//! files and an exit code.

use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context;
use squall_checker::Verdict;

use super::status_line::{self, Reporter, StatusLine};
use super::terminal::{column_blocks, fitted, stderr_columns, stdout_columns};

const RED: &str = "\x1b[1;31m";
const GREEN: &str = "\x1b[1;32m";
const YELLOW: &str = "\x1b[1;33m";
const BOLD: &str = "\x1b[1m";
const RESET: &str = "\x1b[0m";

/// Prints a command's output at the selected verbosity: quiet, normal or verbose.
#[derive(Debug)]
pub(crate) struct Console {
    is_quiet: bool,
    is_verbose: bool,
    is_stdout_closed: AtomicBool,
}

impl Console {
    pub(crate) fn new(is_quiet: bool, is_verbose: bool) -> Self {
        Self { is_quiet, is_verbose, is_stdout_closed: AtomicBool::new(false) }
    }

    /// Prints a message to stderr, except in quiet mode.
    pub(crate) fn say(&self, text: impl AsRef<str>) {
        if !self.is_quiet {
            print_line(text.as_ref());
        }
    }

    /// Like [`say`](Self::say), but never wraps the text, so that it can be copied.
    pub(crate) fn say_verbatim(&self, text: impl AsRef<str>) {
        if !self.is_quiet {
            print_coloured("", "", text.as_ref());
        }
    }

    /// Prints a message to stderr in verbose mode only.
    pub(crate) fn detail(&self, text: impl AsRef<str>) {
        if self.is_verbose {
            print_line(text.as_ref());
        }
    }

    /// Prints a message that starts with a verdict, and colours the verdict. Quiet mode suppresses only valid verdicts.
    pub(crate) fn verdict(&self, verdict: Verdict, text: &str) {
        self.verdict_verbatim(verdict, &wrapped_message(text));
    }

    /// Like [`verdict`](Self::verdict), for a text with commands or diagrams. The caller wraps its other parts.
    pub(crate) fn verdict_verbatim(&self, verdict: Verdict, text: &str) {
        let colour = match verdict {
            Verdict::Valid => GREEN,
            Verdict::Invalid => RED,
            Verdict::Unknown | Verdict::Vacuous => YELLOW,
        };
        if verdict != Verdict::Valid || !self.is_quiet {
            let word = verdict.to_string();
            match text.strip_prefix(&word) {
                Some(rest) => print_coloured(colour, &word, rest),
                None => print_coloured("", "", text),
            }
        }
    }

    /// Prints a heading, unless the output is quiet.
    pub(crate) fn heading(&self, text: &str) {
        if !self.is_quiet {
            print_coloured(BOLD, &wrapped_message(text), "");
        }
    }

    /// Returns true if a progress bar may be drawn: stderr is a terminal and the output is not quiet.
    pub(crate) fn has_progress_bar(&self) -> bool {
        io::stderr().is_terminal() && !self.is_quiet
    }

    /// Returns access to the terminal's status line, or `None` if there is no terminal or the output is quiet.
    pub(crate) fn status_line(&self, reporter: Reporter) -> Option<StatusLine> {
        if self.is_quiet { None } else { StatusLine::open(reporter) }
    }

    pub(crate) fn is_quiet(&self) -> bool {
        self.is_quiet
    }

    /// Returns true in verbose mode.
    pub(crate) fn is_verbose(&self) -> bool {
        self.is_verbose
    }

    /// Writes data to stdout, unchanged.
    ///
    /// # Errors
    ///
    /// Returns an error if stdout exists but cannot be written to.
    pub(crate) fn data(&self, text: &str) -> anyhow::Result<()> {
        if self.is_stdout_closed.load(Ordering::Relaxed) {
            return Ok(());
        }
        let write = || {
            let mut stdout = io::stdout().lock();
            stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush())
        };
        match status_line::above(write) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                self.is_stdout_closed.store(true, Ordering::Relaxed);
                Ok(())
            }
            result => result.context("cannot write to stdout; redirect it to a disk with free space"),
        }
    }

    /// Writes a command's human-readable result to stdout, escaping control characters.
    ///
    /// # Errors
    ///
    /// Returns an error if stdout exists but cannot be written to.
    pub(crate) fn text(&self, text: &str) -> anyhow::Result<()> {
        self.data(&plain_text(&fitted(text, stdout_columns())))
    }

    /// Writes a value to stdout as one line of JSON.
    ///
    /// # Errors
    ///
    /// Returns an error if stdout exists but cannot be written to.
    pub(crate) fn json(&self, value: &impl serde::Serialize) -> anyhow::Result<()> {
        self.json_line(&serde_json::to_string(value).context("cannot write JSON")?)
    }

    /// Writes serialized JSON to stdout as one line. CI command markers in strings are escaped without changing their
    /// value.
    ///
    /// # Errors
    ///
    /// Returns an error if stdout exists but cannot be written to.
    pub(crate) fn json_line(&self, json: &str) -> anyhow::Result<()> {
        self.data(&(with_marks_replaced(json, "\\u005b").into_owned() + "\n"))
    }
}

/// Prints a line to stderr, even if the output is quiet.
pub(crate) fn print_line(text: &str) {
    print_coloured("", "", &wrapped_message(text));
}

/// Wraps a message to the width of the terminal, if stderr is one.
pub(crate) fn wrapped_message(text: &str) -> String {
    fitted(text, stderr_columns())
}

/// Prints a line with a coloured prefix to stderr.
fn print_coloured(colour: &str, coloured: &str, rest: &str) {
    let reset = if colour.is_empty() { "" } else { RESET };
    let (coloured, rest) = (plain_text(coloured), plain_text(rest));
    // There is no other place to report that stderr is closed.
    let _ = status_line::above(|| writeln!(anstream::stderr().lock(), "{colour}{coloured}{reset}{rest}"));
}

/// Prints a GitHub Actions workflow command. The caller must have escaped its message.
pub(crate) fn print_workflow_command(line: &str) {
    let _ = writeln!(anstream::stderr().lock(), "{}", escape_controls(line));
}

/// Escapes any sequence that a terminal or CI runner would interpret as a command.
fn plain_text(text: &str) -> String {
    let text = escape_controls(text);
    let text = with_marks_replaced(&text, "\\[");
    // GitHub's runner skips white space before the two colons.
    let escaped = |line: &str| match line.trim_start() {
        rest if rest.starts_with("::") => format!("{}\\{rest}", &line[..line.len() - rest.len()]),
        _ => line.to_owned(),
    };
    text.split_inclusive('\n').map(escaped).collect()
}

/// Replaces the bracket in `##[` and `##vso[`, which GitHub and Azure runners treat as commands anywhere in a line.
fn with_marks_replaced<'a>(text: &'a str, bracket: &str) -> Cow<'a, str> {
    if !text.contains("##") {
        return Cow::Borrowed(text);
    }
    text.replace("##[", &format!("##{bracket}")).replace("##vso[", &format!("##vso{bracket}")).into()
}

/// Escapes control characters other than line breaks.
fn escape_controls(text: &str) -> Cow<'_, str> {
    let is_control = |c: char| c.is_control() && c != '\n';
    if !text.contains(is_control) {
        return Cow::Borrowed(text);
    }
    let escaped = |c: char| if is_control(c) { c.escape_default().to_string() } else { c.to_string() };
    text.chars().map(escaped).collect()
}

/// Prints an error to stderr.
pub(crate) fn print_error(text: &str) {
    const LABEL: &str = "error:";
    print_coloured(RED, LABEL, &wrapped_message(&format!("{LABEL} {text}"))[LABEL.len()..]);
}

/// Prints the help, or what is wrong with the command line.
pub(crate) fn print_usage(text: &str, is_error: bool) {
    // A closed pipe is not an error: the reader does not need the remaining output.
    let _ = if is_error {
        write!(anstream::stderr().lock(), "{}", fitted(text, stderr_columns()))
    } else {
        write!(anstream::stdout().lock(), "{}", fitted(text, stdout_columns()))
    };
}

/// Formats an error and its causes in one line. A cause that an earlier message already contains is left out.
pub(crate) fn error_text(error: &anyhow::Error) -> String {
    let mut text = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        if !text.contains(&cause) {
            text += &format!(": {cause}");
        }
    }
    text
}

/// Formats a header, unless it is empty, and rows as a table for stderr, with left-aligned columns. Each row ends with a line break.
pub(crate) fn table(header: &[&str], rows: &mut dyn Iterator<Item = Vec<String>>) -> String {
    table_within(stderr_columns(), header, rows)
}

/// Like [`table`], for a terminal of this width. Columns that do not fit continue in further tables below.
pub(crate) fn table_within(
    terminal: Option<usize>,
    header: &[&str],
    rows: &mut dyn Iterator<Item = Vec<String>>,
) -> String {
    // Without a header, the last column is a description, which is wrapped like a message.
    let terminal = if header.is_empty() { None } else { terminal };
    let header: Vec<String> = header.iter().copied().map(str::to_owned).collect();
    let rows: Vec<_> = Some(header).filter(|header| !header.is_empty()).into_iter().chain(rows).collect();
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |column| {
        rows.iter().filter_map(|row| row.get(column)).map(|cell: &String| cell.chars().count()).max()
    };
    let widths: Vec<usize> = (0..columns).map(|column| width(column).unwrap_or(0)).collect();
    let block = |block: &Vec<usize>| {
        let line = |row: &Vec<String>| {
            let cell = |column: &usize| Some(format!("{:<1$}", row.get(*column)?, widths[*column]));
            block.iter().filter_map(cell).collect::<Vec<_>>().join("  ").trim_end().to_owned() + "\n"
        };
        rows.iter().map(line).collect::<String>()
    };
    column_blocks(&widths, terminal).iter().map(block).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_is_a_command_for_a_runner() {
        let text = "a::b\n  ::warning::x\n\u{a0}::stop-commands::y\r::error::z ##[error] ##vso[task]";
        let expected =
            "a::b\n  \\::warning::x\n\u{a0}\\::stop-commands::y\\r::error::z ##\\[error] ##vso\\[task]";
        assert_eq!(plain_text(text), expected);
        let json = with_marks_replaced("\"##[error]\"", "\\u005b");
        assert!(!json.contains("##[") && serde_json::from_str::<String>(&json).expect("JSON") == "##[error]");
    }
}
