//! The `commands` workload: clients run a project's own test commands, which check the system themselves.
//!
//! Following the Antithesis convention, a command's name prefix determines when it runs: `first_` before all others,
//! drivers and `anytime_` during fault injection, and `eventually_` and `finally_` after the faults end. A command
//! fails if it exits with a nonzero code. A name may start with a test template, as in `main/first_schema`; each run
//! uses the commands of a single template.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::json;
use squall_checker::{
    Bounds, Check, CheckKind, CheckOutcome, History, OpId, Spec, Verdict, Violation, ViolationKind,
};

use crate::decide::Decide;
use crate::script::{generate_scripts, weighted};
use crate::workload::{ClientScript, Encoded, IssueContext, RunRules, ScriptSize, ScriptedStep, Workload};

/// How long servers get to recover between the last fault and the final command, in simulated milliseconds.
const CONVERGENCE_MS: u64 = 5_000;

/// The name of both the workload that has no commands and its only operation, which succeeds when all machines are
/// healthy.
pub const HEALTH: &str = "health";

/// The kind of a test command, which determines when it may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommandKind {
    /// Runs once, before any other command or fault.
    First,
    /// May run concurrently with other drivers.
    ParallelDriver,
    /// Runs only while no other driver is running.
    SerialDriver,
    /// Runs as the only driver in the whole run.
    SingletonDriver,
    /// May run concurrently with any other command.
    Anytime,
    /// Runs after all faults have ended. Any drivers still running are killed.
    Eventually,
    /// Runs after all drivers have finished and all faults have ended.
    Finally,
}

impl CommandKind {
    /// All command kinds, with their file name prefixes.
    pub const ALL: [(Self, &str); 7] = [
        (Self::First, "first_"),
        (Self::ParallelDriver, "parallel_driver_"),
        (Self::SerialDriver, "serial_driver_"),
        (Self::SingletonDriver, "singleton_driver_"),
        (Self::Anytime, "anytime_"),
        (Self::Eventually, "eventually_"),
        (Self::Finally, "finally_"),
    ];

    /// Returns the kind of the command called `name`, or `None` if the name has no known prefix.
    pub fn of(name: &str) -> Option<Self> {
        let name = split(name).1;
        Self::ALL.into_iter().find(|(_, prefix)| name.starts_with(prefix)).map(|(kind, _)| kind)
    }

    /// Returns true for a driver: a command that generates load on the system and may block other commands.
    pub fn is_driver(self) -> bool {
        matches!(self, Self::ParallelDriver | Self::SerialDriver | Self::SingletonDriver)
    }

    /// Returns the sampling weight for commands of this kind.
    fn weight(self) -> u64 {
        match self {
            Self::ParallelDriver => 8,
            Self::SerialDriver => 1,
            Self::Anytime => 2,
            Self::First | Self::SingletonDriver | Self::Eventually | Self::Finally => 0,
        }
    }
}

/// Splits a command name into its template (possibly empty) and its file name.
fn split(name: &str) -> (&str, &str) {
    name.rsplit_once('/').unwrap_or(("", name))
}

/// The `commands` workload: clients run the test commands of a project.
#[derive(Clone, Debug)]
pub struct TestCommands {
    /// The kind and name of each command, sorted.
    commands: Arc<[(CommandKind, Arc<str>)]>,
    name: &'static str,
}

/// Creates the `commands` workload from command names. Names without a known [kind](CommandKind) prefix are ignored.
pub fn test_commands<'a>(names: impl IntoIterator<Item = &'a str>) -> TestCommands {
    let mut commands: Vec<_> =
        names.into_iter().filter_map(|name| Some((CommandKind::of(name)?, name.into()))).collect();
    commands.sort_unstable();
    TestCommands { commands: commands.into(), name: "commands" }
}

/// Creates the `health` workload, which has no commands.
pub fn health() -> TestCommands {
    TestCommands { name: HEALTH, ..test_commands([]) }
}

/// A script step in the `commands` workload: runs a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommandStep {
    /// The name of the command.
    pub command: Arc<str>,
}

/// The command to run, or `None` for a probe of the system that runs no command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunCommand(pub Option<Arc<str>>);

/// The result of running a test command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandEnd {
    /// The command's exit code.
    pub code: i32,
    /// The tail of the command's output, if it failed.
    pub errors: String,
}

impl fmt::Display for RunCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.as_deref().unwrap_or("look"))
    }
}

/// A placeholder specification that accepts everything, because the test commands do their own checking.
#[derive(Clone, Copy, Debug, Default)]
pub struct CommandSpec;

impl Spec for CommandSpec {
    type Op = RunCommand;
    type Ret = CommandEnd;
    type State = ();

    fn init(&self) {}

    fn step(&self, (): &(), _: &RunCommand, _: Option<&CommandEnd>) -> Option<()> {
        Some(())
    }

    fn describe(&self, op: &RunCommand, ret: Option<&CommandEnd>) -> String {
        ret.map_or_else(|| op.to_string(), |ret| format!("{op} -> {}", ret.code))
    }
}

impl TestCommands {
    /// Returns the test commands of the given `kind`.
    fn of_kind(&self, kind: CommandKind) -> impl Iterator<Item = &Arc<str>> {
        self.commands.iter().filter(move |(of, _)| *of == kind).map(|(_, name)| name)
    }

    /// Returns the commands that clients may choose at any time, with their weights.
    fn mix(&self) -> Vec<(u64, &Arc<str>)> {
        let weighted = self.commands.iter().map(|(kind, name)| (kind.weight(), name));
        weighted.filter(|(weight, _)| *weight > 0).collect()
    }

    /// Returns true if there is at least one driver or `anytime_` command to run.
    pub fn has_drivers(&self) -> bool {
        !self.mix().is_empty() || self.of_kind(CommandKind::SingletonDriver).next().is_some()
    }

    /// Returns the commands in the same template as `command`.
    fn template_of(&self, command: &str) -> Self {
        let commands = self.commands.iter().filter(|(_, name)| split(name).0 == split(command).0);
        Self { commands: commands.cloned().collect(), name: self.name }
    }

    /// Picks a random template from those that have a driver or an `anytime_` command.
    fn draw_template(&self, decide: &Decide) -> Self {
        let testing =
            self.commands.iter().filter(|(kind, _)| kind.is_driver() || *kind == CommandKind::Anytime);
        let templates: BTreeMap<&str, &str> = testing.map(|(_, name)| (split(name).0, &**name)).collect();
        let chosen = decide.at("commands.template", &[]).index(templates.len().max(1));
        templates.into_values().nth(chosen).map_or_else(|| self.clone(), |command| self.template_of(command))
    }

    /// Returns the commands that run before and after `scripts`: one of their template's `first_` commands, and all
    /// commands that may end the run.
    pub fn frame(
        &self,
        scripts: &[ClientScript<CommandStep>],
        decide: &Decide,
    ) -> (Option<Arc<str>>, Vec<Arc<str>>) {
        let step = scripts.iter().find_map(|script| script.steps.first());
        let template =
            step.map_or_else(|| self.draw_template(decide), |step| self.template_of(&step.step.command));
        let count = template.of_kind(CommandKind::First).count();
        let first =
            template.of_kind(CommandKind::First).nth(decide.at("commands.first", &[]).index(count.max(1)));
        let endings = template.of_kind(CommandKind::Eventually).chain(template.of_kind(CommandKind::Finally));
        (first.cloned(), endings.cloned().collect())
    }

    /// Randomly picks a singleton driver for the run, or returns `None` if the run should use the other drivers.
    fn draw_singleton(&self, decide: &Decide) -> Option<&Arc<str>> {
        let singletons: Vec<_> = self.of_kind(CommandKind::SingletonDriver).collect();
        let others = self.commands.iter().filter(|(kind, _)| kind.weight() > 0 && kind.is_driver()).count();
        let choice = decide.at("commands.singleton", &[]).below((singletons.len() + others).max(1) as u64);
        singletons.get(usize::try_from(choice).expect("few commands")).copied()
    }
}

impl Workload for TestCommands {
    type Spec = CommandSpec;
    type Step = CommandStep;
    type Memory = ();

    fn name(&self) -> &'static str {
        self.name
    }

    fn spec(&self) -> CommandSpec {
        CommandSpec
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<CommandStep>> {
        let template = self.draw_template(decide);
        let singleton = template.draw_singleton(decide);
        let is_possible =
            |name: &str| singleton.is_none() || !CommandKind::of(name).is_some_and(CommandKind::is_driver);
        let mix: Vec<_> = template.mix().into_iter().filter(|(_, name)| is_possible(name)).collect();
        let mut scripts = match mix[..] {
            [] => vec![ClientScript { steps: Vec::new() }; shape.clients as usize],
            _ => generate_scripts(shape, decide, |draw| CommandStep {
                command: Arc::clone(weighted(draw, &mix)),
            }),
        };
        if let (Some(command), Some(first)) = (singleton, scripts.first_mut()) {
            let step = CommandStep { command: Arc::clone(command) };
            first.steps = vec![ScriptedStep { id: 0, pause_ms: 0, step }];
        }
        scripts
    }

    fn check_step(&self, step: &CommandStep) -> Result<(), String> {
        if self.commands.iter().any(|(_, name)| *name == step.command) {
            return Ok(());
        }
        Err(format!("the cluster file's `tests` directory has no test command {}", step.command))
    }

    fn operation(&self, step: &ScriptedStep<CommandStep>, _: &IssueContext<'_, ()>) -> RunCommand {
        RunCommand(Some(Arc::clone(&step.step.command)))
    }

    /// Returns false, because nothing says what a command does.
    fn is_write(&self, _: &CommandSpec, _: &RunCommand) -> bool {
        false
    }

    /// Returns the command that prepares the system, if there is one.
    fn ping(&self) -> RunCommand {
        RunCommand(self.of_kind(CommandKind::First).next().cloned())
    }

    fn recovery(&self, _now_ms: u64, _next_id: &mut dyn FnMut() -> u32) -> Vec<RunCommand> {
        self.of_kind(CommandKind::Eventually).map(|name| RunCommand(Some(Arc::clone(name)))).collect()
    }

    fn convergence_ms(&self) -> u64 {
        if self.of_kind(CommandKind::Finally).next().is_some() { CONVERGENCE_MS } else { 0 }
    }

    fn needs_messages(&self) -> bool {
        false // The commands may use only one server.
    }

    fn final_reads(&self, _issued: &[RunCommand]) -> Vec<RunCommand> {
        self.of_kind(CommandKind::Finally).map(|name| RunCommand(Some(Arc::clone(name)))).collect()
    }

    fn checks(&self) -> Vec<Box<dyn Check<CommandSpec>>> {
        vec![Box::new(ExitCodes)]
    }

    fn encode(&self, op: &RunCommand, ret: Option<&CommandEnd>) -> Encoded {
        let code = ret.map(|end| end.code);
        Encoded { function: op.to_string().into(), key: None, value: json!(code) }
    }

    fn run_rules(&self) -> RunRules {
        RunRules { is_one_operation_enough: true, ..RunRules::default() }
    }
}

/// Returns the violation for a command that exited with a nonzero code.
pub fn failed_command(name: &str, end: &CommandEnd) -> Violation {
    let errors = if end.errors.is_empty() { String::new() } else { format!("; last output: {}", end.errors) };
    Violation::of(
        CheckKind::Commands,
        ViolationKind::Exit,
        format!("the command {name} exited with code {}{errors}", end.code),
    )
}

/// Checks that every command exits with code zero.
#[derive(Clone, Copy, Debug)]
struct ExitCodes;

impl Check<CommandSpec> for ExitCodes {
    fn name(&self) -> Cow<'static, str> {
        Cow::Borrowed("commands")
    }

    fn check(
        &self,
        _: &CommandSpec,
        history: &History<RunCommand, CommandEnd>,
        _: &Bounds<'_>,
    ) -> CheckOutcome {
        let failed = (0..).zip(history.operations()).filter_map(|(id, operation)| {
            let end = operation.ret().filter(|end| end.code != 0)?;
            Some(Violation { operations: vec![OpId(id)], ..failed_command(&operation.op.to_string(), end) })
        });
        let violations: Vec<_> = failed.collect();
        let verdict = if violations.is_empty() { Verdict::Valid } else { Verdict::Invalid };
        CheckOutcome { check: self.name().into(), verdict, violations, reason: None, partitions: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const SHAPE: ScriptSize = ScriptSize { clients: 3, steps_per_client: 10, pause_ms_mean: 10 };

    fn drawn(names: &[&str], key: u64) -> Vec<Vec<Arc<str>>> {
        let scripts = test_commands(names.iter().copied()).script(&SHAPE, &Decide::new(key));
        scripts
            .into_iter()
            .map(|script| script.steps.into_iter().map(|step| step.step.command).collect())
            .collect()
    }

    #[test]
    fn clients_choose_the_commands_that_may_run_concurrently() {
        let names = [
            "first_a",
            "parallel_driver_b",
            "serial_driver_c",
            "anytime_d",
            "eventually_e",
            "finally_f",
            "g",
        ];
        let chosen: BTreeSet<_> = drawn(&names, 1).into_iter().flatten().collect();
        assert_eq!(chosen, ["anytime_d", "parallel_driver_b", "serial_driver_c"].map(Arc::from).into());
    }

    #[test]
    fn a_run_has_one_template_and_one_of_its_first_commands() {
        let names =
            ["a/first_1", "a/first_2", "a/anytime_x", "a/finally_y", "b/serial_driver_x", "c/first_3"];
        let commands = test_commands(names);
        let run = |key| {
            let decide = Decide::new(key);
            let (first, endings) = commands.frame(&commands.script(&SHAPE, &decide), &decide);
            let used: BTreeSet<_> = drawn(&names, key).into_iter().flatten().collect();
            first.into_iter().chain(used).chain(endings).collect::<Vec<_>>().join(" ")
        };
        let expected =
            ["a/first_1 a/anytime_x a/finally_y", "a/first_2 a/anytime_x a/finally_y", "b/serial_driver_x"];
        assert_eq!((0..30).map(run).collect::<BTreeSet<_>>(), expected.map(String::from).into());
    }

    #[test]
    fn a_singleton_has_a_run_for_itself() {
        let names = ["singleton_driver_a", "parallel_driver_b", "anytime_c"];
        let is_alone = |key| {
            let mut all = drawn(&names, key);
            let is_alone = *all[0] == ["singleton_driver_a".into()];
            let others: BTreeSet<_> = all.split_off(1).into_iter().flatten().collect();
            assert_eq!(others.contains("parallel_driver_b"), !is_alone);
            assert!(!others.contains("singleton_driver_a"));
            is_alone
        };
        let alone = (0..100).filter(|key| is_alone(*key)).count();
        assert!((30..70).contains(&alone), "{alone}");
    }
}
