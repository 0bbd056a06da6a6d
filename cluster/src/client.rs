//! The cluster client, which sends one request at a time and retries until it gets a reply or times out.
//!
//! A retry reuses the sequence number, so the operation runs at most once. Rejections only redirect the client. After a
//! timeout the outcome is indeterminate, because the operation may still run. The client then accepts no more
//! operations, and the caller must create a new client with a new [`ClientId`]. In modes with a view service or a
//! controller, the client caches the routing information and refreshes it only when the servers reject a request or do
//! not respond.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};
use crate::configuration::Configuration;
use crate::event::Event;
use crate::ids::{ClientId, GroupId};
use crate::key_value::{Operation, Reply};
use crate::message::{ControllerMessage, GroupMessage, Message, PrimaryBackupMessage};
use crate::node::{Context, Effects, Input, Micros, Never, Node, NodeId, Stored};
use crate::session::{Outcome, Request};
use crate::view::View;

/// How a client finds the server for a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Routing {
    /// Any server either handles the request or redirects the client to the leader.
    AnyServer,
    /// The client looks up the primary in a view service.
    Views {
        /// The address of the view service.
        service: NodeId,
    },
    /// The client asks a controller which group owns each shard. Configuration requests go to the controller itself.
    Shards {
        /// The addresses of the controller replicas.
        controllers: Vec<NodeId>,
    },
}

/// The configuration of a client.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// The address of the client.
    pub id: NodeId,
    /// The client ID included in every request. See [`client_identity`].
    pub client: ClientId,
    /// The addresses of all servers.
    pub servers: Vec<NodeId>,
    /// The server to which the client sends each new request first.
    pub home: NodeId,
    /// How the client finds the server for a request.
    pub routing: Routing,
    /// The minimum and maximum time to wait for a reply before trying the next server.
    pub resend: RangeInclusive<Micros>,
    /// How long the client keeps retrying before it gives up on an operation.
    pub give_up: Micros,
    /// The enabled planted bugs.
    pub bugs: Bugs,
}

impl ClientConfig {
    /// Creates a client configuration with default timeouts, for a cluster in which any server can be contacted.
    pub fn new(id: NodeId, client: ClientId, servers: Vec<NodeId>, home: NodeId) -> Self {
        assert!(
            id.is_client() && servers.contains(&home),
            "a client needs a client address and a home server from its server list"
        );
        let resend = Micros::from_millis(60)..=Micros::from_millis(120);
        let give_up = Micros::from_millis(1_000);
        let routing = Routing::AnyServer;
        Self { id, client, servers, home, routing, resend, give_up, bugs: Bugs::NONE }
    }
}

/// The random backoff before retrying an operation on locked keys, so that two clients do not keep colliding.
const BACK_OFF: RangeInclusive<Micros> = Micros::from_millis(5)..=Micros::from_millis(50);

/// Returns a unique id for session number `connection` (zero-based) of a client.
pub fn client_identity(bugs: Bugs, client_slot: u32, connection: u32) -> ClientId {
    let incarnation = if bugs.has(Bug::SequenceReused) { 0 } else { connection };
    ClientId((u64::from(client_slot) << 32) | u64::from(incarnation))
}

/// The result of an operation, as the client reports it to its caller.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ClientAnswer {
    /// The operation ran exactly once, with this reply.
    Reply(Reply),
    /// The client gave up. The operation may have run, may run later, or may never run.
    Indeterminate,
    /// The operation definitely did not run. Only a client with a planted bug returns this.
    Failed,
}

/// The timers that a client can set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ClientTimer {
    /// Fires when the server has not responded in time.
    Resend,
    /// Fires when the whole operation times out.
    GiveUp,
}

/// The outstanding request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Outstanding {
    request: Request,
    /// The index of the server that was tried last, modulo the number of candidates.
    target: usize,
    /// True if the last server tried responded that it cannot execute the operation right now.
    is_refused: bool,
    /// How many more redirects the client follows before it waits for its resend timer.
    redirects_left: usize,
}

impl Outstanding {
    /// Advances to the next candidate server. With `Routing::AnyServer` the index wraps around, so that equivalent
    /// client states compare equal.
    fn choose_next(&mut self, config: &ClientConfig) {
        self.target += 1;
        if config.routing == Routing::AnyServer {
            self.target %= config.servers.len();
        }
    }
}

/// The state of a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClientNode {
    seq: u64,
    /// The latest view that the view service has sent.
    view: Option<View>,
    /// The latest configuration that the controller has sent.
    configuration: Option<Arc<Configuration>>,
    outstanding: Option<Outstanding>,
    /// True if an operation timed out, after which the client accepts no more operations.
    has_given_up: bool,
}

impl Node for ClientNode {
    type Config = ClientConfig;
    type Message = Message;
    type Timer = ClientTimer;
    type Record = Never;
    type Invocation = Operation;
    type Answer = ClientAnswer;
    type Event = Event;

    fn boot(
        config: &ClientConfig,
        _incarnation: u64,
        disk: &[Stored<Never>],
        _effects: &mut Effects<Self>,
    ) -> Self {
        assert!(disk.is_empty(), "a client keeps nothing on disk");
        assert!(config.servers.contains(&config.home), "a client's home server must be in its server list");
        Self { seq: 0, view: None, configuration: None, outstanding: None, has_given_up: false }
    }

    fn on(&mut self, config: &ClientConfig, now: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        let context = &mut Context { config, now, effects };
        match input {
            Input::Invoke(operation) => self.invoke(context, operation),
            Input::Message { from, message: Message::Response { client, seq, outcome } } => {
                if client == config.client {
                    self.on_response(context, from, seq, outcome);
                }
            }
            Input::Message {
                message: Message::PrimaryBackup(PrimaryBackupMessage::ViewReply { view: Some(view) }),
                ..
            } => self.on_view(context, view),
            Input::Message { message: Message::Configuration(configuration), .. } => {
                self.on_configuration(context, configuration);
            }
            Input::Message { .. } => {}
            Input::Timer(ClientTimer::Resend) => self.on_resend(context),
            Input::Timer(ClientTimer::GiveUp) => self.on_give_up(context),
        }
    }
}

impl ClientNode {
    fn invoke(&mut self, context: &mut Context<'_, Self>, operation: Operation) {
        assert!(!self.has_given_up, "a client that gave up takes no operation; create one with a new id");
        assert!(self.outstanding.is_none(), "a client has one request outstanding");
        self.seq += 1;
        let request = Request { client: context.config.client, seq: self.seq, operation };
        let home = context.config.servers.iter().position(|server| *server == context.config.home);
        let target = home.expect("the home is one of the servers");
        let redirects_left = context.config.servers.len();
        self.outstanding = Some(Outstanding { request, target, is_refused: false, redirects_left });
        context.effects.arm_after(ClientTimer::GiveUp, context.config.give_up);
        self.send_request(context);
    }

    fn send_request(&mut self, context: &mut Context<'_, Self>) {
        match self.target(context.config) {
            Some(target) => context.effects.send(target, self.routed_request(context.config)),
            None => self.request_routing(context),
        }
        let outstanding = self.outstanding.as_mut().expect("only an outstanding request is sent");
        outstanding.is_refused = false;
        context.effects.arm(ClientTimer::Resend, context.config.resend.clone());
    }

    /// Returns the servers that can handle the outstanding request, or none while the routing is unknown.
    fn candidates<'a>(&'a self, config: &'a ClientConfig) -> &'a [NodeId] {
        match &config.routing {
            Routing::AnyServer => &config.servers,
            Routing::Views { .. } => {
                self.view.as_ref().map_or(&[], |view| core::slice::from_ref(&view.primary.server))
            }
            Routing::Shards { controllers } => match self.group(config) {
                Some(GroupId::CONTROLLER) => controllers,
                Some(group) => {
                    let members = self.configuration.as_ref().and_then(|known| known.groups.get(&group));
                    members.map_or(&[], Vec::as_slice)
                }
                None => &[],
            },
        }
    }

    /// Returns the group that must execute the outstanding request.
    fn group(&self, config: &ClientConfig) -> Option<GroupId> {
        let operation = &self.outstanding.as_ref()?.request.operation;
        let Routing::Shards { .. } = config.routing else { return None };
        if matches!(operation, Operation::Administer(_)) {
            return Some(GroupId::CONTROLLER);
        }
        let configuration = self.configuration.as_ref()?;
        let home = operation.keys().into_iter().map(|key| configuration.shard_of(key)).min()?;
        Some(configuration.owner(home)).filter(|group| *group != GroupId::CONTROLLER)
    }

    /// Returns the server to try next, or `None` while the routing is unknown.
    fn target(&self, config: &ClientConfig) -> Option<NodeId> {
        let candidates = self.candidates(config);
        let outstanding = self.outstanding.as_ref()?;
        candidates.get(outstanding.target % candidates.len().max(1)).copied()
    }

    /// Wraps the outstanding request in a message addressed to the group that must execute it.
    fn routed_request(&self, config: &ClientConfig) -> Message {
        let outstanding = self.outstanding.as_ref().expect("only an outstanding request is sent");
        let request = outstanding.request.clone();
        match self.group(config) {
            None => Message::Request(request),
            Some(GroupId::CONTROLLER) => Message::Controller(ControllerMessage::Request(request)),
            Some(group) => Message::Group { group, message: GroupMessage::Request(request) },
        }
    }

    /// Requests routing information from the view service or the controller.
    fn request_routing(&self, context: &mut Context<'_, Self>) {
        match &context.config.routing {
            Routing::AnyServer => {}
            Routing::Views { service } => {
                if self.view.is_none() || !context.config.bugs.has(Bug::ViewCachedForEver) {
                    context.effects.send(*service, Message::PrimaryBackup(PrimaryBackupMessage::GetView));
                }
            }
            Routing::Shards { controllers } => {
                let turn = self.outstanding.as_ref().map_or(0, |outstanding| outstanding.target);
                let fetch = ControllerMessage::Fetch { group: None, num: None };
                context.effects.send(controllers[turn % controllers.len()], Message::Controller(fetch));
            }
        }
    }

    fn on_view(&mut self, context: &mut Context<'_, Self>, view: View) {
        let Routing::Views { .. } = context.config.routing else { return };
        if self.view.is_some_and(|known| known.num >= view.num) {
            return;
        }
        self.view = Some(view);
        if self.outstanding.is_some() {
            self.send_request(context);
        }
    }

    fn on_configuration(&mut self, context: &mut Context<'_, Self>, configuration: Arc<Configuration>) {
        if self.configuration.as_ref().is_some_and(|known| known.num >= configuration.num) {
            return;
        }
        self.configuration = Some(configuration);
        // Requests to the controller do not depend on the configuration.
        if self.group(context.config).is_some_and(|group| group != GroupId::CONTROLLER) {
            self.send_request(context);
        }
    }

    fn on_response(&mut self, context: &mut Context<'_, Self>, from: NodeId, seq: u64, outcome: Outcome) {
        let Some(outstanding) = &self.outstanding else { return };
        assert!(!self.has_given_up, "a client that gave up has nothing outstanding");
        if seq != outstanding.request.seq && !context.config.bugs.has(Bug::LateReply) {
            return;
        }
        // A late rejection from another server says nothing about the server that was tried last.
        let is_of_target = self.target(context.config) == Some(from);
        match outcome {
            Outcome::Reply(reply) => self.finish(context, ClientAnswer::Reply(reply)),
            _ if !is_of_target => {}
            Outcome::NotLeader { hint } => self.on_not_leader(context, hint),
            Outcome::WrongGroup => {
                if self.take_redirect() {
                    self.request_routing(context);
                }
            }
            Outcome::Locked => {
                let outstanding = self.outstanding.as_mut().expect("just seen");
                outstanding.is_refused = true;
                context.effects.arm(ClientTimer::Resend, BACK_OFF);
            }
        }
    }

    fn on_not_leader(&mut self, context: &mut Context<'_, Self>, hint: Option<NodeId>) {
        if !self.take_redirect() {
            return;
        }
        if let Routing::Views { .. } = context.config.routing {
            self.request_routing(context);
            return;
        }
        let hinted =
            hint.and_then(|hint| self.candidates(context.config).iter().position(|server| *server == hint));
        let outstanding = self.outstanding.as_mut().expect("only an outstanding request is redirected");
        match hinted {
            Some(target) => outstanding.target = target,
            None => outstanding.choose_next(context.config),
        }
        self.send_request(context);
    }

    /// Consumes one of the outstanding request's allowed redirects. Returns false if none remain.
    fn take_redirect(&mut self) -> bool {
        let Some(outstanding) = &mut self.outstanding else { return false };
        let may = outstanding.redirects_left > 0;
        outstanding.redirects_left = outstanding.redirects_left.saturating_sub(1);
        may
    }

    fn on_resend(&mut self, context: &mut Context<'_, Self>) {
        let Some(outstanding) = &mut self.outstanding else { return };
        if !outstanding.is_refused {
            outstanding.choose_next(context.config);
        }
        outstanding.redirects_left = context.config.servers.len();
        if context.config.bugs.has(Bug::RetryWithNewSequence) {
            self.seq += 1;
            outstanding.request.seq = self.seq;
        }
        if self.target(context.config).is_some() {
            self.request_routing(context);
        }
        self.send_request(context);
    }

    fn on_give_up(&mut self, context: &mut Context<'_, Self>) {
        if self.outstanding.is_none() {
            return;
        }
        if context.config.bugs.has(Bug::TimeoutIsFailure) {
            self.finish(context, ClientAnswer::Failed);
        } else {
            self.has_given_up = true;
            self.finish(context, ClientAnswer::Indeterminate);
        }
    }

    fn finish(&mut self, context: &mut Context<'_, Self>, answer: ClientAnswer) {
        assert!(self.outstanding.is_some(), "only an outstanding request ends");
        self.outstanding = None;
        context.effects.cancel(ClientTimer::Resend);
        context.effects.cancel(ClientTimer::GiveUp);
        context.effects.answer(answer);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::node::{Output, TimerChange};

    const SERVERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    struct Script {
        config: ClientConfig,
        node: ClientNode,
    }

    impl Script {
        fn new(bugs: Bugs) -> Self {
            let id = NodeId(NodeId::FIRST_CLIENT);
            let mut config = ClientConfig::new(id, ClientId(7), SERVERS.to_vec(), NodeId(2));
            config.bugs = bugs;
            let node = ClientNode::boot(&config, 1, &[], &mut Effects::new());
            Self { config, node }
        }

        fn step(&mut self, input: Input<ClientNode>) -> Effects<ClientNode> {
            let mut effects = Effects::new();
            self.node.on(&self.config, Micros(0), input, &mut effects);
            effects
        }

        /// Steps the client, and returns the destination and sequence number of each request it sends.
        fn asks(&mut self, input: Input<ClientNode>) -> Vec<(u32, u64)> {
            let request = |output| match output {
                Output::Send { to, message: Message::Request(request) } => Some((to.0, request.seq)),
                _ => None,
            };
            self.step(input).outputs.into_iter().filter_map(request).collect()
        }

        fn answers(&mut self, input: Input<ClientNode>) -> Vec<ClientAnswer> {
            let answer = |output| match output {
                Output::Answer(answer) => Some(answer),
                _ => None,
            };
            self.step(input).outputs.into_iter().filter_map(answer).collect()
        }
    }

    fn get() -> Input<ClientNode> {
        Input::Invoke(Operation::Get { key: "k".into() })
    }

    fn reply(seq: u64) -> Input<ClientNode> {
        let outcome = Outcome::Reply(Reply::Done);
        Input::Message { from: NodeId(2), message: Message::Response { client: ClientId(7), seq, outcome } }
    }

    fn rejection(from: u32, hint: Option<u32>) -> Input<ClientNode> {
        let outcome = Outcome::NotLeader { hint: hint.map(NodeId) };
        Input::Message {
            from: NodeId(from),
            message: Message::Response { client: ClientId(7), seq: 1, outcome },
        }
    }

    #[test]
    fn a_request_goes_to_the_home_server_first() {
        let mut script = Script::new(Bugs::NONE);
        assert_eq!(script.asks(get()), [(2, 1)]);
        assert_eq!(script.answers(reply(1)), [ClientAnswer::Reply(Reply::Done)]);
        assert_eq!(script.asks(get()), [(2, 2)]);
    }

    #[test]
    fn a_retry_goes_to_the_next_server_with_the_same_number() {
        let mut script = Script::new(Bugs::NONE);
        script.step(get());
        assert_eq!(script.asks(Input::Timer(ClientTimer::Resend)), [(3, 1)]);
        assert_eq!(script.asks(Input::Timer(ClientTimer::Resend)), [(1, 1)]);
        let mut buggy = Script::new(Bugs::new(&[Bug::RetryWithNewSequence]));
        buggy.step(get());
        assert_eq!(buggy.asks(Input::Timer(ClientTimer::Resend)), [(3, 2)]);
    }

    #[test]
    fn a_client_follows_a_limited_number_of_redirects() {
        let mut script = Script::new(Bugs::NONE);
        script.step(get());
        assert_eq!(script.asks(rejection(2, Some(1))), [(1, 1)]);
        assert_eq!(script.asks(rejection(2, Some(3))), [], "that server was not tried last");
        assert_eq!(script.asks(rejection(1, None)), [(2, 1)]);
        assert_eq!(script.asks(rejection(2, Some(1))), [(1, 1)]);
        assert_eq!(script.asks(rejection(1, Some(2))), [], "no redirects are left");
        assert_eq!(script.asks(Input::Timer(ClientTimer::Resend)), [(2, 1)]);
    }

    #[test]
    fn a_late_reply_is_ignored() {
        for (bugs, answers) in [(Bugs::NONE, 0), (Bugs::new(&[Bug::LateReply]), 1)] {
            let mut script = Script::new(bugs);
            script.step(get());
            script.step(reply(1));
            script.step(get());
            assert_eq!(script.answers(reply(1)).len(), answers);
        }
    }

    #[test]
    fn a_client_that_gives_up_answers_indeterminate_and_takes_no_more_operations() {
        let mut script = Script::new(Bugs::NONE);
        script.step(get());
        assert_eq!(script.answers(Input::Timer(ClientTimer::GiveUp)), [ClientAnswer::Indeterminate]);
        assert!(script.node.has_given_up);
        assert_eq!(script.answers(reply(1)), []);
        let mut buggy = Script::new(Bugs::new(&[Bug::TimeoutIsFailure]));
        buggy.step(get());
        assert_eq!(buggy.answers(Input::Timer(ClientTimer::GiveUp)), [ClientAnswer::Failed]);
    }

    #[test]
    fn the_end_of_an_operation_disarms_both_timers() {
        let mut script = Script::new(Bugs::NONE);
        script.step(get());
        let expected =
            vec![TimerChange::Cancel(ClientTimer::Resend), TimerChange::Cancel(ClientTimer::GiveUp)];
        assert_eq!(script.step(reply(1)).timers, expected);
    }

    #[test]
    fn each_connection_has_a_new_client_id() {
        assert_ne!(client_identity(Bugs::NONE, 3, 0), client_identity(Bugs::NONE, 3, 1));
        let reused = Bugs::new(&[Bug::SequenceReused]);
        assert_eq!(client_identity(reused, 3, 0), client_identity(reused, 3, 1));
        assert_ne!(client_identity(reused, 3, 0), client_identity(reused, 4, 0));
    }
}
