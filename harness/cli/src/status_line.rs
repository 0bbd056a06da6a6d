//! The one line at the bottom of a terminal that shows that a command is running, and what it is doing.
//!
//! Several parts of a command report to it at once, each through a [`StatusLine`]. The first one draws the line, and
//! removes it when it is dropped. All other output goes through [`above`], so that no stale copy stays on the screen.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

const TICK: Duration = Duration::from_millis(200);
const WITHOUT_COUNT: &str = "{spinner} {elapsed} {wide_msg}";

/// A part of a command that reports its progress. The line shows the message of the first part that has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reporter {
    /// The work on a failure.
    Diagnosis,
    /// The results of the finished steps.
    Count,
    /// The current run of programs, such as one that calibrates them.
    Programs,
}

struct Line {
    bar: ProgressBar,
    /// The message of each [`Reporter`].
    messages: [String; 3],
}

static LINE: Mutex<Option<Line>> = Mutex::new(None);

fn line() -> MutexGuard<'static, Option<Line>> {
    LINE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn bar() -> Option<ProgressBar> {
    line().as_ref().map(|line| line.bar.clone())
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("a fixed template")
}

/// Calls `print`, whose output then appears above the line.
pub(crate) fn above<T>(print: impl FnOnce() -> T) -> T {
    match bar() {
        Some(bar) => bar.suspend(print),
        None => print(),
    }
}

/// Removes the line, even if abandoned work still reports to it.
pub(crate) fn remove() {
    let removed = line().take();
    if let Some(removed) = removed {
        removed.bar.finish_and_clear();
    }
}

/// One reporter's access to the line.
#[derive(Debug)]
pub(crate) struct StatusLine {
    reporter: Reporter,
    is_first: bool,
}

impl StatusLine {
    /// Draws the line unless it is there already. Returns `None` if stderr is no terminal that can redraw a line.
    pub(crate) fn open(reporter: Reporter) -> Option<Self> {
        let mut line = line();
        let is_first = line.is_none();
        if is_first {
            let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
            if bar.is_hidden() {
                return None;
            }
            bar.set_style(style(WITHOUT_COUNT));
            bar.enable_steady_tick(TICK);
            *line = Some(Line { bar, messages: Default::default() });
        }
        Some(Self { reporter, is_first })
    }

    /// Replaces this reporter's message. It may quote a server, so its control characters become spaces.
    pub(crate) fn show(&self, message: &str) {
        if let Some(Line { bar, messages }) = line().as_mut() {
            messages[self.reporter as usize] = message.replace(char::is_control, " ");
            bar.set_message(messages.iter().find(|message| !message.is_empty()).cloned().unwrap_or_default());
        }
    }

    /// Starts to count steps. A `total` of 0 means that their number is unknown.
    pub(crate) fn count(&self, noun: &str, total: u64) {
        let Some(bar) = bar() else { return };
        let count = if total == 0 { "{pos}" } else { "{bar:10} {pos} of {len}" };
        bar.set_length(total);
        bar.set_position(0);
        bar.reset_eta();
        bar.set_style(style(&format!("{{spinner}} {{elapsed}} {count} {noun}  {{wide_msg}}")));
    }

    /// Sets the number of finished steps, and returns the estimated time for the others.
    pub(crate) fn advance_to(&self, done: u64) -> Duration {
        bar().map_or(Duration::ZERO, |bar| {
            bar.set_position(done);
            bar.eta()
        })
    }
}

impl Drop for StatusLine {
    fn drop(&mut self) {
        if self.is_first {
            return remove();
        }
        self.show("");
        if self.reporter == Reporter::Count
            && let Some(bar) = bar()
        {
            bar.set_style(style(WITHOUT_COUNT));
        }
    }
}
