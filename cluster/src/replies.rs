//! Helpers for replying to clients, shared by the servers in all modes.

use crate::event::Event;
use crate::message::Message;
use crate::node::{Effects, Node, NodeId};
use crate::session::{Execution, Outcome, Request};

/// A client request that is awaiting a reply.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PendingRequest {
    pub(crate) request: Request,
    /// The client's address. A retry may come from a different address.
    pub(crate) from: NodeId,
}

impl PendingRequest {
    /// Returns true if `request` is this request or a retry of it.
    pub(crate) fn matches(&self, request: &Request) -> bool {
        (self.request.client, self.request.seq) == (request.client, request.seq)
    }
}

/// Extension methods on a server's effects for replying to clients.
pub(crate) trait Replies {
    /// Sends the reply to an executed request and reports it to the monitors.
    fn reply(&mut self, to: NodeId, request: &Request, outcome: Outcome);

    /// Sends a response, such as a rejection, without reporting it to the monitors.
    fn respond(&mut self, to: NodeId, request: &Request, outcome: Outcome);

    /// Notifies the monitors that `request` was executed, if it was a mutation.
    fn executed(&mut self, request: &Request, execution: &Execution);
}

impl<N: Node<Message = Message, Event = Event>> Replies for Effects<N> {
    fn reply(&mut self, to: NodeId, request: &Request, outcome: Outcome) {
        assert!(request.seq > 0, "requests are numbered from 1");
        self.event(Event::ReplySent {
            client: request.client,
            seq: request.seq,
            mutation: request.operation.is_mutation(),
            reply: outcome.digest(),
        });
        self.respond(to, request, outcome);
    }

    fn respond(&mut self, to: NodeId, request: &Request, outcome: Outcome) {
        self.send(to, Message::Response { client: request.client, seq: request.seq, outcome });
    }

    fn executed(&mut self, request: &Request, execution: &Execution) {
        if let (Some(version), Some(outcome)) = (execution.version, &execution.outcome) {
            self.event(Event::Executed {
                client: request.client,
                seq: request.seq,
                version,
                mutation: true,
                reply: outcome.digest(),
                evicted: execution.evicted,
            });
        }
    }
}
