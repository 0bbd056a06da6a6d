//! Lists everything that defines the system under test, besides its cluster file.
//!
//! The build id, which resuming, merging and replaying compare, and the files of a job all come from this list. Files
//! that the programs open by themselves, such as imported modules, are only known from a run.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use squall_images::Origin;
use squall_tracer::Mount;

use crate::client_protocol::CommandLine;
use crate::cluster_file::ClusterFile;
use crate::compose::export::ComposeFile;
use crate::node_commands::CHECKED;
use crate::role::{NetworkIdentity, Role};

/// The inputs of a cluster.
#[derive(Debug)]
pub struct Inputs {
    /// The host executables, as paths or as names to look up in `PATH`.
    pub programs: Vec<String>,
    /// The files whose contents identify the system. New kinds go last, so that stored build ids stay comparable.
    pub files: Vec<PathBuf>,
    /// The service of each machine. Empty without a Compose file.
    pub services: Vec<ResolvedService>,
    /// What another machine needs besides: the directories that programs are given.
    pub sources: Vec<PathBuf>,
    /// The names of the variables that programs take from Squall's environment.
    pub inherited: Vec<String>,
    /// The image of each machine that has one.
    pub images: Vec<RoleImage>,
    /// The host files and directories that containers mount. They are in `files` or `sources` too.
    pub bound: BTreeSet<PathBuf>,
    pub compose: Option<ComposeFile>,
}

/// A service as Compose has resolved it.
#[derive(Debug)]
pub struct ResolvedService {
    pub name: String,
    /// The settings, independent of where the project is.
    pub settings: String,
}

/// The image of a role.
#[derive(Debug)]
pub struct RoleImage {
    pub role: String,
    pub origin: Origin,
    /// The file in this machine's cache that stands for the image in [`Inputs::files`].
    pub identity: PathBuf,
}

impl ClusterFile {
    /// Returns all inputs of the cluster.
    pub fn inputs(&self) -> Inputs {
        let mut files = self.files();
        let (mut sources, inherited) = (Vec::new(), self.inherited.keys().cloned().collect());
        let roles = self.members.iter().map(|member| &*member.role);
        let containers = roles.clone().filter_map(|role| role.container.as_ref());
        let mounted =
            containers.flat_map(|container| container.files.mounts.values()).filter_map(Mount::source);
        let bound = mounted.clone().map(PathBuf::from).collect();
        let others = self.named_paths().into_iter().chain(self.lifecycle.templates.clone());
        for path in others.chain(mounted.map(PathBuf::from)) {
            let list = if path.is_file() { &mut files } else { &mut sources };
            if path.exists() && !list.contains(&path) {
                list.push(path);
            }
        }
        let images = roles.clone().filter_map(role_image).collect();
        let compose = self.compose.clone().map(|path| ComposeFile { path });
        let services =
            if compose.is_some() { roles.filter_map(resolved_service).collect() } else { Vec::new() };
        Inputs { programs: self.programs(), files, services, sources, inherited, images, bound, compose }
    }

    /// Returns the files that arguments name, and the paths below `{project}` in arguments and variables.
    fn named_paths(&self) -> Vec<PathBuf> {
        let (ports, project, mut paths) =
            (self.simulated_ports(), self.directory.to_string_lossy(), Vec::new());
        for (node, command) in self.host_words().chain(self.client_commands().map(|command| (1, command))) {
            let places = self.places(node, &ports);
            let mut words = places.fill_words(command.words()).expect(CHECKED).split_off(1);
            paths.extend(words.iter().filter_map(|word| self.file(word)));
            let variables = self.environment.values().chain(self.role(node).environment.values());
            words.extend(variables.map(|value| places.fill(value).expect(CHECKED)));
            for rest in words.iter().flat_map(|word| word.split(&*project).skip(1)) {
                let below = rest.split([' ', ':', ',', ';']).next().unwrap_or_default();
                paths.push(format!("{project}{below}").into());
            }
        }
        paths
    }

    /// Returns the files that identify a build: files next to the cluster file that appear as command arguments, the
    /// test commands, the Compose file, and one file per image.
    pub fn files(&self) -> Vec<PathBuf> {
        let arguments = self.host_words().flat_map(|(_, command)| &command.words()[1..]);
        let tests =
            self.tests.iter().flat_map(|(directory, names)| names.iter().map(|name| directory.join(name)));
        let mut of_containers: Vec<PathBuf> = self.compose.iter().cloned().collect();
        for container in self.members.iter().filter_map(|member| member.role.container.as_ref()) {
            let source = |mount: &Mount| mount.source().map(PathBuf::from);
            for file in container.files.mounts.values().filter_map(source).chain([container.image.identity()])
            {
                if file.is_file() && !of_containers.contains(&file) {
                    of_containers.push(file);
                }
            }
        }
        arguments.filter_map(|word| self.file(word)).chain(tests).chain(of_containers).collect()
    }

    /// Returns the host executables for the nodes and the client, as paths or as names to look up in `PATH`.
    pub fn programs(&self) -> Vec<String> {
        let ports = self.simulated_ports();
        let program = |(node, command): (u32, &CommandLine)| {
            let word = self.places(node, &ports).fill_words(command.words()).expect(CHECKED).swap_remove(0);
            self.file(&word).map_or(word, |path| path.to_string_lossy().into_owned())
        };
        // An executable that `setup` installs on a node's disk does not exist yet.
        let has_setup = (1..=self.machines()).any(|node| self.setup_words(node).is_some());
        let is_on_host = |word: &String| !has_setup || !word.contains('/') || Path::new(word).is_file();
        let client = self.client_commands().map(|command| (1, command));
        self.host_words().chain(client).map(program).filter(is_on_host).collect()
    }
}

fn role_image(role: &Role) -> Option<RoleImage> {
    let image = &role.container.as_ref()?.image;
    Some(RoleImage { role: role.name.clone(), origin: image.origin.clone(), identity: image.identity() })
}

/// Describes a role that has a container. It omits host paths and the project's name, which depend on the directory.
fn resolved_service(role: &Role) -> Option<ResolvedService> {
    let container = role.container.as_ref()?;
    let mut mounts = container.files.mounts.clone();
    for mount in mounts.values_mut() {
        if let Mount::Host { source, .. } | Mount::Shared { source: Some(source), .. } = mount {
            source.clear();
        }
    }
    let network_identity = NetworkIdentity {
        aliases: role
            .network_identity
            .aliases
            .iter()
            .filter(|alias| !alias.starts_with(&format!("{}.", role.name)))
            .cloned()
            .collect(),
        numbered_alias: None,
        ..role.network_identity.clone()
    };
    let role = Role { container: None, network_identity, ..role.clone() };
    let settings = (&role, &container.account, &container.environment, &container.directory, mounts);
    Some(ResolvedService { name: role.name.clone(), settings: format!("{settings:?}") })
}
