//! A simulated node backed by a real server. It runs the server's processes and clients, and carries their
//! [connections](Peers) to other machines as simulated messages.

use std::sync::Arc;
use std::time::Duration;

use squall_checker::ViolationKind;
use squall_engine::facts::Content;
use squall_engine::sans_io::{Blame, Boot, Io, RequestId, SansIoNode};
use squall_engine::sim::Flow;
use squall_engine::trial::RunSettings;
use squall_workloads::OpError;

use crate::clients::replica_reader::ReplicaReader;
use crate::network::peer_message::PeerMessage;
use crate::network::peers::{ALIVE, Peers};
use crate::running::node_program::NodeTime;
use crate::servers::erased::{AnyClients, Erased, ErasedSpec};
use crate::servers::machine::Machine;
use crate::servers::processes::{Failure, Processes};
use crate::servers::server_run::ServerRun;
use crate::servers::survivors;

/// The maximum number of time slices at one simulated instant. A program needs several if it fills its socket buffer or
/// talks to local clients.
const TIME_SLICES_MAX: usize = 1_000;
/// The longest time until a container notices that another one has used a lock, socket or watched file in a shared volume.
const SHARED_VOLUME_POLL: Duration = Duration::from_millis(10);

/// A simulated node that runs a server. The field order ensures that connections close before their programs are
/// killed.
#[derive(Debug)]
pub(crate) struct ServerNode {
    peers: Peers,
    clients: Box<dyn AnyClients>,
    replica: Option<ReplicaReader>,
    /// The node's processes, or `None` until the machine has booted.
    processes: Option<Processes>,
    machine: Machine,
    has_failed: bool,
}

impl ServerNode {
    pub(crate) fn new(
        boot: &Boot<()>,
        run: &Arc<ServerRun>,
        clients: Box<dyn AnyClients>,
        settings: &RunSettings,
    ) -> Self {
        let number = u32::try_from(boot.node).expect("few nodes");
        Self {
            peers: Peers::default(),
            clients,
            replica: run
                .observers
                .replicas
                .as_ref()
                .zip(run.cluster.replicas.as_ref())
                .map(|(comparison, replicas)| ReplicaReader::new(comparison, replicas, settings)),
            processes: None,
            machine: Machine::new(run, number, boot.restarts),
            has_failed: false,
        }
    }

    /// Runs the node's programs at the current simulated time and forwards their traffic.
    fn advance(&mut self, io: &mut Io<Self>) {
        if !self.has_failed
            && let Err((blame, (kind, text))) = self.run_time_slices(io)
        {
            (self.peers, self.processes, self.has_failed) = (Peers::default(), None, true);
            self.machine.health(|health| health.failure = Some(text.clone()));
            io.fail_for(blame, kind.name(), text);
        }
    }

    fn run_time_slices(&mut self, io: &mut Io<Self>) -> Result<(), (Blame, Failure)> {
        let of_node = |failure| (Blame::Node, failure);
        let Self { peers, clients, replica, processes, machine, .. } = self;
        machine.begin_time_slice(NodeTime::of(io));
        if processes.is_none() {
            machine.boot().map_err(|error| of_node((ViolationKind::Start, error)))?;
            if let Some((programs, side)) = survivors::take(machine.number) {
                *clients = programs;
                machine.network().adopt(side);
            }
        }
        let processes = processes.get_or_insert_with(|| Processes::new(machine));
        peers.apply_resets(machine);
        peers.apply_keepalive(machine);
        peers.retransmit(machine);
        peers.release_held_bytes();
        machine.take_has_delivered();
        for _ in 0..TIME_SLICES_MAX {
            let has_woken = processes.advance(machine).map_err(of_node)?;
            let (results, mut has_client_acted) = clients.advance(machine);
            has_client_acted |= replica.as_mut().is_some_and(|replica| replica.advance(machine));
            let has_more = peers.send(machine);
            let has_received = Self::dispatch(peers, machine, io);
            machine.check_listening();
            for (id, result) in results {
                machine.note_result(&result);
                io.reply(id, result);
            }
            if !(machine.take_has_delivered() || has_woken || has_more || has_client_acted || has_received) {
                break;
            }
        }
        peers.report(machine);
        machine.note_last_retransmission(peers.retransmissions(machine.now.steady).max());
        Self::dispatch(peers, machine, io);
        let failure = processes.failure(machine).map(of_node).or_else(|| {
            let (blame, kind, text) = machine.take_failure()?;
            // The server's output is irrelevant to a client failure.
            Some((
                blame,
                (
                    kind,
                    text + &processes
                        .output_tail()
                        .filter(|_| kind == ViolationKind::Assertion)
                        .unwrap_or_default(),
                ),
            ))
        });
        let next = processes
            .continues_at(machine)
            .into_iter()
            .chain(clients.continues_at(machine))
            .chain(replica.as_ref().and_then(|replica| replica.continues_at(machine)))
            .chain(peers.retransmissions(machine.now.steady))
            .chain(peers.continues_at(machine.now.steady))
            .min();
        let next = next.map_or(ALIVE, |next| next.saturating_sub(machine.now.steady));
        let idle_max = if machine.role().shares_volumes() { SHARED_VOLUME_POLL } else { ALIVE };
        io.tick_after(next.clamp(Duration::from_micros(100), idle_max));
        failure.map_or(Ok(()), Err)
    }

    /// Sends queued messages. Messages between this node's own machines arrive immediately; returns true if there were
    /// any.
    fn dispatch(peers: &mut Peers, machine: &mut Machine, io: &mut Io<Self>) -> bool {
        let mut has_received = false;
        while let Some((to, message)) = peers.outbox.pop_front() {
            if to == u64::from(machine.number) {
                has_received |= peers.receive(to, message, machine);
            } else {
                if !message.payload().is_empty() {
                    machine.note_output();
                }
                io.send(to, message);
            }
        }
        has_received
    }

    fn save_output_tail(&self) {
        if let Some(output_tail) = self.processes.as_ref().and_then(Processes::output_tail) {
            self.machine.health(|health| health.output_tail = output_tail);
        }
    }

    /// Starts the server if that has not happened yet. Returns false if the node has failed.
    fn begin(&mut self, io: &mut Io<Self>) -> bool {
        if self.processes.is_none() {
            self.advance(io);
        }
        self.machine.set_time(NodeTime::of(io));
        !self.has_failed
    }
}

impl Drop for ServerNode {
    fn drop(&mut self) {
        self.save_output_tail();
        self.machine.note_stop();
        if self.machine.has_lasting_clients()
            && let Some(programs) = self.clients.take_survivors()
            && let Some(side) = self.machine.network().take_clients_side()
        {
            survivors::keep(self.machine.number, (programs, side));
        }
    }
}

impl SansIoNode for ServerNode {
    type Spec = ErasedSpec;
    type Message = PeerMessage;
    type Record = ();

    fn tick(&mut self, io: &mut Io<Self>) {
        self.advance(io);
    }

    fn receive(&mut self, from: u64, message: PeerMessage, io: &mut Io<Self>) {
        if self.begin(io) {
            if self.peers.is_between_servers(&message) {
                self.machine.note_bytes(from, message.payload());
            }
            let is_noticed = self.peers.receive(from, message, &mut self.machine);
            if Self::dispatch(&mut self.peers, &mut self.machine, io) || is_noticed {
                self.advance(io);
            }
        }
    }

    fn request(&mut self, id: RequestId, op: Erased, io: &mut Io<Self>) {
        if !self.begin(io) || self.machine.is_cluster_forming() {
            return io.reply(id, Err(OpError::Definite("the cluster is not ready".into())));
        }
        match self.clients.request(id, op, &mut self.machine) {
            Ok(()) => {
                self.machine.health(|health| health.requests += 1);
                self.advance(io);
            }
            Err(error) => {
                self.machine.health(|health| health.note_error(Some(&error)));
                io.reply(id, Err(error));
            }
        }
    }

    fn kill(&mut self) -> Vec<(u64, PeerMessage)> {
        self.save_output_tail();
        if self.processes.take().is_none() {
            return Vec::new();
        }
        self.machine.note_kill();
        self.peers.close_all(&mut self.machine);
        self.peers.outbox.drain(..).filter(|(to, _)| *to != u64::from(self.machine.number)).collect()
    }

    fn refusals(message: &PeerMessage) -> Vec<PeerMessage> {
        message.refusals()
    }

    fn wakeup_message() -> Option<PeerMessage> {
        Some(PeerMessage::Wakeup)
    }

    fn is_leader(&self) -> bool {
        self.machine.is_leader()
    }

    fn term(&self) -> u64 {
        self.machine.election
    }

    /// Squall's count of elections is not the server's term.
    fn shown_term(&self) -> Option<u64> {
        None
    }

    fn kind(message: &PeerMessage) -> &'static str {
        message.kind()
    }

    fn message_flow(message: &PeerMessage) -> Flow {
        message.flow()
    }

    fn discards_message(&self, message: &PeerMessage) -> bool {
        self.peers.discards(message, &self.machine)
    }

    fn content(message: &PeerMessage) -> Option<Content> {
        message.content()
    }

    fn digest(message: &PeerMessage, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(message.kind().as_bytes());
        bytes.extend_from_slice(message.payload());
    }
}
