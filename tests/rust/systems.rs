//! Tests trials of user-defined systems: failures are stored and reproducible, correct systems pass, and runs are
//! deterministic even if the software uses clocks and random numbers.
#![expect(clippy::disallowed_methods, reason = "the software under test reads wall clocks")]
#![expect(clippy::disallowed_types, reason = "the software under test iterates over a hash map")]

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rand::RngExt;
use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{ProcessId, Value};
use squall::host::fs;
use squall::workloads::{Client, KeyValue, OpError, append};
use squall::{NodeContext, NodeName, System, Trial, trial};
use squall_engine::trial::{Simulator, SystemUnderTest};

use crate::common::{command, page};

/// The list stored at each key.
type Data = Rc<RefCell<BTreeMap<String, Vec<i64>>>>;

/// A shared-memory store with configurable quirks.
#[derive(Clone, Debug, Default)]
struct Store {
    data: Data,
    /// A function that returns an operation's duration in milliseconds. If `None`, operations take 3 ms.
    duration_ms: Option<fn() -> u64>,
    /// True if the store forgets some appends that it has acknowledged.
    forgets: bool,
    /// True if the store returns an empty list for an absent key.
    returns_empty: bool,
    /// True if the node opens a tokio socket.
    opens_socket: bool,
    opens_socket_of_turmoil: bool,
    /// True if the node logs a message at startup.
    logs: bool,
    /// Returns the leader hint sent to clients of other nodes. If set, there are three nodes and n2 is the leader.
    hint: Option<fn() -> Option<String>>,
    /// The node to which the client is connected.
    node: String,
}

impl System for Store {
    type Client = Store;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(if self.hint.is_some() { 3 } else { 1 })
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Result<(), Box<dyn std::error::Error>> {
        if self.opens_socket {
            tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        }
        if self.opens_socket_of_turmoil {
            turmoil::net::TcpListener::bind("0.0.0.0:7000").await?;
        }
        if self.logs {
            let span = tracing::info_span!("start", boot = context.boot, term = tracing::field::Empty);
            span.record("term", 2).in_scope(|| tracing::info!(port = 7, "listens"));
            tracing::debug!("not recorded");
            context.show("lot", context.rng().random_range(0..1_000));
        }
        std::future::pending().await
    }

    async fn connect(self: Rc<Self>, node: NodeName, _: ProcessId) -> Result<Store, OpError> {
        Ok(Store { node: node.to_string(), ..(*self).clone() })
    }
}

impl Client<KvSpec> for Store {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        if let Some(hint) = self.hint.filter(|_| self.node != "n2") {
            return Err(OpError::NotLeader(hint()));
        }
        let duration_ms = self.duration_ms.map_or(3, |duration_ms| duration_ms());
        tokio::time::sleep(Duration::from_millis(duration_ms)).await;
        let mut data = self.data.borrow_mut();
        match op {
            KvOp::Get { key } => Ok(KvRet::Value(match data.get(&*key) {
                None if !self.returns_empty => Value::Nil,
                list => Value::list(list.cloned().unwrap_or_default()),
            })),
            KvOp::Append { key, value: Value::Int(element) } => {
                if !self.forgets || element % 5 != 0 {
                    data.entry(key.to_string()).or_default().push(element);
                }
                Ok(KvRet::Done)
            }
            _ => Err(OpError::Definite("not supported".into())),
        }
    }
}

/// Returns a trial of four short runs without faults.
fn short_trial<F: Fn() -> Store + Send + Sync + 'static>(store: F) -> Trial<F, KeyValue> {
    trial(store, append(1))
        .nemesis("none")
        .duration(Duration::from_millis(1_500))
        .seeds(0..4)
        .shrink_limit(Duration::ZERO)
}

/// Runs a trial and returns its failure message.
fn failure(trial: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(trial)).expect_err("the trial fails");
    crate::common::command::checked(*panic.downcast::<String>().expect("a formatted message"))
}

/// Finds the line that starts with `word`, and returns the rest of it.
fn line<'a>(message: &'a str, word: &str) -> &'a str {
    let rest = message.lines().find_map(|line| line.trim_start().strip_prefix(word));
    rest.unwrap_or_else(|| panic!("no line {word}: {message}")).trim_start()
}

/// Returns a different duration on every call in the process, so that no two runs are equal.
fn never_the_same() -> u64 {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    CALLS.fetch_add(1, Ordering::Relaxed).pow(2) % 11 + 1
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failure_that_cannot_be_repeated_is_stored() {
    let directory = command::directory();
    let store = || Store { forgets: true, duration_ms: Some(never_the_same), ..Store::default() };
    let message = failure(|| short_trial(store).results(directory.path()).assert_valid());
    assert!(message.contains("exactly-once") && message.contains("usual suspects"), "{message}");
    assert!(message.contains("the first event that differs is at"), "{message}");
    let report = Path::new(line(&message, "report:"));
    assert!(report.exists(), "{message}");
    let read = |name| std::fs::read_to_string(report.with_file_name(name)).expect("a stored file");
    assert!(read("run.json").contains("not deterministic: one plan produced digest"), "{}", read("run.json"));
    assert!(read("plan.json").contains("script") && read("history.jsonl").contains("append"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_offered_command_repeats_a_failure() {
    let directory = command::directory();
    let trial = short_trial(|| Store { forgets: true, ..Store::default() }).results(directory.path());
    if std::env::var_os("SQUALL_REPLAY").is_some() {
        return trial.assert_valid(); // Running as the suggested replay command.
    }
    let message = failure(|| trial.assert_valid());
    let offered = line(&message, "replay:");
    let (run, test) = offered.split_once(" cargo test ").expect(offered);
    let run = run.strip_prefix("SQUALL_REPLAY=").expect(offered);
    let name = test.strip_suffix(" -- --exact --include-ignored").expect(offered);
    let text = command::stdout(&command::run_test(name, "SQUALL_REPLAY", run));
    assert!(text.contains("1 failed") && text.contains("same run as stored: digest"), "{text}");
    // The CLI cannot run this system, so it suggests the test command too.
    let refused = command::done(directory.path(), &format!("replay {run}"));
    assert!(command::stderr(&refused).contains(offered), "{}", command::stderr(&refused));
}

/// Derives a duration from every common source of nondeterminism.
fn from_time_and_randomness() -> u64 {
    let order = (0..9).map(|key| (key, ())).collect::<HashMap<u64, ()>>();
    let first = order.into_keys().next().expect("nine keys");
    let nanos = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").subsec_nanos();
    let began = Instant::now();
    let elapsed = u64::try_from(began.elapsed().as_nanos()).expect("a short time");
    1 + (first + u64::from(nanos) / 50 + elapsed + rand::random_range(0..9) + fastrand::u64(0..9)) % 20
}

#[test]
fn software_that_asks_for_time_and_randomness_runs_the_same_again() {
    let store = || Store { duration_ms: Some(from_time_and_randomness), ..Store::default() };
    for simulator in [Simulator::Turmoil, Simulator::Tokio] {
        let digest = |seed| short_trial(store).simulator(simulator).seed(seed).run().digest;
        let first = digest(1);
        for other in [2, 3] {
            assert_ne!(digest(other), first);
            assert_eq!(digest(1), first);
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_valid_system_that_differs_from_run_to_run_is_reported() {
    let directory = command::directory();
    let store = || Store { duration_ms: Some(never_the_same), ..Store::default() };
    let message = failure(|| short_trial(store).results(directory.path()).assert_valid());
    assert!(message.starts_with("not deterministic"), "{message}");
    assert!(Path::new(line(&message, "report:")).exists(), "{message}");
}

#[test]
fn an_empty_list_may_stand_for_an_absent_key() {
    short_trial(|| Store { returns_empty: true, ..Store::default() }).assert_valid();
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_correct_system_of_one_server_survives_all_faults() {
    // Most host faults act on sockets and files, which this store does not use. The `effects` tests cover them.
    short_trial(Store::default)
        .simulator(Simulator::Turmoil)
        .nemesis("all")
        .duration(Duration::from_secs(3))
        .seeds(0..40)
        .assert_valid();
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_socket_of_tokio_under_turmoil_is_named_as_the_mistake() {
    let directory = command::directory();
    let trial =
        short_trial(|| Store { opens_socket: true, ..Store::default() }).simulator(Simulator::Turmoil);
    let message = failure(|| trial.results(directory.path()).assert_valid());
    assert!(message.starts_with("unknown") && message.contains("turmoil"), "{message}");
}

#[test]
fn a_socket_of_turmoil_selects_its_simulator() {
    let trial = short_trial(|| Store { opens_socket_of_turmoil: true, ..Store::default() });
    assert_eq!(trial.run().violations, []);
    let message = &trial.simulator(Simulator::Tokio).run().remarks[0];
    assert!(
        message.starts_with("setup error: n1 panicked") && message.contains("Simulator::Turmoil"),
        "{message}"
    );
}

#[test]
fn a_named_fault_that_turmoil_lacks_is_not_tested() {
    const NAME: &str = "rust::systems::a_named_fault_that_turmoil_lacks_is_not_tested";
    let trial = || short_trial(|| Store { opens_socket_of_turmoil: true, ..Store::default() }).seed(0);
    if std::env::var_os("SQUALL_SEED").is_some() {
        return trial().nemesis("crash,pause").assert_valid();
    }
    let reason = "cannot happen to 1 server in turmoil mode";
    let remarks = trial().nemesis("crash,pause").run().remarks;
    assert_eq!(remarks, [format!("not tested: the fault pause, because it {reason}")]);
    let output = command::run_test(NAME, "SQUALL_SEED", "0");
    let warning =
        format!("warning: not tested: the fault pause is selected, but {reason}; a trial on tokio::net");
    assert!(command::stderr(&output).contains(&warning), "{output:?}");
    assert!(command::stdout(&output).contains("vacuous: no seed tested the fault pause"), "{output:?}");
    let refusal = failure(|| trial().nemesis("pause").assert_valid());
    assert!(refusal.contains("(mode: turmoil, servers: 1)"), "{refusal}");
}

#[test]
fn a_crash_loses_unsynced_writes_only_if_a_disk_is_simulated() {
    let losses = |simulator| {
        let trial = |seed| short_trial(Store::default).simulator(simulator).nemesis("crash").seed(seed);
        (0..4).filter(|seed| trial(*seed).run().history_outline().contains("unsynced")).count()
    };
    assert!(losses(Simulator::Turmoil) == 0 && losses(Simulator::Tokio) > 0);

    let directory = command::directory();
    let written = short_trial(|| Store { forgets: true, ..Store::default() }).simulator(Simulator::Turmoil);
    let written = written.plan_text("at 100ms: crash n1 losing unsynced for 100ms").repeated_seeds(0);
    let message = failure(|| written.results(directory.path()).assert_valid());
    let page = page::embedded(&std::fs::read_to_string(line(&message, "report:")).expect("a stored report"));
    let description = page["faults"][0]["description"].as_str().expect("a fault");
    assert!(description.starts_with("n1 crashes, and is down"), "{description}");
}

#[test]
fn a_workload_can_draw_with_rand() {
    let draw = |key| squall::workloads::Decide::new(key).at("test", &[]).random_range(0.0..1.0_f64).to_bits();
    assert!(draw(1) == draw(1) && draw(1) != draw(2));
}

#[test]
fn clients_find_the_leader() {
    let failed = |hint: fn() -> Option<String>| {
        let trial = short_trial(move || Store { hint: Some(hint), ..Store::default() });
        trial.assert_valid();
        trial.run().operations.fail
    };
    let (without_hint, with_hint) = (failed(|| None), failed(|| Some("n2".into())));
    assert!(with_hint > 0 && with_hint < without_hint, "{with_hint} and {without_hint}");
}

#[test]
fn the_log_and_the_state_of_a_node_are_recorded() {
    let events = |seed| {
        let trial = short_trial(|| Store { logs: true, ..Store::default() }).simulator(Simulator::Tokio);
        let outcome = trial.seed(seed).run();
        outcome
            .node_events
            .into_iter()
            .map(|event| (event.what.kind().to_owned(), event.what.detail()))
            .collect::<Vec<_>>()
    };
    let first = events(1);
    let logged = "INFO all::rust::systems: start{boot=0 term=2}: listens port=7 (tests/rust/systems.rs:";
    assert!(first[0].0 == "log" && first[0].1.starts_with(logged), "{first:?}");
    assert!(first[1].0 == "show" && first[1].1.starts_with("lot = "), "{first:?}");
    assert_eq!(first.len(), 2, "{first:?}");
    assert_eq!(events(1), first);
    assert_ne!(events(2), first);
    let digest = |logs| short_trial(move || Store { logs, ..Store::default() }).run().digest;
    assert_eq!(digest(true), digest(false), "a new log statement changes no run");
}

/// Three nodes that each keep their name in a file. Clients use a [`Store`].
#[derive(Debug, Default)]
struct Replicas {
    store: Store,
    /// True if a node exits when its file is corrupt. Otherwise it keeps running.
    checks_its_file: bool,
    /// The contents of each node's file when the node last started.
    files: RefCell<BTreeMap<NodeName, Vec<u8>>>,
}

impl System for Replicas {
    type Client = Store;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(3)
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Result<(), Box<dyn std::error::Error>> {
        if context.boot == 0 {
            fs::write("file", "the same").await?;
            fs::File::open("file").await?.sync_all().await?;
            fs::File::open(".").await?.sync_all().await?;
        }
        let file = fs::read("file").await?;
        let is_wrong = file != b"the same";
        tracing::info!(is_wrong, "has read its file");
        self.files.borrow_mut().insert(context.node, file);
        if is_wrong && self.checks_its_file {
            return Err("the file is corrupt".into());
        }
        std::future::pending().await
    }

    async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<Store, OpError> {
        Ok(self.store.clone())
    }

    fn role(&self, node: &NodeName) -> Option<Cow<'static, str>> {
        Some(if node.as_str() == "n1" { "leader" } else { "witness" }.into())
    }

    fn contents(&self, node: &NodeName) -> Option<String> {
        Some(self.files.borrow().get(node)?.escape_ascii().to_string())
    }
}

fn corrupt_replicas(checks_its_file: bool) -> Trial<impl SystemUnderTest<KeyValue>, KeyValue> {
    let replicas = move || Replicas { checks_its_file, ..Replicas::default() };
    trial(replicas, append(1))
        .nemesis("bit-flip")
        .duration(Duration::from_millis(1_500))
        .seeds(0..8)
        .shrink_limit(Duration::ZERO)
}

#[test]
fn a_server_with_corrupt_data_may_exit() {
    corrupt_replicas(true).assert_valid();
    let events = corrupt_replicas(true).run().node_events;
    assert!(events.iter().any(|event| event.what.detail().contains("its disk was corrupted")), "{events:?}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_contents_of_replicas_are_compared_and_the_report_has_their_logs_and_roles() {
    let directory = command::directory();
    let message = failure(|| corrupt_replicas(false).results(directory.path()).assert_valid());
    assert!(message.contains("has diverged replicas") && message.contains(" has `the same`"), "{message}");
    let page = std::fs::read_to_string(line(&message, "report:")).expect("a stored report");
    let report = page::embedded(&page).to_string();
    assert!(
        report.contains("has read its file is_wrong=true") && report.contains("becomes witness"),
        "{report}"
    );
}

#[test]
fn only_replicated_user_systems_can_survive_corruption() {
    let message = failure(|| drop(short_trial(Store::default).survives("wipe")));
    assert_eq!(message, "only three servers or more can survive wipe");
    let message = failure(|| drop(trial(squall::paxos(3), append(1)).survives("wipe")));
    assert!(message.ends_with("not for mode paxos: remove it"), "{message}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn commands_search_shrink_and_explain_on_hosts() {
    const NAME: &str = "rust::systems::commands_search_shrink_and_explain_on_hosts";
    if std::env::var_os("SQUALL_COMMAND").is_some() {
        return corrupt_replicas(false).assert_valid();
    }
    let directory = command::directory();
    let results = directory.path().display();
    let execute = |command: String| {
        let output = command::run_test(NAME, "SQUALL_COMMAND", &command);
        command::stderr(&output) + &command::stdout(&output)
    };
    let searched =
        execute(format!("soak --guided --nemesis process --seeds 0..24 --json --results {results}"));
    assert!(searched.contains(r#""runs":24,"corpus":"#) && !searched.contains(r#""states":0"#), "{searched}");
    assert!(!searched.contains("promise-sent"), "only the built-in cluster has such events: {searched}");
    execute(format!("run --seed 0 --shrink 0s --results {results}"));
    let shrunk = execute(format!("shrink {results}/latest"));
    assert!(shrunk.contains("1 fault"), "{shrunk}");
    let explained = execute(format!("explain {results}/latest"));
    assert!(explained.contains("bit-flip") || explained.contains("flips"), "{explained}");
}
