//! Stops a check at its time or memory limit, and displays the progress of long checks on a terminal.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use squall_checker::Progress;

use crate::console::Console;
use squall_pipeline::clocks::Stopwatch;

use super::watchdog::Watchdog;

/// How long a check must run before its progress is displayed.
const SHOWN_AFTER: Duration = Duration::from_secs(1);

/// Tracks the elapsed time and progress of one check, from parsing to the verdict.
pub(super) struct CheckProgress<'a> {
    stopwatch: Stopwatch,
    watchdog: &'a Watchdog,
    /// The counters that the checker updates.
    pub(super) counters: Arc<Progress>,
    line: Option<ProgressBar>,
}

/// Clears the progress line left on the terminal before the process was re-executed.
pub(super) fn clear_line(console: &Console) {
    if console.has_progress_bar() {
        let _ = write!(anstream::stderr(), "\r\x1b[2K");
    }
}

impl<'a> CheckProgress<'a> {
    pub(super) fn start(console: &Console, watchdog: &'a Watchdog, name: &str) -> Self {
        let line = console.has_progress_bar().then(|| {
            let line = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
            line.set_style(ProgressStyle::with_template("{msg}").expect("a fixed template"));
            line
        });
        Self { stopwatch: Stopwatch::start(), watchdog, counters: watchdog.begin(name), line }
    }

    /// Returns true if a limit has been reached. Also refreshes the progress display, since the checker polls this
    /// often.
    pub(super) fn is_over(&self) -> bool {
        let elapsed = self.stopwatch.wall();
        if let Some(line) = self.line.as_ref()
            && elapsed >= SHOWN_AFTER
        {
            line.set_message(text(&self.counters, elapsed));
        }
        self.watchdog.limit(elapsed).is_some()
    }

    /// Removes the progress line and returns the time that the check took.
    pub(super) fn finish(&self) -> Duration {
        if let Some(line) = &self.line {
            line.finish_and_clear();
        }
        self.stopwatch.wall()
    }
}

fn text(counters: &Progress, elapsed: Duration) -> String {
    let (keys, decided, steps) = (counters.partitions(), counters.decided(), counters.steps());
    format!("  {decided} of {keys} keys decided, {steps} steps, {} s", elapsed.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_progress_counts_keys_and_steps() {
        let counters = Progress::default();
        counters.begin(12);
        counters.decide();
        counters.take(640);
        assert_eq!(text(&counters, Duration::from_millis(2_900)), "  1 of 12 keys decided, 640 steps, 2 s");
    }
}
