//! The host directories that no program sees, because Squall itself changes them between two runs of a plan.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

static HIDDEN: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Removes a directory from all later sandboxes, unless it contains something that their commands name. It need not exist yet.
pub fn hide_from_programs(directory: &Path) {
    let Ok(directory) = std::path::absolute(directory) else { return };
    // Missing parents will be created along with the directory, so the first of them is hidden instead.
    let resolved = directory.ancestors().find_map(|above| {
        let missing = directory.strip_prefix(above).ok()?.iter().take(1);
        let mut path = above.canonicalize().ok()?;
        path.extend(missing);
        Some(path)
    });
    hidden_directories().extend(resolved.filter(|path| !path.ends_with("..")));
}

pub(crate) fn hidden_directories() -> MutexGuard<'static, BTreeSet<PathBuf>> {
    HIDDEN.lock().unwrap_or_else(PoisonError::into_inner)
}
