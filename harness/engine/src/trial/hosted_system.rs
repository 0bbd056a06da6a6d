//! The interface between a run and the system that it tests.
//!
//! Every [`System`] implements this interface. The built-in cluster implements it directly, because a run also controls
//! the cluster's simulated world. Code that uses `dyn HostedSystem` is compiled once rather than per system and
//! workload.

use std::any::Any;
use std::borrow::Cow;
use std::cell::RefCell;
use std::future::Future;
use std::rc::Rc;

use squall_checker::{CheckKind, ProcessId, Violation, ViolationKind};
use squall_model::node::Micros;
use squall_workloads::OpError;

use crate::facts::Finding;
use crate::sim::{HostFuture, SimulatedWorld, first_difference};
use crate::system::{NodeContext, NodeName, System, check, has_setup};

/// The interface through which a run controls the servers under test.
pub(crate) trait HostedSystem: Any {
    /// Returns the names of all nodes of the system.
    fn nodes(&self) -> Vec<NodeName>;

    /// Returns the named clients that have not returned.
    fn running_clients(&self) -> Vec<NodeName> {
        Vec::new()
    }

    /// Returns the future that runs the software of one node under turmoil.
    fn serve(self: Rc<Self>, context: NodeContext) -> HostFuture;

    /// Returns true if the system has a [`setup`](Self::setup).
    fn has_setup(&self) -> bool {
        false
    }

    /// Makes one attempt at the system's one-time setup.
    fn setup(self: Rc<Self>) -> HostFuture {
        unreachable!("the system has no setup");
    }

    /// Checks the system's internal invariants and returns the first violation.
    fn probe(&self) -> Result<(), Vec<Finding>>;

    /// Checks the system's final state, for example that all replicas agree. `is_up` reports whether a server index is
    /// up.
    fn settled(&self, is_up: &dyn Fn(usize) -> bool) -> Result<(), Violation>;

    /// Returns a server's role, such as `leader`, in a user's system.
    fn role(&self, _node: &NodeName) -> Option<Cow<'static, str>> {
        None
    }

    /// Prepares the system for the next simulated millisecond.
    fn begin_step(&self, _now: Micros) {}

    /// Delivers messages to the clients and sends their requests, before the clients continue.
    fn before_clients(&self) {}

    /// Executes all servers for one simulated millisecond, under the event loop.
    fn run_servers(&self) {
        unreachable!("the event loop runs only state machines");
    }

    /// Returns the number of datagrams that turmoil has carried for the simulated world.
    fn turmoil_datagrams(&self) -> u64 {
        0
    }

    /// Returns the servers' simulated world. Without one, faults are injected through turmoil.
    fn world(&self) -> Option<Rc<RefCell<dyn SimulatedWorld>>> {
        None
    }
}

/// Which nodes serve clients, and how soon they must start serving.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Service {
    /// If set, only the first this many nodes serve clients.
    pub(crate) servers: Option<u32>,
    /// The time limit for the first response, or `None` for the default.
    pub(crate) start_max: Option<std::time::Duration>,
    /// True if a request to a server that is down is rejected immediately.
    pub(crate) shows_crashes: bool,
    /// The number of nodes at the end of the node list that are exempt from faults.
    pub(crate) spared: u32,
}

/// Connects clients to the nodes of a system.
pub(crate) trait ConnectClient: 'static {
    /// The connection of a client to the system.
    type Client: 'static;

    /// True if a client connects to another server after an error. Clients of the built-in cluster find the right server by
    /// themselves.
    const CHANGES_SERVER: bool = false;

    /// Returns which nodes serve clients, and the system's startup time limit.
    fn service(&self) -> Service {
        Service::default()
    }

    /// Connects a client to a node. `process` identifies the client in the history.
    fn connect(
        self: Rc<Self>,
        node: NodeName,
        process: ProcessId,
    ) -> impl Future<Output = Result<Self::Client, OpError>> + 'static;
}

impl<S: System> HostedSystem for S {
    fn nodes(&self) -> Vec<NodeName> {
        System::nodes(self)
    }

    fn running_clients(&self) -> Vec<NodeName> {
        self.unfinished_named_clients()
    }

    fn serve(self: Rc<Self>, context: NodeContext) -> HostFuture {
        Box::pin(System::serve(self, context))
    }

    fn has_setup(&self) -> bool {
        has_setup::<S>()
    }

    fn setup(self: Rc<Self>) -> HostFuture {
        Box::pin(self.one_time_setup())
    }

    fn probe(&self) -> Result<(), Vec<Finding>> {
        check::<S>(|| System::probe(self)).map_err(|violation| vec![violation.into()])
    }

    fn settled(&self, is_up: &dyn Fn(usize) -> bool) -> Result<(), Violation> {
        check::<S>(|| System::settled(self))?;
        let nodes = System::nodes(self);
        let running = nodes.iter().enumerate().filter(|(index, _)| is_up(*index));
        let contents: Vec<_> =
            running.filter_map(|(_, node)| Some((node.to_string(), self.contents(node)?))).collect();
        let Some(difference) = first_difference(&contents) else { return Ok(()) };
        let message = format!("after all faults had ended and all clients had stopped, {difference}");
        let steps = contents.iter().map(|(node, contents)| format!("{node}: {contents}")).collect();
        Err(Violation { steps, ..Violation::of(CheckKind::Settled, ViolationKind::ReplicasDiffer, message) })
    }

    fn role(&self, node: &NodeName) -> Option<Cow<'static, str>> {
        System::role(self, node)
    }
}

impl<S: System> ConnectClient for S {
    type Client = S::Client;

    const CHANGES_SERVER: bool = true;

    fn connect(
        self: Rc<Self>,
        node: NodeName,
        process: ProcessId,
    ) -> impl Future<Output = Result<S::Client, OpError>> + 'static {
        System::connect(self, node, process)
    }
}
