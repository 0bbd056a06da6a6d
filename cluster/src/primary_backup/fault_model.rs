//! The harness interface and fault model of primary-backup mode: which servers can be stopped without data loss.
//!
//! Servers keep their state in memory, so a primary or backup may be stopped only if the other is certain to take over.
//! That requires an acknowledged view, both replicas in sync, and a recent ping from the other server. Until the next
//! view, the surviving replica and the view service are then protected from faults. These checks use the global state
//! of all nodes, which no single node can see.

use alloc::vec;
use alloc::vec::Vec;

use super::view_service::ViewService;
use super::{PrimaryBackupHost, Server};
use crate::explored::Explored;
use crate::ids::{Ballot, Slot};
use crate::node::NodeId;
use crate::server_view::ServerView;
use crate::view::Member;

impl PrimaryBackupHost {
    fn as_server(&self) -> Option<&Server> {
        match self {
            Self::Server(server) => Some(server),
            Self::ViewService(_) => None,
        }
    }

    fn as_view_service(&self) -> Option<&ViewService> {
        match self {
            Self::ViewService(service) => Some(service),
            Self::Server(_) => None,
        }
    }
}

/// Converts a server's 1-based address to its index in the host list.
fn index_of(server: NodeId) -> usize {
    server.0 as usize - 1
}

/// Returns the server if the incarnation identified by `member` is still running.
fn running_server<'a>(servers: &[Option<&'a PrimaryBackupHost>], member: Member) -> Option<&'a Server> {
    let server = servers[index_of(member.server)].and_then(PrimaryBackupHost::as_server)?;
    (server.boot == member.boot).then_some(server)
}

impl Explored for PrimaryBackupHost {}

impl ServerView for PrimaryBackupHost {
    fn role(&self) -> &'static str {
        match self {
            Self::ViewService(service) if service.serves => "view-service",
            Self::ViewService(_) => "refusing",
            Self::Server(server) => server.role(),
        }
    }

    fn is_leader(&self) -> bool {
        self.as_server().is_some_and(Server::is_serving)
    }

    /// Returns a ballot made of the view number and the view's primary.
    fn ballot(&self) -> Ballot {
        let view = match self {
            Self::ViewService(service) => service.view,
            Self::Server(server) => server.view,
        };
        view.map_or(Ballot::ZERO, |view| Ballot { round: view.num, node: view.primary.server })
    }

    fn applied(&self) -> Slot {
        Slot(self.as_server().map_or(0, |server| server.opnum))
    }

    fn state_digest(&self) -> u64 {
        self.as_server().map_or(0, |server| server.shard.digest())
    }

    /// Returns true if the view is acknowledged, its servers are running and in sync, and no spare server could still
    /// become backup.
    fn are_settled(servers: &[Option<&Self>]) -> bool {
        let Some(service) = servers[0].and_then(PrimaryBackupHost::as_view_service) else { return false };
        if !service.is_acknowledged {
            return false;
        }
        let Some(view) = service.view else { return false };
        let has_spares = servers.len() > 2;
        if servers.iter().any(Option::is_none) || (view.backup.is_none() && has_spares) {
            return false;
        }
        let copies: Vec<_> = view.members().map(|member| running_server(servers, member)).collect();
        let in_sync = |server: &Option<&Server>| {
            server
                .filter(|server| server.is_in_sync(view.num))
                .map(|server| (server.opnum, server.shard.digest()))
        };
        copies.iter().all(|copy| in_sync(copy).is_some() && in_sync(copy) == in_sync(&copies[0]))
    }

    fn may_stop(servers: &[Option<&Self>], server: usize, loses_disk: bool) -> Result<(), &'static str> {
        if server == 0 {
            return if loses_disk {
                Err("the disk of the view service is its only copy")
            } else if Self::sheltered(servers.iter().copied()).is_empty() {
                Ok(())
            } else {
                Err("the view service has yet to take note of a dead server")
            };
        }
        let Some(service) = servers[0].and_then(PrimaryBackupHost::as_view_service) else {
            return Err("the view service is down, and could not take note");
        };
        let Some(view) = service.view else { return Ok(()) };
        let named =
            |member: &Member| index_of(member.server) == server && running_server(servers, *member).is_some();
        let Some(own) = view.members().find(named) else { return Ok(()) };
        if !service.is_acknowledged {
            return Err("its view is not acknowledged yet");
        }
        let Some(other) = view.members().find(|member| *member != own) else {
            return Err("it holds the last copy");
        };
        match running_server(servers, other) {
            None => Err("it holds the last copy"),
            Some(server) if !server.is_in_sync(view.num) => Err("the other copy is not in step yet"),
            Some(_) if !service.has_heard(other) => {
                Err("the view service has not heard of the other copy just now")
            }
            Some(_) => Ok(()),
        }
    }

    /// Returns true if the view service has chosen a dead primary and will wait forever for its acknowledgement. This
    /// requires a delayed ping from the dead server and the loss of all pings from the surviving replica.
    fn is_beyond_repair(servers: &[Option<&Self>]) -> bool {
        let service = servers[0].and_then(PrimaryBackupHost::as_view_service);
        let view = service.filter(|service| !service.is_acknowledged).and_then(|service| service.view);
        view.is_some_and(|view| running_server(servers, view.primary).is_none())
    }

    fn sheltered<'a>(servers: impl Iterator<Item = Option<&'a Self>>) -> Vec<usize> {
        let servers: Vec<_> = servers.collect();
        let service = servers[0].and_then(PrimaryBackupHost::as_view_service);
        let Some(view) = service.and_then(|service| service.view) else { return Vec::new() };
        let living: Vec<_> =
            view.members().filter(|member| running_server(&servers, *member).is_some()).collect();
        if living.len() == view.members().count() {
            return Vec::new();
        }
        let mut sheltered = vec![0];
        sheltered.extend(living.iter().map(|member| index_of(member.server)));
        sheltered
    }
}
