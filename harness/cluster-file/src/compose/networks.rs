//! Derives a Compose service's host names, IP address and published ports.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use crate::members::check_name;
use crate::role::{NetworkIdentity, PublishedPort};

use super::project::{Port, Project, Service};

/// The value in `extra_hosts` that stands for the address of the host.
const HOST_GATEWAY: &str = "host-gateway";
/// The address that replaces it. RFC 5737 reserves it for documentation, so no machine responds there.
const HOST_ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

/// The usual ports of TLS, SSH, mail, DNS, LDAP, databases, brokers and debuggers.
const NOT_HTTP: [u16; 27] = [
    21, 22, 25, 53, 143, 389, 443, 465, 587, 636, 993, 1025, 1433, 1883, 2181, 3306, 4222, 5005, 5432, 5672,
    6379, 8443, 9042, 9092, 11211, 26379, 27017,
];

pub(super) fn published_ports(service: &Service) -> Vec<PublishedPort> {
    let published = |port: &Port| {
        let fits = match &port.app_protocol {
            Some(protocol) => protocol.eq_ignore_ascii_case("http"),
            None => !NOT_HTTP.contains(&port.target),
        };
        let is_tcp = port.protocol.as_deref().is_none_or(|protocol| protocol == "tcp");
        let first_number =
            |value: &serde_json::Value| value.to_string().trim_matches('"').split('-').next()?.parse().ok();
        let on_host = port.published.as_ref().filter(|_| is_tcp).and_then(first_number);
        PublishedPort { number: port.target, on_host, may_be_http: is_tcp && fits }
    };
    service.ports.iter().map(published).collect()
}

/// Returns a note if services have names for the host.
pub(super) fn host_note(project: &Project) -> Option<String> {
    let entries = project.services.values().flat_map(|service| &service.extra_hosts);
    let entries = entries.filter_map(|entry| entry.split_once(['=', ':']));
    let names: BTreeSet<_> =
        entries.filter(|(_, address)| *address == HOST_GATEWAY).map(|(name, _)| name).collect();
    let names = Vec::from_iter(names).join(", ");
    (!names.is_empty())
        .then(|| format!("machines cannot reach the host, so nothing responds at {names} ({HOST_ADDRESS})"))
}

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
    let (name, address) = entry.split_once(['=', ':']).unwrap_or_default();
    match address.trim_matches(['[', ']']) {
        HOST_GATEWAY => Ok(format!("{HOST_ADDRESS} {name}")),
        address if address.parse::<IpAddr>().is_ok() => Ok(format!("{address} {name}")),
        _ => Err(format!("extra_hosts: {entry:?} does not specify an IP address; add one")),
    }
}
