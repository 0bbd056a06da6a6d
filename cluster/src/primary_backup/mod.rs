//! Primary-backup mode: the primary serves clients, the backup executes every operation first, and a view service
//! assigns the roles.
//!
//! All hosts run the same node type: the first host is the [`ViewService`], and the others are [`Server`]s. Servers
//! keep their state in memory and lose it on restart. Data survives a failure as long as the remaining replica stays up
//! until its state has been copied to a third server. `fault_model.rs` determines which faults would destroy both
//! copies.

mod fault_model;
mod replication;
mod server;
mod view_service;

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::bugs::Bugs;
use crate::event::Event;
use crate::node::{Effects, Input, Micros, Never, Node, NodeId, Stored};

pub use self::server::{Server, ServerConfig, ServerTimer};
pub use self::view_service::{ViewConfig, ViewRecord, ViewService, ViewTimer};

/// How often the view service checks whether the view must change.
const INTERVAL: Micros = Micros::from_millis(100);

/// The configuration of a host.
#[derive(Clone, Debug)]
pub enum PrimaryBackupConfig {
    /// The host is the view service.
    ViewService(ViewConfig),
    /// The host is a server.
    Server(ServerConfig),
}

impl PrimaryBackupConfig {
    /// Creates a host's configuration with default timeouts. The first of `hosts` is the view service.
    pub fn new(id: NodeId, hosts: &[NodeId], bugs: Bugs) -> Self {
        let (view_service, servers) = hosts.split_first().expect("there is a view service");
        assert!(hosts.contains(&id), "{id} is one of the hosts");
        if id == *view_service {
            Self::ViewService(ViewConfig { id, servers: servers.to_vec(), interval: INTERVAL, bugs })
        } else {
            Self::Server(ServerConfig::new(id, *view_service, bugs))
        }
    }
}

/// Returns the records to write to a new disk before the first boot. Only the view service has any.
pub fn identity_records(config: &PrimaryBackupConfig) -> Vec<ViewRecord> {
    match config {
        PrimaryBackupConfig::ViewService(config) => view_service::identity_records(config),
        PrimaryBackupConfig::Server(_) => Vec::new(),
    }
}

/// The timers that a host can set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PrimaryBackupTimer {
    /// A view service timer.
    ViewService(ViewTimer),
    /// A server timer.
    Server(ServerTimer),
}

/// A primary-backup host, which runs either the view service or a server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PrimaryBackupHost {
    /// The host is the view service.
    ViewService(ViewService),
    /// The host is a server.
    Server(Server),
}

impl Node for PrimaryBackupHost {
    type Config = PrimaryBackupConfig;
    type Message = crate::message::Message;
    type Timer = PrimaryBackupTimer;
    type Record = ViewRecord;
    type Invocation = Never;
    type Answer = Never;
    type Event = Event;

    fn boot(
        config: &PrimaryBackupConfig,
        incarnation: u64,
        disk: &[Stored<ViewRecord>],
        effects: &mut Effects<Self>,
    ) -> Self {
        match config {
            PrimaryBackupConfig::ViewService(config) => {
                let mut inner = Effects::new();
                let service = ViewService::boot(config, incarnation, disk, &mut inner);
                effects.absorb(inner, |message| message, |record| record, PrimaryBackupTimer::ViewService);
                Self::ViewService(service)
            }
            PrimaryBackupConfig::Server(config) => {
                let mut inner = Effects::new();
                let server = Server::boot(config, incarnation, &[], &mut inner);
                effects.absorb(inner, |message| message, |never| match never {}, PrimaryBackupTimer::Server);
                Self::Server(server)
            }
        }
    }

    fn on(
        &mut self,
        config: &PrimaryBackupConfig,
        now: Micros,
        input: Input<Self>,
        effects: &mut Effects<Self>,
    ) {
        match (self, config) {
            (Self::ViewService(service), PrimaryBackupConfig::ViewService(config)) => {
                let input = convert_input(input, |timer| match timer {
                    PrimaryBackupTimer::ViewService(timer) => timer,
                    PrimaryBackupTimer::Server(_) => unreachable!("the view service has timers of its own"),
                });
                let mut inner = Effects::new();
                service.on(config, now, input, &mut inner);
                effects.absorb(inner, |message| message, |record| record, PrimaryBackupTimer::ViewService);
            }
            (Self::Server(server), PrimaryBackupConfig::Server(config)) => {
                let input = convert_input(input, |timer| match timer {
                    PrimaryBackupTimer::Server(timer) => timer,
                    PrimaryBackupTimer::ViewService(_) => unreachable!("a server has timers of its own"),
                });
                let mut inner = Effects::new();
                server.on(config, now, input, &mut inner);
                effects.absorb(inner, |message| message, |never| match never {}, PrimaryBackupTimer::Server);
            }
            _ => unreachable!("the role of a host never changes"),
        }
    }
}

/// Converts a host input into an input for the view service or server that the host runs.
fn convert_input<N>(
    input: Input<PrimaryBackupHost>,
    convert_timer: impl Fn(PrimaryBackupTimer) -> N::Timer,
) -> Input<N>
where
    N: Node<Message = crate::message::Message>,
{
    match input {
        Input::Message { from, message } => Input::Message { from, message },
        Input::Timer(timer) => Input::Timer(convert_timer(timer)),
        Input::Invoke(never) => match never {},
    }
}

#[cfg(test)]
mod tests;
