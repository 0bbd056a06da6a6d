//! The raw TOML schema of a cluster file, and its conversion into machines and a server lifecycle.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::num::{NonZeroU16, NonZeroU32};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde::de::IgnoredAny;
use squall_engine::facts::SuspicionKind;
use squall_engine::nemesis::ToleratedCorruption;
use squall_engine::trial::limits::{DURATION_MS_MAX, MACHINES_MAX, WAIT_MS_MAX};
use squall_images::{Image, Images};
use squall_workloads::application::APPLICATION;
use squall_workloads::guarantees::Capabilities;

use crate::client_protocol::{ClientProtocol, CommandLine};
use crate::disk_keys::{FileSystem, survived_damage};
use crate::leader::LeaderDetection;
use crate::lifecycle::{Lifecycle, ReadyCheck};
use crate::log_rules::LogRuleTable;
use crate::machine_keys::{Date, Limits};
use crate::maintenance::Maintenance;
use crate::members::{self, Member};
use crate::misspelling::with_suggestion;
use crate::operator::Operator;
use crate::outages::MayBeDown;
use crate::placeholders::{ConfigError, literal};
use crate::replicas::ReplicasTable;
use crate::role::Role;
use crate::role_tables::{self, RoleTable};
use crate::test_suite::{TestSuite, choose_served_role};
use squall_clients::large_values::LargeValues;

/// The maximum number of nodes when all machines share one IP address.
const SHARING_NODES_MAX: u32 = 9;
/// The default timeout for a cluster to become ready, in simulated time. Health checks may extend it.
const READY_TIMEOUT: Duration = Duration::from_mins(1);
const READY_TIMEOUT_MAX: Duration = Duration::from_mins(10);

const NEEDS_PORT: &str =
    "the tests need a service to call: publish its port in the Compose file, or set `port` in a cluster file";

/// A cluster file as deserialized, before validation.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Description {
    /// The number of servers, which are named `n1`, `n2` and so on. The limit is 64 if `port` is set, and 9 otherwise.
    /// Required unless the file has roles.
    nodes: Option<u32>,
    /// Named groups of machines, instead of `nodes` and `command`.
    #[serde(default)]
    roles: BTreeMap<String, RoleTable>,
    /// A Compose file whose services become roles.
    pub(crate) compose: Option<PathBuf>,
    /// The command that starts each server, and restarts it after a crash.
    command: Option<CommandLine>,
    /// A list with one start command for each node, instead of `command`.
    #[serde(default)]
    commands: Vec<CommandLine>,
    /// A table of environment variables for servers, clients and test commands. Values may have placeholders.
    #[serde(default)]
    pub(crate) environment: BTreeMap<String, String>,
    /// A list of variables that the host's programs, such as tests, take from Squall's environment. Use it for
    /// [secrets](secrets.md). `--inherit` adds to it.
    #[serde(default)]
    inherit: Vec<String>,
    /// The client that sends operations to the servers. A file without roles needs this table or `tests`.
    #[serde(rename = "client")]
    client_table: Option<IgnoredAny>,
    #[serde(skip)]
    pub(crate) client: Option<ClientProtocol>,
    /// The workload to run without `--workload`. Default: the first that the client supports.
    pub(crate) workload: Option<String>,
    /// Optional guarantees and client functions, which enable stronger checks.
    pub(crate) capabilities: Option<Capabilities>,
    /// Makes some seeds write large values, of up to this many bytes (64 to 1,048,576). By default, all values are
    /// integers.
    pub(crate) value_bytes_max: Option<LargeValues>,
    /// A shell command that runs the project's [existing tests](applications.md#existing-tests), instead of a `[client]`.
    /// `--tests` replaces it.
    pub(crate) test_command: Option<String>,
    #[serde(skip)]
    pub(crate) test_suite: Option<TestSuite>,
    /// The images that an earlier reading of the file has loaded.
    #[serde(skip)]
    pub(crate) known_images: Vec<Arc<Image>>,
    /// A directory of Antithesis test commands or test templates.
    pub(crate) tests: Option<PathBuf>,
    /// The start command of an extra machine that gets no faults. If it is set, all test commands run on that machine,
    /// and `{client}` is the address of `n1`.
    test_machine: Option<CommandLine>,
    /// The time limit of a test command, in simulated seconds. Default: 600.
    pub(crate) command_timeout_s: Option<NonZeroU32>,
    /// Whether some seeds inject faults during the first boot, which a startup script may not tolerate. If
    /// `false`, what a container writes in that boot is also durable. Default: `true`, but `false` with containers.
    pub(crate) boot_faults: Option<bool>,
    /// If `true`, test commands wait for the Antithesis SDK's `setup_complete` signal. If `false`, they wait for a
    /// server to listen. Default: `true` if the servers send the signal within 30 s, but always `false` with
    /// `--real-time`.
    pub(crate) setup_complete: Option<bool>,
    /// With `--real-time`, lets servers connect to each other directly, so that network faults do not affect them.
    /// Servers that advertise their own addresses need this. Default: `false`.
    #[serde(default)]
    pub(crate) direct: bool,
    /// The file system model, which decides what unsynced changes survive a power loss: `"ext4"` or `"strict"`.
    /// Default: `"ext4"`.
    #[serde(default)]
    pub(crate) disk: FileSystem,
    /// The corruption faults that `--nemesis all` includes: any of `"lying-sync,bit-flip,wipe"`. Default: none.
    #[serde(default, deserialize_with = "survived_damage")]
    pub(crate) survives: ToleratedCorruption,
    /// The port on which servers accept clients. Setting it gives each machine its own IP address.
    pub(crate) port: Option<NonZeroU16>,
    /// A list with each server's client port on localhost. It cannot be combined with `port`, roles or `--real-time`.
    /// By default, Squall chooses the ports.
    client_ports: Option<Vec<NonZeroU16>>,
    /// A table of files to create in `{dir}`, keyed by relative path. A file's content is a string, `{ template =
    /// "FILE" }` or `{ copy = "FILE" }`. Placeholders are replaced in strings and templates, but not in copies.
    /// Write a literal brace there as `{{` or `}}`, as in `server {{ name = "{name}" }}`.
    #[serde(default)]
    files: BTreeMap<String, Template>,
    /// A command that initializes each server's `{dir}`. It runs once, and all runs start from its result. With
    /// `--real-time`, it runs before every run.
    setup: Option<CommandLine>,
    /// A list of commands that start with each server, on its machine.
    #[serde(default)]
    sidecars: Vec<CommandLine>,
    /// Further nodes that get faults but serve no clients, such as Redis Sentinels.
    monitors: Option<Monitors>,
    /// A command that succeeds on a server's machine once the server is ready.
    ready: Option<CommandLine>,
    /// The time in which the cluster must start and accept a write, in simulated seconds. The default is 60, or more if
    /// a health check needs it. It is 10 if the file sets none of `roles`, `compose`, `port`, `client_ports`, `ready`
    /// and `after_start`.
    ready_timeout_s: Option<NonZeroU32>,
    /// A command that runs on `n1` once all nodes are ready, for example to create tables.
    after_start: Option<CommandLine>,
    /// Whether a process is restarted one second after it exits, as by a service manager. Default: `false`.
    #[serde(default)]
    restart: bool,
    /// A string that a server logs when it becomes leader, or `{ command = "…" }`. Default: inferred from traffic.
    leader: Option<LeaderDetection>,
    /// Named invariants over the lines that the servers log.
    #[serde(default)]
    pub(crate) log_rules: BTreeMap<String, LogRuleTable>,
    /// How to read each server's own copy of the data, so that the copies are compared at the end of a run.
    pub(crate) replicas: Option<ReplicasTable>,
    /// How many servers may be down while writes still succeed, or a list of servers of which any one may be. By
    /// default, Squall requires what calibration has shown.
    /// Set `0` for a cluster that needs all its servers.
    pub(crate) may_be_down: Option<MayBeDown>,
    /// A list of the kinds of suspicion that make a run invalid: `"storm"`, `"two-leaders"`, `"uncaught-exception"` or
    /// `"log-rule"`. Default: none.
    #[serde(default)]
    pub(crate) fail_on: Vec<SuspicionKind>,
    /// Commands that stop, replace and upgrade a server.
    #[serde(default)]
    operator: Operator,
    /// A table of named commands, such as a compaction, that Squall runs and interrupts with faults.
    #[serde(default)]
    maintenance: Maintenance,
    /// The time in which the cluster must serve requests again after the faults, in simulated seconds (at most 600).
    /// The default is the largest of 10, twice the measured startup time, and the longest `start_period` of a health
    /// check. It is 60 for the `application` workload, and at least 60 for the `health` workload and for test commands.
    pub(crate) recovery_timeout_s: Option<NonZeroU32>,
    /// How long the system stays idle after the faults, in simulated seconds (at most 600). Its services and checks
    /// must still pass afterwards. For the `application` workload, the default is 65 or the longest `within_s`. For
    /// others, it is 35 if a role without clients gets faults, and 0 otherwise.
    quiet_period_s: Option<u32>,
    /// The time limit of a client operation, in simulated seconds (at most 60). Default: 1.
    operation_timeout_s: Option<NonZeroU32>,
    /// The date or UTC time at which a run starts. Your TLS certificates must be valid then. Default: 2023-11-26.
    #[serde(default)]
    pub(crate) date: Date,
    /// Limits on the host's resources.
    #[serde(default)]
    pub(crate) limits: Limits,
}

/// The `[monitors]` table: nodes that do not serve clients.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Monitors {
    /// The number of monitors. They are numbered after the servers, and count toward the limit on nodes.
    nodes: u32,
    /// The command that starts each monitor.
    command: CommandLine,
}

/// A file template, which may contain placeholders.
#[derive(Debug, Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "a string, or { template = \"FILE\" }, or { copy = \"FILE\" }"
)]
enum Template {
    Text(String),
    File { template: PathBuf },
    Copy { copy: PathBuf },
}

impl Template {
    fn path(&self) -> Option<&Path> {
        match self {
            Self::Text(_) => None,
            Self::File { template: path } | Self::Copy { copy: path } => Some(path),
        }
    }

    /// Returns the text with its placeholders. The braces of a copied file are escaped.
    fn text(self, directory: &Path) -> Result<String, String> {
        let read = |path: PathBuf| {
            let text = fs::read_to_string(directory.join(&path)).map_err(|error| {
                format!("cannot read {}: {error}; the path is relative to this file", path.display())
            })?;
            // Git converts line ends on Windows, and no shell accepts that.
            let is_script = text.starts_with("#!") || path.extension().is_some_and(|ending| ending == "sh");
            Ok(if is_script { text.replace("\r\n", "\n") } else { text })
        };
        match self {
            Self::Text(text) => Ok(text),
            Self::File { template } => read(template),
            Self::Copy { copy } => Ok(literal(&read(copy)?)),
        }
    }
}

/// Formats an error with both its line and its key. The TOML library shows the key only if it cannot show the line.
fn with_key(mut error: toml::de::Error) -> String {
    let with_line = error.to_string().replace(error.message(), &with_suggestion(error.message()));
    error.set_input(None);
    let without_line = error.to_string();
    match without_line.strip_prefix(error.message()).map(str::trim) {
        Some(key) if !with_line.contains(key) => format!("{}, {key}", with_line.trim_end()),
        _ => with_line,
    }
}

impl Description {
    /// Deserializes the text of a cluster file.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        // A carriage return in a multi-line string would break a script. The escape `\r` still produces one.
        let text = &text.replace("\r\n", "\n");
        let mut description: Self = toml::from_str(text).map_err(with_key)?;
        if description.client_table.is_some() {
            description.client = Some(ClientProtocol::parse(text, false).map_err(with_key)?);
        }
        if let Some(replicas) = description.replicas.as_mut().filter(|table| table.client_table.is_some()) {
            replicas.client = Some(ClientProtocol::parse(text, true).map_err(with_key)?);
        }
        Ok(description)
    }

    /// Returns a warning for each key that has no effect, whichever workload and flags the user chooses.
    pub(crate) fn warnings(&self) -> Vec<String> {
        const NO_CLIENT: &str = "the file has no [client]";
        const NO_TESTS: &str = "the file has no `tests`";
        let lacks_client = self.client.is_none();
        let lacks_tests = self.tests.is_none() && !self.has_roles();
        let lacks_program = !matches!(self.client, Some(ClientProtocol::Command { .. }));
        let has_addresses = self.port.is_some() || self.has_roles();
        let has_empty_leader = matches!(&self.leader, Some(LeaderDetection::Text(text)) if text.is_empty());
        let rules = [
            ("value_bytes_max", self.value_bytes_max.is_some() && lacks_client, NO_CLIENT),
            ("operation_timeout_s", self.operation_timeout_s.is_some() && lacks_client, NO_CLIENT),
            ("test_machine", self.test_machine.is_some() && lacks_tests, NO_TESTS),
            ("command_timeout_s", self.command_timeout_s.is_some() && lacks_tests, NO_TESTS),
            ("setup_complete", self.setup_complete.is_some() && lacks_tests, NO_TESTS),
            ("capabilities", self.capabilities.is_some() && lacks_program, "there is no client program"),
            ("direct", self.direct && has_addresses, "a file with `port` or roles cannot run in real time"),
            ("leader", has_empty_leader, "it is empty"),
        ];
        let mut unused = self.client.as_ref().map(ClientProtocol::unused_keys).unwrap_or_default();
        for (key, is_unused, reason) in rules {
            if is_unused {
                unused.push((key.into(), reason));
            }
        }
        unused.iter().map(|(key, reason)| format!("`{key}` has no effect, because {reason}")).collect()
    }

    /// Returns the port on localhost at which each server serves clients, or nothing if Squall chooses the ports.
    pub(crate) fn client_ports(&self) -> Result<Vec<u16>, ConfigError> {
        let Some(ports) = &self.client_ports else { return Ok(Vec::new()) };
        let mistake =
            |words: &str| Err(ConfigError("client_ports".into(), format!("`client_ports` {words}")));
        if self.port.is_some() || self.has_roles() {
            return mistake("is for nodes that share localhost; use it without `port` and roles");
        }
        let distinct: BTreeSet<_> = ports.iter().collect();
        if distinct.len() != ports.len() || u32::try_from(ports.len()).ok() != self.nodes {
            return mistake("needs a different port for each of the `nodes`");
        }
        Ok(ports.iter().map(|port| port.get()).collect())
    }

    /// Returns the client operation timeout in milliseconds, if configured.
    pub(crate) fn timeout_ms(&self) -> Result<Option<u64>, ConfigError> {
        let timeout_ms = self.operation_timeout_s.map(|seconds| u64::from(seconds.get()) * 1_000);
        if timeout_ms.is_some_and(|timeout_ms| timeout_ms > WAIT_MS_MAX) {
            let words = format!("operation_timeout_s must be at most {}", WAIT_MS_MAX / 1_000);
            return Err(ConfigError("operation_timeout_s".into(), words));
        }
        Ok(timeout_ms)
    }

    /// Returns the quiet period in milliseconds, if configured.
    pub(crate) fn quiet_ms(&self) -> Result<Option<u64>, ConfigError> {
        let quiet_ms = self.quiet_period_s.map(|seconds| u64::from(seconds) * 1_000);
        if quiet_ms > Some(DURATION_MS_MAX) {
            let words = format!("quiet_period_s must be at most {}", DURATION_MS_MAX / 1_000);
            return Err(ConfigError("quiet_period_s".into(), words));
        }
        Ok(quiet_ms)
    }

    /// Returns a description that only references a Compose file.
    pub(crate) fn of_compose(name: PathBuf) -> Self {
        Self { compose: Some(name), ..Self::default() }
    }

    /// Makes the project's tests the client, if there are any. Those of the command line replace any other client.
    pub(crate) fn use_tests(
        &mut self,
        given: Option<TestSuite>,
        directory: &Path,
    ) -> Result<(), ConfigError> {
        let mistake = |words: &str| Err(ConfigError("test_command".into(), words.into()));
        if self.test_command.is_some() && self.client.is_some() {
            return mistake(
                "it has both `test_command` and a [client]; remove the first, and pass it as --tests",
            );
        }
        self.test_suite = given.or_else(|| Some(TestSuite::new(self.test_command.as_ref()?, directory)));
        let Some(suite) = &self.test_suite else { return Ok(()) };
        if self.port.is_none() && self.compose.is_none() {
            return mistake(NEEDS_PORT);
        }
        (self.client, self.workload) = (Some(suite.client()?), Some(APPLICATION.into()));
        Ok(())
    }

    pub(crate) fn inherited(&self) -> Result<BTreeMap<String, String>, ConfigError> {
        crate::inherited::inherit(&self.inherit).map_err(|words| ConfigError("inherit".into(), words))
    }

    pub(crate) fn has_roles(&self) -> bool {
        self.compose.is_some() || !self.roles.is_empty()
    }

    /// Consumes the machine-related keys and builds the cluster members. `services` come from the Compose file.
    pub(crate) fn take_members(
        &mut self,
        services: Vec<Role>,
        directory: &Path,
    ) -> Result<Vec<Member>, ConfigError> {
        let mut roles =
            if self.has_roles() { self.named_roles(services, directory)? } else { self.take_short_form()? };
        for role in &mut roles {
            role.restart = if self.restart { crate::role::RestartPolicy::Always } else { role.restart };
            self.operator.complete(&mut role.shutdown, role.is_client_facing);
            if role.is_client_facing
                && let Some(ready) = &self.ready
            {
                role.check = Some(ReadyCheck::new(ready.clone()));
            }
        }
        if self.has_roles() { members::of_roles(roles) } else { Ok(members::numbered(roles)) }
    }

    fn named_roles(&mut self, services: Vec<Role>, directory: &Path) -> Result<Vec<Role>, ConfigError> {
        let short_form = [
            ("nodes", self.nodes.is_some()),
            ("command", self.command.is_some()),
            ("commands", !self.commands.is_empty()),
            ("monitors", self.monitors.is_some()),
            ("test_machine", self.test_machine.is_some()),
        ];
        if let Some((key, _)) = short_form.into_iter().find(|(_, is_given)| *is_given) {
            return Err(ConfigError(
                key.into(),
                format!(
                    "`{key}` is for a file without roles; describe these machines in a table [roles.NAME]"
                ),
            ));
        }
        let images = Images::of_project(directory).knowing(&self.known_images);
        let mut roles = role_tables::apply(&self.roles, services, images)?;
        if self.test_suite.is_some() {
            let published = choose_served_role(&mut roles).and_then(NonZeroU16::new);
            let missing = || ConfigError("test_command".into(), NEEDS_PORT.into());
            self.port = Some(self.port.or(published).ok_or_else(missing)?);
        }
        if self.client.is_some() && self.port.is_none() {
            return Err(ConfigError(
                "[client]".into(),
                "the clients need the `port` at which the roles serve them".into(),
            ));
        }
        role_tables::choose_client_facing(&mut roles, self.client.is_some())?;
        if self.setup.is_some() && roles.iter().any(|role| role.is_client_facing && role.container.is_some())
        {
            return Err(ConfigError("setup".into(), role_tables::SETUP_IN_IMAGE.into()));
        }
        Ok(roles)
    }

    /// Consumes the keys of a file without roles. Creates one role for each server, monitor and test machine.
    fn take_short_form(&mut self) -> Result<Vec<Role>, ConfigError> {
        let missing = || {
            ConfigError(
                String::new(),
                "it needs `nodes` and `command`, or tables [roles.NAME], or `compose`".into(),
            )
        };
        let servers = self.nodes.ok_or_else(missing)?;
        let commands = self.take_commands(servers)?;
        let nodes = commands.len();
        let role = |(number, command): (usize, CommandLine)| Role {
            is_client_facing: number <= servers as usize,
            has_faults: number <= nodes,
            ..Role::new(format!("n{number}"), command)
        };
        Ok((1..).zip(commands.into_iter().chain(self.test_machine.take())).map(role).collect())
    }

    /// Returns the timeout for the cluster to become ready, or `None` if nothing waits for readiness.
    fn ready_timeout(&self, members: &[Member]) -> Option<Duration> {
        let is_awaited = self.has_roles()
            || self.port.is_some()
            || self.client_ports.is_some()
            || self.ready.is_some()
            || self.after_start.is_some();
        let roles = members
            .iter()
            .filter(|member| member.placement.number == 1)
            .map(|member| member.role.startup_grace());
        let usual = roles.fold(READY_TIMEOUT, Duration::saturating_add).min(READY_TIMEOUT_MAX);
        self.ready_timeout_s
            .map(|seconds| Duration::from_secs(seconds.get().into()))
            .or(is_awaited.then_some(usual))
    }

    /// Consumes the lifecycle keys and builds the server lifecycle. Template paths are relative to `directory`.
    pub(crate) fn take_lifecycle(
        &mut self,
        members: &[Member],
        directory: &Path,
    ) -> Result<Lifecycle, ConfigError> {
        let read = |(name, template): (String, Template)| {
            if name.is_empty()
                || !Path::new(&name).components().all(|part| matches!(part, Component::Normal(_)))
            {
                return Err(ConfigError(
                    name.clone(),
                    format!("the file {name:?} is not below {{dir}}; give it a relative path"),
                ));
            }
            match template.text(directory) {
                Ok(text) => Ok((name, text)),
                Err(error) => Err(ConfigError(name, error)),
            }
        };
        if let Some(mistake) = self.operator.mistake() {
            return Err(ConfigError("operator".into(), mistake));
        }
        if let Some((task, mistake)) = self.maintenance.mistake() {
            return Err(ConfigError(task, mistake));
        }
        let ready_timeout = self.ready_timeout(members);
        Ok(Lifecycle {
            templates: self
                .files
                .values()
                .filter_map(Template::path)
                .map(|path| directory.join(path))
                .collect(),
            files: std::mem::take(&mut self.files).into_iter().map(read).collect::<Result<_, _>>()?,
            setup: self.setup.take(),
            sidecars: std::mem::take(&mut self.sidecars),
            after_start: self.after_start.take(),
            ready_timeout,
            leader: self
                .leader
                .take()
                .filter(|sign| !matches!(sign, LeaderDetection::Text(text) if text.is_empty())),
            operator: std::mem::take(&mut self.operator),
            maintenance: std::mem::take(&mut self.maintenance),
        })
    }

    /// Consumes and returns the server commands, followed by the monitor commands.
    fn take_commands(&mut self, nodes: u32) -> Result<Vec<CommandLine>, ConfigError> {
        let mistake = |key: &str, words: &str| Err(ConfigError(key.into(), words.into()));
        let (most, unless) = if self.port.is_some() {
            (MACHINES_MAX, "")
        } else {
            (SHARING_NODES_MAX, ", unless the file has a `port`")
        };
        if !(1..=most).contains(&nodes) {
            return mistake("nodes", &format!("nodes is {nodes}; it must be between 1 and {most}{unless}"));
        }
        let mut commands = match (self.command.take(), self.commands.len()) {
            (Some(command), 0) => vec![command; nodes as usize],
            (None, count) if count == nodes as usize => std::mem::take(&mut self.commands),
            (None, 0) => return mistake("", "it needs a command, which starts each node"),
            (None, count) => {
                return mistake(
                    "commands",
                    &format!("it has {count} commands for {nodes} nodes; give each node one"),
                );
            }
            (Some(_), _) => return mistake("commands", "it has both `command` and `commands`; remove one"),
        };
        if let Some(Monitors { nodes: count, command }) = self.monitors.take() {
            if count > most - nodes {
                return mistake(
                    "[monitors]",
                    &format!("{nodes} servers and {count} monitors are more than {most} nodes{unless}"),
                );
            }
            commands.extend(vec![command; count as usize]);
        }
        Ok(commands)
    }
}
