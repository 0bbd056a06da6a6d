//! Connection pooling for the built-in clients. Like real clients, they reuse keep-alive connections, because opening a
//! connection per request would account for much of the server's load.

use std::collections::VecDeque;

use squall_engine::nemesis::Endpoint;

use crate::network::connection::Connection;
use crate::network::shaping::Shaper;
use crate::running::resets::CLIENTS;
use crate::servers::machine::Machine;
use squall_clients::calls::Reply;
use squall_cluster_file::ports::PortKind;

/// A connection with a request in flight.
#[derive(Debug)]
pub(crate) struct ClientConnection {
    pub(crate) connection: Connection,
    /// True if this is the first request on the connection.
    pub(crate) is_new: bool,
}

/// The maximum number of half-closed connections waiting for the server to close. Older ones are reset.
const ENDING_MAX: usize = 64;

/// A pool of idle connections to one server.
#[derive(Debug, Default)]
pub(crate) struct ConnectionPool {
    idle: Vec<Connection>,
    ending: VecDeque<Connection>,
}

impl ConnectionPool {
    pub(crate) fn add(&mut self, used: ClientConnection) {
        self.idle.push(used.connection);
    }

    /// Closes a connection gracefully, since many servers treat a reset as an error. Returns true if the server may
    /// notice.
    pub(crate) fn end(&mut self, ClientConnection { mut connection, .. }: ClientConnection) -> bool {
        if connection.has_ended() {
            return false;
        }
        // Nothing would deliver the rest later, and the server may be waiting for it.
        connection.stop_shaping();
        connection.end();
        self.ending.push_front(connection);
        self.ending.truncate(ENDING_MAX);
        true
    }

    /// Sends a request on a pooled or new connection. On failure, returns the reply to record for the request.
    pub(crate) fn send(&mut self, bytes: &[u8], machine: &mut Machine) -> Result<ClientConnection, Reply> {
        self.ending.retain_mut(|kept| kept.read().is_none());
        self.idle.retain_mut(|kept| !kept.has_ended() && kept.read().is_none());
        let is_new = self.idle.is_empty();
        let connected = self.idle.pop().map_or_else(|| connect(machine), Ok);
        let mut connection = connected.map_err(|_| Reply::Fail("the server does not listen".into()))?;
        if connection.write(bytes) { Ok(ClientConnection { connection, is_new }) } else { Err(closed()) }
    }
}

fn connect(machine: &mut Machine) -> std::io::Result<Connection> {
    let link = (CLIENTS, Endpoint::Server(machine.number as usize - 1));
    let shaper = Shaper::new(&machine.hardware().shaped_links, link);
    Ok(machine.connect(PortKind::Client)?.shaped_by(shaper))
}

/// Returns the indeterminate reply for a request whose connection was closed.
pub(crate) fn closed() -> Reply {
    Reply::Info("the server closed the connection".into())
}
