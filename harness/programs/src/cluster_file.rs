//! The file that describes a cluster of servers: how many there are, the command that starts each one, and how clients speak to
//! them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use serde::Deserialize;
use squall_conductor::Command;
use squall_workloads::test_commands::{CommandKind, TestCommands, test_commands};

use crate::client_protocol::{ClientProtocol, Words};
use crate::ports::{PortKind, Ports};

/// The most nodes of a cluster.
const NODES_MAX: u32 = 9;
/// The simulated time after which a test command is ended, in seconds, unless the file names another one.
const COMMAND_TIMEOUT_S: u32 = 600;

/// A cluster of servers, as its file describes it.
#[derive(Clone, Debug)]
pub struct ClusterFile {
    pub(crate) nodes: u32,
    /// The command of each node, with places for names and addresses.
    commands: Vec<Words>,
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
    /// The folder of the file.
    folder: PathBuf,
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
    tests: Option<PathBuf>,
    test_machine: Option<Words>,
    command_timeout_s: Option<std::num::NonZeroU32>,
    setup_complete: Option<bool>,
    #[serde(default)]
    direct: bool,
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
        Self::parse(&text, folder).map_err(error)
    }

    fn parse(text: &str, folder: PathBuf) -> Result<Self, String> {
        let description: Description = toml::from_str(text).map_err(|error| error.to_string())?;
        let Description { nodes, command, commands, environment, client, tests, direct, .. } = description;
        if !(1..=NODES_MAX).contains(&nodes) {
            return Err(format!("nodes is {nodes}; it must be between 1 and {NODES_MAX}"));
        }
        let mut commands = match (command, commands.len()) {
            (Some(command), 0) => vec![command; nodes as usize],
            (None, count) if count == nodes as usize => commands,
            (None, 0) => return Err("it needs a command, which starts each node".into()),
            (None, count) => return Err(format!("it has {count} commands for {nodes} nodes")),
            (Some(_), _) => return Err("it has both `command` and `commands`".into()),
        };
        if client.is_none() && tests.is_none() {
            return Err("it needs a [client], or `tests`, the folder of test commands".into());
        }
        if let Some(mistake) = client.as_ref().and_then(ClientProtocol::mistake) {
            return Err(mistake);
        }
        let tests = tests.map(|tests| list_commands(folder.join(tests))).transpose()?;
        commands.extend(description.test_machine);
        let command_timeout =
            Duration::from_secs(description.command_timeout_s.map_or(COMMAND_TIMEOUT_S, Into::into).into());
        let signals_setup = description.setup_complete.map_or_else(OnceLock::new, OnceLock::from);
        let cluster = Self {
            nodes,
            commands,
            environment,
            client,
            tests,
            command_timeout,
            signals_setup,
            is_direct: direct,
            folder,
        };
        cluster.check_places()?;
        Ok(cluster)
    }

    /// Checks that every place in a text has a name that is known.
    fn check_places(&self) -> Result<(), String> {
        let ports = Ports::fixed(self.nodes);
        let client =
            if let Some(ClientProtocol::Command { command }) = &self.client { command.words() } else { &[] };
        for (number, command) in (1..).zip(&self.commands) {
            let texts = command.words().iter().chain(client).chain(self.environment.values());
            for text in texts {
                self.fill(text, number, &ports)?;
            }
        }
        Ok(())
    }

    /// Returns the protocol by which clients read and write registers.
    ///
    /// # Panics
    ///
    /// If the file has none.
    pub(crate) fn protocol(&self) -> &ClientProtocol {
        self.client.as_ref().expect("clients of registers need a protocol")
    }

    /// Returns true if the file says how clients read and write registers.
    pub fn has_registers(&self) -> bool {
        self.client.is_some()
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

    /// Returns the command that starts a server in its folder. `ports` are those of all servers, as this one reaches them.
    pub(crate) fn server(&self, node: u32, folder: &Path, ports: &Ports) -> Command {
        self.command(self.commands[node as usize - 1].words(), node, folder, ports)
    }

    /// Returns true if the command of a server names its own port for clients.
    pub(crate) fn serves_clients(&self, node: u32) -> bool {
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
        let client =
            if let Some(ClientProtocol::Command { command }) = &self.client { Some(command) } else { None };
        let servers = (1..=self.nodes).map(|node| self.server(node, &self.folder, ports));
        let client = client.map(|command| self.command(command.words(), 1, &self.folder, ports));
        servers.chain(client).chain(self.tests.iter().map(|(folder, _)| Command::new(folder))).collect()
    }

    /// Returns the command with these words, filled in for a node.
    pub(crate) fn command(&self, words: &[String], node: u32, folder: &Path, ports: &Ports) -> Command {
        let fill = |text: &String| {
            self.fill(text, node, ports).expect("the places were checked when the file was read")
        };
        let mut words = words.iter().map(|word| {
            let word = fill(word);
            self.file(&word).map_or_else(|| word.into(), PathBuf::into_os_string)
        });
        let command = Command::new(words.next().expect("a command has words")).folder(folder);
        let path = std::env::var_os("PATH").unwrap_or_default();
        let command = words.fold(command, Command::arg).env("PATH", path).env("HOME", "/tmp");
        let usual = [("LANG", "C.UTF-8"), ("PYTHONDONTWRITEBYTECODE", "1"), ("GOMAXPROCS", "1")];
        let usual = usual.into_iter().filter(|(name, _)| !self.environment.contains_key(*name));
        let command = usual.fold(command, |command, (name, value)| command.env(name, value));
        self.environment.iter().fold(command, |command, (name, value)| command.env(name, fill(value)))
    }

    /// Returns the file beside the description that a word of a command names.
    fn file(&self, word: &str) -> Option<PathBuf> {
        let path = self.folder.join(word);
        path.is_file().then_some(path)
    }

    /// Returns the files beside the description that make a build: those that commands name after their programs, and the test
    /// commands.
    pub fn files(&self) -> Vec<PathBuf> {
        let arguments = self.commands.iter().flat_map(|command| &command.words()[1..]);
        let tests = self.tests.iter().flat_map(|(folder, names)| names.iter().map(|name| folder.join(name)));
        arguments.filter_map(|word| self.file(word)).chain(tests).collect()
    }

    /// Returns the programs that start the nodes, and that of clients: paths, or names that are looked up in `PATH`.
    pub fn programs(&self) -> Vec<String> {
        let client =
            if let Some(ClientProtocol::Command { command }) = &self.client { Some(command) } else { None };
        let program = |command: &Words| match self.file(&command.words()[0]) {
            Some(path) => path.to_string_lossy().into_owned(),
            None => command.words()[0].clone(),
        };
        self.commands.iter().chain(client).map(program).collect()
    }

    /// Replaces the places of a text: `{name}`, `{client}` and the others, those of another node as `{n1.client}`, and
    /// `{each:TEXT|SEPARATOR}`, which repeats a text for every node.
    fn fill(&self, text: &str, node: u32, ports: &Ports) -> Result<String, String> {
        let Some(start) = text.find('{') else { return Ok(text.to_owned()) };
        let mut depth = 0;
        let end = text[start..].find(|letter| {
            depth += i32::from(letter == '{') - i32::from(letter == '}');
            depth == 0
        });
        let Some(end) = end.map(|end| start + end) else { return Err(format!("a brace has no end: {text}")) };
        let place = &text[start + 1..end];
        let filled = match place.strip_prefix("each:").and_then(|text| text.rsplit_once('|')) {
            Some((text, separator)) => {
                let each: Result<Vec<_>, _> =
                    (1..=self.nodes).map(|node| self.fill(text, node, ports)).collect();
                each?.join(separator)
            }
            None => self.place(place, node, ports)?,
        };
        Ok(format!("{}{filled}{}", &text[..start], self.fill(&text[end + 1..], node, ports)?))
    }

    fn place(&self, place: &str, node: u32, ports: &Ports) -> Result<String, String> {
        let (node, name) = match place.split_once('.') {
            Some((other, name)) => {
                let other = other.strip_prefix('n').and_then(|number| number.parse().ok());
                let other = other.filter(|number| (1..=self.nodes).contains(number));
                (other.ok_or_else(|| format!("{{{place}}} names no node"))?, name)
            }
            // The test machine has the addresses of the first server.
            None => (if node > self.nodes { 1 } else { node }, place),
        };
        Ok(match name {
            "name" => format!("n{node}"),
            "number" => node.to_string(),
            "dir" => ".".into(),
            "host" => "127.0.0.1".into(),
            "peer" => format!("127.0.0.1:{}", ports.of(node, PortKind::Peer)),
            "client" => format!("127.0.0.1:{}", ports.of(node, PortKind::Client)),
            "peer-port" => ports.of(node, PortKind::Peer).to_string(),
            "client-port" => ports.of(node, PortKind::Client).to_string(),
            _ => {
                return Err(format!(
                    "{{{place}}} is unknown; known are {{name}}, {{number}}, {{dir}}, {{host}}, {{client}}, {{peer}}, \
                     {{client-port}}, {{peer-port}}, {{n1.client}}, {{each:TEXT|SEPARATOR}}"
                ));
            }
        })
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
        return Err(format!("tests: {folder} has no command with a name such as parallel_driver_transfer"));
    }
    Ok((folder, names))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(head: &str) -> Result<ClusterFile, String> {
        ClusterFile::parse(&format!("{head}\n[client]\nkind = \"redis\""), ".".into())
    }

    /// Returns the command of the second node, with its places filled in.
    fn filled(file: &ClusterFile) -> String {
        let words = file.commands[1].words().iter();
        let words = words.map(|word| file.fill(word, 2, &Ports::fixed(file.nodes)).expect("known places"));
        words.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn places_are_filled_in_for_each_node() {
        let file = parse(
            "nodes = 2\ncommand = \"s --at {client} --me {name} '--all={each:{name}=http://{peer}|,}' --of {n1.client-port}\"",
        );
        assert_eq!(
            filled(&file.expect("a cluster")),
            "s --at 127.0.0.1:22002 --me n2 --all=n1=http://127.0.0.1:21001,n2=http://127.0.0.1:21002 --of 22001"
        );
    }

    #[test]
    fn mistakes_are_described() {
        let mistake = |head| parse(head).expect_err("a mistake");
        assert_eq!(mistake("nodes = 0\ncommand = 's'"), "nodes is 0; it must be between 1 and 9");
        assert_eq!(mistake("nodes = 2"), "it needs a command, which starts each node");
        assert_eq!(mistake("nodes = 2\ncommands = ['s']"), "it has 1 commands for 2 nodes");
        assert_eq!(mistake("nodes = 2\ncommand = 's {n3.peer}'"), "{n3.peer} names no node");
        assert!(
            mistake("nodes = 2\ncommand = 's {port}'").starts_with("{port} is unknown; known are {name}")
        );
        assert!(mistake("nodes = 2\ncomand = 's'").contains("unknown field `comand`"));
    }
}
