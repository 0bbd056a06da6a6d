//! Trials of driven nodes: a failure is shrunk, its test repeats it, and the test executes the commands of squall.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use squall::checker::Value;
use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::driven::{Boot, Driven, DrivenNode, Io, RequestId};
use squall::workloads::{KeyValue, OpError, append};
use squall::{Trial, driven, trial};

use crate::common::command;

/// A store whose data is on node 1. With the bug `no-sync`, it forgets to sync its disk.
struct ForgetfulStore {
    node: u64,
    data: BTreeMap<Arc<str>, Value>,
}

impl ForgetfulStore {
    fn new(boot: Boot<KvOp>) -> Self {
        let mut store = Self { node: boot.node, data: BTreeMap::new() };
        boot.records().for_each(|operation| drop(store.execute(&operation)));
        store
    }

    fn execute(&mut self, operation: &KvOp) -> KvRet {
        operation.execute(self.data.entry(operation.key().clone()).or_insert(Value::Nil))
    }
}

impl DrivenNode for ForgetfulStore {
    type Spec = KvSpec;
    type Message = ();
    type Record = KvOp;

    fn tick(&mut self, _: &mut Io<Self>) {}

    fn receive(&mut self, _: u64, (): (), _: &mut Io<Self>) {}

    fn request(&mut self, id: RequestId, operation: KvOp, io: &mut Io<Self>) {
        if self.node != 1 {
            return io.redirect(id, Some(1));
        }
        let result = self.execute(&operation);
        tracing::info!("executes");
        io.show("keys", self.data.len());
        io.write(operation);
        if !squall::has_bug("no-sync") {
            io.sync();
        }
        io.reply(id, Ok(result));
    }

    fn is_leader(&self) -> bool {
        self.node == 1
    }
}

fn careful() -> Trial<Driven<ForgetfulStore>, KeyValue> {
    trial(driven(3, ForgetfulStore::new), append(2))
        .duration_ms(2_000)
        .seeds(0..40)
        .mutants(&["no-sync", "harmless"])
}

fn forgetful() -> Trial<Driven<ForgetfulStore>, KeyValue> {
    careful().bug("no-sync")
}

/// Runs a test of this program with an environment variable.
fn run_test(name: &str, variable: &str, value: &str) -> Output {
    let program = std::env::current_exe().expect("this program");
    Command::new(program).args([name, "--exact"]).env(variable, value).output().expect("it runs")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// A node that looks at its clocks. Its wall clock may jump, but not the other one.
#[derive(Default)]
struct Watch {
    last: Option<(Duration, Duration)>,
}

/// True if the wall clock of a [`Watch`] has jumped.
static HAS_JUMPED: AtomicBool = AtomicBool::new(false);

impl DrivenNode for Watch {
    type Spec = KvSpec;
    type Message = ();
    type Record = ();

    fn tick(&mut self, io: &mut Io<Self>) {
        let now = (io.now(), io.steady());
        if let Some((wall, steady)) = self.last.replace(now) {
            HAS_JUMPED.fetch_or(now.0.abs_diff(wall) > Duration::from_millis(100), Ordering::Relaxed);
            if now.1.abs_diff(steady) > Duration::from_millis(11) {
                io.fail("steady", format!("has a jump from {steady:?} to {:?}", now.1));
            }
        }
    }

    fn receive(&mut self, _: u64, (): (), _: &mut Io<Self>) {}

    fn request(&mut self, id: RequestId, _: KvOp, io: &mut Io<Self>) {
        io.reply(id, Err(OpError::Refused("this node has no data".into())));
    }

    fn is_leader(&self) -> bool {
        false
    }
}

#[test]
fn only_the_wall_clock_jumps() {
    let watch = driven(3, |_| Watch::default());
    let outcome = trial(watch, append(2)).duration_ms(5_000).nemesis("clock-jump").run();
    assert_eq!(outcome.violations, []);
    assert!(HAS_JUMPED.load(Ordering::Relaxed));
}

#[test]
fn a_failure_is_shrunk_and_its_test_repeats_it() {
    let folder = command::folder();
    let trial = forgetful().results(folder.path()).shrink_s(60);
    if std::env::var_os("SQUALL_REPLAY").is_some() {
        return trial.assert_valid();
    }
    let panic = catch_unwind(AssertUnwindSafe(|| trial.assert_valid())).expect_err("the trial fails");
    let message = *panic.downcast::<String>().expect("a formatted message");
    let shrunk = message.lines().find_map(|line| line.split_once("shrunk to ")?.1.strip_suffix(')'));
    let shrunk = shrunk.unwrap_or_else(|| panic!("no shrunk plan: {message}"));
    assert!(shrunk.ends_with("1 fault"), "{message}");
    let operations = shrunk.split(", ").nth(2).and_then(|size| size.split(' ').next()?.parse::<u32>().ok());
    assert!(operations.is_some_and(|operations| operations <= 3), "{message}");
    let replay =
        message.lines().find(|line| line.contains("/shrunk ")).expect("the command of the shrunk run");
    let path = replay.split_once("SQUALL_REPLAY=").and_then(|(_, rest)| rest.split(' ').next());
    let output = run_test(
        "driven::a_failure_is_shrunk_and_its_test_repeats_it",
        "SQUALL_REPLAY",
        path.expect("a path"),
    );
    assert!(text(&output.stdout).contains("same run as stored: digest"), "{}", text(&output.stdout));
}

#[test]
fn a_test_executes_the_commands_of_squall() {
    if std::env::var_os("SQUALL_COMMAND").is_some() {
        return forgetful().assert_valid();
    }
    let folder = command::folder();
    let results = folder.path().display();
    let soak = format!("soak --seeds 0..30 --shrink 1s --results {results}");
    let output = run_test("driven::a_test_executes_the_commands_of_squall", "SQUALL_COMMAND", &soak);
    let printed = text(&output.stderr);
    assert!(!output.status.success() && printed.contains("invalid"), "{printed}");
    assert!(printed.contains("SQUALL_COMMAND='replay "), "the offered commands run the test: {printed}");
    let soaks =
        std::fs::read_dir(folder.path()).expect("results").filter_map(|entry| Some(entry.ok()?.path()));
    assert!(soaks.into_iter().any(|soak| soak.join("index.html").exists()), "{printed}");
}

#[test]
fn bugs_that_a_user_has_planted_are_hunted() {
    if std::env::var_os("SQUALL_COMMAND").is_some() {
        return careful().assert_valid();
    }
    let output = run_test(
        "driven::bugs_that_a_user_has_planted_are_hunted",
        "SQUALL_COMMAND",
        "mutants --finds 1 --seeds 0..30",
    );
    let printed = text(&output.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    for part in ["no-sync driven yes", "harmless driven NO", " 0 invalid", "1 of 2 bugs found"] {
        assert!(printed.contains(part), "{part}: {printed}");
    }
}

#[test]
fn the_log_is_printed_with_the_steps_of_clients() {
    if std::env::var_os("SQUALL_LOG").is_some() {
        return careful().nemesis("none").seed(0).assert_valid();
    }
    let printed =
        text(&run_test("driven::the_log_is_printed_with_the_steps_of_clients", "SQUALL_LOG", "info").stderr);
    for part in
        [" ms  client 0 begins ", " ms  n1 logs: INFO all::driven: executes", " ms  n1 shows: keys = 1"]
    {
        assert!(printed.contains(part), "{part}: {printed}");
    }
}

/// The library of a user may refuse a cluster of one node, which shrinking tries.
#[test]
fn shrinking_does_not_slip_to_another_panic() {
    let start = |boot: Boot<KvOp>| {
        assert!(boot.nodes.len() > 1, "too few nodes");
        assert!(boot.restarts == 0, "cannot restart");
        ForgetfulStore::new(boot)
    };
    let folder = command::folder();
    let trial = trial(driven(3, start), append(1)).nemesis("crash").duration_ms(2_000).results(folder.path());
    let panic = catch_unwind(AssertUnwindSafe(|| trial.assert_valid())).expect_err("the trial fails");
    let message = *panic.downcast::<String>().expect("a formatted message");
    assert!(message.contains("shrunk to 3 nodes") && message.contains("cannot restart"), "{message}");
}
