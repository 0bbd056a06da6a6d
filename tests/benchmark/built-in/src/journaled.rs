//! A durable primary-backup server.
//!
//! The built-in server keeps its state in memory, so it cannot survive a crash of both copies. This wrapper logs every
//! input that changes the state, and replays the log at boot. To the protocol, a crash then looks like a pause.

use serde::{Deserialize, Serialize};
use squall_cluster::event::Event;
use squall_cluster::message::Message;
use squall_cluster::primary_backup::{Server, ServerConfig, ServerTimer};
use squall_model::node::{Effects, Input, Micros, Never, Node, NodeId, Stored};

/// The boot number never changes, because a new one would announce that the server has lost its state.
const BOOT: u64 = 1;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Record {
    Message { from: NodeId, message: Message },
    Timer(ServerTimer),
}

impl Record {
    fn to_input(&self) -> Input<Server> {
        match self.clone() {
            Self::Message { from, message } => Input::Message { from, message },
            Self::Timer(timer) => Input::Timer(timer),
        }
    }
}

pub struct Journaled(Server);

impl Node for Journaled {
    type Config = ServerConfig;
    type Message = Message;
    type Timer = ServerTimer;
    type Record = Record;
    type Invocation = Never;
    type Answer = Never;
    type Event = Event;

    fn boot(
        config: &ServerConfig,
        _incarnation: u64,
        disk: &[Stored<Record>],
        effects: &mut Effects<Self>,
    ) -> Self {
        let mut replayed = Effects::new();
        let mut server = Server::boot(config, BOOT, &[], &mut replayed);
        for record in disk.iter().filter_map(|stored| stored.record.as_ref()) {
            // The server never reads the time.
            server.on(config, Micros(0), record.to_input(), &mut replayed);
            replayed.outputs.clear();
        }
        effects.timers.extend(replayed.timers);
        Self(server)
    }

    fn on(&mut self, config: &ServerConfig, now: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        let record = match input {
            Input::Message { from, message } => Record::Message { from, message },
            Input::Timer(timer) => Record::Timer(timer),
        };
        let before = self.0.clone();
        let mut inner = Effects::new();
        self.0.on(config, now, record.to_input(), &mut inner);
        if self.0 != before {
            effects.persist(record);
        }
        effects.absorb(inner, |message| message, |never| match never {}, |timer| timer);
    }
}
