//! The results directory, and file operations whose errors name the path and a remedy.
//!
//! Each directory is written under a hidden name, fsynced and then renamed, so an incomplete one is never mistaken for
//! a result.

mod below;
mod error;
mod files;
mod timestamp;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

pub use below::{below, read_below};
pub use error::StoreError;
pub use files::{
    append_file, check_output, create_directory, create_file, directories, ensure_different, file_name,
    files_below, publish, stage, sync_directory, write_file, write_new, write_result,
};
pub use timestamp::Timestamp;

use crate::Staged;

/// The name of the link to the newest run or soak.
const LATEST: &str = "latest";
/// The highest numeric suffix to try when a name is already taken.
pub const NAMES_MAX: u32 = 1_000;
/// The maximum length of a user's text in the name of a directory.
const LABEL_CHARS_MAX: usize = 100;

/// The directory that holds the results of all runs.
#[derive(Clone, Debug)]
pub struct Store {
    root: PathBuf,
}

impl Store {
    /// Opens the store in a directory. If it does not exist, it is created, and git ignores it.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory cannot be created or written to, or if its `latest` is not Squall's.
    pub fn open(root: &Path) -> Result<Self, StoreError> {
        if root.is_file() {
            return Err(StoreError::NotAFolder { path: root.to_owned() });
        }
        crate::create_ignored_directory(root).map_err(StoreError::refused("create the directory", root))?;
        let latest = root.join(LATEST);
        if latest.symlink_metadata().is_ok() && !fs::read_link(&latest).is_ok_and(|old| is_result_name(&old))
        {
            return Err(StoreError::LatestIsTaken { path: latest });
        }
        let probe = Staged::directory(&latest)
            .and_then(|staged| crate::write_new(&staged.path().join("probe"), b"squall"));
        probe.map_err(StoreError::refused("write to", root))?;
        // There is a directory for each soak, and one for the runs of each workload.
        directories(root)?.iter().for_each(|path| crate::remove_abandoned(path));
        Ok(Self { root: root.to_owned() })
    }

    /// Returns the directory of the store.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Writes the `files` of a history that a test has recorded to a new directory, and returns it. Its name consists of
    /// the time `stamp` and the beginning of `label`.
    ///
    /// # Errors
    ///
    /// Returns an error if the files cannot be written.
    pub fn save_history(
        &self,
        stamp: &str,
        label: &str,
        files: &[(&str, &str)],
    ) -> Result<PathBuf, StoreError> {
        let label: String = label.chars().take(LABEL_CHARS_MAX).collect();
        let words = label.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let name: Vec<&str> = [stamp].into_iter().chain(words.filter(|word| !word.is_empty())).collect();
        let fill = |unfinished: &Path, _: &Path| {
            files.iter().try_for_each(|(name, text)| write_new(&below(unfinished, name)?, text.as_bytes()))
        };
        Ok(create_named_directory(&below(&self.root, "histories")?, &name.join("-"), &fill)?.0)
    }

    /// Rewrites a stored run's report by applying `change`. Does nothing if the run has no report.
    ///
    /// # Errors
    ///
    /// Returns an error if the report cannot be read or written. The report is then left unchanged.
    pub fn change_report(directory: &Path, change: &dyn Fn(&str) -> String) -> Result<(), StoreError> {
        let path = below(directory, "report.html")?;
        match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            read => write_result(
                directory,
                "report.html",
                change(&read.map_err(StoreError::refused("read", &path))?).as_bytes(),
            ),
        }
    }

    /// Saves a plan as `<directory>/<name>.json`, for regression tests. A different plan of the same name is never replaced.
    ///
    /// # Errors
    ///
    /// Returns an error if the plan cannot be written.
    pub fn save_plan(directory: &Path, name: &str, text: &str) -> Result<PathBuf, StoreError> {
        create_directory(directory)?;
        crate::remove_abandoned(directory);
        for attempt in 1..=NAMES_MAX {
            let path = below(directory, &format!("{}.json", numbered(name, attempt)))?;
            match fs::read(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    create_file(&path, text.as_bytes())?;
                    return Ok(path);
                }
                Err(error) => return Err(StoreError::refused("read", &path)(error)),
                Ok(known) if known == text.as_bytes() => return Ok(path),
                Ok(_) => {}
            }
        }
        Err(StoreError::NamesTaken { path: directory.join(name), tried: NAMES_MAX })
    }

    /// Points the link `latest` at a directory in the store.
    #[cfg(unix)]
    pub fn point_latest_at(&self, directory: &Path) -> Result<(), StoreError> {
        let target = directory.strip_prefix(&self.root).expect("results are below their root");
        let latest = self.root.join(LATEST);
        crate::replace_link(&latest, target, is_result_name)
            .map_err(StoreError::refused("create the link", &latest))
    }

    /// Does nothing, because creating symlinks requires special privileges on this platform.
    #[cfg(not(unix))]
    #[expect(clippy::unnecessary_wraps, reason = "fails on other platforms")]
    pub fn point_latest_at(&self, _directory: &Path) -> Result<(), StoreError> {
        Ok(())
    }
}

/// Returns true for the target of a link that Squall wrote: `soak-STAMP` or `WORKLOAD/STAMP-MODE-SEED`. The result itself
/// may be gone.
fn is_result_name(target: &Path) -> bool {
    let name = files::file_name(target);
    let (depth, rest) = name.strip_prefix("soak-").map_or((2, &*name), |rest| (1, rest));
    let shape: String =
        rest.chars().take(16).map(|letter| if letter.is_ascii_digit() { '0' } else { letter }).collect();
    shape == "00000000T000000Z" && target.iter().count() == depth && (depth == 1 || rest.contains("-0x"))
}

/// Returns the name for the given attempt: `name`, `name-2`, `name-3`, …
pub fn numbered(name: &str, attempt: u32) -> String {
    if attempt == 1 { name.to_owned() } else { format!("{name}-{attempt}") }
}

/// Creates a subdirectory of `parent` with the first free name. `fill` populates it, and receives the staging path and
/// the final path.
pub fn create_named_directory<T>(
    parent: &Path,
    name: &str,
    fill: &dyn Fn(&Path, &Path) -> Result<T, StoreError>,
) -> Result<(PathBuf, T), StoreError> {
    create_directory(parent)?;
    for attempt in 1..=NAMES_MAX {
        let directory = below(parent, &numbered(name, attempt))?;
        if directory.exists() {
            continue;
        }
        let unfinished = stage(&directory)?;
        let filled = fill(&unfinished.path(), &directory)?;
        match publish(unfinished, &directory) {
            // Another process has just taken the name. A directory with contents is never replaced.
            Err(_) if directory.exists() => {}
            finished => {
                finished?;
                sync_directory(parent)?;
                return Ok((directory, filled));
            }
        }
    }
    Err(StoreError::NamesTaken { path: parent.join(name), tried: NAMES_MAX })
}

/// Returns the results directory of a test: `SQUALL_RESULTS`, or else `results`.
pub fn default_directory() -> PathBuf {
    std::env::var_os("SQUALL_RESULTS").map_or_else(|| "results".into(), PathBuf::from)
}

/// Returns the name of the current test, which libtest gives to its thread.
pub fn test_name() -> Option<String> {
    std::thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}
