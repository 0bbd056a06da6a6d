//! Model checks a user-defined protocol from a test.
//!
//! The servers are [`Node`]s, and a [`Protocol`] defines how clients talk to them. Invariants are checked in every
//! global state, and the client history must be linearizable with respect to a single object.

mod caller;

use std::cell::Cell;
use std::fmt::{self, Debug, Formatter};
use std::hash::Hash;

use squall_model::explored::Explored;
use squall_model::node::{Node, NodeId};

use self::caller::{Caller, CallerConfig, Retry};
use crate::allowed::{Allowed, Object};
use crate::explorer::{Counterexample, Explorer};
use crate::hosted::{Fact, FactOf, FaultKinds, Hosted, System, TimerPurpose};
use crate::search::{End, Limits, Search};
use crate::walk::WalkLimits;

/// A protocol: its servers, and the messages between them and their clients.
pub trait Protocol: Debug + 'static {
    /// The state machine of a server.
    type Server: Explored<Event: Eq + Hash>;
    /// The sequential specification that the protocol implements, such as a register.
    type Object: Object + Default;

    /// Returns the settings of a server. Servers have the addresses `n1`, `n2`, and so on.
    fn configure(id: NodeId, servers: &[NodeId]) -> <Self::Server as Node>::Config;
    /// Builds the request message for an operation. The response must echo `number`.
    fn request(number: u64, operation: &OperationOf<Self>) -> <Self::Server as Node>::Message;
    /// Extracts the request number and the reply from a message to a client, or returns `None` if it is not a response.
    fn answer(message: &<Self::Server as Node>::Message) -> Option<(u64, ReplyOf<Self>)>;
    /// Returns the records on a server's disk before its first boot.
    fn first_disk(_id: NodeId) -> Vec<<Self::Server as Node>::Record> {
        Vec::new()
    }
}

/// The client operation type of protocol `P`.
pub type OperationOf<P> = <<P as Protocol>::Object as Object>::Operation;
/// The reply type of protocol `P`.
pub type ReplyOf<P> = <<P as Protocol>::Object as Object>::Reply;

/// A predicate over the states of all servers. A server that has panicked is `None`.
type Condition<S> = Box<dyn Fn(&[Option<&S>]) -> bool>;

/// The condition under which a server may crash.
type CrashCondition<S> = Box<dyn Fn(&[Option<&S>], usize) -> bool>;

/// A user-defined protocol with its client scripts and the properties to check.
struct OwnSystem<P: Protocol> {
    servers: Vec<<P::Server as Node>::Config>,
    scripts: Vec<Vec<OperationOf<P>>>,
    always: Vec<(String, Condition<P::Server>)>,
    sometimes: Vec<(String, Condition<P::Server>, Cell<bool>)>,
    begins: Condition<P::Server>,
    may_stop: CrashCondition<P::Server>,
}

/// A builder for model checking a user-defined protocol. Created by [`explore`].
pub struct OwnExploration<P: Protocol> {
    system: OwnSystem<P>,
    faults: u8,
    kinds: FaultKinds,
    worlds_max: usize,
}

/// Returns a builder for model checking protocol `P` with the given number of servers.
pub fn explore<P: Protocol>(servers: u32) -> OwnExploration<P> {
    assert!(servers > 0, "a protocol needs at least one server");
    let ids: Vec<NodeId> = (1..=servers).map(NodeId).collect();
    let system = OwnSystem {
        servers: ids.iter().map(|id| P::configure(*id, &ids)).collect(),
        scripts: Vec::new(),
        always: Vec::new(),
        sometimes: Vec::new(),
        begins: Box::new(|_| true),
        may_stop: Box::new(|_, _| true),
    };
    OwnExploration { system, faults: 1, kinds: FaultKinds::default(), worlds_max: 5_000_000 }
}

impl<P: Protocol> OwnExploration<P> {
    /// Adds a client that issues `operations` sequentially.
    #[must_use]
    pub fn client(mut self, operations: impl IntoIterator<Item = OperationOf<P>>) -> Self {
        self.system.scripts.push(operations.into_iter().collect());
        self
    }

    /// Sets the maximum number of faults per schedule. Timer expiries, duplicated messages and crashes count as faults.
    /// The default is 1.
    #[must_use]
    pub fn faults(mut self, faults: u8) -> Self {
        self.faults = faults;
        self
    }

    /// Disables server crashes.
    #[must_use]
    pub fn without_crashes(mut self) -> Self {
        self.kinds.crashes = false;
        self
    }

    /// Allows a server to crash only while `condition` holds. The condition receives all server states and that
    /// server's index. Use this to exclude crashes that the protocol is not designed to survive.
    #[must_use]
    pub fn may_stop(mut self, condition: impl Fn(&[Option<&P::Server>], usize) -> bool + 'static) -> Self {
        self.system.may_stop = Box::new(condition);
        self
    }

    /// Starts exploring from the first state in which `condition` holds, for example once a leader is elected.
    #[must_use]
    pub fn begin_when(mut self, condition: impl Fn(&[Option<&P::Server>]) -> bool + 'static) -> Self {
        self.system.begins = Box::new(condition);
        self
    }

    /// Adds an invariant that must hold in every reachable state.
    #[must_use]
    pub fn always(mut self, rule: &str, condition: impl Fn(&[Option<&P::Server>]) -> bool + 'static) -> Self {
        self.system.always.push((rule.to_owned(), Box::new(condition)));
        self
    }

    /// Requires that `condition` holds in some reachable state. Without such goals, a protocol that does nothing would
    /// pass.
    #[must_use]
    pub fn sometimes(
        mut self,
        goal: &str,
        condition: impl Fn(&[Option<&P::Server>]) -> bool + 'static,
    ) -> Self {
        self.system.sometimes.push((goal.to_owned(), Box::new(condition), Cell::new(false)));
        self
    }

    /// Tries every schedule.
    ///
    /// # Errors
    ///
    /// Returns a description of the problem and the steps that lead to it.
    pub fn check(self) -> Result<Search, String> {
        let Self { system, faults, kinds, worlds_max } = self;
        assert!(!system.scripts.is_empty(), "an exploration needs a client; add one with `client`");
        let disks = (1..).zip(&system.servers).map(|(id, _)| P::first_disk(NodeId(id))).collect();
        let bound = |explorer: &Explorer<_>| {
            format!(
                "Use fewer operations or faults. If a field counts something that no step reads, reset it in \
                 `Explored::forget_unread`. The fields with the most values: {}",
                explorer.most_different_fields()
            )
        };
        let missed = |system: &OwnSystem<P>| {
            system
                .sometimes
                .iter()
                .find(|(_, _, is_reached)| !is_reached.get())
                .map(|(goal, ..)| goal.clone())
        };
        check_all_schedules(Hosted::new(system, kinds, disks), faults, worlds_max, bound, missed)
    }

    /// Tries every schedule, and panics if any of them violates a property.
    ///
    /// # Panics
    ///
    /// Panics on a violation, with a message that lists the steps leading to it.
    pub fn assert_correct(self) {
        if let Err(problem) = self.check() {
            panic!("{problem}");
        }
    }
}

/// Tries some random schedules, then searches exhaustively. `advice` supplies a hint for when the state space is too
/// large, and `missed_goal` returns a goal that no schedule reached.
///
/// # Errors
///
/// Returns a description of the problem and the steps that lead to it.
pub fn check_all_schedules<T: System>(
    system: Hosted<T>,
    faults: u8,
    worlds_max: usize,
    advice: impl FnOnce(&Explorer<Hosted<T>>) -> String,
    missed_goal: impl FnOnce(&T) -> Option<String>,
) -> Result<Search, String> {
    let mut explorer = Explorer::new(system);
    for seed in 0..100 {
        let walk = explorer.walk(seed, WalkLimits { length: 200, faults, duplicates: true });
        if let Some(breach) = walk.breach {
            let breach = explorer.shrink(breach);
            return Err(explain(&explorer, &breach));
        }
    }
    let search = explorer.search(Limits { faults, worlds: worlds_max, ..Limits::default() }, &mut |_| true);
    match (&search.end, missed_goal(explorer.model().system())) {
        (End::Breach(breach), _) => Err(explain(&explorer, breach)),
        (End::Bound, _) => {
            Err(format!("{worlds_max} distinct states were tried, and more are left. {}", advice(&explorer)))
        }
        (End::Closed, Some(goal)) => Err(format!("no interleaving leads to the goal: {goal}")),
        (End::Closed, None) => Ok(search),
    }
}

/// Formats a counterexample, one step per line.
fn explain<T: System>(explorer: &Explorer<Hosted<T>>, breach: &Counterexample) -> String {
    let explanation = explorer.explanation(breach);
    let steps = (1..).zip(&explanation.steps).map(|(number, step)| format!("\n  {number:>2}. {step}"));
    format!("{}{}", explanation.breach, steps.collect::<String>())
}

impl<P: Protocol> Debug for OwnSystem<P> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnSystem").field("scripts", &self.scripts).finish_non_exhaustive()
    }
}

impl<P: Protocol> Debug for OwnExploration<P> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnExploration").field("system", &self.system).finish_non_exhaustive()
    }
}

impl<P: Protocol> System for OwnSystem<P> {
    type Server = P::Server;
    type Client = Caller<<P::Server as Node>::Message, OperationOf<P>, ReplyOf<P>>;
    type Observer = Allowed<P::Object>;

    fn servers(&self) -> &[<P::Server as Node>::Config] {
        &self.servers
    }

    fn client(&self, client: usize, _connection: u32) -> <Self::Client as Node>::Config {
        let servers = u32::try_from(self.servers.len()).expect("few servers");
        CallerConfig { servers, home: client % self.servers.len(), request: P::request, answer: P::answer }
    }

    fn scripts(&self) -> &[Vec<OperationOf<P>>] {
        &self.scripts
    }

    fn ends_connection(&self, _answer: &ReplyOf<P>) -> bool {
        false
    }

    fn purpose(&self, _timer: &Retry) -> TimerPurpose {
        TimerPurpose::Retry
    }

    fn observers(&self) -> Vec<Allowed<P::Object>> {
        vec![Allowed::new(P::Object::default())]
    }

    fn observer(&self, _fact: &FactOf<Self>) -> usize {
        0
    }

    fn observe(
        &self,
        history: &mut Allowed<P::Object>,
        node: NodeId,
        fact: &FactOf<Self>,
    ) -> Result<(), String> {
        match fact {
            Fact::Invoked(operation) => history.invoke(node.0, operation.clone()),
            Fact::Answered(reply) if !history.reply(node.0, reply) => {
                return Err(format!(
                    "not linearizable: no order of the operations explains the reply {reply:?} to {node}"
                ));
            }
            Fact::Answered(_) | Fact::Event(_) | Fact::LostRecords | Fact::Panicked(_) => {}
        }
        Ok(())
    }

    fn is_ready(&self, servers: &[Option<&P::Server>]) -> bool {
        (self.begins)(servers)
    }

    fn may_stop(&self, servers: &[Option<&P::Server>], server: usize, _loses_disk: bool) -> bool {
        (self.may_stop)(servers, server)
    }

    fn inspects(&self) -> bool {
        !self.always.is_empty() || !self.sometimes.is_empty()
    }

    fn inspect(&self, servers: &[Option<&P::Server>]) -> Result<(), String> {
        for (_, condition, is_reached) in &self.sometimes {
            if !is_reached.get() {
                is_reached.set(condition(servers));
            }
        }
        match self.always.iter().find(|(_, condition)| !condition(servers)) {
            Some((rule, _)) => Err(format!("broken rule: {rule}")),
            None => Ok(()),
        }
    }
}
