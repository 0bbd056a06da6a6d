//! Creates each machine when its first program starts, and configures its host name resolution.

use std::fs;
use std::sync::Arc;

use squall_tracer::{ContainerOptions, HostFiles, LaunchError, Sandbox};

use crate::network::Side;
use crate::servers::server_run::ServerRun;
use crate::servers::site::Site;
use squall_cluster_file::members::Member;

/// The name of the machine shared by all clients in a run.
const CLIENTS: &str = "clients";
/// The name of the sandbox that holds the volumes that containers share.
const STORAGE: &str = "shared storage";

impl ServerRun {
    /// Returns the execution environment for a node's server or clients, creating it on first use.
    pub(crate) fn site(&self, node: u32, side: Side) -> Result<Site, String> {
        let Self { cluster, programs, ports, .. } = self;
        let member = (side == Side::Server).then(|| cluster.member(node));
        let name = member.map_or(CLIENTS, |member| &member.placement.name);
        if let Some(directory) = &self.directory {
            let data = directory.join(name);
            fs::create_dir_all(&data).map_err(|error| format!("has no directory for its data: {error}"))?;
            return Ok(Site::on_host(data, directory.join("assertions")));
        }
        let container = member.and_then(|member| Some(Arc::clone(&member.role.container.as_ref()?.files)));
        let storage = container.as_ref().filter(|files| !files.shared.is_empty()).map(|files| {
            let create = |_: &str, _: &HostFiles| {
                Sandbox::shared_storage_with(
                    &files.shared,
                    &self.container_options(None),
                    cluster.limits.disk_bytes(),
                )
            };
            programs.machines.get(STORAGE, || cluster.all_commands(ports), create)
        });
        let storage = storage.transpose().map_err(|error| programs.note_launch(node.into(), &error))?;
        let create = |_: &str, files: &HostFiles| {
            let (host_name, disk_bytes) =
                (member.map_or(CLIENTS, Member::host_name), cluster.limits.disk_bytes());
            let machine = match &container {
                Some(files) => {
                    let (options, storage) =
                        (self.container_options(member), storage.map(|slot| slot.real()));
                    Sandbox::container_with(host_name, files, &options, storage, disk_bytes)
                }
                None => Sandbox::in_current_network(host_name, files, disk_bytes),
            }?;
            let nic = || member.map_or(Ok(()), |member| machine.describe_nic(member.address));
            if ports.has_own_addresses()
                && let Err(error) = machine.name_hosts(&self.hosts(member)).and_then(|()| nic())
            {
                return Err(LaunchError::Untraceable(format!("{name} does not know its network: {error}")));
            }
            Ok(machine)
        };
        let machine = programs.machines.get(name, || cluster.all_commands(ports), create);
        let mut site = Site::sandbox(machine.map_err(|error| programs.note_launch(node.into(), &error))?);
        site.container = container;
        Ok(site)
    }

    /// Returns the options of a member's container, or of the shared storage if `member` is `None`.
    fn container_options(&self, member: Option<&Member>) -> ContainerOptions {
        let container = member.and_then(|member| member.role.container.as_ref());
        ContainerOptions {
            memory: container.map(|container| container.memory.clone()).unwrap_or_default(),
            copies: self.setup.binds().map(|binds| Arc::clone(&binds.by_source)).unwrap_or_default(),
        }
    }

    /// Returns the `/etc/hosts` contents for a node, or for the client machine if `own` is `None`.
    fn hosts(&self, own: Option<&Member>) -> String {
        let mut lines = vec!["127.0.0.1 localhost".to_owned()];
        if own.is_none() || !self.cluster.has_roles {
            lines.push(format!("127.0.1.1 {CLIENTS}"));
        }
        lines.extend(own.iter().flat_map(|own| own.role.network_identity.extra_hosts.clone()));
        for (node, other) in (1..).zip(&self.cluster.members) {
            if own.is_none_or(|own| own.knows(other)) {
                let alias = self.cluster.alias(node).map(|name| format!(" {name}"));
                lines.push(other.hosts_line() + &alias.unwrap_or_default());
            }
        }
        lines.join("\n") + "\n"
    }
}
