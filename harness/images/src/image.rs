//! An unpacked image: its files and the container defaults from its configuration.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::manifests::Platform;
use crate::origin::Origin;
use crate::tree::{Kind, Tree};

/// File names inside an image's cache directory.
pub(crate) const ROOT: &str = "root";
pub(crate) const CONFIGURATION: &str = "configuration.json";
pub(crate) const TREE: &str = "tree.json";

/// An unpacked image.
#[derive(Debug)]
pub struct Image {
    directory: PathBuf,
    tree: Tree,
    /// The UID and GID of each file, keyed by absolute path.
    pub owners: Arc<BTreeMap<PathBuf, (u32, u32)>>,
    /// The default settings for containers started from this image.
    pub settings: Settings,
    /// The arguments that precede a script, if the image has a `SHELL` instruction.
    pub shell: Option<Vec<String>>,
    /// The argument of the image's `STOPSIGNAL` instruction.
    pub stop_signal: Option<String>,
    pub origin: Origin,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Configuration {
    #[serde(flatten)]
    pub(crate) platform: Platform,
    pub(crate) rootfs: LayerDigests,
    config: Option<ContainerDefaults>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ContainerDefaults {
    #[serde(flatten)]
    settings: Settings,
    shell: Option<Vec<String>>,
    stop_signal: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct LayerDigests {
    pub(crate) diff_ids: Vec<String>,
}

/// An image's container defaults. Fields are named after the Dockerfile instructions.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Settings {
    pub entrypoint: Option<Vec<String>>,
    pub cmd: Option<Vec<String>>,
    pub env: Option<Vec<String>>,
    pub user: Option<String>,
    pub working_dir: Option<String>,
    pub volumes: Option<BTreeMap<String, IgnoredAny>>,
    pub healthcheck: Option<HealthCheck>,
}

/// A container health check. Durations are in nanoseconds, and 0 selects the default.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct HealthCheck {
    /// `CMD` followed by arguments, `CMD-SHELL` followed by a script, or `NONE`.
    pub test: Vec<String>,
    pub interval: u64,
    pub timeout: u64,
    pub start_period: u64,
    pub start_interval: u64,
    pub retries: u32,
}

impl Image {
    /// Reads an image from its directory in the cache.
    pub(crate) fn read(directory: PathBuf, origin: Origin) -> io::Result<Self> {
        let configuration: Configuration = serde_json::from_slice(&fs::read(directory.join(CONFIGURATION))?)?;
        let entries: Vec<_> = serde_json::from_slice(&fs::read(directory.join(TREE))?)?;
        let tree = Tree::from_entries(entries);
        let owners = tree.below(Path::new("/")).map(|(path, entry)| (path.clone(), entry.owner)).collect();
        let ContainerDefaults { settings, shell, stop_signal } = configuration.config.unwrap_or_default();
        Ok(Self {
            directory,
            tree,
            owners: Arc::new(owners),
            settings,
            shell: shell.filter(|words| !words.is_empty()),
            stop_signal,
            origin,
        })
    }

    /// Returns the directory that holds the image's root file system.
    pub fn root(&self) -> PathBuf {
        self.directory.join(ROOT)
    }

    /// Returns the path of a file whose contents uniquely identify the image, because they include all layer digests.
    pub fn identity(&self) -> PathBuf {
        self.directory.join(CONFIGURATION)
    }

    /// Follows the symbolic links in a path as a container would. The file need not exist.
    ///
    /// # Errors
    ///
    /// If the links form a loop or the path is too long.
    pub fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        self.tree.resolve(path)
    }

    /// Recursively lists all non-directory entries under `directory`, as relative paths.
    pub fn files_below(&self, directory: &Path) -> Vec<PathBuf> {
        let files = self.tree.below(directory).filter(|(_, entry)| entry.kind != Kind::Directory);
        files.filter_map(|(path, _)| Some(path.strip_prefix(directory).ok()?.to_owned())).collect()
    }

    /// Returns the host path of a regular file in the image.
    pub(crate) fn file(&self, path: &str) -> Option<PathBuf> {
        let path = self.resolve(Path::new(path)).ok()?;
        let is_regular = matches!(self.tree.get(&path)?.kind, Kind::File(_));
        is_regular.then(|| self.root().join(path.strip_prefix("/").expect("an absolute path")))
    }
}
