//! The volumes, secrets and configs of a service.

use std::collections::BTreeMap;
use std::path::Path;

use squall_tracer::Mount;

use crate::cluster::container::host_mount;

use super::project::{Content, Project, Service, VolumeKind};

/// Returns a service's mounts, each with its path in the container.
pub(super) fn of(project: &Project, service: &Service) -> Result<Vec<(String, Mount)>, String> {
    let mut mounts = Vec::new();
    for volume in &service.volumes {
        let mount = match volume.kind {
            VolumeKind::Volume => Mount::Directory,
            VolumeKind::Tmpfs => Mount::Memory,
            VolumeKind::Bind => host_mount(
                &project.directory.join(volume.source.as_deref().unwrap_or_default()),
                volume.read_only,
            )?,
        };
        mounts.push((volume.target.clone(), mount));
    }
    for line in &service.tmpfs {
        mounts.push((
            line.split_once(':').map_or(line.as_str(), |(path, _options)| path).into(),
            Mount::Memory,
        ));
    }
    for (grants, contents, directory) in
        [(&service.secrets, &project.secrets, "/run/secrets"), (&service.configs, &project.configs, "/")]
    {
        for grant in grants {
            let name = &grant.source;
            let mount = contents.get(name).and_then(|content| file(project, content));
            let mount = mount.ok_or_else(|| {
                format!("the secret or config {name} has no content; give it a file that exists")
            })?;
            let path = Path::new(directory).join(grant.target.as_ref().unwrap_or(name));
            mounts.push((path.to_string_lossy().into_owned(), mount));
        }
    }
    Ok(mounts)
}

fn file(project: &Project, Content { file, text, environment }: &Content) -> Option<Mount> {
    match file {
        Some(file) => {
            host_mount(&project.directory.join(file), true).ok().filter(|mount| *mount != Mount::Directory)
        }
        None => text.clone().or_else(|| std::env::var(environment.as_ref()?).ok()).map(Mount::Text),
    }
}

/// Rejects volumes through which machines could communicate, because each machine has its own disk. Returns a note if
/// machines might try to communicate through a bind mount.
pub(super) fn check_sharing(project: &Project) -> Result<Option<String>, String> {
    let mut uses: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (name, service) in &project.services {
        for volume in &service.volumes {
            if let Some(source) = &volume.source {
                uses.entry((volume.kind, source)).or_default().push((name.as_str(), service.count(), volume));
            }
        }
    }
    let mut copied = Vec::new();
    for ((kind, source), mut users) in uses {
        let is_written = users.iter().any(|(.., volume)| !volume.read_only);
        users.dedup_by_key(|(name, ..)| *name);
        if !is_written || matches!(users[..], [(_, 1, _)]) {
            continue;
        }
        if kind == VolumeKind::Volume {
            let names = users.iter().map(|(name, ..)| *name).collect::<Vec<_>>().join(" and ");
            return Err(format!(
                "the machines of {names} share the volume {source}, but each has its own disk; give \
                 each its own volume, or bind a directory that has the files"
            ));
        }
        if !project.directory.join(source).is_file() {
            copied.push(users[0].2.target.as_str());
        }
    }
    Ok((!copied.is_empty())
        .then(|| format!("no machine sees what another one writes to {}", copied.join(", "))))
}
