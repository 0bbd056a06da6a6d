//! Injects a failure into each system call that a command makes on the test directory, one at a time.
//!
//! The command must then exit with a clear error, and every file must be complete, in either its old or its new
//! version. `strace` counts the calls in a normal run and injects the errors.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Output;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use tempfile::TempDir;

use crate::common::command::{directory, done, squall, stderr, wrapped};

/// The system calls to inject failures into, where this machine supports them.
const CALLS: &str = "?open,openat,read,write,fsync,?rename,?renameat,renameat2,?mkdir,mkdirat,?unlink,unlinkat,?symlink,symlinkat,\
    getdents64,?stat,?lstat,newfstatat,statx,flock,fchmod,?chmod,fchmodat,copy_file_range,sendfile,ftruncate";

const SOAK: &str = "soak --nodes 3 --clients 3 --duration 300ms --bug no-deduplication --nemesis duplication \
    --seeds 0..1 --jobs 1 --shrink 0s --vacuous-max 100 --results DIR/results";

/// The commands to test. `DIR` is a placeholder for the test directory.
const COMMANDS: [&str; 6] = [
    "run --nodes 3 --clients 4 --duration 500ms --nemesis none --results DIR/results",
    SOAK,
    "soak --nodes 3 --clients 4 --duration 500ms --nemesis none --seeds 0..1 --jobs 1 --results DIR/results",
    "merge DIR/soak --into DIR/united",
    "report DIR/run",
    "check DIR/run/history.jsonl --report DIR/page.html",
];

/// The list of the files that Squall may replace in a directory. Without it, a merge refuses to begin.
const OWNED: &str = ".squall-files";

/// The contents of all visible files by path, and of [`OWNED`].
type Files = BTreeMap<String, Vec<u8>>;

/// A system call's name and its 1-based occurrence number.
type Call = (String, usize);

fn files(root: &Path) -> Files {
    let mut found = Files::new();
    let mut directories = vec![root.to_owned()];
    while let Some(directory) = directories.pop() {
        for path in
            fs::read_dir(&directory).expect("a directory").map(|entry| entry.expect("an entry").path())
        {
            let name = path.strip_prefix(root).expect("below").display().to_string();
            let is_hidden = path.file_name().expect("a name").to_string_lossy().starts_with('.');
            if path.is_symlink() || is_hidden && !path.ends_with(OWNED) {
                continue;
            } else if path.is_dir() {
                directories.push(path);
            } else {
                found.insert(name, fs::read(&path).expect("readable"));
            }
        }
    }
    found
}

fn write(root: &Path, files: &Files) {
    for (name, bytes) in files {
        fs::create_dir_all(root.join(name).parent().expect("a directory")).expect("made");
        fs::write(root.join(name), bytes).expect("written");
    }
}

/// Stores a run, a soak, a merged soak and an HTML report for the commands under test to read and overwrite.
fn stored() -> Files {
    let directory = directory();
    let step = |command: &str| {
        let output = done(directory.path(), &command.replace("DIR", &directory.path().display().to_string()));
        assert!(matches!(output.status.code(), Some(0 | 1)), "{command}: {}", stderr(&output));
    };
    let keep = |name: &str| {
        let latest = directory.path().join("results/latest").canonicalize().expect("a result");
        fs::rename(latest, directory.path().join(name)).expect("moved");
    };
    step(COMMANDS[0]);
    keep("run");
    step(SOAK);
    keep("soak");
    COMMANDS[3..].iter().for_each(|command| step(command));
    files(directory.path())
}

/// Runs `command` under strace, passing `options` to strace.
fn traced(directory: &TempDir, command: &str, options: &[&str]) -> Output {
    let command = squall(directory.path(), &command.replace("DIR", &directory.path().display().to_string()));
    let strace = [&["strace", "-f", "--seccomp-bpf", "-qq", "-y", "-o", "trace"], options].concat();
    wrapped(&strace, &command).output().expect("strace is installed")
}

/// Runs a command without faults. Returns its system calls on the test directory, its exit code and the resulting file
/// count.
fn calls(stored: &Files, command: &str) -> (BTreeSet<Call>, (Option<i32>, usize)) {
    let directory = directory();
    write(directory.path(), stored);
    let output = traced(&directory, command, &["-e", &format!("trace={CALLS}")]);
    let trace = fs::read(directory.path().join("trace")).expect("a trace");
    let path = format!("{}/", directory.path().display());
    let (mut counts, mut found) = (BTreeMap::new(), BTreeSet::new());
    for line in String::from_utf8_lossy(&trace).lines() {
        let Some((process, call)) = line.split_once(' ') else { continue };
        let Some((name, arguments)) = call.trim_start().split_once('(') else { continue };
        let count = counts.entry((process.to_owned(), name.to_owned())).or_insert(0);
        *count += 1;
        if arguments.contains(&path) {
            found.insert((name.to_owned(), *count));
        }
    }
    (found, (output.status.code(), files(directory.path()).len()))
}

/// Returns the name of a file that is missing or incomplete in `after`, if any.
fn corrupt<'a>(before: &'a Files, after: &'a Files) -> Option<&'a String> {
    let may_change = |name: &str| name.starts_with("united/") || name.ends_with(".html");
    let is_lost = |(name, old): &(&String, &Vec<u8>)| {
        after.get(*name).is_none_or(|new| new != *old && !may_change(name))
    };
    let is_incomplete = |(name, bytes): &(&String, &Vec<u8>)| {
        let text = String::from_utf8_lossy(bytes);
        // The record of a run is written after its plan.
        let record = name.strip_suffix("plan.json").map(|run| format!("{run}run.json"));
        match name.rsplit('.').next() {
            Some("json") if serde_json::from_str::<serde_json::Value>(&text).is_err() => true,
            Some("html") if !text.trim_end().ends_with("</html>") => true,
            _ => record.is_some_and(|record| !after.contains_key(&record)),
        }
    };
    before.iter().find(is_lost).or_else(|| after.iter().find(is_incomplete)).map(|(name, _)| name)
}

/// Injects a failure into one system call. Returns a message if the command handles it incorrectly.
fn complaint(
    stored: &Files,
    command: &str,
    (call, number): &Call,
    healthy: (Option<i32>, usize),
) -> Option<String> {
    let directory = directory();
    write(directory.path(), stored);
    let error = if call == "write" { "ENOSPC" } else { "EIO" };
    let fault = format!("inject={call}:error={error}:when={number}");
    let output = traced(&directory, command, &["-e", &format!("trace={call}"), "-e", &fault]);
    let (after, text) = (files(directory.path()), stderr(&output));
    let is_right = match output.status.code() {
        Some(2) => text.contains("error: "),
        // A violation decides the exit code, and is printed if it cannot be stored.
        Some(1) if text.contains("error: ") => healthy.0 == Some(1) && text.starts_with("invalid: "),
        // Some calls are not necessary, such as those that remove hidden files.
        code => (code, after.len()) == healthy,
    };
    let corrupt = corrupt(stored, &after);
    if is_right && corrupt.is_none() && !text.contains("panicked") {
        return None;
    }
    let trace = fs::read(directory.path().join("trace")).expect("a trace");
    let trace = String::from_utf8_lossy(&trace).into_owned();
    let failed = trace.lines().find(|line| line.contains("INJECTED")).unwrap_or_default();
    Some(format!("{command}: {failed}\n  {:?}, corrupt: {corrupt:?}, {text}", output.status.code()))
}

#[test]
fn every_failing_call_is_an_error_that_loses_nothing() {
    let stored = stored();
    let mut cases = Vec::new();
    for command in COMMANDS {
        let (calls, healthy) = calls(&stored, command);
        assert!(calls.len() > 10, "{command}: {calls:?}");
        cases.extend(calls.into_iter().map(|call| (command, call, healthy)));
    }
    println!("{} calls fail", cases.len());
    let (next, complaints) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    let work = || {
        while let Some((command, call, healthy)) = cases.get(next.fetch_add(1, Ordering::Relaxed)) {
            let complaint = complaint(&stored, command, call, *healthy);
            complaints.lock().expect("no panic while it is held").extend(complaint);
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(work);
        scope.spawn(work);
    });
    let complaints = complaints.into_inner().expect("no panic while it was held");
    assert!(complaints.is_empty(), "{} calls:\n{}", complaints.len(), complaints.join("\n"));
}
