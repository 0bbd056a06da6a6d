//! The cache of unpacked images. Each image is keyed by its configuration digest and becomes visible only once it is
//! complete.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::bundle::{Bundle, digest, unpacked};
use crate::image::{CONFIGURATION, Configuration, ROOT, TREE};
use crate::layer::Layers;
use crate::manifests::{ARCHITECTURE, Listed, Platform};
use crate::tree::set_mode;

/// The name prefix of the directories in which images are saved and unpacked.
pub(crate) const UNFINISHED: &str = ".unfinished-";

/// Returns Squall's per-user cache directory, which may not exist yet.
pub fn cache_directory() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let usual = || {
        Some(variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")))?.join("squall"))
    };
    variable("SQUALL_CACHE").or_else(usual)
}

/// Returns the image cache directory, creating it if necessary.
pub(crate) fn directory() -> Result<PathBuf, String> {
    let remedy = "set SQUALL_CACHE to a writable directory";
    let cache = cache_directory().ok_or_else(|| format!("images need a cache; {remedy}"))?.join("images-1");
    // Keep the cache private, because images contain world-writable directories.
    let created = fs::create_dir_all(&cache).and_then(|()| set_mode(&cache, 0o700));
    created
        .and_then(|()| fs::canonicalize(&cache))
        .map_err(|error| format!("cannot create the cache {}: {error}; {remedy}", cache.display()))
}

/// Takes the shared lock that a process holds while it unpacks. If no other process holds it, first removes the
/// directories that killed processes have left. On a file system without locks, they remain.
pub(crate) fn lock(cache: &Path) -> Option<fs::File> {
    let lock = fs::File::open(cache).ok()?;
    if lock.try_lock().is_ok() {
        for entry in fs::read_dir(cache).into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().starts_with(UNFINISHED) {
                // After an error, the next process tries again.
                let _ = fs::remove_dir_all(entry.path());
            }
        }
        lock.unlock().ok()?;
    }
    lock.lock_shared().ok()?;
    Some(lock)
}

/// Unpacks an image unless it is already cached, and returns its cache directory.
pub(crate) fn unpack(cache: &Path, bundle: &Bundle, listed: &Listed) -> io::Result<PathBuf> {
    let bytes = bundle.description(&listed.configuration)?;
    let directory = cache.join(digest(&bytes));
    if directory.exists() {
        return Ok(directory);
    }
    let digests = digests_of_layers(&bytes, listed)?;
    let unfinished = tempfile::Builder::new().prefix(UNFINISHED).tempdir_in(cache)?;
    let (contents, image) = (unfinished.path(), unfinished.path().join("image"));
    let mut layers = Layers::new(contents);
    for (number, (name, digest)) in (1..).zip(listed.layers.iter().zip(&digests)) {
        let applied = bundle.file(name).and_then(unpacked).and_then(|layer| layers.apply(layer, digest));
        applied.map_err(|error| io::Error::new(error.kind(), format!("layer {number}: {error}")))?;
    }
    let tree = layers.finish()?;
    fs::create_dir(&image)?;
    tree.write(&image.join(ROOT), contents)?;
    fs::write(image.join(TREE), serde_json::to_vec(&tree.below(Path::new("/")).collect::<Vec<_>>())?)?;
    fs::write(image.join(CONFIGURATION), bytes)?;
    match fs::rename(image, &directory) {
        Err(error) if !directory.exists() => Err(error),
        // Another process may have unpacked the same image first.
        _ => Ok(directory),
    }
}

fn digests_of_layers(configuration: &[u8], listed: &Listed) -> io::Result<Vec<String>> {
    let Configuration { platform, rootfs, .. } = serde_json::from_slice(configuration)
        .map_err(|error| io::Error::other(format!("its configuration: {error}")))?;
    if !platform.can_run() {
        let Platform { os, architecture } = platform;
        return Err(io::Error::other(format!(
            "it is for {os}/{architecture}, and must be built with --platform linux/{ARCHITECTURE}"
        )));
    }
    if rootfs.diff_ids.len() != listed.layers.len() {
        return Err(io::Error::other("its manifest and its configuration have different numbers of layers"));
    }
    Ok(rootfs.diff_ids)
}
