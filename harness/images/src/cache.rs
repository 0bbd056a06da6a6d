//! The cache of unpacked images. Each image is keyed by its configuration digest and becomes visible only once it is
//! complete. Its files are hard links into its layers, which are keyed by their own digests and shared between images.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use squall_files::{Staged, write_new};

use crate::bundle::{Bundle, digest, unpacked};
use crate::eviction::{LAYER, Usage};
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

/// Removes what killed processes have left, and takes the shared lock that a process holds while it unpacks.
pub(crate) fn lock(cache: &Path) -> Option<fs::File> {
    squall_files::remove_abandoned(cache);
    fs::File::open(cache).ok().filter(|lock| lock.lock_shared().is_ok())
}

/// Unpacks an image unless it is already cached, and returns its cache directory.
pub(crate) fn unpack(cache: &Path, bundle: &Bundle, listed: &Listed) -> io::Result<PathBuf> {
    let bytes = bundle.description(&listed.configuration)?;
    let directory = cache.join(digest(&bytes));
    if directory.exists() {
        return Ok(directory);
    }
    let digests = digests_of_layers(&bytes, listed)?;
    let (scratch, staged) = (Staged::directory(&directory)?, Staged::directory(&directory)?);
    let (image, mut new_layers) = (staged.path(), BTreeMap::<String, Staged>::new());
    let (mut layers, mut usage) = (Layers::new(), Usage::default());
    for (number, (file, layer_digest)) in (1..).zip(listed.layers.iter().zip(&digests)) {
        // The digest comes from the archive, so it cannot serve as a file name.
        let name = format!("{LAYER}{}", digest(layer_digest.as_bytes()));
        let stored = new_layers.get(&name).map_or_else(|| cache.join(&name), Staged::path);
        let layer = if stored.exists() {
            StoredLayer::read(stored)
        } else {
            let place = new_layers.entry(name.clone()).or_insert(Staged::directory(&stored)?).path();
            let archive = bundle.file(file).and_then(unpacked);
            archive.and_then(|archive| StoredLayer::unpack(archive, layer_digest, place, layers.bytes_left))
        };
        let layer = layer.and_then(|layer| layers.apply(&layer).map(|()| layer));
        let layer =
            layer.map_err(|error| io::Error::new(error.kind(), format!("layer {number}: {error}")))?;
        usage.layers.insert(name, layer.disk_bytes());
    }
    let tree = layers.finish(&image.join(ROOT), &scratch.path())?;
    let entries: Vec<_> = tree.below(Path::new("/")).collect();
    let listing = serde_json::to_vec(&entries)?;
    let directories = entries.iter().filter(|(_, entry)| entry.kind == Kind::Directory).count();
    usage.own = listing.len() as u64 + directories as u64 * BLOCK_BYTES;
    usage.write(&image)?;
    write_new(&image.join(TREE), &listing)?;
    write_new(&image.join(CONFIGURATION), &bytes)?;
    new_layers.into_iter().try_for_each(|(name, layer)| publish(layer, &cache.join(name)))?;
    publish(staged, &directory).map(|()| directory)
}

/// Moves a complete image or layer into the cache.
fn publish(staged: Staged, directory: &Path) -> io::Result<()> {
    match staged.publish(directory) {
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
