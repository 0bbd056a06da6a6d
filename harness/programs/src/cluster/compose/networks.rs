//! Derives a Compose service's host names and IP address.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use crate::cluster::members::check_name;
use crate::cluster::role::NetworkIdentity;

use super::project::{Project, Service};

pub(super) fn network_identity(
    project: &Project,
    name: &str,
    service: &Service,
) -> Result<NetworkIdentity, String> {
    service.hostname.as_deref().map(check_name).transpose()?;
    let addresses: Vec<Ipv4Addr> =
        service.networks.values().flatten().filter_map(|one| one.ipv4_address).collect();
    if addresses.len() > 1 {
        return Err("a machine has one address; keep one `ipv4_address`".into());
    }
    let networks = || service.networks.keys().filter_map(|key| project.networks.get(key));
    let mut subnets =
        networks().flat_map(|network| &network.ipam.config).filter_map(|pool| pool.subnet.as_ref());

    let mut aliases: BTreeSet<String> = service.container_name.iter().cloned().collect();
    aliases.extend(service.networks.values().flatten().flat_map(|one| one.aliases.clone()));
    aliases.extend(
        service.hostname.iter().zip(&service.domainname).map(|(host, domain)| format!("{host}.{domain}")),
    );
    aliases.extend(networks().filter_map(|network| Some(format!("{name}.{}", network.name.as_ref()?))));
    let links =
        project.services.values().flat_map(|other| &other.links).filter_map(|link| link.split_once(':'));
    aliases.extend(links.filter(|(target, _)| *target == name).map(|(_, alias)| alias.to_owned()));

    Ok(NetworkIdentity {
        host_name: service.hostname.clone(),
        aliases,
        numbered_alias: service.container_name.is_none().then(|| format!("{}-{name}-", project.name)),
        networks: service.networks.keys().cloned().collect(),
        address: addresses.first().copied(),
        subnet: subnets.find_map(|subnet| subnet.split_once('/')?.0.parse().ok()),
        extra_hosts: service.extra_hosts.iter().map(|entry| hosts_line(entry)).collect::<Result<_, _>>()?,
    })
}

fn hosts_line(entry: &str) -> Result<String, String> {
    match entry.split_once(['=', ':']) {
        Some((name, address)) if address.parse::<IpAddr>().is_ok() => Ok(format!("{address} {name}")),
        _ => Err(format!(
            "extra_hosts: {entry:?} does not specify an IP address, and machines cannot reach the \
             host; remove it"
        )),
    }
}
