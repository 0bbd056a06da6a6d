//! Clients that run the test commands of a project, by the rules of Antithesis for which ones may run at the same time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use squall_checker::ProcessId;
use squall_engine::driven::Blame;
use squall_engine::driven::RequestId;
use squall_tracer::End;
use squall_workloads::OpError;
use squall_workloads::test_commands::{CommandEnd, CommandKind, CommandSpec, HEALTH, RunCommand};

use crate::clients::Clients;
use crate::cluster::ports::PortKind;
use crate::running::program_run::ProgramRun;
use crate::servers::machine::{Machine, MachineProgram};

/// The time after which a command that must wait for others tries again.
const RETRY: Duration = Duration::from_millis(5);
/// The time after which a question for health gets the answer that a machine is ill.
const QUESTION: Duration = Duration::from_secs(2);
/// The code that stands for the end of a command by a signal, together with the number of the signal, as in shells.
const KILLED: i32 = 128;

/// The settings under which the commands of a run begin and end.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct GateRules {
    /// True if nothing begins before a program signals `setup_complete`. Otherwise, a server must listen.
    pub(crate) waits_for_setup: bool,
    /// The time after which that signal is no longer awaited, from the moment at which all machines are ready.
    pub(crate) setup_max: Option<Duration>,
    /// The number of the machine without a server on which all commands run, if there is one.
    pub(crate) test_machine: Option<u32>,
    /// The time after which a command is ended.
    pub(crate) timeout: Duration,
}

/// The commands of one run, on all machines.
#[derive(Clone, Debug)]
pub(crate) struct Gate(Arc<Mutex<GateState>>);

#[derive(Debug, Default)]
pub(crate) struct GateState {
    rules: GateRules,
    /// The commands that wait or run. True for those that run.
    commands: BTreeMap<RequestId, (CommandKind, bool)>,
    /// The commands that run once in a run and have been requested.
    once: BTreeSet<Arc<str>>,
    is_server_listening: bool,
    /// The time of the run at which all machines were ready.
    formed: Option<Duration>,
    /// True when the system was ready for commands.
    pub(crate) has_begun: bool,
    /// True when the last command has begun, which ends all others.
    is_over: bool,
    /// True if a command did not run to its end.
    was_killed: bool,
    /// The first command that has failed.
    pub(crate) failure: Option<(Arc<str>, CommandEnd)>,
    /// The last answer to the question for health, unless that was a success.
    pub(crate) illness: Option<String>,
    pub(crate) remarks: Vec<String>,
}

impl Gate {
    pub(crate) fn new(rules: GateRules) -> Self {
        Self(Arc::new(Mutex::new(GateState { rules, ..GateState::default() })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, GateState> {
        self.0.lock().expect("no panic while the gate is in use")
    }
}

impl GateState {
    /// Returns true if a command of this process, or of any, waits or runs.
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
            // A singleton is the whole test of its run, so it runs to its end.
            Kind::Eventually => running.all(|other| other != Kind::SingletonDriver),
            Kind::Finally => self.commands.len() == 1,
        }
    }

    fn remark(&mut self, text: String) {
        if !self.remarks.contains(&text) {
            self.remarks.push(text);
        }
    }
}

/// A command that waits or runs. The gate forgets it when this value is dropped, also by a crash of the machine.
#[derive(Debug)]
struct Ticket {
    gate: Gate,
    id: RequestId,
    name: Arc<str>,
    kind: CommandKind,
    /// The program and the time of its start, while it runs.
    running: Option<(MachineProgram, Duration)>,
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut gate = self.gate.lock();
        gate.commands.remove(&self.id);
        gate.was_killed |= self.running.is_some();
    }
}

impl Ticket {
    fn is_last(&self) -> bool {
        matches!(self.kind, CommandKind::Eventually | CommandKind::Finally)
    }

    /// Starts the command unless it must wait.
    fn begin(&mut self, machine: &mut Machine) -> Result<(), OpError> {
        let mut gate = self.gate.lock();
        if !gate.may_begin(self.kind) {
            return Ok(());
        }
        if self.kind == CommandKind::Finally && gate.was_killed {
            gate.remark(format!(
                "{} did not run, because a command before it was killed; no fault kills commands on a `test_machine`",
                self.name
            ));
            return Err(OpError::Refused("a command before it was killed".into()));
        }
        gate.is_over |= self.is_last();
        gate.commands.insert(self.id, (self.kind, true));
        drop(gate);
        let program = machine.start_test(&self.name).map_err(|error| {
            machine.fail("command", format!("cannot run {}: {error}", self.name));
            OpError::Definite(error)
        })?;
        self.running = Some((program, machine.now.steady));
        Ok(())
    }

    /// Lets the command run if it may. Returns its end, or `None` while it waits or runs. Sets `has_acted` if it did anything.
    fn advance(
        &mut self,
        machine: &mut Machine,
        has_acted: &mut bool,
    ) -> Result<Option<CommandEnd>, OpError> {
        if self.gate.lock().is_over && !self.is_last() {
            return Err(OpError::Indeterminate("it was ended, because the end of the run is tested".into()));
        }
        let Some((program, began)) = &mut self.running else { return Ok(None) };
        *has_acted |= machine.run(program).1;
        let mut gate = self.gate.lock();
        let Some(end) = result(program) else {
            let timeout = gate.rules.timeout;
            if machine.now.steady - *began < timeout {
                return Ok(None);
            }
            let text =
                format!("{} did not end within {timeout:?}; `command_timeout_s` sets that time", self.name);
            // Faults may keep a driver waiting. The other commands run without them.
            if self.kind.is_driver() || self.kind == CommandKind::Anytime {
                gate.remark(text.clone());
            } else {
                machine.fail("command-timeout", format!("has a command that hangs: {text}"));
            }
            return Err(OpError::Indeterminate(text));
        };
        self.running = None;
        if end.code != 0 {
            gate.failure.get_or_insert_with(|| (Arc::clone(&self.name), end.clone()));
        }
        if end.code != 0 && self.kind == CommandKind::First {
            // The branch makes the violation from the failure that the gate has.
            machine.fail_for(
                Blame::Elsewhere,
                "first-command",
                format!("ran {}, which exited with code {}", self.name, end.code),
            );
        }
        Ok(Some(end))
    }
}

/// Returns the result of a command that has ended.
fn result(program: &mut MachineProgram) -> Option<CommandEnd> {
    let (code, reason) = match program.program.end()? {
        End::Exited(code) => (*code, String::new()),
        End::Killed(signal) => (KILLED + signal, String::new()),
        End::Stuck(reason) => (KILLED, format!("was ended: {reason}")),
    };
    let last_words = program.program.stop();
    let errors = last_words.trim_start_matches("; it wrote last: ");
    Some(CommandEnd { code, errors: if code == 0 { String::new() } else { reason + errors } })
}

/// The commands that run on one machine, and those that wait for others.
#[derive(Debug)]
pub(crate) struct CommandClients {
    gate: Gate,
    programs: Arc<ProgramRun>,
    tickets: BTreeMap<RequestId, Ticket>,
    /// The questions whether all machines are healthy, each with the time of its last chance.
    questions: Vec<(RequestId, Duration)>,
}

impl CommandClients {
    pub(crate) fn new(gate: &Gate, programs: &Arc<ProgramRun>) -> Self {
        Self {
            gate: gate.clone(),
            programs: Arc::clone(programs),
            tickets: BTreeMap::new(),
            questions: Vec::new(),
        }
    }

    /// Returns true if the system is ready for the first command.
    fn is_ready(&self, machine: &mut Machine) -> bool {
        let (mut gate, now) = (self.gate.lock(), squall_engine::sim::elapsed());
        let formed = *gate.formed.get_or_insert(now);
        match gate.rules {
            GateRules { setup_max: Some(time), .. } if formed + time <= now => true,
            GateRules { waits_for_setup: true, .. } => self.programs.is_set_up(),
            // No request comes here before all roles are ready.
            _ if machine.cluster().has_roles => true,
            GateRules { test_machine: Some(_), .. } => gate.is_server_listening,
            _ => machine.connect(PortKind::Client).is_ok(),
        }
    }

    /// Notes for the test machine whether the server of this machine listens.
    fn watch_server(&self, machine: &mut Machine) {
        let mut gate = self.gate.lock();
        let is_asked = gate.rules.test_machine.is_some_and(|number| number != machine.number);
        if is_asked
            && !machine.cluster().has_roles
            && !gate.rules.waits_for_setup
            && !gate.is_server_listening
        {
            gate.is_server_listening = machine.connect(PortKind::Client).is_ok();
        }
    }
}

impl Clients for CommandClients {
    type Spec = CommandSpec;

    fn request(&mut self, id: RequestId, op: RunCommand, machine: &mut Machine) -> Result<(), OpError> {
        let name = op.0.unwrap_or_else(|| "look".into());
        if &*name == HEALTH {
            self.questions.push((id, machine.now.steady + QUESTION));
            return Ok(());
        }
        let kind = CommandKind::of(&name);
        if kind.is_some() && machine.cluster().test_command(machine.number, &name).is_none() {
            return Err(OpError::Definite("another image has this command".into()));
        }
        if kind.is_none_or(|kind| kind == CommandKind::First) && !self.is_ready(machine) {
            return Err(OpError::Definite("the system is not set up".into()));
        }
        let mut gate = self.gate.lock();
        gate.has_begun = true;
        let is_repeatable = |kind: CommandKind| kind.is_driver() || kind == CommandKind::Anytime;
        let Some(kind) = kind.filter(|kind| is_repeatable(*kind) || gate.once.insert(Arc::clone(&name)))
        else {
            return Err(OpError::Refused("there is nothing to run".into()));
        };
        gate.commands.insert(id, (kind, false));
        drop(gate);
        self.tickets.insert(id, Ticket { gate: self.gate.clone(), id, name, kind, running: None });
        Ok(())
    }

    fn advance(&mut self, machine: &mut Machine) -> (Vec<(RequestId, Result<CommandEnd, OpError>)>, bool) {
        self.watch_server(machine);
        let (mut ended, mut has_acted) = (BTreeMap::new(), false);
        for ticket in self.tickets.values_mut().filter(|ticket| ticket.running.is_none()) {
            if ticket.is_last() || !self.gate.lock().is_over {
                ended.extend(ticket.begin(machine).err().map(|error| (ticket.id, Err(error))));
            }
        }
        self.tickets.retain(|id, _| !ended.contains_key(id));
        for ticket in self.tickets.values_mut() {
            ended.extend(ticket.advance(machine, &mut has_acted).transpose().map(|end| (ticket.id, end)));
        }
        self.tickets.retain(|id, _| !ended.contains_key(id));
        self.questions.retain(|(id, until)| {
            let illness = machine.readiness().illness(machine.cluster());
            self.gate.lock().illness.clone_from(&illness);
            let answer = match illness {
                None => Ok(CommandEnd { code: 0, errors: String::new() }),
                Some(words) if *until <= machine.now.steady => Err(OpError::Definite(words)),
                Some(_) => return true,
            };
            ended.insert(*id, answer);
            false
        });
        (ended.into_iter().collect(), has_acted)
    }

    fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        let next = |ticket: &Ticket| match &ticket.running {
            Some((program, _)) => program.program.continues_at(machine.now),
            None => Some(machine.now.steady + RETRY),
        };
        self.tickets.values().filter_map(next).min()
    }
}
