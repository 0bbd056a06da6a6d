//! Shuts a service down as a deployment does: its `pre_stop` hooks, then the request, and then the grace period.

use std::time::Duration;

use squall_cluster_file::lifecycle::CHECK;
use squall_cluster_file::shutdown::StopRequest;
use squall_tracer::End;

use crate::servers::helper_command::HelperCommand;
use crate::servers::machine::{Machine, MachineProgram};

/// The progress of a shutdown in one time slice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShutdownProgress {
    /// Something has happened that the service may notice.
    Acted,
    Waiting,
    /// The grace period is over, and the service must be killed.
    Expired,
}

/// A shutdown in progress.
#[derive(Debug)]
pub(crate) struct Shutdown {
    /// The start of the hooks, and later that of the grace period.
    since: Duration,
    /// The number of hooks that have ended, and the one that is running.
    hooks_done: usize,
    hook: Option<Box<MachineProgram>>,
    command: HelperCommand,
    has_begun_request: bool,
    has_asked: bool,
}

impl Shutdown {
    pub(crate) fn new(machine: &Machine) -> Self {
        Self {
            since: machine.now.steady,
            hooks_done: 0,
            hook: None,
            command: HelperCommand::default(),
            has_begun_request: false,
            has_asked: false,
        }
    }

    /// Continues the shutdown of `service`, which is still running.
    pub(crate) fn advance(
        &mut self,
        service: &mut MachineProgram,
        request: StopRequest,
        machine: &mut Machine,
    ) -> ShutdownProgress {
        let progress =
            |has_acted| if has_acted { ShutdownProgress::Acted } else { ShutdownProgress::Waiting };
        if self.hooks_done < machine.role().pre_stop.len() {
            return progress(self.advance_hook(machine));
        }
        let is_first = !std::mem::replace(&mut self.has_begun_request, true);
        if is_first {
            self.since = machine.now.steady;
            service.program.note_stop_request(if let StopRequest::Signal(signal) = request {
                Some(signal)
            } else {
                None
            });
        }
        service.program.simulated().into_iter().for_each(|program| program.allow_background(false));
        if machine.now.steady > self.since + machine.role().grace_period() {
            return ShutdownProgress::Expired;
        }
        match request {
            _ if self.has_asked => {}
            StopRequest::Signal(signal) => {
                service
                    .program
                    .simulated()
                    .into_iter()
                    .for_each(|own| own.ask(signal, |own| own.signal(signal)));
                self.has_asked = true;
            }
            StopRequest::Command(words) => {
                self.has_asked = self.command.advance(machine, ("stop", &words), CHECK).is_some();
            }
        }
        progress(is_first | std::mem::take(&mut self.command.has_acted))
    }

    /// Starts or continues the next hook. Returns true if it made progress. A hook that fails does not prevent the stop.
    fn advance_hook(&mut self, machine: &mut Machine) -> bool {
        let hook = machine.role().pre_stop[self.hooks_done].clone();
        let running =
            self.hook.take().map_or_else(|| machine.start_hook("pre_stop", &hook).map(Box::new), Ok);
        let limit = machine.role().hooks_max();
        let failure = match running {
            Err(error) => Some(error),
            Ok(mut running) => {
                let has_acted = machine.run(&mut running).1;
                match running.program.end() {
                    Some(End::Exited(0)) => None,
                    Some(end) => Some(format!("{end}{}", running.program.output_tail())),
                    None if machine.now.steady > self.since + limit => {
                        Some(format!("did not end within {limit:?}"))
                    }
                    None => {
                        self.hook = Some(running);
                        return has_acted;
                    }
                }
            }
        };
        failure.iter().for_each(|words| machine.add_note(&format!("has a `pre_stop` hook that {words}")));
        self.hooks_done += 1;
        true
    }

    /// Returns when the running hook or command next wakes up.
    pub(crate) fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        match &self.hook {
            Some(hook) => hook.program.continues_at(machine.now),
            None => self.command.continues_at(machine),
        }
    }
}
