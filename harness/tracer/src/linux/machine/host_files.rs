//! The files of the host that a sandbox shows.
//!
//! A machine shows all of them at their own paths, except for the directories that it has for itself. Of those, it shows the entries
//! that the commands name, so that a script in `/tmp/build` still runs. No write ever reaches the host.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::Command;

/// The directories for temporary files, of which each machine has its own.
const TEMPORARY: [&str; 3] = ["/tmp", "/run", "/dev/shm"];
/// The other directories that a machine does not get from the host.
const REPLACED: [&str; 4] = ["/proc", "/sys", "/dev", "/squall"];
/// The directories of the operating system, to which no program writes.
const SYSTEM: [&str; 9] = ["/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc", "/boot", "/nix", "/lost+found"];
/// The bytes at the beginning of a file that are searched for paths, and the most files of a directory that are searched.
const SEARCHED_BYTES_MAX: u64 = 64 << 10;
const SEARCHED_FILES_MAX: usize = 100;
/// The bytes that end a path in a text.
const SEPARATORS: &[u8] = b"\0\t\r\n \"'`:;,=()<>|&";

/// The files of the host that the machines for some commands show.
#[derive(Clone, Debug)]
pub struct HostFiles {
    /// The paths that are shown, each after those above it.
    pub(crate) shown: BTreeSet<PathBuf>,
    /// The directories in which programs may write. The changes belong to their machine.
    pub(crate) writable: BTreeSet<PathBuf>,
}

impl HostFiles {
    /// Finds the files for these commands. An entry of `/tmp`, `/run` or `/dev/shm` is shown if its path stands in a command, in
    /// its environment, in a file that it names, or in a file of a directory that it names.
    pub fn new(commands: &[Command]) -> Self {
        let named = named_paths(commands);
        let mounts = fs::read("/proc/thread-self/mountinfo").unwrap_or_default();
        let mounts = String::from_utf8_lossy(&mounts);
        let mounts: Vec<_> =
            mounts.lines().filter_map(|line| Some(line.split(' ').nth(4)?.replace("\\040", " "))).collect();
        // An overlay cannot show what is mounted below its directory.
        let is_plain =
            |path: &Path| !mounts.iter().map(Path::new).any(|mount| mount != path && mount.starts_with(path));
        let is_among = |path: &Path, paths: &[&str]| paths.iter().any(|other| path == Path::new(other));
        let mut shown: BTreeSet<_> = entries(Path::new("/"))
            .filter(|top| !is_among(top, &TEMPORARY) && !is_among(top, &REPLACED))
            .collect();
        for temporary in TEMPORARY.map(Path::new) {
            let entry = |path: &PathBuf| {
                Some(temporary.join(path.strip_prefix(temporary).ok()?.iter().next().unwrap_or_default()))
            };
            let own: Vec<_> = named.iter().filter_map(entry).collect();
            // A script there may import the files beside it.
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
        Self { shown, writable }
    }
}

/// Returns the existing paths that commands name, directly or in the text of files.
fn named_paths(commands: &[Command]) -> BTreeSet<PathBuf> {
    let search_path = std::env::var_os("PATH").unwrap_or_default();
    let (mut named, mut searched) = (BTreeSet::new(), BTreeSet::new());
    for command in commands {
        let folder = std::path::absolute(&command.folder).unwrap_or_default();
        let words = [&command.program].into_iter().chain(&command.arguments);
        let in_words = words.clone().flat_map(|word| paths_in(word.as_bytes()));
        let installed = std::env::split_paths(&search_path).map(|directory| directory.join(&command.program));
        searched.extend(
            words.map(|word| folder.join(word)).chain(in_words).chain(installed).chain([folder.clone()]),
        );
        // `HOME=/tmp` means the directory of the machine.
        let in_variables = command.environment.iter().flat_map(|(_, value)| paths_in(value.as_bytes()));
        named.extend(in_variables.filter(|path| !TEMPORARY.iter().any(|own| path == Path::new(own))));
        named.insert(folder);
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
    // A file that a program will create names its directory, unless the machine has that for itself.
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

/// Returns the entries of a directory, in the order of their names.
fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect::<BTreeSet<_>>().into_iter()
}

/// Returns the absolute paths in a text such as `--config=/tmp/a:/tmp/b` or `-I/tmp/c`.
fn paths_in(text: &[u8]) -> impl Iterator<Item = PathBuf> {
    let pieces = text.split(|byte| SEPARATORS.contains(byte)).chain([text]);
    pieces.filter_map(|piece| {
        Some(OsStr::from_bytes(&piece[piece.iter().position(|byte| *byte == b'/')?..]).into())
    })
}

/// Returns the paths in temporary directories that stand at the beginning of a file.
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

/// Returns the place at which a text first has a part.
pub(super) fn position(text: &[u8], part: &[u8]) -> Option<usize> {
    // SAFETY: both buffers have these lengths.
    let found = unsafe { libc::memmem(text.as_ptr().cast(), text.len(), part.as_ptr().cast(), part.len()) };
    (!found.is_null()).then(|| found.addr() - text.as_ptr().addr())
}
