//! Prints a progress line every ten seconds, so that a long trial is not mistaken for a hang.

use std::io::Write;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use squall_engine::trial::Activity;

/// The wall time between progress lines.
const INTERVAL: Duration = Duration::from_secs(10);

/// A description of what the trial is currently doing.
#[derive(Default)]
pub(super) struct Stage(Mutex<String>);

impl Stage {
    pub(super) fn set(&self, words: String) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = words;
    }

    fn line(&self, test: &str, elapsed: Duration, activity: &Activity) -> String {
        let stage = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let search = match activity.checks.load(Relaxed) {
            0 => String::new(),
            _ => format!(
                "; the checker is searching for an order of the operations, {} steps so far",
                activity.search.steps()
            ),
        };
        format!("{test}: after {} s, {stage}{search}\n", elapsed.as_secs())
    }
}

/// Calls `work` and periodically prints its current stage to stderr, bypassing the test harness's output capturing.
pub(super) fn with_progress<R>(activity: &Activity, work: impl FnOnce(&Stage) -> R) -> R {
    let (stage, test) = (&Stage::default(), thread::current().name().unwrap_or("trial").to_owned());
    thread::scope(|scope| {
        let (_working, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            for intervals in
                (1..).take_while(|_| ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout))
            {
                let _ =
                    std::io::stderr().write_all(stage.line(&test, INTERVAL * intervals, activity).as_bytes());
            }
        });
        work(stage)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_names_the_test_the_stage_and_the_search() {
        let (stage, activity) = (Stage::default(), Activity::default());
        stage.set("3 of 64 seeds are done".into());
        assert_eq!(stage.line("queue", INTERVAL, &activity), "queue: after 10 s, 3 of 64 seeds are done\n");
        activity.checks.store(1, Relaxed);
        activity.search.take(7);
        assert!(stage.line("queue", INTERVAL, &activity).ends_with("operations, 7 steps so far\n"));
    }
}
