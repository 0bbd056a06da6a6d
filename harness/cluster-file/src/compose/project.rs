//! The schema of the output of `docker compose config --format json`. Field names match the Compose keys.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::Ipv4Addr;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::Deserialize;
use serde_json::Value;

use super::files;
use crate::misspelling::with_suggestion;

/// The possible ways to invoke Compose.
const COMPOSE: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];

/// The variable that names a file with the output of Compose, which Squall then does not run. Kubernetes jobs set it.
const JSON_VARIABLE: &str = "SQUALL_COMPOSE_JSON";
/// The command that writes a project for a machine without Compose. Absolute paths would lead nowhere there.
const WRITE_JSON: &str = "docker compose config --format json --no-path-resolution";

/// The remaining keys of a table, which map to no struct field.
pub(super) type Others = BTreeMap<String, Value>;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Project {
    pub(super) name: String,
    #[serde(deserialize_with = "services")]
    pub(super) services: BTreeMap<String, Service>,
    pub(super) networks: BTreeMap<String, Network>,
    pub(super) volumes: BTreeMap<String, Others>,
    pub(super) secrets: BTreeMap<String, Content>,
    pub(super) configs: BTreeMap<String, Content>,
    /// The variables that [`fill_from_variables`](Self::fill_from_variables) has asked Compose to expand.
    #[serde(rename = "x-squall-variables")]
    variables: BTreeMap<String, String>,
    #[serde(skip)]
    pub(super) directory: PathBuf,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Service {
    pub(super) image: Option<String>,
    pub(super) build: Option<Value>,
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) command: Option<Vec<String>>,
    pub(super) environment: BTreeMap<String, Option<String>>,
    pub(super) user: Option<String>,
    pub(super) group_add: Vec<String>,
    pub(super) working_dir: Option<String>,
    pub(super) container_name: Option<String>,
    pub(super) hostname: Option<String>,
    pub(super) domainname: Option<String>,
    pub(super) networks: BTreeMap<String, Option<Attachment>>,
    pub(super) links: Vec<String>,
    pub(super) extra_hosts: Vec<String>,
    pub(super) ports: Vec<Port>,
    pub(super) depends_on: BTreeMap<String, Dependency>,
    pub(super) healthcheck: Health,
    pub(super) post_start: Vec<ServiceHook>,
    pub(super) pre_stop: Vec<ServiceHook>,
    pub(super) stdin_open: bool,
    pub(super) stop_signal: Option<String>,
    pub(super) stop_grace_period: Option<String>,
    restart: Option<String>,
    scale: Option<u32>,
    pub(super) deploy: Deploy,
    pub(super) volumes: Vec<Volume>,
    pub(super) tmpfs: Vec<String>,
    pub(super) secrets: Vec<Grant>,
    pub(super) configs: Vec<Grant>,
    #[serde(flatten)]
    pub(super) others: Others,
}

#[derive(Debug, Deserialize)]
pub(super) struct Port {
    pub(super) target: u16,
    /// A number, or a string with a number or a range.
    pub(super) published: Option<serde_json::Value>,
    pub(super) protocol: Option<String>,
    pub(super) app_protocol: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ServiceHook {
    pub(super) command: Vec<String>,
    pub(super) user: Option<String>,
    pub(super) working_dir: Option<String>,
    pub(super) environment: BTreeMap<String, Option<String>>,
    #[serde(flatten)]
    pub(super) others: Others,
}

#[derive(Debug, Deserialize)]
pub(super) struct Dependency {
    pub(super) condition: Awaited,
    pub(super) required: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) enum Awaited {
    #[serde(rename = "service_started")]
    Start,
    #[serde(rename = "service_healthy")]
    Health,
    #[serde(rename = "service_completed_successfully")]
    End,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Health {
    pub(super) test: Vec<String>,
    pub(super) disable: bool,
    pub(super) interval: Option<String>,
    pub(super) timeout: Option<String>,
    pub(super) start_period: Option<String>,
    pub(super) start_interval: Option<String>,
    pub(super) retries: u32,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Deploy {
    replicas: Option<u32>,
    restart_policy: Option<RestartPolicy>,
    #[serde(flatten)]
    pub(super) others: Others,
}

#[derive(Debug, Deserialize)]
struct RestartPolicy {
    condition: Option<String>,
    max_attempts: Option<u32>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Network {
    pub(super) name: Option<String>,
    pub(super) ipam: Addressing,
    #[serde(flatten)]
    pub(super) others: Others,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Addressing {
    pub(super) config: Vec<Pool>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Pool {
    pub(super) subnet: Option<String>,
}

/// A service's settings for one network that it joins.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Attachment {
    pub(super) aliases: Vec<String>,
    pub(super) ipv4_address: Option<Ipv4Addr>,
    #[serde(flatten)]
    pub(super) others: Others,
}

#[derive(Debug, Deserialize)]
pub(super) struct Volume {
    #[serde(rename = "type")]
    pub(super) kind: VolumeKind,
    pub(super) source: Option<String>,
    pub(super) target: String,
    #[serde(default)]
    pub(super) read_only: bool,
    #[serde(default, rename = "volume")]
    pub(super) options: VolumeOptions,
    #[serde(default)]
    pub(super) bind: BindOptions,
    #[serde(default)]
    pub(super) tmpfs: TmpfsOptions,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct BindOptions {
    pub(super) create_host_path: Option<bool>,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct TmpfsOptions {
    /// A number, or a string with an octal number.
    pub(super) mode: Option<Value>,
    /// The mount options of a volume that its driver options have made a tmpfs, such as `uid=70,mode=700`.
    #[serde(skip)]
    pub(super) of_driver: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct VolumeOptions {
    pub(super) nocopy: bool,
    pub(super) subpath: PathBuf,
    #[serde(flatten)]
    pub(super) others: Others,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum VolumeKind {
    Volume,
    Bind,
    Tmpfs,
    /// Another type, such as `image`.
    #[serde(other)]
    Unsupported,
}

/// A secret or config granted to a service.
#[derive(Debug, Deserialize)]
pub(super) struct Grant {
    pub(super) source: String,
    pub(super) target: Option<String>,
    pub(super) mode: Option<serde_json::Value>,
    pub(super) uid: Option<String>,
    pub(super) gid: Option<String>,
    #[serde(flatten)]
    pub(super) others: Others,
}

/// The source of a secret or a config.
#[derive(Debug, Deserialize)]
pub(super) struct Content {
    pub(super) file: Option<PathBuf>,
    #[serde(rename = "content")]
    pub(super) text: Option<String>,
    pub(super) environment: Option<String>,
}

impl Service {
    pub(super) fn count(&self) -> u32 {
        self.deploy.replicas.or(self.scale).unwrap_or(1)
    }

    pub(super) fn restart_policy(&self) -> &str {
        let deployed =
            self.deploy.restart_policy.as_ref().map(|policy| policy.condition.as_deref().unwrap_or("any"));
        deployed.or(self.restart.as_deref()).unwrap_or("no")
    }

    /// Returns the limit on restarts. For Docker, 0 and anything other than a number mean that there is none.
    pub(super) fn restarts_max(&self) -> Option<NonZeroU32> {
        NonZeroU32::new(match &self.deploy.restart_policy {
            Some(policy) => policy.max_attempts?,
            None => self.restart.as_ref()?.split_once(':')?.1.parse().ok()?,
        })
    }
}

/// Deserializes the services, adding the service name to any error.
fn services<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, Service>, D::Error> {
    let read = |(name, value): (String, Value)| match Service::deserialize(value) {
        Ok(service) => Ok((name, service)),
        Err(error) => {
            Err(serde::de::Error::custom(format!("service {name}: {}", with_suggestion(&error.to_string()))))
        }
    };
    Others::deserialize(deserializer)?.into_iter().map(read).collect()
}

impl Project {
    /// Reads a Compose file, or the JSON that Compose generated from one.
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        // Compose runs in the file's directory.
        let path = &std::path::absolute(path).map_err(|error| error.to_string())?;
        if let Some(json) = given_json(path)? {
            return Self::parse(&json, path);
        }
        let mut project = Self::parse(&resolve(path, None, &[])?, path)?;
        project.fill_from_variables(path)?;
        Ok(project)
    }

    /// Returns the host path of a bind source or a secret's file. Compose leaves `~` in the paths that it does not resolve.
    pub(super) fn host_path(&self, path: impl AsRef<Path>) -> PathBuf {
        match (path.as_ref().strip_prefix("~"), std::env::var_os("HOME")) {
            (Ok(rest), Some(home)) => Path::new(&home).join(rest),
            _ => self.directory.join(path),
        }
    }

    /// Sets the text of secrets and configs that name a variable. It may be in `.env`, which only Compose reads.
    fn fill_from_variables(&mut self, path: &Path) -> Result<(), String> {
        let contents = self.secrets.values().chain(self.configs.values());
        let names = contents.filter_map(|content| content.environment.as_ref());
        let missing = names.filter(|name| std::env::var_os(name).is_none());
        let wanted: BTreeMap<_, _> = missing.map(|name| (name, format!("${{{name}-}}"))).collect();
        if wanted.is_empty() {
            return Ok(());
        }
        let text = serde_json::json!({"name": "any", "services": {"any": {"image": "any"}}, "x-squall-variables": wanted}).to_string();
        let variables = Self::parse(&resolve(path, Some(&text), &[])?, path)?.variables;
        for content in self.secrets.values_mut().chain(self.configs.values_mut()) {
            let value = content.environment.as_ref().and_then(|name| variables.get(name));
            if let Some(value) = value.filter(|value| !value.is_empty()) {
                content.text = Some(value.clone());
            }
        }
        Ok(())
    }

    /// Replaces the named volumes whose driver options make them a bind mount, or the tmpfs of a single container.
    fn apply_driver_options(&mut self) {
        for (name, keys) in &mut self.volumes {
            let option = |key| keys.get("driver_opts").and_then(|all| all.get(key)?.as_str()).unwrap_or("");
            let has_flag = |flag| option("o").split(',').any(|own| own == flag);
            let is_own =
                |volume: &Volume| volume.kind == VolumeKind::Volume && volume.source.as_ref() == Some(name);
            let users = self.services.values().filter(|service| service.volumes.iter().any(is_own));
            let kind = if has_flag("bind") || has_flag("rbind") {
                VolumeKind::Bind
            } else if option("type") == "tmpfs" && users.map(Service::count).sum::<u32>() == 1 {
                VolumeKind::Tmpfs
            } else {
                continue;
            };
            for volume in
                self.services.values_mut().flat_map(|service| &mut service.volumes).filter(|one| is_own(one))
            {
                let source = Path::new(option("device")).join(std::mem::take(&mut volume.options.subpath));
                (volume.kind, volume.source) = (kind, Some(source.to_string_lossy().into()));
                volume.read_only |= has_flag("ro");
                volume.tmpfs.of_driver = option("o").into();
            }
            keys.remove("driver_opts");
        }
    }

    fn parse(bytes: &[u8], path: &Path) -> Result<Self, String> {
        let expected = format!("Squall reads the output of `{WRITE_JSON}`");
        let mut project: Self =
            serde_json::from_str(&unescaped(bytes)).map_err(|error| format!("{error}; {expected}"))?;
        project.services.retain(|_, service| service.count() > 0);
        project.apply_driver_options();
        if project.services.is_empty() {
            return Err(format!("it has no services; {expected}"));
        }
        Ok(Self { directory: path.parent().unwrap_or(path).to_owned(), ..project })
    }
}

/// Returns the JSON from which [`Project::read`] makes the project. `path` must be absolute.
pub(super) fn json(path: &Path) -> Result<Value, String> {
    let bytes = given_json(path)?.map_or_else(|| resolve(path, None, &[]), Ok)?;
    serde_json::from_str(&unescaped(&bytes)).map_err(|error| error.to_string())
}

/// Returns the names of the variables that the files of a project refer to. `path` must be absolute.
pub(super) fn variable_names(path: &Path) -> Result<Vec<String>, String> {
    if given_json(path)?.is_some() {
        return Ok(Vec::new());
    }
    let variables: Others =
        serde_json::from_slice(&resolve(path, None, &["--variables"])?).map_err(|error| error.to_string())?;
    Ok(variables.into_keys().collect())
}

/// Returns the project's JSON if a file has it, so that Compose need not run.
fn given_json(path: &Path) -> Result<Option<Vec<u8>>, String> {
    let own = squall_files::read_text(path).map_err(|error| error.to_string())?;
    match std::env::var_os(JSON_VARIABLE).filter(|file| !file.is_empty()).map(PathBuf::from) {
        Some(file) => squall_files::read_text(&file)
            .map(|text| Some(text.into_bytes()))
            .map_err(|error| format!("cannot read {}, which {JSON_VARIABLE} names: {error}", file.display())),
        None => Ok(files::is_json(path).then(|| own.into_bytes())),
    }
}

/// Compose escapes `$` as `$$` so that its output is itself a valid Compose file.
fn unescaped(json: &[u8]) -> String {
    String::from_utf8_lossy(json).replace("$$", "$")
}

/// Runs `docker compose config` in the directory of `path`. It resolves that project, or else the file `instead`.
fn resolve(path: &Path, instead: Option<&str>, options: &[&str]) -> Result<Vec<u8>, String> {
    let command = |words: &[&str]| {
        let mut command = Command::new(words[0]);
        command.args(&words[1..]).stdin(Stdio::null());
        command
    };
    let is_installed =
        |words: &&[&str]| command(words).arg("version").output().is_ok_and(|output| output.status.success());
    let words = COMPOSE.into_iter().find(is_installed).ok_or_else(|| {
        format!(
            "reading it needs `docker compose` or `docker-compose`, but no engine; install one, or give Squall the file that \
             `{WRITE_JSON} > compose.json` writes elsewhere"
        )
    })?;
    let mut compose = command(words);
    compose.current_dir(path.parent().unwrap_or(path));
    for file in if instead.is_some() { vec!["-".into()] } else { files::explicit(path) } {
        compose.arg("--file").arg(file);
    }
    compose
        .args(["config", "--format", "json"])
        .args(options)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = compose.spawn().map_err(|error| error.to_string())?;
    if let (Some(mut input), Some(text)) = (child.stdin.take(), instead) {
        // If Compose has exited early, its own error says more.
        let _ = input.write_all(text.as_bytes());
    }
    let output = child.wait_with_output().map_err(|error| error.to_string())?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        return Err(format!("`{} config` failed: {}", words.join(" "), errors.trim()));
    }
    Ok(output.stdout)
}
