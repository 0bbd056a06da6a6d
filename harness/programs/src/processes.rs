//! The processes on the machine of a server: the server, its sidecars, and the commands that check and prepare it.

use std::time::Duration;

use crate::life_cycle::Task;
use crate::machine::{Machine, MachineProgram};

/// The time after which a process that has ended starts again, if the cluster's file says so.
const RESTART: Duration = Duration::from_secs(1);
/// The time between two attempts of a task.
const RETRY: Duration = Duration::from_millis(200);
/// The time that one check of readiness may take.
const CHECK_MAX: Duration = Duration::from_secs(5);

/// The name of a failure and its description.
pub(crate) type Failure = (&'static str, String);

/// A process that runs, or the time at which it starts.
#[derive(Debug)]
enum Process {
    Running(Box<MachineProgram>),
    Due(Duration),
}

/// The processes of a node, from its start to its crash.
#[derive(Debug)]
pub(crate) struct Processes {
    /// The server, then its sidecars.
    services: Vec<Process>,
    /// The command for the task that the node has, and the time of its start.
    attempt: (Process, Duration),
}

impl Processes {
    pub(crate) fn new(machine: &Machine) -> Self {
        let due = || Process::Due(Duration::ZERO);
        Self {
            services: (0..machine.cluster().services(machine.number).len()).map(|_| due()).collect(),
            attempt: (due(), Duration::ZERO),
        }
    }

    /// Starts the processes that are due, and lets all run. Returns true if one may have woken another.
    pub(crate) fn advance(&mut self, machine: &mut Machine) -> Result<bool, Failure> {
        let mut has_woken = false;
        for (index, process) in self.services.iter_mut().enumerate() {
            if matches!(process, Process::Due(time) if *time <= machine.now.steady) {
                *process =
                    Process::Running(machine.start_service(index).map_err(|error| ("start", error))?.into());
            }
            if let Process::Running(running) = process {
                has_woken |= machine.run(running).1 && index > 0;
            }
        }
        Ok(self.attempt_task(machine) || has_woken)
    }

    /// Runs the command of the node's task until it succeeds. Returns true if it has done anything.
    fn attempt_task(&mut self, machine: &mut Machine) -> bool {
        let (now, (attempt, began)) = (machine.now.steady, &mut self.attempt);
        let Some(task) = machine.task() else { return false };
        if matches!(attempt, Process::Due(time) if *time <= now) {
            match machine.start_task(task) {
                Ok(running) => (*attempt, *began) = (Process::Running(running.into()), now),
                Err(error) => machine.fail("start", error),
            }
        }
        let Process::Running(running) = attempt else { return false };
        let has_acted = machine.run(running).1;
        let result = match running.program.end() {
            Some(squall_conductor::End::Exited(0)) => Ok(()),
            Some(end) => Err(format!("it {end}{}", running.program.last_words())),
            None if task == Task::Ready && now > *began + CHECK_MAX => {
                Err(format!("it did not end within {CHECK_MAX:?}"))
            }
            None => return has_acted,
        };
        *attempt = Process::Due(now + RETRY);
        machine.note_attempt(task, result);
        true
    }

    /// Returns the failure of a process that has ended. One that starts again is no failure.
    pub(crate) fn failure(&mut self, machine: &Machine) -> Option<Failure> {
        for (index, process) in self.services.iter_mut().enumerate() {
            let Process::Running(running) = process else { continue };
            let Some((kind, text)) = running.program.failure() else { continue };
            let text = if index == 0 { text } else { format!("has a sidecar that {text}") };
            if kind != "exit" || !machine.cluster().life_cycle.restarts {
                return Some((kind, text + &running.program.stop()));
            }
            machine.remark(&format!("{text}, and was started again"));
            *process = Process::Due(machine.now.steady + RESTART);
        }
        None
    }

    /// Returns the time at which a process continues by itself.
    pub(crate) fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        let next = |process: &Process| match process {
            Process::Running(running) => running.program.continues_at(machine.now),
            Process::Due(time) => Some(*time),
        };
        self.services.iter().chain(machine.task().map(|_| &self.attempt.0)).filter_map(next).min()
    }

    /// Returns what the server wrote last, to follow a sentence about it.
    pub(crate) fn last_words(&self) -> Option<String> {
        if let Some(Process::Running(server)) = self.services.first() {
            Some(server.program.last_words())
        } else {
            None
        }
    }
}
