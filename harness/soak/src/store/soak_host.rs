//! Records the files that the programs of a soak have read, so that a soak never mixes seeds of two systems.
//!
//! The record is a run's `host.json` for all seeds together, and is written before the lines of the seeds that it
//! covers. The stored paths are untrusted, so a file is read only if it is regular and has the stored size.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use squall_files::results::StoreError;
use squall_pipeline::store::build::checksum;
use squall_pipeline::store::host_file::{HOST, HostFacts, NAMED_FILES_MAX};
use squall_pipeline::store::input_checksums::InputChecksums;

use super::soak_directory::{read_json, write_json};

/// The maximum number of files in the record.
const FILES_MAX: usize = 100_000;
/// Replaces the checksum of a file that changed while seeds were running. It matches no version of the file.
const MIXED: &str = "mixed";
/// The files in `/etc` of which each sandbox has its own version.
const REPLACED: [&str; 7] =
    ["group", "hostname", "hosts", "machine-id", "nsswitch.conf", "passwd", "resolv.conf"];
/// The directories of the distribution's shared libraries. They also hold servers, such as PostgreSQL.
const LIBRARY_DIRECTORIES: [&str; 4] = ["/lib", "/lib64", "/usr/lib", "/usr/lib64"];
/// The data files of system libraries.
const LIBRARY_DATA: [&str; 11] = [
    "/etc/ld.so.cache",
    "/etc/localtime",
    "/etc/os-release",
    "/etc/pki",
    "/etc/ssl",
    "/etc/timezone",
    "/usr/lib/locale",
    "/usr/lib/os-release",
    "/usr/share/ca-certificates",
    "/usr/share/locale",
    "/usr/share/zoneinfo",
];

/// The contents of a soak's `host.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SoakHost {
    #[serde(flatten)]
    facts: HostFacts,
    /// The host name.
    machine: String,
    /// True if the programs ran in real time, where Squall cannot see which files they read.
    #[serde(rename = "real_time")]
    pub(crate) is_in_real_time: bool,
    /// The inputs that the build id covers. Earlier releases did not record them.
    #[serde(default)]
    pub(crate) inputs: Option<InputChecksums>,
}

/// The paths of the files that differ between two systems.
#[derive(Debug, Default)]
pub(crate) struct ChangedFiles {
    pub(crate) own: BTreeSet<String>,
    pub(crate) libraries: BTreeSet<String>,
}

impl<'a> FromIterator<&'a str> for ChangedFiles {
    fn from_iter<I: IntoIterator<Item = &'a str>>(paths: I) -> Self {
        let (libraries, own) =
            paths.into_iter().map(String::from).partition(|path| is_library(Path::new(path)));
        Self { own, libraries }
    }
}

/// Lists the first few paths.
pub(crate) fn named_files(paths: &BTreeSet<String>) -> String {
    let first = paths.iter().take(NAMED_FILES_MAX).map(String::as_str).collect::<Vec<_>>().join(", ");
    match paths.len().saturating_sub(NAMED_FILES_MAX) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

impl SoakHost {
    /// Returns a record of this machine, without files.
    pub(crate) fn here(is_in_real_time: bool) -> Self {
        let machine = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        Self {
            facts: HostFacts::new(&BTreeSet::new()),
            machine: machine.trim().into(),
            is_in_real_time,
            inputs: None,
        }
    }

    /// Reads a soak's record. Soaks of earlier releases, and of systems without programs, have none.
    pub(crate) fn read(soak: &Path) -> Result<Option<Self>, StoreError> {
        read_json(soak, HOST)
    }

    pub(crate) fn write(&self, soak: &Path) -> Result<(), StoreError> {
        write_json(soak, HOST, self)
    }

    pub(crate) fn is_same_machine(&self, other: &Self) -> bool {
        self.machine == other.machine
    }

    /// Adds the files that are not recorded yet. Returns true if there were any.
    pub(crate) fn add(&mut self, files_read: &BTreeSet<PathBuf>) -> bool {
        let (files, directory) = (&mut self.facts.files, std::env::current_dir().unwrap_or_default());
        let before = files.len();
        // A program that reads a whole directory may find the file to which the soak prints.
        let outputs = [1, 2].map(|descriptor| std::fs::read_link(format!("/proc/self/fd/{descriptor}")).ok());
        let is_output = |path: &PathBuf| outputs.iter().flatten().any(|output| output == path);
        for path in files_read.iter().filter(|path| !is_replaced(path) && !is_output(path)) {
            let path = python_source(path).unwrap_or_else(|| path.clone());
            // The project may be in another directory on the next machine.
            let name = path.strip_prefix(&directory).ok().filter(|_| !is_library(&path)).unwrap_or(&path);
            let name = name.display().to_string();
            if files.len() < FILES_MAX && !files.contains_key(&name) && Path::new(&name).is_file() {
                files.insert(name, checksum(&path));
            }
        }
        files.len() > before
    }

    /// Returns the recorded files that are now different or missing.
    pub(crate) fn changed_on_disk(&self) -> ChangedFiles {
        let is_unchanged = |path: &Path, content: &str| {
            let size = path.metadata().ok().filter(|file| file.is_file()).map(|file| file.len());
            // The files of /proc have size 0, and may never end.
            size.is_some_and(|size| match size {
                0 => content == "0-00000000",
                _ => content.starts_with(&format!("{size:x}-")) && checksum(path) == content,
            })
        };
        let files = self.facts.files.iter().filter(|(path, content)| !is_unchanged(Path::new(path), content));
        files.map(|(path, _)| path.as_str()).collect()
    }

    /// Returns the files whose contents `stored` does not have.
    pub(crate) fn unknown_to(&self, stored: &Self) -> ChangedFiles {
        self.facts.files_unknown_to(&stored.facts).into_iter().collect()
    }

    /// Returns the files of which `other` has read another version, at the same path or under the same name elsewhere.
    /// A file that only one of the two has read is no difference, because their seeds differ.
    pub(crate) fn conflicts(&self, other: &Self) -> ChangedFiles {
        let (own, others) = (&self.facts.files, &other.facts.files);
        let differing = own.iter().filter(|(path, content)| {
            others.get(*path).is_some_and(|other| other != *content || other == MIXED)
        });
        let name = |path: &str| Path::new(path).file_name().map(ToOwned::to_owned);
        let unknown = other.facts.files_unknown_to(&self.facts).into_iter();
        let names: BTreeSet<_> = unknown.filter(|path| !own.contains_key(*path)).map(name).collect();
        let moved = self.facts.files_unknown_to(&other.facts).into_iter();
        differing
            .map(|(path, _)| path.as_str())
            .chain(moved.filter(|path| names.contains(&name(path))))
            .collect()
    }

    /// Adds the files that only `other` has.
    pub(crate) fn unite(&mut self, other: &Self) {
        for (path, content) in &other.facts.files {
            self.facts.files.entry(path.clone()).or_insert_with(|| content.clone());
        }
    }

    pub(crate) fn forget(&mut self, paths: &BTreeSet<String>) {
        self.facts.files.retain(|path, _| !paths.contains(path));
    }

    /// Returns the files of which seeds may have read several versions.
    pub(crate) fn mixed(&self) -> impl Iterator<Item = &String> {
        self.facts.files.iter().filter(|(_, content)| *content == MIXED).map(|(path, _)| path)
    }

    /// Records that seeds may have read several versions of these files.
    pub(crate) fn mark_mixed(&mut self, paths: &BTreeSet<String>) {
        self.facts.files.extend(paths.iter().map(|path| (path.clone(), MIXED.into())));
    }
}

fn is_replaced(path: &Path) -> bool {
    path.strip_prefix("/etc").is_ok_and(|name| REPLACED.iter().any(|own| name == Path::new(own)))
}

/// Returns true for a shared library of the distribution, its data, and a module of Python's standard library.
fn is_library(path: &Path) -> bool {
    let is_shared_object =
        path.file_name().is_some_and(|name| name.to_string_lossy().split('.').any(|part| part == "so"));
    let is_python = |rest: &Path| {
        rest.to_string_lossy().starts_with("python3.") && !rest.iter().any(|part| part == "site-packages")
    };
    let below = LIBRARY_DIRECTORIES.iter().find_map(|directory| path.strip_prefix(directory).ok());
    below.is_some_and(|rest| is_shared_object || is_python(rest))
        || LIBRARY_DATA.iter().any(|data| path.starts_with(data))
}

/// Returns the source of a file in `__pycache__`. Python reads only the cached file, but that stays the same when the
/// source is edited, and differs between machines because it contains the time of the source's installation.
fn python_source(path: &Path) -> Option<PathBuf> {
    let directory = path.parent().filter(|parent| parent.ends_with("__pycache__"))?.parent()?;
    let (module, _) = path.file_name()?.to_str()?.split_once('.')?;
    Some(directory.join(format!("{module}.py"))).filter(|source| source.is_file())
}
