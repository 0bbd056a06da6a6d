//! The state that a scenario shares with its run and with the client tasks. It does not depend on the workload.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::panic::Location;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;

use super::STEP;
use super::fault::Fault;
use crate::facts::{Finding, GapCause};
use crate::nemesis::FaultId;
use crate::sim::source_line;
use crate::system::NodeName;
use crate::trial::client_clock::Sleep;
use crate::trial::client_task::SharedState;
use crate::trial::config::limits;
use crate::trial::connector::{AnyOp, Reply};
use crate::trial::hosted_system::HostedSystem;
use crate::trial::settings::RunSettings;

/// A line in the source code of a scenario.
type Caller = &'static Location<'static>;

/// A change of faults that a scenario has asked for.
pub(crate) enum FaultRequest {
    Begin(FaultId, Fault),
    End(FaultSelector),
    Restart(String),
}

/// A selection among the active faults.
#[derive(Clone, Copy)]
pub(crate) enum FaultSelector {
    All,
    One(FaultId),
    Holds,
    /// The faults that keep the server with this index down.
    Crashes(usize),
}

/// An instruction for a client task.
pub(crate) enum ClientCommand {
    Call { server: usize, op: AnyOp, reply: Reply },
    Disconnect,
}

/// The commands of one client task.
#[derive(Default)]
struct ClientQueue {
    commands: RefCell<VecDeque<ClientCommand>>,
    has_command: Notify,
    /// True while the scenario has a handle of this client.
    is_reserved: Cell<bool>,
    /// The number of calls that are queued or in flight.
    calls: Cell<usize>,
}

/// The state of a scenario in one run.
pub(crate) struct ScenarioState {
    pub(crate) nodes: Vec<NodeName>,
    pub(super) system: Rc<dyn HostedSystem>,
    pub(super) shared: SharedState,
    /// The index of the leader, which the run updates before every step.
    pub(crate) leader: Cell<Option<usize>>,
    /// The requests that the run applies after the current step.
    pub(crate) requests: RefCell<Vec<(FaultRequest, Caller)>>,
    /// The latest call, fault or wait for a condition.
    pub(crate) last_call: Cell<Option<Caller>>,
    /// The first failure or mistake of the scenario, which ends the run.
    pub(crate) failure: RefCell<Option<Finding>>,
    /// True once the scenario has returned. The requests and calls of tasks that it has spawned are then ignored.
    pub(crate) has_returned: Cell<bool>,
    /// The clients that each active fault names. A new client must not take the place of one of them.
    pub(crate) faulted_clients: RefCell<Vec<(FaultId, usize)>>,
    /// True if the nodes are a `System` in this process.
    pub(super) shares_values: bool,
    /// True if the first client is used last, because the scenario's own sockets are on its host.
    spares_first_client: bool,
    faults: Cell<FaultId>,
    clients: Vec<ClientQueue>,
}

impl ScenarioState {
    pub(super) fn new(
        nodes: Vec<NodeName>,
        system: Rc<dyn HostedSystem>,
        shared: SharedState,
        clients: usize,
        config: &RunSettings,
    ) -> Self {
        Self {
            faulted_clients: RefCell::default(),
            shares_values: config.system().starts_itself,
            spares_first_client: config.system().has_simulated_descriptors,
            nodes,
            system,
            shared,
            leader: Cell::default(),
            requests: RefCell::default(),
            last_call: Cell::default(),
            failure: RefCell::default(),
            has_returned: Cell::default(),
            faults: Cell::default(),
            clients: (0..clients).map(|_| ClientQueue::default()).collect(),
        }
    }

    pub(super) fn now(&self) -> Duration {
        Duration::from_micros(self.shared.progress.borrow().now.0)
    }

    pub(super) fn sleep(&self, duration: Duration) -> Sleep {
        // No scenario outlasts this, and the clock cannot represent every duration.
        self.shared.clock.sleep(duration.min(Duration::from_millis(limits::DURATION_MS_MAX) * 1_000))
    }

    /// Returns the index of a node.
    pub(crate) fn server(&self, name: &str) -> Result<usize, String> {
        self.nodes.iter().position(|node| node.as_str() == name).ok_or_else(|| {
            let names: Vec<&str> = self.nodes.iter().map(NodeName::as_str).collect();
            format!("no node is named {name:?}; the system has {}", names.join(", "))
        })
    }

    pub(crate) fn next_fault_id(&self) -> FaultId {
        self.faults.update(|count| count + 1);
        self.faults.get()
    }

    /// Queues a request, and returns a future that is ready once the run has applied it.
    #[track_caller]
    pub(super) fn request(&self, request: FaultRequest) -> Sleep {
        self.last_call.set(Some(Location::caller()));
        if !self.has_returned.get() {
            self.requests.borrow_mut().push((request, Location::caller()));
        }
        self.sleep(STEP)
    }

    /// Returns a sentence about the latest call, fault or wait, or nothing if there has been none.
    pub(crate) fn last_action(&self) -> String {
        self.last_call
            .get()
            .map(|caller| format!(" Its last action was in {}.", source_line(caller)))
            .unwrap_or_default()
    }

    pub(super) fn fail(&self, finding: Finding) {
        self.failure.borrow_mut().get_or_insert(finding);
    }

    /// Ends the run with a setup error in the caller's line.
    #[track_caller]
    pub(super) fn note_mistake(&self, problem: &str) {
        self.note_mistake_at(Location::caller(), problem);
    }

    pub(crate) fn note_mistake_at(&self, caller: Caller, problem: &str) {
        let words = format!("setup error: in {}: {problem}", source_line(caller));
        self.fail(Finding::Gap { cause: GapCause::Setup, words });
    }

    /// Reserves an idle client task for `node`, and returns the indexes of both. After a mistake they are 0.
    #[track_caller]
    pub(super) fn reserve_client(&self, node: &str) -> (usize, usize) {
        match self.server(node).and_then(|server| Ok((self.idle_client(server)?, server))) {
            Ok((client, server)) => {
                self.clients[client].is_reserved.set(true);
                (client, server)
            }
            Err(problem) => {
                self.note_mistake(&problem);
                (0, 0)
            }
        }
    }

    fn idle_client(&self, server: usize) -> Result<usize, String> {
        if self.clients.is_empty() {
            return Err("workloads::none() has no clients; choose another workload, or open a socket".into());
        }
        let is_idle = |index: &usize| {
            let client = &self.clients[*index];
            !client.is_reserved.get()
                && client.calls.get() == 0
                && self.faulted_clients.borrow().iter().all(|(_, faulted)| faulted != index)
        };
        // A client of the built-in cluster always asks its own home server first.
        let idle = (0..self.clients.len()).filter(is_idle).min_by_key(|index| {
            (self.spares_first_client && *index == 0, index % self.nodes.len() != server)
        });
        idle.ok_or_else(|| {
            format!(
                "all {} clients are in use; drop one and end its faults, or raise .clients(…)",
                self.clients.len()
            )
        })
    }

    pub(super) fn release_client(&self, client: usize) {
        self.send(client, ClientCommand::Disconnect);
        if let Some(queue) = self.clients.get(client) {
            queue.is_reserved.set(false);
        }
    }

    pub(super) fn send(&self, client: usize, command: ClientCommand) {
        if self.has_returned.get() {
            return;
        }
        let Some(queue) = self.clients.get(client) else { return };
        queue.calls.update(|calls| calls + usize::from(matches!(command, ClientCommand::Call { .. })));
        queue.commands.borrow_mut().push_back(command);
        queue.has_command.notify_one();
    }

    /// Waits for the next command of a client task.
    pub(crate) async fn next_command(&self, client: usize) -> ClientCommand {
        let queue = &self.clients[client];
        loop {
            if let Some(command) = queue.commands.borrow_mut().pop_front() {
                return command;
            }
            queue.has_command.notified().await;
        }
    }

    pub(crate) fn note_call_ended(&self, client: usize) {
        self.clients[client].calls.update(|calls| calls - 1);
    }

    /// Returns true if a call is queued or in flight.
    pub(crate) fn has_calls(&self) -> bool {
        self.clients.iter().any(|client| client.calls.get() > 0)
    }
}
