//! Records the host properties that a program run depends on, so that a diverging replay can report what changed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::build::checksum;

/// The name of the host information file in a run directory.
pub const HOST: &str = "host.json";

/// The maximum number of changed files listed in a message.
pub const NAMED_FILES_MAX: usize = 5;

/// The width of the name column in `/proc/self/limits`.
const LIMIT_NAME_BYTES: usize = 26;

/// The host properties that a run depends on, as stored in the [`HOST`] file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HostFacts {
    schema: u32,
    /// The kernel version, CPU and resource limits, keyed by their display names.
    properties: BTreeMap<String, String>,
    /// The size and checksum of each file that the programs read, keyed by path.
    pub files: BTreeMap<String, String>,
}

impl HostFacts {
    /// Collects this host's properties. `files_read` lists the host files that the run's programs read.
    pub fn new(files_read: &BTreeSet<PathBuf>) -> Self {
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let cpus = read("/proc/cpuinfo");
        let of_cpu = |name| {
            let line = cpus.lines().find(|line| line.starts_with(name));
            line.and_then(|line| line.split_once(':')).map_or("", |(_, value)| value.trim())
        };
        let features = crc32fast::hash(of_cpu("flags").as_bytes());
        // These keys are stored in host.json and compared across releases, so they must not change.
        let mut properties = BTreeMap::from([
            ("the kernel".to_owned(), read("/proc/sys/kernel/osrelease").trim().to_owned()),
            ("the processor".into(), format!("{} with the features {features:08x}", of_cpu("model name"))),
            ("the variable PATH".into(), std::env::var("PATH").unwrap_or_default()),
        ]);
        for (name, values) in read("/proc/self/limits")
            .lines()
            .skip(1)
            .filter_map(|line| line.split_at_checked(LIMIT_NAME_BYTES))
        {
            let values: Vec<_> = values.split_whitespace().take(2).collect();
            properties.insert(format!("the limit {:?}", name.trim()), values.join(" up to "));
        }
        let described = |path: &PathBuf| (path.display().to_string(), checksum(path));
        Self {
            schema: 1,
            properties,
            files: files_read.iter().filter(|path| path.is_file()).map(described).collect(),
        }
    }

    pub(super) fn text(&self) -> String {
        serde_json::to_string_pretty(self).expect("facts are plain data") + "\n"
    }

    /// Returns the paths of the files whose contents `other` does not have. Contents are compared, because the project
    /// directory may have moved or a library's file name may contain a new version.
    pub fn files_unknown_to(&self, other: &Self) -> Vec<&str> {
        let known: BTreeSet<_> = other.files.values().collect();
        self.files
            .iter()
            .filter(|(_, content)| !known.contains(content))
            .map(|(path, _)| path.as_str())
            .collect()
    }

    fn has_file_named_like(&self, path: &str) -> bool {
        self.files.keys().any(|own| Path::new(own).file_name() == Path::new(path).file_name())
    }

    /// Describes each difference between this host and the host of a stored run.
    pub(crate) fn changes_since(&self, stored: &Self) -> Vec<String> {
        let was_read = |path: &str| stored.has_file_named_like(path);
        let mut files = self.files_unknown_to(stored);
        files.sort_by_cached_key(|path| !was_read(path));
        let of_file = |path: &&str| match was_read(path) {
            true => format!("the file {path} has changed"),
            false => format!("the stored run did not read {path}"),
        };
        let mut changes: Vec<_> = files.iter().take(NAMED_FILES_MAX).map(of_file).collect();
        if files.len() > NAMED_FILES_MAX {
            changes.push(format!("{} more files differ", files.len() - NAMED_FILES_MAX));
        }
        for (name, now) in &self.properties {
            let before = stored.properties.get(name).filter(|before| *before != now);
            changes.extend(before.map(|before| format!("{name} was {before}, and is {now}")));
        }
        changes
    }
}
