//! Runs a project's test commands. Like an Antithesis timeline, the run branches at the end.
//!
//! An `eventually_` or `finally_` command may destroy the state it checks, so it must run last. The plan therefore runs
//! once per such command, and the first failing branch determines the outcome.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use squall_checker::{Check, CheckKind, ProcessId, Verdict, Violation};
use squall_engine::trial::RunContext;
use squall_engine::trial::{RunOptions, RunResult, RunSettings, RunSpec};
use squall_workloads::test_commands::{
    CommandEnd, CommandKind, CommandSpec, CommandStep, HEALTH, RunCommand, TestCommands, failed_command,
};
use squall_workloads::workload::RunRules;
use squall_workloads::{ClientScript, Decide, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

use crate::ServerSystem;
use crate::clients::command_clients::{CommandClients, CommandScheduler, SchedulerRules};
use crate::clients::health_client::{FinalWatch, Health, HealthClient, HealthWatch, PAGES_WAIT_MS};
use crate::running::assertions::merge_assertions;
use crate::running::program_run::ProgramRun;
use crate::running::progress::lock;

/// The time for servers to converge between the last fault and a `finally_` command, in simulated milliseconds.
const CONVERGENCE_MS: u64 = 5_000;
/// How long to wait for `setup_complete` when probing a cluster, beyond the default 10 s, in simulated milliseconds.
pub(super) const PROBE_EXTRA_MS: u64 = 20_000;

/// The observations of a branch that are not part of its result.
#[derive(Debug, Default)]
pub(super) struct BranchEnd {
    /// True if a program has signalled `setup_complete`.
    is_set_up: bool,
    pub(super) watch: HealthWatch,
}

/// The test commands to execute in one branch of a run.
#[derive(Clone, Debug)]
struct Branch {
    commands: TestCommands,
    first: Option<Arc<str>>,
    last: Option<Arc<str>>,
    scheduler: CommandScheduler,
    rules: RunRules,
    /// True if the commands wait for `setup_complete`.
    waits_for_setup: bool,
    watch: Arc<Mutex<HealthWatch>>,
}

impl Branch {
    fn last_of_kind(&self, kind: CommandKind) -> Vec<RunCommand> {
        let last = self.last.iter().filter(|name| CommandKind::of(name) == Some(kind));
        last.map(|name| RunCommand(Some(Arc::clone(name)))).collect()
    }
}

impl ServerSystem {
    /// Runs a test-command plan once for each possible final command.
    pub(crate) fn run_commands(
        &self,
        commands: &TestCommands,
        plan: &RunSpec<CommandStep>,
        context: &RunContext,
    ) -> RunResult {
        let mut plan = plan.clone();
        plan.config.nodes = self.cluster.machines();
        if commands.name() == HEALTH {
            return self.run_health(commands, &plan, context);
        }
        let waits_for_setup = *self
            .cluster
            .signals_setup
            .get_or_init(|| !self.is_in_real_time && self.signals_setup(commands, &plan));
        let limit_ms = u64::try_from(self.cluster.command_timeout.as_millis()).expect("a bounded time");
        let setup_ms = waits_for_setup.then_some(limit_ms);
        let (first, endings) = commands.frame(&plan.script, &Decide::new(plan.key));
        let run = |last: Option<Arc<str>>| {
            let branch = |plan: &RunSpec<_>, context: &RunContext| {
                let (outcome, end) =
                    self.run_branch(commands, (first.clone(), last.clone()), setup_ms, plan, context);
                (outcome, end.watch)
            };
            self.run_watched(&plan, context, &branch).0
        };
        let mut endings = endings.into_iter();
        let mut outcome = run(endings.next());
        for last in endings {
            if outcome.verdict() > Verdict::Vacuous {
                break;
            }
            let mut other = run(Some(last));
            // Report a failing branch if there is one, and otherwise a non-vacuous one.
            if other.verdict() != Verdict::Vacuous {
                std::mem::swap(&mut outcome, &mut other);
            }
            outcome.cpu_time += other.cpu_time;
            outcome.is_repeatable &= other.is_repeatable;
            merge_assertions(&mut outcome, &other);
            outcome.check_results.merge(&other.check_results);
        }
        outcome.findings.add_notes(self.exempt_testers_note());
        outcome
    }

    /// Names the exempt machines if several have test commands, since some of them may be part of the system.
    fn exempt_testers_note(&self) -> Option<String> {
        let exempt = self.cluster.testers().into_iter().filter(|node| *node > self.cluster.nodes);
        let names: Vec<_> = exempt.map(|node| self.cluster.name(node)).collect();
        let remedy = "`roles.NAME.faults = true` in a cluster file changes that";
        (names.len() > 1)
            .then(|| format!("no fault reaches {}, which run the test commands; {remedy}", names.join(", ")))
    }

    /// Probes whether the cluster signals `setup_complete`, by running it briefly without commands or faults.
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
        let context = RunContext { purpose: Some("waits for setup_complete"), ..options.into() };
        self.run_branch(commands, (None, None), Some(PROBE_EXTRA_MS), &idle, &context).1.is_set_up
    }

    /// Runs a plan with the given first and last commands. If `setup_ms` is set, commands wait up to that long for
    /// `setup_complete`.
    pub(super) fn run_branch(
        &self,
        commands: &TestCommands,
        (first, last): (Option<Arc<str>>, Option<Arc<str>>),
        setup_ms: Option<u64>,
        plan: &RunSpec<CommandStep>,
        context: &RunContext,
    ) -> (RunResult, BranchEnd) {
        let last_end = std::cell::Cell::default();
        let outcome = self.make(plan, context, |programs| {
            let (outcome, end) = self.attempt_branch(
                programs,
                commands,
                (first.clone(), last.clone()),
                setup_ms,
                plan,
                context,
            );
            last_end.set(end);
            outcome
        });
        (outcome, last_end.take())
    }

    fn attempt_branch(
        &self,
        programs: &Arc<ProgramRun>,
        commands: &TestCommands,
        (first, last): (Option<Arc<str>>, Option<Arc<str>>),
        setup_ms: Option<u64>,
        plan: &RunSpec<CommandStep>,
        context: &RunContext,
    ) -> (RunResult, BranchEnd) {
        let has_test_machine = self.cluster.has_test_machine();
        let is_signal_open = self.cluster.has_roles && self.cluster.signals_setup.get().is_none();
        let scheduler = CommandScheduler::new(SchedulerRules {
            setup_max: setup_ms.filter(|_| is_signal_open).map(Duration::from_millis),
            waits_for_setup: setup_ms.is_some(),
            test_machine: has_test_machine.then_some(plan.config.nodes),
            timeout: self.cluster.command_timeout,
        });
        let mut rules = commands.run_rules();
        (rules.spares_last_server, rules.keeps_server) = (has_test_machine, has_test_machine);
        let is_health = commands.name() == HEALTH;
        if !(is_health || has_test_machine || self.cluster.has_test_directory()) {
            rules.server_mask =
                self.cluster.testers().iter().map(|node| 1 << (node - 1)).reduce(|all, one| all | one);
        }
        // Without driver commands, no operations are issued during faults.
        rules.is_one_operation_enough = commands.has_drivers();
        let mut plan = plan.clone();
        if let Some(minima) = plan.minima.as_mut().filter(|_| !commands.has_drivers()) {
            (minima.ok, minima.ok_percent, minima.concurrent_percent) = (0, 0, 0);
        }
        let watch = if is_health {
            HealthWatch::new(&self.cluster, &plan)
        } else {
            HealthWatch::beside_clients(&self.cluster, &plan).unwrap_or_default()
        };
        let is_watched = is_health || watch.has_clients;
        let pages_ms = if is_health && !watch.pages.is_empty() { PAGES_WAIT_MS } else { 0 };
        rules.start_extra_ms = setup_ms.unwrap_or(0).max(pages_ms);
        let branch = Branch {
            commands: commands.clone(),
            first,
            last,
            scheduler: scheduler.clone(),
            rules,
            waits_for_setup: setup_ms.is_some(),
            watch: Arc::new(Mutex::new(watch)),
        };
        let (of_clients, watch) = (scheduler.clone(), Arc::clone(&branch.watch));
        let context = &FinalWatch::added_to(context, &watch, &plan);
        let mut outcome = self.run(programs, &branch, &plan, context, move |programs| {
            CommandClients::new(&of_clients, programs, is_watched.then(|| HealthClient::new(&watch)))
        });
        let mut state = scheduler.lock();
        outcome.findings.add_notes(state.notes.drain(..));
        outcome.check_results.merge(&state.checks);
        // The history omits the `first_` command, and commands whose client was partitioned or had crashed.
        if let Some((name, end)) = state.failure.take()
            && outcome.findings.violations().all(|violation| !violation.is_from(CheckKind::Commands))
        {
            outcome.findings.0.insert(0, failed_command(&name, &end).into());
        }
        let watch = std::mem::take(&mut *lock(&branch.watch));
        (outcome, BranchEnd { is_set_up: state.has_begun && programs.is_set_up(), watch })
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

    /// Returns false, because nothing says what a command does.
    fn is_write(&self, _: &CommandSpec, _: &RunCommand) -> bool {
        false
    }

    fn ping(&self) -> RunCommand {
        RunCommand(self.first.clone())
    }

    fn recovery(&self, _now_ms: u64, _next_id: &mut dyn FnMut() -> u32) -> Vec<RunCommand> {
        if self.name() == HEALTH {
            return vec![RunCommand(Some(HEALTH.into()))];
        }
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

    fn has_failed(&self) -> bool {
        self.scheduler.lock().failure.is_some()
    }

    fn run_rules(&self) -> RunRules {
        self.rules
    }

    fn is_in_progress(&self, process: Option<ProcessId>) -> bool {
        self.scheduler.lock().has_command_of(process)
            || matches!(lock(&self.watch).health, Health::Observed(_))
    }

    fn liveness_violation(&self, hang: Violation, had_faults: bool) -> Violation {
        let (state, watch) = (self.scheduler.lock(), lock(&self.watch));
        match (CheckKind::named(&hang.check), &watch.health) {
            (Some(CheckKind::Start), _) if self.waits_for_setup && !state.has_begun => {
                let reason = "no program has signalled setup_complete, for which the test commands wait";
                Violation { message: format!("{}; {reason}", hang.message), ..hang }
            }
            (Some(CheckKind::Recovery), Health::Recovering(error) | Health::Failed(error)) => {
                watch.violation(error, had_faults)
            }
            _ => hang,
        }
    }
}
