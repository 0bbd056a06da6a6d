//! The trait that a user's system implements to run in the simulation.

use std::any::{Any, TypeId};
use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::error::Error;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::LazyLock;
use std::task::{Context, Poll};

use rand::SeedableRng;
use rand::rngs::StdRng;
use squall_checker::{ProcessId, Violation};
use squall_workloads::{Decide, OpError};

use crate::facts::ServerEventKind;
use crate::sim::NodeLog;

/// The name of a node, which is also its host name in the simulation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeName(Rc<str>);

impl NodeName {
    /// Creates a node name from a string such as `n1`.
    pub fn new(name: &str) -> Self {
        Self(name.into())
    }

    /// Returns `count` node names: `n1`, `n2` and so on.
    pub fn numbered(count: u32) -> Vec<Self> {
        (1..=count).map(|number| Self::new(&format!("n{number}"))).collect()
    }

    /// Returns the node name as a string slice.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl AsRef<str> for NodeName {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A node's identity, passed to the node every time it boots.
#[derive(Clone, Debug)]
pub struct NodeContext {
    /// This node's name.
    pub node: NodeName,
    /// This node's index in `nodes`.
    pub index: usize,
    /// The names of all nodes of the system.
    pub nodes: Vec<NodeName>,
    /// How many times this node has booted before; 0 on the first boot.
    pub boot: u64,
    /// The hash key for the run's random decisions.
    pub(crate) key: u64,
    /// `None` in a node that runs as a process.
    pub(crate) values: Option<SharedValues>,
}

/// The values that the nodes and the scenario of one run share, one of each type.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedValues(Rc<RefCell<Vec<Rc<dyn Any>>>>);

// `NodeContext` has been released as unwind safe, and no user code runs while the list is borrowed.
impl std::panic::UnwindSafe for SharedValues {}
impl std::panic::RefUnwindSafe for SharedValues {}

impl SharedValues {
    pub(crate) const UNAVAILABLE: &str = "only a System without .as_processes() shares values with its nodes";

    pub(crate) fn get<T: Default + 'static>(&self) -> Rc<T> {
        let known = self.0.borrow().iter().find_map(|value| Rc::clone(value).downcast().ok());
        known.unwrap_or_else(|| {
            let value = Rc::<T>::default();
            self.0.borrow_mut().push(Rc::clone(&value) as _);
            value
        })
    }
}

impl NodeContext {
    /// Returns this run's value of type `T`, which all nodes and the scenario share and which outlasts crashes. Use it
    /// to observe nodes, as in `context.shared::<RefCell<Vec<u8>>>()`.
    ///
    /// # Panics
    ///
    /// Panics if the node runs as a process.
    #[track_caller]
    pub fn shared<T: Default + 'static>(&self) -> Rc<T> {
        self.values.as_ref().expect(SharedValues::UNAVAILABLE).get()
    }

    /// Returns a random number generator for this boot of the node. Its output depends only on the run's plan.
    pub fn rng(&self) -> StdRng {
        let seed = Decide::new(self.key).at("node.rng", &[self.index as u64, self.boot]).u64();
        StdRng::seed_from_u64(seed)
    }

    /// Records a state variable, as in `context.show("k0", value)`. The report lists it among the node's events,
    /// alongside its `tracing` output.
    ///
    /// Nothing is recorded under turmoil.
    pub fn show(&self, name: &str, value: impl fmt::Display) {
        NodeLog::add(ServerEventKind::Show { name: name.into(), value: value.to_string() });
    }
}

thread_local! {
    /// True if the last `probe` or `settled` call ran the trait's default implementation.
    static WAS_DEFAULT: Cell<bool> = const { Cell::new(false) };
}

/// Calls a system's `probe` or `settled`. A user-defined check must not depend on the nodes' thread-local variables.
pub(crate) fn check<S: System>(check: impl FnOnce() -> Result<(), Violation>) -> Result<(), Violation> {
    /// The crate under test. Squall itself is excluded, since its thread-locals are designed for multiple threads.
    static PACKAGE: LazyLock<String> = LazyLock::new(|| {
        std::env::var("CARGO_PKG_NAME")
            .ok()
            .filter(|name| name != "squall")
            .unwrap_or_default()
            .replace('-', "_")
    });
    let result = check();
    if !WAS_DEFAULT.take() {
        let own = std::any::type_name::<S>().split(':').next().unwrap_or_default();
        squall_libc_shim::notice_thread_locals([own, &PACKAGE]);
    }
    result
}

/// Returns true if the system overrides `probe` or `settled`. Detects this by calling them.
pub(crate) fn has_checks<S: System>(system: &S) -> bool {
    let is_default = |_: Result<(), Violation>| WAS_DEFAULT.take();
    !(is_default(system.probe()) && is_default(system.settled()))
}

/// The future of the default `one_time_setup`.
struct NoSetup;

impl Future for NoSetup {
    type Output = Result<(), Box<dyn Error>>;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        Poll::Ready(Ok(()))
    }
}

/// Returns true if the system overrides `one_time_setup`, without calling it.
pub(crate) fn has_setup<S: System>() -> bool {
    fn future_type<S, F: 'static>(_: fn(Rc<S>) -> F) -> TypeId {
        TypeId::of::<F>()
    }
    future_type(S::one_time_setup) != TypeId::of::<NoSetup>()
}

/// A distributed system that Squall can test. The [crate documentation](crate) has an example.
///
/// Every run creates a new instance, so runs share no state. When a node crashes, the future returned by
/// [`serve`](Self::serve) is dropped along with everything it owns. The node's synced file data survives, as does
/// everything in `self`.
///
/// On Linux, each node runs on its own threads, so nodes, clients and [`probe`](Self::probe) do not share thread-local
/// variables.
pub trait System: 'static {
    /// A client's connection to a node. Must implement [`Client`](squall_workloads::Client).
    type Client: 'static;

    /// Returns the names of all nodes, always in the same order.
    fn nodes(&self) -> Vec<NodeName>;

    /// Returns the nodes that the run must wait for, because they are clients and have not returned.
    #[doc(hidden)]
    fn unfinished_named_clients(&self) -> Vec<NodeName> {
        Vec::new()
    }

    /// Runs one node. Squall calls this when the node first boots and again after every crash.
    ///
    /// An error or panic makes the run invalid, unless a disk fault on the node explains it. See [`squall_host`].
    fn serve(
        self: Rc<Self>,
        context: NodeContext,
    ) -> impl Future<Output = Result<(), Box<dyn Error>>> + 'static;

    /// Connects a client to a node.
    ///
    /// `process` identifies the client in the history. After an operation with an unknown outcome, a client
    /// continues as a new process with a new connection.
    ///
    /// A system that is tested [without clients](squall_workloads::none) has `type Client = ();` and leaves this method out.
    fn connect(
        self: Rc<Self>,
        node: NodeName,
        process: ProcessId,
    ) -> impl Future<Output = Result<Self::Client, OpError>> + 'static {
        async move { panic!("{process:?} cannot connect to {node}, because the system has no method `connect`") }
    }

    /// Prepares the running cluster once per run, for example by creating a table. It runs on a client's host, before
    /// any client connects and before the first fault, and is not part of the history.
    ///
    /// # Errors
    ///
    /// The nodes may not be ready yet, so Squall calls it again after an error. If it has not succeeded within the
    /// trial's start timeout, the verdict is unknown.
    fn one_time_setup(self: Rc<Self>) -> impl Future<Output = Result<(), Box<dyn Error>>> + 'static {
        NoSetup
    }

    /// Returns the current role of a node. Faults such as `isolate leader` act on the node whose role is `leader`.
    fn role(&self, _node: &NodeName) -> Option<Cow<'static, str>> {
        None
    }

    /// Describes the data on a node that all replicas must eventually agree on. Squall compares the descriptions once
    /// all faults have ended and all operations have completed, skipping nodes that exited because of disk corruption.
    fn contents(&self, _node: &NodeName) -> Option<String> {
        None
    }

    /// Checks invariants inside the system. Squall calls it after every simulated millisecond.
    ///
    /// # Errors
    ///
    /// Returns the violated invariant, which makes the run invalid.
    fn probe(&self) -> Result<(), Violation> {
        WAS_DEFAULT.set(true);
        Ok(())
    }

    /// Checks the final state, for example that all replicas are equal. Squall calls it when all faults have ended
    /// and all operations are complete.
    ///
    /// # Errors
    ///
    /// Returns what is wrong with the final state. Squall retries until the recovery time limit expires, and then marks
    /// the run invalid.
    fn settled(&self) -> Result<(), Violation> {
        WAS_DEFAULT.set(true);
        Ok(())
    }
}
