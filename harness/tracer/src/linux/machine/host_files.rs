//! Selects the host files that are visible in a sandbox.
//!
//! Host files appear at their usual paths, except in directories that are private to the sandbox. There, only the
//! entries that the commands reference are visible, so that a script in `/tmp/build` still runs. Writes never reach the
//! host.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::Command;
use crate::hidden::hidden_directories;

/// Temporary directories, which are private to each sandbox.
const TEMPORARY: [&str; 3] = ["/tmp", "/run", "/dev/shm"];
/// Other directories that the sandbox replaces with its own.
const REPLACED: [&str; 4] = ["/proc", "/sys", "/dev", "/squall"];
/// System directories, which programs cannot write to.
const SYSTEM: [&str; 9] = ["/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc", "/boot", "/nix", "/lost+found"];
/// How many leading bytes of a file are scanned for paths.
const SEARCHED_BYTES_MAX: u64 = 64 << 10;
/// The maximum number of files scanned per directory.
const SEARCHED_FILES_MAX: usize = 100;
/// The delimiters that end a path when scanning text.
const SEPARATORS: &[u8] = b"\0\t\r\n \"'`:;,=()<>|&";

/// The host files to expose in sandboxes that run a given set of commands.
#[derive(Clone, Debug)]
pub struct HostFiles {
    /// The visible paths, parents before children.
    pub(crate) shown: BTreeSet<PathBuf>,
    /// The directories that programs may write to. Changes stay private to the sandbox.
    pub(crate) writable: BTreeSet<PathBuf>,
    /// The directories that programs must not see. They may not exist, and none contains another.
    pub(crate) hidden: BTreeSet<PathBuf>,
}

impl HostFiles {
    /// Determines the host files for `commands`. An entry in `/tmp`, `/run` or `/dev/shm` is exposed if its path
    /// appears in a command, in its environment, in a file that it references, or in any file of a directory that it
    /// references.
    pub fn new(commands: &[Command]) -> Self {
        let hidden = hidden_from(commands);
        let mut named = named_paths(commands);
        named.retain(|path| !hidden.iter().any(|directory| path.starts_with(directory)));
        let mounts = fs::read("/proc/thread-self/mountinfo").unwrap_or_default();
        let mounts = String::from_utf8_lossy(&mounts);
        let mounts: Vec<_> =
            mounts.lines().filter_map(|line| Some(line.split(' ').nth(4)?.replace("\\040", " "))).collect();
        // overlayfs hides submounts of its lower directory.
        let is_plain =
            |path: &Path| !mounts.iter().map(Path::new).any(|mount| mount != path && mount.starts_with(path));
        let is_among = |path: &Path, paths: &[&str]| paths.iter().any(|other| path == Path::new(other));
        let mut shown: BTreeSet<_> = entries(Path::new("/"))
            .filter(|top| !is_among(top, &TEMPORARY) && !is_among(top, &REPLACED) && !hidden.contains(top))
            .collect();
        for temporary in TEMPORARY.map(Path::new) {
            let entry = |path: &PathBuf| {
                Some(temporary.join(path.strip_prefix(temporary).ok()?.iter().next().unwrap_or_default()))
            };
            let own: Vec<_> = named.iter().filter_map(entry).collect();
            // A script there may import sibling files.
            if own.iter().any(|entry| entry == temporary || entry.is_file()) && is_plain(temporary) {
                shown.insert(temporary.to_owned());
            } else {
                shown.extend(
                    own.into_iter().filter(|entry| entry != temporary && (entry.is_dir() || entry.is_file())),
                );
            }
        }
        let highest = |path: &Path| {
            let top = shown
                .iter()
                .find(|top| path.starts_with(top) && !is_among(top, &SYSTEM) && !top.is_symlink())?;
            let ancestors = path.ancestors().take_while(|above| above.starts_with(top) && is_plain(above));
            Some(ancestors.last().filter(|above| above.is_dir() && !above.is_symlink())?.to_owned())
        };
        let writable = shown
            .iter()
            .chain(&named)
            .map(PathBuf::as_path)
            .chain([Path::new("/var/tmp")])
            .filter_map(highest)
            .collect();
        Self { shown, writable, hidden }
    }
}

/// Returns the hidden directories, except those that the commands need, such as the project's own with `--results .`.
fn hidden_from(commands: &[Command]) -> BTreeSet<PathBuf> {
    let mut needed: Vec<PathBuf> = std::env::current_dir().into_iter().collect();
    for command in commands {
        let values = command.environment.iter().map(|(_, value)| value);
        let words = [&command.program].into_iter().chain(&command.arguments).chain(values);
        needed.extend(words.flat_map(|word| paths_in(word.as_bytes())));
        needed.push(command.directory.clone());
    }
    let needed: Vec<_> = needed.iter().filter_map(|path| fs::canonicalize(path).ok()).collect();
    let mut hidden = BTreeSet::<PathBuf>::new();
    for directory in hidden_directories().iter() {
        let is_needed = needed.iter().any(|path| path.starts_with(directory));
        if !is_needed && !hidden.iter().any(|above| directory.starts_with(above)) {
            hidden.insert(directory.clone());
        }
    }
    hidden
}

/// Returns the existing paths that the commands reference, directly or through file contents.
fn named_paths(commands: &[Command]) -> BTreeSet<PathBuf> {
    let search_path = std::env::var_os("PATH").unwrap_or_default();
    let (mut named, mut searched) = (BTreeSet::new(), BTreeSet::new());
    for command in commands {
        let directory = std::path::absolute(&command.directory).unwrap_or_default();
        let words = [&command.program].into_iter().chain(&command.arguments);
        let in_words = words.clone().flat_map(|word| paths_in(word.as_bytes()));
        let installed = std::env::split_paths(&search_path).map(|entry| entry.join(&command.program));
        searched.extend(
            words
                .map(|word| directory.join(word))
                .chain(in_words)
                .chain(installed)
                .chain([directory.clone()]),
        );
        // `HOME=/tmp` refers to the sandbox's own `/tmp`.
        let in_variables = command.environment.iter().flat_map(|(_, value)| paths_in(value.as_bytes()));
        named.extend(in_variables.filter(|path| !TEMPORARY.iter().any(|own| path == Path::new(own))));
        named.insert(directory);
    }
    searched
        .retain(|path| path.exists() && !TEMPORARY.iter().chain(&REPLACED).any(|own| path == Path::new(own)));
    let files: Vec<_> = searched
        .iter()
        .flat_map(|path| entries(path).take(SEARCHED_FILES_MAX).chain([path.clone()]))
        .collect();
    named.extend(
        files
            .iter()
            .flat_map(|file| temporary_paths_in(file))
            .chain(files.iter().filter(|file| file.is_symlink()).cloned()),
    );
    named.extend(searched.into_iter().chain(std::env::split_paths(&search_path)));
    // For a file that does not exist yet, use its directory, unless that is private to the sandbox.
    let existing = |path: &PathBuf| {
        let above = path.ancestors().find(|above| above.exists())?;
        (above == path || !TEMPORARY.iter().any(|own| above == Path::new(own))).then(|| above.to_owned())
    };
    let existing = named.iter().filter(|path| path.is_absolute()).filter_map(existing);
    existing
        .flat_map(|path| fs::canonicalize(&path).into_iter().chain([path]))
        .filter(|path| !path.iter().any(|part| part == ".."))
        .collect()
}

/// Returns a directory's entries, sorted by name.
fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect::<BTreeSet<_>>().into_iter()
}

/// Extracts the absolute paths from a string such as `--config=/tmp/a:/tmp/b` or `-I/tmp/c`.
fn paths_in(text: &[u8]) -> impl Iterator<Item = PathBuf> {
    let pieces = text.split(|byte| SEPARATORS.contains(byte)).chain([text]);
    pieces.filter_map(|piece| {
        Some(OsStr::from_bytes(&piece[piece.iter().position(|byte| *byte == b'/')?..]).into())
    })
}

/// Scans the start of a file for paths under temporary directories.
fn temporary_paths_in(file: &Path) -> Vec<PathBuf> {
    let mut bytes = Vec::new();
    if file.is_file() && !REPLACED[..2].iter().any(|own| file.starts_with(own)) {
        let _ = File::open(file).and_then(|file| file.take(SEARCHED_BYTES_MAX).read_to_end(&mut bytes));
    }
    let mut paths = Vec::new();
    for directory in TEMPORARY.map(|directory| format!("{directory}/")) {
        let mut rest = bytes.as_slice();
        while let Some(start) = position(rest, directory.as_bytes()) {
            paths.extend(paths_in(&rest[start..]).next().filter(|path| path != Path::new(&directory)));
            rest = &rest[start + directory.len()..];
        }
    }
    paths
}

/// Returns the index of the first occurrence of `part` in `text`.
pub(crate) fn position(text: &[u8], part: &[u8]) -> Option<usize> {
    // SAFETY: the lengths match both buffers.
    let found = unsafe { libc::memmem(text.as_ptr().cast(), text.len(), part.as_ptr().cast(), part.len()) };
    (!found.is_null()).then(|| found.addr() - text.as_ptr().addr())
}
