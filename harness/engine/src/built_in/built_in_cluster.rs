//! The built-in cluster as a system under test. Each run creates fresh servers and a fresh simulated world.

use std::cell::RefCell;
use std::rc::Rc;

use squall_cluster::bugs::{Bugs, Mode};
use squall_cluster::client::{ClientConfig, ClientNode, Routing};
use squall_cluster::configuration::{Groups, Layout};
use squall_cluster::invariants::Monitors;
use squall_cluster::message::Message;
use squall_cluster::node::{Micros, NodeId};
use squall_cluster::paxos;
use squall_cluster::primary_backup::{self, PrimaryBackupConfig, PrimaryBackupHost, ViewRecord};
use squall_cluster::replica::{self, Replica, ReplicaConfig};
use squall_cluster::sharded;
use squall_cluster::single::{self, Single, SingleConfig};
use squall_cluster::situation::{RunningNode, RunningServers, Situation};
use squall_workloads::Decide;

use crate::nemesis::{PRIMARY_BACKUP_NODES_MIN, SHARD_GROUPS, SHARDED_NODES_MIN};
use crate::sim::{Latency, NewServer, Server, World, WorldConfig};
use crate::trial::{RunContext, RunOptions, RunResult, RunSettings, RunSpec, RunnableSystem, Simulator, run};

use super::cluster_clients::{ClientSettings, ClusterClients, bugs_on};
use super::request_mapping::RequestMapping;
use crate::trial::RunningCluster;

/// A cluster of Squall's built-in servers, defined by its mode and server count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuiltInCluster {
    mode: Mode,
    nodes: u32,
}

/// A function that copies a running cluster.
type CopyCluster = Box<dyn Fn() -> Option<Situation>>;

/// Returns a sharded cluster's layout, which assigns each group's replicas to hosts.
fn layout(hosts: &[NodeId], run: &RunSettings) -> Layout {
    if run.tuning.unreplicated {
        Layout::with_replicas(hosts, SHARD_GROUPS, 1)
    } else {
        Layout::spread(hosts, SHARD_GROUPS)
    }
}

/// Returns a replicated key-value store: Multi-Paxos over an odd number of replicas.
pub fn paxos(nodes: u32) -> BuiltInCluster {
    BuiltInCluster::new(Mode::Paxos, nodes)
}

/// Returns a key-value store on a single server, whose data survives crashes.
pub fn single() -> BuiltInCluster {
    BuiltInCluster::new(Mode::Single, 1)
}

/// Returns a key-value store with a primary and a backup. One of the nodes is the view service, and the others are
/// spares.
pub fn primary_backup(nodes: u32) -> BuiltInCluster {
    BuiltInCluster::new(Mode::PrimaryBackup, nodes)
}

/// Returns a sharded key-value store: a controller and three replicated groups, on `nodes` hosts.
pub fn sharded(nodes: u32) -> BuiltInCluster {
    BuiltInCluster::new(Mode::Sharded, nodes)
}

impl BuiltInCluster {
    /// Returns a cluster of `nodes` servers.
    ///
    /// # Panics
    ///
    /// Panics if the mode does not support this number of servers.
    pub fn new(mode: Mode, nodes: u32) -> Self {
        assert!(nodes > 0, "a cluster needs at least one server");
        assert!(mode != Mode::Single || nodes == 1, "mode single has one server, not {nodes}");
        assert!(
            mode != Mode::Sharded || nodes >= SHARDED_NODES_MIN,
            "mode sharded places groups of three on different hosts and cannot run on {nodes} nodes"
        );
        assert!(
            mode != Mode::PrimaryBackup || nodes >= PRIMARY_BACKUP_NODES_MIN,
            "mode primary-backup has a view service and at least two servers, not {nodes} nodes"
        );
        Self { mode, nodes }
    }

    /// Returns the address, configuration and initial records of each server.
    fn servers<N: ServerSetup>(&self, run: &RunSettings) -> Vec<NewServer<N>> {
        let ids = self.ids();
        let server = |id: &NodeId| {
            let config = N::configure(*id, &ids, bugs_on(&run.bugs, *id), run);
            let records = N::initial_records(&config);
            (*id, config, records)
        };
        ids.iter().map(server).collect()
    }

    /// Creates a simulated world with these servers and clients.
    fn world<N: ServerSetup>(
        &self,
        servers: Vec<NewServer<N>>,
        plan: &RunSpec<()>,
        clients: &ClientSettings,
        options: RunOptions,
    ) -> World<N> {
        let config = &plan.config;
        let ids = self.ids();
        let config = WorldConfig {
            has_skewed_clocks: true,
            latency: Latency { min_ms: config.latency_min_ms, max_ms: config.latency_max_ms },
            sync_ms: (config.sync_min_ms, config.sync_max_ms),
            decide: Decide::new(plan.key),
            trace: options.trace,
            has_connected_clients: false,
            has_ordered_links: false,
            has_flows: false,
        };
        let client_configs =
            (0..clients.count).map(|client| with_address(clients.config(client, 0, ids.len())));
        let administrator =
            self.administrator(clients, &plan.config).map(|(config, groups)| (with_address(config), groups));
        World::new(config, servers, client_configs.collect(), administrator, N::monitors(&ids, &plan.config))
    }

    /// Creates the servers and clients of a run. The servers have the type `N`.
    fn create<N: ServerSetup>(
        &self,
        plan: &RunSpec<()>,
        clients: &ClientSettings,
        options: RunOptions,
        mode: fn(Vec<RunningNode<N>>) -> RunningServers,
    ) -> (RunningCluster<ClientNode>, CopyCluster) {
        let world = self.world::<N>(self.servers::<N>(&plan.config), plan, clients, options);
        let world = Rc::new(RefCell::new(world));
        let cluster = RunningCluster::new(Rc::clone(&world), options.simulator);
        let copy = move || {
            let copy = world.borrow().copy()?;
            Some(Situation {
                servers: mode(copy.servers),
                clients: copy.clients,
                messages: copy.messages,
                monitors: copy.monitors,
                history: Vec::new(),
            })
        };
        (cluster, Box::new(copy))
    }

    /// Starts the servers and clients of a run. This function is not generic, so that the simulation of each mode is
    /// compiled once, in this crate.
    fn start(
        &self,
        plan: &RunSpec<()>,
        clients: &ClientSettings,
        options: RunOptions,
    ) -> (RunningCluster<ClientNode>, CopyCluster) {
        assert_eq!(plan.config.nodes, self.nodes, "the plan has as many servers as the cluster");
        match self.mode {
            Mode::Single => self.create::<Single>(plan, clients, options, RunningServers::Single),
            Mode::Paxos => self.create::<Replica>(plan, clients, options, RunningServers::Paxos),
            Mode::PrimaryBackup => {
                self.create::<PrimaryBackupHost>(plan, clients, options, RunningServers::PrimaryBackup)
            }
            Mode::Sharded => {
                self.create::<sharded::host::Host>(plan, clients, options, RunningServers::Sharded)
            }
        }
    }

    /// Runs a plan. If the run stops at the end of its schedule, also returns a copy of the final cluster state.
    pub(super) fn run_and_copy<W: RequestMapping>(
        &self,
        workload: &W,
        plan: &RunSpec<W::Step>,
        context: &RunContext,
    ) -> (RunResult, Option<Situation>) {
        let options = context.options;
        let settings = self.client_settings(&plan.config, plan.script.len(), plan.begins_with_schedule());
        let (cluster, copy) = self.start(&plan.without_script(), &settings, options);
        let (cluster, workload) = (Rc::new(cluster), Rc::new(workload.clone()));
        let history = options.until_end_of_schedule.then(Rc::default);
        let clients = ClusterClients {
            workload: Rc::clone(&workload),
            cluster: Rc::clone(&cluster),
            settings,
            history: history.clone(),
        };
        let outcome = run(cluster, Rc::new(clients), workload, plan, context);
        (outcome, history.and_then(|history| Some(Situation { history: history.take(), ..copy()? })))
    }

    /// Returns the client settings for a run.
    fn client_settings(&self, config: &RunSettings, clients: usize, has_common_home: bool) -> ClientSettings {
        ClientSettings {
            count: u32::try_from(clients).expect("bounded"),
            timeout: Micros::from_millis(config.timeout_ms),
            bugs: config.bugs.clone(),
            routing: self.routing(config),
            has_common_home,
        }
    }

    /// Returns how clients route requests to servers in this mode.
    fn routing(&self, run: &RunSettings) -> Routing {
        match self.mode {
            Mode::Single | Mode::Paxos => Routing::AnyServer,
            Mode::PrimaryBackup => Routing::Views { service: NodeId(1) },
            Mode::Sharded => Routing::Shards { controllers: layout(&self.ids(), run).controllers },
        }
    }

    /// Returns the admin client's configuration and the replica groups, or `None` if the cluster is not sharded.
    fn administrator(&self, clients: &ClientSettings, run: &RunSettings) -> Option<(ClientConfig, Groups)> {
        let groups = (self.mode == Mode::Sharded).then(|| layout(&self.ids(), run).groups)?;
        // The administrator never gives up on an operation.
        let settings = ClientSettings { timeout: Micros(u64::MAX >> 16), ..clients.clone() };
        Some((settings.config(clients.count, 0, self.ids().len()), groups))
    }

    fn ids(&self) -> Vec<NodeId> {
        (1..=self.nodes).map(NodeId).collect()
    }
}

impl<W: RequestMapping> RunnableSystem<W> for BuiltInCluster {
    fn mode(&self) -> String {
        self.mode.name().into()
    }

    fn nodes(&self) -> u32 {
        self.nodes
    }

    fn run_spec(&self, workload: &W, plan: &RunSpec<W::Step>, context: &RunContext) -> RunResult {
        self.run_and_copy(workload, plan, context).0
    }

    fn default_simulator(&self) -> Simulator {
        crate::systems::PAXOS.simulator
    }

    fn is_built_in(&self) -> bool {
        true
    }
}

/// Pairs a client's address with its configuration.
fn with_address(config: ClientConfig) -> (NodeId, ClientConfig) {
    (config.id, config)
}

/// A server type that the built-in cluster can configure from the run settings.
trait ServerSetup: Server<Message = Message, Client = ClientNode, Monitors = Monitors> + Clone {
    fn configure(id: NodeId, members: &[NodeId], bugs: Bugs, run: &RunSettings) -> Self::Config;
    /// Returns the records that are on disk before the first boot. They identify the server.
    fn initial_records(config: &Self::Config) -> Vec<Self::Record>;
    fn monitors(members: &[NodeId], _run: &RunSettings) -> Monitors {
        Monitors::new(members.iter().copied())
    }
}

impl ServerSetup for Single {
    fn configure(id: NodeId, _members: &[NodeId], bugs: Bugs, _run: &RunSettings) -> SingleConfig {
        SingleConfig { id, bugs }
    }

    fn initial_records(config: &SingleConfig) -> Vec<single::SingleRecord> {
        single::identity_records(config)
    }
}

/// Copies the replicated log's limits from the run settings.
fn set_limits(limits: &mut paxos::Limits, run: &RunSettings) {
    limits.compaction_slots = run.tuning.compaction_slots;
    let checked = |count: u64| usize::try_from(count).expect("checked with the plan");
    limits.batch_entries_max = checked(run.tuning.batch_entries);
    limits.in_flight_max = checked(run.tuning.in_flight);
}

impl ServerSetup for Replica {
    fn configure(id: NodeId, members: &[NodeId], bugs: Bugs, run: &RunSettings) -> ReplicaConfig {
        let mut config =
            ReplicaConfig { bugs, reads: run.tuning.reads, ..ReplicaConfig::new(id, members.to_vec()) };
        set_limits(&mut config.limits, run);
        config
    }

    fn initial_records(config: &ReplicaConfig) -> Vec<replica::ReplicaRecord> {
        replica::identity_records(config)
    }
}

impl ServerSetup for PrimaryBackupHost {
    fn configure(id: NodeId, members: &[NodeId], bugs: Bugs, _run: &RunSettings) -> PrimaryBackupConfig {
        PrimaryBackupConfig::new(id, members, bugs)
    }

    fn initial_records(config: &PrimaryBackupConfig) -> Vec<ViewRecord> {
        primary_backup::identity_records(config)
    }
}

impl ServerSetup for sharded::host::Host {
    fn configure(id: NodeId, members: &[NodeId], bugs: Bugs, run: &RunSettings) -> sharded::host::HostConfig {
        let mut config = sharded::host::HostConfig::new(id, &layout(members, run), bugs);
        config.limit(|limits| set_limits(limits, run));
        config
    }

    fn initial_records(config: &sharded::host::HostConfig) -> Vec<sharded::host::HostRecord> {
        sharded::host::identity_records(config)
    }

    fn monitors(members: &[NodeId], run: &RunSettings) -> Monitors {
        Monitors::with_groups(members.iter().copied(), &layout(members, run))
    }
}

#[cfg(test)]
mod tests;
