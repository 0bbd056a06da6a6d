//! The simulated world: servers, clients, their disks and clocks, and the network between them.
//!
//! A simulator only advances time and carries datagrams; all behavior is determined here. Every random decision is
//! keyed, and every event goes into the run digest.

use std::collections::BTreeMap;

use siphasher::sip128::SipHasher13;

use squall_model::node::{Input, Micros, Node, NodeId, Output};
use squall_model::running::Envelope;
use squall_model::sharding::Groups;
use squall_model::vec_map::VecMap;
use squall_workloads::Decide;
use tokio::sync::oneshot;

use crate::nemesis::{DiskLoss, Endpoint, FaultId, FaultSurface};

use crate::facts::{Finding, ServerEvent, ServerEventKind, TraceEvent, TraceLog, TraceStep};
use crate::sim::clock::Clock;
use crate::sim::coverage::CoverageRecorder;
use crate::sim::message_counts::MessageCounter;
use crate::sim::network::{Latency, Network};
use crate::sim::planned_schedule::ActiveSchedule;
use armed_triggers::ArmedTriggers;
use disk::Disk;
use frame::{Datagram, Frame};
use hosted_node::HostedNode;
use schedule::{CompactEndpoint, Schedule, WorldAction};
use server::{ClientOfServers, Server};

mod administrator;
pub(super) mod armed_triggers;
mod disk;
pub(super) mod frame;
mod hosted_node;
#[cfg(test)]
mod hosted_node_tests;
mod machines;
mod messages;
mod prescribed_order;
mod recording;
mod schedule;
pub(super) mod server;
mod simulated_world;
mod surface;
mod timers;

use administrator::Administrator;
use machines::MachineFaults;
pub use machines::{MachineEvents, ServerMachines};
use recording::DigestEvent;
pub(crate) use simulated_world::{ClientsOfWorld, SimulatedWorld};

const DISK_BYTES: usize = 64 << 20;
/// The interval between cluster state samples for coverage.
const STATE_INTERVAL: Micros = Micros::from_millis(10);

/// The settings of a simulated world.
#[derive(Clone, Debug)]
pub(crate) struct WorldConfig {
    pub(crate) latency: Latency,
    /// The minimum and maximum fsync latency in the absence of faults, in milliseconds.
    pub(crate) sync_ms: (u64, u64),
    pub(crate) decide: Decide,
    /// True if the run records every message and event in a trace.
    pub(crate) trace: bool,
    /// True if the links between clients and servers are ordered. See [`Network::new`].
    pub(crate) has_connected_clients: bool,
    /// True if the links between servers are ordered, like TCP connections.
    pub(crate) has_ordered_links: bool,
    /// True if the connections and datagrams of a link are independent of each other.
    pub(crate) has_flows: bool,
    /// True if server clocks start out skewed. Otherwise only faults skew them.
    pub(crate) has_skewed_clocks: bool,
}

/// A server before its first start: its address, its configuration, and the records on its disk.
pub(crate) type NewServer<N> = (NodeId, <N as Node>::Config, Vec<<N as Node>::Record>);

/// The client configuration type for server type `N`.
pub(crate) type ConfigOfClient<N> = <<N as Server>::Client as Node>::Config;
/// The client invocation type for server type `N`.
type InvocationOfClient<N> = <<N as Server>::Client as Node>::Invocation;
/// The channel that delivers a response to a client of server type `N`.
type AnswerSender<N> = oneshot::Sender<<<N as Server>::Client as Node>::Answer>;

/// The simulated world of one run: its nodes, its network, and everything that it records.
pub(crate) struct World<N: Server> {
    now: Micros,
    config: WorldConfig,
    pub(crate) network: Network,
    schedule: Schedule<N::Message>,
    servers: Vec<HostedNode<N>>,
    clients: Vec<HostedNode<N::Client>>,
    administrator: Option<Administrator>,
    /// The response channel for each client's pending operation.
    answers: Vec<Option<AnswerSender<N>>>,
    monitors: N::Monitors,
    /// The findings from the first event that violated a cluster invariant or otherwise stops the run.
    breach: Option<Vec<Finding>>,
    node_events: Vec<ServerEvent>,
    messages: MessageCounter,
    /// The encoding of the datagram that was sent last.
    encoded: Vec<u8>,
    last_sent: Option<Datagram<N::Message>>,
    /// The datagrams in flight under turmoil, keyed by the ids that its sockets carry in their place.
    carried: BTreeMap<u64, Datagram<N::Message>>,
    last_carried: u64,
    /// The messages that wait on held links, in the order of their arrival.
    held: Vec<messages::HeldFrame<N::Message>>,
    /// The faults that took effect in this step, with one entry per effect.
    fault_effects: Vec<FaultId>,
    /// The number of effects that each fault had in earlier steps.
    effect_counts: VecMap<FaultId, u64>,
    /// The servers that are currently protected from faults, along with the links between them.
    sheltered: Vec<usize>,
    triggers: ArmedTriggers,
    /// The servers' machines, if the servers are real programs.
    machines: Option<MachineFaults>,
    /// The plan's explicit message and timer schedule, once it has started.
    planned: Option<Box<ActiveSchedule>>,
    /// The messages that the explicit schedule does not deliver.
    unlisted: Vec<Envelope<N::Message>>,
    coverage: CoverageRecorder,
    digest: SipHasher13,
    /// Events that are not in the digest yet. Hashing several at once takes half the time.
    digest_buffer: Vec<u8>,
    trace: TraceLog,
}

/// Borrows the parts of a simulated world that a node uses when it handles an input.
macro_rules! step_context {
    ($world:expr) => {
        $crate::sim::world::hosted_node::StepContext {
            now: $world.now,
            decide: &$world.config.decide,
            schedule: &mut $world.schedule,
            sync_ms: $world.config.sync_ms,
            fault_effects: &mut $world.fault_effects,
            triggers: &mut $world.triggers,
            // A machine runs on its own, so its outputs need not follow from its input.
            trace_length: ($world.config.trace && $world.machines.is_none())
                .then_some($world.trace.position()),
        }
    };
}
use step_context;

impl<N: Server> World<N> {
    /// Creates a simulated world whose nodes are not running yet.
    pub(crate) fn new(
        config: WorldConfig,
        servers: Vec<NewServer<N>>,
        clients: Vec<(NodeId, ConfigOfClient<N>)>,
        administrator: Option<((NodeId, ConfigOfClient<N>), Groups)>,
        monitors: N::Monitors,
    ) -> Self {
        let answers = clients.iter().map(|_| None).collect();
        let (administrator_config, groups) = administrator.unzip();
        let administrator = groups.map(|groups| Administrator::new(clients.len(), groups));
        let clients: Vec<_> = clients
            .into_iter()
            .chain(administrator_config)
            .enumerate()
            .map(|(index, (id, config))| HostedNode::new(id, Endpoint::Client(index), config, Disk::new(0)))
            .collect();
        let server = |(index, (id, node_config, records)): (usize, NewServer<N>)| {
            let mut server = HostedNode::new(id, Endpoint::Server(index), node_config, Disk::new(DISK_BYTES));
            if config.has_skewed_clocks {
                server.clock = Clock::new(id, &config.decide);
            }
            server.keeps_order = config.has_ordered_links;
            server.provision(&records);
            server
        };
        let servers: Vec<_> = servers.into_iter().enumerate().map(server).collect();
        Self {
            now: Micros(0),
            schedule: Schedule::new(servers.len() + 1),
            network: Network::new(
                (servers.len(), clients.len()),
                config.latency,
                (config.has_ordered_links, config.has_connected_clients),
            ),
            servers,
            clients,
            administrator,
            answers,
            monitors,
            breach: None,
            node_events: Vec::new(),
            messages: MessageCounter::default(),
            encoded: Vec::new(),
            last_sent: None,
            carried: BTreeMap::new(),
            last_carried: 0,
            held: Vec::new(),
            fault_effects: Vec::new(),
            effect_counts: VecMap::new(),
            sheltered: Vec::new(),
            triggers: ArmedTriggers::default(),
            machines: None,
            planned: None,
            unlisted: Vec::new(),
            coverage: CoverageRecorder::default(),
            digest: SipHasher13::new_with_keys(config.decide.key, 0),
            digest_buffer: Vec::new(),
            trace: TraceLog::default(),
            config,
        }
    }

    /// Updates the set of servers that the fault model protects. In mode `primary-backup`, the last server with the
    /// data is protected until another has a copy. Protection ends once the model allows it and all protected servers'
    /// writes are durable.
    fn update_protected(&mut self) {
        let mut sheltered = N::sheltered(self.servers.iter().map(|server| server.node.as_ref()));
        // Most modes protect no server. This check is faster than comparing two empty lists below.
        if sheltered.is_empty() && self.sheltered.is_empty() {
            return;
        }
        if sheltered.is_empty() && self.sheltered.iter().any(|index| !self.servers[*index].is_durable()) {
            sheltered.clone_from(&self.sheltered);
        }
        if sheltered == self.sheltered {
            return;
        }
        for index in 0..self.servers.len() {
            let server = &mut self.servers[index];
            let is_new = sheltered.contains(&index) && !server.is_protected;
            server.is_protected = sheltered.contains(&index);
            server.apply_disk_faults();
            if is_new && !server.paused_by.is_empty() {
                self.schedule_wake(index);
            }
        }
        self.sheltered = sheltered;
    }

    /// Returns the state of each server; `None` for a server that is down.
    fn nodes(&self) -> Vec<Option<&N>> {
        self.servers.iter().map(|server| server.node.as_ref()).collect()
    }

    /// Schedules a server to process its queued inputs later in this step.
    fn schedule_wake(&mut self, server: usize) {
        self.schedule.select_host(server);
        self.schedule.push(self.now, WorldAction::Wake(Endpoint::Server(server).into()));
    }

    /// Returns the index of the host on which all clients run.
    pub(crate) fn client_host(&self) -> usize {
        self.servers.len()
    }

    fn host_of(&self, endpoint: Endpoint) -> usize {
        match endpoint {
            Endpoint::Server(index) => index,
            Endpoint::Client(_) => self.client_host(),
        }
    }

    fn fire_timer(&mut self, node: CompactEndpoint, number: u64) {
        if let Some(end) = self.planned.as_ref().and_then(|planned| planned.end(self.now)) {
            self.schedule.push(end, WorldAction::FireTimer { node, number });
            return;
        }
        match node.into() {
            Endpoint::Server(index) => {
                let Some(timer) = self.servers[index].fire_timer(number, &mut self.schedule) else { return };
                self.add_to_digest(DigestEvent::Timer, (index as u64) << 32 | number);
                let outputs = self.servers[index].handle(Input::Timer(timer), &mut step_context!(self));
                self.handle_server_outputs(index, outputs);
            }
            Endpoint::Client(index) => {
                let Some(timer) = self.clients[index].fire_timer(number, &mut self.schedule) else { return };
                if self.planned.is_some() && N::Client::gives_up(timer) {
                    return;
                }
                let outputs = self.clients[index].handle(Input::Timer(timer), &mut step_context!(self));
                self.handle_client_outputs(index, outputs);
            }
        }
    }

    fn finish_sync(&mut self, node: CompactEndpoint, incarnation: u64) {
        let Endpoint::Server(index) = node.into() else { unreachable!("clients have no disk") };
        self.add_to_digest(DigestEvent::Sync, index as u64);
        let failures = self.servers[index].disk_failures;
        let outputs = self.servers[index].finish_sync(incarnation, &mut step_context!(self));
        if self.servers[index].disk_failures > failures {
            self.add_node_event(
                index,
                ServerEventKind::StoppedByDisk { reason: "stopped after a failed write or fsync".into() },
            );
        }
        self.handle_server_outputs(index, outputs);
    }

    fn wake(&mut self, node: CompactEndpoint) {
        match node.into() {
            Endpoint::Server(index) => {
                let outputs = self.servers[index].wake(&mut step_context!(self));
                self.handle_server_outputs(index, outputs);
            }
            Endpoint::Client(index) => {
                let outputs = self.clients[index].wake(&mut step_context!(self));
                self.handle_client_outputs(index, outputs);
            }
        }
    }

    fn handle_server_outputs(&mut self, index: usize, mut outputs: Vec<Output<N>>) {
        let (id, incarnation) = (self.servers[index].id, self.servers[index].incarnation);
        let stopping =
            if self.machines.is_some() { self.process_machine_events(index, &mut outputs) } else { None };
        for output in outputs.drain(..) {
            let traced = self.trace.position();
            match output {
                Output::Send { to, message } => self.send(Frame { from: id, to, incarnation, message }),
                Output::Answer(_) => unreachable!("servers are not invoked"),
                Output::Event(event) => self.handle_event(index, &event),
            }
            if self.config.trace {
                let prompt = self.servers[index].take_prompt();
                self.trace.since(traced).iter_mut().for_each(|entry| entry.prompt = prompt);
            }
        }
        self.servers[index].recycle(outputs);
        if let Some(fault) = stopping {
            self.crash(fault, index, DiskLoss::Unsynced);
        }
    }

    fn handle_client_outputs(&mut self, index: usize, outputs: Vec<Output<N::Client>>) {
        let (id, incarnation) = (self.clients[index].id, self.clients[index].incarnation);
        for output in outputs {
            match output {
                Output::Send { to, message } => self.send(Frame { from: id, to, incarnation, message }),
                Output::Answer(answer) if self.is_administrator(index) => {
                    self.handle_administrator_answer(&answer);
                }
                Output::Answer(answer) => {
                    self.add_to_trace(TraceStep::Answer, id, "answer", || TraceEvent {
                        detail: format!("{answer:?}"),
                        ..TraceEvent::default()
                    });
                    if let Some(channel) = self.answers[index].take() {
                        // The receiver is gone if the client crashed.
                        let _ = channel.send(answer);
                    }
                }
                Output::Event(_) => {}
            }
        }
    }

    fn start_client(&mut self, index: usize) {
        self.schedule.select_host(self.servers.len());
        let outputs = self.clients[index].boot(&mut step_context!(self));
        self.handle_client_outputs(index, outputs);
    }

    fn start_operation(&mut self, index: usize, invocation: InvocationOfClient<N>) {
        self.schedule.select_host(self.servers.len());
        let outputs = self.clients[index].handle(Input::Invoke(invocation), &mut step_context!(self));
        self.handle_client_outputs(index, outputs);
    }
}
