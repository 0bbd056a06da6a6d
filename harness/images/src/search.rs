//! Resolves an image name: as a path, in the project's image bundles, or in the user's container engine.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::bundle::Bundle;
use crate::cache;
use crate::engine::{self, ENGINES};
use crate::eviction;
use crate::image::Image;
use crate::interrupt;
use crate::manifests::{self, Listed};
use crate::origin::Origin;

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

    /// Makes the names of these images resolve to them again, without a search.
    #[must_use]
    pub fn knowing(mut self, images: &[Arc<Image>]) -> Self {
        self.found.extend(images.iter().map(|image| (image.origin.name.clone(), Arc::clone(image))));
        self
    }

    /// Returns an image, unpacking it on first use. `how_to_get` is the build or pull command to suggest if it is
    /// missing.
    ///
    /// # Errors
    ///
    /// If the image is missing or corrupt. The message suggests a fix.
    pub fn get(&mut self, name: &str, how_to_get: &str) -> Result<Arc<Image>, String> {
        if !self.found.contains_key(name) {
            let cache = cache::directory()?;
            let lock = cache::lock(&cache);
            let found = self.find(name, how_to_get, &cache);
            interrupt::check().map_err(|error| format!("unpacking the image {name} was {error}"))?;
            let (directory, origin) = found?;
            eviction::keep_in_use(&directory);
            drop(lock);
            let image = Image::read(directory.clone(), origin)
                .map_err(|error| format!("the cache is corrupt: {error}; remove {}", directory.display()))?;
            self.found.insert(name.to_owned(), image.into());
        }
        Ok(Arc::clone(&self.found[name]))
    }

    /// Shrinks the cache to its limit. Call this after getting all images of the project, which are then kept.
    ///
    /// # Errors
    ///
    /// If the variable that sets the limit is invalid.
    pub fn evict_others() -> Result<(), String> {
        // After an error, the next process tries again.
        let _ = eviction::evict(&cache::directory()?, eviction::bytes_max()?);
        Ok(())
    }

    /// Returns the image's directory in the cache, and its origin.
    fn find(&mut self, name: &str, how_to_get: &str, cache: &Path) -> Result<(PathBuf, Origin), String> {
        let own = self.directory.join(name);
        let is_path = is_bundle(&own) || own.is_file() && name.starts_with(['.', '/']);
        let (places, project) = (if is_path { vec![own] } else { self.places() }, self.directory.clone());
        let origin = |path: &Path, is_unverified| {
            let source = path.strip_prefix(&project).unwrap_or(path).display().to_string();
            Origin { name: name.into(), bundle: Some(path.to_owned()), is_path, source, is_unverified }
        };
        let (mut seen, mut breakdown) = (String::new(), None);
        for path in &places {
            let unusable = |error| unusable(path, cache, &error);
            let (bundle, all) = self.open(path, cache).map_err(unusable)?;
            if let Some(listed) = all.iter().find(|one| one.has_name(name) || is_path && all.len() == 1) {
                let directory = cache::unpack(cache, bundle, listed).map_err(unusable)?;
                if !is_path && !named_places().iter().any(|named| path.starts_with(named)) {
                    ensure_engines_agree(name, (path, &directory), cache)?;
                }
                return Ok((directory, origin(path, false)));
            }
            if let Some(listed) = manifests::tagged_for_digest(all, name) {
                return Ok((cache::unpack(cache, bundle, listed).map_err(unusable)?, origin(path, true)));
            }
            seen += &format!("\n  {} has {}", path.display(), manifests::describe_without(all, name));
        }
        if !is_path {
            for engine in ENGINES {
                match engine::fetch(engine, name, cache) {
                    Ok(directory) => return Ok((directory, Origin::of_engine(name, engine))),
                    // The engine is not installed.
                    Err(error)
                        if error.kind() == io::ErrorKind::NotFound && error.raw_os_error().is_some() => {}
                    Err(error) if is_full(&error) => return Err(unusable(Path::new(name), cache, &error)),
                    Err(error) => {
                        breakdown = breakdown.or_else(|| engine::breakdown(engine, &error, cache));
                        seen += &format!("\n  {engine}: {error}");
                    }
                }
            }
        }
        for path in &places {
            let (bundle, all) = &self.bundles[path];
            let Some(listed) = manifests::unverified_match(all, name) else { continue };
            let directory =
                cache::unpack(cache, bundle, listed).map_err(|error| unusable(path, cache, &error))?;
            // One image cannot stand for two digests.
            let is_rival = |(other, image): (&String, &Arc<Image>)| {
                other.split_once('@').is_some_and(|(_, digest)| !name.ends_with(digest))
                    && image.root().starts_with(&directory)
            };
            if !self.found.iter().any(is_rival) {
                return Ok((directory, origin(path, true)));
            }
        }
        let problem = match breakdown {
            Some(cause) => format!("cannot load the image {name}, because {cause}"),
            None => format!("there is no image {name}; run `{how_to_get}` to get it"),
        };
        Err(format!(
            "{problem}. Without a container engine, save it as images.tar next to this file, or set SQUALL_IMAGES to \
             its archive{seen}"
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
        named_places().into_iter().chain(beside.filter(|path| path.exists())).flat_map(bundles).collect()
    }
}

/// Returns the archives and directories that `SQUALL_IMAGES` names.
fn named_places() -> Vec<PathBuf> {
    let named = std::env::var_os("SQUALL_IMAGES").unwrap_or_default();
    std::env::split_paths(&named).filter(|path| !path.as_os_str().is_empty()).collect()
}

/// Returns an error if a container engine has another image of this name than an archive, which was unpacked to `directory`.
fn ensure_engines_agree(
    name: &str,
    (archive, directory): (&Path, &Path),
    cache: &Path,
) -> Result<(), String> {
    let mut images =
        ENGINES.into_iter().filter_map(|engine| Some((engine, engine::fetch(engine, name, cache).ok()?)));
    match images.next() {
        Some((engine, other)) if other != directory => Err(format!(
            "{archive} and {engine} have different images called {name}; remove {archive} to test that of {engine}, or set \
             SQUALL_IMAGES={archive} to test the saved one",
            archive = archive.display()
        )),
        _ => Ok(()),
    }
}

fn is_full(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
}

/// Describes an error in reading or unpacking `source`, with a remedy.
fn unusable(source: &Path, cache: &Path, error: &io::Error) -> String {
    let remedy = if is_full(error) {
        format!("make room for the cache {}, or set SQUALL_CACHE to another directory", cache.display())
    } else {
        "save the image again, for example with `docker save`".into()
    };
    // The error may quote untrusted text from the archive.
    let error = error.to_string().replace(char::is_control, " ");
    format!("cannot use {}: {error}; {remedy}", source.display())
}

fn is_bundle(path: &Path) -> bool {
    path.join("oci-layout").is_file()
        || path.is_file() && ARCHIVES.iter().any(|ending| path.to_string_lossy().ends_with(ending))
}
