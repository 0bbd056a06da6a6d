//! The connections of Squall's own clients. One that the server has offered to keep carries the next request, as in a real client:
//! a connection for each request would be a large part of the server's work.

use std::collections::VecDeque;

use crate::clients::calls::Reply;
use crate::cluster::ports::PortKind;
use crate::network::connection::Connection;
use crate::servers::machine::Machine;

/// A connection with a request.
#[derive(Debug)]
pub(crate) struct ClientConnection {
    pub(crate) connection: Connection,
    /// True if it has carried no earlier request.
    pub(crate) is_new: bool,
}

/// The most connections that wait for the server to end them too. Older ones are reset.
const ENDING_MAX: usize = 64;

/// The connections to one server that have no request.
#[derive(Debug, Default)]
pub(crate) struct KeptConnections {
    idle: Vec<Connection>,
    ending: VecDeque<Connection>,
}

impl KeptConnections {
    pub(crate) fn add(&mut self, used: ClientConnection) {
        self.idle.push(used.connection);
    }

    /// Ends a connection in order, because a reset is an error to many servers. Returns true if the server may notice that.
    pub(crate) fn end(&mut self, ClientConnection { mut connection, .. }: ClientConnection) -> bool {
        if connection.has_ended() {
            return false;
        }
        connection.end();
        self.ending.push_front(connection);
        self.ending.truncate(ENDING_MAX);
        true
    }

    /// Sends a request on a kept connection or on a new one. The error is its reply.
    pub(crate) fn send(&mut self, bytes: &[u8], machine: &mut Machine) -> Result<ClientConnection, Reply> {
        self.ending.retain_mut(|kept| kept.read().is_none());
        self.idle.retain_mut(|kept| !kept.has_ended() && kept.read().is_none());
        let is_new = self.idle.is_empty();
        let connected = self.idle.pop().map_or_else(|| machine.connect(PortKind::Client), Ok);
        let mut connection = connected.map_err(|_| Reply::Fail("the server does not listen".into()))?;
        if connection.write(bytes) { Ok(ClientConnection { connection, is_new }) } else { Err(closed()) }
    }
}

/// Returns the reply to a request whose connection has ended.
pub(crate) fn closed() -> Reply {
    Reply::Info("the server closed the connection".into())
}
