//! A run of test commands, which branches at its end as a timeline of Antithesis does.
//!
//! An `eventually_` or `finally_` command may destroy what it examines, so nothing may follow it. The plan runs once for each of
//! them, and the first branch that fails is the outcome.

use std::sync::Arc;

use squall_checker::{Check, ProcessId, Verdict};
use squall_engine::facts::Finding;
use squall_engine::trial::RunContext;
use squall_engine::trial::{RunOptions, RunResult, RunSettings, RunSpec};
use squall_workloads::test_commands::{
    CommandEnd, CommandKind, CommandSpec, CommandStep, RunCommand, TestCommands, failed_command,
};
use squall_workloads::workload::RunRules;
use squall_workloads::{ClientScript, Decide, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

use crate::ServerSystem;
use crate::clients::command_clients::{CommandClients, Gate, GateRules};
use crate::running::assertions::merge_assertions;
use crate::running::program_run::ProgramRun;

/// The time that servers have after the last fault and before a `finally_` command, in simulated milliseconds.
const CONVERGENCE_MS: u64 = 5_000;
/// The time beyond the usual 10 s for which a cluster is watched to see if it signals `setup_complete`, in simulated milliseconds.
const PROBE_EXTRA_MS: u64 = 20_000;

/// The test commands of one branch of a run.
#[derive(Clone, Debug)]
struct Branch {
    commands: TestCommands,
    first: Option<Arc<str>>,
    last: Option<Arc<str>>,
    gate: Gate,
    rules: RunRules,
}

impl Branch {
    fn last_of_kind(&self, kind: CommandKind) -> Vec<RunCommand> {
        let last = self.last.iter().filter(|name| CommandKind::of(name) == Some(kind));
        last.map(|name| RunCommand(Some(Arc::clone(name)))).collect()
    }
}

impl ServerSystem {
    /// Runs a plan of test commands, once for each command that may end it.
    pub(crate) fn run_commands(
        &self,
        commands: &TestCommands,
        plan: &RunSpec<CommandStep>,
        context: &RunContext,
    ) -> RunResult {
        let mut plan = plan.clone();
        plan.config.nodes += u32::from(self.cluster.has_test_machine());
        let waits_for_setup = *self
            .cluster
            .signals_setup
            .get_or_init(|| !self.is_in_real_time && self.signals_setup(commands, &plan));
        let limit_ms = u64::try_from(self.cluster.command_timeout.as_millis()).expect("a bounded time");
        let setup_ms = waits_for_setup.then_some(limit_ms);
        let (first, endings) = commands.frame(&plan.script, &Decide::new(plan.key));
        let run = |last| self.run_branch(commands, (first.clone(), last), setup_ms, &plan, context).0;
        let mut endings = endings.into_iter();
        let mut outcome = run(endings.next());
        for last in endings {
            if outcome.verdict() > Verdict::Vacuous {
                break;
            }
            let mut other = run(Some(last));
            // A branch that fails is shown, and else one that counts.
            if other.verdict() != Verdict::Vacuous {
                std::mem::swap(&mut outcome, &mut other);
            }
            outcome.processor_time += other.processor_time;
            outcome.is_repeatable &= other.is_repeatable;
            merge_assertions(&mut outcome, &other);
        }
        outcome
    }

    /// Starts the cluster without commands and faults. Returns true if it signals `setup_complete` soon.
    fn signals_setup(&self, commands: &TestCommands, plan: &RunSpec<CommandStep>) -> bool {
        let RunSettings { mode, nodes, clients, .. } = plan.config.clone();
        let idle = RunSpec {
            key: 0,
            config: RunSettings { mode, nodes, clients, duration_ms: 1, ..RunSettings::default() },
            faults: Vec::new(),
            schedule: None,
            lost_messages: Vec::new(),
            script: vec![ClientScript { steps: Vec::new() }; plan.script.len()],
            ..plan.clone()
        };
        let options =
            RunOptions { simulator: squall_engine::trial::Simulator::EventLoop, ..RunOptions::default() };
        self.run_branch(commands, (None, None), Some(PROBE_EXTRA_MS), &idle, &options.into()).1
    }

    /// Runs a plan with this first and last command. With `setup_ms`, they wait that long for `setup_complete`. Returns the
    /// outcome, and true if commands could begin.
    fn run_branch(
        &self,
        commands: &TestCommands,
        (first, last): (Option<Arc<str>>, Option<Arc<str>>),
        setup_ms: Option<u64>,
        plan: &RunSpec<CommandStep>,
        context: &RunContext,
    ) -> (RunResult, bool) {
        ProgramRun::make(self.is_in_real_time, context, |programs| {
            self.attempt_branch(programs, commands, (first.clone(), last.clone()), setup_ms, plan, context)
        })
    }

    fn attempt_branch(
        &self,
        programs: &Arc<ProgramRun>,
        commands: &TestCommands,
        (first, last): (Option<Arc<str>>, Option<Arc<str>>),
        setup_ms: Option<u64>,
        plan: &RunSpec<CommandStep>,
        context: &RunContext,
    ) -> (RunResult, bool) {
        let has_test_machine = self.cluster.has_test_machine();
        let gate = Gate::new(GateRules {
            waits_for_setup: setup_ms.is_some(),
            test_machine: has_test_machine.then_some(plan.config.nodes),
            timeout: self.cluster.command_timeout,
        });
        let mut rules = commands.run_rules();
        (rules.spares_last_server, rules.keeps_server) = (has_test_machine, has_test_machine);
        rules.start_extra_ms = setup_ms.unwrap_or(0);
        let branch = Branch { commands: commands.clone(), first, last, gate: gate.clone(), rules };
        let of_clients = gate.clone();
        let mut outcome = self.run(programs, &branch, plan, context, move |programs| {
            CommandClients::new(&of_clients, programs)
        });
        let mut state = gate.lock();
        outcome.findings.add_remarks(state.remarks.drain(..));
        if setup_ms.is_some() && !state.has_begun {
            let text = "; no program has signalled setup_complete, for which the test commands wait";
            for finding in &mut outcome.findings.0 {
                if let Finding::Violation { violation, .. } = finding
                    && violation.check == "start"
                {
                    violation.message += text;
                }
            }
        }
        // The history lacks the `first_` command, and those whose client was cut off or had crashed.
        if let Some((name, end)) = state.failure.take()
            && outcome.findings.violations().all(|violation| violation.check != "commands")
        {
            outcome.findings.0.insert(0, failed_command(&name, &end).into());
        }
        (outcome, state.has_begun)
    }
}

impl Workload for Branch {
    type Spec = CommandSpec;
    type Step = CommandStep;
    type Memory = ();

    fn name(&self) -> &str {
        self.commands.name()
    }

    fn spec(&self) -> CommandSpec {
        CommandSpec
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<CommandStep>> {
        self.commands.script(shape, decide)
    }

    fn operation(&self, step: &ScriptedStep<CommandStep>, issuer: &IssueContext<'_, ()>) -> RunCommand {
        self.commands.operation(step, issuer)
    }

    fn ping(&self) -> RunCommand {
        RunCommand(self.first.clone())
    }

    fn recovery(&self, _now_ms: u64, _next_id: &mut dyn FnMut() -> u32) -> Vec<RunCommand> {
        self.last_of_kind(CommandKind::Eventually)
    }

    fn convergence_ms(&self) -> u64 {
        if self.last_of_kind(CommandKind::Finally).is_empty() { 0 } else { CONVERGENCE_MS }
    }

    fn final_reads(&self, _issued: &[RunCommand]) -> Vec<RunCommand> {
        self.last_of_kind(CommandKind::Finally)
    }

    fn checks(&self) -> Vec<Box<dyn Check<CommandSpec>>> {
        self.commands.checks()
    }

    fn encode(&self, op: &RunCommand, ret: Option<&CommandEnd>) -> Encoded {
        self.commands.encode(op, ret)
    }

    fn run_rules(&self) -> RunRules {
        self.rules
    }

    fn is_in_progress(&self, process: Option<ProcessId>) -> bool {
        self.gate.lock().has_command_of(process)
    }
}
