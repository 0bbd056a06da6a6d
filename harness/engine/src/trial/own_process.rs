//! A node or the clients of a Rust system in a process of their own, which is the program of the test, started again.
//!
//! That process is an ordinary program with an ordinary runtime. It is simulated from outside, like any server.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;
use std::{env, fs, panic, process, thread};

use serde::{Deserialize, Serialize};
use squall_checker::{ProcessId, Spec};
use squall_workloads::{Client, OpError};
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio::task::{LocalSet, spawn_local};

use super::planted_bug::switch_on_everywhere;
use crate::system::{NodeContext, NodeName, System};

/// The environment variable that has the [`Assignment`] of a process.
pub const ASSIGNMENT_VARIABLE: &str = "SQUALL_ASSIGNMENT";
/// The beginning of a line with an [`Answer`]. The test and the software may print other lines.
pub const ANSWER_MARK: &str = "squall answers ";
/// The temporary directory of a node, which is a symbolic link. Before the trial it does not exist, and its name explains the error.
const TEMPORARY_LINK: &str = "/dev/shm/only-in-the-closure-of-the-trial";
/// The directories to which it leads: that with the files of the node, and one that is empty at each start.
const DURABLE: &str = "/tmp/squall";
const EMPTY: &str = "/dev/shm/squall-empty";

/// The status of a process that has panicked.
const PANIC_STATUS: i32 = 101;

/// The work of one process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Assignment {
    /// The number of earlier trials with processes in the test.
    pub trial: u32,
    /// The key of the run.
    pub key: u64,
    /// The planted bugs that are switched on.
    pub bugs: Vec<String>,
    /// The index of the node that the process is, or that its clients ask.
    pub node: usize,
    pub role: Role,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Role {
    /// The node itself, after so many earlier starts.
    Node { boot: u64 },
    /// The clients of the node, which give an operation up after this time.
    Clients { timeout: Duration },
}

impl Role {
    /// Returns the value of `TMPDIR`.
    pub fn temporary_directory(self) -> &'static str {
        match self {
            Self::Node { .. } => TEMPORARY_LINK,
            Self::Clients { .. } => "/dev/shm",
        }
    }
}

/// The line by which the process of clients gets an operation.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request<Op> {
    pub id: u64,
    pub process: u64,
    pub op: Op,
}

/// The line by which it answers.
#[derive(Debug, Serialize, Deserialize)]
pub struct Answer<Ret> {
    pub id: u64,
    pub result: Result<Ret, SentError>,
}

/// An [`OpError`] on its way between processes.
#[derive(Debug, Serialize, Deserialize)]
pub struct SentError(#[serde(with = "OpErrorShape")] pub OpError);

#[derive(Serialize, Deserialize)]
#[serde(remote = "OpError")]
enum OpErrorShape {
    Definite(String),
    NotLeader(Option<String>),
    Refused(String),
    Indeterminate(String),
}

/// The facts about a system that a trial needs to run its nodes as processes.
#[derive(Clone, Debug)]
pub struct SystemOutline {
    pub names: Vec<String>,
    /// True if the system has a `probe` or a `settled` of its own.
    pub has_checks: bool,
}

impl Assignment {
    /// Returns the work of the current process; `None` if no trial has started it.
    pub fn of_this_process() -> Option<Self> {
        let text = env::var(ASSIGNMENT_VARIABLE).ok()?;
        Some(
            serde_json::from_str(&text)
                .unwrap_or_else(|error| panic!("only Squall sets {ASSIGNMENT_VARIABLE}: {error}")),
        )
    }

    /// Gives a node an empty temporary directory, for the system that a new trial creates to learn its nodes.
    pub fn prepare_trial(&self) {
        if let Role::Node { .. } = self.role {
            link_empty_directory(Path::new(EMPTY)).expect("a machine has temporary directories");
        }
    }

    /// Does the work, and ends the process if that ever ends.
    pub(super) fn carry_out<S: System<Client: Client<M>>, M: Spec>(
        &self,
        new_system: impl FnOnce() -> S,
    ) -> ! {
        // A runtime would survive the panic of a task.
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            print(info);
            process::exit(PANIC_STATUS);
        }));
        switch_on_everywhere(&self.bugs);
        squall_host::net::resolve_real_names();
        let system = Rc::new(self.construct(new_system).expect("a machine has temporary directories"));
        let runtime = Builder::new_current_thread().enable_all().build().expect("a machine has descriptors");
        let (index, nodes) = (self.node, system.nodes());
        let node = nodes[index].clone();
        LocalSet::new().block_on(&runtime, async {
            match self.role {
                Role::Clients { timeout } => serve_requests::<S, M>(system, node, timeout).await,
                Role::Node { boot } => {
                    squall_libc_shim::interrupt_allocations(|| RandomState::new().hash_one(()));
                    match system.serve(NodeContext { node, index, nodes, boot, key: self.key }).await {
                        // Its tasks go on.
                        Ok(()) => std::future::pending().await,
                        Err(error) => drop(writeln!(io::stderr(), "serve has ended with an error: {error}")),
                    }
                }
            }
        });
        process::exit(1)
    }

    /// Creates the system, which is equal in all processes of the run.
    ///
    /// A temporary directory that the constructor creates must have the same name after a crash, and the files of the node. So
    /// every later constructor gets an empty directory, and the paths that it keeps then lead to those of the first one.
    fn construct<S>(&self, new_system: impl FnOnce() -> S) -> io::Result<S> {
        let create = || {
            let run = squall_libc_shim::Run::enter(self.key);
            fastrand::seed(self.key);
            let system = new_system();
            drop(run);
            fastrand::seed(RandomState::new().hash_one(()));
            system
        };
        let durable = Path::new(DURABLE);
        let Role::Node { .. } = self.role else { return Ok(create()) };
        if durable.exists() {
            link_empty_directory(Path::new(EMPTY))?;
            let system = create();
            return link_temporary_directory(durable).map(|()| system);
        }
        link_empty_directory(durable)?;
        let system = create();
        sync_all_below(durable)?;
        fs::File::open("/tmp")?.sync_all().map(|()| system)
    }
}

fn link_empty_directory(target: &Path) -> io::Result<()> {
    let _ = fs::remove_dir_all(target);
    fs::create_dir_all(target)?;
    link_temporary_directory(target)
}

fn link_temporary_directory(target: &Path) -> io::Result<()> {
    let _ = fs::remove_file(TEMPORARY_LINK);
    #[expect(deprecated, reason = "only this function exists on every platform")]
    fs::soft_link(target, TEMPORARY_LINK)
}

/// Makes a directory durable, with everything in it.
fn sync_all_below(directory: &Path) -> io::Result<()> {
    let mut paths = vec![directory.to_owned()];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(&path)?.flatten().map(|entry| entry.path()));
        }
        fs::File::open(path)?.sync_all()?;
    }
    Ok(())
}

/// Carries out the operations on standard input. A process of the history keeps its connection until an error.
async fn serve_requests<S: System<Client: Client<M>>, M: Spec>(
    system: Rc<S>,
    node: NodeName,
    timeout: Duration,
) {
    let (sender, mut lines) = mpsc::unbounded_channel();
    thread::spawn(move || io::stdin().lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    let connections = Rc::new(RefCell::new(BTreeMap::<u64, S::Client>::new()));
    while let Some(line) = lines.recv().await {
        let Request { id, process, op } =
            serde_json::from_str::<Request<M::Op>>(&line).expect("an operation is read as it was written");
        let (system, node, connections) = (Rc::clone(&system), node.clone(), Rc::clone(&connections));
        let attempt = async move {
            let kept = connections.borrow_mut().remove(&process);
            let mut client = match kept {
                Some(client) => client,
                None => system
                    .connect(node, ProcessId(process))
                    .await
                    .map_err(|error| OpError::definite(error.message()))?,
            };
            let result = client.invoke(op).await;
            if matches!(result, Ok(_) | Err(OpError::Refused(_))) {
                connections.borrow_mut().insert(process, client);
            }
            result
        };
        spawn_local(async move {
            let result = tokio::time::timeout(timeout, attempt).await;
            let result = result.unwrap_or_else(|_| Err(OpError::Indeterminate("timed out".into())));
            let line = serde_json::to_string(&Answer { id, result: result.map_err(SentError) });
            let _ = writeln!(io::stdout(), "\n{ANSWER_MARK}{}", line.expect("a result is JSON"));
        });
    }
}
