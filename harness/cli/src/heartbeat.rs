//! Periodically prints the progress of the programs under test, since setup, startup and a single run can each take
//! minutes.

use std::io;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use squall_pipeline::clocks::Stopwatch;
use squall_pipeline::programs::{interrupt_programs, progress_of_runs};

use super::console::{Console, print_line};
use super::signals;

/// The delay before the first progress line. The interval then doubles, up to `PAUSE_MAX`.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The interval at which to poll for a caught signal.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Prints progress lines until dropped, and interrupts the programs when the command must stop.
#[derive(Debug)]
pub(super) struct Heartbeat(Option<(Sender<()>, JoinHandle<()>)>);

impl Heartbeat {
    /// Starts progress output for a command that executes one run at a time, and makes a signal interrupt its programs.
    /// The process must already have its privileges.
    pub(super) fn of_run(console: &Console) -> io::Result<Self> {
        signals::catch()?;
        Ok(Self::start(console.is_quiet(), None, || signals::caught().is_some()))
    }

    /// Starts progress output. `idle` describes the work while no program runs. If `must_stop` is true when the value is
    /// dropped, the programs have been interrupted afterwards.
    pub(super) fn start(
        is_quiet: bool,
        idle: Option<&'static str>,
        must_stop: impl Fn() -> bool + Send + 'static,
    ) -> Self {
        let (sender, receiver) = channel();
        let beat = move || {
            let (stopwatch, mut pause, mut due) = (Stopwatch::start(), FIRST_PAUSE, FIRST_PAUSE);
            let print = |idle: Option<&str>| {
                let text = progress_of_runs().first().map(ToString::to_string).or(idle.map(String::from));
                if let Some(text) = text.filter(|_| !is_quiet) {
                    print_line(&format!("after {} s, {text}", stopwatch.wall().as_secs()));
                }
            };
            while receiver.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) && !must_stop() {
                if stopwatch.wall() >= due {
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
