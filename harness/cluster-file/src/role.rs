//! A role is a group of machines that run the same program. A cluster file's servers, monitors and `[roles]` tables,
//! and a Compose file's services, are all converted to roles.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use squall_engine::nemesis::FaultSelection;
use squall_tracer::Account;

use crate::client_protocol::CommandLine;
use crate::container::Container;
use crate::lifecycle::ReadyCheck;
use crate::shutdown::{CONTAINER_GRACE_PERIOD, GRACE_PERIOD, HOOKS_MAX, Shutdown, StopRequest};

#[derive(Clone, Debug)]
pub struct Role {
    pub name: String,
    /// The number of machines in this role.
    pub count: u32,
    /// The start command, which may contain placeholders.
    pub command: CommandLine,
    /// The environment variables, which may contain placeholders.
    pub environment: BTreeMap<String, String>,
    /// The role's container, or `None` if it runs host executables.
    pub container: Option<Container>,
    /// The command that prepares the disk of each machine.
    pub setup: Option<CommandLine>,
    /// True if a container's stdin stays open, instead of being empty.
    pub has_open_input: bool,
    pub check: Option<ReadyCheck>,
    /// The roles that this role waits for before it first starts.
    pub after: BTreeMap<String, Condition>,
    /// True if clients send requests to this role.
    pub is_client_facing: bool,
    /// True if the file does not say whether this role or another one listens on `port`.
    pub is_port_optional: bool,
    pub has_faults: bool,
    /// All faults, without the kinds that the role excludes.
    pub faults: FaultSelection,
    /// True if the program is restarted after it exits on its own.
    pub restart: RestartPolicy,
    pub ending: CompletionPolicy,
    pub shutdown: Shutdown,
    pub network_identity: NetworkIdentity,
    pub published_ports: Vec<PublishedPort>,
    /// The commands that run in order after the role's first start.
    pub post_start: Vec<Hook>,
    /// The commands that run in order before the role is asked to shut down.
    pub pre_stop: Vec<Hook>,
}

/// A container port that a Compose service publishes.
#[derive(Clone, Copy, Debug)]
pub struct PublishedPort {
    pub number: u16,
    /// The port on the host, unless Docker would choose one.
    pub on_host: Option<u16>,
    /// False if the port is known to have another protocol.
    pub may_be_http: bool,
}

/// A command that runs in a container next to its service.
#[derive(Clone, Debug)]
pub struct Hook {
    pub command: CommandLine,
    pub account: Account,
    pub directory: PathBuf,
    /// Variables that replace or add to those of the service. They contain no placeholders.
    pub environment: BTreeMap<String, String>,
}

/// The state that a role must reach before a dependent role starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    Started,
    Ready,
    Ended,
}

/// When exit code 0 counts as successful completion for a role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompletionPolicy {
    Never,
    /// Only if the program never listened on a port. Compose files do not distinguish servers from one-off jobs.
    UnlessItHasListened,
    Always,
}

/// The network identity of a role's machines: host names, networks and addresses.
#[derive(Clone, Debug, Default)]
pub struct NetworkIdentity {
    pub host_name: Option<String>,
    /// Additional host names shared by all machines in the role.
    pub aliases: BTreeSet<String>,
    /// The prefix of an additional per-machine host name. The machine's number is appended.
    pub numbered_alias: Option<String>,
    /// The Compose networks that the role joins. Machines can resolve each other's names only if they share a network.
    pub networks: BTreeSet<String>,
    pub address: Option<Ipv4Addr>,
    /// The base address of the subnet to allocate from if `address` is unset.
    pub subnet: Option<Ipv4Addr>,
    /// Additional `/etc/hosts` entries.
    pub extra_hosts: Vec<String>,
}

/// The exits after which a server is started again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartPolicy {
    Never,
    /// Only after a failure, and with a limit if the Compose file has one.
    OnFailure(Option<NonZeroU32>),
    Always,
}

impl RestartPolicy {
    /// Returns the policy for the key `restart` of a cluster file.
    pub(crate) fn of_flag(restarts: bool) -> Self {
        if restarts { Self::Always } else { Self::Never }
    }

    /// Returns true if a server is started again after an exit, which `has_succeeded` if its code is 0.
    pub fn restarts_after(self, has_succeeded: bool) -> bool {
        self == Self::Always || (matches!(self, Self::OnFailure(_)) && !has_succeeded)
    }
}

impl Role {
    /// Creates a single-machine role that runs a host executable and does not serve clients.
    pub fn new(name: String, command: CommandLine) -> Self {
        Self {
            name,
            count: 1,
            command,
            environment: BTreeMap::new(),
            container: None,
            setup: None,
            has_open_input: false,
            check: None,
            after: BTreeMap::new(),
            is_client_facing: false,
            is_port_optional: false,
            has_faults: true,
            faults: FaultSelection::ALL,
            restart: RestartPolicy::Never,
            ending: CompletionPolicy::Never,
            shutdown: Shutdown::default(),
            network_identity: NetworkIdentity::default(),
            published_ports: Vec::new(),
            post_start: Vec::new(),
            pre_stop: Vec::new(),
        }
    }

    pub fn commands(&self) -> impl Iterator<Item = &CommandLine> {
        let stop = match &self.shutdown.configured {
            Some(StopRequest::Command(command)) => Some(command),
            _ => None,
        };
        let check = self.check.as_ref().map(|check| &check.command);
        [&self.command].into_iter().chain(check).chain(&self.setup).chain(stop)
    }

    /// Returns how long the role's program may take to shut down before it is killed.
    pub fn grace_period(&self) -> Duration {
        let usual = if self.container.is_some() { CONTAINER_GRACE_PERIOD } else { GRACE_PERIOD };
        self.shutdown.grace_period.unwrap_or(usual)
    }

    /// Returns how long all `pre_stop` hooks together may take. The grace period begins after them.
    pub fn hooks_max(&self) -> Duration {
        if self.pre_stop.is_empty() { Duration::ZERO } else { HOOKS_MAX }
    }

    /// Returns the longest time of a shutdown.
    pub fn shutdown_max(&self) -> Duration {
        self.hooks_max() + self.grace_period()
    }

    /// Returns true if the role's containers mount a shared volume.
    pub fn shares_volumes(&self) -> bool {
        self.container.as_ref().is_some_and(|container| !container.files.shared.is_empty())
    }

    /// Returns the names of the test commands in the role's image.
    pub fn tests(&self) -> &[String] {
        self.container.as_ref().map_or(&[], |container| &container.tests)
    }

    /// Returns the extra startup time that the role's readiness check allows.
    pub fn startup_grace(&self) -> Duration {
        self.check.as_ref().map_or(Duration::ZERO, |check| check.startup_grace)
    }
}
