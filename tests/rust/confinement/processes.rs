//! Tests static variables. In a shared process they are reported as a likely cause of failure, and with `as_processes`
//! each node has its own.

use std::io::Write;
use std::sync::{LazyLock, Mutex, OnceLock, mpsc};
use std::time::Duration;
use std::{fs, thread};

use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{ProcessId, Value};
use squall::workloads::{Client, KeyValue, OpError};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::exits::failure;
use super::*;
use crate::common::needs::can_simulate_servers;

const REMEDY: &str = "add .as_processes() to the trial";

type Job = Box<dyn FnOnce() + Send>;

/// Spawns a worker thread, like a library with a global thread pool.
fn pool() -> mpsc::Sender<Job> {
    let (sender, jobs) = mpsc::channel::<Job>();
    thread::spawn(move || jobs.into_iter().for_each(|job| job()));
    sender
}

/// A list store whose log is written by a thread held in a static variable. Its node has a custom name.
struct Lists {
    directory: tempfile::TempDir,
    pool: &'static LazyLock<mpsc::Sender<Job>>,
}

pub(super) struct Session(pub(super) NodeName);

impl System for Lists {
    type Client = Session;

    fn nodes(&self) -> Vec<NodeName> {
        vec![NodeName::new("store")]
    }

    async fn serve(self: Rc<Self>, _: NodeContext) -> Served {
        let (path, listener) = (self.directory.path().join("log"), TcpListener::bind("0.0.0.0:7000").await?);
        let file = fs::File::options().create(true).append(true).open(&path)?;
        file.sync_all()?;
        loop {
            let mut stream = BufReader::new(listener.accept().await?.0);
            let Ok(Some(line)) = (&mut stream).lines().next_line().await else { continue };
            let (done, result) = tokio::sync::oneshot::channel();
            let (mut file, record) = (file.try_clone()?, line.contains(' ').then(|| format!("{line}\n")));
            let job = move || {
                let written = file.write_all(record.unwrap_or_default().as_bytes());
                drop(done.send(
                    written.and_then(|()| if squall::has_bug("no-sync") { Ok(()) } else { file.sync_data() }),
                ));
            };
            self.pool.send(Box::new(job)).expect("the thread lives");
            result.await??;
            let log = fs::read_to_string(&path)?;
            let list: Vec<_> =
                log.lines().filter_map(|record| record.strip_prefix(&format!("{line} "))).collect();
            let _ = stream.write_all(format!("{}\n", list.join(" ")).as_bytes()).await;
        }
    }

    async fn connect(self: Rc<Self>, node: NodeName, _: ProcessId) -> Result<Session, OpError> {
        Ok(Session(node))
    }
}

impl Client<KvSpec> for Session {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        let address =
            squall::host::net::lookup_host((self.0.as_str(), 7000)).await?.next().expect("an address");
        let mut stream = BufReader::new(TcpStream::connect(address).await.map_err(OpError::definite)?);
        let request = if let KvOp::Append { key, value } = &op {
            format!("{key} {value}\n")
        } else {
            format!("{}\n", op.key())
        };
        stream.write_all(request.as_bytes()).await?;
        let line = stream.lines().next_line().await?.ok_or(OpError::Indeterminate("closed".into()))?;
        let list = line.split_whitespace().map(str::parse).collect::<Result<Vec<i64>, _>>()?;
        Ok(if matches!(op, KvOp::Get { .. }) { KvRet::Value(Value::list(list)) } else { KvRet::Done })
    }
}

fn lists(pool: &'static LazyLock<mpsc::Sender<Job>>) -> Trial<impl SystemUnderTest<KeyValue>, KeyValue> {
    let system = move || Lists { directory: tempfile::tempdir().expect("a directory"), pool };
    trial(system, workloads::append(2))
        .mutants(&["no-sync"])
        .nemesis("lose-unsynced")
        .duration(Duration::from_secs(3))
        .seeds(0..2)
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_static_thread_works_in_processes_and_a_lost_write_is_found_there() {
    static POOL: LazyLock<mpsc::Sender<Job>> = LazyLock::new(pool);
    let short = || lists(&POOL).clients(4).duration(Duration::from_secs(1)).seeds(0..8);
    // The node processes also run this test, and must not start a simulation.
    let (right, wrong) = (short().as_processes(), short().bug("no-sync").as_processes());
    if !can_simulate_servers() {
        return;
    }
    right.seeds(0..1).repeated_seeds(1).assert_valid();
    let results = crate::common::command::directory();
    let message = super::exits::failure_in(results.path(), wrong);
    assert!(message.starts_with("invalid") && message.contains("had not synced it"), "{message}");
    let log = std::fs::read_to_string(results.path().join("latest/log.txt")).expect("a log");
    assert!(log.contains(" syncs ") && !log.contains("squall_libc_shim"), "{log}");
}

#[test]
fn a_static_thread_names_the_remedy_and_is_never_invalid() {
    static POOL: LazyLock<mpsc::Sender<Job>> = LazyLock::new(pool);
    if !is_alone() {
        return;
    }
    for seed in 0..3 {
        let message = failure(lists(&POOL).seed(seed));
        assert!(message.starts_with("unknown") && message.contains(REMEDY), "{message}");
    }
}

#[test]
fn a_static_variable_that_a_second_node_sets_again_names_the_remedy() {
    static INDEX: OnceLock<usize> = OnceLock::new();
    let outcome =
        servers(2, async |context: NodeContext| Ok(INDEX.set(context.index).expect("it is set once"))).run();
    assert!(
        unknown_reason(&outcome).contains("n2 panicked at 0 ms") && unknown_reason(&outcome).contains(REMEDY),
        "{:?}",
        outcome.remarks
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failure_names_the_static_variables_that_have_changed() {
    static A_LEADER: Mutex<Option<usize>> = Mutex::new(None);
    let message = failure(servers(2, async |context: NodeContext| {
        tokio::time::sleep(Duration::from_millis(10)).await;
        let leader = *A_LEADER.lock().expect("no panic").get_or_insert(context.index);
        Ok(assert_eq!(leader, context.index))
    }));
    assert!(message.contains("::A_LEADER") && message.contains(REMEDY), "{message}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_explanation_of_a_deadlock_names_both_places() {
    struct Blocked;
    fn forwards(locks: &[Mutex<()>; 2]) {
        let _first = locks[0].lock();
        thread::sleep(Duration::from_millis(10));
        drop(locks[1].lock());
    }
    fn backwards(locks: &[Mutex<()>; 2]) {
        let _second = locks[1].lock();
        thread::sleep(Duration::from_millis(10));
        drop(locks[0].lock());
    }
    impl System for Blocked {
        type Client = Session;

        fn nodes(&self) -> Vec<NodeName> {
            NodeName::numbered(1)
        }

        async fn serve(self: Rc<Self>, _: NodeContext) -> Served {
            let locks: std::sync::Arc<[Mutex<()>; 2]> = Default::default();
            for take in [forwards, backwards] {
                let locks = locks.clone();
                thread::spawn(move || take(&locks));
            }
            Ok(())
        }

        async fn connect(self: Rc<Self>, node: NodeName, _: ProcessId) -> Result<Session, OpError> {
            Ok(Session(node))
        }
    }
    let message = failure(
        trial(|| Blocked, workloads::append(1))
            .nemesis("none")
            .start_timeout(Duration::from_millis(1_500))
            .seed(0),
    );
    let places: Vec<_> =
        message.lines().filter_map(|line| line.split_once("on n1, a thread waits in ")).collect();
    assert!(matches!(&places[..], [(_, one), (_, other)] if one != other), "{message}");
}
