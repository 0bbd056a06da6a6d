//! The trait that connects a user's own system with the simulation.

use std::borrow::Cow;
use std::cell::Cell;
use std::error::Error;
use std::fmt;
use std::future::Future;
use std::rc::Rc;
use std::sync::LazyLock;

use rand::SeedableRng;
use rand::rngs::StdRng;
use squall_checker::{ProcessId, Violation};
use squall_workloads::{Decide, OpError};

use crate::facts::Happening;
use crate::sim::NodeLog;

/// The name of a node, which is also its host name in the simulation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeName(Rc<str>);

impl NodeName {
    /// Creates the name of a node from a text, such as `n1`.
    pub fn new(name: &str) -> Self {
        Self(name.into())
    }

    /// Returns `count` names of nodes: `n1`, `n2` and so on.
    pub fn numbered(count: u32) -> Vec<Self> {
        (1..=count).map(|number| Self::new(&format!("n{number}"))).collect()
    }

    /// Returns the name of the node as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The identity of a node, which its software gets at every start.
#[derive(Clone, Debug)]
pub struct NodeContext {
    /// The name of the node that starts.
    pub node: NodeName,
    /// The index of the node in `nodes`, from 0.
    pub index: usize,
    /// The names of all nodes of the system.
    pub nodes: Vec<NodeName>,
    /// The number of earlier starts of this node; 0 at the first start.
    pub boot: u64,
    /// The key of random decisions in the run.
    pub(crate) key: u64,
}

impl NodeContext {
    /// Returns a generator of random numbers for this start of the node. They depend only on the plan of the run.
    pub fn rng(&self) -> StdRng {
        let seed = Decide::new(self.key).at("node.rng", &[self.index as u64, self.boot]).u64();
        StdRng::seed_from_u64(seed)
    }

    /// Records a value of the node's state, such as `context.show("k0", value)`. The report lists it among the events of the
    /// node, with the lines that it logs with `tracing`.
    ///
    /// Nothing is recorded under turmoil.
    pub fn show(&self, name: &str, value: impl fmt::Display) {
        NodeLog::add(Happening::Show { name: name.into(), value: value.to_string() });
    }
}

thread_local! {
    /// True if the last check of a system was one that it has left out.
    static WAS_DEFAULT: Cell<bool> = const { Cell::new(false) };
}

/// Calls `probe` or `settled` of a system. One that the system has written must not depend on the thread-local variables of nodes.
pub(crate) fn check<S: System>(check: impl FnOnce() -> Result<(), Violation>) -> Result<(), Violation> {
    /// The library that Cargo tests. Squall's own variables are made for several threads.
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

/// Returns true if a system has a `probe` or a `settled` of its own. This calls both.
pub(crate) fn has_checks<S: System>(system: &S) -> bool {
    let is_default = |_: Result<(), Violation>| WAS_DEFAULT.take();
    !(is_default(system.probe()) && is_default(system.settled()))
}

/// A distributed system that Squall can test. The [crate documentation](crate) has an example.
///
/// Every run creates a new instance, so that runs share no state. A crash of a node drops the future that
/// [`serve`](Self::serve) returned, with everything in it. The node's files survive, as
/// far as they were synced. So does everything in `self`.
///
/// On Linux each node has threads of its own, so nodes, clients and [`probe`](Self::probe) share no thread-local variables.
pub trait System: 'static {
    /// The connection of a client to a node. It implements [`Client`](squall_workloads::Client).
    type Client: 'static;

    /// Returns the names of all nodes. The order is the same at every call.
    fn nodes(&self) -> Vec<NodeName>;

    /// Runs the software of one node. Squall calls it at the start of the node and after every crash.
    ///
    /// An error or a panic ends the run as invalid, unless a fault of the node's disk explains it: see [`squall_host`].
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

    /// Returns the current role of a node. Faults such as `isolate leader` act on the node whose role is `leader`.
    fn role(&self, _node: &NodeName) -> Option<Cow<'static, str>> {
        None
    }

    /// Describes the data on a node that all replicas must have in common in the end. Squall compares the descriptions when all
    /// faults have ended and all operations are complete. It leaves out nodes that have ended because of a damaged disk.
    fn contents(&self, _node: &NodeName) -> Option<String> {
        None
    }

    /// Checks invariants inside the system. Squall calls it after every simulated millisecond.
    ///
    /// # Errors
    ///
    /// The broken invariant. The run is invalid.
    fn probe(&self) -> Result<(), Violation> {
        WAS_DEFAULT.set(true);
        Ok(())
    }

    /// Checks the final state, for example that all replicas are equal. Squall calls it when all faults have ended
    /// and all operations are complete.
    ///
    /// # Errors
    ///
    /// The difference from a valid final state. Squall repeats the call until the system has had time to recover;
    /// then the run is invalid.
    fn settled(&self) -> Result<(), Violation> {
        WAS_DEFAULT.set(true);
        Ok(())
    }
}
