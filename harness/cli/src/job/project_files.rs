//! Selects the files that travel with a Kubernetes job: the small text files below the current directory.
//!
//! Everything else that the soak needs, such as binaries and image archives, must be in the job's container image.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, ensure};

/// The maximum size of all included files. A ConfigMap holds 1 MiB, and also contains the job's script.
const BYTES_MAX: u64 = 900 << 10;

/// The maximum number of entries in a directory that is included. Each file takes two lines of the manifest.
const DIRECTORY_ENTRIES_MAX: usize = 200;
/// A directory of binary files that Python writes again.
const PYTHON_CACHE: &str = "__pycache__";

pub(super) struct ProjectFile {
    pub(super) text: String,
    pub(super) is_executable: bool,
}

#[derive(Default)]
pub(super) struct ProjectFiles {
    /// The files in the job, by their path relative to the current directory.
    pub(super) included: BTreeMap<PathBuf, ProjectFile>,
    /// The directories in the job, which may be empty.
    pub(super) directories: BTreeSet<PathBuf>,
    /// The programs and files that the image must provide.
    pub(super) left_out: BTreeSet<PathBuf>,
    reserved_bytes: u64,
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

pub(super) fn current_directory() -> anyhow::Result<PathBuf> {
    fs::canonicalize(".").context("cannot read the current directory")
}

/// Returns an absolute path relative to the current directory, which must contain it.
pub(super) fn relative(path: &Path) -> anyhow::Result<PathBuf> {
    let path = path.strip_prefix(current_directory()?).unwrap_or(path);
    require_inside(path)?;
    Ok(path.to_owned())
}

/// Returns the path by which a pod finds a file, given the current directory.
pub(super) fn name_in<'a>(directory: &Path, path: &'a Path) -> &'a Path {
    let path = path.strip_prefix(directory).unwrap_or(path);
    if path.as_os_str().is_empty() { Path::new(".") } else { path }
}

/// The contents of a directory.
#[derive(Default)]
struct Tree {
    files: Vec<PathBuf>,
    /// All directories, starting with the top one.
    directories: Vec<PathBuf>,
}

/// Lists a directory recursively. Returns `None` if it has too many entries, or one that a job cannot carry.
fn tree(top: &Path) -> Option<Tree> {
    let (mut tree, mut unread) = (Tree::default(), vec![top.to_owned()]);
    while let Some(directory) = unread.pop() {
        for entry in fs::read_dir(&directory).ok()? {
            let entry = entry.ok()?;
            let (kind, count) =
                (entry.file_type().ok()?, tree.files.len() + tree.directories.len() + unread.len());
            if count >= DIRECTORY_ENTRIES_MAX || kind.is_symlink() || entry.file_name().to_str().is_none() {
                return None;
            }
            if !kind.is_dir() {
                tree.files.push(entry.path());
            } else if entry.file_name() != PYTHON_CACHE {
                unread.push(entry.path());
            }
        }
        tree.directories.push(directory);
    }
    Some(tree)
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
    /// Includes all `required` files, and then the `optional` files that qualify. Last come the paths in `whole`, where
    /// a directory qualifies if all its files do. `reserved_bytes` of the limit are already taken.
    pub(super) fn select<'a>(
        required: impl Iterator<Item = &'a Path>,
        optional: &[PathBuf],
        whole: &[&Path],
        reserved_bytes: u64,
    ) -> anyhow::Result<Self> {
        let mut files = Self { reserved_bytes, ..Self::default() };
        for path in required {
            require_inside(path)?;
            files.include(path).with_context(|| format!("cannot include {} in the job", path.display()))?;
        }
        let directory = current_directory()?;
        for path in optional.iter().map(PathBuf::as_path).chain(whole.iter().copied()) {
            let path = name_in(&directory, path);
            if files.include(path).is_err() {
                files.left_out.insert(path.to_owned());
            }
        }
        for path in whole.iter().map(|path| name_in(&directory, path)) {
            if files.include_directory(path) {
                files.left_out.remove(path);
            }
        }
        Ok(files)
    }

    /// Includes all files below a directory or none, and returns true for all. The current directory never qualifies,
    /// because it holds results, the manifest itself and whatever else the user keeps there.
    fn include_directory(&mut self, directory: &Path) -> bool {
        if inside(directory).is_none_or(|name| name.as_os_str().is_empty()) {
            return false;
        }
        let Some(Tree { files, directories }) = tree(directory) else { return false };
        let before: BTreeSet<PathBuf> = self.included.keys().cloned().collect();
        if !files.iter().all(|path| self.include(path).is_ok()) {
            self.included.retain(|name, _| before.contains(name));
            return false;
        }
        self.directories.extend(directories.iter().filter_map(|path| inside(path)));
        true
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
            self.reserved_bytes + bytes <= BYTES_MAX,
            "the files would exceed {} KiB; add it to the image instead",
            BYTES_MAX >> 10
        );
        ensure!(name.to_str().is_some(), "its name is not UTF-8 text; add it to the image instead");
        let text = String::from_utf8(fs::read(path)?)
            .ok()
            .context("it is not UTF-8 text; add it to the image instead")?;
        self.included.insert(name, ProjectFile { text, is_executable: is_executable(&metadata) });
        Ok(())
    }
}
