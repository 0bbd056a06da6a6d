//! Model checking for sans-IO nodes: explores every interleaving of a few operations instead of one per seed.

mod caller;
mod history;
mod message;
mod server;

use std::cell::Cell;
use std::fmt::{self, Debug};
use std::hash::Hash;

use squall_explore::{Fact, FactOf, FaultKinds, Hosted, Search, System, TimerPurpose, check_all_schedules};
use squall_model::node::NodeId;

use super::host::HostConfig;
use super::{OperationOf, ResultOf, SansIoNode};

use caller::{Caller, CallerConfig, GiveUp};
use history::{Ending, History};
use message::{Content, Digested, Message};
use server::Server;

/// The maximum total number of operations across all clients.
const OPERATIONS_MAX: usize = 10;

/// A sans-IO node whose state can be cloned, compared and hashed. Implemented automatically.
pub trait Explorable: SansIoNode<Message: Eq + Hash, Record: Eq + Hash> + Clone + Eq + Hash {}

impl<N: SansIoNode<Message: Eq + Hash, Record: Eq + Hash> + Clone + Eq + Hash> Explorable for N {}

/// A predicate over all nodes. A node that has panicked is `None`.
type Condition<N> = Box<dyn Fn(&[Option<&N>]) -> bool>;

/// The system to model-check: sans-IO nodes, their clients, and the properties to check.
struct Cluster<N: Explorable> {
    spec: N::Spec,
    servers: Vec<HostConfig<N>>,
    scripts: Vec<Vec<Digested<OperationOf<N>>>>,
    always: Vec<(String, Condition<N>)>,
    sometimes: Vec<(String, Condition<N>, Cell<bool>)>,
    begins: Condition<N>,
}

/// A builder for model checking sans-IO nodes, created by [`SansIo::explore`](super::SansIo::explore).
#[non_exhaustive]
pub struct SansIoExploration<N: Explorable> {
    cluster: Cluster<N>,
    faults: u8,
    kinds: FaultKinds,
    worlds_max: usize,
}

impl<N: Explorable> SansIoExploration<N> {
    pub(super) fn new(spec: N::Spec, servers: Vec<HostConfig<N>>) -> Self {
        let (scripts, always, sometimes) = Default::default();
        let cluster = Cluster { spec, servers, scripts, always, sometimes, begins: Box::new(|_| true) };
        Self {
            cluster,
            faults: 1,
            kinds: FaultKinds { connections: 2, ..FaultKinds::default() },
            worlds_max: 5_000_000,
        }
    }

    /// Adds a client that issues `operations` sequentially. The first client connects to node 1, the second to node 2.
    ///
    /// # Panics
    ///
    /// Panics if the clients have more than 10 operations in total.
    #[must_use]
    pub fn client(mut self, operations: impl IntoIterator<Item = OperationOf<N>>) -> Self {
        self.cluster.scripts.push(operations.into_iter().map(Digested::from_data).collect());
        let count: usize = self.cluster.scripts.iter().map(Vec::len).sum();
        assert!(
            count <= OPERATIONS_MAX,
            "an exploration has at most {OPERATIONS_MAX} operations; use a trial for more"
        );
        self
    }

    /// Sets the maximum number of faults per schedule. Ticks, duplicate messages, crashes and client timeouts count as
    /// faults. The default is 1.
    #[must_use]
    pub fn faults(self, faults: u8) -> Self {
        Self { faults, ..self }
    }

    /// Sets the maximum number of distinct system states to explore. The default is 5,000,000.
    #[must_use]
    pub fn states_max(self, states: usize) -> Self {
        Self { worlds_max: states, ..self }
    }

    /// Disables node crashes.
    #[must_use]
    pub fn without_crashes(mut self) -> Self {
        self.kinds.crashes = false;
        self
    }

    /// Starts all schedules from the first state in which `condition` holds, for example once there is a leader.
    #[must_use]
    pub fn begin_when(mut self, condition: impl Fn(&[Option<&N>]) -> bool + 'static) -> Self {
        self.cluster.begins = Box::new(condition);
        self
    }

    /// Adds an invariant that must hold in every state.
    #[must_use]
    pub fn always(mut self, rule: &str, condition: impl Fn(&[Option<&N>]) -> bool + 'static) -> Self {
        self.cluster.always.push((rule.into(), Box::new(condition)));
        self
    }

    /// Requires that `condition` becomes true in some schedule. Without such a goal, nodes that do nothing would pass.
    #[must_use]
    pub fn sometimes(mut self, goal: &str, condition: impl Fn(&[Option<&N>]) -> bool + 'static) -> Self {
        self.cluster.sometimes.push((goal.into(), Box::new(condition), Cell::new(false)));
        self
    }

    /// Tries every schedule.
    ///
    /// # Errors
    ///
    /// Returns a message that describes the violation and the steps leading to it, or the limit that was reached.
    pub fn check(self) -> Result<Search, String> {
        let Self { cluster, faults, kinds, worlds_max } = self;
        assert!(!cluster.scripts.is_empty(), "an exploration needs a client; add one with `client`");
        let disks = vec![Vec::new(); cluster.servers.len()];
        let bound = |_: &_| {
            "Use fewer operations or faults, keep counters out of the node's state, or raise `states_max`"
                .into()
        };
        let missed = |cluster: &Cluster<N>| {
            cluster
                .sometimes
                .iter()
                .find(|(_, _, is_reached)| !is_reached.get())
                .map(|(goal, ..)| goal.clone())
        };
        check_all_schedules(Hosted::new(cluster, kinds, disks), faults, worlds_max, bound, missed)
    }

    /// Explores every schedule, and panics if any of them leads to a violation.
    ///
    /// # Panics
    ///
    /// Panics on a violation. The message lists the steps leading to it.
    #[track_caller]
    pub fn assert_correct(self) {
        if let Err(problem) = self.check() {
            panic!("{problem}");
        }
    }
}

impl<N: Explorable> Debug for SansIoExploration<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cluster.fmt(f)
    }
}

impl<N: Explorable> Debug for Cluster<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DrivenExploration").field("scripts", &self.scripts).finish_non_exhaustive()
    }
}

fn nodes<'a, N: Explorable>(servers: &[Option<&'a Server<N>>]) -> Vec<Option<&'a N>> {
    servers.iter().map(|server| server.map(|server| server.host.node())).collect()
}

impl<N: Explorable> System for Cluster<N> {
    type Server = Server<N>;
    type Client = Caller<N>;
    type Observer = History<OperationOf<N>, ResultOf<N>>;

    fn servers(&self) -> &[HostConfig<N>] {
        &self.servers
    }

    fn client(&self, client: usize, connection: u32) -> CallerConfig {
        let number = |count: usize| u32::try_from(count).expect("few clients and servers");
        CallerConfig {
            process: number(client) + connection * number(self.scripts.len()),
            servers: number(self.servers.len()),
        }
    }

    fn scripts(&self) -> &[Vec<Digested<OperationOf<N>>>] {
        &self.scripts
    }

    fn ends_connection(&self, ending: &Ending<ResultOf<N>>) -> bool {
        *ending == Ending::Unknown
    }

    fn purpose(&self, _: &GiveUp) -> TimerPurpose {
        TimerPurpose::GiveUp
    }

    fn observers(&self) -> Vec<Self::Observer> {
        vec![History::new()]
    }

    fn observer(&self, _: &FactOf<Self>) -> usize {
        0
    }

    fn observe(&self, history: &mut Self::Observer, node: NodeId, fact: &FactOf<Self>) -> Result<(), String> {
        match fact {
            Fact::Invoked(operation) => history::invoke(history, node.0, operation.clone()),
            Fact::Answered(ending) if !history::complete(&self.spec, history, node.0, ending.clone()) => {
                return Err(format!(
                    "not linearizable: no order of the operations explains why {node} gets {ending:?}"
                ));
            }
            Fact::Event(failure) => return Err(format!("{node} fails: {failure}")),
            Fact::Panicked(message) => return Err(format!("{node} panics: {message}")),
            Fact::Answered(_) | Fact::LostRecords => {}
        }
        Ok(())
    }

    fn message_kind(&self, message: &Message<N>) -> String {
        match &message.value {
            Content::SansIo(message) => crate::sim::Payload::kind(message).into(),
            Content::Synced(..) => "synced".into(),
        }
    }

    fn is_ready(&self, servers: &[Option<&Server<N>>]) -> bool {
        (self.begins)(&nodes(servers))
    }

    /// Always returns true. Clients never retry, so no response is expected after a message loss. Trials check
    /// liveness.
    fn is_beyond_repair(&self, _: &[Option<&Server<N>>]) -> bool {
        true
    }

    fn inspects(&self) -> bool {
        !self.always.is_empty() || !self.sometimes.is_empty()
    }

    fn inspect(&self, servers: &[Option<&Server<N>>]) -> Result<(), String> {
        let nodes = nodes(servers);
        self.sometimes
            .iter()
            .for_each(|(_, condition, is_reached)| is_reached.set(is_reached.get() || condition(&nodes)));
        let broken = self.always.iter().find(|(_, condition)| !condition(&nodes));
        broken.map_or(Ok(()), |(rule, _)| Err(format!("broken rule: {rule}")))
    }
}
