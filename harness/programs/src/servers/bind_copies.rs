//! Prepares the containers' bind sources for a user without root, whose sandboxes cannot change the files of other owners.
//!
//! Such files are copied once per process. If the user cannot even read them, the project is refused or gets a note.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use squall_cluster_file::cluster_file::ClusterFile;
use squall_engine::trial::shell_quote;
use squall_files::TemporaryDirectory;
use squall_tracer::{BindAccess, HostCopy, Mount, copy_bind_source, maps_all_users};

/// The copies of a cluster's bind sources.
#[derive(Debug, Default)]
pub(crate) struct BindCopies {
    pub(crate) by_source: Arc<BTreeMap<PathBuf, HostCopy>>,
    /// Notes about the unreadable files that a service may never need.
    pub(crate) notes: Vec<String>,
    _directory: Option<TemporaryDirectory>,
}

impl BindCopies {
    pub(crate) fn make(cluster: &ClusterFile) -> Result<Self, String> {
        let sources = bind_sources(cluster);
        if sources.is_empty() || maps_all_users() {
            return Ok(Self::default());
        }
        let no_room = |error| format!("cannot copy bound files: {error}; set TMPDIR to a writable directory");
        let directory = TemporaryDirectory::new("binds").map_err(no_room)?;
        let top = directory.path().canonicalize().map_err(no_room)?;
        let (mut by_source, mut notes, mut problems) = (BTreeMap::new(), Vec::new(), Vec::new());
        for (index, (source, access)) in sources.into_iter().enumerate() {
            let copy = copy_bind_source(&source, &access, &top.join(index.to_string())).map_err(|error| {
                format!(
                    "without root, Squall must copy files of the bind source {} to {}, and cannot: {error}; bind a \
                     smaller directory, or set TMPDIR",
                    source.display(),
                    std::env::temp_dir().display()
                )
            })?;
            if let Some(first) = copy.unreadable.first() {
                let is_needed = *first == source || holds_data(&source, &access, cluster.project_directory());
                if is_needed {
                    problems.push(unreadable(first, &source));
                } else {
                    notes.push(format!("{}, so the containers cannot either", cannot_read(first, &source)));
                }
            }
            by_source.insert(source, copy);
        }
        if !problems.is_empty() {
            return Err(problems.join("\n"));
        }
        Ok(Self { by_source: by_source.into(), notes, _directory: Some(directory) })
    }
}

/// Returns the host paths that containers bind, each with what all of its mounts need.
fn bind_sources(cluster: &ClusterFile) -> BTreeMap<PathBuf, BindAccess> {
    let mut sources = BTreeMap::new();
    for container in cluster.members.iter().filter_map(|member| member.role.container.as_ref()) {
        let mounts = &container.files.mounts;
        for (target, mount) in mounts {
            let Some(source) = mount.source() else { continue };
            let (mut points, mut hidden) = (Vec::new(), Vec::new());
            for (path, inner) in mounts.iter().filter(|(path, _)| *path != target) {
                let Ok(point) = path.strip_prefix(target) else { continue };
                points.push(point.to_owned());
                if *inner != Mount::Directory {
                    hidden.push(point.to_owned());
                }
            }
            let access = sources
                .entry(source.to_owned())
                .or_insert_with(|| BindAccess { hidden: hidden.clone(), ..BindAccess::default() });
            access.is_writable |= !mount.is_read_only();
            access.mount_points.append(&mut points);
            access.hidden.retain(|path| hidden.contains(path));
        }
    }
    sources
}

/// Returns true if a source's files are probably a service's own. The project's directory and the temporary one hold
/// all kinds of files.
fn holds_data(source: &Path, access: &BindAccess, project: &Path) -> bool {
    let is_shared =
        [project, &std::env::temp_dir(), Path::new("/tmp")].iter().any(|own| own.starts_with(source));
    access.is_writable && !is_shared
}

fn cannot_read(path: &Path, source: &Path) -> String {
    if path == source {
        return format!("this user cannot read the bind source {}", path.display());
    }
    format!("this user cannot read {}, which is in a bind source", path.display())
}

fn unreadable(path: &Path, source: &Path) -> String {
    format!(
        "{}; if `docker compose up` has left it, run `sudo chown -R $(id -u):$(id -g) {}` or move it away, and \
         otherwise remove that mount or run Squall as root",
        cannot_read(path, source),
        shell_quote(&source.to_string_lossy())
    )
}
