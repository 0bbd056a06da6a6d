//! Adapts the built-in cluster to the model checker: its servers, clients, monitors and client history.

mod history;

use squall_cluster::bugs::Mode;
use squall_cluster::client::{ClientAnswer, ClientConfig, ClientNode, ClientTimer, client_identity};
use squall_cluster::event::{Event, ViewEvent};
use squall_cluster::explored::Explored;
use squall_cluster::ids::ClientId;
use squall_cluster::invariants::Monitors;
use squall_cluster::key_value::{Operation, Reply};
use squall_cluster::message::Message;
use squall_cluster::node::NodeId;
use squall_cluster::server_view::ServerView;
use squall_cluster::situation::{RunningNode, RunningServers, Situation};

use self::history::History;
pub use self::history::OPEN_OPERATIONS_MAX;
use crate::explorer::{Counterexample, Explorer};
use crate::hosted::{Explanation, Fact, FactOf, FaultKinds, Hosted, System, TimerPurpose};
use crate::search::{Limits, Progress, Search};
use crate::walk::{Walk, WalkLimits};

/// The initial state for model checking the built-in cluster, and the operations its clients run from there.
#[derive(Clone, Debug)]
pub struct ClusterStart {
    situation: Situation,
    scripts: Vec<Vec<Operation>>,
    history: History,
    /// True if the messages in flight in the initial state are dropped.
    loses_messages: bool,
}

/// Model checking settings for the built-in cluster.
#[derive(Clone, Debug)]
pub struct ClusterSettings {
    /// The faults that schedules may contain.
    pub faults: FaultKinds,
    /// An event to treat as a violation, so that the search finds the shortest schedule that reaches it.
    pub goal: Option<Goal>,
    /// Whether to merge server states that differ only in data that no later step reads. Disabling this enlarges the
    /// search but must not change the verdict.
    pub merges_states: bool,
}

/// A server event that a search tries to reach.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Goal {
    /// The kind of the event, such as `snapshot-installed`.
    pub event: String,
    /// The server that must emit the event, or `None` for any server.
    pub node: Option<NodeId>,
}

impl Goal {
    /// The property name under which reaching the goal is reported.
    pub const RULE: &str = "goal";

    fn is_reached(&self, node: NodeId, event: &Event) -> bool {
        event.kind() == self.event && self.node.is_none_or(|wanted| wanted == node)
    }
}

impl Default for ClusterSettings {
    fn default() -> Self {
        Self { faults: FaultKinds::default(), goal: None, merges_states: true }
    }
}

/// A server of the built-in cluster.
trait BuiltInServer: Explored<Message = Message, Event = Event> + ServerView {}
impl<S: Explored<Message = Message, Event = Event> + ServerView> BuiltInServer for S {}

/// An observer of the built-in cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Watcher {
    /// Checks the client history for linearizability.
    History(History),
    /// Checks server events against the protocol invariants.
    Monitors(Box<Monitors>),
}

/// The indexes of the built-in cluster's observers in [`System::observers`].
const HISTORY: usize = 0;
const MONITORS: usize = 1;

/// A cluster of built-in servers and their clients.
#[derive(Debug)]
struct BuiltIn<S: BuiltInServer> {
    mode: Mode,
    start: ClusterStart,
    goal: Option<Goal>,
    servers: Vec<S::Config>,
}

impl<S: BuiltInServer> System for BuiltIn<S> {
    type Server = S;
    type Client = ClientNode;
    type Observer = Watcher;

    fn servers(&self) -> &[S::Config] {
        &self.servers
    }

    fn client(&self, client: usize, connection: u32) -> ClientConfig {
        let first = self.start.situation.clients[client].config.clone();
        // Connection numbers continue from the one the client had in the initial state.
        let client = ClientId(first.client.0 + client_identity(first.bugs, 0, connection).0);
        ClientConfig { client, ..first }
    }

    fn scripts(&self) -> &[Vec<Operation>] {
        &self.start.scripts
    }

    fn ends_connection(&self, answer: &ClientAnswer) -> bool {
        *answer == ClientAnswer::Indeterminate
    }

    fn purpose(&self, timer: &ClientTimer) -> TimerPurpose {
        match timer {
            ClientTimer::Resend => TimerPurpose::Retry,
            ClientTimer::GiveUp => TimerPurpose::GiveUp,
        }
    }

    fn observers(&self) -> Vec<Watcher> {
        let monitors = Box::new(self.start.situation.monitors.clone());
        vec![Watcher::History(self.start.history.clone()), Watcher::Monitors(monitors)]
    }

    fn observer(&self, fact: &FactOf<Self>) -> usize {
        match fact {
            Fact::Invoked(_) | Fact::Answered(_) | Fact::Panicked(_) => HISTORY,
            Fact::Event(_) | Fact::LostRecords => MONITORS,
        }
    }

    fn observe(&self, state: &mut Watcher, node: NodeId, fact: &FactOf<Self>) -> Result<(), String> {
        match (state, fact) {
            (Watcher::History(history), Fact::Invoked(operation)) => history.invoke(node, operation),
            (Watcher::History(history), Fact::Answered(answer)) => history.answer(node, answer)?,
            (Watcher::Monitors(monitors), Fact::LostRecords) => monitors.expect_learner(node),
            (Watcher::Monitors(monitors), Fact::Event(event)) => {
                if self.goal.as_ref().is_some_and(|goal| goal.is_reached(node, event)) {
                    return Err(format!("{}: {node} reports `{}`", Goal::RULE, event.kind()));
                }
                monitors.observe(node, event).map_err(|breach| breach.to_string())?;
            }
            _ => unreachable!("each fact goes to its observer"),
        }
        Ok(())
    }

    fn message_kind(&self, message: &Message) -> String {
        message.kind().to_owned()
    }

    fn describe_operation(&self, operation: &Operation) -> String {
        match operation {
            Operation::Get { key } => format!("read {key}"),
            Operation::Put { key, value } => format!("write {value:?} to {key}"),
            Operation::Append { key, element } => format!("append {element} to {key}"),
            Operation::Cas { key, expected: None, new } => format!("write {new:?} to {key} if it is absent"),
            Operation::Delete { key } => format!("delete {key}"),
            other => format!("{other:?}"),
        }
    }

    fn describe(&self, node: NodeId, fact: &FactOf<Self>) -> Option<String> {
        match fact {
            Fact::Event(event) => describe_event(node, event),
            Fact::Answered(ClientAnswer::Reply(reply)) => Some(match reply {
                Reply::Done => format!("{node} gets the reply: done"),
                Reply::Value(None) => format!("{node} gets the reply: not found"),
                Reply::Value(Some(value)) => format!("{node} gets the reply: {value:?}"),
                other => format!("{node} gets the reply: {other:?}"),
            }),
            Fact::Answered(ClientAnswer::Indeterminate) => Some(format!("{node} gives up")),
            Fact::Answered(ClientAnswer::Failed) => {
                Some(format!("{node} reports that the operation had no effect"))
            }
            Fact::Panicked(message) => Some(format!("{node} panics: {message}")),
            Fact::Invoked(_) | Fact::LostRecords => None,
        }
    }

    fn is_beyond_repair(&self, servers: &[Option<&S>]) -> bool {
        S::is_beyond_repair(servers)
    }

    fn may_stop(&self, servers: &[Option<&S>], server: usize, loses_disk: bool) -> bool {
        let survives_loss = match self.mode {
            // A single server rejects all requests after losing its disk.
            Mode::Single | Mode::Sharded => false,
            // Only the view service stores anything on disk.
            Mode::PrimaryBackup => server > 0,
            // Replicas that lost their disks never vote again, so they must remain a minority.
            Mode::Paxos => {
                let has_lost = |index: usize| servers[index].is_none_or(|node| node.role() == "learner");
                let lost = (0..servers.len()).filter(|index| *index == server || has_lost(*index)).count();
                lost <= (servers.len() - 1) / 2
            }
        };
        (!loses_disk || survives_loss) && S::may_stop(servers, server, loses_disk).is_ok()
    }
}

/// Describes leadership changes and consensus decisions. Returns `None` for other events.
fn describe_event(node: NodeId, event: &Event) -> Option<String> {
    match event {
        Event::Candidate { ballot } => Some(format!("{node} starts an election in ballot {ballot}")),
        Event::Leader { ballot, .. } => Some(format!("{node} leads in ballot {ballot}")),
        Event::StepDown { ballot, .. } => Some(format!("{node} gives up ballot {ballot}")),
        Event::Chosen { slot, .. } => Some(format!("a majority has accepted slot {}", slot.0)),
        Event::Booted { learner: true, .. } => Some(format!("{node} knows that it lost records")),
        Event::View(ViewEvent::Chosen { view }) => Some(view.to_string()),
        Event::View(ViewEvent::Entered { num, role }) => Some(format!("{node} is {role} in view {num}")),
        Event::InGroup { group, event } => Some(format!("{group}: {}", describe_event(node, event)?)),
        _ => None,
    }
}

/// An observation reported by a step of the built-in cluster.
pub type ClusterFact = Fact<Event, Operation, ClientAnswer>;

/// A type-erased model checker for the built-in cluster in any mode.
///
/// Type erasure ensures that the generic explorer code is compiled once, in this crate, instead of in every dependent
/// crate.
pub trait ClusterExplorer {
    /// See [`Explorer::walk`].
    fn walk(&mut self, seed: u64, limits: WalkLimits) -> Walk;
    /// See [`Explorer::search`].
    fn search(&mut self, limits: Limits, should_continue: &mut dyn FnMut(Progress) -> bool) -> Search;
    /// See [`Explorer::shrink`].
    fn shrink(&mut self, found: Counterexample) -> Counterexample;
    /// See [`Explorer::explanation`].
    fn story(&self, schedule: &Counterexample) -> Explanation;
    /// See [`Explorer::facts`].
    fn facts(&self) -> Box<dyn Iterator<Item = &ClusterFact> + '_>;
    /// See [`Explorer::steps_computed`].
    fn steps_computed(&self) -> usize;
    /// See [`Explorer::most_different_fields`].
    fn most_different_fields(&self) -> String;
    /// See [`Explorer::forget`].
    fn forget(&mut self);
}

impl<S: BuiltInServer> ClusterExplorer for Explorer<Hosted<BuiltIn<S>>> {
    fn walk(&mut self, seed: u64, limits: WalkLimits) -> Walk {
        self.walk(seed, limits)
    }

    fn search(&mut self, limits: Limits, should_continue: &mut dyn FnMut(Progress) -> bool) -> Search {
        self.search(limits, should_continue)
    }

    fn shrink(&mut self, found: Counterexample) -> Counterexample {
        self.shrink(found)
    }

    fn story(&self, schedule: &Counterexample) -> Explanation {
        self.explanation(schedule)
    }

    fn facts(&self) -> Box<dyn Iterator<Item = &ClusterFact> + '_> {
        Box::new(self.facts().map(|(_, fact)| fact))
    }

    fn steps_computed(&self) -> usize {
        self.steps_computed()
    }

    fn most_different_fields(&self) -> String {
        self.most_different_fields()
    }

    fn forget(&mut self) {
        self.forget();
    }
}

impl ClusterStart {
    /// Uses `situation` as the initial state, optionally dropping its in-flight messages. `scripts` lists the
    /// operations that each client runs next.
    ///
    /// # Errors
    ///
    /// Returns a message that explains why the history so far cannot be checked.
    pub fn new(
        situation: Situation,
        scripts: Vec<Vec<Operation>>,
        loses_messages: bool,
    ) -> Result<Self, String> {
        let history = History::new(&situation.history, &scripts)?;
        Ok(Self { situation, scripts, history, loses_messages })
    }

    /// Creates an explorer that starts from this state.
    pub fn explorer(&self, settings: &ClusterSettings) -> Box<dyn ClusterExplorer> {
        match &self.situation.servers {
            RunningServers::Single(servers) => self.explorer_of(Mode::Single, servers, settings),
            RunningServers::Paxos(servers) => self.explorer_of(Mode::Paxos, servers, settings),
            RunningServers::PrimaryBackup(servers) => {
                self.explorer_of(Mode::PrimaryBackup, servers, settings)
            }
            RunningServers::Sharded(servers) => self.explorer_of(Mode::Sharded, servers, settings),
        }
    }

    fn explorer_of<S: BuiltInServer>(
        &self,
        mode: Mode,
        servers: &[RunningNode<S>],
        settings: &ClusterSettings,
    ) -> Box<dyn ClusterExplorer> {
        let ClusterSettings { faults, goal, merges_states } = settings.clone();
        let configs = servers.iter().map(|server| server.config.clone()).collect();
        let system = BuiltIn::<S> { mode, start: self.clone(), goal, servers: configs };
        let hosted =
            Hosted::resume(system, faults, merges_states, servers.to_vec(), self.situation.clients.clone());
        Box::new(Explorer::new(hosted.with_messages(self.situation.messages.clone(), self.loses_messages)))
    }
}
