//! Ends the check of a history at its time or memory limit, whatever the process is doing.
//!
//! The checker asks for the limits by itself and then keeps what it has decided. Where it does not ask in time, a thread
//! replaces the process by a new one. That one prints the verdict of the history under way and goes on with the next, so
//! nothing depends on the state of the other threads or on memory that they hold.

use std::process::exit;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use squall_checker::{Progress, Verdict};

use crate::console::print_error;
use crate::exit::Exit;
use squall_pipeline::clocks::Stopwatch;

use super::output::CheckTotals;

/// The environment variable that holds the [`CheckState`] for the next process.
const STATE_VARIABLE: &str = "SQUALL_CHECK_STATE";
/// The memory in bytes that a process can fill in a millisecond. It decides how often the resident size is read.
const GROWTH_PER_MS: usize = 4 << 20;
/// The longest time between two readings of the resident size.
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// The least time that the checker has after the time limit to end by itself. A twelfth of the limit may be longer.
const GRACE_MIN: Duration = Duration::from_millis(70);

/// True after a request for memory has failed.
static IS_MEMORY_REFUSED: AtomicBool = AtomicBool::new(false);

/// The results of a command so far. A new process inherits them after a limit was reached.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct CheckState {
    /// The number of histories that are done.
    pub(super) done: usize,
    /// The most severe exit code so far.
    pub(super) exit: Exit,
    pub(super) totals: CheckTotals,
    /// The history that is being checked.
    pub(super) current: Option<CurrentHistory>,
    /// The limit that ended the last process, in words.
    pub(super) limit: Option<String>,
}

impl CheckState {
    /// Counts the verdict of the current history, which has just been printed.
    pub(super) fn count(&mut self, verdict: Verdict, operations: usize) {
        self.totals.count(Some((verdict, operations)));
        self.current.iter_mut().for_each(|current| current.is_counted = true);
    }

    /// Ends the current history with an exit code.
    pub(super) fn finish(&mut self, exit: Exit) {
        self.exit = super::most_severe(self.exit, exit);
        self.current = None;
        self.done += 1;
    }
}

/// A history that is being checked.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct CurrentHistory {
    pub(super) name: String,
    /// The verdict, once it is known.
    pub(super) verdict: Option<Verdict>,
    /// True once the verdict is printed and counted.
    pub(super) is_counted: bool,
    #[serde(skip, default = "Stopwatch::start")]
    stopwatch: Stopwatch,
    #[serde(skip)]
    progress: Arc<Progress>,
}

/// The limits of each history, and the state that the thread of the watchdog shares with the check.
#[derive(Clone, Debug)]
pub(super) struct Watchdog {
    timeout: Option<Duration>,
    memory_bytes_max: usize,
    state: Arc<Mutex<CheckState>>,
    is_memory_low: Arc<AtomicBool>,
}

/// True once this process has a watchdog.
static IS_WATCHING: AtomicBool = AtomicBool::new(false);

/// Lets a running `squall check` give its verdict before the process ends. An allocator calls this when a request fails.
pub fn report_refused_memory() {
    if IS_WATCHING.load(Ordering::Relaxed) {
        IS_MEMORY_REFUSED.store(true, Ordering::Relaxed);
        // The watchdog ends the process in the meantime.
        thread::sleep(PAUSE_MAX * 20);
    }
}

impl Watchdog {
    /// Starts to watch this process. Continues with the results of the last process if a limit has ended it.
    pub(super) fn start(timeout: Option<Duration>, memory_bytes_max: usize) -> Self {
        let state = std::env::var(STATE_VARIABLE).map_or_else(
            |_| CheckState {
                totals: CheckTotals { schema: 1, ..CheckTotals::default() },
                ..CheckState::default()
            },
            |inherited| serde_json::from_str(&inherited).expect("the state of the last process"),
        );
        let state = Arc::new(Mutex::new(state));
        let watchdog = Self { timeout, memory_bytes_max, state, is_memory_low: Arc::default() };
        IS_WATCHING.store(true, Ordering::Relaxed);
        let watching = watchdog.clone();
        thread::spawn(move || watching.watch());
        watchdog
    }

    /// Returns the results so far. While they are held, the process is not replaced, so that no output is cut off.
    pub(super) fn state(&self) -> MutexGuard<'_, CheckState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins the check of the next history. Returns its progress, for the checker.
    pub(super) fn begin(&self, name: &str) -> Arc<Progress> {
        let progress = Arc::new(Progress::default());
        self.state().current = Some(CurrentHistory {
            name: name.to_owned(),
            verdict: None,
            is_counted: false,
            stopwatch: Stopwatch::start(),
            progress: Arc::clone(&progress),
        });
        progress
    }

    /// Keeps the verdict of the current history, in case that a limit is reached before it is printed.
    pub(super) fn set_verdict(&self, verdict: Verdict) {
        self.state().current.iter_mut().for_each(|current| current.verdict = Some(verdict));
    }

    /// Returns the limit that the history has reached or is about to reach, in words.
    pub(super) fn limit(&self, elapsed: Duration) -> Option<String> {
        if self.timeout.is_some_and(|timeout| elapsed >= timeout) {
            let timeout = humantime::format_duration(self.timeout?);
            Some(format!("the time limit of {timeout} was reached"))
        } else if self.is_memory_low.load(Ordering::Relaxed) {
            Some(format!("the memory limit of {} MB was reached", self.memory_bytes_max >> 20))
        } else {
            None
        }
    }

    /// Compares the time and the memory with their limits until the process ends.
    fn watch(&self) {
        loop {
            let state = self.state();
            let resident = memory_stats::memory_stats().map_or(0, |memory| memory.physical_mem);
            let free = self.memory_bytes_max.saturating_sub(resident);
            self.is_memory_low.store(free < self.memory_bytes_max / 16, Ordering::Relaxed);
            let mut pause = Duration::from_millis((free / GROWTH_PER_MS) as u64);
            if let Some(current) = &state.current {
                let elapsed = current.stopwatch.wall();
                let end = self.timeout.map(|timeout| timeout.saturating_add((timeout / 12).max(GRACE_MIN)));
                let left = end.map_or(PAUSE_MAX, |end| end.saturating_sub(elapsed));
                if free == 0 || left.is_zero() {
                    let limit = self.limit(elapsed).expect("a limit was reached");
                    replace_process(state, limit);
                }
                if IS_MEMORY_REFUSED.load(Ordering::Relaxed) {
                    replace_process(state, "the operating system has no more memory".to_owned());
                }
                pause = pause.min(left);
            }
            drop(state);
            thread::sleep(pause.clamp(Duration::from_millis(1), PAUSE_MAX));
        }
    }
}

/// Ends this process, and continues the command in a new one that inherits the state.
fn replace_process(mut state: MutexGuard<'_, CheckState>, limit: String) -> ! {
    state.limit = Some(limit);
    if let Some(current) = state.current.as_mut().filter(|current| current.progress.is_violated()) {
        current.verdict = Some(Verdict::Invalid);
    }
    let error = continue_in_new_process(&state);
    // Without a new process, the other histories remain unchecked.
    let limit = state.limit.as_deref().unwrap_or_default();
    let name = state.current.as_ref().map_or("", |current| &current.name);
    print_error(&format!("{limit} in {name}, and the histories after it cannot be checked: {error}"));
    exit(super::most_severe(state.exit, Exit::Unknown) as i32)
}

/// Replaces this process by a new one. Returns only if this fails.
#[cfg(unix)]
fn continue_in_new_process(state: &CheckState) -> anyhow::Error {
    use std::os::unix::process::CommandExt;
    use std::process::Command;
    let replaced = || {
        let state = serde_json::to_string(state)?;
        let mut command = Command::new(std::env::current_exe()?);
        anyhow::Ok(command.args(std::env::args_os().skip(1)).env(STATE_VARIABLE, state).exec())
    };
    replaced().map_or_else(|error| error, anyhow::Error::from)
}

#[cfg(not(unix))]
fn continue_in_new_process(_: &CheckState) -> anyhow::Error {
    anyhow::anyhow!(
        "Squall cannot restart itself on this platform, so check the other histories with a new command"
    )
}
