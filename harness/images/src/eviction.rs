//! Bounds the size of the cache by removing the least recently used images, and the layers that no other image has.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, FileTimes};
use std::io;
use std::path::Path;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use squall_files::remove_directory;

use crate::stored_layer::StoredLayer;

/// The variable that sets the limit, and its default.
const VARIABLE: &str = "SQUALL_IMAGE_CACHE_MIB";
const DEFAULT_MIB: u64 = 10_240;
const USAGE: &str = "usage.json";
/// The name prefix of a layer's directory.
pub(crate) const LAYER: &str = "layer-";

/// The disk space that an image takes, in bytes.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Usage {
    /// The image's own directories.
    pub(crate) own: u64,
    /// Each layer, by the name of its directory.
    pub(crate) layers: BTreeMap<String, u64>,
}

impl Usage {
    pub(crate) fn write(&self, image: &Path) -> io::Result<()> {
        squall_files::write_new(&image.join(USAGE), &serde_json::to_vec(self)?)
    }

    fn read(image: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(image.join(USAGE)).ok()?).ok()
    }
}

/// Returns the limit on the cache's size.
pub(crate) fn bytes_max() -> Result<u64, String> {
    let text = std::env::var(VARIABLE).unwrap_or_default();
    let mib = if text.is_empty() { Ok(DEFAULT_MIB) } else { text.parse::<u64>() };
    let error = |_| format!("{VARIABLE} is {text:?}; set it to a number of MiB, such as {DEFAULT_MIB}");
    mib.map(|mib| mib.saturating_mul(1 << 20)).map_err(error)
}

/// Marks an image as recently used, and protects it from eviction until this process exits.
pub(crate) fn keep_in_use(image: &Path) {
    // Neither is needed for a correct run, so a file system may refuse them.
    #[expect(clippy::disallowed_methods, reason = "the time orders evictions, and no run sees it")]
    let _ = fs::set_times(image, FileTimes::new().set_modified(SystemTime::now()));
    if let Ok(lock) = File::open(image)
        && lock.lock_shared().is_ok()
    {
        // Tracer threads have descriptor tables of their own, so no other thread may close this.
        std::mem::forget(lock);
    }
}

/// Removes images until the rest fit into `bytes_max`, unless they are in use. Does nothing while another process is
/// unpacking an image, because that process will try later.
pub(crate) fn evict(cache: &Path, bytes_max: u64) -> io::Result<()> {
    let lock = File::open(cache)?;
    if lock.try_lock().is_err() {
        return Ok(());
    }
    let entries = fs::read_dir(cache)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    let mut images = Vec::new();
    for path in &entries {
        if let Some(usage) = Usage::read(path) {
            let is_unused = File::open(path)?.try_lock().is_ok();
            images.push((is_unused, fs::metadata(path)?.modified()?, path, usage));
        }
    }
    images.sort_by_key(|(is_unused, used, ..)| (*is_unused, std::cmp::Reverse(*used)));
    let (mut kept_layers, mut kept_bytes) = (BTreeSet::new(), 0);
    for (is_unused, _, path, usage) in images {
        let new_layers = usage.layers.iter().filter(|(name, _)| !kept_layers.contains(&cache.join(name)));
        let bytes = usage.own + new_layers.map(|(_, bytes)| bytes).sum::<u64>();
        if is_unused && kept_bytes + bytes > bytes_max {
            remove_directory(path, |image| Ok(Usage::read(image).is_some()))?;
        } else {
            kept_bytes += bytes;
            kept_layers.extend(usage.layers.keys().map(|name| cache.join(name)));
        }
    }
    let is_layer =
        |path: &Path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(LAYER));
    for path in entries.iter().filter(|path| is_layer(path) && !kept_layers.contains(*path)) {
        remove_directory(path, |layer| Ok(StoredLayer::read(layer.to_owned()).is_ok()))?;
    }
    Ok(())
}
