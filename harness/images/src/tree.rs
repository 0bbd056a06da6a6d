//! An in-memory model of an image's file tree. Layers modify this model rather than a real directory, so links in an
//! archive are never followed on the host.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

/// The maximum number of files in an image.
pub(crate) const FILES_MAX: usize = 1_000_000;
/// The maximum length of a path.
const PATH_BYTES_MAX: usize = 2_048;
/// The maximum number of symbolic links followed when resolving a path.
const LINKS_MAX: usize = 40;

/// A file tree, keyed by absolute path. The parent of every entry is a directory in the tree.
#[derive(Debug)]
pub(crate) struct Tree(BTreeMap<PathBuf, Entry>);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) kind: Kind,
    /// The owner's UID and GID.
    pub(crate) owner: (u32, u32),
    #[serde(skip)]
    pub(crate) mode: u32,
    #[serde(skip)]
    pub(crate) modified_s: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    Directory,
    Link(PathBuf),
    /// A regular file. The number identifies its stored contents.
    File(usize),
    /// A named pipe.
    Pipe,
}

impl Entry {
    /// Creates a root-owned entry with default metadata, for a path that no layer lists.
    pub(crate) fn implied(kind: Kind) -> Self {
        Self { kind, owner: (0, 0), mode: 0o755, modified_s: 1 }
    }
}

impl Tree {
    pub(crate) fn new() -> Self {
        Self([("/".into(), Entry::implied(Kind::Directory))].into())
    }

    /// Rebuilds a tree from the entries that [`below`](Self::below) returned for its root.
    pub(crate) fn from_entries(entries: Vec<(PathBuf, Entry)>) -> Self {
        Self(entries.into_iter().collect())
    }

    pub(crate) fn get(&self, path: &Path) -> Option<&Entry> {
        self.0.get(path)
    }

    /// Returns the entry at `top` and all its descendants.
    pub(crate) fn below<'a>(&'a self, top: &'a Path) -> impl Iterator<Item = (&'a PathBuf, &'a Entry)> {
        self.0.range(top.to_owned()..).take_while(move |(path, _)| path.starts_with(top))
    }

    /// Follows the symbolic links in a path as the container would. The file need not exist.
    pub(crate) fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        let (mut resolved, mut links) = (PathBuf::from("/"), 0);
        let mut rest: Vec<_> = path.components().rev().collect();
        while let Some(part) = rest.pop() {
            match part {
                Component::RootDir | Component::Prefix(_) => resolved = "/".into(),
                Component::CurDir => {}
                Component::ParentDir => _ = resolved.pop(),
                Component::Normal(name) => resolved.push(name),
            }
            if let Some(Kind::Link(target)) = self.get(&resolved).map(|entry| &entry.kind) {
                resolved.pop();
                rest.extend(target.components().rev());
                links += 1;
            }
            if links > LINKS_MAX {
                return Err(io::Error::other(format!(
                    "a path leads through more than {LINKS_MAX} symbolic links"
                )));
            }
            check_length(&resolved)?;
        }
        Ok(resolved)
    }

    /// Inserts `entry` at `path`, whose parent must already be resolved. Replaces any existing entry, unless both are
    /// directories.
    pub(crate) fn insert(&mut self, path: &Path, entry: Entry) -> io::Result<()> {
        check_length(path)?;
        if let Kind::Link(target) = &entry.kind {
            check_length(target)?;
        }
        if entry.kind != Kind::Directory && path.parent().is_none() {
            return Err(io::Error::other("the root is not a directory"));
        }
        let is_missing = |above: &&Path| self.get(above).is_none_or(|entry| entry.kind != Kind::Directory);
        for above in path.ancestors().skip(1).take_while(is_missing).collect::<Vec<_>>() {
            self.0.insert(above.to_owned(), Entry::implied(Kind::Directory));
        }
        if entry.kind != Kind::Directory {
            self.remove(path, |_| true);
        }
        self.0.insert(path.to_owned(), entry);
        if self.0.len() > FILES_MAX {
            return Err(io::Error::other(format!("the image has more than {FILES_MAX} files")));
        }
        Ok(())
    }

    /// Removes the entries at or under `top` that match `is_removed`. If a directory matches, all its descendants must
    /// match too.
    pub(crate) fn remove(&mut self, top: &Path, is_removed: impl Fn(&Path) -> bool) {
        let paths = self.below(top).map(|(path, _)| path.clone());
        for path in paths.filter(|path| is_removed(path)).collect::<Vec<_>>() {
            self.0.remove(&path);
        }
    }

    /// Writes the tree to a new directory, `root`. Regular files become hard links to the numbered `contents`.
    pub(crate) fn write(&self, root: &Path, contents: &[PathBuf]) -> io::Result<()> {
        let place = |path: &Path| root.join(path.strip_prefix("/").expect("an absolute path"));
        for (path, entry) in &self.0 {
            crate::interrupt::check()?;
            let is_directory = |parent| self.get(parent).is_some_and(|parent| parent.kind == Kind::Directory);
            assert!(path.parent().is_none_or(is_directory), "the parent of every entry is a directory");
            let created = match &entry.kind {
                Kind::Directory => fs::create_dir(place(path)),
                Kind::Pipe => pipe(&place(path)),
                Kind::Link(target) => link(target, place(path)),
                Kind::File(number) => fs::hard_link(&contents[*number], place(path)),
            };
            created
                .map_err(|error| io::Error::new(error.kind(), format!("cannot create {path:?}: {error}")))?;
        }
        for (path, entry) in &self.0 {
            // Keep the cache readable and removable by the user, and strip setuid and setgid bits from files.
            match entry.kind {
                Kind::Directory => set_mode(&place(path), entry.mode & 0o3777 | 0o700)?,
                Kind::File(_) => set_mode(&place(path), entry.mode & 0o777 | 0o400)?,
                Kind::Pipe => set_mode(&place(path), entry.mode & 0o777 | 0o600)?,
                Kind::Link(_) => {}
            }
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(entry.modified_s.into());
            fs::set_times_nofollow(place(path), fs::FileTimes::new().set_accessed(time).set_modified(time))?;
        }
        Ok(())
    }
}

pub(crate) fn check_length(path: &Path) -> io::Result<()> {
    if path.as_os_str().len() > PATH_BYTES_MAX {
        return Err(io::Error::other(format!("a path is longer than {PATH_BYTES_MAX} bytes")));
    }
    Ok(())
}

#[cfg(target_os = "linux")]
fn pipe(path: &Path) -> io::Result<()> {
    use rustix::fs::{CWD, FileType, Mode, mknodat};
    Ok(mknodat(CWD, path, FileType::Fifo, Mode::RUSR, 0)?)
}

#[cfg(not(target_os = "linux"))]
fn pipe(_path: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(unix)]
use std::os::unix::fs::symlink as link;

#[cfg(unix)]
pub(crate) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode))
}

#[cfg(not(unix))]
fn link(_target: &Path, _path: PathBuf) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(not(unix))]
pub(crate) fn set_mode(_path: &Path, _mode: u32) -> io::Result<()> {
    Err(io::Error::other("containers need Linux"))
}
