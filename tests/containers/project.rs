//! A test fixture: a directory with a Compose file in JSON, an image archive and a private cache.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tar::{Builder, EntryType, Header};
use tempfile::TempDir;

use crate::common::command::{directory, squall, stderr, stdout};
use crate::common::needs::{can_simulate_servers, has_program};

/// The architecture of the images that this machine runs.
pub(super) const ARCHITECTURE: &str =
    if cfg!(all(target_os = "linux", target_arch = "aarch64")) { "arm64" } else { "amd64" };

const PROGRAMS: [&str; 13] =
    ["sh", "cat", "chown", "getent", "id", "ls", "mkdir", "mv", "rm", "setpriv", "sleep", "stat", "sync"];

/// Returns the digest of `bytes` in hexadecimal.
pub(super) fn sha256(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A tar archive builder that does not validate entry names.
pub(super) struct Layer(Builder<Vec<u8>>);

impl Layer {
    pub(super) fn new() -> Self {
        Self(Builder::new(Vec::new()))
    }

    pub(super) fn entry(
        mut self,
        kind: EntryType,
        name: &str,
        bytes: &[u8],
        change: impl Fn(&mut Header),
    ) -> Self {
        let mut header = Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(kind);
        header.set_size(bytes.len() as u64);
        header.set_mode(0o755);
        change(&mut header);
        header.set_cksum();
        self.0.append(&header, bytes).unwrap();
        self
    }

    pub(super) fn file(self, name: &str, bytes: impl AsRef<[u8]>) -> Self {
        self.entry(EntryType::Regular, name, bytes.as_ref(), |_| ())
    }

    pub(super) fn link(self, kind: EntryType, name: &str, target: impl AsRef<Path>) -> Self {
        self.entry(kind, name, b"", |header| header.set_link_name(&target).unwrap())
    }

    pub(super) fn bytes(self) -> Vec<u8> {
        self.0.into_inner().unwrap()
    }
}

/// Returns a base layer that contains a shell, basic tools, their libraries and the user `app`.
pub(super) fn base() -> Layer {
    let (mut layer, mut libraries) = (Layer::new(), BTreeSet::new());
    for name in PROGRAMS {
        let path = ["/usr/bin", "/bin"]
            .map(|directory| Path::new(directory).join(name))
            .into_iter()
            .find(|path| path.exists())
            .unwrap();
        let needed = stdout(&Command::new("ldd").arg(&path).output().unwrap());
        libraries.extend(needed.split_whitespace().filter(|word| word.starts_with('/')).map(String::from));
        layer = layer.file(&format!("bin/{name}"), fs::read(path).unwrap());
    }
    let layer = libraries.iter().fold(layer, |layer, path| layer.file(path, fs::read(path).unwrap()));
    let layer = layer.file("etc/passwd", "root:x:0:0::/root:/bin/sh\napp:x:70:71::/home/app:/bin/sh\n");
    layer.file("etc/group", "root:x:0:\napp:x:71:\nkeys:x:72:app\n")
}

/// Returns an archive in `docker save` format that contains the image `app`.
pub(super) fn archive(layers: &[Vec<u8>], settings: &Value) -> Vec<u8> {
    let digests: Vec<_> = layers.iter().map(|layer| format!("sha256:{}", sha256(layer))).collect();
    let configuration = json!({"os": "linux", "architecture": ARCHITECTURE, "config": settings, "rootfs": {"diff_ids": digests}});
    let names: Vec<_> = (0..layers.len()).map(|number| format!("{number}/layer.tar")).collect();
    let manifest =
        json!([{"Config": "c.json", "RepoTags": ["docker.io/library/app:latest"], "Layers": names}]);
    let archive =
        Layer::new().file("manifest.json", manifest.to_string()).file("c.json", configuration.to_string());
    names.iter().zip(layers).fold(archive, |archive, (name, layer)| archive.file(name, layer)).bytes()
}

/// Returns a Compose service that runs a script in the `app` image, with the extra settings in `keys`.
pub(super) fn service(script: &str, mut keys: Value) -> Value {
    keys["image"] = json!("app");
    keys["command"] = json!(["sh", "-c", script.replace('$', "$$")]);
    keys
}

/// Like [`service`], but mounts `volumes`, which are in Compose's short syntax, and the host's programs in `/usr`.
pub(super) fn service_with(volumes: &str, script: &str, mut keys: Value) -> Value {
    let mount = |text: &str| {
        let parts: Vec<_> = text.split(':').collect();
        let kind = if text.starts_with(['.', '/']) { "bind" } else { "volume" };
        json!({"type": kind, "source": parts[0], "target": parts[1], "read_only": text.ends_with(":ro")})
    };
    keys["volumes"] = volumes.split_whitespace().chain(["/usr:/usr:ro"]).map(mount).collect();
    service(script, keys)
}

pub(super) struct Project(pub(super) TempDir);

impl Project {
    /// Creates a project whose image consists of `layers` on top of the base layer.
    pub(super) fn new(services: Value, layers: Vec<Layer>) -> Option<Self> {
        let project = (can_simulate_servers() && has_program("setpriv")).then(|| Self(directory()))?;
        project.set_image(layers, &json!({}));
        project.set_services(services);
        Some(project)
    }

    pub(super) fn set_image(&self, layers: Vec<Layer>, settings: &Value) {
        let layers: Vec<_> = [base()].into_iter().chain(layers).map(Layer::bytes).collect();
        self.write("images.tar", archive(&layers, settings));
    }

    /// Writes the Compose file. An idle service is added, since a run in which every service exits is vacuous.
    pub(super) fn set_services(&self, mut services: Value) {
        services["zz-idle"] = json!({"image": "app", "entrypoint": ["/bin/sleep", "1000"]});
        self.set_only_services(services);
    }

    pub(super) fn set_only_services(&self, services: Value) {
        let project =
            json!({"name": "demo", "services": services, "secrets": {"key": {"content": "sesame"}}});
        self.write("compose.json", project.to_string());
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(super) fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), bytes).unwrap();
    }

    pub(super) fn command(&self, arguments: &str) -> Command {
        let mut command = squall(self.0.path(), arguments);
        command.env("SQUALL_CACHE", self.path("cache"));
        command
    }

    /// Runs Squall, asserts its exit code, and returns its output. Container engines are looked up only in `bin`.
    #[track_caller]
    pub(super) fn squall(&self, code: i32, arguments: &str) -> String {
        printed(code, self.command(arguments).env("PATH", self.path("bin")).env_remove("SQUALL_IMAGES"))
    }

    /// Runs the project with the fault plan `faults`, and expects the exit code `code`.
    #[track_caller]
    pub(super) fn run(&self, code: i32, faults: &str) -> String {
        self.run_file("compose.json", code, faults)
    }

    /// Like [`run`](Self::run), but a power loss can take what the services have written in their first boot.
    #[track_caller]
    pub(super) fn run_with_boot_faults(&self, code: i32, faults: &str) -> String {
        self.write("boot-faults.toml", "compose = 'compose.json'\nboot_faults = true");
        self.run_file("boot-faults.toml", code, faults)
    }

    #[track_caller]
    fn run_file(&self, file: &str, code: i32, faults: &str) -> String {
        self.write("faults", faults);
        let faults = if faults.is_empty() { "--nemesis none" } else { "--plan faults" };
        self.squall(code, &format!("run {file} --duration 2s --shrink 0s --check-determinism {faults}"))
    }

    /// Returns the lines that a machine has written to its standard output in the last run.
    pub(super) fn output(&self, machine: &str) -> Vec<String> {
        let log = fs::read_to_string(self.path("results/latest/log.txt")).unwrap();
        let own = log.lines().filter(|line| line.contains(&format!(" ms {machine} ")));
        own.filter_map(|line| Some(line.split_once(" stdout: ")?.1.to_owned())).collect()
    }
}

/// Runs a command, asserts its exit code, and returns its output.
#[track_caller]
pub(super) fn printed(code: i32, command: &mut Command) -> String {
    let output = command.output().unwrap();
    let text = stdout(&output) + &stderr(&output);
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}
