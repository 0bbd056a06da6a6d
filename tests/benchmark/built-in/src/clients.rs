//! The client port. Each connection has a session that runs the protocol's own client state machine.
//!
//! A session tries the local node first, so that clients can observe a stale node. It then follows redirects and
//! retries until it has a reply, times out, or loses its connection.

use std::io;

use mio::Registry;
use mio::event::Event;
use squall_cluster::client::{ClientAnswer, ClientConfig, ClientNode, ClientTimer};
use squall_model::ids::ClientId;
use squall_model::node::{Effects, Input, Micros, Node, Output};

use crate::connection::{Connection, Listener};
use crate::options::Options;
use crate::peers::{Envelope, client_address};
use crate::redis;
use crate::timers::Timers;

/// Long enough that the client's own timeout normally ends an operation.
const GIVE_UP: Micros = Micros::from_millis(10_000);

pub struct Clients {
    listener: Listener,
    sessions: Vec<Session>,
    /// The configuration of the next session.
    next_config: ClientConfig,
}

impl Clients {
    pub fn listen(options: &Options, incarnation: u64, registry: &Registry) -> io::Result<Self> {
        let replicas = options.replicas();
        let home = if replicas.contains(&options.id) { options.id } else { replicas[0] };
        // Session ids must be unique across nodes and restarts.
        let first_id = ClientId((incarnation << 40) | (u64::from(options.id.0) << 32));
        let mut next_config = ClientConfig::new(client_address(options.id), first_id, replicas, home);
        next_config.give_up = GIVE_UP;
        next_config.bugs = options.bugs;
        Ok(Self { listener: Listener::bind(options.listen, registry)?, sessions: Vec::new(), next_config })
    }

    pub fn on_event(&mut self, event: &Event, registry: &Registry) {
        for connection in self.listener.accept(event, registry) {
            let config = self.next_config.clone();
            self.next_config.client.0 += 1;
            let node = ClientNode::boot(&config, 1, &[], &mut Effects::new());
            self.sessions.push(Session { connection, config, node, timers: Timers::new(), is_busy: false });
        }
        for session in &mut self.sessions {
            session.connection.on_event(event);
        }
    }

    /// Starts the commands that have arrived, and fires expired timers. `digest` is that of the local node's data.
    pub fn advance(&mut self, now: Micros, digest: Option<u64>, messages: &mut Vec<Envelope>) {
        for session in &mut self.sessions {
            session.start_command(now, digest, messages);
            while let Some(timer) = session.timers.take_expired(now) {
                session.step(now, Input::Timer(timer), messages);
            }
        }
    }

    /// Passes a response to all waiting sessions, each of which ignores the responses for the others.
    pub fn deliver(&mut self, now: Micros, envelope: &Envelope, messages: &mut Vec<Envelope>) {
        for session in self.sessions.iter_mut().filter(|session| session.is_busy) {
            let input = Input::Message { from: envelope.from, message: envelope.message.clone() };
            session.step(now, input, messages);
        }
    }

    pub fn next_deadline(&self) -> Option<Micros> {
        self.sessions.iter().filter_map(|session| session.timers.next_deadline()).min()
    }

    /// Sends the queued replies, and drops the sessions of closed connections.
    pub fn flush(&mut self) {
        for session in &mut self.sessions {
            session.connection.flush();
        }
        self.sessions.retain(|session| !session.connection.is_closed);
    }
}

struct Session {
    connection: Connection,
    config: ClientConfig,
    node: ClientNode,
    timers: Timers<ClientTimer>,
    is_busy: bool,
}

impl Session {
    fn start_command(&mut self, now: Micros, digest: Option<u64>, messages: &mut Vec<Envelope>) {
        if self.is_busy {
            return;
        }
        let Some(command) = redis::take_command(&mut self.connection.received) else { return };
        if let Some(digest) = digest
            && command == ["DEBUG", "DIGEST"]
        {
            return self.respond(&format!("+{digest:x}\r\n"));
        }
        match redis::operation(&command) {
            Some(operation) => {
                self.is_busy = true;
                self.step(now, Input::Invoke(operation), messages);
            }
            None => self.respond("-ERR unsupported command\r\n"),
        }
    }

    fn step(&mut self, now: Micros, input: Input<ClientNode>, messages: &mut Vec<Envelope>) {
        let mut effects = Effects::new();
        self.node.on(&self.config, now, input, &mut effects);
        self.timers.update(now, effects.timers);
        for output in effects.outputs {
            match output {
                Output::Send { to, message } => messages.push(Envelope { from: self.config.id, to, message }),
                Output::Answer(ClientAnswer::Reply(reply)) => self.respond(&redis::response(&reply)),
                Output::Answer(ClientAnswer::Failed) => self.respond("-CLUSTERDOWN not executed\r\n"),
                Output::Answer(ClientAnswer::Indeterminate) => self.connection.is_closed = true,
                Output::Event(_) => {}
            }
        }
    }

    fn respond(&mut self, response: &str) {
        self.is_busy = false;
        self.connection.unsent.extend(response.as_bytes());
    }
}
