//! Resolves an image name: as a path, in the project's image bundles, or in the user's container engine.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::bundle::Bundle;
use crate::cache;
use crate::engine::{self, ENGINES};
use crate::image::Image;
use crate::manifests::{self, Listed};

/// The recognized archive file extensions.
const ARCHIVES: [&str; 4] = [".tar", ".tar.gz", ".tgz", ".tar.zst"];

/// Finds and caches the container images that a project uses.
#[derive(Debug)]
pub struct Images {
    directory: PathBuf,
    /// The open bundles, keyed by path.
    bundles: BTreeMap<PathBuf, (Bundle, Vec<Listed>)>,
    found: BTreeMap<String, Arc<Image>>,
}

impl Images {
    /// Creates an image resolver for the project in the given directory. Performs no I/O.
    pub fn of_project(directory: &Path) -> Self {
        Self { directory: directory.to_owned(), bundles: BTreeMap::new(), found: BTreeMap::new() }
    }

    /// Returns an image, unpacking it on first use. `how_to_get` is the build or pull command to suggest if it is
    /// missing.
    ///
    /// # Errors
    ///
    /// If the image is missing or corrupt. The message suggests a fix.
    pub fn get(&mut self, name: &str, how_to_get: &str) -> Result<Arc<Image>, String> {
        if !self.found.contains_key(name) {
            let directory = self.find(name, how_to_get)?;
            let image = Image::read(directory.clone())
                .map_err(|error| format!("the cache is corrupt: {error}; remove {}", directory.display()))?;
            self.found.insert(name.to_owned(), image.into());
        }
        Ok(Arc::clone(&self.found[name]))
    }

    fn find(&mut self, name: &str, how_to_get: &str) -> Result<PathBuf, String> {
        let (cache, own) = (cache::directory()?, self.directory.join(name));
        let is_path = is_bundle(&own) || own.is_file() && name.starts_with(['.', '/']);
        let mut seen = String::new();
        for path in if is_path { vec![own] } else { self.places() } {
            let unusable = |error: io::Error| {
                // The error may quote untrusted text from the archive.
                let error = error.to_string().replace(char::is_control, " ");
                format!(
                    "cannot use {}: {error}; save the image again, for example with `docker save`",
                    path.display()
                )
            };
            let (bundle, all) = self.open(&path, &cache).map_err(unusable)?;
            if let Some(listed) = all.iter().find(|one| one.has_name(name) || is_path && all.len() == 1) {
                return cache::unpack(&cache, bundle, listed).map_err(unusable);
            }
            let names: Vec<_> = all.iter().flat_map(Listed::names).collect();
            seen += &format!("\n  {} has {names:?}", path.display());
        }
        for engine in ENGINES.into_iter().filter(|_| !is_path) {
            match engine::fetch(engine, name, &cache) {
                Ok(directory) => return Ok(directory),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => seen += &format!("\n  {engine}: {error}"),
            }
        }
        Err(format!(
            "there is no image {name}; run `{how_to_get}` to get it. Without a container engine, save \
             it as images.tar next to this file, or set SQUALL_IMAGES to its archive{seen}"
        ))
    }

    fn open(&mut self, path: &Path, cache: &Path) -> io::Result<&(Bundle, Vec<Listed>)> {
        if !self.bundles.contains_key(path) {
            let bundle = Bundle::open(path, cache)?;
            let all = manifests::list(&bundle)?;
            self.bundles.insert(path.to_owned(), (bundle, all));
        }
        Ok(&self.bundles[path])
    }

    /// Returns the bundles to search. A directory that is not itself a bundle expands to the bundles it contains.
    fn places(&self) -> Vec<PathBuf> {
        let named = std::env::var_os("SQUALL_IMAGES").unwrap_or_default();
        let named = std::env::split_paths(&named).filter(|path| !path.as_os_str().is_empty());
        let beside =
            ARCHIVES.into_iter().chain([""]).map(|ending| self.directory.join(format!("images{ending}")));
        let bundles = |path: PathBuf| match fs::read_dir(&path) {
            Ok(entries) if !is_bundle(&path) => {
                let mut inner: Vec<_> =
                    entries.flatten().map(|entry| entry.path()).filter(|path| is_bundle(path)).collect();
                inner.sort();
                inner
            }
            _ => vec![path],
        };
        named.chain(beside.filter(|path| path.exists())).flat_map(bundles).collect()
    }
}

fn is_bundle(path: &Path) -> bool {
    path.join("oci-layout").is_file()
        || path.is_file() && ARCHIVES.iter().any(|ending| path.to_string_lossy().ends_with(ending))
}
