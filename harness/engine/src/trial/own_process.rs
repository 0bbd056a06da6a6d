//! Runs a Rust system's node or clients in a separate process by re-executing the test binary.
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

use super::planted_bug::enable_bugs_process_wide;
use crate::system::{NodeContext, NodeName, System};

/// The environment variable that contains a child process's [`Assignment`].
pub const ASSIGNMENT_VARIABLE: &str = squall_libc_shim::ASSIGNMENT_VARIABLE;
/// The prefix that distinguishes an [`Answer`] line from other output of the test or the software.
pub const ANSWER_MARK: &str = "squall answers ";
/// A node's temporary directory, as a symbolic link. It does not exist before the trial, and is named so that the
/// resulting error explains itself.
const TEMPORARY_LINK: &str = "/dev/shm/only-in-the-closure-of-the-trial";
/// The targets of `TEMPORARY_LINK`: the node's durable directory, and one that is empty on every boot.
const DURABLE: &str = "/tmp/squall-node";
const EMPTY: &str = "/dev/shm/squall-empty";
/// The working directory of a process whose sandbox cannot make that of the test writable.
const SUBSTITUTE_DIRECTORY: &str = "/squall/data";

/// The exit code of a process that panicked.
const PANIC_STATUS: i32 = 101;

/// Specifies what a re-executed test process should run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Assignment {
    /// The number of earlier multi-process trials in the same test.
    pub trial: u32,
    /// The hash key for the run's random decisions.
    pub key: u64,
    /// The enabled planted bugs.
    pub bugs: Vec<String>,
    /// The index of the node that this process runs, or that its clients connect to.
    pub node: usize,
    pub role: Role,
    /// The names of the real files in the test's working directory.
    pub real_files: Vec<String>,
    /// Parts of the messages of panics that the process may survive. Its own trial sets them.
    #[serde(skip)]
    pub allowed_panics: Vec<String>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Runs the node. `boot` is the number of earlier boots.
    Node { boot: u64 },
    /// Runs the node's clients, with the given operation timeout.
    Clients { timeout: Duration },
    /// Makes one attempt at the system's one-time setup.
    Setup,
}

impl Role {
    /// Returns the value of `TMPDIR`.
    pub fn temporary_directory(self) -> &'static str {
        match self {
            Self::Node { .. } => TEMPORARY_LINK,
            Self::Clients { .. } | Self::Setup => "/dev/shm",
        }
    }
}

/// An operation sent to the client process, as one line of JSON.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request<Op> {
    pub id: u64,
    pub process: u64,
    pub op: Op,
}

/// The client process's response to a request, as one line of JSON.
#[derive(Debug, Serialize, Deserialize)]
pub struct Answer<Ret> {
    pub id: u64,
    pub result: Result<Ret, SentError>,
}

/// A serializable [`OpError`], for sending between processes.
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

/// What a trial needs to know about a system to run its nodes as processes.
#[derive(Clone, Debug)]
pub struct SystemOutline {
    pub names: Vec<String>,
    /// True if the system overrides `probe` or `settled`.
    pub has_checks: bool,
    /// True if the system overrides `one_time_setup`.
    pub has_setup: bool,
    pub has_named_clients: bool,
}

impl Assignment {
    /// Returns the current process's assignment, or `None` if it was not spawned by a trial.
    pub fn of_this_process() -> Option<Self> {
        let text = env::var(ASSIGNMENT_VARIABLE).ok()?;
        Some(
            serde_json::from_str(&text)
                .unwrap_or_else(|error| panic!("only Squall sets {ASSIGNMENT_VARIABLE}: {error}")),
        )
    }

    /// Gives a node an empty temporary directory for the throwaway system that a new trial creates to list its nodes.
    pub fn prepare_trial(&self) {
        if let Role::Node { .. } = self.role {
            link_empty_directory(Path::new(EMPTY)).expect("a machine has temporary directories");
        }
    }

    /// Runs the assigned node or clients, and exits the process if they ever finish.
    pub(super) fn run_assigned<S: System<Client: Client<M>>, M: Spec>(
        &self,
        new_system: impl FnOnce() -> S,
    ) -> ! {
        // Exit on any panic, since the runtime would otherwise swallow panics in tasks.
        let (print, allowed) = (panic::take_hook(), self.allowed_panics.clone());
        panic::set_hook(Box::new(move |info| {
            print(info);
            if !allowed.iter().any(|text| info.to_string().contains(text)) {
                process::exit(PANIC_STATUS);
            }
        }));
        enable_bugs_process_wide(&self.bugs);
        squall_host::net::resolve_real_names();
        self.prepare_working_directory().expect("a machine has a data directory");
        let system = Rc::new(self.construct(new_system).expect("a machine has temporary directories"));
        let runtime = Builder::new_current_thread().enable_all().build().expect("a machine has descriptors");
        let (index, nodes) = (self.node, system.nodes());
        let node = nodes[index].clone();
        LocalSet::new().block_on(&runtime, async {
            match self.role {
                Role::Clients { timeout } => serve_requests::<S, M>(system, node, timeout).await,
                Role::Setup => match system.one_time_setup().await {
                    Ok(()) => process::exit(0),
                    Err(error) => drop(writeln!(io::stderr(), "one_time_setup returned an error: {error}")),
                },
                Role::Node { boot } => {
                    squall_libc_shim::interrupt_allocations(|| RandomState::new().hash_one(()));
                    match system
                        .serve(NodeContext { node, index, nodes, boot, key: self.key, values: None })
                        .await
                    {
                        // Keep the tasks that `serve` spawned running.
                        Ok(()) => std::future::pending().await,
                        Err(error) => drop(writeln!(io::stderr(), "serve returned an error: {error}")),
                    }
                }
            }
        });
        process::exit(1)
    }

    /// Makes the working directory behave as it does in the test's process: it is writable, and its real files can be
    /// opened but are not listed.
    fn prepare_working_directory(&self) -> io::Result<()> {
        if !squall_libc_shim::can_write_working_directory() {
            let real = env::current_dir()?;
            env::set_current_dir(SUBSTITUTE_DIRECTORY)?;
            for name in &self.real_files {
                // The link may remain from an earlier boot.
                #[expect(deprecated, reason = "only this function exists on every platform")]
                let _ = fs::soft_link(real.join(name), name);
            }
        }
        squall_libc_shim::hide_entries(&self.real_files);
        Ok(())
    }

    /// Constructs the system, identically in every process of the run.
    ///
    /// A temporary directory that the constructor creates must keep its name and contents across crashes. On later
    /// boots the constructor therefore runs against an empty directory, after which its paths are redirected to the
    /// directories from the first boot.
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

#[expect(clippy::disallowed_methods, reason = "this runs inside a simulated machine")]
fn link_empty_directory(target: &Path) -> io::Result<()> {
    let _ = fs::remove_dir_all(target);
    fs::create_dir_all(target)?;
    link_temporary_directory(target)
}

#[expect(clippy::disallowed_methods, reason = "this runs inside a simulated machine")]
fn link_temporary_directory(target: &Path) -> io::Result<()> {
    let _ = fs::remove_file(TEMPORARY_LINK);
    #[expect(deprecated, reason = "only this function exists on every platform")]
    fs::soft_link(target, TEMPORARY_LINK)
}

/// Recursively fsyncs a directory and its contents.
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

/// Executes the operations read from standard input. Each history process reuses its connection until an error occurs.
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
