//! Builds a node's commands and initial files by substituting placeholders.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use squall_tracer::Command;

use crate::client_protocol::CommandLine;
use crate::cluster_file::ClusterFile;
use crate::placeholders::project_hint;
use crate::ports::Ports;
use crate::search_path::{python_user_base, search_path};

pub(crate) const CHECKED: &str = "placeholders were validated when the file was read";

impl ClusterFile {
    /// Returns the command that initializes a node's disk in `directory`.
    pub fn setup(&self, node: u32, directory: &Path, ports: &Ports) -> Option<Command> {
        let setup = self.setup_words(node)?;
        Some(self.server_command(setup.words(), node, directory, ports))
    }

    pub(crate) fn setup_words(&self, node: u32) -> Option<&CommandLine> {
        self.role(node).setup.as_ref().or(self.lifecycle.setup.as_ref().filter(|_| node <= self.servers))
    }

    /// Returns advice, as a message suffix, for a node whose program has failed to start with this output.
    pub fn start_hint(&self, node: u32, output: &str) -> String {
        let role = self.role(node);
        if role.container.is_some() || self.rust.is_some() {
            return String::new();
        }
        let mut hint = project_hint(output).to_owned();
        if self.has_roles && self.lifecycle.setup.is_some() && self.setup_words(node).is_none() {
            hint += &format!(
                "; `setup` ran only on the roles that serve clients, so this one may need roles.{}.setup",
                role.name
            );
        }
        hint
    }

    /// Returns the names and contents of a node's initial files. Omits files that become blank after substitution.
    pub fn first_files(&self, node: u32, ports: &Ports) -> Vec<(String, String)> {
        let file = |(name, template): (&String, &String)| {
            let text = self.places(node, ports).fill(template).expect(CHECKED);
            (!text.trim().is_empty() || text == *template).then(|| (name.clone(), text))
        };
        self.lifecycle.files.iter().filter_map(file).collect()
    }

    /// Builds a command to run on a node's machine. A container uses its own working directory.
    pub fn server_command(&self, words: &[String], node: u32, directory: &Path, ports: &Ports) -> Command {
        let role = self.role(node);
        let variables = self.variables(&role.environment, node, ports);
        let Some(container) = &role.container else {
            return self.host_command(words, variables, node, directory, ports);
        };
        let mut words = self.places(node, ports).fill_words(words).expect(CHECKED).into_iter();
        let command =
            Command::new(words.next().expect("a command has words")).directory(&container.directory);
        let command = words
            .fold(command, Command::arg)
            .account(container.account.clone())
            .memory_max(self.limits.memory_bytes());
        let mut all = container.environment.clone();
        all.insert("HOSTNAME".into(), self.member(node).host_name().into());
        all.extend(variables);
        all.into_iter().fold(command, |command, (name, value)| command.env(name, value))
    }

    /// Builds a command to run as a client of `node`.
    pub fn clients_command(&self, words: &[String], node: u32, directory: &Path, ports: &Ports) -> Command {
        self.host_command(words, self.variables(&BTreeMap::new(), node, ports), node, directory, ports)
    }

    /// Returns the cluster-wide environment variables merged with `own`.
    fn variables(
        &self,
        own: &BTreeMap<String, String>,
        node: u32,
        ports: &Ports,
    ) -> BTreeMap<String, String> {
        let filled = |(name, value): (&String, &String)| {
            (name.clone(), self.places(node, ports).fill(value).expect(CHECKED))
        };
        self.environment.iter().chain(own).map(filled).collect()
    }

    fn host_command(
        &self,
        words: &[String],
        variables: BTreeMap<String, String>,
        node: u32,
        directory: &Path,
        ports: &Ports,
    ) -> Command {
        let words = self.places(node, ports).fill_words(words).expect(CHECKED).into_iter();
        let mut words =
            words.map(|word| self.file(&word).map_or_else(|| word.into(), PathBuf::into_os_string));
        let command = Command::new(words.next().expect("a command has words")).directory(directory);
        let command = command.memory_max(self.limits.memory_bytes());
        let command = words.fold(command, Command::arg).env("PATH", search_path()).env("HOME", "/tmp");
        let usual = [("LANG", "C.UTF-8"), ("PYTHONDONTWRITEBYTECODE", "1"), ("GOMAXPROCS", "1")];
        let usual = usual
            .into_iter()
            .filter(|(name, _)| !variables.contains_key(*name) && !self.inherited.contains_key(*name));
        let mut command = usual.fold(command, |command, (name, value)| command.env(name, value));
        if !variables.contains_key("PYTHONUSERBASE")
            && let Some(base) = python_user_base()
        {
            command = command.env("PYTHONUSERBASE", base);
        }
        let inherited = self.inherited.iter().filter(|(name, _)| !variables.contains_key(*name));
        inherited.chain(&variables).fold(command, |command, (name, value)| command.env(name, value))
    }

    /// Returns all non-container commands except the client command, each paired with a node that runs it.
    pub(crate) fn host_words(&self) -> impl Iterator<Item = (u32, &CommandLine)> {
        let on_host = (1..=self.machines()).filter(|node| self.role(*node).container.is_none());
        let own = on_host.clone().map(|node| (node, &self.role(node).command));
        let checks = on_host.clone().filter(|node| self.member(*node).placement.number == 1);
        let checks = checks.filter_map(|node| Some((node, &self.role(node).check.as_ref()?.command)));
        let setups = on_host.clone().filter_map(|node| Some((node, self.role(node).setup.as_ref()?)));
        let first_server = on_host.take(1).filter(|node| *node <= self.servers);
        let before = first_server
            .clone()
            .flat_map(|node| self.lifecycle.before_ready().map(move |words| (node, words)));
        let after =
            first_server.flat_map(|node| self.lifecycle.after_ready().map(move |words| (node, words)));
        let digest =
            self.replicas.as_ref().and_then(|replicas| Some((replicas.nodes[0], replicas.digest.as_ref()?)));
        let digest = digest.filter(|(node, _)| self.role(*node).container.is_none());
        // The build ID depends on this order.
        own.chain(before).chain(checks).chain(after).chain(setups).chain(digest)
    }

    /// Returns the commands of the client programs: that of the workload, and that of the local reads.
    pub(crate) fn client_commands(&self) -> impl Iterator<Item = &CommandLine> {
        let local = self.replicas.as_ref().and_then(|replicas| replicas.client.as_ref()?.command());
        self.client_command().into_iter().chain(local)
    }

    /// Returns a set of commands that together reference every host file the cluster needs.
    pub fn all_commands(&self, ports: &Ports) -> Vec<Command> {
        let own = self
            .host_words()
            .map(|(node, words)| self.server_command(words.words(), node, &self.directory, ports));
        let client = self
            .client_commands()
            .map(|words| self.clients_command(words.words(), 1, &self.directory, ports));
        let files = self.lifecycle.files.values().map(|text| Command::new(&self.directory).arg(text));
        own.chain(client)
            .chain(files)
            .chain(self.rust.iter().map(|nodes| nodes.file_references()))
            .chain(self.tests.iter().map(|(directory, _)| Command::new(directory)))
            .collect()
    }

    /// Resolves a command argument to a file relative to the cluster file, if such a file exists.
    pub(crate) fn file(&self, word: &str) -> Option<PathBuf> {
        let path = self.directory.join(word);
        (path.is_file() && !self.lifecycle.files.contains_key(word)).then_some(path)
    }
}
