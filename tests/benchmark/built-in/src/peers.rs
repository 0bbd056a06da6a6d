//! Message delivery between nodes, over one TCP connection per direction. Messages may be lost.

use std::io;
use std::net::SocketAddr;

use mio::Registry;
use mio::event::Event;
use serde::{Deserialize, Serialize};
use squall_cluster::message::Message;
use squall_model::node::{Micros, NodeId};

use crate::connection::{Connection, Listener};
use crate::frame;
use crate::options::Options;

/// The minimum time between connection attempts, well below the protocols' failure detection timeouts.
const RECONNECT: Micros = Micros::from_millis(50);
/// Messages to a peer are dropped while this many bytes are waiting to be sent to it.
const UNSENT_BYTES_MAX: usize = 65_536;

#[derive(Serialize, Deserialize)]
pub struct Envelope {
    pub from: NodeId,
    pub to: NodeId,
    pub message: Message,
}

impl Envelope {
    /// Returns the node on which the receiver runs.
    pub fn destination(&self) -> NodeId {
        NodeId(self.to.0 % NodeId::FIRST_CLIENT)
    }
}

/// Returns the address that all client sessions on `node` share.
pub fn client_address(node: NodeId) -> NodeId {
    NodeId(NodeId::FIRST_CLIENT + node.0)
}

struct Link {
    address: SocketAddr,
    connection: Option<Connection>,
    next_attempt: Micros,
}

pub struct Peers {
    listener: Listener,
    incoming: Vec<Connection>,
    outgoing: Vec<Link>,
}

impl Peers {
    pub fn listen(options: &Options, registry: &Registry) -> io::Result<Self> {
        let listener = Listener::bind(options.peers[options.id.0 as usize - 1], registry)?;
        let link = |&address| Link { address, connection: None, next_attempt: Micros(0) };
        Ok(Self { listener, incoming: Vec::new(), outgoing: options.peers.iter().map(link).collect() })
    }

    /// Handles a socket event, and adds the messages that arrived to `messages`.
    pub fn on_event(&mut self, event: &Event, registry: &Registry, messages: &mut Vec<Envelope>) {
        self.incoming.extend(self.listener.accept(event, registry));
        for connection in self.outgoing.iter_mut().filter_map(|link| link.connection.as_mut()) {
            connection.on_event(event);
        }
        for connection in &mut self.incoming {
            connection.on_event(event);
            let mut rest = connection.received.as_slice();
            while let Some(envelope) = frame::take(&mut rest) {
                messages.push(envelope);
            }
            connection.received = rest.to_vec();
        }
    }

    /// Queues a message until the next flush.
    pub fn send(&mut self, now: Micros, envelope: &Envelope, registry: &Registry) {
        let link = &mut self.outgoing[envelope.destination().0 as usize - 1];
        if link.connection.is_none() && now >= link.next_attempt {
            link.connection = Connection::connect(link.address, registry).ok();
            link.next_attempt = Micros(now.0 + RECONNECT.0);
        }
        if let Some(connection) = &mut link.connection
            && connection.unsent.len() < UNSENT_BYTES_MAX
        {
            frame::put(envelope, &mut connection.unsent);
        }
    }

    /// Sends the queued messages, and drops closed connections.
    pub fn flush(&mut self) {
        self.incoming.retain(|connection| !connection.is_closed);
        for link in &mut self.outgoing {
            if let Some(connection) = &mut link.connection {
                connection.flush();
            }
            link.connection.take_if(|connection| connection.is_closed);
        }
    }
}
