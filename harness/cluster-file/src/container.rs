//! A role's container: an image plus the user's overrides for its startup settings and mounts.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use squall_images::{HealthCheck, Image, Login};
use squall_tracer::{Account, ContainerFiles, MemoryOptions, Mount};

use crate::client_protocol::CommandLine;
use crate::lifecycle::{ReadyCheck, RetryPolicy};
use crate::placeholders::literal;
use crate::shutdown::{self, GRACE_PERIOD_MAX, Shutdown};
use crate::test_directory::{self, is_command};

/// The directory where Antithesis projects keep their test commands.
pub const TESTS: &str = "/opt/antithesis/test/v1";
/// The default `PATH` for images that do not set one.
const SEARCH_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Paths that the sandbox provides itself. Nothing may be mounted at or below them.
const OWN_PATHS: [&str; 5] = ["/proc", "/sys", "/dev", "/squall", "/etc/hosts"];

#[derive(Clone, Debug)]
pub struct Container {
    pub image: Arc<Image>,
    pub files: Arc<ContainerFiles>,
    pub account: Account,
    /// The image's environment variables. They contain no placeholders.
    pub environment: BTreeMap<String, String>,
    pub directory: PathBuf,
    /// The names of the test commands in the container.
    pub tests: Vec<String>,
    /// The options of the tmpfs mounts, keyed by mount point.
    pub memory: BTreeMap<PathBuf, MemoryOptions>,
    /// True if services depend on this one, but all with `required: false`, so that it may fail to start.
    pub is_optional: bool,
}

/// The user's overrides for an image's settings.
#[derive(Debug, Default)]
pub struct Changes {
    pub user: Option<String>,
    pub groups: Vec<String>,
    pub directory: Option<String>,
    /// The mounts, each with its path in the container. The paths may contain symlinks.
    pub mounts: Vec<(String, Mount)>,
    /// The options of the tmpfs mounts among them.
    pub memory: Vec<(String, MemoryOptions)>,
}

impl Container {
    pub fn new(image: Arc<Image>, changes: Changes) -> Result<Self, String> {
        let settings = &image.settings;
        let who = changes.user.or(settings.user.clone()).unwrap_or_default();
        let Login { user, group, groups, home } = image.log_in(&who, &changes.groups)?;
        let directory = changes.directory.or(settings.working_dir.clone()).unwrap_or_default();
        let variables = settings.env.iter().flatten().filter_map(|line| line.split_once('='));
        let variables = [("PATH", SEARCH_PATH), ("HOME", &home)].into_iter().chain(variables);
        let volumes = settings.volumes.iter().flat_map(BTreeMap::keys);
        let volumes = volumes.map(|path| (path.clone(), Mount::Volume { is_read_only: false }));
        let mounts = [(directory.clone(), Mount::Directory)].into_iter().chain(volumes).chain(changes.mounts);
        let files = files(&image, mounts)?;
        let resolved =
            |(target, options): &(String, _)| Some((image.resolve(Path::new(target)).ok()?, *options));
        Ok(Self {
            memory: changes.memory.iter().filter_map(resolved).collect(),
            is_optional: false,
            account: Account { user, group, groups },
            environment: variables.map(|(name, value)| (name.into(), value.into())).collect(),
            directory: Path::new("/").join(directory),
            tests: tests(&image, &files),
            files: files.into(),
            image,
        })
    }

    /// Returns the container's command. As in Docker, overriding the entrypoint discards the image's default command.
    pub fn command(
        &self,
        entry: Option<Vec<String>>,
        command: Option<Vec<String>>,
    ) -> Result<CommandLine, String> {
        let settings = &self.image.settings;
        let command = command.or(settings.cmd.as_deref().filter(|_| entry.is_none()).map(literals));
        let entry = entry.or(settings.entrypoint.as_deref().map(literals));
        let words = entry.into_iter().chain(command).flatten().skip_while(String::is_empty);
        CommandLine::new(words.collect())
            .ok_or_else(|| "its image does not specify a program; give it a `command`".into())
    }

    /// Returns the shutdown settings, given those of a Compose service. A signal that Squall cannot send is ignored.
    ///
    /// # Errors
    ///
    /// Returns a message if the signal is unknown, or would only suspend the service.
    pub fn shutdown(&self, signal: Option<&str>, grace_period: Option<Duration>) -> Result<Shutdown, String> {
        let name = signal.or(self.image.stop_signal.as_deref()).filter(|name| !name.is_empty());
        let number = |name: &str| {
            shutdown::signal(name).ok_or_else(|| {
                format!("its stop signal cannot be {name:?}; set `stop_signal` in a Compose file to a signal such as SIGTERM")
            })
        };
        Ok(Shutdown {
            configured: None,
            own_signal: name.map(number).transpose()?,
            grace_period: grace_period.map(|period| period.min(GRACE_PERIOD_MAX)),
        })
    }

    /// Returns the effective health check. The user's settings take precedence, then the image's, then Docker's
    /// defaults.
    pub fn check(&self, own: &HealthCheck) -> Option<ReadyCheck> {
        let both = [own, self.image.settings.healthcheck.as_ref().unwrap_or(own)];
        let time = |field: fn(&HealthCheck) -> u64, default_s| {
            both.map(field)
                .into_iter()
                .find(|ns| *ns > 0)
                .map_or(Duration::from_secs(default_s), Duration::from_nanos)
        };
        let (kind, words) = both.iter().find_map(|check| check.test.split_first())?;
        let command = match kind.as_str() {
            "CMD" => literals(words),
            "CMD-SHELL" => ["/bin/sh".into(), "-c".into()].into_iter().chain(literals(words)).collect(),
            _ => return None,
        };
        let (interval, start_period) =
            (time(|check| check.interval, 30), time(|check| check.start_period, 0));
        let pause = if start_period.is_zero() { interval } else { time(|check| check.start_interval, 5) };
        let retries = both.iter().map(|check| check.retries).find(|count| *count > 0).unwrap_or(3);
        let shell = if kind == "CMD-SHELL" { self.image.shell.as_deref() } else { None };
        Some(ReadyCheck {
            in_image_shell: shell.and_then(|shell| CommandLine::new(literals(&[shell, words].concat()))),
            command: CommandLine::new(command)?,
            retry_policy: RetryPolicy { limit: time(|check| check.timeout, 30), pause },
            delay: pause,
            start_period,
            startup_grace: start_period.saturating_add(interval.saturating_mul(retries)),
        })
    }
}

/// Escapes arguments so that nothing in them is treated as a placeholder.
pub fn literals(words: &[String]) -> Vec<String> {
    words.iter().map(|word| literal(word)).collect()
}

/// Builds a container's file system layout. Mounts are created before sandboxing, so their paths must be free of
/// symlinks.
fn files(image: &Image, mounts: impl Iterator<Item = (String, Mount)>) -> Result<ContainerFiles, String> {
    let mut files =
        ContainerFiles { root: image.root(), owners: Arc::clone(&image.owners), ..ContainerFiles::default() };
    for (target, mount) in mounts {
        let path =
            image.resolve(Path::new(&target)).map_err(|error| format!("the path {target:?}: {error}"))?;
        let is_own = path.parent().is_none()
            || path == Path::new("/etc")
            || OWN_PATHS.iter().any(|own| path.starts_with(own));
        let is_optional = matches!(mount, Mount::Directory | Mount::Volume { .. } | Mount::Empty { .. });
        if path == Path::new("/dev/shm") || is_own && is_optional {
            continue;
        }
        if is_own || path.as_os_str().as_encoded_bytes().contains(&0) {
            return Err(format!(
                "nothing can be mounted at {path:?}, which the machine needs; remove that mount"
            ));
        }
        files.mounts.insert(path, mount);
    }
    for (path, _) in files.mounts.iter().filter(|(_, mount)| matches!(mount, Mount::Empty { .. })) {
        let shows_image = path.parent().is_some_and(|parent| files.source_of(parent).is_none());
        if shows_image && files.in_image(path).is_file() {
            return Err(format!(
                "the image has a file at {path:?}, but the source of the mount there is missing; create that file, or remove the mount"
            ));
        }
    }
    for path in files.mounts.keys().flat_map(|path| path.ancestors()) {
        let on_host = path.parent().and_then(|parent| Some(files.source_of(parent)?.join(path.file_name()?)));
        if let Some(link) = on_host.filter(|path| path.is_symlink()) {
            return Err(format!(
                "the path {path:?} is the link {link:?} of another mount; name its target instead"
            ));
        }
    }
    Ok(files)
}

/// Returns a bind mount for a host path. As in Docker, a missing path becomes an empty directory.
pub fn host_mount(source: &Path, is_read_only: bool) -> Result<Mount, String> {
    let is_socket = source.extension().is_some_and(|ending| ending == "sock");
    match fs::canonicalize(source) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && !is_socket => {
            Ok(Mount::Empty { is_read_only })
        }
        Ok(source)
            if (source.is_file() || source.is_dir())
                && !OWN_PATHS[..3].iter().any(|own| source.starts_with(own)) =>
        {
            Ok(Mount::Host { source, is_read_only })
        }
        Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied && !is_socket => Err(format!(
            "this user cannot reach {}; change the permissions of the directories above it, or remove that mount",
            source.display()
        )),
        _ => Err(format!(
            "{} is not a regular file or directory that Squall can read; remove that mount",
            source.display()
        )),
    }
}

/// Lists the test commands found in the image and its mounts.
fn tests(image: &Image, files: &ContainerFiles) -> Vec<String> {
    let Ok(top) = image.resolve(Path::new(TESTS)) else { return Vec::new() };
    let mut names = image.files_below(&top);
    names.retain(|name| files.source_of(&top.join(name)).is_none());
    for place in files.mounts.keys().chain([&top]) {
        if let (Ok(name), Some(source)) = (place.strip_prefix(&top), files.source_of(place)) {
            let inner = test_directory::files(&source).unwrap_or_default();
            names.extend(
                inner.iter().map(|file| name.join(file)).chain(source.is_file().then(|| name.to_owned())),
            );
        }
    }
    let mut names: Vec<_> = names
        .iter()
        .map(|name| name.to_string_lossy().into_owned())
        .filter(|name| is_command(name))
        .collect();
    names.sort_unstable();
    names.dedup();
    names
}
