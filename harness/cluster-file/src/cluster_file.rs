//! The cluster file, which specifies the number of servers, the command that starts each one, and the client protocol.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use squall_engine::facts::SuspicionKind;
use squall_engine::nemesis::{ServerNames, ToleratedCorruption};
use squall_engine::trial::limits::RECOVERY_MS_MAX;
use squall_secrets::Secrets;
use squall_workloads::guarantees::Capabilities;
use squall_workloads::test_commands::{TestCommands, test_commands};

use crate::client_protocol::{ClientProtocol, CommandLine};
use crate::compose;
use crate::container::TESTS;
use crate::description::Description;
use crate::disk_keys::FileSystem;
use crate::edits::ClusterEdit;
use crate::leader::LeaderDetection;
use crate::lifecycle::{Lifecycle, ReadyCheck};
use crate::log_rules::{self, LogRule};
use crate::machine_keys::{Date, Limits};
use crate::members::{self, Member};
use crate::outages::ToleratedOutages;
use crate::placeholders::{ConfigError, Placeholders, Placement};
use crate::ports::{PortKind, Ports};
use crate::replicas::Replicas;
use crate::role::Role;
use crate::rust_nodes::RustNodes;
use crate::test_directory;
use crate::test_suite::TestSuite;
use squall_clients::large_values::LargeValues;

/// The default timeout for a test command, in simulated seconds.
const COMMAND_TIMEOUT_S: u32 = 600;

/// A parsed cluster file, which describes the servers under test.
#[derive(Clone, Debug)]
pub struct ClusterFile {
    /// The number of machines that serve clients. These machines are numbered first.
    pub servers: u32,
    /// The number of machines subject to faults. They are numbered before the exempt machines.
    pub nodes: u32,
    pub members: Vec<Member>,
    /// The machines that run regardless of the workload. Excludes the extra machine that `test_machine` adds for test
    /// commands.
    placements: Vec<Placement>,
    /// True if the machines are defined by roles or by a Compose file.
    pub has_roles: bool,
    pub(crate) compose: Option<PathBuf>,
    /// Notes about settings in the file that have no effect in the simulation.
    pub notes: Vec<String>,
    /// The client port, if each machine has its own IP address.
    port: Option<u16>,
    /// The client port of each server, if the servers share localhost and dictate their ports.
    pub client_ports: Vec<u16>,
    warnings: Vec<String>,
    pub lifecycle: Lifecycle,
    /// How soon the servers must serve requests again after faults end, if configured.
    pub recovery_ms: Option<u64>,
    /// The client operation timeout, if configured.
    pub timeout_ms: Option<u64>,
    /// The quiet period at the end of a run, if configured.
    pub quiet_ms: Option<u64>,
    /// True if faults may be injected before the cluster has formed, and may undo a container's first boot.
    pub has_boot_faults: bool,
    pub date: Date,
    pub limits: Limits,
    pub environment: BTreeMap<String, String>,
    /// The variables that the host's programs take from Squall's environment.
    pub(crate) inherited: BTreeMap<String, String>,
    /// The name and the text of each secret of the Compose project.
    pub(crate) secret_contents: Vec<(String, String)>,
    pub(crate) secrets: OnceLock<Arc<Secrets>>,
    /// The text of the cluster file.
    pub(crate) text: String,
    client: Option<ClientProtocol>,
    capabilities: Capabilities,
    /// The large values that the servers accept, if any.
    pub large_values: Option<LargeValues>,
    /// The host directory that contains the test commands, and their names.
    pub(crate) tests: Option<(PathBuf, Vec<String>)>,
    /// The project's existing tests, if the client runs them.
    pub test_suite: Option<TestSuite>,
    /// The tests of `--tests`, which are not in the file.
    given_tests: Option<TestSuite>,
    /// The timeout for a test command, in simulated time.
    pub command_timeout: Duration,
    /// True if a program signals `setup_complete`. If not configured, this is detected during the first run.
    pub signals_setup: OnceLock<bool>,
    /// True if servers advertise their addresses to each other, and so bypass Squall's proxy in real-time mode.
    pub is_direct: bool,
    workload: Option<String>,
    pub disk: FileSystem,
    pub survives: ToleratedCorruption,
    pub log_rules: Vec<LogRule>,
    pub replicas: Option<Replicas>,
    pub may_be_down: Option<ToleratedOutages>,
    /// The kinds of suspicion that count as violations.
    pub fail_on: Vec<SuspicionKind>,
    /// The node configuration, if the cluster comes from a Rust test.
    pub rust: Option<RustNodes>,
    /// The directory that contains the cluster file.
    pub(crate) directory: PathBuf,
    path: PathBuf,
}

/// An error that makes a cluster file unusable.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{path}: {reason}")]
pub struct ClusterFileError {
    path: String,
    reason: String,
}

/// Prefixes an error message with the number of the first non-comment line that contains the offending text.
fn locate(text: &str, ConfigError(part, words): ConfigError) -> String {
    let line = text
        .lines()
        .position(|line| !part.is_empty() && !line.trim_start().starts_with('#') && line.contains(&part));
    line.map_or_else(|| words.clone(), |line| format!("line {}: {words}", line + 1))
}

/// Returns true if `text` is a non-empty TOML table. A cluster file may have any extension.
fn is_toml(text: &str) -> bool {
    toml::from_str::<toml::Table>(text).is_ok_and(|table| !table.is_empty())
}

fn count(machines: usize) -> u32 {
    u32::try_from(machines).expect("few nodes")
}

impl ClusterFile {
    /// Reads a cluster file or a Compose file.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read or does not describe a cluster.
    pub fn read(path: &Path) -> Result<Self, ClusterFileError> {
        Self::read_with_tests(path, None)
    }

    /// Like [`read`](Self::read), but a test command takes the place of the file's client. It runs in the current directory.
    pub fn read_with_tests(path: &Path, command: Option<&str>) -> Result<Self, ClusterFileError> {
        let error = |reason| ClusterFileError { path: path.display().to_string(), reason };
        let text = squall_files::read_text(path).map_err(|reason| error(reason.to_string()))?;
        let directory =
            path.parent().filter(|directory| !directory.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let directory = fs::canonicalize(directory).map_err(|reason| error(reason.to_string()))?;
        let tests =
            command.map(|command| std::env::current_dir().map(|current| TestSuite::new(command, &current)));
        let tests =
            tests.transpose().map_err(|reason| error(format!("the tests have no directory: {reason}")))?;
        let cluster = match path.file_name().filter(|_| compose::is_compose_file(path) && !is_toml(&text)) {
            Some(name) => Self::described(Description::of_compose(name.into()), directory, tests)
                .map_err(|ConfigError(_, words)| words),
            None => Self::parse_with_tests(&text, directory, tests),
        };
        Ok(Self { path: path.to_owned(), ..cluster.map_err(error)? })
    }

    /// Reads this file again, as if its user had edited it. Returns `None` if that would not give a valid cluster file.
    pub fn after(&self, edit: &ClusterEdit) -> Option<Self> {
        let text = edit.apply(&squall_files::read_text(&self.path).ok()?)?;
        let mut description = Description::parse(&text).ok()?;
        // By now the process may be in a user namespace, where rootless Podman fails.
        let containers = self.members.iter().filter_map(|member| member.role.container.as_ref());
        description.known_images = containers.map(|container| Arc::clone(&container.image)).collect();
        let edited = Self::described(description, self.directory.clone(), self.given_tests.clone()).ok()?;
        Some(Self { path: self.path.clone(), inherited: self.inherited.clone(), text, ..edited })
    }

    /// Describes the data that no disk fault can reach, because it is on a shared volume. A volume holds data if its
    /// writer's image says so, or if the writer is one of the servers of a store.
    pub fn unreachable_data(&self) -> std::collections::BTreeSet<String> {
        let mut volumes = std::collections::BTreeSet::new();
        for node in 1..=self.nodes {
            let role = self.role(node);
            let Some(container) = &role.container else { continue };
            let is_store = node <= self.servers && !self.client_workloads().is_empty();
            let declared = container.image.settings.volumes.iter().flat_map(|volumes| volumes.keys());
            for (target, mount) in &container.files.mounts {
                let is_data = is_store || declared.clone().any(|path| Path::new(path).starts_with(target));
                if is_data && matches!(mount, squall_tracer::Mount::Shared { is_read_only: false, .. }) {
                    volumes.insert(format!("{} of {}", target.display(), role.name));
                }
            }
        }
        volumes
    }

    /// Returns the directory of the Compose file, or else that of the cluster file.
    pub fn project_directory(&self) -> &Path {
        self.compose.as_deref().and_then(Path::parent).unwrap_or(&self.directory)
    }

    /// Creates an error for this cluster file with the given `reason`.
    pub fn error(&self, reason: String) -> ClusterFileError {
        ClusterFileError { path: self.path.display().to_string(), reason }
    }

    /// Returns a warning for each key of the file that has no effect, and for each missing bind source.
    pub fn warnings(&self) -> Vec<String> {
        self.warnings.iter().map(|warning| format!("{}: {warning}", self.path.display())).collect()
    }

    pub(crate) fn parse(text: &str, directory: PathBuf) -> Result<Self, String> {
        Self::parse_with_tests(text, directory, None)
    }

    fn parse_with_tests(text: &str, directory: PathBuf, tests: Option<TestSuite>) -> Result<Self, String> {
        let cluster = Self::described(Description::parse(text)?, directory, tests);
        Ok(Self { text: text.into(), ..cluster.map_err(|mistake| locate(text, mistake))? })
    }

    fn described(
        mut description: Description,
        directory: PathBuf,
        suite: Option<TestSuite>,
    ) -> Result<Self, ConfigError> {
        description.use_tests(suite.clone(), &directory)?;
        let compose = description.compose.as_ref().map(|name| directory.join(name));
        let services =
            compose.as_deref().map(|path| compose::services(path, &description.known_images)).transpose();
        let compose::Services { roles, mut notes, mut warnings, secret_contents } =
            services.map_err(|words| ConfigError("compose".into(), words))?.unwrap_or_default();
        warnings.extend(description.warnings());
        let members = take_members(&mut description, roles, &directory, &mut notes)?;
        let (lifecycle, has_roles) =
            (description.take_lifecycle(&members, &directory)?, description.has_roles());
        let (client_ports, timeout_ms) = (description.client_ports()?, description.timeout_ms()?);
        let (quiet_ms, inherited) = (description.quiet_ms()?, description.inherited()?);
        let Description { environment, client, tests, direct, .. } = description;
        check_client(client.as_ref(), tests.is_some() || has_roles)?;
        let with_commands = |tests: PathBuf| test_directory::commands(&tests).map(|names| (tests, names));
        let tests = tests.map(|tests| with_commands(directory.join(tests))).transpose();
        let tests = tests.map_err(|words| ConfigError("tests".into(), words))?;
        let command_timeout =
            Duration::from_secs(description.command_timeout_s.map_or(COMMAND_TIMEOUT_S, Into::into).into());
        let placed = members.iter().filter(|member| has_roles || member.role.has_faults);
        let cluster = Self {
            servers: count(members.iter().filter(|member| member.role.is_client_facing).count()),
            nodes: count(members.iter().filter(|member| member.role.has_faults).count()),
            placements: placed.map(|member| member.placement.clone()).collect(),
            replicas: description.replicas.map(|table| Replicas::new(table, &members)).transpose()?,
            may_be_down: description
                .may_be_down
                .map(|key| ToleratedOutages::new(key, &members))
                .transpose()?,
            log_rules: log_rules::rules(description.log_rules)?,
            fail_on: description.fail_on,
            has_boot_faults: description
                .boot_faults
                .unwrap_or_else(|| members.iter().all(|member| member.role.container.is_none())),
            members,
            has_roles,
            compose,
            notes,
            port: description.port.map(u16::from),
            client_ports,
            warnings,
            lifecycle,
            recovery_ms: description.recovery_timeout_s.map(|seconds| u64::from(seconds.get()) * 1_000),
            timeout_ms,
            quiet_ms,
            date: description.date,
            limits: description.limits,
            environment,
            inherited,
            secret_contents,
            secrets: OnceLock::new(),
            text: String::new(),
            client,
            tests,
            test_suite: description.test_suite,
            given_tests: suite,
            command_timeout,
            signals_setup: description.setup_complete.map_or_else(OnceLock::new, OnceLock::from),
            is_direct: direct,
            workload: description.workload,
            capabilities: description.capabilities.unwrap_or_default(),
            large_values: description.value_bytes_max,
            disk: description.disk,
            survives: description.survives,
            rust: None,
            directory,
            path: PathBuf::new(),
        };
        cluster.check_placeholders()?;
        Ok(cluster)
    }

    /// Checks that every placeholder is known and that no command is empty after substitution.
    fn check_placeholders(&self) -> Result<(), ConfigError> {
        let ports = self.simulated_ports();
        for (number, Member { role, placement, .. }) in (1..).zip(&self.members) {
            let places = self.places(number, &ports);
            let of_replicas = self.replicas.iter().flat_map(Replicas::commands);
            let common = self.lifecycle.commands().chain(self.client_command()).chain(of_replicas);
            for command in common.chain(role.commands()) {
                if places.fill_words(command.words())?.is_empty() {
                    let first = &command.words()[0];
                    return Err(ConfigError(
                        first.clone(),
                        format!("a command is empty on {}; `true` does nothing", placement.name),
                    ));
                }
            }
            for text in self.environment.values().chain(role.environment.values()) {
                places.fill(text)?;
            }
            for (name, text) in &self.lifecycle.files {
                places.fill(text).map_err(|ConfigError(_, words)| {
                    ConfigError(name.clone(), format!("the file {name}: {words}, or {{ copy = \"FILE\" }} for a file without placeholders"))
                })?;
            }
        }
        Ok(())
    }

    pub(crate) fn places<'a>(&'a self, node: u32, ports: &'a Ports) -> Placeholders<'a> {
        Placeholders {
            node,
            servers: self.servers,
            placements: &self.placements,
            ports,
            project: &self.directory,
        }
    }

    pub fn client_command(&self) -> Option<&CommandLine> {
        self.client.as_ref()?.command()
    }

    /// Returns the ports and addresses assigned to the nodes when they run in simulated time.
    pub fn simulated_ports(&self) -> Ports {
        if self.port.is_none() && !self.has_roles {
            let mut ports = Ports::fixed(self.nodes);
            for (node, port) in (1..).zip(&self.client_ports) {
                ports.replace((node, PortKind::Client), *port);
            }
            return ports;
        }
        Ports::addressed(self.members.iter().map(|member| member.address).collect(), self.port.unwrap_or(0))
    }

    /// Returns the number of machines, including the test machine.
    pub fn machines(&self) -> u32 {
        count(self.members.len())
    }

    /// Returns the limit on the memory of all snapshots in one process.
    pub fn snapshots_bytes_max(&self) -> u64 {
        self.limits.snapshots_bytes()
    }

    /// Returns the number of machines that run regardless of the workload.
    #[inline]
    pub fn placements(&self) -> u32 {
        count(self.placements.len())
    }

    #[inline]
    pub fn member(&self, node: u32) -> &Member {
        &self.members[node as usize - 1]
    }

    #[inline]
    pub fn role(&self, node: u32) -> &Role {
        &self.member(node).role
    }

    #[inline]
    pub fn name(&self, node: u32) -> &str {
        &self.member(node).placement.name
    }

    /// Returns the custom node names, or an empty list if the nodes have their default names.
    pub fn names(&self) -> ServerNames {
        ServerNames(
            self.placements
                .iter()
                .filter(|_| self.has_roles)
                .map(|placement| placement.name.clone())
                .collect(),
        )
    }

    /// Returns true if a run can be checked by machine health alone, without clients or test commands.
    pub fn shows_health(&self) -> bool {
        self.has_roles
    }

    /// Returns the client protocol.
    ///
    /// # Panics
    ///
    /// Panics if the cluster file has no `[client]` table.
    #[inline]
    pub fn protocol(&self) -> &ClientProtocol {
        self.client.as_ref().expect("clients of registers need a protocol")
    }

    /// Returns true unless the cluster file has a `[client]` table that does not support `function`.
    pub fn has_function(&self, function: &str) -> bool {
        self.client.as_ref().is_none_or(|client| client.has(function))
    }

    #[inline]
    pub fn has_client_programs(&self) -> bool {
        matches!(self.client, Some(ClientProtocol::Command { .. }))
    }

    /// Returns true if the configured client supports the `register` workload.
    pub fn has_registers(&self) -> bool {
        self.client_workloads().iter().any(|(name, lacking)| *name == "register" && lacking.is_empty())
    }

    /// Returns each client workload's name and the requests it needs that `[client]` does not define.
    pub fn client_workloads(&self) -> Vec<(&'static str, Vec<&'static str>)> {
        self.client.as_ref().map(ClientProtocol::workloads).unwrap_or_default()
    }

    /// Returns the optional guarantees and client functions that the cluster file declares.
    pub fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    /// Returns the workload specified in the cluster file, if any.
    pub fn workload(&self) -> Option<&str> {
        self.workload.as_deref()
    }

    /// Returns the project's test commands as a workload, if the `tests` directory or the container images provide any.
    pub fn test_commands(&self) -> Option<TestCommands> {
        let names: std::collections::BTreeSet<_> = match &self.tests {
            Some((_, names)) => names.iter().collect(),
            None => self.testers().into_iter().flat_map(|node| self.role(node).tests()).collect(),
        };
        (!names.is_empty()).then(|| test_commands(names.into_iter().map(String::as_str)))
    }

    /// Returns the machines that run the test commands of their containers. A server is among them only if it has a
    /// command that no machine exempt from faults has.
    pub fn testers(&self) -> Vec<u32> {
        let tests = |node: u32| self.role(node).tests();
        let exempt = (self.nodes + 1..=self.machines()).filter(|node| !tests(*node).is_empty());
        let is_missing = |name: &String| !exempt.clone().any(|node| tests(node).contains(name));
        (1..=self.servers).filter(|node| tests(*node).iter().any(is_missing)).chain(exempt.clone()).collect()
    }

    /// Returns the longest `time` among the health checks of fault targets, up to the limit for recovery timeouts.
    pub fn longest_of_checks_ms(&self, time: fn(&ReadyCheck) -> Duration) -> u64 {
        let checks = (1..=self.nodes).filter_map(|node| self.role(node).check.as_ref());
        let longest = checks.map(time).max().unwrap_or_default();
        u64::try_from(longest.as_millis()).unwrap_or(u64::MAX).min(RECOVERY_MS_MAX)
    }

    /// Returns true if all test commands run on the last machine, which is exempt from faults.
    pub fn has_test_machine(&self) -> bool {
        let last = self.role(self.machines());
        !last.has_faults && (self.tests.is_some() || self.testers() == [self.machines()])
    }

    /// Returns true if the test commands come from a host directory rather than an image.
    pub fn has_test_directory(&self) -> bool {
        self.tests.is_some()
    }

    /// Returns the path of a test command, or `None` if this node's image does not contain it.
    pub fn test_command(&self, node: u32, name: &str) -> Option<PathBuf> {
        match &self.tests {
            Some((directory, _)) => Some(directory.join(name)),
            None => {
                self.role(node).tests().iter().any(|own| own == name).then(|| Path::new(TESTS).join(name))
            }
        }
    }

    /// Returns the commands for a node's long-running processes: the server, then its sidecars.
    pub fn services(&self, node: u32, is_upgraded: bool) -> Vec<&CommandLine> {
        let upgrade = self.lifecycle.operator.upgrade.as_ref().filter(|_| is_upgraded);
        let sidecars = self.lifecycle.sidecars.iter().filter(|_| node <= self.servers);
        [upgrade.unwrap_or(&self.role(node).command)].into_iter().chain(sidecars).collect()
    }

    /// Returns how to detect that `node` is the leader. Always `None` for monitor nodes.
    #[inline]
    pub fn leader_detection(&self, node: u32) -> Option<&LeaderDetection> {
        self.lifecycle.leader.as_ref().filter(|_| node <= self.servers)
    }

    /// Returns true if the cluster file specifies a client port for `node`.
    #[inline]
    pub fn serves_clients(&self, node: u32) -> bool {
        if self.has_roles && self.port.is_none() {
            return false;
        }
        if self.port.is_some() || !self.client_ports.is_empty() || node > self.servers {
            // A Rust system does not declare its port.
            return node <= self.servers && self.rust.is_none();
        }
        let places = ["{client".to_owned(), format!("{{n{node}.client")];
        let mut own_parts = self
            .role(node)
            .command
            .words()
            .iter()
            .filter_map(|word| word.split("{each:").next()?.split("{others:").next());
        own_parts.any(|part| places.iter().any(|place| part.contains(place)))
    }

    /// Returns true if a built-in client connects to a port that the start command does not mention.
    pub fn lacks_client_port(&self) -> bool {
        self.client.is_some() && !self.has_client_programs() && self.port.is_none() && !self.serves_clients(1)
    }

    /// Describes a server's readiness condition, for use in error messages.
    pub fn readiness_condition(&self, node: u32, ports: &Ports) -> String {
        if self.serves_clients(node) {
            return format!("listened on its client port, {}", ports.of(node, PortKind::Client));
        }
        "listened on any port, or reached another node".into()
    }
}

/// Builds the cluster's members, and adds the notes about their images and health checks.
fn take_members(
    description: &mut Description,
    services: Vec<Role>,
    directory: &Path,
    notes: &mut Vec<String>,
) -> Result<Vec<Member>, ConfigError> {
    let mut unchecked = compose::warnings::awaited_as_healthy(&services);
    let members = description.take_members(services, directory)?;
    unchecked.retain(|name| members.iter().any(|one| one.role.name == *name && one.role.check.is_none()));
    notes.extend(unchecked.iter().map(|name| compose::warnings::missing_health_check(name)));
    notes.extend(members::image_notes(&members));
    members::evict_other_images(&members).map_err(|words| ConfigError(String::new(), words))?;
    Ok(members)
}

/// Checks the `[client]` table, which a file may leave out only if it has test commands or roles.
fn check_client(client: Option<&ClientProtocol>, is_optional: bool) -> Result<(), ConfigError> {
    match client {
        None if is_optional => Ok(()),
        None => Err(ConfigError(
            String::new(),
            "it needs a [client], or `tests`, the directory of test commands".into(),
        )),
        Some(client) => {
            client.mistake().map_or(Ok(()), |mistake| Err(ConfigError("[client]".into(), mistake)))
        }
    }
}

#[cfg(test)]
mod tests;
