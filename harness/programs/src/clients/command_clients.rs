//! Clients that run a project's test commands, following Antithesis's rules for which commands may run concurrently.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use squall_checker::{ProcessId, ViolationKind};
use squall_engine::facts::{Check, CheckResults, CheckState, Remedy};
use squall_engine::sans_io::Blame;
use squall_engine::sans_io::RequestId;
use squall_tracer::End;
use squall_workloads::OpError;
use squall_workloads::test_commands::{CommandEnd, CommandKind, CommandSpec, HEALTH, RunCommand};

use crate::clients::Clients;
use crate::clients::health_client::HealthClient;
use crate::running::program_run::ProgramRun;
use crate::running::progress::Stage;
use crate::servers::machine::{Machine, MachineProgram};
use squall_cluster_file::ports::PortKind;

/// The retry interval for a command that is waiting for other commands.
const RETRY: Duration = Duration::from_millis(5);
/// A command killed by a signal gets this exit code plus the signal number, as in a shell.
const KILLED: i32 = 128;

/// Settings that control when and where test commands start, and when they time out.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SchedulerRules {
    /// If true, commands wait until a program signals `setup_complete`. Otherwise, they wait until a server listens.
    pub(crate) waits_for_setup: bool,
    /// How long to wait for `setup_complete` after all machines are ready.
    pub(crate) setup_max: Option<Duration>,
    /// The number of the dedicated machine that runs all test commands and no server, if there is one.
    pub(crate) test_machine: Option<u32>,
    /// How long a command may run before it is killed.
    pub(crate) timeout: Duration,
}

/// Coordinates a run's test commands across all machines, deciding when each may start.
#[derive(Clone, Debug)]
pub(crate) struct CommandScheduler(Arc<Mutex<SchedulerState>>);

#[derive(Debug, Default)]
pub(crate) struct SchedulerState {
    rules: SchedulerRules,
    /// The waiting and running commands. The flag is true if the command is running.
    commands: BTreeMap<RequestId, (CommandKind, bool)>,
    /// The run-once commands that have already been requested.
    once: BTreeSet<Arc<str>>,
    is_server_listening: bool,
    /// The simulated time at which all machines became ready.
    formed: Option<Duration>,
    /// True once the system has become ready for commands.
    pub(crate) has_begun: bool,
    /// True once the final command has started, which terminates all other commands.
    is_over: bool,
    /// True if a command was killed before it completed.
    was_killed: bool,
    /// The first command that has failed.
    pub(crate) failure: Option<(Arc<str>, CommandEnd)>,
    pub(crate) notes: Vec<String>,
    /// The commands that have ended, could not run, or have begun and never ended.
    pub(crate) checks: CheckResults,
}

impl CommandScheduler {
    pub(crate) fn new(rules: SchedulerRules) -> Self {
        Self(Arc::new(Mutex::new(SchedulerState { rules, ..SchedulerState::default() })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, SchedulerState> {
        self.0.lock().expect("no panic while the gate is in use")
    }
}

impl SchedulerState {
    /// Returns true if client `process` has a waiting or running command. `None` matches any client.
    pub(crate) fn has_command_of(&self, process: Option<ProcessId>) -> bool {
        self.commands.keys().any(|id| process.is_none_or(|process| process.0 == id.0 >> 32))
    }

    fn may_begin(&self, kind: CommandKind) -> bool {
        use CommandKind as Kind;
        let mut running = self.commands.values().filter(|(_, is_running)| *is_running).map(|(kind, _)| *kind);
        match kind {
            Kind::First | Kind::Anytime => true,
            Kind::ParallelDriver => running.all(|other| other == kind || !other.is_driver()),
            Kind::SerialDriver | Kind::SingletonDriver => running.all(|other| !other.is_driver()),
            // A singleton driver is the entire test, so let it run to completion.
            Kind::Eventually => running.all(|other| other != Kind::SingletonDriver),
            Kind::Finally => self.commands.len() == 1,
        }
    }

    /// Records why a command has no result, unless it has one or a more useful reason.
    fn note_unfinished(&mut self, name: &str, remedy: Remedy, reason: String) {
        let check = Check::Command(name.into());
        if self.checks.get(&check).is_none_or(|state| state.omission().is_some_and(|own| own.remedy < remedy))
        {
            self.checks.set(check, CheckState::not_performed(remedy, reason));
        }
    }

    fn add_note(&mut self, text: String) {
        if !self.notes.contains(&text) {
            self.notes.push(text);
        }
    }
}

/// A waiting or running test command. Dropping it, as happens when its machine crashes, unregisters the command.
#[derive(Debug)]
struct ScheduledCommand {
    scheduler: CommandScheduler,
    id: RequestId,
    name: Arc<str>,
    kind: CommandKind,
    /// The command's process and start time, while it is running.
    running: Option<(MachineProgram, Duration)>,
}

impl Drop for ScheduledCommand {
    fn drop(&mut self) {
        let mut scheduler = self.scheduler.lock();
        scheduler.commands.remove(&self.id);
        scheduler.was_killed |= self.running.is_some();
    }
}

impl ScheduledCommand {
    fn is_last(&self) -> bool {
        matches!(self.kind, CommandKind::Eventually | CommandKind::Finally)
    }

    /// Starts the test command, unless the scheduling rules require it to wait.
    fn begin(&mut self, machine: &mut Machine) -> Result<(), OpError> {
        let mut scheduler = self.scheduler.lock();
        if !scheduler.may_begin(self.kind) {
            return Ok(());
        }
        if self.kind == CommandKind::Finally && scheduler.was_killed {
            let reason = "a command before it was killed; no fault kills commands on a `test_machine`";
            let state = CheckState::not_performed(Remedy::Configuration, reason);
            scheduler.checks.set(Check::Command(self.name.to_string()), state);
            return Err(OpError::Refused("a command before it was killed".into()));
        }
        scheduler.is_over |= self.is_last();
        scheduler.commands.insert(self.id, (self.kind, true));
        if self.kind.is_driver() || self.kind == CommandKind::Anytime {
            scheduler.note_unfinished(&self.name, Remedy::MoreSeeds, "it was killed before it ended".into());
        }
        drop(scheduler);
        let program = machine.start_test(&self.name).map_err(|error| {
            machine.fail(ViolationKind::Command, format!("cannot run {}: {error}", self.name));
            OpError::Definite(error)
        })?;
        self.running = Some((program, machine.now.steady));
        Ok(())
    }

    /// Starts or advances the command if allowed. Returns its result, or `None` if it has not finished. Sets
    /// `has_acted` if the command made progress.
    fn advance(
        &mut self,
        machine: &mut Machine,
        has_acted: &mut bool,
    ) -> Result<Option<CommandEnd>, OpError> {
        if self.scheduler.lock().is_over && !self.is_last() {
            return Err(OpError::Indeterminate("it was ended, because the end of the run is tested".into()));
        }
        let Some((program, began)) = &mut self.running else { return Ok(None) };
        *has_acted |= machine.run(program).1;
        let mut scheduler = self.scheduler.lock();
        let Some(end) = result(program) else {
            let timeout = scheduler.rules.timeout;
            if machine.now.steady - *began < timeout {
                return Ok(None);
            }
            let text =
                format!("{} did not end within {timeout:?}; `command_timeout_s` sets that time", self.name);
            // Faults can legitimately block these commands. All other kinds run without faults.
            if self.kind.is_driver() || self.kind == CommandKind::Anytime {
                scheduler.add_note(text.clone());
                scheduler.note_unfinished(
                    &self.name,
                    Remedy::RepairOrRemove,
                    format!("it did not end within {timeout:?}"),
                );
            } else {
                machine.fail(ViolationKind::CommandTimeout, format!("has a command that hangs: {text}"));
            }
            return Err(OpError::Indeterminate(text));
        };
        self.running = None;
        let state = if end.code == 0 { CheckState::Held } else { CheckState::Failed };
        let check = Check::Command(self.name.to_string());
        if scheduler.checks.get(&check) != Some(&CheckState::Failed) {
            scheduler.checks.set(check, state);
        }
        if end.code != 0 {
            scheduler.failure.get_or_insert_with(|| (Arc::clone(&self.name), end.clone()));
        }
        if end.code != 0 && self.kind == CommandKind::First {
            // The branch builds the violation later, from the failure recorded in `scheduler`.
            machine.fail_for(
                Blame::Elsewhere,
                ViolationKind::FirstCommand,
                format!("ran {}, which exited with code {}", self.name, end.code),
            );
        }
        Ok(Some(end))
    }
}

/// Returns the command's result if it has exited.
fn result(program: &mut MachineProgram) -> Option<CommandEnd> {
    let (code, reason) = match program.program.end()? {
        End::Exited(code) => (*code, String::new()),
        End::Killed(signal) => (KILLED + signal, String::new()),
        End::Stuck(reason) => (KILLED, format!("was ended: {reason}")),
    };
    let output_tail = program.program.stop();
    let errors = output_tail.trim_start_matches("; it wrote last: ");
    Some(CommandEnd { code, errors: if code == 0 { String::new() } else { reason + errors } })
}

/// The running and waiting test commands on one machine.
#[derive(Debug)]
pub(crate) struct CommandClients {
    scheduler: CommandScheduler,
    programs: Arc<ProgramRun>,
    tickets: BTreeMap<RequestId, ScheduledCommand>,
    health: Option<HealthClient>,
}

impl CommandClients {
    pub(crate) fn new(
        scheduler: &CommandScheduler,
        programs: &Arc<ProgramRun>,
        health: Option<HealthClient>,
    ) -> Self {
        Self {
            scheduler: scheduler.clone(),
            programs: Arc::clone(programs),
            tickets: BTreeMap::new(),
            health,
        }
    }

    /// Returns true if the system is ready for the first command.
    fn is_ready(&self, machine: &mut Machine) -> bool {
        let (mut scheduler, now) = (self.scheduler.lock(), squall_engine::sim::elapsed());
        let formed = *scheduler.formed.get_or_insert(now);
        match scheduler.rules {
            _ if self.health.as_ref().is_some_and(HealthClient::waits_for_pages) => false,
            SchedulerRules { setup_max: Some(time), .. } if formed + time <= now => true,
            SchedulerRules { waits_for_setup: true, .. } => self.programs.is_set_up(),
            // Requests reach this point only after all roles are ready.
            _ if machine.cluster().has_roles => true,
            SchedulerRules { test_machine: Some(_), .. } => scheduler.is_server_listening,
            _ => machine.connect(PortKind::Client).is_ok(),
        }
    }

    /// Records whether this machine's server is listening, so that the test machine knows when to start.
    fn watch_server(&self, machine: &mut Machine) {
        let mut scheduler = self.scheduler.lock();
        let is_asked = scheduler.rules.test_machine.is_some_and(|number| number != machine.number);
        if is_asked
            && !machine.cluster().has_roles
            && !scheduler.rules.waits_for_setup
            && !scheduler.is_server_listening
        {
            scheduler.is_server_listening = machine.connect(PortKind::Client).is_ok();
        }
    }
}

impl Clients for CommandClients {
    type Spec = CommandSpec;

    fn request(&mut self, id: RequestId, op: RunCommand, machine: &mut Machine) -> Result<(), OpError> {
        let name = op.0.unwrap_or_else(|| "look".into());
        if let Some(health) = self.health.as_mut()
            && &*name == HEALTH
        {
            health.query(id);
            return Ok(());
        }
        let kind = CommandKind::of(&name);
        if kind.is_some() && machine.cluster().test_command(machine.number, &name).is_none() {
            return Err(OpError::Definite("another image has this command".into()));
        }
        if kind.is_none_or(|kind| kind == CommandKind::First) && !self.is_ready(machine) {
            return Err(OpError::Definite("the system is not set up".into()));
        }
        self.programs.progress().stage = Stage::Work;
        // A container's own command may run for the whole test, which says nothing about the container's readiness.
        machine.health(|health| health.has_answered |= !machine.cluster().has_test_directory());
        let mut scheduler = self.scheduler.lock();
        scheduler.has_begun = true;
        let is_repeatable = |kind: CommandKind| kind.is_driver() || kind == CommandKind::Anytime;
        let Some(kind) = kind.filter(|kind| is_repeatable(*kind) || scheduler.once.insert(Arc::clone(&name)))
        else {
            return Err(OpError::Refused("there is nothing to run".into()));
        };
        scheduler.commands.insert(id, (kind, false));
        drop(scheduler);
        self.tickets.insert(
            id,
            ScheduledCommand { scheduler: self.scheduler.clone(), id, name, kind, running: None },
        );
        Ok(())
    }

    fn advance(&mut self, machine: &mut Machine) -> (Vec<(RequestId, Result<CommandEnd, OpError>)>, bool) {
        self.watch_server(machine);
        let (mut ended, mut has_acted) = (BTreeMap::new(), false);
        for ticket in self.tickets.values_mut().filter(|ticket| ticket.running.is_none()) {
            if ticket.is_last() || !self.scheduler.lock().is_over {
                ended.extend(ticket.begin(machine).err().map(|error| (ticket.id, Err(error))));
            }
        }
        self.tickets.retain(|id, _| !ended.contains_key(id));
        for ticket in self.tickets.values_mut() {
            ended.extend(ticket.advance(machine, &mut has_acted).transpose().map(|end| (ticket.id, end)));
        }
        self.tickets.retain(|id, _| !ended.contains_key(id));
        if let Some(health) = &mut self.health {
            has_acted |= health.advance(machine);
            ended.extend(health.take_results(machine));
        }
        (ended.into_iter().collect(), has_acted)
    }

    fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        let next = |ticket: &ScheduledCommand| match &ticket.running {
            Some((program, _)) => program.program.continues_at(machine.now),
            None => Some(machine.now.steady + RETRY),
        };
        self.tickets.values().filter_map(next).min()
    }
}
