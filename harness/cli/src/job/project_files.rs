//! Selects the files that travel with a Kubernetes job: the small text files below the current directory.
//!
//! Everything else that the soak needs, such as binaries and image archives, must be in the job's container image.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, ensure};

/// The maximum size of all included files. A ConfigMap holds 1 MiB, and also contains the job's script.
const BYTES_MAX: u64 = 900 << 10;

pub(super) struct ProjectFile {
    pub(super) text: String,
    pub(super) is_executable: bool,
}

#[derive(Default)]
pub(super) struct ProjectFiles {
    /// The files in the job, by their path relative to the current directory.
    pub(super) included: BTreeMap<PathBuf, ProjectFile>,
    /// The programs and files that the image must provide.
    pub(super) left_out: BTreeSet<PathBuf>,
}

/// Resolves `.` and `..` in a relative path. Returns `None` if the path leaves the current directory.
fn inside(path: &Path) -> Option<PathBuf> {
    let mut resolved = PathBuf::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => resolved.push(name),
            Component::CurDir => {}
            Component::ParentDir => resolved.pop().then_some(())?,
            Component::RootDir | Component::Prefix(_) => return None,
        }
    }
    Some(resolved)
}

/// Checks that `path` is also valid on a machine that has a copy of the current directory.
pub(super) fn require_inside(path: &Path) -> anyhow::Result<()> {
    ensure!(
        inside(path).is_some(),
        "the job's machines will not find {}; run this command in the root of your project, and use a relative path below it",
        path.display()
    );
    Ok(())
}

#[cfg(unix)]
fn is_executable(metadata: &Metadata) -> bool {
    std::os::unix::fs::PermissionsExt::mode(&metadata.permissions()) & 0o100 != 0
}

/// Returns true, because this platform does not record which files are executable.
#[cfg(not(unix))]
fn is_executable(_: &Metadata) -> bool {
    true
}

impl ProjectFiles {
    /// Includes all `required` files, and then the `optional` files that qualify.
    pub(super) fn select<'a>(
        required: impl Iterator<Item = &'a Path>,
        optional: &[PathBuf],
    ) -> anyhow::Result<Self> {
        let mut files = Self::default();
        for path in required {
            require_inside(path)?;
            files.include(path).with_context(|| format!("cannot include {} in the job", path.display()))?;
        }
        let directory = fs::canonicalize(".").context("cannot read the current directory")?;
        for path in optional {
            let path = path.strip_prefix(&directory).unwrap_or(path);
            let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
            if files.include(path).is_err() {
                files.left_out.insert(path.to_owned());
            }
        }
        Ok(files)
    }

    fn include(&mut self, path: &Path) -> anyhow::Result<()> {
        let name = inside(path).context("it is outside the current directory")?;
        if self.included.contains_key(&name) {
            return Ok(());
        }
        let metadata = fs::metadata(path)?;
        ensure!(metadata.is_file(), "it is not a regular file; name each file of a directory");
        let bytes = self.included.values().map(|file| file.text.len() as u64).sum::<u64>() + metadata.len();
        ensure!(
            bytes <= BYTES_MAX,
            "the files would exceed {} KiB; add it to the image instead",
            BYTES_MAX >> 10
        );
        let text = String::from_utf8(fs::read(path)?).ok().filter(|_| name.to_str().is_some());
        let text = text.context("it is not UTF-8 text; add it to the image instead")?;
        self.included.insert(name, ProjectFile { text, is_executable: is_executable(&metadata) });
        Ok(())
    }
}
