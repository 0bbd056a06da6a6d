//! Runs short helper commands on a server's machine, such as readiness checks, with retries.

use std::time::Duration;

use squall_checker::ViolationKind;
use squall_tracer::End;

use crate::servers::machine::{Machine, MachineProgram};
use squall_cluster_file::client_protocol::CommandLine;
use squall_cluster_file::lifecycle::RetryPolicy;

/// A helper command that is running or waiting for its next attempt.
#[derive(Debug, Default)]
pub(crate) struct HelperCommand {
    running: Option<Box<MachineProgram>>,
    /// The start time of the current attempt, or of the next one if none is running.
    time: Duration,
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
        }
        let running = self.running.as_mut()?;
        self.has_acted |= machine.run(running).1;
        let result = match running.program.end() {
            Some(End::Exited(0)) => Ok(()),
            Some(end) => Err(format!("it {end}{}", running.program.output_tail())),
            None if now - self.time > limit => Err(format!("it did not end within {limit:?}")),
            None => return None,
        };
        (self.running, self.time, self.has_acted) = (None, now + pause, true);
        Some(result)
    }

    /// Returns when the command next wakes up or starts.
    pub(crate) fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        self.running.as_ref().map_or(Some(self.time), |running| running.program.continues_at(machine.now))
    }
}
