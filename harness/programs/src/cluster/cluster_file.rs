//! The file that describes a cluster of servers: how many there are, the command that starts each one, and how clients speak to
//! them.

use std::collections::BTreeMap;
use std::fs;
use std::num::{NonZeroU16, NonZeroU32};
use std::path::{Component, Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use serde::Deserialize;
use squall_conductor::Command;
use squall_engine::nemesis::SurvivedDamage;
use squall_engine::trial::limits::WAIT_MS_MAX;
use squall_workloads::test_commands::{CommandKind, TestCommands, test_commands};

use crate::clients::client_protocol::{ClientProtocol, Words};
use crate::cluster::disk_keys::{FileSystem, survived_damage};
use crate::cluster::leader::LeaderSign;
use crate::cluster::life_cycle::LifeCycle;
use crate::cluster::machine_keys::{Date, Limits};
use crate::cluster::maintenance::Maintenance;
use crate::cluster::operator::Operator;
use crate::cluster::placeholders::{Mistake, Placeholders};
use crate::cluster::ports::{PortKind, Ports};
use crate::cluster::rust_nodes::RustNodes;
use crate::running::search_path::search_path;

/// The most nodes of a cluster.
const NODES_MAX: u32 = 9;
/// The simulated time after which a test command is ended, in seconds, unless the file names another one.
const COMMAND_TIMEOUT_S: u32 = 600;
/// The simulated time in which a cluster must be ready, in seconds, unless the file names another one.
const READY_TIMEOUT_S: u32 = 60;

const CHECKED: &str = "the places were checked when the file was read";

/// A cluster of servers, as its file describes it.
#[derive(Clone, Debug)]
pub struct ClusterFile {
    /// The number of servers, and that of all nodes. Monitors follow the servers.
    pub(crate) servers: u32,
    pub(crate) nodes: u32,
    /// The command of each node, with places for names and addresses.
    commands: Vec<Words>,
    /// The port for clients, if each machine has an address of its own.
    port: Option<u16>,
    pub(crate) life_cycle: LifeCycle,
    /// The time in which the servers must serve again after faults, if the file names one.
    pub(crate) recovery_ms: Option<u64>,
    /// The time after which a client gives up on an operation, if the file names one.
    pub(crate) timeout_ms: Option<u64>,
    pub(crate) date: Date,
    pub(crate) limits: Limits,
    environment: BTreeMap<String, String>,
    client: Option<ClientProtocol>,
    /// The folder with the test commands, and their names.
    tests: Option<(PathBuf, Vec<String>)>,
    /// The simulated time after which a test command is ended.
    pub(crate) command_timeout: Duration,
    /// True if a program signals `setup_complete`. Unless the file says so, the first run finds it out.
    pub(crate) signals_setup: OnceLock<bool>,
    /// True if the servers reach each other without Squall between them in real time, because they tell each other their addresses.
    pub(crate) is_direct: bool,
    workload: Option<String>,
    pub(crate) disk: FileSystem,
    pub(crate) survives: SurvivedDamage,
    /// The nodes, if they are those of a Rust test.
    pub(crate) rust: Option<RustNodes>,
    /// The folder of the file.
    folder: PathBuf,
    path: PathBuf,
}

/// The reason why the file of a cluster cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{path}: {reason}")]
pub struct ClusterFileError {
    path: String,
    reason: String,
}

/// The text of the file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Description {
    nodes: u32,
    command: Option<Words>,
    #[serde(default)]
    commands: Vec<Words>,
    #[serde(default)]
    environment: BTreeMap<String, String>,
    client: Option<ClientProtocol>,
    workload: Option<String>,
    tests: Option<PathBuf>,
    test_machine: Option<Words>,
    command_timeout_s: Option<NonZeroU32>,
    setup_complete: Option<bool>,
    #[serde(default)]
    direct: bool,
    #[serde(default)]
    disk: FileSystem,
    #[serde(default, deserialize_with = "survived_damage")]
    survives: SurvivedDamage,
    port: Option<NonZeroU16>,
    #[serde(default)]
    files: BTreeMap<String, Template>,
    setup: Option<Words>,
    #[serde(default)]
    sidecars: Vec<Words>,
    monitors: Option<Monitors>,
    ready: Option<Words>,
    ready_timeout_s: Option<NonZeroU32>,
    after_start: Option<Words>,
    #[serde(default)]
    restart: bool,
    leader: Option<LeaderSign>,
    #[serde(default)]
    operator: Operator,
    #[serde(default)]
    maintenance: Maintenance,
    recovery_timeout_s: Option<NonZeroU32>,
    operation_timeout_s: Option<NonZeroU32>,
    #[serde(default)]
    date: Date,
    #[serde(default)]
    limits: Limits,
}

/// The nodes that serve no clients.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Monitors {
    nodes: u32,
    command: Words,
}

/// The content of a file, with placeholders.
#[derive(Debug, Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "a text, or { template = \"FILE\" }")]
enum Template {
    Text(String),
    File { template: PathBuf },
}

impl Description {
    /// Takes the keys of the life cycle. Templates are read from a folder.
    fn take_life_cycle(&mut self, folder: &Path) -> Result<LifeCycle, Mistake> {
        let read = |(name, template): (String, Template)| {
            if name.is_empty()
                || !Path::new(&name).components().all(|part| matches!(part, Component::Normal(_)))
            {
                return Err(Mistake(
                    name.clone(),
                    format!("the file {name:?} is not below {{dir}}; give it a relative path"),
                ));
            }
            match template {
                Template::Text(text) => Ok((name, text)),
                Template::File { template } => match fs::read_to_string(folder.join(&template)) {
                    Ok(text) => Ok((name, text)),
                    Err(error) => Err(Mistake(
                        name,
                        format!(
                            "cannot read {}: {error}; the path is relative to this file",
                            template.display()
                        ),
                    )),
                },
            }
        };
        if let Some(mistake) = self.operator.mistake() {
            return Err(Mistake("operator".into(), mistake));
        }
        if let Some((task, mistake)) = self.maintenance.mistake() {
            return Err(Mistake(task, mistake));
        }
        let is_awaited = self.port.is_some() || self.ready.is_some() || self.after_start.is_some();
        let timeout_s = self.ready_timeout_s.map(u32::from).or(is_awaited.then_some(READY_TIMEOUT_S));
        Ok(LifeCycle {
            files: std::mem::take(&mut self.files).into_iter().map(read).collect::<Result<_, _>>()?,
            setup: self.setup.take(),
            sidecars: std::mem::take(&mut self.sidecars),
            ready: self.ready.take(),
            after_start: self.after_start.take(),
            ready_timeout: timeout_s.map(|seconds| Duration::from_secs(seconds.into())),
            restarts: self.restart,
            leader: self
                .leader
                .take()
                .filter(|sign| !matches!(sign, LeaderSign::Text(text) if text.is_empty())),
            operator: std::mem::take(&mut self.operator),
            maintenance: std::mem::take(&mut self.maintenance),
        })
    }

    /// Takes the commands of the servers, and then those of the monitors.
    fn take_commands(&mut self) -> Result<Vec<Words>, Mistake> {
        let (nodes, mistake) = (self.nodes, |key: &str, words: &str| Err(Mistake(key.into(), words.into())));
        if !(1..=NODES_MAX).contains(&nodes) {
            return mistake("nodes", &format!("nodes is {nodes}; it must be between 1 and {NODES_MAX}"));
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
            if count > NODES_MAX - nodes {
                return mistake(
                    "[monitors]",
                    &format!("{nodes} servers and {count} monitors are more than {NODES_MAX} nodes"),
                );
            }
            commands.extend(vec![command; count as usize]);
        }
        Ok(commands)
    }
}

/// Returns a mistake as a sentence with its line: the first one that has its text outside of a comment.
fn locate(text: &str, Mistake(part, words): Mistake) -> String {
    let line = text
        .lines()
        .position(|line| !part.is_empty() && !line.trim_start().starts_with('#') && line.contains(&part));
    line.map_or_else(|| words.clone(), |line| format!("line {}: {words}", line + 1))
}

impl ClusterFile {
    /// Reads the file of a cluster.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, or does not describe a cluster.
    pub fn read(path: &Path) -> Result<Self, ClusterFileError> {
        let error = |reason| ClusterFileError { path: path.display().to_string(), reason };
        let text = fs::read_to_string(path).map_err(|reason| error(reason.to_string()))?;
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let folder = fs::canonicalize(folder).map_err(|reason| error(reason.to_string()))?;
        Ok(Self { path: path.to_owned(), ..Self::parse(&text, folder).map_err(error)? })
    }

    /// Returns an error about this file.
    #[doc(hidden)]
    pub fn error(&self, reason: String) -> ClusterFileError {
        ClusterFileError { path: self.path.display().to_string(), reason }
    }

    pub(super) fn parse(text: &str, folder: PathBuf) -> Result<Self, String> {
        let description: Description = toml::from_str(text).map_err(|error| error.to_string())?;
        Self::described(description, folder).map_err(|mistake| locate(text, mistake))
    }

    fn described(mut description: Description, folder: PathBuf) -> Result<Self, Mistake> {
        let (mut commands, life_cycle) =
            (description.take_commands()?, description.take_life_cycle(&folder)?);
        let Description { nodes: servers, environment, client, tests, direct, .. } = description;
        let nodes = u32::try_from(commands.len()).expect("few nodes");
        if client.is_none() && tests.is_none() {
            return Err(Mistake(
                String::new(),
                "it needs a [client], or `tests`, the folder of test commands".into(),
            ));
        }
        if let Some(mistake) = client.as_ref().and_then(ClientProtocol::mistake) {
            return Err(Mistake("[client]".into(), mistake));
        }
        let tests = tests.map(|tests| list_commands(folder.join(tests))).transpose();
        let tests = tests.map_err(|words| Mistake("tests".into(), words))?;
        commands.extend(description.test_machine);
        let command_timeout =
            Duration::from_secs(description.command_timeout_s.map_or(COMMAND_TIMEOUT_S, Into::into).into());
        let signals_setup = description.setup_complete.map_or_else(OnceLock::new, OnceLock::from);
        let timeout_ms = description.operation_timeout_s.map(|seconds| u64::from(seconds.get()) * 1_000);
        if timeout_ms.is_some_and(|timeout_ms| timeout_ms > WAIT_MS_MAX) {
            let words = format!("operation_timeout_s must be at most {}", WAIT_MS_MAX / 1_000);
            return Err(Mistake("operation_timeout_s".into(), words));
        }
        let cluster = Self {
            servers,
            nodes,
            commands,
            port: description.port.map(u16::from),
            life_cycle,
            recovery_ms: description.recovery_timeout_s.map(|seconds| u64::from(seconds.get()) * 1_000),
            timeout_ms,
            date: description.date,
            limits: description.limits,
            environment,
            client,
            tests,
            command_timeout,
            signals_setup,
            is_direct: direct,
            workload: description.workload,
            disk: description.disk,
            survives: description.survives,
            rust: None,
            folder,
            path: PathBuf::new(),
        };
        cluster.check_places()?;
        Ok(cluster)
    }

    /// Checks that every place in a text has a name that is known, and that every command keeps a word.
    fn check_places(&self) -> Result<(), Mistake> {
        let ports = self.simulated_ports();
        for (number, command) in (1..).zip(&self.commands) {
            let places = self.places(number, &ports);
            for command in self.life_cycle.commands().chain(self.client_command()).chain([command]) {
                if places.fill_words(command.words())?.is_empty() {
                    let first = &command.words()[0];
                    return Err(Mistake(
                        first.clone(),
                        format!("a command is empty on n{number}; `true` does nothing"),
                    ));
                }
            }
            for text in self.environment.values() {
                places.fill(text)?;
            }
            for (name, text) in &self.life_cycle.files {
                places.fill(text).map_err(|Mistake(_, words)| {
                    Mistake(name.clone(), format!("the file {name}: {words}"))
                })?;
            }
        }
        Ok(())
    }

    fn places<'a>(&self, node: u32, ports: &'a Ports) -> Placeholders<'a> {
        Placeholders { node, servers: self.servers, nodes: self.nodes, ports }
    }

    fn client_command(&self) -> Option<&Words> {
        if let Some(ClientProtocol::Command { command }) = &self.client { Some(command) } else { None }
    }

    /// Returns the ports and addresses that the nodes have in simulated time.
    pub(crate) fn simulated_ports(&self) -> Ports {
        self.port.map_or_else(|| Ports::fixed(self.nodes), |port| Ports::addressed(self.nodes, port))
    }

    /// Returns the number of nodes, with the machine of test commands.
    pub(crate) fn machines(&self) -> u32 {
        u32::try_from(self.commands.len()).expect("few nodes")
    }

    /// Returns the protocol by which clients read and write registers.
    ///
    /// # Panics
    ///
    /// If the file has none.
    pub(crate) fn protocol(&self) -> &ClientProtocol {
        self.client.as_ref().expect("clients of registers need a protocol")
    }

    /// Returns false if the file describes its clients and lacks the request for a function.
    pub(crate) fn has_function(&self, function: &str) -> bool {
        self.client.as_ref().is_none_or(|client| client.has(function))
    }

    /// Returns true if the file says how clients read and write registers.
    pub fn has_registers(&self) -> bool {
        self.client_workloads().iter().any(|(name, lacking)| *name == "register" && lacking.is_empty())
    }

    /// Returns the names of the workloads for a `[client]`, each with the requests that the file lacks for it.
    #[doc(hidden)]
    pub fn client_workloads(&self) -> Vec<(&'static str, Vec<&'static str>)> {
        self.client.as_ref().map(ClientProtocol::workloads).unwrap_or_default()
    }

    /// Returns the workload that the file names.
    pub fn workload(&self) -> Option<&str> {
        self.workload.as_deref()
    }

    /// Returns the workload of the project's own test commands, if the file names their folder.
    pub fn test_commands(&self) -> Option<TestCommands> {
        self.tests.as_ref().map(|(_, names)| test_commands(names.iter().map(String::as_str)))
    }

    /// Returns true if test commands run on a machine of their own, which follows the servers.
    pub(crate) fn has_test_machine(&self) -> bool {
        self.commands.len() > self.nodes as usize
    }

    /// Returns the path of a test command.
    pub(crate) fn test_command(&self, name: &str) -> PathBuf {
        let (folder, _) = self.tests.as_ref().expect("only files with test commands have such clients");
        folder.join(name)
    }

    /// Returns the commands of the processes that run on a node all the time: the server, then its sidecars.
    pub(crate) fn services(&self, node: u32, is_upgraded: bool) -> Vec<&Words> {
        let upgrade = self.life_cycle.operator.upgrade.as_ref().filter(|_| is_upgraded);
        let sidecars = self.life_cycle.sidecars.iter().filter(|_| node <= self.servers);
        [upgrade.unwrap_or(&self.commands[node as usize - 1])].into_iter().chain(sidecars).collect()
    }

    /// Returns the way in which a node shows that it leads. A monitor never does.
    pub(crate) fn leader_sign(&self, node: u32) -> Option<&LeaderSign> {
        self.life_cycle.leader.as_ref().filter(|_| node <= self.servers)
    }

    /// Returns the command that sets up the disk of a node in a folder. Only servers have one.
    pub(crate) fn setup(&self, node: u32, folder: &Path, ports: &Ports) -> Option<Command> {
        let setup = self.life_cycle.setup.as_ref().filter(|_| node <= self.servers)?;
        Some(self.command(setup.words(), node, folder, ports))
    }

    /// Returns the names and contents of the files with which the disk of a node begins. One that becomes blank is left out.
    pub(crate) fn first_files(&self, node: u32, ports: &Ports) -> Vec<(String, String)> {
        let file = |(name, template): (&String, &String)| {
            let text = self.places(node, ports).fill(template).expect(CHECKED);
            (!text.trim().is_empty() || text == *template).then(|| (name.clone(), text))
        };
        self.life_cycle.files.iter().filter_map(file).collect()
    }

    /// Returns true if the file names the port at which a node serves clients.
    pub(crate) fn serves_clients(&self, node: u32) -> bool {
        if self.port.is_some() || node > self.servers {
            // A Rust system does not name its port.
            return node <= self.servers && self.rust.is_none();
        }
        let places = ["{client".to_owned(), format!("{{n{node}.client")];
        let mut own_parts =
            self.commands[node as usize - 1].words().iter().filter_map(|word| word.split("{each:").next());
        own_parts.any(|part| places.iter().any(|place| part.contains(place)))
    }

    /// Returns what a server must have done to be ready.
    pub(crate) fn duty(&self, node: u32, ports: &Ports) -> String {
        if self.serves_clients(node) {
            return format!("listened at its port for clients, {}", ports.of(node, PortKind::Client));
        }
        "listened at any port, or reached another node".into()
    }

    /// Returns commands that together name all files of the host that the cluster needs.
    pub(crate) fn all_commands(&self, ports: &Ports) -> Vec<Command> {
        let others = self.life_cycle.commands().chain(self.client_command()).map(|command| (1, command));
        let commands = (1..).zip(&self.commands).chain(others);
        let commands =
            commands.map(|(node, command)| self.command(command.words(), node, &self.folder, ports));
        let files = self.life_cycle.files.values().map(|text| Command::new(&self.folder).arg(text));
        commands.chain(files).chain(self.tests.iter().map(|(folder, _)| Command::new(folder))).collect()
    }

    /// Returns the command with these words, filled in for a node.
    pub(crate) fn command(&self, words: &[String], node: u32, folder: &Path, ports: &Ports) -> Command {
        let places = self.places(node, ports);
        let fill = |text: &String| places.fill(text).expect(CHECKED);
        let words = places.fill_words(words).expect(CHECKED).into_iter();
        let mut words =
            words.map(|word| self.file(&word).map_or_else(|| word.into(), PathBuf::into_os_string));
        let command = Command::new(words.next().expect("a command has words")).folder(folder);
        let command = command.memory_max(self.limits.memory_bytes());
        let command = words.fold(command, Command::arg).env("PATH", search_path()).env("HOME", "/tmp");
        let usual = [("LANG", "C.UTF-8"), ("PYTHONDONTWRITEBYTECODE", "1"), ("GOMAXPROCS", "1")];
        let usual = usual.into_iter().filter(|(name, _)| !self.environment.contains_key(*name));
        let command = usual.fold(command, |command, (name, value)| command.env(name, value));
        self.environment.iter().fold(command, |command, (name, value)| command.env(name, fill(value)))
    }

    /// Returns the file beside the description that a word of a command names.
    fn file(&self, word: &str) -> Option<PathBuf> {
        let path = self.folder.join(word);
        (path.is_file() && !self.life_cycle.files.contains_key(word)).then_some(path)
    }

    /// Returns the files beside the description that make a build: those that commands name after their programs, and the test
    /// commands.
    pub fn files(&self) -> Vec<PathBuf> {
        let arguments =
            self.commands.iter().chain(self.life_cycle.commands()).flat_map(|command| &command.words()[1..]);
        let tests = self.tests.iter().flat_map(|(folder, names)| names.iter().map(|name| folder.join(name)));
        arguments.filter_map(|word| self.file(word)).chain(tests).collect()
    }

    /// Returns the programs that start the nodes, and that of clients: paths, or names that are looked up in `PATH`.
    pub fn programs(&self) -> Vec<String> {
        let ports = self.simulated_ports();
        let program = |(node, command): (u32, &Words)| {
            let word = self.places(node, &ports).fill_words(command.words()).expect(CHECKED).swap_remove(0);
            self.file(&word).map_or(word, |path| path.to_string_lossy().into_owned())
        };
        let others = self.life_cycle.commands().chain(self.client_command()).map(|command| (1, command));
        // A program on the disk of a node does not exist yet.
        let is_on_host = |word: &String| {
            self.life_cycle.setup.is_none() || !word.contains('/') || Path::new(word).is_file()
        };
        (1..).zip(&self.commands).chain(others).map(program).filter(is_on_host).collect()
    }
}

/// Lists the test commands in a folder.
fn list_commands(folder: PathBuf) -> Result<(PathBuf, Vec<String>), String> {
    let error = |error| format!("tests: {}: {error}", folder.display());
    let list = |folder: &Path| -> std::io::Result<Vec<String>> {
        fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    };
    let (templates, mut names): (Vec<_>, Vec<_>) =
        list(&folder).map_err(error)?.into_iter().partition(|name| folder.join(name).is_dir());
    // Without commands of its own, the directory is one of test templates.
    let has_templates = names.iter().all(|name| CommandKind::of(name).is_none());
    for template in templates.iter().filter(|name| has_templates && !name.starts_with("helper_")) {
        names.extend(
            list(&folder.join(template)).map_err(error)?.iter().map(|name| format!("{template}/{name}")),
        );
    }
    names.retain(|name| CommandKind::of(name).is_some());
    names.sort_unstable();
    if !test_commands(names.iter().map(String::as_str)).has_drivers() {
        let folder = folder.display();
        return Err(format!(
            "tests: {folder} has no executable file whose name begins with parallel_driver_, serial_driver_ or singleton_driver_"
        ));
    }
    Ok((folder, names))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(head: &str) -> Result<ClusterFile, String> {
        ClusterFile::parse(&format!("{head}\n[client]\nkind = \"redis\""), ".".into())
    }

    #[test]
    fn mistakes_have_their_line_and_a_remedy() {
        let cases = [
            ("nodes = 0\ncommand = 's'", "line 1: nodes is 0; it must be between 1 and 9"),
            ("nodes = 2", "it needs a command, which starts each node"),
            ("nodes = 2\ncommands = ['s']", "line 2: it has 1 commands for 2 nodes; give each node one"),
            (
                "# {n3.peer}\nnodes = 2\ncommand = 's {n3.peer}'",
                "line 3: {n3.peer} names no node; the last one is n2",
            ),
            ("nodes = 2\ncommand = 's'\nready = 'r {port}'", "line 3: {port} is unknown; known are {name}"),
            ("nodes = 2\ncommand = '{first:s|}'", "line 2: a command is empty on n2"),
            ("nodes = 2\ncommand = 's ${HOME'", "line 2: a brace has no end: {HOME; write {{ for a brace"),
            ("nodes = 2\ncommand = 's'\nfiles.a = 'b { c }'", "the file a: { c } is unknown"),
            ("nodes = 2\ncommand = 's'\nfiles.'../a' = ''", "line 3: the file \"../a\" is not below {dir}"),
            ("nodes = 2\ncommand = 's'\nfiles.xy = { template = 'none' }", "line 3: cannot read none"),
            ("nodes = 2\ncommand = 's'\nfiles.a = 1", "a text, or { template = \"FILE\" }"),
            (
                "nodes = 7\ncommand = 's'\n[monitors]\nnodes = 3\ncommand = 'm'",
                "line 3: 7 servers and 3 monitors",
            ),
            ("nodes = 2\ncommand = 's'\noperator.stop = 'SIGSTOP'", "line 3: stop cannot be SIGSTOP; write"),
            ("nodes = 2\ncommand = 's'\n[operator]\nremove = 'r'", "line 3: a server that is removed must"),
            ("nodes = 2\ncommand = 's'\nleader = 1", "a text of the log, or { command"),
            ("nodes = 2\ncommand = 's'\nmaintenance.'a: b' = 'c'", "line 3: \"a: b\" cannot name a task"),
            ("nodes = 2\ncomand = 's'", "unknown field `comand`"),
        ];
        for (head, expected) in cases {
            let mistake = parse(head).expect_err("a mistake");
            assert!(mistake.contains(expected), "{mistake}");
        }
    }
}
