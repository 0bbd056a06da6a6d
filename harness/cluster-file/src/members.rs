//! The machines of a cluster, with their names and addresses.
//!
//! Machines are numbered from 1: first those that serve clients, then other fault targets, then those exempt from
//! faults.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;

use squall_engine::trial::limits::MACHINES_MAX;

use crate::placeholders::{ConfigError, Placement};
use crate::ports::server_address;
use crate::role::Role;

/// The maximum length of a role name in bytes, chosen to fit the 64-byte host name limit.
const NAME_BYTES_MAX: usize = 60;

#[derive(Clone, Debug)]
pub struct Member {
    pub placement: Placement,
    pub role: Arc<Role>,
    pub address: Ipv4Addr,
}

impl Member {
    pub fn host_name(&self) -> &str {
        self.role.network_identity.host_name.as_ref().unwrap_or(&self.placement.name)
    }

    /// Returns true if this machine can resolve the host names of `other`.
    pub fn knows(&self, other: &Self) -> bool {
        let (own, others) = (&self.role.network_identity.networks, &other.role.network_identity.networks);
        own.is_empty() || others.is_empty() || !own.is_disjoint(others)
    }

    /// Returns this machine's `/etc/hosts` entry: its address and all its names.
    pub fn hosts_line(&self) -> String {
        let (network_identity, host_name) = (&self.role.network_identity, self.host_name());
        let mut names = network_identity.aliases.clone();
        names.extend([self.placement.name.clone(), self.role.name.clone()]);
        names.extend(
            network_identity.numbered_alias.iter().map(|stem| format!("{stem}{}", self.placement.number)),
        );
        names.remove(host_name);
        names.iter().fold(format!("{} {host_name}", self.address), |line, name| line + " " + name)
    }
}

/// Builds the machines for a cluster file without roles, where each machine has its own implicit role.
pub(crate) fn numbered(roles: Vec<Role>) -> Vec<Member> {
    let member = |(number, role): (u32, Role)| {
        let placement = Placement { name: role.name.clone(), role: role.name.clone(), number };
        Member { placement, role: role.into(), address: server_address(number) }
    };
    (1..).zip(roles).map(member).collect()
}

/// Expands roles into individual machines.
pub(crate) fn of_roles(mut roles: Vec<Role>) -> Result<Vec<Member>, ConfigError> {
    let count: u64 = roles.iter().map(|role| u64::from(role.count)).sum();
    if count > MACHINES_MAX.into() {
        return Err(ConfigError(
            String::new(),
            format!("it has {count} machines, and at most {MACHINES_MAX} can run; remove some"),
        ));
    }
    check_order(&roles)?;
    roles.sort_by_key(|role| (!role.is_client_facing, !role.has_faults, !role.tests().is_empty()));
    let mut taken: BTreeSet<_> = roles.iter().filter_map(|role| role.network_identity.address).collect();
    let mut members: Vec<Member> = Vec::new();
    for role in roles.into_iter().map(Arc::new) {
        let mistake = |words: String| ConfigError(role.name.clone(), words);
        check_name(&role.name).map_err(mistake)?;
        for number in 1..=role.count {
            // Docker reserves the first address in a subnet for the gateway.
            let first = role
                .network_identity
                .subnet
                .map_or(server_address(1).to_bits(), |start| start.to_bits().wrapping_add(2));
            let mut free = (0..).map(|offset| Ipv4Addr::from_bits(first.wrapping_add(offset)));
            let address = role
                .network_identity
                .address
                .or_else(|| free.find(|one| taken.insert(*one)))
                .expect("addresses are many");
            let name = machine_name(&role, number);
            if members.iter().any(|other| other.placement.name == name) {
                return Err(mistake(format!("two machines have the name {name}; rename a role")));
            }
            if members.iter().any(|other| other.address == address) {
                return Err(mistake(format!(
                    "two machines have the address {address}; give {name} another one"
                )));
            }
            members.push(Member {
                placement: Placement { name, role: role.name.clone(), number },
                role: Arc::clone(&role),
                address,
            });
        }
    }
    Ok(members)
}

/// Returns notes that say where the machines' images came from.
pub(crate) fn image_notes(members: &[Member]) -> Vec<String> {
    let containers = members.iter().filter_map(|member| member.role.container.as_ref());
    squall_images::Origin::describe(containers.map(|container| &container.image.origin))
}

/// Shrinks the cache of images to its limit, if the machines have any.
pub(crate) fn evict_other_images(members: &[Member]) -> Result<(), String> {
    let has_images = members.iter().any(|member| member.role.container.is_some());
    if has_images { squall_images::Images::evict_others() } else { Ok(()) }
}

/// Returns a machine's name: its role name, plus its number if the role has several machines or the name is reserved in
/// plans.
fn machine_name(Role { name, count, .. }: &Role, number: u32) -> String {
    let is_of_client = name.strip_prefix('c').is_some_and(|rest| rest.parse::<u32>().is_ok());
    let is_taken = is_of_client || ["leader", "follower", "it", "clients", "all"].contains(&name.as_str());
    if *count == 1 && !is_taken { name.clone() } else { format!("{name}-{number}") }
}

pub(crate) fn check_name(name: &str) -> Result<(), String> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_allowed) {
        return Ok(());
    }
    Err(format!(
        "{name:?} is not a valid machine name; use up to {NAME_BYTES_MAX} letters, digits and the \
         characters - _ ."
    ))
}

/// Checks that the startup dependencies between roles contain no cycles or unknown roles.
fn check_order(roles: &[Role]) -> Result<(), ConfigError> {
    let mut started = BTreeSet::new();
    for _ in roles {
        for role in roles {
            if role.after.keys().all(|other| started.contains(other)) {
                started.insert(&role.name);
            }
        }
    }
    let awaited = roles.iter().flat_map(|role| role.after.keys().map(|other| (&role.name, other)));
    let exists = |name: &String| roles.iter().any(|role| role.name == *name);
    match awaited.filter(|(_, other)| !started.contains(other)).min_by_key(|(_, other)| exists(other)) {
        None => Ok(()),
        Some((name, other)) => {
            let reason =
                if exists(other) { "and the dependencies form a cycle" } else { "which is not a role" };
            Err(ConfigError(
                name.clone(),
                format!("{name} starts after {other}, {reason}; change that order"),
            ))
        }
    }
}
