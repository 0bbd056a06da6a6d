//! Finds the volumes and bind mounts that containers share, and moves them from the machines' disks to the shared storage.
//!
//! Disk faults do not reach that storage, so as little as possible is moved. In particular, a database that binds `./data`
//! keeps it on its own disk, even if another service binds the whole project directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use squall_tracer::{ContainerFiles, Mount, SharedVolume};

use crate::role::Role;

use super::project::{Project, VolumeKind};

/// A service's mount of a named volume or a host path.
struct Use {
    service: String,
    replicas: u32,
    files: Arc<ContainerFiles>,
    target: PathBuf,
    kind: VolumeKind,
    /// The name of the volume, or the canonical host path.
    source: PathBuf,
    /// The mounted directory, relative to the source.
    subpath: PathBuf,
    is_read_only: bool,
}

/// Replaces the roles' mounts of shared files. Returns notes about the limits of the simulation.
pub(super) fn share(project: &Project, roles: &mut [Role]) -> Result<Vec<String>, String> {
    let uses = uses(project, roles);
    let mut by_source: BTreeMap<_, Vec<&Use>> = BTreeMap::new();
    for one in &uses {
        by_source.entry((one.kind, &one.source)).or_default().push(one);
    }
    let groups: Vec<_> = by_source.into_values().filter(|group| is_shared(group)).collect();
    let depths = dependency_depths(project);
    let volumes: Arc<[_]> = groups.iter().map(|group| initial_state(group, &depths)).collect();
    for role in roles {
        let Some(container) = &mut role.container else { continue };
        for (volume, group) in groups.iter().enumerate() {
            for one in group.iter().filter(|one| one.service == role.name) {
                let files = Arc::make_mut(&mut container.files);
                files.mounts.insert(one.target.clone(), one.shared_mount(volume)?);
                files.shared = Arc::clone(&volumes);
            }
        }
    }
    let mut notes = Vec::from_iter(separate_views(&uses, &groups));
    let writers = groups.iter().flatten().filter(|one| !one.is_read_only);
    let written: Vec<_> = writers.map(|one| one.describe()).collect();
    if !written.is_empty() {
        notes.push(format!(
            "power losses and disk faults do not affect shared volumes: {}",
            written.join(", ")
        ));
    }
    Ok(notes)
}

impl Use {
    fn describe(&self) -> String {
        format!("{} of {}", self.target.display(), self.service)
    }

    fn binds_directory(&self) -> bool {
        self.kind == VolumeKind::Bind && !self.source.is_file()
    }

    fn shared_mount(&self, volume: usize) -> Result<Mount, String> {
        let Self { service, target, subpath, is_read_only, .. } = self;
        let own = self.files.mounts.get(target);
        if own.is_none() && target != Path::new("/dev/shm") {
            return Err(format!(
                "service {service}: the machine needs {target:?}; mount the shared volume elsewhere"
            ));
        }
        let is_name = |part: Component<'_>| match part {
            Component::Normal(name) => !name.as_encoded_bytes().contains(&0),
            other => other == Component::CurDir,
        };
        if !subpath.components().all(is_name) {
            return Err(format!(
                "service {service}: {subpath:?} is not inside its volume; write a relative path without `..`"
            ));
        }
        let source = own.and_then(Mount::source).map(PathBuf::from);
        Ok(Mount::Shared { volume, subpath: subpath.clone(), source, is_read_only: *is_read_only })
    }
}

fn uses(project: &Project, roles: &[Role]) -> Vec<Use> {
    let mut uses = Vec::new();
    for role in roles {
        let Some(container) = &role.container else { continue };
        for volume in &project.services[&role.name].volumes {
            let target =
                container.image.resolve(Path::new(&volume.target)).expect("the container has resolved it");
            let source = match (volume.kind, &volume.source) {
                (VolumeKind::Volume, Some(name)) if !name.is_empty() => name.into(),
                (VolumeKind::Bind, Some(path)) if container.files.mounts.contains_key(&target) => {
                    canonical(&project.host_path(path))
                }
                _ => continue,
            };
            uses.push(Use {
                service: role.name.clone(),
                replicas: role.count,
                files: Arc::clone(&container.files),
                target,
                kind: volume.kind,
                source,
                subpath: volume.options.subpath.clone(),
                is_read_only: volume.read_only,
            });
        }
    }
    // A read-only directory is a view of the innermost writable one that contains it.
    let writers = uses.iter().filter(|one| one.binds_directory() && !one.is_read_only);
    let written: BTreeSet<PathBuf> = writers.map(|one| one.source.clone()).collect();
    for reader in uses.iter_mut().filter(|one| one.binds_directory() && one.is_read_only) {
        if let Some(outer) = written.iter().rfind(|outer| reader.source.starts_with(outer)) {
            reader.subpath = reader.source.strip_prefix(outer).expect("it is a prefix").into();
            reader.source.clone_from(outer);
        }
    }
    uses
}

/// Resolves the symbolic links in the part of a host path that exists.
fn canonical(path: &Path) -> PathBuf {
    let resolve = |part: &Path| Some(fs::canonicalize(part).ok()?.join(path.strip_prefix(part).ok()?));
    path.ancestors().find_map(resolve).unwrap_or_else(|| path.into()).components().collect()
}

/// Returns true if the mounts of one source need the shared storage.
fn is_shared(group: &[&Use]) -> bool {
    let has_machines = group.iter().any(|one| one.replicas > 1 || one.service != group[0].service);
    match group[0].kind {
        // Even without a writer, one image fills the volume for all.
        VolumeKind::Volume => has_machines || group.len() > 1,
        _ => has_machines && group.iter().any(|one| !one.is_read_only),
    }
}

/// Returns the length of each service's longest chain of dependencies. Compose creates containers in this order.
fn dependency_depths(project: &Project) -> BTreeMap<&str, usize> {
    let mut depths = BTreeMap::new();
    for _ in 0..project.services.len() {
        for (name, service) in &project.services {
            let deepest = service.depends_on.keys().filter_map(|other| depths.get(other.as_str())).max();
            depths.insert(name.as_str(), deepest.map_or(0, |depth| depth + 1));
        }
    }
    depths
}

/// Returns a shared volume's initial state. Docker fills a named volume from the first container that has files there.
fn initial_state(group: &[&Use], depths: &BTreeMap<&str, usize>) -> SharedVolume {
    let mut volume = SharedVolume::default();
    if group[0].kind == VolumeKind::Bind {
        volume.contents = Some(group[0].source.clone()).filter(|source| source.exists());
        return volume;
    }
    let candidates = group.iter().filter_map(|one| {
        let copies = matches!(one.files.mounts.get(&one.target)?, Mount::Volume { .. })
            && one.subpath.as_os_str().is_empty();
        let is_empty = fs::read_dir(one.files.in_image(&one.target)).ok()?.next().is_none();
        copies.then_some(((is_empty, depths[one.service.as_str()], one.is_read_only), one))
    });
    if let Some((_, Use { files, target, .. })) = candidates.min_by_key(|(order, _)| *order) {
        let owners = files.owners.range(target.clone()..);
        volume.owners = owners
            .map_while(|(path, owner)| Some((path.strip_prefix(target).ok()?.into(), *owner)))
            .collect();
        volume.contents = Some(files.in_image(target));
    }
    volume
}

/// Returns a note about the bind mounts that show overlapping host directories, but not each other's changes.
fn separate_views(uses: &[Use], shared: &[Vec<&Use>]) -> Option<String> {
    let overlap = |one: &Path, other: &Path| one.starts_with(other) || other.starts_with(one);
    let binds: Vec<_> = uses.iter().filter(|one| one.binds_directory()).collect();
    let mut pairs = Vec::new();
    for (index, one) in binds.iter().enumerate() {
        for other in &binds[index + 1..] {
            let is_shared =
                one.source == other.source && shared.iter().any(|group| group[0].source == one.source);
            let is_hidden = one.service == other.service && overlap(&one.target, &other.target);
            let is_written = !one.is_read_only || !other.is_read_only;
            if is_written
                && !is_shared
                && !is_hidden
                && overlap(&one.source.join(&one.subpath), &other.source.join(&other.subpath))
            {
                pairs.push(format!("{} and {}", one.describe(), other.describe()));
            }
        }
    }
    (!pairs.is_empty()).then(|| {
        format!("these bind mounts overlap on the host, but do not see each other's changes: {}; if they must, use a named volume", pairs.join(", "))
    })
}
