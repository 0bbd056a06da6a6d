//! Runs the `post_start` hooks of a Compose service, one after another.
//!
//! Compose runs them when it starts a container, but the engine does not when it restarts one. Each hook therefore
//! completes once per run. A hook that a crash interrupts starts again.

use std::time::Duration;

use squall_tracer::End;

use crate::servers::machine::{Machine, MachineProgram};

/// The hook that is running on a machine, if any.
#[derive(Debug, Default)]
pub(crate) struct PostStart(Option<Box<MachineProgram>>);

impl PostStart {
    /// Starts or continues the next hook. Returns true if it made progress, or an error if it failed.
    pub(crate) fn advance(&mut self, machine: &mut Machine) -> Result<bool, String> {
        let count = machine.role().post_start.len();
        let left = if count == 0 { 0 } else { machine.health(|health| health.hooks_left) };
        if left == 0 {
            self.0 = None;
            return Ok(false);
        }
        let failure = |words: String| format!("has a `post_start` hook that {words}");
        let mut running = if let Some(running) = self.0.take() {
            running
        } else {
            let hook = machine.role().post_start[count - left].clone();
            machine.start_hook("post_start", &hook).map_err(failure)?.into()
        };
        let has_acted = machine.run(&mut running).1;
        match running.program.end() {
            None => self.0 = Some(running),
            Some(End::Exited(0)) => machine.health(|health| health.hooks_left -= 1),
            Some(end) => return Err(failure(format!("{end}{}", running.program.output_tail()))),
        }
        Ok(has_acted || self.0.is_none())
    }

    /// Returns when the running hook next wakes up.
    pub(crate) fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        self.0.as_ref()?.program.continues_at(machine.now)
    }
}
