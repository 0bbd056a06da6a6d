//! A short command on the machine of a server, such as a check of its readiness, which may have to be repeated.

use std::time::Duration;

use squall_tracer::End;

use crate::clients::client_protocol::Words;
use crate::cluster::life_cycle::Pace;
use crate::servers::machine::{Machine, MachineProgram};

/// A command that runs, or waits for its next attempt.
#[derive(Debug, Default)]
pub(crate) struct Errand {
    running: Option<Box<MachineProgram>>,
    /// The time of the next attempt, or that of the current one.
    time: Duration,
    /// True if the command has done something since this was taken last.
    pub(crate) has_acted: bool,
}

impl Errand {
    /// Returns an errand whose first attempt waits for this time.
    pub(crate) fn due_at(time: Duration) -> Self {
        Self { time, ..Self::default() }
    }

    /// Lets the next attempt begin at this time at the latest.
    pub(crate) fn hasten(&mut self, time: Duration) {
        self.time = self.time.min(time);
    }

    /// Starts the command if it is due, and lets it run. Returns the result of an attempt that has ended.
    pub(crate) fn advance(
        &mut self,
        machine: &mut Machine,
        (key, words): (&str, &Words),
        Pace { limit, pause }: Pace,
    ) -> Option<Result<(), String>> {
        let now = machine.now.steady;
        if self.running.is_none() && self.time <= now {
            let started = machine.start_errand(key, words).map_err(|error| machine.fail("start", error));
            (self.running, self.time) = (started.ok().map(Box::new), now);
        }
        let running = self.running.as_mut()?;
        self.has_acted |= machine.run(running).1;
        let result = match running.program.end() {
            Some(End::Exited(0)) => Ok(()),
            Some(end) => Err(format!("it {end}{}", running.program.last_words())),
            None if now - self.time > limit => Err(format!("it did not end within {limit:?}")),
            None => return None,
        };
        (self.running, self.time, self.has_acted) = (None, now + pause, true);
        Some(result)
    }

    /// Returns the time at which the command continues or starts.
    pub(crate) fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        self.running.as_ref().map_or(Some(self.time), |running| running.program.continues_at(machine.now))
    }
}
