//! Shows the progress of the programs under test, since setup, startup and a single run can each take minutes. A terminal
//! has it in the status line, and other output gets a line now and then.

use std::io;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use squall_pipeline::clocks::Stopwatch;
use squall_pipeline::programs::{interrupt_programs, progress_of_runs};

use super::console::{Console, print_line};
use super::signals;
use super::status_line::{Reporter, StatusLine};

/// The delay before the first progress line. The interval then doubles, up to `PAUSE_MAX`.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The interval at which to poll for a caught signal.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How much a progress line says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Detail {
    /// No lines are printed.
    Silent,
    /// A line quotes the servers' last output only while they start, or when the command is stopped.
    Abridged,
    Full,
}

impl Detail {
    /// Returns `Silent` in quiet mode, and this level otherwise.
    pub(super) fn unless_quiet(self, console: &Console) -> Self {
        if console.is_quiet() { Self::Silent } else { self }
    }
}

/// Prints progress lines until dropped, and interrupts the programs when the command must stop.
#[derive(Debug)]
pub(super) struct Heartbeat(Option<(Sender<()>, JoinHandle<()>)>);

impl Heartbeat {
    /// Starts progress output for a command that executes one run at a time, and makes a signal interrupt its programs.
    /// The process must already have its privileges.
    pub(super) fn of_run(console: &Console) -> io::Result<Self> {
        signals::catch()?;
        Ok(Self::start(Detail::Full.unless_quiet(console), None, || signals::caught().is_some()))
    }

    /// Calls `work`, which a signal or `must_stop` may interrupt, in a process that does not have its privileges yet.
    pub(super) fn before_privileges<T>(
        must_stop: impl Fn() -> bool + Send + 'static,
        work: impl FnOnce() -> T,
    ) -> io::Result<T> {
        signals::catch_during(|| {
            let _heartbeat =
                Self::start(Detail::Silent, None, move || must_stop() || signals::caught().is_some());
            work()
        })
    }

    /// Starts progress output. `idle` describes the work while no program runs. If `must_stop` is true when the value is
    /// dropped, the programs have been interrupted afterwards.
    pub(super) fn start(
        detail: Detail,
        idle: Option<&'static str>,
        must_stop: impl Fn() -> bool + Send + 'static,
    ) -> Self {
        let (sender, receiver) = channel();
        let status = if detail == Detail::Silent { None } else { StatusLine::open(Reporter::Programs) };
        let beat = move || {
            let (stopwatch, mut pause, mut due) = (Stopwatch::start(), FIRST_PAUSE, FIRST_PAUSE);
            let words = |idle: Option<&str>| {
                let mut run = progress_of_runs().into_iter().next();
                if detail == Detail::Abridged && !must_stop() {
                    run = run.map(|run| run.abridged());
                }
                run.map(|run| run.to_string()).or(idle.map(String::from))
            };
            let print = |idle: Option<&str>| {
                if let Some(text) = words(idle)
                    && detail != Detail::Silent
                {
                    print_line(&format!("after {} s, {text}", stopwatch.wall().as_secs()));
                }
            };
            while receiver.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) && !must_stop() {
                if let Some(status) = &status {
                    // Between two runs, the last message stays, so that the line does not flicker.
                    if let Some(text) = words(idle) {
                        status.show(&text);
                    }
                } else if stopwatch.wall() >= due {
                    print(idle);
                    pause = PAUSE_MAX.min(2 * pause);
                    due = stopwatch.wall() + pause;
                }
            }
            if must_stop() {
                print(None);
                interrupt_programs();
            }
        };
        Self(Some((sender, thread::spawn(beat))))
    }
}

impl Drop for Heartbeat {
    fn drop(&mut self) {
        if let Some((sender, thread)) = self.0.take() {
            drop(sender);
            // The thread does not panic.
            let _ = thread.join();
        }
    }
}
