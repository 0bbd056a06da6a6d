//! A system of sans-IO nodes, which a trial can test.

use std::any::Any;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use squall_model::node::{Micros, NodeId};
use squall_workloads::{Decide, Workload, network_shape};

use crate::sim::{Latency, ServerMachines, Timing, World, WorldConfig};
use crate::systems;
use crate::trial::RunningCluster;
use crate::trial::{
    OpOf, RetOf, RunContext, RunOptions, RunResult, RunSpec, RunnableSystem, Service, SimulatedThread,
    Simulator, run,
};

use super::client::{SansIoClients, Translation};
use super::host::{FailureMonitor, Host, HostConfig, StartNode};
use super::{Boot, Explorable, OperationOf, ResultOf, SansIoExploration, SansIoNode};

/// The default time between two ticks.
const TICK: Micros = Micros::from_millis(10);

/// A system of sans-IO nodes. [`sans_io`] creates it.
pub struct SansIo<N: SansIoNode> {
    nodes: u32,
    tick: Micros,
    has_ordered_links: bool,
    server_latency: Option<network_shape::Latency>,
    service: Service,
    machines: Option<Arc<dyn ServerMachines>>,
    guard: Option<Arc<dyn Fn() -> Box<dyn Any> + Send + Sync>>,
    start: StartNode<N>,
}

impl<N: SansIoNode> fmt::Debug for SansIo<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Driven").field("nodes", &self.nodes).field("tick", &self.tick).finish_non_exhaustive()
    }
}

/// Returns a system of sans-IO nodes for a [trial](SystemUnderTest). Squall calls `start` whenever a node starts.
///
/// `start` must not share state between nodes or runs. After a crash, a node recovers its state from [`Boot`].
///
/// # Panics
///
/// Panics if `nodes` is 0.
pub fn sans_io<N: SansIoNode>(
    nodes: u32,
    start: impl Fn(Boot<N::Record>) -> N + Send + Sync + 'static,
) -> SansIo<N> {
    assert!(nodes > 0, "a system needs at least one node");
    SansIo {
        nodes,
        tick: TICK,
        has_ordered_links: false,
        server_latency: None,
        service: Service::default(),
        machines: None,
        guard: None,
        start: Arc::new(start),
    }
}

impl<N: SansIoNode> SansIo<N> {
    /// Sets the tick interval, measured by each node's own clock. The default is 10 milliseconds.
    #[must_use]
    pub fn tick_ms(mut self, tick_ms: u64) -> Self {
        assert!(tick_ms > 0, "the tick interval must be positive");
        self.tick = Micros::from_millis(tick_ms);
        self
    }

    /// Connects the nodes with ordered, TCP-like links. Messages between two nodes arrive in order and at most once. A
    /// lost message is retransmitted and delays those behind it. Partitions and crashes break the connection: in-flight
    /// messages are lost, and [`SansIoNode::reconnected`] is called before the next message.
    #[must_use]
    pub fn ordered_links(mut self) -> Self {
        self.has_ordered_links = true;
        self
    }

    /// Overrides the latency between nodes. `None` keeps the plan's latency, which always applies to clients.
    #[must_use]
    #[doc(hidden)]
    pub fn server_latency(self, server_latency: Option<network_shape::Latency>) -> Self {
        Self { server_latency, ..self }
    }

    /// Restricts clients to the first `servers` nodes and makes nodes that are down reject requests. `start_max` is how
    /// long to wait for the first response; `None` keeps the default.
    #[must_use]
    #[doc(hidden)]
    pub fn serving(self, servers: u32, start_max: Option<std::time::Duration>) -> Self {
        Self {
            service: Service { servers: Some(servers), start_max, shows_crashes: true, ..self.service },
            ..self
        }
    }

    /// Exempts the last `spared` nodes from all faults.
    #[must_use]
    #[doc(hidden)]
    pub fn sparing(self, spared: u32) -> Self {
        Self { service: Service { spared, ..self.service }, ..self }
    }

    /// Sets the machines that execute the nodes' programs. The machines are used for a single run.
    #[must_use]
    #[doc(hidden)]
    pub fn with_machines(self, machines: Arc<dyn ServerMachines>) -> Self {
        Self { machines: Some(machines), ..self }
    }

    /// Calls `guard` on each run's thread before the run starts. The result is dropped on that thread after the nodes.
    #[must_use]
    #[doc(hidden)]
    pub fn guarded<G: 'static>(self, guard: impl Fn() -> G + Send + Sync + 'static) -> Self {
        Self { guard: Some(Arc::new(move || Box::new(guard()))), ..self }
    }

    /// Returns a builder for model checking these nodes. It explores every interleaving of a few operations and checks
    /// that each history is linearizable with respect to `spec`.
    ///
    /// Messages may be reordered, duplicated or lost. A tick counts as a fault, and so does a crash, which loses all
    /// unsynced records. Time does not advance, and [`Io::random`](super::Io::random) returns a fixed sequence.
    pub fn explore(&self, spec: N::Spec) -> SansIoExploration<N>
    where
        N: Explorable,
    {
        let hosts = (1..=self.nodes).map(|id| self.host(NodeId(id), self.nodes, Decide::new(0)));
        SansIoExploration::new(spec, hosts.collect())
    }

    /// Runs a plan for a workload whose operation and result types differ from the nodes' types. This lets one node
    /// type serve many workloads, so that its simulation is compiled only once.
    #[doc(hidden)]
    pub fn run_translated<W: Workload + Clone>(
        &self,
        workload: &W,
        plan: &RunSpec<W::Step>,
        context: &RunContext,
        request: fn(OpOf<W>) -> OperationOf<N>,
        result: fn(ResultOf<N>) -> RetOf<W>,
    ) -> RunResult {
        let nodes = &|| (1..=plan.config.nodes).map(|node| format!("n{node}")).collect();
        SimulatedThread { key: plan.key, config: &plan.config, context, nodes }.run(Box::new(|| {
            let _guard = self.guard.as_ref().map(|guard| guard());
            squall_libc_shim::watch(true);
            let clients = plan.script.len() as u64;
            let world = self.world(&plan.without_script(), clients, context.options);
            let cluster = Rc::new(RunningCluster::new(Rc::new(world.into()), context.options.simulator));
            let translation = Translation::<N, W> { request, result };
            let connector =
                SansIoClients { cluster: Rc::clone(&cluster), clients, service: self.service, translation };
            run(cluster, Rc::new(connector), Rc::new(workload.clone()), plan, context)
        }))
    }

    fn host(&self, id: NodeId, nodes: u32, decide: Decide) -> HostConfig<N> {
        let (tick, has_ordered_links, start) = (self.tick, self.has_ordered_links, Arc::clone(&self.start));
        HostConfig { id, nodes, tick, has_ordered_links, decide, start }
    }

    fn world(&self, plan: &RunSpec<()>, clients: u64, options: RunOptions) -> World<Host<N>> {
        let Timing { key, latency_ms: (min_ms, max_ms), sync_ms } = plan.first_timing();
        let decide = Decide::new(key);
        let config = WorldConfig {
            latency: Latency { min_ms, max_ms },
            sync_ms,
            decide,
            trace: options.trace,
            has_connected_clients: true,
            has_ordered_links: self.has_ordered_links,
            has_flows: true,
            has_skewed_clocks: false,
        };
        let host = |id| self.host(id, plan.config.nodes, decide);
        let servers = (1..=plan.config.nodes).map(NodeId).map(|id| (id, host(id), Vec::new())).collect();
        let client = |index: u64| {
            let index = u32::try_from(index).expect("few clients");
            (NodeId(NodeId::FIRST_CLIENT + index), squall_checker::ProcessId(index.into()))
        };
        let mut world = World::new(
            config,
            servers,
            (0..clients).map(client).collect(),
            None,
            FailureMonitor(plan.config.names.clone()),
        );
        world.network.server_latency = self.server_latency;
        self.machines.iter().cloned().for_each(|machines| world.attach(machines));
        world
    }
}

impl<N: SansIoNode, W: Workload<Spec = N::Spec> + Clone> RunnableSystem<W> for SansIo<N> {
    fn mode(&self) -> String {
        systems::SANS_IO.name.into()
    }

    fn nodes(&self) -> u32 {
        self.nodes
    }

    fn can_have(&self, nodes: u32) -> bool {
        (1..=self.nodes).contains(&nodes)
    }

    fn run_spec(&self, workload: &W, plan: &RunSpec<W::Step>, context: &RunContext) -> RunResult {
        self.run_translated(workload, plan, context, |op| op, |ret| ret)
    }

    fn default_simulator(&self) -> Simulator {
        systems::SANS_IO.simulator
    }
}
