//! The volumes, secrets and configs of a service.

use std::path::Path;

use squall_tracer::Mount;

use crate::container::host_mount;

use super::project::{Content, Project, Service, VolumeKind};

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
            VolumeKind::Bind => host_mount(
                &project.directory.join(volume.source.as_deref().unwrap_or_default()),
                volume.read_only,
            ),
        };
        mounts.push(mount.map(|mount| (volume.target.clone(), mount)));
    }
    for line in &service.tmpfs {
        mounts.push(Ok((
            line.split_once(':').map_or(line.as_str(), |(path, _options)| path).into(),
            Mount::Memory,
        )));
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
            let path = Path::new(directory).join(grant.target.as_ref().unwrap_or(name));
            mounts.push(mount.map(|mount| (path.to_string_lossy().into_owned(), mount)));
        }
    }
    mounts
}

fn file(project: &Project, Content { file, text, environment }: &Content) -> Option<Mount> {
    match file {
        Some(file) => {
            host_mount(&project.directory.join(file), true).ok().filter(|mount| mount.source().is_some())
        }
        None => text.clone().or_else(|| std::env::var(environment.as_ref()?).ok()).map(Mount::Text),
    }
}
