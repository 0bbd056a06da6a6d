//! Answers to clients, which look the same from the servers of every mode.

use crate::event::Event;
use crate::message::Message;
use crate::node::{Effects, Node, NodeId};
use crate::session::{Execution, Outcome, Request};

/// A request whose client waits for an answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PendingRequest {
    pub(crate) request: Request,
    /// The address of the client. A retry may come from another one.
    pub(crate) from: NodeId,
}

impl PendingRequest {
    /// Returns true if `request` is this request or a retry of it.
    pub(crate) fn matches(&self, request: &Request) -> bool {
        (self.request.client, self.request.seq) == (request.client, request.seq)
    }
}

/// The effects by which a server answers its clients.
pub(crate) trait Replies {
    /// Sends the answer to an executed request and reports it to monitors.
    fn reply(&mut self, to: NodeId, request: &Request, outcome: Outcome);

    /// Sends an answer that monitors need not see, such as a rejection.
    fn respond(&mut self, to: NodeId, request: &Request, outcome: Outcome);

    /// Reports an execution to monitors if it was a mutation.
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
            });
        }
    }
}
