//! The cache of unpacked images. Each image is keyed by its configuration digest and becomes visible only once it is
//! complete. Its files are hard links into its layers, which are keyed by their own digests and shared between images.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::bundle::{Bundle, digest, unpacked};
use crate::eviction::{LAYER, UNFINISHED, Usage};
use crate::image::{CONFIGURATION, Configuration, ROOT, TREE};
use crate::layer::Layers;
use crate::manifests::{ARCHITECTURE, Listed, Platform};
use crate::stored_layer::{BLOCK_BYTES, StoredLayer};
use crate::tree::{Kind, set_mode};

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
    let cache = cache_directory().ok_or_else(|| format!("images need a cache; {remedy}"))?.join("images-2");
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
    let (scratch, image) = (unfinished.path(), unfinished.path().join("image"));
    let (mut layers, mut usage) = (Layers::new(), Usage::default());
    for (number, (file, layer_digest)) in (1..).zip(listed.layers.iter().zip(&digests)) {
        // The digest comes from the archive, so it cannot serve as a file name.
        let name = format!("{LAYER}{}", digest(layer_digest.as_bytes()));
        let layer =
            match [cache, scratch].map(|parent| parent.join(&name)).into_iter().find(|path| path.exists()) {
                Some(directory) => StoredLayer::read(directory),
                None => bundle.file(file).and_then(unpacked).and_then(|archive| {
                    StoredLayer::unpack(archive, layer_digest, scratch.join(&name), layers.bytes_left)
                }),
            };
        let layer = layer.and_then(|layer| layers.apply(&layer).map(|()| layer));
        let layer =
            layer.map_err(|error| io::Error::new(error.kind(), format!("layer {number}: {error}")))?;
        usage.layers.insert(name, layer.disk_bytes());
    }
    fs::create_dir(&image)?;
    let tree = layers.finish(&image.join(ROOT), scratch)?;
    let entries: Vec<_> = tree.below(Path::new("/")).collect();
    let listing = serde_json::to_vec(&entries)?;
    let directories = entries.iter().filter(|(_, entry)| entry.kind == Kind::Directory).count();
    usage.own = listing.len() as u64 + directories as u64 * BLOCK_BYTES;
    usage.write(&image)?;
    fs::write(image.join(TREE), listing)?;
    fs::write(image.join(CONFIGURATION), bytes)?;
    for name in usage.layers.keys().filter(|name| scratch.join(name).exists()) {
        publish(&scratch.join(name), &cache.join(name))?;
    }
    publish(&image, &directory).map(|()| directory)
}

/// Moves a complete image or layer into the cache.
fn publish(unfinished: &Path, directory: &Path) -> io::Result<()> {
    match fs::rename(unfinished, directory) {
        Err(error) if !directory.exists() => Err(error),
        // Another process may have unpacked the same one first.
        _ => Ok(()),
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
