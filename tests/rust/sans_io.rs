//! Tests trials of sans-IO nodes: shrinking a failure, reproducing it, and running `squall` subcommands through the
//! test.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{Value, Verdict};
use squall::sans_io::{Boot, Io, RequestId, SansIo, SansIoNode};
use squall::workloads::{KeyValue, OpError, append};
use squall::{Trial, sans_io, trial};
use squall_engine::nemesis::{
    DiskLoss, PlannedFaultSpec, ProcessFaultSpec, REPORTED, Target, TriggerPhase, TriggerSpec,
};
use squall_engine::trial::{RunOptions, RunnableSystem};

use crate::common::command::{self, run_test, stderr, stdout};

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

impl SansIoNode for ForgetfulStore {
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

fn careful() -> Trial<SansIo<ForgetfulStore>, KeyValue> {
    trial(sans_io(3, ForgetfulStore::new), append(2))
        .duration(Duration::from_secs(2))
        .seeds(0..40)
        .mutants(&["no-sync", "harmless"])
}

fn forgetful() -> Trial<SansIo<ForgetfulStore>, KeyValue> {
    careful().bug("no-sync")
}

/// A node that monitors its clocks. Its wall clock and `SystemTime` may jump together, but its monotonic clock must
/// not.
#[derive(Default)]
struct Watch {
    last: Option<(Duration, Duration)>,
    /// The offset between `SystemTime` and the node's wall clock at the first tick, in milliseconds.
    difference_ms: Option<u128>,
}

/// True if the wall clock of a [`Watch`] has jumped.
static HAS_JUMPED: AtomicBool = AtomicBool::new(false);

impl SansIoNode for Watch {
    type Spec = KvSpec;
    type Message = ();
    type Record = ();

    fn tick(&mut self, io: &mut Io<Self>) {
        let now = (io.now(), io.steady());
        #[expect(clippy::disallowed_methods, reason = "software under test reads wall clocks")]
        let system_time = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
        let difference_ms = system_time.abs_diff(now.0).as_millis();
        if self.difference_ms.get_or_insert(difference_ms).abs_diff(difference_ms) > 1 {
            io.fail("system-time", "has a SystemTime that does not follow its clock");
        }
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
    let watch = sans_io(3, |_| Watch::default());
    let outcome = trial(watch, append(2)).duration(Duration::from_secs(5)).nemesis("clock-jump").run();
    assert_eq!(outcome.violations, []);
    assert!(HAS_JUMPED.load(Ordering::Relaxed));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failure_is_shrunk_and_its_test_repeats_it() {
    let directory = command::directory();
    let trial = forgetful().results(directory.path()).shrink_limit(Duration::from_mins(1));
    if std::env::var_os("SQUALL_REPLAY").is_some() {
        return trial.assert_valid();
    }
    let panic = catch_unwind(AssertUnwindSafe(|| trial.assert_valid())).expect_err("the trial fails");
    let message = crate::common::command::checked(*panic.downcast::<String>().expect("a formatted message"));
    let shrunk = message.lines().find_map(|line| line.split_once("shrunk to ")?.1.strip_suffix(')'));
    let shrunk = shrunk.unwrap_or_else(|| panic!("no shrunk plan: {message}"));
    assert!(shrunk.ends_with("1 fault"), "{message}");
    let replay =
        message.lines().find(|line| line.contains("/shrunk ")).expect("the command of the shrunk run");
    let path = replay.split_once("SQUALL_REPLAY=").and_then(|(_, rest)| rest.split(' ').next());
    let (_, plan, _) = squall_pipeline::replay::read_files(path.expect("a path").as_ref()).expect("a plan");
    assert!(plan.script.iter().map(|script| script.steps.len()).sum::<usize>() <= 3, "{message}");
    let output = run_test(
        "rust::sans_io::a_failure_is_shrunk_and_its_test_repeats_it",
        "SQUALL_REPLAY",
        path.expect("a path"),
    );
    assert!(stdout(&output).contains("same run as stored: digest"), "{}", stdout(&output));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_test_executes_the_commands_of_squall() {
    if std::env::var_os("SQUALL_COMMAND").is_some() {
        return forgetful().assert_valid();
    }
    let directory = command::directory();
    let results = directory.path().display();
    let soak = format!("soak --seeds 0..30 --shrink 1s --results {results}");
    let output = run_test("rust::sans_io::a_test_executes_the_commands_of_squall", "SQUALL_COMMAND", &soak);
    let printed = stderr(&output);
    assert!(!output.status.success() && printed.contains("invalid"), "{printed}");
    assert!(printed.contains("SQUALL_COMMAND='replay "), "the offered commands run the test: {printed}");
    let soaks =
        std::fs::read_dir(directory.path()).expect("results").filter_map(|entry| Some(entry.ok()?.path()));
    assert!(soaks.into_iter().any(|soak| soak.join("index.html").exists()), "{printed}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn bugs_that_a_user_has_planted_are_hunted() {
    if std::env::var_os("SQUALL_COMMAND").is_some() {
        return careful().assert_valid();
    }
    let output = run_test(
        "rust::sans_io::bugs_that_a_user_has_planted_are_hunted",
        "SQUALL_COMMAND",
        "mutants --finds 1 --seeds 0..30",
    );
    let printed = stderr(&output).split_whitespace().collect::<Vec<_>>().join(" ");
    for part in ["no-sync driven yes", "harmless driven NO", " 0 invalid", "1 of 2 bugs found"] {
        assert!(printed.contains(part), "{part}: {printed}");
    }
}

#[test]
fn the_log_is_printed_with_the_steps_of_clients() {
    if std::env::var_os("SQUALL_LOG").is_some() {
        return careful().nemesis("none").seed(0).assert_valid();
    }
    let printed = stderr(&run_test(
        "rust::sans_io::the_log_is_printed_with_the_steps_of_clients",
        "SQUALL_LOG",
        "info",
    ));
    for part in [
        " ms  client 0 begins ",
        " ms  n1 logs: INFO all::rust::sans_io: executes",
        " ms  n1 shows: keys = 1",
    ] {
        assert!(printed.contains(part), "{part}: {printed}");
    }
    let refused = stdout(&run_test(
        "rust::sans_io::the_log_is_printed_with_the_steps_of_clients",
        "SQUALL_LOG",
        "store=debug",
    ));
    assert!(refused.contains("SQUALL_LOG is not a level: \"store=debug\""), "{refused}");
}

/// Shrinking tries a single-node cluster, which the user's library may reject with a different panic.
#[test]
#[ignore = "slow: .ci/run"]
fn shrinking_does_not_slip_to_another_panic() {
    let start = |boot: Boot<KvOp>| {
        assert!(boot.nodes.len() > 1, "too few nodes");
        assert!(boot.restarts == 0, "cannot restart");
        ForgetfulStore::new(boot)
    };
    let directory = command::directory();
    let trial = trial(sans_io(3, start), append(1))
        .nemesis("crash")
        .duration(Duration::from_secs(2))
        .results(directory.path());
    let panic = catch_unwind(AssertUnwindSafe(|| trial.assert_valid())).expect_err("the trial fails");
    let message = crate::common::command::checked(*panic.downcast::<String>().expect("a formatted message"));
    assert!(message.contains("shrunk to 3 nodes") && message.contains("cannot restart"), "{message}");
}

/// A planted bug in a [`FlushingStore`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FlushMistake {
    /// When one flush completes, the node treats all pending flushes as complete.
    MixesFlushes,
    /// The node deletes its log before the snapshot that replaces it is durable.
    DeletesLogFirst,
    /// Each replica includes a different random number in its contents.
    DrawsContents,
}

/// A store on node 1 that keeps serving during disk flushes, and occasionally rewrites its log.
struct FlushingStore {
    store: ForgetfulStore,
    log: Vec<KvOp>,
    /// Pending replies, each with the number of the flush that it is waiting for.
    waiting: Vec<(u64, RequestId, KvRet)>,
    random_number: Option<u64>,
    mistake: Option<FlushMistake>,
}

impl SansIoNode for FlushingStore {
    type Spec = KvSpec;
    type Message = ();
    type Record = KvOp;

    fn tick(&mut self, io: &mut Io<Self>) {
        if self.mistake == Some(FlushMistake::DrawsContents) {
            self.random_number.get_or_insert(io.random());
        }
    }

    fn receive(&mut self, _: u64, (): (), _: &mut Io<Self>) {}

    fn request(&mut self, id: RequestId, operation: KvOp, io: &mut Io<Self>) {
        if !self.is_leader() {
            return io.redirect(id, Some(1));
        }
        if self.log.len() % 50 == 49 {
            io.event("compacts", "");
            if self.mistake == Some(FlushMistake::DeletesLogFirst) {
                io.rewrite(Vec::new());
                self.log.iter().for_each(|operation| io.write(operation.clone()));
            } else {
                io.rewrite(self.log.clone());
            }
        }
        let result = self.store.execute(&operation);
        self.log.push(operation.clone());
        io.write(operation);
        self.waiting.push((io.flush(), id, result));
    }

    fn flushed(&mut self, flush: u64, io: &mut Io<Self>) {
        let is_mixed = self.mistake == Some(FlushMistake::MixesFlushes);
        for (_, id, result) in self.waiting.extract_if(.., |(number, ..)| *number <= flush || is_mixed) {
            io.reply(id, Ok(result));
        }
    }

    fn is_leader(&self) -> bool {
        self.store.is_leader()
    }

    fn contents(&self) -> Option<String> {
        Some(format!("{:?}", self.random_number))
    }
}

fn flushing(mistake: Option<FlushMistake>) -> SansIo<FlushingStore> {
    sans_io(3, move |boot: Boot<KvOp>| {
        let log = boot.clone().records().collect();
        FlushingStore {
            store: ForgetfulStore::new(boot),
            log,
            waiting: Vec::new(),
            random_number: None,
            mistake,
        }
    })
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_flush_ends_late() {
    let trial = |mistake| {
        trial(flushing(mistake), append(2)).nemesis("lose-unsynced,crash").duration(Duration::from_secs(3))
    };
    let fails =
        |seed: &u64| trial(Some(FlushMistake::MixesFlushes)).seed(*seed).run().verdict == Verdict::Invalid;
    let seed = (0..40).find(fails).expect("the mistake is found");
    assert_eq!(trial(None).seed(seed).run().violations, []);
}

#[test]
fn a_reported_event_can_trigger_a_crash() {
    let verdict = |mistake| {
        let mut plan =
            trial(flushing(mistake), append(2)).nemesis("none").duration(Duration::from_secs(3)).spec(0);
        let on = Some(TriggerSpec { moment: TriggerPhase::BeforeSync, ..TriggerSpec::first(REPORTED) });
        let fault = ProcessFaultSpec::Crash { target: Target::Actor, loss: DiskLoss::Unsynced }.into();
        plan.faults.push(PlannedFaultSpec { id: 1, at_ms: 0, for_ms: 100, on, fault });
        flushing(mistake).run_spec(&append(2), &plan, &RunOptions::default().into()).verdict()
    };
    assert_eq!(verdict(Some(FlushMistake::DeletesLogFirst)), Verdict::Invalid);
    assert_eq!(verdict(None), Verdict::Valid);
}

#[test]
fn the_contents_of_replicas_are_compared() {
    let outcome = trial(flushing(Some(FlushMistake::DrawsContents)), append(2))
        .nemesis("none")
        .duration(Duration::from_millis(500))
        .run();
    let [violation] = &outcome.violations[..] else { panic!("{:?}", outcome.violations) };
    assert!(violation.message.contains("same state: n1 has `Some("), "{}", violation.message);
}
