//! The volumes, secrets and configs of a service.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;
use squall_tracer::{MemoryOptions, Mount};

use crate::container::host_mount;

use super::project::{Content, Grant, Project, Service, Volume, VolumeKind};

/// Returns a service's mounts, each with its path in the container, or with the reason why it is impossible.
pub(super) fn of(project: &Project, service: &Service) -> Vec<Result<(String, Mount), String>> {
    let mut mounts = Vec::new();
    for volume in &service.volumes {
        let mount = match volume.kind {
            VolumeKind::Volume if volume.options.nocopy => {
                Ok(Mount::Empty { is_read_only: volume.read_only })
            }
            VolumeKind::Volume => Ok(Mount::Volume { is_read_only: volume.read_only }),
            VolumeKind::Tmpfs => Ok(Mount::Memory),
            VolumeKind::Bind => bind(project, volume),
            VolumeKind::Unsupported => Err(format!(
                "Squall does not support the type of the mount at {}, only volume, bind and tmpfs; copy the files of a \
                 `type: image` mount into the service's image, or bind them",
                volume.target
            )),
        };
        mounts.push(mount.map(|mount| (volume.target.clone(), mount)));
    }
    for line in &service.tmpfs {
        mounts.push(Ok((split_options(line).0.into(), Mount::Memory)));
    }
    for (grants, contents, directory) in
        [(&service.secrets, &project.secrets, "/run/secrets"), (&service.configs, &project.configs, "/")]
    {
        for grant in grants {
            let name = &grant.source;
            let mount = contents.get(name).and_then(|content| file(project, content));
            let mount = mount.ok_or_else(|| {
                let remedy = match contents.get(name).and_then(|content| content.environment.as_ref()) {
                    Some(variable) => format!("set the environment variable {variable}"),
                    None => "give it a file that exists".into(),
                };
                format!("the secret or config {name} has no content; {remedy}")
            });
            let mount = mount.and_then(|mount| as_granted(mount, grant));
            let path = Path::new(directory).join(grant.target.as_ref().unwrap_or(name));
            mounts.push(mount.map(|mount| (path.to_string_lossy().into_owned(), mount)));
        }
    }
    mounts
}

/// Gives a secret or config its mode and owner. Compose ignores them for one that is a file of the host.
fn as_granted(mount: Mount, grant: &Grant) -> Result<Mount, String> {
    let Mount::Text { text, .. } = mount else { return Ok(mount) };
    let id = |key, id: &Option<String>| id.as_ref().map_or(Ok(0), |id| number(key, id, 10));
    Ok(Mount::Text {
        text,
        mode: mode(grant.mode.as_ref())?,
        owner: (id("uid", &grant.uid)?, id("gid", &grant.gid)?),
    })
}

/// Reads permissions, which Compose writes as a number or as a string of octal digits.
fn mode(value: Option<&Value>) -> Result<Option<u32>, String> {
    let read = |value: &Value| match value {
        Value::String(octal) => number("mode", octal.trim_start_matches("0o"), 8),
        other => number("mode", &other.to_string(), 10),
    };
    value.map(read).transpose()
}

fn bind(project: &Project, volume: &Volume) -> Result<Mount, String> {
    let source = project.host_path(volume.source.as_deref().unwrap_or_default());
    match host_mount(&source, volume.read_only)? {
        Mount::Empty { .. } if volume.bind.create_host_path == Some(false) => Err(format!(
            "the bind source {} does not exist, and `create_host_path` is false; create it, or remove that mount",
            source.display()
        )),
        mount => Ok(mount),
    }
}

/// A bind source that does not exist. Docker makes it an empty directory too, but it may be a mistake.
pub(super) struct MissingSource<'a> {
    /// The host path, relative to the project if it is inside.
    path: PathBuf,
    service: &'a str,
    target: &'a str,
    /// True for an absolute path whose parent is missing too.
    is_of_another_machine: bool,
}

impl MissingSource<'_> {
    pub(super) fn warning(&self) -> String {
        let Self { path, service, target, is_of_another_machine } = self;
        let hint = if *is_of_another_machine {
            "; to move a project to another machine, write its JSON with --no-path-resolution"
        } else {
            ""
        };
        format!(
            "the bind source {} does not exist, so {target} of {service} starts as an empty directory{hint}",
            path.display()
        )
    }

    /// Returns one note for all of them.
    pub(super) fn note(all: &[Self]) -> Option<String> {
        let paths: BTreeSet<_> = all.iter().map(|one| one.path.to_string_lossy()).collect();
        (!paths.is_empty())
            .then(|| format!("these bind sources were missing: {}", Vec::from_iter(paths).join(", ")))
    }
}

pub(super) fn missing_sources(project: &Project) -> Vec<MissingSource<'_>> {
    let mut missing = Vec::new();
    for (name, service) in &project.services {
        for volume in service.volumes.iter().filter(|volume| volume.kind == VolumeKind::Bind) {
            let path = project.host_path(volume.source.as_deref().unwrap_or_default());
            if !path.exists() {
                let inside = path.strip_prefix(&project.directory).ok();
                missing.push(MissingSource {
                    is_of_another_machine: inside.is_none() && !path.parent().is_some_and(Path::exists),
                    path: inside.unwrap_or(&path).to_owned(),
                    service: name,
                    target: &volume.target,
                });
            }
        }
    }
    missing
}

/// Returns the options of a service's tmpfs mounts, each with its path in the container.
pub(super) fn memory_options(service: &Service) -> Result<Vec<(String, MemoryOptions)>, String> {
    let mut all = Vec::new();
    for volume in service.volumes.iter().filter(|volume| volume.kind == VolumeKind::Tmpfs) {
        let mut options = parse_options(&volume.tmpfs.of_driver)?;
        options.mode = mode(volume.tmpfs.mode.as_ref())?.or(options.mode);
        all.push((volume.target.clone(), options));
    }
    for (path, options) in service.tmpfs.iter().map(|line| split_options(line)) {
        all.push((path.into(), parse_options(options)?));
    }
    Ok(all)
}

/// Splits an entry of `tmpfs` into its path and its mount options.
fn split_options(line: &str) -> (&str, &str) {
    line.split_once(':').unwrap_or((line, ""))
}

/// Reads mount options such as `size=1m,uid=70,mode=700`. The others only set limits.
fn parse_options(text: &str) -> Result<MemoryOptions, String> {
    let mut options = MemoryOptions::default();
    for (key, value) in text.split(',').filter_map(|option| option.split_once('=')) {
        match key {
            "uid" => options.owner.0 = number(key, value, 10)?,
            "gid" => options.owner.1 = number(key, value, 10)?,
            "mode" => options.mode = Some(number(key, value, 8)?),
            _ => {}
        }
    }
    Ok(options)
}

fn number(key: &str, text: &str, radix: u32) -> Result<u32, String> {
    u32::from_str_radix(text, radix).map_err(|_| {
        format!("the `{key}` of a mount cannot be {text:?}; write a number, as in uid=70,mode=1777")
    })
}

fn file(project: &Project, Content { file, text, environment }: &Content) -> Option<Mount> {
    match file {
        Some(file) => {
            host_mount(&project.host_path(file), true).ok().filter(|mount| mount.source().is_some())
        }
        None => text.clone().or_else(|| std::env::var(environment.as_ref()?).ok()).map(|text| Mount::Text {
            text,
            mode: None,
            owner: (0, 0),
        }),
    }
}

/// Returns the name and the text of each secret that has one.
pub(super) fn secret_contents(project: &Project) -> Vec<(String, String)> {
    let text = |content| match file(project, content)? {
        Mount::Text { text, .. } => Some(text),
        mount => std::fs::read_to_string(mount.source()?).ok(),
    };
    project.secrets.iter().filter_map(|(name, content)| Some((name.clone(), text(content)?))).collect()
}
