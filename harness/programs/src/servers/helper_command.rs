//! Runs short helper commands on a server's machine, such as readiness checks, with retries.

use std::time::Duration;

use squall_checker::ViolationKind;
use squall_tracer::End;

use crate::servers::machine::{Machine, MachineProgram};
use squall_cluster_file::client_protocol::CommandLine;
use squall_cluster_file::lifecycle::RetryPolicy;

/// The maximum size of a command's output that is kept.
const OUTPUT_BYTES_MAX: usize = 1 << 20;

/// A helper command that is running or waiting for its next attempt.
#[derive(Debug, Default)]
pub(crate) struct HelperCommand {
    running: Option<Box<MachineProgram>>,
    /// The start time of the current attempt, or of the next one if none is running.
    time: Duration,
    /// The stdout of the latest attempt, up to a little more than the limit.
    output: Vec<u8>,
    /// True if the command has made progress since this flag was last cleared.
    pub(crate) has_acted: bool,
}

impl HelperCommand {
    /// Creates a helper command whose first attempt is due at `time`.
    pub(crate) fn due_at(time: Duration) -> Self {
        Self { time, ..Self::default() }
    }

    /// Reschedules the next attempt to start no later than `time`.
    pub(crate) fn schedule_by(&mut self, time: Duration) {
        self.time = self.time.min(time);
    }

    /// Starts the command if it is due and runs it. Returns the result once an attempt finishes.
    pub(crate) fn advance(
        &mut self,
        machine: &mut Machine,
        (key, words): (&str, &CommandLine),
        RetryPolicy { limit, pause }: RetryPolicy,
    ) -> Option<Result<(), String>> {
        let now = machine.now.steady;
        if self.running.is_none() && self.time <= now {
            let started = machine
                .start_helper_command(key, words)
                .map_err(|error| machine.fail(ViolationKind::Start, error));
            (self.running, self.time) = (started.ok().map(Box::new), now);
            self.output.clear();
        }
        let running = self.running.as_mut()?;
        let (output, has_acted) = machine.run(running);
        self.has_acted |= has_acted;
        if self.output.len() <= OUTPUT_BYTES_MAX {
            self.output.extend(output);
        }
        let result = match running.program.end() {
            Some(End::Exited(0)) => Ok(()),
            Some(end) => Err(format!("it {end}{}", running.program.output_tail())),
            None if now - self.time > limit => Err(format!("it did not end within {limit:?}")),
            None => return None,
        };
        (self.running, self.time, self.has_acted) = (None, now + pause, true);
        Some(result)
    }

    /// Returns what the latest attempt has written to stdout. Bytes that are not printable ASCII are escaped if it is no text.
    pub(crate) fn output(&self) -> Result<String, String> {
        if self.output.len() > OUTPUT_BYTES_MAX {
            return Err(format!("it printed more than {} MiB", OUTPUT_BYTES_MAX >> 20));
        }
        Ok(String::from_utf8(self.output.clone()).unwrap_or_else(|_| self.output.escape_ascii().to_string()))
    }

    /// Returns when the command next wakes up or starts.
    pub(crate) fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        self.running.as_ref().map_or(Some(self.time), |running| running.program.continues_at(machine.now))
    }
}
