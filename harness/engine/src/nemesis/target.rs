//! Fault targets: servers, selected by index or role, and the links between servers and clients.
//!
//! Roles are resolved to servers when the fault fires. Two roles may resolve to the same server, so the sides of a
//! partition are then made disjoint. If no server has the role, the fault is withheld with a reason.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};
use squall_model::role::Role;

use super::fault_spec::FaultSpec;
use super::steps::Endpoints;
use super::surface::{Endpoint, FaultSurface};
use super::words::FaultField;

/// A fault's target server, selected by index or by its role when the fault fires.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Target {
    /// A server, by zero-based index. Server 0 appears as `n1` in plans and reports.
    Server(u32),
    /// The cluster's current leader.
    #[default]
    Leader,
    /// The nth non-leader server in index order, counting from 0 and wrapping around.
    Follower(u32),
    /// The server that plays this role. If several do, the one with the highest ballot, term or view.
    Role {
        /// The role that the server plays, such as `candidate`.
        role: Role,
        /// The shard group in which to look for the role, or `None` for any group.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        group: Option<u32>,
    },
    /// The server whose event fired the fault's trigger. Only valid in faults with a trigger. Written `it` in plans.
    Actor,
}

impl Target {
    /// Resolves this target to one of `servers` servers. `holder` finds the server that has a role in a group. Returns
    /// `None` for [`Target::Actor`], which only a fired trigger can resolve.
    pub(crate) fn locate(
        self,
        servers: usize,
        leader: Option<usize>,
        holder: &dyn Fn(Role, Option<u32>) -> Option<usize>,
    ) -> Option<usize> {
        match self {
            Self::Server(server) => Some(server as usize),
            Self::Leader => leader,
            Self::Follower(nth) => {
                let others: Vec<usize> = (0..servers).filter(|other| Some(*other) != leader).collect();
                (!others.is_empty()).then(|| others[nth as usize % others.len()])
            }
            Self::Role { role, group } => holder(role, group),
            Self::Actor => None,
        }
    }

    /// The index of the server.
    ///
    /// # Panics
    ///
    /// Panics if the target is a role. [`resolve`] replaces roles with servers before a fault is injected.
    pub(super) fn server(self) -> usize {
        match self {
            Self::Server(server) => server as usize,
            role => unreachable!("{role} is replaced by a server before the fault is carried out"),
        }
    }
}

impl Display for Target {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Server(index) => write!(f, "n{}", u64::from(*index) + 1),
            Self::Leader => write!(f, "leader"),
            Self::Follower(nth) => write!(f, "follower {}", u64::from(*nth) + 1),
            Self::Role { role, group: None } => write!(f, "{}", role.name()),
            Self::Role { role, group: Some(group) } => write!(f, "{} of group {group}", role.name()),
            Self::Actor => write!(f, "it"),
        }
    }
}

/// How a partition affects clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClientSide {
    /// Each client is partitioned along with its assigned server.
    #[default]
    Follow,
    /// Clients reach every server.
    ReachAll,
}

/// The directed links that a fault affects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Links {
    /// Every link, in both directions: between servers, and between servers and clients.
    #[default]
    All,
    /// All links between servers, in both directions.
    Servers,
    /// All links from clients to servers.
    Requests,
    /// All links from servers to clients.
    Replies,
    /// All links from this server to others and to clients.
    From(Target),
    /// All links to this server from others and from clients.
    To(Target),
    /// The link from one server to another.
    Between {
        /// The server that sends.
        from: Target,
        /// The server that receives.
        to: Target,
    },
}

impl Links {
    /// Returns true if all the selected links start or end at the same server.
    pub(super) fn is_of_one_server(self) -> bool {
        matches!(self, Self::From(_) | Self::To(_) | Self::Between { .. })
    }

    /// Returns mutable references to the servers that these links refer to.
    pub(super) fn targets_mut(&mut self) -> Vec<&mut Target> {
        match self {
            Self::All | Self::Servers | Self::Requests | Self::Replies => Vec::new(),
            Self::From(target) | Self::To(target) => vec![target],
            Self::Between { from, to } => vec![from, to],
        }
    }
}

impl Display for Links {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => write!(f, "on all links"),
            Self::Servers => write!(f, "between servers"),
            Self::Requests => write!(f, "on requests"),
            Self::Replies => write!(f, "on replies"),
            Self::From(target) => write!(f, "from {target}"),
            Self::To(target) => write!(f, "to {target}"),
            Self::Between { from, to } => write!(f, "from {from} to {to}"),
        }
    }
}

/// Resolves a fault's roles to the servers that currently have them. `actor` is the server that fired its trigger.
///
/// # Errors
///
/// Returns why the fault cannot fire now: no server has a role, or two roles resolve to the same server.
pub(super) fn resolve(
    fault: &FaultSpec,
    surface: &dyn FaultSurface,
    actor: Option<usize>,
) -> Result<FaultSpec, String> {
    let servers = u32::try_from(surface.servers()).expect("servers are few");
    let mut resolved = fault.clone();
    for target in resolved.targets_mut() {
        let found = if *target == Target::Actor { actor } else { surface.locate(*target) };
        let server = found.ok_or_else(|| match target {
            Target::Leader => "no server leads now".to_owned(),
            Target::Follower(_) => "there is no follower".to_owned(),
            Target::Server(_) | Target::Role { .. } | Target::Actor => format!("no server is {target} now"),
        })?;
        let server = u32::try_from(server).expect("servers are few");
        assert!(server < servers, "{} is not a server: validate the plan first", Target::Server(server));
        *target = Target::Server(server);
    }
    for field in resolved.fields() {
        if let FaultField::Links(Links::Between { from, to }) = &field
            && from == to
        {
            return Err(format!("both ends of the link are {from}"));
        }
        if let FaultField::Sides(left, right) = field {
            separate(left, right, servers)?;
        }
    }
    Ok(resolved)
}

/// Makes the sides of a partition disjoint. An empty right side becomes all servers that are not on the left.
fn separate(left: &mut Vec<Target>, right: &mut Vec<Target>, servers: u32) -> Result<(), String> {
    if right.is_empty() {
        right.extend((0..servers).map(Target::Server));
    }
    for side in [&mut *left, &mut *right] {
        side.sort_unstable();
        side.dedup();
    }
    right.retain(|target| !left.contains(target));
    if right.is_empty() { Err("no server is on the other side of the cut".to_owned()) } else { Ok(()) }
}

/// Returns the servers and clients that a fault targets, after [`resolve`]. Empty for a network-wide fault.
pub(super) fn endpoints_of(fault: &FaultSpec, all: &Endpoints) -> Vec<Endpoint> {
    let mut fault = fault.clone();
    let mut endpoints: Vec<Endpoint> =
        fault.fields().into_iter().flat_map(|field| field.endpoints(all)).collect();
    endpoints.sort_unstable();
    endpoints.dedup();
    endpoints
}
