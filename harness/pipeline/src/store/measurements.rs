//! Caches the results of server calibration runs in the user's cache directory.
//!
//! An entry is valid while the plan, the cluster, the Squall build and every file that the run read are unchanged. A
//! cache miss only costs a rerun, so all errors are ignored.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use squall_files::FileKind;

use super::build::build_id;

/// The maximum number of cache entries. The oldest are evicted first.
const FILES_MAX: usize = 200;

/// Larger files are compared by their times alone, because reading them would take longer than many a calibration.
const HASHED_BYTES_MAX: u64 = 4 << 20;

/// A file's size, its modification time and the hash of its contents, or `None` if it does not exist. Reproducible builds
/// and package managers give every version of a file the same modification time, but cannot set that of its inode.
type Stamp = Option<(u64, SystemTime, u64)>;

#[derive(Serialize, Deserialize)]
struct Kept<T> {
    /// The name tells these files from a user's own.
    #[serde(rename = "squall_measurement")]
    result: T,
    files: BTreeMap<PathBuf, Stamp>,
}

/// The path of one cache entry.
pub(crate) struct Measurement(PathBuf);

impl Measurement {
    /// Returns the cache entry for the given key, or `None` if the user has no cache directory.
    pub(crate) fn of(circumstances: impl Hash) -> Option<Self> {
        let mut hasher = DefaultHasher::new();
        (build_id(), circumstances).hash(&mut hasher);
        let directory = squall_programs::cache_directory()?.join("measurements");
        Some(Self(directory.join(format!("{:016x}.json", hasher.finish()))))
    }

    pub(crate) fn read<T: DeserializeOwned>(&self) -> Option<T> {
        let Kept { result, files } = serde_json::from_slice(&fs::read(&self.0).ok()?).ok()?;
        files.iter().all(|(path, old)| stamp(path) == *old).then_some(result)
    }

    pub(crate) fn write(&self, result: &impl Serialize, files_read: &BTreeSet<PathBuf>) -> Option<()> {
        let directory = self.0.parent()?;
        fs::create_dir_all(directory).ok()?;
        let mut older: Vec<_> = fs::read_dir(directory).ok()?.flatten().map(|entry| entry.path()).collect();
        let is_own = |path: &Path| FileKind::Measurement.is_kind_of(path);
        older.retain(|path| path.is_file() && is_own(path).unwrap_or(false));
        older.sort_by_cached_key(|path| fs::metadata(path).and_then(|file| file.modified()).ok());
        older.iter().rev().skip(FILES_MAX - 1).for_each(|path| drop(squall_files::remove(path, is_own)));
        let files = files_read.iter().map(|path| (path.clone(), stamp(path))).collect();
        squall_files::write(
            &self.0,
            FileKind::Measurement,
            &serde_json::to_vec(&Kept { result, files }).ok()?,
        )
        .ok()
    }
}

fn stamp(path: &Path) -> Stamp {
    let file = fs::metadata(path).ok()?;
    let mut hasher = DefaultHasher::new();
    if file.is_file() && file.len() <= HASHED_BYTES_MAX {
        fs::read(path).ok().hash(&mut hasher);
    } else {
        #[cfg(unix)]
        {
            use std::os::unix::fs::MetadataExt;
            (file.ino(), file.ctime(), file.ctime_nsec()).hash(&mut hasher);
        }
    }
    Some((file.len(), file.modified().ok()?, hasher.finish()))
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests prepare their own files")]
mod tests {
    use super::*;

    #[test]
    fn only_measurements_are_evicted() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("0000000000000000.json"), r#"{"result":1,"files":{}}"#).unwrap();
        for number in 0..FILES_MAX + 2 {
            Measurement(directory.path().join(format!("{number}.json"))).write(&7, &BTreeSet::new()).unwrap();
        }
        assert_eq!(fs::read_dir(&directory).unwrap().count(), FILES_MAX + 1);
        assert!(directory.path().join("0000000000000000.json").exists());
    }

    #[test]
    fn new_contents_of_the_same_size_and_time_invalidate_a_result() {
        let directory = tempfile::tempdir().unwrap();
        let (entry, server) =
            (Measurement(directory.path().join("cache/entry.json")), directory.path().join("server"));
        let install = |contents| {
            fs::write(&server, contents).unwrap();
            fs::File::options()
                .write(true)
                .open(&server)
                .unwrap()
                .set_modified(SystemTime::UNIX_EPOCH)
                .unwrap();
        };
        install("timeout=1");
        entry.write(&7, &BTreeSet::from([server.clone()])).unwrap();
        assert_eq!(entry.read(), Some(7));
        install("timeout=9");
        assert_eq!(entry.read::<u32>(), None);
    }
}
