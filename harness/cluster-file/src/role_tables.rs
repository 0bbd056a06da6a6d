//! The `[roles.NAME]` tables of a cluster file. Each defines a role or overrides the Compose service with the same
//! name.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use serde::Deserialize;
use squall_engine::nemesis::SelectionError;
use squall_images::{HealthCheck, Images};

use crate::client_protocol::CommandLine;
use crate::container::{Changes, Container};
use crate::lifecycle::ReadyCheck;
use crate::placeholders::ConfigError;
use crate::role::{CompletionPolicy, Condition, Role};
use crate::shutdown::{self, StopRequest};

pub(crate) const SETUP_IN_IMAGE: &str = "`setup` cannot run in an image; let its entry point do that work";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RoleTable {
    /// The number of machines with this role. All roles together may have at most 64. Default: 1.
    nodes: Option<NonZeroU32>,
    /// The start command. If the image has an entrypoint, this is passed to it as arguments. Default: the image's
    /// command.
    command: Option<CommandLine>,
    /// The name or path of the image that is each machine's root file system. Default: the host's files.
    image: Option<String>,
    /// The `USER` or `USER:GROUP` in the image. Default: the image's user.
    user: Option<String>,
    /// A table of variables to add to the top-level `environment`.
    #[serde(default)]
    environment: BTreeMap<String, String>,
    /// A command that initializes each machine's `{dir}`. Default: the top-level `setup`, if the role serves clients.
    setup: Option<CommandLine>,
    /// A command that succeeds once the machine is ready. Default: the image's health check.
    ready: Option<CommandLine>,
    /// A list of roles that must be ready before this one starts for the first time. A role that sets `ends` must have
    /// finished instead.
    #[serde(default)]
    after: Vec<String>,
    /// A list of further host names, such as that of [an outside service](outside-services.md) that this role mocks.
    #[serde(default)]
    aliases: Vec<String>,
    /// Whether clients connect to this role on `port`. Default: `true` only if no other role has faults.
    #[serde(default)]
    clients: bool,
    /// If `false`, the role and its links are exempt from faults, and it cannot serve clients. Default: `true`.
    faults: Option<bool>,
    /// A list of faults or families that never hit this role, such as `["crash"]` or `["power-loss", "clock"]`.
    #[serde(default)]
    exclude_faults: Vec<String>,
    /// The `restart` setting for this role.
    restart: Option<bool>,
    /// A signal or a command for a [graceful restart](faults.md#graceful-restarts) of this role.
    stop: Option<CommandLine>,
    /// How long this role may take to shut down before it is killed, in simulated seconds (at most 600).
    stop_grace_period_s: Option<u32>,
    /// Whether the role is a job, such as a migration, that is finished when it exits with code 0.
    ends: Option<bool>,
}

impl RoleTable {
    fn new_role(&self, name: &str, images: &mut Images) -> Result<Role, String> {
        let Some(image) = &self.image else {
            if self.user.is_some() {
                return Err("only a role with an `image` has a `user`; remove that key".into());
            }
            let command = self
                .command
                .clone()
                .ok_or("it needs a `command` or an `image`, or the name of a service in `compose`")?;
            return Ok(Role::new(name.into(), command));
        };
        let changes = Changes { user: self.user.clone(), ..Changes::default() };
        let container = Container::new(images.get(image, &format!("docker pull {image}"))?, changes)?;
        let command =
            container.command(None, self.command.as_ref().map(|command| command.words().to_vec()))?;
        Ok(Role {
            check: container.check(&HealthCheck::default()),
            shutdown: container.shutdown(None, None)?,
            container: Some(container),
            ..Role::new(name.into(), command)
        })
    }

    /// Applies this table's settings to `role`, except for the startup order.
    fn change(&self, role: &mut Role) -> Result<(), String> {
        if self.setup.is_some() && role.container.is_some() {
            return Err(SETUP_IN_IMAGE.into());
        }
        role.setup.clone_from(&self.setup);
        for name in &self.exclude_faults {
            let name = name.parse().map_err(|error| match error {
                SelectionError::NotAlone { .. } => {
                    "exclude_faults lists kinds of faults; `faults = false` excludes all".into()
                }
                _ => format!("exclude_faults: {error}"),
            })?;
            role.faults = role.faults.clone().without(name);
        }
        for alias in &self.aliases {
            if alias.is_empty()
                || !alias.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
            {
                return Err(format!(
                    "the alias {alias:?} is not a host name; write one such as api.example.com"
                ));
            }
            role.network_identity.aliases.insert(alias.clone());
        }
        role.count = self.nodes.map_or(role.count, u32::from);
        role.environment.extend(self.environment.clone());
        role.check = self.ready.clone().map(ReadyCheck::new).or(role.check.take());
        role.is_client_facing = self.clients;
        role.has_faults = self.faults.unwrap_or(role.has_faults);
        role.shutdown.configured = self.stop.as_ref().map(StopRequest::parse).transpose()?;
        role.shutdown.grace_period =
            shutdown::grace_period(self.stop_grace_period_s)?.or(role.shutdown.grace_period);
        role.restart = self.restart.map_or(role.restart, crate::role::RestartPolicy::of_flag);
        role.ending = self.ends.map_or(role.ending, |ends| {
            if ends { CompletionPolicy::Always } else { CompletionPolicy::Never }
        });
        Ok(())
    }
}

/// Applies the role tables to the Compose services, and returns them along with any new roles that the tables define.
pub(crate) fn apply(
    tables: &BTreeMap<String, RoleTable>,
    services: Vec<Role>,
    mut images: Images,
) -> Result<Vec<Role>, ConfigError> {
    let mut roles: BTreeMap<_, _> = services.into_iter().map(|role| (role.name.clone(), role)).collect();
    for (name, table) in tables {
        let mistake = |words: String| ConfigError(format!("roles.{name}"), format!("role {name}: {words}"));
        let mut role = match roles.remove(name) {
            Some(_) if table.command.is_some() || table.image.is_some() || table.user.is_some() => {
                return Err(mistake(
                    "its command, image and user come from the Compose file; change them there".into(),
                ));
            }
            Some(service) => service,
            None => table.new_role(name, &mut images).map_err(mistake)?,
        };
        table.change(&mut role).map_err(mistake)?;
        if role.is_client_facing && !role.has_faults {
            return Err(mistake(
                "a role that serves clients cannot be exempt from faults; remove `faults` or `clients`"
                    .into(),
            ));
        }
        roles.insert(name.clone(), role);
    }
    for (name, other) in
        tables.iter().flat_map(|(name, table)| table.after.iter().map(move |other| (name, other)))
    {
        let ends = roles.get(other).is_some_and(|other| other.ending == CompletionPolicy::Always);
        let role = roles.get_mut(name).expect("each table has become a role");
        role.after.insert(other.clone(), if ends { Condition::Ended } else { Condition::Ready });
    }
    let mut roles: Vec<Role> = roles.into_values().collect();
    spare_testers(&mut roles, tables);
    Ok(roles)
}

/// Exempts the machines with test commands from faults, if other fault targets exist and `faults` is not set.
///
/// If several machines have test commands, they may be servers whose image includes its tests. A role therefore remains
/// a target if it publishes a port or a role without test commands depends on it, and all remain targets if the
/// cluster file chooses the servers itself.
fn spare_testers(roles: &mut [Role], tables: &BTreeMap<String, RoleTable>) {
    let (testers, others): (Vec<_>, Vec<_>) = roles.iter_mut().partition(|role| !role.tests().is_empty());
    if !others.iter().any(|role| role.has_faults) {
        return;
    }
    let is_only_one = matches!(&testers[..], [tester] if tester.count == 1);
    let are_servers_chosen = tables.values().any(|table| table.clients);
    for tester in testers.into_iter().filter(|tester| !tester.is_client_facing) {
        let may_be_server = are_servers_chosen
            || !tester.published_ports.is_empty()
            || others.iter().any(|other| other.after.contains_key(&tester.name));
        if is_only_one || !may_be_server {
            tester.has_faults = tables.get(&tester.name).and_then(|table| table.faults).unwrap_or(false);
        }
    }
}

/// Chooses which roles serve clients if no table specifies it. An explicit choice is needed only with a `[client]`
/// table.
pub(crate) fn choose_client_facing(roles: &mut [Role], has_client: bool) -> Result<(), ConfigError> {
    if roles.iter().any(|role| role.is_client_facing) {
        return Ok(());
    }
    let is_port_optional = !has_client && roles.len() > 1;
    let candidates: Vec<_> = roles.iter_mut().filter(|role| role.has_faults).collect();
    if candidates.is_empty() {
        return Err(ConfigError(
            "faults".into(),
            "at least one role must be subject to faults; remove a `faults` key".into(),
        ));
    }
    if has_client && candidates.len() > 1 {
        let words =
            format!("specify which roles serve clients, as in roles.{}.clients = true", candidates[0].name);
        return Err(ConfigError("[client]".into(), words));
    }
    for role in candidates {
        role.is_client_facing = true;
        role.is_port_optional = is_port_optional;
    }
    Ok(())
}
