//! Progress reporting for long tasks: a progress bar on a terminal, and periodic log lines otherwise.

use std::time::Duration;

use indicatif::HumanDuration;

use squall_pipeline::clocks::Stopwatch;

use super::console::Console;
use super::status_line::{Reporter, StatusLine};

/// The number of progress lines to print when the total is known and the output is not a terminal.
const LINES: u64 = 10;
/// The maximum interval between progress lines when the output is not a terminal.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Counts the completed steps of a long task, and reports them with a progress bar or log lines.
pub(crate) struct ProgressMeter<'a> {
    console: &'a Console,
    bar: Option<StatusLine>,
    noun: &'static str,
    total: u64,
    done: u64,
    /// The progress when the last line was printed, in tenths of the total.
    tenths_printed: u64,
    since_line: Stopwatch,
}

impl<'a> ProgressMeter<'a> {
    /// Creates a progress meter. A `total` of 0 means that the number of steps is unknown.
    pub(crate) fn new(console: &'a Console, noun: &'static str, total: u64) -> Self {
        let bar = console.status_line(Reporter::Count);
        if let Some(bar) = &bar {
            bar.count(noun, total);
        }
        Self { console, bar, noun, total, done: 0, tenths_printed: 0, since_line: Stopwatch::start() }
    }

    /// Counts a finished step. `note` returns the text that is shown beside the count.
    pub(crate) fn step(&mut self, note: impl FnOnce() -> String) {
        self.done += 1;
        if let Some(bar) = &self.bar {
            let left = HumanDuration(bar.advance_to(self.done));
            bar.show(&if self.total > 0 { format!("{}, {left:#} left", note()) } else { note() });
            return;
        }
        let tenths = (self.done * LINES).checked_div(self.total).unwrap_or(0);
        if tenths > self.tenths_printed || self.since_line.wall() >= SILENCE_MAX {
            self.tenths_printed = tenths;
            self.since_line = Stopwatch::start();
            let total = if self.total > 0 { format!(" of {}", self.total) } else { String::new() };
            self.console.say(format!("{}{total} {}, {}", self.done, self.noun, note()));
        }
    }

    /// Sets the number of finished steps. `note` returns the text that is shown beside the count.
    pub(crate) fn advance_to(&mut self, done: u64, note: impl FnOnce() -> String) {
        self.done = done;
        if let Some(bar) = &self.bar {
            bar.advance_to(done);
            bar.show(&note());
        } else if self.since_line.wall() >= SILENCE_MAX {
            self.since_line = Stopwatch::start();
            self.console.say(format!("{done} {}; {}", self.noun, note()));
        }
    }

    /// Removes the progress bar from the terminal.
    pub(crate) fn finish(self) {
        drop(self.bar);
    }
}
